//! The snapshot files in the working directory, and the data directories that were restored from them.

use std::collections::BTreeMap;

use crate::{CommandId, Event, FileContent, Integrity, MemberNo, SnapshotFile, WorkdirEvent};
use serde::{Deserialize, Serialize};

use super::ClusterNo;
use crate::state::lab_state::terminal::Terminal;

/// Maximum number of saved files, and of restored directories. The oldest are dropped.
const MAX_KEPT: usize = 64;

/// The files and directories of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WorkdirFiles {
    /// The files that exist.
    pub(super) present: Vec<FileRecord>,
    /// The contents that were reported since the last list of files.
    read: Vec<FileContent>,
    /// The revisions without a key that were reported since then, by the file's name.
    reached: BTreeMap<String, i64>,
    /// The files that lines have made, oldest first.
    pub(crate) saved: Vec<SavedSnapshot>,
    /// The restores into directories, oldest first.
    preparations: Vec<Preparation>,
    /// The starts by lines, until the member reports its first status or its process ends.
    launches: Vec<Launch>,
}

/// The origin and the content of a file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FileRecord {
    /// The file.
    pub file: SnapshotFile,
    /// Its content; `None` if it was not read.
    pub content: Option<FileContent>,
    /// The revision that its cluster had. It can be higher than that of the file's newest key.
    pub revision: i64,
    /// The cluster that it is from; `None` if that is no cluster of this run.
    pub cluster: Option<ClusterNo>,
    /// The time when the lab found it.
    pub at_micros: u64,
}

/// A database file that `snapshot save` or `cp` made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedSnapshot {
    /// Path in the terminal's directory, as typed.
    pub name: String,
    /// The member that it was saved from, if the command line shows it.
    pub member: Option<MemberNo>,
    /// The time when it was complete.
    pub at_micros: u64,
    /// Whether it is a copy of another file or of a member's database.
    pub copied: bool,
}

/// A restore of one data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preparation {
    /// The member that it is for, if that is known.
    pub member: Option<MemberNo>,
    /// The snapshot.
    pub file: String,
    /// Whether the directory was made.
    pub has_succeeded: bool,
    /// Whether a member has run on the directory.
    pub is_used: bool,
    /// The time of its end.
    pub at_micros: u64,
    data_dir: String,
}

/// A start of a member by a line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) line: CommandId,
    pub(super) is_forced: bool,
    member: MemberNo,
    data_dir: String,
}

impl WorkdirFiles {
    /// Returns the file with this name.
    pub fn file(&self, name: &str) -> Option<&FileRecord> {
        self.present.iter().find(|record| record.file.name == name)
    }

    /// The files that exist, in the order of their names.
    pub fn present(&self) -> &[FileRecord] {
        &self.present
    }

    /// Returns the newest saved file with this name.
    pub fn saved_file(&self, name: &str) -> Option<&SavedSnapshot> {
        self.saved.iter().rev().find(|saved| saved.name == name)
    }

    /// The files that lines have saved or copied, in the order of time.
    pub fn saved(&self) -> &[SavedSnapshot] {
        &self.saved
    }

    /// The restores of data directories, in the order of time.
    pub fn preparations(&self) -> &[Preparation] {
        &self.preparations
    }

    /// Returns the line that has started a member, unless the member has reported a status since.
    pub(crate) fn launch(&self, member: MemberNo) -> Option<&Launch> {
        self.launches.iter().find(|launch| launch.member == member)
    }

    /// Applies an event. `terminal` contains the command lines.
    pub(super) fn observe(&mut self, at_micros: u64, event: &Event, terminal: &Terminal) {
        match event {
            Event::Workdir(WorkdirEvent::FileRead(content)) => self.read.push(content.clone()),
            Event::Workdir(WorkdirEvent::FileReaches { name, revision }) => {
                self.reached.insert(name.clone(), *revision);
            }
            Event::Workdir(WorkdirEvent::Unpacked { member, file, data_dir, has_succeeded }) => {
                let preparation = Preparation {
                    member: member.or_else(|| member_in_name(data_dir)),
                    file: file.clone(),
                    has_succeeded: *has_succeeded,
                    is_used: false,
                    at_micros,
                    data_dir: data_dir.clone(),
                };
                push_bounded(&mut self.preparations, preparation);
            }
            &Event::Workdir(WorkdirEvent::Launched { line, member, ref data_dir, is_forced }) => {
                self.launches.retain(|launch| launch.member != member);
                self.launches.push(Launch { line, is_forced, member, data_dir: data_dir.clone() });
            }
            Event::Status { member, .. }
            | Event::Process { member, process: crate::Process::Down { .. } } => {
                self.launches.retain(|launch| launch.member != *member);
            }
            Event::Said(output) if output.code == 0 => {
                let line = terminal.lines().rev().find(|line| line.id == output.id);
                if let Some(saved) = line.and_then(|line| parse_saved_file(&line.line, at_micros)) {
                    self.saved.retain(|known| known.name != saved.name);
                    push_bounded(&mut self.saved, saved);
                }
            }
            _ => {}
        }
    }

    /// Replaces the list of files. A new file is from the cluster `current`, unless its content or
    /// an equal file shows otherwise.
    pub(crate) fn list(
        &mut self,
        files: &[SnapshotFile],
        current: Option<ClusterNo>,
        at_micros: u64,
    ) {
        let (read, reached) = (std::mem::take(&mut self.read), std::mem::take(&mut self.reached));
        let record = |file: &SnapshotFile| {
            if let Some(known) = self.present.iter().find(|known| known.file == *file) {
                return known.clone();
            }
            let content = read.iter().find(|content| content.name == file.name).cloned();
            let is_equal = |known: &&FileRecord| file.hash != 0 && known.file.hash == file.hash;
            let cluster = match self.present.iter().find(is_equal) {
                Some(original) => original.cluster,
                None => current.filter(|_| content.is_none()),
            };
            let revision = reached.get(&file.name).copied().unwrap_or(file.revision);
            FileRecord { file: file.clone(), content, revision, cluster, at_micros }
        };
        self.present = files.iter().map(record).collect();
    }

    /// Returns the file of a restore with these revisions: the one that its line named, or else one
    /// with its revision. The line can have named a folder of backups, or have run outside the terminal.
    pub(super) fn restored_file(
        &self,
        named: Option<&str>,
        [revision, began_at]: [i64; 2],
    ) -> Option<&FileRecord> {
        let is_good =
            |record: &&FileRecord| !matches!(record.file.integrity, Integrity::Damaged(_));
        // A file without a write has revision 0, and its cluster revision 1.
        let is_up_to = |record: &FileRecord, last: i64| {
            (revision.max(1)..=last.max(1)).contains(&record.revision.max(1))
        };
        // In a directory of etcd, a bump in the file looks like one of the restore.
        let named = named.and_then(|name| self.file(name)).filter(|it| is_up_to(it, began_at));
        let others = self.present.iter().filter(|record| is_up_to(record, revision));
        named.into_iter().chain(others).find(is_good)
    }

    /// Marks the restored directory of a starting member as used, and returns its file. `None` if no
    /// unused directory is known to be that of the member.
    pub(super) fn use_preparation(&mut self, member: MemberNo) -> Option<String> {
        let data_dir = self.launch(member).map(|launch| launch.data_dir.clone());
        let is_its = |one: &&mut Preparation| match &data_dir {
            Some(data_dir) => one.data_dir == *data_dir,
            None => one.member == Some(member),
        };
        let made = self.preparations.iter_mut().rev().filter(|one| one.has_succeeded).find(is_its);
        let preparation = made.filter(|one| !one.is_used)?;
        preparation.is_used = true;
        preparation.member = Some(member);
        Some(preparation.file.clone())
    }
}

fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    if list.len() == MAX_KEPT {
        list.remove(0);
    }
    list.push(item);
}

/// Returns the file that a command line saved or copied.
fn parse_saved_file(line: &str, at_micros: u64) -> Option<SavedSnapshot> {
    let words: Vec<_> = line.split_whitespace().filter(|word| *word != "$").collect();
    if words.first() == Some(&"cp") {
        let [.., from, to] = words.as_slice() else { return None };
        let member = from.strip_suffix("/member/snap/db").and_then(member_in_name);
        return Some(SavedSnapshot { name: (*to).to_owned(), member, at_micros, copied: true });
    }
    let save = words.windows(2).position(|pair| pair == ["snapshot", "save"])?;
    let is_file = |pair: &&[&str]| pair[0] != "--data-dir" && !pair[1].starts_with('-');
    let name = &words[save + 1..].windows(2).find(is_file)?[1];
    let endpoint = words.iter().find_map(|word| word.strip_prefix("--endpoints="));
    let flag = words.iter().position(|word| *word == "--endpoints");
    let endpoint = endpoint.or_else(|| flag.and_then(|index| words.get(index + 1).copied()));
    let endpoint = endpoint.and_then(|word| crate::without_scheme(word).strip_prefix('$'));
    let member = endpoint.and_then(|name| member_in_name(&name.to_ascii_lowercase()));
    Some(SavedSnapshot { name: (*name).to_owned(), member, at_micros, copied: false })
}

/// Returns the member named at the start of this text: `m1`, `m1_client`, `m1.etcd`,
/// `m1-restored.etcd`.
fn member_in_name(name: &str) -> Option<MemberNo> {
    let name = name.trim_start_matches(['{', '.', '/']);
    name.get(..2)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_lines_show_the_member_that_a_file_was_saved_from() {
        for (line, name, member, copied) in [
            ("raft-ctl --endpoints $M2 snapshot save a.db", "a.db", Some(2), false),
            ("$ etcdctl --endpoints=http://$M3 snapshot save b.db", "b.db", Some(3), false),
            ("etcdctl --endpoints 127.0.0.1:1 snapshot save c.db", "c.db", None, false),
            ("cp m1.etcd/member/snap/db d.db", "d.db", Some(1), true),
        ] {
            let found = parse_saved_file(line, 1).expect(line);
            let expected = SavedSnapshot {
                name: name.into(),
                member: member.map(MemberNo),
                at_micros: 1,
                copied,
            };
            assert_eq!(found, expected, "{line}");
        }
        assert_eq!(parse_saved_file("raft-ctl get a", 1), None);
    }
}
