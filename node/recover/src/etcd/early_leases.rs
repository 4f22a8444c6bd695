//! Finds a lease that a database of etcd 3.4 may have from a grant after its index.
//!
//! That version stores its index only with a change of a key (etcd-io/etcd#11935). If a put was
//! refused because its lease did not exist, and a client then granted this id, a replay applies the
//! put. The directory looks the same if the lease was older, and the grant was refused.

use std::collections::BTreeSet;

use super::request::KeyRequest;

/// Follows the requests that a replay applies.
#[derive(Debug, Default)]
pub(super) struct EarlyLeases {
    granted: BTreeSet<i64>,
    /// Leases that the first change of a key has used before their grant; `None` before this change.
    used: Option<BTreeSet<i64>>,
    /// Such a lease that was granted later.
    pub(super) found: Option<i64>,
}

impl EarlyLeases {
    /// Records a request that was applied.
    pub(super) fn add(&mut self, request: &KeyRequest, has_changed_a_key: bool) {
        match (&mut self.used, request) {
            (None, KeyRequest::Grant(grant)) => _ = self.granted.insert(grant.id),
            (None, _) if has_changed_a_key => {
                let leases = request.puts().into_iter().map(|put| put.lease);
                self.used = Some(leases.filter(|id| !self.granted.contains(id)).collect());
            }
            (Some(used), KeyRequest::Grant(grant)) if used.contains(&grant.id) => {
                self.found = Some(grant.id);
            }
            // etcd has applied this put in both cases, so the database has no later grant.
            (Some(used), KeyRequest::Put(put))
                if put.lease == 0 && !put.ignore_lease && !put.ignore_value =>
            {
                used.clear();
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use etcd_api::etcdserverpb::{LeaseGrantRequest, PutRequest};

    use super::*;

    #[test]
    fn only_a_grant_that_the_database_can_have_is_found() {
        let put = |lease| KeyRequest::Put(PutRequest { lease, ..Default::default() });
        let grant = |id| KeyRequest::Grant(LeaseGrantRequest { id, ttl: 5 });
        for (requests, expected) in [
            ([put(7), put(7), grant(7)], Some(7)),
            ([put(7), put(7), grant(8)], None),
            ([grant(7), put(7), grant(7)], None),
            ([put(0), put(7), grant(7)], None),
            ([put(7), put(0), grant(7)], None),
        ] {
            let mut leases = EarlyLeases::default();
            for request in &requests {
                leases.add(request, matches!(request, KeyRequest::Put(_)));
            }
            assert_eq!(leases.found, expected, "{requests:?}");
        }
    }
}
