//! Histories in which members fail while clients use the cluster.

use lab_check::{
    LoadPerSurvivor, MinorityLeaderResigns, MinorityTailTruncated, OnlyDeadMembersClients,
    ReadsSucceed, ReconnectsAtMost, SerializableReadsAnswer, ShortDeadlineEndsUnknown,
    WriteInElectionCompletes, WritesStopWithoutQuorum,
};
use lab_protocol::node_protocol::{Role, TraceEvent};
use lab_protocol::{Answer, Call, ClientNo, Event, MemberNo, Numbered, OpId, Outcome};
use lab_scenario::ClusterSettings;

use super::lab::Lab;
use super::raft::statuses;
use super::{insert, judge_all, remove};

/// Two followers in a cluster of five members crash.
fn two_followers_die(seed: u64, heartbeats: usize) -> (Vec<Numbered>, [u8; 2]) {
    let mut lab = Lab::new(seed, 5);
    lab.run(heartbeats);
    let leader = lab.leader().expect("it was just elected");
    let dead = [1 + leader % 5, 1 + (leader + 1) % 5];
    dead.iter().for_each(|number| lab.crash(*number));
    lab.run(heartbeats);
    lab.undo_faults();
    lab.converge();
    (lab.journal(), dead)
}

fn find(events: &[Numbered], is_wanted: impl Fn(&Event) -> bool) -> Option<usize> {
    events.iter().position(|numbered| is_wanted(&numbered.event))
}

/// The positions of the first crash command, and of the command that undoes it.
fn fault(events: &[Numbered]) -> Option<(usize, usize)> {
    use lab_protocol::Command::{Crash, UndoFaults};
    let began = |event: &Event| matches!(event, Event::Asked { command: Crash { .. }, .. });
    let ended = |event: &Event| matches!(event, Event::Asked { command: UndoFaults, .. });
    Some((find(events, began)?, find(events, ended)?))
}

/// The operations for which `is_wanted` returns true, with the positions of their invocation and
/// return.
fn operations(
    events: &[Numbered],
    is_wanted: impl Fn(ClientNo, MemberNo, &Call) -> bool,
) -> Vec<(OpId, usize, usize)> {
    let returned = |wanted: OpId| {
        find(events, |event| matches!(event, Event::Returned { op, .. } if *op == wanted))
    };
    let operation = |(position, numbered): (usize, &Numbered)| match &numbered.event {
        Event::Invoked { op, client, member, call } if is_wanted(*client, *member, call) => {
            Some((*op, position, returned(*op)?))
        }
        _ => None,
    };
    events.iter().enumerate().filter_map(operation).collect()
}

fn set_outcome(events: &mut [Numbered], position: usize, to: Outcome) {
    if let Event::Returned { outcome, .. } = &mut events[position].event {
        *outcome = to;
    }
}

fn acknowledged() -> Outcome {
    Outcome::Ok(Answer { revision: 9, term: 2, value: None, number: 0 })
}

fn failed() -> Outcome {
    Outcome::Fail { error: "refused".into() }
}

#[test]
fn reads_that_fail_with_a_dead_member_are_found() {
    judge_all(
        || ReadsSucceed::new(5),
        |seed, plant| {
            let (mut events, _) = two_followers_die(seed, 20);
            if plant {
                let (began, ended) = fault(&events)?;
                let reads = operations(&events, |client, _, call| {
                    !client.is_pinned() && matches!(call, Call::Get { .. })
                });
                // The reports of both crashes are among the events directly after the command.
                let (.., position) = *reads
                    .iter()
                    .find(|(_, from, to)| (began + 9..ended).contains(from) && *to < ended)?;
                set_outcome(&mut events, position, failed());
            }
            Some(events)
        },
    );
}

#[test]
fn clients_that_reconnect_too_often_are_found() {
    judge_all(
        || ReconnectsAtMost::new(5, 2),
        |seed, plant| {
            let (mut events, _) = two_followers_die(seed, 20);
            if plant {
                let moved = find(&events, |event| matches!(event, Event::Reconnected { .. }))?;
                let again = events[moved].event.clone();
                insert(&mut events, moved, again.clone());
                insert(&mut events, moved, again);
            }
            Some(events)
        },
    );
}

#[test]
fn clients_that_leave_a_living_member_are_found() {
    judge_all(OnlyDeadMembersClients::default, |seed, plant| {
        let (mut events, dead) = two_followers_die(seed, 20);
        if plant {
            let (began, ended) = fault(&events)?;
            let (from, to) = (MemberNo(1 + (dead[1] + seed as u8 % 3) % 5), MemberNo(dead[0]));
            let client =
                events[..began].iter().rev().find_map(|numbered| match numbered.event {
                    Event::Invoked { client, member, .. } if member == from => Some(client),
                    _ => None,
                })?;
            insert(&mut events, (began + ended) / 2, Event::Reconnected { client, from, to });
        }
        Some(events)
    });
}

#[test]
fn clients_that_stay_with_a_dead_member_are_found() {
    judge_all(
        || LoadPerSurvivor::new(50),
        |seed, plant| {
            let (mut events, dead) = two_followers_die(seed, 100);
            if plant {
                let moved = |event: &Event| matches!(event, Event::Reconnected { .. });
                let position = find(&events, moved)?;
                let Event::Reconnected { client, from, .. } = events[position].event else {
                    return None;
                };
                assert!(dead.contains(&from.0), "only their clients move");
                remove(&mut events, |numbered| match numbered.event {
                    Event::Reconnected { client: other, .. } => other == client,
                    _ => false,
                });
                let (_, ended) = fault(&events)?;
                let own = operations(&events, |other, _, _| other == client);
                for (_, invoked_at, to) in
                    own.into_iter().filter(|(_, from, to)| *from > position && *to < ended)
                {
                    set_outcome(&mut events, to, failed());
                    if let Event::Invoked { member, .. } = &mut events[invoked_at].event {
                        *member = from;
                    }
                }
            }
            Some(events)
        },
    );
}

/// The leader crashes, and followers get puts with a long and a short deadline before the election.
fn leader_dies(seed: u64) -> Option<(Vec<Numbered>, [Vec<OpId>; 2])> {
    let mut lab = Lab::new(seed, [3, 5][usize::from(seed.is_multiple_of(3))]);
    lab.run(10);
    let dead = lab.leader()?;
    lab.crash(dead);
    let heartbeats = 1 + lab.random.below(3);
    lab.run(heartbeats);
    let mut puts = [vec![], vec![]];
    for follower in lab.members.keys().copied().filter(|number| *number != dead).collect::<Vec<_>>()
    {
        for (kind, deadline) in [10_000_000, 200_000].into_iter().enumerate() {
            let value = format!("{kind}-{follower}");
            let call = Call::Put { key: format!("d/{follower}"), value };
            puts[kind].push(OpId(lab.invoke(follower, call, deadline)));
        }
    }
    while lab.leader().is_none() {
        lab.run(1);
    }
    lab.run(12);
    lab.undo_faults();
    lab.converge();
    Some((lab.journal(), puts))
}

fn returned(events: &[Numbered], wanted: OpId) -> Option<usize> {
    find(events, |event| matches!(event, Event::Returned { op, .. } if *op == wanted))
}

#[test]
fn writes_that_end_before_the_election_or_fail_after_it_are_found() {
    judge_all(
        || WriteInElectionCompletes::new(2),
        |seed, plant| {
            let (mut events, [long, _]) = leader_dies(seed)?;
            if plant {
                let position = returned(&events, long[0])?;
                if seed.is_multiple_of(2) {
                    set_outcome(&mut events, position, Outcome::Info { error: "gave up".into() });
                } else {
                    let sent = |event: &Event| matches!(event, Event::Invoked { op, .. } if *op == long[0]);
                    let early = events[position].event.clone();
                    let sent = find(&events, sent)?;
                    events.remove(position);
                    insert(&mut events, sent, early);
                }
            }
            Some(events)
        },
    );
}

#[test]
fn writes_with_a_short_deadline_and_a_known_outcome_are_found() {
    judge_all(
        || ShortDeadlineEndsUnknown::new(2),
        |seed, plant| {
            let (mut events, [_, short]) = leader_dies(seed)?;
            if plant {
                let position = returned(&events, short[0])?;
                let outcome = if seed.is_multiple_of(2) { failed() } else { acknowledged() };
                set_outcome(&mut events, position, outcome);
            }
            Some(events)
        },
    );
}

/// Three of five members crash, and clients use the other two.
fn majority_dies(seed: u64) -> Vec<Numbered> {
    let mut lab = Lab::new(seed, 5);
    lab.run(10);
    let first = 1 + lab.random.below(5) as u8;
    for number in [first, 1 + first % 5, 1 + (first + 1) % 5] {
        lab.crash(number);
    }
    lab.run(5);
    for number in [1 + (first + 2) % 5, 1 + (first + 3) % 5] {
        let key = "d/1".to_owned();
        lab.invoke(number, Call::Put { key: key.clone(), value: number.to_string() }, 1_000_000);
        lab.invoke(number, Call::Get { key, serializable: true }, 1_000_000);
    }
    lab.run(20);
    lab.undo_faults();
    lab.converge();
    lab.journal()
}

#[test]
fn writes_without_a_majority_are_found() {
    judge_all(
        || WritesStopWithoutQuorum::new(2),
        |seed, plant| {
            let mut events = majority_dies(seed);
            if plant {
                let writes =
                    operations(&events, |client, _, call| client.is_pinned() && call.is_write());
                set_outcome(&mut events, writes[0].2, acknowledged());
            }
            Some(events)
        },
    );
}

#[test]
fn serializable_reads_that_need_a_majority_are_found() {
    judge_all(
        || SerializableReadsAnswer::new(1),
        |seed, plant| {
            let mut events = majority_dies(seed);
            if plant {
                let reads =
                    operations(&events, |client, _, call| client.is_pinned() && !call.is_write());
                set_outcome(&mut events, reads[0].2, failed());
            }
            Some(events)
        },
    );
}

/// The leader is cut off, alone or with a follower, and clients write through it.
fn leader_is_cut_off(seed: u64) -> Option<(Vec<Numbered>, MemberNo)> {
    let mut lab = Lab::new(seed, 5);
    lab.run(10);
    let leader = lab.leader()?;
    match lab.random.below(2) {
        0 => lab.cut_off(&[leader]),
        _ => lab.cut_off(&[leader, 1 + leader % 5]),
    }
    lab.run(3);
    for number in 0..3 {
        let call = Call::Put { key: "d/1".into(), value: number.to_string() };
        lab.invoke(leader, call, 1_500_000);
    }
    lab.run(45);
    lab.undo_faults();
    lab.converge();
    Some((lab.journal(), MemberNo(leader)))
}

/// The positions of the first cut link, and of the command that heals it.
fn cut(events: &[Numbered]) -> Option<(usize, usize)> {
    let cut = find(events, |event| matches!(event, Event::LinkChanged { .. }))?;
    let undone = |event: &Event| {
        matches!(event, Event::Asked { command: lab_protocol::Command::UndoFaults, .. })
    };
    Some((cut, find(events, undone)?))
}

#[test]
fn minority_leaders_that_do_not_step_down_are_found() {
    let check = || {
        let within = "2ET".parse().expect("a time");
        MinorityLeaderResigns::new(within, ClusterSettings::default().unit_lengths())
    };
    judge_all(check, |seed, plant| {
        let (mut events, leader) = leader_is_cut_off(seed)?;
        if plant {
            let (cut, healed) = cut(&events)?;
            let led = statuses(&mut events)
                .filter(|(position, member, _)| *position < cut && *member == leader);
            let term = led.last()?.2.term;
            for (position, member, status) in statuses(&mut events) {
                if member == leader && (cut..healed).contains(&position) {
                    (status.role, status.term) = (Role::Leader, term);
                }
            }
            let (from, until) = (events[cut].seq, events[healed].seq);
            remove(&mut events, |numbered| match &numbered.event {
                Event::Trace { member, traced } if *member == leader => {
                    matches!(traced.event, TraceEvent::Became { .. })
                        && (from..until).contains(&numbered.seq)
                }
                _ => false,
            });
        }
        Some(events)
    });
}

#[test]
fn minority_entries_that_are_kept_or_acknowledged_are_found() {
    judge_all(
        || MinorityTailTruncated::new(1),
        |seed, plant| {
            let (mut events, leader) = leader_is_cut_off(seed)?;
            let (cut, healed) = cut(&events)?;
            if plant && seed.is_multiple_of(2) {
                let writes = operations(&events, |client, member, call| {
                    client.is_pinned() && member == leader && call.is_write()
                });
                set_outcome(&mut events, writes[0].2, acknowledged());
            } else if plant {
                let old = statuses(&mut events)
                    .filter(|(position, member, _)| *position < healed && *member == leader);
                let old = old.last()?.2.clone();
                for (position, member, status) in statuses(&mut events) {
                    if member == leader && position > healed {
                        status.terms.clone_from(&old.terms);
                        status.last = old.last.max(status.last);
                        (status.commit, status.applied) = (status.last, status.last);
                    }
                }
                let after = events[cut].seq;
                remove(&mut events, |numbered| match &numbered.event {
                    Event::Trace { member, traced } if *member == leader => {
                        matches!(traced.event, TraceEvent::Truncated { .. }) && numbered.seq > after
                    }
                    _ => false,
                });
            }
            Some(events)
        },
    );
}
