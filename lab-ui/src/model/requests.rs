//! The single requests of a lesson: those of its steps, and terminal lines such as
//! `raft-ctl --endpoints $M1 put x 1`.

use lab_protocol::state::{
    LabState,
    fates::{PutFate, PutSource},
    puzzle::{Piece, PieceLook},
    tape::SingleOperation,
    terminal::{LineResult, TerminalLine},
};
use lab_protocol::{
    Call, Compare, CompareTarget, MemberNo, Outcome, PicturePart, TimeoutKind, TxnOp,
};

use super::parts;
use super::recovery::is_damaged;

/// Number of requests in the picture.
const SHOWN: usize = 8;

/// Number of those that one client's card has.
const SHOWN_OF_CLIENT: usize = 4;

/// While a workload runs, a request is shown for this time after its answer.
const BESIDE_WORKLOAD_MICROS: u64 = 30_000_000;

/// The same time in a lesson, where a request takes the place of the workload.
const FOR_WORKLOAD_MICROS: u64 = 1_000_000;

/// A `put` or a `get`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SingleRequest {
    /// The member that it was sent to, if there is exactly one.
    member: Option<MemberNo>,
    /// The request, such as `writes x=1`.
    asked: String,
    /// The answer so far.
    reply: SingleReply,
    at_micros: u64,
    answered_micros: u64,
}

/// The answer to a [`SingleRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
enum SingleReply {
    /// The request still runs.
    Waiting,
    /// `OK`, or the result of a read.
    Done(String),
    /// The result of a serializable read, which can be out of date.
    Unconfirmed(String),
    /// The write was acknowledged, and the cluster no longer has it.
    Lost,
    /// The condition of the write was false.
    Refused,
    /// The client has stopped waiting.
    Timeout(Option<PutFate>),
    /// Any other error.
    Error(Option<PutFate>),
}

impl SingleReply {
    fn describe(&self) -> (PieceLook, &str) {
        match self {
            Self::Waiting => (PieceLook::Muted, "no answer yet"),
            Self::Done(answer) => (PieceLook::Holds, answer.as_str()),
            Self::Unconfirmed(answer) => (PieceLook::Unknown, answer.as_str()),
            Self::Lost => (PieceLook::Fault, "OK, but lost"),
            Self::Refused => (PieceLook::Fault, "refused"),
            Self::Timeout(None) => (PieceLook::Unknown, "timed out"),
            Self::Timeout(Some(PutFate::Committed(_))) => {
                (PieceLook::Holds, "timed out, but committed")
            }
            Self::Timeout(Some(PutFate::Dropped)) => (PieceLook::Fault, "timed out, dropped"),
            Self::Error(None) => (PieceLook::Unknown, "error"),
            Self::Error(Some(PutFate::Committed(_))) => (PieceLook::Holds, "error, but committed"),
            Self::Error(Some(PutFate::Dropped)) => (PieceLook::Fault, "error, dropped"),
        }
    }
}

/// A request that has ended without an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRequest {
    /// The request, such as `writes x=1`.
    pub asked: String,
    /// Its end, such as `timed out, dropped`.
    pub result: String,
    /// The time at which it was sent, microseconds of the run.
    pub at_micros: u64,
}

/// Returns the newest requests to a member that have failed, the newest first.
pub(super) fn failed_at(state: &LabState, member: MemberNo) -> Vec<FailedRequest> {
    let has_failed = |request: &SingleRequest| {
        request.member == Some(member)
            && matches!(request.reply, SingleReply::Timeout(_) | SingleReply::Error(_))
    };
    let failed = recent(state).into_iter().rev().filter(has_failed);
    let describe = |SingleRequest { asked, reply, at_micros, .. }| FailedRequest {
        asked,
        result: reply.describe().1.to_owned(),
        at_micros,
    };
    failed.map(describe).collect()
}

/// Describes the newest requests, client by client. A client is named by the member that it uses.
pub fn pieces(state: &LabState) -> Vec<Piece> {
    let all = newest(state);
    let mut pieces = Vec::new();
    for member in state.members.keys().copied().map(Some).chain([None]) {
        let own = Vec::from_iter(all.iter().filter(|request| request.member == member));
        let place =
            member.map_or("A client".to_owned(), |member| format!("The client at {member}"));
        for SingleRequest { asked, reply, .. } in &own[own.len().saturating_sub(SHOWN_OF_CLIENT)..]
        {
            let (look, detail) = reply.describe();
            pieces.push(Piece {
                place: place.clone(),
                text: asked.clone(),
                detail: detail.into(),
                look,
                ..Piece::default()
            });
        }
    }
    pieces
}

/// Returns the newest requests, the newest last.
fn recent(state: &LabState) -> Vec<SingleRequest> {
    let mut all: Vec<SingleRequest> = Vec::new();
    let typed = state.terminal.lines().rev().filter_map(|line| of_line(state, line)).take(SHOWN);
    let called = state
        .tape
        .single_operations
        .iter()
        .rev()
        .filter_map(|single| of_operation(state, single))
        .take(SHOWN);
    for request in typed.chain(called) {
        all.insert(all.partition_point(|it| it.at_micros < request.at_micros), request);
    }
    all.drain(..all.len().saturating_sub(SHOWN));
    all
}

/// Returns those of the recent requests that the picture shows.
fn newest(state: &LabState) -> Vec<SingleRequest> {
    if !parts::shows(state, PicturePart::Requests) {
        return Vec::new();
    }
    let mut all = recent(state);
    let shown_micros =
        if parts::are_chosen(state) { FOR_WORKLOAD_MICROS } else { BESIDE_WORKLOAD_MICROS };
    let is_recent = |it: &SingleRequest| {
        it.reply == SingleReply::Waiting || it.answered_micros + shown_micros > state.at_micros
    };
    if state.workload.as_ref().is_some_and(|spec| !spec.is_idle()) && !all.iter().any(is_recent) {
        all.clear();
    }
    all
}

/// Returns a key with its value, unless the value is long. A member describes entries likewise.
fn pair(key: &str, value: &str) -> String {
    if value.len() <= 4 { format!("{key}={value}") } else { key.into() }
}

fn read(key: &str, value: Option<&str>) -> String {
    match value {
        Some(value) if value.len() <= 4 => format!("{key} = {value}"),
        Some(_) => "found".into(),
        None => "no such key".into(),
    }
}

fn failed(error: &str, fate: Option<PutFate>) -> SingleReply {
    TimeoutKind::parse(error).map_or(SingleReply::Error(fate), |_| SingleReply::Timeout(fate))
}

/// Whether an acknowledged write is in no file of a restore, or on no disk that is left.
fn is_lost(state: &LabState, single: &SingleOperation) -> bool {
    let Some((at_micros, outcome)) = &single.returned else { return false };
    let Some(revision) = single.call.made_revision(outcome) else { return false };
    let history = &state.recovery;
    let Some(current) = history.with_id(state.configuration.cluster) else { return false };
    let mut files = history.workdir.present().iter();
    !history.has_write(current.no, revision, *at_micros)
        || state.backups.lost_at_micros.is_some()
            && files.all(|record| record.revision < revision || is_damaged(&record.file))
}

fn of_operation(state: &LabState, single: &SingleOperation) -> Option<SingleRequest> {
    let asked = match &single.call {
        Call::Put { key, value } => format!("writes {}", pair(key, value)),
        Call::Get { key, serializable: true } => format!("reads {key} (serializable)"),
        Call::Get { key, .. } => format!("reads {key}"),
        Call::Txn { compare, then, .. } => {
            let [TxnOp::Put { key, value, .. }] = &then[..] else { return None };
            let written = pair(key, value);
            match &compare[..] {
                [] => format!("writes {written}"),
                [Compare { key, target: CompareTarget::Value(value), .. }] => {
                    format!("writes {written} if {key}={value}")
                }
                _ => return None,
            }
        }
        _ => return None,
    };
    let reply = match (single.returned.as_ref().map(|(_, outcome)| outcome), &single.call) {
        (None, _) => SingleReply::Waiting,
        (Some(Outcome::Ok(answer)), Call::Get { key, serializable }) => {
            let result = read(key, answer.value.as_ref().map(|(value, _)| value.as_str()));
            if *serializable { SingleReply::Unconfirmed(result) } else { SingleReply::Done(result) }
        }
        _ if is_lost(state, single) => SingleReply::Lost,
        (Some(Outcome::Txn(answer)), _) if !answer.succeeded => SingleReply::Refused,
        (Some(Outcome::Ok(_) | Outcome::Txn(_)), _) => SingleReply::Done("OK".into()),
        (Some(Outcome::Fail { error } | Outcome::Info { error }), _) => {
            failed(error, state.fate(PutSource::Operation(single.op)))
        }
    };
    let answered_micros = match reply {
        // The card stays until it can say what has become of the write.
        SingleReply::Timeout(None) if state.has_open_fate() => state.at_micros,
        _ => single.returned.as_ref().map_or(0, |(at, _)| *at),
    };
    Some(SingleRequest {
        member: Some(single.member),
        asked,
        reply,
        at_micros: single.at_micros,
        answered_micros,
    })
}

fn of_line(state: &LabState, line: &TerminalLine) -> Option<SingleRequest> {
    let words = line.line.split_whitespace().filter(|it| !it.starts_with("--command-timeout="));
    let words: Vec<_> = words.collect();
    let [_, "--endpoints", endpoints, command @ ..] = &words[..] else { return None };
    let said = match &line.result {
        None => None,
        Some(LineResult::Said(said)) => Some(said),
        Some(LineResult::Refused(_) | LineResult::Done | LineResult::Exited(..)) => return None,
    };
    let mut out = said.map_or("", |said| &said.out).lines().filter(|line| !line.is_empty());
    let (asked, done) = match command {
        ["get", key] => (format!("reads {key}"), SingleReply::Done(read(key, out.next_back()))),
        ["get", "--prefix", key, "--keys-only"] => {
            (format!("lists {key}"), SingleReply::Done(format!("keys: {}", out.count())))
        }
        ["del", key] => (format!("deletes {key}"), SingleReply::Done("OK".into())),
        ["put", key, value] => {
            (format!("writes {}", pair(key, value)), SingleReply::Done("OK".into()))
        }
        _ => return None,
    };
    let reply = match said {
        None => SingleReply::Waiting,
        Some(said) if said.code == 0 => done,
        Some(said) => failed(&said.errors, state.fate(PutSource::Line(line.id))),
    };
    let member = endpoints.strip_prefix("$M").and_then(|no| no.parse().ok()).map(MemberNo);
    let at_micros = line.at_micros;
    Some(SingleRequest { member, asked, reply, at_micros, answered_micros: at_micros })
}
