//! Catches the panics of tested code, and uses one to end a process without its cleanup.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Runs tested code, and converts a panic to an error.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => result,
        Err(panic) => {
            let why = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| panic.downcast_ref::<&str>().copied())
                .unwrap_or("no reason given");
            Err(format!("panicked: {why}"))
        }
    }
}

/// Drops the parts of a process without writing their data to disk, as if it was killed. The drop
/// happens during a panic, because redb writes nothing while its thread unwinds. The parts must not
/// panic when they are dropped, because a second panic would end the program.
///
/// In WebAssembly a panic cannot be caught, so the parts are only dropped. They cannot write there
/// either, because the disk has already invalidated their file handles.
pub(super) fn drop_as_if_killed<T>(process: T) {
    if cfg!(target_family = "wasm") {
        return drop(process);
    }
    let unwound = catch_unwind(AssertUnwindSafe(move || {
        let _process = process;
        resume_unwind(Box::new(()));
    }));
    drop(unwound);
}
