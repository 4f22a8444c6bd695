//! Reads the files of the TLS flags: a certificate with its key, the trusted CAs, and the CRL.

use std::fmt::Display;
use std::path::Path;

use node_tls::{Authorities, CertificateFacts, CertificateFileError, RevokedSerials};
use tokio_rustls::rustls::sign::CertifiedKey;

use node_service::config::PairFiles;

pub(super) fn file_error(path: &Path, why: impl Display) -> CertificateFileError {
    CertificateFileError { path: path.to_owned(), reason: why.to_string() }
}

/// Reads a certificate and its key. As in etcd, an expired certificate is no error.
pub(super) fn read_pair(files: &PairFiles) -> Result<CertifiedKey, CertificateFileError> {
    let key = node_tls::read_certified_key(&files.certificate, &files.key)?;
    CertificateFacts::parse(&key.cert[0]).map_err(|why| file_error(&files.certificate, why))?;
    Ok(key)
}

pub(super) fn read_authorities(path: &Path) -> Result<Authorities, CertificateFileError> {
    Ok(Authorities::new(path.display().to_string(), node_tls::read_certificates(path)?))
}

pub(super) fn read_revoked(path: &Path) -> Result<RevokedSerials, CertificateFileError> {
    let bytes = std::fs::read(path).map_err(|why| file_error(path, why))?;
    RevokedSerials::parse(&bytes).map_err(|why| file_error(path, why))
}
