//! The answers that the owner's listener and the class listener both give.

use axum::Json;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::json;

use super::served::ServedRun;
use super::session::Session;

/// Body of the request by which a browser gets its cookie.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SignIn {
    token: String,
}

/// `GET /api/session`: succeeds if this browser is signed in. The listener has checked that before.
pub(super) async fn signed_in() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// `POST /api/session {"token": "…"}`: sets the cookie if the token is correct.
pub(super) fn sign_in(session: &Session, body: &[u8]) -> Response {
    let Ok(SignIn { token }) = serde_json::from_slice(body) else {
        return error_response(StatusCode::BAD_REQUEST, "send {\"token\": \"…\"}");
    };
    if !session.accepts(&token) {
        let why = "that is not this run's token; open the URL that raft-lab printed last";
        return error_response(StatusCode::UNAUTHORIZED, why);
    }
    let cookie = [(header::SET_COOKIE, session.set_cookie())];
    (StatusCode::NO_CONTENT, cookie).into_response()
}

/// Returns the answer to `GET /api/run`.
pub(super) fn describe_run(has_course: bool, served: &ServedRun) -> Response {
    let name = served.scenario.as_ref().map(|scenario| scenario.borrow().name.clone());
    Json(json!({ "course": has_course, "scenario": name })).into_response()
}

/// Returns an answer with the reason as JSON.
pub(super) fn error_response(status: StatusCode, why: &str) -> Response {
    (status, Json(json!({ "error": why }))).into_response()
}
