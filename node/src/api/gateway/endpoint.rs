//! Answers the HTTP requests to the gateway's paths.

use std::{future::ready, sync::Arc};

use axum::{
    body::Body,
    extract::{FromRequestParts, WebSocketUpgrade},
    response::{IntoResponse, Response},
};
use etcd_api::json::Route;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::{
    Method, Request, StatusCode,
    header::{ALLOW, CONTENT_TYPE},
};
use tonic::{Code, Status};

use super::call::{Call, Transport};
use super::{errors, websocket};
use crate::api::services::Services;
use node_service::api::CertificateName;

/// etcd's text for a client whose certificate has a common name.
const NAME_IS_IGNORED: &str = "CommonName of client sending a request against gateway will be \
                               ignored and not used as expected\n";

/// Answers a request whose path has a prefix of the gateway.
pub(in crate::api) async fn answer(services: Arc<Services>, request: Request<Body>) -> Response {
    let (mut parts, body) = request.into_parts();
    // As in etcd, the name in a certificate is no user here. The refusal keeps a client from
    // believing that it is.
    let has_name = parts.extensions.get().is_some_and(|CertificateName(name)| !name.is_empty());
    if has_name && services.api.auth_enabled() {
        return (StatusCode::BAD_REQUEST, NAME_IS_IGNORED).into_response();
    }
    let Some(route) = Route::of(parts.uri.path()) else {
        return (StatusCode::NOT_FOUND, "Not Found\n").into_response();
    };
    let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, &()).await.ok();
    if upgrade.is_none() && parts.method != Method::POST {
        let refusal = (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "POST")], "Method Not Allowed\n");
        return refusal.into_response();
    }
    if upgrade.is_some() {
        websocket::move_token_to_authorization(&mut parts.headers);
    }
    let call = match Call::new(services.clone(), route, &parts.headers) {
        Ok(call) => call,
        Err(status) => return respond(status.code(), errors::error(&status).into()),
    };
    match upgrade {
        Some(upgrade) => websocket::open(upgrade, call, &services),
        None => post(call, body).await,
    }
}

/// Answers a POST request. The first answer decides the HTTP status.
async fn post(call: Call, body: Body) -> Response {
    let is_stream = call.is_stream();
    let chunks = body.into_data_stream().map_err(|error| {
        Status::invalid_argument(format!("cannot read the body of the request: {error}"))
    });
    let mut answers = call.answers(chunks.boxed(), Transport::HttpBody);
    let Some(first) = answers.next().await else {
        return respond(Code::Ok, Body::empty());
    };
    let code = first.code;
    if !is_stream || code != Code::Ok {
        return respond(code, first.into_bytes().into());
    }
    // Each line is one HTTP chunk, because some clients parse chunk by chunk.
    let lines = stream::once(ready(first)).chain(answers).map(|mut answer| {
        answer.json.push(b'\n');
        Ok::<_, !>(answer.into_bytes())
    });
    respond(code, Body::from_stream(lines))
}

fn respond(code: Code, body: Body) -> Response {
    (errors::http_status(code), [(CONTENT_TYPE, "application/json")], body).into_response()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::api::{methods::METHODS, range_stream};

    #[test]
    fn every_served_method_of_etcd_3_5_has_a_route() {
        let routed: BTreeSet<_> = Route::all().map(|route| route.grpc_path).collect();
        let served = METHODS.iter().map(|(path, _)| *path);
        let expected: BTreeSet<_> = served
            .filter(|path| !path.starts_with("/grpc.health") && *path != range_stream::PATH)
            .collect();
        assert_eq!(routed, expected);
    }
}
