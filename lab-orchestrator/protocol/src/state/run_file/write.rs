//! The records of a run file, and the function that writes them.

use crate::recording::with_length;
use serde::{Deserialize, Serialize};

use super::{columns::Columns, gap::StateAfterGap};
use crate::state::past::Past;

/// First bytes of a run file; the digit is the version of the format.
pub(super) const MAGIC: &[u8; 8] = b"raftrun1";

/// The description of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunHead {
    /// Name of the scenario or of the run.
    pub name: String,
    /// The moment at which the file opens, microseconds of the run; 0 for the beginning.
    pub at_micros: u64,
    /// The fragment of the address that repeats a simulated lab; empty for other runs.
    pub fragment: String,
    /// The trace hash of a simulated lab at each second; empty for other runs.
    pub traces: Vec<u32>,
}

/// A record of a run file. New kinds are added at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Record {
    Head(RunHead),
    Gap(StateAfterGap),
    Events(Columns),
    /// A file without this last record is incomplete.
    End,
}

/// Returns the bytes of a run file with all kept moments, before the compression.
pub fn write_run(head: RunHead, past: &Past) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    let mut write = |record: Record| {
        let body = postcard::to_vec(&record).expect("every record has an encoding");
        bytes.extend(with_length(&body));
    };
    write(Record::Head(head));
    let mut seq = 0;
    for (checkpoint, events) in past.parts() {
        if checkpoint.seq != seq {
            write(Record::Gap(StateAfterGap::of(&checkpoint)));
        }
        seq = events.last().map_or(checkpoint.seq, |event| event.seq);
        write(Record::Events(Columns::of(&events)));
    }
    write(Record::End);
    bytes
}
