//! The first members of a cluster, from `--initial-cluster`.

use std::collections::{BTreeMap, BTreeSet};

use crate::MemberId;

use crate::identity::ids::member_id;
use crate::identity::urls::{Url, UrlError, join};

/// One of the first members. All are voters; their client URLs are not known yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstMember {
    /// Id, derived from the peer URLs and the token.
    pub id: MemberId,
    /// Name in the list.
    pub name: String,
    /// Peer URLs, sorted; at least one.
    pub peer_urls: Vec<String>,
}

/// The value of `--initial-cluster`: name and peer URLs of each first member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    members: BTreeMap<String, Vec<Url>>,
}

/// Why the list of first members is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InitialClusterError {
    /// An entry is not `name=URL`.
    #[error("\"{0}\" is not of the form name=http://host:port")]
    Entry(String),
    /// An entry has an invalid URL.
    #[error("{0}")]
    Url(#[from] UrlError),
    /// Two entries have the same URL.
    #[error("initial cluster {0} has duplicate url")]
    DuplicateUrl(String),
    /// The local member is not in the list.
    #[error("couldn't find local name \"{0}\" in the initial cluster configuration")]
    LocalName(String),
    /// The list has a URL for this member that this member does not advertise.
    #[error(
        "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={advertised}"
    )]
    NotAdvertised {
        /// The missing URLs, as `name=URL`.
        missing: String,
        /// The advertised URLs.
        advertised: String,
    },
    /// This member advertises a URL that is not in the list.
    #[error(
        "--initial-advertise-peer-urls has {missing} but missing from --initial-cluster={cluster}"
    )]
    NotListed {
        /// The missing URLs.
        missing: String,
        /// The URLs in the list for this member.
        cluster: String,
    },
}

impl InitialCluster {
    /// Parses `m1=http://h1:2380,m2=http://h2:2380`; a member with several URLs has one entry for
    /// each. As in etcd, empty entries are skipped.
    pub fn parse(text: &str) -> Result<Self, InitialClusterError> {
        match text.split(',').map(str::trim).find(|entry| entry.starts_with('=')) {
            Some(unnamed) => Err(InitialClusterError::Entry(unnamed.to_owned())),
            None => Self::parse_with_unnamed(text),
        }
    }

    /// Like [`Self::parse`], but also accepts entries without a name. `member add` prints them for
    /// members that have not started yet.
    pub fn parse_with_unnamed(text: &str) -> Result<Self, InitialClusterError> {
        let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
        let mut all_urls = BTreeSet::new();
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            let (name, url) = entry
                .split_once('=')
                .ok_or_else(|| InitialClusterError::Entry(entry.to_owned()))?;
            let url = Url::parse(url)?;
            if !all_urls.insert(url.clone()) {
                return Err(InitialClusterError::DuplicateUrl(text.to_owned()));
            }
            members.entry(name.to_owned()).or_default().push(url);
        }
        for urls in members.values_mut() {
            urls.sort_unstable();
        }
        Ok(Self { members })
    }

    /// Returns the URLs of the member `name`, sorted.
    pub fn urls(&self, name: &str) -> Result<&[Url], InitialClusterError> {
        let urls = self.members.get(name).map(Vec::as_slice);
        urls.ok_or_else(|| InitialClusterError::LocalName(name.to_owned()))
    }

    /// Checks that the list has exactly the URLs `advertised` for the member `name`.
    pub fn check_local(&self, name: &str, advertised: &[Url]) -> Result<(), InitialClusterError> {
        let listed = self.urls(name)?;
        let prefixed = |urls: &[&Url]| {
            urls.iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",")
        };
        let missing: Vec<&Url> = listed.iter().filter(|url| !advertised.contains(url)).collect();
        if !missing.is_empty() {
            return Err(InitialClusterError::NotAdvertised {
                missing: prefixed(&missing),
                advertised: join(advertised),
            });
        }
        let unlisted: Vec<Url> =
            advertised.iter().filter(|url| !listed.contains(url)).cloned().collect();
        if !unlisted.is_empty() {
            return Err(InitialClusterError::NotListed {
                missing: join(&unlisted),
                cluster: prefixed(&listed.iter().collect::<Vec<_>>()),
            });
        }
        Ok(())
    }

    /// Returns the names, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.members.keys().map(String::as_str)
    }

    /// Returns the first members, sorted by id.
    pub fn members(&self, token: &str) -> Vec<FirstMember> {
        let mut members: Vec<FirstMember> = self
            .members
            .iter()
            .map(|(name, urls)| {
                let peer_urls: Vec<String> =
                    urls.iter().map(|url| url.as_str().to_owned()).collect();
                let id = member_id(&peer_urls, token, None);
                FirstMember { id, name: name.clone(), peer_urls }
            })
            .collect();
        members.sort_unstable_by_key(|member| member.id);
        members
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_initial_cluster_is_parsed_and_invalid_ones_are_errors() {
        let line = "m2=http://b:2380,,m1=http://a:2380,m1=http://a:1,";
        let cluster = InitialCluster::parse(line).expect("is well formed");
        assert_eq!(cluster.names().collect::<Vec<_>>(), ["m1", "m2"]);
        let members = cluster.members("token");
        assert!(members.is_sorted_by_key(|member| member.id));
        let first = members.iter().find(|member| member.name == "m1").expect("is listed");
        assert_eq!(first.peer_urls, ["http://a:1", "http://a:2380"]);
        for (line, expected) in [
            ("=http://a:1", "\"=http://a:1\" is not of the form name=http://host:port"),
            ("m1", "\"m1\" is not of the form name=http://host:port"),
            ("m1=a:1", "URL scheme must be http, https, unix, or unixs: a:1"),
            (
                "m1=http://a:1,m2=http://a:1",
                "initial cluster m1=http://a:1,m2=http://a:1 has duplicate url",
            ),
        ] {
            let error = InitialCluster::parse(line).expect_err(line);
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn the_listed_and_the_advertised_urls_must_be_equal() {
        let cluster = InitialCluster::parse("m1=http://a:1,m2=http://b:1").expect("well formed");
        for (name, advertised, expected) in [
            ("m1", "http://a:1", None),
            (
                "m3",
                "http://a:1",
                Some("couldn't find local name \"m3\" in the initial cluster configuration"),
            ),
            (
                "m1",
                "http://x:1",
                Some(
                    "--initial-cluster has m1=http://a:1 but missing from --initial-advertise-peer-urls=http://x:1",
                ),
            ),
            (
                "m1",
                "http://a:1,http://x:1",
                Some(
                    "--initial-advertise-peer-urls has http://x:1 but missing from --initial-cluster=m1=http://a:1",
                ),
            ),
        ] {
            let advertised = Url::parse_list(advertised).expect("well formed");
            let seen = cluster.check_local(name, &advertised).err().map(|error| error.to_string());
            assert_eq!(seen.as_deref(), expected);
        }
    }
}
