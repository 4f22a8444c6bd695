//! The sentences of lasting faults. They follow from the descriptions in [`FAULT_KINDS`].

use lab_protocol::{
    AmountForm, FAULT_KINDS, Fault, FaultAmount, FaultAmounts, FaultKind, Link, MakeFault, MemberNo,
};

use crate::{Span, TimeUnitLengths};

/// Column in which the explanations of the grammar begin.
const MEANING_COLUMN: usize = 31;

/// A lasting fault without its place, as a scenario writes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastingFault {
    /// Its kind.
    pub kind: &'static FaultKind,
    amounts: WrittenAmounts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WrittenAmounts {
    Numbers(FaultAmounts),
    /// These may be in ticks or election timeouts.
    Times([Span; 2]),
}

impl LastingFault {
    /// Returns the fault at a member, in a cluster with these time units.
    pub(super) fn at(self, member: MemberNo, unit_lengths: TimeUnitLengths) -> Fault {
        let MakeFault::Member(make) = self.kind.make else { unreachable!("it names members") };
        make(member, self.amounts(unit_lengths))
    }

    /// Returns the fault of a sentence about links, on one of them.
    pub fn on(self, link: Link, unit_lengths: TimeUnitLengths) -> Fault {
        let MakeFault::Link(make) = self.kind.make else { unreachable!("it names links") };
        make(link, self.amounts(unit_lengths))
    }

    fn amounts(self, unit_lengths: TimeUnitLengths) -> FaultAmounts {
        match self.amounts {
            WrittenAmounts::Numbers(numbers) => numbers,
            WrittenAmounts::Times(times) => times.map(|time| time.millis(unit_lengths)),
        }
    }
}

/// Returns the fault of a sentence, and the words of its place. Returns `None` if the sentence does
/// not begin with the words of a lasting fault.
pub(super) fn parse(sentence: &str) -> Option<Result<(LastingFault, String), String>> {
    FAULT_KINDS.iter().find_map(|kind| {
        let rest = sentence.strip_prefix(kind.grammar.words)?.strip_prefix(' ')?;
        let parts = match &kind.amount {
            Some(amount) => parse_amount(kind, amount, rest),
            None => Ok((rest.to_owned(), WrittenAmounts::Numbers([0, 0]))),
        };
        Some(parts.map(|(place, amounts)| (LastingFault { kind, amounts }, place)))
    })
}

/// Returns the words of the place, and the amounts.
fn parse_amount(
    kind: &FaultKind,
    amount: &FaultAmount,
    rest: &str,
) -> Result<(String, WrittenAmounts), String> {
    let split = |word| split_amount(rest, word).ok_or_else(|| usage(kind));
    let number = |unit| {
        let (place, text) = split(" to ")?;
        let number = text.strip_suffix(unit).and_then(|number| number.parse().ok());
        let amounts = amount.of_written(number.ok_or_else(|| usage(kind))?);
        amount.check(amounts)?;
        Ok((place, WrittenAmounts::Numbers(amounts)))
    };
    match amount.form {
        AmountForm::Count => number(""),
        AmountForm::Percent | AmountForm::Permille => number("%"),
        AmountForm::Time => {
            let (place, time) = split(" by ")?;
            Ok((place, WrittenAmounts::Times([time.parse()?, Span::Millis(0)])))
        }
        AmountForm::Phases => {
            let (place, times) = split(" up ")?;
            let (up, down) = times.split_once(" down ").ok_or_else(|| usage(kind))?;
            Ok((place, WrittenAmounts::Times([up.trim().parse()?, down.trim().parse()?])))
        }
    }
}

/// Splits `TARGET [as NAME] WORD AMOUNT [as NAME]` into `TARGET [as NAME]` and the amount. The name
/// is allowed in both places.
pub(super) fn split_amount<'a>(rest: &'a str, word: &str) -> Option<(String, &'a str)> {
    let (target, amount) = rest.split_once(word)?;
    Some(match amount.split_once(" as ") {
        Some((amount, name)) => (format!("{target} as {name}"), amount.trim()),
        None => (target.to_owned(), amount.trim()),
    })
}

/// Returns the advice for a wrong sentence, if a lasting fault begins with its first word.
pub(super) fn usage_for(first: &str) -> Option<String> {
    let begins_so = |kind: &&&FaultKind| kind.grammar.words.split(' ').next() == Some(first);
    FAULT_KINDS.iter().find(begins_so).map(|kind| usage(kind))
}

fn usage(kind: &FaultKind) -> String {
    format!("write `{}`", example(kind))
}

fn example(kind: &FaultKind) -> String {
    let usual = kind.amount.as_ref().map_or(0, |amount| amount.usual / amount.form.scale());
    sentence(kind, ["m2", "m1>m2"], &usual.to_string(), &format!("{usual}ms"))
}

/// Returns the sentence of a kind with these words for its place, number and time.
fn sentence(kind: &FaultKind, [target, link]: [&str; 2], number: &str, time: &str) -> String {
    let place = match kind.make {
        MakeFault::Member(_) => target,
        MakeFault::Link(_) => link,
    };
    let amount = match kind.amount.as_ref().map(|amount| amount.form) {
        None => String::new(),
        Some(AmountForm::Count) => format!(" to {number}"),
        Some(AmountForm::Percent | AmountForm::Permille) => format!(" to {number}%"),
        Some(AmountForm::Time) => format!(" by {time}"),
        Some(AmountForm::Phases) => format!(" up {time} down {time}"),
    };
    format!("{} {place}{amount}", kind.grammar.words)
}

/// Returns the grammar of all faults: that of the lasting ones, and `words/faults.txt`.
pub(crate) fn grammar_of_faults() -> String {
    let line = |kind: &&FaultKind| {
        let mut sentence = sentence(kind, ["TARGET", "LINK"], "N", "TIME");
        let mut room = MEANING_COLUMN.saturating_sub(sentence.len());
        if room == 0 {
            sentence.push('\n');
            room = MEANING_COLUMN;
        }
        format!("{sentence}{:room$}{}\n{}", "", kind.grammar.meaning, line_of_limits(kind))
    };
    String::from_iter(FAULT_KINDS.iter().map(line)) + include_str!("../words/faults.txt")
}

/// Returns a line that says where a kind of fault is refused; empty if it works everywhere.
fn line_of_limits(kind: &FaultKind) -> String {
    let limits = [
        kind.needs.map(|_| "not on etcd"),
        (!kind.is_simulated).then_some("not simulated"),
        kind.needs_linux.then_some("only on Linux"),
    ];
    let limits = Vec::from_iter(limits.into_iter().flatten());
    if limits.is_empty() {
        return String::new();
    }
    format!("{:MEANING_COLUMN$}({})\n", "", limits.join("; "))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Action, FaultVerb, Verb};

    const UNIT_LENGTHS: TimeUnitLengths = TimeUnitLengths {
        election_timeout: Duration::from_secs(1),
        heartbeat: Duration::from_millis(100),
        round_trip: Duration::from_millis(1),
    };
    const MEMBER: MemberNo = MemberNo(2);
    const LINK: Link = Link { from: MemberNo(1), to: MEMBER };

    /// Returns the fault of a sentence, and the name that it gives to its target.
    fn read(text: &str) -> Result<(Fault, Option<String>), String> {
        match text.parse::<Action>()?.verb().clone() {
            Verb::Fault(FaultVerb::Member { target, fault }) => {
                Ok((fault.at(MEMBER, UNIT_LENGTHS), target.1))
            }
            Verb::Fault(FaultVerb::Link { fault, .. }) => Ok((fault.on(LINK, UNIT_LENGTHS), None)),
            other => panic!("`{text}` is {other:?}"),
        }
    }

    #[test]
    fn the_example_of_each_kind_gives_a_valid_fault_of_that_kind() {
        for kind in FAULT_KINDS {
            let (fault, _) = read(&example(kind)).expect(kind.name);
            assert_eq!((fault.description(), fault.check()), (Some(*kind), Ok(())));
        }
    }

    #[test]
    fn sentences_become_faults() {
        let member = MEMBER;
        let restarting = Fault::Restarting { member, up_millis: 2_000, down_millis: 1_000 };
        for (text, fault, name) in [
            (
                "flap m1>m2 up 2s down 500ms",
                Fault::Flapping { link: LINK, up_millis: 2_000, down_millis: 500 },
                None,
            ),
            ("starve leader to 20% as poor", Fault::Starved { member, percent: 20 }, Some("poor")),
            ("keep restarting m2 up 2ET down 1s", restarting, None),
            ("keep restarting m2 up 2s down 1s as tired", restarting, Some("tired")),
            (
                "slow disk m2 as slow by 100ms",
                Fault::SlowSync { member, millis: 100 },
                Some("slow"),
            ),
            ("slow disk m2 by 20ms as slow", Fault::SlowSync { member, millis: 20 }, Some("slow")),
            ("stick disk m2", Fault::StuckSync { member }, None),
            ("drift clock m2 to 150%", Fault::DriftingClock { member, permille: 1_500 }, None),
            ("limit files m2 to 20 as few", Fault::FewFiles { member, files: 20 }, Some("few")),
        ] {
            assert_eq!(read(text), Ok((fault, name.map(str::to_owned))), "{text}");
        }
    }

    #[test]
    fn errors_for_wrong_sentences_show_the_correct_form_or_the_limits() {
        for (text, needle) in [
            ("flap m1>m2", "`flap m1>m2 up 400ms down 400ms`"),
            ("starve m1 to 99%", "1 to 90"),
            ("starve m1 to 20", "`starve m2 to 20%`"),
            ("drift clock m1 to 2000%", "1 to 1000 percent"),
            ("slow m1", "`slow disk m2 by 100ms`"),
            ("limit m1 to 20", "`limit files m2 to 10`"),
            ("limit files m1 to 0", "1 to 1000000"),
        ] {
            let error = read(text).expect_err(text);
            assert!(error.contains(needle), "{text}: {error}");
        }
    }
}
