//! The threads of the program.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// Waking up for each change costs a continuous backup more than recording the change.
const READ_PAUSE: Duration = Duration::from_millis(10);

static IS_PAUSE_WANTED: AtomicBool = AtomicBool::new(false);

/// Starts the runtime. [`pause_reading`] only has an effect with one worker.
pub(crate) fn start(workers: usize) -> std::io::Result<Runtime> {
    let pause = || {
        if IS_PAUSE_WANTED.swap(false, Ordering::Relaxed) {
            std::thread::sleep(READ_PAUSE);
        }
    };
    Builder::new_multi_thread().worker_threads(workers).on_thread_park(pause).enable_all().build()
}

/// Lets data collect in the sockets for a moment, the next time that all of them are empty.
pub(crate) fn pause_reading() {
    IS_PAUSE_WANTED.store(true, Ordering::Relaxed);
}
