//! Certificates for `bench --tls`. Members verify the certificates of clients and of peers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use node_tls::{CertificateAuthority, CertificateSpec, Credentials, TlsOptions};

/// A CA and one certificate, which all members and clients use.
#[derive(Clone, Debug)]
pub(super) struct BenchCertificates {
    ca: PathBuf,
    cert: PathBuf,
    key: PathBuf,
}

impl BenchCertificates {
    /// Creates the files in `dir`.
    pub(super) fn create(dir: &Path) -> Result<Self> {
        let [ca, cert, key] = ["ca.crt", "bench.crt", "bench.key"].map(|name| dir.join(name));
        let authority = CertificateAuthority::new("raft-lab bench CA")?;
        fs::write(&ca, authority.certificate_pem())?;
        authority.issue(&CertificateSpec::member("bench", &["127.0.0.1"]))?.write(&cert, &key)?;
        Ok(Self { ca, cert, key })
    }

    /// Returns the flags of a member.
    pub(super) fn member_flags(&self) -> Vec<String> {
        let flags = |side: &str| {
            [
                format!("--{side}cert-file={}", self.cert.display()),
                format!("--{side}key-file={}", self.key.display()),
                format!("--{side}trusted-ca-file={}", self.ca.display()),
                format!("--{side}client-cert-auth"),
            ]
        };
        [flags(""), flags("peer-")].concat()
    }

    /// Returns the credentials of a client.
    pub(super) fn credentials(&self) -> Credentials {
        let [cacert, cert, key] = [&self.ca, &self.cert, &self.key].map(|path| Some(path.clone()));
        Credentials { tls: TlsOptions { cacert, cert, key, ..TlsOptions::default() }, user: None }
    }
}

/// Returns the flag that moves etcd's plain HTTP to another port, if this etcd has it. On a shared
/// port with TLS, etcd serves gRPC through Go's HTTP server, and advises against that.
pub(super) fn separate_http_flag(etcd: &Path) -> Option<String> {
    const FLAG: &str = "--listen-client-http-urls";
    let help = Command::new(etcd).arg("--help").output().ok()?;
    let help = String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).into_owned();
    help.contains(FLAG).then(|| format!("{FLAG}=https://127.0.0.1:0"))
}
