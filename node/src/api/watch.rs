//! The Watch service. One stream can carry any number of watches.
//!
//! The task of the connection polls the stream for the next response. The stream waits for a
//! request, for a notification from the watch hub, or for the clock. While a slow client does not
//! read, its stream is not polled. So it uses no CPU time and does not delay other clients.

use std::{collections::VecDeque, sync::Arc};

use etcd_api::etcdserverpb::{WatchRequest, WatchResponse, watch_server::Watch};
use futures_util::{StreamExt, stream};
use tokio::sync::Notify;
use tonic::{Request, Response, Status, Streaming, async_trait};

use node_core::clock::PeriodicTimer;
use node_core::handle::Refusal;
use node_core::kv::ReadError;
use node_core::watch::WatchStream;
use node_service::api::{ApiState, Credentials, ResponseStream, grpc_status, until_error};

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
                    () = api.leader_lost(), if requires_leader => grpc_status(Refusal::NoLeader),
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
        Ok(Response::new(until_error(answers.boxed(), error)))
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
    /// Responses that are not sent yet. New responses are added only when the queue is empty, so it
    /// holds at most the responses of one request or one poll.
    ready: VecDeque<WatchResponse>,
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
        let ready = VecDeque::new();
        Self {
            api,
            credentials,
            requests,
            can_receive_requests: true,
            watches,
            wake,
            progress_timer,
            may_have_events: false,
            ready,
        }
    }

    /// Returns the next response, or `None` if the connection has failed.
    async fn next(&mut self) -> Option<Result<WatchResponse, Status>> {
        loop {
            if let Some(mut response) = self.ready.pop_front() {
                let metrics = &self.api.shared().metrics;
                metrics.pending_events.sub(count_events([&response]));
                metrics.sent_events.inc_by(response.events.len() as u64);
                self.api.complete_header(&mut response.header);
                return Some(Ok(response));
            }
            tokio::select! {
                // Requests come first, so that a client can cancel a watch while the member sends a
                // long history.
                biased;
                request = self.requests.next(), if self.can_receive_requests => match request {
                    Some(Ok(request)) => {
                        let (from, watches) = (&self.credentials, &mut self.watches);
                        match self.api.watch_request(from, watches, request).await {
                            Ok(responses) => self.ready.extend(responses),
                            Err(error) => return Some(Err(error.into())),
                        }
                        self.may_have_events = true;
                    }
                    Some(Err(_)) => return None,
                    // The client has finished sending but still receives events.
                    None => self.can_receive_requests = false,
                },
                () = std::future::ready(()), if self.may_have_events => {
                    let watches = &mut self.watches;
                    let polled =
                        self.api.read(|store| watches.poll(store).map_err(ReadError::Rows));
                    match polled {
                        Ok(polled) => {
                            let events = count_events(&polled.responses);
                            self.api.shared().metrics.pending_events.add(events);
                            self.ready.extend(polled.responses);
                            self.may_have_events = polled.more;
                        }
                        Err(error) => return Some(Err(error.into())),
                    }
                }
                () = self.wake.notified() => self.may_have_events = true,
                () = self.progress_timer.tick() => {
                    self.watches.notify_progress();
                    self.may_have_events = true;
                }
            }
        }
    }
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        self.api.shared().metrics.pending_events.sub(count_events(&self.ready));
    }
}

fn count_events<'a>(responses: impl IntoIterator<Item = &'a WatchResponse>) -> i64 {
    let events: usize = responses.into_iter().map(|response| response.events.len()).sum();
    i64::try_from(events).expect("the length of vectors fits")
}
