//! Compares the keys of the recovered cluster with those of the user's backup.
//!
//! Before the disaster, the lab writes each key and the hash of its value to a file without a name.
//! Afterwards it reads that file beside the cluster, both in the order of the keys. So its memory has
//! one page of keys, whatever the size of the backup. `members_equal` covers the other members.
//!
//! A key with a lease can end by itself, so it is only counted.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use etcd_api::etcdserverpb::RangeRequest;
use etcd_api::mvccpb::KeyValue;
use lab_protocol::Judgement;
use node_restore::KUBERNETES_ENCRYPTION;
use sha2::{Digest as _, Sha256};
use tonic::Code;

use lab_orchestrator::workload::Connection;

/// The wanted size of a page. etcd counts all later keys for each page, so small pages are slow.
const PAGE_BYTES: usize = 8 << 20;

/// A larger page is refused, and asked for again with fewer keys.
const MAX_PAGE_BYTES: usize = 3 * PAGE_BYTES;

const FIRST_PAGE_KEYS: i64 = 16;
const MAX_PAGE_KEYS: i64 = 20_000;
const PAGE_DEADLINE: Duration = Duration::from_secs(120);

type ValueHash = [u8; 32];

/// The keys of the backup.
#[derive(Debug)]
pub(super) struct KeyList {
    /// For each key without a lease: its length, its name and the hash of its value.
    file: File,
    pub(super) counts: KeyCounts,
}

/// Numbers about the keys of the backup.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyCounts {
    /// The revision of the backup.
    pub(super) revision: i64,
    pub(super) keys: u64,
    /// Keys with a lease.
    pub(super) leased: u64,
    /// Values that Kubernetes has encrypted.
    pub(super) encrypted: u64,
}

/// The number of the listed keys by what has become of them.
#[derive(Debug, Default)]
struct Comparison {
    equal: u64,
    /// They have another value, which was written after the backup.
    rewritten: u64,
    /// They have another value, which is not newer than the backup.
    different: u64,
}

impl KeyList {
    /// Lists the keys of a cluster that has just started from the backup.
    pub(super) async fn read(member: &Connection, folder: &Path) -> Result<Self> {
        let mut file = BufWriter::new(tempfile::tempfile_in(folder)?);
        let mut counts = KeyCounts::default();
        let revision = each_key(member, |pair| {
            counts.keys += 1;
            counts.encrypted += u64::from(pair.value.starts_with(KUBERNETES_ENCRYPTION));
            counts.leased += u64::from(pair.lease != 0);
            if pair.lease == 0 {
                file.write_all(&pair.key.len().to_le_bytes())?;
                file.write_all(&pair.key)?;
                file.write_all(&hash_of(pair))?;
            }
            Ok(())
        });
        counts.revision = revision.await?;
        Ok(Self { file: file.into_inner()?, counts })
    }

    /// Compares the list with a cluster. Returns the judgement and its reason.
    pub(super) async fn compare(&self, member: &Connection) -> Result<(Judgement, String)> {
        let mut file = BufReader::new(&self.file);
        file.rewind()?;
        let mut next = next_listed(&mut file)?;
        let mut found = Comparison::default();
        each_key(member, |pair| {
            while let Some((key, hash)) = next.take_if(|(key, _)| key[..] <= pair.key[..]) {
                next = next_listed(&mut file)?;
                if key != pair.key {
                    continue;
                }
                if hash == hash_of(pair) {
                    found.equal += 1;
                } else if pair.mod_revision > self.counts.revision {
                    found.rewritten += 1;
                } else {
                    found.different += 1;
                }
            }
            Ok(())
        })
        .await?;
        Ok(self.judge(&found))
    }

    fn judge(&self, found: &Comparison) -> (Judgement, String) {
        let Comparison { equal, rewritten, different } = *found;
        let KeyCounts { keys, leased, .. } = self.counts;
        let listed = keys - leased;
        let missing = listed - equal - rewritten - different;
        if missing + different > 0 {
            let why = format!(
                "of {listed} keys of the backup, {missing} are missing and {different} have another value"
            );
            return (Judgement::Invalid, why);
        }
        let mut why = match rewritten {
            0 => format!("all {listed} keys of the backup are there, with their values"),
            _ => {
                format!("all {listed} keys of the backup are there; {rewritten} have a newer value")
            }
        };
        if leased > 0 {
            why += &format!("; {leased} more have a lease, and were not compared");
        }
        (if listed == 0 { Judgement::Unknown } else { Judgement::Valid }, why)
    }
}

fn hash_of(pair: &KeyValue) -> ValueHash {
    Sha256::digest(&pair.value).into()
}

fn next_listed(file: &mut BufReader<&File>) -> io::Result<Option<(Vec<u8>, ValueHash)>> {
    let mut length = [0; size_of::<usize>()];
    match file.read_exact(&mut length) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        result => result?,
    }
    let mut key = vec![0; usize::from_le_bytes(length)];
    let mut hash = ValueHash::default();
    file.read_exact(&mut key)?;
    file.read_exact(&mut hash)?;
    Ok(Some((key, hash)))
}

/// Calls `visit` with all keys of one revision, in their order. Returns this revision.
async fn each_key(
    member: &Connection,
    mut visit: impl FnMut(&KeyValue) -> io::Result<()>,
) -> Result<i64> {
    let mut kv = member.kv().max_decoding_message_size(MAX_PAGE_BYTES);
    let lowest = Bytes::from_static(&[0]);
    let mut request = RangeRequest {
        key: lowest.clone(),
        range_end: lowest,
        limit: FIRST_PAGE_KEYS,
        ..RangeRequest::default()
    };
    loop {
        let answer = tokio::time::timeout(PAGE_DEADLINE, kv.range(request.clone())).await;
        let page = match answer.context("the member does not answer")? {
            Ok(page) => page.into_inner(),
            Err(status) if status.code() == Code::OutOfRange && request.limit > 1 => {
                request.limit = (request.limit / 8).max(1);
                continue;
            }
            Err(status) => anyhow::bail!("{}", status.message()),
        };
        if request.revision == 0 {
            request.revision = page.header.unwrap_or_default().revision;
        }
        page.kvs.iter().try_for_each(&mut visit)?;
        let Some(last) = page.kvs.last().filter(|_| page.more) else { return Ok(request.revision) };
        request.key = [&last.key[..], &[0]].concat().into();
        let bytes: usize = page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
        let fitting = i64::try_from(PAGE_BYTES * page.kvs.len() / bytes).unwrap_or(i64::MAX);
        request.limit = fitting.clamp(1, MAX_PAGE_KEYS.min(request.limit * 4));
    }
}
