//! Finds out what has become of single puts that got no answer.
//!
//! Such a put is *committed* as soon as the lab's watch over all keys delivers it. It is *dropped* if
//! the cluster has settled without it:
//!
//! 1. A leader has committed an entry of its own term, so no entry of an older leader that it lacks
//!    can ever be committed (Raft paper §5.4). The put's member follows it or is down, and no link
//!    holds a message back.
//! 2. That leader has applied all entries that it had then.
//! 3. The watch has delivered all revisions of these entries.

use crate::{Call, Command, CommandId, Event, MemberNo, OpId, Outcome, Process, TimeoutKind};
use node_protocol::{ClusterId, Index, Status, Term};
use serde::{Deserialize, Serialize};

use super::LabState;
use super::story::Tone;

/// Maximum number of puts. The oldest are dropped.
const MAX_PUTS: usize = 24;

/// A single put that was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenFate {
    /// Its sender.
    pub source: PutSource,
    key: String,
    value: String,
    /// The member that it was sent to; `None` if it can be any.
    member: Option<MemberNo>,
    cluster: ClusterId,
    /// The revision of the cluster when it was sent.
    after_revision: i64,
    /// The time at which its client stopped waiting; `None` while it waits.
    ended_micros: Option<u64>,
    progress: FateProgress,
}

/// The sender of a put.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PutSource {
    /// A client of the lab.
    Operation(OpId),
    /// A line of the terminal.
    Line(CommandId),
}

/// The end of a put without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PutFate {
    /// The cluster has committed it, with this revision.
    Committed(i64),
    /// The cluster will never commit it.
    Dropped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum FateProgress {
    /// The cluster has not settled.
    Open,
    /// The leader of this term must apply its log up to this index.
    Applying(Term, Index),
    /// The watch must deliver this revision.
    Watching(i64),
    Known(PutFate),
}

impl LabState {
    /// Whether a client has stopped waiting for a put whose fate is not known yet.
    pub fn has_open_fate(&self) -> bool {
        self.fates.iter().any(|put| put.ended_micros.is_some() && self.fate(put.source).is_none())
    }

    /// Returns the fate of a put whose client has stopped waiting, once the cluster has decided it.
    pub fn fate(&self, source: PutSource) -> Option<PutFate> {
        let put = self.fates.iter().find(|put| put.source == source)?;
        match put.progress {
            FateProgress::Known(fate) => put.ended_micros.map(|_| fate),
            FateProgress::Open | FateProgress::Applying(..) | FateProgress::Watching(_) => None,
        }
    }
}

/// Applies an event. The rest of the state has it already.
pub(super) fn observe(state: &mut LabState, event: &Event) {
    match event {
        Event::Invoked { op, member, call: Call::Put { key, value }, .. }
            if state.tape.single_operations.back().is_some_and(|single| single.op == *op) =>
        {
            begin(state, PutSource::Operation(*op), Some(*member), [key, value]);
        }
        Event::Asked { id, command: Command::Type { line }, .. } => {
            if let Some((member, pair)) = typed_put(line) {
                begin(state, PutSource::Line(*id), member, pair);
            }
        }
        Event::Returned { op, outcome } => {
            end(state, PutSource::Operation(*op), matches!(outcome, Outcome::Info { .. }));
        }
        Event::Said(output) => {
            let is_unknown = output.code != 0 && TimeoutKind::parse(&output.errors).is_some();
            end(state, PutSource::Line(output.id), is_unknown);
        }
        Event::Refused { id, .. } => end(state, PutSource::Line(*id), false),
        Event::Status { .. } | Event::ChangesSeen(_) => {
            for position in 0..state.fates.len() {
                let progress = state.fates[position].next_progress(state, event);
                if std::mem::replace(&mut state.fates[position].progress, progress) != progress {
                    tell(state, position);
                }
            }
        }
        _ => {}
    }
}

fn begin(
    state: &mut LabState,
    source: PutSource,
    member: Option<MemberNo>,
    [key, value]: [&str; 2],
) {
    let cluster = state.configuration.cluster;
    let members = state.members.values().filter(|it| it.id.is_some_and(|(_, own)| own == cluster));
    let revisions = members.filter_map(|member| Some(member.status.as_ref()?.revision.0));
    let put = OpenFate {
        source,
        key: key.to_owned(),
        value: value.to_owned(),
        member,
        cluster,
        after_revision: revisions.max().unwrap_or(0),
        ended_micros: None,
        progress: FateProgress::Open,
    };
    if state.fates.len() == MAX_PUTS {
        state.fates.remove(0);
    }
    state.fates.push(put);
}

/// Handles the end of a request. A put with a known outcome is forgotten.
fn end(state: &mut LabState, source: PutSource, is_unknown: bool) {
    let Some(position) = state.fates.iter().position(|put| put.source == source) else { return };
    if is_unknown {
        state.fates[position].ended_micros = Some(state.at_micros);
        tell(state, position);
    } else {
        state.fates.remove(position);
    }
}

/// Adds the line of the story about a put, if its fate is known.
fn tell(state: &mut LabState, position: usize) {
    let OpenFate { source, key, .. } = &state.fates[position];
    let (tone, text) = match state.fate(*source) {
        None => return,
        Some(PutFate::Committed(_)) => (
            Tone::Good,
            format!(
                "The write of {key} got no answer, but it is committed: it has reached a majority."
            ),
        ),
        Some(PutFate::Dropped) => (
            Tone::Fault,
            format!(
                "The write of {key} got no answer, and it is dropped: it has never reached a \
                 majority, and the leader's log goes on without it."
            ),
        ),
    };
    state.story.add_line(state.at_micros, tone, text);
}

impl OpenFate {
    fn next_progress(&self, state: &LabState, event: &Event) -> FateProgress {
        if let FateProgress::Known(PutFate::Committed(_)) = self.progress {
            return self.progress;
        }
        if let Some(revision) = self.revision_in(event) {
            return FateProgress::Known(PutFate::Committed(revision));
        }
        let leader = || self.settled_leader(state);
        match self.progress {
            FateProgress::Open => {
                leader().map_or(self.progress, |it| FateProgress::Applying(it.term, it.last))
            }
            FateProgress::Applying(term, index) => match leader().filter(|it| it.term == term) {
                Some(leader) if leader.applied >= index => {
                    FateProgress::Watching(leader.revision.0)
                }
                Some(_) => self.progress,
                None => FateProgress::Open,
            },
            FateProgress::Watching(revision) => {
                let record = state.recovery.with_id(self.cluster);
                match record.is_some_and(|it| it.has_seen_all(self.after_revision, revision)) {
                    true => FateProgress::Known(PutFate::Dropped),
                    false => self.progress,
                }
            }
            FateProgress::Known(_) => self.progress,
        }
    }

    /// Returns the revision of the put, if an event reports it. A dropped put is not the one that a
    /// person has repeated.
    fn revision_in(&self, event: &Event) -> Option<i64> {
        let Event::ChangesSeen(seen) = event else { return None };
        if seen.cluster != self.cluster || matches!(self.progress, FateProgress::Known(_)) {
            return None;
        }
        let rows = seen.unexplained.iter().map(|change| &change.row);
        let mut equal = rows.filter(|row| row.key == self.key && row.value == self.value);
        equal.find(|row| row.mod_revision > self.after_revision).map(|row| row.mod_revision)
    }

    /// Returns the status of the leader, if the put can no longer be on its way to it.
    fn settled_leader<'a>(&self, state: &'a LabState) -> Option<&'a Status> {
        let ended_micros = self.ended_micros?;
        let leader_no = state.leader().filter(|_| state.configuration.cluster == self.cluster)?;
        let leader = state.members.get(&leader_no)?;
        let status = leader.status.as_ref().filter(|_| leader.status_at_micros >= ended_micros)?;
        // etcd does not report the terms of its log.
        let has_committed = status.terms.last().map_or(status.commit == status.last, |run| {
            run.term == status.term && run.first <= status.commit
        });
        let is_usual = |from, to| {
            let link = state.links.get(&crate::Link { from, to });
            link.is_none_or(|link| state.is_link_usual(link.condition))
        };
        let mut senders =
            state.current_members().filter(|(no, _)| self.member.is_none_or(|it| it == *no));
        let has_arrived = senders.all(|(no, sender)| match sender.process {
            Process::Planned | Process::Down { .. } => true,
            Process::Paused { .. } => false,
            Process::Up { .. } => {
                let follows = |own: &Status| (own.term, own.leader) == (status.term, status.leader);
                sender.status.as_ref().is_some_and(follows) && is_usual(no, leader_no)
            }
        });
        (has_committed && has_arrived && state.client_links.is_empty()).then_some(status)
    }
}

/// Returns the member, the key and the value of a line such as `etcdctl --endpoints $M1 put x 1`.
/// `None` for other lines, and if the terminal would change a word.
fn typed_put(line: &str) -> Option<(Option<MemberNo>, [&str; 2])> {
    let words = Vec::from_iter(line.trim_end_matches("&&").split_whitespace());
    let [flags @ .., "put", key, value] = &words[..] else { return None };
    let is_plain = |word: &&str| !word.contains(['$', '"', '\'', '\\']) && !word.starts_with('-');
    let endpoint =
        flags.iter().find_map(|word| word.trim_start_matches("--endpoints=").strip_prefix("$M"));
    let member = endpoint.and_then(|number| number.parse().ok()).map(MemberNo);
    [*key, *value].iter().all(is_plain).then_some((member, [*key, *value]))
}
