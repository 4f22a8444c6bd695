//! The REST API: state, events, commands, output of the members, and signing in.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use lab_protocol::state::{LabState, LinkState};
use lab_protocol::{Command, CommandSource, MemberNo};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::responses::{self, error_response};
use super::stall::STALL_REFUSAL;
use super::state::AppState;
use crate::handle::SubmitError;

/// Maximum number of events in one answer.
const MAX_EVENTS: usize = 10_000;

/// The state of the web server, as axum passes it to a route.
type SharedState = State<Arc<AppState>>;

/// `POST /api/session`.
pub(super) async fn sign_in(State(app): SharedState, body: Bytes) -> Response {
    responses::sign_in(&app.session, &body)
}

/// The main fields of [`LabState`] as JSON, with the links as a list.
#[derive(Serialize)]
struct StateView<'a> {
    seq: u64,
    at_micros: u64,
    now_micros: u64,
    run: &'a str,
    seed: u64,
    engine: &'a str,
    token: &'a str,
    leader: Option<MemberNo>,
    members: &'a std::collections::BTreeMap<MemberNo, lab_protocol::state::MemberState>,
    configuration: &'a lab_protocol::state::Configuration,
    links: Vec<&'a LinkState>,
    workload: &'a Option<lab_protocol::WorkloadSpec>,
}

/// `GET /api/state`.
pub(super) async fn state(State(app): SharedState) -> Response {
    let journal = app.served().journal;
    let state = journal.state();
    let LabState {
        seq,
        at_micros,
        run,
        seed,
        engine,
        token,
        members,
        configuration,
        links,
        workload,
        ..
    } = &state;
    let view = StateView {
        seq: *seq,
        at_micros: *at_micros,
        now_micros: journal.clock().now_micros(),
        run,
        seed: *seed,
        engine,
        token,
        leader: state.leader(),
        members,
        configuration,
        links: links.values().collect(),
        workload,
    };
    Json(view).into_response()
}

/// Query of [`events`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EventQuery {
    /// Sequence number of the last event that the caller has.
    #[serde(default)]
    after: u64,
}

/// `GET /api/events?after=N`: one event a line, at most ten thousand; ask again for more.
pub(super) async fn events(
    State(app): SharedState,
    Query(EventQuery { after }): Query<EventQuery>,
) -> Response {
    match app.served().journal.events_after(after, MAX_EVENTS) {
        Ok(events) => {
            let mut lines = String::new();
            for event in events {
                let line = serde_json::to_string(&*event).expect("every event is JSON");
                lines.push_str(&line);
                lines.push('\n');
            }
            ([(header::CONTENT_TYPE, "application/x-ndjson")], lines).into_response()
        }
        Err(error) => error_response(StatusCode::GONE, &error.to_string()),
    }
}

/// `GET /api/recording`: the journal file of the recording that is shown.
pub(super) async fn recording(State(app): SharedState) -> Response {
    match app.served().recording {
        Some(file) => file.into_response(),
        None => error_response(StatusCode::NOT_FOUND, "only `raft-lab replay` has a recording"),
    }
}

/// `POST /api/command`: a [`Command`] as JSON; answers when it has been carried out.
pub(super) async fn command(State(app): SharedState, body: Bytes) -> Response {
    if app.stalls.has_just_stalled() {
        return error_response(StatusCode::SERVICE_UNAVAILABLE, STALL_REFUSAL);
    }
    let served = app.served();
    let command: Command = match serde_json::from_slice(&body) {
        Ok(command) => command,
        Err(error) => {
            return error_response(StatusCode::BAD_REQUEST, &format!("not a command: {error}"));
        }
    };
    let Some(lab) = &served.lab else {
        return error_response(StatusCode::CONFLICT, "this is a recording; it takes no commands");
    };
    match lab.submit(CommandSource::Call, command).await {
        Ok(id) => Json(json!({ "id": id, "done": true })).into_response(),
        Err(SubmitError::Refused { id, why }) => {
            (StatusCode::CONFLICT, Json(json!({ "id": id, "refused": why }))).into_response()
        }
        Err(error @ SubmitError::Ended) => {
            error_response(StatusCode::SERVICE_UNAVAILABLE, &error.to_string())
        }
    }
}

/// `GET /api/members/m1/output`: the latest output of its processes.
pub(super) async fn output(State(app): SharedState, Path(member): Path<String>) -> Response {
    let member: MemberNo = match member.parse() {
        Ok(member) => member,
        Err(why) => return error_response(StatusCode::NOT_FOUND, &why),
    };
    let output = app.served().lab.and_then(|lab| lab.output(member));
    match output {
        Some(text) => ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], text).into_response(),
        None => {
            error_response(StatusCode::NOT_FOUND, &format!("there is no output of {member} here"))
        }
    }
}

/// `GET /api/class/answers.csv`: the votes of the class in all lessons so far.
pub(super) async fn class_answers(State(app): SharedState) -> Response {
    let Some(class) = &app.site.class else {
        return error_response(StatusCode::NOT_FOUND, "only `raft-lab up --class` has a class");
    };
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"answers.csv\""),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, class.answers_csv(&app.served().journal)).into_response()
}

/// `GET /api/class/link.svg`: the link of the class as a QR code.
pub(super) async fn class_link(State(app): SharedState) -> Response {
    let Some(svg) = app.site.class.as_ref().and_then(|class| class.link_svg()) else {
        return error_response(StatusCode::NOT_FOUND, "only `raft-lab up --class` has a class");
    };
    ([(header::CONTENT_TYPE, "image/svg+xml"), (header::CACHE_CONTROL, "no-store")], svg)
        .into_response()
}

/// Any other path under `/api/`.
pub(super) async fn unknown() -> Response {
    error_response(
        StatusCode::NOT_FOUND,
        "there are /api/session, run, progress, state, events, recording, command, do, clients, calls, \
         members/{member}/output, class/answers.csv, class/link.svg and socket",
    )
}
