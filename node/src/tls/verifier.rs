//! Decides whether the certificate of the other side is accepted, and records why it is not.
//!
//! webpki verifies the chain. It refuses two kinds of certificates that Go accepts and that people
//! use with etcd, so they are handled here:
//!
//! - a certificate that is itself in the CA file, as `openssl req -x509` makes it;
//! - an X.509 version 1 certificate, as `openssl x509 -req` made it before OpenSSL 3.2. A CA of the
//!   CA file must have signed it directly.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{self, CryptoProvider};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};

use super::certificate::{CertificateFacts, RevokedSerials, parse_x509};
use super::files::Authorities;
use node_service::config::PortSecurity;

/// The role of the other side in the handshake.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    Server,
    Client,
}

/// A refused certificate: the error that selects the TLS alert, and the cause for the log.
struct Refused(Error, String);

/// Verifies the other side of one handshake.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) provider: Arc<CryptoProvider>,
    pub(super) security: Arc<PortSecurity>,
    /// The trusted CAs; `None` accepts every server, for `--peer-auto-tls`.
    pub(super) authorities: Option<Arc<Authorities>>,
    pub(super) revoked: Arc<RevokedSerials>,
    /// Why the certificate was refused.
    pub(super) cause: Mutex<Option<String>>,
}

impl Verifier {
    /// Checks a certificate. `host` is the name under which a server was called.
    fn check(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: Option<&str>,
        now: UnixTime,
    ) -> Result<(), Refused> {
        let Some(authorities) = &self.authorities else { return Ok(()) };
        let parse = |der| {
            CertificateFacts::parse(der)
                .map_err(|why| Refused(CertificateError::BadEncoding.into(), why.to_string()))
        };
        let facts = parse(der)?;
        let refuse = |error: CertificateError, why: String| {
            Err(Refused(error.into(), format!("{} {why}", facts.title())))
        };
        let usage = if host.is_some() { Usage::Server } else { Usage::Client };
        if facts.is_expired_at(now) {
            return refuse(CertificateError::Expired, format!("expired on {}", facts.not_after));
        }
        if facts.is_premature_at(now) {
            let why = format!("is not valid before {}: compare the clocks", facts.not_before);
            return refuse(CertificateError::NotValidYet, why);
        }
        let (fits, needed) = match usage {
            Usage::Server => (facts.is_for_servers, "serverAuth"),
            Usage::Client => (facts.is_for_clients, "clientAuth"),
        };
        if !fits {
            let why = format!("lacks the extended key usage {needed}");
            return refuse(CertificateError::InvalidPurpose, why);
        }
        if let Err(error) = self.check_chain(authorities, der, &facts, intermediates, usage, now) {
            let why = explain_chain(&error, der, &facts, authorities, now);
            return Err(Refused(error, format!("{} {why}", facts.title())));
        }
        if self.revoked.contains(&facts) {
            return refuse(CertificateError::Revoked, "is revoked".to_owned());
        }
        for intermediate in intermediates {
            if self.revoked.contains(&parse(intermediate)?) {
                return refuse(CertificateError::Revoked, "is from a revoked CA".to_owned());
            }
        }
        if let Some(host) = host
            && !facts.is_valid_for_host(host)
        {
            let why = format!("is valid for {}, not for {host}", facts.hosts());
            return refuse(CertificateError::NotValidForName, why);
        }
        let PortSecurity { allowed_common_names: names, allowed_hosts: hosts, .. } =
            &*self.security;
        if !names.is_empty() && !names.contains(&facts.common_name) {
            let why = format!("has none of the allowed common names {}", names.join(", "));
            return refuse(CertificateError::ApplicationVerificationFailure, why);
        }
        if !hosts.is_empty() && !hosts.iter().any(|host| facts.is_valid_for_host(host)) {
            let why = format!("is valid for none of the allowed hosts {}", hosts.join(", "));
            return refuse(CertificateError::ApplicationVerificationFailure, why);
        }
        Ok(())
    }

    /// Checks that a trusted CA, which is valid now, has issued the certificate.
    fn check_chain(
        &self,
        authorities: &Authorities,
        der: &CertificateDer<'_>,
        facts: &CertificateFacts,
        intermediates: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), Error> {
        if authorities.certificates.iter().any(|(trusted, _)| trusted == der) {
            return Ok(());
        }
        // webpki looks neither at the dates nor at the basic constraints of a trusted CA.
        let mut issuers = authorities
            .certificates
            .iter()
            .filter(|(_, ca)| ca.can_issue && !ca.is_expired_at(now) && !ca.is_premature_at(now))
            .map(|(der, _)| der);
        let unknown = || Error::from(CertificateError::UnknownIssuer);
        if facts.is_version_1 {
            return issuers.any(|ca| self.has_signed(ca, der)).then_some(()).ok_or_else(unknown);
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(issuers.cloned());
        match usage {
            Usage::Server => verify_server_cert_signed_by_trust_anchor(
                &ParsedCertificate::try_from(der)?,
                &roots,
                intermediates,
                now,
                self.provider.signature_verification_algorithms.all,
            ),
            Usage::Client => {
                WebPkiClientVerifier::builder_with_provider(roots.into(), self.provider.clone())
                    .build()
                    .map_err(|_| unknown())?
                    .verify_client_cert(der, intermediates, now)
                    .map(drop)
            }
        }
    }

    /// Whether the key of `ca` has signed the certificate.
    fn has_signed(&self, ca: &[u8], certificate: &[u8]) -> bool {
        let (Ok(ca), Ok(certificate)) = (parse_x509(ca), parse_x509(certificate)) else {
            return false;
        };
        let key = &ca.public_key().subject_public_key.data;
        let (signed, signature) =
            (certificate.tbs_certificate.as_ref(), &certificate.signature_value);
        // The key is trusted, and only the algorithms of its type can parse it.
        let mut algorithms = self.provider.signature_verification_algorithms.all.iter();
        ca.subject().as_raw() == certificate.issuer().as_raw()
            && algorithms.any(|it| it.verify_signature(key, signed, &signature.data).is_ok())
    }

    /// Checks that the other side has the private key of its certificate, in TLS 1.2.
    fn check_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let supported = &self.provider.signature_verification_algorithms;
        let certificate = parse_x509(der).map_err(|_| CertificateError::BadEncoding)?;
        if certificate.version() != x509_parser::x509::X509Version::V1 {
            return crypto::verify_tls12_signature(message, der, signed, supported);
        }
        // rustls has no function for a bare key in TLS 1.2.
        let key = &certificate.public_key().subject_public_key.data;
        let fitting = supported.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = fitting.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|it| it.verify_signature(key, message, signed.signature()).is_ok()) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        Err(CertificateError::BadSignature.into())
    }

    /// Checks that the other side has the private key of its certificate, in TLS 1.3.
    fn check_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = parse_x509(der).map_err(|_| CertificateError::BadEncoding)?;
        let supported = &self.provider.signature_verification_algorithms;
        let key = certificate.public_key().raw.into();
        crypto::verify_tls13_signature_with_raw_key(message, &key, signed, supported)
    }

    fn record(&self, Refused(error, cause): Refused) -> Error {
        *self.cause.lock() = Some(cause);
        error
    }

    /// Records the cause of a failed check of the handshake's signature.
    fn record_bad_signature(&self, error: Error) -> Error {
        let cause = "the other side has not proved that it has the key of its certificate; RSA \
                     keys need at least 2048 bits";
        self.record(Refused(error, cause.to_owned()))
    }
}

/// Returns the end of a sentence that says why the chain of a certificate is refused.
fn explain_chain(
    error: &Error,
    der: &[u8],
    facts: &CertificateFacts,
    authorities: &Authorities,
    now: UnixTime,
) -> String {
    let file = &authorities.origin;
    let issuer = parse_x509(der).ok().map(|certificate| certificate.issuer().as_raw().to_vec());
    let named_issuer = authorities.certificates.iter().find(|(ca, _)| {
        parse_x509(ca).is_ok_and(|ca| Some(ca.subject().as_raw()) == issuer.as_deref())
    });
    match (error, named_issuer) {
        (_, Some((_, ca))) if ca.is_expired_at(now) => {
            format!("is from a CA in {file} that expired on {}", ca.not_after)
        }
        (_, Some((_, ca))) if !ca.can_issue => {
            format!("is signed by a certificate in {file} that is not a CA (CA:TRUE is missing)")
        }
        (
            Error::InvalidCertificate(
                CertificateError::UnsupportedSignatureAlgorithmContext { .. }
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
            ),
            _,
        ) => "has a signature that is not supported, such as SHA-1 or P-521: issue it with \
              SHA-256 and RSA, P-256, P-384 or Ed25519"
            .to_owned(),
        _ if facts.is_version_1 => format!(
            "has X.509 version 1, and no CA in {file} has signed it directly with SHA-256 or better"
        ),
        _ if facts.can_issue => {
            format!(
                "is a CA certificate (CA:TRUE), which is accepted only if it is itself in {file}"
            )
        }
        (Error::InvalidCertificate(CertificateError::UnknownIssuer), _) => {
            format!("is not from a CA in {file}, or its intermediate CA was not sent")
        }
        (Error::InvalidCertificate(CertificateError::BadSignature), _) => format!(
            "is not from a CA in {file}: the CA with its issuer's name has another key, or an RSA \
             key below 2048 bits"
        ),
        (Error::InvalidCertificate(CertificateError::ExpiredContext { .. }), _) => {
            "is from an intermediate CA that has expired".to_owned()
        }
        (other, _) => format!("is not accepted: {other}"),
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.authorities.as_ref().map_or(&[], |authorities| &authorities.hints)
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(der, intermediates, None, now).map_err(|refused| self.record(refused))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls12_signature(message, der, signed).map_err(|it| self.record_bad_signature(it))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls13_signature(message, der, signed).map_err(|it| self.record_bad_signature(it))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let checked = self.check(der, intermediates, Some(&name.to_str()), now);
        checked.map_err(|refused| self.record(refused))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        ClientCertVerifier::verify_tls12_signature(self, message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        ClientCertVerifier::verify_tls13_signature(self, message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ClientCertVerifier::supported_verify_schemes(self)
    }
}
