//! The course on real processes: runs that the page starts, the progress, and a stopped lab.

use std::fs;
use std::path::Path;
use std::time::Duration;

use lab_protocol::state::{ClientFrame, ServerFrame};
use lab_protocol::{Command, Guess, MemberNo, Prediction, Process};
use rustix::process::{Signal, kill_process, test_kill_process};
use serde_json::json;
use testkit::wait_for;

use super::process::{Page, Up, json, status};
use crate::processes::is_stopped;

pub(crate) const LESSON: &str = "leader-dies";

/// Asks for a run, and returns the response.
pub(crate) fn show(lab: &Up, scenario: Option<&str>) -> String {
    lab.request("POST", "/api/run", &json!({ "scenario": scenario }).to_string())
}

/// Waits for the questions of a lesson, and skips them.
pub(crate) fn skip_questions(page: &mut Page) {
    let count =
        page.until("the questions", |_, state| Some(state.lesson.as_ref()?.brief.questions.len()));
    let guesses = vec![Guess { prediction: Prediction::Skipped, confidence_percent: 0 }; count];
    page.send(&ClientFrame::Command { ticket: 1, command: Command::Predict { guesses } });
}

fn count_entries(folder: &Path) -> usize {
    fs::read_dir(folder).expect("a folder").count()
}

#[test]
fn the_page_starts_lessons_beside_the_free_lab() {
    let [temporary, runs] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let runs_text = runs.path().display().to_string();
    let lab =
        Up::start_with(&[("TMPDIR", temporary.path())], &["--workload", "--runs", &runs_text]);
    let run = || json(&lab.get("/api/state"))["run"].clone();
    assert_eq!(json(&lab.get("/api/run")), json!({ "course": true, "scenario": null }));
    let (free_run, mut free_page) = (run(), lab.page());
    free_page.receive().expect("hello");

    for (body, expected) in [("{\"scenario\":\"../Cargo\"}", 404), ("{}", 400)] {
        let refused = lab.request("POST", "/api/run", body);
        assert!(status(&refused) == expected && json(&refused)["error"].is_string(), "{refused}");
    }
    assert_eq!(json(&show(&lab, Some(LESSON))), json!({ "course": true, "scenario": LESSON }));
    free_page.until_closed();
    let first_run = run();
    show(&lab, Some(LESSON));
    assert!(run() != first_run && run() != free_run && first_run != free_run);
    wait_for("the first lesson's lab is gone", || count_entries(temporary.path()) == 2);

    let mut page = lab.page();
    assert!(matches!(page.receive(), Some(ServerFrame::Hello { may_command: true, .. })));
    assert!(matches!(page.receive(), Some(ServerFrame::Scenario(it)) if it.name == LESSON));
    skip_questions(&mut page);
    let result = page.until("the lesson's end", |frame, _| match frame {
        ServerFrame::Scenario(scenario) => scenario.result,
        _ => None,
    });
    assert!(result.is_ok(), "{result:?}");
    let pids = page.state.members.values().filter_map(|member| match member.process {
        Process::Up { pid } => rustix::process::Pid::from_raw(pid.try_into().ok()?),
        _ => None,
    });
    let pids: Vec<_> = pids.collect();

    for _ in 0..2 {
        assert_eq!(status(&show(&lab, None)), 200);
        assert_eq!(run(), free_run);
    }
    let rate = "\"workload\":{\"puts_per_second\":50,";
    wait_for("the workload runs again", || lab.get("/api/state").contains(rate));
    show(&lab, Some(LESSON));
    lab.end();
    assert!(!pids.is_empty() && pids.into_iter().all(|pid| test_kill_process(pid).is_err()));
    assert_eq!((count_entries(temporary.path()), count_entries(runs.path())), (0, 4));
}

#[test]
fn a_lesson_from_a_file_leaves_the_directory_to_the_free_lab() {
    let folder = tempfile::tempdir().expect("a folder");
    let (file, dir) = (folder.path().join("mine.toml"), folder.path().join("lab"));
    let lessons = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/lessons");
    fs::copy(lessons.join(LESSON).with_extension("toml"), &file).expect("copied");
    let lab =
        Up::start(&["--lesson", &file.display().to_string(), "--dir", &dir.display().to_string()]);
    assert_eq!(json(&lab.get("/api/run"))["scenario"], "mine");
    assert!(!dir.join("running.json").exists());
    assert_eq!(json(&show(&lab, Some("mine")))["scenario"], "mine");
    assert_eq!(json(&show(&lab, None)), json!({ "course": true, "scenario": null }));
    wait_for("the free lab runs in the directory", || dir.join("running.json").exists());
    assert!(lab.end().contains("resumes it"));
    assert_eq!(count_entries(&dir.join("runs")), 3);
}

#[test]
fn the_progress_survives_a_restart_on_another_port() {
    let home = tempfile::tempdir().expect("a folder");
    let start =
        || Up::start_with(&[("XDG_STATE_HOME", home.path())], &["--members=1", "--no-workload"]);
    let first = start();
    assert_eq!(json(&first.get("/api/progress")), json!({}));
    for score in [1, 3, 2] {
        let body = json!({ "name": LESSON, "score": score, "of": 3 }).to_string();
        assert_eq!(status(&first.request("POST", "/api/progress", &body)), 204);
    }
    let address = first.address.clone();
    first.end();
    // The next lab cannot get the same port. If the port is taken already, that holds too.
    let _taken = std::net::TcpListener::bind(&address);
    let second = start();
    assert_eq!(json(&second.get("/api/progress")), json!({ LESSON: { "score": 3, "of": 3 } }));
    second.end();
}

/// A click on *Crash* while the lab's process was stopped killed the member when it continued.
#[test]
fn a_command_that_waited_for_a_stopped_lab_is_refused() {
    let lab = Up::start(&["--members=1", "--no-workload"]);
    let mut page = lab.page();
    page.until("the state", |frame, _| matches!(frame, ServerFrame::State { .. }).then_some(()));
    let crash =
        |ticket| ClientFrame::Command { ticket, command: Command::Crash { member: MemberNo(1) } };
    let answer = |frame, _: &_| match frame {
        ServerFrame::Answer { refused, .. } => Some(refused),
        _ => None,
    };
    kill_process(lab.pid(), Signal::STOP).expect("it runs");
    wait_for("a stopped lab", || is_stopped(lab.id()));
    page.send(&crash(1));
    // The length of the stop is the fault.
    std::thread::sleep(Duration::from_millis(2_500));
    kill_process(lab.pid(), Signal::CONT).expect("it is stopped");
    assert!(page.until("a refusal", answer).contains("was not running"));
    page.send(&crash(2));
    assert_eq!(page.until("the next command is done", answer), "");
    lab.end();
}
