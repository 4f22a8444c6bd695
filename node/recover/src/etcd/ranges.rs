//! Ranges of keys as etcd's requests name them, and sets of such ranges.

use std::collections::BTreeMap;
use std::ops::Bound;

/// The exclusive end of a range.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    Before(Vec<u8>),
    Never,
}

impl End {
    /// An empty `range_end` means only `key`, and a zero byte means no end.
    pub(super) fn of(key: &[u8], range_end: &[u8]) -> Self {
        match range_end {
            [] => Self::Before([key, &[0]].concat()),
            [0] => Self::Never,
            end => Self::Before(end.to_vec()),
        }
    }

    pub(super) fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < &**end,
            Self::Never => true,
        }
    }
}

/// Ranges by their first key. No two of them overlap or touch.
#[derive(Debug, Default)]
pub(super) struct Ranges(BTreeMap<Vec<u8>, End>);

impl Ranges {
    pub(super) fn insert(&mut self, key: &[u8], range_end: &[u8]) {
        let (mut first, mut end) = (key.to_vec(), End::of(key, range_end));
        if !end.is_after(key) {
            return;
        }
        loop {
            let last = match &end {
                End::Before(end) => self.at_or_before(end),
                End::Never => self.0.last_key_value(),
            };
            let touched = last.filter(|(_, end)| **end >= End::Before(first.clone()));
            let Some((other, other_end)) = touched.map(|(a, b)| (a.clone(), b.clone())) else {
                break;
            };
            self.0.remove(&other);
            (first, end) = (first.min(other), end.max(other_end));
        }
        self.0.insert(first, end);
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.at_or_before(key).is_some_and(|(_, end)| end.is_after(key))
    }

    pub(super) fn covers(&self, key: &[u8], range_end: &[u8]) -> bool {
        let range = self.at_or_before(key);
        range.is_some_and(|(_, end)| end.is_after(key) && *end >= End::of(key, range_end))
    }

    fn at_or_before(&self, key: &[u8]) -> Option<(&Vec<u8>, &End)> {
        self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key))).next_back()
    }
}
