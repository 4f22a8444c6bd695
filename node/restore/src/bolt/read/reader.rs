//! Opens a file and finds its buckets.

use std::io::{self, Read, Seek, SeekFrom};

use crate::bolt::format::{
    BUCKET_BYTES, Escaped, FREELIST_KIND, META_BYTES, Meta, MetaFault, PageSize, u64_at,
};

use super::ReadError;
use super::node::Node;
use super::walk::{Pairs, Walk};

/// An open image, in a file or, with [`io::Cursor`], in memory.
///
/// Reads a page only when it is needed, and keeps only the pages on the path from a root to one
/// leaf in memory. Ignores bytes after the last page, such as a snapshot's hash.
#[derive(Debug)]
pub struct Reader<R> {
    source: R,
    meta: Meta,
    damaged_meta: Option<(u64, MetaFault)>,
    oversized: Option<u64>,
}

impl<R: Read + Seek> Reader<R> {
    /// Opens an image with the newer of its valid meta pages.
    ///
    /// # Errors
    /// A file that is not a bbolt database or is truncated, and I/O errors.
    pub fn open(source: R) -> Result<Self, ReadError> {
        Self::open_at(source, true)
    }

    /// Like [`Self::open`], with the older meta page: the image before its last transaction.
    pub fn open_older(source: R) -> Result<Self, ReadError> {
        Self::open_at(source, false)
    }

    fn open_at(source: R, newer: bool) -> Result<Self, ReadError> {
        let (reader, file_bytes) = Self::read_meta(source, newer)?;
        let Meta { pages, page_size, .. } = reader.meta;
        let expected = u128::from(pages) * u128::from(page_size.bytes());
        if expected > u128::from(file_bytes) {
            return Err(ReadError::Short { pages, expected, found: file_bytes });
        }
        Ok(reader)
    }

    /// Opens an image that may be truncated, with its newer or its older meta page. The missing
    /// pages count as damaged.
    ///
    /// # Errors
    /// A file without a valid meta page, and I/O errors.
    pub fn open_part(source: R, newer: bool) -> Result<Self, ReadError> {
        let (mut reader, file_bytes) = Self::read_meta(source, newer)?;
        reader.meta.pages = reader.meta.pages.min(file_bytes / reader.meta.page_size.bytes());
        Ok(reader)
    }

    /// Also returns the length of the file, in bytes.
    fn read_meta(mut source: R, newer: bool) -> Result<(Self, u64), ReadError> {
        let file_bytes = source.seek(SeekFrom::End(0))?;
        let first = meta_at(&mut source, 0)?;
        let second = match &first {
            Ok(meta) => meta_at(&mut source, meta.page_size.bytes())?
                .and_then(|second| check_page_size(second, meta.page_size)),
            Err(_) => second_meta(&mut source)?,
        };
        let (meta, damaged_meta) = match (first, second) {
            (Ok(first), Ok(second)) if (second.transaction > first.transaction) == newer => {
                (second, None)
            }
            (Ok(first), Ok(_)) => (first, None),
            (Ok(first), Err(fault)) => (first, Some((1, fault))),
            (Err(fault), Ok(second)) => (second, Some((0, fault))),
            (Err(first), Err(second)) => return Err(ReadError::NoMeta { first, second }),
        };
        Ok((Self { source, meta, damaged_meta, oversized: None }, file_bytes))
    }

    /// Returns the meta page that is used.
    #[must_use]
    pub fn meta(&self) -> &Meta {
        &self.meta
    }

    /// Returns the page number of the invalid meta page, if there is one, and why it is invalid. If
    /// the invalid page was the newer one, the last transaction is missing in all buckets.
    #[must_use]
    pub fn damaged_meta(&self) -> Option<(u64, MetaFault)> {
        self.damaged_meta
    }

    /// Returns the first page read so far that claims more overflow pages than its data needs. Its
    /// pairs are right, but etcd does not start if one of those pages is used by another.
    #[must_use]
    pub fn oversized_page(&self) -> Option<u64> {
        self.oversized
    }

    /// Checks the list of free pages, if the file has one. This reader does not need the list, but
    /// etcd does.
    ///
    /// # Errors
    /// Damage in the list, and I/O errors.
    pub fn check_freelist(&mut self) -> Result<(), ReadError> {
        let Meta { freelist: Some(page), pages, page_size, .. } = self.meta else { return Ok(()) };
        let fault = |fault| Err(ReadError::damaged(page, fault));
        if !(2..pages).contains(&page) {
            return fault("it is not in the file");
        }
        self.source.seek(SeekFrom::Start(page * page_size.bytes()))?;
        let mut source = io::BufReader::new(&mut self.source);
        let mut word = || {
            let mut bytes = [0; 8];
            source.read_exact(&mut bytes).map(|()| u64::from_le_bytes(bytes))
        };
        let (number, kind_and_count) = (word()?, word()?);
        if number != page || kind_and_count as u16 != FREELIST_KIND {
            return fault("it is not a list of free pages");
        }
        // A count that does not fit into the header is the first element.
        let count = match (kind_and_count >> 16) as u16 {
            u16::MAX => word()?,
            count => count.into(),
        };
        let mut previous = 1;
        for _ in 0..count {
            let free = word()?;
            if free <= previous || free >= pages {
                return fault("it lists a page twice, out of order, or outside the file");
            }
            previous = free;
        }
        Ok(())
    }

    /// Returns the names of all buckets, ascending.
    ///
    /// # Errors
    /// Damage in the root bucket, and I/O errors.
    pub fn buckets(&mut self) -> Result<Vec<Vec<u8>>, ReadError> {
        let mut names = Vec::new();
        self.visit_buckets(|name, _, _| {
            names.push(name.to_vec());
            None::<()>
        })?;
        Ok(names)
    }

    /// Returns an iterator over a bucket's pairs, ascending by key; `None` if the bucket does not
    /// exist.
    ///
    /// # Errors
    /// Damage on the path to the bucket's root page, and I/O errors.
    pub fn bucket(&mut self, name: &[u8]) -> Result<Option<Pairs<'_, R>>, ReadError> {
        let found = self
            .visit_buckets(|other, page, value| (other == name).then(|| (page, value.to_vec())))?;
        let Some((page, value)) = found else { return Ok(None) };
        if value.len() < BUCKET_BYTES {
            let fault = format!("bucket {} has {} bytes", Escaped(name), value.len());
            return Err(ReadError::damaged(page, fault));
        }
        let walk = match u64_at(&value, 0) {
            0 => Walk::inline(
                &mut self.source,
                self.meta,
                &mut self.oversized,
                Node::parse(page, value[BUCKET_BYTES..].to_vec())?,
            )?,
            root => Walk::new(&mut self.source, self.meta, &mut self.oversized, root)?,
        };
        Ok(Some(Pairs::new(walk)))
    }

    /// Calls `visit` with each bucket's name, the page that contains its element, and its value;
    /// stops when `visit` returns a value.
    fn visit_buckets<T>(
        &mut self,
        mut visit: impl FnMut(&[u8], u64, &[u8]) -> Option<T>,
    ) -> Result<Option<T>, ReadError> {
        let root = self.meta.root;
        let mut walk = Walk::new(&mut self.source, self.meta, &mut self.oversized, root)?;
        while let Some((leaf, element)) = walk.next()? {
            let name = leaf.bytes(&element.key);
            if !element.is_bucket {
                let fault = format!("the root bucket has a pair {}", Escaped(name));
                return Err(ReadError::damaged(leaf.page(), fault));
            }
            if let Some(found) = visit(name, leaf.page(), leaf.bytes(&element.value)) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

/// Reads the meta page at the offset `start`.
fn meta_at(
    source: &mut (impl Read + Seek),
    start: u64,
) -> Result<Result<Meta, MetaFault>, io::Error> {
    source.seek(SeekFrom::Start(start))?;
    let mut page = Vec::with_capacity(META_BYTES);
    source.take(META_BYTES as u64).read_to_end(&mut page)?;
    Ok(Meta::decode(&page))
}

/// Finds the second meta page if the first one is invalid. The second one begins after one page,
/// but the page size is unknown, so this tries every size.
fn second_meta(source: &mut (impl Read + Seek)) -> Result<Result<Meta, MetaFault>, io::Error> {
    let mut fault = None;
    for size in PageSize::all() {
        match meta_at(source, size.bytes())?.and_then(|meta| check_page_size(meta, size)) {
            Ok(meta) => return Ok(Ok(meta)),
            // There is no meta page at this position. If there is a damaged meta page at another
            // position, its fault is reported instead.
            Err(found @ (MetaFault::Missing | MetaFault::Magic(_))) => {
                fault = fault.or(Some(found));
            }
            Err(found) => fault = Some(found),
        }
    }
    Ok(Err(fault.unwrap_or(MetaFault::Missing)))
}

/// Checks that a meta page has the page size that its position implies.
fn check_page_size(meta: Meta, size: PageSize) -> Result<Meta, MetaFault> {
    if meta.page_size == size {
        Ok(meta)
    } else {
        Err(MetaFault::PageSize(u32::try_from(meta.page_size.bytes()).unwrap_or(u32::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use crate::bolt::format::{BUCKET_FLAG, Kind, header};
    use crate::bolt::{Pair, Plan, WriteError};

    use super::*;

    /// Encodes the only element of a leaf, and after it its key and value. They begin 16 bytes
    /// after the start of the element, which is the element's length.
    fn element(flags: u32, key: &[u8], value: &[u8]) -> Vec<u8> {
        let words = [flags, 16, key.len() as u32, value.len() as u32];
        let mut bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        bytes.extend([key, value].concat());
        bytes
    }

    /// Returns an image whose root bucket has one element: the bucket `b` with this value.
    fn image(value: &[u8]) -> Vec<u8> {
        let fill = |image: &mut crate::bolt::Image<'_>| image.bucket(b"b");
        let plan = Plan::measure::<WriteError>(PageSize::MIN, fill).unwrap();
        let mut image = Vec::new();
        plan.write::<WriteError>(&mut image, fill).unwrap();
        // Page 3 is the bucket's leaf, page 4 the root bucket.
        let mut root = header(4, Kind::Leaf as u16, 1, 0).to_vec();
        root.extend(element(BUCKET_FLAG, b"b", value));
        image[4 * 1024..4 * 1024 + root.len()].copy_from_slice(&root);
        image
    }

    /// Returns the pairs of the bucket `b`, or the error text.
    fn pairs(image: &[u8]) -> Result<Vec<Pair>, String> {
        read(image).map_err(|error| error.to_string())
    }

    fn read(image: &[u8]) -> Result<Vec<Pair>, ReadError> {
        let mut reader = Reader::open(Cursor::new(image))?;
        reader.bucket(b"b")?.unwrap().collect()
    }

    #[test]
    fn an_inline_bucket_is_read() {
        let inline = |kind, count| {
            let head = [[0; BUCKET_BYTES], header(0, kind, count, 0)].concat();
            [head, element(0, b"k", b"v")].concat()
        };
        let one = Ok(vec![Pair { key: b"k".to_vec(), value: b"v".to_vec() }]);
        assert_eq!(pairs(&image(&inline(2, 1))), one);
        assert_eq!(pairs(&image(&inline(2, 0))), Ok(Vec::new()));
        for (value, expected) in [
            (inline(1, 0), "page 4: an inline bucket is a branch"),
            (inline(4, 1), "page 4: its kind 0x4 is not that of a tree page"),
            (inline(2, 9), "page 4: its 9 elements do not fit"),
            (inline(2, 1)[..20].to_vec(), "page 4: it ends within its header"),
            (vec![0; 15], "page 4: bucket \"b\" has 15 bytes"),
        ] {
            assert_eq!(pairs(&image(&value)), Err(expected.to_owned()));
        }
    }

    #[test]
    fn a_file_without_a_freelist_is_read() {
        // Root page 3 and sequence 0.
        let mut image = image(&[3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        let meta = *Reader::open(Cursor::new(&image)).unwrap().meta();
        let newer = Meta { freelist: None, transaction: 8, ..meta }.encode(0);
        image[..newer.len()].copy_from_slice(&newer);
        let reader = Reader::open(Cursor::new(&image)).unwrap();
        assert_eq!((reader.meta().freelist, reader.meta().transaction), (None, 8));
        assert_eq!(pairs(&image), Ok(Vec::new()));
    }

    #[test]
    fn the_second_meta_page_is_found_at_any_page_size() {
        for size in PageSize::all() {
            let fill = |image: &mut crate::bolt::Image<'_>| image.bucket(b"b");
            let plan = Plan::measure::<WriteError>(size, fill).unwrap();
            let mut image = Vec::new();
            plan.write::<WriteError>(&mut image, fill).unwrap();
            image[..META_BYTES].fill(0);
            let reader = Reader::open(Cursor::new(&image)).unwrap();
            assert_eq!(reader.meta().page_size, size);
            assert_eq!(reader.damaged_meta(), Some((0, MetaFault::Magic(0))));
        }
    }
}
