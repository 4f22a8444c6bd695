//! One request with its response: a single call, or a stream of watches or keep-alives.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use etcd_api::etcdserverpb::{self as wire, watch_request::RequestUnion};
use etcd_api::json::Route;
use lab_protocol::{Answer, Call, CallEvent, MemberNo, OpId, Outcome, WatchContent, WatchId};
use tonic::{Code, Status};

use crate::meaning::{self, Method, Reads, Request};
use crate::messages::Messages;
use crate::part::{BySide, Side, Unreadable};

/// Length of the longest name of a method, in characters.
const MAX_NAME_CHARS: usize = 80;

/// The beginning of the paths of reads and writes in the API v2.
const V2_KEYS: &str = "/v2/keys";

/// Methods that deliver keys, but are not decoded.
const UNREAD_METHODS: [(&str, Unreadable); 4] = [
    (V2_KEYS, Unreadable("the API v2")),
    ("/etcdserverpb.KV/RangeStream", Unreadable("RangeStream")),
    ("/v3electionpb.Election/Leader", Unreadable("the leader of an election")),
    ("/v3electionpb.Election/Observe", Unreadable("the leader of an election")),
];

/// Methods whose request has a password.
const METHODS_WITH_PASSWORD: [&str; 3] = ["Authenticate", "UserAdd", "UserChangePassword"];

/// Start of etcd's fixed error texts. Other errors, such as a JSON parser's, can quote the request.
const FIXED_ERROR_START: &str = "etcdserver: ";

/// The events of one connection that have not been taken yet.
#[derive(Debug)]
pub(crate) struct Reports {
    pub(crate) member: MemberNo,
    /// The last number that the copy has given to a connection, an operation or a watch.
    pub(crate) numbers: Arc<AtomicU64>,
    pub(crate) events: VecDeque<CallEvent>,
    /// The last write whose request has ended.
    pub(crate) write: Option<(OpId, Call)>,
}

impl Reports {
    pub(crate) fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn unread(&mut self, Unreadable(what): Unreadable) {
        self.events.push_back(CallEvent::Unread(what.to_owned()));
    }

    /// Reports that the last unread thing can contain writes.
    pub(crate) fn unread_write(&mut self) {
        self.events.push_back(CallEvent::UnreadWrite);
    }

    fn returned(&mut self, op: OpId, outcome: Outcome) {
        self.events.push_back(CallEvent::Returned { op, outcome, coverage: Vec::new() });
    }
}

/// One request with its response.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// Name of the gRPC method, or the path.
    name: String,
    pub(crate) method: Option<Method>,
    /// Whether the response can contain the members' addresses.
    pub(crate) lists_members: bool,
    /// The bodies that are split into messages.
    bodies: BySide<Option<Messages>>,
    /// HTTP status of the response; 0 before it.
    status: u16,
    /// Whether a request was reported.
    has_request: bool,
    /// The write that was read, until the end of its request.
    pub(crate) write: Option<(OpId, Call)>,
    /// The requests without an answer, oldest first.
    open: VecDeque<(OpId, Reads)>,
    /// The watches without a first response, oldest first.
    requested_watches: VecDeque<WatchId>,
    /// The other watches, by the member's ids.
    watches: BTreeMap<i64, WatchId>,
}

impl Exchange {
    pub(crate) fn begin(path: &str, is_grpc: bool, reports: &mut Reports) -> Self {
        let route = Route::of(path).filter(|_| !is_grpc);
        let is_rpc = is_grpc || route.is_some();
        let path = route.as_ref().map_or(path, |route| route.grpc_path);
        let name = path.rsplit('/').next().filter(|_| is_rpc).unwrap_or(path);
        let method = Method::of(path).filter(|_| is_rpc);
        let mut exchange = Self {
            name: name.chars().take(MAX_NAME_CHARS).collect(),
            method,
            lists_members: name.starts_with("Member") || name.ends_with("/members"),
            bodies: BySide {
                program: method.map(|_| Messages::new(route.clone())),
                member: (method.is_some() || route.is_some()).then(|| Messages::new(route)),
            },
            status: 0,
            has_request: false,
            write: None,
            open: VecDeque::new(),
            requested_watches: VecDeque::new(),
            watches: BTreeMap::new(),
        };
        if let Some((_, what)) = UNREAD_METHODS.iter().find(|(start, _)| path.starts_with(start)) {
            reports.unread(*what);
        }
        if path.starts_with(V2_KEYS) {
            reports.unread_write();
        }
        if method.is_none() {
            exchange.invoke(None, reports);
        }
        exchange
    }

    /// Whether its request has begun, and can still turn out to be a write.
    pub(crate) fn may_become_write(&self) -> bool {
        use Method::{Campaign, DeleteRange, Lock, Proclaim, Put, Resign, Txn, Unlock};
        let writes = [Put, DeleteRange, Txn, Lock, Unlock, Campaign, Proclaim, Resign];
        !self.has_request && self.method.is_some_and(|method| writes.contains(&method))
    }

    pub(crate) fn is_open(&self, op: OpId) -> bool {
        self.open.iter().any(|(open, _)| *open == op)
    }

    pub(crate) fn set_status(&mut self, status: u16) {
        self.status = status;
        // Without a method, a body is read only for its error. It could have a token.
        if self.method.is_none() && status == 200 {
            self.bodies.member = None;
        }
    }

    /// Takes a piece of a body.
    pub(crate) fn push(&mut self, from: Side, piece: Bytes, reports: &mut Reports) {
        let Some(body) = self.bodies.of(from) else { return };
        let read = body.push(from, piece).and_then(|messages| {
            messages.into_iter().try_for_each(|message| match (message, from) {
                (Ok(message), Side::Program) => self.read_request(message, reports),
                (Ok(message), Side::Member) => self.read_response(message, reports),
                (Err(status), _) => {
                    self.end_by_member(Some(status), reports);
                    Ok(())
                }
            })
        });
        let Err(what) = read else { return };
        // An error can be plain text.
        if from == Side::Program || self.status == 200 {
            reports.unread(what);
        }
        if from == Side::Program && self.may_become_write() {
            reports.unread_write();
        }
        self.bodies = BySide::default();
        if !self.has_request {
            self.invoke(None, reports);
        }
    }

    fn invoke(&mut self, request: Option<Request>, reports: &mut Reports) {
        let op = OpId(reports.next_number());
        self.has_request = true;
        let (call, reads) = request.map(|request| (request.call, request.reads)).unzip();
        self.open.push_back((op, reads.unwrap_or_default()));
        self.write = call
            .as_ref()
            .filter(|call| call.changes().next().is_some())
            .map(|call| (op, call.clone()));
        let (member, method) = (reports.member, self.name.clone());
        reports.events.push_back(CallEvent::Invoked { op, member, method, call });
    }

    fn read_request(&mut self, message: Bytes, reports: &mut Reports) -> Result<(), Unreadable> {
        match self.method {
            Some(Method::Watch) => self.read_watch_request(meaning::decode(message)?, reports),
            Some(method) => self.invoke(Some(meaning::request(method, message)?), reports),
            None => {}
        }
        Ok(())
    }

    fn read_watch_request(&mut self, request: wire::WatchRequest, reports: &mut Reports) {
        self.has_request = true;
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                let (watch, member) = (WatchId(reports.next_number()), reports.member);
                self.requested_watches.push_back(watch);
                let request = meaning::watch_request(&create);
                reports.events.push_back(CallEvent::WatchOpened { watch, member, request });
            }
            Some(RequestUnion::CancelRequest(cancel)) => {
                if let Some(watch) = self.watches.remove(&cancel.watch_id) {
                    let why = "the program has cancelled it".to_owned();
                    reports.events.push_back(CallEvent::WatchClosed {
                        watch,
                        why,
                        by_program: true,
                    });
                }
            }
            Some(RequestUnion::ProgressRequest(_)) | None => {}
        }
    }

    fn read_response(&mut self, message: Bytes, reports: &mut Reports) -> Result<(), Unreadable> {
        match (self.method, self.open.front()) {
            (Some(Method::Watch), _) => {
                self.read_watch_response(meaning::decode(message)?, reports)
            }
            (Some(method), Some(&(op, ref reads))) => {
                let (outcome, coverage) = meaning::answer(method, reads, message)?;
                self.open.pop_front();
                reports.events.push_back(CallEvent::Returned { op, outcome, coverage });
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn read_watch_response(
        &mut self,
        response: wire::WatchResponse,
        reports: &mut Reports,
    ) -> Result<(), Unreadable> {
        let (id, is_last) = (response.watch_id, response.canceled);
        // A member answers the requests of a stream in their order.
        if response.created {
            self.watches.extend(self.requested_watches.pop_front().map(|watch| (id, watch)));
        }
        let Some(&watch) = self.watches.get(&id) else { return Ok(()) };
        let response = meaning::watch_response(response)?;
        if response.content != WatchContent::Progress {
            reports.events.push_back(CallEvent::WatchHeard { watch, response });
        }
        if is_last {
            self.watches.remove(&id);
        }
        Ok(())
    }

    /// Handles the end of the response, with the status of gRPC if it has one.
    pub(crate) fn end_by_member(&mut self, status: Option<Status>, reports: &mut Reports) {
        let status = status.unwrap_or_else(|| match self.status {
            200 => Status::ok(""),
            other @ 400..500 => Status::invalid_argument(format!("HTTP status {other}")),
            other => Status::unknown(format!("HTTP status {other}")),
        });
        if status.code() != Code::Ok {
            return self.end(&meaning::failure(&self.without_password(status)), false, reports);
        }
        // A stream can end before all its requests have an answer.
        if self.bodies.member.is_some() {
            return self.give_up("the member has ended the stream", false, reports);
        }
        let answer = Answer { revision: 0, term: 0, value: None, number: 0 };
        self.end(&Outcome::Ok(answer), false, reports);
    }

    /// Replaces the text of an error that could quote a password by the description of its code.
    fn without_password(&self, status: Status) -> Status {
        let has_password = METHODS_WITH_PASSWORD.contains(&self.name.as_str());
        if has_password && !status.message().starts_with(FIXED_ERROR_START) {
            return Status::new(status.code(), status.code().description());
        }
        status
    }

    /// Reports that the open requests get no answer, and that the watches have ended.
    pub(crate) fn give_up(&mut self, why: &str, by_program: bool, reports: &mut Reports) {
        self.end(&Outcome::Info { error: why.to_owned() }, by_program, reports);
    }

    fn end(&mut self, outcome: &Outcome, by_program: bool, reports: &mut Reports) {
        for (op, _) in self.open.drain(..) {
            reports.returned(op, outcome.clone());
        }
        let why = match outcome {
            Outcome::Fail { error } | Outcome::Info { error } => error,
            Outcome::Ok(_) | Outcome::Txn(_) => "the member has ended the stream",
        };
        let watches = std::mem::take(&mut self.watches).into_values();
        for watch in watches.chain(self.requested_watches.drain(..)) {
            reports.events.push_back(CallEvent::WatchClosed { watch, why: why.into(), by_program });
        }
    }
}
