//! Alarms: cluster-wide conditions that make every member refuse some requests.
//!
//! | alarm | raised by | while it is active, on every member |
//! |---|---|---|
//! | `NOSPACE` | a member whose state is larger than its quota | puts, transactions with a put and lease grants are refused |
//! | `CORRUPT` | the leader, if its checks find different keys on two members; or a client | every write is refused |
//! | `TWO_CLUSTERS` | a member that has met the other side of a forced start | the store refuses nothing, but the member [proposes no write](crate::handle) |
//!
//! Alarms are part of the replicated state, so all members refuse the same requests. An alarm stays
//! active until an operator disarms it. Alarm kinds unknown to this version are not raised.
//!
//! ```text
//!   table Meta:  "alarm/" · 8 bytes member, big endian · 4 bytes kind, big endian  →  nothing
//! ```

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes, BytesMut};
use etcd_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, alarm_request::AlarmAction,
};
use node_protocol::MemberId;

use super::{Store, header};
use crate::kv::change::{Change, Table};
use crate::kv::check::op_grows;
use crate::kv::command::Op;
use crate::kv::error::KvError;

/// Key prefix of alarms in [`Table::Meta`].
pub(super) const ALARM_PREFIX: &[u8] = b"alarm/";

/// All active alarms, as (member that raised it, number of the alarm kind).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Alarms(BTreeSet<(MemberId, i32)>);

impl Alarms {
    /// Whether any member has raised an alarm of this kind.
    fn is_active(&self, kind: AlarmType) -> bool {
        self.0.iter().any(|(_, active)| *active == kind as i32)
    }

    /// Returns the error for an operation that the active alarms forbid, or `None` if it is
    /// allowed.
    pub(super) fn refusal(&self, op: &Op) -> Option<KvError> {
        if self.0.is_empty() {
            return None;
        }
        // The operator must be able to log in, to disarm the alarm.
        let is_always_allowed = matches!(
            op,
            Op::Alarm(_)
                | Op::Auth(_)
                | Op::Publish { .. }
                | Op::ChangeMembers(_)
                | Op::RaiseRevision { .. }
        );
        if self.is_active(AlarmType::Corrupt) && !is_always_allowed {
            return Some(KvError::Corrupt);
        }
        (self.is_active(AlarmType::Nospace) && op_grows(op)).then_some(KvError::NoSpace)
    }

    /// Loads one stored alarm. `name` is its key without the prefix. The error says what is
    /// malformed.
    pub(super) fn restore(&mut self, name: &[u8]) -> Result<(), &'static str> {
        let (member, kind) = name.split_first_chunk::<8>().ok_or("its name is too short")?;
        let kind = kind.try_into().map_err(|_| "its name has an impossible length")?;
        self.0.insert((MemberId(u64::from_be_bytes(*member)), i32::from_be_bytes(kind)));
        Ok(())
    }
}

fn is_known(kind: i32) -> bool {
    AlarmType::try_from(kind).is_ok_and(|kind| kind != AlarmType::None)
}

/// Returns the change that stores a raised alarm, or `None` for an unknown kind.
pub(super) fn change(alarm: AlarmMember) -> Option<Change> {
    let AlarmMember { member_id, alarm } = alarm;
    let key = is_known(alarm).then(|| row_key(MemberId(member_id), alarm))?;
    Some(Change::set(Table::Meta, key, Bytes::new()))
}

fn row_key(member: MemberId, kind: i32) -> Bytes {
    let mut key = BytesMut::with_capacity(ALARM_PREFIX.len() + 12);
    key.put_slice(ALARM_PREFIX);
    key.put_u64(member.0);
    key.put_i32(kind);
    key.freeze()
}

impl Store {
    /// Active alarms, ordered by member and kind.
    pub fn alarms(&self) -> impl Iterator<Item = AlarmMember> + '_ {
        let active = self.alarms.0.iter();
        active.map(|(member, alarm)| AlarmMember { member_id: member.0, alarm: *alarm })
    }

    /// Whether the alarm `TWO_CLUSTERS` is active.
    pub fn is_cluster_paused(&self) -> bool {
        self.alarms.is_active(AlarmType::TwoClusters)
    }

    /// Whether this member has raised this alarm.
    pub fn has_alarm(&self, member: MemberId, kind: AlarmType) -> bool {
        self.alarms.0.contains(&(member, kind as i32))
    }

    /// Raises, disarms or lists alarms. Listing with kind 0 returns all kinds. The response
    /// contains the affected alarms. It is empty if the alarm to disarm is not active.
    pub(super) fn alarm(&mut self, request: &AlarmRequest) -> AlarmResponse {
        let AlarmRequest { action, member_id, alarm } = *request;
        let member = MemberId(member_id);
        let alarms = match AlarmAction::try_from(action) {
            Ok(AlarmAction::Get) => self
                .alarms()
                .filter(|active| alarm == AlarmType::None as i32 || active.alarm == alarm)
                .collect(),
            Ok(AlarmAction::Activate) if !is_known(alarm) => Vec::new(),
            Ok(AlarmAction::Activate) => {
                if self.alarms.0.insert((member, alarm)) {
                    self.record(Change::set(Table::Meta, row_key(member, alarm), Bytes::new()));
                }
                vec![AlarmMember { member_id, alarm }]
            }
            Ok(AlarmAction::Deactivate) if self.alarms.0.remove(&(member, alarm)) => {
                self.record(Change::remove(Table::Meta, row_key(member, alarm)));
                vec![AlarmMember { member_id, alarm }]
            }
            Ok(AlarmAction::Deactivate) | Err(_) => Vec::new(),
        };
        AlarmResponse { header: header(self.revision), alarms }
    }
}
