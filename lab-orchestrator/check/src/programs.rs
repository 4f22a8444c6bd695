//! Judges a program of a scenario by its exit codes and its lines.

use std::collections::BTreeMap;

use lab_protocol::{CheckResult, Command, Ended, Event, MemberNo, Numbered, Process, ProgramEvent};
use lab_scenario::{Program, has_words};

use crate::{Finding, Violation, seconds};

/// Exit codes after SIGTERM and SIGKILL.
const TERMINATED: i32 = 143;
const KILLED: i32 = 137;

/// Time in which a resumed leader can say that it no longer leads.
const WAKING_MICROS: u64 = 2_000_000;

/// The rules of one program.
pub(crate) struct ProgramRules {
    program: Program,
    copies: Vec<CopyRecord>,
    bad_exit: Option<Violation>,
    two_leaders: Option<Violation>,
    /// Number of times that a copy began to lead.
    leaderships: usize,
    /// The reason why the exit codes prove nothing.
    doubt: Option<String>,
    is_output_cut: bool,
    /// The keys of `sees` with their values, at the last read-back.
    stored: Vec<(String, String)>,
}

struct CopyRecord {
    no: MemberNo,
    has_ended: bool,
    /// The exit code that the lab's signal causes.
    ordered_code: Option<i32>,
    last: Option<Line>,
    /// The line by which it leads, and the time from which this counts.
    claim: Option<(Line, u64)>,
    /// The lines with the prefix of `sees`, each from the prefix on.
    mentions: BTreeMap<String, Line>,
}

#[derive(Clone)]
struct Line {
    seq: u64,
    /// Copy, text and time, for a verdict.
    quoted: String,
}

impl ProgramRules {
    pub(crate) fn of(program: &Program) -> Self {
        Self {
            program: program.clone(),
            copies: Vec::new(),
            bad_exit: None,
            two_leaders: None,
            leaderships: 0,
            doubt: None,
            is_output_cut: false,
            stored: Vec::new(),
        }
    }

    pub(crate) fn observe(&mut self, numbered: &Numbered) {
        self.find_two_leaders(numbered.at_micros);
        match &numbered.event {
            Event::Program { copy, event } => self.observe_copy(numbered, *copy, event),
            Event::Asked { command, .. } => self.observe_command(command),
            Event::ReadBack(read) if read.failed.is_empty() => {
                let Some(prefix) = &self.program.sees else { return };
                let rows = read.rows.iter().filter(|(key, ..)| key.starts_with(prefix));
                self.stored = rows.map(|(key, value, _)| (key.clone(), value.clone())).collect();
            }
            _ => return,
        }
        self.find_two_leaders(numbered.at_micros);
    }

    fn observe_command(&mut self, command: &Command) {
        let (no, code) = match command {
            Command::For { command, .. } => return self.observe_command(command),
            Command::Crash { member } => (member, KILLED),
            Command::Stop { member } => (member, TERMINATED),
            _ => return,
        };
        // A successor can begin to lead before the lab sees the end of the process.
        if let Some(copy) = self.copies.iter_mut().find(|copy| copy.no == *no) {
            (copy.ordered_code, copy.claim) = (Some(code), None);
        }
    }

    fn observe_copy(&mut self, numbered: &Numbered, no: MemberNo, event: &ProgramEvent) {
        if matches!(event, ProgramEvent::Planned(name) if *name == self.program.name) {
            self.copies.push(CopyRecord {
                no,
                has_ended: false,
                ordered_code: None,
                last: None,
                claim: None,
                mentions: BTreeMap::new(),
            });
        }
        let Some(copy) = self.copies.iter_mut().find(|copy| copy.no == no) else { return };
        let Numbered { seq, at_micros: now, .. } = *numbered;
        match event {
            ProgramEvent::Planned(_) | ProgramEvent::Process(Process::Planned) => {}
            ProgramEvent::OutputCut => (self.is_output_cut, copy.claim) = (true, None),
            ProgramEvent::Line(text) => {
                let line =
                    Line { seq, quoted: format!("{no} printed `{text:.200}` at {}", seconds(now)) };
                match self.program.one_leader.as_ref().and_then(|words| words.leads(text)) {
                    Some(true) if copy.ordered_code.is_none() => {
                        self.leaderships += usize::from(copy.claim.is_none());
                        copy.claim = Some((line.clone(), now));
                    }
                    Some(_) => copy.claim = None,
                    None => {}
                }
                for (at, _) in
                    self.program.sees.iter().flat_map(|prefix| text.match_indices(prefix))
                {
                    copy.mentions.insert(text[at..].to_owned(), line.clone());
                }
                copy.last = Some(line);
            }
            ProgramEvent::Process(Process::Paused { .. }) => {
                copy.claim.iter_mut().for_each(|(_, from)| *from = u64::MAX)
            }
            ProgramEvent::Process(Process::Up { .. }) => {
                (copy.has_ended, copy.ordered_code) = (false, None);
                copy.claim.iter_mut().for_each(|(_, from)| *from = now + WAKING_MICROS);
            }
            ProgramEvent::Process(Process::Down { ended, .. }) => {
                (copy.has_ended, copy.claim) = (true, None);
                match *ended {
                    Ended::Exit { code } if code == 0 || Some(code) == copy.ordered_code => {}
                    Ended::Exit { code: KILLED } if copy.ordered_code.is_some() => {
                        self.doubt =
                            Some(format!("{no} did not end after SIGTERM, and was killed"));
                    }
                    Ended::Exit { code } => {
                        let last = copy.last.as_ref().map_or("it printed nothing", |it| &it.quoted);
                        let why = format!("{no} ended with {code} at {}; {last}", seconds(now));
                        self.bad_exit.get_or_insert((why, vec![seq]));
                    }
                    Ended::Signal { .. } | Ended::NotStarted { .. } | Ended::Unseen => {
                        self.doubt = Some(format!("the lab did not get the exit code of {no}"));
                    }
                }
            }
        }
    }

    fn find_two_leaders(&mut self, now: u64) {
        let claims = self.copies.iter().flat_map(|copy| &copy.claim);
        let mut leaders = claims.filter(|(_, from)| *from <= now).map(|(line, _)| line);
        if let (None, Some(one), Some(other)) = (&self.two_leaders, leaders.next(), leaders.next())
        {
            let why = format!("two lead at {}: {}, and {}", seconds(now), one.quoted, other.quoted);
            self.two_leaders = Some((why, vec![one.seq, other.seq]));
        }
    }

    pub(crate) fn results(&self) -> impl Iterator<Item = CheckResult> {
        let Program { one_leader, sees, .. } = &self.program;
        let findings = [
            Some((self.exit_code(), "each copy ends with 0, or by the lab's signal")),
            one_leader
                .as_ref()
                .map(|it| (self.one_leader(&it.from), "at most one copy leads at a time")),
            sees.as_ref()
                .map(|it| (self.sees(it), "each copy has printed the last value of each key")),
        ];
        let named = findings.into_iter().flatten().zip(self.program.check_names());
        named.map(|((finding, rule), name)| finding.into_result(&name, rule))
    }

    fn exit_code(&self) -> Finding {
        match (self.bad_exit.clone(), &self.doubt) {
            (Some((why, evidence)), _) => Finding::invalid(why, evidence),
            (None, Some(why)) => Finding::unknown(why),
            _ if self.is_output_cut => Self::output_cut(),
            _ if self.copies.is_empty() || self.copies.iter().any(|it| !it.has_ended) => {
                Finding::unknown("a copy has not run to its end")
            }
            _ => Finding::valid("no copy ended with an error"),
        }
    }

    fn output_cut() -> Finding {
        Finding::unknown("a copy printed more than the lab reads; lower its log level")
    }

    fn one_leader(&self, words: &str) -> Finding {
        match (self.two_leaders.clone(), self.leaderships) {
            (Some((why, evidence)), _) => Finding::invalid(why, evidence),
            _ if self.is_output_cut => Self::output_cut(),
            (None, 0) => Finding::unknown(format!("no copy printed `{words}`")),
            (None, count) => Finding::valid(format!("leaders, one after the other: {count}")),
        }
    }

    fn sees(&self, prefix: &str) -> Finding {
        if self.is_output_cut {
            return Self::output_cut();
        }
        for (key, value) in &self.stored {
            for copy in &self.copies {
                let lines = copy.mentions.range(key.clone()..);
                let lines = lines.map_while(|(text, line)| Some((text.strip_prefix(key)?, line)));
                let is_of_key = |letter: char| letter.is_alphanumeric() || "/-_.".contains(letter);
                let lines = lines.filter(|(rest, _)| !rest.starts_with(is_of_key));
                let stored = || format!("`{key}` is `{value:.200}` at the end");
                let Some((rest, line)) = lines.max_by_key(|(_, line)| line.seq) else {
                    return Finding::invalid(
                        format!("{}, but {} never printed this key", stored(), copy.no),
                        [],
                    );
                };
                // In a line with several keys, the value stands before the next key.
                let own = rest.split_once(prefix).filter(|_| !value.contains(prefix));
                if !has_words(own.map_or(rest, |(own, _)| own), value) {
                    return Finding::invalid(
                        format!("{}, but {}", stored(), line.quoted),
                        [line.seq],
                    );
                }
            }
        }
        match self.stored.len() {
            0 => Finding::unknown(format!("no key begins with `{prefix}` at the end")),
            count => Finding::valid(format!("keys with their last value: {count}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
    use lab_scenario::LeaderWords;

    use super::*;
    use crate::script::Script;

    /// Each part of `story` is the number of a copy, and an event or a line.
    fn judge(rule: usize, story: &str) -> Judgement {
        let mut script = Script::new(1);
        for part in ["1 planned", "2 planned"].into_iter().chain(story.split(", ")) {
            let copy = MemberNo(100 + part[..1].parse::<u8>().unwrap());
            let event = |event| Event::Program { copy, event };
            let process = |process| event(ProgramEvent::Process(process));
            script = match (&part[2..], part[2..].parse()) {
                ("planned", _) => script.then(event(ProgramEvent::Planned("app".into()))),
                ("cut", _) => script.then(event(ProgramEvent::OutputCut)),
                ("pause", _) => script.then(process(Process::Paused { pid: 1 })),
                ("up", _) => script.then(process(Process::Up { pid: 1 })),
                ("sleeps", _) => script.wait(3000),
                ("crash", _) => script.asked(Command::Crash { member: copy }),
                ("stop", _) => script.asked(Command::Stop { member: copy }),
                (_, Ok(code)) => script.then(process(Process::Down {
                    ended: Ended::Exit { code },
                    asked: false,
                    wiped: false,
                })),
                (line, _) => script.then(event(ProgramEvent::Line(line.into()))),
            };
        }
        let one_leader = Some(LeaderWords { from: "leads".into(), until: "follows".into() });
        let mut rules = ProgramRules::of(&Program {
            one_leader,
            sees: Some("k/".into()),
            ..Program::default()
        });
        script.read_back(1, 2, &[("k/1", "1", 2)]).events.iter().for_each(|it| rules.observe(it));
        rules.results().nth(rule).unwrap().judgement
    }

    #[test]
    fn exit_codes_leaders_and_values_are_judged() {
        for (rule, story, expected) in [
            (0, "1 0, 2 crash, 2 137, 2 up, 2 stop, 2 143", Valid),
            (0, "1 0, 2 crash, 2 137, 2 up, 2 137", Invalid),
            (0, "1 0, 2 stop, 2 1", Invalid),
            (0, "1 0, 2 stop, 2 137", Unknown),
            (0, "1 0", Unknown),
            (0, "1 cut, 1 0, 2 0", Unknown),
            (1, "1 leads, 1 follows, 2 leads, 2 crash, 1 leads", Valid),
            (1, "1 leads, 2 leads, 1 follows", Invalid),
            (1, "1 leads, 1 pause, 2 leads, 1 up, 1 follows, 1 sleeps", Valid),
            (1, "1 leads, 1 pause, 2 leads, 1 up, 1 leads", Invalid),
            (1, "1 leads, 1 pause, 2 leads, 1 up, 1 sleeps, 1 follows", Invalid),
            (1, "1 leads, 1 cut, 2 leads", Unknown),
            (1, "1 follows", Unknown),
            (2, "1 k/1=0, 1 k/1=1, 1 k/10=2, 2 {'k/0': 0 'k/1': 1}", Valid),
            (2, "1 k/1=1, 2 k/1=1, 2 k/1=10", Invalid),
            (2, "1 k/1=1, 2 k/1=0 k/2=1", Invalid),
            (2, "1 k/1=1", Invalid),
        ] {
            assert_eq!(judge(rule, story), expected, "{story}");
        }
    }
}
