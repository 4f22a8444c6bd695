//! The commands `up` and `replay`, from their start to their end.

use std::path::PathBuf;

use anyhow::{Context, Result};
use lab_protocol::recording::JOURNAL_FILE;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::console::{print_greeting, say};
use super::labs::Labs;
use super::options::UpOptions;
use super::page::{PageOptions, bind, interrupted, open_browser, url};
use crate::engine::EngineName;
use crate::http::{
    ClassListener, ClassOptions, ProgressFile, RUN_REQUESTS_CAPACITY, ServedRun, Site, Token,
};
use crate::record;
use crate::replay::Replay;

/// Runs labs until a signal, or until the first one fails.
///
/// # Errors
/// The file of the drill has no `[drill]`, the file of the lesson has no `[learn]`, or the first
/// lab, the page or the class cannot be started.
pub async fn up(options: UpOptions, page: PageOptions, class: Option<ClassOptions>) -> Result<()> {
    let (interrupted, _signal_task) = interrupted()?;
    raise_file_limit();
    let listening = bind(&page).await?;
    let class = match &class {
        Some(class) => Some(ClassListener::open(class).await.context("open the class")?),
        None => None,
    };
    let (address, token, began) = (listening.address(), Token::new(), Instant::now());
    // The lessons need the reports of raft-node, which etcd does not send.
    let has_course = options.node.engine == EngineName::RaftNode;
    let mut labs = Box::pin(Labs::start(options, token.clone())).await?;

    let (run_requests, requests) = mpsc::channel(RUN_REQUESTS_CAPACITY);
    let site = Site {
        run_requests: has_course.then_some(run_requests),
        progress: Some(ProgressFile::of_user()),
        class: class.as_ref().map(|class| class.class().clone()),
        ..Site::showing(labs.shown_run())
    };
    let pages = site.pages.clone();
    let mut serving = JoinSet::new();
    serving.spawn(listening.serve(site, token.clone(), interrupted.clone()));
    let mut links =
        vec![("the page", url(address, &token)), ("the book", format!("http://{address}/book/"))];
    if let Some(class) = class {
        links.extend(describe_class(&class));
        serving.spawn(class.serve(labs.shown_run(), token.clone(), interrupted.clone()));
    }

    let run = async {
        labs.wait_for_first_start(began).await?;
        let first = labs.shown();
        print_greeting(&links, &first.lab, &first.token_file);
        if page.open {
            open_browser(first.lab.directory(), address, &token);
        }
        labs.begin_first(pages).await
    };
    let mut result = interrupted.run_until_cancelled(Box::pin(run)).await.unwrap_or(Ok(()));
    if result.is_ok() {
        result = Box::pin(labs.serve(requests, &interrupted)).await;
    }

    // The browsers' connections are closed before the labs end.
    interrupted.cancel();
    while let Some(served) = serving.join_next().await {
        result = result.and(served.context("serve the page"));
    }
    say("stopping: healing all links and ending all processes");
    let ended = labs.end().await;
    result.and(ended)
}

/// Returns the link of a class, and the lines that the teacher needs with it, each with its label.
fn describe_class(listener: &ClassListener) -> Vec<(&'static str, String)> {
    let address = listener.address();
    let reach = match address.ip().is_loopback() {
        true => format!("it listens at {address}; other machines need a tunnel to this address"),
        false => format!("it listens at {address}; viewers watch and vote, but change nothing"),
    };
    let mut lines = vec![("the class", listener.class().link().to_owned()), ("", reach)];
    if let Some(fingerprint) = listener.fingerprint() {
        lines.push(("", "browsers warn about its self-signed certificate; compare:".to_owned()));
        lines.push(("SHA-256", fingerprint.to_owned()));
    }
    lines
}

/// Shows a recording until a signal.
pub async fn replay(run: PathBuf, page: PageOptions) -> Result<()> {
    let (interrupted, _signal_task) = interrupted()?;
    let recording = record::read(&run).context("read the recording")?;
    if recording.torn {
        say("the recording's end is missing; everything before it is shown");
    }
    let listening = bind(&page).await?;
    let address = listening.address();
    let token = Token::new();
    let replay = Replay::start(recording.events);
    let file = std::fs::read(run.join(JOURNAL_FILE)).context("read the recording")?;
    let served =
        ServedRun { recording: Some(file.into()), ..ServedRun::of(replay.journal().clone()) };
    say(&format!("\n  the recording   {}\n  end             Ctrl-C\n", url(address, &token)));
    listening.serve(served.into(), token, interrupted).await;
    Ok(())
}

/// Raises the limit of open files to the allowed maximum, because this process has two sockets for
/// each peer connection.
fn raise_file_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        // The lab runs with the lower limit too, only with fewer members.
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).ok();
    }
}
