//! One run on real processes, which shows that the programs work together on this machine.

use crate::command::raft_lab;

const SCENARIO: &str = r#"
title = "The leader crashes"
about = "Another member leads, and no acknowledged write is lost."
[workload]
puts_per_second = 40
reads_per_second = 40
[[step]]
say = "the leader crashes"
do = ["wait until acked 40 within 60s", "crash leader as old"]
wait_until = "new leader"
within = "60s"
[[step]]
say = "it comes back"
do = ["restart old"]
wait_until = "acked 40"
within = "60s"
[checks]
election_safety = {}
acked_not_lost = { at_least = 40 }
linearizable = { at_least = 40 }
members_equal = {}
converged = {}
"#;

#[test]
fn a_run_with_a_crashed_leader_is_valid() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("crash.toml"), SCENARIO).expect("written");
    for line in ["run crash.toml", "check last"] {
        let (code, text) = raft_lab(folder.path(), line);
        assert!(code == 0 && text.contains("\"acked_not_lost\""), "{line}: {code}: {text}");
    }
}
