//! Chooses the members of a new cluster.
//!
//! A restored member is of no use if its machine is gone: the others then lack a majority again. So
//! only the members whose directories were named are restored, and the others are added later.

use std::collections::{BTreeMap, BTreeSet};

use node_protocol::identity::urls::Url;
use node_recover::plan::{RecoveryPlan, Survivor};
use node_restore::bolt::schema::Member;

use super::request::WantedMember;
use super::step::listed;
use crate::failure::Failure;

/// The name and the peer URL of an etcd without flags.
pub(super) const DEFAULT_NAME: &str = "default";
pub(super) const DEFAULT_URL: &str = "http://localhost:2380";

/// The result of the choice.
pub(super) struct NewMembers<'a> {
    /// Each member to restore, with its directory if one was named; sorted by name.
    pub(super) restored: Vec<(Member, Option<&'a Survivor>)>,
    /// The members to add when these run.
    pub(super) added: Vec<Member>,
    /// Sentences about a guess, and about members that are left out.
    pub(super) warnings: Vec<String>,
}

/// Whether a member was added, but has never told the cluster its name.
pub(super) fn has_never_started(member: &Member) -> bool {
    member.name.is_empty()
}

impl<'a> NewMembers<'a> {
    /// `wanted` are those of `--members`, and `host` is the name of this machine.
    pub(super) fn of(
        plan: &'a RecoveryPlan,
        wanted: &[WantedMember],
        host: &str,
    ) -> Result<Self, Failure> {
        let (members, mut warnings) = usable(&known_members(plan));
        let voters = Vec::from_iter(members.iter().filter(|member| !member.is_learner));
        let named = named(&members, wanted)?;
        let (mut chosen, guess) = match named.is_empty() {
            true => by_directories(plan, &voters, host),
            false => (named.iter().collect(), None),
        };
        warnings.extend(guess);
        let default = Member {
            name: DEFAULT_NAME.to_owned(),
            peer_urls: vec![DEFAULT_URL.to_owned()],
            ..Member::default()
        };
        if chosen.is_empty() {
            chosen.push(&default);
            warnings.push(format!(
                "no file has the member's name and peer URL. If they are not `{DEFAULT_NAME}` and \
                 {DEFAULT_URL}, add --members NAME=URL"
            ));
        } else if let Some(member) =
            chosen.iter().find(|member| member.peer_urls == default.peer_urls)
            && member.name != DEFAULT_NAME
            && named.is_empty()
        {
            warnings.push(format!(
                "{0} has etcd's default address {DEFAULT_URL}, as after a restore without flags. For \
                 another one, or for more members, add --members {0}=URL,NAME=URL",
                member.name
            ));
        }
        // An emptied directory does not show its member, nor does a log without any members.
        let is_unknown =
            |survivor: &&Survivor| survivor.member_id().is_none() || members.is_empty();
        let mut unknown =
            plan.ranked.iter().filter(|survivor| survivor.site.is_some()).filter(is_unknown);
        let only_unknown = unknown.next().filter(|_| chosen.len() == 1 && unknown.next().is_none());
        let with_directory = |member: &&Member| {
            let own = directory_of(plan, member);
            (Member::clone(member), own.filter(|own| own.site.is_some()).or(only_unknown).or(own))
        };
        let is_chosen = |member: &Member| chosen.iter().any(|chosen| chosen.name == member.name);
        let mut added = Vec::from_iter(members.iter().filter(|member| !is_chosen(member)).cloned());
        if wanted.iter().any(|member| !member.peer_urls.is_empty()) {
            added.iter_mut().for_each(|member| member.peer_urls = vec!["URL".to_owned()]);
        }
        Ok(Self { restored: chosen.iter().map(with_directory).collect(), added, warnings })
    }
}

/// Returns the members of the choice, and those that have a directory but are not among them. A force
/// has removed these.
pub(super) fn known_members(plan: &RecoveryPlan) -> Vec<Member> {
    let mut members = plan.members().to_vec();
    for report in plan.ranked.iter().filter_map(Survivor::report) {
        let own = report.members.iter().find(|member| member.id == report.member);
        let is_new = |own: &&Member| {
            members.iter().all(|known| {
                known.id != own.id && known.peer_urls != own.peer_urls && known.name != own.name
            })
        };
        // They are added, and not restored: they can have been removed on purpose.
        let former = own.filter(is_new).filter(|_| is_forced(plan));
        members.extend(former.cloned());
    }
    members
}

/// Whether `--force-new-cluster` has made the choice's cluster.
pub(super) fn is_forced(plan: &RecoveryPlan) -> bool {
    let evidence = plan.choice().report().and_then(|report| report.evidence.as_ref());
    evidence.is_some_and(|evidence| evidence.forced_at.is_some())
}

/// Returns the directory in which a member expects its files: the first one that was named.
pub(super) fn directory_of<'a>(plan: &'a RecoveryPlan, member: &Member) -> Option<&'a Survivor> {
    let own = plan.as_named().filter(|survivor| survivor.is_of(member));
    own.min_by_key(|survivor| (survivor.site.is_none(), !survivor.is_in_place()))
}

/// Returns the wanted members with their new addresses, sorted by name. Fails for an unknown name
/// without an address.
pub(super) fn named(members: &[Member], wanted: &[WantedMember]) -> Result<Vec<Member>, Failure> {
    let mut found = BTreeMap::new();
    for WantedMember { name, peer_urls } in wanted {
        let exact = members.iter().find(|member| member.name == *name);
        let similar = || members.iter().find(|member| member.name.eq_ignore_ascii_case(name));
        let member = match exact.or_else(similar) {
            Some(member) if peer_urls.is_empty() => member.clone(),
            Some(member) => moved(member, peer_urls),
            None if !peer_urls.is_empty() => {
                Member { name: name.clone(), peer_urls: peer_urls.clone(), ..Member::default() }
            }
            None => {
                let known = Vec::from_iter(members.iter().map(|member| member.name.clone()));
                let known = if known.is_empty() { "no member".to_owned() } else { listed(&known) };
                return Err(Failure::bad_args(format!(
                    "--members has {name}, but the cluster has {known}. For a restore on another \
                     member, write {name}=URL"
                )));
            }
        };
        found.insert(member.name.clone(), member);
    }
    Ok(found.into_values().collect())
}

/// Returns a member with new peer URLs. A client URL on the host of an old one moves too.
fn moved(member: &Member, peer_urls: &[String]) -> Member {
    let host = |urls: &[String]| Url::parse_valid(urls).first().map(|url| url.host().to_owned());
    let hosts = host(&member.peer_urls).zip(host(peer_urls)).filter(|(old, _)| !old.is_empty());
    let client_url = |url: &String| match &hosts {
        Some((old, new)) if host(std::slice::from_ref(url)).as_ref() == Some(old) => {
            url.replacen(old, new, 1)
        }
        _ => url.clone(),
    };
    let client_urls = member.client_urls.iter().map(client_url).collect();
    Member { peer_urls: peer_urls.to_vec(), client_urls, ..member.clone() }
}

/// Returns the voters whose machines seem to exist, and a warning if that is a guess.
fn by_directories<'a>(
    plan: &RecoveryPlan,
    voters: &[&'a Member],
    host: &str,
) -> (Vec<&'a Member>, Option<String>) {
    let is_listed = |voter: &&Member| plan.members().iter().any(|member| member.id == voter.id);
    let voters = Vec::from_iter(voters.iter().copied().filter(is_listed));
    let with_directory = voters.iter().copied().filter(|voter| directory_of(plan, voter).is_some());
    let with_directory = Vec::from_iter(with_directory);
    if !with_directory.is_empty() {
        return (with_directory, None);
    }
    if voters.len() <= 1 {
        return (voters, None);
    }
    let names = listed(&Vec::from_iter(voters.iter().map(|voter| voter.name.clone())));
    // etcd 3.4 stores no term. Its database keeps the members from before a restore.
    let has_present_members = plan.choice().snapshot().is_some_and(|facts| facts.term > 0);
    if has_present_members && plan.ranked.iter().all(|survivor| survivor.site.is_none()) {
        let warning = format!(
            "the steps need the machines of {names}. If one is gone, name the others with --members"
        );
        return (voters, Some(warning));
    }
    let own = voters.iter().copied().find(|voter| runs_on(voter, host));
    let guess = own.is_none().then(|| {
        format!(
            "no file shows which of {names} this machine has. For another one, add --members NAME"
        )
    });
    (vec![own.unwrap_or(voters[0])], guess)
}

/// Whether the name or an address of a member is that of a machine.
fn runs_on(member: &Member, host: &str) -> bool {
    let mut urls = member.peer_urls.iter().flat_map(|url| Url::parse(url));
    member.name.eq_ignore_ascii_case(host) || urls.any(|url| url.host().eq_ignore_ascii_case(host))
}

/// Returns the members that a new cluster can have, sorted by name, and a warning for each other one.
fn usable(members: &[Member]) -> (Vec<Member>, Vec<String>) {
    let (mut usable, mut warnings) = (Vec::new(), Vec::new());
    // The database of etcd 3.4 keeps the members from before a restore.
    let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        let (name, urls) = (&member.name, member.peer_urls.join(","));
        if has_never_started(member) {
            warnings.push(format!("the member at {urls}, which has never started, is left out"));
        } else if urls.is_empty() {
            warnings.push(format!("{name} is left out, because its address is unknown"));
        } else if addresses.insert(urls.clone()) {
            match names.insert(name) {
                true => usable.push(member.clone()),
                false => warnings.push(format!(
                    "the member at {urls} is left out, because another one is named {name} too. If \
                     this is the present address of {name}, add --members {name}={urls}"
                )),
            }
        }
    }
    usable.sort_by(|first, second| first.name.cmp(&second.name));
    (usable, warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, url: &str) -> Member {
        Member { name: name.to_owned(), peer_urls: vec![url.to_owned()], ..Member::default() }
    }

    #[test]
    fn a_second_member_of_one_name_is_named_unless_it_has_the_same_address() {
        let (members, warnings) = usable(&["one", "one", "two"].map(|url| member("m1", url)));
        assert_eq!((members, warnings.len()), (vec![member("m1", "one")], 1));
        assert!(warnings[0].starts_with("the member at two is left out, because another one"));
    }

    fn wanted(name: &str, urls: &[&str]) -> WantedMember {
        WantedMember {
            name: name.to_owned(),
            peer_urls: urls.iter().map(|url| (*url).to_owned()).collect(),
        }
    }

    #[test]
    fn names_are_found_in_any_letter_case() {
        let members = [member("m1", "one"), member("m2", "two"), member("m3", "three")];
        let found = named(&members, &["M3", "m1", "m3"].map(|name| wanted(name, &[])));
        assert_eq!(found, Ok(vec![members[0].clone(), members[2].clone()]));
        let error = named(&members, &[wanted("m4", &[])]).unwrap_err().text;
        assert!(error.starts_with("--members has m4, but the cluster has m1, m2 and m3"));
    }

    #[test]
    fn a_client_url_moves_with_its_peer_url() {
        let client_urls =
            ["https://10.0.0.1:2379", "https://127.0.0.1:2379"].map(str::to_owned).into();
        let old = Member { client_urls, ..member("m1", "https://10.0.0.1:2380") };
        let new = named(&[old], &[wanted("m1", &["https://10.9.0.7:2380"])]).unwrap().remove(0);
        assert_eq!(new.client_urls, ["https://10.9.0.7:2379", "https://127.0.0.1:2379"]);
    }
}
