//! A queue ordered by time. Items with the same time keep the order in which they were added.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The queue. The heap sorts only times and indexes, so that the large items are not moved.
pub(super) struct Queue<T> {
    /// (time, number, index in `items`) of each item.
    order: BinaryHeap<Reverse<(u64, u64, usize)>>,
    items: Vec<Option<T>>,
    /// Indexes in `items` without an item.
    free: Vec<usize>,
    /// Number of the item that was added last.
    last_number: u64,
}

impl<T> Queue<T> {
    pub(super) fn new() -> Self {
        Self { order: BinaryHeap::new(), items: Vec::new(), free: Vec::new(), last_number: 0 }
    }

    pub(super) fn push(&mut self, at: u64, item: T) {
        let index = self.free.pop().unwrap_or_else(|| {
            self.items.push(None);
            self.items.len() - 1
        });
        self.items[index] = Some(item);
        self.last_number += 1;
        self.order.push(Reverse((at, self.last_number, index)));
    }

    /// Removes the selected items, and returns them in their order.
    pub(super) fn extract(&mut self, selects: impl Fn(&T) -> bool) -> Vec<T> {
        let mut all = std::mem::replace(self, Self::new());
        let mut selected = Vec::new();
        while let Some((at, item)) = all.pop_until(u64::MAX) {
            if selects(&item) { selected.push(item) } else { self.push(at, item) }
        }
        selected
    }

    /// The time of the first item.
    pub(super) fn next_at(&self) -> Option<u64> {
        self.order.peek().map(|Reverse((at, ..))| *at)
    }

    /// Removes the first item and returns it with its time, unless that is after `end`.
    pub(super) fn pop_until(&mut self, end: u64) -> Option<(u64, T)> {
        let Reverse((at, _, index)) = *self.order.peek()?;
        if at > end {
            return None;
        }
        self.order.pop();
        self.free.push(index);
        self.items[index].take().map(|item| (at, item))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_earliest_item_comes_first_and_equal_times_keep_their_order() {
        let mut queue = Queue::new();
        for (at, item) in [(5, "d"), (3, "a"), (3, "b"), (9, "e"), (3, "c")] {
            queue.push(at, item);
        }
        assert_eq!(queue.pop_until(2), None);
        assert_eq!(queue.pop_until(3), Some((3, "a")));
        queue.push(4, "in between");
        let rest: Vec<_> = std::iter::from_fn(|| queue.pop_until(5)).collect();
        assert_eq!(rest, [(3, "b"), (3, "c"), (4, "in between"), (5, "d")]);
        assert_eq!(queue.pop_until(u64::MAX), Some((9, "e")));
        assert_eq!(queue.pop_until(u64::MAX), None);
    }
}
