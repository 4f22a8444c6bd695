//! `compress FILE…` writes `FILE.br` for each file.
//!
//! This is a program of its own because brotli needs most of a minute for one file unless it is
//! optimised, and `cargo lab` should not wait for that build.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::{env, fs, thread};

/// Brotli's highest quality.
const QUALITY: u32 = 11;

/// Brotli's window size as a power of two: 4 MiB.
const WINDOW: u32 = 22;

fn main() -> io::Result<()> {
    // A thread for each file, because the two workers of the site take 15 seconds each.
    thread::scope(|scope| {
        let threads: Vec<_> =
            env::args_os().skip(1).map(|path| scope.spawn(|| compress_file(path))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("it does not panic"))
    })
}

fn compress_file(mut path: OsString) -> io::Result<()> {
    let compressed = compress(&fs::read(&path)?);
    path.push(".br");
    fs::write(path, compressed)
}

fn compress(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = brotli::CompressorWriter::new(Vec::new(), 1 << 16, QUALITY, WINDOW);
    encoder.write_all(bytes).expect("writing to a Vec cannot fail");
    encoder.into_inner()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_compressed_bytes_have_the_same_content() {
        let text = "let quorum = 2;\n".repeat(200);
        let compressed = super::compress(text.as_bytes());
        assert!(compressed.len() < text.len() / 10);
        let mut plain = Vec::new();
        brotli::BrotliDecompress(&mut compressed.as_slice(), &mut plain).expect("readable");
        assert_eq!(plain, text.as_bytes());
    }
}
