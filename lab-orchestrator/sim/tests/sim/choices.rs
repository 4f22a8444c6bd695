//! The random choices and the parallel lists of a scenario's steps.

use std::path::Path;

use lab_core::runner::Play;
use lab_protocol::{Event, MemberNo, Process};
use lab_scenario::check_file;
use lab_sim::{LabSettings, Player, ScenarioLab, ScenarioRun};

/// Performs one step, and returns the members that it has paused, in order.
fn paused_by(cluster: &str, step: &str, seed: u64) -> Vec<MemberNo> {
    let text = format!(
        "title = 't'\nabout = 'a'\n[cluster]\n{cluster}\n[[step]]\nsay = 's'\n{step}\n\
         [checks]\nconverged = {{}}"
    );
    let scenario = check_file(Path::new("t.toml"), text.as_bytes()).expect("a scenario").scenario;
    let settings = LabSettings::of_scenario(&scenario, seed).expect("it can be simulated");
    let run = ScenarioRun { name: "t".into(), scenario, player: Player::Automatic(Play::Solution) };
    let mut lab = ScenarioLab::start_with(settings, run).expect("it starts");
    while lab.result().is_none() {
        lab.run_until(lab.now_micros() + 100_000);
    }
    assert!(lab.result().is_some_and(Result::is_ok), "{:?}", lab.result());
    let paused = |event| match event {
        Event::Process { member, process: Process::Paused { .. } } => Some(member),
        _ => None,
    };
    lab.take_events().into_iter().filter_map(|numbered| paused(numbered.event)).collect()
}

#[test]
fn the_choices_of_a_mix_depend_on_the_seed_and_not_on_the_cluster() {
    let mix = "mix = { every = '150ms', for = '3s', \
               of = ['pause m1 for 10ms', 'pause m2 for 10ms', 'pause m3 for 10ms'] }";
    let first = paused_by("", mix, 7);
    assert!(first.len() >= 12, "{first:?}");
    assert_eq!(paused_by("members = 5\nround_trip = '40ms'", mix, 7), first);
    assert_ne!(paused_by("", mix, 8), first);
}

#[test]
fn parallel_lists_act_in_the_order_of_their_times() {
    let together = "together = [\
                    ['wait 100ms', 'pause m1 for 50ms', 'wait 200ms', 'pause m3 for 50ms'], \
                    ['wait 200ms', 'pause m2 for 50ms']]";
    assert_eq!(paused_by("", together, 7), [1, 2, 3].map(MemberNo));
}
