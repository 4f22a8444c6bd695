//! Removes everything that the proof has written, and nothing else.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::request_op::Request;
use etcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseRevokeRequest, RangeRequest, RequestOp, TxnRequest,
};
use etcd_api::mvccpb::KeyValue;
use lab_orchestrator::workload::{CallError, Connection, Dialler, EtcdError};
use tokio::time::{sleep, sleep_until};

use super::super::contact::{Contact, is_unsupported};
use super::super::written::Written;
use super::connect::{ExistingCluster, range_end};

/// Time limit for the removal of all keys and leases.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Time after which a request that a client has given up can no longer take effect.
const MAX_LATE_EFFECT: Duration = Duration::from_secs(3);

/// Timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// Number of keys that one transaction deletes. etcd allows 128 operations in a transaction.
const KEYS_PER_TXN: usize = 100;

/// A client that removes keys and leases.
struct Remover<'a> {
    cluster: &'a ExistingCluster,
    written: &'a Written,
    contact: Contact,
    /// Whether the server deletes several keys in one transaction. Kine does not.
    deletes_many_keys: bool,
}

impl ExistingCluster {
    /// Removes the keys and leases of the proof, and checks that no key remains. The proof's
    /// clients must have been stopped.
    ///
    /// # Errors
    /// Keys or leases may remain; [`manual_removal`](Self::manual_removal) says how to remove the
    /// keys.
    pub(in crate::trials::prove) async fn remove(
        &self,
        dialler: Dialler,
        written: &Written,
    ) -> Result<()> {
        let contact = Contact::new(dialler.clone(), self.members.clone(), 0, Written::default());
        let mut remover = Remover { cluster: self, written, contact, deletes_many_keys: true };
        let removed = tokio::time::timeout(REMOVAL_TIMEOUT, remover.remove()).await;
        dialler.shutdown().await;
        let timed_out =
            || anyhow!("the cluster gave no answer for {} s", REMOVAL_TIMEOUT.as_secs());
        removed.map_err(|_| timed_out()).flatten().context("remove the keys of the proof")
    }

    /// Returns a text for the user that says how to remove the remaining keys.
    pub(in crate::trials::prove) fn manual_removal(&self) -> String {
        let endpoints = self.members.iter().filter_map(|origin| {
            let scheme = if origin.scheme_str() == Some("https") { "https://" } else { "" };
            Some(format!("{scheme}{}", origin.authority()?))
        });
        let endpoints: Vec<_> = endpoints.collect();
        format!(
            "keys may remain; remove them with: etcdctl --endpoints={} del --prefix {}",
            endpoints.join(","),
            self.prefix
        )
    }
}

impl Remover<'_> {
    /// Removes everything. If a request without an answer may have taken effect after that, removes
    /// everything again.
    async fn remove(&mut self) -> Result<()> {
        // The tasks of the clients were cancelled. Wait until they have dropped their requests.
        while self.written.pending_requests() > 0 {
            sleep(Duration::from_millis(5)).await;
        }
        self.remove_once().await?;
        if let Some(unanswered) = self.written.last_unanswered() {
            sleep_until(unanswered + MAX_LATE_EFFECT).await;
            self.remove_once().await?;
        }
        Ok(())
    }

    /// Revokes the leases, then deletes keys until no key of the proof is left.
    async fn remove_once(&mut self) -> Result<()> {
        self.revoke_leases().await?;
        loop {
            let keys = self.keys().await?;
            if keys.is_empty() {
                return Ok(());
            }
            for chunk in keys.chunks(KEYS_PER_TXN) {
                self.delete(chunk).await?;
            }
        }
    }

    /// Revokes all leases, with their keys.
    async fn revoke_leases(&mut self) -> Result<()> {
        for id in self.written.leases() {
            let revoked = self.repeat_until_answered(|member| async move {
                member.leases().lease_revoke(LeaseRevokeRequest { id }).await
            });
            match revoked.await {
                Ok(_) => {}
                // Kine has no leases, only keys with a time to live.
                Err(error) if is_unsupported(&error) => return Ok(()),
                // The lease has ended, or was never granted.
                Err(error) if error.is(EtcdError::LeaseNotFound) => {}
                Err(error) => return Err(error).context("revoke a lease"),
            }
        }
        Ok(())
    }

    /// Returns the keys of the proof that still exist, without the keys of other clients.
    async fn keys(&mut self) -> Result<Vec<KeyValue>> {
        let mut from = Bytes::copy_from_slice(self.cluster.prefix.as_bytes());
        let mut keys = Vec::new();
        loop {
            let request = RangeRequest {
                key: from.clone(),
                range_end: range_end(&self.cluster.prefix),
                limit: 1000,
                keys_only: true,
                ..RangeRequest::default()
            };
            let page = self.repeat_until_answered(|member| {
                let request = request.clone();
                async move { member.kv().range(request).await }
            });
            let page = page.await.context("list the keys")?;
            if let Some(last) = page.kvs.last() {
                from = [&last.key[..], b"\0"].concat().into();
            }
            let more = page.more && !page.kvs.is_empty();
            keys.extend(page.kvs.into_iter().filter(|row| self.written.contains_key(&row.key)));
            if !more {
                return Ok(keys);
            }
        }
    }

    async fn delete(&mut self, rows: &[KeyValue]) -> Result<()> {
        if self.deletes_many_keys {
            let success = rows.iter().map(|row| delete_op(&row.key)).collect();
            let request = TxnRequest { success, ..TxnRequest::default() };
            let deleted = self.repeat_until_answered(|member| {
                let request = request.clone();
                async move { member.kv().txn(request).await }
            });
            match deleted.await {
                Ok(_) => return Ok(()),
                Err(error) if is_unsupported(&error) => self.deletes_many_keys = false,
                Err(error) => return Err(error).context("delete keys"),
            }
        }
        for row in rows {
            // Kubernetes deletes keys in this form, and kine supports it. If the key has changed in
            // the meantime, the next call of `keys` finds it again.
            let compare = Compare {
                result: CompareResult::Equal.into(),
                target: CompareTarget::Mod.into(),
                key: row.key.clone(),
                target_union: Some(TargetUnion::ModRevision(row.mod_revision)),
                ..Compare::default()
            };
            let read = RangeRequest { key: row.key.clone(), ..RangeRequest::default() };
            let request = TxnRequest {
                compare: vec![compare],
                success: vec![delete_op(&row.key)],
                failure: vec![RequestOp { request: Some(Request::RequestRange(read)) }],
            };
            let deleted = self.repeat_until_answered(|member| {
                let request = request.clone();
                async move { member.kv().txn(request).await }
            });
            deleted.await.context("delete a key")?;
        }
        Ok(())
    }

    /// Repeats a request until there is an answer. Only for requests that can safely be repeated.
    async fn repeat_until_answered<T, F, Fut>(&mut self, mut call: F) -> Result<T, CallError>
    where
        F: FnMut(Connection) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        loop {
            match self.contact.call_once(REQUEST_TIMEOUT, &mut call).await {
                Err(error) if !error.is_certain_failure() && !is_unsupported(&error) => {}
                Err(CallError::NotSent(_)) => {}
                answer => return answer,
            }
            sleep(Duration::from_millis(50)).await;
        }
    }
}

fn delete_op(key: &Bytes) -> RequestOp {
    let delete = DeleteRangeRequest { key: key.clone(), ..DeleteRangeRequest::default() };
    RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
}
