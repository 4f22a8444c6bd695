//! Reads a run file or a journal piece by piece, and builds the past of its run.

use crate::recording::{JournalReader, RecordingError, take_with_length};
use crate::{Event, Numbered};

use super::write::{MAGIC, Record, RunHead};
use crate::state::{lab_state::LabState, past::Past};

/// Maximum size of a run without compression. The lab's own recordings end at 512 MiB.
pub const MAX_RUN_BYTES: usize = 600_000_000;

/// Maximum time span of a batch of events that is added to the past. A live page uses the same
/// span, so it finds the same landmarks (elections, faults, lost writes).
const BATCH_MICROS: u64 = 33_000;

/// Maximum number of events in a batch.
const BATCH_EVENTS: usize = 2_000;

/// Why a file cannot be shown. Each message also says what the user can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum RunFileError {
    #[error(
        "It is not a run. Choose a .raftrun file, or journal.postcard in the folder of a \
         recording. Unpack an archive first."
    )]
    NotARun,
    #[error("A newer version of Raftlab has written it. Open it with that version.")]
    NewerFormat,
    #[error(
        "It is damaged at byte {at}, or it has events of a newer Raftlab. Get the file again, or \
         open it with the version that has written it."
    )]
    Damaged { at: usize },
    #[error("Its end is missing. Get the file again.")]
    Incomplete,
    #[error(
        "It needs more than {} MB of memory. Record a shorter run.",
        MAX_RUN_BYTES / 1_000_000
    )]
    TooLarge,
}

/// A run that was read.
#[derive(Debug, Default)]
pub struct OpenedRun {
    /// Its description.
    pub head: RunHead,
    /// All its moments.
    pub past: Past,
    /// The state after the last event.
    pub last: LabState,
    /// Whether the journal ends in the middle of an event.
    pub torn: bool,
}

impl OpenedRun {
    /// The end of the run in microseconds: the time of the last event, or the moment at which the
    /// run was shared if that is later.
    pub fn end_micros(&self) -> u64 {
        self.last.at_micros.max(self.head.at_micros)
    }
}

#[derive(Debug)]
enum Format {
    /// The first eight bytes have not arrived.
    Unknown,
    Journal(JournalReader),
    RunFile {
        ended: bool,
    },
}

/// Reads a run file or a journal. The caller must decompress the bytes first.
#[derive(Debug)]
pub struct RunReader {
    format: Format,
    /// The beginning of an incomplete record.
    unread: Vec<u8>,
    /// Number of bytes so far.
    received: usize,
    /// Events that are in the state, and not in the past yet.
    batch: Vec<Numbered>,
    run: OpenedRun,
}

impl Default for RunReader {
    fn default() -> Self {
        let run = OpenedRun { past: Past::without_limit(), ..OpenedRun::default() };
        Self { format: Format::Unknown, unread: Vec::new(), received: 0, batch: Vec::new(), run }
    }
}

impl RunReader {
    /// Reads the next bytes of the file. After an error, the reader must be dropped.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), RunFileError> {
        self.received += bytes.len();
        let mut unread = std::mem::take(&mut self.unread);
        unread.extend_from_slice(bytes);
        let mut rest = unread.as_slice();
        while self.read_record(&mut rest)? {
            if self.is_too_large() {
                return Err(RunFileError::TooLarge);
            }
        }
        unread.drain(..unread.len() - rest.len());
        self.unread = unread;
        Ok(())
    }

    /// Returns the run, after the last bytes of the file.
    pub fn finish(mut self) -> Result<OpenedRun, RunFileError> {
        self.end_batch();
        match self.format {
            Format::Unknown => return Err(RunFileError::NotARun),
            Format::RunFile { ended: false } => return Err(RunFileError::Incomplete),
            _ if self.run.last.seq == 0 => return Err(RunFileError::Incomplete),
            Format::RunFile { ended: true } => {}
            Format::Journal(_) => self.run.torn = !self.unread.is_empty(),
        }
        if self.run.head.name.is_empty() {
            self.run.head.name.clone_from(&self.run.last.run);
        }
        Ok(self.run)
    }

    fn is_too_large(&self) -> bool {
        self.received.max(self.run.past.bytes()) > MAX_RUN_BYTES
    }

    /// Takes one record from `rest`. Returns `false` if `rest` has no complete record.
    fn read_record(&mut self, rest: &mut &[u8]) -> Result<bool, RunFileError> {
        let at = self.received - rest.len();
        let damaged = RunFileError::Damaged { at };
        match &mut self.format {
            Format::Unknown => {
                let Some((magic, after)) = rest.split_first_chunk() else { return Ok(false) };
                self.format = format_of(magic)?;
                *rest = after;
            }
            Format::Journal(reader) => match reader.take_event(rest, at).map_err(|_| damaged)? {
                Some(event) => self.add(event),
                None => return Ok(false),
            },
            Format::RunFile { ended } => {
                let Some(body) = take_with_length(rest, MAX_RUN_BYTES, at).map_err(|_| damaged)?
                else {
                    return Ok(false);
                };
                match postcard::from_bytes(body).map_err(|_| damaged)? {
                    Record::Head(head) => self.run.head = head,
                    Record::Gap(gap) => {
                        self.end_batch();
                        self.run.last = gap.state().ok_or(damaged)?;
                        self.run.past.begin(&self.run.last);
                    }
                    Record::Events(events) => {
                        events.read(|event| self.add(event)).ok_or(damaged)?
                    }
                    Record::End => *ended = true,
                }
            }
        }
        Ok(true)
    }

    fn add(&mut self, event: Numbered) {
        if self.is_too_large() {
            return;
        }
        let is_late = |first: &Numbered| event.at_micros.abs_diff(first.at_micros) > BATCH_MICROS;
        if self.batch.first().is_some_and(is_late) || self.batch.len() >= BATCH_EVENTS {
            self.end_batch();
        }
        let OpenedRun { head, past, last, .. } = &mut self.run;
        if past.oldest_micros().is_none() {
            last.at_micros = event.at_micros;
            past.begin(last);
        }
        if let Event::Judged(verdict) = &event.event {
            head.name.clone_from(&verdict.scenario);
        }
        last.apply(&event, false);
        self.batch.push(event);
    }

    fn end_batch(&mut self) {
        if !self.batch.is_empty() {
            self.run.past.add(&self.batch, &self.run.last);
            self.batch.clear();
        }
    }
}

fn format_of(magic: &[u8; 8]) -> Result<Format, RunFileError> {
    let is_ours = magic.starts_with(b"raftrun") || magic.starts_with(b"raftlab");
    match JournalReader::new(magic) {
        Ok(reader) => Ok(Format::Journal(reader)),
        Err(_) if magic == MAGIC => Ok(Format::RunFile { ended: false }),
        Err(RecordingError::OtherVersion) if is_ours && magic[7].is_ascii_digit() => {
            Err(RunFileError::NewerFormat)
        }
        Err(_) => Err(RunFileError::NotARun),
    }
}
