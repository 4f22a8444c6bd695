//! Writes the entries of a damaged log in etcd's format, so that one salvage serves both engines.
//!
//! Each entry keeps its index and term. It is empty unless it is about keys, leases or alarms. A jump
//! of the index stands for a hole.

use std::io::{self, BufWriter, Write};

use etcd_api::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use node_restore::directory::FIRST_TERM;
use node_restore::directory::wal::Writer;
use node_restore::directory::wire::{Entry, HardState, Metadata, kind};
use prost::Message;
use prost::encoding::message::encode;

use super::evidence::command_of;
use node_core::kv::{Actor, Admission, Op, Sessions};
use node_core::storage::wal::UsableLog;

/// etcd's `RequestHeader`.
#[derive(Message)]
struct Caller {
    #[prost(string, tag = "2")]
    name: String,
    #[prost(uint64, tag = "3")]
    revision: u64,
}

/// Writes all stretches of a log as one file. With `may_be_whole`, a log that begins with its cluster
/// is taken to begin without keys. Only a database can show that it began with a restore.
pub(super) fn write(log: &UsableLog, may_be_whole: bool, out: &mut dyn Write) -> io::Result<()> {
    let mut out = BufWriter::new(out);
    let mut file = Writer::begin(&mut out)?;
    if let Some(owner) = log.metadata {
        let owner = Metadata { member: owner.member_id.0, cluster: owner.cluster_id.0 };
        file.write_message(kind::METADATA, &owner)?;
    }
    let mut sessions = Sessions::default();
    for stretch in log.earlier.iter().chain([log]) {
        if may_be_whole && stretch.start_term == Some(FIRST_TERM) {
            let empty = |index| Entry { kind: 0, term: FIRST_TERM, index, data: None };
            (1..=stretch.start).try_for_each(|at| file.write_message(kind::ENTRY, &empty(at)))?;
        }
        for entry in &stretch.entries {
            // A command that was proposed again is applied once.
            let command = command_of(entry).filter(|command| {
                sessions.admit(command.id, command.oldest_pending) == Admission::Admitted
            });
            let data = command.map(|command| request_of(&command.op));
            let entry = Entry { kind: 0, term: entry.term, index: entry.index, data };
            file.write_message(kind::ENTRY, &entry)?;
        }
        if let Some(state) = &stretch.hard_state {
            let state = HardState { term: state.term, vote: 0, commit: state.commit };
            file.write_message(kind::STATE, &state)?;
        }
    }
    out.flush()
}

/// Encodes etcd's `InternalRaftRequest`.
fn request_of(op: &Op) -> Vec<u8> {
    let mut data = Vec::new();
    match op {
        Op::Put(put) => encode(4, put, &mut data),
        Op::DeleteRange(delete) => encode(5, delete, &mut data),
        Op::Txn(txn) => encode(6, txn, &mut data),
        Op::Compact(compaction) => encode(7, compaction, &mut data),
        &Op::LeaseGrant { id, ttl_seconds } => {
            encode(8, &LeaseGrantRequest { id, ttl: ttl_seconds }, &mut data);
        }
        &Op::LeaseRevoke { id } => encode(9, &LeaseRevokeRequest { id }, &mut data),
        Op::Alarm(alarm) => encode(10, alarm, &mut data),
        Op::As(actor, op) => {
            let caller = match actor {
                Actor::Member => Caller { name: "root".to_owned(), revision: 0 },
                Actor::User(user) => Caller { name: user.name.clone(), revision: user.revision },
            };
            encode(100, &caller, &mut data);
            data.extend(request_of(op));
        }
        Op::RaiseRevision { .. } | Op::Publish { .. } | Op::ChangeMembers(_) | Op::Auth(_) => {}
    }
    data
}
