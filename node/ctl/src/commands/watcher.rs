//! A watch that continues at another member when its stream breaks; no event is lost or repeated.

use etcd_api::etcdserverpb as pb;
use pb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status, Streaming};

use crate::client::{Client, Timeout};
use crate::process::watch_client;

/// Capacity of the request channel: the create request and progress requests. The sender waits when
/// it is full.
const REQUEST_CAPACITY: usize = 4;

/// Most new streams in a row after the member has refused the token.
const MAX_TOKEN_RETRIES: u8 = 3;

/// One watch with its own stream.
#[derive(Debug)]
pub(crate) struct Watcher<'a> {
    client: &'a Client,
    /// The create request, updated so that a new stream continues after the last event.
    request: pb::WatchCreateRequest,
    stream: Option<OpenStream>,
    is_canceled: bool,
    /// Whether a broken stream is replaced. Otherwise it is an error.
    pub(crate) reconnects: bool,
    /// Number of streams in a row whose token the member has refused.
    token_retries: u8,
}

#[derive(Debug)]
struct OpenStream {
    requests: mpsc::Sender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
}

impl<'a> Watcher<'a> {
    pub(crate) fn new(client: &'a Client, request: pb::WatchCreateRequest) -> Self {
        Self {
            client,
            request,
            stream: None,
            is_canceled: false,
            reconnects: true,
            token_retries: 0,
        }
    }

    /// Returns the next response: events, a progress notification or a cancellation. Returns `None`
    /// after a cancellation.
    ///
    /// Cancel safe: no response is lost.
    pub(crate) async fn next(&mut self) -> Result<Option<pb::WatchResponse>, Status> {
        while !self.is_canceled {
            if self.stream.is_none() {
                self.stream = self.open().await?;
            }
            let Some(stream) = &mut self.stream else { continue };
            match stream.responses.message().await {
                // The token became invalid while the stream was opened. A new stream renews it.
                Ok(Some(response))
                    if node_tls::is_token_error(&response.cancel_reason)
                        && self.token_retries < MAX_TOKEN_RETRIES =>
                {
                    self.token_retries += 1;
                    self.stream = None;
                }
                Ok(Some(response)) => {
                    self.token_retries = 0;
                    self.record_revision(&response);
                    // Skip the response that only confirms that the watch was created.
                    if response.canceled || !response.created {
                        return Ok(Some(response));
                    }
                }
                Ok(None) => self.reconnect(&Status::unavailable("the stream ended")).await?,
                Err(status) => self.reconnect(&status).await?,
            }
        }
        Ok(None)
    }

    /// Requests a progress notification, which contains the member's current revision.
    pub(crate) async fn request_progress(&mut self) {
        if let Some(stream) = &self.stream {
            let request = RequestUnion::ProgressRequest(pb::WatchProgressRequest {});
            let request = pb::WatchRequest { request_union: Some(request) };
            // If the stream is broken, `next` finds out and opens a new one.
            stream.requests.send(request).await.ok();
        }
    }

    /// Opens the stream; returns `None` if another member must be tried.
    async fn open(&mut self) -> Result<Option<OpenStream>, Status> {
        let connection = self.client.connect(Timeout::Never).await?;
        let (requests, receiver) = mpsc::channel(REQUEST_CAPACITY);
        let create = RequestUnion::CreateRequest(self.request.clone());
        requests
            .try_send(pb::WatchRequest { request_union: Some(create) })
            .map_err(|_| Status::internal("an empty channel is full"))?;
        let mut request = Request::new(ReceiverStream::new(receiver));
        // Otherwise the watch would stay silent on a member that is cut off.
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        match watch_client(&*connection).watch(request).await {
            Ok(responses) => Ok(Some(OpenStream { requests, responses: responses.into_inner() })),
            Err(status) => self.reconnect(&status).await.map(|()| None),
        }
    }

    /// After a connection error, selects another member; returns any other error.
    async fn reconnect(&mut self, status: &Status) -> Result<(), Status> {
        self.stream = None;
        let connection_errors = [Code::Unavailable, Code::Unknown, Code::Internal, Code::Cancelled];
        if !self.reconnects
            || !connection_errors.contains(&status.code())
            || status.message().contains("permission denied")
        {
            return Err(status.clone());
        }
        self.client.disconnect().await;
        // Without this pause, the client would retry in a busy loop while no member can be reached.
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        Ok(())
    }

    /// Records the revision from which a new stream must continue.
    fn record_revision(&mut self, response: &pb::WatchResponse) {
        self.is_canceled |= response.canceled;
        let revision = response.header.map_or(0, |header| header.revision);
        let next = match response.events.last().and_then(|event| event.kv.as_ref()) {
            Some(kv) => kv.mod_revision + 1,
            // The caller chose the first revision, and the events from there on have not arrived
            // yet.
            None if response.created && self.request.start_revision != 0 => return,
            None => revision + 1,
        };
        self.request.start_revision = self.request.start_revision.max(next);
    }
}
