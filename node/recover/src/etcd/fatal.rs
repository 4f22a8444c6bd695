//! Finds entries that etcd accepts into its log, but cannot apply. It then ends at each start.

use etcd_api::etcdserverpb::request_op::Request as Operation;
use node_protocol::identity::urls::{Url, UrlError};
use node_restore::report::{Damage, Report};

use super::ranges::End;

/// Whether a put keeps the value or lease of a key that an earlier one of these operations has deleted.
pub(super) fn keeps_deleted_key<'a>(operations: impl Iterator<Item = &'a Operation>) -> bool {
    let mut deleted = Vec::new();
    for operation in operations {
        match operation {
            Operation::RequestDeleteRange(delete) => {
                deleted.push((&delete.key, End::of(&delete.key, &delete.range_end)));
            }
            Operation::RequestPut(put) if put.ignore_value || put.ignore_lease => {
                if deleted.iter().any(|(first, end)| **first <= put.key && end.is_after(&put.key)) {
                    return true;
                }
            }
            Operation::RequestPut(_) | Operation::RequestRange(_) | Operation::RequestTxn(_) => {}
        }
    }
    false
}

/// Describes a malformed URL of another member. `member update` does not check it (etcd-io/etcd#9173).
pub(super) fn peer_url_damage(report: &Report) -> Option<Damage> {
    let others = report.members.iter().filter(|member| member.id != report.member);
    let urls = others.flat_map(|member| &member.peer_urls);
    // etcd does not check the range of a port.
    let error = urls
        .filter_map(|url| Url::parse(url).err())
        .find(|error| !matches!(error, UrlError::Port(_)))?;
    Some(Damage::FatalPeerUrl { why: error.to_string() })
}

#[cfg(test)]
mod tests {
    use node_restore::bolt::schema::Member;

    use super::*;

    #[test]
    fn only_a_malformed_url_of_another_member_blocks_the_start() {
        for (id, url, blocks) in [
            (2, "127.0.0.1:2380", true),
            (2, "http://m2", true),
            (2, "http://m2:2380", false),
            (2, "http://m2:99999", false),
            (1, "127.0.0.1:2380", false),
        ] {
            let members = vec![Member { id, peer_urls: vec![url.to_owned()], ..Member::default() }];
            let report = Report { member: 1, members, ..Report::default() };
            assert_eq!(peer_url_damage(&report).is_some(), blocks, "{url}");
        }
    }
}
