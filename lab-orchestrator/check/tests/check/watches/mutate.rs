//! Changes one response of a watch so that a guarantee is broken.

use lab_protocol::{
    Event, Numbered, WatchContent, WatchEvent, WatchEventKind, WatchId, WatchResponse,
};

use crate::made::Random;

/// The kinds of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mutation {
    /// An event is missing, though a later one arrives.
    LeftOut,
    /// An event arrives twice.
    Twice,
    /// Two events arrive in the wrong order.
    Swapped,
    /// The events of one revision arrive in two responses.
    Split,
    /// A written row is different.
    Row,
    /// A put arrives as a deletion, or the other way round.
    Kind,
    /// An event has a key that the watch did not ask for.
    Key,
    /// An event's previous row (`prev_kv`) is wrong, or is present when it should be absent.
    Prev,
    /// A progress notification has the revision of an event that arrives after it.
    Bookmark,
    /// The revision in the response's header is lower than the revision of the last event.
    Header,
    /// A watch is cancelled because of a compaction that never happened.
    Compacted,
}

pub(crate) const ALL: [Mutation; 11] = [
    Mutation::LeftOut,
    Mutation::Twice,
    Mutation::Swapped,
    Mutation::Split,
    Mutation::Row,
    Mutation::Kind,
    Mutation::Key,
    Mutation::Prev,
    Mutation::Bookmark,
    Mutation::Header,
    Mutation::Compacted,
];

/// Breaks a guarantee at a random place. Returns false if no place is suitable.
pub(crate) fn mutate(events: &mut Vec<Numbered>, mutation: Mutation, random: &mut Random) -> bool {
    let first = random.below(events.len());
    let changed = (first..events.len()).chain(0..first).any(|position| {
        let later_revision = next_event_revision(events, position);
        let Event::WatchHeard { watch, response } = &mut events[position].event else {
            return false;
        };
        let (watch, at) = (*watch, response.revision);
        match (&mut response.content, mutation, later_revision) {
            (WatchContent::Events(changes), Mutation::Split, _) => {
                let Some(split_at) = changes.iter().rposition(in_one_revision(changes)) else {
                    return false;
                };
                let rest = WatchContent::Events(changes.split_off(split_at));
                let response = Box::new(WatchResponse { revision: at, content: rest });
                let at_micros = events[position].at_micros;
                let event = Event::WatchHeard { watch, response };
                events.insert(position + 1, Numbered { seq: 0, at_micros, event });
                true
            }
            (WatchContent::Events(_), Mutation::Bookmark, Some(later_revision)) => {
                let content = WatchContent::Progress;
                let response = Box::new(WatchResponse { revision: later_revision, content });
                let at_micros = events[position].at_micros;
                let event = Event::WatchHeard { watch, response };
                events.insert(position + 1, Numbered { seq: 0, at_micros, event });
                true
            }
            (WatchContent::Events(changes), Mutation::Header, _) => {
                response.revision = changes.last().map_or(0, |event| event.row.mod_revision) - 1;
                true
            }
            (content @ WatchContent::Events(_), Mutation::Compacted, _) => {
                // No client asks to compact such a high revision.
                *content = WatchContent::Compacted { compact_revision: 1_000_000 };
                true
            }
            (WatchContent::Events(changes), mutation, later_revision) => {
                change_events(changes, mutation, later_revision, random)
            }
            _ => false,
        }
    });
    for (seq, numbered) in (1..).zip(events) {
        numbered.seq = seq;
    }
    changed
}

/// Returns a predicate: whether an event's revision occurs more than once in `changes`.
fn in_one_revision(changes: &[WatchEvent]) -> impl Fn(&WatchEvent) -> bool {
    let repeated: Vec<i64> = changes
        .windows(2)
        .filter(|pair| pair[0].row.mod_revision == pair[1].row.mod_revision)
        .map(|pair| pair[0].row.mod_revision)
        .collect();
    move |event| repeated.contains(&event.row.mod_revision)
}

/// The revision of the next event in the same stream.
fn next_event_revision(events: &[Numbered], position: usize) -> Option<i64> {
    let id = |event: &Event| -> Option<WatchId> {
        match event {
            Event::WatchHeard { watch, .. }
            | Event::WatchClosed { watch, .. }
            | Event::WatchResumed { watch, .. } => Some(*watch),
            _ => None,
        }
    };
    let watch = id(&events[position].event)?;
    for Numbered { event, .. } in &events[position + 1..] {
        if id(event) != Some(watch) {
            continue;
        }
        match event {
            Event::WatchHeard { response, .. } => match &response.content {
                WatchContent::Events(changes) => {
                    return changes.first().map(|event| event.row.mod_revision);
                }
                WatchContent::Created | WatchContent::Progress => {}
                WatchContent::Compacted { .. } | WatchContent::Canceled { .. } => return None,
            },
            _ => return None,
        }
    }
    None
}

fn change_events(
    changes: &mut Vec<WatchEvent>,
    mutation: Mutation,
    later_revision: Option<i64>,
    random: &mut Random,
) -> bool {
    let position = random.below(changes.len());
    let last = changes.last().map(|event| event.row.mod_revision);
    let event = &mut changes[position];
    let revision = event.row.mod_revision;
    match mutation {
        Mutation::LeftOut => {
            let is_followed = later_revision.is_some() || last.is_some_and(|last| last > revision);
            if is_followed {
                changes.remove(position);
            }
            is_followed
        }
        Mutation::Twice => {
            let again = event.clone();
            changes.insert(position + random.below(2), again);
            true
        }
        Mutation::Swapped => {
            let other = changes.iter().position(|event| event.row.mod_revision != revision);
            if let Some(other) = other {
                changes.swap(position, other);
            }
            other.is_some()
        }
        Mutation::Row => {
            if event.kind == WatchEventKind::Delete {
                return false;
            }
            match random.below(4) {
                0 => event.row.value.push('x'),
                1 => event.row.version += 1,
                2 => event.row.create_revision -= 1,
                _ => event.row.lease += 1000,
            }
            true
        }
        Mutation::Kind => {
            event.kind = match event.kind {
                WatchEventKind::Put => WatchEventKind::Delete,
                WatchEventKind::Delete => WatchEventKind::Put,
            };
            true
        }
        Mutation::Key => {
            event.row.key.push('x');
            true
        }
        Mutation::Prev => {
            match &mut event.prev {
                Some(prev) if random.below(2) == 0 => prev.value.push('x'),
                Some(prev) if random.below(2) == 0 => prev.version += 1,
                Some(prev) => prev.mod_revision -= 1,
                None => event.prev = Some(event.row.clone()),
            }
            true
        }
        Mutation::Split | Mutation::Bookmark | Mutation::Header | Mutation::Compacted => false,
    }
}
