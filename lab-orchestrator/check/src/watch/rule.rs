//! The names of the rules for watches, and the violation that the check reports.

use std::fmt;

use lab_protocol::WatchId;

/// A guarantee for watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchRule {
    /// Events arrive in the order of their revisions.
    Ordered,
    /// No event arrives twice.
    Unique,
    /// All events of a revision arrive in one response.
    Atomic,
    /// No event is missing, and each has the right content.
    Reliable,
    /// The create revision and the version follow from the earlier changes of the key.
    Versioned,
    /// No event is missing after the watch has resumed.
    Resumable,
    /// A bookmark does not go back, and no event at or before its revision follows it.
    Bookmarkable,
    /// Only requested events arrive.
    Filtered,
    /// An event has the previous row exactly if the watch has requested it.
    PrevKv,
    /// A compaction cancels a watch only if its next revision was compacted.
    Compacted,
}

impl fmt::Display for WatchRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ordered => "watch ordered",
            Self::Unique => "watch unique",
            Self::Atomic => "watch atomic",
            Self::Reliable => "watch reliable",
            Self::Versioned => "watch versioned",
            Self::Resumable => "watch resumable",
            Self::Bookmarkable => "watch bookmarkable",
            Self::Filtered => "watch filtered",
            Self::PrevKv => "watch prev_kv",
            Self::Compacted => "watch compacted",
        })
    }
}

/// A violation of a rule.
#[derive(Clone, Debug)]
pub struct WatchViolation {
    /// The watch that shows the violation.
    pub watch: WatchId,
    /// Number of the event that shows the violation. If there are several violations, the check
    /// reports the one with the lowest number.
    pub(super) seq: u64,
    /// The violated rule.
    pub rule: WatchRule,
    /// Text with the watch, the response that it received, and the reason why the response is
    /// wrong.
    pub why: String,
    /// Numbers of all events that prove the violation.
    pub(super) evidence: Vec<u64>,
}

impl fmt::Display for WatchViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.rule, self.why)
    }
}
