//! Turns errors of rustls into sentences that name the cause and the flag to check.

use std::io;

use tokio_rustls::rustls::{AlertDescription, Error, InvalidMessage, PeerIncompatible};

/// Returns the cause of a failed TLS connection, or `None` if `error` is not an error of TLS.
pub fn explain(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<Error>()?;
    let text = match error {
        Error::NoCertificatesPresented => {
            "tls: client didn't provide a certificate: the caller has presented no certificate"
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "tls: first record does not look like a TLS handshake: the other side does not speak TLS \
             at this address: its URL must begin with http://, or it must listen on an https URL"
        }
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "both sides have no cipher suite in common that fits the key: see --cipher-suites"
        }
        Error::PeerIncompatible(
            PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::SignatureAlgorithmsExtensionRequired
            | PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
            | PeerIncompatible::ServerDoesNotSupportTls12Or13,
        )
        | Error::AlertReceived(AlertDescription::ProtocolVersion) => {
            "both sides have no TLS version in common: see --tls-min-version and --tls-max-version"
        }
        Error::AlertReceived(alert) => return Some(explain_alert(*alert)),
        other => return Some(other.to_string()),
    };
    Some(text.to_owned())
}

fn explain_alert(alert: AlertDescription) -> String {
    let why = match alert {
        AlertDescription::CertificateRequired => {
            return "the other side requires a certificate: give this member --peer-cert-file and \
                    --peer-key-file"
                .to_owned();
        }
        AlertDescription::UnknownCA => "it does not trust the CA",
        AlertDescription::CertificateExpired => "it is expired or not valid yet",
        AlertDescription::CertificateRevoked => "it is revoked",
        AlertDescription::AccessDenied => "its name is not allowed",
        AlertDescription::UnsupportedCertificate => "its key usage does not fit",
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::DecryptError => {
            "its log says why; check its CA file and the host names"
        }
        other => return format!("the other side has ended the TLS handshake ({other:?})"),
    };
    format!(
        "remote error: tls: bad certificate: the other side has refused the certificate of this \
         member: {why}"
    )
}
