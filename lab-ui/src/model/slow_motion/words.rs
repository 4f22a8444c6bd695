//! The label and the sentence of each step.

use lab_protocol::state::{quorum, story::join_names};
use lab_protocol::{Ended, EngineKind, MemberNo, Process};
use node_protocol::Role;

use super::{FirstEntry, Happening, Round, View};
use crate::model::{timers, wording};

/// Describes a step by its view.
pub(super) fn describe(happening: &Happening, view: &View, at_micros: u64) -> (String, String) {
    let names = |members: &[MemberNo]| join_names(members.iter().copied());
    let term = |no: MemberNo| view.status(no).map_or(0, |status| status.term.0);
    let voters = quorum::voters(&view.state).1;
    match happening {
        Happening::Process(member) => process(view, *member),
        Happening::Links => links(view),
        Happening::Fault(kind, member) => {
            ("fault".into(), format!("{member} gets a fault: {kind}."))
        }
        Happening::TimerEnds(member) => ("timer ends".into(), timer_ends(view, *member, at_micros)),
        Happening::Asks(Round { asker, pre: true }) => (
            "would you?".into(),
            format!(
                "{asker} asks the others whether they would vote for it. This pre-vote changes no term."
            ),
        ),
        Happening::Asks(Round { asker, pre: false }) => (
            "vote for me".into(),
            format!(
                "{asker} begins term {}, votes for itself, and asks the others for their votes.",
                term(*asker)
            ),
        ),
        Happening::Answers(round, answers) => answer(*round, answers),
        Happening::Leads(leader, votes) => (
            format!("{leader} leads"),
            match 2 * votes.len() > voters {
                true => format!(
                    "{leader} has {} of {voters} votes, a majority. It leads in term {}.",
                    votes.len(),
                    term(*leader)
                ),
                false => format!("{leader} reports that it leads in term {}.", term(*leader)),
            },
        ),
        Happening::StepsDown(member) => (
            format!("{member} steps down"),
            match view.state.tape.leaders.iter().rfind(|span| span.member == *member) {
                Some(span) if span.term.0 < term(*member) => {
                    format!("{member} learns of term {}, and stops leading.", term(*member))
                }
                _ => format!("{member} cannot work with a majority, and stops leading."),
            },
        ),
        Happening::Sends(FirstEntry { leader, .. }) => (
            "store".into(),
            format!("{leader} sends the first entry of its term. This tells the others who leads."),
        ),
        Happening::Stores(FirstEntry { leader, .. }, followers) => (
            "I have it".into(),
            match followers[..] {
                [one] => format!("{one} follows {leader}, and has the entry on its disk."),
                _ => format!(
                    "{} follow {leader}, and have the entry on their disks.",
                    names(followers)
                ),
            },
        ),
        Happening::Commits(..) if voters == 1 => {
            ("committed".into(), "The only member has the entry, so it is committed.".to_owned())
        }
        Happening::Commits(_, holders) => (
            "committed".into(),
            format!("{} of {voters} members have the entry, so it is committed.", holders.len()),
        ),
        Happening::WriteWaits(member) => (
            "a write waits".into(),
            format!(
                "A client sends a write to {member}. It waits, because no majority can store it."
            ),
        ),
        Happening::WriteSucceeds(0) => {
            ("write is OK".into(), "The new leader acknowledges writes.".into())
        }
        Happening::WriteSucceeds(micros) => (
            "write is OK".into(),
            format!(
                "A write succeeds again. The clients have waited for {}.",
                wording::latency(*micros)
            ),
        ),
        Happening::Restores(member, file, true) => (
            format!("file to {member}"),
            format!("{member} gets a new data directory with the keys of `{file}`."),
        ),
        Happening::Restores(member, file, false) => {
            ("refused".into(), format!("The restore of {member} from `{file}` fails."))
        }
        Happening::Gap => (
            "gap".into(),
            "Some reports of the members did not reach the lab, so steps are missing here.".into(),
        ),
    }
}

fn process(view: &View, member: MemberNo) -> (String, String) {
    let state = &view.state;
    let is_real = matches!(EngineKind::of(&state.engine), EngineKind::RaftNode | EngineKind::Etcd);
    let (label, fact) = match state.process(member) {
        Some(Process::Down { wiped: true, .. }) => {
            return ("disk lost".into(), format!("The disk of {member} is destroyed."));
        }
        Some(Process::Down { ended: Ended::Signal { number: 9 }, .. }) if is_real => {
            ("crash", format!("{member} crashes: its real process is killed."))
        }
        Some(Process::Down { ended: Ended::Signal { number: 9 }, .. }) => {
            ("crash", format!("{member} crashes."))
        }
        Some(Process::Down { .. }) => ("stop", format!("The process of {member} ends.")),
        Some(Process::Paused { .. }) => ("pause", format!("{member} is paused.")),
        Some(Process::Up { .. } | Process::Planned) | None => {
            return (format!("{member} runs"), format!("The process of {member} runs."));
        }
    };
    let has_led = view.status(member).is_some_and(|status| status.role == Role::Leader);
    let effect = match (quorum::has_quorum(state), has_led) {
        (false, _) => "No majority is left.",
        (true, true) => "Its heartbeats stop, so nothing fills the timers of the others.",
        (true, false) => "A majority is left.",
    };
    (label.into(), format!("{fact} {effect}"))
}

fn links(view: &View) -> (String, String) {
    let state = &view.state;
    if state.links.values().all(|link| state.is_link_usual(link.condition)) {
        return ("healed".into(), "All links work again.".into());
    }
    let (working, voters) = quorum::voters(state);
    let reach =
        |leader| working.iter().filter(|no| quorum::are_connected(state, leader, **no)).count();
    match state.leader().filter(|leader| 2 * reach(*leader) <= voters) {
        Some(leader) => (
            format!("{leader} cut off"),
            format!("Links are cut, and the heartbeats of {leader} no longer reach a majority."),
        ),
        None => ("links change".into(), "The links change.".into()),
    }
}

/// Describes the end of a timer, and its race with the next one.
fn timer_ends(view: &View, member: MemberNo, at_micros: u64) -> String {
    let timer = |no: MemberNo| timers::of(&view.state, &view.flights, no, at_micros);
    let fact = match timer(member) {
        Some(timer) => format!(
            "The timer of {member} ends: it has heard no leader for {}.",
            wording::latency(timer.whole_micros)
        ),
        None => format!("The timer of {member} ends: it has heard no leader."),
    };
    let rivals = view.state.members.keys().copied().filter(|no| {
        *no != member
            && quorum::are_connected(&view.state, member, *no)
            && timers::lacks_leader(&view.state, *no)
    });
    match rivals.filter_map(|no| Some((timer(no)?.left_micros, no))).min() {
        Some((left @ 1.., rival)) => {
            format!("{fact} The timer of {rival} has {} left.", wording::latency(left))
        }
        Some((0, _)) | None => fact,
    }
}

fn answer(Round { asker, pre }: Round, answers: &[(MemberNo, bool)]) -> (String, String) {
    let those = |granted: bool| {
        Vec::from_iter(answers.iter().filter(|answer| answer.1 == granted).map(|answer| answer.0))
    };
    let (mut granting, mut refusing) = (those(true), those(false));
    granting.sort();
    refusing.sort();
    let names = join_names(granting.iter().copied());
    let (label, yes) = match (pre, granting.len()) {
        (_, 0) => ("no", String::new()),
        (true, 1) => {
            ("I would", format!("{names} hears no leader either, and would vote for {asker}."))
        }
        (true, _) => {
            ("I would", format!("{names} hear no leader either, and would vote for {asker}."))
        }
        (false, 1) => {
            ("my vote", format!("{names} votes for {asker}. The vote starts its timer again."))
        }
        (false, _) => {
            ("my vote", format!("{names} vote for {asker}. The vote starts their timers again."))
        }
    };
    let names = join_names(refusing.iter().copied());
    let no = match refusing.len() {
        0 => String::new(),
        1 => format!("{names} gives {asker} no vote."),
        _ => format!("{names} give {asker} no vote."),
    };
    (label.into(), format!("{yes} {no}").trim().to_owned())
}
