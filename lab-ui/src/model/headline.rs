//! The headline: how the cluster is now, and what to do next.
//!
//! If clients write, the headline also says whether their writes succeed: see [`Writes`].

use lab_state::tape::{BUCKET_MICROS, Tape};

use super::{Connection, Summary};

/// Shortest pause without an acknowledged write that the headline reports: one second, in buckets
/// of the tape. Shorter pauses are usual on a busy machine, and a text that appears only for a
/// moment cannot be read.
const STALL_BUCKETS: usize = 1_000_000 / BUCKET_MICROS as usize;

/// Number of the tape's newest buckets that count as "now". Older writes are ignored.
const RECENT_BUCKETS: usize = 2 * STALL_BUCKETS;

/// Whether the clients' newest writes succeed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Writes {
    /// No client has written lately, or it is too early to say whether writes succeed.
    #[default]
    Unknown,
    /// Writes are acknowledged.
    Acknowledged,
    /// Clients write, and no write is acknowledged.
    Stalled {
        /// Time since the last acknowledgement, or since the first write after a time without
        /// writes.
        seconds: u64,
        /// Writes without an answer.
        waiting: u32,
    },
}

impl Writes {
    /// Evaluates the newest buckets of the tape. A bucket has the clients' operations of 0.1 s.
    pub fn of(tape: &Tape) -> Self {
        // Each bucket with its age: 0 is the newest.
        let newest_first = || tape.buckets.iter().rev().enumerate();
        // The buckets since the last acknowledged write, except those in which no client wrote.
        let unacknowledged = newest_first()
            .take_while(|(_, bucket)| bucket.writes.ok == 0)
            .filter(|(_, bucket)| bucket.writes.all() > 0 || bucket.waiting_writes > 0);
        let ages: Vec<_> = unacknowledged.map(|(age, _)| age).collect();
        match (ages.first(), ages.last()) {
            (Some(&newest), Some(&oldest))
                if newest < RECENT_BUCKETS && oldest >= STALL_BUCKETS =>
            {
                let seconds = oldest as u64 * BUCKET_MICROS / 1_000_000;
                Self::Stalled { seconds, waiting: tape.waiting_writes() }
            }
            _ if newest_first().take(RECENT_BUCKETS).any(|(_, bucket)| bucket.writes.ok > 0) => {
                Self::Acknowledged
            }
            _ => Self::Unknown,
        }
    }
}

/// Returns the headline, such as `m2 leads in term 3`, and the text under it: at most three
/// sentences.
///
/// If the clients' writes wait, the first sentence says so. Then come the reason and a suggestion.
/// There are no suggestions for a recording or for the past.
pub fn headline(summary: &Summary) -> (String, String) {
    let Summary {
        connection, may_command, has_state, leader, quorum, has_faults, step, pace, ..
    } = summary;
    let stalled = match summary.client_writes {
        Writes::Stalled { seconds, waiting: 0 } => {
            format!("No write has succeeded for {seconds} s.")
        }
        Writes::Stalled { seconds, waiting: 1 } => {
            format!("1 write waits; none has succeeded for {seconds} s.")
        }
        Writes::Stalled { seconds, waiting } => {
            format!("{waiting} writes wait; none has succeeded for {seconds} s.")
        }
        Writes::Unknown | Writes::Acknowledged => String::new(),
    };
    let leads = |(no, term)| format!("{no} leads in term {term}");
    let (title, why, advice) = match *leader {
        _ if *connection == Connection::NoRun => {
            ("No run is open".to_owned(), "You can drop a run file on this page.", "")
        }
        _ if !has_state => {
            ("Waiting for the lab".to_owned(), "Its processes are about to start.", "")
        }
        _ if *connection == Connection::Lost => {
            ("The lab does not answer".to_owned(), "This page shows the last state it sent.", "")
        }
        None if !may_command
            && pace.is_some()
            && summary.members.iter().all(|member| member.role.is_none()) =>
        {
            ("The recording begins".to_owned(), "Press Play, or Next for the first election.", "")
        }
        _ if *may_command
            && pace.is_some_and(|pace| pace.paused)
            && summary.moment_micros.is_none() =>
        {
            (
                "Time stands still".to_owned(),
                "The simulated lab is paused.",
                "Press Go on, or Step for one event.",
            )
        }
        _ if step.on => (
            "Time stands still".to_owned(),
            "No timer runs and no message arrives.",
            "Open Step by step to move one thing at a time.",
        ),
        None if quorum.lost => (
            "No majority".to_owned(),
            "No leader can be elected until enough members are up and connected.",
            "",
        ),
        None => (
            "No leader now".to_owned(),
            "After an election timeout, a member asks the others for their votes.",
            "",
        ),
        Some((no, term)) if quorum.lost => (
            format!("{no} still says that it leads in term {term}"),
            "It does not reach a majority, so it cannot commit new writes.",
            "",
        ),
        Some(leader) => match (summary.client_writes, has_faults) {
            (Writes::Stalled { .. }, has_faults) => (
                format!("{}, but writes wait", leads(leader)),
                "",
                if *has_faults { "Undo all faults to let them through." } else { "" },
            ),
            (Writes::Acknowledged, true) => (
                leads(leader),
                "Something is broken, and writes still succeed.",
                "Break more, or undo all faults.",
            ),
            (Writes::Unknown, true) => (
                leads(leader),
                "Something is broken.",
                "Let clients write to see whether it harms them.",
            ),
            (Writes::Acknowledged, false) => {
                (leads(leader), "", "Crash it, and see how long writes wait for a new leader.")
            }
            (Writes::Unknown, false) => (
                leads(leader),
                "",
                "Crash it, and see how long the others need to elect a new leader.",
            ),
        },
    };
    let is_past = summary.moment_micros.is_some();
    let advice = if *may_command && !is_past { advice } else { "" };
    let mut sentences = vec![stalled.as_str(), why, advice];
    sentences.retain(|sentence| !sentence.is_empty());
    (title, sentences.join(" "))
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use lab_protocol::MemberNo;
    use lab_state::tape::{Bucket, Outcomes};

    use super::*;
    use crate::model::{quorum::Quorum, step::StepSummary};

    /// A bucket of 100 ms: writes acknowledged, writes that failed, and writes that wait at its
    /// end.
    fn bucket((ok, fail, waiting_writes): (u64, u64, u32)) -> Bucket {
        Bucket { writes: Outcomes { ok, fail, info: 0 }, waiting_writes, ..Bucket::default() }
    }

    #[test]
    fn the_outcome_of_recent_writes_is_measured() {
        const IDLE: (u64, u64, u32) = (0, 0, 0);
        const WELL: (u64, u64, u32) = (5, 0, 1);
        const WAITS: (u64, u64, u32) = (0, 0, 9);
        const FAILS: (u64, u64, u32) = (0, 5, 0);
        let stalled = |seconds| Writes::Stalled { seconds, waiting: 0 };
        for (case, buckets, expected) in [
            ("nothing was ever written", vec![(IDLE, 50)], Writes::Unknown),
            ("a first write is too recent", vec![(IDLE, 50), (WAITS, 3)], Writes::Unknown),
            ("all is well", vec![(WELL, 50)], Writes::Acknowledged),
            ("a write a second", vec![(WELL, 1), (IDLE, 9)], Writes::Acknowledged),
            ("the clients stopped", vec![(WELL, 50), (IDLE, 30)], Writes::Unknown),
            ("a short pause", vec![(WELL, 50), (WAITS, 9)], Writes::Acknowledged),
            ("writes wait", vec![(WELL, 50), (WAITS, 41)], stalled(4)),
            ("writes are refused at once", vec![(WELL, 50), (FAILS, 21)], stalled(2)),
            (
                "writes wait after a time without writes",
                vec![(WELL, 9), (IDLE, 90), (WAITS, 31)],
                stalled(3),
            ),
            ("the last one failed long ago", vec![(FAILS, 30), (IDLE, 20)], Writes::Unknown),
        ] {
            let mut tape = Tape::default();
            for (one, times) in buckets {
                tape.buckets.extend(std::iter::repeat_n(bucket(one), times));
            }
            assert_eq!(Writes::of(&tape), expected, "{case}");
        }
    }

    #[test]
    fn the_headline_contains_the_measured_result() {
        let stalled = |waiting| Writes::Stalled { seconds: 4, waiting };
        let well = Summary {
            has_state: true,
            may_command: true,
            connection: Connection::Live,
            leader: Some((MemberNo(1), 8)),
            client_writes: Writes::Acknowledged,
            ..Summary::default()
        };
        let lost = Quorum { lost: true, ..Quorum::default() };
        let broken = Summary { has_faults: true, ..well.clone() };
        let idle = Summary { client_writes: Writes::Unknown, ..well.clone() };
        for (summary, title, text) in [
            (Summary::default(), "Waiting for the lab", "Its processes are about to start."),
            (
                Summary { connection: Connection::Lost, ..well.clone() },
                "The lab does not answer",
                "This page shows the last state it sent.",
            ),
            (
                well.clone(),
                "m1 leads in term 8",
                "Crash it, and see how long writes wait for a new leader.",
            ),
            (Summary { may_command: false, ..well.clone() }, "m1 leads in term 8", ""),
            (
                idle.clone(),
                "m1 leads in term 8",
                "Crash it, and see how long the others need to elect a new leader.",
            ),
            (
                broken.clone(),
                "m1 leads in term 8",
                "Something is broken, and writes still succeed. Break more, or undo all faults.",
            ),
            (
                Summary { has_faults: true, ..idle.clone() },
                "m1 leads in term 8",
                "Something is broken. Let clients write to see whether it harms them.",
            ),
            // The fsync of the leader's disk is stuck.
            (
                Summary { client_writes: stalled(201), ..broken.clone() },
                "m1 leads in term 8, but writes wait",
                "201 writes wait; none has succeeded for 4 s. Undo all faults to let them through.",
            ),
            (
                Summary { client_writes: stalled(1), ..well.clone() },
                "m1 leads in term 8, but writes wait",
                "1 write waits; none has succeeded for 4 s.",
            ),
            (
                Summary { leader: None, client_writes: stalled(55), ..broken.clone() },
                "No leader now",
                "55 writes wait; none has succeeded for 4 s. After an election timeout, a member \
                 asks the others for their votes.",
            ),
            (
                Summary { leader: None, quorum: lost.clone(), client_writes: stalled(0), ..broken },
                "No majority",
                "No write has succeeded for 4 s. No leader can be elected until enough members are \
                 up and connected.",
            ),
            (
                Summary { quorum: lost, ..idle.clone() },
                "m1 still says that it leads in term 8",
                "It does not reach a majority, so it cannot commit new writes.",
            ),
            (
                Summary { step: Rc::new(StepSummary { on: true, ..Default::default() }), ..idle },
                "Time stands still",
                "No timer runs and no message arrives. Open Step by step to move one thing at a \
                 time.",
            ),
        ] {
            assert_eq!(headline(&summary), (title.to_owned(), text.to_owned()));
        }
    }
}
