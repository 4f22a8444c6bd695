//! The SHA-256 hash at the end of a saved snapshot.
//!
//! The length of a database file is a multiple of 512 bytes. If a file is 32 bytes longer, its last
//! 32 bytes are the hash of all bytes before them. A copy of a member's file `member/snap/db` has
//! no hash.

use std::io::{self, Read, Seek, SeekFrom, Write};

#[cfg(target_family = "wasm")]
use sha2::{Digest as _, Sha256};

/// ring's SHA-256. On a processor without instructions for it, that of `sha2` takes most of the time
/// of a restore. ring is not used in the browser.
#[cfg(not(target_family = "wasm"))]
struct Sha256(ring::digest::Context);

#[cfg(not(target_family = "wasm"))]
impl Sha256 {
    fn new() -> Self {
        Self(ring::digest::Context::new(&ring::digest::SHA256))
    }

    fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finalize(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

/// Length of the hash in bytes.
pub const HASH_BYTES: u64 = 32;

/// The length of a database file is a multiple of this number of bytes, because every page size is.
/// etcd uses the same number to find out whether a file has a hash.
const UNIT_BYTES: u64 = 512;

/// The two parts of a snapshot file: the database image and its hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotParts {
    /// Length of the image in bytes.
    pub image_bytes: u64,
    /// SHA-256 of the image, verified; `None` if the file has no hash.
    pub hash: Option<[u8; HASH_BYTES as usize]>,
}

/// Why a hash could not be verified.
#[derive(Debug, thiserror::Error)]
pub enum HashError {
    /// The image or the hash was changed after the snapshot was saved.
    #[error("the snapshot's hash is {}, but its content has {}", hex(expected), hex(found))]
    Mismatch {
        /// Hash at the end of the file.
        expected: [u8; HASH_BYTES as usize],
        /// Hash of the image.
        found: [u8; HASH_BYTES as usize],
    },
    /// The file cannot be read.
    #[error("failed to read the snapshot")]
    Io(#[from] io::Error),
}

/// Whether a file of this length ends with a hash.
#[must_use]
pub fn has_hash(file_bytes: u64) -> bool {
    file_bytes % UNIT_BYTES == HASH_BYTES
}

/// Finds out whether a file ends with a hash. If it does, reads the whole file and verifies the
/// hash.
///
/// # Errors
/// Returns an error if the hash is wrong or the file cannot be read.
pub fn verify_hash(file: &mut (impl Read + Seek)) -> Result<SnapshotParts, HashError> {
    let length = file.seek(SeekFrom::End(0))?;
    if !has_hash(length) {
        return Ok(SnapshotParts { image_bytes: length, hash: None });
    }
    let image_bytes = length - HASH_BYTES;
    file.seek(SeekFrom::Start(0))?;
    let mut digest = Sha256::new();
    let mut buffer = vec![0; 64 << 10];
    let mut rest = image_bytes;
    while rest > 0 {
        let count = buffer.len().min(usize::try_from(rest).unwrap_or(usize::MAX));
        file.read_exact(&mut buffer[..count])?;
        digest.update(&buffer[..count]);
        rest -= count as u64;
    }
    let mut expected = [0; HASH_BYTES as usize];
    file.read_exact(&mut expected)?;
    let mut found = [0; HASH_BYTES as usize];
    found.copy_from_slice(&digest.finalize());
    if expected == found {
        Ok(SnapshotParts { image_bytes, hash: Some(found) })
    } else {
        Err(HashError::Mismatch { expected, found })
    }
}

/// Returns the hash at the end of a file, without checking it. For a file without one, computes it.
pub(crate) fn hash_as_text(file: &mut (impl Read + Seek)) -> io::Result<String> {
    let length = file.seek(SeekFrom::End(0))?;
    if has_hash(length) {
        let mut hash = [0; HASH_BYTES as usize];
        file.seek(SeekFrom::Start(length - HASH_BYTES))?;
        file.read_exact(&mut hash)?;
        return Ok(hex(&hash));
    }
    file.seek(SeekFrom::Start(0))?;
    let mut nowhere = io::sink();
    let mut writer = HashingWriter::new(&mut nowhere);
    io::copy(file, &mut writer)?;
    Ok(hex(&writer.digest.finalize()))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A writer that passes all bytes on to `out` and computes their hash.
pub(crate) struct HashingWriter<'a> {
    out: &'a mut dyn Write,
    digest: Sha256,
}

impl<'a> HashingWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write) -> Self {
        Self { out, digest: Sha256::new() }
    }

    /// Writes the hash of all bytes to `out`, and flushes `out`.
    pub(crate) fn finish(self) -> io::Result<()> {
        self.out.write_all(&self.digest.finalize())?;
        self.out.flush()
    }
}

impl Write for HashingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.digest.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    #[test]
    fn the_length_shows_whether_there_is_a_hash() {
        for (length, hashed) in [(0, false), (32, true), (512, false), (544, true), (40, false)] {
            let mut file = vec![7; length];
            if hashed {
                let image = length - HASH_BYTES as usize;
                let hash = <sha2::Sha256 as sha2::Digest>::digest(&file[..image]);
                file[image..].copy_from_slice(&hash);
            }
            let parts = verify_hash(&mut Cursor::new(&file)).unwrap();
            assert_eq!(parts.hash.is_some(), hashed, "{length}");
        }
    }

    #[test]
    fn a_wrong_hash_is_an_error() {
        let error = verify_hash(&mut Cursor::new(vec![0; 544])).unwrap_err();
        assert!(error.to_string().starts_with("the snapshot's hash is 0000"), "{error}");
    }
}
