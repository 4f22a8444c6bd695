//! Decides whether the certificate of the other side is accepted, and records why it is not.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};

use node_service::config::PortSecurity;
use node_tls::{Authorities, CertificateFacts, ChainError, RevokedSerials, Usage};

/// A refused certificate: the error that selects the TLS alert, and the cause for the log.
struct Refused(Error, String);

/// Verifies the other side of one handshake.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) provider: Arc<CryptoProvider>,
    pub(super) security: Arc<PortSecurity>,
    /// The trusted CAs; `None` accepts every server, for `--peer-auto-tls`.
    pub(super) authorities: Option<Arc<Authorities>>,
    /// The CAs of the client port, if the other side must not be one of its clients.
    pub(super) client_authorities: Option<Arc<Authorities>>,
    /// Names of the CAs, from which a client chooses its certificate.
    pub(super) hints: Vec<DistinguishedName>,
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
        let verified = authorities.verify(der, intermediates, usage, now);
        verified.map_err(|ChainError { kind, text }| Refused(kind.into(), text))?;
        if self.revoked.contains(&facts) {
            return refuse(CertificateError::Revoked, "is revoked".to_owned());
        }
        for intermediate in intermediates {
            if self.revoked.contains(&parse(intermediate)?) {
                return refuse(CertificateError::Revoked, "is from a revoked CA".to_owned());
            }
        }
        if let Some(Err(why)) = host.map(|host| facts.check_host(host)) {
            return Err(Refused(CertificateError::NotValidForName.into(), why));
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
        if let Some(of_clients) = &self.client_authorities {
            let has_host = !facts.dns_names.is_empty() || !facts.addresses.is_empty();
            let can_serve =
                has_host && authorities.verify(der, intermediates, Usage::Server, now).is_ok();
            if !can_serve && of_clients.verify(der, intermediates, Usage::Client, now).is_ok() {
                let why = "is that of a client: a member's certificate has a host name or an \
                           address, and the usage serverAuth. If a member calls with it, give \
                           --peer-cert-allowed-cn or --peer-cert-allowed-hostname";
                return refuse(CertificateError::ApplicationVerificationFailure, why.to_owned());
            }
        }
        Ok(())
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

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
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
        node_tls::verify_tls12_signature(message, der, signed)
            .map_err(|it| self.record_bad_signature(it))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        node_tls::verify_tls13_signature(message, der, signed)
            .map_err(|it| self.record_bad_signature(it))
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
