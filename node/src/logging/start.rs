//! Connects `tracing` to the outputs.

use std::io::{self, Write};
use std::panic::Location;

use tracing_subscriber::EnvFilter;

use super::json::{self, JsonLines};
use super::outputs::Outputs;
use node_service::config::{LogFormat, LogLevel, LogSettings};

/// The running log output.
pub struct Logging {
    outputs: Outputs,
    format: LogFormat,
}

impl Logging {
    /// Opens the outputs, and sends all events of this process to them. The variable
    /// `RAFT_NODE_LOG` replaces the level by a filter of `tracing`.
    ///
    /// # Panics
    /// If it is called twice.
    pub fn start(settings: &LogSettings) -> Self {
        let (outputs, problems) = Outputs::open(settings);
        let is_terminal = outputs.are_terminals();
        let default = if is_terminal { LogFormat::Console } else { LogFormat::Json };
        let format = settings.format.unwrap_or(default);
        let filter = EnvFilter::try_from_env("RAFT_NODE_LOG").unwrap_or_else(|_| {
            EnvFilter::new(match settings.level {
                LogLevel::Debug => "debug,h2=warn,hyper=warn",
                LogLevel::Info => "info,h2=warn,hyper=warn",
                LogLevel::Warn => "warn",
                LogLevel::Error => "error",
                LogLevel::Fatal => "off",
            })
        });
        let builder = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(outputs.clone())
            .with_ansi(is_terminal);
        match format {
            LogFormat::Json => builder.event_format(JsonLines).init(),
            LogFormat::Console => builder.init(),
        }
        for problem in problems {
            tracing::error!("{problem}");
        }
        Self { outputs, format }
    }

    /// Writes the reason why the process ends, at every level. Standard error always gets it, because
    /// a supervisor shows that stream.
    #[track_caller]
    pub fn fatal(&self, reason: &str) {
        let text = format!("raft-node: {reason}\n");
        let caller = Location::caller();
        let line = match self.format {
            LogFormat::Json => json::begin("fatal", caller.file(), caller.line(), reason) + "}\n",
            LogFormat::Console => text.clone(),
        };
        self.outputs.write(LogLevel::Fatal, line.as_bytes());
        if !self.outputs.has_stderr() {
            // There is no other place to report that this fails.
            io::stderr().write_all(text.as_bytes()).ok();
        }
    }
}
