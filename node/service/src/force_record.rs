//! The record of `--force-new-cluster` and `--give-up-old-cluster`: the file `member/cut-off`.
//!
//! **A decision acts once.** A flag that stays in a unit would otherwise remove the members of the
//! grown cluster, or give up those of a later disaster. So a flag that has acted is *spent*, until the
//! member has started once without it.
//!
//! ```text
//!   ID NAME URLS                      a removed member
//!   parted ID COMMIT INDEX:TERM …     the log at its removal: see `Parting`
//!   given-up ID                       the operator has given this member up
//!   rearmed FLAG                      the member has started without this flag since it acted
//! ```
//!
//! Ids are hexadecimal. A reader skips every line that it does not know.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::Path;

use node_core::acknowledged::Position;
use node_core::cluster::{Member, Membership};
use node_protocol::{Index, MemberId, Term};
use node_restore::FileError;
use node_restore::files::{Files, Readers};
use raft::eraftpb::Entry;

/// Name of the file, in the directory `member`.
const FILE: &str = "cut-off";

const FORCE_FLAG: &str = "force-new-cluster";
const GIVE_UP_FLAG: &str = "give-up-old-cluster";

/// The decisions of the operator about one data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForceRecord {
    removed: BTreeMap<MemberId, RemovedMember>,
    /// Whether `--force-new-cluster` is spent.
    pub is_force_spent: bool,
    /// Whether `--give-up-old-cluster` is spent.
    pub is_give_up_spent: bool,
}

/// A member that `--force-new-cluster` has removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RemovedMember {
    /// Its name and URLs, for messages.
    pub description: String,
    /// `None` in a record from before 0.4.0.
    pub parting: Option<Parting>,
    /// Whether the operator has given it up.
    pub is_given_up: bool,
}

/// The survivor's log at the moment of the force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parting {
    /// The old cluster has the same entries up to here.
    commit: Index,
    /// The last entry of each term after `commit`.
    tail: Vec<Position>,
}

impl Parting {
    /// Describes a log with this commit index and these entries.
    pub fn of(commit: Index, entries: &[Entry]) -> Self {
        let terms = entries.chunk_by(|one, next| one.term == next.term);
        let tail = terms.filter_map(<[Entry]>::last).filter(|entry| entry.index > commit.0);
        let point = |entry: &Entry| Position { index: Index(entry.index), term: Term(entry.term) };
        Self { commit, tail: tail.map(point).collect() }
    }

    /// The last entry of the log.
    pub fn last(&self) -> Index {
        self.tail.last().map_or(self.commit, |last| last.index)
    }

    /// Whether the log has a committed entry of the old cluster, and so all entries before it (Raft
    /// paper §5.3).
    pub fn has(&self, entry: Position) -> bool {
        entry.index <= self.commit
            || self.tail.iter().any(|last| last.term == entry.term && last.index >= entry.index)
    }

    fn parse(words: &[&str]) -> Option<Self> {
        let (commit, tail) = words.split_first()?;
        let point = |word: &&str| {
            let (index, term) = word.split_once(':')?;
            Some(Position { index: Index(index.parse().ok()?), term: Term(term.parse().ok()?) })
        };
        let tail = tail.iter().map(point).collect::<Option<_>>()?;
        Some(Self { commit: Index(commit.parse().ok()?), tail })
    }
}

impl ForceRecord {
    /// Reads the record. It is empty if the file does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn read(files: &dyn Files, member_dir: &Path) -> Result<Self, FileError> {
        let path = member_dir.join(FILE);
        match files.open(&path).and_then(io::read_to_string) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            text => Ok(Self::parse(&text.map_err(FileError::of("read", &path))?)),
        }
    }

    fn parse(text: &str) -> Self {
        let mut record = Self { is_force_spent: true, ..Self::default() };
        let mut is_give_up_rearmed = false;
        for line in text.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["rearmed", FORCE_FLAG] => record.is_force_spent = false,
                ["rearmed", GIVE_UP_FLAG] => is_give_up_rearmed = true,
                ["given-up", id] => record.change(id, |member| member.is_given_up = true),
                ["parted", id, ref log @ ..] => {
                    record.change(id, |member| member.parting = Parting::parse(log));
                }
                [id, ref words @ ..] => {
                    record.change(id, |member| member.description = words.join(" "))
                }
                [] => {}
            }
        }
        record.is_give_up_spent =
            !is_give_up_rearmed && record.removed.values().any(|member| member.is_given_up);
        record
    }

    /// Changes or adds a member, if `id` is an id.
    fn change(&mut self, id: &str, change: impl FnOnce(&mut RemovedMember)) {
        if let Ok(id) = u64::from_str_radix(id, 16) {
            change(self.removed.entry(MemberId(id)).or_default());
        }
    }

    fn text(&self) -> Result<String, std::fmt::Error> {
        let mut text = String::new();
        for (id, RemovedMember { description, parting, is_given_up }) in &self.removed {
            writeln!(text, "{id} {description}")?;
            if let Some(Parting { commit, tail }) = parting {
                write!(text, "parted {id} {}", commit.0)?;
                tail.iter()
                    .try_for_each(|last| write!(text, " {}:{}", last.index.0, last.term.0))?;
                writeln!(text)?;
            }
            if *is_given_up {
                writeln!(text, "given-up {id}")?;
            }
        }
        for (flag, is_spent) in
            [(FORCE_FLAG, self.is_force_spent), (GIVE_UP_FLAG, self.is_give_up_spent)]
        {
            if !is_spent {
                writeln!(text, "rearmed {flag}")?;
            }
        }
        Ok(text)
    }

    /// Writes the record durably: to a temporary file, which then replaces the old one.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, files: &dyn Files, member_dir: &Path) -> Result<(), FileError> {
        let temporary_path = member_dir.join("cut-off.tmp");
        let mut file = files
            .create(&temporary_path, Readers::ByUmask)
            .map_err(FileError::of("create", &temporary_path))?;
        node_restore::inherit_owner(files, &temporary_path);
        let text = self.text().expect("writing to a string cannot fail");
        file.write_all(text.as_bytes()).map_err(FileError::of("write", &temporary_path))?;
        file.sync_all().map_err(FileError::of("sync", &temporary_path))?;
        files
            .rename(&temporary_path, &member_dir.join(FILE))
            .map_err(FileError::of("rename", &temporary_path))?;
        files.sync_dir(member_dir).map_err(FileError::of("sync", member_dir))
    }

    /// Returns a member that a force has removed.
    pub fn get(&self, member: MemberId) -> Option<&RemovedMember> {
        self.removed.get(&member)
    }

    /// Whether no force has removed a member here.
    pub fn is_empty(&self) -> bool {
        self.removed.is_empty()
    }

    /// Whether a force has removed members, and all of them are given up.
    pub fn is_all_given_up(&self) -> bool {
        !self.is_empty() && self.removed.values().all(|member| member.is_given_up)
    }

    /// Records that a force removes these members.
    pub fn add_removed(&mut self, members: &[&Member], parting: &Parting) {
        self.is_force_spent = true;
        for member in members {
            let description = format!("{} {}", member.name, member.peer_urls.join(","));
            let removed =
                RemovedMember { description, parting: Some(parting.clone()), is_given_up: false };
            self.removed.insert(member.id, removed);
        }
    }

    /// Takes back a force that was interrupted before it had removed these members.
    pub fn take_back_removal_of(&mut self, membership: &Membership) {
        let count = self.removed.len();
        self.removed.retain(|id, _| membership.get(*id).is_none());
        self.is_force_spent &= self.removed.len() == count;
    }

    /// Gives up all removed members.
    pub fn give_up(&mut self) {
        self.removed.values_mut().for_each(|member| member.is_given_up = true);
        self.is_give_up_spent = !self.is_empty();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(index: u64, term: u64) -> Position {
        Position { index: Index(index), term: Term(term) }
    }

    /// A log with the commit index 5, and the terms 2, 2, 3, 3, 5 from index 4 on.
    fn parting() -> Parting {
        let entry = |(term, index)| Entry { index, term, ..Entry::default() };
        let entries: Vec<_> = [2, 2, 3, 3, 5].into_iter().zip(4..).map(entry).collect();
        Parting::of(Index(5), &entries)
    }

    #[test]
    fn the_survivor_has_an_entry_only_with_its_index_and_its_term() {
        assert_eq!(parting().last(), Index(8));
        for (entry, has) in [
            (point(1, 1), true),
            (point(6, 3), true),
            (point(8, 5), true),
            (point(8, 3), false),
            (point(7, 4), false),
            (point(9, 5), false),
        ] {
            assert_eq!(parting().has(entry), has, "{entry:?}");
        }
    }

    #[test]
    fn the_flags_of_a_record_from_0_3_0_are_spent() {
        let record = ForceRecord::parse("9 m9 http://m9.test:2380\ngiven-up 9\n");
        assert!(record.is_force_spent && record.is_give_up_spent && record.is_all_given_up());
        assert_eq!(
            record.get(MemberId(9)).expect("it is listed").description,
            "m9 http://m9.test:2380"
        );
    }

    #[test]
    fn a_record_is_read_as_it_was_written_and_giving_up_covers_no_later_removal() {
        let mut record = ForceRecord::parse("9 m9 http://m9.test:2380\n");
        record.give_up();
        let (name, peer_urls) = ("m2".to_owned(), vec!["http://m2.test:2380".to_owned()]);
        let member =
            Member { id: MemberId(2), name, peer_urls, client_urls: vec![], learner: false };
        record.add_removed(&[&member], &parting());
        assert!(!record.is_all_given_up());
        for (is_force_spent, is_give_up_spent) in [(true, true), (false, true), (true, false)] {
            let record = ForceRecord { is_force_spent, is_give_up_spent, ..record.clone() };
            assert_eq!(ForceRecord::parse(&record.text().expect("a text")), record);
        }
    }
}
