//! The body of a gRPC request or response that counts the bytes of its messages.
//!
//! Each message follows a prefix of five bytes: a flag and its length. As in etcd, the prefixes and
//! the frames of HTTP/2 are not counted. A request is also counted as an [`Upload`] until it is
//! complete.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use prometheus::IntCounter;
use tonic::{Code, Status, body::Body};

use super::call_metrics::CallGuard;
use super::methods::MethodKind;
use node_service::api::Upload;

/// Length of the prefix of a message, in bytes.
const PREFIX_BYTES: usize = 5;

/// Returns a body that adds the size of its messages to `bytes`. `call` is finished when the body
/// ends.
pub(super) fn counted(body: Body, bytes: &IntCounter, call: Option<CallGuard>) -> Body {
    Body::new(CountedBody {
        body,
        bytes: bytes.clone(),
        position: Position::default(),
        call,
        request: None,
    })
}

/// Like [`counted`], for the request of a method of this kind.
pub(super) fn counted_request(body: Body, bytes: &IntCounter, kind: MethodKind) -> Body {
    let is_stream = kind == MethodKind::BidiStream;
    let request = Some(Arriving { upload: Upload::begin(), is_stream, bytes: 0 });
    let position = Position::default();
    Body::new(CountedBody { body, bytes: bytes.clone(), position, call: None, request })
}

/// Returns the status in the headers or trailers of a response.
pub(super) fn grpc_code(headers: &HeaderMap) -> Option<Code> {
    headers.get(Status::GRPC_STATUS).map(|code| Code::from_bytes(code.as_bytes()))
}

struct CountedBody {
    body: Body,
    bytes: IntCounter,
    position: Position,
    call: Option<CallGuard>,
    request: Option<Arriving>,
}

/// A request that has not ended.
struct Arriving {
    upload: Upload,
    /// Whether each message is used at once. Otherwise it is kept until the body ends.
    is_stream: bool,
    /// Bytes of the body so far.
    bytes: usize,
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let frame = ready!(Pin::new(&mut this.body).poll_frame(context));
        let ended = match &frame {
            Some(Ok(frame)) => {
                if let Some(data) = frame.data_ref() {
                    this.bytes.inc_by(this.position.advance(data) as u64);
                    if let Some(Arriving { upload, is_stream, bytes }) = &mut this.request {
                        *bytes =
                            if *is_stream { this.position.passed } else { *bytes + data.len() };
                        if !this.body.is_end_stream()
                            && let Err(refused) = upload.grow_to(*bytes)
                        {
                            return Poll::Ready(Some(Err(refused.into())));
                        }
                    }
                }
                frame.trailers_ref().map(|trailers| grpc_code(trailers).unwrap_or(Code::Ok))
            }
            Some(Err(status)) => Some(status.code()),
            None => Some(Code::Ok),
        };
        if ended.is_some() {
            this.request = None;
        }
        if let Some(code) = ended
            && let Some(call) = this.call.take()
        {
            call.finish(code);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Position of the next byte in a sequence of messages.
#[derive(Default)]
struct Position {
    /// Bytes of the current prefix that have passed.
    prefix_bytes: usize,
    /// In a prefix, its last four bytes so far. After it, the remaining bytes of the message.
    length: u32,
    /// Bytes of the current message that have passed.
    passed: usize,
}

impl Position {
    /// Passes the next bytes. Returns how many of them belong to messages.
    fn advance(&mut self, mut data: &[u8]) -> usize {
        let mut counted = 0;
        while let Some((first, rest)) = data.split_first() {
            if self.prefix_bytes < PREFIX_BYTES {
                self.length = self.length << 8 | u32::from(*first);
                self.prefix_bytes += 1;
                data = rest;
            } else {
                let part = self.length.min(u32::try_from(data.len()).unwrap_or(u32::MAX));
                self.length -= part;
                counted += part as usize;
                self.passed += part as usize;
                data = &data[part as usize..];
            }
            if self.prefix_bytes == PREFIX_BYTES && self.length == 0 {
                self.prefix_bytes = 0;
                self.passed = 0;
            }
        }
        counted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_counted_without_prefixes_however_they_are_split() {
        let long = [&b"\0\0\0\x01\x02"[..], &[0; 258]].concat();
        let sent = [&b"\x01\0\0\0\x03abc"[..], b"\0\0\0\0\0", &long, b"\0\0\0\0\x01x"].concat();
        for size in 1..=sent.len() {
            let mut position = Position::default();
            let counted: usize = sent.chunks(size).map(|data| position.advance(data)).sum();
            assert_eq!(counted, 3 + 258 + 1, "in pieces of {size} bytes");
        }
    }
}
