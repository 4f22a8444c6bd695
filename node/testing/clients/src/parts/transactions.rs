//! Transactions: comparisons, operations, nested transactions, and invalid ones.

use anyhow::Result;
use etcd_client::{Compare, CompareOp, DeleteOptions, GetOptions, PutOptions, Txn, TxnOp};

use crate::cluster::Cluster;
use crate::recording::{describe_calls, record};

pub(crate) async fn run(cluster: &Cluster) -> Result<()> {
    record_compares(cluster).await?;
    record_operations(cluster).await?;
    record_nested(cluster).await?;
    record_invalid_transactions(cluster).await
}

fn put(key: &str, value: &str) -> TxnOp {
    TxnOp::put(key, value, None)
}

fn get(key: &str) -> TxnOp {
    TxnOp::get(key, None)
}

fn delete(key: &str) -> TxnOp {
    TxnOp::delete(key, None)
}

/// Returns a transaction whose response shows whether the comparisons are true.
fn when(compares: impl Into<Vec<Compare>>) -> Txn {
    Txn::new().when(compares).and_then([get("t")]).or_else([get("missing")])
}

async fn record_compares(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    record!(m1.put("t", "b", None));
    record!(m1.put("t", "m", None));
    record!(m1.put("t/1", "m", None));
    for op in [CompareOp::Equal, CompareOp::Greater, CompareOp::Less, CompareOp::NotEqual] {
        for key in ["t", "missing"] {
            describe_calls(&format!("{op:?} of {key}"))?;
            for number in [0, 2] {
                record!(m1.txn(when([Compare::version(key, op, number)])));
            }
            record!(m1.txn(when([Compare::create_revision(key, op, 30)])));
            record!(m1.txn(when([Compare::mod_revision(key, op, 30)])));
            record!(m1.txn(when([Compare::value(key, op, "m")])));
            record!(m1.txn(when([Compare::value(key, op, "")])));
            record!(m1.txn(when([Compare::lease(key, op, 0)])));
        }
        let all_keys = Compare::value("t", op, "m").with_prefix();
        record!(m1.txn(when([all_keys])));
        let no_key = Compare::version("u", op, 0).with_range("v");
        record!(m1.txn(when([no_key])));
    }
    record!(m1.txn(when([])));
    let (holds, fails) =
        (Compare::version("t", CompareOp::Equal, 2), Compare::version("t", CompareOp::Equal, 3));
    record!(m1.txn(when([holds.clone(), holds.clone()])));
    record!(m1.txn(when([holds, fails])));
    record!(m1.txn(when([Compare::version("", CompareOp::Equal, 0)])));
    Ok(())
}

async fn record_operations(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let mut m2 = cluster.client(2).await?;
    record!(m1.txn(Txn::new()));
    record!(m1.txn(Txn::new().and_then([put("o/1", "1"), put("o/2", "2")])));
    record!(m2.txn(Txn::new().and_then([get("o/1"), put("o/1", "3"), get("o/1")])));
    let before = PutOptions::new().with_prev_key();
    record!(m1.txn(Txn::new().and_then([TxnOp::put("o/1", "4", Some(before))])));
    record!(m1.txn(Txn::new().and_then([put("o/3", "5"), get("o/3"), delete("o/2"), get("o/2")])));
    let all = DeleteOptions::new().with_prefix().with_prev_key();
    record!(m1.txn(Txn::new().and_then([TxnOp::delete("o/", Some(all)), get("o/1")])));
    record!(m1.txn(Txn::new().and_then([delete("o/1"), delete("missing")])));
    record!(m1.txn(Txn::new().and_then([delete("o/1"), put("o/9", "x"), delete("o/1")])));
    let page = GetOptions::new().with_prefix().with_limit(1).with_keys_only();
    record!(m1.txn(Txn::new().and_then([TxnOp::get("t", Some(page))])));
    cluster.wait_applied().await?;
    let local = GetOptions::new().with_serializable();
    record!(m2.txn(Txn::new().and_then([TxnOp::get("t", Some(local))])));
    let old = GetOptions::new().with_revision(36);
    record!(m1.txn(Txn::new().and_then([TxnOp::get("t", Some(old)), put("o/9", "y")])));
    let never = Compare::version("t", CompareOp::Equal, 99);
    record!(m1.txn(Txn::new().when([never.clone()]).and_then([put("o/9", "z")])));
    record!(m1.txn(Txn::new().when([never]).or_else([put("o/9", "z"), delete("t/1")])));
    record!(m1.get("o/", Some(GetOptions::new().with_prefix())));
    Ok(())
}

async fn record_nested(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let exists = |key: &str| Compare::version(key, CompareOp::Greater, 0);
    let inner = |key: &str| {
        Txn::new().when([exists(key)]).and_then([put("n", "then")]).or_else([put("n", "else")])
    };
    record!(m1.txn(Txn::new().and_then([TxnOp::txn(inner("t"))])));
    record!(m1.txn(Txn::new().and_then([TxnOp::txn(inner("missing"))])));
    // The branch of a nested transaction is chosen before anything is written.
    record!(m1.txn(Txn::new().and_then([put("fresh", "1"), TxnOp::txn(inner("fresh"))])));
    let deep = Txn::new().and_then([get("n"), TxnOp::txn(inner("n")), get("n")]);
    record!(m1.txn(Txn::new().and_then([TxnOp::txn(deep), get("n")])));
    let reading = Txn::new().and_then([TxnOp::txn(Txn::new().and_then([get("n")]))]);
    record!(m1.txn(reading));
    record!(m1.txn(Txn::new().and_then([put("n", "twice"), TxnOp::txn(inner("t"))])));
    Ok(())
}

async fn record_invalid_transactions(cluster: &Cluster) -> Result<()> {
    let mut m1 = cluster.client(1).await?;
    let many = |count: usize| -> Vec<_> {
        (0..count).map(|number| put(&format!("many/{number}"), "x")).collect()
    };
    let below = DeleteOptions::new().with_prefix();
    record!(m1.txn(Txn::new().and_then([put("d", "1"), put("d", "2")])));
    record!(
        m1.txn(Txn::new().and_then([put("d/1", "1"), TxnOp::delete("d", Some(below.clone()))]))
    );
    record!(m1.txn(Txn::new().or_else([delete("d"), put("d", "2")])));
    record!(m1.txn(Txn::new().and_then([put("", "1")])));
    record!(m1.txn(Txn::new().and_then([get("")])));
    record!(m1.txn(Txn::new().and_then([delete("")])));
    record!(m1.txn(Txn::new().or_else([put("", "1")])));
    let leased = PutOptions::new().with_lease(4_711);
    record!(m1.txn(Txn::new().and_then([put("d", "1"), TxnOp::put("e", "1", Some(leased))])));
    let kept = PutOptions::new().with_ignore_value();
    record!(m1.txn(Txn::new().and_then([put("d", "1"), TxnOp::put("e", "", Some(kept))])));
    // This transaction must not contain a write. In etcd, m1 would reject the transaction, but the
    // other members would still apply the write.
    let future = GetOptions::new().with_revision(1_000);
    record!(m1.txn(Txn::new().and_then([TxnOp::get("t", Some(future))])));
    record!(m1.get("d", None));
    record!(m1.txn(Txn::new().and_then(many(128))));
    record!(m1.txn(Txn::new().and_then(many(129))));
    record!(m1.txn(Txn::new().or_else(many(129))));
    let compares: Vec<_> = (0..129).map(|_| Compare::version("t", CompareOp::Less, 9)).collect();
    record!(m1.txn(Txn::new().when(compares)));
    let inner = Txn::new().and_then(many(127));
    record!(m1.txn(Txn::new().and_then([put("d", "1"), TxnOp::txn(inner)])));
    let half = |key: &str| put(key, &"x".repeat(800_000));
    record!(m1.txn(Txn::new().and_then([half("h/1"), half("h/2")])));
    record!(m1.delete("many/", Some(below)));
    Ok(())
}
