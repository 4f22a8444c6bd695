//! Finds the heads and bodies of HTTP/1 (RFC 9112).

use std::collections::VecDeque;

use bytes::Bytes;
use httparse::{EMPTY_HEADER, Header, Status};

use crate::part::{BySide, Part, Side, StreamNo, Unit, Unreadable};

const MAX_HEADERS: usize = 128;

/// Maximum size of a head, or of the line with a chunk's size, in bytes.
const MAX_HEAD_BYTES: usize = 64 * 1024;

/// A body or a chunk up to this size is one unit, so that no address in it is split. Bytes.
const WHOLE_BYTES: u64 = 16 * 1024;

const NOT_HTTP: Unreadable = Unreadable("bytes that are not HTTP");

/// The next thing that a sender must send.
#[derive(Clone, Copy, Debug, Default)]
enum Expected {
    #[default]
    Head,
    /// The last bytes of the body.
    Body(u64),
    /// A body that ends with the connection.
    Rest,
    ChunkSize,
    /// The last bytes of a chunk.
    Chunk(u64),
    /// The line break after a chunk.
    ChunkEnd,
    Trailers,
}

/// The state of one connection.
#[derive(Debug, Default)]
pub(crate) struct Http1 {
    expected: BySide<Expected>,
    /// Number of the request that each sender is sending or answering.
    streams: BySide<StreamNo>,
    /// For each request without a response, whether its method is `HEAD`.
    unanswered: VecDeque<bool>,
}

impl Http1 {
    /// Reads the unit at the beginning of `input`; `None` if it is incomplete.
    pub(crate) fn read(&mut self, from: Side, input: &[u8]) -> Result<Option<Unit>, Unreadable> {
        let mut parts = Vec::new();
        let mut piece = |left: u64| {
            let length = left.min(input.len() as u64);
            (length == left || left > WHOLE_BYTES).then(|| {
                parts.push(Part::Body(Bytes::copy_from_slice(&input[..length as usize])));
                (length as usize, left - length)
            })
        };
        let expected = *self.expected.of(from);
        let read = match expected {
            Expected::Head if from == Side::Program => self.read_request(input, &mut parts)?,
            Expected::Head => self.read_response(input, &mut parts)?,
            Expected::Body(left) => {
                piece(left).map(|(length, left)| (length, Expected::Body(left)))
            }
            Expected::Rest => piece(u64::MAX).map(|(length, _)| (length, Expected::Rest)),
            Expected::Chunk(left) => piece(left).map(|(length, left)| match left {
                0 => (length, Expected::ChunkEnd),
                _ => (length, Expected::Chunk(left)),
            }),
            Expected::ChunkSize => match httparse::parse_chunk_size(input).or(Err(NOT_HTTP))? {
                Status::Complete((length, 0)) => Some((length, Expected::Trailers)),
                Status::Complete((length, size)) => Some((length, Expected::Chunk(size))),
                Status::Partial => None,
            },
            Expected::ChunkEnd => read_headers(input)?.map(|length| (length, Expected::ChunkSize)),
            Expected::Trailers => read_headers(input)?.map(|length| (length, Expected::Body(0))),
        };
        let Some((length, mut next)) = read else {
            return if input.len() > MAX_HEAD_BYTES { Err(NOT_HTTP) } else { Ok(None) };
        };
        let stream = *self.streams.of(from);
        if matches!(next, Expected::Body(0)) {
            parts.push(Part::End(None));
            next = Expected::Head;
            *self.streams.of(from) = stream.wrapping_add(1);
        }
        *self.expected.of(from) = next;
        Ok(Some(Unit { length, stream, parts }))
    }

    /// Reads a head. Returns its length and the form of its body.
    fn read_request(
        &mut self,
        input: &[u8],
        parts: &mut Vec<Part>,
    ) -> Result<Option<(usize, Expected)>, Unreadable> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        let Status::Complete(length) = request.parse(input).or(Err(NOT_HTTP))? else {
            return Ok(None);
        };
        self.unanswered.push_back(request.method == Some("HEAD"));
        parts.push(Part::request(request.path.unwrap_or_default(), b""));
        Ok(Some((length, body_of(request.headers)?.unwrap_or(Expected::Body(0)))))
    }

    /// Reads a head. Returns its length and the form of its body.
    fn read_response(
        &mut self,
        input: &[u8],
        parts: &mut Vec<Part>,
    ) -> Result<Option<(usize, Expected)>, Unreadable> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        let Status::Complete(length) = response.parse(input).or(Err(NOT_HTTP))? else {
            return Ok(None);
        };
        let status = response.code.unwrap_or_default();
        match status {
            101 => return Err(Unreadable("a websocket, or another upgrade of HTTP")),
            100..200 => return Ok(Some((length, Expected::Head))),
            _ => parts.push(Part::Response { status }),
        }
        if self.unanswered.pop_front() == Some(true) || matches!(status, 204 | 304) {
            return Ok(Some((length, Expected::Body(0))));
        }
        Ok(Some((length, body_of(response.headers)?.unwrap_or(Expected::Rest))))
    }
}

/// Returns the length of a list of headers with its empty line; `None` if it is incomplete.
fn read_headers(input: &[u8]) -> Result<Option<usize>, Unreadable> {
    match httparse::parse_headers(input, &mut [EMPTY_HEADER; MAX_HEADERS]).or(Err(NOT_HTTP))? {
        Status::Complete((length, _)) => Ok(Some(length)),
        Status::Partial => Ok(None),
    }
}

/// Returns the form of the body; `None` if the headers do not say it.
fn body_of(headers: &[Header<'_>]) -> Result<Option<Expected>, Unreadable> {
    let find = |name: &str| headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    if find("transfer-encoding").is_some() {
        return Ok(Some(Expected::ChunkSize));
    }
    let Some(length) = find("content-length") else { return Ok(None) };
    let length = str::from_utf8(length.value).ok().and_then(|text| text.trim().parse().ok());
    Ok(Some(Expected::Body(length.ok_or(NOT_HTTP)?)))
}
