//! Requests of the simulated lab to members. The lab decides what a result means, and whether the
//! request is sent again.

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_api::etcdserverpb::RangeRequest;
use lab_core::wire::text;
use lab_protocol::{Call, OpId, Outcome, ReadBack};
use node_core::cluster::{Member as ClusterMember, MemberChange};
use node_core::handle::{Handle, Refusal};
use node_core::request::Request;
use node_protocol::{MemberId, Revision};

use super::clients::{CallState, PendingRequest, send_call};
use super::{Member, Running, World, member_no};

/// Number of a request, unique in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId(pub(crate) u64);

/// The result of a request.
pub(crate) enum RequestResult {
    /// The member answered a call.
    Answered(Outcome),
    /// The members after a change.
    Members(Vec<ClusterMember>),
    /// All keys of the member.
    Read(Box<ReadBack>),
    /// The member refused it, or did not answer in time.
    Refused(String),
    /// No connection could be made, so the request was not sent.
    NotSent,
    /// The connection ended before the answer.
    Lost,
}

/// A request that waits for its answer.
pub(super) enum Waiting {
    Call(PendingRequest),
    Change(Request<Result<Vec<ClusterMember>, Refusal>>),
    Transfer(Request<Result<(), Refusal>>),
    Read(Request<Result<(), Refusal>>),
}

/// The requests of the lab.
#[derive(Default)]
pub(super) struct Requests {
    /// The index of the member, and the request. The request is `None` once the member's process
    /// has ended.
    open: BTreeMap<RequestId, (usize, Option<Waiting>)>,
    results: Vec<(RequestId, RequestResult)>,
}

impl Requests {
    /// Takes the parts of open requests that refer to a member's process, because the process ends.
    pub(super) fn take(&mut self, member_index: usize) -> Vec<Waiting> {
        let of_member = self.open.values_mut().filter(|(member, _)| *member == member_index);
        of_member.filter_map(|(_, waiting)| waiting.take()).collect()
    }

    /// Ends the requests to a member whose process has ended.
    pub(super) fn lose(&mut self, member_index: usize) {
        let lost = self.open.extract_if(.., |_, (member, _)| *member == member_index);
        self.results.extend(lost.map(|(id, _)| (id, RequestResult::Lost)));
    }
}

impl World {
    /// Sends a client's call to a member.
    pub(crate) fn request_call(&mut self, id: RequestId, member_index: usize, call: &Call) {
        let Some(running) = &self.members[member_index].running else {
            return self.requests.results.push((id, RequestResult::NotSent));
        };
        // As in `raft-node`: a learner can be far behind without noticing.
        let is_serializable = matches!(call, Call::Get { serializable: true, .. });
        if running.shared().status.is_learner() && !is_serializable {
            let error = "etcdserver: rpc not supported for learner".into();
            let refused = RequestResult::Answered(Outcome::Info { error });
            return self.requests.results.push((id, refused));
        }
        match send_call(&self.members[member_index], OpId(id.0), call) {
            CallState::Done(outcome) => {
                self.requests.results.push((id, RequestResult::Answered(outcome)));
            }
            CallState::Pending(waiting) => {
                self.send_request_to(id, member_index, Waiting::Call(waiting))
            }
        }
    }

    /// Asks a member for a change of the members.
    pub(crate) fn request_change(
        &mut self,
        id: RequestId,
        member_index: usize,
        change: MemberChange,
    ) {
        let ask = |handle: Handle| async move { handle.change_members(&change).await };
        self.request(id, member_index, |handle| Waiting::Change(Request::new(handle, ask)));
    }

    /// Asks a member to transfer its leadership.
    pub(crate) fn request_transfer(&mut self, id: RequestId, member_index: usize, to: MemberId) {
        let ask = move |handle: Handle| async move { handle.move_leader(to).await };
        self.request(id, member_index, |handle| Waiting::Transfer(Request::new(handle, ask)));
    }

    /// Reads all keys of a member, after it has applied everything that was committed before the
    /// request.
    pub(crate) fn request_read_back(&mut self, id: RequestId, member_index: usize) {
        let ask = |handle: Handle| async move { handle.read_barrier().await };
        self.request(id, member_index, |handle| Waiting::Read(Request::new(handle, ask)));
    }

    /// Returns the hash of a member's state at a revision, and its compact revision.
    ///
    /// # Errors
    /// The reason why it cannot be read.
    pub(crate) fn hash_at(&self, member_index: usize, at: i64) -> Result<(u32, i64), String> {
        let running = self.members[member_index].running.as_ref().ok_or("the member is down")?;
        let store = running.shared().store.read();
        let hash = store.hash_kv(Revision(at)).map_err(|error| error.to_string())?;
        Ok((hash.hash, hash.compact_revision.0))
    }

    /// Reads all keys of a member that runs, without asking any other member.
    pub(crate) fn local_keys(&self, member_index: usize) -> Option<ReadBack> {
        read_back(self.members[member_index].running.as_ref()?, member_index).ok()
    }

    /// Stops waiting for the result of a request.
    pub(crate) fn cancel_request(&mut self, id: RequestId) {
        self.requests.open.remove(&id);
    }

    /// Takes the results since the last call.
    pub(crate) fn take_results(&mut self) -> Vec<(RequestId, RequestResult)> {
        std::mem::take(&mut self.requests.results)
    }

    fn request(
        &mut self,
        id: RequestId,
        member_index: usize,
        make: impl FnOnce(&Handle) -> Waiting,
    ) {
        match &self.members[member_index].running {
            None => self.requests.results.push((id, RequestResult::NotSent)),
            Some(running) => {
                let waiting = make(&running.member.handle);
                self.send_request_to(id, member_index, waiting);
            }
        }
    }

    /// Keeps a request until its answer. It is sent when it is polled for the first time.
    fn send_request_to(&mut self, id: RequestId, member_index: usize, mut waiting: Waiting) {
        let member = &self.members[member_index];
        match poll(&mut waiting, member, member_index) {
            Some(result) => self.requests.results.push((id, result)),
            None => {
                self.requests.open.insert(id, (member_index, Some(waiting)));
            }
        }
        self.wake(member_index);
    }

    /// Takes the answers of a member that has run.
    pub(super) fn process_request_answers(&mut self, member_index: usize) {
        let Self { members, requests: Requests { open, results }, .. } = self;
        let member = &members[member_index];
        let answered = open.extract_if(.., |id, (of, waiting)| {
            let result = match waiting {
                Some(waiting) if *of == member_index => poll(waiting, member, member_index),
                _ => None,
            };
            let is_answered = result.is_some();
            results.extend(result.map(|result| (*id, result)));
            is_answered
        });
        answered.for_each(drop);
    }
}

/// Returns the result of a request if the member has answered.
fn poll(waiting: &mut Waiting, member: &Member, member_index: usize) -> Option<RequestResult> {
    let running = member.running.as_ref()?;
    let refused = |refusal: Refusal| RequestResult::Refused(refusal.to_string());
    Some(match waiting {
        Waiting::Call(call) => RequestResult::Answered(call.poll(running, &member.last_status)?),
        Waiting::Change(answer) => answer.poll()?.map_or_else(refused, RequestResult::Members),
        Waiting::Transfer(answer) => {
            answer.poll()?.map_or_else(refused, |()| RequestResult::Members(Vec::new()))
        }
        Waiting::Read(passed) => {
            passed.poll()?.map_or_else(refused, |()| match read_back(running, member_index) {
                Ok(read) => RequestResult::Read(Box::new(read)),
                Err(why) => RequestResult::Refused(why),
            })
        }
    })
}

/// Reads all keys of a member, and the hash of its state.
///
/// # Errors
/// The reason why it cannot be read.
pub(super) fn read_back(running: &Running, member_index: usize) -> Result<ReadBack, String> {
    let store = running.shared().store.read();
    let everything = RangeRequest {
        key: Bytes::from_static(&[0]),
        range_end: Bytes::from_static(&[0]),
        ..RangeRequest::default()
    };
    let answer = store.range(&everything).map_err(|error| error.to_string())?;
    let rows =
        answer.kvs.iter().map(|row| (text(&row.key), text(&row.value), row.mod_revision)).collect();
    let revision = store.revision().0;
    let hash = store.hash_kv(Revision(revision)).map_err(|error| error.to_string())?;
    let hash = (revision, hash.hash);
    Ok(ReadBack { member: member_no(member_index), revision, rows, hash, failed: String::new() })
}
