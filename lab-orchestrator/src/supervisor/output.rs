//! Output of a member's processes: the newest MiB in memory, the last 32 MiB in files.
//!
//! Lines are cleaned before they are kept: no control sequences, no control or text direction
//! characters, at most 16 KiB each. So a terminal or a page can show them unchanged.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;

use lab_protocol::MemberNo;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::clock::machine_micros;

/// Bytes of lines kept in memory for each member.
const RING_BYTES: usize = 1024 * 1024;

/// Maximum length of a line, in bytes. The rest of a longer line is dropped.
pub(super) const LINE_BYTES: usize = 16 * 1024;

/// Size at which a file of output is rotated.
const FILE_BYTES: u64 = 8 * 1024 * 1024;

/// Number of files, including the current one.
const FILES: u32 = 4;

/// Capacity of the listener's channel. When it is full, further lines are dropped and counted.
const LISTENER_CAPACITY: usize = 4096;

/// One line of output.
#[derive(Clone, Debug)]
pub struct OutputLine {
    /// Time at which it was read, by the machine's monotonic clock, microseconds.
    pub at_micros: u64,
    /// The line.
    pub text: String,
    /// Number of lines before it that were dropped because the listener was too slow.
    pub lost_before: u64,
}

/// Returns the line that the lab puts before the output of a new process.
pub(super) fn start_mark(member: MemberNo, pid: u32) -> String {
    format!("--- {member} started, process {pid} ---")
}

/// Whether the output of a new process of this member begins after this line.
pub fn is_start_mark(member: MemberNo, line: &str) -> bool {
    line.split(' ').filter_map(|word| word.parse().ok()).any(|pid| line == start_mark(member, pid))
}

/// A stream of a member's output.
pub type Lines = mpsc::Receiver<OutputLine>;

/// One member's output, over all its processes. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Output {
    buffer: Arc<Mutex<Buffer>>,
}

/// The newest lines of a member, and the places to which each line is copied.
#[derive(Debug)]
struct Buffer {
    lines: VecDeque<String>,
    bytes: usize,
    file: Sink,
    listener: Option<Listener>,
}

/// A reader of new lines, and the number of lines that it has lost since the last one.
#[derive(Debug)]
struct Listener {
    lines: mpsc::Sender<OutputLine>,
    lost: u64,
}

/// Destination of lines besides memory.
#[derive(Debug)]
enum Sink {
    Nowhere,
    /// A file that is opened at the first line.
    Later(PathBuf),
    File(RotatingFile),
}

/// A file that is renamed when it is full, and then begun anew.
#[derive(Debug)]
struct RotatingFile {
    path: PathBuf,
    file: File,
    bytes: u64,
}

impl Output {
    /// An output that is also written to the file at `path`, rotated as `path.1` … `path.3`.
    /// Without a path, or if the file cannot be written, it is kept in memory only.
    pub fn new(path: Option<PathBuf>) -> Self {
        let file = path.map_or(Sink::Nowhere, Sink::Later);
        let buffer = Buffer { lines: VecDeque::new(), bytes: 0, file, listener: None };
        Self { buffer: Arc::new(Mutex::new(buffer)) }
    }

    /// Returns a stream of all later lines; it replaces the previous listener.
    pub fn listen(&self) -> Lines {
        let (lines, receiver) = mpsc::channel(LISTENER_CAPACITY);
        self.buffer.lock().listener = Some(Listener { lines, lost: 0 });
        receiver
    }

    /// Records one line of output.
    pub(crate) fn add_line(&self, raw: &[u8]) {
        let line = without_control_codes(raw);
        let mut buffer = self.buffer.lock();
        if let Some(Listener { lines, lost }) = &mut buffer.listener {
            let output_line =
                OutputLine { at_micros: machine_micros(), text: line.clone(), lost_before: *lost };
            match lines.try_send(output_line) {
                Ok(()) => *lost = 0,
                Err(_) => *lost += 1,
            }
        }
        if let Sink::Later(path) = &buffer.file {
            buffer.file = match RotatingFile::open(path.clone()) {
                Ok(file) => Sink::File(file),
                Err(error) => {
                    let path = path.display();
                    tracing::warn!(%path, %error, "output is not written to a file");
                    Sink::Nowhere
                }
            };
        }
        if let Sink::File(file) = &mut buffer.file
            && let Err(error) = file.write_line(&line)
        {
            tracing::warn!(%error, "output is no longer written to its file");
            buffer.file = Sink::Nowhere;
        }
        buffer.bytes += line.len() + 1;
        buffer.lines.push_back(line);
        while buffer.bytes > RING_BYTES {
            let Some(oldest) = buffer.lines.pop_front() else { break };
            buffer.bytes -= oldest.len() + 1;
        }
    }

    /// Returns all lines in memory.
    pub fn text(&self) -> String {
        let buffer = self.buffer.lock();
        let mut text = String::with_capacity(buffer.bytes);
        for line in &buffer.lines {
            text.push_str(line);
            text.push('\n');
        }
        text
    }

    /// Returns the last `count` lines.
    pub fn last_lines(&self, count: usize) -> Vec<String> {
        let buffer = self.buffer.lock();
        buffer.lines.iter().skip(buffer.lines.len().saturating_sub(count)).cloned().collect()
    }
}

impl RotatingFile {
    fn open(path: PathBuf) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(&path)?;
        let bytes = file.metadata()?.len();
        Ok(Self { path, file, bytes })
    }

    fn write_line(&mut self, line: &str) -> io::Result<()> {
        if self.bytes >= FILE_BYTES {
            self.rotate()?;
        }
        let mut bytes = Vec::with_capacity(line.len() + 1);
        bytes.extend_from_slice(line.as_bytes());
        bytes.push(b'\n');
        self.file.write_all(&bytes)?;
        self.bytes += bytes.len() as u64;
        Ok(())
    }

    fn rotate(&mut self) -> io::Result<()> {
        let rotated = |number: u32| {
            let mut name = self.path.clone().into_os_string();
            name.push(format!(".{number}"));
            PathBuf::from(name)
        };
        for number in (1..FILES - 1).rev() {
            // The first rotations find no old files.
            fs::rename(rotated(number), rotated(number + 1)).ok();
        }
        fs::rename(&self.path, rotated(1))?;
        *self = Self::open(self.path.clone())?;
        Ok(())
    }
}

/// Removes everything from a line that could control a terminal or change the direction of text.
pub(super) fn without_control_codes(raw: &[u8]) -> String {
    let text = String::from_utf8_lossy(&raw[..raw.len().min(LINE_BYTES)]);
    let mut clean = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(char) = chars.next() {
        match char {
            '\u{1b}' => skip_escape(&mut chars),
            '\t' => clean.push(char),
            '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {}
            char if char.is_control() => {}
            char => clean.push(char),
        }
    }
    clean
}

/// Skips the rest of an escape sequence: CSI up to its final letter, OSC up to its end, else one
/// character.
fn skip_escape(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) {
    match chars.next() {
        Some('[') => {
            for char in chars.by_ref() {
                if ('\u{40}'..='\u{7e}').contains(&char) {
                    break;
                }
            }
        }
        Some(']') => {
            while let Some(char) = chars.next() {
                if char == '\u{7}' {
                    break;
                }
                if char == '\u{1b}' {
                    chars.next_if_eq(&'\\');
                    break;
                }
            }
        }
        Some(_) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_codes_are_removed_from_lines() {
        for (raw, expected) in [
            (&b"plain text"[..], "plain text"),
            (b"\x1b[31mred\x1b[0m", "red"),
            (b"\x1b]0;title\x07after", "after"),
            (b"\x1b]8;;http://x\x1b\\link", "link"),
            (b"bell\x07 back\x08 null\0", "bell back null"),
            (b"tab\tstays", "tab\tstays"),
            ("left\u{202e}right".as_bytes(), "leftright"),
            (b"\xff\xfe", "\u{fffd}\u{fffd}"),
            (b"\x1b", ""),
            (b"\x1b[", ""),
        ] {
            assert_eq!(without_control_codes(raw), expected, "{raw:?}");
        }
        assert_eq!(without_control_codes(&vec![b'x'; 100_000]).len(), LINE_BYTES);
    }

    #[test]
    fn memory_is_bounded_and_keeps_the_newest() {
        let output = Output::new(None);
        for number in 0..200_000 {
            output.add_line(format!("line {number}").as_bytes());
        }
        assert!(output.text().len() <= RING_BYTES);
        assert_eq!(output.last_lines(2), ["line 199998", "line 199999"]);
    }

    #[test]
    fn files_are_rotated_and_bounded() {
        let dir = tempfile::tempdir().expect("a directory");
        let output = Output::new(Some(dir.path().join("output.log")));
        let line = vec![b'x'; LINE_BYTES];
        for _ in 0..(6 * FILE_BYTES as usize / LINE_BYTES) {
            output.add_line(&line);
        }
        let mut names: Vec<_> = fs::read_dir(dir.path())
            .expect("lists")
            .map(|entry| entry.expect("entry").file_name().into_string().expect("text"))
            .collect();
        names.sort();
        assert_eq!(names, ["output.log", "output.log.1", "output.log.2", "output.log.3"]);
    }
}
