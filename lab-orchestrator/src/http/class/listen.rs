//! Opens the class listener: decides its link, its names and whether it speaks TLS.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use axum::http::uri::Authority;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::super::access::Access;
use super::super::hosts::AllowedHosts;
use super::super::listener::{ListenError, Listener};
use super::super::served::ServedRun;
use super::super::session::{Session, Token};
use super::relay::{self, Relay};
use super::routes::{ClassState, routes};
use super::shared::Class;
use super::tls;

/// The settings of a class.
#[derive(Clone, Debug)]
pub struct ClassOptions {
    /// The address to listen at. Port 0 takes a free port.
    pub address: SocketAddr,
    /// The `https://` address that viewers open, if it is not `address`.
    pub url: Option<String>,
    /// PEM files with the certificate and with its private key.
    pub certificate: Option<(PathBuf, PathBuf)>,
}

/// The bound port of a class, which is not served yet.
pub struct ClassListener {
    listener: Listener,
    access: Access,
    class: Arc<Class>,
    fingerprint: Option<String>,
}

impl ClassListener {
    /// Binds the port. Beyond loopback, or with a certificate, it will accept only TLS.
    ///
    /// # Errors
    /// The options are wrong, the certificate cannot be used, or the port cannot be bound.
    pub async fn open(options: &ClassOptions) -> Result<Self> {
        let ClassOptions { address, url, certificate } = options;
        let public = url.as_deref().map(public_authority).transpose()?;
        ensure!(
            public.is_some() || !address.ip().is_unspecified(),
            "viewers cannot open {}; give this machine's address to --class (`hostname -I` \
             prints it), or its name to --class-url",
            address.ip()
        );
        let (tls, fingerprint) = match certificate {
            Some((certificate, key)) => (Some(tls::from_files(certificate, key)?), None),
            None if address.ip().is_loopback() => (None, None),
            None => {
                let host = public.as_ref().map(|public| public.host().trim_matches(['[', ']']));
                let host = host.map_or_else(|| address.ip().to_string(), str::to_owned);
                let (tls, fingerprint) = tls::self_signed(&host)?;
                (Some(tls), Some(fingerprint))
            }
        };
        let scheme = if tls.is_some() { "https" } else { "http" };
        let listener = match Listener::bind(*address, tls).await {
            Err(ListenError::InUse { port }) => {
                bail!("port {port} is in use; give --class another one")
            }
            bound => bound?,
        };
        let origins = origins(public.as_ref(), scheme, listener.address());
        let token = Token::new();
        let class = Arc::new(Class::new(format!("{}/#token={}", origins[0], token.reveal())));
        let mut session = Session::new(token, listener.address().port());
        session.is_https = origins[0].starts_with("https:");
        let access =
            Access { hosts: AllowedHosts::of_origins(origins), session: Arc::new(session) };
        Ok(Self { listener, access, class, fingerprint })
    }

    /// The class, for the teacher's pages.
    pub fn class(&self) -> &Arc<Class> {
        &self.class
    }

    /// The bound address.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// The SHA-256 fingerprint of the certificate, if the lab has signed it itself.
    pub fn fingerprint(&self) -> Option<&str> {
        self.fingerprint.as_deref()
    }

    /// Serves the shown run until `ended` is cancelled. `owner_token` is needed only to remove it
    /// from the frames.
    pub async fn serve(
        self,
        mut shown: watch::Receiver<ServedRun>,
        owner_token: Token,
        ended: CancellationToken,
    ) {
        let Self { listener, access, class, fingerprint: _ } = self;
        let relays = watch::Sender::new(Relay::new(shown.borrow_and_update().clone(), owner_token));
        let state = ClassState {
            session: access.session.clone(),
            class: class.clone(),
            relays: relays.subscribe(),
            ended: ended.clone(),
        };
        tokio::select! {
            () = listener.serve(routes(state), access, &ended) => {}
            never = relay::follow(&class, shown, relays) => match never {},
        }
    }
}

/// Reads `--class-url`.
fn public_authority(url: &str) -> Result<Authority> {
    let lower = url.to_ascii_lowercase();
    let text = lower.strip_prefix("https://").map(|text| text.trim_end_matches('/'));
    let authority = text.filter(|text| !text.contains('@')).and_then(|text| text.parse().ok());
    authority.with_context(|| {
        format!("`{url}` is not like https://class.example.org or https://class.example.org:7170")
    })
}

/// Returns the origins of the listener's pages, as browsers write them. The first one is for the
/// link.
fn origins(public: Option<&Authority>, scheme: &str, address: SocketAddr) -> Vec<String> {
    let mut all: Vec<_> = public.iter().map(|public| format!("https://{public}")).collect();
    if !address.ip().is_unspecified() {
        all.push(format!("{scheme}://{address}"));
    }
    if address.ip().is_loopback() {
        // Some tunnels put this name into `Host`.
        all.push(format!("{scheme}://localhost:{}", address.port()));
    }
    let without_default_port = |origin: &String| {
        let port = if origin.starts_with("https:") { ":443" } else { ":80" };
        origin.strip_suffix(port).unwrap_or(origin).to_owned()
    };
    all.iter().map(without_default_port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_public_address_is_an_https_origin() {
        let address = SocketAddr::from(([0, 0, 0, 0], 7170));
        for (url, expected) in [
            ("https://Class.example/", Some("https://class.example")),
            ("https://class.example:443", Some("https://class.example")),
            ("https://[2001:db8::1]:7170", Some("https://[2001:db8::1]:7170")),
            ("http://class.example", None),
            ("https://class.example/lab", None),
            ("https://user@class.example", None),
            ("https://", None),
        ] {
            let found = public_authority(url).ok().map(|it| origins(Some(&it), "https", address));
            assert_eq!(found, expected.map(|origin| vec![origin.to_owned()]), "{url}");
        }
    }
}
