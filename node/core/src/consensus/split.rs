//! Splits append messages that are too large for a frame.
//!
//! raft-rs limits the size of the entries when it creates a message. With `batch_append` it later
//! adds entries to a message that is not sent yet, without checking the limit. So if large writes
//! have to wait for a moment, a message can exceed the frame limit of the receiver. Such a message
//! is sent as several consecutive ones.

use raft::eraftpb::{Entry, Message, MessageType};

/// Maximum size of the entries in one message, in bytes: half of
/// [`MAX_FRAME_BYTES`](node_protocol::frame::MAX_FRAME_BYTES). A larger entry is sent alone. The
/// API refuses a command that would not fit into a frame.
const APPEND_BYTES: usize = 8 << 20;

/// Upper bound of an entry's size besides data and context, in bytes.
const FIELDS_BYTES: usize = 64;

/// Returns the messages in the same order, with appends above [`APPEND_BYTES`] split.
pub(super) fn split_large(messages: Vec<Message>) -> Vec<Message> {
    if messages.iter().all(fits) {
        return messages;
    }
    messages.into_iter().flat_map(split_message).collect()
}

fn fits(message: &Message) -> bool {
    message.get_msg_type() != MessageType::MsgAppend
        || message.entries.iter().map(entry_bytes).sum::<usize>() <= APPEND_BYTES
}

fn entry_bytes(entry: &Entry) -> usize {
    entry.data.len() + entry.context.len() + FIELDS_BYTES
}

/// Splits one message. Each piece has at least one entry.
fn split_message(mut message: Message) -> Vec<Message> {
    if fits(&message) {
        return vec![message];
    }
    let mut rest = message.take_entries().into_vec().into_iter().peekable();
    let mut pieces = Vec::new();
    while rest.peek().is_some() {
        let mut piece = message.clone();
        let mut room = APPEND_BYTES;
        while let Some(entry) =
            rest.next_if(|entry| piece.entries.is_empty() || entry_bytes(entry) <= room)
        {
            room = room.saturating_sub(entry_bytes(&entry));
            // The next piece follows this entry.
            (message.index, message.log_term) = (entry.index, entry.term);
            piece.entries.push(entry);
        }
        pieces.push(piece);
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(index: u64, term: u64, data: usize) -> Entry {
        Entry { index, term, data: vec![7; data].into(), ..Entry::default() }
    }

    fn append(after: (u64, u64), entries: Vec<Entry>) -> Message {
        Message {
            msg_type: MessageType::MsgAppend,
            to: 2,
            term: 5,
            index: after.0,
            log_term: after.1,
            commit: 9,
            entries: entries.into(),
            ..Message::default()
        }
    }

    #[test]
    fn a_small_append_is_not_split() {
        let messages = vec![
            append((3, 1), vec![entry(4, 1, APPEND_BYTES / 2), entry(5, 1, 10)]),
            append((5, 1), Vec::new()),
            Message { msg_type: MessageType::MsgHeartbeat, to: 2, ..Message::default() },
        ];
        assert_eq!(split_large(messages.clone()), messages);
    }

    #[test]
    fn a_large_append_is_split_into_consecutive_messages() {
        let entries: Vec<_> =
            (4..40).map(|at| entry(at, if at < 20 { 4 } else { 5 }, 1 << 20)).collect();
        let heartbeat =
            Message { msg_type: MessageType::MsgHeartbeat, to: 3, ..Message::default() };
        let sent = split_large(vec![append((3, 2), entries.clone()), heartbeat.clone()]);
        let (last, appends) = sent.split_last().expect("some");
        assert_eq!((last, appends.len() > 4), (&heartbeat, true));
        let mut before = (3, 2);
        let mut seen = Vec::new();
        for piece in appends {
            assert!(fits(piece) && !piece.entries.is_empty());
            assert_eq!((piece.index, piece.log_term), before);
            assert_eq!((piece.to, piece.term, piece.commit), (2, 5, 9));
            before = piece.entries.last().map(|last| (last.index, last.term)).expect("some");
            seen.extend(piece.entries.iter().cloned());
        }
        assert_eq!(seen, entries);
    }

    #[test]
    fn an_entry_above_the_limit_is_sent_alone() {
        let entries = vec![entry(4, 1, 10), entry(5, 1, APPEND_BYTES), entry(6, 1, 10)];
        let sent = split_large(vec![append((3, 1), entries)]);
        let indices: Vec<Vec<_>> =
            sent.iter().map(|m| m.entries.iter().map(|entry| entry.index).collect()).collect();
        assert_eq!(indices, [[4], [5], [6]]);
    }
}
