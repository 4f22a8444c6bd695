//! Updates an image in place, and reads it after each step of each update.

use std::cell::RefCell;
use std::io::Cursor;

use node_restore::bolt::format::PageSize;
use node_restore::bolt::{GrowingImage, Pair, Reader, WriteError};

fn pair(number: u32) -> Pair {
    // Some values are longer than a page.
    Pair { key: number.to_be_bytes().to_vec(), value: vec![7; number as usize * 37 % 1_500] }
}

/// Returns the pairs of the growing bucket, and the count that the other bucket has.
fn read(file: &[u8]) -> (Vec<Pair>, Vec<u8>) {
    let mut reader = Reader::open(Cursor::new(file)).expect("a valid image");
    let mut pairs = |name: &[u8]| -> Vec<Pair> {
        let bucket = reader.bucket(name).expect("a valid root").expect("the bucket exists");
        bucket.collect::<Result<_, _>>().expect("valid pages")
    };
    (pairs(b"grows"), pairs(b"count").remove(0).value)
}

#[test]
fn the_file_has_the_old_or_the_new_pairs_at_each_sync() {
    let expected = |count: u32| ((0..count).map(pair).collect(), count.to_be_bytes().to_vec());
    let mut file = Cursor::new(Vec::new());
    let mut image = GrowingImage::new(PageSize::MIN, b"grows");
    let mut old = None;
    // The larger counts need three levels of pages.
    for count in [0, 0, 1, 2, 3, 50, 51, 51, 90, 4_000, 4_001, 4_100] {
        let synced = RefCell::new(Vec::new());
        let sync = |file: &mut Cursor<Vec<u8>>| {
            synced.borrow_mut().push(file.get_ref().clone());
            Ok(())
        };
        let updated = image.update::<_, WriteError>(&mut file, sync, |image| {
            for Pair { key, value } in (old.unwrap_or(0)..count).map(pair) {
                image.pair(&key, &value)?;
            }
            image.bucket(b"count")?;
            image.pair(b"count", &u32::to_be_bytes(count))
        });
        let updated = updated.expect("valid pairs");
        let [before_meta, after_meta] = &synced.into_inner()[..] else { panic!("two syncs") };
        if let Some(old) = old {
            assert_eq!(read(before_meta), expected(old));
            assert!(updated.unused_bytes() > image.unused_bytes());
        }
        assert_eq!(read(after_meta), expected(count));
        assert_eq!(after_meta.len() as u64, updated.bytes());
        if old.is_some_and(|old| count - old <= 1) {
            assert!(updated.bytes() - image.bytes() <= 12 << 10, "only the rest is written");
        }
        (image, old) = (updated, Some(count));
    }
}
