//! The commands on saved snapshot files: `snapshot status` and `snapshot restore`.

use std::path::{Path, PathBuf};

use node_protocol::identity::InitialCluster;
use node_protocol::identity::urls::Url;
use node_restore::report::Alarm;
use node_restore::{
    Bump, FileError, Integrity, Ownership, Restore, RestoreError, Restored, RowsError, Status,
    StatusError,
};
use node_text::{human_bytes, with_causes};

use super::Context;
use crate::args::{Restore as RestoreArgs, SnapshotFile};
use crate::failure::{Failure, print_error};
use crate::quote::shell_word;
use crate::show::SnapshotStatusOutput;

/// A restore of more bytes than this mentions the quota.
const SMALL_DATABASE_BYTES: u64 = 8_000_000;

/// Prints the status of a snapshot file. `copy` replaces a pipe.
pub(crate) fn status(
    context: &Context,
    args: &SnapshotFile,
    copy: Option<&Path>,
) -> Result<(), Failure> {
    let [path] = args.words.as_slice() else {
        return Err(Failure::bad_args("snapshot status requires exactly one argument"));
    };
    let status = Status::read(context.client.machine.files(), copy.unwrap_or(path.as_ref()));
    let path = path.display();
    let status = status.map_err(|error| match error {
        StatusError::Io(error) => Failure::error(format!("stat {path}: {}", go_text(&error))),
        StatusError::Rows(RowsError::Read(error)) => {
            Failure::error(format!("invalid database: {path}: {}", with_causes(&error)))
        }
        StatusError::Rows(error) => Failure::error(format!("invalid database: {path}: {error}")),
    })?;
    context.style.print(&SnapshotStatusOutput(status))?;
    if let Integrity::Wrong { .. } = status.integrity {
        return Err(Failure::error(format!(
            "{path} was changed after it was saved: its hash does not match, and `snapshot restore` \
             will reject it. Use another backup"
        )));
    }
    Ok(())
}

/// Creates a data directory from a snapshot. `copy` replaces a pipe. `run` does the work, after
/// the flags were checked.
pub(crate) fn restore(
    context: &Context,
    args: &RestoreArgs,
    copy: Option<&Path>,
    run: &mut dyn FnMut(&Restore) -> Result<Restored, Failure>,
) -> Result<(), Failure> {
    let [snapshot] = args.words.as_slice() else {
        return Err(Failure::bad_args("snapshot restore requires exactly one argument"));
    };
    // Each flag needs the other one. etcd has the same text for both errors.
    if args.bump_revision.is_some_and(|by| by > 0) != args.mark_compacted {
        return Err(Failure::bad_args("--mark-compacted required if --revision-bump > 0"));
    }
    let bump = match args.bump_revision {
        None => Some(Bump::Fresh),
        Some(0) => None,
        Some(by) => Some(Bump::By(i64::try_from(by).unwrap_or(i64::MAX))),
    };
    let failure = |error: &dyn std::error::Error| Failure::error(error.to_string());
    let data_dir = match args.data_dir.is_empty() {
        true => PathBuf::from(format!("{}.etcd", args.name)),
        false => PathBuf::from(&args.data_dir),
    };
    let mut restore = Restore {
        snapshot: copy.unwrap_or(snapshot.as_ref()).to_owned(),
        data_dir,
        wal_dir: Some(&args.wal_dir).filter(|dir| !dir.is_empty()).map(PathBuf::from),
        name: args.name.clone(),
        initial_cluster: InitialCluster::parse(&args.initial_cluster).map_err(|e| failure(&e))?,
        token: args.initial_cluster_token.clone(),
        advertised_peer_urls: Url::parse_list(&args.initial_advertise_peer_urls)
            .map_err(|e| failure(&e))?,
        skip_hash_check: args.skip_hash_check,
        bump,
    };
    // As in etcd, one flag may have a name where the other has its address.
    if let Ok(listed) = restore.initial_cluster.urls(&restore.name)
        && restore
            .initial_cluster
            .check_local(&restore.name, &restore.advertised_peer_urls)
            .is_err()
        && context.client.machine.are_same_urls(&restore.advertised_peer_urls, listed)
    {
        restore.advertised_peer_urls = listed.to_vec();
    }
    let restored = run(&restore)?;
    let (snapshot, data_dir) = (snapshot.display(), restore.data_dir.display());
    let Restored { member, cluster, revision, rows, image_bytes, alarms, ownership, .. } = restored;
    print_error(&format!(
        "restored {snapshot} into {data_dir}: member {} {member} of the new cluster {cluster}, \
         {rows} rows up to revision {revision}, {}",
        args.name,
        human_bytes(image_bytes)
    ));
    match bump {
        Some(Bump::Fresh) => print_error(
            "the cluster continues at a much higher revision, and earlier ones are compacted",
        ),
        Some(Bump::By(by)) => print_error(&format!(
            "the cluster continues at revision {}, and earlier ones are compacted",
            revision + by
        )),
        None => {}
    }
    print_owner(&ownership);
    if image_bytes > SMALL_DATABASE_BYTES {
        print_error(
            "if that is more than the members' --quota-backend-bytes (default: 2 GiB), they refuse \
             puts: start them with a higher quota, then run `compaction` and `defrag`",
        );
    }
    Alarm::warning(&alarms).iter().for_each(|warning| print_error(&format!("Warning: {warning}")));
    Ok(())
}

/// After a restore as root, says whose the files are.
fn print_owner(ownership: &Ownership) {
    match ownership {
        Ownership::Creator => {}
        Ownership::Given(owner) => print_error(&format!(
            "the new files belong to user {}, who owns their directory",
            owner.user
        )),
        Ownership::Root(dirs) => {
            let dirs = Vec::from_iter(dirs.iter().map(|dir| shell_word(&dir.to_string_lossy())));
            print_error(&format!(
                "if the member does not run as root: chown -R ACCOUNT: {}",
                dirs.join(" ")
            ));
        }
    }
}

/// Formats an error, with etcd's text where etcd has the same error.
pub(super) fn restore_failure(error: &RestoreError, snapshot: &Path) -> Failure {
    match error {
        RestoreError::File(FileError { operation: "open", path, source }) if path == snapshot => {
            Failure::error(format!("open {}: {}", snapshot.display(), go_text(source)))
        }
        error => Failure::error(with_causes(error)),
    }
}

/// Formats an operating system error as Go does.
pub(super) fn go_text(error: &std::io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error").next().unwrap_or_default().to_lowercase()
}
