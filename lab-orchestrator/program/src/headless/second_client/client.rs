//! The connection of the second client, and its calls.

use std::time::Duration;

use http::Uri;
use lab_protocol::state::Standing;
use lab_protocol::{Call, Outcome};
use lab_scenario::OnlyTheLab;
use node_tls::Credentials;

use super::plan::{Plan, Planned, Results};
use lab_orchestrator::journal::Journal;
use lab_orchestrator::workload::{CallError, Dialler, Failover};

/// Timeout of a call. Then the client continues at another member, like the clients of users.
const DEADLINE: Duration = Duration::from_secs(2);

/// Pause after a member could not be reached.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(100);

/// Number of calls of the second client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Calls {
    /// All calls that were sent.
    pub(crate) sent: u64,
    /// Calls that a member carried out.
    pub(crate) answered: u64,
}

/// Runs a second client until `work` is done. Returns the result of `work`, and the number of
/// calls.
///
/// The client finds the members' addresses in `journal`. It leaves out what only the lab may do.
///
/// Cancel safe: the client ends.
pub(crate) async fn with_second_client<T>(
    journal: &Journal,
    credentials: Credentials,
    seed: u64,
    only_the_lab: &OnlyTheLab,
    work: impl Future<Output = T>,
) -> (T, Calls) {
    let dialler = Dialler::new(credentials);
    let mut client = SecondClient {
        journal: journal.clone(),
        plan: Plan::new(seed, only_the_lab),
        failover: Failover::new(dialler.clone(), 0, UNREACHABLE_PAUSE),
        results: Results::default(),
        calls: Calls::default(),
    };
    let done = tokio::select! {
        done = work => done,
        never = client.run() => never,
    };
    drop(client.failover);
    dialler.shutdown().await;
    (done, client.calls)
}

struct SecondClient {
    journal: Journal,
    plan: Plan,
    failover: Failover,
    results: Results,
    calls: Calls,
}

impl SecondClient {
    async fn run(&mut self) -> ! {
        loop {
            let Planned { pause, call } = self.plan.next(self.results);
            tokio::time::sleep(pause).await;
            let Some(call) = call else { continue };
            let connection = self.failover.connection(|| addresses(&self.journal)).await;
            self.calls.sent += 1;
            match tokio::time::timeout(DEADLINE, connection.call(&call)).await {
                Ok(Ok(outcome)) => {
                    self.calls.answered += 1;
                    self.results.learn(&call, &outcome);
                }
                // An answer such as "requested lease not found": the member works.
                Ok(Err(error @ CallError::Refused { .. })) if error.is_certain_failure() => {}
                Ok(Err(_)) | Err(_) => self.failover.switch_member(),
            }
        }
    }
}

/// The members' own addresses, as `raft-lab env` prints them.
fn addresses(journal: &Journal) -> Vec<Uri> {
    journal.with_state(|state| {
        let members = state.members.values();
        let current =
            members.filter(|one| !matches!(one.standing, Standing::Removed | Standing::Elsewhere));
        current.filter_map(|one| one.plan.client_url.parse().ok()).collect()
    })
}

impl Results {
    /// Remembers the lease and the revision for later calls.
    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        match (call, outcome) {
            (Call::LeaseGrant { .. }, Outcome::Ok(answer)) => self.lease = answer.number,
            (Call::LeaseRevoke { .. }, Outcome::Ok(_)) => self.lease = 0,
            (_, Outcome::Ok(answer)) => self.revision = answer.revision,
            (_, Outcome::Txn(answer)) => self.revision = answer.revision,
            (_, Outcome::Fail { .. } | Outcome::Info { .. }) => {}
        }
    }
}
