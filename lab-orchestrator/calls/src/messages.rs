//! Splits a body into the messages of etcd's API: those of gRPC, or the objects of the JSON gateway.

use bytes::{Buf as _, Bytes, BytesMut};
use etcd_api::json::{Route, Splitter, read_message};
use prost::Message as _;
use serde_json::Value;
use tonic::{Code, Status};

use crate::part::{Side, Unreadable};

/// Size of the largest message that is read, in bytes.
const MAX_MESSAGE_BYTES: usize = 32 * 1024 * 1024;

/// Size of a gRPC message's flag for compression and its length, in bytes.
const PREFIX_BYTES: usize = 5;

const BAD_JSON: Unreadable = Unreadable("JSON that is too large, or no message of etcd");

/// A message in protobuf's encoding, or an error that the gateway has sent in its place.
pub(crate) type Message = Result<Bytes, Status>;

/// The body of a request or a response.
#[derive(Debug)]
pub(crate) enum Messages {
    Grpc(BytesMut),
    Json(Splitter, Route),
}

impl Messages {
    /// Makes the body of gRPC, or of this route of the gateway.
    pub(crate) fn new(route: Option<Route>) -> Self {
        match route {
            None => Self::Grpc(BytesMut::new()),
            Some(route) => Self::Json(Splitter::new(MAX_MESSAGE_BYTES), route),
        }
    }

    /// Takes a piece of the body, and returns the messages that it completes.
    pub(crate) fn push(
        &mut self,
        from: Side,
        mut piece: Bytes,
    ) -> Result<Vec<Message>, Unreadable> {
        let mut messages = Vec::new();
        match self {
            Self::Grpc(buffer) => {
                buffer.extend_from_slice(&piece);
                while let Some(message) = take_grpc_message(buffer)? {
                    messages.push(Ok(message));
                }
            }
            Self::Json(splitter, route) => {
                while let Some(object) = splitter.take(&mut piece).or(Err(BAD_JSON))? {
                    messages.push(read_json(from, route, &object).ok_or(BAD_JSON)?);
                }
            }
        }
        Ok(messages)
    }
}

fn take_grpc_message(buffer: &mut BytesMut) -> Result<Option<Bytes>, Unreadable> {
    let Some(&[is_compressed, length @ ..]) = buffer.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(length) as usize;
    if is_compressed != 0 {
        return Err(Unreadable("a compressed message"));
    }
    if length > MAX_MESSAGE_BYTES {
        return Err(Unreadable("a message of more than 32 MiB"));
    }
    if buffer.len() < PREFIX_BYTES + length {
        return Ok(None);
    }
    buffer.advance(PREFIX_BYTES);
    Ok(Some(buffer.split_to(length).freeze()))
}

fn read_json(from: Side, route: &Route, object: &[u8]) -> Option<Message> {
    let message = match from {
        Side::Program => read_message(&route.method.input(), object),
        Side::Member => {
            let whole: Value = serde_json::from_slice(object).ok()?;
            // In a stream, the answer is in `result`, and an error is in `error`.
            let answer = whole.get("result").or(whole.get("error").filter(|it| it.is_object()));
            let answer = answer.unwrap_or(&whole);
            if let Some(code) = answer.get("code").or(answer.get("grpc_code")) {
                let code = Code::from_i32(code.as_i64()?.try_into().ok()?);
                return Some(Err(Status::new(code, answer["message"].as_str().unwrap_or(""))));
            }
            read_message(&route.method.output(), &serde_json::to_vec(answer).ok()?)
        }
    };
    Some(Ok(message.ok()?.encode_to_vec().into()))
}
