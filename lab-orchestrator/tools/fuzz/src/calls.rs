//! Fuzzes the lab's reader of a program's calls. The byte 0xff changes the sender.
//!
//! The first byte is the size of a piece, and the second one chooses a fault. Without a fault, the
//! bytes that pass must be the beginning of the input. Each request must get exactly one outcome.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::BytesMut;
use lab_calls::{Connection, CopyLinks, Side};
use lab_protocol::CallFault::{
    BreakWatch, DetachWrite, EndKeepAlive, EndWatch, HoldWrite, LoseAnswer, LoseRequest,
};
use lab_protocol::{CallEvent, MemberNo};

const PREFACE: &[u8] = b"?\x07PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let frame = |kind: u8, flags: u8, payload: &[u8]| {
        [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 1], payload].concat()
    };
    let grpc = |method: &str, request: &[u8], response: &[u8]| {
        let head = [
            b"\x83\x04",
            &[method.len() as u8][..],
            method.as_bytes(),
            b"\x5f\x10application/grpc",
        ];
        let message =
            |bytes: &[u8]| frame(0, 0, &[&[0, 0, 0, 0, bytes.len() as u8], bytes].concat());
        let end = frame(1, 5, b"\x00\x0bgrpc-status\x010");
        let request = [frame(1, 4, &head.concat()), message(request), frame(0, 1, b"")].concat();
        [PREFACE, &request, b"\xff", &frame(1, 4, b"\x88"), &message(response), &end].concat()
    };
    let json = |path: &str, request: &str, response: &str| {
        let (asked, answered) = (request.len(), response.len());
        let request =
            format!("?\x07POST /v3/{path} HTTP/1.1\r\ncontent-length: {asked}\r\n\r\n{request}");
        let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
        let response = format!("{head}{answered:x}\r\n{response}\r\n0\r\n\r\n");
        [request.as_bytes(), b"\xff", response.as_bytes()].concat()
    };
    vec![
        grpc("/etcdserverpb.KV/Range", b"\x0a\x01k\x12\x01l", b"\x12\x03\x0a\x01k"),
        grpc("/etcdserverpb.KV/Txn", b"\x0a\x03\x1a\x01k\x12\x05\x12\x03\x0a\x01k", b"\x10\x01"),
        grpc("/etcdserverpb.Watch/Watch", b"\x0a\x03\x0a\x01k", b"\x18\x01"),
        grpc("/etcdserverpb.Lease/LeaseKeepAlive", b"\x08\x07", b"\x18\x05"),
        grpc("/v3lockpb.Lock/Lock", b"\x0a\x01k\x10\x07", b"\x12\x01k"),
        json("kv/put", r#"{"key":"aw==","lease":7}"#, r#"{"header":{"revision":"9"}}"#),
        json(
            "watch",
            r#"{"create_request":{}}"#,
            r#"{"result":{"created":true}}{"error":{"code":1}}"#,
        ),
    ]
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    let [size, fault, bytes @ ..] = input else { return };
    let faults =
        [LoseRequest, LoseAnswer, HoldWrite, EndWatch, EndKeepAlive, DetachWrite, BreakWatch];
    let fault = faults.get(usize::from(fault % 8)).copied();
    let copy = Arc::new(CopyLinks::default());
    copy.set_fault(fault);
    let mut connection = Connection::open(copy.clone(), MemberNo(1));
    let [mut inputs, mut sent, mut passed] = <[[BytesMut; 2]; 3]>::default();
    let sides = [Side::Program, Side::Member].into_iter().cycle();
    for (turn, (side, part)) in sides.zip(bytes.split(|byte| *byte == 0xff)).enumerate() {
        if turn == 3 {
            copy.set_fault(None);
        }
        for piece in part.chunks(usize::from(*size) + 1) {
            inputs[side as usize].extend_from_slice(piece);
            sent[side as usize].extend_from_slice(piece);
            passed[side as usize].extend(connection.pass(side, &mut inputs[side as usize]));
        }
    }
    if fault.is_none() {
        let [program, member] =
            [0, 1].map(|side| &sent[side][..sent[side].len() - inputs[side].len()]);
        // A write is kept until the end of its request.
        assert!(program.starts_with(&passed[0]) && member == passed[1]);
    }
    connection.close(true);
    let mut open = BTreeSet::new();
    while let Some(event) = connection.next_event() {
        match event {
            CallEvent::Invoked { op, .. } => assert!(open.insert(op)),
            CallEvent::Returned { op, .. } => assert!(open.remove(&op)),
            _ => {}
        }
    }
    assert!(open.is_empty());
}
