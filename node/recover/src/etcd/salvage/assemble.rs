//! Runs the steps of a salvage, and lists its losses.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use node_restore::bolt::schema::{self, Lease, MetaRows, RevisionKey};
use node_restore::report::{Damage, History};

use super::gate::read_steps;
use super::join::{Joined, join};
use super::live_keys::LiveKeys;
use super::loss::{KeyList, Loss};
use super::material::Material;
use super::outcomes;
use super::small_buckets::SmallBuckets;
use super::timeline::Timeline;
use crate::database::{Database, SnapshotFacts, UNKNOWN_TTL_SECONDS, as_row};
use crate::error::Result;
use crate::etcd::log::Log;
use crate::etcd::users::Users;
use crate::plan::Salvage;
use crate::progress::Meter;
use crate::state::State;

/// All that could be read of a member. It is never known to be complete.
#[derive(Debug)]
pub struct Salvaged {
    /// Its revision.
    pub revision: i64,
    /// The parts that are known to be missing or doubtful, the most important first.
    pub losses: Vec<Loss>,
    /// The findings because of which no replay gives these keys.
    pub damage: Vec<Damage>,
    /// The backups that it has used.
    pub backups: Vec<PathBuf>,
    pub(in crate::etcd) keys: LiveKeys,
    /// Number of the revisions whose changes are unknown.
    lost_revisions: u64,
    state: State,
    /// Keeps etcd from starting until the snapshot is written.
    pub(in crate::etcd) _lock: Option<File>,
}

impl Salvaged {
    /// Joins the material with the log. With `applies_undecided`, a write counts unless it is known to
    /// have failed.
    pub(in crate::etcd) fn new(
        material: &mut Material,
        log: &Log,
        snap_dir: &Path,
        applies_undecided: bool,
        meter: &Meter,
    ) -> Result<Self> {
        let mut buckets = SmallBuckets::read(material, log, snap_dir, meter)?;
        let (steps, names) = read_steps(log, material, &buckets, meter)?;
        let mut timeline = Timeline::new(steps, names);
        let checkpoints = outcomes::decide(&mut timeline, material, meter)?;
        let undecided = timeline.steps.iter().filter(|step| step.decided().is_none());
        let undecided: BTreeSet<_> = undecided.map(|step| step.index).collect();
        if applies_undecided {
            outcomes::assume_success(&mut timeline, &checkpoints);
        }
        let Joined {
            mut rows,
            revision: last_row,
            gaps,
            parts,
            open_holes,
            undecided_keys,
            has_estimates,
        } = join(material, log, &timeline, &undecided, meter)?;
        let revision = last_row.max(material.revision());
        if revision > last_row {
            rows.push(RevisionKey::placeholder(revision).to_bytes(), Vec::new())?;
        }

        let lost_users = buckets.loss.take();
        let mut state = State { database: buckets.finish(), later_rows: rows };
        let compactions = material.sources.iter().map(|source| source.database().meta.compacted());
        // The snapshot is no state that the log has led to, so no log may be applied to it.
        state.database.meta = MetaRows {
            consistent_index: Some(0),
            term: Some(0),
            scheduled_compact: compactions.flatten().max(),
            finished_compact: None,
        };
        let keys = LiveKeys::of(&mut state)?;
        let new_leases = add_missing_leases(&mut state.database, &keys)?;

        let mut undecided = KeyList::default();
        undecided.extend(undecided_keys.iter().map(|key| &**key));
        let losses = [
            (gaps.count > 0).then_some(Loss::Revisions(gaps.spans)),
            (!parts.spans().is_empty()).then(|| Loss::Parts(parts.spans().to_vec())),
            (undecided.count > 0)
                .then_some(Loss::Undecided { keys: undecided, is_applied: applies_undecided }),
            has_lost_end(log, material).then_some(Loss::NewestWrites { after: revision }),
            (keys.odd.count > 0).then(|| Loss::Values(keys.odd.clone())),
        ];
        let open_holes = open_holes.into_iter().map(|after| Loss::OpenHole { after });
        let mut losses: Vec<_> = open_holes.chain(losses.into_iter().flatten()).collect();
        losses.extend(material.foreign.iter().cloned().map(Loss::Foreign));
        losses.extend(lost_users);
        losses.extend((new_leases > 0).then_some(Loss::Leases(new_leases)));
        losses.extend(has_estimates.then_some(Loss::Estimates));
        Ok(Self {
            revision,
            losses,
            damage: Vec::new(),
            backups: Vec::new(),
            keys,
            lost_revisions: gaps.count,
            state,
            _lock: None,
        })
    }

    /// Records backups that it has used, each one once.
    pub(crate) fn add_backups(&mut self, backups: impl IntoIterator<Item = PathBuf>) {
        for path in backups {
            if !self.backups.contains(&path) {
                self.backups.push(path);
            }
        }
    }

    /// Number of its keys.
    pub fn key_count(&self) -> u64 {
        self.keys.count
    }

    /// Describes it for a plan.
    pub fn describe(&mut self) -> Result<Salvage> {
        let mut history = History::new(&self.state.database.meta);
        for row in self.state.rows() {
            history.add(as_row(&row?.change));
        }
        let facts = SnapshotFacts {
            revision: self.revision,
            members: self.state.database.members()?,
            history: history.finish(),
            alarms: self.state.database.alarms()?,
            ..SnapshotFacts::default()
        };
        let losses = self.losses.iter().map(Loss::to_string).collect();
        Ok(Salvage {
            facts,
            keys: self.keys.count,
            lost_revisions: self.lost_revisions,
            losses,
            has_new_password: self.needs_password(),
        })
    }

    /// Whether its users are lost, so that root gets a new password.
    pub fn needs_password(&self) -> bool {
        self.losses.contains(&Loss::Users)
    }

    /// Writes the snapshot with its hash. `password` is used only if it [needs one](Self::needs_password).
    pub fn write(&mut self, password: &str, out: &mut dyn Write) -> Result<()> {
        if self.needs_password() {
            Users::enable_with_password(&mut self.state.database, password)?;
        }
        self.state.write(out)
    }
}

/// Whether anything shows that the member had later entries than its log has.
fn has_lost_end(log: &Log, material: &Material) -> bool {
    let last = log.terms.last;
    last == 0
        || log.committed > last
        || log.damage.iter().any(Damage::may_lose_entries)
        || material.sources.iter().any(|source| source.index() > Some(last))
}

/// Gives each key's lease a row, because a key with an unknown lease would never expire. Returns the
/// number of the new rows.
fn add_missing_leases(database: &mut Database, keys: &LiveKeys) -> Result<usize> {
    let known = database.leases()?;
    let missing = Vec::from_iter(keys.leases.iter().filter(|id| !known.contains_key(id)));
    for &&id in &missing {
        let lease = Lease { id, ttl_seconds: UNKNOWN_TTL_SECONDS, remaining_ttl_seconds: 0 };
        database.bucket_mut(schema::LEASE).insert(lease.key().to_vec(), lease.value());
    }
    Ok(missing.len())
}
