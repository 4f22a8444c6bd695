//! Checks every request before it is routed, and adds the security headers to every answer.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::hosts::{AllowedHosts, Origin};
use super::session::{Credential, Session};

/// The names and secrets that one listener accepts.
#[derive(Debug)]
pub(super) struct Access {
    pub(super) hosts: AllowedHosts,
    pub(super) session: Arc<Session>,
}

/// Answer to a request that is refused.
type Refusal = (StatusCode, &'static str);

/// Returns why a request to `/api` is refused; `None` if it is allowed.
fn api_refusal(access: &Access, request: &Request) -> Option<Refusal> {
    let headers = request.headers();
    let credential = access.session.credential(headers);
    let origin = access.hosts.origin(headers);
    let unsafe_method = match *request.method() {
        Method::GET | Method::HEAD => false,
        Method::POST => true,
        _ => return Some((StatusCode::METHOD_NOT_ALLOWED, "only GET, HEAD and POST are known")),
    };
    let is_upgrade =
        headers.contains_key(header::UPGRADE) || headers.contains_key(header::SEC_WEBSOCKET_KEY);
    // A browser's plain GET has no origin. A request that could change something needs our origin
    // or the token itself. So does a websocket, because browsers let the pages of all sites open
    // one to us.
    let origin_is_enough = match origin {
        Origin::Ours => true,
        Origin::Foreign => false,
        Origin::Absent => !(unsafe_method || is_upgrade) || credential == Credential::Bearer,
    };
    if !origin_is_enough {
        return Some((StatusCode::FORBIDDEN, "this may only be asked by the lab's own page"));
    }
    let site = headers.get("sec-fetch-site").map(HeaderValue::as_bytes);
    if !matches!(site, None | Some(b"same-origin" | b"none")) {
        return Some((StatusCode::FORBIDDEN, "this may only be asked by the lab's own page"));
    }
    if unsafe_method && !is_json(headers) {
        return Some((StatusCode::UNSUPPORTED_MEDIA_TYPE, "send Content-Type: application/json"));
    }
    // The request for the cookie needs no credential, because its body contains the token.
    let signing_in = unsafe_method && request.uri().path() == "/api/session";
    if credential == Credential::Invalid && !signing_in {
        let how = "open the URL that raft-lab printed, or send its token as a bearer";
        return Some((StatusCode::UNAUTHORIZED, how));
    }
    None
}

fn is_json(headers: &HeaderMap) -> bool {
    let mut types = headers.get_all(header::CONTENT_TYPE).iter();
    let (Some(only), None) = (types.next(), types.next()) else { return false };
    only.to_str().is_ok_and(|text| {
        let kind = text.split(';').next().unwrap_or("").trim();
        kind.eq_ignore_ascii_case("application/json")
    })
}

/// Refuses a request or passes it on; adds the security headers to every answer.
pub(super) async fn check_access(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Response {
    let refusal = if !access.hosts.names_us(request.headers(), request.uri()) {
        Some((StatusCode::MISDIRECTED_REQUEST, "this lab does not accept that host name"))
    } else if request.uri().path().starts_with("/api/") || request.uri().path() == "/api" {
        api_refusal(&access, &request)
    } else if matches!(*request.method(), Method::GET | Method::HEAD) {
        None
    } else {
        Some((StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are known here"))
    };
    let mut response = match refusal {
        Some((status, why)) => (status, format!("{why}\n")).into_response(),
        None => next.run(request).await,
    };
    let headers = response.headers_mut();
    for (name, value) in SECURITY_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Headers of every answer. Only the book may show the lab in a frame.
const SECURITY_HEADERS: [(HeaderName, &str); 5] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; connect-src 'self'; script-src 'self' 'wasm-unsafe-eval'; \
         style-src 'self'; img-src 'self' data:; object-src 'none'; form-action 'none'; \
         frame-ancestors 'self'; base-uri 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];
