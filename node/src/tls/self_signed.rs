//! Creates the certificates of `--auto-tls` and `--peer-auto-tls`.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use node_tls::{CertificateFacts, CertificateFileError};
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair};
use tokio_rustls::rustls::pki_types::UnixTime;

use super::files::{file_error, read_pair};
use crate::disk::real::{RealDisk, open_or_create};
use node_core::storage::Disk as _;
use node_protocol::identity::urls::Url;
use node_service::config::PairFiles;

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Time by which the validity begins in the past, for clients whose clock is late.
const CLOCK_ALLOWANCE: Duration = Duration::from_secs(60 * 60);

/// Returns the files `cert.pem` and `key.pem` in `directory`. Creates them for the hosts of `urls`
/// if they are missing, damaged or expired.
pub(super) fn ensure(
    directory: &Path,
    urls: &[&Url],
    years: u32,
) -> Result<PairFiles, CertificateFileError> {
    let files =
        PairFiles { certificate: directory.join("cert.pem"), key: directory.join("key.pem") };
    let now = UnixTime::now();
    let facts = read_pair(&files).ok().and_then(|pair| CertificateFacts::parse(&pair.cert[0]).ok());
    if facts.is_some_and(|facts| facts.not_after.timestamp() >= now.as_secs().cast_signed()) {
        return Ok(files);
    }
    let create = || {
        let (certificate, key) = generate(urls, years, now).map_err(io::Error::other)?;
        RealDisk.create_dir(directory)?;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true);
        open_or_create(options.mode(0o600), &files.key)?.write_all(key.as_bytes())?;
        open_or_create(options.mode(0o666), &files.certificate)?.write_all(certificate.as_bytes())
    };
    create().map_err(|error| {
        file_error(directory, format_args!("a certificate cannot be created there: {error}"))
    })?;
    tracing::info!(file = %files.certificate.display(), years, "created a self-signed certificate");
    Ok(files)
}

/// Returns a certificate and its key, in PEM.
fn generate(urls: &[&Url], years: u32, now: UnixTime) -> Result<(String, String), rcgen::Error> {
    let hosts = urls.iter().map(|url| url.host().to_owned()).filter(|host| !host.is_empty());
    let mut parameters = CertificateParams::new(hosts.collect::<Vec<_>>())?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::OrganizationName, "raft-node");
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.as_secs());
    parameters.not_before = now - CLOCK_ALLOWANCE;
    parameters.not_after = now + YEAR * years;
    parameters.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    Ok((parameters.self_signed(&key)?.pem(), key.serialize_pem()))
}
