//! The processes and the output of a scenario's programs.

use std::fs;
use std::process::Command;

use rustix::process::{Pid, Signal};
use tempfile::TempDir;
use testkit::{Process, program, wait_for};

use crate::command::raft_lab;
use crate::processes::{is_running, is_stopped};

const RUN: &str = "run own.toml --allow-programs";

fn scenario(command: &str, actions: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let text = format!(
        "title = 't'\nabout = 'a'\n[cluster]\nmembers = 1\n[[program]]\ncommand = {command:?}\n\
         [[step]]\nsay = 's'\ndo = {actions:?}"
    );
    fs::write(folder.path().join("own.toml"), text).expect("written");
    folder
}

#[track_caller]
fn expect(folder: &TempDir, line: &str, expected: i32, words: &str) {
    let (code, text) = raft_lab(folder.path(), line);
    assert!(code == expected && text.contains(words), "{line}: {code}: {text}");
}

#[test]
fn a_command_of_a_file_needs_the_permission_of_the_command_line() {
    let folder = scenario("touch ran", &["wait until app down"]);
    expect(&folder, "run own.toml", 3, "--allow-programs");
    expect(&folder, "run own.toml -- true", 3, "no [[program]] that takes it");
    expect(&folder, "run own.toml --simulated", 2, "[[program]]");
    expect(&folder, "run app-lost-lease", 3, "prints `leading`");
    let drill = include_str!("../../../scenarios/drills/DR-02-two-disks.toml");
    let drill = format!("{drill}\n[[program]]\ncommand = 'touch ran'");
    fs::write(folder.path().join("drill.toml"), drill).expect("written");
    expect(&folder, "up --port 0 --no-open --drill drill.toml", 3, "it has programs");
    assert!(!folder.path().join("ran").exists());
    expect(&folder, RUN, 0, "--allow-programs");
    assert!(folder.path().join("ran").exists());
}

#[test]
fn mistakes_about_programs_are_found_before_a_run() {
    for (action, code, words) in [
        ("type python3 app.py", 1, "there is no `python3` here"),
        ("partition p1 | rest", 3, "`p1` is a program"),
        ("crash p2", 3, "nothing is named `p2`"),
        ("wait until m1 printed \"x\"", 3, "`m1` is no program"),
    ] {
        expect(&scenario("true", &[action]), "check-file --strict own.toml", code, words);
    }
}

#[test]
fn a_restarted_program_has_its_folder_and_its_exit_code_counts() {
    let command = r#"cd "$COPY_DIR"; mkdir a || { printf '\033[1m<b>\377' >&2; exit 7; }; echo up; sleep 600"#;
    let folder = scenario(
        command,
        &["wait until app printed \"up\"", "crash p1", "restart p1", "wait until app down"],
    );
    for line in [RUN, "check last"] {
        expect(&folder, line, 1, "p1 ended with 7");
    }
    let run = fs::read_dir(folder.path().join("runs"))
        .expect("runs")
        .flatten()
        .next()
        .expect("a run")
        .path();
    assert!(
        fs::read_to_string(run.join("report.html")).expect("a report").contains("p1  &lt;b&gt;")
    );
    let journal = fs::File::create(run.join(lab_protocol::recording::JOURNAL_FILE));
    journal.and_then(|file| file.set_len(3 << 30)).expect("a sparse file");
    expect(&folder, "check last", 3, "larger than 1024 MiB");
}

#[test]
fn a_wait_for_a_line_ends_with_the_program() {
    let folder = scenario("./missing", &["wait until app printed \"up\" within 1h"]);
    expect(&folder, RUN, 1, "all programs have ended");
}

#[test]
fn too_much_output_is_never_valid() {
    let folder = scenario("seq 30000", &["wait until app down within 60s"]);
    expect(&folder, RUN, 2, "printed more than the lab reads");
}

#[test]
fn a_daemon_is_paused_with_its_program_and_ends_with_the_lab() {
    for signal in [Signal::INT, Signal::KILL] {
        let command = "(setsid sh -c 'echo $$ >pid; echo up; exec sleep 600' &); sleep 600";
        let folder = scenario(command, &["wait until app printed \"up\"", "pause app", "wait 10m"]);
        let lab = Process::start(
            Command::new(program("raft-lab")).args(RUN.split(' ')).current_dir(&folder),
        );
        let daemon: u32 = wait_for("a paused daemon", || {
            let id = fs::read_to_string(folder.path().join("pid")).ok()?;
            id.trim().parse().ok().filter(|id| is_stopped(*id))
        });
        lab.signal(signal);
        let daemon = Pid::from_raw(daemon.cast_signed()).expect("an id");
        wait_for("the end of the daemon", || !is_running(daemon));
    }
}
