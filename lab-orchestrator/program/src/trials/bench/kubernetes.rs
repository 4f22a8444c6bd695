//! Calls in the shape of Kubernetes.
//!
//! Of 100 calls, 50 read an object, 49 write one, and one lists a namespace in pages. A write is a
//! transaction that compares the object's revision; one in twenty deletes, and the next one creates
//! the object again. Every tenth object has a lease, like an event.

use anyhow::{Result, ensure};
use bytes::Bytes;
use etcd_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp,
    TxnRequest, request_op::Request,
};
use lab_orchestrator::workload::Connection;

use super::prefix::OBJECTS;
use super::samples::CallKind;

/// Smallest and largest object, in bytes.
pub(super) const OBJECT_BYTES: (usize, usize) = (2_000, 20_000);

/// Number of objects in a namespace, and in a page of its list.
const NAMESPACE_OBJECTS: usize = 30;
const PAGE_OBJECTS: i64 = 10;

/// The only writer of one namespace, which is empty at first.
pub(super) struct Controller {
    namespace: usize,
    /// Revision of each object; 0 if it does not exist.
    revisions: [i64; NAMESPACE_OBJECTS],
    /// 0 before the first grant.
    lease: i64,
}

impl Controller {
    pub(super) fn new(namespace: usize) -> Self {
        Self { namespace, revisions: [0; NAMESPACE_OBJECTS], lease: 0 }
    }

    /// Makes the call that `random` chooses. `content` has the size of the largest object.
    pub(super) async fn call(
        &mut self,
        connection: &Connection,
        content: &Bytes,
        random: u64,
    ) -> Result<CallKind> {
        let draw = |part: u32, count: usize| usize::from((random >> (16 * part)) as u16) % count;
        let object = draw(0, NAMESPACE_OBJECTS);
        let key = Bytes::from(format!("{}{}/{object}", OBJECTS.0, self.namespace));
        let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        match draw(1, 100) {
            0 => return self.list(connection).await.map(|()| CallKind::List),
            1..=50 => return Ok(connection.kv().range(read).await.map(|_| CallKind::Read)?),
            _ => {}
        }
        if self.lease == 0 {
            let grant = LeaseGrantRequest { ttl: 3_600, id: 0 };
            self.lease = connection.leases().lease_grant(grant).await?.into_inner().id;
        }
        let compare = vec![Compare {
            key: key.clone(),
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(self.revisions[object])),
            ..Compare::default()
        }];
        let deletes = draw(2, 20) == 0;
        let write = if deletes {
            Request::RequestDeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
        } else {
            let value = content.slice(draw(3, OBJECT_BYTES.1 - OBJECT_BYTES.0)..);
            let lease = if object % 10 == 0 { self.lease } else { 0 };
            Request::RequestPut(PutRequest { key, value, lease, ..PutRequest::default() })
        };
        let [success, failure] =
            [write, Request::RequestRange(read)].map(|op| vec![RequestOp { request: Some(op) }]);
        let done =
            connection.kv().txn(TxnRequest { compare, success, failure }).await?.into_inner();
        ensure!(done.succeeded, "write an object that another client has changed");
        self.revisions[object] = if deletes { 0 } else { done.header.unwrap_or_default().revision };
        Ok(CallKind::Write)
    }

    async fn list(&self, connection: &Connection) -> Result<()> {
        let [key, range_end] =
            ['/', '0'].map(|end| format!("{}{}{end}", OBJECTS.0, self.namespace).into());
        let mut request =
            RangeRequest { key, range_end, limit: PAGE_OBJECTS, ..RangeRequest::default() };
        loop {
            let page = connection.kv().range(request.clone()).await?.into_inner();
            let Some(last) = page.kvs.last().filter(|_| page.more) else { return Ok(()) };
            request.key = [&last.key[..], b"\0"].concat().into();
            if request.revision == 0 {
                request.revision = page.header.unwrap_or_default().revision;
            }
        }
    }
}
