//! Lists and reads the database files in the working directory, and damages one.
//!
//! Members' data directories are left out, because their files change while the member runs.

use std::collections::BTreeMap;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use etcd_api::mvccpb::KeyValue;
use lab_protocol::node_protocol::MemberId;
use lab_protocol::state::subjects::is_named;
use lab_protocol::{Event, FileContent, Integrity, MemberNo, SnapshotFile, WorkdirEvent};
use node_restore::bolt::schema;
use node_restore::files::{FileDescription, Files, PathKind};
use node_restore::{DatabaseFile, RestoredDirError, Status};
use node_text::with_causes;
use prost::Message as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use crate::terminal::workdir::Workdir;

/// Maximum number of files in the list.
const MAX_FILES: usize = 32;

/// Maximum number of those from one folder below the working directory. The last ones by name are
/// listed, because the name of a backup begins with its time.
const MAX_FILES_OF_FOLDER: usize = 4;

/// Maximum number of a file's keys that are reported by name.
const MAX_KEYS: usize = 48;

/// Number of levels of folders below the working directory that are searched.
const DEPTH: usize = 3;

/// Offset and value of the magic number in bbolt's first page.
///
/// Source: `etcd-io/bbolt internal/common/meta.go`.
const MAGIC: (u64, [u8; 4]) = (16, 0xED0C_DAED_u32.to_le_bytes());

/// The database files that a scan has found in the working directory.
#[derive(Clone, Debug, Default)]
pub struct SnapshotList(KnownFiles);

/// A file as it was when it was read.
#[derive(Clone, Debug)]
struct KnownFile {
    found: FileDescription,
    file: SnapshotFile,
    /// The events about its content.
    content: Vec<WorkdirEvent>,
}

type KnownFiles = BTreeMap<String, KnownFile>;

impl SnapshotList {
    /// Returns the present list. Reads each new or changed file completely.
    #[must_use]
    pub fn scan(&self, workdir: &Workdir) -> Self {
        let mut seen = KnownFiles::new();
        collect(workdir, workdir.root(), DEPTH, &self.0, &mut seen);
        Self(seen)
    }

    /// Returns the events that lead from an earlier list to this one; none if they are equal.
    pub fn events_since(&self, earlier: &Self) -> Vec<Event> {
        if self.files() == earlier.files() {
            return Vec::new();
        }
        let is_new = |(name, known): &(&String, &KnownFile)| {
            earlier.0.get(*name).is_none_or(|before| before.file != known.file)
        };
        let contents = self.0.iter().filter(is_new).flat_map(|(_, known)| known.content.clone());
        contents.map(Event::Workdir).chain([Event::Snapshots(self.files())]).collect()
    }

    /// The files, sorted by name.
    fn files(&self) -> Vec<SnapshotFile> {
        self.0.values().map(|known| known.file.clone()).collect()
    }
}

/// Flips one bit in the middle of a file, and returns the note about it. The run's seed and the
/// file's name determine the bit. `in_use` has the running members with their data directories.
///
/// # Errors
/// A message for the user.
pub fn damage_snapshot(
    workdir: &Workdir,
    name: &str,
    in_use: &[(MemberNo, PathBuf)],
    seed: u64,
) -> Result<Event, String> {
    let path = workdir.resolve_unused(name, in_use)?;
    if !workdir.files().is_file(&path) {
        return Err(format!("there is no file {name} in the working directory"));
    }
    let file_seed = name.bytes().fold(seed, |sum, letter| sum.rotate_left(5) ^ u64::from(letter));
    flip_bit(workdir.files(), &path, ChaCha8Rng::seed_from_u64(file_seed))
        .map_err(|error| format!("{name} cannot be damaged: {error}"))?;
    Ok(Event::Note { text: format!("One bit of {name} is flipped.") })
}

/// Flips one bit in the middle half of a file.
fn flip_bit(files: &dyn Files, path: &Path, mut random: ChaCha8Rng) -> std::io::Result<()> {
    let bytes = files.describe(path)?.bytes;
    if bytes == 0 {
        return Err(std::io::Error::other("it is empty"));
    }
    let at = random.random_range(bytes / 4..(bytes - bytes / 4).max(bytes / 4 + 1));
    files.flip(path, at, 1 << random.random_range(0..8u32))
}

/// Adds the databases in a folder and in its subfolders to `seen`, except members' data
/// directories. Files in `known` that have not changed are not read again.
fn collect(
    workdir: &Workdir,
    folder: &Path,
    depth: usize,
    known: &KnownFiles,
    seen: &mut KnownFiles,
) {
    let files = workdir.files();
    let (mut databases, mut folders) = (Vec::new(), Vec::new());
    for path in files.list(folder).unwrap_or_default() {
        let Ok(found) = files.describe_link(&path) else { continue };
        if found.kind == PathKind::Directory && depth > 0 && !is_data_dir(files, &path) {
            folders.push(path);
        } else if found.kind == PathKind::File && is_database(files, &path) {
            databases.push((path, found));
        }
    }
    let limit = if depth == DEPTH { MAX_FILES } else { MAX_FILES_OF_FOLDER };
    for (path, found) in databases.into_iter().rev().take(limit.min(MAX_FILES - seen.len())) {
        let name = workdir.as_typed(&path);
        let is_unchanged = |known: &&KnownFile| known.found == found && found.version.is_some();
        let unchanged = known.get(&name).filter(is_unchanged).cloned();
        let file = unchanged.unwrap_or_else(|| read(files, &path, &name, found));
        // The backups can have deleted it meanwhile.
        if files.exists(&path) {
            seen.insert(name, file);
        }
    }
    for path in folders {
        collect(workdir, &path, depth - 1, known, seen);
    }
}

/// Whether a folder is, or is about to become, a member's data directory.
fn is_data_dir(files: &dyn Files, folder: &Path) -> bool {
    folder.extension().is_some_and(|end| end == "etcd") || files.is_dir(&folder.join("member"))
}

/// Whether a file has the name or the magic number of a database.
fn is_database(files: &dyn Files, path: &Path) -> bool {
    if path.extension().is_some_and(|end| end == "part") {
        return false; // It is still being written.
    }
    let has_magic = || {
        let (at, number) = MAGIC;
        let mut file = files.open(path)?;
        let mut found = [0; 4];
        file.seek(SeekFrom::Start(at))?;
        file.read_exact(&mut found)?;
        Ok::<_, std::io::Error>(found == number)
    };
    path.extension().is_some_and(|end| end == "db") || has_magic().unwrap_or(false)
}

/// Reads a snapshot file, and its content unless it is damaged.
fn read(files: &dyn Files, path: &Path, name: &str, found: FileDescription) -> KnownFile {
    let file = read_status(files, path, name, found.bytes);
    let mut content = Vec::new();
    if !matches!(file.integrity, Integrity::Damaged(_))
        && let Ok((read, revision)) = read_content(files, path, name)
    {
        content.push(WorkdirEvent::FileRead(read));
        if revision > file.revision {
            content.push(WorkdirEvent::FileReaches { name: name.to_owned(), revision });
        }
    }
    KnownFile { found, file, content }
}

/// Reads a snapshot file in the same way as the command `snapshot status`.
fn read_status(files: &dyn Files, path: &Path, name: &str, bytes: u64) -> SnapshotFile {
    let without_content = |integrity| SnapshotFile {
        name: name.to_owned(),
        bytes,
        integrity,
        hash: 0,
        revision: 0,
        keys: 0,
    };
    match Status::read(files, path) {
        Ok(status) => {
            let integrity = match status.integrity {
                node_restore::Integrity::Verified => Integrity::Verified,
                node_restore::Integrity::Missing => Integrity::NoHash,
                node_restore::Integrity::Wrong { .. } => {
                    Integrity::Damaged("it does not match its hash".to_owned())
                }
            };
            let Status { hash, revision, total_keys: keys, .. } = status;
            SnapshotFile { hash, revision, keys, ..without_content(integrity) }
        }
        Err(error) => without_content(Integrity::Damaged(with_causes(&error))),
    }
}

/// Reads the members and the keys of a database. Also returns the revision of its last row.
fn read_content(
    files: &dyn Files,
    path: &Path,
    name: &str,
) -> Result<(FileContent, i64), RestoredDirError> {
    let mut database = DatabaseFile::open(files, path)?;
    let mut members = Vec::new();
    database.pairs(schema::MEMBERS, |pair| {
        members.extend(schema::member_id(&pair.key).map(MemberId));
        Ok::<_, RestoredDirError>(())
    })?;
    let (mut revision_of_key, mut last) = (BTreeMap::new(), 0);
    database.rows(|revision, pair| {
        last = revision.main;
        // A row without a key only raises the revision.
        let key = KeyValue::decode(&pair.value[..]).unwrap_or_default().key;
        if revision.tombstone || key.is_empty() {
            revision_of_key.remove(&key);
        } else {
            revision_of_key.insert(key, revision.main);
        }
        Ok::<_, RestoredDirError>(())
    })?;
    let texts =
        revision_of_key.iter().filter_map(|(key, at)| Some((*at, str::from_utf8(key).ok()?)));
    let mut named = Vec::from_iter(texts.filter(|(_, key)| is_named(key)));
    named.sort_unstable();
    let keys = named.iter().rev().take(MAX_KEYS).map(|(_, key)| (*key).to_owned()).collect();
    let key_count = revision_of_key.len() as u64;
    Ok((FileContent { name: name.to_owned(), members, key_count, keys }, last))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use node_restore::bolt::format::PageSize;
    use node_restore::bolt::schema::RevisionKey;
    use node_restore::bolt::{Image, Plan, WriteError};

    use super::*;

    #[test]
    fn a_last_revision_without_a_key_is_reported() {
        let fill = |image: &mut Image<'_>| -> Result<(), WriteError> {
            let row = KeyValue { key: "a".into(), mod_revision: 2, ..KeyValue::default() };
            let revision = RevisionKey { main: 2, sub: 0, tombstone: false };
            image.bucket(schema::KEY)?;
            image.pair(&revision.to_bytes(), &row.encode_to_vec())?;
            image.pair(&RevisionKey::placeholder(900).to_bytes(), &[])?;
            image.bucket(schema::MEMBERS)
        };
        let mut bytes = Vec::new();
        let plan = Plan::measure(PageSize::default(), fill).expect("the rows are valid");
        plan.write_with_hash(&mut bytes, fill).expect("written");
        let folder = tempfile::tempdir().expect("a folder");
        let root = fs::canonicalize(folder.path()).expect("it is there");
        fs::write(root.join("a.db"), bytes).expect("written");

        let mut seen = KnownFiles::new();
        collect(&Workdir::real(root.clone()), &root, DEPTH, &KnownFiles::new(), &mut seen);
        let KnownFile { file, content, .. } = &seen["a.db"];
        assert_eq!(file.revision, 2);
        assert_eq!(
            content[1..],
            [WorkdirEvent::FileReaches { name: "a.db".into(), revision: 900 }]
        );
    }

    #[test]
    fn a_scan_finds_only_databases_and_damage_flips_one_bit() {
        let folder = tempfile::tempdir().expect("a folder");
        let root = fs::canonicalize(folder.path()).expect("it is there");
        let workdir = Workdir::real(root.clone());
        let whole = vec![7_u8; 4096];
        fs::write(root.join("a.db"), &whole).expect("written");
        fs::write(root.join("notes"), "no database").expect("written");
        fs::create_dir_all(root.join("m1.etcd/member/snap")).expect("made");
        fs::write(root.join("m1.etcd/member/snap/db"), &whole).expect("written");
        let mut seen = KnownFiles::new();
        collect(&workdir, &root, DEPTH, &KnownFiles::new(), &mut seen);
        assert_eq!(seen.keys().collect::<Vec<_>>(), ["a.db"]);
        let Integrity::Damaged(why) = &seen["a.db"].file.integrity else { panic!("no database") };
        assert!(!why.is_empty());

        flip_bit(workdir.files(), &root.join("a.db"), ChaCha8Rng::seed_from_u64(1))
            .expect("flipped");
        let other = fs::read(root.join("a.db")).expect("read");
        let positions: Vec<_> = (0..whole.len()).filter(|&at| whole[at] != other[at]).collect();
        assert_eq!(positions.len(), 1);
        assert!((1024..3072).contains(&positions[0]), "{positions:?}");
        assert_eq!((whole[positions[0]] ^ other[positions[0]]).count_ones(), 1);
    }
}
