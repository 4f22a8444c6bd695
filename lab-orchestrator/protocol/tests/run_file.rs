//! Tests that run files and journals show each moment as it was, and that bad files are refused.

use lab_protocol::recording::{MAGIC, Recording, encode};
use lab_protocol::state::{LabState, OpenedRun, Past, RunFileError, RunHead, RunReader, write_run};
use lab_protocol::{Event, Numbered};

/// A journal of real processes, in the first format.
const JOURNAL: &[u8] = include_bytes!("../../tests/kept/first-format/journal.postcard");

/// A run file of the first format, without compression. It has the second half of [`JOURNAL`].
/// Its initial state is stored twice: encoded directly, and as a list of events that describe it.
/// The direct encoding has another `LAB_PROTOCOL_VERSION`, so the reader must use the list.
/// Never regenerate this file.
const KEPT: &[u8] = include_bytes!("first-format.raftrun");

fn events() -> Vec<Numbered> {
    Recording::decode(JOURNAL).expect("a journal").events
}

fn open(bytes: &[u8]) -> Result<OpenedRun, RunFileError> {
    let mut reader = RunReader::default();
    bytes.chunks(5).try_for_each(|piece| reader.push(piece))?;
    reader.finish()
}

fn state_at(past: &Past, at_micros: u64) -> LabState {
    let found = past.state_at(at_micros, |state, event| {
        state.apply(event, false);
    });
    found.expect("a kept moment").1
}

/// Returns a [`Past`] with only the second half of the events, as the web page has when it is
/// opened in the middle of a run.
fn second_half() -> Past {
    let events = events();
    let (mut state, mut past) = (LabState::default(), Past::default());
    for (index, event) in events.iter().enumerate() {
        state.apply(event, true);
        if index >= events.len() / 2 {
            past.add(std::slice::from_ref(event), &state);
        }
    }
    past
}

fn head() -> RunHead {
    let name = open(JOURNAL).expect("opens").head.name;
    RunHead { name, at_micros: 7, fragment: "seed=7".into(), traces: vec![0, 9] }
}

#[test]
fn a_journal_and_its_run_file_have_the_state_of_each_moment() {
    let journal = open(JOURNAL).expect("opens");
    assert_ne!(journal.head.name, journal.last.run, "the name is that of the scenario");
    let file = open(&write_run(head(), &journal.past)).expect("opens");
    assert_eq!(file.head, head());
    let events = events();
    assert!(file.past.parts().flat_map(|(_, events)| events).eq(events.iter().cloned()));
    let mut live = LabState::default();
    for (index, same_time) in events.chunk_by(|a, b| a.at_micros == b.at_micros).enumerate() {
        for event in same_time {
            live.apply(event, true);
        }
        if index % 20 == 0 {
            assert_eq!(state_at(&journal.past, live.at_micros), live);
            assert_eq!(state_at(&file.past, live.at_micros), live);
        }
    }
}

#[test]
fn a_run_file_with_only_the_second_half_of_a_run_begins_with_the_state_at_that_point() {
    let past = second_half();
    let file = open(&write_run(head(), &past)).expect("opens");
    assert_eq!(state_at(&file.past, 0), state_at(&past, 0));
    assert_eq!(file.last, open(JOURNAL).expect("opens").last);
}

#[test]
fn a_file_of_the_first_format_is_still_shown() {
    let (file, past) = (open(KEPT).expect("opens"), second_half());
    assert_eq!(file.head, head());
    let events = |past: &Past| -> Vec<_> { past.parts().flat_map(|(_, events)| events).collect() };
    assert_eq!(events(&file.past), events(&past));
    let members = |past: &Past| -> Vec<_> {
        let members = state_at(past, 0).members.into_values();
        members.map(|member| (member.id, member.standing, member.process, member.status)).collect()
    };
    assert_eq!(members(&file.past), members(&past));
    assert!(
        state_at(&file.past, 0).story.lines.is_empty(),
        "the story must start empty, because the file lacks the first half of the run"
    );
}

#[test]
fn a_bad_file_is_refused_with_its_cause() {
    for (bytes, error) in [
        (&b""[..], RunFileError::NotARun),
        (b"<!doctype html>", RunFileError::NotARun),
        (b"raftrun2....", RunFileError::NewerFormat),
        (b"raftlab9....", RunFileError::NewerFormat),
        (MAGIC, RunFileError::Incomplete),
        (&KEPT[..KEPT.len() - 5], RunFileError::Incomplete),
        (b"raftrun1\xff\xff\xff\xff", RunFileError::Damaged { at: 8 }),
        (b"raftlab2\x01\0\0\0\xff", RunFileError::Damaged { at: 8 }),
    ] {
        assert_eq!(open(bytes).err(), Some(error));
    }
    assert!(open(&JOURNAL[..JOURNAL.len() - 1]).expect("opens").torn);
}

#[test]
fn a_file_above_the_size_limit_is_refused() {
    let mut reader = RunReader::default();
    reader.push(MAGIC).expect("a journal");
    let error = (1..100).find_map(|seq| {
        // Pad each record to 10 MB. The reader counts the padding but does not keep it, so the test
        // reaches the limit with little memory.
        let mut record = vec![0; 10_000_004];
        let event = encode(&Numbered { seq, at_micros: 0, event: Event::RunEnded });
        record[..event.len()].copy_from_slice(&event);
        record[..4].copy_from_slice(&10_000_000_u32.to_le_bytes());
        reader.push(&record).err()
    });
    assert_eq!(error, Some(RunFileError::TooLarge));
}
