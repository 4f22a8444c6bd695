//! Chooses the URLs that a member advertises if it listens on a wildcard address.
//!
//! The default, `localhost`, is of no use to another machine. So it is replaced by the address of
//! the interface that has the default route, with the port of the listener.
//!
//! Source: etcd-io/etcd `server/embed/config.go`, `UpdateDefaultClusterFromName`.

use node_core::warning;
use std::net::{IpAddr, SocketAddr};

use node_protocol::identity::InitialCluster;
use node_protocol::identity::urls::Url;
use node_service::config::Config;

const DEFAULT_CLIENT_URL: &str = "http://localhost:2379";
const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// Replaces the advertised URLs that have their default value, if they belong to a wildcard.
pub(super) fn replace_defaults(config: &mut Config) {
    let (advertised, listen) = (&config.advertise_client_urls, &config.listen_client_urls);
    if let Some(url) = replacement(advertised, DEFAULT_CLIENT_URL, listen) {
        tracing::info!(%url, "advertises this machine's address to clients");
        config.advertise_client_urls = vec![url];
    }

    let (advertised, listen) = (&config.initial_advertise_peer_urls, &config.listen_peer_urls);
    let Some(url) = replacement(advertised, DEFAULT_PEER_URL, listen) else { return };
    if config.initial_cluster == format!("{}={DEFAULT_PEER_URL}", config.name) {
        config.initial_cluster = format!("{}={url}", config.name);
    } else if InitialCluster::parse(&config.initial_cluster)
        .is_ok_and(|cluster| cluster.check_local(&config.name, advertised).is_ok())
    {
        // The other members have `localhost` in their lists too: they run on this machine.
        return;
    }
    tracing::info!(%url, "advertises this machine's address to peers at its first start");
    config.initial_advertise_peer_urls = vec![url];
}

/// Returns the URL to advertise, if `advertised` is `default` and one of `listen` is a wildcard.
fn replacement(advertised: &[Url], default: &str, listen: &[Url]) -> Option<Url> {
    if !matches!(advertised, [only] if only.as_str() == default) {
        return None;
    }
    let wildcard = listen.iter().find(|url| url.is_wildcard())?;
    let scheme = if wildcard.is_https() { "https" } else { "http" };
    let address = match machine_address() {
        Some(host) => SocketAddr::new(host, wildcard.port()).to_string(),
        None => format!("localhost:{}", wildcard.port()),
    };
    Url::parse(&format!("{scheme}://{address}")).ok().filter(|url| url.as_str() != default)
}

/// Returns the address under which other machines most likely reach this one. An interface with a
/// default route is preferred, then IPv4. Returns `None` if there are only loopback addresses.
fn machine_address() -> Option<IpAddr> {
    let interfaces = if_addrs::get_if_addrs()
        .inspect_err(|error| {
            warning!(NoAddressList, %error);
        })
        .ok()?;
    // Other systems than Linux do not have these files.
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let (ipv4, ipv6) = (read("/proc/self/net/route"), read("/proc/self/net/ipv6_route"));
    let (ipv4, ipv6) = (default_interface(&ipv4, &IPV4), default_interface(&ipv6, &IPV6));
    let usable = interfaces.iter().filter(|it| !it.is_loopback() && !it.is_link_local());
    let best = usable.min_by_key(|interface| {
        let is_ipv6 = interface.ip().is_ipv6();
        let default = if is_ipv6 { ipv6 } else { ipv4 };
        (default != Some(interface.name.as_str()), is_ipv6)
    });
    best.map(if_addrs::Interface::ip)
}

/// The positions of the fields in a line of one of Linux's routing tables.
struct Columns {
    interface: usize,
    /// The mask or the length of the prefix; all its digits are 0 in a default route.
    mask: usize,
    metric: usize,
    metric_radix: u32,
}

const IPV4: Columns = Columns { interface: 0, mask: 7, metric: 6, metric_radix: 10 };
const IPV6: Columns = Columns { interface: 9, mask: 1, metric: 5, metric_radix: 16 };

/// Returns the interface of the default route with the lowest metric.
fn default_interface<'a>(table: &'a str, columns: &Columns) -> Option<&'a str> {
    let routes = table.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let is_default = fields.get(columns.mask)?.bytes().all(|digit| digit == b'0');
        let metric = u32::from_str_radix(fields.get(columns.metric)?, columns.metric_radix).ok()?;
        is_default.then_some((metric, *fields.get(columns.interface)?))
    });
    routes.min().map(|(_, interface)| interface)
}
