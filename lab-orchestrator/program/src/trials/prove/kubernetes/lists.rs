//! Judges the lists. The check `linearizable` compares their rows with the history.
//!
//! That check knows neither pages nor lists without values, so their form is judged here.

use etcd_api::mvccpb::KeyValue;

use super::super::rule::Rule;
use super::history::{History, key_text};
use super::observations::{InformerRun, Observations, View};
use super::operations::{Transaction, changes, first_contradiction, read, row};

/// Returns the rule `lists_at_one_revision` with its result.
pub(super) fn judge_lists(observations: &Observations, history: &History, min_cases: u64) -> Rule {
    let mut rule = Rule::new(
        "lists_at_one_revision",
        "all pages of a list show the state at one revision",
        "lists",
        min_cases,
    );
    let auditors = observations.informer_runs.iter().filter(|informer_run| informer_run.audits);
    let newest_revision = match observations.others {
        None => auditors.map(InformerRun::reached).max().unwrap_or(1),
        // A list can have the revision of another client's write, which no auditor receives.
        Some(_) => i64::MAX,
    };
    let mut transactions = changes(history);
    let mut violations = Vec::new();
    for view in &observations.views {
        match wrong_form(view, newest_revision) {
            Some(why) => violations.push(format!("{} at {}: {why}", view.client, view.revision)),
            None => transactions.push(transaction(view, history)),
        }
    }
    violations.extend(first_contradiction(transactions));
    rule.judge_all(observations.views.len(), violations);
    let pages: usize = observations.views.iter().map(|view| view.pages).sum();
    rule.note(format!("{pages} pages"));
    rule
}

/// Describes a violation that needs no comparison of rows.
fn wrong_form(view: &View, newest_revision: i64) -> Option<String> {
    if view.violation.is_some() {
        return view.violation.clone();
    }
    if view.revision > newest_revision {
        return Some("no auditor received this revision".into());
    }
    let with_value = view.rows.iter().find(|row| view.keys_only && !row.value.is_empty())?;
    Some(format!("{} has a value in a list of keys", key_text(&with_value.key)))
}

/// Converts a list to one read at its revision. A list of keys gets the values of the history.
fn transaction<'a>(view: &'a View, history: &History) -> Transaction<'a> {
    let with_value = |kv: &KeyValue| {
        if view.keys_only
            && let Some(written) = history.row_at(&kv.key, kv.mod_revision)
        {
            return row(&KeyValue { value: written.value.clone(), ..kv.clone() }, history);
        }
        row(kv, history)
    };
    let list = read(&view.scope, view.rows.iter().map(with_value).collect());
    Transaction { client: Some(&view.client), ..Transaction::at(view.revision, vec![list]) }
}
