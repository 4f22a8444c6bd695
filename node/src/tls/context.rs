//! Performs TLS handshakes with the current certificates, for clients or for peers.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_tls::{Authorities, CertificateFacts, CertificateFileError, RevokedSerials};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::expiry::ExpiryReport;
use super::files;
use super::read_ahead::ReadAhead;
use super::reload::Reloaded;
use super::stream::{SecuredStream, Stream};
use super::verifier::Verifier;
use super::{explain, self_signed};
use node_core::warning;
use node_protocol::identity::urls::Url;
use node_service::config::{OwnCertificate, PairFiles, PortSecurity, TlsProtocol};

/// Interval in which the files are checked, besides the check before each handshake.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time that a refused caller has to read the reason before its connection is closed.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);

/// A TLS handshake has failed. The text names the cause.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// One side has refused the other.
    #[error("{0}")]
    Refused(String),
    /// The connection has ended without a reason.
    #[error("the other side has left the TLS handshake without a reason ({0})")]
    Abandoned(String),
}

/// The certificates and rules of one kind of port.
pub struct TlsContext {
    security: Arc<PortSecurity>,
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    own: Option<Reloaded<CertifiedKey>>,
    /// Certificate for outgoing connections, if it is not `own`.
    caller: Option<Reloaded<CertifiedKey>>,
    authorities: Option<Reloaded<Authorities>>,
    /// Read at their first use, if there is no CA file.
    system_authorities: OnceLock<Arc<Authorities>>,
    /// The context of the client port, if this port refuses its clients.
    clients: Option<Arc<Self>>,
    crl: Option<Reloaded<RevokedSerials>>,
    /// The newest contents of the CRL, for the open connections.
    revoked: watch::Sender<Arc<RevokedSerials>>,
}

impl TlsContext {
    /// Reads all files. A self-signed certificate is created in `directory` for the hosts of
    /// `urls`, if the settings ask for one.
    pub fn new(
        security: &PortSecurity,
        protocol: &TlsProtocol,
        directory: &Path,
        urls: &[&Url],
    ) -> Result<Self, CertificateFileError> {
        let own = match &security.certificate {
            None => None,
            Some(OwnCertificate::Files(files)) => Some(files.clone()),
            Some(OwnCertificate::SelfSigned { years }) => {
                Some(self_signed::ensure(directory, urls, *years)?)
            }
        };
        let pair = |files: PairFiles| {
            let paths = vec![files.certificate.clone(), files.key.clone()];
            Reloaded::new(paths, move || files::read_pair(&files))
        };
        let authorities = |path: PathBuf| {
            Reloaded::new(vec![path.clone()], move || files::read_authorities(&path))
        };
        let crl =
            |path: PathBuf| Reloaded::new(vec![path.clone()], move || files::read_revoked(&path));
        // As in etcd, a member without TLS ignores the CRL.
        let is_used = own.is_some() || security.trusted_ca_file.is_some();
        let mut provider = Arc::unwrap_or_clone(node_tls::crypto_provider());
        provider.cipher_suites.retain(|suite| {
            suite.tls13().is_some()
                || protocol.tls12_suites.is_empty()
                || protocol.tls12_suites.contains(&suite.suite().into())
        });
        let versions = [(protocol.tls13, &TLS13), (protocol.tls12, &TLS12)];
        Ok(Self {
            security: Arc::new(security.clone()),
            provider: Arc::new(provider),
            versions: versions.into_iter().filter_map(|(is_on, it)| is_on.then_some(it)).collect(),
            own: own.map(pair).transpose()?,
            caller: security.caller_pair.clone().map(pair).transpose()?,
            authorities: security.trusted_ca_file.clone().map(authorities).transpose()?,
            system_authorities: OnceLock::new(),
            clients: None,
            crl: security.crl_file.clone().filter(|_| is_used).map(crl).transpose()?,
            revoked: watch::Sender::default(),
        })
    }

    /// Makes the peer port refuse a certificate that is from a CA of `clients`, and that no server
    /// could use. No role applies on this port, and one CA often signs for members and for users.
    ///
    /// This has no effect if allowed names tell the members from the users, or if members call
    /// with a second certificate, which looks like that of a user.
    #[must_use]
    pub fn refusing_clients_of(self, clients: &Arc<Self>) -> Self {
        let PortSecurity { allowed_common_names, allowed_hosts, caller_pair, .. } = &*self.security;
        let applies =
            allowed_common_names.is_empty() && allowed_hosts.is_empty() && caller_pair.is_none();
        Self { clients: applies.then(|| clients.clone()), ..self }
    }

    /// Returns the settings.
    pub fn security(&self) -> &PortSecurity {
        &self.security
    }

    /// Checks the files in intervals. So a bad file is reported, and a revoked connection is
    /// closed, even if no new connection arrives. Returns at once if there are no files.
    pub async fn watch_files(contexts: [Arc<Self>; 2], mut expiry: ExpiryReport) {
        while contexts.iter().any(|it| it.own.is_some() || it.authorities.is_some()) {
            let certificates: Vec<_> = contexts.iter().flat_map(|it| it.certificates()).collect();
            expiry.update(&certificates, UnixTime::now());
            contexts.iter().for_each(|context| drop(context.current_revoked()));
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns the current certificates of all files, each after its file.
    fn certificates(&self) -> Vec<(&Path, CertificateFacts)> {
        let mut all = Vec::new();
        let mut add = |path, der: &CertificateDer<'_>| {
            all.extend(CertificateFacts::parse(der).ok().map(|facts| (path, facts)));
        };
        for pair in [&self.own, &self.caller].into_iter().flatten() {
            pair.current().cert.iter().for_each(|der| add(pair.path(), der));
        }
        if let Some(file) = &self.authorities {
            file.current().certificates().iter().for_each(|(_, der)| add(file.path(), der));
        }
        all
    }

    /// Performs the handshake of an incoming connection. `protocols` are offered through ALPN.
    pub(super) async fn accept(
        &self,
        socket: TcpStream,
        protocols: &[&str],
    ) -> Result<Stream, HandshakeError> {
        let own = self.own.as_ref().expect("the flags give a certificate to each https URL");
        let verifier = self.security.requires_certificate().then(|| self.verifier(true));
        let builder = ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&self.versions)
            .expect("the flags leave a cipher suite for each version");
        let builder = match &verifier {
            Some(verifier) => builder.with_client_cert_verifier(verifier.clone()),
            None => builder.with_no_client_auth(),
        };
        let mut config =
            builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own.current())));
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        match TlsAcceptor::from(Arc::new(config))
            .accept(ReadAhead::new(socket))
            .into_fallible()
            .await
        {
            Ok(stream) => Ok(self.secured(stream.into())),
            Err((error, mut socket)) => {
                linger(&mut socket).await;
                Err(handshake_error(&error, verifier.as_deref()))
            }
        }
    }

    /// Performs the handshake of an outgoing connection to `host`.
    ///
    /// In TLS 1.3 the server checks the caller's certificate afterwards. If it refuses it, the
    /// first read fails; [`explain`] names the cause.
    pub async fn connect(&self, socket: TcpStream, host: &str) -> Result<Stream, HandshakeError> {
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            HandshakeError::Refused(format!("{host} is not a valid host name for TLS"))
        })?;
        let is_automatic =
            matches!(self.security.certificate, Some(OwnCertificate::SelfSigned { .. }));
        let verifier = self.verifier(!is_automatic);
        let builder = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&self.versions)
            .expect("the flags leave a cipher suite for each version")
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let mut config = match self.caller.as_ref().or(self.own.as_ref()) {
            Some(pair) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair.current())))
            }
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        match TlsConnector::from(Arc::new(config)).connect(name, ReadAhead::new(socket)).await {
            Ok(stream) => Ok(self.secured(stream.into())),
            Err(error) => Err(handshake_error(&error, Some(&verifier))),
        }
    }

    /// Returns the verifier for one handshake. Without `uses_cas` it accepts every certificate.
    fn verifier(&self, uses_cas: bool) -> Arc<Verifier> {
        let system = || Arc::new(Authorities::of_the_system());
        let authorities = uses_cas.then(|| match &self.authorities {
            Some(file) => file.current(),
            None => self.system_authorities.get_or_init(system).clone(),
        });
        let of_file = authorities.iter().filter(|_| self.authorities.is_some());
        let subjects = of_file.flat_map(|authorities| authorities.certificates());
        let client_ca_file = self.clients.as_ref().and_then(|clients| clients.authorities.as_ref());
        Arc::new(Verifier {
            hints: subjects.map(|(subject, _)| subject.clone().into()).collect(),
            provider: self.provider.clone(),
            security: self.security.clone(),
            authorities,
            client_authorities: client_ca_file.map(Reloaded::current),
            revoked: self.current_revoked(),
            cause: Mutex::default(),
        })
    }

    /// Returns the contents of the CRL, and passes them to the open connections if they are new.
    fn current_revoked(&self) -> Arc<RevokedSerials> {
        if let Some(crl) = &self.crl {
            self.revoked.send_if_modified(|published| {
                let previous = std::mem::replace(published, crl.current());
                !Arc::ptr_eq(&previous, published)
            });
        }
        self.revoked.borrow().clone()
    }

    /// Wraps an established connection, so that it ends when the other side is revoked.
    fn secured(&self, stream: TlsStream<ReadAhead>) -> Stream {
        let presented = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let chain: Vec<_> =
            presented.iter().map_while(|der| CertificateFacts::parse(der).ok()).collect();
        let certificate = chain.first().cloned();
        let mut lists = self.crl.as_ref().map(|_| self.revoked.subscribe());
        let revocation = async move {
            let has_chain = |list: &Arc<RevokedSerials>| chain.iter().any(|it| list.contains(it));
            let is_revoked = match &mut lists {
                Some(lists) => lists.wait_for(has_chain).await.is_ok(),
                None => false,
            };
            if !is_revoked {
                std::future::pending::<()>().await;
            }
            let why = format!("{} is revoked", chain[0].title());
            warning!(Revoked, why);
        };
        Stream::Tls(Box::new(SecuredStream::new(stream, certificate, Box::pin(revocation))))
    }
}

fn handshake_error(error: &io::Error, verifier: Option<&Verifier>) -> HandshakeError {
    let refused = verifier.and_then(|verifier| verifier.cause.lock().take());
    match refused.or_else(|| explain(error)) {
        Some(why) => HandshakeError::Refused(why),
        None => HandshakeError::Abandoned(error.to_string()),
    }
}

/// Ends a connection so that the caller can read the last bytes. Closing a socket with unread data
/// would reset the connection instead.
pub async fn linger(socket: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    socket.shutdown().await.ok();
    let mut discarded = tokio::io::sink();
    tokio::time::timeout(LINGER_TIMEOUT, tokio::io::copy(socket, &mut discarded)).await.ok();
}
