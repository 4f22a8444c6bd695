//! Decides which host names and web pages may use HTTP on a client port.
//!
//! A page of any website can make the user's browser send a POST request or open a websocket, also
//! to loopback addresses. The browser then adds an `Origin` header. So the gateway refuses requests
//! with this header, unless `--cors` names the origin. This is stricter than etcd, which admits all
//! pages by default, and performs the request of a page even if `--cors` does not name it.
//!
//! Some websocket libraries send the member's own address as `Origin`. This is accepted, unless the
//! address has a name that a website could have pointed at the member (DNS rebinding).
//!
//! After such a rebinding, a page reads `/metrics` or `/members` without an `Origin` header. Probes
//! and Prometheus use host names too, so an unknown name is refused only for a browser.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use http::{
    HeaderMap, HeaderValue, Request, StatusCode,
    header::{
        ACCEPT_LANGUAGE, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
        ACCESS_CONTROL_ALLOW_ORIGIN, HOST, ORIGIN, VARY,
    },
};

use node_service::config::Config;

/// The entry of a list that admits everything.
const ALL: &str = "*";

/// The admitted origins and host names.
#[derive(Debug, Default)]
pub(super) struct Access {
    /// Entries of `--cors`; empty for none.
    origins: Vec<String>,
    /// Admitted host names, as of `--host-whitelist`; empty for all.
    hosts: Vec<String>,
}

impl Access {
    pub(super) fn new(origins: &[String], hosts: &[String]) -> Self {
        let entries = |list: &[String], clean: fn(&str) -> &str| {
            let cleaned = list.iter().map(|entry| clean(entry.trim()).to_owned());
            cleaned.filter(|entry| !entry.is_empty()).collect()
        };
        Self {
            origins: entries(origins, |origin| origin.trim_end_matches('/')),
            hosts: entries(hosts, host_name),
        }
    }

    /// Checks the host name of a request. With TLS the client has checked the name already.
    pub(super) fn check_host<B>(&self, request: &Request<B>, over_tls: bool) -> Result<(), String> {
        let host = host_name(authority(request));
        if over_tls || self.hosts.is_empty() || has(&self.hosts, ALL) || has(&self.hosts, host) {
            return Ok(());
        }
        Err(format!(
            "this member does not answer to the host name {host:?}: add the name to \
             --host-whitelist, or use https"
        ))
    }

    /// Checks that a request does not come from a web page, or that its page is admitted.
    pub(super) fn check_origin<B>(
        &self,
        request: &Request<B>,
        over_tls: bool,
    ) -> Result<(), String> {
        let Some(origin) = request.headers().get(ORIGIN) else { return Ok(()) };
        let origin = String::from_utf8_lossy(origin.as_bytes());
        let address = authority(request);
        let host = host_name(address);
        let is_own = origin.split_once("://").is_some_and(|(scheme, rest)| {
            (scheme == "https") == over_tls && rest.eq_ignore_ascii_case(address)
        });
        let cannot_be_rebound = over_tls
            || host.parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || has(&self.hosts, host);
        if has(&self.origins, ALL) || has(&self.origins, &origin) || (is_own && cannot_be_rebound) {
            return Ok(());
        }
        Err(format!(
            "web pages of {origin:?} may not use this member: add the origin to --cors, or send no \
             Origin header"
        ))
    }

    /// Whether a request can come from a website that has pointed its own name at this member.
    fn can_be_rebound<B>(&self, request: &Request<B>) -> bool {
        let host = host_name(authority(request));
        // The name of a website has a dot.
        let can_name_website = host.contains('.') && host.parse::<IpAddr>().is_err();
        let is_admitted = || {
            has(&self.hosts, ALL)
                || has(&self.hosts, host)
                || !self.cors_headers(request.headers()).is_empty()
        };
        can_name_website && is_from_browser_without_tls(request.headers()) && !is_admitted()
    }

    /// Returns the headers that let the page of a request read the response.
    pub(super) fn cors_headers(&self, request: &HeaderMap) -> HeaderMap {
        let is_listed =
            |origin: &&HeaderValue| origin.to_str().is_ok_and(|o| has(&self.origins, o));
        let admitted = match has(&self.origins, ALL) {
            true => Some(HeaderValue::from_static(ALL)),
            false => request.get(ORIGIN).filter(is_listed).cloned(),
        };
        let Some(origin) = admitted else { return HeaderMap::new() };
        let text = HeaderValue::from_static;
        HeaderMap::from_iter([
            (ACCESS_CONTROL_ALLOW_ORIGIN, origin),
            (ACCESS_CONTROL_ALLOW_METHODS, text("POST, GET, OPTIONS, PUT, DELETE")),
            (ACCESS_CONTROL_ALLOW_HEADERS, text("accept, content-type, authorization")),
            (VARY, text("Origin")),
        ])
    }
}

/// Makes `pages` refuse a browser that uses a host name which can belong to a website.
pub fn refuse_rebinding(pages: Router, config: &Config) -> Router {
    let own_urls = config.advertise_client_urls.iter().chain(&config.initial_advertise_peer_urls);
    let mut known_hosts = config.host_whitelist.clone();
    known_hosts.extend(own_urls.map(|url| url.host().to_owned()));
    let access = Arc::new(Access::new(&config.cors, &known_hosts));
    pages.layer(from_fn_with_state(access, answer_unless_rebound))
}

async fn answer_unless_rebound(
    State(access): State<Arc<Access>>,
    request: axum::extract::Request,
    pages: Next,
) -> Response {
    if access.can_be_rebound(&request) {
        let text = "this member does not answer a browser under this host name: use its IP \
                    address or its advertised URL, or add the name to --host-whitelist\n";
        return (StatusCode::MISDIRECTED_REQUEST, text).into_response();
    }
    pages.run(request).await
}

/// Whether a request can come from a browser without TLS.
///
/// A page can change `User-Agent`. But it can neither remove `Accept-Language` nor add
/// `Sec-Fetch-Mode`, which a browser sends only with TLS or to a loopback address. The `fetch` of
/// Node.js always sends both.
///
/// Source: the Fetch standard, and Fetch Metadata Request Headers §3.
fn is_from_browser_without_tls(headers: &HeaderMap) -> bool {
    headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode")
}

fn has(list: &[String], wanted: &str) -> bool {
    list.iter().any(|entry| entry.eq_ignore_ascii_case(wanted))
}

/// Returns the host and port that the client has addressed.
fn authority<B>(request: &Request<B>) -> &str {
    let header = || request.headers().get(HOST)?.to_str().ok();
    request.uri().authority().map(|authority| authority.as_str()).or_else(header).unwrap_or("")
}

/// Removes the port, and the brackets of an IPv6 address.
fn host_name(authority: &str) -> &str {
    if let Some((address, _)) = authority.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return address;
    }
    match authority.split_once(':') {
        Some((name, port)) if !port.contains(':') => name,
        _ => authority,
    }
}
