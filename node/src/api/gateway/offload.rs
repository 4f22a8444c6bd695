//! Converts large JSON on another thread, so that the clients' thread serves other clients meanwhile.

use tokio::sync::Semaphore;
use tonic::Status;

/// Size up to which a conversion is quicker than a change of thread, in bytes.
const SMALL_BYTES: usize = 64 << 10;

/// One conversion runs at a time, because each needs many times the size of its input in memory.
static TURN: Semaphore = Semaphore::const_new(1);

/// Runs `convert`, whose input has `bytes`.
pub(super) async fn convert<T: Send + 'static>(
    bytes: usize,
    convert: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    if bytes <= SMALL_BYTES {
        return Ok(convert());
    }
    let turn = TURN.acquire().await;
    // The thread keeps the turn, because it goes on if the client disconnects.
    let converting = tokio::task::spawn_blocking(move || (convert(), drop(turn)).0);
    converting.await.map_err(|panic| Status::internal(panic.to_string()))
}
