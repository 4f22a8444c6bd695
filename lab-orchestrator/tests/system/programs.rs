//! The processes and the output of a scenario's programs.

use std::fs;
use std::process::Command;

use rustix::process::{Pid, Signal};
use tempfile::TempDir;
use testkit::{Process, program, wait_for};

use crate::command::raft_lab;
use crate::processes::{is_running, is_stopped};

const RUN: &str = "run own.toml --allow-programs";

/// Makes a scenario whose program need not connect.
fn scenario(command: &str, actions: &[&str]) -> TempDir {
    scenario_with(&format!("command = {command:?}\nhelper = true"), actions)
}

fn scenario_with(program: &str, actions: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let text = format!(
        "title = 't'\nabout = 'a'\n[cluster]\nmembers = 1\n[[program]]\n{program}\n\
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
    let drill = include_str!("../../../scenarios/drills/DR-02-two-disks.toml");
    let drill = format!("{drill}\n[[program]]\ncommand = 'touch ran'");
    fs::write(folder.path().join("drill.toml"), drill).expect("written");
    expect(&folder, "up --port 0 --no-open --drill drill.toml", 3, "it has programs");
    assert!(!folder.path().join("ran").exists());
    expect(&folder, RUN, 0, "--allow-programs");
    assert!(folder.path().join("ran").exists());
}

/// The files `command` and `report.html` had the whole command line of the user's program.
#[test]
fn no_file_of_a_run_has_the_arguments_of_a_program() {
    let folder = scenario_with("helper = true", &["wait until app down"]);
    expect(&folder, "run own.toml -- true --token hunter2", 0, "-- true --token hunter2");
    assert!(read_of_run(&folder, "report.html").contains("-- true …"));
    let run = fs::read_dir(folder.path().join("runs")).expect("runs").flatten().next();
    let paths = fs::read_dir(run.expect("a run").path()).expect("a folder").flatten();
    for path in paths.map(|entry| entry.path()).filter(|path| path.is_file()) {
        let bytes = fs::read(&path).expect("a file");
        assert!(!String::from_utf8_lossy(&bytes).contains("hunter2"), "{}", path.display());
    }
}

#[test]
fn mistakes_about_programs_are_found_before_a_run() {
    for (action, code, words) in [
        ("type python3 app.py", 1, "there is no `python3` here"),
        ("partition p1 | rest", 3, "`p1` is a program"),
        ("lose answer of m1", 3, "`m1` is no program"),
        ("crash m1 for 1s", 0, "1 steps"),
        ("crash p2", 3, "nothing is named `p2`"),
        ("wait until m1 printed \"x\"", 3, "`m1` is no program"),
    ] {
        expect(&scenario("true", &[action]), "check-file --strict own.toml", code, words);
    }
    let unjudged = scenario_with("", &["crash m1 for 1s"]);
    expect(&unjudged, "check-file --strict own.toml", 1, "tests the work of this program");
    expect(&unjudged, "run own.toml -- sleep 99", 2, "p1 never connected");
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
    let program = r#"
        command = "seq 30000; echo panic"
        helper = true
        [[expect]]
        say = "no panic"
        never = 'app printed "panic"'"#;
    let folder = scenario_with(program, &["wait until app down within 60s"]);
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

#[test]
fn after_ctrl_c_a_program_cleans_up_and_its_output_is_saved() {
    let command = "trap 'echo cleaned; exit 1' TERM; touch ready; sleep 600 & wait";
    let folder = scenario(command, &["wait 10m"]);
    let mut lab =
        Process::start(Command::new(program("raft-lab")).args(RUN.split(' ')).current_dir(&folder));
    wait_for("the program", || folder.path().join("ready").exists());
    lab.signal(Signal::INT);
    wait_for("the end of the lab", || !lab.is_running());
    assert!(read_of_run(&folder, "programs.log").contains("p1  cleaned"));
}

/// Reads a file of the only run.
fn read_of_run(folder: &TempDir, name: &str) -> String {
    let run =
        fs::read_dir(folder.path().join("runs")).expect("runs").flatten().next().expect("a run");
    String::from_utf8_lossy(&fs::read(run.path().join(name)).expect(name)).into_owned()
}

/// `raft-ctl` speaks gRPC. It ends when its stream does, so it needs its restart.
#[test]
fn grpc_with_a_password_is_read_and_stays_on_its_links() {
    let program = r#"
        command = 'echo "$ETCDCTL_USER" | tee user; raft-ctl --endpoints $M1 put login "$ETCDCTL_USER"; raft-ctl --endpoints $M1 member list | grep -q $M1 && exec raft-ctl --endpoints $M1 watch --prefix k/ --rev 1'
        check = 'test "$(raft-ctl --endpoints $M1 get "$KEY" --print-value-only)" = "$VALUE"'
        follows = ["k/"]"#;
    let actions = [
        "wait until app in sync within 60s",
        "end watch of app",
        "wait until app hit within 60s",
        "change key of app",
        "delete key of app",
        "wait until app in sync within 60s",
        "check app",
    ];
    let folder = scenario_with(program, &actions);
    let options = "--passwords --restart on-failure --put k/a=<1> --put k/a=2 --put k/b=3";
    for line in [&format!("{RUN} {options}"), "check last"] {
        expect(&folder, line, 0, "2 changes reached p1");
    }
    let calls = read_of_run(&folder, "calls.log");
    for words in
        ["Authenticate", "Watch k/* from revision 1", "k/a=2", "k/b deleted", "program:***"]
    {
        assert!(calls.contains(words), "{words} in {calls}");
    }
    assert!(!calls.contains("get k/a"), "the check's read is not the program's: {calls}");
    assert!(read_of_run(&folder, "report.html").contains("k/a=&lt;1&gt;"));
    let user = fs::read_to_string(folder.path().join("user")).expect("written");
    let password = user.trim().strip_prefix("program:").expect("a password");
    assert!(!read_of_run(&folder, lab_protocol::recording::JOURNAL_FILE).contains(password));
}

/// A read-back wrote invalid bytes in another way than the watch, and so seemed to change the key.
#[test]
fn a_binary_value_is_the_same_in_a_read_back() {
    let program = r#"
        command = 'printf "\377\376" | raft-ctl --endpoints $M1 put k/raw && exec raft-ctl --endpoints $M1 watch --prefix k/ --rev 1'
        check = 'true'
        follows = ["k/"]"#;
    let actions = [
        "wait until app in sync within 60s",
        "end watch of app",
        "wait until app hit within 60s",
        "change key of app",
        "wait until app in sync within 60s",
        "read back",
        "check app",
    ];
    let line = format!("{RUN} --restart on-failure --put k/a=1 --put k/a=2");
    expect(&scenario_with(program, &actions), &line, 0, "1 change reached p1");
}

#[test]
fn a_held_write_arrives_after_its_program_has_ended() {
    let program = "command = 'until [ -e go ]; do sleep 0.1; done; raft-ctl --endpoints $M1 put k late'\n\
                   check = 'touch go'";
    let actions = [
        "hold write of app",
        "check app",
        "wait until app hit within 60s",
        "isolate app",
        "crash app",
        "heal app<>all",
        "type raft-ctl get k",
        "wait until not said \"late\"",
        "lift app",
        "wait until app wrote within 60s",
    ];
    expect(&scenario_with(program, &actions), RUN, 0, "a write is held");
}

#[test]
fn a_detached_write_arrives_after_the_next_one() {
    let program = r#"
        command = 'until [ -e go ]; do sleep 0.1; done; raft-ctl --endpoints $M1 --command-timeout 600s put k late || raft-ctl --endpoints $M1 put k next; exec raft-ctl --endpoints $M1 watch k --rev 3'
        check = 'touch go'"#;
    let actions = [
        "detach write of app",
        "check app",
        "wait until app wrote within 60s",
        "lift app",
        "wait until app printed \"late\" within 60s",
    ];
    expect(&scenario_with(program, &actions), RUN, 0, "a write is held");
}

#[test]
fn the_users_check_decides() {
    let folder = scenario_with(
        "command = 'sleep 600'\nhelper = true\ncheck = 'echo stale; exit 4'",
        &["check app"],
    );
    expect(&folder, RUN, 1, "--check ends with 4 for COPY=p1: stale");
    expect(
        &scenario_with("check = 'true'", &["check app"]),
        "run own.toml -- true",
        3,
        "--allow-programs",
    );
}
