//! Checks that the terminal accepts every command in the hints of the drills as it is written.

use std::fs;
use std::path::Path;

use lab_protocol::{MemberNo, Process};

use crate::terminal::{MemberAddresses, Variables, Workdir, read, split};

/// Returns the variables of a lab in which a member was added.
fn variables() -> Variables {
    let addresses = (1..=5).map(|no| MemberAddresses {
        member: MemberNo(no),
        client_url: format!("http://m{no}.test:1"),
        peer_url: format!("http://m{no}.test:2"),
        listen_peer_url: format!("http://m{no}.test:3"),
    });
    let mut variables = Variables::of_addresses(addresses, 3, "token");
    variables.endpoints = "m1.test:1,m2.test:1,m3.test:1".to_owned();
    variables.processes.insert(MemberNo(1), Process::Up { pid: 1 });
    variables.api_server = MemberNo::programs().next().zip(Some(Process::Planned));
    let ids =
        (1..=5).map(|no| format!("M{no}_ID")).chain(["ADDED_ID", "M1_REVISION"].map(str::to_owned));
    variables.values.extend(ids.map(|name| (name, "1".to_owned())));
    variables
}

/// Regression: a hint said `stop m3`, which the terminal did not know. Others had placeholders, or
/// ended with the full stop of their sentence.
#[test]
fn every_command_in_a_hint_is_accepted() {
    let (variables, workdir) = (variables(), Workdir::real("/nowhere/desk".into()));
    let drills = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/drills");
    let mut commands = 0;
    for file in fs::read_dir(drills).expect("the drills") {
        let text = fs::read_to_string(file.expect("a file").path()).expect("a text");
        let hints = text.lines().skip_while(|line| *line != "hints = [");
        for hint in hints.take_while(|line| *line != "]") {
            let prose: String = hint.split('`').step_by(2).collect();
            assert!(!prose.contains("raft-"), "a command without backticks: {hint}");
            for line in hint.split('`').skip(1).step_by(2).flat_map(split) {
                assert!(!line.contains(['…']) && !line.ends_with('.'), "{line}");
                read(&line, &variables, &workdir).unwrap_or_else(|why| panic!("{line}: {why}"));
                commands += 1;
            }
        }
    }
    assert!(commands > 50, "only {commands} commands were found");
}
