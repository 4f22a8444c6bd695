//! Converts messages to and from the JSON of etcd's gateway.
//!
//! This is protobuf's JSON mapping: 64-bit numbers are strings, bytes are base64, and zero values
//! are left out. Responses have etcd's field names; requests may also have them in camel case.

use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, SerializeOptions};
use serde_json::{Deserializer, Value};
use tonic::Status;

use crate::json::splitter::depth;

/// Maximum depth of objects and lists. The 49 nested transactions that protobuf allows need three
/// levels each. The parsers are recursive, so the depth needs a limit.
const MAX_DEPTH: usize = 160;

/// Reads a message from one JSON object. The error names the field that is wrong.
pub fn read_message(kind: &MessageDescriptor, object: &[u8]) -> Result<DynamicMessage, Status> {
    let mut value = parse(object)
        .map_err(|why| Status::invalid_argument(format!("the request is not JSON: {why}")))?;
    remove_ignored(&mut value, &Kind::Message(kind.clone()));
    let mut track = serde_path_to_error::Track::new();
    let tracked = serde_path_to_error::Deserializer::new(value, &mut track);
    DynamicMessage::deserialize(kind.clone(), tracked).map_err(|error| {
        Status::invalid_argument(format!("cannot read {} in the request: {error}", track.path()))
    })
}

fn parse(text: &[u8]) -> Result<Value, String> {
    // The usual request needs no pass for its depth.
    let refusal = match serde_json::from_slice(text) {
        Ok(value) => return Ok(value),
        Err(error) => error.to_string(),
    };
    if depth(text) > MAX_DEPTH {
        return Err(format!("it is nested more than {MAX_DEPTH} levels deep"));
    }
    let mut parser = Deserializer::from_slice(text);
    parser.disable_recursion_limit();
    let mut values = parser.into_iter();
    match (values.next(), values.next()) {
        (Some(Ok(value)), None) => Ok(value),
        _ => Err(refusal),
    }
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
