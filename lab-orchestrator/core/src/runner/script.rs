//! A script as the player of a drill.

use futures_util::future::LocalBoxFuture;
use lab_protocol::CheckResult;

/// A user's script that solves a drill. It begins when the journal says that the drill is open.
pub trait Script {
    /// Tests the data before the disaster. Returns the result only if the test has failed.
    fn test_before(&self) -> LocalBoxFuture<'_, Option<CheckResult>>;

    /// Ends the script if it still runs, and judges it.
    fn end_turn(&self) -> CheckResult;

    /// Tests the data after the recovery.
    fn test_after(&self) -> LocalBoxFuture<'_, Vec<CheckResult>>;
}
