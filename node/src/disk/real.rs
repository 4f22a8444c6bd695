//! The real disk: the operating system's file system.
//!
//! If the process runs as root, a new file or directory gets the owner of its directory.

use std::any::Any;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use node_core::storage::disk::{Disk, DiskFile, FolderTimes, OpenMode};
use node_restore::files::RealFiles;
use node_restore::inherit_owner;

/// The operating system's file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl RealDisk {
    /// Returns the real disk as a shared trait object.
    #[must_use]
    pub fn shared() -> Arc<dyn Disk> {
        Arc::new(Self)
    }
}

impl Disk for RealDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        create_dir_durably(dir, &mut |parent| self.sync_dir(parent))
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = fs::OpenOptions::new();
        options.read(true).write(true).mode(0o600);
        match mode {
            OpenMode::Existing => {}
            OpenMode::New => {
                options.create_new(true);
            }
            OpenMode::ExistingOrNew => {
                options.create(true).truncate(false);
            }
        }
        Ok(Arc::new(RealFile {
            file: open_or_create(&options, path)?,
            started_sync: Mutex::default(),
        }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            // Skip names that are not UTF-8: this program does not create such files.
            if let (false, Ok(name)) =
                (entry.file_type()?.is_dir(), entry.file_name().into_string())
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        let mut options = fs::OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(false).mode(0o600);
        let file = open_or_create(options, path)?;
        file.try_lock()?;
        Ok(Box::new(file))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    /// The standard library does not ask for the birth time if it is built with musl.
    #[cfg(target_os = "linux")]
    fn folder_times(&self, dir: &Path) -> io::Result<Option<FolderTimes>> {
        use rustix::fs::{AtFlags, CWD, StatxFlags, StatxTimestamp, statx};
        let wanted = StatxFlags::BTIME | StatxFlags::MTIME;
        let time = |at: StatxTimestamp| Duration::new(at.tv_sec.cast_unsigned(), at.tv_nsec);
        // An old kernel or a container's filter refuses the call.
        let found = statx(CWD, dir, AtFlags::empty(), wanted).ok();
        let found =
            found.filter(|found| StatxFlags::from_bits_retain(found.stx_mask).contains(wanted));
        Ok(found.map(|found| FolderTimes {
            born_at: time(found.stx_btime),
            modified_at: time(found.stx_mtime),
        }))
    }

    #[cfg(not(target_os = "linux"))]
    fn folder_times(&self, dir: &Path) -> io::Result<Option<FolderTimes>> {
        let metadata = fs::metadata(dir)?;
        let time = |at: io::Result<std::time::SystemTime>| -> Option<Duration> {
            at.ok()?.duration_since(std::time::UNIX_EPOCH).ok()
        };
        let times = time(metadata.created()).zip(time(metadata.modified()));
        Ok(times.map(|(born_at, modified_at)| FolderTimes { born_at, modified_at }))
    }
}

/// Opens a file. If root creates it by this, it gets the owner of its directory.
pub(crate) fn open_or_create(options: &fs::OpenOptions, path: &Path) -> io::Result<File> {
    let is_new = !path.exists();
    let file = options.open(path)?;
    if is_new {
        inherit_owner(&RealFiles, path);
    }
    Ok(file)
}

/// Creates `dir` and its missing parents. Calls `sync` for the parent of each new directory, because
/// otherwise a power loss could remove the directory with all its files.
pub(super) fn create_dir_durably(
    dir: &Path,
    sync: &mut dyn FnMut(&Path) -> io::Result<()>,
) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    if let Ok(target) = fs::read_link(dir) {
        let target = target.display();
        return Err(io::Error::new(
            io::ErrorKind::NotFound,
            format!("{} is a link to {target}, and there is no such directory", dir.display()),
        ));
    }
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    if parent != dir && !parent.exists() {
        create_dir_durably(parent, sync)?;
    }
    // `recursive` accepts a directory that another process has just created.
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    inherit_owner(&RealFiles, dir);
    match sync(parent) {
        // A parent that this user may write but not read cannot be synced.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// Unit of `st_blocks` in POSIX, in bytes, independent of the file system's block size.
const BLOCK_BYTES: u64 = 512;

#[derive(Debug)]
struct RealFile {
    file: File,
    /// The thread of the last [`DiskFile::start_sync`], until its result is taken.
    started_sync: Mutex<Option<JoinHandle<io::Result<()>>>>,
}

impl RealFile {
    /// Waits for a started sync. Linux reports an error only once, so a later sync would hide it.
    fn finish_started_sync(&self) -> io::Result<()> {
        let started = self.started_sync.lock().take();
        started.map_or(Ok(()), |thread| thread.join().expect("a sync does not panic"))
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.finish_started_sync()?;
        self.file.sync_data()
    }

    fn start_sync(&self) -> io::Result<()> {
        self.finish_started_sync()?;
        let builder = thread::Builder::new().name("sync".into());
        let started =
            self.file.try_clone().and_then(|file| builder.spawn(move || file.sync_data()));
        // A limit of threads or open files is no fault of the disk.
        let Ok(thread) = started else { return self.file.sync_data() };
        *self.started_sync.lock() = Some(thread);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn release(&self) -> io::Result<()> {
        const STEP_BYTES: u64 = 8 << 20;
        let metadata = self.file.metadata()?;
        let steps = if metadata.nlink() == 0 { metadata.len() / STEP_BYTES } else { 0 };
        (0..steps)
            .rev()
            .try_for_each(|step| self.set_len(step * STEP_BYTES).and_then(|()| self.sync()))
    }

    fn occupied(&self) -> io::Result<u64> {
        let metadata = self.file.metadata()?;
        Ok(metadata.len().min(metadata.blocks() * BLOCK_BYTES))
    }
}
