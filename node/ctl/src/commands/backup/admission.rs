//! Decides whether a run may copy to the place of `--to`, and which record that place then has.
//!
//! The directory must have the place's cluster, and there must be evidence that it continues the newest
//! copy. That it has accepted a new cluster is not enough, because a directory can be a copy of another.
//! The cluster of a place changes only for a run with `--accept-new-cluster`, or for a run that has
//! itself seen the old cluster end. The files of another directory are then never removed.

use std::collections::BTreeSet;

use node_recover::archive::{Archive as _, BackupName, Catalog, Fingerprint};
use node_recover::{Meter, Result, refuse};

use super::doubt::{LastBackup, Position};
use super::records::{RECORD_FILE, Records};
use super::retention::KeepRequest;
use crate::args::Backup as BackupArgs;
use crate::store::{Encryption, Recipients, Store};

/// The files and the record of a place.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) catalog: Catalog,
    pub(super) records: Records,
    encryption: Encryption,
}

impl Contents {
    /// A record is written before its files. So it is read after them, and knows each one.
    pub(super) fn read(place: &Store) -> Result<Self> {
        let (catalog, encryption) = place.catalog()?;
        Ok(Self { catalog, encryption, records: Records::read(place)? })
    }
}

/// The flags of a run that concern the protection of the place.
pub(super) struct Request {
    keep: KeepRequest,
    pub(super) recipients: Recipients,
    accepts_new_recipients: bool,
    accepts_new_cluster: bool,
}

impl Request {
    pub(super) fn of(args: &BackupArgs) -> Result<Self> {
        Ok(Self {
            keep: KeepRequest::of(args),
            recipients: Recipients::read(&args.encrypt_to)?,
            accepts_new_recipients: args.accept_new_recipients,
            accepts_new_cluster: args.accept_new_cluster,
        })
    }

    /// Checks the part that needs no backup. Returns the count and the recipients of the place.
    pub(super) fn check(
        &self,
        to: &Store,
        place: &Contents,
        own: &Records,
    ) -> Result<(Option<u64>, BTreeSet<String>)> {
        if !place.records.is_copy && place.records != Records::default() {
            refuse!(
                "{to} is the --dir of other backups: name another place. If no schedule uses it any \
                 more, delete {} first",
                to.describe(RECORD_FILE)
            );
        }
        let keep = self.keep.choose(&place.records, to)?;
        Ok((keep, self.choose_recipients(to, place, own)?))
    }

    /// Returns the record of a place that gets the files of the directory `local`. With `has_served`,
    /// this run has saved a backup that the place has admitted, and so has seen each later cluster arrive.
    pub(super) fn admit(
        &self,
        to: &Store,
        place: &Contents,
        local: &Contents,
        has_served: bool,
    ) -> Result<Records> {
        let (mut records, own) = (place.records.clone(), &local.records);
        let keep;
        (keep, records.recipients) = self.check(to, place, own)?;
        let keep = keep.or(own.keep.filter(|_| !records.is_adopted()));
        let newest = local.catalog.snapshots.last();
        let own_ends = Vec::from_iter(own.ended.iter().filter(|end| Some(*end) < newest).copied());
        if let Some((&last, &newest)) = place.catalog.snapshots.last().zip(newest)
            && let Some(why) = find_conflict(to, (place, last), (local, newest))
        {
            let is_own = is_from_directory(place, last, local);
            let is_new = |end: &BackupName| !records.ended.contains(end);
            let has_seen_end = has_served && is_own && own_ends.iter().any(is_new);
            if !self.accepts_new_cluster && !has_seen_end {
                refuse!(
                    "{to} belongs to another cluster or --dir: {why}. Give each cluster its own --to. \
                     If the place is meant for this one, run this command once with --once \
                     --accept-new-cluster"
                );
            }
            records.clusters.retain(|_, _| is_own);
            records.ended.insert(last);
            records.accepted_after =
                records.accepted_after.max(self.accepts_new_cluster.then_some(last));
        }
        records.clusters.extend(&own.clusters);
        records.revisions.extend(&own.revisions);
        if let Some(source) = own.source {
            records.sources.extend(own.clusters.keys().map(|name| (*name, source)));
        }
        records.ended.extend(own_ends);
        records.accepted_after = records.accepted_after.max(own.accepted_after);
        records.replaced.extend(&own.replaced);
        records
            .replaced
            .retain(|last| Some(*last) > records.accepted_after || own.replaced.contains(last));
        records.set_keep(keep, self.keep, &place.catalog.snapshots);
        records.retain(&(&place.catalog.snapshots | &local.catalog.snapshots));
        Ok(Records {
            is_copy: true,
            cluster: own.cluster.or(records.cluster),
            source: own.source.or(records.source),
            fingerprint: own.fingerprint.clone().or(records.fingerprint),
            went_back_after: own.went_back_after,
            ..records
        })
    }

    /// Returns the recipients of the flags, or else the recorded ones. Refuses any change.
    fn choose_recipients(
        &self,
        to: &Store,
        place: &Contents,
        own: &Records,
    ) -> Result<BTreeSet<String>> {
        let (given, recorded) = (&self.recipients.keys, &place.records.recipients);
        let remembered = own.copy_recipients.get(&to.address());
        // An empty place can be a new disk, or the mount point of a missing one.
        let recorded = remembered.filter(|_| recorded.is_empty()).unwrap_or(recorded);
        // An account that can write to the place must not choose the keys that decrypt the copies.
        if given.is_empty() && remembered.is_some_and(|remembered| remembered != recorded) {
            refuse!(
                "{} names other recipients than the last run of this --dir. Name your keys once with \
                 --encrypt-to",
                to.describe(RECORD_FILE)
            );
        }
        match (given.is_empty(), recorded.is_empty(), place.encryption) {
            (true, true, Encryption::Encrypted) => refuse!(
                "{to} has encrypted copies, and no record of their recipients. Name them once with \
                 --encrypt-to. For plain copies, name another place"
            ),
            (true, ..) => Ok(recorded.clone()),
            _ if self.accepts_new_recipients || given == recorded => Ok(given.clone()),
            (false, true, Encryption::Encrypted | Encryption::NoFiles) => Ok(given.clone()),
            (false, true, Encryption::Plain) => refuse!(
                "{to} has plain copies, which would stay beside the encrypted ones. Name another \
                 place, or add --accept-new-recipients"
            ),
            (false, false, _) => refuse!(
                "the copies in {to} are encrypted to {}, and --encrypt-to names other keys. Leave \
                 it out, or add --accept-new-recipients and keep the old keys for the old copies",
                Vec::from_iter(recorded.iter().map(String::as_str)).join(", ")
            ),
        }
    }
}

/// Whether `last`, the newest backup of the place, is from the directory or from a copy of it.
fn is_from_directory(place: &Contents, last: BackupName, local: &Contents) -> bool {
    match place.records.source {
        Some(_) => place.records.source == local.records.source,
        None => local.catalog.snapshots.contains(&last),
    }
}

/// Returns why the newest backup of the directory does not count as continuing that of the place.
fn find_conflict(
    to: &Store,
    (place, last): (&Contents, BackupName),
    (local, newest): (&Contents, BackupName),
) -> Option<String> {
    let (theirs, own) = (&place.records, &local.records);
    if let Some((expected, found)) = theirs.cluster.zip(own.cluster).filter(|(a, b)| a != b) {
        return Some(format!("it has the backups of {expected:x}, and these are from {found:x}"));
    }
    let other_history =
        || format!("the backup {newest} does not have the history of its copy {last}");
    let fingerprints = theirs.fingerprint.as_ref().zip(own.fingerprint.as_ref());
    if fingerprints.is_some_and(|(old, new)| new.contradicts(old)) {
        return Some(other_history());
    }
    // The directory has compared each of its backups with the one before.
    if is_from_directory(place, last, local) {
        let mut ends = own.ended.difference(&theirs.ended);
        return ends.any(|end| (last..newest).contains(end)).then(other_history);
    }
    let revision = |records: &Records, name: BackupName| {
        records.revisions.get(&name).map_or(name.revision, |known| name.revision.max(*known))
    };
    let position = Position { cluster: 0, revision: revision(own, newest) };
    let went_back = theirs.went_back_after >= Some(last);
    let saved =
        LastBackup { name: last, revision: revision(theirs, last), cluster: None, went_back };
    if newest.at > last.at
        && position.check(Some(saved)).is_err_and(|doubt| doubt.end_of_history().is_some())
    {
        return Some(other_history());
    }
    let old = theirs.fingerprint.clone().or_else(|| read_fingerprint(to, last, place));
    match old.zip(own.fingerprint.as_ref()) {
        Some((old, new)) => new.contradicts(&old).then(other_history),
        None => Some(format!("its copy {last} cannot be compared, and is not from this --dir")),
    }
}

/// Reads a copy that has no record. An encrypted or damaged one cannot be compared.
fn read_fingerprint(to: &Store, name: BackupName, place: &Contents) -> Option<Fingerprint> {
    let read = || -> Result<_> {
        Fingerprint::read((*to.fetch(&name.to_string())?).as_ref(), &Meter::default())
    };
    (place.encryption == Encryption::Plain).then(read)?.ok()
}
