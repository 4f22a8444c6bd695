//! Compresses the page's files with brotli.
//!
//! Brotli's code is generic, so it is compiled in the package that calls it. This package is always
//! optimised. Inside the unoptimised `xtask`, the same code needs most of a minute for a worker.

use std::io::Write as _;

/// Brotli's highest quality.
const QUALITY: u32 = 11;

/// Brotli's window size as a power of two: 4 MiB.
const WINDOW: u32 = 22;

/// Returns the compressed bytes.
pub fn brotli(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = brotli::CompressorWriter::new(Vec::new(), 1 << 16, QUALITY, WINDOW);
    encoder.write_all(bytes).expect("writing to a Vec cannot fail");
    encoder.into_inner()
}
