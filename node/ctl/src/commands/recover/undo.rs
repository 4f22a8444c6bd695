//! `recover undo`: puts the keys of one prefix back into the running cluster.
//!
//! Each key is written by its own transaction, which holds only if the key is still as it was read.
//! No lease is ever granted. An interrupted command can be repeated.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use etcd_api::etcdserverpb as pb;
use futures_util::{TryStreamExt as _, stream};
use pb::request_op::Request as Operation;
use serde_json::json;

use super::other_cluster::is_other_cluster;
use super::source::{self, SourceKind};
use crate::args::Undo;
use crate::client::{Client, Timeout};
use crate::commands::Context;
use crate::commands::compare::{self, Both, Comparison};
use crate::commands::long_work::LongWork;
use crate::failure::{Failure, print_error};
use crate::quote::{quote, shell_word};
use crate::show::TextOrJson;

const CONCURRENT_WRITES: usize = 32;

const OTHER_CLUSTER: &str = "the backup is from another cluster, or the cluster was emptied since: it \
    has other keys from the same revisions. Check --endpoints. To write to this cluster, --apply \
    needs --accept-other-cluster";

/// The result for one key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Equal,
    /// The word for the write.
    Written(&'static str),
    /// The reason why the key is left as it is.
    Skipped(&'static str),
}

const ENDED_LEASE: Outcome = Outcome::Skipped("its lease has ended; see --without-ended-leases");

const TOO_LARGE: Outcome =
    Outcome::Skipped("the cluster refuses its size; see the members' --max-request-bytes");

/// The beginnings of the errors for a request that is a little too large, and much too large. Their
/// codes also have other meanings.
const TOO_LARGE_MESSAGES: [&str; 2] =
    ["etcdserver: request is too large", "grpc: received message larger than max"];

struct Undoing<'a> {
    client: &'a Client,
    args: &'a Undo,
    /// Whether each lease still exists.
    leases: RefCell<BTreeMap<i64, bool>>,
}

pub(super) async fn run(context: &Context, args: &Undo, work: &LongWork) -> Result<(), Failure> {
    let (client, prefix) = (&context.client, args.prefix.as_encoded_bytes());
    let kind = SourceKind::of(&args.source.path)?;
    if args.previewed.is_some() && source::can_move(&kind, &args.source.moment) {
        return Err(Failure::bad_args(
            "this moment can be another one than in the preview: give the --to-revision that it printed",
        ));
    }
    let mut moment = source::open_source(&args.source, &work.meter)?;
    let keys = moment.keys(prefix)?;
    let is_unaccepted =
        !args.accept_other_cluster && is_other_cluster(client, &mut moment, prefix).await?;
    work.hide();
    source::announce(&moment);
    if is_unaccepted {
        if args.apply {
            return Err(Failure::error(OTHER_CLUSTER));
        }
        print_error(&format!("Warning: {OTHER_CLUSTER}"));
    }
    let count = pb::RangeRequest { count_only: true, ..compare::prefix_range(prefix) };
    let current = client.range(Timeout::Command, count).await?.header.unwrap_or_default().revision;
    let comparison =
        Comparison::new(compare::of_backup(&keys), compare::of_cluster(client, prefix, 0));
    let undoing = &Undoing { client, args, leases: RefCell::default() };
    let first_error = &OnceCell::new();
    let all = stream::try_unfold(comparison, |mut comparison| async {
        // After a signal or an error no write begins, and those in progress are still reported.
        let has_ended = work.meter.is_stopped() || first_error.get().is_some();
        let next = if has_ended { None } else { comparison.next().await? };
        Ok::<_, Failure>(next.map(|both| (both, comparison)))
    });
    let results = all.map_ok(|both| async move { Ok((undoing.undo(&both).await, both)) });
    let mut results = Box::pin(results.try_buffered(CONCURRENT_WRITES));
    let (mut written, mut skipped, mut equal) = (0_u64, 0_u64, 0_u64);
    let mut too_large = 0_u64;
    while let Some((outcome, both)) = results.try_next().await? {
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(Failure { text, .. }) => {
                first_error.get_or_init(|| format!("{}: {text}", quote(both.key())));
                continue;
            }
        };
        too_large += u64::from(outcome == TOO_LARGE);
        let (count, action, reason) = match outcome {
            Outcome::Equal => (&mut equal, None, None),
            Outcome::Written(action) => (&mut written, Some(action), None),
            Outcome::Skipped(reason) => (&mut skipped, Some("skip"), Some(reason)),
        };
        *count += 1;
        let Some(action) = action else { continue };
        let key = BASE64_STANDARD.encode(both.key());
        let json =
            json!({ "action": action, "key": key, "reason": reason, "preview": !args.apply });
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        context
            .style
            .print(&TextOrJson(format!("{action} {}{reason}", quote(both.key())), json))?;
    }
    if let Some(error) = first_error.get() {
        return Err(Failure::error(format!(
            "{error}. Later keys were not tried. Remove this cause, if it lasts. Repeat the command to go on"
        )));
    }
    work.check()?;
    let others = format!("skipped: {skipped}, equal: {equal}");
    if too_large > 0 {
        let text =
            format!("keys that are too large: {too_large}; keys written: {written}, {others}");
        return Err(Failure::error(text));
    }
    let revision = moment.revision;
    // Another history in the same place can have this revision too.
    let snapshot = match kind {
        SourceKind::Backups => format!("{} as the backup, ", shell_word(moment.snapshot_name())),
        SourceKind::File | SourceKind::Member | SourceKind::Folder(_) | SourceKind::Nothing => {
            String::new()
        }
    };
    print_error(&match args.apply {
        _ if written + skipped + equal == 0 => format!(
            "no key to write: neither the cluster nor revision {revision} of the backup has a key \
             that begins with {}. Check the prefix; for an earlier moment, see `recover list` and \
             give --to-revision",
            quote(prefix)
        ),
        true => format!("keys written: {written}, {others}"),
        false if written == 0 => format!(
            "no key to write, {others}. The moment is revision {revision}; for an earlier one, see \
             `recover list` and give --to-revision"
        ),
        false => format!(
            "keys to write: {written}, {others}. This was a preview. To write them, repeat the \
             command with {snapshot}--to-revision {revision} as the moment, and --apply --previewed \
             {current}"
        ),
    });
    Ok(())
}

impl Undoing<'_> {
    async fn undo(&self, both: &Both) -> Result<Outcome, Failure> {
        let (args, key) = (self.args, bytes::Bytes::copy_from_slice(both.key()));
        if both.has_same_content() {
            return Ok(Outcome::Equal);
        }
        let current = both.new.as_ref().map_or(0, |pair| pair.mod_revision);
        if args.previewed.is_some_and(|previewed| current > previewed) {
            return Ok(Outcome::Skipped("it was written after the preview"));
        }
        if current == 0 && self.existed_at_preview(&key).await? {
            return Ok(Outcome::Skipped("it was deleted after the preview"));
        }
        let (action, operation) = match &both.old {
            None if !args.delete_new => {
                return Ok(Outcome::Skipped("only the cluster has it; see --delete-new"));
            }
            None => {
                let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
                ("delete", Operation::RequestDeleteRange(delete))
            }
            Some(old)
                if !args.overwrite
                    && both.new.as_ref().is_some_and(|new| new.value == old.value) =>
            {
                return Ok(Outcome::Skipped("the cluster has the same value, with another lease"));
            }
            Some(_) if current > 0 && !args.overwrite => {
                return Ok(Outcome::Skipped("the cluster has another value; see --overwrite"));
            }
            Some(old) => {
                let lease = match old.lease == 0 || self.exists(old.lease).await? {
                    true => old.lease,
                    false if args.without_ended_leases => 0,
                    false => return Ok(ENDED_LEASE),
                };
                let put = pb::PutRequest {
                    key: key.clone(),
                    value: old.value.clone(),
                    lease,
                    ..Default::default()
                };
                (if current > 0 { "overwrite" } else { "restore" }, Operation::RequestPut(put))
            }
        };
        if !args.apply {
            return Ok(Outcome::Written(action));
        }
        let is_unchanged = pb::Compare {
            key,
            target: pb::compare::CompareTarget::Mod.into(),
            target_union: Some(pb::compare::TargetUnion::ModRevision(current)),
            ..Default::default()
        };
        let success = vec![pb::RequestOp { request: Some(operation) }];
        let txn = pb::TxnRequest { compare: vec![is_unchanged], success, failure: Vec::new() };
        match self.client.txn(Timeout::Command, txn).await {
            Ok(response) if response.succeeded => Ok(Outcome::Written(action)),
            Ok(_) => Ok(Outcome::Skipped("it has changed while this command ran")),
            Err(status) if status.code() == tonic::Code::NotFound => Ok(ENDED_LEASE),
            Err(status)
                if TOO_LARGE_MESSAGES.iter().any(|start| status.message().starts_with(start)) =>
            {
                Ok(TOO_LARGE)
            }
            Err(status) => Err(status.into()),
        }
    }

    async fn existed_at_preview(&self, key: &bytes::Bytes) -> Result<bool, Failure> {
        let Some(revision) = self.args.previewed else { return Ok(false) };
        let read =
            pb::RangeRequest { key: key.clone(), revision, count_only: true, ..Default::default() };
        match self.client.range(Timeout::Command, read).await {
            Ok(response) => Ok(response.count > 0),
            Err(status) if status.code() == tonic::Code::OutOfRange => {
                Err(Failure::error(format!(
                    "the cluster no longer has revision {revision} of the preview, so make a new preview"
                )))
            }
            Err(status) => Err(status.into()),
        }
    }

    async fn exists(&self, id: i64) -> Result<bool, Failure> {
        if let Some(known) = self.leases.borrow().get(&id) {
            return Ok(*known);
        }
        let request = pb::LeaseTimeToLiveRequest { id, keys: false };
        let exists = self.client.time_to_live(Timeout::Command, request).await?.ttl >= 0;
        self.leases.borrow_mut().insert(id, exists);
        Ok(exists)
    }
}
