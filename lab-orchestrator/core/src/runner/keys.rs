//! The actions that read the cluster first: the wait for a key, and the compaction.

use std::time::Duration;

use lab_protocol::{Call, Command, KeyRange, Outcome, TxnAnswer, TxnOp, TxnResult};
use lab_scenario::KeyWait;

use crate::runner::run::Runner;
use crate::runner::session::ActionError;

/// Pause between two reads of a key.
const READ_PAUSE: Duration = Duration::from_millis(200);

/// Deadline of one read in a wait. After it, the next read may find another leader.
const READ_MILLIS: u32 = 2_000;

/// The word in the errors of real and simulated members for a second compaction at one revision. An
/// outcome has only this text.
const ALREADY_COMPACTED: &str = "compacted";

impl Runner<'_> {
    /// Reads a key or a prefix until it has the wanted state.
    pub(crate) async fn wait_for_key(&mut self, wait: &KeyWait) -> Result<(), ActionError> {
        let within = self.raised_time_limit(wait.within);
        let deadline = self.session.now() + within;
        let keys = match wait.is_prefix {
            true => KeyRange::with_prefix(&wait.key),
            false => KeyRange::one(&wait.key),
        };
        loop {
            let found = match self.read_keys(keys.clone(), READ_MILLIS).await {
                Ok(answer) => {
                    let [TxnResult::Range(rows)] = &answer.results[..] else {
                        return Err(ActionError::Inconclusive("a read got no keys".into()));
                    };
                    if wait.is_met_by(rows.iter().map(|row| row.value.as_str())) {
                        return Ok(());
                    }
                    match rows.first() {
                        Some(row) => format!("found `{}={:.100}`", row.key, row.value),
                        None => "found no such key".to_owned(),
                    }
                }
                Err(ActionError::Inconclusive(why)) => format!("failed: {why}"),
                Err(error) => return Err(error),
            };
            if self.session.now() >= deadline {
                let seconds = within.as_secs_f64();
                let why = format!("waited {seconds:.1} s for `{wait}`; the last read {found}");
                return Err(ActionError::Violated(why));
            }
            self.session.wait_until_time((self.session.now() + READ_PAUSE).min(deadline)).await?;
        }
    }

    /// Compacts the history of all keys up to the present revision.
    pub(crate) async fn compact(&mut self) -> Result<(), ActionError> {
        let deadline_millis = Command::CALL_DEADLINE_MILLIS;
        // The answer for any key has the revision.
        let revision = self.read_keys(KeyRange::one("revision"), deadline_millis).await?.revision;
        match self.call_leader(Call::Compact { revision }, deadline_millis).await {
            Err(ActionError::Inconclusive(why)) if why.contains(ALREADY_COMPACTED) => Ok(()),
            answer => answer.map(drop),
        }
    }

    async fn read_keys(
        &mut self,
        keys: KeyRange,
        deadline_millis: u32,
    ) -> Result<Box<TxnAnswer>, ActionError> {
        let then = vec![TxnOp::Range { keys }];
        let read = Call::Txn { compare: Vec::new(), then, otherwise: Vec::new() };
        match self.call_leader(read, deadline_millis).await? {
            Outcome::Txn(answer) => Ok(answer),
            _ => Err(ActionError::Inconclusive("a read got no keys".into())),
        }
    }

    /// Makes a call through the leader, and returns its outcome if it has succeeded.
    async fn call_leader(
        &mut self,
        call: Call,
        deadline_millis: u32,
    ) -> Result<Outcome, ActionError> {
        let failed = |why: &str| ActionError::Inconclusive(why.to_owned());
        self.session.catch_up()?;
        let leader = self.session.known_state().leader();
        let member = leader.ok_or_else(|| failed("there is no leader now"))?;
        self.session.observed.awaited = Some((call.clone(), None));
        self.submit(Command::Invoke { member, call, deadline_millis }).await?;
        self.session.catch_up()?;
        match self.session.observed.awaited.take().and_then(|(_, outcome)| outcome) {
            Some(Outcome::Fail { error } | Outcome::Info { error }) => Err(failed(&error)),
            Some(outcome) => Ok(outcome),
            None => Err(failed("the call got no answer")),
        }
    }
}
