//! Hashes that are computed in steps, while the store changes.

use node_protocol::Revision;

use super::*;

/// Writes 2,500 keys in the revisions 2 to 26, and then changes each tenth key again.
fn large_store() -> (Store, Disk) {
    let (mut store, disk) = new_store();
    for batch in 0..25 {
        let puts = (0..100).map(|n| put(&format!("{n}/{batch}"), "first").op());
        apply_ok(&mut store, Op::Txn(txn_of(puts.collect())));
    }
    for n in 0..250 {
        apply_ok(&mut store, Op::Put(put(&format!("{}/{}", n % 100, n % 23), "second")));
    }
    apply_ok(&mut store, compact(100));
    (store, disk)
}

#[test]
fn writes_flushes_and_removals_between_steps_do_not_change_the_hash() {
    let (mut store, mut disk) = large_store();
    let expected = store.hash_kv(Revision(0)).expect("readable");
    let (mut hashing, mut steps) = (Hashing::new(Revision(0)), 0);
    let hashed = loop {
        if let Some(hashed) = hashing.step(&store).expect("readable") {
            break hashed;
        }
        steps += 1;
        apply_ok(&mut store, Op::Put(put(&format!("{steps}/3"), "later")));
        apply_ok(&mut store, Op::DeleteRange(delete(&format!("{}/4", 99 - steps % 100), "")));
        store.compact_some(50);
        if steps % 7 == 0 {
            disk.flush(&mut store);
        }
    };
    assert_eq!(hashed, expected);
    assert!(steps > 80, "no step reads much, but there were only {steps}");
}

#[test]
fn every_kept_key_counts_for_the_hash() {
    let hash_without = |missing: usize| {
        let (mut store, _) = new_store();
        let value = |n| if n == missing { "" } else { "v" };
        let puts = (0..2001).map(|n| put(&format!("{n:04}"), value(n)).op());
        apply_ok(&mut store, Op::Txn(txn_of(puts.collect())));
        let before = store.hash_kv(Revision(0)).expect("readable").hash;
        apply_ok(&mut store, compact(2));
        assert_eq!(store.hash_kv(Revision(0)).expect("readable").hash, before);
        before
    };
    assert_ne!(hash_without(1000), hash_without(2000));
}

#[test]
fn after_a_compaction_the_hash_starts_again() {
    for (revision, steps_before) in [(0, 1), (0, 20), (200, 2), (200, 20), (120, 20)] {
        let (mut store, _) = large_store();
        let mut hashing = Hashing::new(Revision(revision));
        for _ in 0..steps_before {
            assert_eq!(hashing.step(&store).expect("readable"), None);
        }
        apply_ok(&mut store, compact(150));
        while store.compact_some(1000) {}
        let hashed = std::iter::repeat_with(|| hashing.step(&store)).find_map(Result::transpose);
        let expected = store.hash_kv(Revision(revision));
        assert_eq!(expected.is_err(), revision == 120);
        assert_eq!(format!("{hashed:?}"), format!("{:?}", Some(expected)));
    }
}

#[test]
fn a_hash_ends_although_compactions_never_stop() {
    let (mut store, _) = large_store();
    let mut hashing = Hashing::new(Revision(0));
    let error = (101..120).find_map(|revision| {
        apply_ok(&mut store, compact(revision));
        hashing.step(&store).err()
    });
    assert!(matches!(error, Some(ReadError::Refused(KvError::Compacted))), "{error:?}");
}
