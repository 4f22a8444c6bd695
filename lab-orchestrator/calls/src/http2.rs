//! Finds the frames of HTTP/2 (RFC 9113). The crate `h2` decodes them, and keeps the state of HPACK.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::StreamExt as _;
use h2::frame::{Frame, Headers, Reset};
use h2::{Codec, Reason};
use tokio::io::{AsyncRead, Join, ReadBuf, Sink};
use tonic::Status;

use crate::part::{BySide, Part, Side, StreamNo, Unit, Unreadable};

/// The first bytes of a client.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const HEAD_BYTES: usize = 9;
const MAX_FRAME_BYTES: usize = (1 << 24) - 1;

/// Largest table of HPACK that a sender may announce, in bytes. The usual size is 4 KiB.
const MAX_TABLE_BYTES: usize = 1 << 20;

/// The kinds HEADERS, PUSH_PROMISE and CONTINUATION, and their flag END_HEADERS.
const HEADER_KINDS: [u8; 3] = [1, 5, 9];
const END_HEADERS: u8 = 4;

const DAMAGED: Unreadable = Unreadable("a frame of HTTP/2");

/// The state of one connection.
#[derive(Debug, Default)]
pub(crate) struct Http2 {
    has_preface: bool,
    decoders: BySide<Decoder>,
}

#[derive(Debug)]
struct Decoder(Codec<Join<Input, Sink>, Bytes>);

impl Default for Decoder {
    fn default() -> Self {
        let io = tokio::io::join(Input::default(), tokio::io::sink());
        let mut codec = Codec::with_max_recv_frame_size(io, MAX_FRAME_BYTES);
        codec.set_recv_header_table_size(MAX_TABLE_BYTES);
        Self(codec)
    }
}

/// The bytes that a decoder has not read yet. It is polled again after each addition, so it needs no
/// waker.
#[derive(Debug, Default)]
struct Input(Bytes);

impl AsyncRead for Input {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.0.is_empty() {
            return Poll::Pending;
        }
        let length = self.0.len().min(buffer.remaining());
        buffer.put_slice(&self.0[..length]);
        self.0.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl Http2 {
    /// Reads the unit at the beginning of `input`; `None` if it is incomplete.
    pub(crate) fn read(&mut self, from: Side, input: &[u8]) -> Result<Option<Unit>, Unreadable> {
        if from == Side::Program && !std::mem::replace(&mut self.has_preface, true) {
            return Ok(Some(Unit { length: PREFACE.len(), ..Unit::default() }));
        }
        let Some(length) = unit_length(input)? else { return Ok(None) };
        let Decoder(codec) = self.decoders.of(from);
        codec.get_mut().reader_mut().0 = Bytes::copy_from_slice(&input[..length]);
        let (stream, parts) = match codec.poll_next_unpin(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Some(Ok(Frame::Headers(headers)))) => {
                (headers.stream_id().into(), parts_of(from, headers))
            }
            Poll::Ready(Some(Ok(Frame::Data(data)))) => {
                let (stream, end) = (data.stream_id(), data.is_end_stream());
                let body = Part::Body(data.into_payload());
                (stream.into(), [body].into_iter().chain(end.then_some(Part::End(None))).collect())
            }
            Poll::Ready(Some(Ok(Frame::Reset(reset)))) => {
                (reset.stream_id().into(), vec![Part::Reset])
            }
            // Frames about the connection, and unknown ones.
            Poll::Ready(Some(Ok(_))) | Poll::Pending => (0, Vec::new()),
            Poll::Ready(Some(Err(_)) | None) => return Err(DAMAGED),
        };
        Ok(Some(Unit { length, stream, parts }))
    }
}

/// Returns the length of the first frame, or of all frames of a list of headers: no other frame may
/// come between these.
fn unit_length(input: &[u8]) -> Result<Option<usize>, Unreadable> {
    let mut length = 0;
    while let Some(&[high, middle, low, kind, flags, ..]) = input.get(length..length + HEAD_BYTES) {
        if length > MAX_TABLE_BYTES {
            return Err(DAMAGED);
        }
        length += HEAD_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
        if !HEADER_KINDS.contains(&kind) || flags & END_HEADERS != 0 {
            return Ok((length <= input.len()).then_some(length));
        }
    }
    Ok(None)
}

fn parts_of(from: Side, headers: Headers) -> Vec<Part> {
    let is_end = headers.is_end_stream();
    let (pseudo, fields) = headers.into_parts();
    let content_type = fields.get("content-type").map_or(&[][..], |value| value.as_bytes());
    let head = match from {
        Side::Program => pseudo.path.map(|path| Part::request(&path, content_type)),
        Side::Member => pseudo.status.map(|status| Part::Response { status: status.as_u16() }),
    };
    let end = is_end.then(|| {
        // Only these two fields: the others can be large, or damaged.
        let named = ["grpc-status", "grpc-message"]
            .into_iter()
            .filter_map(|name| Some((name.parse().ok()?, fields.get(name)?.clone())));
        Part::End(Status::from_header_map(&named.collect()))
    });
    head.into_iter().chain(end).collect()
}

/// Appends a frame that ends a stream with an error, as a proxy does when its other side fails.
pub(crate) fn write_reset(stream: StreamNo, output: &mut BytesMut) {
    Reset::new(stream.into(), Reason::INTERNAL_ERROR).encode(output);
}
