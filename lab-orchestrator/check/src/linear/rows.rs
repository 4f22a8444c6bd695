//! The replayed store: the known state of each key, and the operation that caused it.
//!
//! A *gap* is a revision whose operation is not known; see [`gaps`](super::gaps). The state of a
//! key is certain only up to the next gap that may have changed the key.

use lab_protocol::{Compare, CompareTarget};

use super::gaps::{Gaps, PossibleChange};
use super::keys::Keys;
use super::run::{Run, Source};
use crate::Violation;

/// The store at one revision, as far as it is known.
pub(super) struct Rows<'a> {
    run: Run<'a>,
    keys: &'a Keys<'a>,
    states: Vec<State<'a>>,
    possible_changes: &'a [PossibleChange],
    gaps: &'a [i64],
}

/// The known state of a key.
#[derive(Clone, Copy, Default)]
struct State<'a> {
    /// The row; `None` if the key does not exist.
    known_row: Option<KnownRow<'a>>,
    /// The revision at which the row was written. If there is no row: the revision at which it was
    /// deleted, or at which a read first did not find it.
    revision: i64,
    /// The highest revision at which this state is certain. A later gap may have changed it.
    known_at: i64,
    /// The operation that caused or saw this state.
    source: Source,
}

/// A row.
#[derive(Clone, Copy)]
struct KnownRow<'a> {
    value: &'a str,
    lease: i64,
    /// The create revision and the version. `None` if they are not known, for example because a gap
    /// may have changed them.
    create_and_version: Option<(i64, i64)>,
}

/// A row in the response to a read.
#[derive(Clone, Copy)]
pub(super) struct FoundRow<'a> {
    pub(super) value: &'a str,
    pub(super) revision: i64,
    /// Create revision, version and lease, if the response contains them.
    pub(super) metadata: Option<(i64, i64, i64)>,
}

impl<'a> Rows<'a> {
    pub(super) fn new(run: Run<'a>, keys: &'a Keys<'a>, gaps: &'a Gaps<'_>) -> Self {
        let mut states = vec![State::default(); keys.len()];
        for (key, value, revision) in run.beginning_rows() {
            // A read-back does not contain create revisions and versions. No key has a lease,
            // because a window starts only after all leases have ended.
            let known_row = Some(KnownRow { value, lease: 0, create_and_version: None });
            let known_at = run.begins_at();
            states[keys.number(key)] =
                State { known_row, revision, known_at, source: Source::Start };
        }
        Self { run, keys, states, possible_changes: &gaps.possible_changes, gaps: &gaps.gaps }
    }

    /// Compares the result of a read with the state of a key. `found` is `None` if the read did not
    /// find the key.
    pub(super) fn check_read(
        &mut self,
        key: usize,
        at: i64,
        found: Option<FoundRow<'_>>,
        source: Source,
    ) -> Result<(), Violation> {
        match found {
            None => self.check_missing(key, at, source),
            Some(found) => self.check_found(key, at, found, source),
        }
    }

    fn check_missing(&mut self, key: usize, at: i64, source: Source) -> Result<(), Violation> {
        let state = self.states[key];
        if state.known_row.is_none() {
            self.states[key].known_at = at;
        } else if self.may_be_deleted(key, at) {
            self.states[key] = State { known_row: None, revision: at, known_at: at, source };
        } else {
            let why = format!(
                "at revision {at} found no {}, but {}",
                self.keys.name(key),
                self.describe(key)
            );
            return Err(self.run.violation(source, state.source, why));
        }
        Ok(())
    }

    fn check_found(
        &mut self,
        key: usize,
        at: i64,
        found: FoundRow<'_>,
        source: Source,
    ) -> Result<(), Violation> {
        let FoundRow { value, revision, metadata } = found;
        let state = self.states[key];
        let name = self.keys.name(key);
        let Some(known_row) = state.known_row.filter(|_| state.revision == revision) else {
            let why = if revision <= state.revision {
                format!(
                    "at revision {at} saw {name} of revision {revision}, but {}",
                    self.describe(key)
                )
            } else {
                format!(
                    "saw {name} of revision {revision}, but no client wrote it at that revision"
                )
            };
            return Err(self.run.violation(source, state.source, why));
        };
        if known_row.value != value {
            let why = format!(
                "saw another value of {name} at revision {revision}, but {}",
                self.describe(key)
            );
            return Err(self.run.violation(source, state.source, why));
        }
        self.states[key].known_at = at;
        let Some((create, version, lease)) = metadata else { return Ok(()) };
        let (expected, returned) = match known_row.create_and_version {
            Some((created, writes)) => {
                ((created, writes, known_row.lease), (create, version, lease))
            }
            // The create revision and version are not known: accept every possible pair. The code
            // below stores the pair, so the next read must match it. The 1 on both sides stands for
            // a possible pair.
            None => {
                let possible = version >= 1
                    && (version == 1) == (create == revision)
                    && (2..=revision).contains(&create);
                ((1, 1, known_row.lease), (i64::from(possible), 1, lease))
            }
        };
        if expected != returned {
            let why = format!(
                "saw {name} created at revision {create}, version {version}, lease {lease:x}, which \
                 does not fit: {}",
                self.describe(key)
            );
            return Err(self.run.violation(source, state.source, why));
        }
        self.states[key].known_row =
            Some(KnownRow { create_and_version: Some((create, version)), ..known_row });
        Ok(())
    }

    /// Applies a put.
    pub(super) fn put(&mut self, key: usize, at: i64, value: &'a str, lease: i64, source: Source) {
        let may_have_changed = self.may_be_put(key, at) || self.may_be_deleted(key, at);
        let create_and_version = match self.states[key].known_row {
            _ if may_have_changed => None,
            None => Some((at, 1)),
            Some(row) => row.create_and_version.map(|(created, writes)| (created, writes + 1)),
        };
        let known_row = Some(KnownRow { value, lease, create_and_version });
        self.states[key] = State { known_row, revision: at, known_at: at, source };
    }

    /// Checks the reported number of deleted keys, and applies the deletion.
    pub(super) fn delete(
        &mut self,
        keys: std::ops::Range<usize>,
        at: i64,
        reported: i64,
        source: Source,
    ) -> Result<(), Violation> {
        let (mut least, mut most) = (0, 0);
        for key in keys.clone() {
            let exists = self.states[key].known_row.is_some();
            let may_have_changed =
                if exists { self.may_be_deleted(key, at) } else { self.may_be_put(key, at) };
            least += i64::from(exists && !may_have_changed);
            most += i64::from(exists || may_have_changed);
        }
        if !(least..=most).contains(&reported) {
            let last_known = keys.clone().max_by_key(|key| self.states[*key].known_at);
            let reason = match last_known {
                Some(key) => self.describe(key),
                None => "no client ever wrote there".into(),
            };
            let other = last_known.map_or(Source::Start, |key| self.states[key].source);
            let why = format!(
                "deleted {reported} keys at revision {at}, but {least} were there: {reason}"
            );
            return Err(self.run.violation(source, other, why));
        }
        for key in keys {
            self.remove(key, at, source);
        }
        Ok(())
    }

    /// Marks a key as deleted.
    pub(super) fn remove(&mut self, key: usize, at: i64, source: Source) {
        let state = &mut self.states[key];
        *state = match state.known_row {
            None => State { known_at: at, ..*state },
            Some(_) => State { known_row: None, revision: at, known_at: at, source },
        };
    }

    /// Applies the end of a lease: its keys are deleted. A key keeps its state if a gap may have
    /// written it again without the lease.
    pub(super) fn revoke(&mut self, lease: i64, at: i64, source: Source) {
        for key in 0..self.states.len() {
            let attached = self.states[key].known_row.is_some_and(|row| row.lease == lease);
            if attached && !self.may_be_put(key, at) {
                self.remove(key, at, source);
            }
        }
    }

    /// Returns whether a comparison is true at a revision. `None` if this is not known.
    pub(super) fn holds(&self, compare: &Compare, at: i64) -> Option<bool> {
        let key = self.keys.number(&compare.key);
        if self.may_be_put(key, at) || self.may_be_deleted(key, at) {
            return None;
        }
        let State { known_row, revision, .. } = self.states[key];
        let result = compare.result;
        let Some(KnownRow { value, create_and_version, .. }) = known_row else {
            return Some(match &compare.target {
                CompareTarget::Value(_) => false,
                CompareTarget::Version(target)
                | CompareTarget::CreateRevision(target)
                | CompareTarget::Lease(target)
                | CompareTarget::ModRevision(target) => result.holds(&0, target),
            });
        };
        match &compare.target {
            CompareTarget::Value(target) => Some(result.holds(value, target.as_str())),
            CompareTarget::ModRevision(target) => Some(result.holds(&revision, target)),
            CompareTarget::Lease(_) => None,
            CompareTarget::CreateRevision(target) => {
                create_and_version.map(|(created, _)| result.holds(&created, target))
            }
            CompareTarget::Version(target) => {
                create_and_version.map(|(_, writes)| result.holds(&writes, target))
            }
        }
    }

    /// The operation that caused or saw the state of a key.
    pub(super) fn maker(&self, key: usize) -> Source {
        self.states[key].source
    }

    /// Describes how a key got its state.
    pub(super) fn describe(&self, key: usize) -> String {
        let State { known_row, revision, source, .. } = self.states[key];
        let (name, maker) = (self.keys.name(key), self.run.describe(source));
        match (known_row, source) {
            (Some(_), _) => format!("{maker} had made revision {revision} of {name}"),
            (None, Source::Start) => format!("no client had written {name}"),
            (None, _) => format!("{maker} had left no {name} at revision {revision}"),
        }
    }

    fn may_be_put(&self, key: usize, at: i64) -> bool {
        self.gap_between(self.states[key].known_at, at, self.possible_changes[key].put_above)
    }

    fn may_be_deleted(&self, key: usize, at: i64) -> bool {
        self.gap_between(self.states[key].known_at, at, self.possible_changes[key].deleted_above)
    }

    /// Returns whether there is a gap at a revision above `known` and `above`, but not above `at`.
    fn gap_between(&self, known: i64, at: i64, above: i64) -> bool {
        if above >= at {
            return false;
        }
        let upto = self.gaps.partition_point(|gap| *gap <= at);
        upto > 0 && self.gaps[upto - 1] > known.max(above)
    }
}
