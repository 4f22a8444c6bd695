//! etcdctl's certificate options, and the configuration of rustls that follows from them.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use x509_parser::parse_x509_certificate;

use crate::files::{
    CertificateFileError, crypto_provider, read_certificates, read_certified_key, read_roots,
};

/// The certificate options of a client. The default has no certificate and trusts the system's CAs.
///
/// The files are read for each new connection with TLS. So replaced files take effect without a
/// restart, and a plaintext connection does not depend on them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// `--cacert`: the trusted CAs, instead of the system's.
    pub cacert: Option<PathBuf>,
    /// `--cert`: the client's certificate.
    pub cert: Option<PathBuf>,
    /// `--key`: the key of `cert`.
    pub key: Option<PathBuf>,
    /// `--insecure-skip-tls-verify`: accept any certificate of a member.
    pub insecure_skip_tls_verify: bool,
    /// `--insecure-transport=false`: use TLS for endpoints without a scheme, even without files.
    pub secure_transport: bool,
}

impl TlsOptions {
    /// Returns the endpoint with a scheme in lower case. As in etcdctl, an endpoint without a scheme
    /// uses TLS if a file is given or `secure_transport` is set.
    pub fn url(&self, endpoint: &str) -> String {
        let has_file = self.cacert.is_some() || self.cert.is_some() || self.key.is_some();
        match endpoint.split_once("://") {
            Some((scheme, rest)) => format!("{}://{rest}", scheme.to_ascii_lowercase()),
            None if has_file || self.secure_transport => format!("https://{endpoint}"),
            None => format!("http://{endpoint}"),
        }
    }

    /// Reads the files and returns a configuration. It offers no application protocol (ALPN).
    pub fn client_config(&self) -> Result<ClientConfig, CertificateFileError> {
        let provider = crypto_provider();
        let (roots, trusted) = match &self.cacert {
            Some(path) => (Arc::new(read_roots(path)?), read_certificates(path)?),
            None if self.insecure_skip_tls_verify => (Arc::new(RootCertStore::empty()), Vec::new()),
            None => (SYSTEM_ROOTS.clone(), Vec::new()),
        };
        let verifier = MemberVerifier {
            roots,
            trusted,
            accepts_all: self.insecure_skip_tls_verify,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let alone = |path: &Path, reason| Err(CertificateFileError::new(path, reason));
        match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                let certified = SingleCertAndKey::from(read_certified_key(cert, key)?);
                Ok(builder.with_client_cert_resolver(Arc::new(certified)))
            }
            (Some(cert), None) => alone(cert, "a certificate needs its key; give --key too"),
            (None, Some(key)) => alone(key, "a key needs its certificate; give --cert too"),
            (None, None) => Ok(builder.with_no_client_auth()),
        }
    }
}

/// The system's CAs. Files that cannot be read are left out: their CAs are then unknown.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// Verifies the certificate of a member.
#[derive(Debug)]
struct MemberVerifier {
    roots: Arc<RootCertStore>,
    /// The certificates of `--cacert`. As in Go, a member may present one of them as its own; the
    /// verifier of rustls refuses that if it is marked as a CA, as `openssl req -x509` does.
    trusted: Vec<CertificateDer<'static>>,
    accepts_all: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

/// etcd's `--auto-tls` makes keys with the curve P-521, whose signatures ring cannot verify. The
/// client offers this scheme anyway, so that `--insecure-skip-tls-verify` works with such members.
const P521: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

impl MemberVerifier {
    /// If any certificate is accepted, a signature proves no identity, so it need not be checked.
    fn unverifiable_signature(&self) -> Result<HandshakeSignatureValid, Error> {
        if self.accepts_all {
            return Ok(HandshakeSignatureValid::assertion());
        }
        let advice = "the member's key has the curve P-521, which cannot be verified; give the \
                      member a key with P-256, P-384 or RSA";
        Err(Error::General(advice.into()))
    }
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_all {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        if self.trusted.iter().any(|trusted| trusted == certificate) {
            verify_trusted(certificate, now)?;
        } else {
            let (roots, all) = (&self.roots, self.algorithms.all);
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, all)?;
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if signature.scheme == P521 {
            return self.unverifiable_signature();
        }
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if signature.scheme == P521 {
            return self.unverifiable_signature();
        }
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        [self.algorithms.supported_schemes(), vec![P521]].concat()
    }
}

/// Checks validity and usage of a certificate that needs no signature, because it is trusted.
fn verify_trusted(certificate: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let (_, parsed) =
        parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let usage = parsed.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < parsed.validity().not_before.timestamp() {
        Err(CertificateError::NotValidYet)
    } else if now > parsed.validity().not_after.timestamp() {
        Err(CertificateError::Expired)
    } else if usage.is_some_and(|usage| !usage.value.server_auth && !usage.value.any) {
        Err(CertificateError::InvalidPurpose)
    } else {
        Ok(())
    }
}
