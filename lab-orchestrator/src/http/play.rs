//! Plays the puzzles and the first track for the owner's page, which then needs no worker.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Deserialize;

use super::responses::error_response;
use super::state::AppState;

/// Body of `POST /api/play`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlayBody {
    /// A request of [`lab_puzzle::Player`], in base64.
    request: String,
}

/// `POST /api/play {"request": …}`: the view of a game. Its members are simulated, so no lab changes.
pub(super) async fn play(State(app): State<Arc<AppState>>, body: Bytes) -> Response {
    let body = serde_json::from_slice::<PlayBody>(&body).ok();
    let Some(request) = body.and_then(|body| BASE64_STANDARD.decode(body.request).ok()) else {
        return error_response(StatusCode::BAD_REQUEST, r#"send {"request": "BASE64"}"#);
    };
    match app.player.answer(request).await {
        Some(view) => view.into_response(),
        None => error_response(StatusCode::INTERNAL_SERVER_ERROR, "the simulation has crashed"),
    }
}
