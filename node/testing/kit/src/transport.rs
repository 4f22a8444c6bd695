//! Chooses between plaintext and TLS, and gives the flags for members and for `etcdctl`.

use crate::certificates::Certificates;

/// Protection of the connections of a cluster.
#[derive(Clone, Copy, Debug)]
pub enum Transport<'a> {
    /// No TLS.
    Plaintext,
    /// TLS. Peers need a certificate; clients do not.
    Tls(&'a Certificates),
    /// TLS. Peers and clients need a certificate.
    MutualTls(&'a Certificates),
}

impl Transport<'_> {
    /// Returns the scheme of client URLs and peer URLs.
    pub(crate) fn scheme(self) -> &'static str {
        match self {
            Self::Plaintext => "http",
            Self::Tls(_) | Self::MutualTls(_) => "https",
        }
    }

    /// Returns the flags of a member.
    pub(crate) fn member_flags(self) -> Vec<String> {
        let (Self::Tls(files) | Self::MutualTls(files)) = self else { return Vec::new() };
        let mut flags = vec![
            format!("--cert-file={}", files.path("member.pem")),
            format!("--key-file={}", files.path("member-key.pem")),
            format!("--peer-cert-file={}", files.path("member.pem")),
            format!("--peer-key-file={}", files.path("member-key.pem")),
            format!("--peer-trusted-ca-file={}", files.path("ca.pem")),
            "--peer-client-cert-auth".to_owned(),
        ];
        if matches!(self, Self::MutualTls(_)) {
            flags.push(format!("--trusted-ca-file={}", files.path("ca.pem")));
            flags.push("--client-cert-auth".to_owned());
        }
        flags
    }

    /// Returns the flags that `etcdctl` needs in addition to `words`: the CA and, if clients need a
    /// certificate, that of `root`. A call with `--cert` gets only the CA, and a call with
    /// `--cacert` gets nothing.
    pub(crate) fn etcdctl_flags(self, words: &[impl AsRef<str>]) -> Vec<String> {
        let has = |flag| words.iter().any(|word| word.as_ref().starts_with(flag));
        let (Self::Tls(files) | Self::MutualTls(files)) = self else { return Vec::new() };
        if has("--cacert") {
            return Vec::new();
        }
        let mut flags = vec![format!("--cacert={}", files.path("ca.pem"))];
        if matches!(self, Self::MutualTls(_)) && !has("--cert") {
            flags.push(format!("--cert={}", files.path("root.pem")));
            flags.push(format!("--key={}", files.path("root-key.pem")));
        }
        flags
    }
}
