//! Checks that the files of earlier versions can still be read. The files are in `tests/kept`.

use std::fs;
use std::path::{Path, PathBuf};

use lab_orchestrator::record;
use lab_orchestrator::scenario::read_scenario;
use lab_orchestrator::supervisor::LabDirectory;
use lab_protocol::{Command, Event, Judgement, LinkCondition, Verdict};
use lab_state::LabState;

fn earlier_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kept").join(name)
}

/// The recording contains retired commands that cut and delay links. They are read as `SetLink`.
#[test]
fn a_recording_of_the_first_format_is_judged_as_before() {
    let run = earlier_file("first-format");
    let recording = record::read(&run).expect("a recording");
    assert!(!recording.torn);
    let (_, scenario) = read_scenario(&run.join("scenario.toml")).expect("a scenario");
    let verdict = lab_check::judge("first-format", &scenario, &recording.events);
    let text = fs::read_to_string(run.join("verdict.json")).expect("a verdict");
    let before: Verdict = serde_json::from_str(&text).expect("a verdict");
    assert_eq!(verdict.judgement, Judgement::Valid);
    assert_eq!(verdict.checks, before.checks);

    let mut state = LabState::default();
    let mut cuts = 0;
    for numbered in &recording.events {
        state.apply(numbered, true);
        if let Event::Asked { command: Command::SetLink { condition, .. }, .. } = &numbered.event {
            cuts += u32::from(*condition == LinkCondition::Cut);
        }
    }
    assert_eq!((state.members.len(), cuts), (3, 2));
}

#[test]
fn a_lab_directory_of_an_earlier_version_can_be_opened() {
    let copy = tempfile::tempdir().expect("a directory");
    for name in ["lab.json", "raftlab-marker"] {
        fs::copy(earlier_file("lab-directory").join(name), copy.path().join(name)).expect("copied");
    }
    let lab = LabDirectory::open(Some(copy.path()), false).expect("opens");
    let record = lab.record(None).expect("reads").expect("a record");
    assert_eq!((record.members, record.ports.len()), (3, 9));
}
