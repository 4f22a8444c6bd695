//! Fuzzes the code that reads HTTP/2 frames and HPACK before the HTTP server does. The first byte
//! is the size of one read from the socket.
//!
//! The bytes for the server must not depend on this size, and other protocols must stay unchanged.

use std::{
    io,
    pin::Pin,
    slice::Chunks,
    task::{Context, Poll, Waker},
};

use node::api::ValidAuthorityStream;
use tokio::io::{AsyncRead, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Settings, and header blocks with an invalid authority: plain, in two frames, and Huffman-coded
/// with padding and a priority.
const FRAMES: [&[u8]; 3] = [
    b"\0\0\0\x04\0\0\0\0\0\0\0\x0e\x01\x04\0\0\0\x01\x83\x86\x41\x0ahttp://a:1",
    b"\0\0\x03\x01\0\0\0\0\x01\x41\x03a\0\0\x02\x09\x04\0\0\0\x01/b\0\0\x01\0\x01\0\0\0\x01x",
    b"\0\0\x0b\x01\x2c\0\0\0\x01\x01\0\0\0\0\x10\x01\x82\x1b\x1f\0",
];

/// Returns valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    FRAMES.map(|frames| [b"\x05", PREFACE, frames].concat()).into()
}

/// Panics if the input breaks a rule.
pub fn check(input: &[u8]) {
    let Some((size, sent)) = input.split_first() else { return };
    let received = read_all(sent, 4096);
    assert_eq!(read_all(sent, usize::from(*size) + 1), received);
    assert!(received.len() <= sent.len() * 2);
    if !sent.starts_with(PREFACE) {
        assert_eq!(received, sent);
    }
}

fn read_all(sent: &[u8], read_bytes: usize) -> Vec<u8> {
    let mut stream = ValidAuthorityStream::new(Socket(sent.chunks(read_bytes)));
    let (mut received, mut space) = (Vec::new(), [0; 4096]);
    loop {
        let mut buffer = ReadBuf::new(&mut space);
        let mut context = Context::from_waker(Waker::noop());
        let read = Pin::new(&mut stream).poll_read(&mut context, &mut buffer);
        assert!(matches!(read, Poll::Ready(Ok(()))), "the socket never waits or fails");
        match buffer.filled() {
            [] => return received,
            bytes => received.extend_from_slice(bytes),
        }
    }
}

/// A socket that returns one chunk for each read.
struct Socket<'a>(Chunks<'a, u8>);

impl AsyncRead for Socket<'_> {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        buffer.put_slice(self.get_mut().0.next().unwrap_or_default());
        Poll::Ready(Ok(()))
    }
}
