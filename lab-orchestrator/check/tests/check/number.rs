//! The number of histories that a test generates.

/// The environment variable with the number. `cargo lab-test long --full rules` sets it.
const HISTORIES: &str = "LAB_CHECK_HISTORIES";

/// Returns the number in the variable, or `default_number` without it.
pub(crate) fn histories(default_number: u64) -> u64 {
    match std::env::var(HISTORIES) {
        Ok(number) => {
            number.parse().unwrap_or_else(|_| panic!("{HISTORIES} is no number: {number}"))
        }
        Err(_) => default_number,
    }
}
