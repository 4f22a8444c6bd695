//! Tells a member that has moved from the old machine that a member has left behind. Both call from
//! an address that is not in the member list, and offer a way back.

use node_core::shared::Shared;
use node_protocol::identity::urls::Url;
use node_protocol::{Index, MemberId};

/// What a member says about its address when it offers a way back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// Index of its last applied entry: the age of its member list.
    pub(super) applied: Index,
    /// Checksum of its peer URLs in this list.
    pub(super) listed: u32,
    /// Checksum of the peer URLs in its flags.
    pub(super) advertised: u32,
}

impl Offer {
    /// Returns the offer of this member, whose flags name these peer URLs.
    pub(super) fn of(shared: &Shared, advertised: &[Url]) -> Self {
        let advertised = checksum(advertised);
        let listed = listed_checksum(shared, shared.member).unwrap_or(advertised);
        Self { applied: shared.status.applied(), listed, advertised }
    }

    /// Whether this member's newer list has URLs for the caller that the caller has never heard of.
    pub(super) fn is_left_behind(self, shared: &Shared, caller: MemberId) -> bool {
        let is_unknown = |newest| newest != self.listed && newest != self.advertised;
        self.applied < shared.status.applied()
            && listed_checksum(shared, caller).is_some_and(is_unknown)
    }
}

/// Returns the checksum of the peer URLs that the member list has for a member.
fn listed_checksum(shared: &Shared, member: MemberId) -> Option<u32> {
    let membership = shared.membership.read();
    Some(checksum(&Url::parse_valid(&membership.get(member)?.peer_urls)))
}

/// Returns a checksum of URLs in any order.
fn checksum(urls: &[Url]) -> u32 {
    let mut texts: Vec<String> = urls.iter().map(ToString::to_string).collect();
    texts.sort();
    crc32c::crc32c(texts.join(",").as_bytes())
}
