//! A disk in memory that can lose power, for simulation and crash tests.
//!
//! For every file it keeps the durable content, the content that programs read, and the list of
//! unsynced writes between the two. File names are kept in the same way. After a
//! [`MemoryDisk::power_loss`] the disk contains what a real one could contain:
//!
//! - Of each unsynced write, any subset of its 512-byte sectors is on disk. So a write can be lost,
//!   complete, or torn, and a later write can survive although an earlier one is lost.
//! - Of the unsynced changes of a file's length, and of names, the first ones survive and the rest
//!   is lost.
//!
//! File handles that were opened before the power loss return an error on every call, because their
//! process has ended.
//!
//! Not simulated: a sector that is half old and half new. Disks write sectors as a unit.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;

use super::disk::{Disk, DiskFile, FolderTimes, OpenMode};

/// Smallest unit that a disk writes as a whole, in bytes.
pub const SECTOR_BYTES: u64 = 512;

/// A disk in memory. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk {
    state: Arc<Mutex<DiskState>>,
    /// Number of power losses and crashes. File handles that were opened before the last one return
    /// errors.
    crashes: Arc<AtomicU64>,
    limits: Arc<WriteLimits>,
}

/// The faults that make writes fail.
#[derive(Debug, Default)]
struct WriteLimits {
    is_full: AtomicBool,
    is_read_only: AtomicBool,
}

impl WriteLimits {
    /// Must be called before every change. `grows` says whether the change needs more space.
    fn check(&self, grows: bool) -> io::Result<()> {
        if self.is_read_only.load(Ordering::Relaxed) {
            return Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "Read-only file system"));
        }
        if grows && self.is_full.load(Ordering::Relaxed) {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "No space left on device"));
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
struct DiskState {
    dirs: BTreeSet<PathBuf>,
    /// Birth time of all directories.
    born_at: Duration,
    /// File names as programs see them.
    names: BTreeMap<PathBuf, FileRef>,
    durable_names: BTreeMap<PathBuf, FileRef>,
    /// Unsynced changes of names, in order.
    unsynced_names: Vec<NameChange>,
    /// Number of syncs that succeed before one fails; `None` if no sync fails.
    syncs_until_error: Option<u64>,
    /// Number of syncs requested so far.
    syncs: u64,
}

impl DiskState {
    /// Counts a sync. Returns an error if this one must fail.
    fn count_sync(&mut self) -> io::Result<()> {
        self.syncs += 1;
        match self.syncs_until_error {
            Some(0) => {
                self.syncs_until_error = None;
                return Err(io::Error::other("injected sync failure"));
            }
            Some(left) => self.syncs_until_error = Some(left - 1),
            None => {}
        }
        Ok(())
    }
}

type FileRef = Arc<Mutex<Content>>;

/// An unsynced change of a file name.
#[derive(Clone, Debug)]
enum NameChange {
    Create(PathBuf, FileRef),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl NameChange {
    fn apply(&self, names: &mut BTreeMap<PathBuf, FileRef>) {
        match self {
            Self::Create(path, file) => {
                names.insert(path.clone(), Arc::clone(file));
            }
            Self::Rename(from, to) => {
                if let Some(file) = names.remove(from) {
                    names.insert(to.clone(), file);
                }
            }
            Self::Remove(path) => {
                names.remove(path);
            }
        }
    }

    fn path(&self) -> &Path {
        let (Self::Create(path, _) | Self::Rename(path, _) | Self::Remove(path)) = self;
        path
    }

    fn is_in(&self, dir: &Path) -> bool {
        self.path().parent() == Some(dir)
    }
}

#[derive(Debug, Default)]
struct Content {
    /// What a power loss leaves if no unsynced change survives.
    durable: Vec<u8>,
    /// What programs read.
    current: Vec<u8>,
    /// Changes that lead from `durable` to `current`, in order, without those discarded by a failed
    /// sync.
    unsynced: Vec<ContentChange>,
}

/// An unsynced change of a file's content. Offsets and lengths are in bytes.
#[derive(Debug)]
#[cfg_attr(feature = "training", derive(serde::Serialize, serde::Deserialize))]
pub enum ContentChange {
    /// Write of bytes at an offset.
    Write {
        /// Offset of the first byte.
        offset: usize,
        /// New bytes.
        bytes: Vec<u8>,
    },
    /// New length of the file.
    SetLen(usize),
}

/// Part of a change that reached the disk.
pub enum Reached<'a> {
    /// Offset and bytes, within one sector.
    Bytes(usize, &'a [u8]),
    /// New length of the file.
    Len(usize),
}

/// Selects which unsynced changes reach the disk: of each write any subset of its sectors, of the
/// length changes only the first ones. `keep` is called for each sector and each length change, in
/// order, and returns whether it reaches the disk. `reach` receives the changes that do.
pub fn apply_surviving_changes(
    changes: Vec<ContentChange>,
    keep: &mut impl FnMut() -> bool,
    mut reach: impl FnMut(Reached<'_>),
) {
    let sector = usize::try_from(SECTOR_BYTES).expect("a sector is small");
    let mut lengths_survive = true;
    for change in changes {
        match change {
            ContentChange::SetLen(len) => {
                lengths_survive = lengths_survive && keep();
                if lengths_survive {
                    reach(Reached::Len(len));
                }
            }
            ContentChange::Write { offset, bytes } => {
                let mut from = 0;
                while from < bytes.len() {
                    // Up to the next sector boundary in the file.
                    let to = bytes.len().min((offset + from) / sector * sector + sector - offset);
                    if keep() {
                        reach(Reached::Bytes(offset + from, &bytes[from..to]));
                    }
                    from = to;
                }
            }
        }
    }
}

/// Shortens the content of a file, or adds zeros. Without optimisation, `Vec::resize` would write them
/// one by one.
fn set_len(content: &mut Vec<u8>, len: usize) {
    const ZEROS: &[u8] = &[0; 1024];
    content.truncate(len);
    content.reserve(len - content.len());
    while content.len() < len {
        content.extend_from_slice(&ZEROS[..ZEROS.len().min(len - content.len())]);
    }
}

/// Writes `bytes` into the content of a file, which grows if needed.
fn write(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        set_len(content, end);
    }
    content[offset..end].copy_from_slice(bytes);
}

impl MemoryDisk {
    /// Creates an empty disk.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the same disk as a shared trait object.
    #[must_use]
    pub fn shared(&self) -> Arc<dyn Disk> {
        Arc::new(self.clone())
    }

    /// Cuts the power. `keep` decides for each unsynced sector, and for each unsynced change of a
    /// name or length, whether it reached the disk. The order of the calls is stable. After the
    /// first lost change of a name or length, all later ones are lost too.
    ///
    /// With `|| false` only synced data survives.
    pub fn power_loss(&self, mut keep: impl FnMut() -> bool) {
        self.crashes.fetch_add(1, Ordering::SeqCst);
        let mut state = self.state.lock();
        let changes = std::mem::take(&mut state.unsynced_names);
        for change in &changes {
            if !keep() {
                break;
            }
            change.apply(&mut state.durable_names);
        }
        state.names = state.durable_names.clone();
        state.syncs_until_error = None;
        for file in state.names.values() {
            file.lock().power_loss(&mut keep);
        }
    }

    /// Kills the process that uses the disk while the power stays on. Its file handles return
    /// errors. The next process can read the unsynced writes, but they are not durable.
    pub fn crash(&self) {
        self.crashes.fetch_add(1, Ordering::SeqCst);
        self.state.lock().syncs_until_error = None;
    }

    /// Makes one sync of a file or directory fail: the next one if `after` is 0, or the one after
    /// that many successful syncs.
    ///
    /// As on Linux, programs can read the data of the failed sync, but no later sync makes the data
    /// durable.
    pub fn fail_sync(&self, after: u64) {
        self.state.lock().syncs_until_error = Some(after);
    }

    /// With `true`, no file can be created or can grow.
    pub fn set_full(&self, is_full: bool) {
        self.limits.is_full.store(is_full, Ordering::Relaxed);
    }

    /// With `true`, no file can be changed.
    pub fn set_read_only(&self, is_read_only: bool) {
        self.limits.is_read_only.store(is_read_only, Ordering::Relaxed);
    }

    /// Number of syncs of files and directories requested so far.
    #[must_use]
    pub fn sync_count(&self) -> u64 {
        self.state.lock().syncs
    }

    /// Simulates bit rot: flips the bits of `mask` in one byte of a file.
    ///
    /// # Panics
    ///
    /// Panics if the file does not exist or is too short.
    pub fn flip(&self, path: &Path, offset: usize, mask: u8) {
        let state = self.state.lock();
        let mut file = state.names.get(path).expect("the file to damage exists").lock();
        file.current[offset] ^= mask;
        if let Some(byte) = file.durable.get_mut(offset) {
            *byte ^= mask;
        }
    }

    /// Returns the content of a file as programs see it, or `None` if the file does not exist.
    #[must_use]
    pub fn bytes(&self, path: &Path) -> Option<Vec<u8>> {
        self.state.lock().names.get(path).map(|file| file.lock().current.clone())
    }

    /// Returns all files with their length in bytes, and all created directories with `None`.
    #[must_use]
    pub fn paths(&self) -> Vec<(PathBuf, Option<u64>)> {
        let state = self.state.lock();
        let length = |file: &FileRef| Some(file.lock().current.len() as u64);
        let files = state.names.iter().map(|(path, file)| (path.clone(), length(file)));
        files.chain(state.dirs.iter().map(|dir| (dir.clone(), None))).collect()
    }

    /// Creates or replaces a file. It is durable at once, and no sync is counted.
    pub fn put(&self, path: &Path, bytes: Vec<u8>) {
        let content = Content { durable: bytes.clone(), current: bytes, unsynced: Vec::new() };
        self.insert(path.to_path_buf(), Arc::new(Mutex::new(content)));
    }

    /// Returns a disk to which the files were copied at this time, as by `cp -a`.
    #[must_use]
    pub fn copy_of_files(&self, now: Duration) -> Self {
        let copy = self.durable_copy();
        copy.state.lock().born_at = now;
        copy
    }

    /// Returns an image of the disk: the same files and directories, all of them durable.
    #[must_use]
    pub fn durable_copy(&self) -> Self {
        let copy = Self::new();
        copy.state.lock().born_at = self.state.lock().born_at;
        for (path, _) in self.paths() {
            match self.bytes(&path) {
                Some(bytes) => copy.put(&path, bytes),
                None => copy.shared().create_dir(&path).expect("a new disk has no faults"),
            }
        }
        copy
    }

    /// Moves a file, or a directory with its content, to the path `to` of the disk `target`. This
    /// can be the same disk. The new names are durable at once, and no sync is counted.
    pub fn move_tree(&self, from: &Path, target: &Self, to: &Path) {
        for (path, _) in self.paths() {
            let Ok(rest) = path.strip_prefix(from) else { continue };
            let moved: PathBuf = to.components().chain(rest.components()).collect();
            let file = {
                let mut state = self.state.lock();
                state.dirs.remove(&path);
                state.names.remove(&path)
            };
            self.forget_old_names(&path);
            match file {
                Some(file) => target.insert(moved, file),
                None => drop(target.state.lock().dirs.insert(moved)),
            }
        }
    }

    /// Makes sure that no power loss brings back a file at or below this path.
    fn forget_old_names(&self, path: &Path) {
        let mut state = self.state.lock();
        state.durable_names.retain(|name, _| !name.starts_with(path));
        state.unsynced_names.retain(|change| !change.path().starts_with(path));
    }

    fn insert(&self, path: PathBuf, file: FileRef) {
        let mut state = self.state.lock();
        state.durable_names.insert(path.clone(), Arc::clone(&file));
        state.names.insert(path, file);
    }

    /// Returns a new handle of an existing file.
    fn handle(&self, file: &FileRef) -> Arc<dyn DiskFile> {
        Arc::new(MemoryFile {
            file: Arc::clone(file),
            state: Arc::clone(&self.state),
            crashes: Arc::clone(&self.crashes),
            limits: Arc::clone(&self.limits),
            crashes_at_open: self.crashes.load(Ordering::SeqCst),
        })
    }
}

impl Content {
    fn power_loss(&mut self, keep: &mut impl FnMut() -> bool) {
        let durable = &mut self.durable;
        apply_surviving_changes(
            std::mem::take(&mut self.unsynced),
            keep,
            |reached| match reached {
                Reached::Bytes(offset, bytes) => write(durable, offset, bytes),
                Reached::Len(len) => set_len(durable, len),
            },
        );
        self.current.clone_from(&self.durable);
    }
}

fn not_found(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("no file {}", path.display()))
}

impl Disk for MemoryDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.limits.check(true)?;
        self.state.lock().dirs.insert(dir.to_path_buf());
        Ok(())
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        match (state.names.get(path), mode) {
            (Some(_), OpenMode::New) => Err(io::ErrorKind::AlreadyExists.into()),
            (Some(file), OpenMode::Existing | OpenMode::ExistingOrNew) => Ok(self.handle(file)),
            (None, OpenMode::Existing) => Err(not_found(path)),
            (None, OpenMode::New | OpenMode::ExistingOrNew) => {
                if !path.parent().is_some_and(|dir| state.dirs.contains(dir)) {
                    return Err(not_found(path));
                }
                self.limits.check(true)?;
                let file = FileRef::default();
                let change = NameChange::Create(path.to_path_buf(), Arc::clone(&file));
                change.apply(&mut state.names);
                state.unsynced_names.push(change);
                Ok(self.handle(&file))
            }
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        if !state.names.contains_key(from) {
            return Err(not_found(from));
        }
        self.limits.check(false)?;
        let change = NameChange::Rename(from.to_path_buf(), to.to_path_buf());
        change.apply(&mut state.names);
        state.unsynced_names.push(change);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        if !state.names.contains_key(path) {
            return Err(not_found(path));
        }
        self.limits.check(false)?;
        let change = NameChange::Remove(path.to_path_buf());
        change.apply(&mut state.names);
        state.unsynced_names.push(change);
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state.lock();
        let in_dir = state.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(in_dir.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        state.count_sync()?;
        let (in_dir, in_other_dirs) = std::mem::take(&mut state.unsynced_names)
            .into_iter()
            .partition(|change: &NameChange| change.is_in(dir));
        state.unsynced_names = in_other_dirs;
        let in_dir: Vec<NameChange> = in_dir;
        for change in &in_dir {
            change.apply(&mut state.durable_names);
        }
        Ok(())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.state.lock().names.contains_key(path))
    }

    fn folder_times(&self, _: &Path) -> io::Result<Option<FolderTimes>> {
        let born_at = self.state.lock().born_at;
        Ok(Some(FolderTimes { born_at, modified_at: born_at }))
    }
}

#[derive(Debug)]
struct MemoryFile {
    file: FileRef,
    state: Arc<Mutex<DiskState>>,
    crashes: Arc<AtomicU64>,
    limits: Arc<WriteLimits>,
    crashes_at_open: u64,
}

impl MemoryFile {
    /// Fails if the process that opened the file has crashed.
    fn check_process(&self) -> io::Result<()> {
        if self.crashes.load(Ordering::SeqCst) == self.crashes_at_open {
            Ok(())
        } else {
            Err(io::Error::other("the process that opened this file has crashed"))
        }
    }
}

fn to_usize(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(|_| io::ErrorKind::InvalidInput.into())
}

impl DiskFile for MemoryFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.check_process()?;
        let file = self.file.lock();
        let offset = to_usize(offset)?;
        let bytes = file.current.get(offset..offset + buffer.len());
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.check_process()?;
        let offset = to_usize(offset)?;
        let mut file = self.file.lock();
        self.limits.check(offset + bytes.len() > file.current.len())?;
        write(&mut file.current, offset, bytes);
        file.unsynced.push(ContentChange::Write { offset, bytes: bytes.to_vec() });
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.check_process()?;
        let failed = self.state.lock().count_sync();
        if failed.is_err() {
            self.file.lock().unsynced.clear();
            return failed;
        }
        let mut file = self.file.lock();
        let Content { durable, current: _, unsynced } = &mut *file;
        for change in unsynced.drain(..) {
            match change {
                ContentChange::Write { offset, bytes } => write(durable, offset, &bytes),
                ContentChange::SetLen(len) => set_len(durable, len),
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_process()?;
        let len = to_usize(len)?;
        let mut file = self.file.lock();
        self.limits.check(len > file.current.len())?;
        set_len(&mut file.current, len);
        file.unsynced.push(ContentChange::SetLen(len));
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        self.check_process()?;
        Ok(self.file.lock().current.len() as u64)
    }
}
