//! The picture of a lesson or drill, in the signs of the puzzles: members with their notes, links,
//! zones, logs and clients. It is computed from the members' reports.

mod messages;

use lab_protocol::{
    KeyMoment, Link, LinkCondition, MemberNo, PicturePart, Process, TelemetryState,
};
use lab_state::{
    LabState, MemberState, Standing,
    puzzle::{Accent, Board, BoardMember, Group, Piece, PieceLook},
    tape::{FaultSpan, TapeFault},
};
use node_protocol::{EntryContent, Role, Status};

use super::{
    Flights,
    clients::{self, Fate},
    gauges, logs, parts, requests, wording,
};

/// Number of entries in a row of a log.
const SHOWN_ENTRIES: u64 = 5;

/// In a larger cluster, a healthy follower has no notes.
const MAX_WITH_NOTES: usize = 5;

/// A follower's timer is shown when this part of it has passed without its leader.
const LATE_TIMER: f32 = 0.1;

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
}

/// Returns whether the run has this picture. Otherwise it has the canvas of the free lab.
pub fn is_used(state: &LabState) -> bool {
    parts::are_chosen(state) || state.drill.is_some()
}

/// Returns the elapsed part of a member's election timeout, 0 to 1: the ticks that it has reported,
/// and the time since then.
pub fn timer_part(member: &MemberState, status: &Status, now_micros: u64, clock_speed: u32) -> f32 {
    let tick = u64::from(status.tick_micros);
    let timeout = u64::from(status.election_timeout_ticks) * tick;
    if timeout == 0 {
        return 0.0;
    }
    let reported = u64::from(status.election_elapsed_ticks) * tick;
    let since = match member.telemetry {
        TelemetryState::Live => {
            now_micros.saturating_sub(member.status_at_micros) * u64::from(clock_speed) / 1_000
        }
        TelemetryState::Quiet | TelemetryState::Lost => 0,
    };
    ((reported + since) as f32 / timeout as f32).min(1.0)
}

impl BoardView<'_> {
    /// Returns the picture.
    pub fn board(&self) -> Board {
        let (first_put, first_shown) = logs::first_indexes(self.state, SHOWN_ENTRIES);
        let mut board = Board {
            hidden_entries: (first_shown - first_put) as u32,
            clients: self.clients(),
            ..Board::default()
        };
        for (&from, member) in &self.state.members {
            board.members.push(BoardMember {
                log: self.log(member, first_shown),
                ..self.member(from, member)
            });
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
        messages::thin_out(&mut board.messages);
        for (name, members) in parts::zones(self.state) {
            let label =
                Piece { text: parts::zone_label(name), look: PieceLook::Plain, ..Piece::default() };
            board.groups.push(Group {
                label,
                members: Vec::from_iter(members.iter().map(|no| self.position(*no))),
            });
        }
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
                (PieceLook::Down, vec![wording::down_word(ended, *wiped).into()])
            }
            (Process::Planned, _) => (PieceLook::Down, vec!["not started".into()]),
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
        let piece = Piece {
            place: no.to_string(),
            text: no.to_string(),
            look,
            accents: Vec::from_iter(self.is_meant(no).then_some(Accent::Meant)),
            term: status.map_or(0, |status| status.term.0),
            ..Piece::default()
        };
        BoardMember {
            piece,
            notes,
            keys: keys.join(", ").replace('=', " = "),
            ..BoardMember::default()
        }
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
        let timer = self.timer_without_leader(no, member, status).unwrap_or(0.0);
        let voted = status.vote.and_then(|id| self.state.member_of(id)).filter(|it| *it != no);
        let is_election = self.text().contains("voted")
            || voted.is_some_and(|it| self.state.story.ballots.contains_key(&it));
        let mut ballots =
            self.state.story.ballots.iter().filter(|_| self.text().contains("refuse"));
        let refused = ballots.find(|(_, ballot)| ballot.refused.contains(&no)).map(|(it, _)| it);
        let more = match (status.role, voted) {
            _ if member.telemetry != TelemetryState::Live => Some("silent now".into()),
            _ if member.standing == Standing::Elsewhere => Some("of another cluster".into()),
            (Role::Candidate | Role::PreCandidate, _) => {
                let granted = self.state.story.ballots.get(&no).map_or(1, |it| it.granted.len());
                let needed = status.voters.len() / 2 + 1;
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
            (Role::Follower, _) if timer > LATE_TIMER => {
                let timeout =
                    u64::from(status.election_timeout_ticks) * u64::from(status.tick_micros);
                Some(format!(
                    "timer: {} left",
                    wording::ago((timeout as f32 * (1.0 - timer)) as u64)
                ))
            }
            (Role::Follower | Role::Leader, _) => None,
        };
        let is_crowded = self.state.members.len() > MAX_WITH_NOTES;
        match status.role {
            Role::Follower if is_crowded => (look, Vec::new()),
            _ => (look, [role].into_iter().chain(more).collect()),
        }
    }

    /// Returns the elapsed part of the timer of a follower whose leader cannot reach it. A simulated
    /// member does not report each heartbeat, so its timer counts at most from that fault.
    fn timer_without_leader(
        &self,
        no: MemberNo,
        member: &MemberState,
        status: &Status,
    ) -> Option<f32> {
        let leader = self.state.member_of(status.leader?)?;
        let silences = |span: &&FaultSpan| match &span.fault {
            TapeFault::Down { member } | TapeFault::Paused { member } => *member == leader,
            TapeFault::Cut { links } => links.contains(&Link { from: leader, to: no }),
            TapeFault::Delayed { .. }
            | TapeFault::Disturbed { .. }
            | TapeFault::Injected { .. } => false,
        };
        let lasting = self.state.tape.faults.iter().filter(|span| span.until_micros.is_none());
        let since_micros = lasting.filter(silences).map(|span| span.from_micros).min()?;
        let unreported_micros = since_micros.saturating_sub(member.status_at_micros);
        let now_micros = self.now_micros.saturating_sub(unreported_micros);
        Some(timer_part(member, status, now_micros, self.state.clock_speed(no)))
    }

    /// Describes the entries from the index `first` on, if the lesson shows them.
    fn log(&self, member: &MemberState, first: u64) -> Vec<Piece> {
        let status =
            logs::status(member).filter(|_| parts::shows(self.state, PicturePart::Entries));
        let Some(status) = status else { return Vec::new() };
        let mut words =
            self.text().split(|it: char| !it.is_alphanumeric() && !['=', '/'].contains(&it));
        let meant = words.find(|word| word.contains(['=', '/'])).map(EntryContent::Put);
        let entry = |index: u64| {
            let content = logs::content(self.state, member, index);
            let (look, detail) = match index {
                _ if index < status.first.0 => (PieceLook::Compacted, "in a snapshot"),
                _ if index > status.persisted.0 => (PieceLook::Unsynced, "only in memory"),
                _ if index > status.commit.0 => (PieceLook::Stored, "on disk, not committed"),
                _ => (PieceLook::Committed, "on disk and committed"),
            };
            let is_known = index >= status.first.0;
            let is_meant = is_known && meant.is_some() && content == meant;
            Piece {
                text: content.filter(|_| is_known).map_or("…", logs::label).into(),
                detail: detail.into(),
                look,
                accents: Vec::from_iter(is_meant.then_some(Accent::Meant)),
                term: logs::term_at(status, index),
                ..Piece::default()
            }
        };
        (first..=status.last.0).map(entry).collect()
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
            (Some(LinkCondition::Cut), _) => (
                PieceLook::Cut,
                format!("The link {a}–{b} is cut"),
                format!("only from {a} to {b}"),
            ),
            (_, Some(LinkCondition::Cut)) => (
                PieceLook::Cut,
                format!("The link {a}–{b} is cut"),
                format!("only from {b} to {a}"),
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

    /// Describes the single requests, or else the workload. The place of each names its client.
    fn clients(&self) -> Vec<Piece> {
        let singles = requests::pieces(self.state);
        let of_workload = |group: clients::RequestGroup| {
            let look = match group.fate {
                Fate::Ok if group.count > 0 => PieceLook::Holds,
                Fate::Waiting | Fate::Unknown => PieceLook::Unknown,
                Fate::Ok | Fate::Failed => PieceLook::Fault,
            };
            Piece { place: "Clients".into(), detail: group.long, look, ..Piece::default() }
        };
        let has_workload = self.state.workload.as_ref().is_some_and(|spec| !spec.is_idle());
        match singles.is_empty() && (has_workload || self.is_meant(MemberNo::CLIENTS)) {
            true => clients::requests(self.state, self.now_micros, self.is_still)
                .into_iter()
                .map(of_workload)
                .collect(),
            false => singles,
        }
    }
}
