//! Checks that a peer calls from an address that its certificate names.
//!
//! So a certificate that was copied to another machine is refused. As in etcd, a certificate
//! without subject alternative names passes. For a name with `*`, etcd asks the DNS for the name of
//! the address; here the members' host names that match it are resolved instead.
//!
//! Source: etcd-io/etcd `client/pkg/transport/listener_tls.go`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::RwLock;

use crate::tls::CertificateFacts;
use node_core::cluster::Membership;
use node_protocol::identity::urls::Url;

/// Returns the cause if `certificate` does not name the address `from`.
pub(super) async fn check(
    certificate: &CertificateFacts,
    from: IpAddr,
    membership: &RwLock<Membership>,
) -> Result<(), String> {
    let from = from.to_canonical();
    let CertificateFacts { dns_names, addresses, .. } = certificate;
    if addresses.contains(&from) || (addresses.is_empty() && dns_names.is_empty()) {
        return Ok(());
    }
    let mut hosts: BTreeSet<String> =
        dns_names.iter().filter(|name| !name.starts_with("*.")).cloned().collect();
    for url in membership.read().members().flat_map(|member| &member.peer_urls) {
        if let Ok(url) = Url::parse(url)
            && certificate.is_valid_for_host(url.host())
        {
            hosts.insert(url.host().to_owned());
        }
    }
    // All at once, because the lookup of a name that does not exist can take seconds.
    let mut lookups: FuturesUnordered<_> =
        hosts.into_iter().map(|host| tokio::net::lookup_host((host, 0))).collect();
    while let Some(found) = lookups.next().await {
        if found.is_ok_and(|mut found| found.any(|address| address.ip().to_canonical() == from)) {
            return Ok(());
        }
    }
    Err(format!(
        "{} is valid for {}, but the caller's address is {from}: add the address to the \
         certificate, or use --peer-skip-client-san-verification",
        certificate.title(),
        certificate.hosts()
    ))
}
