//! Histories in which a cluster loses all disks and is restored from a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use lab_check::{
    AckedNotLost, BackupsBoundLoss, IdentityChanged, IdentityKept, Linearizable, LostWrites,
    MembersEqual, WatchesResume, WritesResumed,
};
use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{
    Backup, BackupVerdict, Call, ClientNo, Ended, Event, KeyRange, MemberNo, Numbered, Outcome,
    Process, ReadBack, Row, WatchContent, WatchEvent, WatchEventKind, WatchId, WatchRequest,
    WatchResponse,
};

use super::lab::Lab;
use super::members::is_end;
use super::raft::faulty;
use super::{insert, judge_all, judge_each, started};
use crate::made::Random;

/// A run in which all disks are lost, and the revision of the snapshot that was restored.
fn restored(seed: u64, with_old_token: bool) -> (Lab, i64) {
    let mut lab = Lab::new(seed, 3);
    lab.run(30);
    let entry = lab.entries() - lab.random.below(8);
    let revision = lab.restore(entry, with_old_token);
    while lab.leader().is_none() {
        lab.run(1);
    }
    lab.run(30);
    (lab, revision)
}

#[test]
fn writes_that_a_restore_loses_are_counted() {
    judge_each(|seed, plant| {
        let (mut lab, snapshot) = restored(seed, false);
        lab.read_back();
        let events = lab.journal();
        let wiped = events.iter().position(|numbered| is_end(&numbered.event))?;
        let is_lost_write = |event: &Event| match event {
            Event::Returned { outcome: Outcome::Ok(answer), op } => {
                let is_put = |numbered: &Numbered| match &numbered.event {
                    Event::Invoked { op: invoked, call, .. } => invoked == op && call.is_write(),
                    _ => false,
                };
                answer.revision > snapshot && events.iter().any(is_put)
            }
            _ => false,
        };
        let lost = events[..wiped].iter().filter(|numbered| is_lost_write(&numbered.event)).count();
        let lost = u32::try_from(lost).expect("few");
        let at_most = if plant { lost.checked_sub(1)? } else { lost };
        Some((LostWrites::new(at_most), events))
    });
}

#[test]
fn an_old_identity_is_found_after_a_restore() {
    judge_all(IdentityChanged::default, |seed, plant| Some(restored(seed, plant).0.journal()));
}

#[test]
fn a_new_identity_is_found() {
    judge_all(IdentityKept::default, |seed, plant| match plant {
        true => Some(restored(seed, false).0.journal()),
        false => Some(faulty(seed).journal()),
    });
}

#[test]
fn keys_that_a_restored_cluster_lacks_are_found() {
    let make = |seed: u64, plant: bool| {
        let (mut lab, snapshot) = restored(seed, false);
        lab.read_back();
        let mut events = lab.journal();
        if plant {
            let acknowledged = acknowledged_values(&events);
            let read = first_read(&mut events)?;
            let is_kept = |(_, value, revision): &(String, String, i64)| {
                *revision <= snapshot && acknowledged.contains(value)
            };
            let kept = read.rows.iter().position(is_kept)?;
            read.rows.remove(kept);
        }
        Some(events)
    };
    judge_all(|| AckedNotLost::new(1), make);
    judge_all(|| Linearizable::new(1), make);
    judge_all(MembersEqual::default, make);
}

/// The values of the puts that were acknowledged.
fn acknowledged_values(events: &[Numbered]) -> BTreeSet<String> {
    let mut open = BTreeMap::new();
    let mut values = BTreeSet::new();
    for numbered in events {
        match &numbered.event {
            Event::Invoked { op, call: Call::Put { value, .. }, .. } => {
                open.insert(*op, value.clone());
            }
            Event::Returned { op, outcome } if outcome.is_ok() => values.extend(open.remove(op)),
            _ => {}
        }
    }
    values
}

fn first_read(events: &mut [Numbered]) -> Option<&mut ReadBack> {
    events.iter_mut().find_map(|numbered| match &mut numbered.event {
        Event::ReadBack(read) => Some(read.as_mut()),
        _ => None,
    })
}

#[test]
fn a_cluster_that_accepts_no_more_writes_is_found() {
    judge_all(
        || WritesResumed::new(3),
        |seed, plant| {
            let (mut lab, _) = restored(seed, false);
            lab.converge();
            let mut events = lab.journal();
            if plant {
                let last = events.iter().rposition(|numbered| is_end(&numbered.event))?;
                for numbered in &mut events[last..] {
                    if let Event::Returned { outcome, .. } = &mut numbered.event {
                        *outcome = Outcome::Info { error: "no answer".into() };
                    }
                }
            }
            Some(events)
        },
    );
}

#[test]
fn watches_that_wait_for_a_lost_revision_are_found() {
    judge_all(
        || WatchesResume::new(3),
        |seed, plant| {
            let (mut lab, _) = restored(seed, false);
            lab.converge();
            let mut events = lab.journal();
            let keys = KeyRange { key: "w/".into(), end: Some("w0".into()) };
            let (prev_kv, progress_notify) = (false, false);
            let request =
                WatchRequest { keys, start_revision: 0, filters: vec![], prev_kv, progress_notify };
            let (watch, client, member) = (WatchId(1), ClientNo(800), MemberNo(1));
            insert(&mut events, 1, Event::WatchOpened { watch, client, member, request });
            let restored = |numbered: &Numbered| matches!(numbered.event, Event::Restored { .. });
            let restored = events.iter().rposition(restored)?;
            let writes: Vec<usize> = (restored..events.len())
                .filter(|position| match &events[*position].event {
                    Event::Returned { op, outcome } if outcome.is_ok() => {
                        events.iter().any(|numbered| match &numbered.event {
                            Event::Invoked { op: invoked, call, .. } => {
                                invoked == op && call.is_write()
                            }
                            _ => false,
                        })
                    }
                    _ => false,
                })
                .collect();
            let received = if plant { 1 } else { writes.len() };
            for position in writes.iter().take(received).rev() {
                let (kind, row) = (WatchEventKind::Put, Row::default());
                let content = WatchContent::Events(vec![WatchEvent { kind, row, prev: None }]);
                let response = Box::new(WatchResponse { revision: 1, content });
                insert(&mut events, *position, Event::WatchHeard { watch, response });
            }
            (writes.len() > 3).then_some(events)
        },
    );
}

#[test]
fn restores_that_lose_more_than_they_must_are_found() {
    judge_all(
        || BackupsBoundLoss::new(2),
        |seed, plant| {
            let mut random = Random::new(seed);
            let mut events = vec![started("raft-node 0.1.0", 2)];
            let (every_millis, keep, verify) = (1000, 9, true);
            events.push(Event::BackupsChanged { every_millis, keep, verify });
            let mut good = Vec::new();
            for number in 1..=3 + random.below(4) as u64 {
                let file = format!("{number}.db");
                let revision = i64::try_from(10 * number).expect("small");
                let backup = |verdict| {
                    let at_micros = number * 1_000_000;
                    Event::Backup(Backup { file: file.clone(), revision, at_micros, verdict })
                };
                events.push(backup(BackupVerdict::Verified));
                good.push(revision);
                // At least one backup is damaged later, and at least one stays good.
                if number == 2 || number > 2 && random.below(4) == 0 {
                    events.push(backup(BackupVerdict::Damaged { why: "a byte".into() }));
                    good.pop();
                }
            }
            for member in [MemberNo(1), MemberNo(2)] {
                let ended = Ended::Signal { number: 9 };
                events.push(Event::Process {
                    member,
                    process: Process::Down { ended, asked: true, wiped: true },
                });
            }
            let newest = *good.last()?;
            let revision = if plant { newest - 10 } else { newest };
            let (member, cluster) = (MemberNo(1), ClusterId(9));
            events.push(Event::Restored { member, cluster, revision, began_at: revision });
            let numbered = |(seq, event)| Numbered { seq, at_micros: 100_000_000 + seq, event };
            Some((1..).zip(events).map(numbered).collect())
        },
    );
}
