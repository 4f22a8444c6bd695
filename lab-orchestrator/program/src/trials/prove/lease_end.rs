//! Lets the check `lease_not_early` judge the end of a lease.
//!
//! The check reads answers about leases. A watch that receives the deletion of a lease's key has
//! learnt the same as a query that finds no lease, so each observed end is passed as such a query.

use std::time::Duration;

use lab_check::LeaseNotEarly;
use lab_protocol::{Answer, Call, Event, Outcome};

use super::journal::Journal;

/// The clocks of the client and of a member may differ by a lease's time to live, divided by this
/// number.
const CLOCK_DRIFT_DIVISOR: u32 = 1000;

/// The remaining time in the answer about a lease that does not exist.
const GONE: i64 = -1;

/// An observed end of a lease. Times count from the beginning of the run, by the client's clock.
pub(super) struct LeaseEnd {
    pub(super) lease: i64,
    pub(super) ttl: Duration,
    /// Time at which the grant was sent.
    pub(super) granted: Duration,
    /// Times at which the keep-alives were sent that were answered before the end.
    pub(super) kept_alive: Vec<Duration>,
    /// Time at which a client learnt of the end.
    pub(super) ended: Duration,
}

impl LeaseEnd {
    /// Describes the violation if the lease ended early.
    pub(super) fn violation(&self) -> Option<String> {
        let Self { lease, ttl, granted, ref kept_alive, ended } = *self;
        let ttl_seconds = u32::try_from(ttl.as_secs()).unwrap_or(u32::MAX);
        let mut journal = Journal::new(LeaseNotEarly::new(0));
        let mut answer_at = |now, call, number| {
            journal.now = now;
            let op = journal.invoke(call);
            let outcome = Outcome::Ok(Answer { revision: 0, term: 0, value: None, number });
            journal.append(Event::Returned { op, outcome });
        };
        answer_at(granted, Call::LeaseGrant { ttl_seconds }, lease);
        for sent in kept_alive {
            answer_at(*sent, Call::LeaseKeepAlive { lease }, i64::from(ttl_seconds));
        }
        answer_at(ended + ttl / CLOCK_DRIFT_DIVISOR, Call::LeaseTimeToLive { lease }, GONE);
        journal.violation().map(|result| result.because)
    }
}
