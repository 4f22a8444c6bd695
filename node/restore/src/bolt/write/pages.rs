//! Encodes nodes into pages, numbers them and writes them in file order.

use std::io::{self, Write};

use crate::bolt::format::{
    BUCKET_FLAG, ELEMENT_BYTES, FREELIST_KIND, HEADER_BYTES, Kind, Meta, PageSize, header,
};

use super::WriteError;

/// Content of an element besides its key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Content<'a> {
    /// In a leaf: the value of a pair.
    Value(&'a [u8]),
    /// In a leaf of the root bucket: a bucket's root page and sequence.
    Bucket(&'a [u8]),
    /// In a branch: the child page.
    Child(u64),
}

/// A node that is being filled. It becomes one page, and overflow pages if it is longer than a
/// page.
#[derive(Clone, Debug)]
pub(super) struct Node {
    kind: Kind,
    elements: Vec<Element>,
    /// Keys and values, as they are written after the elements.
    body: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Element {
    /// Offset of its key in the body.
    offset: usize,
    key_bytes: usize,
    value_bytes: usize,
    kind: ElementKind,
}

#[derive(Clone, Debug)]
enum ElementKind {
    Value,
    Bucket,
    Child(u64),
}

impl Node {
    pub(super) fn new(kind: Kind) -> Self {
        Self { kind, elements: Vec::new(), body: Vec::new() }
    }

    /// Returns its length in the file, without the padding of its last page.
    pub(super) fn bytes(&self) -> usize {
        HEADER_BYTES + self.elements.len() * ELEMENT_BYTES + self.body.len()
    }

    pub(super) fn first_key(&self) -> Option<&[u8]> {
        let first = self.elements.first()?;
        Some(&self.body[first.offset..first.offset + first.key_bytes])
    }

    pub(super) fn push(&mut self, key: &[u8], content: Content<'_>) {
        let (kind, value) = match content {
            Content::Value(value) => (ElementKind::Value, value),
            Content::Bucket(value) => (ElementKind::Bucket, value),
            Content::Child(page) => (ElementKind::Child(page), &[][..]),
        };
        self.elements.push(Element {
            offset: self.body.len(),
            key_bytes: key.len(),
            value_bytes: value.len(),
            kind,
        });
        self.body.extend(key);
        self.body.extend(value);
    }

    pub(super) fn clear(&mut self) {
        self.elements.clear();
        self.body.clear();
    }

    /// Encodes the header and the elements, which come before the body.
    fn head(&self, number: u64, overflow: u32) -> Vec<u8> {
        let count =
            u16::try_from(self.elements.len()).expect("a node with short pairs ends with its page");
        let mut head = header(number, self.kind as u16, count, overflow).to_vec();
        for (at, element) in self.elements.iter().enumerate() {
            // The distance from the start of this element to its key: the elements from this one
            // on, and the part of the body before the key.
            let position = to_u32((self.elements.len() - at) * ELEMENT_BYTES + element.offset);
            let (key, value) = (to_u32(element.key_bytes), to_u32(element.value_bytes));
            let words = match element.kind {
                ElementKind::Value => [0, position, key, value],
                ElementKind::Bucket => [BUCKET_FLAG, position, key, value],
                ElementKind::Child(page) => [position, key, page as u32, (page >> 32) as u32],
            };
            head.extend(words.iter().flat_map(|word| word.to_le_bytes()));
        }
        head
    }
}

/// Converts a length, a position or a number of pages to a 32-bit integer, as the file has it.
fn to_u32(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("a node fits in a page, or has few elements of limited length")
}

/// The pages of a file in order: counted and, in the second pass, also written.
pub(super) struct Pages<'a> {
    size: PageSize,
    /// Number of the next page.
    next: u64,
    second_pass: Option<SecondPass<'a>>,
}

/// The output and the planned number of pages of a second pass.
struct SecondPass<'a> {
    out: &'a mut dyn Write,
    planned: u64,
}

impl<'a> Pages<'a> {
    /// Returns the pages of a first pass, which are only counted.
    pub(super) fn first_pass(size: PageSize) -> Self {
        // Pages 0 to 2 are the two meta pages and the freelist.
        Self { size, next: 3, second_pass: None }
    }

    /// Returns the pages of a second pass; writes the meta pages and the freelist.
    pub(super) fn second_pass(meta: &Meta, out: &'a mut dyn Write) -> io::Result<Self> {
        for number in 0..2 {
            // The page with the higher transaction number is used; bbolt's next write replaces the
            // other one.
            let page = Meta { transaction: meta.transaction + number, ..*meta }.encode(number);
            write_padded(out, &[&page], meta.page_size)?;
        }
        write_padded(out, &[&header(2, FREELIST_KIND, 0, 0)], meta.page_size)?;
        let second_pass = SecondPass { out, planned: meta.pages };
        Ok(Self { size: meta.page_size, next: 3, second_pass: Some(second_pass) })
    }

    /// Returns the pages after the first `written` ones of a file. Their number is not planned.
    pub(super) fn appended(size: PageSize, written: u64, out: &'a mut dyn Write) -> Self {
        Self { size, next: written, second_pass: Some(SecondPass { out, planned: u64::MAX }) }
    }

    pub(super) fn size(&self) -> PageSize {
        self.size
    }

    /// Returns the number of pages so far.
    pub(super) fn len(&self) -> u64 {
        self.next
    }

    /// Appends a node to the file; returns its page number.
    pub(super) fn put(&mut self, node: &Node) -> Result<u64, WriteError> {
        let number = self.next;
        let pages = node.bytes().div_ceil(self.size.len());
        self.next += pages as u64;
        if let Some(second_pass) = &mut self.second_pass {
            if self.next > second_pass.planned {
                return Err(WriteError::Changed { planned: second_pass.planned, page: number });
            }
            let head = node.head(number, to_u32(pages - 1));
            write_padded(second_pass.out, &[&head, &node.body], self.size)?;
        }
        Ok(number)
    }
}

/// Writes `parts`, then zeros to the end of the page.
pub(super) fn write_padded(out: &mut dyn Write, parts: &[&[u8]], size: PageSize) -> io::Result<()> {
    const ZEROS: [u8; 1024] = [0; 1024];
    let mut length = 0;
    for part in parts {
        out.write_all(part)?;
        length += part.len();
    }
    let mut rest = length.next_multiple_of(size.len()) - length;
    while rest > 0 {
        let count = rest.min(ZEROS.len());
        out.write_all(&ZEROS[..count])?;
        rest -= count;
    }
    Ok(())
}
