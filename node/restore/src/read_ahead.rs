//! A read buffer for the pages of a database.
//!
//! A reader seeks to each page, which empties a `BufReader`. In a saved snapshot most pages follow
//! each other; in a used database they do not. So this buffer survives a seek, and reads more at once
//! only while the reads go on in order.

use std::io::{self, Read, Seek, SeekFrom};

/// Size of a read after a jump, and of the largest one, in bytes.
const MIN_READ_BYTES: usize = 4 << 10;
const MAX_READ_BYTES: usize = 128 << 10;

/// A file with a buffer. The file must not change.
#[derive(Debug)]
pub(crate) struct ReadAhead<R> {
    file: R,
    /// Offset of the next byte that the caller reads.
    position: u64,
    buffer: Vec<u8>,
    /// Offset of the buffer's first byte, and the number of its valid bytes.
    start: u64,
    filled: usize,
}

impl<R: Read + Seek> ReadAhead<R> {
    pub(crate) fn new(file: R) -> Self {
        Self { file, position: 0, buffer: vec![0; MAX_READ_BYTES], start: 0, filled: 0 }
    }

    /// Reads the bytes at the position into the buffer.
    fn fill(&mut self) -> io::Result<()> {
        let is_in_order = self.position == self.start + self.filled as u64;
        let wanted = if is_in_order { 2 * self.filled } else { 0 };
        self.start = self.position;
        self.filled = 0;
        self.file.seek(SeekFrom::Start(self.start))?;
        let room = &mut self.buffer[..wanted.clamp(MIN_READ_BYTES, MAX_READ_BYTES)];
        // A bad sector that lies ahead must not fail the read of a good page.
        self.filled = match self.file.read(room) {
            Err(_) if room.len() > MIN_READ_BYTES => return self.fill(),
            read => read?,
        };
        Ok(())
    }
}

impl<R: Read + Seek> Read for ReadAhead<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if !(self.start..self.start + self.filled as u64).contains(&self.position) {
            self.fill()?;
        }
        let mut rest = &self.buffer[(self.position - self.start) as usize..self.filled];
        let count = rest.read(out)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl<R: Seek> Seek for ReadAhead<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.position = match to {
            SeekFrom::Start(position) => position,
            SeekFrom::Current(by) => {
                self.position.checked_add_signed(by).ok_or(io::ErrorKind::InvalidInput)?
            }
            SeekFrom::End(_) => self.file.seek(to)?,
        };
        Ok(self.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_give_the_bytes_of_the_file_in_any_order() {
        let content = Vec::from_iter((0..1_000_000_u32).map(|number| (number % 251) as u8));
        let mut file = ReadAhead::new(io::Cursor::new(&content));
        for (start, length) in [(0, 1), (1, 500_000), (499_990, 20), (7, 4_096), (999_999, 1)] {
            let mut read = vec![0; length];
            file.seek(SeekFrom::Start(start as u64)).unwrap();
            file.read_exact(&mut read).unwrap();
            assert!(read == content[start..start + length], "{length} bytes at {start}");
        }
        assert_eq!(file.read(&mut [0]).unwrap(), 0);
        assert_eq!(file.seek(SeekFrom::End(-1)).unwrap(), 999_999);
    }
}
