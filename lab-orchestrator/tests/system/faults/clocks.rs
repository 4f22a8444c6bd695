//! Faults of the members' clocks, and time that advances only by granted ticks.

use lab_protocol::node_protocol::Status;
use testkit::TIMEOUT;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_clock_advances_only_by_granted_ticks() {
    let mut cluster = TestCluster::idle(5, 400).await;
    let (leader, follower, other) = cluster.wait_until_healthy().await;
    let frozen = |member| Fault::FrozenClock { member };
    cluster.refused(Command::GrantTicks { member: follower, ticks: 1 }, "freeze them first").await;
    for member in [leader, follower, other] {
        cluster.run(Command::Inject { fault: frozen(member) }).await;
    }
    // A late message of the leader would restart the follower's timer. The answer to this read
    // travels behind all of them.
    let read = Call::Get { key: "any".into(), serializable: false };
    cluster.run(Command::invoke(follower, read)).await;
    let status = cluster.state().members[&follower].status.clone().expect("a status");
    let ticks = status.election_timeout_ticks + 1;
    cluster.skip_to_now();
    cluster.run(Command::GrantTicks { member: follower, ticks }).await;
    let begins_campaign = |event: &Event| {
        is_trace(event, follower, |trace| {
            matches!(trace, TraceEvent::Became { role: Role::PreCandidate | Role::Candidate, .. })
        })
    };
    cluster.wait_for_event("a campaign", begins_campaign).await;
    assert!(cluster.describe().contains(&format!("clock advances by {ticks} ticks")));
    for member in [leader, follower, other] {
        cluster.run(Command::Lift { fault: frozen(member) }).await;
    }
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clocks_can_drift_and_jump() {
    let mut cluster = TestCluster::idle(5, 400).await;
    // A leader with a slow clock sends too few heartbeats.
    let (leader, follower, _) = cluster.wait_until_healthy().await;
    let drifting = Fault::DriftingClock { member: leader, permille: 40 };
    cluster.skip_to_now();
    cluster.run(Command::Inject { fault: drifting }).await;
    let begins_pre_vote = |event: &Event| {
        matches!(event, Event::Trace { member, traced } if *member != leader
            && matches!(traced.event, TraceEvent::Became { role: Role::PreCandidate, .. }))
    };
    cluster.wait_for_event("a pre-vote of a follower", begins_pre_vote).await;
    cluster.run(Command::Lift { fault: drifting }).await;
    cluster.wait_until_healthy().await;
    cluster.run(Command::JumpClock { member: follower, millis: 3_600_000 }).await;
    assert!(cluster.describe().contains("wall clock jumps"));
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

/// Returns a member's term, and the number of ticks since it last heard from a leader.
fn time_of(state: &LabState, member: MemberNo) -> (u64, u32) {
    let status = state.members[&member].status.as_ref().expect("a status");
    (status.term.0, status.election_elapsed_ticks)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_step_mode_only_granted_ticks_and_released_messages_have_an_effect() {
    let mut cluster = TestCluster::idle(5, 400).await;
    let (leader, follower, other) = cluster.wait_until_healthy().await;
    let call = Call::LeaseGrant { ttl_seconds: 3 };
    cluster.run(Command::Invoke { member: leader, call, deadline_millis: 5_000 }).await;
    // The append of the write must be the only one that is held.
    let has_lease = |status: &Status| status.leases == 1 && status.applied == status.last;
    cluster
        .wait_until("the lease on all members", |state| {
            state.members.values().all(|member| member.status.as_ref().is_some_and(has_lease))
        })
        .await;
    cluster.run(Command::StepMode { on: true }).await;
    let state = cluster.state();
    assert_eq!(state.faults.len(), 3, "every clock stands still: {:?}", state.faults);
    assert!(state.links.values().all(|link| link.condition == LinkCondition::Held));
    let text = cluster.describe();
    assert!(text.contains("began the step mode") && !text.contains("clocks stand still."));

    // A write, a read and a lease wait far longer than their timeouts, and nothing happens.
    let handle = cluster.lab.handle().clone();
    let call = Call::Put { key: "step".into(), value: "one".into() };
    let write = Command::Invoke { member: leader, call, deadline_millis: 60_000 };
    let mut write = Box::pin(handle.submit(CommandSource::Call, write));
    let call = Call::Get { key: "step".into(), serializable: false };
    let read = Command::Invoke { member: follower, call, deadline_millis: 60_000 };
    let mut read = Box::pin(handle.submit(CommandSource::Call, read));
    let append = |state: &LabState| {
        let is_to_follower = |message: &&lab_protocol::Message| {
            message.kind == FrameKind::Append
                && message.entries > 0
                && message.link == link(leader, follower)
        };
        state.held.values().find(is_to_follower).map(|message| message.number)
    };
    let is_held = |state: &LabState| append(state).is_some() && state.held.len() >= 3;
    tokio::select! {
        done = &mut write => panic!("it was acknowledged too early: {done:?}"),
        done = &mut read => panic!("it was answered too early: {done:?}"),
        () = cluster.wait_until("held messages", is_held) => {}
    }
    // Wait, because the last reports can be older than the step mode.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let times = |state: &LabState| [leader, follower, other].map(|member| time_of(state, member));
    let before = cluster.state();
    cluster.skip_to_now();
    // Members would give up after 5 s and two election timeouts, and the lease would end after 3 s.
    let nine_seconds = tokio::time::sleep(Duration::from_secs(9));
    tokio::select! {
        done = &mut write => panic!("it ended while time stood still: {done:?}"),
        done = &mut read => panic!("it ended while time stood still: {done:?}"),
        () = nine_seconds => {}
    }
    let after = cluster.state();
    assert_eq!(times(&after), times(&before));
    assert_eq!(after.held.keys().collect::<Vec<_>>(), before.held.keys().collect::<Vec<_>>());
    let leases = |state: &LabState| state.members[&leader].status.as_ref().map(|now| now.leases);
    assert_eq!(leases(&after), Some(1), "no lease ends while time stands still");

    // One granted tick advances one member by one tick.
    cluster.run(Command::GrantTicks { member: follower, ticks: 1 }).await;
    let (term, ticks) = time_of(&before, follower);
    cluster.wait_until("one tick", |state| time_of(state, follower) == (term, ticks + 1)).await;
    assert_eq!(time_of(&cluster.state(), other), time_of(&before, other));
    let held_heartbeats = |state: &LabState| {
        let is_heartbeat = |message: &&lab_protocol::Message| message.kind == FrameKind::Heartbeat;
        state.held.values().filter(is_heartbeat).count()
    };
    let heartbeats_before = held_heartbeats(&cluster.state());
    // A tick is a tenth of the heartbeat interval.
    cluster.run(Command::GrantTicks { member: leader, ticks: 10 }).await;
    cluster
        .wait_until("a heartbeat for each follower", |state| {
            held_heartbeats(state) == heartbeats_before + 2
        })
        .await;

    // After one append and its answer, a majority has the write, so it is acknowledged.
    let number = append(&cluster.state()).expect("it is held");
    cluster.run(Command::Held { number, order: HeldOrder::Release }).await;
    let answers = |state: &LabState| -> Vec<u64> {
        let answer = |message: &&lab_protocol::Message| {
            message.kind == FrameKind::AppendResponse && message.link == link(follower, leader)
        };
        state.held.values().filter(answer).map(|message| message.number).collect()
    };
    cluster.wait_until("the answer", |state| !answers(state).is_empty()).await;
    for number in answers(&cluster.state()) {
        cluster.run(Command::Held { number, order: HeldOrder::Release }).await;
    }
    tokio::time::timeout(TIMEOUT, write).await.expect("acknowledged").expect("it is done");

    cluster.run(Command::StepMode { on: false }).await;
    tokio::time::timeout(TIMEOUT, read).await.expect("answered").expect("it is done");
    for call in ["the write", "the read"] {
        let end =
            cluster.wait_for_event(call, |event| matches!(event, Event::Returned { .. })).await;
        assert!(matches!(&end, Event::Returned { outcome, .. } if outcome.is_ok()), "{end:?}");
    }
    let state = cluster.state();
    assert!(state.faults.is_empty() && state.held.is_empty(), "{:?}", state.held);
    cluster.wait_until("the end of the lease", |state| leases(state) == Some(0)).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_majority_resigns_within_two_election_timeouts_of_its_own_ticks() {
    let mut cluster = TestCluster::under_load(400).await;
    let (leader, follower, other) = cluster.wait_until_healthy().await;
    for member in [leader, follower, other] {
        cluster.run(Command::Inject { fault: Fault::FrozenClock { member } }).await;
    }
    cluster.skip_to_now();
    // The leader receives nothing, but its messages arrive.
    for from in [follower, other] {
        cluster
            .run(Command::SetLink { link: link(from, leader), condition: LinkCondition::Cut })
            .await;
    }
    // The leader does not resign while its clock is frozen.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let leads = |state: &LabState| {
        state.members[&leader].status.as_ref().is_some_and(|status| status.role == Role::Leader)
    };
    assert!(leads(&cluster.state()), "{}", cluster.describe());
    let tick_micros =
        cluster.state().members[&leader].status.as_ref().map(|status| status.tick_micros);
    // One election timeout (400 ms) in ticks.
    let ticks = 400_000 / tick_micros.expect("a status");
    for _ in 0..2 {
        cluster.run(Command::GrantTicks { member: leader, ticks }).await;
    }
    cluster.wait_until("a leader that has resigned", |state| !leads(state)).await;
    // No member lost a connection.
    for numbered in cluster.unread_events() {
        let lost = |member| lost_a_peer(&numbered.event, member);
        assert!(![leader, follower, other].into_iter().any(lost), "{:?}", numbered.event);
    }
    cluster.run(Command::UndoFaults).await;
    cluster.wait_until_healthy().await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn election_timeouts_can_be_set_and_a_member_can_be_made_to_campaign() {
    let mut cluster = TestCluster::under_load(400).await;
    let (_, follower, _) = cluster.wait_until_healthy().await;
    cluster.run(Command::SetTimers { ticks: 100, apart: 10 }).await;
    cluster
        .wait_until("the new election timeouts", |state| {
            let ticks = state.members.values().filter_map(|member| member.status.as_ref());
            let ticks: Vec<_> = ticks.map(|status| status.election_timeout_ticks).collect();
            ticks == [100, 110, 120]
        })
        .await;
    cluster.run(Command::SetTimers { ticks: 0, apart: 0 }).await;
    // The command waits for a member that has just been started.
    cluster.run(Command::Crash { member: follower }).await;
    cluster.run(Command::Restart { member: follower }).await;
    cluster.run(Command::SetTimers { ticks: 0, apart: 0 }).await;
    cluster.skip_to_now();
    let (_, follower, _) = cluster.wait_until_healthy().await;
    cluster.run(Command::Campaign { member: follower }).await;
    let campaigns = |trace: &TraceEvent| {
        matches!(trace, TraceEvent::Became { role: Role::PreCandidate | Role::Candidate, .. })
    };
    cluster.wait_for_event("a campaign", |event| is_trace(event, follower, campaigns)).await;
    // With pre-vote, the others may refuse the campaign and keep a healthy leader.
    cluster.wait_until_healthy().await;
    cluster.end().await;
}
