//! The bounds of a request: on memory, and on time under the lock of the store and on the clients'
//! thread. `book/src/limits.md` has their table.
//!
//! A bound refuses a write before it is proposed. A committed entry is applied whatever it costs,
//! because all members must reach the same result.

use std::sync::Arc;

use etcd_api::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};
use futures_util::future::OptionFuture;
use tokio::sync::SemaphorePermit;
use tokio::task::yield_now;

use super::budget::{Collecting, Reservation, ResponseBudget, WRITES_BYTES};
use super::caller::Credentials;
use super::connection::ClientConnection;
use super::error::{Bound, ClientError};
use super::state::ApiState;
use crate::config::MAX_COMMAND_BYTES;
use node_core::clock::timeout;
use node_core::handle::Refusal;
use node_core::kv::{
    self, Access, KEY_OVERHEAD_BYTES, KvError, Measuring, Op, ReadError, Reading, Response,
    STEP_BYTES, Store, Table, TxnCost,
};

/// Bytes that a transaction may read besides one pass over all data.
const SPARE_READ_BYTES: usize = 64 << 20;

/// Number of times that the reads of a transaction may examine all data. It is the default of
/// `--max-txn-ops`, so only nested transactions can exceed it.
const MAX_PASSES: usize = 128;

/// Bytes that the puts with `ignore_value` of one transaction may write again.
const MAX_COPIED_BYTES: usize = MAX_COMMAND_BYTES;

/// A write up to this size never waits for other writes, in bytes.
const SMALL_WRITE_BYTES: usize = 16 << 10;

/// Bytes of applied writes that are not in the state on disk yet, above which large writes wait.
const MAX_UNFLUSHED_BYTES: u64 = 32 << 20;

/// Attempts to read in steps while compactions interrupt it. The next attempt is the last one. It
/// keeps the lock for one pass over all data.
const STEPWISE_ATTEMPTS: usize = 3;

/// A complete response. A large one has a reservation, which must be kept until it is sent.
pub(super) type Collected = (Response, Option<Arc<Reservation>>);

impl ApiState {
    /// Upper bound for the RAM of a response that has each key once, in bytes.
    fn all_data_bytes(&self) -> usize {
        let status = self.handle.status();
        let rows = self.shared().state.pin().row_count(Table::Rows);
        let overhead = rows.saturating_mul(KEY_OVERHEAD_BYTES as u64);
        let bytes = status.state_bytes_in_use() + status.growth_bytes() + overhead;
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Refuses a transaction that would read the same data again and again.
    pub(super) async fn check_txn_cost(
        &self,
        from: &Credentials,
        request: &TxnRequest,
    ) -> Result<(), ClientError> {
        let mut measuring = Measuring::new(request);
        let key_bytes = self.limits.max_request_bytes.min(MAX_COMMAND_BYTES);
        // Most transactions name a few single keys.
        if exceeded(measuring.at_most(key_bytes, usize::MAX), 0).is_none() {
            return Ok(());
        }
        // Every member compares and copies, in a state that a lagging member does not have yet.
        let repeats = measuring.at_most(key_bytes, SPARE_READ_BYTES);
        if (repeats.compared > SPARE_READ_BYTES || repeats.copied > MAX_COPIED_BYTES)
            && kv::txn_writes(request)
        {
            self.catch_up().await?;
        }
        let all_bytes = self.all_data_bytes();
        if exceeded(measuring.at_most(key_bytes, all_bytes), all_bytes).is_none() {
            return Ok(());
        }
        // The result says something about the keys, and takes time.
        self.allowed(from, |access| access.txn(request)).await?;
        loop {
            let is_complete = self.read(|store| Ok(measuring.step(store)?))?;
            if let Some(bound) = exceeded(measuring.cost(), all_bytes) {
                return Err(ClientError::Bound(bound));
            }
            if is_complete {
                return Ok(());
            }
            yield_now().await;
        }
    }

    /// Answers a read. `begin` checks the rights and the request.
    pub(super) async fn read_in_steps(
        &self,
        from: &Credentials,
        begin: impl Fn(&Store, Access<'_>) -> Result<Reading, ReadError>,
    ) -> Result<Collected, ClientError> {
        let mut attempts = 0;
        loop {
            let is_last = attempts == STEPWISE_ATTEMPTS;
            let work_bytes = if is_last { one_pass(self.all_data_bytes()) } else { STEP_BYTES };
            let begun = self.read_as(from, |store, access| {
                let mut reading = begin(store, access)?;
                reading.step(store, work_bytes)?;
                Ok(reading)
            });
            match self.collect(begun.await?).await {
                // A read of the current revision can begin again. `begin` refuses any other.
                Err(ClientError::Refused(Refusal::Kv(KvError::Compacted))) if !is_last => {
                    attempts += 1
                }
                collected => return collected,
            }
        }
    }

    /// Completes the response to a write.
    pub(super) async fn collect_after_write(
        &self,
        response: Response,
    ) -> Result<Collected, ClientError> {
        let Response::Unread(reading) = response else { return Ok((response, None)) };
        self.collect(*reading).await.map_err(|error| match error {
            // The write has happened, so the client must not get a refusal.
            ClientError::UnreadableState => error,
            _ => Refusal::TimedOut.into(),
        })
    }

    /// Takes the remaining steps of a read. Writes and other clients go on between them.
    ///
    /// The bounds are checked again, because a transaction can find other keys than were measured:
    /// after its own deletions, or after the writes of other clients.
    async fn collect(&self, mut reading: Reading) -> Result<Collected, ClientError> {
        let mut collecting = None;
        let mut all_bytes = None;
        while !reading.is_complete() {
            if let Some(cost) = reading.cost()
                && let Some(bound) =
                    exceeded(cost, *all_bytes.get_or_insert_with(|| self.all_data_bytes()))
            {
                return Err(ClientError::Bound(bound));
            }
            let connection = ClientConnection::current();
            let share = connection.as_deref().map(ClientConnection::share);
            self.pause_between_steps(&self.budget.calls, share, &mut collecting, reading.bytes())
                .await?;
            self.read(|store| reading.resume(store, STEP_BYTES))?;
        }
        let reservation = collecting.map(|it| Arc::new(it.finish(reading.bytes())));
        Ok((reading.into_response(), reservation))
    }

    /// Lets other clients go on before the next step of a response, which has `bytes` so far. A
    /// large response also waits for room in the `share` of its connection, for its turn, and for
    /// memory of `budget`.
    pub async fn pause_between_steps(
        &self,
        budget: &ResponseBudget,
        share: Option<&ResponseBudget>,
        collecting: &mut Option<Collecting>,
        bytes: usize,
    ) -> Result<(), ClientError> {
        yield_now().await;
        let collecting = match collecting {
            Some(collecting) => collecting,
            None if bytes < STEP_BYTES => return Ok(()),
            None => {
                // This wait needs no limit: the client reads its responses, or is disconnected.
                let in_share = OptionFuture::from(share.map(|it| it.take_turn_in_share())).await;
                collecting.insert(self.wait_for_memory(budget.take_turn(in_share)).await?)
            }
        };
        self.wait_for_memory(collecting.grow(bytes)).await
    }

    /// Refuses a command that no peer could receive. Lets a large write wait while other large
    /// writes fill the memory; it must keep the permit until it is applied.
    pub(super) async fn admit(&self, op: &Op) -> Result<Option<SemaphorePermit<'_>>, ClientError> {
        let encoded_bytes = op.encoded_bytes();
        if encoded_bytes > MAX_COMMAND_BYTES {
            return Err(ClientError::TooLarge);
        }
        let bytes = encoded_bytes + copies(op).saturating_mul(self.limits.max_request_bytes);
        if bytes <= SMALL_WRITE_BYTES {
            return Ok(None);
        }
        let permits = u32::try_from(bytes.min(WRITES_BYTES)).expect("the budget is below 4 GiB");
        let admitted = self.wait_for_memory(async {
            let permit = self.budget.writes.acquire_many(permits).await.ok();
            if self.handle.status().growth_bytes() > MAX_UNFLUSHED_BYTES {
                self.sync_state().await?;
            }
            Ok(permit)
        });
        admitted.await?
    }

    async fn wait_for_memory<T>(&self, wait: impl Future<Output = T>) -> Result<T, ClientError> {
        let waited = timeout(&*self.shared().clock, self.handle.request_timeout(), wait).await;
        waited.map_err(|_| Refusal::TooManyRequests.into())
    }
}

/// Bytes that a transaction may compare, and that it may return, if all data have `all_bytes`.
fn one_pass(all_bytes: usize) -> usize {
    all_bytes.saturating_add(SPARE_READ_BYTES)
}

/// Returns the bound that a transaction exceeds, if all data have `all_bytes`.
fn exceeded(cost: TxnCost, all_bytes: usize) -> Option<Bound> {
    let TxnCost { compared, examined, returned, copied } = cost;
    let bounds = [
        (compared > one_pass(all_bytes), Bound::Compared),
        (returned > one_pass(all_bytes), Bound::Returned),
        (examined > one_pass(all_bytes.saturating_mul(MAX_PASSES)), Bound::Examined),
        (copied > MAX_COPIED_BYTES, Bound::Copied),
    ];
    bounds.into_iter().find_map(|(is_exceeded, bound)| is_exceeded.then_some(bound))
}

/// Number of the puts with `ignore_value`. Each writes a value that the command does not contain.
fn copies(op: &kv::Op) -> usize {
    fn in_txn(txn: &TxnRequest) -> usize {
        let in_op = |op: &RequestOp| match &op.request {
            Some(Request::RequestPut(put)) => usize::from(put.ignore_value),
            Some(Request::RequestTxn(nested)) => in_txn(nested),
            Some(Request::RequestRange(_) | Request::RequestDeleteRange(_)) | None => 0,
        };
        txn.success.iter().chain(&txn.failure).map(in_op).sum()
    }
    match op.split().1 {
        Op::Put(put) => usize::from(put.ignore_value),
        Op::Txn(txn) => in_txn(txn),
        _ => 0,
    }
}
