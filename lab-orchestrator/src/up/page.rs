//! The page of a command: its port, its address, the browser, and the signal that ends it.

use std::io::{self, IsTerminal as _};
use std::net::SocketAddr;

use anyhow::{Context, Result};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::console::say;
use crate::http::{ListenError, Listening, Token, listen};
use crate::supervisor::LabDirectory;

/// The page's default port.
pub const DEFAULT_PORT: u16 = 7070;

/// Number of ports that are tried if none was given, from the default one on.
const PORTS_TRIED: u16 = 30;

/// The page's address, and whether a browser opens it.
#[derive(Clone, Debug)]
pub struct PageOptions {
    /// A loopback address.
    pub host: String,
    /// The port; `None` takes the default one, or the next that is free.
    pub port: Option<u16>,
    /// Whether a browser is opened where there is a desktop.
    pub open: bool,
}

/// Returns a token that is cancelled by the first Ctrl-C, SIGTERM or SIGHUP. A second signal ends
/// this process at once, and its children with it. Signals are received until the returned set is
/// dropped.
pub(crate) fn interrupted() -> Result<(CancellationToken, JoinSet<()>)> {
    let token = CancellationToken::new();
    let cancel = token.clone();
    let mut signals = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()]
        .map(signal)
        .into_iter()
        .collect::<io::Result<Vec<_>>>()
        .context("listen for signals")?;
    let mut signal_task = JoinSet::new();
    signal_task.spawn(async move {
        for times in 0.. {
            let received = signals.iter_mut().map(|signal| Box::pin(signal.recv()));
            futures_util::future::select_all(received).await;
            if times > 0 {
                // The exit code that shells give to a program which Ctrl-C has ended.
                std::process::exit(130);
            }
            cancel.cancel();
        }
    });
    Ok((token, signal_task))
}

/// Binds the page's port: the given one, or else the first free port from the default one on.
pub(crate) async fn bind(page: &PageOptions) -> Result<Listening> {
    if let Some(port) = page.port {
        return listen(&page.host, port).await.context("open the page");
    }
    for port in DEFAULT_PORT..DEFAULT_PORT + PORTS_TRIED {
        match listen(&page.host, port).await {
            Ok(listening) => {
                if port != DEFAULT_PORT {
                    say(&format!("port {DEFAULT_PORT} is in use, the page is at {port}"));
                }
                return Ok(listening);
            }
            Err(ListenError::InUse { .. }) => {}
            Err(error) => return Err(error).context("open the page"),
        }
    }
    let last = DEFAULT_PORT + PORTS_TRIED - 1;
    anyhow::bail!("ports {DEFAULT_PORT} to {last} are all in use; give another one with --port");
}

pub(crate) fn url(address: SocketAddr, token: &Token) -> String {
    format!("http://{address}/#token={}", token.reveal())
}

/// Opens the page where there is a desktop and a person at a terminal. The token goes through a
/// file that only its owner can read, because every user can see the arguments of a process.
pub(super) fn open_browser(directory: &LabDirectory, address: SocketAddr, token: &Token) {
    let desktop = cfg!(target_os = "macos")
        || ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if !desktop || !io::stdout().is_terminal() {
        return;
    }
    let page = format!(
        "<!doctype html><meta charset=\"utf-8\"><title>Raftlab</title>\
         <meta http-equiv=\"refresh\" content=\"0; url={}\">\n",
        url(address, token)
    );
    let opened =
        directory.write_secret("open.html", &page).map_err(anyhow::Error::from).and_then(|path| {
            let program = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
            let mut command = std::process::Command::new(program);
            command.arg(path).stdin(std::process::Stdio::null());
            command.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
            Ok(command.spawn()?)
        });
    if opened.is_err() {
        say("no browser could be opened; open the URL above");
    }
}
