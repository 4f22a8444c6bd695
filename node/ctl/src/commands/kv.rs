//! The commands `get`, `put`, `del` and `compaction`. `txn` uses the same functions to build its
//! requests.

use std::ffi::OsString;

use etcd_api::etcdserverpb as pb;
use pb::range_request::{SortOrder, SortTarget};

use super::Context;
use crate::args::{Compaction, Del, Get, Put};
use crate::client::Timeout;
use crate::failure::{Failure, code, print, print_error, read_input};
use crate::quote::{parse_int, prefix_end, quote};
use crate::show::{DeleteOutput, Format, GetOutput, PutOutput};

const PREFIX_AND_FROM_KEY: &str =
    "`--prefix` and `--from-key` cannot be set at the same time, choose one";
const TOO_MANY_ARGUMENTS: &str =
    "too many arguments, only accept one argument when `--prefix` or `--from-key` is set";

/// Returns the key and the range end that a command's arguments and flags select.
fn range(words: &[OsString], prefix: bool, from_key: bool) -> (Vec<u8>, Vec<u8>) {
    let key = words[0].clone().into_encoded_bytes();
    match words.get(1) {
        Some(end) => (key, end.clone().into_encoded_bytes()),
        // An empty key is not valid in a request, so the range begins at the smallest key, `\0`.
        None if key.is_empty() && (prefix || from_key) => (vec![0], vec![0]),
        None if prefix => {
            let end = prefix_end(&key);
            (key, end)
        }
        None if from_key => (key, vec![0]),
        None => (key, Vec::new()),
    }
}

pub(crate) fn range_request(get: &Get) -> Result<pb::RangeRequest, Failure> {
    if get.words.is_empty() {
        return Err(Failure::bad_args(
            "get command needs one argument as key and an optional argument as range_end",
        ));
    }
    if get.prefix && get.from_key {
        return Err(Failure::bad_args(PREFIX_AND_FROM_KEY));
    }
    if get.keys_only && get.count_only {
        return Err(Failure::bad_args(
            "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
        ));
    }
    let unsupported = |text: String| Err(Failure::new(code::BAD_FEATURE, text));
    let serializable = match get.consistency.as_str() {
        "s" => true,
        "l" => false,
        other => {
            return unsupported(format!("unknown consistency flag {}", quote(other.as_bytes())));
        }
    };
    if get.words.len() > 1 && (get.prefix || get.from_key) {
        return Err(Failure::bad_args(TOO_MANY_ARGUMENTS));
    }
    let order = match get.order.to_uppercase().as_str() {
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        "" => SortOrder::None,
        _ => return unsupported(format!("bad sort order {}", get.order)),
    };
    let target = match get.sort_by.to_uppercase().as_str() {
        "CREATE" => SortTarget::Create,
        "KEY" | "" => SortTarget::Key,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return unsupported(format!("bad sort target {}", get.sort_by)),
    };
    // etcd returns keys in ascending order anyway, so do not request a sort.
    let order = match (target, order) {
        (SortTarget::Key, SortOrder::Ascend) => SortOrder::None,
        (_, order) => order,
    };
    let (key, range_end) = range(&get.words, get.prefix, get.from_key);
    Ok(pb::RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        limit: get.limit,
        revision: get.rev.max(0),
        sort_order: order.into(),
        sort_target: target.into(),
        serializable,
        keys_only: get.keys_only,
        count_only: get.count_only,
        ..Default::default()
    })
}

/// Builds a put request; `input` provides the value if the arguments have none.
pub(crate) fn put_request(
    put: &Put,
    input: impl FnOnce() -> Option<Vec<u8>>,
) -> Result<pb::PutRequest, Failure> {
    let no_value =
        || Failure::bad_args("put command needs 1 argument and input from stdin or 2 arguments");
    let key = put.words.first().ok_or_else(no_value)?;
    if put.ignore_value && put.words.len() > 1 {
        return Err(Failure::bad_args(
            "put command needs only 1 argument when 'ignore-value' is set",
        ));
    }
    let value = match put.words.get(1) {
        _ if put.ignore_value => Vec::new(),
        Some(value) => value.clone().into_encoded_bytes(),
        None => input().filter(|input| !input.is_empty()).ok_or_else(no_value)?,
    };
    let lease = parse_int(&put.lease, 16)
        .map_err(|why| Failure::bad_args(format!("bad lease ID ({why}), expecting ID in Hex")))?;
    Ok(pb::PutRequest {
        key: key.clone().into_encoded_bytes().into(),
        value: value.into(),
        lease,
        prev_kv: put.prev_kv,
        ignore_value: put.ignore_value,
        ignore_lease: put.ignore_lease,
    })
}

pub(crate) fn delete_request(del: &Del) -> Result<pb::DeleteRangeRequest, Failure> {
    if del.words.is_empty() || del.words.len() > 2 {
        return Err(Failure::bad_args(
            "del command needs one argument as key and an optional argument as range_end",
        ));
    }
    if del.prefix && del.from_key {
        return Err(Failure::bad_args(PREFIX_AND_FROM_KEY));
    }
    if del.words.len() > 1 {
        if del.prefix || del.from_key {
            return Err(Failure::bad_args(TOO_MANY_ARGUMENTS));
        }
        if !del.range {
            // etcdctl prints this warning, word for word. `raft-ctl` never waits here.
            print_error(
                "In etcd v3.6, the operation will be suspended for a few seconds to provide the \
                 user time to verify range.",
            );
        }
    }
    let (key, range_end) = range(&del.words, del.prefix, del.from_key);
    Ok(pb::DeleteRangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        prev_kv: del.prev_kv,
    })
}

pub(crate) async fn get(context: &Context, args: &Get) -> Result<(), Failure> {
    let request = range_request(args)?;
    let response = match args {
        #[cfg(feature = "program")]
        Get { stream: true, .. } => context.client.range_in_pieces(request).await?,
        Get { .. } => context.client.range(Timeout::Command, request).await?,
    };
    // As in etcdctl, these flags are checked only after the request.
    if args.count_only && context.style.format != Format::Fields {
        return Err(Failure::bad_args("--count-only is only for `--write-out=fields`"));
    }
    if args.print_value_only && context.style.format != Format::Simple {
        return Err(Failure::bad_args("print-value-only is only for `--write-out=simple`"));
    }
    let mut style = context.style;
    style.value_only = args.print_value_only;
    style.print(&GetOutput(&response))
}

pub(crate) async fn put(context: &Context, args: &Put) -> Result<(), Failure> {
    let request = put_request(args, read_input)?;
    let response = context.client.put(Timeout::Command, request).await?;
    context.style.print(&PutOutput(&response))
}

pub(crate) async fn del(context: &Context, args: &Del) -> Result<(), Failure> {
    let response = context.client.delete(Timeout::Command, delete_request(args)?).await?;
    context.style.print(&DeleteOutput(&response))
}

pub(crate) async fn compact(context: &Context, args: &Compaction) -> Result<(), Failure> {
    let [revision] = args.words.as_slice() else {
        return Err(Failure::bad_args("compaction command needs 1 argument"));
    };
    let revision = parse_int(revision, 10).map_err(Failure::error)?;
    let request = pb::CompactionRequest { revision, physical: args.physical };
    context.client.compact(Timeout::Command, request).await?;
    print(format!("compacted revision {revision}\n"))
}
