//! The JSON and the HTTP status of an error, as etcd's gateway sends them.

use http::StatusCode;
use serde_json::json;
use tonic::{Code, Status};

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
