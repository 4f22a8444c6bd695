//! Reads damaged files. No damage may cause a panic or an endless loop. The error for an invalid
//! page names the page.

use std::io::Cursor;

use node_restore::bolt::format::{MetaFault, PageSize};
use node_restore::bolt::{Image, Pair, Plan, ReadError, Reader, WriteError};
use proptest::collection::vec;
use proptest::prelude::*;

const PAGE_BYTES: usize = 1024;

fn fill(image: &mut Image<'_>) -> Result<(), WriteError> {
    for name in ["empty", "key", "meta"] {
        image.bucket(name.as_bytes())?;
        let count = match name {
            "key" => 300,
            "meta" => 3,
            _ => 0,
        };
        for number in 0..count {
            let value = vec![b'v'; if number % 50 == 7 { 3_000 } else { 20 }];
            image.pair(format!("{number:060}").as_bytes(), &value)?;
        }
    }
    Ok(())
}

/// Returns an image with leaves, two levels of branches and overflow pages.
fn image() -> Vec<u8> {
    let plan = Plan::measure(PageSize::MIN, fill).unwrap();
    let mut out = Vec::new();
    plan.write(&mut out, fill).unwrap();
    out
}

/// Reads all pairs of all buckets.
fn read(image: &[u8]) -> Result<Vec<Pair>, ReadError> {
    let mut reader = Reader::open(Cursor::new(image))?;
    let mut all = Vec::new();
    for name in reader.buckets()? {
        let pairs = reader.bucket(&name)?.expect("the bucket exists");
        for pair in pairs {
            all.push(pair?);
            assert!(all.len() <= image.len(), "more pairs than bytes");
        }
    }
    Ok(all)
}

/// Describes the result of [`read`]: the number of pairs, or the error.
fn outcome(image: &[u8]) -> String {
    match read(image) {
        Ok(pairs) => format!("{} pairs", pairs.len()),
        Err(error) => error.to_string(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn flipped_bytes_cause_no_panic(
        flips in vec((any::<prop::sample::Index>(), 1..=255_u8), 1..6),
    ) {
        let mut image = image();
        for (at, flip) in flips {
            let at = at.index(image.len());
            image[at] ^= flip;
        }
        read(&image).ok();
    }

    // The first 80 bytes of a page are its header and the fields of a meta page, or the first
    // elements.
    #[test]
    fn changed_page_headers_cause_no_panic(
        changes in vec((any::<prop::sample::Index>(), 0..80_usize, any::<u8>()), 1..4),
    ) {
        let mut image = image();
        for (page, at, byte) in changes {
            let page = page.index(image.len() / PAGE_BYTES);
            image[page * PAGE_BYTES + at] = byte;
        }
        read(&image).ok();
    }

    #[test]
    fn a_page_copied_over_another_causes_no_panic(
        from in any::<prop::sample::Index>(),
        to in any::<prop::sample::Index>(),
    ) {
        let mut image = image();
        let pages = image.len() / PAGE_BYTES;
        let (from, to) = (from.index(pages) * PAGE_BYTES, to.index(pages) * PAGE_BYTES);
        image.copy_within(from..from + PAGE_BYTES, to);
        // Correct the page number, so that only the other checks can find the wrong page.
        image[to..to + 8].copy_from_slice(&(to as u64 / PAGE_BYTES as u64).to_le_bytes());
        read(&image).ok();
    }

    #[test]
    fn random_bytes_cause_no_panic(bytes in vec(any::<u8>(), 0..5_000)) {
        prop_assert!(read(&bytes).is_err());
    }
}

#[test]
fn every_truncation_is_an_error() {
    let image = image();
    // The fields of the first meta page end at byte 80.
    for length in (0..image.len()).step_by(97).chain([0, 1, 79, 80, image.len() - 1]) {
        let error = read(&image[..length]).expect_err("a part is missing");
        assert!(matches!(error, ReadError::NoMeta { .. } | ReadError::Short { .. }), "{error}");
    }
}

#[test]
fn either_meta_page_is_enough() {
    let whole = image();
    let pairs = read(&whole).unwrap();
    for page in 0..2_u64 {
        let mut image = whole.clone();
        // Byte 40 is covered by the checksum.
        image[page as usize * PAGE_BYTES + 40] ^= 1;
        let reader = Reader::open(Cursor::new(&image)).unwrap();
        assert_eq!(reader.damaged_meta(), Some((page, MetaFault::Checksum)));
        // The other page is used. In a new image, the transaction numbers are the page numbers.
        assert_eq!(reader.meta().transaction, 1 - page);
        assert_eq!(read(&image).unwrap(), pairs);
    }
    let mut image = whole;
    image[40] ^= 1;
    // The magic number begins at byte 16.
    image[PAGE_BYTES + 16] ^= 1;
    assert_eq!(
        outcome(&image),
        "this is not a bbolt file: meta page 0: its checksum is wrong; \
         meta page 1: its magic number is 0xed0cdaec"
    );
}

/// Replaces the bytes at the offset `at` of a page, and returns the reader's error. The module
/// `format` shows which field is at which offset.
fn error_after_change(page: u64, at: usize, bytes: &[u8]) -> String {
    let mut image = image();
    let at = page as usize * PAGE_BYTES + at;
    image[at..at + bytes.len()].copy_from_slice(bytes);
    outcome(&image)
}

/// Returns the first leaf of the bucket `key` and the branch above it.
fn first_leaf_and_branch() -> (u64, u64) {
    let image = image();
    let kind = |page: &u64| image[*page as usize * PAGE_BYTES + 8];
    let element_count = |page: &u64| image[*page as usize * PAGE_BYTES + 10];
    let pages = image.len() as u64 / PAGE_BYTES as u64;
    let leaf = (3..pages).find(|page| kind(page) == 2 && element_count(page) > 0);
    let branch = (3..pages).find(|page| kind(page) == 1);
    (leaf.expect("a leaf"), branch.expect("a branch"))
}

#[test]
fn an_invalid_page_gives_a_clear_error() {
    let (leaf, branch) = first_leaf_and_branch();
    // The first key has 60 zeros, and an error shows 40 of them. `{:0>40}` with an empty text gives
    // 40 zeros.
    for (found, expected) in [
        (
            error_after_change(leaf, 0, &[99]),
            format!("page {leaf}: its header has the page number 99"),
        ),
        (
            error_after_change(leaf, 8, &[7]),
            format!("page {leaf}: its kind 0x7 is not that of a tree page"),
        ),
        (
            error_after_change(leaf, 10, &[255, 255]),
            format!("page {leaf}: its 65535 elements do not fit"),
        ),
        (error_after_change(leaf, 10, &[0, 0]), format!("page {leaf}: it has no elements")),
        (
            error_after_change(leaf, 10, &[1, 0]),
            format!("page {leaf}: element 0 begins at byte 192, after a gap"),
        ),
        (
            error_after_change(leaf, 12, &[255, 255]),
            format!("page {leaf}: its overflow of 65535 pages is beyond the last page"),
        ),
        (error_after_change(leaf, 16, &[4]), format!("page {leaf}: element 0 has the flags 0x4")),
        (
            error_after_change(leaf, 20, &[0; 4]),
            format!("page {leaf}: element 0 begins at byte 16, within another"),
        ),
        (
            error_after_change(leaf, 28, &[255; 4]),
            format!("page {leaf}: element 0 ends at byte 4294967547, and the page has 4096"),
        ),
        (
            error_after_change(leaf, 16, &[1]),
            format!(
                "page {leaf}: \"{:0>40}\"… (60 bytes) is a bucket within a bucket, which etcd never has",
                ""
            ),
        ),
        (
            error_after_change(branch, 24, &u64::MAX.to_le_bytes()),
            format!("page {}: this page number is not valid in a tree: the file has", u64::MAX),
        ),
        (
            error_after_change(branch, 24, &branch.to_le_bytes()),
            format!("page {branch}: it is its own ancestor"),
        ),
        (
            error_after_change(branch, 40, &leaf.to_le_bytes()),
            format!("page {leaf}: key \"{:0>40}\"… (60 bytes) comes after", ""),
        ),
    ] {
        assert!(found.starts_with(&expected), "expected {expected:?}, found {found:?}");
    }
}

#[test]
fn bytes_after_the_image_are_ignored() {
    let mut image = image();
    let pairs = read(&image).unwrap();
    image.extend([7; 32]);
    assert_eq!(read(&image).unwrap(), pairs);
}
