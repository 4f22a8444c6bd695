//! Validates the TLS flags and converts them to settings.
//!
//! The settings hold only paths and values. The program reads the files, in `node::tls`.
//!
//! Source: etcd-io/etcd `server/embed/config.go`, `client/pkg/transport/listener.go`.

use std::ffi::OsStr;
use std::path::PathBuf;

use node_protocol::identity::urls::Url;

use super::ConfigError;
use super::tls_flags::TlsFlags;
use super::values::{parse_bool, parse_list, parse_path};

/// The cipher suites for TLS 1.2 that this program has, by Go's names, with their IANA numbers.
const SUITES: [(&str, u16); 8] = [
    ("TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", 0xc02b),
    ("TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", 0xc02c),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", 0xcca9),
    ("TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", 0xcca9),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", 0xc02f),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", 0xc030),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", 0xcca8),
    ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", 0xcca8),
];

/// The cipher suites of TLS 1.3. As in Go, all of them are enabled, whatever the flag lists.
const TLS13_SUITES: [&str; 3] =
    ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];

/// Cipher suites that Go has and rustls leaves out, because they are weak.
const WEAK_SUITES: [&str; 16] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// Longest validity of a self-signed certificate, in years. A larger value is reduced to it,
/// because a certificate cannot hold a date after the year 9999.
const MAX_SELF_SIGNED_YEARS: u32 = 1000;

/// TLS settings of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// Settings for client URLs and metrics URLs.
    pub clients: PortSecurity,
    /// Settings for peer URLs, and for calls to peers.
    pub peers: PortSecurity,
    /// Versions and cipher suites.
    pub protocol: TlsProtocol,
}

/// The certificates of one kind of port, and the rules for the certificates of others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PortSecurity {
    /// Certificate of the https URLs; `None` if there is none.
    pub certificate: Option<OwnCertificate>,
    /// Certificate for outgoing connections, if it differs from `certificate`.
    pub caller_pair: Option<PairFiles>,
    /// File with the trusted CAs; `None` means the CAs of the system.
    pub trusted_ca_file: Option<PathBuf>,
    /// Value of `--client-cert-auth` or `--peer-client-cert-auth`.
    pub client_cert_auth: bool,
    /// File with the revoked certificates, if any.
    pub crl_file: Option<PathBuf>,
    /// Accepted common names; empty means all.
    pub allowed_common_names: Vec<String>,
    /// Host names or addresses, of which a certificate must have one; empty means no such check.
    pub allowed_hosts: Vec<String>,
    /// Whether the certificate of a caller must name the address from which it calls.
    pub checks_caller_address: bool,
}

/// Origin of a member's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnCertificate {
    /// The operator provides it.
    Files(PairFiles),
    /// The member creates it.
    SelfSigned {
        /// Validity in years, from 1 to 1000.
        years: u32,
    },
}

/// The files of a certificate and its private key. Both paths can name the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PairFiles {
    /// The certificate, followed by its intermediate CAs.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

/// The enabled versions and cipher suites. At least one version is enabled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsProtocol {
    /// Whether TLS 1.2 is enabled.
    pub tls12: bool,
    /// Whether TLS 1.3 is enabled.
    pub tls13: bool,
    /// IANA numbers of the cipher suites for TLS 1.2; empty means all.
    pub tls12_suites: Vec<u16>,
}

impl Default for TlsProtocol {
    fn default() -> Self {
        Self { tls12: true, tls13: true, tls12_suites: Vec::new() }
    }
}

impl PortSecurity {
    /// Whether a caller needs a certificate. As in etcd, a CA file alone has this effect.
    pub fn requires_certificate(&self) -> bool {
        self.client_cert_auth || self.trusted_ca_file.is_some()
    }

    /// Checks that the https URLs have a certificate. `prefix` begins the flags' names.
    pub(super) fn check_certificate<'a>(
        &self,
        prefix: &str,
        urls: impl IntoIterator<Item = &'a Url>,
    ) -> Result<(), ConfigError> {
        match urls.into_iter().find(|url| url.is_https() && self.certificate.is_none()) {
            Some(url) => Err(ConfigError::invalid(format_args!(
                "TLS key/cert (--{prefix}cert-file, --{prefix}key-file) must be provided for \
                 {url} with HTTPS scheme; --{prefix}auto-tls creates a self-signed certificate"
            ))),
            None => Ok(()),
        }
    }
}

impl TlsSettings {
    /// Validates the flags. `client_urls` are the URLs for clients, `peer_urls` those for peers;
    /// the member listens on all of them.
    pub(super) fn from_flags(
        flags: &TlsFlags,
        client_urls: &[&Url],
        peer_urls: &[&Url],
        warnings: &mut Vec<String>,
    ) -> Result<Self, ConfigError> {
        let clients = client_security(flags, warnings)?;
        let peers = peer_security(flags, warnings)?;
        check_urls(&clients, "", client_urls, warnings)?;
        check_urls(&peers, "peer-", peer_urls, warnings)?;
        let has_rule = !peers.allowed_common_names.is_empty() || !peers.allowed_hosts.is_empty();
        if clients.client_cert_auth
            && peers.trusted_ca_file.is_some()
            && peers.trusted_ca_file == clients.trusted_ca_file
            && !has_rule
        {
            let client = match peers.caller_pair {
                Some(_) => "every client",
                None => "a client whose certificate is also valid for a server",
            };
            warnings.push(format!(
                "clients and peers have the same CA, so {client} can act as a member: give \
                 --peer-cert-allowed-hostname or -cn, or use two CAs"
            ));
        }
        let protocol = parse_protocol(flags, warnings)?;
        Ok(Self { clients, peers, protocol })
    }
}

fn client_security(
    flags: &TlsFlags,
    warnings: &mut Vec<String>,
) -> Result<PortSecurity, ConfigError> {
    let own = pair("", flags.cert_file.as_deref(), flags.key_file.as_deref())?;
    let security = PortSecurity {
        certificate: own_certificate("", own, flags.auto_tls.as_deref(), flags, warnings)?,
        caller_pair: pair(
            "client-",
            flags.client_cert_file.as_deref(),
            flags.client_key_file.as_deref(),
        )?,
        trusted_ca_file: parse_path(flags.trusted_ca_file.as_deref()),
        client_cert_auth: is_on("client-cert-auth", flags.client_cert_auth.as_deref())?,
        crl_file: parse_path(flags.client_crl_file.as_deref()),
        allowed_common_names: parse_list(flags.client_cert_allowed_cn.as_deref()),
        allowed_hosts: parse_list(flags.client_cert_allowed_hostname.as_deref()),
        checks_caller_address: false,
    };
    // With --auto-tls etcd verifies no client. Here a given CA file still counts.
    if matches!(security.certificate, Some(OwnCertificate::SelfSigned { .. }))
        && security.trusted_ca_file.is_none()
        && security.client_cert_auth
    {
        return Err(ConfigError::invalid(
            "--client-cert-auth has no effect with --auto-tls: give --trusted-ca-file to verify \
             clients, or remove the flag",
        ));
    }
    Ok(security)
}

fn peer_security(
    flags: &TlsFlags,
    warnings: &mut Vec<String>,
) -> Result<PortSecurity, ConfigError> {
    let own = pair("peer-", flags.peer_cert_file.as_deref(), flags.peer_key_file.as_deref())?;
    let certificate =
        own_certificate("peer-", own, flags.peer_auto_tls.as_deref(), flags, warnings)?;
    let skip = flags.peer_skip_client_san_verification.as_deref();
    let security = PortSecurity {
        caller_pair: pair(
            "peer-client-",
            flags.peer_client_cert_file.as_deref(),
            flags.peer_client_key_file.as_deref(),
        )?,
        trusted_ca_file: parse_path(flags.peer_trusted_ca_file.as_deref()),
        client_cert_auth: is_on("peer-client-cert-auth", flags.peer_client_cert_auth.as_deref())?,
        crl_file: parse_path(flags.peer_crl_file.as_deref()),
        allowed_common_names: parse_list(flags.peer_cert_allowed_cn.as_deref()),
        allowed_hosts: parse_list(flags.peer_cert_allowed_hostname.as_deref()),
        checks_caller_address: !is_on("peer-skip-client-san-verification", skip)?
            && certificate.is_some(),
        certificate,
    };
    let has_names = !security.allowed_common_names.is_empty();
    let has_hosts = !security.allowed_hosts.is_empty();
    match security.certificate {
        Some(OwnCertificate::SelfSigned { .. }) => {
            if security.requires_certificate()
                || has_names
                || has_hosts
                || security.crl_file.is_some()
            {
                return Err(ConfigError::invalid(
                    "--peer-auto-tls verifies no peer, so the flags that restrict peers have no \
                     effect: give --peer-cert-file and --peer-key-file instead, or remove them",
                ));
            }
            Ok(PortSecurity { certificate: security.certificate, ..PortSecurity::default() })
        }
        Some(OwnCertificate::Files(_)) if has_names && has_hosts => Err(ConfigError::invalid(
            "--peer-cert-allowed-cn and --peer-cert-allowed-hostname are mutually exclusive: \
             give only one of them",
        )),
        Some(OwnCertificate::Files(_)) | None => Ok(security),
    }
}

/// Chooses between given files and a self-signed certificate. `prefix` begins the flags' names.
fn own_certificate(
    prefix: &str,
    files: Option<PairFiles>,
    auto_tls: Option<&str>,
    flags: &TlsFlags,
    warnings: &mut Vec<String>,
) -> Result<Option<OwnCertificate>, ConfigError> {
    let is_automatic = is_on(&format!("{prefix}auto-tls"), auto_tls)?;
    if is_automatic && files.is_some() {
        warnings
            .push(format!("--{prefix}auto-tls is ignored, because --{prefix}cert-file is given"));
    }
    if files.is_some() || !is_automatic {
        return Ok(files.map(OwnCertificate::Files));
    }
    let text = flags.self_signed_cert_validity.as_deref().unwrap_or("1");
    let years = text.parse::<u32>().ok().filter(|years| *years > 0).ok_or_else(|| {
        ConfigError::value("self-signed-cert-validity", text, "expected years, from 1 on")
    })?;
    Ok(Some(OwnCertificate::SelfSigned { years: years.min(MAX_SELF_SIGNED_YEARS) }))
}

/// Checks that the https URLs have a certificate, and that the settings protect as much as their
/// names say. `prefix` begins the flags' names.
fn check_urls(
    security: &PortSecurity,
    prefix: &str,
    urls: &[&Url],
    warnings: &mut Vec<String>,
) -> Result<(), ConfigError> {
    security.check_certificate(prefix, urls.iter().copied())?;
    // Plaintext beside https is a choice, and so is a port that stays on loopback.
    if security.requires_certificate()
        && !urls.iter().any(|url| url.is_https())
        && let Some(url) = urls.iter().find(|url| !url.is_loopback())
    {
        return Err(ConfigError::invalid(format_args!(
            "--{prefix}client-cert-auth and --{prefix}trusted-ca-file apply only to https URLs, so \
             {url} would admit every caller: listen on an https URL, or remove these flags"
        )));
    }
    for url in urls {
        if !url.is_https() && (security.certificate.is_some() || security.requires_certificate()) {
            warnings.push(format!(
                "{url} is served without TLS and needs no certificate: the TLS flags apply only \
                 to https URLs"
            ));
        } else if !url.is_https() && !url.is_loopback() {
            warnings.push(format!(
                "{url} can be reached from other machines and is not encrypted: \
                 use it on a trusted network only"
            ));
        }
    }
    let has_rules = security.crl_file.is_some()
        || !security.allowed_common_names.is_empty()
        || !security.allowed_hosts.is_empty();
    if has_rules && !security.requires_certificate() {
        return Err(ConfigError::invalid(format_args!(
            "callers are not asked for a certificate, so allowed names and the CRL refuse none of \
             them: give --{prefix}trusted-ca-file, or remove them"
        )));
    }
    if security.client_cert_auth && security.trusted_ca_file.is_none() {
        warnings.push(format!(
            "--{prefix}client-cert-auth accepts the certificates of every CA that this system \
             trusts: give --{prefix}trusted-ca-file"
        ));
    }
    Ok(())
}

fn parse_protocol(
    flags: &TlsFlags,
    warnings: &mut Vec<String>,
) -> Result<TlsProtocol, ConfigError> {
    let version = |flag: &str, text: Option<&str>, default| match text.unwrap_or_default() {
        "" => Ok(default),
        "TLS1.2" => Ok(2),
        "TLS1.3" => Ok(3),
        other => Err(ConfigError::invalid(format_args!(
            "--{flag}: unexpected TLS version \"{other}\" (must be one of: TLS1.2, TLS1.3)"
        ))),
    };
    let min = version("tls-min-version", flags.tls_min_version.as_deref(), 2)?;
    let max = version("tls-max-version", flags.tls_max_version.as_deref(), 3)?;
    if min > max {
        return Err(ConfigError::invalid(
            "min version (TLS1.3) is greater than max version (TLS1.2)",
        ));
    }
    let mut protocol = TlsProtocol { tls12: min == 2, tls13: max == 3, tls12_suites: Vec::new() };
    let names = parse_list(flags.cipher_suites.as_deref());
    if names.is_empty() {
        return Ok(protocol);
    }
    if !protocol.tls12 {
        return Err(ConfigError::invalid(
            "cipher suites cannot be configured when only TLS1.3 is enabled",
        ));
    }
    let mut lists_tls13 = false;
    for name in names.iter().map(String::as_str) {
        if let Some((_, number)) = SUITES.iter().find(|(known, _)| *known == name) {
            protocol.tls12_suites.push(*number);
        } else if TLS13_SUITES.contains(&name) {
            lists_tls13 = true;
        } else if WEAK_SUITES.contains(&name) {
            warnings.push(format!("--cipher-suites: {name} is weak and is skipped"));
        } else {
            return Err(ConfigError::invalid(format_args!(
                "--cipher-suites: unexpected TLS cipher suite \"{name}\"; use Go's names, such \
                 as {}",
                SUITES[0].0
            )));
        }
    }
    protocol.tls12 = !protocol.tls12_suites.is_empty();
    if protocol.tls12 || (protocol.tls13 && lists_tls13) {
        return Ok(protocol);
    }
    Err(ConfigError::invalid(format_args!(
        "--cipher-suites lists no suite that this program can use; choose from {}",
        SUITES.map(|(name, _)| name).join(", ")
    )))
}

/// Returns the files of `--{prefix}cert-file` and `--{prefix}key-file`.
fn pair(
    prefix: &str,
    certificate: Option<&OsStr>,
    key: Option<&OsStr>,
) -> Result<Option<PairFiles>, ConfigError> {
    match (parse_path(certificate), parse_path(key)) {
        (Some(certificate), Some(key)) => Ok(Some(PairFiles { certificate, key })),
        (None, None) => Ok(None),
        (Some(_), None) | (None, Some(_)) => Err(ConfigError::invalid(format_args!(
            "--{prefix}cert-file and --{prefix}key-file must both be present"
        ))),
    }
}

fn is_on(flag: &str, text: Option<&str>) -> Result<bool, ConfigError> {
    text.filter(|text| !text.is_empty()).map_or(Ok(false), |text| parse_bool(flag, text))
}
