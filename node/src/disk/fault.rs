//! A disk wrapper with switchable faults: the disk can be slow, stuck, full, read-only or broken.
//!
//! A member that was started with a control socket runs its log and state on this disk, and the lab
//! switches the faults. Without a fault, a call costs at most two more atomic operations.
//!
//! The faults behave like a real disk: after a failed sync it is unknown what is durable, and a
//! full disk refuses to grow files while existing bytes can still be overwritten.

use std::{
    any::Any,
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use parking_lot::{Condvar, Mutex};

use node_core::storage::disk::{Disk, DiskFile, FolderTimes, OpenMode};

/// The fault switches. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct DiskFaults(Arc<Switches>);

#[derive(Debug, Default)]
struct Switches {
    /// Whether any fault is on; checked first.
    any: AtomicBool,
    settings: Mutex<Settings>,
    /// Notified when the switches change, to wake syncs that are held.
    released: Condvar,
    /// Number of syncs requested so far.
    syncs: AtomicU64,
}

#[derive(Clone, Debug, Default)]
struct Settings {
    sync_delay: Duration,
    sync_held: bool,
    /// Successful syncs left before all syncs fail; `None` if off.
    syncs_until_error: Option<u64>,
    full: bool,
    read_only: bool,
    /// Changes left before the power is cut; `None` if off.
    changes_until_cut: Option<u64>,
}

impl DiskFaults {
    /// Returns switches with all faults off.
    #[must_use]
    pub fn none() -> Self {
        Self::default()
    }

    /// Delays every sync by this time. Zero turns the fault off.
    pub fn delay_syncs(&self, by: Duration) {
        self.change_settings(|settings| settings.sync_delay = by);
    }

    /// With `true`, every sync blocks until a later call with `false`.
    pub fn hold_syncs(&self, hold: bool) {
        self.change_settings(|settings| settings.sync_held = hold);
    }

    /// After `successful` more syncs, every sync fails, as on a broken disk. `None` turns the fault
    /// off.
    pub fn fail_syncs_after(&self, successful: Option<u64>) {
        self.change_settings(|settings| settings.syncs_until_error = successful);
    }

    /// With `true`, no file can be created or can grow, as on a full disk.
    pub fn fill(&self, full: bool) {
        self.change_settings(|settings| settings.full = full);
    }

    /// With `true`, nothing can be changed, as on a file system that was remounted read-only after
    /// an error.
    pub fn set_read_only(&self, read_only: bool) {
        self.change_settings(|settings| settings.read_only = read_only);
    }

    /// After `successful` more changes (writes, syncs, changes of length or names), the power is
    /// cut: every further change fails and has no effect. Reads still work. `None` turns the fault
    /// off.
    pub fn cut_power_after(&self, successful: Option<u64>) {
        self.change_settings(|settings| settings.changes_until_cut = successful);
    }

    /// Whether the power is cut.
    #[must_use]
    pub fn power_is_cut(&self) -> bool {
        self.0.settings.lock().changes_until_cut == Some(0)
    }

    /// Turns all faults off. Blocked syncs continue.
    pub fn heal(&self) {
        self.change_settings(|settings| *settings = Settings::default());
    }

    /// Number of syncs requested so far.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.0.syncs.load(Ordering::Relaxed)
    }

    /// Changes the settings, and wakes blocked syncs so that they check them again.
    fn change_settings(&self, change: impl FnOnce(&mut Settings)) {
        let mut settings = self.0.settings.lock();
        change(&mut settings);
        let Settings {
            sync_delay,
            sync_held,
            syncs_until_error,
            full,
            read_only,
            changes_until_cut,
        } = &*settings;
        let any = !sync_delay.is_zero()
            || *sync_held
            || syncs_until_error.is_some()
            || *full
            || *read_only
            || changes_until_cut.is_some();
        self.0.any.store(any, Ordering::Release);
        self.0.released.notify_all();
    }

    fn has_faults(&self) -> bool {
        self.0.any.load(Ordering::Acquire)
    }

    /// Must be called before every sync. Applies the active faults.
    fn before_sync(&self) -> io::Result<()> {
        self.0.syncs.fetch_add(1, Ordering::Relaxed);
        if !self.has_faults() {
            return Ok(());
        }
        self.before_change()?;
        let delay = {
            let mut settings = self.0.settings.lock();
            while settings.sync_held {
                self.0.released.wait(&mut settings);
            }
            match &mut settings.syncs_until_error {
                Some(0) => return Err(io::Error::from_raw_os_error(EIO)),
                Some(left) => *left -= 1,
                None => {}
            }
            settings.sync_delay
        };
        if !delay.is_zero() {
            thread::sleep(delay);
        }
        Ok(())
    }

    /// Must be called before every change. Returns an error if the disk is read-only or the power
    /// is cut.
    fn before_change(&self) -> io::Result<()> {
        if !self.has_faults() {
            return Ok(());
        }
        let mut settings = self.0.settings.lock();
        if settings.read_only {
            return Err(io::Error::from_raw_os_error(EROFS));
        }
        match &mut settings.changes_until_cut {
            Some(0) => Err(io::Error::other("the power is cut")),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Must be called before a file is created or grows. Returns an error if the disk is full.
    fn before_growth(&self) -> io::Result<()> {
        if self.has_faults() && self.0.settings.lock().full {
            return Err(io::Error::from_raw_os_error(ENOSPC));
        }
        Ok(())
    }
}

const EIO: i32 = rustix::io::Errno::IO.raw_os_error();
const EROFS: i32 = rustix::io::Errno::ROFS.raw_os_error();
const ENOSPC: i32 = rustix::io::Errno::NOSPC.raw_os_error();

/// A disk with switchable faults.
#[derive(Debug)]
pub struct FaultDisk {
    inner: Arc<dyn Disk>,
    faults: DiskFaults,
}

impl FaultDisk {
    /// Returns the disk `inner` with the faults that `faults` switches.
    #[must_use]
    pub fn new(inner: Arc<dyn Disk>, faults: DiskFaults) -> Self {
        Self { inner, faults }
    }

    /// Same as [`new`](Self::new), as a shared trait object.
    #[must_use]
    pub fn shared(inner: Arc<dyn Disk>, faults: DiskFaults) -> Arc<dyn Disk> {
        Arc::new(Self::new(inner, faults))
    }
}

impl Disk for FaultDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.faults.before_change()?;
        self.faults.before_growth()?;
        self.inner.create_dir(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        match mode {
            OpenMode::Existing => {}
            OpenMode::New | OpenMode::ExistingOrNew => {
                self.faults.before_change()?;
                self.faults.before_growth()?;
            }
        }
        let inner = self.inner.open(path, mode)?;
        Ok(Arc::new(FaultFile { inner, faults: self.faults.clone() }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.faults.before_change()?;
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.faults.before_change()?;
        self.inner.remove(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        self.inner.lock(path)
    }

    fn folder_times(&self, dir: &Path) -> io::Result<Option<FolderTimes>> {
        self.inner.folder_times(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }
}

#[derive(Debug)]
struct FaultFile {
    inner: Arc<dyn DiskFile>,
    faults: DiskFaults,
}

impl DiskFile for FaultFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.faults.before_change()?;
        if self.faults.has_faults() && offset + bytes.len() as u64 > self.inner.len()? {
            self.faults.before_growth()?;
        }
        self.inner.write_at(offset, bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.sync()
    }

    fn start_sync(&self) -> io::Result<()> {
        self.faults.before_sync()?;
        self.inner.start_sync()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.faults.before_change()?;
        if self.faults.has_faults() && len > self.inner.len()? {
            self.faults.before_growth()?;
        }
        self.inner.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn occupied(&self) -> io::Result<u64> {
        self.inner.occupied()
    }
}
