//! Fuzzes the gateway's splitting of a body into requests. The first byte is the size of a chunk.
//!
//! The objects must not depend on the size of the chunks, and must be those of a JSON parser.

use bytes::Bytes;
use etcd_api::json::Splitter;
use serde_json::{Deserializer, Value};

const MAX_BYTES: usize = 200;

const SEEDS: [&str; 2] = [r#"3{"a":{"b":"}"}} {}"#, r#"1{"c":"\"{\\","d":[{}]}{"ID":1}"#];

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    SEEDS.map(Vec::from).into()
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    let Some((size, body)) = input.split_first() else { return };
    let (objects, is_complete) = split(body, usize::MAX);
    assert_eq!(split(body, usize::from(size % 16) + 1), (objects.clone(), is_complete));
    assert!(objects.iter().all(|object| object.len() <= MAX_BYTES));
    let parsed: Result<Vec<Value>, _> = Deserializer::from_slice(body).into_iter().collect();
    if let Ok(values) = parsed
        && values.iter().all(Value::is_object)
        && body.len() <= MAX_BYTES
    {
        let parse = |object: &Vec<u8>| serde_json::from_slice::<Value>(object).expect("JSON");
        assert_eq!(objects.iter().map(parse).collect::<Vec<_>>(), values);
        assert!(is_complete);
    }
}

/// Returns the objects before the first error, and whether there was no error.
fn split(body: &[u8], chunk_bytes: usize) -> (Vec<Vec<u8>>, bool) {
    let (mut splitter, mut objects) = (Splitter::new(MAX_BYTES), Vec::new());
    for mut chunk in body.chunks(chunk_bytes).map(Bytes::copy_from_slice) {
        loop {
            match splitter.take(&mut chunk) {
                Ok(Some(object)) => objects.push(object),
                Ok(None) => break,
                Err(_) => return (objects, false),
            }
        }
    }
    (objects, splitter.finish().is_ok())
}
