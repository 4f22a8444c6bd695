//! Parses flags in the syntax of Go programs, and handles etcd's flags that do not exist here.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Parser;

use super::{ConfigError, flags, flags::Flags};

/// Flags of etcd that have no effect here. They are accepted with a warning, so that a command line
/// for etcd works unchanged. A trailing `*` matches any suffix.
const IGNORED: &[&str] = &[
    "backend-batch-interval",
    "backend-batch-limit",
    "backend-bbolt-freelist-type",
    "debug",
    "enable-pprof",
    "enable-v2",
    "experimental-*",
    "feature-gates",
    "grpc-keepalive-*",
    "initial-election-tick-advance",
    "log-format",
    "log-outputs",
    "log-package-levels",
    "log-rotation-config-json",
    "enable-log-rotation",
    "logger",
    "max-concurrent-streams",
    "max-snapshots",
    "max-wals",
    "metrics",
    "peer-client-cert-allowed-*",
    "peer-cert-allowed-*",
    "socket-reuse-*",
    "unsafe-no-fsync",
    "v2-deprecation",
    "warning-*",
];

/// Flags of etcd that this version does not support and must not ignore, each with an alternative.
/// A trailing `*` matches any suffix.
const REFUSED: &[(&str, &str)] = &[
    ("config-file", "give each setting as a flag or an ETCD_ environment variable"),
    ("discovery*", DISCOVERY),
    ("wal-dir", "the log is in --data-dir; choose a data directory on the disk that you want"),
];

const DISCOVERY: &str = "give every member the same static list, \
                         --initial-cluster m1=http://HOST:2380,m2=http://HOST:2380,... and \
                         --initial-cluster-state new";

/// Flags whose value is the next argument, unless that is a flag; a true-or-false flag too. Earlier
/// versions ignored these flags or accepted them when off, and such command lines must still work.
const WITH_OPTIONAL_NEXT: &[&str] = &[
    "auto-tls",
    "cipher-suites",
    "client-cert-auth",
    "client-crl-file",
    "cors",
    "enable-grpc-gateway",
    "experimental-peer-skip-client-san-verification",
    "host-whitelist",
    "peer-auto-tls",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "peer-client-cert-auth",
    "self-signed-cert-validity",
    "tls-max-version",
    "tls-min-version",
];

/// Variables that begin with `ETCD_` but are not flags.
const NOT_FLAGS: &[&str] = &["ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY"];

/// Result of parsing the arguments.
pub(super) enum Parsed {
    /// Print the help.
    Help,
    /// Print the versions.
    Version,
    /// Print the help of `defrag`.
    DefragHelp,
    /// Defragment this data directory.
    Defrag(PathBuf),
    /// Start a member with these flags, and show these warnings.
    Flags(Box<Flags>, Vec<String>),
}

/// Kind of a flag name.
enum FlagKind {
    /// A supported flag.
    Flag {
        value_is_optional: bool,
    },
    Ignored,
    Refused(&'static str),
    Unknown,
}

/// Returns the kind of the flag `name`. `flags` has each supported flag, and whether it can be
/// given without a value.
fn flag_kind(name: &str, flags: &[(String, bool)]) -> FlagKind {
    if let Some((_, value_is_optional)) = flags.iter().find(|(flag, _)| flag == name) {
        return FlagKind::Flag { value_is_optional: *value_is_optional };
    }
    let matches = |pattern: &str| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => pattern == name,
    };
    if let Some((_, alternative)) = REFUSED.iter().find(|(flag, _)| matches(flag)) {
        return FlagKind::Refused(alternative);
    }
    if IGNORED.iter().any(|flag| matches(flag)) { FlagKind::Ignored } else { FlagKind::Unknown }
}

/// Whether a value disables a flag. An unsupported flag is accepted if it is disabled.
fn is_off(value: Option<&str>) -> bool {
    matches!(value, Some("false" | "0" | ""))
}

/// Parses arguments and environment variables.
pub(super) fn parse(
    arguments: impl IntoIterator<Item = String>,
    environment: BTreeMap<String, String>,
) -> Result<Parsed, ConfigError> {
    let names = flags::names();
    let mut arguments = arguments.into_iter().peekable();
    if arguments.next_if(|first| first == "defrag").is_some() {
        return parse_defrag(arguments, &environment);
    }
    let mut given: BTreeMap<String, String> = BTreeMap::new();
    let mut warnings = Vec::new();
    let mut misspelled_rule = None;
    while let Some(argument) = arguments.next() {
        let without_dashes = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'));
        let Some(flag) = without_dashes.filter(|flag| !flag.is_empty()) else {
            return Err(ConfigError::invalid(format_args!(
                "'{argument}' is not a valid flag: flags start with --, and only true-or-false \
                 flags may stand alone (write --flag=false, not --flag false)"
            )));
        };
        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (flag, None),
        };
        match name {
            "h" | "help" => return Ok(Parsed::Help),
            "version" => return Ok(Parsed::Version),
            _ => {}
        }
        match flag_kind(name, &names) {
            FlagKind::Flag { value_is_optional } => {
                let is_lenient = WITH_OPTIONAL_NEXT.contains(&name);
                let value = value
                    .or_else(|| arguments.next_if(|next| is_lenient && !next.starts_with('-')));
                let value = match value {
                    Some(value) => value,
                    None if value_is_optional => "true".to_owned(),
                    None if is_lenient => {
                        warnings.push(format!("--{name} has no value, and so no effect"));
                        continue;
                    }
                    None => arguments.next().ok_or_else(|| {
                        ConfigError::usage(format_args!("flag needs an argument: -{name}"))
                    })?,
                };
                given.insert(name.to_owned(), value);
            }
            FlagKind::Ignored => {
                // Arguments without a dash are always values, so the next one belongs to this flag.
                if value.is_none() {
                    arguments.next_if(|next| !next.starts_with('-'));
                }
                if name.contains("cert-allowed-") {
                    misspelled_rule = Some(name.to_owned());
                }
                warnings.push(format!("--{name} is a flag of etcd without effect in this program"));
            }
            FlagKind::Refused(alternative) => {
                let value = value.or_else(|| arguments.next_if(|next| !next.starts_with('-')));
                if !is_off(value.as_deref()) {
                    return Err(refused(&format!("--{name}"), alternative));
                }
            }
            FlagKind::Unknown => {
                return Err(ConfigError::usage(format_args!(
                    "flag provided but not defined: -{name}"
                )));
            }
        }
    }
    for (variable, value) in environment {
        let Some(name) = variable.strip_prefix("ETCD_") else { continue };
        if value.is_empty() || NOT_FLAGS.contains(&variable.as_str()) {
            continue;
        }
        let name = name.to_ascii_lowercase().replace('_', "-");
        match flag_kind(&name, &names) {
            FlagKind::Flag { .. } if name == "help" || name == "version" => {}
            FlagKind::Flag { .. } => {
                given.entry(name).or_insert(value);
            }
            FlagKind::Ignored => {
                warnings.push(format!(
                    "{variable} is a setting of etcd without effect in this program"
                ));
            }
            FlagKind::Refused(_) if is_off(Some(&value)) => {}
            FlagKind::Refused(alternative) => return Err(refused(&variable, alternative)),
            FlagKind::Unknown => {
                warnings.push(format!("unrecognized environment variable {variable}"))
            }
        }
    }
    // With TLS, an ignored rule would admit peers that the operator wants to refuse.
    if let Some(name) = misspelled_rule.filter(|_| given.contains_key("peer-cert-file")) {
        return Err(ConfigError::usage(format_args!("flag provided but not defined: -{name}")));
    }
    // The parser of `Flags` gets all flags in the same form.
    let words = given.iter().map(|(name, value)| format!("--{name}={value}"));
    let words = std::iter::once("raft-node".to_owned()).chain(words);
    let flags = Flags::try_parse_from(words)
        .map_err(|error| ConfigError::usage(error.to_string().trim_end()))?;
    Ok(Parsed::Flags(Box::new(flags), warnings))
}

/// Parses the arguments after `defrag`.
fn parse_defrag(
    mut arguments: impl Iterator<Item = String>,
    environment: &BTreeMap<String, String>,
) -> Result<Parsed, ConfigError> {
    let mut data_dir = environment.get("ETCD_DATA_DIR").cloned();
    while let Some(argument) = arguments.next() {
        let flag = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'));
        let value = match flag {
            Some("h" | "help") => return Ok(Parsed::DefragHelp),
            Some("data-dir") => arguments.next(),
            _ => match flag.and_then(|flag| flag.strip_prefix("data-dir=")) {
                Some(value) => Some(value.to_owned()),
                None => {
                    return Err(ConfigError::invalid(format_args!(
                        "defrag takes --data-dir and nothing else, not '{argument}'"
                    )));
                }
            },
        };
        data_dir =
            Some(value.ok_or_else(|| ConfigError::invalid("flag needs an argument: -data-dir"))?);
    }
    match data_dir {
        Some(data_dir) if !data_dir.is_empty() => Ok(Parsed::Defrag(data_dir.into())),
        _ => Err(ConfigError::invalid("defrag: required flag(s) \"data-dir\" not set")),
    }
}

fn refused(what: &str, alternative: &str) -> ConfigError {
    ConfigError::invalid(format_args!("{what} is not supported by this version: {alternative}"))
}
