//! Actions that depend on those before them, each in a scenario of one step.

use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
use lab_runner::Play;
use libtest_mimic::{Failed, Trial};

use crate::files::{describe, perform};

/// The name of each test, its actions, and the expected judgement.
const CASES: [(&str, &str, Judgement); 6] = [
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

/// Returns a test for each case.
pub(crate) fn tests() -> Vec<Trial> {
    Vec::from(CASES.map(|(name, actions, expected)| {
        Trial::test(format!("actions::{name}"), move || check(actions, expected))
    }))
}

fn check(actions: &str, expected: Judgement) -> Result<(), Failed> {
    let text = format!(
        "title = 't'\nabout = 'a'\n[checks]\nelection_safety = {{}}\n\
         [[step]]\nsay = 's'\ndo = ['wait until leader', {actions}]"
    );
    let scenario = lab_scenario::check_file("a.toml".as_ref(), text.as_bytes())?.scenario;
    let (verdict, _) = perform(&scenario, &Play::Solution, 1)?;
    if verdict.judgement == expected { Ok(()) } else { Err(describe(&verdict).into()) }
}
