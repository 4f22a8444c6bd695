//! Messages with their fields, and with the answer that the receiver has really given.

use std::collections::BTreeMap;

use lab_protocol::state::{LabState, story::refusal_of_vote};
use lab_protocol::{Delivery, Event, Link, MemberNo, Message, Numbered};
use node_protocol::{FrameKind, Index, Status, TraceEvent};

use super::Subject;
use crate::model::{Store, logs, wording};

/// Messages are searched this far back.
const SEARCHED_MICROS: u64 = 120_000_000;

/// Under a workload, the search covers the time of this many operations. Each step of slow motion
/// decodes their events.
const SEARCHED_OPERATIONS: u64 = 1_000;

/// A smaller workload counts as this many operations a second, because sequences add to it.
const MIN_RATE: u32 = 100;

/// An answer is searched this far after the shown moment.
const ANSWER_MICROS: u64 = 5_000_000;

/// A member reports its decision at most this much before the lab sees the request arrive.
const DECISION_MICROS: u64 = 500_000;

/// Maximum number of a member's refusals.
const MAX_REFUSALS: usize = 5;

/// One message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageCard {
    /// Its number in the run.
    pub number: u64,
    /// Its sender and its receiver.
    pub link: Link,
    /// Its kind in words.
    pub kind: &'static str,
    /// The time at which it was sent, microseconds of the run.
    pub at_micros: u64,
    /// Its fields, under their names in figure 2 of the Raft paper.
    pub fields: Vec<(&'static str, String)>,
    /// The decision on it, or on the request that it answers.
    pub decision: String,
    /// After a refused vote, the ends of both logs; otherwise empty.
    pub compared: String,
    /// Whether that is a refusal.
    pub is_refusal: bool,
    /// The rule for such decisions; empty for other kinds of messages.
    pub rule: &'static str,
}

/// The events around the shown moment.
struct Traffic<'a> {
    state: &'a LabState,
    events: Vec<Numbered>,
}

/// A message with the time at which it was sent.
type Sent = (u64, Message);

/// Returns the message that the picture shows, and then the newest one of each other kind.
pub(super) fn cards(
    store: &Store,
    state: &LabState,
    subject: Subject,
    at_micros: u64,
) -> Vec<MessageCard> {
    let load = state.workload.as_ref().filter(|spec| !spec.is_idle());
    let rate = load.map(|spec| (spec.puts_per_second + spec.reads_per_second).max(MIN_RATE));
    let searched_micros =
        rate.map_or(SEARCHED_MICROS, |rate| SEARCHED_OPERATIONS * 1_000_000 / u64::from(rate));
    // The members of a recovered cluster have only the names of the earlier ones.
    let began_micros = state.recovery.recoveries().next_back().map_or(0, |(_, it)| it.at_micros);
    let from_micros = at_micros.saturating_sub(searched_micros).max(began_micros);
    let until_micros = at_micros + ANSWER_MICROS.min(searched_micros);
    let events = store.past.events_between(from_micros, until_micros);
    let traffic = Traffic::of(state, events);
    let is_of_subject = |message: &Message| match subject {
        Subject::Member(no) if message.link.from == no => is_refusal(message),
        Subject::Member(no) => message.link.to == no && traffic.is_refused_silently(message),
        Subject::Direction(link) => message.link == link,
        Subject::Pair(link) => [link, back(link)].contains(&message.link),
    };
    let of_step = store.replay_step().into_iter().flat_map(|step| &step.messages);
    let drawn = of_step.chain(state.held.values()).copied().find(is_of_subject);
    let time_of =
        |message: &Message| traffic.messages().find(|(_, it)| it.number == message.number);
    let mut chosen = Vec::from_iter(drawn.map(|it| time_of(&it).unwrap_or((at_micros, it))));
    for (sent_micros, message) in traffic.messages().rev() {
        let kind = |it: &Message| (it.link, it.kind, is_refusal(it));
        let is_new = || chosen.iter().all(|(_, known)| kind(known) != kind(&message));
        if sent_micros <= at_micros && is_new() && is_of_subject(&message) {
            chosen.push((sent_micros, message));
        }
    }
    // Refusals and elections are rare, so they are the likely reason for a click.
    let rest = usize::from(drawn.is_some());
    chosen[rest..].sort_by_key(|(_, it)| (!is_refusal(it), !it.is_of_election()));
    if matches!(subject, Subject::Member(_)) {
        chosen.truncate(MAX_REFUSALS);
    }
    chosen.into_iter().map(|sent| traffic.card(sent)).collect()
}

/// Whether a message refuses a request. The answer to a leader of an older term has no index.
fn is_refusal(message: &Message) -> bool {
    message.reject || message.kind == FrameKind::AppendResponse && message.index.0 == 0
}

fn back(link: Link) -> Link {
    Link { from: link.to, to: link.from }
}

/// Whether a message can be the answer to a request.
fn answers(answer: &Message, request: &Message) -> bool {
    let is_of_later_term = answer.term > request.term;
    let fits = match (request.kind, answer.kind) {
        (FrameKind::Append | FrameKind::Heartbeat, FrameKind::AppendResponse)
            if is_of_later_term =>
        {
            true
        }
        (FrameKind::Append, FrameKind::AppendResponse) if answer.reject => {
            answer.index == request.index
        }
        (FrameKind::Append, FrameKind::AppendResponse) => {
            answer.index.0 >= request.index.0 + u64::from(request.entries)
        }
        (FrameKind::Heartbeat, FrameKind::HeartbeatResponse) => answer.term == request.term,
        (FrameKind::Vote, FrameKind::VoteResponse) => answer.term >= request.term,
        // A refusal has the term of the voter.
        (FrameKind::PreVote, FrameKind::PreVoteResponse) => {
            answer.reject || answer.term == request.term
        }
        _ => false,
    };
    fits && answer.link == back(request.link) && answer.number > request.number
}

impl<'a> Traffic<'a> {
    /// Gives the messages that were lost on their way this fate.
    fn of(state: &'a LabState, mut events: Vec<Numbered>) -> Self {
        let mut losses = BTreeMap::new();
        for numbered in events.iter_mut().rev() {
            match &mut numbered.event {
                Event::MessageLost { number, why } => _ = losses.insert(*number, *why),
                Event::Message(message) if let Some(why) = losses.remove(&message.number) => {
                    message.fate = Delivery::Lost(why);
                }
                _ => {}
            }
        }
        Self { state, events }
    }

    fn messages(&self) -> impl DoubleEndedIterator<Item = Sent> {
        self.events.iter().filter_map(|numbered| match numbered.event {
            Event::Message(message) => Some((numbered.at_micros, message)),
            _ => None,
        })
    }

    fn card(&self, (at_micros, message): Sent) -> MessageCard {
        let has_arrived = |it: &Message| !matches!(it.fate, Delivery::Lost(_));
        let asked = self.messages().rfind(|(_, it)| has_arrived(it) && answers(&message, it));
        let (request, answer) = match asked {
            Some(request) => (request, Some(message)),
            None => ((at_micros, message), self.answer_to(&message)),
        };
        let (is_refusal, decision) = self.decision(request, answer);
        let compared = self.compared_logs(request).filter(|_| is_refusal).unwrap_or_default();
        MessageCard {
            number: message.number,
            link: message.link,
            kind: wording::message(message.kind, self::is_refusal(&message)),
            at_micros,
            fields: self.fields((at_micros, message)),
            decision,
            compared,
            is_refusal,
            rule: rule(request.1.kind),
        }
    }

    /// Whether a message asks for a vote that its receiver has refused without an answer.
    fn is_refused_silently(&self, message: &Message) -> bool {
        let Delivery::Lands { at_micros } = message.fate else { return false };
        matches!(message.kind, FrameKind::Vote | FrameKind::PreVote)
            && self.reason_of_voter(at_micros, message).is_some()
            && self.answer_to(message).is_none()
    }

    /// Returns the answer to a request. After the next request for a vote, none can come any more.
    fn answer_to(&self, request: &Message) -> Option<Message> {
        let later = self.messages().map(|(_, it)| it).filter(|it| it.number > request.number);
        let is_next_round = |it: &Message| {
            request.is_of_election() && (it.link, it.kind) == (request.link, request.kind)
        };
        later.take_while(|it| !is_next_round(it)).find(|it| answers(it, request))
    }

    /// Returns whether the receiver has refused a request, and a sentence about its decision.
    fn decision(&self, (sent_micros, request): Sent, answer: Option<Message>) -> (bool, String) {
        let Link { from, to } = request.link;
        let (index, term) = (request.index, request.term);
        let pre = request.kind == FrameKind::PreVote;
        let refused_vote = |why| (true, refusal_of_vote(self.state, [to, from], pre, why));
        let is_held = self.state.held.contains_key(&request.number);
        let accepted = match (request.kind, answer, request.fate) {
            (_, _, Delivery::Lost(why)) => format!("It never arrives: {why}."),
            _ if is_held => format!("The link holds it, so {to} has not seen it."),
            (
                FrameKind::Vote | FrameKind::PreVote,
                None | Some(Message { reject: true, .. }),
                _,
            ) => match (self.reason_of_voter(sent_micros, &request), answer) {
                (Some(why), _) => return refused_vote(why),
                (None, Some(_)) => return refused_vote(""),
                (None, None) => format!("The lab has seen no answer of {to}."),
            },
            (FrameKind::Vote, Some(_), _) => format!(
                "{to} votes for {from}: it has voted for no other member in term {term}, and its own \
                 log is not newer."
            ),
            (FrameKind::PreVote, Some(_), _) => {
                format!(
                    "{to} would vote for {from}: it hears no leader, and its own log is not newer."
                )
            }
            (_, Some(Message { term: later, .. }), _) if later > term => {
                return (
                    true,
                    format!("{to} refuses: it is in term {later}, so {from} no longer leads."),
                );
            }
            (FrameKind::Append, Some(Message { reject: true, .. }), _) => {
                return (true, self.refusal_of_append((sent_micros, request)));
            }
            (FrameKind::Append, Some(_), _) => {
                format!("{to} accepts: its log matches that of {from} at entry {index}.")
            }
            (FrameKind::Heartbeat, Some(_), _) => {
                format!(
                    "{to} accepts {from} as the leader of term {term}, and starts its timer again."
                )
            }
            (FrameKind::Append | FrameKind::Heartbeat, None, _) => {
                format!("The lab has seen no answer of {to}.")
            }
            _ => String::new(),
        };
        (false, accepted)
    }

    /// Says why a follower has refused entries, by its last report before them.
    fn refusal_of_append(&self, sent @ (sent_micros, request): Sent) -> String {
        let (Link { from, to }, index) = (request.link, request.index);
        let status = self.status_before(to, sent_micros);
        let own_term = status.and_then(|status| term_of(status, index));
        match (status.map(|status| status.last), own_term, self.log_term(sent)) {
            (Some(last), ..) if last < index => format!(
                "{to} refuses: it lacks entry {index}, because its log ends with entry {last}. {from} \
                 goes back to an earlier entry."
            ),
            (_, Some(own), Some(term)) if own != term => format!(
                "{to} refuses: it has entry {index} from term {own}, but {from} has it from term \
                 {term}. {from} goes back to an earlier entry."
            ),
            _ => format!(
                "{to} refuses: it lacks entry {index}, or has it from another term. {from} goes back \
                 to an earlier entry."
            ),
        }
    }

    /// Names the last entries of a candidate and of a voter, by its last report before the request.
    fn compared_logs(&self, sent @ (sent_micros, request): Sent) -> Option<String> {
        let (Link { from, to }, index) = (request.link, request.index);
        let term = self.log_term(sent).filter(|_| request.is_of_election())?;
        let status = self.status_before(to, sent_micros)?;
        let (last, last_term) = (status.last, term_of(status, status.last)?);
        Some(format!(
            "At that time the log of {from} ended with entry {index} of term {term}, and that of {to} \
             with entry {last} of term {last_term}."
        ))
    }

    /// Returns the last status of a member before a time.
    fn status_before(&self, no: MemberNo, at_micros: u64) -> Option<&Status> {
        let earlier = self.events.iter().take_while(|numbered| numbered.at_micros <= at_micros);
        let statuses = earlier.filter_map(|numbered| match &numbered.event {
            Event::Status { member, status } if *member == no => Some(&**status),
            _ => None,
        });
        let unchanged = self.state.members.get(&no).filter(|it| it.status_at_micros <= at_micros);
        statuses.last().or_else(|| logs::status(unchanged?))
    }

    /// Returns the term of the entry that a request names. The lab does not record it, but a sender
    /// keeps its log as long as it keeps its term.
    fn log_term(&self, (sent_micros, Message { link, term, index, .. }): Sent) -> Option<u64> {
        let now = self.state.members.get(&link.from).and_then(logs::status);
        let of_its_term =
            now.filter(|status| status.term <= term).and_then(|it| term_of(it, index));
        of_its_term.or_else(|| term_of(self.status_before(link.from, sent_micros)?, index))
    }

    /// Returns the reason that a voter has reported for its refusal of a request.
    fn reason_of_voter(&self, sent_micros: u64, request: &Message) -> Option<&str> {
        // A paused member decides long after the arrival.
        let earliest_micros = match request.fate {
            Delivery::Lands { at_micros } => at_micros.saturating_sub(DECISION_MICROS),
            Delivery::Held | Delivery::Lost(_) => sent_micros,
        };
        self.events.iter().find_map(|numbered| {
            let Event::Trace { member, traced } = &numbered.event else { return None };
            let TraceEvent::VoteCast { candidate, term, pre, granted: false, why } = &traced.event
            else {
                return None;
            };
            let is_in_time = traced.at_micros >= earliest_micros;
            let is_about_it = (*member, self.state.member_of(*candidate), *term, *pre)
                == (
                    request.link.to,
                    Some(request.link.from),
                    request.term,
                    request.kind == FrameKind::PreVote,
                );
            (is_in_time && is_about_it).then_some(why.as_str())
        })
    }

    fn fields(&self, sent @ (_, message): Sent) -> Vec<(&'static str, String)> {
        let Message { kind, reject, term, index, entries, bytes, .. } = message;
        let log_term = self.log_term(sent).map(|term| term.to_string());
        let of_kind = match kind {
            FrameKind::Append => vec![
                ("prevLogIndex", Some(index.to_string())),
                ("prevLogTerm", log_term),
                ("entries", Some(entries.to_string())),
            ],
            FrameKind::AppendResponse => {
                vec![
                    ("success", Some((!is_refusal(&message)).to_string())),
                    ("index", Some(index.to_string())),
                ]
            }
            FrameKind::Vote | FrameKind::PreVote => {
                vec![("lastLogIndex", Some(index.to_string())), ("lastLogTerm", log_term)]
            }
            FrameKind::VoteResponse | FrameKind::PreVoteResponse => {
                vec![("voteGranted", Some((!reject).to_string()))]
            }
            _ => Vec::new(),
        };
        let all = [("term", (term.0 > 0).then(|| term.to_string()))].into_iter().chain(of_kind);
        let all = all.chain([("bytes", Some(bytes.to_string()))]);
        all.filter_map(|(name, value)| Some((name, value?))).collect()
    }
}

/// Returns the term of an entry, if a member has reported it.
fn term_of(status: &Status, index: Index) -> Option<u64> {
    (status.terms.first()?.first..=status.last)
        .contains(&index)
        .then(|| logs::term_at(status, index.0))
}

/// Returns the rule for a kind of request (Raft paper figure 2, Raft thesis §9.6).
fn rule(kind: FrameKind) -> &'static str {
    match kind {
        FrameKind::Vote => {
            "A member has one vote in a term, and refuses a candidate if its own log is newer: if its \
             last entry has a later term, or the same term and a higher index. So a leader has \
             every committed entry."
        }
        FrameKind::PreVote => {
            "A pre-vote asks about the next term, but changes none. A member refuses it while it hears \
             a leader, if it is in that term already, or if its own log is newer: if its last entry \
             has a later term, or the same term and a higher index. So a leader has every committed \
             entry."
        }
        FrameKind::Append => {
            "A follower stores entries only if it has the entry before them, from the same term."
        }
        FrameKind::Heartbeat => "A member follows a leader unless it knows a later term.",
        _ => "",
    }
}
