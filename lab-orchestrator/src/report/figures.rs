//! The data of the charts, computed from the events: spans, buckets, steps and commands.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::{Role, Term, TraceEvent};
use lab_protocol::{
    Command, CommandId, CommandSource, Event, Fault, Link, LinkCondition, MemberNo, Numbered, OpId,
    Outcome, Process,
};
use serde_json::Value;

/// Changes of links within this time count as one fault, such as a partition.
const ONE_FAULT_MICROS: u64 = 400_000;

/// Maximum number of spans of each kind. With more, the page is unreadable.
const MAX_SPANS: usize = 2_000;

/// Maximum number of commands in the list.
const MAX_COMMANDS: usize = 400;

/// Maximum number of buckets. With more, neighbours are merged.
const MAX_BUCKETS: usize = 256;

/// A time span with a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// Start, microseconds of the run.
    pub from: u64,
    /// End, microseconds of the run; `None` if it lasts until the end of the run.
    pub until: Option<u64>,
    /// Description.
    pub what: String,
}

/// Counters of one interval.
#[derive(Clone, Debug, Default)]
pub struct Bucket {
    /// Successful operations that ended in it.
    pub ok: u64,
    /// Failed operations.
    pub fail: u64,
    /// Operations with an unknown outcome.
    pub info: u64,
    /// Latencies of successful operations, in any order. If there are many, only a part of them.
    pub latencies_micros: Vec<u64>,
    /// Highest term that a member reported.
    pub term: u64,
    /// Highest commit index that a member reported.
    pub commit: u64,
}

/// Maximum number of latencies in one bucket.
const MAX_LATENCIES: usize = 4_096;

/// The data of the charts.
#[derive(Clone, Debug)]
pub struct Figures {
    /// All members that the lab had during the run.
    pub members: Vec<MemberNo>,
    /// Times in which each member reported that it leads.
    pub leaders: BTreeMap<MemberNo, Vec<Span>>,
    /// Faults of each member's process, disk or clocks.
    pub member_faults: BTreeMap<MemberNo, Vec<Span>>,
    /// Faults of links.
    pub links: Vec<Span>,
    /// Steps of the scenario: start time, number and description.
    pub steps: Vec<(u64, u32, String)>,
    /// Commands: time, origin, description, and the reason if it was refused.
    pub commands: Vec<(u64, CommandSource, String, Option<String>)>,
    /// Number of commands that are not in the list, because it is full.
    pub more_commands: usize,
    /// Operations, terms and commit indexes over time.
    pub buckets: Vec<Bucket>,
    /// Length of a bucket, microseconds.
    pub bucket_micros: u64,
    /// Time of the last event, microseconds.
    pub end: u64,
    /// Start times of the open operations.
    open: BTreeMap<OpId, u64>,
    /// Positions of the open commands in `commands`.
    open_commands: BTreeMap<CommandId, usize>,
    /// Links that are not open: the index of the span, and the condition.
    disturbed: BTreeMap<Link, (usize, LinkCondition)>,
    /// Active faults with the indexes of their spans.
    active: Vec<(Fault, usize)>,
    /// For each span in `links`: the number of its links that still have the condition, and the
    /// number that ever had it.
    link_counts: Vec<(usize, usize)>,
}

impl Default for Figures {
    fn default() -> Self {
        Self {
            members: Vec::new(),
            leaders: BTreeMap::new(),
            member_faults: BTreeMap::new(),
            links: Vec::new(),
            steps: Vec::new(),
            commands: Vec::new(),
            more_commands: 0,
            buckets: Vec::new(),
            bucket_micros: 50_000,
            end: 0,
            open: BTreeMap::new(),
            open_commands: BTreeMap::new(),
            disturbed: BTreeMap::new(),
            active: Vec::new(),
            link_counts: Vec::new(),
        }
    }
}

impl Figures {
    /// Reads the events of a whole run.
    pub fn of<'a>(events: impl IntoIterator<Item = &'a Numbered>) -> Self {
        let mut figures = Self::default();
        events.into_iter().for_each(|event| figures.observe(event));
        figures
    }

    /// Reads the next event.
    pub fn observe(&mut self, numbered: &Numbered) {
        let at = numbered.at_micros;
        self.end = self.end.max(at);
        match &numbered.event {
            Event::RunStarted { members, .. } => {
                members.iter().for_each(|plan| self.add_member(plan.member));
            }
            Event::MemberAdded { plan, .. } | Event::MemberDiscovered { plan } => {
                self.add_member(plan.member)
            }
            Event::Program { copy, event: lab_protocol::ProgramEvent::Process(process) } => {
                self.add_member(*copy);
                self.add_process_change(*copy, process, at);
            }
            Event::Process { member, process } => self.add_process_change(*member, process, at),
            Event::Status { member, status } => {
                self.update_leader(*member, status.role, status.term, at);
                let bucket = self.bucket_at(at);
                bucket.term = bucket.term.max(status.term.0);
                bucket.commit = bucket.commit.max(status.commit.0);
            }
            Event::Trace { member, traced } => {
                if let TraceEvent::Became { role, term, .. } = traced.event {
                    self.update_leader(*member, role, term, at);
                }
            }
            Event::FaultBegan { fault, .. } => {
                self.end_fault(*fault, at);
                let span = Span { from: at, until: None, what: fault.to_string() };
                let index = match fault.member() {
                    Some(member) => self.add_member_fault(member, span),
                    None => self.add_link_span(span),
                };
                self.active.extend(index.map(|index| (*fault, index)));
            }
            Event::FaultEnded { fault } => self.end_fault(*fault, at),
            Event::LinkChanged { link, condition } => self.add_link_change(*link, *condition, at),
            Event::Invoked { op, .. } => _ = self.open.insert(*op, at),
            Event::Returned { op, outcome } => {
                let latency = self.open.remove(op).map(|began| at.saturating_sub(began));
                let bucket = self.bucket_at(at);
                match outcome {
                    Outcome::Ok(_) | Outcome::Txn(_) => {
                        bucket.ok += 1;
                        bucket.latencies_micros.extend(
                            latency.filter(|_| bucket.latencies_micros.len() < MAX_LATENCIES),
                        );
                    }
                    Outcome::Fail { .. } => bucket.fail += 1,
                    Outcome::Info { .. } => bucket.info += 1,
                }
            }
            Event::Step { number, text } => self.steps.push((at, *number, text.clone())),
            Event::Asked { id, by, command } => self.add_command(*id, *by, command, at),
            Event::Refused { id, why } => {
                if let Some(index) = self.open_commands.remove(id) {
                    self.commands[index].3 = Some(why.clone());
                }
            }
            Event::Done { id } => _ = self.open_commands.remove(id),
            _ => {}
        }
    }

    fn add_member(&mut self, member: MemberNo) {
        if !self.members.contains(&member) {
            self.members.push(member);
            self.members.sort();
        }
    }

    /// Returns the bucket of a time; merges buckets in pairs if there are too many.
    fn bucket_at(&mut self, at: u64) -> &mut Bucket {
        let index = |width: u64| usize::try_from(at / width).unwrap_or(usize::MAX);
        while index(self.bucket_micros) >= MAX_BUCKETS {
            self.bucket_micros *= 2;
            let joined = self.buckets.chunks(2).map(|pair| {
                let mut merged = pair[0].clone();
                if let Some(second) = pair.get(1) {
                    merged.ok += second.ok;
                    merged.fail += second.fail;
                    merged.info += second.info;
                    merged.latencies_micros.extend(&second.latencies_micros);
                    limit_latencies(&mut merged.latencies_micros);
                    merged.term = merged.term.max(second.term);
                    merged.commit = merged.commit.max(second.commit);
                }
                merged
            });
            self.buckets = joined.collect();
        }
        let index = index(self.bucket_micros);
        if self.buckets.len() <= index {
            self.buckets.resize_with(index + 1, Bucket::default);
        }
        &mut self.buckets[index]
    }

    /// Begins or ends the span in which a member leads.
    fn update_leader(&mut self, member: MemberNo, role: Role, term: Term, at: u64) {
        let spans = self.leaders.entry(member).or_default();
        let what = format!("term {}", term.0);
        let open = spans.last_mut().filter(|span| span.until.is_none());
        match (role == Role::Leader, open) {
            (true, Some(span)) if span.what == what => {}
            (leads, open) => {
                if let Some(span) = open {
                    span.until = Some(at);
                }
                if leads && spans.len() < MAX_SPANS {
                    spans.push(Span { from: at, until: None, what });
                }
            }
        }
    }

    /// Begins or ends the span in which a process is down or paused.
    fn add_process_change(&mut self, member: MemberNo, process: &Process, at: u64) {
        const WORDS: [&str; 2] = ["is down", "is paused"];
        let faults = self.member_faults.entry(member).or_default();
        for span in faults.iter_mut().filter(|span| span.until.is_none()) {
            if WORDS.iter().any(|word| span.what.ends_with(word)) {
                span.until = Some(at);
            }
        }
        let word = match process {
            Process::Planned | Process::Up { .. } => None,
            Process::Down { .. } => Some(WORDS[0]),
            Process::Paused { .. } => Some(WORDS[1]),
        };
        if let Process::Down { .. } = process
            && let Some(span) = self.leaders.entry(member).or_default().last_mut()
        {
            span.until.get_or_insert(at);
        }
        if let Some(word) = word {
            self.add_member_fault(
                member,
                Span { from: at, until: None, what: format!("{member} {word}") },
            );
        }
    }

    fn add_member_fault(&mut self, member: MemberNo, span: Span) -> Option<usize> {
        let faults = self.member_faults.entry(member).or_default();
        if faults.len() >= MAX_SPANS {
            return None;
        }
        faults.push(span);
        Some(faults.len() - 1)
    }

    /// Ends the span of a fault, also if another fault of its kind replaces it.
    fn end_fault(&mut self, fault: Fault, at: u64) {
        let ended: Vec<_> = self.active.extract_if(.., |(one, _)| one.replaces(fault)).collect();
        for (fault, index) in ended {
            let spans = match fault.member() {
                Some(member) => self.member_faults.entry(member).or_default(),
                None => &mut self.links,
            };
            spans[index].until.get_or_insert(at);
        }
    }

    fn add_link_span(&mut self, span: Span) -> Option<usize> {
        if self.links.len() >= MAX_SPANS {
            return None;
        }
        self.links.push(span);
        self.link_counts.push((0, 0));
        Some(self.links.len() - 1)
    }

    /// Adds a change of a link. Links that change to the same condition at about the same time
    /// share one span.
    fn add_link_change(&mut self, link: Link, condition: LinkCondition, at: u64) {
        if let Some((index, _)) = self.disturbed.remove(&link) {
            self.link_counts[index].0 -= 1;
            if self.link_counts[index].0 == 0 {
                self.links[index].until = Some(at);
            }
        }
        if condition == LinkCondition::Open {
            return;
        }
        let last = self.links.len().checked_sub(1).filter(|last| {
            let near = at.saturating_sub(self.links[*last].from) < ONE_FAULT_MICROS;
            let same =
                self.disturbed.values().any(|(index, now)| index == last && *now == condition);
            near && same
        });
        let index = match last {
            Some(index) => index,
            None => {
                let span = Span { from: at, until: None, what: String::new() };
                let Some(index) = self.add_link_span(span) else { return };
                index
            }
        };
        self.disturbed.insert(link, (index, condition));
        let (now, ever) = &mut self.link_counts[index];
        (*now, *ever) = (*now + 1, *ever + 1);
        let word = condition_word(condition);
        self.links[index].what = match *ever {
            1 => format!("{link} {word}"),
            more => format!("{more} links {word}"),
        };
    }

    fn add_command(&mut self, id: CommandId, by: CommandSource, command: &Command, at: u64) {
        if self.commands.len() >= MAX_COMMANDS {
            self.more_commands += 1;
            return;
        }
        self.open_commands.insert(id, self.commands.len());
        self.commands.push((at, by, describe_command(command), None));
    }
}

/// Drops every second latency if there are too many.
fn limit_latencies(latencies: &mut Vec<u64>) {
    if latencies.len() > MAX_LATENCIES {
        let mut keep = false;
        latencies.retain(|_| {
            keep = !keep;
            keep
        });
    }
}

fn condition_word(condition: LinkCondition) -> String {
    match condition {
        LinkCondition::Open => "open".into(),
        LinkCondition::Cut => "cut".into(),
        LinkCondition::Delayed { millis, .. } => format!("slow by {millis} ms"),
        LinkCondition::Held => "held".into(),
        LinkCondition::Refused => "refused".into(),
        LinkCondition::Throttled { bytes_per_second } => {
            format!("throttled to {bytes_per_second} B/s")
        }
        LinkCondition::HalfOpen => "half open".into(),
        LinkCondition::Mangled { how, percent, only } => {
            format!("mangled: {how} {percent} % of {}", only.word())
        }
    }
}

/// Describes a command by the names of its type and fields: `Crash member m1`.
fn describe_command(command: &Command) -> String {
    let value = serde_json::to_value(command).expect("a command has an encoding");
    let mut text = String::new();
    append_value(&value, "", &mut text);
    const MAX_CHARS: usize = 240;
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn append_value(value: &Value, name: &str, text: &mut String) {
    let add_space = |text: &mut String| {
        if !text.is_empty() && !text.ends_with([' ', '>', '(']) {
            text.push(' ');
        }
    };
    match value {
        Value::Object(fields) => {
            // A link, such as `m1>m2`.
            if let (Some(from), Some(to), 2) = (fields.get("from"), fields.get("to"), fields.len())
            {
                add_space(text);
                append_value(from, "member", text);
                text.push('>');
                return append_value(to, "member", text);
            }
            for (name, value) in fields {
                add_space(text);
                text.push_str(&name.replace('_', " "));
                append_value(value, name, text);
            }
        }
        Value::Array(values) => values.iter().for_each(|value| append_value(value, name, text)),
        Value::Number(number) if matches!(name, "member" | "to" | "members") => {
            add_space(text);
            match number.as_u64() {
                Some(0) => text.push_str("clients"),
                _ => text.push_str(&format!("m{number}")),
            }
        }
        Value::Null => {}
        Value::String(word) => {
            add_space(text);
            text.push_str(word);
        }
        other @ (Value::Bool(_) | Value::Number(_)) => {
            add_space(text);
            text.push_str(&other.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::{Answer, Call, ClientNo, Ended};

    use super::*;

    const M1: MemberNo = MemberNo(1);

    fn figures(events: impl IntoIterator<Item = (u64, Event)>) -> Figures {
        let events: Vec<_> = (1..)
            .zip(events)
            .map(|(seq, (millis, event))| Numbered { seq, at_micros: millis * 1000, event })
            .collect();
        Figures::of(&events)
    }

    #[test]
    fn member_faults_begin_and_end() {
        let down = Process::Down { ended: Ended::Signal { number: 9 }, asked: true, wiped: false };
        let fault = Fault::StuckSync { member: M1 };
        let found = figures([
            (1, Event::Process { member: M1, process: down }),
            (5, Event::FaultBegan { fault, until_micros: None }),
            (9, Event::Process { member: M1, process: Process::Up { pid: 1 } }),
            (12, Event::FaultEnded { fault }),
        ]);
        let spans: Vec<_> =
            found.member_faults[&M1].iter().map(|span| (span.from / 1000, span.until)).collect();
        assert_eq!(spans, [(1, Some(9_000)), (5, Some(12_000))]);
        assert!(found.member_faults[&M1][0].what.ends_with("is down"));
    }

    #[test]
    fn a_partition_is_one_span() {
        let link = |from, to| Link { from: MemberNo(from), to: MemberNo(to) };
        let changed = |link, condition| Event::LinkChanged { link, condition };
        let found = figures([
            (1, changed(link(1, 2), LinkCondition::Cut)),
            (2, changed(link(2, 1), LinkCondition::Cut)),
            (3, changed(link(3, 1), LinkCondition::Held)),
            (9, changed(link(1, 2), LinkCondition::Open)),
            (10, changed(link(2, 1), LinkCondition::Open)),
        ]);
        let words: Vec<_> = found.links.iter().map(|span| span.what.as_str()).collect();
        assert_eq!(words, ["2 links cut", "m3>m1 held"]);
        assert_eq!((found.links[0].until, found.links[1].until), (Some(10_000), None));
    }

    #[test]
    fn the_number_of_buckets_is_limited_in_a_long_run() {
        let outcome = || Outcome::Ok(Answer { revision: 2, term: 1, value: None, number: 0 });
        let mut events = Vec::new();
        for number in 0..5_000 {
            let op = OpId(number);
            let call = Call::Get { key: "k".into(), serializable: false };
            let client = ClientNo(1);
            events.push((number * 100, Event::Invoked { op, client, member: M1, call }));
            events.push((number * 100 + 7, Event::Returned { op, outcome: outcome() }));
        }
        let found = figures(events);
        assert!(found.buckets.len() <= MAX_BUCKETS);
        assert_eq!(found.buckets.iter().map(|bucket| bucket.ok).sum::<u64>(), 5_000);
        assert!(
            found
                .buckets
                .iter()
                .flat_map(|bucket| &bucket.latencies_micros)
                .all(|took| *took == 7_000)
        );
    }

    #[test]
    fn commands_are_described_by_their_names() {
        assert_eq!(describe_command(&Command::Crash { member: M1 }), "Crash member m1");
        let link = Link { from: MemberNo::CLIENTS, to: MemberNo(2) };
        assert_eq!(
            describe_command(&Command::SetLink { link, condition: LinkCondition::Cut }),
            "SetLink condition Cut link clients>m2"
        );
        assert_eq!(describe_command(&Command::UndoFaults), "UndoFaults");
        let slow = Fault::SlowSync { member: M1, millis: 30 };
        assert_eq!(
            describe_command(&Command::For {
                millis: 5,
                command: Box::new(Command::Inject { fault: slow })
            }),
            "For command Inject fault SlowSync member m1 millis 30 millis 5"
        );
    }
}
