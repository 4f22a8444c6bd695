//! The faults that last until they are lifted. This file is the one home of each kind: its variant,
//! its [description](FaultKind) and its words. Only the two labs add how they inject it.
//!
//! A fault stays when its process restarts. There is at most one fault of each [kind](Fault::kind)
//! at a place: a newer one replaces the older.

mod call;
mod damage;
mod description;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::call::CallFault;
pub use self::damage::{Damage, MemberFile};
use self::description::grammar;
pub use self::description::{
    AmountForm, FaultAmount, FaultAmounts, FaultGrammar, FaultKind, FaultPlace, Harm, MakeFault,
};
use crate::{Ability, Link, MemberNo};

/// A lasting fault of a process, a disk, a clock or a link. A new variant must be the last one,
/// because recordings number the variants.
#[expect(missing_docs, reason = "the fields' names say it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Fault {
    /// The process runs only this share of the time, 1 to 90 percent.
    Starved { member: MemberNo, percent: u8 },
    /// The process is crashed and restarted again and again.
    Restarting { member: MemberNo, up_millis: u32, down_millis: u32 },
    /// The link is alternately open and cut.
    Flapping { link: Link, up_millis: u32, down_millis: u32 },
    /// Each sync of the disk takes this much longer.
    SlowSync { member: MemberNo, millis: u32 },
    /// No sync of the disk returns.
    StuckSync { member: MemberNo },
    /// Each sync of the disk fails (EIO).
    FailingSync { member: MemberNo },
    /// No file can grow (ENOSPC).
    FullDisk { member: MemberNo },
    /// Nothing can be written (EROFS).
    ReadOnlyDisk { member: MemberNo },
    /// The member's clocks run at this rate, 10 to 10,000 thousandths.
    DriftingClock { member: MemberNo, permille: u32 },
    /// The member's clocks are stopped. They move only by granted ticks.
    FrozenClock { member: MemberNo },
    /// The process can have only this number of files and connections open (EMFILE).
    FewFiles { member: MemberNo, files: u32 },
    /// The fault waits for a call of this copy of a program. It ends when it has hit one, except
    /// that a held write stays held.
    Call { copy: MemberNo, fault: CallFault },
}

/// All kinds, in the order of the page's form and of the book.
pub const FAULT_KINDS: &[&FaultKind] = &[
    &SLOW_SYNC,
    &STUCK_SYNC,
    &FAILING_SYNC,
    &FULL_DISK,
    &READ_ONLY_DISK,
    &STARVED,
    &FEW_FILES,
    &RESTARTING,
    &DRIFTING_CLOCK,
    &FROZEN_CLOCK,
    &FLAPPING,
];

const SLOW_SYNC: FaultKind = FaultKind {
    name: "slow fsync",
    title: "Slow fsync",
    grammar: grammar("slow disk", "delays each sync"),
    amount: Some(FaultAmount {
        form: AmountForm::Time,
        unit: "ms longer",
        usual: 100,
        limits: 1..=60_000,
        refusal: "a sync takes 1 to 60000 ms longer",
    }),
    make: MakeFault::Member(|member, [millis, _]| Fault::SlowSync { member, millis }),
    harm: Harm::Slows,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[(5, 300)]),
};

const STUCK_SYNC: FaultKind = FaultKind {
    name: "stuck fsync",
    title: "Stuck fsync",
    grammar: grammar("stick disk", "no sync returns"),
    amount: None,
    make: MakeFault::Member(|member, _| Fault::StuckSync { member }),
    harm: Harm::Stalls,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[]),
};

const FAILING_SYNC: FaultKind = FaultKind {
    name: "failing fsync",
    title: "Failing fsync",
    grammar: grammar("fail disk", "each sync fails"),
    amount: None,
    make: MakeFault::Member(|member, _| Fault::FailingSync { member }),
    harm: Harm::MayEnd,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[]),
};

const FULL_DISK: FaultKind = FaultKind {
    name: "full disk",
    title: "Full disk",
    grammar: grammar("fill disk", "no file can grow"),
    amount: None,
    make: MakeFault::Member(|member, _| Fault::FullDisk { member }),
    harm: Harm::MayEnd,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[]),
};

const READ_ONLY_DISK: FaultKind = FaultKind {
    name: "read-only disk",
    title: "Read-only disk",
    grammar: grammar("lock disk", "the disk is read-only"),
    amount: None,
    make: MakeFault::Member(|member, _| Fault::ReadOnlyDisk { member }),
    harm: Harm::MayEnd,
    needs: Some(Ability::ReadOnlyDisk),
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[]),
};

const STARVED: FaultKind = FaultKind {
    name: "starved",
    title: "Starved process",
    grammar: grammar("starve", "the process runs only for this share of the time"),
    amount: Some(FaultAmount {
        form: AmountForm::Percent,
        unit: "% of the time",
        usual: 20,
        limits: 1..=90,
        refusal: "a starved process runs 1 to 90 percent of the time",
    }),
    make: MakeFault::Member(|member, [percent, _]| Fault::Starved {
        member,
        percent: u8::try_from(percent).unwrap_or(u8::MAX),
    }),
    harm: Harm::Slows,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[(5, 60)]),
};

const FEW_FILES: FaultKind = FaultKind {
    name: "few open files",
    title: "Few open files",
    grammar: grammar("limit files", "limits the open files and connections of the process"),
    amount: Some(FaultAmount {
        form: AmountForm::Count,
        unit: "files",
        usual: 10,
        limits: 1..=1_000_000,
        refusal: "a process may open 1 to 1000000 files",
    }),
    make: MakeFault::Member(|member, [files, _]| Fault::FewFiles { member, files }),
    harm: Harm::Stalls,
    needs: None,
    is_simulated: false,
    needs_linux: true,
    in_soak: None,
};

const RESTARTING: FaultKind = FaultKind {
    name: "restarting",
    title: "Restarting",
    grammar: grammar("keep restarting", "crashes and restarts the process again and again"),
    amount: phases(1_500),
    make: MakeFault::Member(|member, [up_millis, down_millis]| Fault::Restarting {
        member,
        up_millis,
        down_millis,
    }),
    harm: Harm::Interrupts,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[(300, 2_000), (50, 900)]),
};

const DRIFTING_CLOCK: FaultKind = FaultKind {
    name: "drifting clock",
    title: "Drifting clock",
    grammar: grammar("drift clock", "the clock runs at this rate"),
    amount: Some(FaultAmount {
        form: AmountForm::Permille,
        unit: "% of its rate",
        usual: 500,
        limits: 10..=10_000,
        refusal: "a clock runs at 1 to 1000 percent of its rate",
    }),
    make: MakeFault::Member(|member, [permille, _]| Fault::DriftingClock { member, permille }),
    harm: Harm::Skews,
    needs: Some(Ability::OwnClock),
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[(100, 999)]),
};

const FROZEN_CLOCK: FaultKind = FaultKind {
    name: "frozen clock",
    title: "Frozen clock",
    grammar: grammar("freeze clock", "the clock moves only by `tick`"),
    amount: None,
    make: MakeFault::Member(|member, _| Fault::FrozenClock { member }),
    harm: Harm::Stalls,
    needs: Some(Ability::OwnClock),
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[]),
};

const FLAPPING: FaultKind = FaultKind {
    name: "flapping",
    title: "Flapping link",
    grammar: grammar("flap", "cuts and heals a link again and again"),
    amount: phases(400),
    make: MakeFault::Link(|link, [up_millis, down_millis]| Fault::Flapping {
        link,
        up_millis,
        down_millis,
    }),
    harm: Harm::Interrupts,
    needs: None,
    is_simulated: true,
    needs_linux: false,
    in_soak: Some(&[(100, 900), (100, 900)]),
};

/// Returns the amount of a fault that is up and down in turns.
const fn phases(usual: u32) -> Option<FaultAmount> {
    Some(FaultAmount {
        form: AmountForm::Phases,
        unit: "ms each turn",
        usual,
        limits: 20..=600_000,
        refusal: "each phase takes 20 ms to 600 s",
    })
}

impl Fault {
    /// Returns its kind, its place and its amounts.
    fn parts(self) -> (Option<&'static FaultKind>, FaultPlace, FaultAmounts) {
        use FaultPlace::{Clock, Disk, Link, Process};
        let (kind, place, amounts) = match self {
            Self::Starved { member, percent } => (&STARVED, Process(member), [percent.into(), 0]),
            Self::Restarting { member, up_millis, down_millis } => {
                (&RESTARTING, Process(member), [up_millis, down_millis])
            }
            Self::Flapping { link, up_millis, down_millis } => {
                (&FLAPPING, Link(link), [up_millis, down_millis])
            }
            Self::SlowSync { member, millis } => (&SLOW_SYNC, Disk(member), [millis, 0]),
            Self::StuckSync { member } => (&STUCK_SYNC, Disk(member), [0, 0]),
            Self::FailingSync { member } => (&FAILING_SYNC, Disk(member), [0, 0]),
            Self::FullDisk { member } => (&FULL_DISK, Disk(member), [0, 0]),
            Self::ReadOnlyDisk { member } => (&READ_ONLY_DISK, Disk(member), [0, 0]),
            Self::DriftingClock { member, permille } => {
                (&DRIFTING_CLOCK, Clock(member), [permille, 0])
            }
            Self::FrozenClock { member } => (&FROZEN_CLOCK, Clock(member), [0, 0]),
            Self::FewFiles { member, files } => (&FEW_FILES, Process(member), [files, 0]),
            Self::Call { copy, .. } => return (None, Process(copy), [0, 0]),
        };
        (Some(kind), place, amounts)
    }

    /// Returns the sentence that reports the end of the fault.
    pub fn end_in_words(self) -> String {
        match self {
            Self::Starved { member, .. } => format!("{member} runs all the time again."),
            Self::Restarting { member, .. } => format!("{member} no longer restarts."),
            Self::Flapping { link, .. } => format!("{link} no longer flaps."),
            Self::SlowSync { member, .. } => format!("{member}'s disk is fast again."),
            Self::StuckSync { member } => format!("{member}'s disk is no longer stuck."),
            Self::FailingSync { member } => format!("{member}'s disk syncs again."),
            Self::FullDisk { member } => format!("{member}'s disk has room again."),
            Self::ReadOnlyDisk { member } => format!("{member}'s disk can be written again."),
            Self::DriftingClock { member, .. } => {
                format!("{member}'s clocks run at their rate again.")
            }
            Self::FrozenClock { member } => format!("{member}'s clocks run again."),
            Self::FewFiles { member, .. } => format!("{member} can open files again."),
            Self::Call { copy, .. } => format!("The calls of {copy} pass again."),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Starved { member, percent } => {
                write!(f, "{member} is starved: it runs {percent} % of the time")
            }
            Self::Restarting { member, up_millis, down_millis } => {
                write!(
                    f,
                    "{member} restarts again and again: up {up_millis} ms, down {down_millis} ms"
                )
            }
            Self::Flapping { link, up_millis, down_millis } => {
                write!(f, "{link} flaps: open {up_millis} ms, cut {down_millis} ms")
            }
            Self::SlowSync { member, millis } => {
                write!(f, "{member}'s disk is slow: each fsync takes {millis} ms longer")
            }
            Self::StuckSync { member } => write!(f, "{member}'s disk is stuck: no fsync returns"),
            Self::FailingSync { member } => {
                write!(f, "{member}'s disk is dying: each fsync fails")
            }
            Self::FullDisk { member } => write!(f, "{member}'s disk is full"),
            Self::ReadOnlyDisk { member } => write!(f, "{member}'s disk is read-only"),
            Self::DriftingClock { member, permille } => {
                write!(f, "{member}'s clocks drift: they run at {permille} ‰")
            }
            Self::FrozenClock { member } => write!(f, "{member}'s clocks stand still"),
            Self::FewFiles { member, files } => {
                write!(f, "{member} can have only {files} files and connections open")
            }
            Self::Call { copy, fault } => write!(f, "{copy}: {fault}"),
        }
    }
}
