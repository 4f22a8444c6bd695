//! The part of the rule `sees` about the results that a copy prints for puts without an answer.

use std::collections::BTreeSet;

use lab_protocol::{Judgement, MemberNo, Outcome};
use lab_scenario::CallRule;

use super::facts::{CopyFacts, ProgramFacts};
use super::mentions::denies_storing;
use super::retries;
use super::writes::Write;
use crate::Finding;

/// Number of the lines about writes without an answer that a verdict quotes.
const MAX_QUOTED_LINES: usize = 5;

/// Number of the answered puts whose lines show how a copy reports a success.
const MAX_USUAL_LINES: usize = 50;

/// Time by which a line from before a call can reach the journal after it, microseconds.
const LINE_DELAY_MICROS: u64 = 200_000;

impl ProgramFacts {
    /// Returns *unknown* if a line can report a wrong result.
    pub(super) fn doubt_about_results(&self, no: MemberNo, copy: &CopyFacts) -> Option<Finding> {
        self.failure_of_a_removed_key(no, copy)
            .or_else(|| self.success_of_a_lost_put(no, copy))
            .or_else(|| self.pending_retry(no, copy))
            .or_else(|| self.lines_after_lost_answers(no, copy))
            .filter(|finding| finding.judgement == Judgement::Unknown)
    }

    /// Whether the last optional line about a put has other words than those of a success.
    pub(super) fn is_unclear(
        &self,
        no: MemberNo,
        copy: &CopyFacts,
        key: &str,
        value: &str,
    ) -> bool {
        let (program, _) = &self.programs[copy.program];
        let puts = || self.writes.iter().filter(|write| write.copy == no).flat_map(Write::puts);
        // A line with an earlier value says by itself that the put has failed.
        let last_put = puts().filter(|(other, ..)| *other == key).last();
        if !program.lines_optional || last_put.is_none_or(|(_, tried, _)| tried != value) {
            return false;
        }
        let in_doubt = self.keys_in_doubt(no);
        let answered = puts().filter(|(other, value, _)| {
            !in_doubt.contains(other) && self.store.value(other) == Some(value)
        });
        let usual = answered
            .filter_map(|(other, value, _)| copy.mentions.wording(other, value, &self.store));
        let usual = Vec::from_iter(usual.take(MAX_USUAL_LINES));
        copy.mentions.wording(key, value, &self.store).is_some_and(|line| !line.is_success(&usual))
    }

    /// The keys of a copy's puts that got no answer, or were held.
    fn keys_in_doubt(&self, no: MemberNo) -> BTreeSet<&str> {
        let held = self.writes.iter().filter(|write| write.copy == no && write.was_held());
        let unanswered = retries::unanswered(self, &[no]).into_iter().map(|put| put.key);
        held.flat_map(Write::puts).map(|(key, ..)| key).chain(unanswered).collect()
    }

    /// Quotes the last line for each key that was stored without an answer, or doubts one of them.
    pub(super) fn lines_after_lost_answers(
        &self,
        no: MemberNo,
        copy: &CopyFacts,
    ) -> Option<Finding> {
        let (program, _) = &self.programs[copy.program];
        let prefix =
            program.sees.as_ref().filter(|_| program.rules.contains(&CallRule::Retries))?;
        let mut quotes = Vec::new();
        for key in self.keys_in_doubt(no) {
            let Some(value) = self.store.value(key).filter(|value| !value.is_empty()) else {
                continue;
            };
            let Some(line) = copy.mentions.last_line(key, &self.store) else { continue };
            let is_final = copy.mentions.announced_retry(key, &self.store).is_none();
            if denies_storing(line)
                || is_final && self.is_unclear(no, copy, key, value)
                || !copy.mentions.states_value(key, prefix, &self.store)
            {
                return Some(Finding::unknown(format!(
                    "`{key:.100}` is stored, and {}. The lab cannot tell whether \
                     this reports a success: give --check",
                    line.quoted
                )));
            }
            quotes.push(line.quoted.as_str());
        }
        quotes.truncate(MAX_QUOTED_LINES);
        let quotes = Some(quotes.join("; ")).filter(|text| !text.is_empty())?;
        Some(Finding::valid(format!(
            "no line disagrees. After writes without an answer, these count as a success: {quotes}"
        )))
    }

    /// Whether an optional line among these events reports a failure, and its copy has later stored the
    /// key. The line can be about one try.
    pub(super) fn is_before_answered_retry(
        &self,
        no: MemberNo,
        copy: &CopyFacts,
        events: &[u64],
    ) -> bool {
        let (program, _) = &self.programs[copy.program];
        let mut answered = self
            .writes
            .iter()
            .filter(|write| write.copy == no && write.outcome().is_some_and(Outcome::is_ok));
        let follows_failure = |write: &Write| {
            let retried = write.puts().filter(|(key, ..)| copy.answers_in_doubt.contains_key(*key));
            let mut failures =
                retried.filter_map(|(key, ..)| copy.mentions.final_failure(key, &self.store));
            failures.any(|line| events.contains(&line.at.seq) && line.at.seq < write.invoked.seq)
        };
        program.lines_optional && answered.any(follows_failure)
    }

    /// Finds a reported failure for a key that was stored, and has expired or was taken since.
    fn failure_of_a_removed_key(&self, no: MemberNo, copy: &CopyFacts) -> Option<Finding> {
        retries::unanswered(self, &[no]).into_iter().find_map(|put| {
            let key = put.key;
            self.store.now(key).filter(|last| last.value.is_none())?;
            let line = copy.mentions.final_failure(key, &self.store)?;
            (!put.was_undone(self)).then(|| {
                Finding::unknown(format!(
                    "{}, but `{key:.100}` was stored for a while. Only --check can show whether it was used",
                    line.quoted
                ))
            })
        })
    }

    /// Finds a stored key about which its copy has got no answer, and whose retry it has announced.
    fn pending_retry(&self, no: MemberNo, copy: &CopyFacts) -> Option<Finding> {
        let mut open = retries::unanswered(self, &[no]);
        open.retain(|put| put.settled_micros.is_none() && self.store.value(put.key).is_some());
        let line =
            open.iter().find_map(|put| copy.mentions.announced_retry(put.key, &self.store))?;
        Some(Finding::unknown(format!(
            "{}, but no retry came before the end of the run. Let it retry sooner, or give --check",
            line.quoted
        )))
    }

    /// Finds a line that can report the success of a put which was never applied.
    fn success_of_a_lost_put(&self, no: MemberNo, copy: &CopyFacts) -> Option<Finding> {
        let (program, _) = &self.programs[copy.program];
        let prefix =
            program.sees.as_ref().filter(|_| program.rules.contains(&CallRule::Retries))?;
        retries::unanswered(self, &[no]).into_iter().find_map(|put| {
            let key = put.key;
            let sent = put.write.invoked;
            let (_, tried, _) = put.write.puts().find(|(other, ..)| *other == key)?;
let line = copy.mentions.possible_success(key, tried, prefix, &self.store)?;
            let is_unchanged = self.store.now(key).is_none_or(|last| last.at.seq < sent.seq);
            let is_stored = put.write.puts().any(|(_, value, _)| self.store.value(key) == Some(value));
            let is_result = line.at.at_micros > sent.at_micros + LINE_DELAY_MICROS;
            (is_unchanged && !is_stored && is_result).then(|| {
                Finding::unknown(format!(
                    "the put of `{key:.100}` was never applied, and {}. The lab cannot tell whether this \
                     reports a failure: give --check",
                    line.quoted
                ))
            })
        })
    }
}
