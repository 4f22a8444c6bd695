//! The Watch service. One stream can carry any number of watches.
//!
//! The task of the connection polls the stream for the next response. The stream waits for a
//! request, for a notification from the watch hub, or for the clock. While a slow client does not
//! read, its stream is not polled. So it uses no CPU time and does not delay other clients.
//! It keeps the responses of its last poll. If many clients do so, all streams send smaller
//! responses, and at last the stalled clients are disconnected.

use std::sync::Arc;

use etcd_api::etcdserverpb::{WatchRequest, WatchResponse, watch_server::Watch};
use futures_util::{StreamExt, stream};
use prometheus::IntGauge;
use prost::Message;
use tokio::sync::Notify;
use tonic::{Request, Response, Status, Streaming, async_trait};

use super::pieces::{FRAME_BYTES, InPieces, Messages, OwnBody, frame_together};
use node_core::clock::PeriodicTimer;
use node_core::handle::Refusal;
use node_core::kv::STEP_BYTES;
use node_core::watch::WatchStream;
use node_service::api::{
    ApiState, ClientError, Credentials, ResponseStream, grpc_status, until_error,
};

/// Number of bytes by which a response may exceed `--max-request-bytes` before it is split, as in
/// etcd.
const OVERHEAD_BYTES: usize = 512 * 1024;

/// The Watch service. It has an `Arc`, because a stream still needs the shared state after the call
/// that opened the stream has returned.
#[derive(Clone, Debug)]
pub(super) struct WatchService(pub(super) Arc<ApiState>);

#[async_trait]
impl Watch for WatchService {
    type WatchStream = ResponseStream<WatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let api = self.0.clone();
        let requires_leader = ApiState::requires_leader(request.metadata());
        let error = {
            let api = api.clone();
            async move {
                tokio::select! {
                    () = api.stop.cancelled() => grpc_status(Refusal::Stopped),
                    error = api.leader_lost(), if requires_leader => grpc_status(error),
                }
            }
        };
        let watch = OpenWatch::new(api, request);
        let answers = stream::unfold(Some(watch), |watch| async move {
            let mut watch = watch?;
            let answer = watch.next().await?;
            let watch = answer.is_ok().then_some(watch);
            Some((answer, watch))
        });
        let mut response = Response::new(stream::empty().boxed());
        response.extensions_mut().insert(OwnBody::new(until_error(answers.boxed(), error)));
        Ok(response)
    }
}

/// One open watch stream.
struct OpenWatch {
    api: Arc<ApiState>,
    credentials: Credentials,
    requests: Streaming<WatchRequest>,
    /// Whether the client can still send requests.
    can_receive_requests: bool,
    watches: WatchStream,
    wake: Arc<Notify>,
    /// Timer for the progress notifications.
    progress_timer: PeriodicTimer,
    /// Whether there may be events to poll.
    may_have_events: bool,
}

impl OpenWatch {
    fn new(api: Arc<ApiState>, request: Request<Streaming<WatchRequest>>) -> Self {
        let (credentials, requests) = Credentials::split(request);
        let max_response_bytes = api.limits.max_request_bytes.saturating_add(OVERHEAD_BYTES);
        let planted_bug = api.shared().planted;
        let watches = WatchStream::new(api.shared().hub.clone(), max_response_bytes, planted_bug);
        let wake = watches.wake();
        let interval = api.limits.watch_progress_interval;
        let progress_timer = PeriodicTimer::new(api.shared().clock.clone(), interval);
        Self {
            api,
            credentials,
            requests,
            can_receive_requests: true,
            watches,
            wake,
            progress_timer,
            may_have_events: false,
        }
    }

    /// Returns the responses to the next request or poll, or `None` if the connection has failed.
    async fn next(&mut self) -> Option<Result<Messages, Status>> {
        loop {
            if self.watches.unfinished_bytes().is_some() {
                return Some(self.finish_large_response().await.map_err(Status::from));
            }
            let responses = tokio::select! {
                // Requests come first, so that a client can cancel a watch while the member sends a
                // long history.
                biased;
                request = self.requests.next(), if self.can_receive_requests => match request {
                    Some(Ok(request)) => {
                        self.may_have_events = true;
                        self.api.watch_request(&self.credentials, &mut self.watches, request).await
                    }
                    Some(Err(_)) => return None,
                    // The client has finished sending but still receives events.
                    None => {
                        self.can_receive_requests = false;
                        continue;
                    }
                },
                () = std::future::ready(()), if self.may_have_events => {
                    let polled = self.poll();
                    if self.may_have_events {
                        // A long history must not keep this thread from other clients.
                        tokio::task::yield_now().await;
                    }
                    polled
                }
                () = self.wake.notified() => {
                    self.may_have_events = true;
                    continue;
                }
                () = self.progress_timer.tick() => {
                    self.watches.notify_progress();
                    self.may_have_events = true;
                    continue;
                }
            };
            if !responses.as_ref().is_ok_and(Vec::is_empty) {
                return Some(responses.map(|all| self.messages(all)).map_err(Status::from));
            }
        }
    }

    fn poll(&mut self) -> Result<Vec<WatchResponse>, ClientError> {
        self.watches.set_short_reads(self.api.budget.watches.is_half_full());
        let polled = self.api.poll_watches(&mut self.watches)?;
        self.may_have_events = polled.more;
        Ok(polled.responses)
    }

    /// Completes the response of a revision that is too large for one poll.
    async fn finish_large_response(&mut self) -> Result<Messages, ClientError> {
        let mut collecting = None;
        loop {
            let bytes = self.watches.unfinished_bytes().unwrap_or_default();
            // A watch has no time limit. It frees its memory and lets other responses go first.
            let budget = &self.api.budget.watches;
            if self.api.pause_between_steps(budget, None, &mut collecting, bytes).await.is_err() {
                self.watches.restart_unfinished();
                collecting = None;
                continue;
            }
            let responses = self.poll()?;
            if !responses.is_empty() || self.watches.unfinished_bytes().is_none() {
                return Ok(self.messages(responses));
            }
        }
    }

    fn messages(&self, mut responses: Vec<WatchResponse>) -> Messages {
        responses.iter_mut().for_each(|response| self.api.complete_header(&mut response.header));
        let bytes: usize = responses.iter().map(Message::encoded_len).sum();
        let budget = &self.api.budget.watches;
        let _reservation = (bytes >= STEP_BYTES).then(|| Arc::new(budget.reserve(bytes)));
        let metrics = &self.api.shared().metrics;
        if bytes <= FRAME_BYTES {
            metrics.sent_events.inc_by(responses.iter().map(|it| it.events.len() as u64).sum());
            let pieces = Box::new(std::iter::once(frame_together(responses, bytes)));
            return Messages { pieces, _reservation };
        }
        let mut unsent = UnsentEvents { gauge: metrics.pending_events.clone(), count: 0 };
        unsent.add(responses.iter().map(count_events).sum());
        let sent = metrics.sent_events.clone();
        let pieces = responses.into_iter().flat_map(move |response| {
            unsent.add(-count_events(&response));
            sent.inc_by(response.events.len() as u64);
            response.framed()
        });
        Messages { pieces: Box::new(pieces), _reservation }
    }
}

/// The share of some responses in the metric of pending events. It ends when this is dropped.
struct UnsentEvents {
    gauge: IntGauge,
    count: i64,
}

impl UnsentEvents {
    fn add(&mut self, events: i64) {
        self.count += events;
        self.gauge.add(events);
    }
}

impl Drop for UnsentEvents {
    fn drop(&mut self) {
        self.gauge.sub(self.count);
    }
}

fn count_events(response: &WatchResponse) -> i64 {
    i64::try_from(response.events.len()).expect("the length of a vector fits")
}
