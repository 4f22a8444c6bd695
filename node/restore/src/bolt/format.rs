//! The fields of a bbolt file: page header, meta page, elements of branches and leaves.
//!
//! All integers are little endian. A page's number is its offset in the file divided by the page
//! size. Each page begins with a header:
//!
//! ```text
//!  0          8       10      12         16
//!  ┌──────────┬───────┬───────┬──────────┬─
//!  │ number   │ kind  │ count │ overflow │ …     overflow: number of pages that continue this one
//!  └──────────┴───────┴───────┴──────────┴─
//! ```
//!
//! In a meta page (kind 4), these fields follow from byte 16 on:
//!
//! ```text
//!  0       4         8       12      16     24         32         40      48      56         64
//!  ┌───────┬─────────┬───────┬───────┬──────┬──────────┬──────────┬───────┬───────┬──────────┐
//!  │ magic │ version │ page  │ flags │ root │ root's   │ page of  │ count │ trans-│ FNV-64a  │
//!  │       │ 2       │ size  │ 0     │ page │ sequence │ freelist │of pages│action │ of 0..56 │
//!  └───────┴─────────┴───────┴───────┴──────┴──────────┴──────────┴───────┴───────┴──────────┘
//! ```
//!
//! Pages 0 and 1 are meta pages. If both are valid, the one with the higher transaction number is
//! used. A leaf (kind 2) or branch (kind 1) has `count` elements of 16 bytes, and after them their
//! keys and values in the same order:
//!
//! ```text
//!   leaf    │ flags u32 │ position u32 │ key bytes u32 │ value bytes u32 │
//!   branch  │ position u32 │ key bytes u32 │ child page u64              │
//! ```
//!
//! A position is where the element's key begins, counted from the start of the element. The key in
//! a branch element is equal to the first key of its child page, or less. Flag 1 in a leaf element
//! means that the value is a bucket: root page u64, sequence u64. If the root page is 0, the bucket
//! is *inline*: it has no pages of its own, and its only leaf follows in the value.
//!
//! Source: `etcd-io/bbolt`, the structures of `page.go`, `bucket.go` and `db.go`.

use std::fmt;

/// Length of a page header in bytes.
pub(crate) const HEADER_BYTES: usize = 16;
/// Length of an element in a leaf or branch, in bytes.
pub(crate) const ELEMENT_BYTES: usize = 16;
/// Length of a bucket's value in bytes: root page and sequence.
pub(crate) const BUCKET_BYTES: usize = 16;
/// Length of the used part of a meta page in bytes, with its header.
pub(crate) const META_BYTES: usize = HEADER_BYTES + 64;
/// Flag of a leaf element whose value is a bucket.
pub(crate) const BUCKET_FLAG: u32 = 1;
/// Kind of a page that lists free pages.
pub(crate) const FREELIST_KIND: u16 = 0x10;
/// A meta page has this number instead of the freelist's page if the file has no list of free
/// pages.
const NO_FREELIST: u64 = u64::MAX;
/// Maximum length of a key in bbolt, in bytes.
pub(crate) const MAX_KEY_BYTES: usize = 32_768;
/// Maximum length of a value in bbolt, in bytes.
pub(crate) const MAX_VALUE_BYTES: usize = (1 << 31) - 2;

const META_KIND: u16 = 4;
const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;

/// Kind of a page in a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Keys with child pages.
    Branch = 1,
    /// Keys with values.
    Leaf = 2,
}

/// Page size in bytes: a power of two from 1 KiB to 64 KiB.
///
/// The file has the page size of the machine on which etcd created it, also on other machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageSize(u32);

impl PageSize {
    /// Smallest supported page size.
    pub const MIN: Self = Self(1 << 10);
    /// Largest supported page size.
    pub const MAX: Self = Self(1 << 16);

    /// Returns the page size of `bytes`; `None` if `bytes` is not a valid page size.
    #[must_use]
    pub fn new(bytes: u32) -> Option<Self> {
        let fits = (Self::MIN.0..=Self::MAX.0).contains(&bytes) && bytes.is_power_of_two();
        fits.then_some(Self(bytes))
    }

    /// Returns all page sizes, smallest first.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (Self::MIN.0.trailing_zeros()..=Self::MAX.0.trailing_zeros()).map(|bits| Self(1 << bits))
    }

    /// Returns the size in bytes.
    #[must_use]
    pub fn bytes(self) -> u64 {
        u64::from(self.0)
    }

    /// Returns the size in bytes as a `usize`, for slices.
    pub(crate) fn len(self) -> usize {
        self.0 as usize
    }
}

impl Default for PageSize {
    /// Returns 4 KiB, the page size of most machines.
    fn default() -> Self {
        Self(4096)
    }
}

/// The fields of a meta page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// Page size.
    pub page_size: PageSize,
    /// Root page of the root bucket.
    pub root: u64,
    /// Page that lists the free pages; `None` if the file has no such list.
    pub freelist: Option<u64>,
    /// Number of pages; every page number is below it.
    pub pages: u64,
    /// Number of the transaction that wrote this meta page.
    pub transaction: u64,
}

/// Why a meta page is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetaFault {
    /// The file ends before or within this meta page.
    Missing,
    /// Its magic number is not bbolt's.
    Magic(u32),
    /// The version of the format is not supported.
    Version(u32),
    /// Its page size is invalid, or does not match its position in the file.
    PageSize(u32),
    /// Its checksum is wrong.
    Checksum,
    /// The root page is a meta page, or beyond the last page.
    Root(u64),
}

impl fmt::Display for MetaFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => write!(f, "the file ends before it"),
            Self::Magic(found) => write!(f, "its magic number is {found:#010x}"),
            Self::Version(found) => write!(f, "its version is {found}, not {VERSION}"),
            Self::PageSize(found) => write!(f, "its page size is {found}"),
            Self::Checksum => write!(f, "its checksum is wrong"),
            Self::Root(page) => write!(f, "its root bucket is in page {page}"),
        }
    }
}

impl Meta {
    /// Encodes the used part of the meta page with the given page number.
    pub(crate) fn encode(&self, number: u64) -> Vec<u8> {
        let Self { page_size, root, freelist, pages, transaction } = *self;
        let mut page = header(number, META_KIND, 0, 0).to_vec();
        for word in [MAGIC, VERSION, page_size.0, 0] {
            page.extend(word.to_le_bytes());
        }
        for word in [root, 0, freelist.unwrap_or(NO_FREELIST), pages, transaction] {
            page.extend(word.to_le_bytes());
        }
        page.extend(fnv64a(&page[HEADER_BYTES..]).to_le_bytes());
        page
    }

    /// Decodes a meta page; ignores the bytes after its fields.
    pub(crate) fn decode(page: &[u8]) -> Result<Self, MetaFault> {
        if page.len() < META_BYTES {
            return Err(MetaFault::Missing);
        }
        let meta = &page[HEADER_BYTES..META_BYTES];
        if u32_at(meta, 0) != MAGIC {
            return Err(MetaFault::Magic(u32_at(meta, 0)));
        }
        if u32_at(meta, 4) != VERSION {
            return Err(MetaFault::Version(u32_at(meta, 4)));
        }
        if fnv64a(&meta[..56]) != u64_at(meta, 56) {
            return Err(MetaFault::Checksum);
        }
        let bytes = u32_at(meta, 8);
        let page_size = PageSize::new(bytes).ok_or(MetaFault::PageSize(bytes))?;
        let (root, pages) = (u64_at(meta, 16), u64_at(meta, 40));
        // Pages 0 and 1 are the meta pages.
        if root < 2 || root >= pages {
            return Err(MetaFault::Root(root));
        }
        let freelist = Some(u64_at(meta, 32)).filter(|page| *page != NO_FREELIST);
        Ok(Self { page_size, root, freelist, pages, transaction: u64_at(meta, 48) })
    }
}

/// Returns a page header.
pub(crate) fn header(number: u64, kind: u16, count: u16, overflow: u32) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..8].copy_from_slice(&number.to_le_bytes());
    header[8..10].copy_from_slice(&kind.to_le_bytes());
    header[10..12].copy_from_slice(&count.to_le_bytes());
    header[12..].copy_from_slice(&overflow.to_le_bytes());
    header
}

/// Returns the integer at the offset `at`. Panics if `bytes` is too short.
pub(crate) fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

/// Returns the integer at the offset `at`. Panics if `bytes` is too short.
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from(u16_at(bytes, at)) | u32::from(u16_at(bytes, at + 2)) << 16
}

/// Returns the integer at the offset `at`. Panics if `bytes` is too short.
pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from(u32_at(bytes, at)) | u64::from(u32_at(bytes, at + 4)) << 32
}

/// Returns the FNV-64a hash, which is the checksum of a meta page.
fn fnv64a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// An error shows at most this number of bytes of a key.
const ESCAPED_BYTES: usize = 40;

/// Formats bytes for an error: escaped if they are not printable ASCII, and shortened if they are
/// long.
pub(crate) struct Escaped<'a>(pub(crate) &'a [u8]);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.0[..self.0.len().min(ESCAPED_BYTES)];
        write!(f, "\"{}\"", shown.escape_ascii())?;
        if shown.len() < self.0.len() {
            write!(f, "… ({} bytes)", self.0.len())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_fnv_64a() {
        // Test vectors from the authors' draft, `draft-eastlake-fnv`.
        assert_eq!(fnv64a(b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(fnv64a(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(fnv64a(b"foobar"), 0x8594_4171_f739_67e8);
    }

    #[test]
    fn a_meta_page_reads_back() {
        for freelist in [Some(2), None] {
            let meta =
                Meta { page_size: PageSize::MAX, root: 9, freelist, pages: 10, transaction: 7 };
            assert_eq!(Meta::decode(&meta.encode(1)), Ok(meta));
        }
    }

    #[test]
    fn every_flipped_bit_in_the_fields_of_a_meta_page_is_found() {
        let meta = Meta {
            page_size: PageSize::default(),
            root: 9,
            freelist: Some(2),
            pages: 10,
            transaction: 7,
        };
        for bit in HEADER_BYTES * 8..META_BYTES * 8 {
            let mut page = meta.encode(0);
            page[bit / 8] ^= 1 << (bit % 8);
            assert!(Meta::decode(&page).is_err(), "bit {bit}");
        }
        for length in 0..META_BYTES {
            assert_eq!(Meta::decode(&meta.encode(0)[..length]), Err(MetaFault::Missing));
        }
    }

    #[test]
    fn a_page_size_is_a_power_of_two_within_bounds() {
        for (bytes, valid) in
            [(0, false), (512, false), (1024, true), (4097, false), (65536, true), (131_072, false)]
        {
            assert_eq!(PageSize::new(bytes).is_some(), valid, "{bytes}");
        }
        assert_eq!(PageSize::all().count(), 7);
    }

    #[test]
    fn a_long_key_is_shortened() {
        assert_eq!(Escaped(b"a\x00b").to_string(), r#""a\x00b""#);
        assert!(Escaped(&[b'x'; 99]).to_string().ends_with("x\"… (99 bytes)"));
    }
}
