//! Measures how long a small append takes on a disk, including its sync. No durable write can be
//! faster.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use super::samples::{Figures, Samples};

/// Number of syncs in a short measurement.
const SYNCS: usize = 60;

/// Bytes written before each of them: about the size of a small put's log entry.
const SYNC_BYTES: usize = 512;

/// Measures the disk of a directory with a few appends.
pub(super) fn fsync_figures(dir: &Path) -> io::Result<Figures> {
    let probe = FsyncProbe::create(dir, SYNCS * SYNC_BYTES)?;
    probe.measure(SYNC_BYTES, |syncs, _| syncs == SYNCS)
}

/// A temporary file that has its full size, so that the sync of an append writes only data.
pub(crate) struct FsyncProbe {
    file: File,
    file_bytes: usize,
    /// Time in which the whole file was written and synced.
    pub(crate) fill_time: Duration,
}

impl FsyncProbe {
    /// Writes a file of this size in `dir`.
    pub(crate) fn create(dir: &Path, file_bytes: usize) -> io::Result<Self> {
        // The file has no name, so the system deletes it when the program ends.
        let mut file = tempfile::tempfile_in(dir)?;
        let content = vec![0x5a; file_bytes];
        let began = Instant::now();
        file.write_all(&content)?;
        file.sync_all()?;
        Ok(Self { file, file_bytes, fill_time: began.elapsed() })
    }

    /// Makes durable appends that are no larger than the file, and starts over at its end. After
    /// each one, `is_enough` gets their number and the time that has passed.
    pub(crate) fn measure(
        &self,
        append_bytes: usize,
        mut is_enough: impl FnMut(usize, Duration) -> bool,
    ) -> io::Result<Figures> {
        let append = vec![0xa5; append_bytes];
        let offsets = (0..=self.file_bytes - append_bytes).step_by(append_bytes).cycle();
        let mut samples = Samples::default();
        let began = Instant::now();
        for (syncs, offset) in (1..).zip(offsets) {
            let append_began = Instant::now();
            self.file.write_all_at(&append, offset as u64)?;
            self.file.sync_data()?;
            samples.add(append_began.elapsed());
            if is_enough(syncs, began.elapsed()) {
                break;
            }
        }
        Ok(samples.figures(began.elapsed().as_secs_f64()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_do_not_make_the_file_grow() {
        let folder = tempfile::tempdir().expect("a folder");
        let probe = FsyncProbe::create(folder.path(), 100).expect("a file");
        let figures = probe.measure(40, |syncs, _| syncs == 5).expect("figures");
        assert_eq!(figures.answers, 5);
        assert_eq!(probe.file.metadata().expect("its size").len(), 100);
    }
}
