//! Generates the certificates of a test: valid ones, and some that a member must refuse.

use std::path::Path;

use node_tls::{CertificateAuthority, CertificateSpec, Validity};

/// A temporary directory with certificates. Each `NAME.pem` has its key in `NAME-key.pem`.
///
/// | name | certificate |
/// |---|---|
/// | `ca` | the CA that the members trust; without its key |
/// | `other-ca` | a CA that the members do not trust; without its key |
/// | `member` | of all members, for clients and peers, valid for `localhost` and 127.0.0.1 |
/// | `root`, `alice`, `bob` | of a client, with this common name |
/// | `nameless` | of a client, without a common name |
/// | `foreign` | of the client `root`, signed by `other-ca` |
/// | `expired` | of the client `root`, expired |
/// | `revoked` | of the client `root`, listed in the file `ca.crl` |
#[derive(Debug)]
pub struct Certificates {
    folder: tempfile::TempDir,
}

impl Certificates {
    /// Generates all files, with new keys.
    pub fn generate() -> Self {
        let files = Self { folder: tempfile::tempdir().expect("a directory") };
        let (ca, other_ca) = (files.write_ca("ca"), files.write_ca("other-ca"));
        let member = CertificateSpec::member("member", &["localhost", "127.0.0.1"]);
        files.issue("member", &member, &ca);
        for name in ["root", "alice", "bob"] {
            files.issue(name, &CertificateSpec::user(name), &ca);
        }
        files.issue("nameless", &CertificateSpec::user(""), &ca);
        let root = CertificateSpec::user("root");
        files.issue("foreign", &root, &other_ca);
        let revoked = files.issue("revoked", &root, &ca);
        files.write("ca.crl", ca.revocation_list(None, &[&revoked]).expect("a revocation list"));
        files.issue("expired", &CertificateSpec { validity: Validity::expired(), ..root }, &ca);
        files
    }

    /// Returns the directory.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the path of a file, such as `alice-key.pem`.
    pub fn path(&self, file: &str) -> String {
        self.folder().join(file).display().to_string()
    }

    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(file), content).expect("the directory can be written");
    }

    fn write_ca(&self, name: &str) -> CertificateAuthority {
        let ca = CertificateAuthority::new(name).expect("a CA");
        self.write(&format!("{name}.pem"), ca.certificate_pem());
        ca
    }

    /// Writes a new certificate and its key. Returns the certificate.
    fn issue(&self, name: &str, spec: &CertificateSpec, ca: &CertificateAuthority) -> String {
        let issued = ca.issue(spec).expect("a certificate");
        self.write(&format!("{name}.pem"), &issued.certificate_pem);
        self.write(&format!("{name}-key.pem"), &issued.key_pem);
        issued.certificate_pem
    }
}
