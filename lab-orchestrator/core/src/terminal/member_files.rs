//! Finds the files in a member's data directory, and damages one.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use lab_protocol::{Damage, MemberFile};
use node_restore::files::{Files, Readers};

/// Paths relative to a data directory.
#[derive(Clone, Copy, Debug)]
pub struct MemberFiles {
    /// Directory of the log's segments. Sorted by name, the newest segment is the last.
    pub log: &'static str,
    /// Suffix of a segment's name.
    pub log_ending: &'static str,
    /// Flips bits in the bytes of a segment, so that the member finds a wrong checksum.
    pub flip_in_log: fn(&mut [u8]),
    /// Path of the state's database.
    pub state: &'static str,
    /// Directory of the snapshots.
    pub snapshot: &'static str,
    /// Suffix of a snapshot's path. Sorted by path, the newest snapshot is the last.
    pub snapshot_ending: &'static str,
}

impl MemberFiles {
    /// The files of `raft-node`.
    pub const OF_RAFT_NODE: Self = Self {
        log: "member/wal",
        log_ending: ".wal",
        flip_in_log: flip_in_each_block,
        state: "member/state.redb",
        snapshot: "member/snap",
        snapshot_ending: "/db",
    };

    /// Damages a file of a member, and returns its path in the data directory.
    ///
    /// # Errors
    /// A message for the user.
    pub fn damage(
        &self,
        files: &dyn Files,
        data_dir: &Path,
        file: MemberFile,
        damage: Damage,
    ) -> Result<String, String> {
        let path = self.find(files, data_dir, file)?;
        let flip = if file == MemberFile::Log { self.flip_in_log } else { flip_in_each_block };
        damage_file(files, &path, damage, flip)
            .map_err(|error| format!("{} cannot be damaged: {error}", path.display()))?;
        Ok(path.strip_prefix(data_dir).unwrap_or(&path).display().to_string())
    }

    /// Returns the path of a file of a member.
    ///
    /// # Errors
    /// Fails with a message for the user if the file does not exist.
    fn find(
        &self,
        files: &dyn Files,
        data_dir: &Path,
        file: MemberFile,
    ) -> Result<PathBuf, String> {
        let path = match file {
            MemberFile::Log => newest(files, data_dir.join(self.log), self.log_ending),
            MemberFile::State => data_dir.join(self.state),
            MemberFile::Snapshot => {
                newest(files, data_dir.join(self.snapshot), self.snapshot_ending)
            }
        };
        match files.is_file(&path) {
            true => Ok(path),
            false => Err(format!("there is no such file: {}", path.display())),
        }
    }
}

/// Returns the newest file with this suffix that is in use. If there is none, returns the
/// directory, so that the caller's error names it.
fn newest(files: &dyn Files, dir: PathBuf, suffix: &str) -> PathBuf {
    let names = files.list(&dir).into_iter().flatten();
    let paths = names.filter(|path| path.to_string_lossy().ends_with(suffix));
    // Skip files that contain only zeros: they are log segments created in advance.
    let is_used =
        |path: &PathBuf| files.read(path).is_ok_and(|bytes| bytes.iter().any(|byte| *byte != 0));
    paths.filter(is_used).max().unwrap_or(dir)
}

/// Size of a disk block in bytes: a disk writes or loses it as a whole.
const BLOCK: usize = 4096;

/// Flips a bit in each block: if only one block were damaged, the member would possibly never read it.
fn flip_in_each_block(bytes: &mut [u8]) {
    for block in bytes.chunks_mut(BLOCK) {
        if let Some(last) = block.iter().rposition(|byte| *byte != 0) {
            block[last / 2] ^= 1;
        }
    }
}

/// Damages a file, but not the zeros at its end, which only reserve space.
fn damage_file(
    files: &dyn Files,
    path: &Path,
    damage: Damage,
    flip: fn(&mut [u8]),
) -> std::io::Result<()> {
    let mut bytes = files.read(path)?;
    let written = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    if written == 0 {
        return Err(std::io::Error::other("nothing was written to it yet"));
    }
    match damage {
        Damage::BitFlip => flip(&mut bytes),
        Damage::Truncate => bytes.truncate(written - (written / 3).max(1)),
    }
    // Overwrite it in place: a process that has it open would not see a new file of that name.
    let mut file = files.create(path, Readers::ByUmask)?;
    file.write_all(&bytes)?;
    file.flush()
}

#[cfg(test)]
mod tests {
    use node_restore::files::RealFiles;

    use super::*;

    #[test]
    fn only_written_bytes_are_damaged() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("log");
        let damage = |damage| damage_file(&RealFiles, &path, damage, flip_in_each_block);
        std::fs::write(&path, [7, 7, 7, 7, 7, 7, 0, 0, 0, 0]).expect("written");
        damage(Damage::BitFlip).expect("damaged");
        assert_eq!(std::fs::read(&path).expect("read"), [7, 7, 6, 7, 7, 7, 0, 0, 0, 0]);
        damage(Damage::Truncate).expect("damaged");
        assert_eq!(std::fs::read(&path).expect("read"), [7, 7, 6, 7]);
        std::fs::write(&path, [0; 4]).expect("written");
        assert!(damage(Damage::BitFlip).is_err());
    }
}
