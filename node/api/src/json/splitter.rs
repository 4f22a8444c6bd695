//! Splits a stream of bytes into JSON objects.
//!
//! The body of a watch or of keep-alives has one object for each request, and arrives in chunks of
//! any size. The splitter only finds where an object ends; the JSON parser checks the content. Each
//! byte is examined once, and at most one object is kept.

use bytes::{Buf, Bytes};
use tonic::Status;

/// Bytes that are ignored between objects: white space, and those of a byte order mark.
const IGNORED: &[u8] = b" \t\r\n\xEF\xBB\xBF";

/// Number of commas and opening brackets that an object may always have. The parsers need some
/// hundred bytes for each value, so the size of the text alone does not bound their memory.
const MIN_VALUES: usize = 100_000;

/// Size of the text from which on one more value is allowed, in bytes. So a higher
/// `--max-request-bytes` raises the limit too.
const BYTES_PER_VALUE: usize = 48;

/// Where the next byte is.
#[derive(Clone, Copy, Debug)]
enum Position {
    OutsideString,
    InString,
    AfterBackslash,
}

impl Position {
    fn after(self, byte: u8) -> Self {
        match (self, byte) {
            (Self::OutsideString, b'"') | (Self::AfterBackslash, _) => Self::InString,
            (Self::InString, b'"') => Self::OutsideString,
            (Self::InString, b'\\') => Self::AfterBackslash,
            (Self::OutsideString | Self::InString, _) => self,
        }
    }
}

/// Returns how deeply the objects and lists of a text are nested.
pub(crate) fn depth(text: &[u8]) -> usize {
    let mut position = Position::OutsideString;
    let mut open = 0_usize;
    let depths = text.iter().map(|byte| {
        match (position, byte) {
            (Position::OutsideString, b'{' | b'[') => open += 1,
            (Position::OutsideString, b'}' | b']') => open = open.saturating_sub(1),
            _ => position = position.after(*byte),
        }
        open
    });
    depths.max().unwrap_or(0)
}

/// Finds the JSON objects in a stream of bytes.
#[derive(Debug)]
pub struct Splitter {
    max_bytes: usize,
    /// The part of the current object that has arrived.
    object: Vec<u8>,
    open_braces: usize,
    /// Commas and opening brackets in the current object.
    values: usize,
    position: Position,
}

impl Splitter {
    /// Creates a splitter for objects of at most `max_bytes`.
    pub fn new(max_bytes: usize) -> Self {
        let position = Position::OutsideString;
        Self { max_bytes, object: Vec::new(), open_braces: 0, values: 0, position }
    }

    /// Takes bytes from the beginning of `chunk` until an object is complete, and returns it.
    /// Returns `None` if the chunk is used up before. After an error the splitter must not be used.
    pub fn take(&mut self, chunk: &mut Bytes) -> Result<Option<Vec<u8>>, Status> {
        if self.object.is_empty() {
            self.values = 0;
            chunk.advance(chunk.iter().take_while(|byte| IGNORED.contains(byte)).count());
            if let Some(other) = chunk.first().filter(|first| **first != b'{') {
                return Err(Status::invalid_argument(format!(
                    "the request must be a JSON object, but it begins with '{}'",
                    other.escape_ascii()
                )));
            }
        }
        let last = chunk.iter().position(|byte| self.ends_object(*byte));
        let part = chunk.split_to(last.map_or(chunk.len(), |last| last + 1));
        if self.object.len() + part.len() > self.max_bytes {
            return Err(Status::resource_exhausted(format!(
                "the request has more than {} bytes of JSON: send less, or raise \
                 --max-request-bytes",
                self.max_bytes
            )));
        }
        let max_values = MIN_VALUES.max(self.max_bytes / BYTES_PER_VALUE);
        if self.values > max_values {
            return Err(Status::resource_exhausted(format!(
                "the request has more than {max_values} JSON values: send less, or raise \
                 --max-request-bytes"
            )));
        }
        self.object.extend_from_slice(&part);
        Ok(last.map(|_| std::mem::take(&mut self.object)))
    }

    /// Size of the part of the current object that has arrived, in bytes.
    pub fn pending_bytes(&self) -> usize {
        self.object.len()
    }

    /// Checks that the stream has not ended inside an object.
    pub fn finish(&self) -> Result<(), Status> {
        if self.object.is_empty() {
            return Ok(());
        }
        Err(Status::invalid_argument("the request ends before the end of its JSON object"))
    }

    fn ends_object(&mut self, byte: u8) -> bool {
        let begins_value =
            matches!((self.position, byte), (Position::OutsideString, b'{' | b'[' | b','));
        self.values += usize::from(begins_value);
        match (self.position, byte) {
            (Position::OutsideString, b'{') => self.open_braces += 1,
            (Position::OutsideString, b'}') => self.open_braces -= 1,
            _ => self.position = self.position.after(byte),
        }
        self.open_braces == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_found_in_chunks_of_every_size() {
        let objects = [r#"{"a":{"b":"}"}}"#, "{}", r#"{"c":"\"{\\","d":[{}]}"#];
        let text = format!("\u{feff}{}\r\n {}{}\n", objects[0], objects[1], objects[2]);
        for size in 1..=text.len() {
            let mut splitter = Splitter::new(objects[2].len());
            let mut found = Vec::new();
            for mut chunk in text.as_bytes().chunks(size).map(Bytes::copy_from_slice) {
                while let Some(object) = splitter.take(&mut chunk).unwrap() {
                    found.push(String::from_utf8(object).unwrap());
                }
            }
            splitter.finish().unwrap();
            assert_eq!(found, objects, "chunks of {size} bytes");
        }
    }
}
