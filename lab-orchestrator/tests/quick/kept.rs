//! Checks that the files of earlier versions can still be read. The files are in `tests/kept`.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::read::GzDecoder;
use lab_orchestrator::record;
use lab_orchestrator::scenario::read_scenario;
use lab_orchestrator::supervisor::LabDirectory;
use lab_protocol::state::{LabState, RunReader};
use lab_protocol::{Command, Event, Judgement, LinkCondition, MemberNo, Process, Verdict};
use lab_puzzle::PuzzleSession;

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
    // That reason counted only the keys of the lab's clients.
    let text = text.replace("the same 5 keys", "the same keys");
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

#[test]
fn a_run_file_of_d2e41cfb_shows_its_moments() {
    let file = fs::File::open(earlier_file("d2e41cfb/leader-dies.raftrun")).expect("a file");
    let mut bytes = Vec::new();
    GzDecoder::new(file).read_to_end(&mut bytes).expect("gzip");
    let mut reader = RunReader::default();
    reader.push(&bytes).expect("a run");
    let run = reader.finish().expect("a whole run");
    assert_eq!(run.head.name, "leader-dies");
    assert_eq!((run.last.seq, run.last.at_micros), (813, 4_845_153));

    let state_at = |at_micros| {
        let found = run.past.state_at(at_micros, |state, event| {
            state.apply(event, false);
        });
        found.expect("a kept moment").1
    };
    let after_the_gap = state_at(0);
    assert_eq!((after_the_gap.members.len(), after_the_gap.leader()), (3, Some(MemberNo(2))));
    // Only the stored state has these: the events that describe it do not.
    assert!(!after_the_gap.story.lines.is_empty() && !after_the_gap.tape.leaders.is_empty());
    assert_eq!(after_the_gap.recovery.cluster_of(MemberNo(3)).map(|it| it.members.len()), Some(3));
    let shared = state_at(run.head.at_micros);
    assert_eq!((shared.seq, shared.leader()), (475, None));
    assert!(matches!(shared.process(MemberNo(2)), Some(Process::Down { .. })));
}

/// A link names a puzzle, or contains its file, and has the moves of a solution.
#[test]
fn each_puzzle_link_of_d2e41cfb_still_wins() {
    let links = fs::read_to_string(earlier_file("d2e41cfb/puzzle-links.txt")).expect("links");
    assert_eq!(links.lines().count(), 16);
    for link in links.lines() {
        let value = |name| link.split(['#', '&']).find_map(|part| part.strip_prefix(name));
        let name = value("puzzle=").expect("a name");
        let file = match value("file=") {
            Some(text) => URL_SAFE_NO_PAD.decode(text).expect("base64"),
            None => fs::read(testkit::repository().join(format!("scenarios/puzzles/{name}.toml")))
                .expect(name),
        };
        let view = PuzzleSession::open(&file).expect(name).show(value("solution=").expect("moves"));
        assert_eq!(view.problem, "", "{name}");
        assert_ne!(view.harm, "", "{name} is not won");
    }
}
