//! Members that went back in time. The simulation of whole lifetimes has the situations in which a
//! broken rule loses a write.

use std::path::Path;
use std::time::Duration;

use node_cluster::Cluster;
use node_core::acknowledged::Position;
use node_core::inbox::Input;
use node_core::storage::MemoryDisk;
use node_protocol::{Index, Term};

const MARK: &str = "/m/member/went-back";

/// Returns a cluster, its leader, and copies of all disks from before its last 100 writes.
fn cluster_with_old_copies(
    members: usize,
    snapshot_count: u64,
) -> (Cluster, usize, Vec<MemoryDisk>) {
    let mut cluster = Cluster::with_snapshot_count(1, members, snapshot_count);
    let leader = cluster.await_leader();
    cluster.put(leader, "key", "old");
    cluster.converge();
    let copies = (0..members).map(|member| cluster.copy_disk(member)).collect();
    for n in 0..100 {
        cluster.put(leader, "key", &n.to_string());
    }
    cluster.converge();
    (cluster, leader, copies)
}

/// Restarts a follower on its old copy, and waits until it has noticed the loss.
fn roll_back(cluster: &mut Cluster, member: usize, copies: &[MemoryDisk]) {
    cluster.restart_on(member, copies[member].durable_copy());
    cluster.run_until(1_000, |cluster| cluster.is_healing(member));
    assert!(cluster.is_healing(member));
}

fn has_mark(cluster: &Cluster, member: usize) -> bool {
    cluster.copy_disk(member).bytes(Path::new(MARK)).is_some()
}

#[test]
fn all_members_are_rolled_back_one_after_another_and_no_write_is_lost() {
    for (snapshot_count, needs_snapshots) in [(10_000, false), (10, true)] {
        let (mut cluster, leader, copies) = cluster_with_old_copies(3, snapshot_count);
        for follower in [(leader + 1) % 3, (leader + 2) % 3] {
            roll_back(&mut cluster, follower, &copies);
            cluster.run_millis(1_000);
            assert!(!cluster.is_healing(follower) && !has_mark(&cluster, follower));
        }
        assert_eq!(cluster.snapshots_installed() > 0, needs_snapshots);
        cluster.restart_on(leader, copies[leader].durable_copy());
        cluster.await_leader_other_than(leader);
        cluster.converge();
        assert_eq!(cluster.get(leader, "key").0, "99");
    }
}

/// The leader sent the lost entries again before its next heartbeat, and so hid the loss.
#[test]
fn a_rollback_is_noticed_at_any_moment_between_two_heartbeats() {
    let (mut cluster, leader, copies) = cluster_with_old_copies(3, 10_000);
    let follower = (leader + 1) % 3;
    for delay_millis in [0, 30, 60] {
        cluster.run_millis(1_000 + delay_millis);
        cluster.restart_on(follower, copies[follower].durable_copy());
        let put = cluster.begin_put(leader, "key", "new");
        cluster.run_until(1_000, |cluster| cluster.is_healing(follower));
        assert!(cluster.is_healing(follower), "{delay_millis}");
        cluster.await_put(put);
    }
}

#[test]
fn a_healing_member_takes_entries_but_keeps_no_leader_in_office() {
    let (mut cluster, leader, copies) = cluster_with_old_copies(3, 10_000);
    let [healer, absent] = [1, 2].map(|offset| (leader + offset) % 3);
    cluster.crash(absent);
    roll_back(&mut cluster, healer, &copies);
    let mut put = cluster.begin_put(leader, "key", "new");
    let mut read = cluster.begin_read_barrier(leader);
    cluster.run_millis(400);
    assert_eq!(cluster.last_index(healer), cluster.last_index(leader));
    let matched = cluster.parts(leader).replica.driver().match_index(cluster.id(healer));
    assert_eq!(matched, Some(Index(0)));
    assert!(!cluster.has_answer(&mut put) && !cluster.has_answer(&mut read));

    cluster.run_millis(10_000);
    assert!(!cluster.believes_it_leads(leader) && cluster.is_healing(healer));
    cluster.restart(absent);
    cluster.await_put(put);
    cluster.run_millis(1_000);
    assert!(!cluster.is_healing(healer));
}

/// The leader cannot know that the two have not elected another one, and forgotten it.
#[test]
fn two_of_three_wait_for_the_operator_also_after_a_restart() {
    let (mut cluster, leader, copies) = cluster_with_old_copies(3, 10_000);
    let followers = [1, 2].map(|offset| (leader + offset) % 3);
    followers.iter().for_each(|member| cluster.restart_on(*member, copies[*member].durable_copy()));
    cluster.run_millis(5_000);
    for member in followers {
        cluster.restart_on(member, cluster.copy_disk(member));
        cluster.run_millis(5_000);
        assert!(cluster.is_healing(member));
        assert_eq!(cluster.get(member, "key").0, "99", "it has taken what the leader had");
    }

    let disk = cluster.copy_disk(followers[0]);
    disk.shared().remove(Path::new(MARK)).expect("the mark exists");
    cluster.restart_on(followers[0], disk);
    cluster.put(leader, "key", "new");
    cluster.run_millis(1_000);
    assert!(!cluster.is_healing(followers[1]));
}

/// The absent voter could be a candidate that holds a forgotten vote.
#[test]
fn two_of_five_heal_at_once_but_not_while_a_voter_is_absent() {
    let (mut cluster, leader, copies) = cluster_with_old_copies(5, 10_000);
    let [first, second, absent] = [1, 2, 3].map(|offset| (leader + offset) % 5);
    cluster.crash(absent);
    roll_back(&mut cluster, first, &copies);
    cluster.run_millis(5_000);
    cluster.put(first, "key", "new");
    assert!(cluster.is_healing(first));

    cluster.restart(absent);
    roll_back(&mut cluster, second, &copies);
    cluster.run_millis(1_000);
    assert!(!cluster.is_healing(first) && !cluster.is_healing(second));
}

/// The leader took the first unsealed response for the end of the healing.
#[test]
fn a_member_that_loses_its_mark_heals_again_under_the_same_leader() {
    let (mut cluster, leader, copies) = cluster_with_old_copies(5, 10_000);
    let [healer, absent] = [1, 2].map(|offset| (leader + offset) % 5);
    cluster.crash(absent);
    roll_back(&mut cluster, healer, &copies);
    cluster.run_millis(1_000);
    let without_mark = cluster.copy_disk(healer);
    without_mark.shared().remove(Path::new(MARK)).expect("the mark exists");
    for disk in [without_mark, copies[healer].durable_copy()] {
        cluster.restart_on(healer, disk);
        cluster.run_millis(3_000);
        assert!(cluster.is_healing(healer) && has_mark(&cluster, healer));
        cluster.put(leader, "key", "new");
    }

    cluster.restart(absent);
    cluster.run_millis(3_000);
    assert!(!cluster.is_healing(healer) && !has_mark(&cluster, healer));
    let matched = cluster.parts(leader).replica.driver().match_index(cluster.id(healer));
    assert_eq!(matched, Some(cluster.last_index(leader)));
}

#[test]
fn half_of_the_voters_heal_only_while_the_old_leader_is_in_office() {
    for (pause_millis, heals) in [(0, true), (3_000, false)] {
        let (mut cluster, leader, copies) = cluster_with_old_copies(4, 10_000);
        let followers = [1, 2].map(|offset| (leader + offset) % 4);
        followers.iter().for_each(|member| cluster.crash(*member));
        cluster.run_millis(pause_millis);
        for member in followers {
            let disk = copies[member].durable_copy();
            disk.put(Path::new(MARK), Vec::new());
            cluster.restart_on(member, disk);
        }
        cluster.run_millis(10_000);
        assert_eq!(followers.map(|member| cluster.is_healing(member)), [!heals; 2]);
    }
}

/// Restarts a member with its present state, and with the log of its old copy.
fn lose_end_of_log(cluster: &mut Cluster, member: usize, copies: &[MemoryDisk]) {
    let state = Path::new("/m/member/state.redb");
    let disk = copies[member].durable_copy();
    disk.put(state, cluster.copy_disk(member).bytes(state).expect("the member has a state"));
    cluster.restart_on(member, disk);
}

#[test]
fn a_state_that_is_ahead_of_its_log_is_evidence_without_any_leader() {
    let (mut cluster, leader, copies) = cluster_with_old_copies(3, 10_000);
    lose_end_of_log(&mut cluster, leader, &copies);
    assert!(cluster.is_healing(leader) && has_mark(&cluster, leader));
    cluster.await_leader_other_than(leader);
    cluster.run_millis(1_000);
    assert!(!cluster.is_healing(leader));
}

#[test]
fn the_only_voter_waits_if_its_log_has_lost_its_end() {
    let (mut cluster, only, copies) = cluster_with_old_copies(1, 10_000);
    lose_end_of_log(&mut cluster, only, &copies);
    cluster.restart_on(only, cluster.copy_disk(only));
    cluster.run_millis(10_000);
    assert!(cluster.is_healing(only) && !cluster.believes_it_leads(only));
}

/// Restarts a member on a copy of these files.
fn restart_on_copy(cluster: &mut Cluster, member: usize, disk: &MemoryDisk) {
    cluster.restart_on(member, disk.copy_of_files(Duration::from_secs(1)));
}

#[test]
fn a_cluster_whose_directories_have_all_moved_starts_without_help() {
    for members in 1..=5 {
        let (mut cluster, ..) = cluster_with_old_copies(members, 10_000);
        (0..members).for_each(|member| cluster.crash(member));
        for member in 0..members {
            let disk = cluster.copy_disk(member);
            restart_on_copy(&mut cluster, member, &disk);
        }
        let leader = cluster.await_leader();
        cluster.put(leader, "key", "new");
        cluster.run_millis(1_000);
        assert!((0..members).all(|member| !cluster.is_healing(member)), "{members}");

        // The next start is an ordinary one.
        cluster.restart_on(leader, cluster.copy_disk(leader));
        assert!(!cluster.is_healing(leader), "{members}");
    }
}

/// Returns a cluster without its leader, and that leader. Of the others, the first has an old copy
/// of its files, and the second is behind.
fn copy_beside_a_member_that_is_behind() -> (Cluster, usize, [usize; 2]) {
    let (mut cluster, leader, copies) = cluster_with_old_copies(3, 10_000);
    let [copied, behind] = [1, 2].map(|offset| (leader + offset) % 3);
    cluster.crash(behind);
    cluster.put(leader, "key", "new");
    cluster.crash(leader);
    restart_on_copy(&mut cluster, copied, &copies[copied]);
    cluster.restart(behind);
    cluster.run_millis(10_000);
    assert!(!cluster.believes_it_leads(copied) && !cluster.believes_it_leads(behind));
    (cluster, leader, [copied, behind])
}

/// The copy elected the member that was behind, and the write was lost.
#[test]
fn an_old_copy_elects_no_leader_until_all_voters_have_answered() {
    let (mut cluster, old_leader, [copied, _]) = copy_beside_a_member_that_is_behind();
    cluster.restart_on(copied, cluster.copy_disk(copied));
    assert!(cluster.is_healing(copied), "a restart does not end the doubt");
    cluster.restart(old_leader);
    cluster.await_leader();
    cluster.run_millis(1_000);
    assert!(!cluster.is_healing(copied));
    assert_eq!(cluster.get(copied, "key").0, "new");
}

#[test]
fn an_accepted_copy_votes_and_the_decision_covers_no_later_copy() {
    let (mut cluster, _, [copied, behind]) = copy_beside_a_member_that_is_behind();
    let disk = cluster.copy_disk(copied);
    disk.put(Path::new("/m/member/accepted"), Vec::new());
    cluster.restart_on(copied, disk);
    assert_eq!(cluster.await_leader(), behind);

    let again = cluster.copy_disk(copied).copy_of_files(Duration::from_secs(2));
    cluster.restart_on(copied, again);
    assert!(cluster.is_healing(copied));
}

#[test]
fn every_member_remembers_what_the_others_have_acknowledged() {
    let (mut cluster, leader, _) = cluster_with_old_copies(3, 10_000);
    cluster.run_millis(1_000);
    for (member, peer) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let remembered = cluster.parts(member).shared().acknowledged.by(cluster.id(peer));
        assert_eq!(remembered.index, cluster.last_index(leader), "{member} of {peer}");
    }
}

/// The mark of the acceptance was copied with the files, and switched all doubts off again.
#[test]
fn an_acceptance_ends_when_the_directory_is_copied_before_its_start() {
    let (mut cluster, _, [copied, _]) = copy_beside_a_member_that_is_behind();
    let disk = cluster.copy_disk(copied);
    disk.put(Path::new("/m/member/accepted"), Vec::new());
    cluster.restart_on(copied, disk.copy_of_files(Duration::from_secs(2)));
    assert!(cluster.is_healing(copied));
}

/// Only the indexes were compared, and the old log had a long end that was never committed.
#[test]
fn a_longer_log_of_an_earlier_term_is_older_than_a_remembered_entry() {
    let (mut cluster, leader, _) = cluster_with_old_copies(3, 10_000);
    let Position { term, index } = cluster.parts(leader).replica.driver().last_position();
    let (follower, peer) = ((leader + 1) % 3, cluster.id(leader));
    let later_term = Position { term: Term(term.0 + 1), index: Index(index.0 - 5) };
    for (acknowledged, heals) in [(Position { term, index }, false), (later_term, true)] {
        let inbox = &cluster.parts(follower).shared().inbox;
        inbox.send(Input::Remembered { peer, acknowledged }).expect("the queue has room");
        cluster.run_until(50, |cluster| cluster.is_healing(follower));
        assert_eq!(cluster.is_healing(follower), heals);
    }
}
