//! Parses the texts of a member into the variants by which a reader decides.
//!
//! Recordings store those of the telemetry, so their words are part of the format. `node-core` writes them in
//! `consensus::trace` and `kv::command`, whose tests read them back with these parsers.

/// The reason of a refusal in [`TraceEvent::VoteCast`](crate::TraceEvent::VoteCast).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteRefusal<'a> {
    /// The member has voted for another candidate. Its log can be newer too.
    AlreadyVoted {
        /// Id of that candidate, as it is printed.
        candidate: &'a str,
        /// Term of the vote, as it is printed.
        term: &'a str,
    },
    /// The member's log is newer than that of the candidate.
    NewerLog,
    /// The member has given no reason.
    Unexplained,
    /// Another reason, such as a working leader or a later term.
    Other,
}

impl<'a> VoteRefusal<'a> {
    /// Parses the event's `why`.
    pub fn parse(why: &'a str) -> Self {
        match why.strip_prefix("has voted for ").and_then(|rest| rest.split_once(" in term ")) {
            Some((candidate, term)) => Self::AlreadyVoted { candidate, term },
            None if why.starts_with("its ") => Self::NewerLog,
            None if why.is_empty() => Self::Unexplained,
            None => Self::Other,
        }
    }
}

/// The reason of a pre-vote in [`TraceEvent::Became`](crate::TraceEvent::Became).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreVoteCause {
    /// An election timeout has passed. This is assumed if the member gives no reason.
    ElectionTimeout,
    /// The member has not waited: it was asked to campaign, or its cluster is new.
    Campaign,
}

impl PreVoteCause {
    /// Parses the event's `why`.
    pub fn parse(why: &str) -> Self {
        match why.is_empty() || why.starts_with("heard nothing") {
            true => Self::ElectionTimeout,
            false => Self::Campaign,
        }
    }
}

/// The content of an entry, as far as its [`EntryBrief`](crate::telemetry::EntryBrief) shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryContent<'a> {
    /// A put: `x=1`, or only the key if the value is long.
    Put(&'a str),
    /// The first entry of a new leader.
    Empty,
    /// A member announces its name and its addresses.
    Name,
    /// A change of the members.
    Members,
    /// An alarm, or a switch of authentication, with its description. Later puts can fail.
    Restriction(&'a str),
    /// Any other command, with its description.
    Other(&'a str),
}

impl<'a> EntryContent<'a> {
    /// Parses the description of an entry.
    pub fn parse(text: &'a str) -> Self {
        match text {
            "" => Self::Empty,
            "change of members" => Self::Members,
            _ if text.starts_with("publish ") => Self::Name,
            _ if text.starts_with("alarm") || text.starts_with("auth") => Self::Restriction(text),
            _ => text.strip_prefix("put ").map_or(Self::Other(text), Self::Put),
        }
    }
}

/// The answer of a member's control socket to one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlAnswer {
    /// The command was carried out, or it has ended the member.
    Done,
    /// The member still reads its disk. The command can be repeated.
    NotBegun,
    /// The command was refused for another reason.
    Refused,
}

impl ControlAnswer {
    /// The reason that a member gives for [`Self::NotBegun`].
    pub const NOT_BEGUN: &str = "the member has not begun yet; try again";

    /// Parses a line, which is empty if the member has closed the socket.
    pub fn parse(line: &str) -> Self {
        match line.trim().split_once(' ').unwrap_or((line.trim(), "")) {
            ("" | "ok", _) => Self::Done,
            ("error:", Self::NOT_BEGUN) => Self::NotBegun,
            _ => Self::Refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_texts_of_released_versions_are_parsed() {
        let voted = VoteRefusal::AlreadyVoted { candidate: "8e9e", term: "8" };
        assert_eq!(VoteRefusal::parse("has voted for 8e9e in term 8"), voted);
        assert_eq!(VoteRefusal::parse("is already in term 8"), VoteRefusal::Other);
        assert_eq!(VoteRefusal::parse(""), VoteRefusal::Unexplained);
        let too_early = "error: the member has not begun yet; try again\n";
        assert_eq!(ControlAnswer::parse(too_early), ControlAnswer::NotBegun);
        assert_eq!(ControlAnswer::parse("error: the member is stopping\n"), ControlAnswer::Refused);
        assert_eq!(ControlAnswer::parse("ok a=1\n"), ControlAnswer::Done);
        assert_eq!(PreVoteCause::parse(""), PreVoteCause::ElectionTimeout);
        assert_eq!(EntryContent::parse("put alarm=1"), EntryContent::Put("alarm=1"));
        assert_eq!(EntryContent::parse("auth enable"), EntryContent::Restriction("auth enable"));
    }
}
