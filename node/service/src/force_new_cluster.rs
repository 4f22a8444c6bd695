//! `--force-new-cluster`: a surviving member continues as the only member of its cluster.
//!
//! ```text
//!   log:  … committed … │ uncommitted tail │ remove m1 │ remove m3 │ raise │  all marked as committed
//!                                          └──────── written here ─────────┘
//! ```
//!
//! The cluster id stays the same. So a removed member that still runs looks like a member of this
//! cluster, although its log has diverged. Therefore the flag is refused while any other member
//! responds, and the [record](crate::force_record) lists the removed members for the time when they
//! [return](crate::old_cluster). A restore from a snapshot is safer, because it creates a new id.
//!
//! The removed voters can have used revisions that this member has never received. So it raises its
//! revision, and marks all earlier ones as compacted.
//!
//! etcd discards the uncommitted entries at the end of the log. This node keeps and commits them,
//! because they can contain acknowledged writes. A normally elected leader would commit them too.
//!
//! Source: `etcd-io/etcd server/etcdserver/raft.go` (`restartAsStandaloneNode`).

use std::path::Path;

use node_protocol::{Index, MemberId};
use node_restore::FileError;
use node_restore::files::Files;
use protobuf::Message as _;
use raft::eraftpb::{Entry, EntryType, HardState};

use crate::force_record::{ForceRecord, Parting};
use crate::planted;
use node_core::apply::to_conf_change;
use node_core::cluster::{Member, MemberChange, Membership};
use node_core::consensus::driver::conf_change;
use node_core::kv::{Command, CommandId, Op};
use node_core::recover::OpenedFiles;
use node_core::storage::wal::{Batch, WalError};
use node_core::training::ActiveBug;
use node_core::warning;

/// Why a member cannot continue alone.
#[derive(Debug, thiserror::Error)]
pub enum ForceNewClusterError {
    /// This member itself was removed, and a removed id cannot be used again.
    #[error(
        "this member {0} was removed from its cluster, --force-new-cluster cannot bring it back"
    )]
    Removed(MemberId),
    /// The log contains a membership change that cannot be decoded.
    #[error("the log has a membership change at entry {0} that cannot be decoded")]
    Change(u64),
    /// The log cannot be written.
    #[error(transparent)]
    Log(#[from] WalError),
    /// The record of the force cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Returns the members that the cluster has after the last entry of the log. Uncommitted changes
/// are included.
///
/// # Errors
/// [`ForceNewClusterError::Change`], and [`ForceNewClusterError::Removed`] if this member was
/// removed.
pub fn members(opened: &OpenedFiles) -> Result<Membership, ForceNewClusterError> {
    let mut members = opened.recovered.membership.clone();
    for entry in opened.log.entries.iter().filter(|e| e.index > opened.recovered.applied.0) {
        let damaged = || ForceNewClusterError::Change(entry.index);
        let change = conf_change(entry).map_err(|_| damaged())?;
        let Some(context) = change.map(|change| change.context).filter(|c| !c.is_empty()) else {
            continue;
        };
        let Command { op, .. } = Command::decode(&context).map_err(|_| damaged())?;
        let (_, Op::ChangeMembers(change)) = op.split() else { return Err(damaged()) };
        let change = MemberChange::decode(change).map_err(|_| damaged())?;
        // A change that the state machine refuses is in the log, but has no effect.
        if members.check(&change).is_ok() {
            members.apply(&change);
        }
    }
    let own = opened.metadata.member_id;
    match members.get(own) {
        Some(_) => Ok(members),
        None => Err(ForceNewClusterError::Removed(own)),
    }
}

/// Removes all other members from the cluster, adds them to `record`, and syncs both to disk. This
/// member will then elect itself.
///
/// # Errors
/// The errors of [`members`], and errors of the disk. After an error, a second call completes the
/// removal.
pub fn remove_other_members(
    opened: &mut OpenedFiles,
    record: &mut ForceRecord,
    (files, member_dir): (&dyn Files, &Path),
    planted: ActiveBug,
) -> Result<(), ForceNewClusterError> {
    let members = members(opened)?;
    let own = opened.metadata.member_id;
    let others: Vec<&Member> = members.members().filter(|member| member.id != own).collect();
    let mut hard_state = opened.log.hard_state.clone().unwrap_or_default();
    let compacted = opened.log.compacted.map(|point| (point.index.0, point.term.0));
    let last = opened.log.entries.last().map(|entry| (entry.index, entry.term));
    let (last_index, last_term) = last.or(compacted).unwrap_or_default();
    let commit = Index(hard_state.commit).max(opened.recovered.applied);
    record.add_removed(&others, &Parting::of(commit, &opened.log.entries));
    // Write the record before the log, so that it has every member that the log removes.
    record.write(files, member_dir)?;

    let promote = members.get(own).is_some_and(|own| own.learner);
    let promote = promote.then_some(MemberChange::Promote(own));
    let changes = promote.into_iter().chain(others.iter().map(|m| MemberChange::Remove(m.id)));
    let boot = boot_of_removals(opened);
    let command = |seq, op| {
        let id = CommandId { origin: CommandId::NO_MEMBER, boot, seq };
        Command { id, oldest_pending: 1, op }.encode()
    };
    let mut entries = Vec::new();
    for (change, seq) in changes.zip(1..) {
        let mut raft_change = to_conf_change(&change);
        raft_change.set_context(command(seq, Op::ChangeMembers(change.encode().into())));
        let data = raft_change.write_to_bytes().expect("writing to memory cannot fail").into();
        entries.push(Entry { entry_type: EntryType::EntryConfChangeV2, data, ..Entry::default() });
    }
    if others.iter().any(|member| !member.learner) && !planted::keeps_revision_at_force(planted) {
        // The boot number of this start is the wall clock.
        let at_least = opened.recovered.store.revision().fresh(opened.metadata.boot);
        let data = command(entries.len() as u64 + 1, Op::RaiseRevision { at_least });
        entries.push(Entry { data, ..Entry::default() });
    }
    hard_state.term = hard_state.term.max(last_term);
    hard_state.commit = last_index + entries.len() as u64;
    let HardState { term, commit, .. } = hard_state;
    for (entry, index) in entries.iter_mut().zip(last_index + 1..) {
        entry.index = index;
        entry.term = term;
    }
    let removed: Vec<_> = others.iter().map(|member| (member.id, &member.name)).collect();
    warning!(ContinuesAlone, member = %own, term, commit, entries = opened.log.entries.len(), ?removed);
    opened.wal.write_and_sync(Batch {
        entries: &entries,
        hard_state: Some(&hard_state),
        compacted: None,
    })?;
    opened.log.entries.extend(entries);
    opened.log.hard_state = Some(hard_state);
    Ok(())
}

/// Returns a boot number with which the removals are applied. Boot numbers follow the wall clock, and
/// an earlier `--force-new-cluster` may have run on a machine whose clock was ahead.
fn boot_of_removals(opened: &OpenedFiles) -> u64 {
    let applied = opened.recovered.store.sessions().newest_of(CommandId::NO_MEMBER);
    let changes = opened.log.entries.iter().filter_map(|entry| conf_change(entry).ok().flatten());
    let logged = changes.filter_map(|change| Command::id_of(&change.context));
    let forced = logged.chain(applied).filter(|id| id.origin == CommandId::NO_MEMBER);
    forced.map(|id| id.boot + 1).fold(opened.metadata.boot, u64::max)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;
    use std::sync::Arc;

    use node_protocol::ClusterId;

    use super::*;
    use node_core::recover::{self, Beginning, Options};
    use node_core::storage::{DataDirectory, Disk, Identity, MemoryDisk, WalOptions};
    use node_restore::files::RealFiles;

    fn member(id: u64, learner: bool) -> Member {
        let peer_urls = vec![format!("http://m{id}.test:2380")];
        let name = format!("m{id}");
        Member { id: MemberId(id), name, peer_urls, client_urls: Vec::new(), learner }
    }

    /// Opens the data of member 1 of a cluster of three. The first call creates the data.
    fn open_member_1(disk: &MemoryDisk, folder: &Path, learner: bool) -> (OpenedFiles, PathBuf) {
        let disk: Arc<dyn Disk> = disk.shared();
        let directory = DataDirectory::lock(&*disk, folder).expect("a directory");
        let members = [member(1, learner), member(2, false), member(3, false)];
        let identity = Identity { cluster_id: ClusterId(7), member_id: MemberId(1) };
        let options =
            Options { wal: WalOptions::deterministic(16 * 1024, 1), ..Options::default() };
        std::fs::create_dir_all(directory.member_dir()).expect("a directory for the list");
        if !recover::check_used_and_clean_up(&disk, &directory, options).expect("it can be read") {
            let beginning = Beginning::New { members: Membership::bootstrap(members) };
            recover::create_files(&disk, &directory, identity, &beginning, options)
                .expect("it begins");
        }
        let opened = recover::open(&disk, &directory, 1, options).expect("it opens");
        (opened, directory.member_dir().to_path_buf())
    }

    /// Forces the member, and returns the stored record.
    fn force(opened: &mut OpenedFiles, member_dir: &Path) -> ForceRecord {
        let read = || ForceRecord::read(&RealFiles, member_dir).expect("it can be read");
        remove_other_members(opened, &mut read(), (&RealFiles, member_dir), ActiveBug::default())
            .expect("it goes on alone");
        read()
    }

    /// The operations in the log.
    fn operations(opened: &OpenedFiles) -> Vec<Op> {
        let operation = |entry: &Entry| {
            let change = conf_change(entry).expect("it can be decoded");
            let command = change.map_or(entry.data.clone(), |change| change.context);
            Command::decode(&command).expect("a command").op
        };
        opened.log.entries.iter().map(operation).collect()
    }

    #[test]
    fn later_removals_are_applied_although_an_earlier_clock_was_ahead() {
        let folder = tempfile::tempdir().expect("a directory");
        let (mut opened, member_dir) = open_member_1(&MemoryDisk::new(), folder.path(), false);
        opened.metadata.boot = 7_200_000;
        force(&mut opened, &member_dir);
        opened.metadata.boot = 5;
        assert_eq!(boot_of_removals(&opened), 7_200_001);
    }

    #[test]
    fn a_learner_is_promoted_then_all_others_are_removed_and_the_revision_is_raised() {
        for learner in [false, true] {
            let folder = tempfile::tempdir().expect("a directory");
            let disk = MemoryDisk::new();
            let (mut first, member_dir) = open_member_1(&disk, folder.path(), learner);
            let record = force(&mut first, &member_dir);
            assert_eq!([1, 2, 3].map(|id| record.get(MemberId(id)).is_some()), [false, true, true]);
            let at_least = first.recovered.store.revision().fresh(first.metadata.boot);
            drop(first);

            let (mut again, _) = open_member_1(&disk, folder.path(), learner);
            let promotion = learner.then_some(MemberChange::Promote(MemberId(1)));
            let changes =
                promotion.into_iter().chain([2, 3].map(MemberId).map(MemberChange::Remove));
            let changes = changes.map(|change| Op::ChangeMembers(change.encode().into()));
            let expected: Vec<_> = changes.chain([Op::RaiseRevision { at_least }]).collect();
            assert_eq!(operations(&again), expected);
            let hard_state = again.log.hard_state.as_ref().expect("it was written");
            assert_eq!(Index(hard_state.commit), again.wal.last_index(), "all of it is committed");
            assert_eq!(members(&again).expect("it is one").members().count(), 1);

            // A second call changes nothing.
            assert_eq!(force(&mut again, &member_dir), record);
            assert_eq!(operations(&again), expected);
        }
    }
}
