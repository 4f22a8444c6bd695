//! The moves in the picture of a lesson or drill. An open task allows only those of its solution.

use lab_protocol::{
    Call, Command, Judgement, LessonDetail, Link, LinkCondition, MemberNo, Process,
};
use lab_state::{LabState, MemberState, puzzle::NamedMove};

/// The verbs of the moves without a task.
const USUAL_VERBS: [&str; 6] = ["crash", "stop", "pause", "restart", "isolate", "cut"];

/// A move, and the commands that make it.
#[derive(Clone, Debug, PartialEq)]
pub struct Offer {
    /// Its words and its place.
    pub named: NamedMove,
    /// Its commands.
    pub commands: Vec<Command>,
}

/// Returns the first words of the actions that the person may use.
fn verbs(state: &LabState) -> Vec<&str> {
    let details = &state.lesson_details;
    let is_open =
        LessonDetail::task(details).is_some_and(|task| task.judgement != Judgement::Valid);
    let of_task = details.iter().find_map(|detail| match detail {
        LessonDetail::Verbs(verbs) if is_open => Some(verbs.iter().map(String::as_str).collect()),
        _ => None,
    });
    of_task.unwrap_or(USUAL_VERBS.to_vec())
}

/// Returns the possible moves.
pub fn offers(state: &LabState) -> Vec<Offer> {
    let mut offers: Vec<Offer> = Vec::new();
    let mut add = |place: String, (text, commands): (String, Vec<Command>)| {
        // The id has the words, so that a click does nothing if the cluster has changed meanwhile.
        offers.push(Offer {
            named: NamedMove { id: text.clone(), place, text, is_timeout: false },
            commands,
        });
    };
    let verbs = verbs(state);
    for (a, member) in state.current_members() {
        for (text, command) in verbs.iter().filter_map(|verb| of_member(state, verb, a, member)) {
            add(a.to_string(), (text, vec![command]));
        }
        for (b, _) in state.current_members().filter(|(b, _)| a < *b && verbs.contains(&"cut")) {
            add(format!("{a}-{b}"), of_link(state, a, b));
        }
    }
    if verbs.contains(&"add") {
        add(String::new(), ("Add a member".into(), vec![Command::AddMember { learner: false }]));
    }
    offers
}

fn of_member(
    state: &LabState,
    verb: &str,
    a: MemberNo,
    known: &MemberState,
) -> Option<(String, Command)> {
    let runs = matches!(known.process, Process::Up { .. });
    let is_paused = matches!(known.process, Process::Paused { .. });
    let is_down = matches!(known.process, Process::Down { .. });
    let mut own_links = state.links.iter().filter(|(link, _)| link.from == a || link.to == a);
    let is_isolated = own_links.all(|(_, link)| link.condition == LinkCondition::Cut);
    Some(match verb {
        "crash" if runs || is_paused => (format!("Crash {a}"), Command::Crash { member: a }),
        "stop" if runs => (format!("Stop {a} in order"), Command::Stop { member: a }),
        "pause" if runs => (format!("Pause {a}"), Command::Pause { member: a }),
        "pause" if is_paused => (format!("Resume {a}"), Command::Resume { member: a }),
        "restart" if is_down => (format!("Restart {a}"), Command::Restart { member: a }),
        "isolate" | "partition" if !is_isolated => {
            (format!("Cut all links of {a}"), Command::Isolate { member: a })
        }
        "transfer" if runs && state.leader() != Some(a) => {
            (format!("Make {a} the leader"), Command::TransferLeadership { to: a })
        }
        "remove" => (format!("Remove {a} from the cluster"), Command::RemoveMember { member: a }),
        "put" if runs => {
            let call = Call::Put { key: "x".into(), value: "2".into() };
            (format!("Write x={} through {a}", 2), Command::invoke(a, call))
        }
        _ => return None,
    })
}

/// Returns the move that cuts both directions between two members, or that heals them.
fn of_link(state: &LabState, a: MemberNo, b: MemberNo) -> (String, Vec<Command>) {
    let links = [Link { from: a, to: b }, Link { from: b, to: a }];
    let works = |link| state.links.get(link).is_none_or(|it| state.is_link_usual(it.condition));
    let usual =
        state.usual_delay_millis.map(|millis| LinkCondition::Delayed { millis, jitter_millis: 0 });
    let (text, condition) = match links.iter().all(works) {
        true => (format!("Cut the link {a}–{b}"), LinkCondition::Cut),
        false => (format!("Heal the link {a}–{b}"), usual.unwrap_or(LinkCondition::Open)),
    };
    (text, links.map(|link| Command::SetLink { link, condition }).to_vec())
}
