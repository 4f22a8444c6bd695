//! Judges runs of a correct cluster with random faults, lost reports and other engines. No check
//! may say *invalid*.

use std::collections::BTreeMap;

use lab_check::judge;
use lab_protocol::node_protocol::TraceEvent;
use lab_protocol::{Event, Judgement, MemberNo, Numbered, TelemetryState};
use lab_scenario::{CHECK_DOCS, CheckDoc, Scenario};

use super::lab::Lab;
use super::raft::faulty;
use super::{histories, insert, line};
use crate::made::Random;

/// Checks that hold only in some scenarios. After other faults, a correct cluster can violate them.
const NOT_GUARANTEED: &[&str] = &[
    "no_term_change",
    "reconnects_at_most",
    "load_per_survivor_measured",
    "bootstrap_measured",
    "lost_writes",
    "recovery_time",
    "data_loss",
    "identity_changed",
    "identity_kept",
    "watches_see",
    "backups_bound_loss",
    "voters",
    "tolerance_kept",
    "leadership_handed_over",
    "restarted",
];

/// Returns a scenario with all other checks, which no correct cluster violates, whatever fails.
fn guarantees() -> Scenario {
    let mut text =
        String::from("title = 'made'\nabout = 'made'\n[[step]]\nsay = 'made'\n[checks]\n");
    for CheckDoc { name, usual, .. } in CHECK_DOCS {
        if !NOT_GUARANTEED.contains(name) {
            // The histories are short, so one case is enough.
            let parameters = if usual.contains("at_least") { "{ at_least = 1 }" } else { usual };
            text.push_str(&format!("{name} = {parameters}\n"));
        }
    }
    text.parse().expect("a scenario")
}

/// A run that may also change its members or lose all disks.
fn run(seed: u64) -> Lab {
    let mut lab = faulty(seed);
    lab.client_pause = 4;
    match seed % 5 {
        0 => _ = lab.join(),
        1 if lab.members.len() == 5 => lab.leave(1 + lab.leader().unwrap_or(1) % 5),
        2 => {
            lab.run(20);
            let entry = lab.entries() - lab.random.below(5);
            lab.restore(entry, false);
        }
        _ => {}
    }
    lab.run(25);
    lab.undo_faults();
    lab.read_back();
    lab
}

/// Loses the reports of one member for some time, as when its connection breaks.
fn lose_reports(events: &mut Vec<Numbered>, random: &mut Random) {
    let member = MemberNo([1, 2, 3][random.below(3)]);
    let from = random.below(events.len());
    let until = from + random.below(events.len() - from);
    let is_report = |event: &Event| match event {
        Event::Status { member: other, .. } | Event::Trace { member: other, .. } => {
            *other == member
        }
        _ => false,
    };
    let mut lost = 0;
    for numbered in &mut events[from..until] {
        if is_report(&numbered.event) {
            lost += 1;
            numbered.event = Event::Telemetry { member, feed: TelemetryState::Lost };
        }
    }
    if lost > 0
        && let Some(next) = events[until..].iter().position(|one| is_report(&one.event))
    {
        insert(events, until + next - 1, Event::TraceLost { member, count: lost });
    }
}

/// Keeps only the reports that another engine gives.
fn of_engine(events: &mut Vec<Numbered>, name: &str, has_traces: bool) {
    for numbered in events.iter_mut() {
        match &mut numbered.event {
            Event::RunStarted { engine, .. } => name.clone_into(engine),
            Event::Status { status, .. } => status.terms.clear(),
            // The lab knows only when it read the line in etcd's log, not when the event happened.
            Event::Trace { traced, .. } => traced.at_micros = numbered.at_micros,
            _ => {}
        }
    }
    super::remove(events, |numbered| match &numbered.event {
        Event::Trace { traced, .. } => {
            !has_traces || !matches!(traced.event, TraceEvent::Became { .. })
        }
        _ => false,
    });
}

#[test]
fn correct_clusters_are_never_judged_invalid() {
    let scenario = guarantees();
    let mut valid = BTreeMap::new();
    // Each history is judged by all checks, in five forms.
    let histories = histories().div_ceil(5);
    for seed in 0..histories {
        let complete = run(seed).journal();
        let mut random = Random::new(!seed);
        let mut lossy = complete.clone();
        lose_reports(&mut lossy, &mut random);
        let mut etcd = complete.clone();
        of_engine(&mut etcd, "etcd 3.5.17", true);
        let mut observed = complete.clone();
        of_engine(&mut observed, "etcd 3.5.17, only observed", false);
        let cut_short = complete[..random.below(complete.len())].to_vec();
        let journals = [
            ("complete", complete),
            ("lossy", lossy),
            ("etcd", etcd),
            ("observed", observed),
            ("cut short", cut_short),
        ];
        for (kind, events) in journals {
            for result in judge("made", &scenario, &events).checks {
                if result.judgement == Judgement::Invalid {
                    let lines: Vec<_> = events.iter().map(line).collect();
                    let (check, because) = (result.check, result.because);
                    panic!(
                        "{}\nseed {seed}, {kind}: {check}: {because}\n\
                         If a correct cluster can violate it, add it to NOT_GUARANTEED.",
                        lines.join("\n")
                    );
                }
                let is_valid = u64::from(result.judgement == Judgement::Valid);
                *valid.entry((result.check, kind)).or_insert(0) += is_valid;
            }
        }
    }
    for check in ["election_safety", "linearizable", "acked_not_lost", "log_matching", "converged"]
    {
        let count = valid[&(check.to_owned(), "complete")];
        assert!(count > histories * 9 / 10, "{check} is valid {count} times");
    }
}
