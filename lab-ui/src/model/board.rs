//! The picture of a lab: members with their notes and timers, links, zones, logs and clients. It is
//! computed from the members' reports.

mod entries;
mod messages;
mod step;

use lab_protocol::state::puzzle::{Accent, Board, BoardMember, Group, Piece, PieceLook, Timer};
use lab_protocol::state::{LabState, MemberState, Standing, quorum};
use lab_protocol::{
    KeyMoment, Link, LinkCondition, MemberNo, PicturePart, Process, TelemetryState,
};
use node_protocol::{Role, Status};

pub(super) use self::entries::{RACING_WRITES, steady_logs};
use super::clients::{self, Fate};
use super::slow_motion::{Happening, Step};
use super::timers;
use super::{Flights, gauges, logs, observed, parts, requests, wording};

/// In a larger cluster, a healthy follower has no notes.
const MAX_WITH_NOTES: usize = 5;

/// Input of the picture.
#[derive(Clone, Copy, Debug)]
pub struct BoardView<'a> {
    /// The lab's state.
    pub state: &'a LabState,
    /// Recent messages.
    pub flights: &'a Flights,
    /// The time of the picture, microseconds of the run.
    pub now_micros: u64,
    /// The picture stands still.
    pub is_still: bool,
    /// The decisive moment that the picture shows.
    pub held: Option<&'a KeyMoment>,
    /// The step of slow motion that the picture shows.
    pub step: Option<&'a Step>,
}

impl BoardView<'_> {
    /// Returns the picture.
    pub fn board(&self) -> Board {
        let window = self.window();
        // The lab knows nothing of the links of a cluster that it only observes.
        let voters =
            if observed::is_observed(self.state) { 0 } else { quorum::voters(self.state).1 };
        let mut board = Board {
            hidden_entries: window.hidden as u32,
            voters: voters as u8,
            clients: self.clients(),
            ..Board::default()
        };
        for (&from, member) in &self.state.members {
            board
                .members
                .push(BoardMember { log: self.log(member, window), ..self.member(from, member) });
            for (to, _) in self.state.current_members().filter(|(to, _)| *to != from) {
                let link = Link { from, to };
                board.messages.extend(self.message(link));
                board.links.extend(
                    (from < to && member.standing != Standing::Removed).then(|| self.link(link)),
                );
            }
        }
        board.members.extend(gauges::only_added(self.state).map(|name| BoardMember {
            piece: Piece {
                place: name.into(),
                text: name.into(),
                look: PieceLook::Down,
                ..Piece::default()
            },
            notes: vec!["not started".into()],
            ..BoardMember::default()
        }));
        for (name, members) in parts::zones(self.state) {
            let label =
                Piece { text: parts::zone_label(name), look: PieceLook::Plain, ..Piece::default() };
            board.groups.push(Group {
                label,
                members: Vec::from_iter(members.iter().map(|no| self.position(*no))),
            });
        }
        if let Some(step) = self.step {
            self.add_step(&mut board, step);
        }
        messages::thin_out(&mut board.messages);
        board
    }

    fn position(&self, no: MemberNo) -> u8 {
        self.state.members.range(..no).count() as u8
    }

    fn text(&self) -> &str {
        self.held.map_or("", |held| &held.text)
    }

    fn is_meant(&self, no: MemberNo) -> bool {
        self.held.is_some_and(|held| held.beside == Some(no))
    }

    /// Describes a member, without its log.
    fn member(&self, no: MemberNo, member: &MemberState) -> BoardMember {
        let status = logs::status(member);
        let (look, mut notes) = match (&member.process, status) {
            _ if member.standing == Standing::Removed => {
                (PieceLook::Down, vec!["was removed".to_owned()])
            }
            (Process::Down { ended, wiped, .. }, _) => {
                let word = wording::down_word(ended, *wiped || member.has_lost_disk);
                (PieceLook::Down, vec![word.into()])
            }
            (Process::Planned, _) => {
                (PieceLook::Down, vec![wording::planned_word(self.state).into()])
            }
            (Process::Paused { .. }, _) => (PieceLook::Paused, vec!["paused".into()]),
            (Process::Up { .. }, None) => (PieceLook::Plain, vec!["starts".into()]),
            // It counts as a voter before it has applied that change itself.
            (Process::Up { .. }, Some(status))
                if status.role == Role::Learner && member.standing == Standing::Voter =>
            {
                (PieceLook::Follower, vec!["a new voter".into()])
            }
            (Process::Up { .. }, Some(status)) => self.role(no, member, status),
        };
        notes.extend(wording::faults_of(self.state, no).map(str::to_owned));
        let is_cut_off =
            clients::connection(self.state, no).is_some_and(|it| !self.state.is_link_usual(it));
        notes.extend(is_cut_off.then(|| "its link to the clients has a fault".into()));
        let has_keys = look != PieceLook::Down && parts::shows(self.state, PicturePart::Keys);
        let keys = if has_keys { logs::keys(self.state, member) } else { Vec::new() };
        let meant = self.is_meant(no).then_some(Accent::Meant);
        let no_disk = member.has_lost_disk.then_some(Accent::NoDisk);
        let piece = Piece {
            place: no.to_string(),
            text: no.to_string(),
            look,
            accents: [meant, no_disk].into_iter().flatten().collect(),
            term: status.map_or(0, |status| status.term.0),
            ..Piece::default()
        };
        BoardMember {
            piece,
            notes,
            keys: keys.join(", ").replace('=', " = "),
            log: Vec::new(),
            timer: self.timer(no),
            counts: quorum::works(self.state, no) && quorum::voters(self.state).0.contains(&no),
        }
    }

    fn timer(&self, no: MemberNo) -> Option<Timer> {
        timers::of(self.state, self.flights, no, self.now_micros)
    }

    /// Returns the words for the timer of a member that hears no leader.
    fn timer_note(&self, no: MemberNo) -> Option<String> {
        let left_micros = match self.step.map(|step| &step.happening) {
            Some(Happening::TimerEnds(ended)) if *ended == no => {
                return Some("its timer ends".into());
            }
            _ => self.timer(no).filter(|_| timers::lacks_leader(self.state, no))?.left_micros,
        };
        let time = if self.is_still { wording::latency } else { wording::ago };
        Some(format!("timer: {} left", time(left_micros)))
    }

    /// Returns the look and the notes of a running member.
    fn role(
        &self,
        no: MemberNo,
        member: &MemberState,
        status: &Status,
    ) -> (PieceLook, Vec<String>) {
        let term = status.term.0;
        let (look, role) = match status.role {
            Role::Leader => (PieceLook::Leader, format!("leader, term {term}")),
            Role::Candidate => (PieceLook::Candidate, format!("candidate, term {term}")),
            Role::PreCandidate => (PieceLook::Candidate, format!("asks for votes, term {term}")),
            Role::Follower => (PieceLook::Follower, format!("follower, term {term}")),
            Role::Learner => (PieceLook::Learner, format!("learner, term {term}")),
        };
        let has_ended = self.step.is_some_and(|step| step.happening == Happening::TimerEnds(no));
        let voted = status.vote.and_then(|id| self.state.member_of(id)).filter(|it| *it != no);
        let is_election = self.text().contains("voted")
            || voted.is_some_and(|it| self.state.story.ballots.contains_key(&it));
        let mut ballots =
            self.state.story.ballots.iter().filter(|_| self.text().contains("refuse"));
        let refused = ballots.find(|(_, ballot)| ballot.refused.contains(&no)).map(|(it, _)| it);
        let more = match (status.role, voted) {
            _ if member.telemetry != TelemetryState::Live => Some("silent now".into()),
            _ if member.standing == Standing::Elsewhere => Some("of another cluster".into()),
            _ if has_ended => self.timer_note(no),
            (Role::Candidate | Role::PreCandidate, _) => {
                let granted = self.state.story.ballots.get(&no).map_or(1, |it| it.granted.len());
                let needed = logs::voters_of(self.state, Some(status)) / 2 + 1;
                Some(match status.role == Role::Candidate {
                    true => format!("votes: {granted}, needs {needed}"),
                    false => format!("pre-votes: {granted}, needs {needed}"),
                })
            }
            _ if refused.is_some() => refused.map(|candidate| format!("no vote for {candidate}")),
            (Role::Learner, _) => Some("has no vote".into()),
            (Role::Follower, Some(candidate)) if is_election => {
                Some(format!("voted for {candidate}"))
            }
            (Role::Follower, _) if status.leader.is_none() => Some("knows no leader".into()),
            (Role::Follower, _) => self.timer_note(no),
            (Role::Leader, _) => None,
        };
        let is_crowded = self.state.members.len() > MAX_WITH_NOTES;
        match status.role {
            Role::Follower if is_crowded && !has_ended => (look, Vec::new()),
            _ => (look, [role].into_iter().chain(more).collect()),
        }
    }

    /// Describes both directions between two members.
    fn link(&self, Link { from: a, to: b }: Link) -> Piece {
        let fault = |from, to| {
            let known = self.state.links.get(&Link { from, to }).map(|link| link.condition);
            known.filter(|condition| !self.state.is_link_usual(*condition))
        };
        let (look, text, note) = match (fault(a, b), fault(b, a)) {
            (None, None) => (PieceLook::Open, format!("The link {a}–{b} works"), String::new()),
            (Some(LinkCondition::Cut), Some(LinkCondition::Cut)) => {
                (PieceLook::Cut, format!("The link {a}–{b} is cut"), String::new())
            }
            (_, Some(LinkCondition::Cut)) => {
                return Piece { place: format!("{a}-{b}"), ..self.link(Link { from: b, to: a }) };
            }
            (Some(LinkCondition::Cut), _) => (
                PieceLook::OneWay,
                format!("The link {a}–{b} is cut"),
                format!("only from {a} to {b}"),
            ),
            (Some(LinkCondition::Held), _) | (_, Some(LinkCondition::Held)) => {
                (PieceLook::Held, format!("The link {a}–{b} holds its messages"), String::new())
            }
            (Some(other), _) | (_, Some(other)) => (
                PieceLook::Slow,
                format!("The link {a}–{b} has a fault"),
                wording::condition(other),
            ),
        };
        Piece {
            place: format!("{a}-{b}"),
            ends: [a, b].map(|no| self.position(no)),
            text,
            note: if self.state.members.len() > MAX_WITH_NOTES { String::new() } else { note },
            look,
            ..Piece::default()
        }
    }

    /// Describes the single requests and the workload. The place of each names its client.
    fn clients(&self) -> Vec<Piece> {
        let mut pieces = requests::pieces(self.state);
        let of_workload = |group: clients::RequestGroup| {
            let look = match group.fate {
                Fate::Ok if group.count > 0 => PieceLook::Holds,
                Fate::Waiting | Fate::Unknown => PieceLook::Unknown,
                Fate::Ok | Fate::Failed => PieceLook::Fault,
            };
            Piece { place: "Clients".into(), detail: group.text, look, ..Piece::default() }
        };
        let has_workload = self.state.workload.as_ref().is_some_and(|spec| !spec.is_idle());
        // A lesson is about one of the two.
        let has_room = pieces.is_empty() || !parts::are_chosen(self.state);
        if has_room && (has_workload || self.is_meant(MemberNo::CLIENTS)) {
            let groups = clients::requests(self.state, self.now_micros, self.is_still);
            pieces.extend(groups.into_iter().map(of_workload));
        }
        pieces
    }
}
