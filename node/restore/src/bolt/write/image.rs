//! The two passes of writing an image, and the interface for the caller that fills it.

use std::collections::BTreeMap;
use std::io::{BufWriter, Write};

use super::WriteError;
use super::pages::{Content, Pages};
use super::tree::Tree;
use crate::bolt::format::{BUCKET_BYTES, Meta, PageSize};
use crate::bolt::hash::HashingWriter;

/// An image that is being filled, one bucket after the other.
pub struct Image<'a> {
    pages: Pages<'a>,
    /// Name and tree of the current bucket, to which pairs are appended.
    current_bucket: Option<(Vec<u8>, Tree)>,
    /// Root pages of the finished buckets, by name.
    finished_buckets: BTreeMap<Vec<u8>, u64>,
    /// Tree of the first bucket just before it was finished, and the number of pages at that time.
    first_tree: Option<(Tree, u64)>,
}

impl<'a> Image<'a> {
    /// Returns an image whose current bucket already has pairs.
    pub(super) fn resume(pages: Pages<'a>, bucket: (Vec<u8>, Tree)) -> Self {
        Self { current_bucket: Some(bucket), ..Self::new(pages) }
    }

    fn new(pages: Pages<'a>) -> Self {
        Self { pages, current_bucket: None, finished_buckets: BTreeMap::new(), first_tree: None }
    }

    /// Returns the unfinished tree of the first bucket, and the number of pages that it needs.
    pub(super) fn into_first_tree(self) -> (Tree, u64) {
        self.first_tree.expect("a resumed image has a bucket, and was finished")
    }

    /// Begins a bucket, to which the following pairs belong. Buckets can come in any order and can
    /// be empty, but each name comes only once.
    ///
    /// # Errors
    /// [`WriteError::BucketTwice`], and I/O errors of the output.
    pub fn bucket(&mut self, name: &[u8]) -> Result<(), WriteError> {
        self.finish_bucket()?;
        if self.finished_buckets.contains_key(name) {
            return Err(WriteError::BucketTwice(name.to_vec()));
        }
        self.current_bucket = Some((name.to_vec(), Tree::new(name)));
        Ok(())
    }

    /// Appends a pair to the current bucket.
    ///
    /// `key` has 1 to 32,768 bytes and is greater than all earlier keys of the bucket. `value` has
    /// at most 2^31 - 2 bytes.
    ///
    /// # Errors
    /// An invalid pair, and I/O errors of the output.
    pub fn pair(&mut self, key: &[u8], value: &[u8]) -> Result<(), WriteError> {
        let Some((_, tree)) = &mut self.current_bucket else {
            return Err(WriteError::NoBucket(key.to_vec()));
        };
        tree.push(&mut self.pages, key, Content::Value(value))
    }

    /// Writes the rest of the current bucket, if there is one.
    fn finish_bucket(&mut self) -> Result<(), WriteError> {
        if let Some((name, tree)) = self.current_bucket.take() {
            self.first_tree.get_or_insert_with(|| (tree.clone(), self.pages.len()));
            let root = tree.finish(&mut self.pages)?;
            self.finished_buckets.insert(name, root);
        }
        Ok(())
    }

    /// Writes the root bucket; returns its root page and the number of pages in the image.
    pub(super) fn finish(&mut self) -> Result<(u64, u64), WriteError> {
        self.finish_bucket()?;
        let mut tree = Tree::new(b"");
        for (name, root) in &self.finished_buckets {
            // The root page, then the sequence, which etcd does not use.
            let mut value = [0; BUCKET_BYTES];
            value[..8].copy_from_slice(&root.to_le_bytes());
            tree.push(&mut self.pages, name, Content::Bucket(&value))?;
        }
        let root = tree.finish(&mut self.pages)?;
        Ok((root, self.pages.len()))
    }
}

/// The size and the root page of an image. The first pass finds them, and the second pass needs
/// them.
///
/// ```
/// use node_restore::bolt::{Image, Plan, WriteError};
///
/// fn fill(image: &mut Image<'_>) -> Result<(), WriteError> {
///     image.bucket(b"key")?;
///     image.pair(b"a", b"1")
/// }
///
/// let plan = Plan::measure(Default::default(), fill)?;
/// let mut out = Vec::new();
/// plan.write(&mut out, fill)?;
/// assert_eq!(out.len() as u64, plan.image_bytes());
/// # Ok::<(), WriteError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    meta: Meta,
}

impl Plan {
    /// Runs the first pass: `fill` provides all pairs, and they are measured but not stored.
    ///
    /// # Errors
    /// Errors of `fill`, and invalid pairs.
    pub fn measure<E: From<WriteError>>(
        page_size: PageSize,
        fill: impl FnOnce(&mut Image<'_>) -> Result<(), E>,
    ) -> Result<Self, E> {
        let (root, pages) = fill_image(Pages::first_pass(page_size), fill)?;
        Ok(Self { meta: Meta { page_size, root, freelist: Some(2), pages, transaction: 0 } })
    }

    /// Returns the length of the image in bytes, without the hash after it.
    #[must_use]
    pub fn image_bytes(&self) -> u64 {
        self.meta.pages * self.meta.page_size.bytes()
    }

    /// Runs the second pass: `fill` provides the same pairs again, and exactly
    /// [`Self::image_bytes`] bytes are written to `out` in order.
    ///
    /// # Errors
    /// Errors of `fill`, [`WriteError::Changed`] if its pairs now need different pages (other
    /// changes are not noticed), and I/O errors of `out`.
    pub fn write<E: From<WriteError>>(
        &self,
        out: &mut dyn Write,
        fill: impl FnOnce(&mut Image<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut out = BufWriter::with_capacity(64 << 10, out);
        let pages = Pages::second_pass(&self.meta, &mut out).map_err(WriteError::Io)?;
        let (root, pages) = fill_image(pages, fill)?;
        if (root, pages) != (self.meta.root, self.meta.pages) {
            return Err(WriteError::Changed { planned: self.meta.pages, page: root }.into());
        }
        Ok(out.flush().map_err(WriteError::Io)?)
    }

    /// Like [`Self::write`], but also writes the SHA-256 of the image (32 bytes) after the image,
    /// as in a saved snapshot.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub fn write_with_hash<E: From<WriteError>>(
        &self,
        out: &mut dyn Write,
        fill: impl FnOnce(&mut Image<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut writer = HashingWriter::new(out);
        self.write(&mut writer, fill)?;
        Ok(writer.finish().map_err(WriteError::Io)?)
    }
}

/// Calls `fill` and finishes the image. Returns the root page and the number of pages.
fn fill_image<E: From<WriteError>>(
    pages: Pages<'_>,
    fill: impl FnOnce(&mut Image<'_>) -> Result<(), E>,
) -> Result<(u64, u64), E> {
    let mut image = Image::new(pages);
    fill(&mut image)?;
    Ok(image.finish()?)
}
