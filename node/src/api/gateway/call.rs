//! One call of a gRPC method, from the bytes of JSON requests to JSON responses.

use std::{
    future::ready,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Buf, Bytes};
use etcd_api::json::{Route, Splitter, read_message, write_message};
use futures_util::{
    FutureExt, StreamExt, TryFutureExt, TryStreamExt,
    stream::{self, BoxStream, PollNext, select_with_strategy},
};
use http::{HeaderMap, uri::PathAndQuery};
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tokio::{sync::oneshot, time::sleep};
use tokio_util::sync::CancellationToken;
use tonic::{
    Code, Extensions, Request, Status,
    body::Body,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    metadata::MetadataMap,
};

use super::{errors, offload};
use crate::api::services::{ResponseFuture, Services};
use crate::api::stalls::kind_of_responses;
use crate::api::timeout::{GRPC_TIMEOUT, read_timeout};
use node_service::api::{
    Budget, ClientConnection, Holding, Reservation, ResponseStream, Upload, until_error,
};

/// Maximum size of one response as protobuf, in bytes. Its JSON is a third larger, and both are in
/// memory together.
const MAX_RESPONSE_BYTES: usize = 128 << 20;

/// Size from which on a response counts against the memory for large responses, in bytes.
const LARGE_BYTES: usize = 1 << 20;

/// HTTP headers that the services get, with their names as gRPC metadata.
const FORWARDED_HEADERS: [(&str, &str); 4] = [
    ("authorization", "authorization"),
    ("grpc-metadata-authorization", "authorization"),
    ("grpc-metadata-token", "token"),
    ("grpc-metadata-hasleader", "hasleader"),
];

/// A call whose requests are not read yet.
pub(super) struct Call {
    services: Arc<Services>,
    route: Route,
    metadata: MetadataMap,
    timeout: Option<Duration>,
}

/// How the requests of a call arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    HttpBody,
    Websocket,
}

/// One response or error.
pub(super) struct Answer {
    pub(super) code: Code,
    /// JSON without line breaks.
    pub(super) json: Vec<u8>,
    /// The memory of a large answer. It must be kept until the answer is sent.
    _reservation: Option<Reservation>,
}

impl Answer {
    /// Returns the JSON as bytes that keep the reservation.
    pub(super) fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for Answer {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

/// A response as protobuf, and its kind.
type Encoded = (Bytes, MessageDescriptor);

impl Call {
    pub(super) fn new(
        services: Arc<Services>,
        route: Route,
        headers: &HeaderMap,
    ) -> Result<Self, Status> {
        let mut metadata = HeaderMap::new();
        for (header, name) in FORWARDED_HEADERS {
            if let Some(value) = headers.get(header) {
                metadata.insert(name, value.clone());
            }
        }
        let timeout = headers.get(GRPC_TIMEOUT).map(|value| {
            let text = String::from_utf8_lossy(value.as_bytes());
            let invalid = || Status::invalid_argument(format!("invalid grpc-timeout: {text}"));
            read_timeout(&text).ok_or_else(invalid)
        });
        let (metadata, timeout) = (MetadataMap::from_headers(metadata), timeout.transpose()?);
        Ok(Self { services, route, metadata, timeout })
    }

    /// Whether the call can have more than one answer.
    pub(super) fn is_stream(&self) -> bool {
        self.route.method.is_server_streaming()
    }

    /// The kind of its answers.
    pub(super) fn kind(&self) -> Holding {
        kind_of_responses(self.route.grpc_path)
    }

    /// Maximum size of one request as JSON, in bytes. Base64 needs a third more than a message, and
    /// the rest is for field names.
    pub(super) fn max_json_bytes(&self) -> usize {
        self.services.max_bytes.saturating_mul(2)
    }

    /// Returns the answers to the requests in `chunks`. Dropping the stream cancels the call.
    pub(super) fn answers(
        self,
        chunks: ResponseStream<Bytes>,
        transport: Transport,
    ) -> BoxStream<'static, Answer> {
        let (is_stream, timeout) = (self.is_stream(), self.timeout);
        // If a client disconnects in the middle of its body, the HTTP server reports this only
        // as an error of the body. A watch would otherwise stay open until its next event.
        let broken = CancellationToken::new();
        let is_broken = broken.clone().cancelled_owned();
        let chunks = chunks.inspect_err(move |_| broken.cancel());
        let interruption = async move {
            tokio::select! {
                () = is_broken => Status::invalid_argument("the request's body is incomplete"),
                () = sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                    Status::deadline_exceeded("context deadline exceeded")
                }
            }
        };
        let requests = Requests {
            kind: self.route.method.input(),
            splitter: Splitter::new(self.max_json_bytes()),
            chunks: chunks.fuse().boxed(),
            chunk: Bytes::new(),
            upload: Upload::begin(),
            last_bytes: 0,
        };
        let services = self.services.clone();
        let is_watch = self.kind() == Holding::Events;
        let connection = ClientConnection::current();
        let responses = self.start(requests, transport).try_flatten_stream();
        let answers = responses.and_then(move |encoded| {
            let Budget { calls, watches, .. } = &*services.api.budget;
            let bytes = encoded.0.len();
            let reservation = (bytes >= LARGE_BYTES).then(|| match &connection {
                _ if is_watch => watches.reserve(2 * bytes),
                Some(connection) => calls.reserve(2 * bytes).in_share(connection.share()),
                None => calls.reserve(2 * bytes),
            });
            answer(encoded, is_stream, reservation)
        });
        let error = if is_stream { errors::stream_error } else { errors::error };
        let refusal = move |status: Status| {
            let status = match status.code() == Code::OutOfRange && is_too_large(&status) {
                true => Status::resource_exhausted(
                    "the response has more than 128 MiB: read it in pages with `limit`, or use gRPC",
                ),
                false => status,
            };
            Answer { code: status.code(), json: error(&status), _reservation: None }
        };
        let answers = until_error(answers.boxed(), interruption);
        answers.map(move |answer| answer.unwrap_or_else(refusal)).boxed()
    }

    async fn start(
        self,
        mut requests: Requests,
        transport: Transport,
    ) -> Result<ResponseStream<Encoded>, Status> {
        let Self { services, route, metadata, .. } = self;
        let first = requests.next().await;
        let has_one_request = !route.method.is_client_streaming();
        if transport == Transport::HttpBody && (has_one_request || first.is_err()) {
            requests.skip_rest().await?;
        }
        let (report, failure) = oneshot::channel();
        let messages = if has_one_request {
            // An empty body is a request without fields.
            let only = first?.unwrap_or_else(|| DynamicMessage::new(route.method.input()));
            stream::iter([only]).boxed()
        } else {
            stream::iter(first?).chain(requests.until_failure(report)).boxed()
        };
        let request = Request::from_parts(metadata, Extensions::new(), messages);
        let path = PathAndQuery::from_static(route.grpc_path);
        let mut client =
            Grpc::new(Loopback(services)).max_decoding_message_size(MAX_RESPONSE_BYTES);
        let responses =
            client.streaming(request, path, DynamicCodec(route.method.output())).await?;
        if has_one_request {
            return Ok(responses.into_inner().boxed());
        }
        // As in etcd, the watches of earlier requests go on after a request that cannot be read.
        let failure = failure.into_stream().filter_map(|status| ready(status.ok().map(Err)));
        let responses_first = |(): &mut ()| PollNext::Left;
        Ok(select_with_strategy(responses.into_inner(), failure, responses_first).boxed())
    }
}

/// Converts a response to JSON.
async fn answer(
    (encoded, kind): Encoded,
    is_stream: bool,
    reservation: Option<Reservation>,
) -> Result<Answer, Status> {
    let bytes = encoded.len();
    let convert = move || {
        let message = DynamicMessage::decode(kind, encoded)?;
        let (before, after) = if is_stream { (r#"{"result":"#, "}") } else { ("", "") };
        let mut json = Vec::with_capacity(bytes + bytes / 2);
        json.extend_from_slice(before.as_bytes());
        write_message(&message, &mut json);
        json.extend_from_slice(after.as_bytes());
        Ok::<_, prost::DecodeError>(Answer { code: Code::Ok, json, _reservation: reservation })
    };
    offload::convert(bytes, convert).await?.map_err(|error| Status::internal(error.to_string()))
}

/// Whether tonic has refused a response for its size. It has no other sign than this text.
fn is_too_large(status: &Status) -> bool {
    status.message().starts_with("Error, decoded message length too large")
}

/// The requests of a call.
struct Requests {
    kind: MessageDescriptor,
    splitter: Splitter,
    chunks: ResponseStream<Bytes>,
    /// Bytes that have arrived but are not split yet.
    chunk: Bytes,
    upload: Upload,
    /// Size of the last complete request, in bytes.
    last_bytes: usize,
}

impl Requests {
    async fn next(&mut self) -> Result<Option<DynamicMessage>, Status> {
        loop {
            if let Some(object) = self.splitter.take(&mut self.chunk)? {
                let (kind, bytes) = (self.kind.clone(), object.len());
                self.last_bytes = bytes;
                self.upload.finish();
                let read = offload::convert(bytes, move || read_message(&kind, &object));
                return read.await?.map(Some);
            }
            self.upload.grow_to(self.splitter.pending_bytes())?;
            match self.chunks.next().await {
                Some(chunk) => self.chunk = chunk?,
                None => return self.splitter.finish().map(|()| None),
            }
        }
    }

    /// Discards the rest of the input. With HTTP/1.1, the server notices only after the end of the
    /// body that a client is gone, and only then can it use the connection again.
    async fn skip_rest(&mut self) -> Result<(), Status> {
        loop {
            // The request stays in memory meanwhile.
            self.upload.grow_to(self.last_bytes.max(self.splitter.pending_bytes()))?;
            if self.chunks.try_next().await?.is_none() {
                self.upload.finish();
                return Ok(());
            }
        }
    }

    /// Returns the remaining requests. The first one that cannot be read goes to `report`.
    fn until_failure(self, report: oneshot::Sender<Status>) -> BoxStream<'static, DynamicMessage> {
        stream::unfold((self, report), |(mut requests, report)| async move {
            match requests.next().await {
                Ok(request) => Some((request?, (requests, report))),
                Err(status) => {
                    // The receiver is gone if the call has ended.
                    report.send(status).ok();
                    // An error of the body ends the whole call.
                    requests.skip_rest().await.ok();
                    None
                }
            }
        })
        .boxed()
    }
}

/// The member's own gRPC services, as a connection for tonic's client.
struct Loopback(Arc<Services>);

impl tower::Service<http::Request<Body>> for Loopback {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> ResponseFuture {
        self.0.call(request)
    }
}

/// Encodes any message. Responses, which have one kind, are decoded later.
#[derive(Clone)]
struct DynamicCodec(MessageDescriptor);

impl Codec for DynamicCodec {
    type Encode = DynamicMessage;
    type Decode = Encoded;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        self.clone()
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Encoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, message: DynamicMessage, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        message.encode(to).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for DynamicCodec {
    type Item = Encoded;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Encoded>, Status> {
        Ok(Some((from.copy_to_bytes(from.remaining()), self.0.clone())))
    }
}
