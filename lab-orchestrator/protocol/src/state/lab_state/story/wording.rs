//! Sentences for the story's lines, and the format of their numbers and names.

use node_protocol::{MemberId, PreVoteCause, Status, Term, VoteRefusal};

use super::Ballot;
use crate::state::{LabState, MemberState};
use crate::{
    CommandId, CommandSource, Link, LinkCondition, Mangling, MemberNo, MessageKinds, MixSpec,
    WorkloadSpec,
};

/// Formats a duration: `340 ms`, `1.02 s`, `75 s`.
pub fn format_duration(micros: u64) -> String {
    match micros {
        0..1_000_000 => format!("{} ms", micros / 1_000),
        1_000_000..60_000_000 => {
            format!("{}.{:02} s", micros / 1_000_000, micros % 1_000_000 / 10_000)
        }
        _ => format!("{} s", micros / 1_000_000),
    }
}

/// Returns the line for a member that begins a pre-vote.
pub(super) fn pre_vote_begins(member: MemberNo, status: Option<&Status>, why: &str) -> String {
    let timed_out = PreVoteCause::parse(why) == PreVoteCause::ElectionTimeout;
    let Some(status) = status.filter(|status| timed_out && status.election_timeout_ticks > 0)
    else {
        return format!("{member} asks the others whether it could win{}.", colon_reason(why));
    };
    let micros = u64::from(status.election_timeout_ticks) * u64::from(status.tick_micros);
    format!(
        "{member} has heard nothing for a whole election timeout ({}). It asks the others whether \
         it could win.",
        format_duration(micros)
    )
}

/// Returns the line for a member that becomes a candidate. `last_ballot` has its pre-votes.
pub(super) fn candidacy_begins(
    member: MemberNo,
    term: Term,
    last_ballot: Option<&Ballot>,
) -> String {
    let pre_votes: Vec<_> = last_ballot
        .filter(|ballot| ballot.pre)
        .map(|ballot| ballot.granted.iter().copied().filter(|&m| m != member).collect())
        .unwrap_or_default();
    match pre_votes.is_empty() {
        true => format!("{member} starts term {term} and votes for itself."),
        false => format!(
            "{} would vote for {member}. {member} starts term {term} and votes for itself.",
            join_names(pre_votes.into_iter())
        ),
    }
}

/// Returns the line for links that got a new condition.
pub(super) fn links_changed(by: CommandSource, condition: LinkCondition, links: &[Link]) -> String {
    let by = source_name(by);
    let text;
    let (verb, after) = match condition {
        LinkCondition::Open => ("healed", ""),
        LinkCondition::Cut => ("cut", ": every message on it is lost"),
        LinkCondition::Delayed { .. } => ("slowed", ": messages on it arrive late"),
        LinkCondition::Held => ("stopped", ": messages on it wait"),
        LinkCondition::Refused => ("closed", ": it refuses connections"),
        LinkCondition::Throttled { bytes_per_second } => {
            text = format!(": at most {bytes_per_second} bytes per second pass");
            ("throttled", text.as_str())
        }
        LinkCondition::HalfOpen => {
            ("half-opened", ": if one end closes, the other does not notice")
        }
        LinkCondition::Mangled { how, percent, only } => {
            let effect = match how {
                Mangling::Drop => "lost",
                Mangling::Duplicate => "delivered twice",
                Mangling::Reorder => "delivered after later ones",
            };
            let messages = match only {
                MessageKinds::Any => "messages",
                only => only.word(),
            };
            text = format!(": {percent} % of {messages} are {effect}");
            ("disturbed", text.as_str())
        }
    };
    match links {
        [link] => format!("{by} {verb} the link from {} to {}{after}.", link.from, link.to),
        [a, b] if a.from == b.to && a.to == b.from => {
            format!("{by} {verb} both links between {} and {}.", a.from, a.to)
        }
        more => format!("{by} {verb} {} links.", more.len()),
    }
}

/// Returns the lines for a new workload: one for puts and reads, and one for sequences. A part that
/// has not changed, or that did not run and does not run, has no line.
pub(super) fn workload_changed(before: &WorkloadSpec, spec: &WorkloadSpec) -> Vec<String> {
    let rates = |spec: &WorkloadSpec| {
        let without_sequences = WorkloadSpec { sequences: MixSpec::idle(), ..spec.clone() };
        spec.has_puts_or_reads().then_some(without_sequences)
    };
    let mut lines = Vec::new();
    if rates(before) != rates(spec) {
        lines.push(rates_changed(spec));
    }
    if before.sequences != spec.sequences
        && !(before.sequences.is_idle() && spec.sequences.is_idle())
    {
        lines.push(sequences_changed(&spec.sequences));
    }
    lines
}

/// Returns the line for new rates of puts and reads.
fn rates_changed(spec: &WorkloadSpec) -> String {
    let count = |number: u32, one: &str, more: &str| match number {
        1 => format!("1 {one}"),
        number => format!("{number} {more}"),
    };
    if spec.is_idle() {
        return "The clients stop.".to_owned();
    }
    if !spec.has_puts_or_reads() {
        return "The clients stop their plain writes and reads.".to_owned();
    }
    let writes = count(spec.puts_per_second, "write", "writes");
    let reads = count(spec.reads_per_second, "read", "reads");
    let mode = if spec.serializable_reads { "serializable" } else { "linearizable" };
    match (spec.puts_per_second, spec.reads_per_second) {
        (_, 0) => format!("Clients start {writes} a second."),
        (0, _) => format!("Clients start {reads} a second, {mode}."),
        _ => format!("Clients start {writes} and {reads} a second, {mode}."),
    }
}

/// Returns the line for new sequences of operations.
fn sequences_changed(spec: &MixSpec) -> String {
    if spec.is_idle() {
        return "The clients stop their mixed operations.".to_owned();
    }
    let kinds = spec.shares.named();
    let kinds = kinds.iter().filter(|(_, share)| *share > 0).map(|(kind, _)| *kind);
    let MixSpec { rate, clients, .. } = spec;
    let kinds = kinds.collect::<Vec<_>>().join(", ");
    format!("{clients} clients begin {rate} mixed operations a second: {kinds}.")
}

/// Formats the size of a configuration: `3 voters`, `4 voters and 1 learner`.
pub(super) fn format_voters(voters: usize, learners: usize) -> String {
    let count = |number: usize, what: &str| match number {
        1 => format!("1 {what}"),
        number => format!("{number} {what}s"),
    };
    match learners {
        0 => count(voters, "voter"),
        _ => format!("{} and {}", count(voters, "voter"), count(learners, "learner")),
    }
}

/// Returns the `active` sentence, such as `You crashed m3`, if the source of the change is known.
/// Otherwise returns the `passive` one, such as `m3 was crashed`.
pub(super) fn active_or_passive(
    source: Option<(CommandId, CommandSource)>,
    active: impl FnOnce(&str) -> String,
    passive: impl FnOnce() -> String,
) -> String {
    match source {
        Some((_, by)) => active(source_name(by)),
        None => passive(),
    }
}

pub(super) fn source_name(by: CommandSource) -> &'static str {
    match by {
        CommandSource::Page => "You",
        CommandSource::Drill => "The scenario",
        CommandSource::Call => "A program",
        CommandSource::Lab => "The lab",
    }
}

/// Returns `process 40` between `before` and `after`. Empty if `pid` is 0, as in a simulation.
pub(super) fn process_text(pid: u32, before: &str, after: &str) -> String {
    if pid == 0 { String::new() } else { format!("{before}process {pid}{after}") }
}

/// Returns the end of a sentence: a colon and the reason. Empty without a reason.
pub(super) fn colon_reason(why: &str) -> String {
    if why.is_empty() { String::new() } else { format!(": {why}") }
}

/// Says that a member refuses a candidate its vote or its pre-vote. `why` is the member's reason.
pub fn refusal_of_vote(
    state: &LabState,
    [member, candidate]: [MemberNo; 2],
    pre: bool,
    why: &str,
) -> String {
    let because = colon_reason(&reason_of_refusal(state, member, why));
    match pre {
        true => format!("{member} would not vote for {candidate}{because}."),
        false => format!("{member} does not vote for {candidate}{because}."),
    }
}

/// Returns the reason why a vote was refused, as the end of a sentence. `why` is the reason as the
/// member reports it. It usually lacks a subject (`has voted for 8e9e05c5 in term 8`), so this adds
/// `it`, and replaces the id by the member's name.
fn reason_of_refusal(state: &LabState, voter: MemberNo, why: &str) -> String {
    match VoteRefusal::parse(why) {
        VoteRefusal::AlreadyVoted { candidate, term } => {
            let is_candidate = |(_, member): &(_, &MemberState)| {
                member.id.is_some_and(|(id, _)| id.to_string() == candidate)
            };
            match state.members.iter().find(is_candidate) {
                Some((no, _)) if *no == voter => {
                    return format!("it has already voted for itself in term {term}");
                }
                Some((no, _)) => return format!("it has already voted for {no} in term {term}"),
                None => {}
            }
        }
        VoteRefusal::NewerLog | VoteRefusal::Unexplained => return why.to_owned(),
        VoteRefusal::Other => {}
    }
    format!("it {why}")
}

pub(super) fn member_name(state: &LabState, id: MemberId) -> String {
    state.member_of(id).map_or_else(|| format!("member {id}"), |no| no.to_string())
}

pub(super) fn format_bytes(bytes: u64) -> String {
    match bytes {
        0..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{} kB", bytes / 1_000),
        _ => format!("{}.{} MB", bytes / 1_000_000, bytes % 1_000_000 / 100_000),
    }
}

/// Formats members: `m1`, `m1 and m2`, `m1, m2 and m3`.
pub fn join_names(members: impl Iterator<Item = MemberNo>) -> String {
    let names: Vec<_> = members.map(|member| member.to_string()).collect();
    match names.as_slice() {
        [] => "no member".to_owned(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

pub(super) fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}
