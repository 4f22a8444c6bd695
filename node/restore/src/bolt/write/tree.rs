//! Builds the B+ tree of one bucket from sorted pairs.
//!
//! ```text
//!   level 1                    [ a→3  m→4  t→7 …          not yet written
//!   level 0   [ a b … ] [ m … ] [ t ] [ x y …             leaves: 3, 4 and 7 are written
//! ```
//!
//! A leaf is written when the next pair does not fit. If that would leave much of its last page empty,
//! it gets overflow pages instead: one page has room for three pairs of 1 kB, and three pages for
//! eleven. A branch is written when there are two more children than fit into it; these two begin
//! the next branch. So every branch has at least two children, as bbolt requires when it deletes
//! keys and merges pages.

use crate::bolt::format::{
    ELEMENT_BYTES, HEADER_BYTES, Kind, MAX_KEY_BYTES, MAX_VALUE_BYTES, PageSize,
};

use super::WriteError;
use super::pages::{Content, Node, Pages};

/// Minimum number of children of a branch.
const MIN_CHILDREN: usize = 2;

/// A leaf is full enough if at most one of this many bytes is unused.
const WASTE_DIVISOR: usize = 16;

#[derive(Clone, Debug)]
pub(super) struct Tree {
    /// Name of the bucket, for errors.
    name: Vec<u8>,
    leaf: Node,
    /// Branches that are not yet written, lowest level first.
    levels: Vec<Level>,
    last_key: Vec<u8>,
}

/// Children of one level that are not yet in a written branch.
#[derive(Clone, Debug, Default)]
struct Level {
    children: Vec<Child>,
}

#[derive(Clone, Debug)]
struct Child {
    first_key: Vec<u8>,
    page: u64,
}

impl Tree {
    pub(super) fn new(name: &[u8]) -> Self {
        Self {
            name: name.to_vec(),
            leaf: Node::new(Kind::Leaf),
            levels: Vec::new(),
            last_key: Vec::new(),
        }
    }

    /// Appends a pair.
    pub(super) fn push(
        &mut self,
        pages: &mut Pages<'_>,
        key: &[u8],
        content: Content<'_>,
    ) -> Result<(), WriteError> {
        let value_bytes = match content {
            Content::Value(value) | Content::Bucket(value) => value.len(),
            Content::Child(_) => 0,
        };
        self.check(key, value_bytes)?;
        let bytes_with_pair = self.leaf.bytes() + ELEMENT_BYTES + key.len() + value_bytes;
        let room = self.leaf.bytes().next_multiple_of(pages.size().len());
        let is_full = bytes_with_pair > room && room - self.leaf.bytes() <= room / WASTE_DIVISOR;
        // Each update of a growing image writes the open leaf again, so a long one takes no more pairs.
        if is_full || room >= WASTE_DIVISOR * pages.size().len() {
            self.close_leaf(pages)?;
        }
        self.leaf.push(key, content);
        self.last_key.clear();
        self.last_key.extend(key);
        Ok(())
    }

    /// Checks that a pair is valid, and that its key is greater than the previous one.
    fn check(&self, key: &[u8], value_bytes: usize) -> Result<(), WriteError> {
        let reason = if key.is_empty() {
            "is empty"
        } else if key.len() > MAX_KEY_BYTES {
            "is longer than bbolt allows"
        } else if value_bytes > MAX_VALUE_BYTES {
            "has a value longer than bbolt allows"
        } else if key <= self.last_key.as_slice() {
            return Err(WriteError::Unsorted {
                bucket: self.name.clone(),
                key: key.to_vec(),
                previous: self.last_key.clone(),
            });
        } else {
            return Ok(());
        };
        Err(WriteError::Unsupported { bucket: self.name.clone(), key: key.to_vec(), reason })
    }

    fn close_leaf(&mut self, pages: &mut Pages<'_>) -> Result<(), WriteError> {
        let page = pages.put(&self.leaf)?;
        let first_key = self.leaf.first_key().unwrap_or_default().to_vec();
        self.leaf.clear();
        self.add_child(pages, 0, Child { first_key, page })
    }

    /// Adds a child to `levels[at]`, and writes each branch that has enough children.
    fn add_child(
        &mut self,
        pages: &mut Pages<'_>,
        mut at: usize,
        mut child: Child,
    ) -> Result<(), WriteError> {
        loop {
            if at == self.levels.len() {
                self.levels.push(Level::default());
            }
            let level = &mut self.levels[at];
            level.children.push(child);
            let fitting = level.count_fitting(pages.size());
            if level.children.len() < fitting + MIN_CHILDREN {
                return Ok(());
            }
            child = level.close(pages, fitting)?;
            at += 1;
        }
    }

    /// Writes the remaining nodes, the root last; returns the root page.
    pub(super) fn finish(mut self, pages: &mut Pages<'_>) -> Result<u64, WriteError> {
        if self.levels.is_empty() {
            return pages.put(&self.leaf);
        }
        self.close_leaf(pages)?;
        let mut at = 0;
        loop {
            let level = &mut self.levels[at];
            let count = level.children.len();
            let fitting = level.count_fitting(pages.size());
            // If there is one child too many for a page, write two branches, the last one with two
            // children. Three children cannot be divided in this way: they become one branch with
            // overflow pages.
            let mut closed = if count > fitting && count >= 2 * MIN_CHILDREN {
                let first = level.close(pages, count - MIN_CHILDREN)?;
                self.add_child(pages, at + 1, first)?;
                self.levels[at].close(pages, MIN_CHILDREN)?
            } else {
                level.close(pages, count)?
            };
            at += 1;
            if at == self.levels.len() {
                return Ok(closed.page);
            }
            closed.first_key.shrink_to_fit();
            self.add_child(pages, at, closed)?;
        }
    }
}

impl Level {
    /// Returns how many of the first children fit in one page. The result is at least two, even if
    /// two children need an overflow page.
    fn count_fitting(&self, size: PageSize) -> usize {
        let mut bytes = HEADER_BYTES;
        let fits = self.children.iter().take_while(|child| {
            bytes += ELEMENT_BYTES + child.first_key.len();
            bytes <= size.len()
        });
        fits.count().max(MIN_CHILDREN)
    }

    /// Writes the first `count` children as a branch.
    fn close(&mut self, pages: &mut Pages<'_>, count: usize) -> Result<Child, WriteError> {
        let mut branch = Node::new(Kind::Branch);
        for child in self.children.drain(..count) {
            branch.push(&child.first_key, Content::Child(child.page));
        }
        let page = pages.put(&branch)?;
        Ok(Child { first_key: branch.first_key().unwrap_or_default().to_vec(), page })
    }
}
