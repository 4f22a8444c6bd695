//! Settings that were given but are not read. One that would restrict access stops the start.

use std::ffi::OsStr;

use super::setting::Setting;
use super::values::{is_off, parse_list};
use super::{Config, ConfigError, PortSecurity};

/// The flags that keep callers out. Those for TLS also exist with the prefix `peer-`.
const RESTRICTING: [&str; 9] = [
    "cert-allowed-cn",
    "cert-allowed-hostname",
    "client-cert-allowed-cn",
    "client-cert-allowed-hostname",
    "client-cert-auth",
    "client-crl-file",
    "crl-file",
    "host-whitelist",
    "trusted-ca-file",
];

/// The settings that are not read, and the warnings so far.
#[derive(Debug, Default)]
pub struct IgnoredSettings {
    /// Each setting with the reason why it is not read.
    settings: Vec<(Setting, String)>,
    pub(super) warnings: Vec<String>,
}

/// Whether a flag can keep callers out.
pub(super) fn can_restrict(flag: &str) -> bool {
    RESTRICTING.contains(&flag.trim_start_matches("peer-"))
}

impl IgnoredSettings {
    pub(super) fn new(warnings: Vec<String>) -> Self {
        Self { settings: Vec::new(), warnings }
    }

    pub(super) fn add(&mut self, setting: Setting, why: &str) {
        self.settings.push((setting, why.to_owned()));
    }

    /// Refuses a configuration that admits callers which an ignored setting would keep out.
    pub(super) fn check(&self, config: &Config) -> Result<(), ConfigError> {
        match self.settings.iter().find(|(setting, _)| would_restrict(setting, config)) {
            Some((setting, why)) => Err(ConfigError::invalid(format_args!(
                "{} would restrict access, but is ignored: {why}",
                setting.label
            ))),
            None => Ok(()),
        }
    }
}

fn would_restrict(Setting { name, value, .. }: &Setting, config: &Config) -> bool {
    if name == "enable-grpc-gateway" {
        return !value.is_empty() && is_off(value) && config.enable_gateway;
    }
    if is_off(value) || !can_restrict(name) {
        return false;
    }
    let (flag, port) = match name.strip_prefix("peer-") {
        Some(flag) => (flag, &config.tls.peers),
        None => (name.as_str(), &config.tls.clients),
    };
    let PortSecurity { crl_file, allowed_common_names, allowed_hosts, .. } = port;
    match flag.trim_start_matches("client-") {
        "cert-auth" => !port.requires_certificate(),
        "trusted-ca-file" => port.trusted_ca_file.is_none(),
        "crl-file" => crl_file.is_none(),
        "cert-allowed-cn" => admits_more(allowed_common_names, value),
        "cert-allowed-hostname" => admits_more(allowed_hosts, value),
        _ => value != "*" && admits_more(&config.host_whitelist, value),
    }
}

/// Whether the list in use admits a name that the ignored list lacks. An empty list admits all.
fn admits_more(used: &[String], ignored: &OsStr) -> bool {
    let ignored = parse_list(Some(&ignored.to_string_lossy()));
    used.is_empty() || used.iter().any(|name| !ignored.contains(name))
}
