//! Recorded calls that read, write and delete keys: Range, Put and DeleteRange.

use anyhow::Result;
use etcd_client::{DeleteOptions, GetOptions, PutOptions, SortOrder, SortTarget};

use crate::cluster::Cluster;
use crate::recording::{describe_calls, record};

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    record_puts(cluster).await?;
    record_ranges(cluster).await?;
    record_sorted_ranges(cluster).await?;
    record_deletes(cluster).await
}

async fn record_puts(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    let mut strict = cluster.client_requiring_leader(3).await?;
    let put = PutOptions::new;
    record!(m1.put("a", "1", None));
    record!(m1.put("a", "2", Some(put().with_prev_key())));
    record!(m2.put("a", "3", Some(put().with_prev_key())));
    record!(strict.put("strict", "1", None));
    record!(m1.put("new", "1", Some(put().with_prev_key())));
    record!(m1.put("empty", "", None));
    record!(m1.put([0xff, 0x00, 0x80], [0x00, 0xfe], None));
    record!(m1.put("long", "x".repeat(100_000), None));
    record!(m1.put("", "no key", None));
    record!(m1.put("a", "4", Some(put().with_lease(4_711))));
    record!(m1.put("a", "", Some(put().with_ignore_value().with_prev_key())));
    record!(m1.put("a", "5", Some(put().with_ignore_value())));
    record!(m1.put("missing", "", Some(put().with_ignore_value())));
    record!(m1.put("a", "6", Some(put().with_ignore_lease())));
    record!(m1.put("missing", "7", Some(put().with_ignore_lease())));
    record!(m1.put("a", "8", Some(put().with_ignore_lease().with_lease(1))));
    record!(m1.put("large", "x".repeat(1_600_000), None));
    Ok(())
}

async fn record_ranges(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    let mut m3 = cluster.client(3).await?;
    let mut strict = cluster.client_requiring_leader(3).await?;
    for (key, value) in [("r/1", "c"), ("r/2", "b"), ("r/3", "a"), ("r/4", "d"), ("s", "e")] {
        record!(m1.put(key, value, None));
    }
    let get = GetOptions::new;
    record!(m1.get("a", None));
    record!(m2.get("a", None));
    record!(m3.get("a", None));
    record!(strict.get("a", None));
    record!(m1.get("missing", None));
    record!(m1.get("long", None));
    record!(m1.get("", None));
    record!(m1.get([0xff, 0x00, 0x80], None));
    record!(m1.get("r/", Some(get().with_prefix())));
    record!(m1.get("", Some(get().with_prefix().with_keys_only())));
    record!(m1.get("r/2", Some(get().with_range("r/4"))));
    record!(m1.get("r/4", Some(get().with_range("r/2"))));
    record!(m1.get("r/4", Some(get().with_from_key())));
    record!(m1.get("", Some(get().with_all_keys().with_keys_only())));
    record!(m1.get("r/", Some(get().with_prefix().with_limit(2))));
    record!(m1.get("r/", Some(get().with_prefix().with_limit(4))));
    record!(m1.get("r/", Some(get().with_prefix().with_limit(-1))));
    record!(m1.get("r/", Some(get().with_prefix().with_count_only())));
    record!(m1.get("r/", Some(get().with_prefix().with_count_only().with_limit(1))));
    record!(m1.get("r/", Some(get().with_prefix().with_keys_only())));
    cluster.wait_applied().await?;
    record!(m2.get("r/", Some(get().with_prefix().with_limit(1).with_serializable())));
    // Revision 3 is the first put of `a`, and revision 13 that of `r/1`.
    record!(m1.get("a", Some(get().with_revision(3))));
    record!(m1.get("a", Some(get().with_revision(2))));
    record!(m1.get("r/", Some(get().with_prefix().with_revision(13))));
    record!(m1.get("a", Some(get().with_revision(-5))));
    record!(m1.get("a", Some(get().with_revision(1_000))));
    record!(m1.get("a", Some(get().with_revision(1_000).with_serializable())));
    record!(m1.get("r/", Some(get().with_prefix().with_min_mod_revision(14))));
    record!(m1.get("r/", Some(get().with_prefix().with_max_mod_revision(13))));
    record!(m1.get("r/", Some(get().with_prefix().with_min_create_revision(14).with_limit(1))));
    record!(m1.get("r/", Some(get().with_prefix().with_max_create_revision(13).with_limit(1))));
    Ok(())
}

async fn record_sorted_ranges(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    // Give each key a different version, because the server can return keys with equal versions in
    // any order.
    for (key, times) in [("r/1", 3), ("r/2", 2), ("r/3", 4), ("r/4", 1)] {
        for time in 0..times {
            record!(m1.put(key, format!("{key} {time}").into_bytes(), None));
        }
    }
    let targets = [
        SortTarget::Key,
        SortTarget::Version,
        SortTarget::Create,
        SortTarget::Mod,
        SortTarget::Value,
    ];
    for target in targets {
        for order in [SortOrder::None, SortOrder::Ascend, SortOrder::Descend] {
            describe_calls(&format!("{target:?} {order:?}"))?;
            let options = GetOptions::new().with_prefix().with_sort(target, order).with_limit(3);
            record!(m1.get("r/", Some(options)));
        }
    }
    Ok(())
}

async fn record_deletes(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m3 = cluster.client(3).await?;
    let delete = DeleteOptions::new;
    record!(m1.delete("missing", None));
    record!(m1.delete("", None));
    record!(m1.delete("new", Some(delete().with_prev_key())));
    record!(m1.get("new", None));
    record!(m1.put("new", "again", None));
    record!(m1.get("new", None));
    record!(m3.delete("empty", None));
    record!(m1.delete("r/2", Some(delete().with_range("r/2"))));
    record!(m1.delete("r/2", Some(delete().with_range("r/4").with_prev_key())));
    record!(m1.delete("r/", Some(delete().with_prefix().with_prev_key())));
    record!(m1.delete("r/", Some(delete().with_prefix())));
    record!(m1.delete("strict", Some(delete().with_from_key())));
    record!(m1.get("", Some(GetOptions::new().with_all_keys().with_keys_only())));
    record!(m1.delete("", Some(delete().with_all_keys().with_prev_key())));
    record!(m1.get("", Some(GetOptions::new().with_all_keys())));
    Ok(())
}
