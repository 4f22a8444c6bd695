//! The progress of the long steps around a runbook.

use std::pin::pin;

use node_text::duration::rounded;
use tokio::time::{Instant, timeout};

use super::Runbook;
use lab_orchestrator::cli::ProgressLine;

impl Runbook {
    /// Says what the lab does, and shows the time until it is done.
    pub(super) async fn with_progress<T>(&self, what: &str, work: impl Future<Output = T>) -> T {
        if !self.is_verbose {
            return work.await;
        }
        eprintln!("     {what}");
        let line = ProgressLine::new();
        let began = Instant::now();
        let mut work = pin!(work);
        loop {
            match timeout(line.interval(), &mut work).await {
                Ok(result) => {
                    line.finish();
                    return result;
                }
                Err(_) => line.show(&format!("     {} so far", rounded(began.elapsed()))),
            }
        }
    }
}
