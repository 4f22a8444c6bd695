//! The settings of a long test, which `cargo lab-test long` and `cargo gate` pass in variables.

/// Whether the tests run in their full length: `RAFTLAB_FULL=1`.
pub fn is_full() -> bool {
    std::env::var_os("RAFTLAB_FULL").is_some_and(|value| !value.is_empty() && value != "0")
}

/// Returns `short` by default, and `full` in the full length.
pub fn length<T>(short: T, full: T) -> T {
    if is_full() { full } else { short }
}

/// Returns the arguments of `cargo gate NAME ARGUMENTS…`: the lines of `RAFTLAB_ARGUMENTS`.
pub fn arguments() -> Vec<String> {
    std::env::var("RAFTLAB_ARGUMENTS").unwrap_or_default().lines().map(str::to_owned).collect()
}
