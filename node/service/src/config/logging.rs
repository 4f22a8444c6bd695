//! Validates the flags for the program's log output. The program writes it, in `node::logging`.
//!
//! Source: etcd-io/etcd `server/embed/config_logging.go`.

use std::ffi::OsString;
use std::path::PathBuf;

use super::values::{parse_bool, split_once};
use super::{ConfigError, flags::Flags};

/// Settings of the program's log output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// Lowest level that is written.
    pub level: LogLevel,
    /// Format of the lines; `None` means text on a terminal, and JSON elsewhere.
    pub format: Option<LogFormat>,
    /// Destinations of every line; at least one.
    pub outputs: Vec<LogOutput>,
    /// Value of `--log-rotation-config-json`; `None` if files are not rotated.
    pub rotation_json: Option<String>,
}

/// Severity of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// Details of requests.
    Debug,
    /// Elections, snapshots, start and stop.
    Info,
    /// Something unexpected, after which the member continues.
    Warn,
    /// Something was lost or has stopped.
    Error,
    /// The reason why the process ends.
    Fatal,
}

/// Format of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// One JSON object, with the keys of etcd's lines.
    Json,
    /// Text for people.
    Console,
}

/// A destination of lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogOutput {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
    /// The journal of systemd.
    Journal,
    /// A file, to which lines are appended.
    File(PathBuf),
}

impl LogSettings {
    /// Validates the flags. The lab shows the output of its members to people, so `is_in_lab` makes
    /// text the default.
    pub(super) fn from_flags(flags: &Flags, is_in_lab: bool) -> Result<Self, ConfigError> {
        let of_logger = match flags.logger.as_deref().unwrap_or_default() {
            "" => is_in_lab.then_some(LogFormat::Console),
            "zap" => Some(LogFormat::Json),
            // The logger of etcd 3.4, which writes text.
            "capnslog" => Some(LogFormat::Console),
            other => return Err(ConfigError::value("logger", other, "expected zap")),
        };
        let format = match flags.log_format.as_deref().unwrap_or_default() {
            "" => of_logger,
            "json" => Some(LogFormat::Json),
            "console" => Some(LogFormat::Console),
            other => {
                return Err(ConfigError::value("log-format", other, "expected json or console"));
            }
        };
        let rotates = parse_bool("enable-log-rotation", &flags.enable_log_rotation)?;
        Ok(Self {
            level: parse_level(&flags.log_level)?,
            format,
            outputs: parse_outputs(flags.log_outputs.clone()),
            rotation_json: rotates.then(|| flags.log_rotation_config_json.clone()),
        })
    }
}

fn parse_level(text: &str) -> Result<LogLevel, ConfigError> {
    match text.to_ascii_lowercase().as_str() {
        "debug" => Ok(LogLevel::Debug),
        "info" | "" => Ok(LogLevel::Info),
        "warn" | "warning" => Ok(LogLevel::Warn),
        "error" => Ok(LogLevel::Error),
        "dpanic" | "panic" | "fatal" => Ok(LogLevel::Fatal),
        _ => Err(ConfigError::value("log-level", text, "expected debug, info, warn or error")),
    }
}

fn parse_outputs(list: OsString) -> Vec<LogOutput> {
    let mut outputs = Vec::new();
    let mut rest = list;
    while !rest.is_empty() {
        let entry;
        (entry, rest) = split_once(&rest, b',').unwrap_or((rest, OsString::new()));
        let output = match entry.to_str().map(str::trim) {
            Some("") => continue,
            Some("default" | "stderr") => LogOutput::Stderr,
            Some("stdout") => LogOutput::Stdout,
            Some("systemd/journal") => LogOutput::Journal,
            Some(path) => LogOutput::File(path.strip_prefix("file://").unwrap_or(path).into()),
            None => LogOutput::File(entry.into()),
        };
        if !outputs.contains(&output) {
            outputs.push(output);
        }
    }
    if outputs.is_empty() { vec![LogOutput::Stderr] } else { outputs }
}
