//! Sends lines to the journal of systemd, each with the priority of its level.
//!
//! Source: systemd `docs/JOURNAL_NATIVE_PROTOCOL.md`.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};

use node_service::config::LogLevel;

/// The socket on which the journal receives entries.
pub(super) const SOCKET: &str = "/run/systemd/journal/socket";

/// A sender of entries. It names the socket in each call, so the journal may restart.
pub(super) struct Journal {
    socket: UnixDatagram,
    path: PathBuf,
    /// The file name under which this program was started, for `journalctl -t`.
    identifier: String,
}

impl Journal {
    /// Returns an error if no journal listens at `path`.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        UnixDatagram::unbound()?.connect(path)?;
        let program = PathBuf::from(std::env::args_os().next().unwrap_or_default());
        let identifier = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Self { socket: UnixDatagram::unbound()?, path: path.to_owned(), identifier })
    }

    pub(super) fn send(&self, level: LogLevel, line: &[u8]) -> io::Result<()> {
        let priority = match level {
            LogLevel::Debug => 7,
            LogLevel::Info => 6,
            LogLevel::Warn => 4,
            LogLevel::Error => 3,
            LogLevel::Fatal => 2,
        };
        let head = format!("PRIORITY={priority}\nSYSLOG_IDENTIFIER={}\nMESSAGE\n", self.identifier);
        // A value that is preceded by its length may contain line breaks.
        let message = line.trim_ascii_end();
        let length = (message.len() as u64).to_le_bytes();
        let entry = [head.as_bytes(), &length, message, b"\n"].concat();
        self.socket.send_to(&entry, &self.path).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_the_priority_of_its_level_and_the_whole_line() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        assert!(Journal::open(&path).is_err());
        let receiver = UnixDatagram::bind(&path).unwrap();
        Journal::open(&path).unwrap().send(LogLevel::Warn, b"a\nb\n").unwrap();
        let mut entry = [0; 512];
        let length = receiver.recv(&mut entry).unwrap();
        assert!(entry.starts_with(b"PRIORITY=4\nSYSLOG_IDENTIFIER=node"));
        assert!(entry[..length].ends_with(b"\nMESSAGE\n\x03\0\0\0\0\0\0\0a\nb\n"));
    }
}
