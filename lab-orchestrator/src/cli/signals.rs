//! Signals that end a command: Ctrl-C and SIGTERM.

/// A signal ended the command before its result was known. The text completes the sentence "failed
/// to …".
#[derive(Debug, thiserror::Error)]
#[error("finish, because Ctrl-C or SIGTERM has stopped it")]
pub struct Signalled;

/// Waits for Ctrl-C or SIGTERM. Cancel safe.
pub async fn signalled() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        // Without a handler, SIGTERM ends this process immediately, and its children end with it.
        tokio::signal::ctrl_c().await.ok();
        return;
    };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
}
