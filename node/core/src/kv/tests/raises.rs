//! Raises of the revision after a recovery.

use etcd_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use node_protocol::{MemberId, Revision};

use super::*;

fn is_compacted<T>(result: &Result<T, ReadError>) -> bool {
    matches!(result, Err(ReadError::Refused(KvError::Compacted)))
}

#[test]
fn a_raise_keeps_the_keys_and_compacts_all_earlier_revisions() {
    let (mut store, mut disk) = new_store();
    apply_ok(&mut store, Op::Put(put("a", "old")));
    apply_ok(&mut store, Op::Put(put("a", "kept")));
    apply_ok(&mut store, Op::RaiseRevision { at_least: Revision(900) });
    assert_eq!((store.take_raise(), store.take_raise()), (Some(Revision(900)), None));
    apply_ok(&mut store, Op::Put(put("b", "new")));
    while store.compact_some(10) {}
    disk.flush(&mut store);

    let range = KeyRange::From(Bytes::new());
    let filter = EventFilter { range, puts: true, deletes: true, prev_kv: false };
    let limits = EventLimits { until: Revision(i64::MAX), revisions: 100, bytes: 1 << 20 };
    for store in [&store, &disk.load()] {
        assert_eq!(store.revision(), Revision(901));
        assert_eq!(keys_of(&store.range(&everything()).expect("keys").kvs), ["a", "b"]);
        for revision in [3, 4, 899] {
            assert!(is_compacted(&store.range(&RangeRequest { revision, ..everything() })));
            assert!(is_compacted(&store.events_since(&filter, Revision(revision), limits)));
        }
        let page = store.events_since(&filter, Revision(900), limits).expect("events");
        assert_eq!(page.events.len(), 1);
        store.hash_kv(Revision(0)).expect("the skipped revisions are no damage");
    }
}

#[test]
fn a_raise_never_lowers_the_revision_and_no_alarm_refuses_it() {
    let (mut store, _) = new_store();
    apply_ok(&mut store, Op::Put(put("a", "1")));
    let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Corrupt.into());
    apply_ok(&mut store, Op::Alarm(AlarmRequest { action, member_id: 7, alarm }));
    apply_ok(&mut store, Op::RaiseRevision { at_least: Revision(1) });
    assert_eq!((store.revision(), store.compact_revision()), (Revision(3), Revision(3)));
}

#[test]
fn only_the_first_command_after_a_restore_raises_the_revision() {
    let mut disk = Disk::default();
    let Change { table, key, value } = raise_due_row();
    disk.tables.insert((table, key), value.expect("a row"));
    let fresh = Revision(1).fresh(1_800_000_000_000);
    for (boot, written) in [(1_800_000_000_000, 1), (1_900_000_000_000, 2)] {
        let mut store = disk.load();
        let id = CommandId { origin: MemberId(1), boot, seq: 1 };
        let command = Command { id, oldest_pending: 1, op: Op::Put(put("a", "1")) };
        store.execute(&command).expect("the rows are in RAM");
        assert_eq!((store.revision().0, store.compact_revision()), (fresh.0 + written, fresh));
        disk.flush(&mut store);
    }
}
