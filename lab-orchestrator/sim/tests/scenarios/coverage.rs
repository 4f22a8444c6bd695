//! Tests that a new kind of fault, or a new check, does not stay without a run that tries it.

use std::collections::BTreeSet;

use lab_protocol::FAULT_KINDS;
use lab_scenario::CHECK_NAMES;
use libtest_mimic::{Failed, Trial};

use crate::files::{self, Run};
use crate::planted;

/// Checks that no planted bug and no wrong solution violates. Only scripts of events in `lab-check`
/// show that they can fail.
const NEVER_VIOLATED: &[&str] = &[
    "reconnects_at_most",
    "only_dead_members_clients_reconnected",
    "load_per_survivor_measured",
    "short_deadline_ends_unknown",
    "minority_tail_truncated",
    "bootstrap_measured",
    "recovery_time",
    "data_loss",
    "backups_bound_loss",
    "restarted",
    "append_order",
    "lock_fenced",
];

pub(crate) fn tests() -> [Trial; 2] {
    [
        Trial::test("coverage::every_fault_has_a_scenario", every_fault_has_a_scenario),
        Trial::test("coverage::every_check_is_violated", every_check_is_violated),
    ]
}

fn every_fault_has_a_scenario() -> Result<(), Failed> {
    let mut sentences = Vec::new();
    for file in files::all() {
        let actions = files::read(&file)?.steps.into_iter().flat_map(|step| step.actions);
        sentences.extend(actions.map(|action| action.to_string()));
    }
    for words in FAULT_KINDS.iter().map(|kind| kind.grammar.words) {
        if !sentences.iter().any(|sentence| sentence.starts_with(&format!("{words} "))) {
            return Err(format!("`{words}` needs a file in scenarios/faults").into());
        }
    }
    Ok(())
}

fn every_check_is_violated() -> Result<(), Failed> {
    let mut violated: BTreeSet<_> = planted::broken_rules().map(str::to_owned).collect();
    for file in files::all() {
        for Run { scenario, .. } in Run::all_of(&file)? {
            let wrong = scenario.drill.into_iter().flat_map(|drill| drill.wrong);
            violated.extend(wrong.flat_map(|wrong| wrong.breaks).chain(scenario.violated));
        }
    }
    for check in CHECK_NAMES {
        match (violated.contains(*check), NEVER_VIOLATED.contains(check)) {
            (false, false) => Err(format!(
                "no run violates `{check}`: add a row to IN_SCENARIOS in planted.rs. If no bug can \
                 violate it, add it to NEVER_VIOLATED in {}",
                file!()
            ))?,
            (true, true) => Err(format!("remove `{check}` from NEVER_VIOLATED in {}", file!()))?,
            _ => {}
        }
    }
    Ok(())
}
