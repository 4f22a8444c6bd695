//! Converts messages and errors to and from the JSON of etcd's gateway.
//!
//! This is protobuf's JSON mapping: 64-bit numbers are strings, bytes are base64, and zero values
//! are left out. Responses have etcd's field names; requests may also have them in camel case.

use http::StatusCode;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, SerializeOptions};
use serde_json::{Value, json};
use tonic::{Code, Status};

/// Reads a message from one JSON object. The error names the field that is wrong.
pub fn read_message(kind: &MessageDescriptor, object: &[u8]) -> Result<DynamicMessage, Status> {
    let mut value: Value = serde_json::from_slice(object)
        .map_err(|error| Status::invalid_argument(format!("the request is not JSON: {error}")))?;
    remove_ignored(&mut value, &Kind::Message(kind.clone()));
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(value, &mut track);
    DynamicMessage::deserialize(kind.clone(), tracked).map_err(|error| {
        Status::invalid_argument(format!("cannot read {} in the request: {error}", track.path()))
    })
}

/// Removes the parts of a value that etcd ignores: unknown fields, and line breaks in base64.
///
/// The library's own option for unknown fields would also ignore unknown names of enum values. A
/// comparison with a misspelled `target` would then silently compare the version.
fn remove_ignored(value: &mut Value, kind: &Kind) {
    match (value, kind) {
        (Value::Array(items), _) => items.iter_mut().for_each(|item| remove_ignored(item, kind)),
        (Value::Object(fields), Kind::Message(message)) => fields.retain(|name, value| {
            let field = message.get_field_by_name(name);
            let field = field.or_else(|| message.get_field_by_json_name(name));
            field.inspect(|field| remove_ignored(value, &field.kind())).is_some()
        }),
        (Value::String(text), Kind::Bytes) if text.contains('\n') => {
            text.retain(|character| !matches!(character, '\r' | '\n'));
        }
        _ => {}
    }
}

/// Appends the JSON of a message to `json`, without line breaks.
pub fn write_message(message: &DynamicMessage, json: &mut Vec<u8>) {
    let options = SerializeOptions::new().use_proto_field_name(true);
    message
        .serialize_with_options(&mut serde_json::Serializer::new(json), &options)
        .expect("every message of the API has a JSON form, and a vector takes all bytes");
}

/// Returns the JSON of an error that is the whole response. Clients of etcd 3.5 read `error`, and
/// those of 3.6 read `message`.
pub(super) fn error(status: &Status) -> Vec<u8> {
    // Scripts search for this order of the fields.
    let (text, code) = (json!(status.message()), i32::from(status.code()));
    format!(r#"{{"error":{text},"code":{code},"message":{text}}}"#).into_bytes()
}

/// Returns the JSON of an error in a stream. Clients of etcd 3.5 read
/// `grpc_code`, and those of 3.6 read `code`.
pub(super) fn stream_error(status: &Status) -> Vec<u8> {
    let (code, http) = (i32::from(status.code()), http_status(status.code()));
    let error = json!({
        "code": code,
        "grpc_code": code,
        "http_code": http.as_u16(),
        "http_status": http.canonical_reason(),
        "message": status.message(),
    });
    json!({ "error": error }).to_string().into_bytes()
}

/// Returns the HTTP status for a gRPC code.
pub(super) fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
    }
}
