//! Reads the files of the TLS flags: a certificate with its key, the trusted CAs, and the CRL.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use node_tls::CertificateFileError;
use tokio_rustls::rustls::DistinguishedName;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::sign::CertifiedKey;

use super::certificate::{CertificateFacts, RevokedSerials, parse_x509};
use node_service::config::PairFiles;

/// A certificate of this member, with its chain and its key.
pub(super) struct Pair {
    pub(super) key: Arc<CertifiedKey>,
    pub(super) facts: CertificateFacts,
}

/// The trusted CAs.
#[derive(Debug)]
pub(super) struct Authorities {
    /// The file, or other words that say in a message where the CAs are from.
    pub(super) origin: String,
    pub(super) certificates: Vec<(CertificateDer<'static>, CertificateFacts)>,
    /// Names of the CAs, from which a client chooses its certificate.
    pub(super) hints: Vec<DistinguishedName>,
}

pub(super) fn file_error(path: &Path, why: impl Display) -> CertificateFileError {
    CertificateFileError { path: path.to_owned(), reason: why.to_string() }
}

/// Reads a certificate and its key. As in etcd, an expired certificate is no error.
pub(super) fn read_pair(files: &PairFiles) -> Result<Pair, CertificateFileError> {
    let key = node_tls::read_certified_key(&files.certificate, &files.key)?;
    let facts = CertificateFacts::parse(&key.cert[0]);
    let facts = facts.map_err(|why| file_error(&files.certificate, why))?;
    if facts.is_expired_at(UnixTime::now()) {
        tracing::warn!(file = %files.certificate.display(), since = %facts.not_after,
            "a certificate of this member is expired; replace the file");
    }
    Ok(Pair { key: Arc::new(key), facts })
}

pub(super) fn read_authorities(path: &Path) -> Result<Authorities, CertificateFileError> {
    let (mut certificates, mut hints) = (Vec::new(), Vec::new());
    for der in node_tls::read_certificates(path)? {
        let unusable = |why| file_error(path, why);
        hints.push(parse_x509(&der).map_err(unusable)?.subject().as_raw().to_vec().into());
        let facts = CertificateFacts::parse(&der).map_err(unusable)?;
        certificates.push((der, facts));
    }
    Ok(Authorities { origin: path.display().to_string(), certificates, hints })
}

/// Returns the CAs that the operating system trusts. There can be none.
pub(super) fn system_authorities() -> Authorities {
    let with_facts = |der: CertificateDer<'static>| {
        let facts = CertificateFacts::parse(&der).ok()?;
        Some((der, facts))
    };
    let found = rustls_native_certs::load_native_certs().certs;
    Authorities {
        origin: "the system's list (no CA file is given)".to_owned(),
        certificates: found.into_iter().filter_map(with_facts).collect(),
        hints: Vec::new(),
    }
}

pub(super) fn read_revoked(path: &Path) -> Result<RevokedSerials, CertificateFileError> {
    let bytes = std::fs::read(path).map_err(|why| file_error(path, why))?;
    RevokedSerials::parse(&bytes).map_err(|why| file_error(path, why))
}
