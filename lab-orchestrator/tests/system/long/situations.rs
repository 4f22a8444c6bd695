//! Right and wrong programs in each situation, on both engines. The programs are in `tests/programs`.

use std::process::Command;

use testkit::{program, repository, target_folder};

use crate::situations::{ALL, judge_both};

const VALID: &[i32] = &[0];
const INVALID: &[i32] = &[1];
const NOT_VALID: &[i32] = &[1, 2];

/// The options and the command of a program, and the exit codes that are right for it.
type Case = (&'static str, &'static [i32]);

const WATCHERS: &[Case] = &[
    ("-- python3 watchers.py polls", VALID),
    ("-- python3 watchers.py reads_and_watches", VALID),
    ("-- python3 watchers.py keeps_deleted_keys", INVALID),
    ("-- python3 watchers.py ignores_changes", INVALID),
    ("-- python3 watchers.py never_hears_deletions", INVALID),
];

const LEADERS: &[Case] = &[
    ("-- python3 leaders.py fences", VALID),
    ("--restart on-failure -- python3 leaders.py resigns_by_exit", VALID),
    ("-- python3 leaders.py takes_any_lock", INVALID),
];

const HOLDERS: &[Case] = &[
    ("-- python3 leaders.py never_resigns", INVALID),
    ("-- python3 leaders.py checks_then_writes", INVALID),
];

const CANDIDATES: &[Case] = &[("-- python3 leaders.py keeps_its_lease", INVALID)];

const WRITERS: &[Case] = &[
    ("-- python3 writers.py repeats", VALID),
    ("-- python3 writers.py repeats_with_a_new_key", INVALID),
    ("-- python3 writers.py trusts_a_read", INVALID),
    ("-- python3 writers.py reads_and_tries_thrice", INVALID),
    ("-- python3 writers.py invents", INVALID),
    ("-- python3 writers.py assumes_success", INVALID),
    ("-- python3 writers.py updates_and_assumes_success", INVALID),
    ("-- python3 writers.py says_failed", INVALID),
];

const NO_CLIENTS: &[Case] =
    &[("-- true", NOT_VALID), ("-- sleep 99", NOT_VALID), ("-- sh words.sh", NOT_VALID)];

/// Runs the book's two examples and the cases of each situation.
fn judge_all(engine: &str) {
    for situation in ALL {
        judge_both(*situation, engine);
        let [name, example, _] = *situation;
        let cases = match example {
            "watcher" => [WATCHERS, NO_CLIENTS].concat(),
            "orders" => [WRITERS, NO_CLIENTS].concat(),
            "candidate" => [LEADERS, CANDIDATES, NO_CLIENTS].concat(),
            _ => [LEADERS, HOLDERS, NO_CLIENTS].concat(),
        };
        std::thread::scope(|scope| {
            for (arguments, codes) in cases {
                scope.spawn(move || judge(&format!("app_{name} {engine} {arguments}"), codes));
            }
        });
    }
}

fn judge(line: &str, codes: &[i32]) {
    let mut command = Command::new(program("raft-lab"));
    command.args(["run", "--runs"]).arg(target_folder().join("runs")).args(line.split_whitespace());
    command.current_dir(repository().join("lab-orchestrator/tests/programs"));
    let output =
        command.env("PYTHONPATH", repository().join("book/examples")).output().expect("it runs");
    let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    assert!(output.status.code().is_some_and(|code| codes.contains(&code)), "{line}: {text}");
}

#[test]
fn on_raft_node() {
    judge_all("");
}

/// The lab's socket once answered the probes, so this program never noticed the dead connection.
#[test]
fn with_tcp_keepalive() {
    judge("app-silent-watch -- python3 watchers.py relies_on_tcp_keepalive", VALID);
}

#[test]
fn with_a_health_probe_beside_a_silent_watch() {
    judge("app-silent-watch -- python3 watchers.py trusts_a_probe", INVALID);
}

#[test]
fn with_a_timer_that_only_an_event_starts() {
    judge("app-silent-watch -- python3 watchers.py starts_its_timer_by_an_event", INVALID);
}

/// The book's advice against mixed lines.
#[test]
fn with_a_thread_that_writes_to_stderr() {
    let program = "env PYTHONUNBUFFERED= python3 watchers.py has_a_noisy_thread";
    judge(&format!("app-dead-endpoint -- {program}"), VALID);
}

#[test]
fn with_only_a_new_value_during_a_compaction() {
    judge("app-compacted-watch -- python3 watchers.py trusts_the_count", INVALID);
}

#[test]
fn with_a_second_holder_that_writes_outside_etcd() {
    judge("app-paused-lock-holder -- python3 leaders.py ignores_a_refusal", INVALID);
}

#[test]
fn with_a_watch_of_a_key_that_the_restore_has_removed() {
    let keys = "--put config/colour=1 --put config/colour=2 --put config/shape=3";
    let program = "python3 watchers.py keeps_the_revision_of_a_missing_key";
    judge(&format!("app-revision-goes-back {keys} -- {program}"), INVALID);
}

#[test]
fn with_a_compaction_while_the_program_is_connected() {
    judge("app-compacted-watch -- python3 watchers.py reads_only_after_a_break", INVALID);
}

#[test]
fn with_a_change_after_the_compaction() {
    judge("app-compacted-watch -- python3 watchers.py reads_at_the_compaction", INVALID);
}

/// With only one key, its next change once hid the value that the program had kept over the restore.
#[test]
fn with_a_watch_that_only_begins_again() {
    let keys = "--put config/a=1 --put config/a=2 --put config/a=3";
    judge(
        &format!("app-revision-goes-back {keys} -- python3 watchers.py watches_from_now"),
        INVALID,
    );
}

#[test]
fn with_a_restore_that_keeps_the_cluster_id() {
    judge("app-revision-goes-back -- python3 watchers.py trusts_the_cluster_id", INVALID);
}

#[test]
fn with_a_key_that_is_created_during_a_compaction() {
    judge("app-compacted-watch -- python3 watchers.py refreshes_known_keys", INVALID);
    let keys = "--put config/a=1 --put config/a=2 --put config/b=3 --put-new config/c=4";
    judge(
        &format!("app-compacted-watch {keys} -- python3 watchers.py refreshes_known_names"),
        INVALID,
    );
}

#[test]
fn with_a_revision_that_is_read_by_a_timer() {
    judge("app-revision-goes-back -- python3 watchers.py keeps_its_highest_revision", INVALID);
}

#[test]
fn with_a_replay_after_a_restore() {
    judge("app-revision-goes-back -- python3 watchers.py replays_into_its_cache", INVALID);
    judge("app-revision-goes-back -- python3 watchers.py replays_into_a_new_cache", VALID);
}

/// The run once ended before the old leader had called the cluster again.
#[test]
fn with_a_leader_that_returns_late() {
    judge("app-lost-lease -- python3 leaders.py resumes_after_a_pause", INVALID);
}

/// A cut that begins with a write does not find this leader.
#[test]
fn with_a_leader_that_seldom_writes() {
    judge("app-lost-lease -- python3 leaders.py ignores_failed_renewals", INVALID);
}

#[test]
fn with_a_leader_that_never_campaigns_again() {
    judge("app-lost-lease -- python3 leaders.py leads_only_once", INVALID);
}

#[test]
fn with_a_login_only_for_new_connections() {
    judge("app-token-expires -- python3 watchers.py logs_in_only_to_connect", INVALID);
}

#[test]
fn with_a_new_watch_after_each_change() {
    judge("app-token-expires -- python3 watchers.py ignores_a_refused_watch", INVALID);
}

#[test]
fn with_a_second_leader_that_hangs_after_the_first_has_ended() {
    judge(
        "app-lost-lease --check ./only-one-leads.sh -- python3 leaders.py hangs_in_a_renewal",
        INVALID,
    );
}

#[test]
fn with_a_revoked_lease() {
    let file = "../../../book/examples/revoked-lease.toml --allow-programs";
    judge(&format!("{file} -- python3 leaders.py resigns"), VALID);
    judge(&format!("{file} -- python3 leaders.py never_resigns"), INVALID);
}

#[test]
fn with_a_pause_before_a_write_outside_etcd() {
    let file = "../../../book/examples/paused-at-work.toml --allow-programs";
    let start = format!("{file} --check ./ledger-is-sorted.sh -- python3 ledger.py");
    judge(&format!("{start} fences"), VALID);
    judge(&format!("{start} trusts_its_lock"), INVALID);
}

#[test]
fn with_a_start_while_an_endpoint_is_dead() {
    judge("app-dead-endpoint -- python3 watchers.py starts_at_the_first_endpoint", INVALID);
    let program = "python3 watchers.py goes_on_without_its_first_read";
    judge(&format!("app-dead-endpoint --check ./serves-the-value.sh -- {program}"), INVALID);
}

#[test]
fn with_a_reversed_list_of_endpoints() {
    let program = "env ENDPOINTS=$M3,$M2,$M1 python3 watchers.py uses_up_its_endpoints";
    judge(&format!("app-dead-endpoint -- {program}"), INVALID);
}

#[test]
fn with_a_watch_that_opens_after_the_first_read() {
    judge("app-compacted-watch -- python3 watchers.py watches_one_key_later", VALID);
}

#[test]
fn with_a_refused_connection() {
    judge("app-dead-endpoint -- python3 watchers.py leaves_a_closed_port", VALID);
    judge("app-dead-endpoint -- python3 watchers.py ends_at_a_closed_port", INVALID);
}

/// The deletion once reached the watch before it became silent.
#[test]
fn with_a_deletion_during_the_silence() {
    judge("app-silent-watch -- python3 watchers.py merges_after_a_break", INVALID);
}

#[test]
fn with_a_check_that_fails_in_turn() {
    judge("app-dead-endpoint --check ./fails-in-turn.sh -- python3 watchers.py polls", INVALID);
}

/// The run once ended before the lease of the new leader.
#[test]
fn with_a_new_leader_that_never_renews() {
    judge("app-waiting-candidate -- python3 leaders.py renews_only_its_first_lease", INVALID);
}

#[test]
fn on_etcd() {
    judge_all(&format!("--engine etcd --etcd {}", testkit::Programs::find().etcd.display()));
}
