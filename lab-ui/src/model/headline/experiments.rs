//! Chooses the next experiment for a healthy cluster: the first one that was not tried, else the
//! one that was tried longest ago. The tape shows what was tried.

use lab_protocol::state::LabState;
use lab_protocol::state::tape::{FaultSpan, Tape, TapeFault};
use lab_protocol::{Command, Fault, MemberNo};

use super::{Offer, cluster::Cluster};

/// The experiments, in the order in which they are offered.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Experiment {
    CrashLeader,
    CrashFollower,
    CrashMajority,
    IsolateLeader,
    StickDisk,
    PauseLeader,
}

const EXPERIMENTS: [Experiment; 6] = [
    Experiment::CrashLeader,
    Experiment::CrashFollower,
    Experiment::CrashMajority,
    Experiment::IsolateLeader,
    Experiment::StickDisk,
    Experiment::PauseLeader,
];

/// Returns the question of the next experiment, and its button.
pub(super) fn next(cluster: &Cluster<'_>) -> Option<(&'static str, Offer)> {
    let (member, _) = cluster.leader?;
    let mut followers = cluster.voters.clone();
    followers.retain(|no| *no != member);
    let may_fail = cluster.quorum.cells.len().saturating_sub(cluster.quorum.needed);
    let tape = &cluster.state.tape;
    // With one or two voters, each of these faults has the same result.
    let possible = if may_fail == 0 { &EXPERIMENTS[..1] } else { &EXPERIMENTS[..] };
    let mut tried_micros = [None; EXPERIMENTS.len()];
    for span in &tape.faults {
        if let Some(experiment) = experiment_of(tape, span, may_fail) {
            tried_micros[experiment as usize] = Some(span.from_micros);
        }
    }
    let crash = |member: &MemberNo| Command::Crash { member: *member };
    Some(match possible.iter().min_by_key(|experiment| tried_micros[**experiment as usize])? {
        Experiment::CrashLeader => {
            ("How long do writes wait if it dies?", Offer::crash_leader(member))
        }
        Experiment::CrashFollower => (
            "Do writes wait if a follower dies?",
            Offer::command("Crash a follower", crash(followers.first()?)),
        ),
        Experiment::CrashMajority => (
            "Can it go on without a majority?",
            Offer::commands(
                "Take its majority away",
                followers.iter().take(may_fail + 1).map(crash).collect(),
            ),
        ),
        Experiment::IsolateLeader => (
            "Does it notice when it is cut off?",
            Offer::command("Isolate the leader", Command::Isolate { member }),
        ),
        Experiment::StickDisk => (
            "What happens if its disk stops answering?",
            Offer::command(
                "Make its disk stick",
                Command::Inject { fault: Fault::StuckSync { member } },
            ),
        ),
        Experiment::PauseLeader => (
            "What does it believe after a long pause?",
            Offer::command("Pause the leader", Command::Pause { member }),
        ),
    })
}

/// Returns the experiment that shows the effect of a setting, such as `pre-vote: on`.
pub(super) fn for_twins(state: &LabState, setting: &str) -> Option<(&'static str, Offer)> {
    let leader = state.leader()?;
    let (follower, _) = state.current_members().find(|(no, _)| *no != leader)?;
    let isolate = |label, member| Offer::command(label, Command::Isolate { member });
    let crash_two = [leader, follower].map(|member| Command::Crash { member });
    Some(match setting.split_once(':')?.0 {
        "pre-vote" => (
            "Does a follower disturb it after a time alone?",
            isolate("Isolate a follower", follower),
        ),
        "check-quorum" => {
            ("Does it notice when it is cut off?", isolate("Isolate the leader", leader))
        }
        "members" => (
            "Which twin survives two failures?",
            Offer::commands("Crash two members", crash_two.into()),
        ),
        _ => ("How long do writes wait if it dies?", Offer::crash_leader(leader)),
    })
}

/// Returns the experiment that a fault of the tape belongs to. The cluster survives the loss of
/// `may_fail` voters.
fn experiment_of(tape: &Tape, span: &FaultSpan, may_fail: usize) -> Option<Experiment> {
    let at = span.from_micros;
    let lasts = |from: u64, until: Option<u64>| from <= at && until.is_none_or(|until| at <= until);
    let led = |no: MemberNo| {
        tape.leaders.iter().any(|it| it.member == no && lasts(it.from_micros, it.until_micros))
    };
    match &span.fault {
        TapeFault::Down { member } => {
            let is_down = |it: &&FaultSpan| {
                matches!(it.fault, TapeFault::Down { .. }) && lasts(it.from_micros, it.until_micros)
            };
            Some(match tape.faults.iter().filter(is_down).count() {
                _ if led(*member) => Experiment::CrashLeader,
                down if down > may_fail.max(1) => Experiment::CrashMajority,
                _ => Experiment::CrashFollower,
            })
        }
        TapeFault::Cut { links } => {
            links.iter().any(|link| led(link.from)).then_some(Experiment::IsolateLeader)
        }
        TapeFault::Injected { fault: Fault::StuckSync { member } } => {
            led(*member).then_some(Experiment::StickDisk)
        }
        TapeFault::Paused { member } => led(*member).then_some(Experiment::PauseLeader),
        TapeFault::Injected { .. } | TapeFault::Delayed { .. } | TapeFault::Disturbed { .. } => {
            None
        }
    }
}
