//! The actions that cause faults of links, disks, clocks, timers and files.
//!
//! The grammar is in `words/faults.txt`.

use super::super::{Span, Target, TimeUnitLengths};
use super::{LinkTarget, parse_count, parse_link, parse_named_target};
use lab_protocol::{
    CallFault, Damage, Fault, HeldOrder, Mangling, MemberFile, MemberNo, MessageKinds,
};

/// A target, and the name that it gets.
pub type NamedTarget = (Target, Option<String>);

/// A parsed action.
#[expect(missing_docs, reason = "the module's grammar and the fields' names say it")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultVerb {
    Hold { link: LinkTarget },
    Refuse { link: LinkTarget },
    HalfOpen { link: LinkTarget },
    Throttle { link: LinkTarget, bytes_per_second: u32 },
    Mangle { link: LinkTarget, how: Mangling, percent: u8, only: MessageKinds },
    Flap { link: LinkTarget, up: Span, down: Span },
    Reset { link: LinkTarget },
    Shape(Shape),
    HeldMessages { order: HeldOrder, link: LinkTarget, only: MessageKinds, times: Option<u32> },
    Member { target: NamedTarget, fault: MemberFault },
    JumpClock { target: NamedTarget, millis: i64 },
    Tick { target: Target, ticks: u32 },
    Timers { ticks: u32, apart: u32 },
    Campaign { target: Target },
    Lift { target: Target },
    DamageFile { target: Target, file: MemberFile, damage: Damage },
    LosePower { target: NamedTarget },
    CrashAt { target: NamedTarget, failpoint: String },
}

/// A lasting fault of one member, as a scenario writes it. Its times may be in ticks or election
/// timeouts.
#[expect(missing_docs, reason = "the variants of `Fault` explain them")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberFault {
    Starved { percent: u8 },
    Restarting { up: Span, down: Span },
    SlowSync { by: Span },
    StuckSync,
    FailingSync,
    FullDisk,
    ReadOnlyDisk,
    DriftingClock { permille: u32 },
    FrozenClock,
    FewFiles { files: u32 },
    Call(CallFault),
}

impl MemberFault {
    /// The fault at this member, in a cluster with these time units.
    pub fn at(self, member: MemberNo, unit_lengths: TimeUnitLengths) -> Fault {
        match self {
            Self::Starved { percent } => Fault::Starved { member, percent },
            Self::Restarting { up, down } => {
                let (up_millis, down_millis) = (up.millis(unit_lengths), down.millis(unit_lengths));
                Fault::Restarting { member, up_millis, down_millis }
            }
            Self::SlowSync { by } => Fault::SlowSync { member, millis: by.millis(unit_lengths) },
            Self::StuckSync => Fault::StuckSync { member },
            Self::FailingSync => Fault::FailingSync { member },
            Self::FullDisk => Fault::FullDisk { member },
            Self::ReadOnlyDisk => Fault::ReadOnlyDisk { member },
            Self::DriftingClock { permille } => Fault::DriftingClock { member, permille },
            Self::FrozenClock => Fault::FrozenClock { member },
            Self::FewFiles { files } => Fault::FewFiles { member, files },
            Self::Call(fault) => Fault::Call { copy: member, fault },
        }
    }

    /// Whether the member only gets slower and still works.
    pub fn only_slows(self) -> bool {
        matches!(self, Self::Starved { .. } | Self::SlowSync { .. } | Self::DriftingClock { .. })
    }
}

/// The shape of a partition.
#[expect(missing_docs, reason = "the module's grammar and the fields' names say it")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Two separated halves, drawn from the seed.
    Halves,
    /// Each member can reach a majority, and no two members can reach the same majority.
    Ring,
    /// Each member can reach only the members with the next lower and the next higher number.
    Chain,
    /// Two separated halves, and one member that can reach both.
    Bridge { over: Target },
    /// Only this member can reach the others.
    Star { around: Target },
    /// Its messages are lost.
    Mute { target: Target },
    /// Messages to it are lost.
    Deafen { target: Target },
}

/// The first words of all faults, for error messages.
pub(super) const FIRST_WORDS: &str = "hold, refuse, half-open, throttle, drop, duplicate, reorder, \
    flap, reset, halves, ring, chain, bridge, star, mute, deafen, release, discard, double, starve, \
    keep restarting, slow disk, stick disk, fail disk, fill disk, lock disk, drift clock, freeze \
    clock, jump clock, tick, timers, campaign, lift, limit files, flip bit, truncate, lose power, \
    lose request of, lose answer of, hold write of, detach write of, end watch of, end keep-alive of, \
    break watch of";

/// Parses a fault by its first word. Returns `None` if the sentence is not a fault.
pub(super) fn parse_verb(first: &str, rest: &str) -> Option<Result<FaultVerb, String>> {
    Some(match (first, rest) {
        ("hold", _) => parse_link(rest).map(|link| FaultVerb::Hold { link }),
        ("refuse", _) => parse_link(rest).map(|link| FaultVerb::Refuse { link }),
        ("half-open", _) => parse_link(rest).map(|link| FaultVerb::HalfOpen { link }),
        ("reset", _) => parse_link(rest).map(|link| FaultVerb::Reset { link }),
        ("throttle", _) => parse_throttle(rest),
        ("drop", _) => parse_mangle(Mangling::Drop, rest),
        ("duplicate", _) => parse_mangle(Mangling::Duplicate, rest),
        ("reorder", _) => parse_mangle(Mangling::Reorder, rest),
        ("flap", _) => parse_up_and_down(rest)
            .and_then(|(what, up, down)| Ok(FaultVerb::Flap { link: parse_link(what)?, up, down })),
        ("halves", "") => Ok(FaultVerb::Shape(Shape::Halves)),
        ("ring", "") => Ok(FaultVerb::Shape(Shape::Ring)),
        ("chain", "") => Ok(FaultVerb::Shape(Shape::Chain)),
        ("bridge", _) => {
            parse_shape(rest, "over ", "write `bridge over m3`", |over| Shape::Bridge { over })
        }
        ("star", _) => {
            parse_shape(rest, "around ", "write `star around m1`", |around| Shape::Star { around })
        }
        ("mute", _) => parse_shape(rest, "", "", |target| Shape::Mute { target }),
        ("deafen", _) => parse_shape(rest, "", "", |target| Shape::Deafen { target }),
        ("release", _) => parse_held_order(HeldOrder::Release, rest),
        ("discard", _) => parse_held_order(HeldOrder::Drop, rest),
        ("double", _) => parse_held_order(HeldOrder::Duplicate, rest),
        ("starve", _) => {
            parse_percent(rest, "write `starve m2 to 20%`").and_then(|(target, percent)| {
                let percent =
                    u8::try_from(percent).ok().filter(|percent| (1..=90).contains(percent));
                let percent =
                    percent.ok_or("a starved process runs 1 to 90 percent of the time")?;
                Ok(FaultVerb::Member { target, fault: MemberFault::Starved { percent } })
            })
        }
        ("keep", _) => parse_keep_restarting(rest),
        ("slow", _) => after_disk(rest).and_then(|rest| {
            let (target, by) = split_amount(rest, " by ").ok_or("write `slow disk m2 by 100ms`")?;
            member_fault(&target, MemberFault::SlowSync { by: by.parse()? })
        }),
        ("limit", _) => {
            let usage = "write `limit files m2 to 20`";
            let limited = rest.strip_prefix("files ").and_then(|rest| split_amount(rest, " to "));
            limited.ok_or_else(|| usage.to_owned()).and_then(|(target, files)| {
                member_fault(
                    &target,
                    MemberFault::FewFiles { files: parse_count(files, 1_000_000)? },
                )
            })
        }
        ("stick", _) => {
            after_disk(rest).and_then(|target| member_fault(target, MemberFault::StuckSync))
        }
        ("fail", _) => {
            after_disk(rest).and_then(|target| member_fault(target, MemberFault::FailingSync))
        }
        ("fill", _) => {
            after_disk(rest).and_then(|target| member_fault(target, MemberFault::FullDisk))
        }
        ("lock", _) => {
            after_disk(rest).and_then(|target| member_fault(target, MemberFault::ReadOnlyDisk))
        }
        ("drift", _) => after_clock(rest).and_then(|rest| {
            let (target, percent) = parse_percent(rest, "write `drift clock m2 to 150%`")?;
            match (1..=1_000).contains(&percent) {
                true => {
                    let fault = MemberFault::DriftingClock { permille: percent * 10 };
                    Ok(FaultVerb::Member { target, fault })
                }
                false => Err("a clock drifts to 1 to 1000 percent of its rate".into()),
            }
        }),
        ("freeze", _) => {
            after_clock(rest).and_then(|target| member_fault(target, MemberFault::FrozenClock))
        }
        ("jump", _) => after_clock(rest).and_then(parse_jump),
        ("tick", _) => {
            let (target, ticks) = rest.rsplit_once(' ').unwrap_or((rest, "1"));
            match parse_count(ticks, 10_000) {
                Ok(ticks) => target.parse().map(|target| FaultVerb::Tick { target, ticks }),
                Err(_) => rest.parse().map(|target| FaultVerb::Tick { target, ticks: 1 }),
            }
        }
        ("timers", _) => parse_timers(rest),
        ("campaign", _) => rest.parse().map(|target| FaultVerb::Campaign { target }),
        ("lift", _) => rest.parse().map(|target| FaultVerb::Lift { target }),
        ("flip", _) => {
            parse_damage(rest.strip_prefix("bit in ").unwrap_or_default(), Damage::BitFlip)
        }
        ("truncate", _) => parse_damage(rest, Damage::Truncate),
        ("lose", _) => match rest.strip_prefix("power ") {
            Some(target) => {
                parse_named_target(target).map(|target| FaultVerb::LosePower { target })
            }
            None => {
                Err("write `lose power m2`, `lose request of app` or `lose answer of app`".into())
            }
        },
        ("crash", _) if rest.contains(" at ") => {
            let (target, failpoint) = rest.split_once(" at ").expect("it is there");
            parse_named_target(target)
                .map(|target| FaultVerb::CrashAt { target, failpoint: failpoint.trim().to_owned() })
        }
        _ => return None,
    })
}

/// Returns a fault of one member. `target` is `TARGET [as NAME]`.
fn member_fault(target: &str, fault: MemberFault) -> Result<FaultVerb, String> {
    Ok(FaultVerb::Member { target: parse_named_target(target)?, fault })
}

/// Returns the text after the word `disk`.
fn after_disk(rest: &str) -> Result<&str, String> {
    let usage = "write `slow disk m2 by 100ms`, or stick, fail, fill or lock `disk m2`";
    rest.strip_prefix("disk ").ok_or_else(|| usage.to_owned())
}

/// Returns the text after the word `clock`.
fn after_clock(rest: &str) -> Result<&str, String> {
    let usage = "write `drift clock m2 to 150%`, `freeze clock m2` or `jump clock m2 by 1s`";
    rest.strip_prefix("clock ").ok_or_else(|| usage.to_owned())
}

fn parse_throttle(rest: &str) -> Result<FaultVerb, String> {
    let usage = "write `throttle m1>m2 to 2000 bytes`: the maximum per second";
    let (link, bytes) = rest.rsplit_once(" to ").ok_or(usage)?;
    let bytes = bytes.trim().strip_suffix(" bytes").ok_or(usage)?;
    Ok(FaultVerb::Throttle {
        link: parse_link(link)?,
        bytes_per_second: parse_count(bytes, 1_000_000_000)?,
    })
}

fn parse_kinds(word: &str) -> Result<MessageKinds, String> {
    MessageKinds::of_word(word.trim()).ok_or_else(|| {
        let words = MessageKinds::WORDS.join(", ");
        format!("`{}` is no kind of message; kinds are {words}", word.trim())
    })
}

fn parse_mangle(how: Mangling, rest: &str) -> Result<FaultVerb, String> {
    let usage = || format!("write `{how} 30% of append on m1>m2`");
    let (percent, rest) = rest.split_once("% of ").ok_or_else(usage)?;
    let (kind, link) = rest.split_once(" on ").ok_or_else(usage)?;
    let percent = u8::try_from(parse_count(percent.trim(), 100)?).map_err(|_| usage())?;
    if percent == 0 {
        return Err(format!("{usage}, with 1% at least", usage = usage()));
    }
    Ok(FaultVerb::Mangle { link: parse_link(link)?, how, percent, only: parse_kinds(kind)? })
}

fn parse_held_order(order: HeldOrder, rest: &str) -> Result<FaultVerb, String> {
    let usage = "write `release vote on m1>m2 times 1`; without `times` all are released";
    let (kind, rest) = rest.split_once(" on ").ok_or(usage)?;
    let (link, times) = match rest.split_once(" times ") {
        Some((link, times)) => (link, Some(parse_count(times.trim(), 10_000)?)),
        None => (rest, None),
    };
    Ok(FaultVerb::HeldMessages { order, link: parse_link(link)?, only: parse_kinds(kind)?, times })
}

/// Parses `X up TIME down TIME`.
fn parse_up_and_down(rest: &str) -> Result<(&str, Span, Span), String> {
    let usage = "write how long it is up and down: `up 500ms down 200ms`";
    let (what, times) = rest.split_once(" up ").ok_or(usage)?;
    let (up, down) = times.split_once(" down ").ok_or(usage)?;
    Ok((what, up.trim().parse()?, down.trim().parse()?))
}

fn parse_keep_restarting(rest: &str) -> Result<FaultVerb, String> {
    let usage = "write `keep restarting m2 up 2s down 1s`";
    let (target, times) =
        split_amount(rest.strip_prefix("restarting ").ok_or(usage)?, " up ").ok_or(usage)?;
    let (_, up, down) = parse_up_and_down(&format!("{target} up {times}"))?;
    member_fault(&target, MemberFault::Restarting { up, down })
}

/// Splits `TARGET [as NAME] WORD AMOUNT [as NAME]` into `TARGET [as NAME]` and the amount. The name
/// is allowed in both places.
fn split_amount<'a>(rest: &'a str, word: &str) -> Option<(String, &'a str)> {
    let (target, amount) = rest.split_once(word)?;
    Some(match amount.split_once(" as ") {
        Some((amount, name)) => (format!("{target} as {name}"), amount.trim()),
        None => (target.to_owned(), amount.trim()),
    })
}

/// Parses `TARGET [as NAME] to N% [as NAME]`.
fn parse_percent(rest: &str, usage: &str) -> Result<(NamedTarget, u32), String> {
    let (target, percent) = split_amount(rest, " to ").ok_or(usage)?;
    let percent = percent.strip_suffix('%').ok_or(usage)?;
    Ok((parse_named_target(&target)?, parse_count(percent, 1_000)?))
}

fn parse_jump(rest: &str) -> Result<FaultVerb, String> {
    let (target, by) = split_amount(rest, " by ").ok_or("write `jump clock m2 by -1s`")?;
    let (back, by) = match by.strip_prefix('-') {
        Some(by) => (true, by),
        None => (false, by),
    };
    let millis = match by.parse()? {
        Span::Millis(millis) => i64::try_from(millis).unwrap_or(i64::MAX),
        _ => return Err("a clock jumps by a fixed time, such as 1s".into()),
    };
    Ok(FaultVerb::JumpClock {
        target: parse_named_target(&target)?,
        millis: if back { -millis } else { millis },
    })
}

fn parse_timers(rest: &str) -> Result<FaultVerb, String> {
    match rest.split_whitespace().collect::<Vec<_>>().as_slice() {
        [ticks] => Ok(FaultVerb::Timers { ticks: parse_count(ticks, 10_000)?, apart: 0 }),
        [ticks, "apart", apart] => Ok(FaultVerb::Timers {
            ticks: parse_count(ticks, 10_000)?,
            apart: parse_count(apart, 10_000)?,
        }),
        _ => {
            Err("write `timers 15`, or `timers 15 apart 5`; `timers 0` makes them random again"
                .into())
        }
    }
}

fn parse_damage(rest: &str, damage: Damage) -> Result<FaultVerb, String> {
    let usage = "write `flip bit in log of m2` or `truncate state of m2`; files are log, state and \
                 snapshot";
    let (file, target) = rest.split_once(" of ").ok_or(usage)?;
    let file = match file.trim() {
        "log" => MemberFile::Log,
        "state" => MemberFile::State,
        "snapshot" => MemberFile::Snapshot,
        _ => return Err(usage.into()),
    };
    Ok(FaultVerb::DamageFile { target: target.parse()?, file, damage })
}

/// Parses a partition around one target: the text `word`, and then the target.
fn parse_shape(
    rest: &str,
    word: &str,
    usage: &str,
    make: fn(Target) -> Shape,
) -> Result<FaultVerb, String> {
    let target = rest.strip_prefix(word).ok_or(usage)?;
    Ok(FaultVerb::Shape(make(target.parse()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<FaultVerb, String> {
        let (first, rest) = text.split_once(' ').unwrap_or((text, ""));
        parse_verb(first, rest).unwrap_or_else(|| panic!("{text} is not a fault"))
    }

    #[test]
    fn sentences_become_faults() {
        let m = |number| Target::Member(MemberNo(number));
        let link = || LinkTarget { from: m(1), to: m(2), both: false };
        let of = |target, fault| FaultVerb::Member { target, fault };
        for (text, expected) in [
            ("hold m1>m2", FaultVerb::Hold { link: link() }),
            (
                "throttle m1>m2 to 2000 bytes",
                FaultVerb::Throttle { link: link(), bytes_per_second: 2_000 },
            ),
            (
                "drop 30% of append on m1>m2",
                FaultVerb::Mangle {
                    link: link(),
                    how: Mangling::Drop,
                    percent: 30,
                    only: MessageKinds::Appends,
                },
            ),
            (
                "flap m1>m2 up 2s down 500ms",
                FaultVerb::Flap { link: link(), up: Span::Millis(2_000), down: Span::Millis(500) },
            ),
            ("bridge over m2", FaultVerb::Shape(Shape::Bridge { over: m(2) })),
            ("ring", FaultVerb::Shape(Shape::Ring)),
            ("mute leader", FaultVerb::Shape(Shape::Mute { target: Target::Leader })),
            (
                "release vote on m1>m2 times 1",
                FaultVerb::HeldMessages {
                    order: HeldOrder::Release,
                    link: link(),
                    only: MessageKinds::Votes,
                    times: Some(1),
                },
            ),
            (
                "starve leader to 20% as poor",
                of((Target::Leader, Some("poor".into())), MemberFault::Starved { percent: 20 }),
            ),
            (
                "keep restarting m1 up 2s down 1s",
                of(
                    (m(1), None),
                    MemberFault::Restarting { up: Span::Millis(2_000), down: Span::Millis(1_000) },
                ),
            ),
            (
                "slow disk leader as slow by 100ms",
                of(
                    (Target::Leader, Some("slow".into())),
                    MemberFault::SlowSync { by: Span::Millis(100) },
                ),
            ),
            ("stick disk m1", of((m(1), None), MemberFault::StuckSync)),
            (
                "drift clock m1 to 150%",
                of((m(1), None), MemberFault::DriftingClock { permille: 1_500 }),
            ),
            ("limit files m1 to 20", of((m(1), None), MemberFault::FewFiles { files: 20 })),
            (
                "limit files m1 to 20 as few",
                of((m(1), Some("few".into())), MemberFault::FewFiles { files: 20 }),
            ),
            (
                "slow disk m1 by 20ms as slow",
                of((m(1), Some("slow".into())), MemberFault::SlowSync { by: Span::Millis(20) }),
            ),
            (
                "jump clock m1 by -2s as late",
                FaultVerb::JumpClock { target: (m(1), Some("late".into())), millis: -2_000 },
            ),
            (
                "keep restarting m1 up 2s down 1s as tired",
                of(
                    (m(1), Some("tired".into())),
                    MemberFault::Restarting { up: Span::Millis(2_000), down: Span::Millis(1_000) },
                ),
            ),
            ("jump clock m1 by -1s", FaultVerb::JumpClock { target: (m(1), None), millis: -1_000 }),
            ("tick m1 3", FaultVerb::Tick { target: m(1), ticks: 3 }),
            ("tick all", FaultVerb::Tick { target: Target::All, ticks: 1 }),
            ("timers 15 apart 5", FaultVerb::Timers { ticks: 15, apart: 5 }),
            (
                "flip bit in log of m1",
                FaultVerb::DamageFile {
                    target: m(1),
                    file: MemberFile::Log,
                    damage: Damage::BitFlip,
                },
            ),
            (
                "crash m1 at log-written",
                FaultVerb::CrashAt { target: (m(1), None), failpoint: "log-written".into() },
            ),
        ] {
            assert_eq!(read(text), Ok(expected), "{text}");
        }
        assert!(parse_verb("crash", "m1").is_none() && parse_verb("dance", "m1").is_none());
    }

    #[test]
    fn errors_for_wrong_sentences_show_the_correct_form() {
        for (text, needle) in [
            ("hold m1 m2", "m1>m2"),
            ("throttle m1>m2 to slow", "2000 bytes"),
            ("drop some append on m1>m2", "drop 30% of append"),
            ("drop 0% of any on m1>m2", "1% at least"),
            ("drop 10% of mail on m1>m2", "kinds are any, append"),
            ("flap m1>m2", "up 500ms"),
            ("starve m1 to 99%", "1 to 90"),
            ("slow m1", "slow disk m2 by"),
            ("limit m1 to 20", "limit files m2"),
            ("jump clock m1 by 2ET", "fixed time"),
            ("timers soon or late", "timers 15"),
            ("flip bit in mail of m1", "files are log"),
            ("bridge m3", "bridge over"),
            ("lose m1", "lose power"),
        ] {
            let error = read(text).expect_err(text);
            assert!(error.contains(needle), "{text}: {error}");
        }
    }
}
