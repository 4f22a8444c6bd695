//! Tests every kind of fault on real processes: it takes effect, and it can be ended.

mod clocks;

use std::collections::BTreeSet;
use std::time::Duration;

use lab_protocol::node_protocol::{FrameKind, Role, TraceEvent};
use lab_protocol::state::LabState;
use lab_protocol::{
    Call, Command, CommandSource, Damage, Delivery, Ended, Event, Fault, HeldOrder, Link,
    LinkCondition, LossReason, Mangling, MemberFile, MemberNo, MessageKinds, Outcome, Process,
    WorkloadSpec,
};
use testkit::eventually;

use crate::processes::is_stopped;
use crate::test_cluster::TestCluster;

const CLIENTS: MemberNo = MemberNo::CLIENTS;

fn link(from: MemberNo, to: MemberNo) -> Link {
    Link { from, to }
}

fn is_trace(event: &Event, of: MemberNo, is_it: impl Fn(&TraceEvent) -> bool) -> bool {
    matches!(event, Event::Trace { member, traced } if *member == of && is_it(&traced.event))
}

/// Returns whether a member lost its connection to a peer.
fn lost_a_peer(event: &Event, of: MemberNo) -> bool {
    is_trace(event, of, |trace| matches!(trace, TraceEvent::Peer { connected: false, .. }))
}

fn found_a_peer(event: &Event, of: MemberNo) -> bool {
    is_trace(event, of, |trace| matches!(trace, TraceEvent::Peer { connected: true, .. }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_link_keeps_its_connections_and_delivers_late() {
    let mut cluster = TestCluster::steady().await;
    // Hold a follower's answers: a held heartbeat would cause an election.
    let (leader, follower, _) = cluster.wait_until_healthy().await;
    let held = link(follower, leader);
    cluster.skip_to_now();
    cluster.run(Command::SetLink { link: held, condition: LinkCondition::Held }).await;
    cluster.wait_until("held messages", |state| state.held.len() >= 4).await;
    let numbers: Vec<_> = cluster.state().held.keys().copied().take(3).collect();
    let [first, second, third] = numbers[..] else { panic!("three of four") };
    cluster.run(Command::Held { number: first, order: HeldOrder::Release }).await;
    cluster.run(Command::Held { number: second, order: HeldOrder::Drop }).await;
    cluster.run(Command::Held { number: third, order: HeldOrder::Duplicate }).await;
    cluster.refused(Command::Held { number: first, order: HeldOrder::Drop }, "no link holds").await;
    cluster.run(Command::SetLink { link: held, condition: LinkCondition::Open }).await;
    let (mut sent_again, mut dropped) = (false, false);
    let mut landed = BTreeSet::new();
    let mut reset = false;
    cluster
        .wait_for_event("the open link", |event| {
            match event {
                Event::MessageReleased { number, .. } => {
                    landed.insert(*number);
                }
                Event::MessageLost { number, why: LossReason::Dropped } => {
                    dropped |= *number == second
                }
                Event::Message(message) => {
                    let lands = matches!(message.fate, Delivery::Lands { .. });
                    sent_again |= message.link == held && lands && landed.contains(&third);
                }
                _ => reset |= lost_a_peer(event, follower) || lost_a_peer(event, leader),
            }
            matches!(event, Event::LinkChanged { condition: LinkCondition::Open, .. })
        })
        .await;
    assert!(dropped && sent_again && landed.contains(&first) && landed.contains(&third));
    assert!(!reset, "no connection ended");
    assert!(cluster.state().held.is_empty(), "healed");
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_can_be_reset_refused_and_half_open() {
    let mut cluster = TestCluster::steady().await;
    let (leader, follower, _) = cluster.wait_until_healthy().await;
    // Reset: the connections end, and new ones are opened at once.
    cluster.skip_to_now();
    cluster.run(Command::ResetLink { link: link(leader, follower) }).await;
    let is_reset =
        |event: &Event| matches!(event, Event::LinkReset { connections, .. } if *connections > 0);
    // Only the leader's reports count. Those of two members arrive in any order, so a late one
    // could be taken for the effect of the next fault.
    let is_closed = |event: &Event| lost_a_peer(event, leader);
    let is_opened = |event: &Event| found_a_peer(event, leader);
    cluster.wait_for_event("a reset", is_reset).await;
    cluster.wait_for_event("a closed connection", is_closed).await;
    cluster.wait_for_event("a new connection", is_opened).await;
    cluster.wait_until_healthy().await;

    // Refused: connections end, and new ones are refused until the link is healed.
    cluster.skip_to_now();
    cluster
        .run(Command::SetLink { link: link(leader, follower), condition: LinkCondition::Refused })
        .await;
    cluster.wait_for_event("a closed connection", is_closed).await;
    cluster
        .run(Command::SetLink { link: link(leader, follower), condition: LinkCondition::Open })
        .await;
    cluster.wait_for_event("a new connection", is_opened).await;
    cluster.wait_until_healthy().await;

    // Half open: messages pass. If one member closes the connection, the other does not notice.
    for half in [link(leader, follower), link(follower, leader)] {
        cluster.run(Command::SetLink { link: half, condition: LinkCondition::HalfOpen }).await;
    }
    cluster.skip_to_now();
    let lands = |event: &Event| {
        matches!(event, Event::Message(message)
            if message.link == link(leader, follower)
                && matches!(message.fate, Delivery::Lands { .. }))
    };
    cluster.wait_for_event("a message on the half-open link", lands).await;
    cluster.run(Command::Crash { member: follower }).await;
    let mut noticed = false;
    let is_lost = |event: &Event| {
        matches!(event, Event::Message(message)
            if message.link == link(leader, follower)
                && message.fate == Delivery::Lost(LossReason::ReceiverDown))
    };
    cluster
        .wait_for_event("a message to the member that is gone", |event| {
            noticed |= lost_a_peer(event, leader);
            is_lost(event)
        })
        .await;
    assert!(!noticed, "the leader did not notice that {follower} is gone");
    for half in [link(leader, follower), link(follower, leader)] {
        cluster.run(Command::SetLink { link: half, condition: LinkCondition::Open }).await;
    }
    cluster.wait_for_event("the closed connection", is_closed).await;
    cluster.run(Command::Restart { member: follower }).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_can_be_slow_throttled_cut_and_flapping() {
    let mut cluster = TestCluster::steady().await;
    let (leader, follower, _) = cluster.wait_until_healthy().await;
    let leader_to_follower = link(leader, follower);
    let late = |by: u64, event: &Event, at_micros: u64| {
        matches!(event, Event::Message(message) if message.link == leader_to_follower
            && matches!(message.fate, Delivery::Lands { at_micros: lands } if lands > at_micros + by))
    };
    for condition in [
        LinkCondition::Delayed { millis: 60, jitter_millis: 20 },
        LinkCondition::Throttled { bytes_per_second: 3_000 },
    ] {
        cluster.skip_to_now();
        cluster.run(Command::SetLink { link: leader_to_follower, condition }).await;
        let clock = cluster.state().at_micros;
        cluster.wait_for_event("a late message", |event| late(50_000, event, clock)).await;
        cluster
            .run(Command::SetLink { link: leader_to_follower, condition: LinkCondition::Open })
            .await;
    }
    cluster.wait_until_healthy().await;
    cluster.skip_to_now();
    cluster.run(Command::SetLink { link: leader_to_follower, condition: LinkCondition::Cut }).await;
    let cut = |event: &Event| {
        matches!(event, Event::Message(message)
            if message.link == leader_to_follower && message.fate == Delivery::Lost(LossReason::Cut))
    };
    cluster.wait_for_event("a lost message", cut).await;
    cluster
        .run(Command::SetLink { link: leader_to_follower, condition: LinkCondition::Open })
        .await;
    cluster.wait_until_healthy().await;

    let flapping = Fault::Flapping { link: leader_to_follower, up_millis: 150, down_millis: 50 };
    cluster.skip_to_now();
    cluster.run(Command::Inject { fault: flapping }).await;
    for _ in 0..3 {
        let changed_to = |condition: LinkCondition| {
            move |event: &Event| {
                *event == Event::LinkChanged { link: leader_to_follower, condition }
            }
        };
        cluster.wait_for_event("a cut", changed_to(LinkCondition::Cut)).await;
        cluster.wait_for_event("the end of the cut", changed_to(LinkCondition::Open)).await;
    }
    assert_eq!(cluster.state().faults.len(), 1);
    cluster.run(Command::Lift { fault: flapping }).await;
    cluster
        .wait_until("an open link", |state| {
            state.links[&leader_to_follower].condition == LinkCondition::Open
        })
        .await;
    assert!(cluster.state().faults.is_empty());
    cluster.refused(Command::Lift { fault: flapping }, "no such fault").await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_link_can_drop_duplicate_and_reorder_messages_of_a_kind() {
    let mut cluster = TestCluster::steady().await;
    let (leader, follower, _) = cluster.wait_until_healthy().await;
    let leader_to_follower = link(leader, follower);
    let mangled = |how, percent, only| LinkCondition::Mangled { how, percent, only };
    cluster.skip_to_now();
    let drop = mangled(Mangling::Drop, 50, MessageKinds::Heartbeats);
    cluster.run(Command::SetLink { link: leader_to_follower, condition: drop }).await;
    let (mut lost, mut others) = (0, 0);
    cluster
        .wait_for_event("lost heartbeats", |event| {
            if let Event::Message(message) = event
                && message.fate == Delivery::Lost(LossReason::Chance)
            {
                lost += u32::from(message.kind == FrameKind::Heartbeat);
                others += u32::from(message.kind != FrameKind::Heartbeat);
            }
            lost >= 3
        })
        .await;
    assert_eq!(others, 0);

    cluster.skip_to_now();
    let duplicate = mangled(Mangling::Duplicate, 100, MessageKinds::Appends);
    cluster.run(Command::SetLink { link: leader_to_follower, condition: duplicate }).await;
    let mut before = None;
    cluster
        .wait_for_event("a duplicated message", |event| match event {
            Event::Message(message)
                if message.link == leader_to_follower && message.entries > 0 =>
            {
                let same = (message.index, message.term, message.entries);
                let twice = before == Some(same);
                before = Some(same);
                twice
            }
            _ => false,
        })
        .await;

    cluster.skip_to_now();
    let reorder = mangled(Mangling::Reorder, 50, MessageKinds::Appends);
    cluster.run(Command::SetLink { link: leader_to_follower, condition: reorder }).await;
    let mut latest = 0;
    cluster
        .wait_for_event("a message that overtakes another", |event| match event {
            Event::Message(message) if message.link == leader_to_follower => match message.fate {
                Delivery::Lands { at_micros } => {
                    let overtakes = at_micros < latest;
                    latest = latest.max(at_micros);
                    overtakes
                }
                Delivery::Lost(_) | Delivery::Held => false,
            },
            _ => false,
        })
        .await;
    cluster
        .run(Command::SetLink { link: leader_to_follower, condition: LinkCondition::Open })
        .await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_whose_answer_is_lost_has_an_unknown_outcome_but_takes_effect() {
    let mut cluster = TestCluster::steady().await;
    let (leader, _, _) = cluster.wait_until_healthy().await;
    cluster.run(Command::SetWorkload { spec: WorkloadSpec::idle() }).await;
    let get = || Command::invoke(leader, Call::Get { key: "k".into(), serializable: false });
    // Open a connection before answers are held: over a held link, the client could not connect.
    cluster.run(get()).await;
    let answers = link(leader, CLIENTS);
    cluster.run(Command::SetLink { link: answers, condition: LinkCondition::Held }).await;
    assert_eq!(cluster.state().client_links[&answers], LinkCondition::Held);
    cluster.skip_to_now();
    let revision = |state: &LabState, of| state.members[&of].status.as_ref().map(|s| s.revision);
    let before = revision(&cluster.state(), leader);
    let call = Call::Put { key: "k".into(), value: "v".into() };
    let put = Command::Invoke { member: leader, call, deadline_millis: 1_500 };
    cluster.run(put).await;
    let unknown =
        |event: &Event| matches!(event, Event::Returned { outcome: Outcome::Info { .. }, .. });
    cluster.wait_for_event("an unknown outcome", unknown).await;
    cluster.wait_until("the write", |state| revision(state, leader) > before).await;
    cluster.run(Command::SetLink { link: answers, condition: LinkCondition::Open }).await;
    assert!(cluster.state().client_links.is_empty());
    cluster.skip_to_now();
    cluster.run(get()).await;
    let seen = |event: &Event| {
        matches!(event, Event::Returned { outcome: Outcome::Ok(answer), .. }
            if answer.value.as_ref().is_some_and(|(value, _)| value == "v"))
    };
    cluster.wait_for_event("the value", seen).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_can_open_no_more_files_loses_its_leader() {
    let cluster = TestCluster::under_load(400).await;
    let (leader, follower, _) = cluster.wait_until_healthy().await;
    let few = Fault::FewFiles { member: follower, files: 10 };
    cluster.run(Command::Inject { fault: few }).await;
    for link in [link(leader, follower), link(follower, leader)] {
        cluster.run(Command::ResetLink { link }).await;
    }
    let leader_of = |state: &LabState| state.members[&follower].status.as_ref()?.leader;
    cluster.wait_until("a follower without a leader", |state| leader_of(state).is_none()).await;
    cluster.run(Command::Lift { fault: few }).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarting_member_returns_although_its_old_process_ends_late() {
    let mut cluster = TestCluster::steady().await;
    let (_, member, _) = cluster.wait_until_healthy().await;
    let fault = Fault::Restarting { member, up_millis: 60_000, down_millis: 60_000 };
    cluster.skip_to_now();
    // A killed process needs longer than this to end.
    cluster.run(Command::For { millis: 1, command: Box::new(Command::Inject { fault }) }).await;
    let is_up = |event: &Event| matches!(event, Event::Process { process: Process::Up { .. }, .. });
    cluster.wait_for_event("a new process", is_up).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_can_be_starved_restarted_and_paused_for_a_time() {
    let mut cluster = TestCluster::steady().await;
    let (_, follower, _) = cluster.wait_until_healthy().await;
    let starved = Fault::Starved { member: follower, percent: 30 };
    cluster.run(Command::Inject { fault: starved }).await;
    let Process::Up { pid } = cluster.state().members[&follower].process else { panic!("up") };
    for _ in 0..2 {
        eventually("a stopped process", async || is_stopped(pid)).await;
        eventually("a running process", async || !is_stopped(pid)).await;
    }
    cluster.run(Command::Lift { fault: starved }).await;
    let mut samples_running = 0;
    eventually("a process that goes on running", async || {
        samples_running = if is_stopped(pid) { 0 } else { samples_running + 1 };
        samples_running == 20
    })
    .await;
    cluster.wait_until_healthy().await;

    let restarting = Fault::Restarting { member: follower, up_millis: 700, down_millis: 200 };
    cluster.skip_to_now();
    cluster.run(Command::Inject { fault: restarting }).await;
    for _ in 0..2 {
        let down = |event: &Event| {
            matches!(event, Event::Process { member, process: Process::Down { asked: true, .. } }
                if *member == follower)
        };
        cluster.wait_for_event("a stopped process", down).await;
        let up = |event: &Event| matches!(event, Event::Process { member, process: Process::Up { .. } } if *member == follower);
        cluster.wait_for_event("a started process", up).await;
    }
    // Another fault must take effect in every state of the process.
    let slow = Fault::SlowSync { member: follower, millis: 5 };
    for _ in 0..10 {
        cluster.run(Command::Inject { fault: slow }).await;
        tokio::time::sleep(Duration::from_millis(90)).await;
        cluster.run(Command::Lift { fault: slow }).await;
    }
    // The process may be down, up, or starting.
    for _ in 0..6 {
        cluster.run(Command::UndoFaults).await;
        cluster.run(Command::Inject { fault: restarting }).await;
        tokio::time::sleep(Duration::from_millis(190)).await;
    }
    // The end of the fault is complete when the member runs, also directly after its crash.
    for _ in 0..6 {
        cluster.run(Command::UndoFaults).await;
        let process = cluster.state().members[&follower].process.clone();
        assert!(matches!(process, Process::Up { .. }), "{process:?}");
        cluster.run(Command::Inject { fault: restarting }).await;
    }
    cluster.run(Command::UndoFaults).await;
    cluster.run(Command::Crash { member: follower }).await;
    let restart =
        || cluster.lab.handle().submit(CommandSource::Call, Command::Restart { member: follower });
    let (first, second) = tokio::join!(restart(), restart());
    first.expect("started");
    // The second command waits for the same start, unless it comes after it.
    assert!(
        second.as_ref().err().is_none_or(|why| why.to_string().contains("is up")),
        "{second:?}"
    );
    cluster.wait_until_healthy().await;

    cluster.skip_to_now();
    let pause = Box::new(Command::Pause { member: follower });
    cluster.run(Command::For { millis: 300, command: pause }).await;
    let paused = |event: &Event| {
        matches!(event, Event::Process { member, process: Process::Paused { .. } }
            if *member == follower)
    };
    cluster.wait_for_event("a paused process", paused).await;
    let resumed = |event: &Event| {
        matches!(event, Event::Asked { by: CommandSource::Lab, command: Command::Resume { member }, .. }
            if *member == follower)
    };
    cluster.wait_for_event("the lab's command to resume", resumed).await;
    cluster.wait_until_healthy().await;
    let wipe = Box::new(Command::Wipe { member: follower });
    cluster.refused(Command::For { millis: 300, command: wipe }, "still runs").await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_can_be_slow_and_stuck() {
    let cluster = TestCluster::under_load(400).await;
    let (_, follower, _) = cluster.wait_until_healthy().await;
    let fsync = move |state: &LabState| {
        state.members[&follower].status.as_ref().map_or(0, |status| status.fsync_last_micros)
    };
    let slow = Fault::SlowSync { member: follower, millis: 80 };
    cluster
        .run(Command::For { millis: 60_000, command: Box::new(Command::Inject { fault: slow }) })
        .await;
    cluster.wait_until("a slow fsync", |state| fsync(state) >= 80_000).await;
    // The fault survives a restart of its target.
    cluster.run(Command::Crash { member: follower }).await;
    cluster.run(Command::Restart { member: follower }).await;
    cluster
        .wait_until("a slow fsync again", |state| {
            state.members[&follower].status_at_micros
                > state.members[&follower].process_since_micros
                && fsync(state) >= 80_000
        })
        .await;
    assert!(cluster.state().faults[0].until_micros.is_some());
    cluster.run(Command::Lift { fault: slow }).await;
    cluster.wait_until("a fast fsync", |state| fsync(state) < 80_000).await;

    let (leader, _, _) = cluster.wait_until_healthy().await;
    let stuck = Fault::StuckSync { member: leader };
    cluster.run(Command::Inject { fault: stuck }).await;
    cluster
        .wait_until("another leader", |state| state.leader().is_some_and(|no| no != leader))
        .await;
    cluster.run(Command::Lift { fault: stuck }).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_ends_if_its_disk_fails_is_full_or_is_read_only() {
    let mut cluster = TestCluster::steady().await;
    for fault in [
        |member| Fault::FailingSync { member },
        |member| Fault::ReadOnlyDisk { member },
        |member| Fault::FullDisk { member },
    ] {
        let (_, follower, _) = cluster.wait_until_healthy().await;
        let fault: Fault = fault(follower);
        cluster.skip_to_now();
        cluster.run(Command::Inject { fault }).await;
        // Large values, so that the disk soon runs out of space.
        let spec = WorkloadSpec { puts_per_second: 60, value_bytes: 32_768, ..Default::default() };
        cluster.run(Command::SetWorkload { spec }).await;
        let ended = |event: &Event| {
            let exit = |process: &Process| {
                matches!(
                    process,
                    Process::Down { ended: Ended::Exit { code: 1 }, asked: false, .. }
                )
            };
            matches!(event, Event::Process { member, process } if *member == follower && exit(process))
        };
        cluster.wait_for_event(fault.kind(), ended).await;
        cluster.run(Command::Lift { fault }).await;
        assert!(cluster.state().is_down(follower));
        cluster.run(Command::Restart { member: follower }).await;
        cluster.wait_until_healthy().await;
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_finds_a_damaged_file_at_its_next_start() {
    let mut cluster = TestCluster::steady().await;
    for (file, damage) in [
        (MemberFile::State, Damage::BitFlip),
        (MemberFile::Log, Damage::BitFlip),
        (MemberFile::State, Damage::Truncate),
    ] {
        let (_, follower, _) = cluster.wait_until_healthy().await;
        let spec = WorkloadSpec { puts_per_second: 200, ..Default::default() };
        cluster.run(Command::SetWorkload { spec }).await;
        // With fewer entries, the damage could look like an unfinished write at the end.
        cluster
            .wait_until("entries", |state| {
                state.members[&follower]
                    .status
                    .as_ref()
                    .is_some_and(|status| status.applied.0 > 300)
            })
            .await;
        let command = Command::DamageMember { member: follower, file, damage };
        cluster.refused(command.clone(), "still runs").await;
        // A stop flushes everything that the damage could hit.
        cluster.run(Command::Stop { member: follower }).await;
        cluster.skip_to_now();
        cluster.run(command).await;
        cluster.wait_for_event("damage", |event| matches!(event, Event::FileDamaged { .. })).await;
        cluster.run(Command::Restart { member: follower }).await;
        cluster.wait_until("the end of the process", |state| state.is_down(follower)).await;
        // The note with the member's last lines follows the event of its end.
        cluster.wait_for_event(&format!("the cause, after {file:?} {damage:?}"), |event| matches!(event, Event::Note { text } if text.contains("damaged") || text.contains("corrupt"))).await;
        cluster.run(Command::StartOver).await;
    }
    cluster.end().await;
}
