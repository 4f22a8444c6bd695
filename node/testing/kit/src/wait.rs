//! Waits for a condition. The time limit only ends a test that would hang; it is no assertion.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// Time limit for each awaited condition.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Interval between two attempts.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result of one attempt: `true`, `Some` and `Ok` end the wait. The last `Err` is shown if the
/// time is up, so it should say what was seen.
pub trait Attempt {
    /// The value that the wait returns.
    type Found;

    /// Returns the value, or a description of what was seen instead.
    fn found(self) -> Result<Self::Found, String>;
}

impl Attempt for bool {
    type Found = ();

    fn found(self) -> Result<(), String> {
        self.then_some(()).found()
    }
}

impl<T> Attempt for Option<T> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.ok_or_else(String::new)
    }
}

impl<T, E: Debug> Attempt for Result<T, E> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.map_err(|seen| format!("; last seen: {seen:?}").replace("\\n", "\n"))
    }
}

/// Repeats `attempt` until it succeeds. `what` completes the words "waited for".
///
/// # Panics
/// After [`TIMEOUT`].
#[track_caller]
pub fn wait_for<A: Attempt>(what: &str, attempt: impl FnMut() -> A) -> A::Found {
    wait_within(TIMEOUT, what, attempt)
}

/// Like [`wait_for`], for work that takes minutes.
#[track_caller]
pub fn wait_within<A: Attempt>(
    limit: Duration,
    what: &str,
    mut attempt: impl FnMut() -> A,
) -> A::Found {
    let since = Instant::now();
    loop {
        match attempt().found() {
            Ok(found) => return found,
            Err(seen) => assert!(since.elapsed() < limit, "waited {limit:?} for {what}{seen}"),
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Like [`wait_for`], in an asynchronous test. An attempt that hangs is ended at the time limit.
pub async fn eventually<A: Attempt>(what: &str, attempt: impl AsyncFnMut() -> A) -> A::Found {
    eventually_within(TIMEOUT, what, attempt).await
}

/// Like [`eventually`], for work that takes minutes.
pub async fn eventually_within<A: Attempt>(
    limit: Duration,
    what: &str,
    mut attempt: impl AsyncFnMut() -> A,
) -> A::Found {
    let mut last = String::new();
    let attempts = async {
        loop {
            match attempt().await.found() {
                Ok(found) => return found,
                Err(seen) => last = seen,
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let found = tokio::time::timeout(limit, Box::pin(attempts)).await;
    found.unwrap_or_else(|_| panic!("waited {limit:?} for {what}{last}"))
}

/// Waits for a future.
///
/// # Panics
/// After [`TIMEOUT`].
pub async fn in_time<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(TIMEOUT, Box::pin(future)).await;
    result.unwrap_or_else(|_| panic!("waited {TIMEOUT:?} for {what}"))
}
