//! The routes of the class listener: the page, the book, signing in, the run's name, the websocket.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State, WebSocketUpgrade};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{any, get, post};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::super::assets;
use super::super::responses::{self, describe_run, error_response};
use super::super::session::Session;
use super::relay::Relay;
use super::shared::Class;
use super::socket::{Attendance, VIEWER_REFUSAL, serve_viewer};

/// Maximum size of a viewer's request body or websocket message, in bytes.
const MAX_MESSAGE_BYTES: usize = 4 * 1024;

/// The state that the routes of the class listener share. It has no way to a lab.
pub(super) struct ClassState {
    pub(super) session: Arc<Session>,
    pub(super) class: Arc<Class>,
    /// The relay of the shown run.
    pub(super) relays: watch::Receiver<Arc<Relay>>,
    /// Cancelled when the server ends.
    pub(super) ended: CancellationToken,
}

pub(super) fn routes(state: ClassState) -> Router {
    Router::new()
        .route("/api/session", get(responses::signed_in).post(sign_in))
        .route("/api/run", get(run).post(refuse))
        .route("/api/socket", get(upgrade))
        .route("/api/class/puzzles", post(solve))
        .route("/api/{*rest}", any(refuse))
        .fallback(get(assets::asset))
        .layer(DefaultBodyLimit::max(MAX_MESSAGE_BYTES))
        .with_state(Arc::new(state))
}

/// `POST /api/session`: also gives the browser an identity, unless it has one.
async fn sign_in(
    State(state): State<Arc<ClassState>>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let mut response = responses::sign_in(&state.session, &body);
    if response.status().is_success() && state.session.identity(&headers).is_none() {
        let cookie = HeaderValue::try_from(state.session.set_new_identity());
        response.headers_mut().append(header::SET_COOKIE, cookie.expect("it is ASCII"));
    }
    response
}

/// `GET /api/run`.
async fn run(State(state): State<Arc<ClassState>>) -> Response {
    describe_run(false, &state.relays.borrow().served)
}

/// `POST /api/class/puzzles`: a viewer has solved a puzzle.
async fn solve(State(state): State<Arc<ClassState>>, headers: HeaderMap, body: Bytes) -> Response {
    let (Some(identity), Ok(solved)) =
        (state.session.identity(&headers), serde_json::from_slice(&body))
    else {
        return error_response(
            StatusCode::BAD_REQUEST,
            "send title, goal, moves and hints, with the cookies of POST /api/session",
        );
    };
    match state.class.room.lock().solve(identity, solved) {
        Ok(()) => StatusCode::NO_CONTENT.into_response(),
        Err(why) => error_response(StatusCode::CONFLICT, why),
    }
}

/// `GET /api/socket`.
async fn upgrade(
    State(state): State<Arc<ClassState>>,
    headers: HeaderMap,
    upgrade: WebSocketUpgrade,
) -> Response {
    let Some(identity) = state.session.identity(&headers) else {
        let how = "open the link of the class, or send the cookies of POST /api/session";
        return error_response(StatusCode::UNAUTHORIZED, how);
    };
    let attendance = match Attendance::begin(&state.class, identity) {
        Ok(attendance) => attendance,
        Err(why) => return error_response(StatusCode::SERVICE_UNAVAILABLE, why),
    };
    let (relays, ended) = (state.relays.clone(), state.ended.clone());
    upgrade
        // The default buffer has 128 KiB, and each read fills it with zeros first.
        .read_buffer_size(MAX_MESSAGE_BYTES)
        .max_message_size(MAX_MESSAGE_BYTES)
        .max_frame_size(MAX_MESSAGE_BYTES)
        .on_upgrade(move |socket| serve_viewer(socket, attendance, relays, ended))
}

/// Any other request under `/api/`.
async fn refuse() -> Response {
    error_response(StatusCode::FORBIDDEN, VIEWER_REFUSAL)
}
