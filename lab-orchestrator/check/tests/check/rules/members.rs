//! Histories in which members join, leave and restart.

use lab_check::{
    BootstrapMeasured, LeadershipHandedOver, NoUnexpectedExit, Restarted, ToleranceKept, Voters,
};
use lab_protocol::{Command, Ended, Event, MemberNo, Numbered, Process};
use lab_scenario::{Target, VotersAtEnd};

use super::lab::Lab;
use super::raft::faulty;
use super::{judge_all, judge_each};

#[test]
fn a_wrong_number_of_voters_is_found() {
    judge_each(|seed, plant| {
        let mut lab = Lab::new(seed, 3);
        for _ in 0..1 + lab.random.below(2) {
            lab.join();
            lab.run(5);
        }
        let removed = 1 + lab.random.below(3) as u8;
        if lab.random.below(2) == 0 {
            lab.leave(removed);
        }
        let is_kept = lab.members.contains_key(&removed);
        lab.converge();
        let mut exactly = u32::try_from(lab.voters.len()).expect("few");
        let mut without = vec![];
        if !is_kept {
            without.push(Target::Member(MemberNo(removed)));
        }
        match (plant, seed % 3) {
            (false, _) => {}
            (true, 0) => exactly -= 1,
            (true, 1) if is_kept => without.push(Target::Member(MemberNo(removed))),
            (true, _) => {
                let last = *lab.members.keys().next_back()?;
                lab.crash(last);
                lab.run(12);
            }
        }
        Some((Voters::new(&VotersAtEnd { exactly, with: Vec::new(), without }), lab.journal()))
    });
}

#[test]
fn moments_when_the_cluster_cannot_tolerate_a_failure_are_found() {
    judge_all(
        || ToleranceKept::new(1),
        |seed, plant| {
            let mut lab = Lab::new(seed, 5);
            for _ in 0..1 + lab.random.below(2) {
                let leader = lab.leader()?;
                let follower = *lab.members.keys().find(|number| **number != leader)?;
                lab.leave(follower);
                let heartbeats = 3 + lab.random.below(12);
                lab.run(heartbeats);
            }
            if plant {
                let failing = lab.voters.len().div_ceil(2) - 1;
                let dead: Vec<u8> = lab.members.keys().copied().take(failing).collect();
                dead.into_iter().for_each(|number| lab.crash(number));
                lab.run(25);
                lab.undo_faults();
            }
            lab.converge();
            Some(lab.journal())
        },
    );
}

#[test]
fn leaders_without_a_successor_are_found() {
    judge_all(LeadershipHandedOver::default, |seed, plant| {
        let mut lab = Lab::new(seed, 3);
        for _ in 0..2 {
            let leader = lab.leader()?;
            if !plant && !lab.transfer() {
                return None;
            }
            lab.crash(leader);
            let heartbeats = 3 + lab.random.below(30);
            lab.run(heartbeats);
            lab.undo_faults();
            lab.run(15);
        }
        lab.converge();
        Some(lab.journal())
    });
}

#[test]
fn members_that_were_not_restarted_are_found() {
    judge_all(
        || Restarted::new(1),
        |seed, plant| {
            let mut lab = Lab::new(seed, 3);
            let left_out = 1 + lab.random.below(3) as u8;
            lab.crash(left_out);
            lab.run(5);
            lab.restart(left_out);
            lab.run(15);
            lab.step(1);
            for number in (1..=3).filter(|number| !plant || *number != left_out) {
                lab.crash(number);
                lab.run(3);
                lab.restart(number);
                lab.run(15);
            }
            lab.converge();
            Some(lab.journal())
        },
    );
}

#[test]
fn members_that_end_by_themselves_are_found() {
    judge_all(NoUnexpectedExit::default, |seed, plant| {
        let mut lab = faulty(seed);
        let leader = lab.leader()?;
        let number = 1 + leader % 3;
        if plant {
            let ended = [Ended::Exit { code: 1 }, Ended::Signal { number: 6 }];
            let ended = ended[lab.random.below(2)].clone();
            lab.end(number, ended, false);
        } else if lab.members.len() == 5 {
            lab.leave(number);
        }
        lab.run(25);
        Some(lab.journal())
    });
}

#[test]
fn unrepaired_bootstraps_and_reused_cluster_tokens_are_found() {
    judge_all(
        || BootstrapMeasured::new(1, 2),
        |seed, plant| {
            let mut lab = Lab::new(seed, 3);
            let failed = 1 + lab.random.below(3) as u8;
            lab.crash(failed);
            lab.run(25);
            lab.step(1);
            if !plant || seed.is_multiple_of(2) {
                lab.restart(failed);
            }
            lab.run(25);
            lab.step(2);
            lab.command(Command::StartOver);
            let mut events = lab.journal();
            let (count, at_micros) = events.last().map(|last| (last.seq, last.at_micros))?;
            let mut again = Lab::new(!seed, 3);
            again.run(12);
            again.step(3);
            for Numbered { seq, at_micros: at, mut event } in again.journal() {
                if let Event::RunStarted { token, .. } = &mut event
                    && (!plant || !seed.is_multiple_of(2))
                {
                    *token = "another".into();
                }
                events.push(Numbered { seq: count + seq, at_micros: at_micros + at, event });
            }
            Some(events)
        },
    );
}

/// Whether the event is the end of a process.
pub(crate) fn is_end(event: &Event) -> bool {
    matches!(event, Event::Process { process: Process::Down { .. }, .. })
}
