//! A solution that destroys keys at its end must lose its drill.

use std::fs;
use std::path::Path;

use lab_core::runner::Play;
use lab_protocol::Judgement;
use lab_scenario::check_file;
use libtest_mimic::{Failed, Trial};

use crate::files::{self, describe, perform};
use crate::not_simulated;

/// Beginnings of the names of drills whose data at the player's turn need not stay.
const WITHOUT_OLD_DATA: [&str; 4] = ["B-02", "B-03", "B-04", "DR-10"];

/// A drill in which even one key counts.
const WITH_RESERVED_KEYS: &str = "drills/DR-17-undo-a-deletion.toml";

pub(crate) fn tests() -> Vec<Trial> {
    let test = |file: String| {
        let name = file.strip_prefix("drills/")?.strip_suffix(".toml")?;
        let may_lose_data = WITHOUT_OLD_DATA.iter().any(|beginning| name.starts_with(beginning));
        if may_lose_data || not_simulated::lists_all_runs(&file) {
            return None;
        }
        Some(Trial::test(format!("emptied::{name}"), move || {
            check(&file, r#"'type raft-ctl del --prefix ""'"#)
        }))
    };
    let of_one_key =
        [("deleted", "del d/0001"), ("replaced", "put d/0001 other")].map(|(name, line)| {
            let actions = format!("'put m1', 'wait until answered', 'type raft-ctl {line}'");
            Trial::test(format!("emptied::one_key_{name}"), move || {
                check(WITH_RESERVED_KEYS, &actions)
            })
        });
    files::all().into_iter().filter_map(test).chain(of_one_key).collect()
}

/// Plays the solution and then more actions, which are strings of TOML.
fn check(file: &str, actions: &str) -> Result<(), Failed> {
    let last_step =
        format!("\n[[drill.solution]]\nsay = 'keys are lost'\ndo = ['wait 1s', {actions}]");
    let text = fs::read_to_string(files::folder().join(file))? + &last_step;
    let scenario = check_file(Path::new(file), text.as_bytes())?.scenario;
    let (verdict, _) = perform(&scenario, &Play::Solution, 1)?;
    // Some drills read a key in a step of these names.
    let is_noticed = verdict.checks.iter().any(|result| {
        result.judgement == Judgement::Invalid
            && ["lost_writes", "orders", "price"].contains(&&*result.check)
    });
    if is_noticed { Ok(()) } else { Err(describe(&verdict).into()) }
}
