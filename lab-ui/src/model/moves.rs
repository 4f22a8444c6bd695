//! The moves in the picture of a lab. An open task of a lesson allows only those of its solution.

use std::collections::BTreeSet;

use lab_protocol::state::{LabState, MemberState, puzzle::NamedMove, quorum};
use lab_protocol::{
    Call, Command, Grudge, HeldOrder, Judgement, LessonDetail, Link, LinkCondition, MemberNo,
    Process,
};

use super::{parts, typing};

/// The place of the wall between two sides.
pub const WALL: &str = "wall";

/// The verbs of the moves without a task. They are the first words of a scenario's actions.
const USUAL_VERBS: [&str; 12] = [
    "crash", "restart", "pause", "stop", "wipe", "isolate", "move", "order", "get", "snapshot",
    "transfer", "cut",
];

/// The beginning of the keys that the move `order` writes.
const ORDER_PREFIX: &str = "order/";

/// A move, and the commands that make it.
#[derive(Clone, Debug, PartialEq)]
pub struct Offer {
    /// Its words and its place.
    pub named: NamedMove,
    /// Its commands.
    pub commands: Vec<Command>,
}

impl Offer {
    fn new(place: String, text: String, commands: Vec<Command>) -> Self {
        // The id has the words, so that a click does nothing if the cluster has changed meanwhile.
        Self { named: NamedMove { id: text.clone(), place, text, is_timeout: false }, commands }
    }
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
    let mut verbs = of_task.unwrap_or(USUAL_VERBS.to_vec());
    // In a drill, these are the player's work in the terminal.
    verbs.retain(|verb| {
        state.drill.is_none() || !["wipe", "snapshot", "transfer", "order"].contains(verb)
    });
    verbs
}

/// Returns the possible moves.
pub fn offers(state: &LabState) -> Vec<Offer> {
    let mut offers = Vec::new();
    let (verbs, sides) = (verbs(state), sides(state));
    let are_together = |a, b| sides.iter().any(|side| side.contains(&a) && side.contains(&b));
    for (a, member) in state.current_members() {
        for (text, command) in verbs.iter().filter_map(|verb| of_member(state, verb, a, member)) {
            offers.push(Offer::new(a.to_string(), text, vec![command]));
        }
        for (b, _) in state.current_members().filter(|(b, _)| a < *b && verbs.contains(&"cut")) {
            // The wall has the move of the links that it cuts, unless a task needs single links.
            if are_together(a, b) || !verbs.contains(&"move") {
                let moves = of_link(state, a, b, verbs.contains(&"move"));
                let offer = |(text, commands)| Offer::new(format!("{a}-{b}"), text, commands);
                offers.extend(moves.into_iter().map(offer));
            }
        }
    }
    if sides.len() > 1 && verbs.contains(&"move") {
        let heal = Command::Partition { grudge: Grudge::default() };
        offers.push(Offer::new(WALL.into(), "Heal the partition".into(), vec![heal]));
    }
    if verbs.contains(&"add") {
        let add = Command::AddMember { learner: false };
        offers.push(Offer::new(String::new(), "Add a member".into(), vec![add]));
    }
    offers.extend(of_held_messages(state));
    offers
}

/// Returns the groups of members that cut links divide.
fn sides(state: &LabState) -> Vec<BTreeSet<MemberNo>> {
    let is_cut = |from, to| {
        state.links.get(&Link { from, to }).is_some_and(|link| link.condition == LinkCondition::Cut)
    };
    let mut sides: Vec<BTreeSet<MemberNo>> = Vec::new();
    for (no, _) in state.current_members() {
        let reaches = |side: &mut BTreeSet<_>| {
            side.iter().any(|&other| !is_cut(no, other) || !is_cut(other, no))
        };
        let joined = sides.extract_if(.., reaches).flatten().chain([no]).collect();
        sides.push(joined);
    }
    sides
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
    let is_alone = || sides(state).iter().any(|side| side.len() == 1 && side.contains(&a));
    Some(match verb {
        "crash" if runs || is_paused => (format!("Crash {a}"), Command::Crash { member: a }),
        "stop" if runs => (format!("Stop {a} in order"), Command::Stop { member: a }),
        "pause" if runs => (format!("Pause {a}"), Command::Pause { member: a }),
        "pause" if is_paused => (format!("Resume {a}"), Command::Resume { member: a }),
        "restart" if is_down => (format!("Restart {a}"), Command::Restart { member: a }),
        "wipe" if is_down && !known.has_lost_disk => {
            (format!("Destroy the disk of {a}"), Command::Wipe { member: a })
        }
        "isolate" | "partition" if !is_alone() => {
            (format!("Cut all links of {a}"), Command::Isolate { member: a })
        }
        "move" => (format!("Move {a} to the other side"), move_across(state, a)?),
        "transfer" if runs && state.leader() != Some(a) && quorum::has_quorum(state) => {
            (format!("Make {a} the leader"), Command::TransferLeadership { to: a })
        }
        "remove" => (format!("Remove {a} from the cluster"), Command::RemoveMember { member: a }),
        "put" if runs => {
            let call = Call::Put { key: "x".into(), value: "2".into() };
            (format!("Write x={} through {a}", 2), Command::invoke(a, call))
        }
        "order" if runs => {
            let number = newest_order(state) + 1;
            let key = format!("{ORDER_PREFIX}{number}");
            // Each value of a run is unique. The member leaves a long one out of its entry's label.
            let value = format!("order number {number}, placed through {a}");
            (format!("Write {key} through {a}"), Command::invoke(a, Call::Put { key, value }))
        }
        "get" if runs => {
            let key = state.subjects.changes.last()?.key.clone();
            let text = format!("Read {key} from {a} alone");
            (text, Command::invoke(a, Call::Get { key, serializable: true }))
        }
        "snapshot" if runs => {
            (format!("Take a snapshot of {a}"), Command::Type { line: typing::save_line(state, a) })
        }
        _ => return None,
    })
}

/// Returns the highest number of an order that was sent; 0 if there is none.
fn newest_order(state: &LabState) -> u32 {
    let sent = state.tape.single_operations.iter().filter_map(|single| single.call.key());
    let written = state.recovery.clusters().flat_map(|record| record.named_writes());
    let keys = sent.chain(written.map(|write| &*write.key));
    keys.filter_map(|key| key.strip_prefix(ORDER_PREFIX)?.parse().ok()).max().unwrap_or(0)
}

/// Returns the command that moves a member across the wall; `None` unless there are two sides.
fn move_across(state: &LabState, no: MemberNo) -> Option<Command> {
    let mut sides = Some(sides(state)).filter(|sides| sides.len() == 2)?;
    for side in &mut sides {
        if !side.remove(&no) {
            side.insert(no);
        }
    }
    let all = Vec::from_iter(state.current_members().map(|(no, _)| no));
    Some(Command::Partition { grudge: Grudge::groups(&all, &sides) })
}

/// Returns the moves of the oldest message that each link holds.
fn of_held_messages(state: &LabState) -> Vec<Offer> {
    let mut seen = BTreeSet::new();
    let oldest = state.held.values().filter(|it| !parts::are_chosen(state) && seen.insert(it.link));
    let moves = oldest.flat_map(|message| {
        let Link { from, to } = message.link;
        let offer = |text, order| {
            Offer::new(
                message.link.to_string(),
                text,
                vec![Command::Held { number: message.number, order }],
            )
        };
        [
            offer(format!("Deliver the message from {from} to {to}"), HeldOrder::Release),
            offer(format!("Drop the message from {from} to {to}"), HeldOrder::Drop),
        ]
    });
    moves.collect()
}

/// Returns the moves that cut the link between two members, or the one that heals it.
fn of_link(
    state: &LabState,
    a: MemberNo,
    b: MemberNo,
    has_one_way_cuts: bool,
) -> Vec<(String, Vec<Command>)> {
    let links = [Link { from: a, to: b }, Link { from: b, to: a }];
    let set = |links: &[Link], condition| {
        Vec::from_iter(links.iter().map(|&link| Command::SetLink { link, condition }))
    };
    let works = |link| state.links.get(link).is_none_or(|it| state.is_link_usual(it.condition));
    if !links.iter().all(works) {
        let delayed = |millis| LinkCondition::Delayed { millis, jitter_millis: 0 };
        let usual = state.usual_delay_millis.map_or(LinkCondition::Open, delayed);
        return vec![(format!("Heal the link {a}–{b}"), set(&links, usual))];
    }
    let mut moves = vec![(format!("Cut the link {a}–{b}"), set(&links, LinkCondition::Cut))];
    for link @ Link { from, to } in links.into_iter().filter(|_| has_one_way_cuts) {
        moves.push((format!("Cut it only from {from} to {to}"), set(&[link], LinkCondition::Cut)));
    }
    moves
}
