//! Fuzzes the gateway's paths and JSON requests. An input is a path, a space and a body.
//!
//! A request that is accepted must stay the same through protobuf and through JSON.

use etcd_api::json::{Route, read_message, write_message};
use prost::Message;
use prost_reflect::DynamicMessage;

/// The calls that the tests compare with etcd.
const CALLS: [&str; 5] = [
    include_str!("../../../../node/tests/system/gateway/calls/cluster.txt"),
    include_str!("../../../../node/tests/system/gateway/calls/keys.txt"),
    include_str!("../../../../node/tests/system/gateway/calls/locks.txt"),
    include_str!("../../../../node/tests/system/gateway/calls/streams.txt"),
    include_str!("../../../../node/tests/system/gateway/calls/users.txt"),
];

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let calls = CALLS.into_iter().flat_map(str::lines).filter(|line| line.contains(" {"));
    let seeds = calls.map(|line| {
        let words: Vec<_> = line.split(' ').filter(|word| !word.starts_with('+')).collect();
        format!("/v3/{}", words.join(" ")).replace('<', "\"AA").replace('>', "\"")
    });
    seeds.map(String::into_bytes).collect()
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == b' ');
    let path = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let Some(route) = Route::of(&path) else { return };
    let kind = route.method.input();
    let Ok(request) = read_message(&kind, parts.next().unwrap_or_default()) else { return };
    let encoded = request.encode_to_vec();
    let decoded = DynamicMessage::decode(kind.clone(), &*encoded).expect("its own encoding");
    let mut json = Vec::new();
    write_message(&decoded, &mut json);
    assert!(!json.contains(&b'\n'), "an answer must be one line");
    assert_eq!(read_message(&kind, &json).expect("its own JSON").encode_to_vec(), encoded);
}
