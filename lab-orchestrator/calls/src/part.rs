//! The parts of a request and its response, for both versions of HTTP.

use bytes::Bytes;
use tonic::Status;

/// The sender of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The user's program.
    Program,
    /// The member.
    Member,
}

/// A value for each sender.
#[derive(Debug, Default)]
pub(crate) struct BySide<T> {
    pub(crate) program: T,
    pub(crate) member: T,
}

impl<T> BySide<T> {
    pub(crate) fn of(&mut self, side: Side) -> &mut T {
        match side {
            Side::Program => &mut self.program,
            Side::Member => &mut self.member,
        }
    }
}

/// The id of a stream of HTTP/2, or the number of a request of HTTP/1.
pub(crate) type StreamNo = u32;

/// One part of a request or a response.
#[derive(Debug)]
pub(crate) enum Part {
    /// The head of a request. The path has no query.
    Request { path: String, is_grpc: bool },
    /// The head of a response.
    Response { status: u16 },
    /// A piece of the body.
    Body(Bytes),
    /// The end of the body. A response of gRPC has a status.
    End(Option<Status>),
    /// The sender gives the stream up.
    Reset,
}

impl Part {
    pub(crate) fn request(target: &str, content_type: &[u8]) -> Self {
        // A query or a fragment can have a token, and a whole URL a password.
        let target = target.split(['?', '#']).next().unwrap_or_default();
        let path = match target.split_once("://").filter(|_| !target.starts_with('/')) {
            Some((_, rest)) => rest.find('/').map_or("/", |start| &rest[start..]).to_owned(),
            None => target.to_owned(),
        };
        Self::Request { path, is_grpc: content_type.starts_with(b"application/grpc") }
    }
}

/// The smallest amount of input that can be passed on alone.
#[derive(Debug, Default)]
pub(crate) struct Unit {
    /// Its length in bytes.
    pub(crate) length: usize,
    /// The stream of its parts.
    pub(crate) stream: StreamNo,
    pub(crate) parts: Vec<Part>,
}

/// The name of something that the lab cannot read, such as `a websocket`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unreadable(pub(crate) &'static str);
