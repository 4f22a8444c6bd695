//! Tests of three whole members in one thread. Time, disks and network are simulated; all other
//! code is that of `raft-node`.
//!
//! The same seed gives exactly the same trace.

mod catch_up;
mod healing;
mod hostile;
mod known_bugs;
mod learners;
mod leases;
mod limits;
mod removed_leader;
mod restarts;
mod safeguards;
mod stuck_disks;
mod traces;

use node_cluster::Cluster;
use node_core::cluster::{ChangeError, Member, MemberChange};
use node_core::handle::{LeaseResponse, Refusal};
use node_core::kv::{AuthChange, AuthError, KvError, Op};
use node_protocol::MemberId;

/// A member that is behind does not know that authentication is on, and proposes such a change.
#[test]
fn a_change_of_members_without_a_user_is_refused_when_it_is_applied() {
    let mut cluster = Cluster::new(1, 3);
    let leader = cluster.await_leader();
    for change in [
        AuthChange::AddUser { user: "root".into(), hash: None },
        AuthChange::GrantRole { user: "root".into(), role: "root".into() },
        AuthChange::Enable,
    ] {
        let applied = cluster.ask(leader, async |handle| handle.propose(Op::Auth(change)).await);
        applied.expect("authentication is off until the last change");
    }
    let follower = (leader + 1) % 3;
    let change = MemberChange::Remove(cluster.id(follower));
    let removed =
        cluster.ask(leader, async move |handle| handle.change_members_as(None, &change).await);
    assert_eq!(removed, Err(Refusal::Kv(KvError::Auth(AuthError::UserEmpty))));
    assert_eq!(cluster.voter_count(leader), 3);
    assert_eq!(cluster.remove(leader, follower), 2, "the member's own change is allowed");
}

#[test]
fn a_leader_is_elected_and_every_member_accepts_writes() {
    let mut cluster = Cluster::new(1, 3);
    let leader = cluster.await_leader();
    for member in 0..3 {
        let key = format!("through-{member}");
        let revision = cluster.put(member, &key, "x");
        assert!(revision > 1, "m{member} answered with revision {revision}");
    }
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1, "all members hold the same state");
    assert_eq!(cluster.term(leader), 2, "the first leader has term 2, as in etcd");
}

#[test]
fn a_write_during_an_election_waits_for_the_new_leader_and_is_applied_once() {
    let mut cluster = Cluster::new(2, 3);
    let old = cluster.await_leader();
    let receiver = (old + 1) % 3;
    cluster.put(receiver, "before", "1");
    cluster.crash(old);
    let mut waiting = cluster.begin_put(receiver, "during", "2");
    cluster.run_millis(100);
    assert!(!cluster.has_answer(&mut waiting), "there is no leader");
    let new = cluster.await_leader();
    assert_ne!(old, new);
    let revision = cluster.await_put(waiting);
    cluster.restart(old);
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1);
    for member in 0..3 {
        let (value, version, modified) = cluster.get(member, "during");
        assert_eq!((value.as_str(), version, modified), ("2", 1, revision), "m{member}");
    }
}

#[test]
fn acknowledged_writes_survive_a_power_loss_of_all_members() {
    let mut cluster = Cluster::new(3, 3);
    for round in 0..5 {
        let leader = cluster.await_leader();
        for n in 0..60 {
            cluster.put((leader + n) % 3, &format!("k{round}-{n}"), &n.to_string());
        }
        for member in 0..3 {
            cluster.power_loss(member);
        }
        for member in 0..3 {
            cluster.restart(member);
        }
    }
    cluster.await_leader();
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1);
    // Reading a third of the keys is enough.
    for (round, n) in (0..5).flat_map(|round| (0..20).map(move |n| (round, n))) {
        assert_eq!(cluster.get(0, &format!("k{round}-{n}")).0, n.to_string());
    }
}

/// Regression: while a snapshot was being installed, the replica reported applied entries to
/// raft-rs, although it had not finished processing the `Ready`, and the follower panicked.
#[test]
fn a_follower_that_is_far_behind_receives_a_snapshot() {
    let mut cluster = Cluster::with_snapshot_count(4, 3, 50);
    let leader = cluster.await_leader();
    let stopped = (leader + 1) % 3;
    cluster.crash(stopped);
    for n in 0..400 {
        cluster.put(leader, &format!("k{}", n % 7), &n.to_string());
    }
    cluster.await_flushes();
    assert!(cluster.first_index(leader) > cluster.last_index(stopped), "the log was compacted");
    cluster.restart(stopped);
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1);
    assert!(cluster.snapshots_installed() > 0);
    let revision = cluster.put(stopped, "after", "x");
    assert!(revision > 400);
}

#[test]
fn a_leader_without_a_quorum_steps_down_and_its_uncommitted_entries_are_overwritten() {
    let mut cluster = Cluster::new(5, 3);
    let old = cluster.await_leader();
    cluster.put(old, "kept", "1");
    cluster.isolate(old);
    let lost = cluster.begin_put(old, "lost", "1");
    // Longer than two election timeouts of 1 s.
    cluster.run_millis(2_200);
    assert!(!cluster.believes_it_leads(old), "a leader without a quorum steps down");
    let new = cluster.await_leader_other_than(old);
    cluster.put(new, "kept", "2");
    cluster.drop_request(lost);
    cluster.heal();
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1);
    assert_eq!(cluster.get(old, "kept").0, "2");
    assert!(cluster.truncations(old) > 0, "the uncommitted entry of the old leader is overwritten");
}

/// Regression: the id of a membership change was in the entry's context, which was not read. So the
/// Raft configuration changed, but the list of members did not, and `member add` got no response.
#[test]
fn the_member_that_received_a_membership_change_answers_it() {
    let mut cluster = Cluster::new(10, 3);
    let leader = cluster.await_leader();
    let (receiver, removed) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.crash(removed);
    assert_eq!(cluster.remove(receiver, removed), 2, "two members are left");
    let revision = cluster.put(receiver, "after", "x");
    assert!(revision > 1);
    cluster.converge();
    assert_eq!(cluster.voter_count(leader), 2);
    assert_eq!(cluster.distinct_states(), 1);
}

/// Regression: a member was elected while its own removal was in its log. After the removal took
/// effect, the next acknowledgement of a later entry made raft-rs panic.
#[test]
fn a_removed_leader_does_not_panic_after_later_proposals() {
    let mut led_after_removal = 0;
    for seed in 0..20 {
        let mut cluster = Cluster::new(seed, 3);
        let old = cluster.await_leader();
        let removed = (old + 1) % 3;
        // The removal is in the logs of the other members, but they do not know that it is
        // committed.
        let removal = cluster.begin_remove(old, removed);
        cluster.run_millis(4);
        cluster.isolate(old);
        cluster.run_until(2_500, |cluster| cluster.believes_it_leads(removed));
        if !cluster.believes_it_leads(removed) || cluster.voter_count(removed) != 3 {
            continue;
        }
        cluster.heal();
        // These entries come after the removal in the log.
        let later_puts: Vec<_> = (0..30)
            .map(|n| {
                cluster.run_millis(1);
                cluster.begin_put(removed, "later", &n.to_string())
            })
            .collect();
        cluster.run_millis(100);
        led_after_removal += usize::from(cluster.voter_count(removed) == 2);
        later_puts.into_iter().for_each(|waiting| cluster.drop_request(waiting));
        cluster.drop_request(removal);
        cluster.isolate(removed);
        let new = cluster.await_leader_other_than(removed);
        cluster.put(new, "after", "x");
    }
    assert!(
        led_after_removal > 0,
        "with some seed, a member led after it had applied its own removal"
    );
}

#[test]
fn a_membership_change_that_could_lose_the_quorum_is_refused() {
    let mut cluster = Cluster::new(11, 3);
    let leader = cluster.await_leader();
    let (other, crashed) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.crash(crashed);
    let removal = MemberChange::Remove(cluster.id(other));
    assert_eq!(cluster.try_change(leader, &removal), Err(ChangeError::Unhealthy));
    cluster.converge();
    assert_eq!(cluster.voter_count(leader), 3, "nothing has changed");
}

/// The expected results follow from etcd's rule: a quorum of one more voter must be connected.
#[test]
fn a_learner_needs_as_many_connected_voters_as_a_voter() {
    for (voters, down, is_added) in
        [(1, 0, true), (3, 0, true), (3, 1, false), (4, 1, true), (5, 1, true), (5, 2, false)]
    {
        for learner in [true, false] {
            let mut cluster = Cluster::new(11, voters);
            let leader = cluster.await_leader();
            cluster.put(leader, "before", "x");
            cluster.converge();
            (1..=down).for_each(|n| cluster.crash((leader + n) % voters));
            let added = cluster.try_change(leader, &MemberChange::Add(new_member(learner)));
            let expected = if is_added { Ok(voters + 1) } else { Err(ChangeError::Unhealthy) };
            assert_eq!(added, expected, "{down} of {voters} are down; learner: {learner}");
        }
    }
}

fn new_member(learner: bool) -> Member {
    Member {
        id: MemberId(99),
        name: String::new(),
        peer_urls: vec!["http://new.test:2380".into()],
        client_urls: Vec::new(),
        learner,
    }
}

#[test]
fn a_new_configuration_is_reported_only_if_voters_or_learners_change() {
    let mut cluster = Cluster::new(13, 3);
    let leader = cluster.await_leader();
    let updated = (leader + 1) % 3;
    let urls = vec!["http://moved.test:2380".to_owned()];
    let update = MemberChange::UpdatePeerUrls { id: cluster.id(updated), urls };
    assert_eq!(cluster.try_change(leader, &update), Ok(3));
    cluster.converge();
    assert_eq!(cluster.configurations(leader), 0, "only an address has changed");
    assert_eq!(cluster.remove(leader, updated), 2);
    cluster.converge();
    assert_eq!(cluster.configurations(leader), 1);
}

/// Regression: the commit index was not written if the log had later, uncommitted entries.
#[test]
fn the_commit_index_is_written_although_later_entries_are_not_committed() {
    let mut cluster = Cluster::new(14, 3);
    let leader = cluster.await_leader();
    cluster.put(leader, "committed", "x");
    cluster.isolate(leader);
    let waiting = cluster.begin_put(leader, "uncommitted", "x");
    // The commit index is written every 100 ms.
    cluster.run_millis(200);
    cluster.drop_request(waiting);
    cluster.crash(leader);
    assert_eq!(cluster.written_commit(leader).0 + 1, cluster.last_index(leader).0);
}

#[test]
fn a_read_returns_every_write_acknowledged_before_it() {
    let mut cluster = Cluster::new(6, 3);
    let old = cluster.await_leader();
    cluster.put(old, "k", "1");
    cluster.isolate(old);
    let mut stale = cluster.begin_read_barrier(old);
    let new = cluster.await_leader_other_than(old);
    cluster.put(new, "k", "2");
    assert!(!cluster.has_answer(&mut stale), "the old leader must not serve a read");
    cluster.heal();
    cluster.await_read_barrier(stale);
    assert_eq!(cluster.get(old, "k").0, "2");
}

/// Regression: an isolated or newly elected leader answered that a lease does not exist, although
/// another leader had granted it. It also renewed leases that another leader managed.
#[test]
fn an_isolated_leader_does_not_answer_requests_about_leases() {
    // It depends on the seed whether the old leader steps down before the new one is elected.
    let with_two_leaders = |seed| {
        let mut cluster = Cluster::new(seed, 3);
        let old = cluster.await_leader();
        cluster.isolate(old);
        let new = cluster.await_leader_other_than(old);
        cluster.grant(new, 77, 60);
        cluster.believes_it_leads(old).then_some((cluster, old))
    };
    let (mut cluster, old) = (1..20).find_map(with_two_leaders).expect("a seed with two leaders");
    let mut waiting = cluster.begin_time_to_live(old, 77);
    cluster.run_millis(50);
    assert!(!cluster.has_answer(&mut waiting), "an isolated leader must not answer");
    cluster.heal();
    let left = cluster.await_lease(waiting);
    assert!(matches!(left, LeaseResponse::Known { ttl_seconds: 50.., .. }), "{left:?}");
}

/// A voter without the log would count for the quorum, but it could not acknowledge new entries
/// yet.
#[test]
fn a_learner_cannot_be_promoted_before_it_has_the_log() {
    let mut cluster = Cluster::new(11, 3);
    let leader = cluster.await_leader();
    cluster.put(leader, "before", "x");
    let learner = new_member(true);
    let id = learner.id;
    let receiver = (leader + 1) % 3;
    assert_eq!(cluster.try_change(receiver, &MemberChange::Add(learner)), Ok(4));
    let promoted = cluster.try_change(receiver, &MemberChange::Promote(id));
    assert_eq!(promoted, Err(ChangeError::LearnerNotReady));
    assert_eq!(cluster.voter_count(leader), 3);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let trace = |seed| {
        let mut cluster = Cluster::new(seed, 3);
        let leader = cluster.await_leader();
        for n in 0..10 {
            cluster.put((leader + n) % 3, "k", &n.to_string());
        }
        cluster.crash(leader);
        cluster.await_leader();
        cluster.restart(leader);
        cluster.converge();
        cluster.trace_hash()
    };
    assert_eq!(trace(7), trace(7));
    assert_ne!(trace(7), trace(8), "another seed gives another trace");
}

#[test]
fn a_waiting_read_is_refused_when_its_member_stops() {
    let mut cluster = Cluster::new(9, 3);
    let leader = cluster.await_leader();
    let waiting = cluster.begin_read_barrier((leader + 1) % 3);
    let refusal = cluster.stop((leader + 1) % 3, waiting);
    assert_eq!(refusal, Some(Refusal::Stopped));
}
