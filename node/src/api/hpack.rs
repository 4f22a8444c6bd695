//! A minimal HPACK implementation that replaces one literal in a header block (RFC 7541).
//!
//! A header block is a sequence of encoded fields. To know *which* fields they are, a decoder needs
//! the dynamic table of the connection. To know only *where* each field begins and ends, the block
//! itself is enough. This module needs only the latter, so it keeps no state between blocks.
//!
//! The replacement has the same length as the decoded old value. The size of an entry in the
//! dynamic table depends on this length (RFC 7541 §4.1), so the tables of client and server keep
//! and evict the same entries, and later references find the replaced value.

use http::uri::Authority;

/// Index of `:authority` in the static table (RFC 7541 appendix A).
const AUTHORITY: usize = 1;

/// Replaces all bytes of an invalid authority except letters, digits and dots.
const FILLER: u8 = b'-';

/// Returns the header block with its `:authority` replaced by a valid one, or `None` if the block
/// must not change. The block does not change in these cases:
///
/// - No `:authority` has a literal value, or the first literal value is valid.
/// - The first literal value is empty: no valid authority has the same length.
/// - The block is malformed: the server will reject it.
///
/// `block` is one complete header block. Go takes the *name* from the static table, and gRPC's C core
/// sends it as a literal. A name from the dynamic table is not found.
pub(super) fn with_valid_authority(block: &[u8]) -> Option<Vec<u8>> {
    let mut cursor = Cursor { block, at: 0 };
    loop {
        // The leading bits of a field define its representation (RFC 7541 §6).
        let name = match *block.get(cursor.at)? {
            0x80.. => {
                cursor.read_integer(7)?;
                continue;
            }
            0x40.. => cursor.read_integer(6)?,
            0x20.. => {
                cursor.read_integer(5)?;
                continue;
            }
            _ => cursor.read_integer(4)?,
        };
        let is_authority = match name {
            0 => cursor.read_string()?.decoded().is_some_and(|text| text == b":authority"),
            index => index == AUTHORITY,
        };
        let start = cursor.at;
        let value = cursor.read_string()?;
        if !is_authority {
            continue;
        }
        let valid = authority_replacement(&value.decoded()?)?;
        let mut replaced = Vec::with_capacity(block.len() + valid.len());
        replaced.extend_from_slice(&block[..start]);
        write_plain_string(&valid, &mut replaced);
        replaced.extend_from_slice(&block[cursor.at..]);
        return Some(replaced);
    }
}

/// Returns a valid authority of the same length as `value`, or `None` if `value` is valid or empty.
///
/// Letters, digits and dots are kept, so that the address is still recognizable. Colons are
/// replaced, because they are valid only in some positions.
fn authority_replacement(value: &[u8]) -> Option<Vec<u8>> {
    if value.is_empty() || Authority::try_from(value).is_ok() {
        return None;
    }
    let is_kept = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'.';
    Some(value.iter().map(|&byte| if is_kept(byte) { byte } else { FILLER }).collect())
}

/// A position in a header block. All methods return `None` if the block is too short or malformed.
struct Cursor<'block> {
    block: &'block [u8],
    at: usize,
}

/// An encoded string in a header block.
struct EncodedString<'block> {
    huffman: bool,
    bytes: &'block [u8],
}

impl<'block> Cursor<'block> {
    fn read_byte(&mut self) -> Option<u8> {
        let byte = *self.block.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    /// Reads an integer that begins in the low `prefix` bits of a byte and continues in further
    /// bytes if these bits are all ones (RFC 7541 §5.1). Values from 2²⁸ on are rejected; valid
    /// blocks do not contain them.
    fn read_integer(&mut self, prefix: u32) -> Option<usize> {
        let max = (1 << prefix) - 1;
        let mut value = usize::from(self.read_byte()?) & max;
        if value < max {
            return Some(value);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.read_byte()?;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    /// Reads a string. It begins with a flag for Huffman coding and its length (RFC 7541 §5.2).
    fn read_string(&mut self) -> Option<EncodedString<'block>> {
        let huffman = self.block.get(self.at)? & 0x80 != 0;
        let length = self.read_integer(7)?;
        let bytes = self.block.get(self.at..self.at + length)?;
        self.at += length;
        Some(EncodedString { huffman, bytes })
    }
}

impl EncodedString<'_> {
    fn decoded(&self) -> Option<Vec<u8>> {
        if self.huffman { from_huffman(self.bytes) } else { Some(self.bytes.to_vec()) }
    }
}

/// Appends a string without Huffman coding. A length of 127 or more continues in further bytes, 7
/// bits in each (RFC 7541 §5.1).
fn write_plain_string(string: &[u8], block: &mut Vec<u8>) {
    const MAX: u8 = 0x7f;
    match u8::try_from(string.len()) {
        Ok(length) if length < MAX => block.push(length),
        _ => {
            block.push(MAX);
            let mut left = string.len() - usize::from(MAX);
            while left >= 0x80 {
                block.push((left & 0x7f) as u8 | 0x80);
                left >>= 7;
            }
            block.push(left as u8);
        }
    }
    block.extend_from_slice(string);
}

/// Length of each byte's Huffman code, in bits (RFC 7541 appendix B).
///
/// The code is canonical: codes of the same length are consecutive numbers in the order of their
/// bytes, and the first code of each length follows from the previous length. So the lengths define
/// the whole code.
#[rustfmt::skip]
const CODE_BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];

/// Length of the longest code, in bits.
const MAX_CODE_BITS: usize = 30;

/// The codes, grouped by their length in bits.
const CODES: [Codes; MAX_CODE_BITS + 1] = codes();

/// All bytes, ordered by their codes.
const BYTES_BY_CODE: [u8; 256] = bytes_by_code();

/// All codes of one length.
#[derive(Clone, Copy)]
struct Codes {
    first: u32,
    count: u32,
    /// Position of the first code's byte in [`BYTES_BY_CODE`].
    rank: u32,
}

/// Computes [`CODES`] from the lengths in [`CODE_BITS`].
const fn codes() -> [Codes; MAX_CODE_BITS + 1] {
    let mut codes = [Codes { first: 0, count: 0, rank: 0 }; MAX_CODE_BITS + 1];
    let mut byte = 0;
    while byte < CODE_BITS.len() {
        codes[CODE_BITS[byte] as usize].count += 1;
        byte += 1;
    }
    let mut bits = 1;
    while bits < codes.len() {
        let shorter = codes[bits - 1];
        codes[bits].first = (shorter.first + shorter.count) << 1;
        codes[bits].rank = shorter.rank + shorter.count;
        bits += 1;
    }
    codes
}

/// Computes [`BYTES_BY_CODE`]: sorts the bytes by the length of their code, then by their value.
const fn bytes_by_code() -> [u8; 256] {
    let mut bytes = [0; 256];
    let mut rank = 0;
    let mut bits = 1;
    while bits <= MAX_CODE_BITS {
        let mut byte = 0;
        while byte < CODE_BITS.len() {
            if CODE_BITS[byte] as usize == bits {
                bytes[rank] = byte as u8;
                rank += 1;
            }
            byte += 1;
        }
        bits += 1;
    }
    bytes
}

/// Decodes a Huffman-coded string. Returns `None` if it is malformed (RFC 7541 §5.2).
fn from_huffman(encoded: &[u8]) -> Option<Vec<u8>> {
    // The shortest code has 5 bits.
    let mut decoded = Vec::with_capacity(encoded.len() * 8 / 5);
    let (mut code, mut bits) = (0_u32, 0_usize);
    for byte in encoded {
        for bit in (0..8).rev() {
            code = code << 1 | u32::from(byte >> bit & 1);
            bits += 1;
            // If 30 bits match no code, they are the end-of-string symbol. It is not allowed
            // here.
            let Codes { first, count, rank } = *CODES.get(bits)?;
            let nth = code.checked_sub(first)?;
            if nth < count {
                decoded.push(BYTES_BY_CODE[(rank + nth) as usize]);
                (code, bits) = (0, 0);
            }
        }
    }
    // The rest of the last byte must be filled with ones.
    (bits < 8 && code == (1 << bits) - 1).then_some(decoded)
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Encodes a string with Huffman coding.
    pub(crate) fn to_huffman(plain: &[u8]) -> Vec<u8> {
        let mut bits = Vec::new();
        for byte in plain {
            let Codes { first, rank, .. } = CODES[usize::from(CODE_BITS[usize::from(*byte)])];
            let at = BYTES_BY_CODE.iter().position(|other| other == byte).expect("all are there");
            let code = first + at as u32 - rank;
            bits.extend((0..CODE_BITS[usize::from(*byte)]).rev().map(|bit| code >> bit & 1));
        }
        bits.resize(bits.len().next_multiple_of(8), 1);
        bits.chunks(8).map(|byte| byte.iter().fold(0, |sum, bit| sum << 1 | *bit as u8)).collect()
    }

    /// Encodes a field with a literal value. The byte `first` contains the representation and the
    /// index of the name.
    pub(crate) fn literal(first: u8, value: &[u8], huffman: bool) -> Vec<u8> {
        let mut block = vec![first];
        let at = block.len();
        write_plain_string(&if huffman { to_huffman(value) } else { value.to_vec() }, &mut block);
        block[at] |= u8::from(huffman) << 7;
        block
    }

    #[test]
    fn an_authority_with_a_literal_name_is_replaced() {
        for huffman in [false, true] {
            let field = |value: &[u8]| {
                let mut block = literal(0x40, b":authority", huffman);
                write_plain_string(value, &mut block);
                block
            };
            assert_eq!(with_valid_authority(&field(b"a:1,b:2")), Some(field(b"a-1-b-2")));
            assert_eq!(with_valid_authority(&field(b"a:1")), None);
        }
    }

    #[test]
    fn the_huffman_code_is_that_of_the_rfc() {
        // RFC 7541 appendix C.4.1, C.6.1 and C.6.3.
        for (plain, encoded) in [
            (&b"www.example.com"[..], "f1e3c2e5f23a6ba0ab90f4ff"),
            (b"Mon, 21 Oct 2013 20:13:21 GMT", "d07abe941054d444a8200595040b8166e082a62d1bff"),
            (
                b"foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1",
                "94e7821dd7f2e6c7b335dfdfcd5b3960d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b\
                 1063d5007",
            ),
        ] {
            let hex: String = to_huffman(plain).iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, encoded);
            assert_eq!(from_huffman(&to_huffman(plain)).as_deref(), Some(plain));
        }
    }

    #[test]
    fn invalid_padding_of_a_huffman_string_is_rejected() {
        for (encoded, expected) in [
            (&[][..], Some(&b""[..])),
            (&[0x07], Some(b"0")),
            // Padding that contains a zero bit.
            (&[0x00], None),
            // Padding with a whole byte.
            (&[0x07, 0xff], None),
            // The end-of-string code itself.
            (&[0xff, 0xff, 0xff, 0xff], None),
        ] {
            assert_eq!(from_huffman(encoded).as_deref(), expected, "{encoded:02x?}");
        }
    }

    #[test]
    fn only_an_invalid_authority_is_replaced() {
        // `:method POST`, a table size update, and `te: trailers` with a literal name.
        let before = [0x83, 0x3f, 0xe1, 0x1f];
        let after = b"\x40\x02te\x08trailers\xbe";
        let long: String = "/".repeat(300);
        for (value, expected) in [
            ("127.0.0.1:2379", None),
            ("[::1]:2379", None),
            ("", None),
            ("http://127.0.0.1:2379", Some("http---127.0.0.1-2379".to_owned())),
            ("#initially=[a:1;b:2]", Some("-initially--a-1-b-2-".to_owned())),
            ("a/b", Some("a-b".to_owned())),
            ("ä", Some("--".to_owned())),
            (&long, Some("-".repeat(300))),
        ] {
            // The dynamic table gets the literal, does not get it, or must never get it.
            for (first, huffman) in
                [0x41, 0x01, 0x11].into_iter().flat_map(|first| [(first, false), (first, true)])
            {
                let around = |field: &[u8]| [&before[..], field, after].concat();
                let block = around(&literal(first, value.as_bytes(), huffman));
                let expected = expected
                    .as_ref()
                    .map(|expected| around(&literal(first, expected.as_bytes(), false)));
                assert_eq!(with_valid_authority(&block), expected, "{value} {first:02x} {huffman}");
            }
        }
    }

    #[test]
    fn an_undecodable_block_is_not_changed() {
        for block in [
            &b""[..],
            // Ends within a name index, a length, a value.
            b"\x7f",
            b"\x41",
            b"\x41\x03a/",
            // A length that never ends.
            b"\x41\x7f\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
            // A value that is not a valid Huffman code.
            b"\x41\x81\x00",
            // `:authority` from the static table, whose value is empty.
            b"\x81",
        ] {
            assert_eq!(with_valid_authority(block), None, "{block:02x?}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_can_be_encoded_and_decoded(plain: Vec<u8>) {
            prop_assert_eq!(from_huffman(&to_huffman(&plain)), Some(plain));
        }

        #[test]
        fn a_replacement_is_valid_and_has_the_same_length(value: Vec<u8>) {
            if let Some(valid) = authority_replacement(&value) {
                prop_assert_eq!(valid.len(), value.len());
                prop_assert!(Authority::try_from(&valid[..]).is_ok());
            }
        }

        #[test]
        fn a_replaced_block_is_not_replaced_again(block: Vec<u8>) {
            if let Some(replaced) = with_valid_authority(&block) {
                prop_assert_eq!(with_valid_authority(&replaced), None);
            }
        }
    }
}
