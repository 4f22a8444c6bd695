//! Members of a cluster, the possible changes, and the encoding of both.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use etcd_api::etcdserverpb;
use node_protocol::MemberId;
use node_protocol::identity::FirstMember;
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::kv::{Change, Table};
use node_protocol::identity::urls::Url;

/// Maximum length of an encoded change, in bytes. The change is stored in a log entry.
const MAX_RECORD_BYTES: usize = 64 * 1024;

/// First byte of the changes that every version can apply.
const FIRST_VERSION: u8 = 1;

/// First byte of a [`MemberChange::AddFurtherLearner`], and the highest known version. `Command`
/// gives such a change its own tag.
const RECORD_VERSION: u8 = 2;

/// A member, as stored in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Member id.
    pub id: MemberId,
    /// Name; empty until the member has started and published it.
    pub name: String,
    /// URLs for other members, sorted; never empty.
    pub peer_urls: Vec<String>,
    /// URLs for clients; empty until the member has started and published them.
    pub client_urls: Vec<String>,
    /// Whether it is a learner: it receives the log but has no vote.
    pub learner: bool,
}

impl From<FirstMember> for Member {
    fn from(first: FirstMember) -> Self {
        let FirstMember { id, name, peer_urls } = first;
        Self { id, name, peer_urls, client_urls: Vec::new(), learner: false }
    }
}

/// A membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// Add a voter, or a learner to a cluster that has none.
    Add(Member),
    /// Add a learner, however many there are. Only the leader makes this change, from an `Add` that
    /// its `--max-learners` allows. So no member's flag has an effect on the applying of an entry.
    AddFurtherLearner(Member),
    /// Remove a member permanently.
    Remove(MemberId),
    /// Replace a member's peer URLs.
    UpdatePeerUrls {
        /// Member id.
        id: MemberId,
        /// New peer URLs.
        urls: Vec<String>,
    },
    /// Promote a learner to a voter.
    Promote(MemberId),
    /// No change: the leader refused a request about this member. An entry with this error takes
    /// the place of the change in the log, so that the member that forwarded the request receives
    /// the error.
    Refused(MemberId, ChangeError),
}

/// Why a change is refused. The encoding is the position in this list, so new variants must be
/// added at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ChangeError {
    /// No member has this id.
    #[error("member not found")]
    NotFound,
    /// The id was removed and cannot be used again.
    #[error("member was removed")]
    Removed,
    /// A member with this id exists.
    #[error("member ID already exist")]
    IdExists,
    /// Another member already uses one of the peer URLs.
    #[error("Peer URLs already exists")]
    PeerUrlExists,
    /// URLs are missing or malformed.
    #[error("given member URLs are invalid")]
    BadUrls,
    /// The cluster has as many learners as it may have.
    #[error("too many learner members in cluster")]
    TooManyLearners,
    /// The member is not a learner.
    #[error("can only promote a learner member")]
    NotLearner,
    /// The learner is too far behind the leader's log.
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// After the change there would not be enough started members for a quorum.
    #[error("re-configuration failed due to not enough started members")]
    NotEnoughStarted,
    /// Not enough members are reachable for a safe change.
    #[error("unhealthy cluster")]
    Unhealthy,
}

/// Why bytes cannot be decoded as a change or a row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// Longer than 64 KiB.
    #[error("membership record of {0} bytes, at most {MAX_RECORD_BYTES} are allowed")]
    TooLong(usize),
    /// Written by another version of this program.
    #[error("membership record of version {0}, this program reads up to {RECORD_VERSION}")]
    Version(u8),
    /// Damaged, or not a record.
    #[error("damaged membership record")]
    Damaged,
}

/// Stored form of [`Member`]. It is a separate type, so that changes of `Member` do not change the
/// encoding.
#[derive(Serialize, Deserialize)]
struct MemberRecord {
    id: u64,
    name: String,
    peer_urls: Vec<String>,
    client_urls: Vec<String>,
    learner: bool,
}

#[derive(Serialize, Deserialize)]
enum ChangeRecord {
    Add(MemberRecord),
    Remove(u64),
    UpdatePeerUrls(u64, Vec<String>),
    Promote(u64),
    Refused(u64, ChangeError),
}

impl From<&Member> for MemberRecord {
    fn from(member: &Member) -> Self {
        let Member { id, name, peer_urls, client_urls, learner } = member.clone();
        Self { id: id.0, name, peer_urls, client_urls, learner }
    }
}

impl From<MemberRecord> for Member {
    fn from(record: MemberRecord) -> Self {
        let MemberRecord { id, name, peer_urls, client_urls, learner } = record;
        Self { id: MemberId(id), name, peer_urls, client_urls, learner }
    }
}

/// Returns the version of an encoded change, and its record.
fn decode_record(bytes: &[u8]) -> Result<(u8, ChangeRecord), RecordError> {
    if bytes.len() > MAX_RECORD_BYTES {
        return Err(RecordError::TooLong(bytes.len()));
    }
    let (&version, body) = bytes.split_first().ok_or(RecordError::Damaged)?;
    if !(FIRST_VERSION..=RECORD_VERSION).contains(&version) {
        return Err(RecordError::Version(version));
    }
    match postcard::take_from_bytes(body) {
        Ok((record, [])) => Ok((version, record)),
        Ok(_) | Err(_) => Err(RecordError::Damaged),
    }
}

impl MemberChange {
    /// Id of the member that changes.
    pub fn member(&self) -> MemberId {
        match self {
            Self::Add(member) | Self::AddFurtherLearner(member) => member.id,
            Self::Remove(id)
            | Self::Promote(id)
            | Self::UpdatePeerUrls { id, .. }
            | Self::Refused(id, _) => *id,
        }
    }

    /// Whether the cluster has one more learner after the change.
    pub fn adds_learner(&self) -> bool {
        matches!(self, Self::Add(member) | Self::AddFurtherLearner(member) if member.learner)
    }

    /// Encodes the change for a log entry.
    pub fn encode(&self) -> Vec<u8> {
        let is_further = matches!(self, Self::AddFurtherLearner(_));
        let version = if is_further { RECORD_VERSION } else { FIRST_VERSION };
        let record = match self {
            Self::Add(member) | Self::AddFurtherLearner(member) => ChangeRecord::Add(member.into()),
            Self::Remove(id) => ChangeRecord::Remove(id.0),
            Self::UpdatePeerUrls { id, urls } => ChangeRecord::UpdatePeerUrls(id.0, urls.clone()),
            Self::Promote(id) => ChangeRecord::Promote(id.0),
            Self::Refused(id, error) => ChangeRecord::Refused(id.0, *error),
        };
        let mut bytes = vec![version];
        postcard::to_extend(&record, &mut bytes).expect("every record has an encoding");
        bytes
    }

    /// Decodes the output of [`MemberChange::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let (version, record) = decode_record(bytes)?;
        Ok(match record {
            ChangeRecord::Add(member) if version == RECORD_VERSION && member.learner => {
                Self::AddFurtherLearner(member.into())
            }
            _ if version == RECORD_VERSION => return Err(RecordError::Damaged),
            ChangeRecord::Add(member) => Self::Add(member.into()),
            ChangeRecord::Remove(id) => Self::Remove(MemberId(id)),
            ChangeRecord::UpdatePeerUrls(id, urls) => {
                Self::UpdatePeerUrls { id: MemberId(id), urls }
            }
            ChangeRecord::Promote(id) => Self::Promote(MemberId(id)),
            ChangeRecord::Refused(id, error) => Self::Refused(MemberId(id), error),
        })
    }
}

/// The members of a cluster and the ids of all removed members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    members: BTreeMap<MemberId, Member>,
    removed: BTreeSet<MemberId>,
}

impl Membership {
    /// Creates the membership of a new cluster.
    pub fn bootstrap(members: impl IntoIterator<Item = Member>) -> Self {
        let members = members.into_iter().map(|member| (member.id, member)).collect();
        Self { members, removed: BTreeSet::new() }
    }

    /// Loads the rows of [`Table::Members`], in any order.
    pub fn load<'a>(
        rows: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Result<Self, RecordError> {
        let mut membership = Self::default();
        for (key, value) in rows {
            let id =
                MemberId(u64::from_be_bytes(key.try_into().map_err(|_| RecordError::Damaged)?));
            if value.is_empty() {
                membership.removed.insert(id);
                continue;
            }
            let wire = etcdserverpb::Member::decode(value).map_err(|_| RecordError::Damaged)?;
            if wire.id != id.0 {
                return Err(RecordError::Damaged);
            }
            membership.members.insert(id, wire.into());
        }
        Ok(membership)
    }

    /// Returns the rows of [`Table::Members`], ordered by key.
    pub fn rows(&self) -> Vec<Change> {
        let ids: BTreeSet<MemberId> = self.members.keys().chain(&self.removed).copied().collect();
        ids.into_iter().map(|id| self.row(id)).collect()
    }

    /// All members, ordered by id.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// Returns the member with this id.
    pub fn get(&self, id: MemberId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Whether a member with this id was removed.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.contains(&id)
    }

    /// Ids of all removed members, in order.
    pub fn removed_ids(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.removed.iter().copied()
    }

    /// Ids of the voters, in order.
    pub fn voters(&self) -> Vec<MemberId> {
        self.members.values().filter(|member| !member.learner).map(|member| member.id).collect()
    }

    /// Ids of the learners, in order.
    pub fn learners(&self) -> Vec<MemberId> {
        self.members.values().filter(|member| member.learner).map(|member| member.id).collect()
    }

    /// Returns the form in which the leader proposes a client's change: a learner beside another
    /// one becomes a [`MemberChange::AddFurtherLearner`].
    pub fn for_the_log(&self, change: MemberChange) -> MemberChange {
        match change {
            MemberChange::Add(member) if member.learner && !self.learners().is_empty() => {
                MemberChange::AddFurtherLearner(member)
            }
            change => change,
        }
    }

    /// Checks a change against the replicated membership.
    ///
    /// This is called before a change is proposed, and again when it is applied, because another
    /// change can be applied in between. The second result is the same on every member.
    pub fn check(&self, change: &MemberChange) -> Result<(), ChangeError> {
        let id = change.member();
        if self.is_removed(id) {
            return Err(ChangeError::Removed);
        }
        let existing = self.get(id);
        match (change, existing) {
            (MemberChange::Add(_) | MemberChange::AddFurtherLearner(_), Some(_)) => {
                Err(ChangeError::IdExists)
            }
            (MemberChange::AddFurtherLearner(member), None) => {
                self.check_urls(id, &member.peer_urls)
            }
            (MemberChange::Add(member), None) => {
                self.check_urls(id, &member.peer_urls)?;
                // Stored logs have entries that this rule has refused, so it can never change.
                if member.learner && !self.learners().is_empty() {
                    return Err(ChangeError::TooManyLearners);
                }
                Ok(())
            }
            (MemberChange::Refused(_, error), _) => Err(*error),
            (_, None) => Err(ChangeError::NotFound),
            (MemberChange::Remove(_), Some(member)) => {
                // A cluster without voters could never commit anything again.
                if !member.learner && self.voters().len() == 1 {
                    return Err(ChangeError::NotEnoughStarted);
                }
                Ok(())
            }
            (MemberChange::UpdatePeerUrls { urls, .. }, Some(_)) => self.check_urls(id, urls),
            (MemberChange::Promote(_), Some(member)) if member.learner => Ok(()),
            (MemberChange::Promote(_), Some(_)) => Err(ChangeError::NotLearner),
        }
    }

    /// Applies a checked change. Returns the changed rows.
    pub fn apply(&mut self, change: &MemberChange) -> Vec<Change> {
        let id = change.member();
        match change {
            MemberChange::Add(member) | MemberChange::AddFurtherLearner(member) => {
                let mut member = member.clone();
                member.peer_urls.sort_unstable();
                self.members.insert(id, member);
            }
            MemberChange::Remove(_) => {
                self.members.remove(&id);
                self.removed.insert(id);
            }
            MemberChange::UpdatePeerUrls { urls, .. } => {
                let Some(member) = self.members.get_mut(&id) else { return Vec::new() };
                member.peer_urls = urls.clone();
                member.peer_urls.sort_unstable();
            }
            MemberChange::Promote(_) => {
                let Some(member) = self.members.get_mut(&id) else { return Vec::new() };
                member.learner = false;
            }
            MemberChange::Refused(..) => return Vec::new(),
        }
        vec![self.row(id)]
    }

    /// Records the name and client URLs that a started member has published. Returns the changed
    /// rows. Ids that are not members are ignored.
    pub fn publish(&mut self, id: MemberId, name: String, client_urls: Vec<String>) -> Vec<Change> {
        match self.members.get_mut(&id) {
            Some(member) if member.name != name || member.client_urls != client_urls => {
                member.name = name;
                member.client_urls = client_urls;
                vec![self.row(id)]
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn check_urls(&self, id: MemberId, urls: &[String]) -> Result<(), ChangeError> {
        if urls.is_empty() || urls.iter().any(|url| Url::parse(url).is_err()) {
            return Err(ChangeError::BadUrls);
        }
        let taken = self
            .members()
            .filter(|member| member.id != id)
            .any(|member| member.peer_urls.iter().any(|url| urls.contains(url)));
        if taken { Err(ChangeError::PeerUrlExists) } else { Ok(()) }
    }

    /// Returns the row of a member: etcd's `Member` message, or an empty value if it was removed.
    fn row(&self, id: MemberId) -> Change {
        let value = match self.members.get(&id) {
            Some(member) => etcdserverpb::Member::from(member).encode_to_vec(),
            None => Vec::new(),
        };
        Change {
            table: Table::Members,
            key: Bytes::copy_from_slice(&id.0.to_be_bytes()),
            value: Some(Bytes::from(value)),
        }
    }
}

impl From<&Member> for etcdserverpb::Member {
    fn from(member: &Member) -> Self {
        let Member { id, name, peer_urls, client_urls, learner } = member.clone();
        Self { id: id.0, name, peer_urls, client_urls, is_learner: learner }
    }
}

impl From<etcdserverpb::Member> for Member {
    fn from(wire: etcdserverpb::Member) -> Self {
        let etcdserverpb::Member { id, name, peer_urls, client_urls, is_learner } = wire;
        Self { id: MemberId(id), name, peer_urls, client_urls, learner: is_learner }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, url: &str, learner: bool) -> Member {
        Member {
            id: MemberId(id),
            name: format!("m{id}"),
            peer_urls: vec![url.into()],
            client_urls: Vec::new(),
            learner,
        }
    }

    fn three_members() -> Membership {
        Membership::bootstrap([
            member(1, "http://a:1", false),
            member(2, "http://b:1", false),
            member(3, "http://c:1", true),
        ])
    }

    #[test]
    fn a_change_is_checked_against_the_current_members() {
        let mut membership = three_members();
        membership.apply(&MemberChange::Add(member(9, "http://z:1", false)));
        membership.apply(&MemberChange::Remove(MemberId(9)));
        let urls = |text: &str| vec![text.to_owned()];
        for (change, expected) in [
            (MemberChange::Add(member(4, "http://d:1", false)), Ok(())),
            (MemberChange::Add(member(1, "http://d:1", false)), Err(ChangeError::IdExists)),
            (MemberChange::Add(member(4, "http://a:1", false)), Err(ChangeError::PeerUrlExists)),
            (MemberChange::Add(member(4, "d", false)), Err(ChangeError::BadUrls)),
            (MemberChange::Add(member(4, "http://d:1", true)), Err(ChangeError::TooManyLearners)),
            (MemberChange::AddFurtherLearner(member(4, "http://d:1", true)), Ok(())),
            (
                MemberChange::AddFurtherLearner(member(4, "http://c:1", true)),
                Err(ChangeError::PeerUrlExists),
            ),
            (MemberChange::Add(member(9, "http://d:1", false)), Err(ChangeError::Removed)),
            (MemberChange::Remove(MemberId(2)), Ok(())),
            (MemberChange::Remove(MemberId(7)), Err(ChangeError::NotFound)),
            (MemberChange::Remove(MemberId(9)), Err(ChangeError::Removed)),
            (MemberChange::Promote(MemberId(3)), Ok(())),
            (MemberChange::Promote(MemberId(1)), Err(ChangeError::NotLearner)),
            (MemberChange::Promote(MemberId(7)), Err(ChangeError::NotFound)),
            (MemberChange::UpdatePeerUrls { id: MemberId(1), urls: urls("http://a:1") }, Ok(())),
            (
                MemberChange::UpdatePeerUrls { id: MemberId(1), urls: urls("http://b:1") },
                Err(ChangeError::PeerUrlExists),
            ),
            (
                MemberChange::UpdatePeerUrls { id: MemberId(1), urls: Vec::new() },
                Err(ChangeError::BadUrls),
            ),
        ] {
            assert_eq!(membership.check(&change), expected, "{change:?}");
        }
        let single = Membership::bootstrap([member(1, "http://a:1", false)]);
        assert_eq!(
            single.check(&MemberChange::Remove(MemberId(1))),
            Err(ChangeError::NotEnoughStarted)
        );
    }

    #[test]
    fn a_membership_can_be_loaded_from_its_rows() {
        let mut membership = three_members();
        let mut rows: BTreeMap<Bytes, Bytes> = BTreeMap::new();
        let mut changes = membership.rows();
        changes.extend(membership.publish(MemberId(1), "one".into(), vec!["http://a:2".into()]));
        changes.extend(membership.apply(&MemberChange::Promote(MemberId(3))));
        changes.extend(membership.apply(&MemberChange::Remove(MemberId(2))));
        changes.extend(membership.apply(&MemberChange::UpdatePeerUrls {
            id: MemberId(1),
            urls: vec!["http://y:1".into(), "http://x:1".into()],
        }));
        for Change { key, value, .. } in changes {
            rows.insert(key, value.expect("membership never deletes a row"));
        }
        let read = Membership::load(rows.iter().map(|(key, value)| (&key[..], &value[..])));
        assert_eq!(read, Ok(membership.clone()));
        assert_eq!(membership.voters(), [MemberId(1), MemberId(3)]);
        assert!(membership.is_removed(MemberId(2)));
        let first = membership.get(MemberId(1)).expect("is a member");
        assert_eq!(first.peer_urls, ["http://x:1", "http://y:1"]);
        assert!(
            membership.publish(MemberId(1), "one".into(), vec!["http://a:2".into()]).is_empty()
        );
        assert!(membership.publish(MemberId(2), "two".into(), Vec::new()).is_empty());
    }

    #[test]
    fn encoded_changes_can_be_decoded_and_other_bytes_are_refused() {
        for change in [
            MemberChange::Add(member(4, "http://d:1", true)),
            MemberChange::AddFurtherLearner(member(4, "http://d:1", true)),
            MemberChange::Remove(MemberId(u64::MAX)),
            MemberChange::UpdatePeerUrls { id: MemberId(1), urls: vec!["http://d:1".into()] },
            MemberChange::Promote(MemberId(3)),
        ] {
            let bytes = change.encode();
            assert_eq!(MemberChange::decode(&bytes), Ok(change));
            assert!(MemberChange::decode(&bytes[..bytes.len() - 1]).is_err());
            let longer = [&bytes[..], &[0]].concat();
            assert_eq!(MemberChange::decode(&longer), Err(RecordError::Damaged));
        }
        assert_eq!(MemberChange::decode(&[]), Err(RecordError::Damaged));
        assert_eq!(MemberChange::decode(&[9, 1]), Err(RecordError::Version(9)));
        let huge = vec![1; MAX_RECORD_BYTES + 1];
        assert_eq!(MemberChange::decode(&huge), Err(RecordError::TooLong(MAX_RECORD_BYTES + 1)));
    }

    /// These bytes were written by the first version. Every later version must be able to read
    /// them.
    #[test]
    fn the_encoding_of_a_change_has_not_changed() {
        let change = MemberChange::Add(Member {
            id: MemberId(300),
            name: "m".into(),
            peer_urls: vec!["http://d:1".into()],
            client_urls: Vec::new(),
            learner: true,
        });
        let bytes = b"\x01\x00\xac\x02\x01m\x01\x0ahttp://d:1\x00\x01";
        assert_eq!(change.encode(), bytes);
        assert_eq!(MemberChange::decode(bytes), Ok(change));
    }
}
