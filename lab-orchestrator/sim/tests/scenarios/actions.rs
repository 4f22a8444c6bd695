//! Actions that depend on those before them, each in a small scenario.

use lab_core::runner::Play;
use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
use libtest_mimic::{Failed, Trial};

use crate::files::{describe, perform};

/// The name of each test, its actions, and the expected judgement.
const CASES: [(&str, &str, Judgement); 11] = [
    (
        "each_pre_vote_is_a_campaign",
        "'isolate m3', 'wait until campaigns of m3 >= 3 within 9s'",
        Valid,
    ),
    (
        "a_long_delay_ends_the_quorum",
        "'delay all<>all 5s', 'wait until not quorum within 1s'",
        Valid,
    ),
    (
        "a_repair_cancels_the_end_of_a_crash",
        "'crash m1 for 3s', 'undo faults', 'crash m1', 'wait 4s', 'wait until m1 down within 1s'",
        Valid,
    ),
    (
        "a_new_fault_cancels_the_end_of_the_old_one",
        "'slow disk all by 1ms for 1s', 'slow disk all by 2ms', 'wait 2s', 'lift all'",
        Valid,
    ),
    ("the_end_waits_for_delayed_messages", "'delay all<>m3 60s', 'put m1', 'wait 1s'", Valid),
    ("two_muted_members", "'mute m1', 'deafen m2', 'wait until not quorum within 1s'", Valid),
    (
        "all_commands_of_a_line_end_before_the_next_action",
        r#"'type put a 1; put b 2; put c three', 'type get c', 'wait until said "three" within 1s'"#,
        Valid,
    ),
    ("the_last_command_fails", "'type put a 1 && get a --rev 999'", Invalid),
    ("the_first_command_fails", "'type get a --rev 999 && put a 1'", Unknown),
    ("the_last_command_must_fail", "'type in vain put a 1 && get a --rev 999'", Valid),
    ("no_command_fails", "'type in vain put a 1 && put b 1'", Invalid),
];

/// Cases with more tables in the file: the name, the tables, the actions, and the judgement.
const WITH_TABLES: [(&str, &str, &str, Judgement); 27] = [
    (
        "a_wiped_member_is_not_in_sync",
        "",
        "'wait until all in sync', 'crash a_follower as f', 'wipe f', \
         'wait until not f in sync within 1s', 'wait 6s', 'remove f'",
        Valid,
    ),
    (
        "jitter_makes_a_delay_long",
        "tolerance_kept = { at_least = 0 }",
        "'delay all<>all 100ms jitter 3s'",
        Unknown,
    ),
    (
        "a_former_leader_that_follows_again_may_end",
        "leadership_handed_over = {}",
        "'isolate leader as old', 'wait 5s', 'undo faults', 'wait until all agree', 'crash old'",
        Valid,
    ),
    (
        "a_key_shows_the_early_end_of_its_lease",
        "lease_not_early = { at_least = 1 }\n[workload]",
        "'lease leader ttl 10s as L', 'put k=v at leader lease L', 'time to live L at all', \
         'wait 1s', 'drift clock all to 500%', 'wait 12s'",
        Invalid,
    ),
    (
        "a_key_may_end_in_time",
        "lease_not_early = { at_least = 1 }\n[workload]",
        "'lease leader ttl 10s as L', 'put k=v at leader lease L', 'time to live L at all', \
         'wait 1s', 'wait 12s'",
        Valid,
    ),
    (
        "a_read_of_a_set_is_a_read",
        "reads_succeed = { at_least = 1 }\n[workload]\nrate = 50\nmix = { set = 1 }\n\
         reads_per_second = 20\nendpoints = 'one each'\ndeadline = '1s'",
        "'wait 2s', 'crash a_follower', 'wait 3s'",
        Invalid,
    ),
    (
        "a_put_with_a_condition_can_be_seen",
        "",
        "'put k=a at m1', 'wait 1s', 'delay m1>clients 20s', 'put k=b at m1 if k=a', \
         'wait until unknown = 1 within 19s', 'read m2', 'wait until unknown seen = 1 within 1s'",
        Valid,
    ),
    (
        "a_cut_is_no_handover",
        "leadership_handed_over = {}",
        "'isolate leader as old', 'wait 5s', 'crash old'",
        Invalid,
    ),
    (
        "a_leader_without_followers_has_no_successor",
        "leadership_handed_over = {}",
        "'crash followers', 'wait 4s', 'crash running'",
        Invalid,
    ),
    (
        "a_short_cut_does_not_spoil_a_handover",
        "leadership_handed_over = {}",
        "'isolate leader for 100ms', 'wait 1s', 'stop leader'",
        Valid,
    ),
    (
        "a_short_time_to_resign_is_exact",
        "minority_leader_leaves_office = { within = '1500ms' }",
        "'wait 2s', 'isolate leader', 'wait 5s'",
        Invalid,
    ),
    (
        "a_leader_with_a_slow_disk_resigns_in_time",
        "minority_leader_leaves_office = { within = '2ET' }",
        "'slow disk leader by 5ms', 'isolate leader', 'wait 5s'",
        Valid,
    ),
    (
        "a_leader_in_time_hides_no_late_one",
        "minority_leader_leaves_office = { within = '2ET' }\n\
         [[step]]\nsay = 'c'\ndo = ['isolate leader', 'wait 5s', 'undo faults', 'wait 4s']",
        "'drift clock leader to 10%', 'isolate leader', 'wait 8s'",
        Unknown,
    ),
    (
        "a_campaign_is_a_fault",
        "no_term_change = {}\n[cluster]\nflags = ['--pre-vote=false']",
        "'wait 2s', 'campaign a_follower', 'wait 5s', 'crash a_follower'",
        Invalid,
    ),
    (
        "a_short_lease_gets_the_minimum",
        "lease_not_early = { at_least = 1 }\n[cluster]\nelection_timeout = '5s'\nheartbeat = '500ms'",
        "'lease leader ttl 1s as short', 'wait 4s', 'time to live short at leader', 'wait 1s'",
        Valid,
    ),
    (
        "clients_meet_the_quota_after_a_disarm",
        "[cluster]\nflags = ['--quota-backend-bytes=2000000']\n\
         [workload]\nkeys = 4\nvalue_bytes = 30000\nputs_per_second = 15\n\
         [[step]]\nsay = 'full'\ndo = ['wait until refused > 3 within 40s', 'workload 0 puts 1 reads', 'wait 2s']",
        "'type raft-ctl alarm disarm', 'workload 15 puts 0 reads', 'wait until refused > 5 and acked = 0 within 3s'",
        Valid,
    ),
    (
        "a_short_timeout_makes_a_delay_long",
        "tolerance_kept = { at_least = 0 }\n[cluster]\nelection_timeout = '200ms'\nheartbeat = '20ms'",
        "'delay all<>all 300ms'",
        Unknown,
    ),
    (
        "a_long_timeout_makes_a_delay_short",
        "tolerance_kept = { at_least = 0 }\n[cluster]\nelection_timeout = '5s'\nheartbeat = '500ms'",
        "'delay all<>all 600ms'",
        Valid,
    ),
    (
        "a_removed_leader_ends_its_term",
        "no_term_change = {}\n[cluster]\nstrict_reconfig_check = false",
        "'remove leader', 'wait 5s', 'pause a_follower for 50ms'",
        Invalid,
    ),
    (
        "a_slow_link_hides_the_tolerance",
        "tolerance_kept = { at_least = 0 }",
        "'delay all<>all 3s'",
        Unknown,
    ),
    (
        "the_backlog_of_a_throttle_ends_with_it",
        "[workload]",
        "'throttle all<>m3 to 100 bytes', 'wait 3s', 'undo faults', 'wait until m3 in sync within 5s'",
        Valid,
    ),
    (
        "clients_meet_the_limit_of_a_request",
        "[cluster]\nflags = ['--max-request-bytes=1000']\n[workload]\nvalue_bytes = 2000",
        "'wait until refused > 5 and acked = 0 within 1s'",
        Valid,
    ),
    (
        "puts_go_only_to_the_endpoints",
        "[workload]\nendpoints = ['m1']",
        "'wait until acked of m1 > 20 and acked of m2 = 0 within 1s'",
        Valid,
    ),
    (
        "a_dead_member_acknowledges_nothing",
        "[workload]\n[[step]]\nsay = 'c'\ndo = ['crash a_follower as dead']",
        "'wait 2s', 'wait until acked of dead = 0 and reads of dead = 0 within 1s'",
        Valid,
    ),
    (
        "a_learner_is_read_back",
        "members_equal = {}\n[cluster]\nmembers = 1\n[workload]",
        "'add learner', 'wait 1s'",
        Valid,
    ),
    (
        "a_removed_member_is_not_compared",
        "members_equal = {}\n[cluster]\nstrict_reconfig_check = false",
        "'read back', 'remove a_follower', 'wait until voters 2'",
        Valid,
    ),
    (
        "the_round_trip_is_no_fault",
        "no_term_change = {}\n[cluster]\nround_trip = '40ms'",
        "'wait 1s'",
        Unknown,
    ),
];

/// Returns a test for each case.
pub(crate) fn tests() -> Vec<Trial> {
    let plain = CASES.map(|(name, actions, expected)| (name, "", actions, expected));
    let test =
        |(name, tables, actions, expected): (&str, &'static str, &'static str, Judgement)| {
            Trial::test(format!("actions::{name}"), move || check(tables, actions, expected))
        };
    plain.into_iter().chain(WITH_TABLES).map(test).collect()
}

fn check(tables: &str, actions: &str, expected: Judgement) -> Result<(), Failed> {
    let text = format!(
        "title = 't'\nabout = 'a'\n[checks]\nelection_safety = {{}}\n{tables}\n\
         [[step]]\nsay = 's'\ndo = ['wait until leader', {actions}]"
    );
    let scenario = lab_scenario::check_file("a.toml".as_ref(), text.as_bytes())?.scenario;
    let (verdict, _) = perform(&scenario, &Play::Solution, 1)?;
    if verdict.judgement == expected { Ok(()) } else { Err(describe(&verdict).into()) }
}
