//! The rule `retries`: a write with an unknown outcome is not applied twice.
//!
//! The same put twice does no harm by itself. The calls show two harmful retries, if the program
//! otherwise never repeats a value in such keys: the value under a second key, and the value again
//! after another client's change. They cannot tell a repeated increment from the next one.

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::{Call, CallFault, MemberNo, Outcome, TxnOp, key_family};

use super::facts::ProgramFacts;
use super::store::Version;
use super::writes::{Applied, Write, applied};
use crate::{Finding, Judgement, seconds};

/// Number of keys of one family from which on a program counts as creating them.
const MANY_KEYS: usize = 5;

/// Number of versions from which on a key counts as a variable, and not as a record.
const MANY_VERSIONS: usize = 10;

/// Time from the first key of a family after which a second one counts as well, microseconds.
const START_MICROS: u64 = 2_000_000;

/// Number of tested keys that a valid verdict names.
const MAX_NAMED_KEYS: usize = 8;

/// A write before the end of the scenario that got no answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unanswered<'a> {
    pub(super) write: &'a Write,
    pub(super) key: &'a str,
    /// The time until the copy got another answer about the key, microseconds; `None` if never.
    pub(super) settled_micros: Option<u64>,
}

/// Returns the unanswered puts of these copies, except those of locks.
pub(super) fn unanswered<'a>(facts: &'a ProgramFacts, copies: &[MemberNo]) -> Vec<Unanswered<'a>> {
    let is_wanted = |write: &&Write| {
        write.is_unknown()
            && copies.contains(&write.copy)
            && facts.end.is_none_or(|end| write.invoked.seq < end.seq)
    };
    let of_write = |write: &'a Write| {
        let keys = || write.puts().map(|(key, ..)| key).filter(|key| !facts.locks.is_claimed(key));
        let next_answer = |key: &str| {
            let answers = facts.copies.get(&write.copy)?.answers_in_doubt.get(key)?;
            let next = answers.iter().find(|answer| answer.seq > write.invoked.seq);
            Some(next.map(|answer| answer.at_micros - write.invoked.at_micros))
        };
        // A transaction is applied as a whole, so an answer about any of its keys counts.
        let settled_micros = keys().filter_map(next_answer).flatten().min();
        let in_doubt = keys().filter(|key| next_answer(key).is_some());
        Vec::from_iter(in_doubt.map(|key| Unanswered { write, key, settled_micros }))
    };
    facts.writes.iter().filter(is_wanted).flat_map(of_write).collect()
}

/// Judges these copies. `other_evidence` names lines or a check that have shown their results.
pub(super) fn judge(
    facts: &ProgramFacts,
    copies: &[MemberNo],
    other_evidence: Option<&str>,
) -> Finding {
    let mut unanswered = unanswered(facts, copies);
    let mut applied = applied(&facts.writes, &facts.store);
    applied.retain(|it| copies.contains(&it.write.copy));
    let claims = Vec::from_iter(applied.extract_if(.., |it| facts.locks.is_claimed(it.key)));
    let mut guarded = applied.clone();
    guarded.retain(|it| !facts.is_unguarded(it.write.copy, it.key));
    // A transaction can store each value in two folders, so these are also judged one by one.
    let mut families: BTreeMap<String, Vec<Applied<'_>>> = BTreeMap::new();
    guarded.iter().for_each(|one| families.entry(key_family(one.key)).or_default().push(*one));
    // A key such as `orders/latest` repeats every value, and must not excuse the records beside it.
    let is_record = |put: &Applied<'_>| facts.store.versions(put.key).len() < MANY_VERSIONS;
    let records =
        families.values().map(|puts| Vec::from_iter(puts.iter().copied().filter(is_record)));
    let records = Vec::from_iter(records);
    let groups = records.iter().chain(families.values()).chain([&guarded]);
    let repeats = groups.filter_map(|puts| applied_twice(facts, puts));
    if let Some(finding) = repeats.max_by_key(|finding| finding.judgement) {
        return finding;
    }
    let repeated_work = || records.iter().find_map(|puts| repeated_handler(facts, puts));
    if let Some(doubt) = repeated_claim(facts, claims).or_else(repeated_work) {
        return doubt;
    }
    if unanswered.is_empty() {
        let mut own = facts.writes.iter().filter(|write| copies.contains(&write.copy));
        return Finding::unknown(match own.any(|write| write.fault.is_some()) {
            true => {
                "the faults have only hit deletions, leases or locks, and this rule judges puts"
            }
            false => "every put has got an answer",
        });
    }
    let untested = |kind_of: fn(&str) -> String| untested_creation(&applied, &unanswered, kind_of);
    if let Some(key) = untested(key_family).or_else(|| untested(key_words)) {
        return Finding::unknown(format!(
            "it keeps creating keys such as `{key:.100}`, but no answer to such a write was lost. \
             Copy the situation, and lose more answers"
        ));
    }
    let never_settled = unanswered.iter().find(|put| put.settled_micros.is_none());
    if let (Some(Unanswered { write, key, .. }), None) = (never_settled, other_evidence) {
        return Finding::unknown(format!(
            "{} never found out whether its write to `{key:.100}` was applied. The calls cannot show \
             more: let it print its results, or give --check",
            write.copy
        ));
    }
    if let Some(doubt) = unanswered.iter().find_map(|put| repeated_update(facts, &applied, put)) {
        return doubt;
    }
    unanswered.dedup_by_key(|it| it.write.invoked.seq);
    let applied_calls = BTreeSet::from_iter(applied.iter().map(|put| put.write.invoked.seq));
    let arrived =
        unanswered.iter().filter(|doubt| applied_calls.contains(&doubt.write.invoked.seq));
    let tested = BTreeSet::from_iter(arrived.map(|doubt| format!("`{:.100}`", doubt.key)));
    let more = if tested.len() > MAX_NAMED_KEYS { ", …" } else { "" };
    let tested = Vec::from_iter(tested.into_iter().take(MAX_NAMED_KEYS)).join(", ") + more;
    if tested.is_empty() {
        return Finding::unknown("no put without an answer was applied");
    }
    let lost =
        unanswered.iter().filter(|it| it.write.fault == Some(CallFault::LoseRequest)).count();
    let longest =
        unanswered.iter().try_fold(0, |longest, it| Some(it.settled_micros?.max(longest)));
    let recovery = longest
        .map(|it| format!("; the next answer about such a key came after {} at most", seconds(it)));
    let own = facts.writes.iter().filter(|write| copies.contains(&write.copy));
    let late = match own.filter(|write| write.was_held()).flat_map(Write::puts).next() {
        Some((key, ..)) => format!("only the put of `{key:.100}` has arrived late"),
        None => "no put has arrived late".to_owned(),
    };
    let rests_on = other_evidence.map(|it| format!("{it} show its results"));
    Finding::valid(format!(
        "writes without an answer: {}, of which the lab has dropped {lost}; the calls show none \
         that was applied twice{}; {}. Only the code that wrote {tested} has met a lost answer, and \
         {late}. A retry under a new key with a new or a usual value looks like the next write, and \
         one after the end of the run is not seen",
        unanswered.len(),
        recovery.unwrap_or_default(),
        rests_on.as_deref().unwrap_or("they do not show what the program told its users"),
    ))
}

/// Doubts an answered put whose value is stored under a second key after another write got no answer. A
/// handler with several writes does that if it begins again. `puts` are those of one family of keys; if
/// they also repeat a value without such a write between, repeats are usual.
fn repeated_handler(facts: &ProgramFacts, puts: &[Applied<'_>]) -> Option<Finding> {
    let mut newest = BTreeMap::new();
    let mut repeats = Vec::new();
    for put in puts.iter().filter(|put| !put.write.is_unknown()) {
        let Some((value, _)) = put.put.filter(|(value, _)| !value.is_empty()) else { continue };
        let earlier = newest.insert((put.write.copy, value), put);
        repeats.extend(earlier.filter(|first| first.key != put.key).map(|first| (first, put)));
    }
    let follows_a_doubt = |(first, second): &(&Applied<'_>, &Applied<'_>)| {
        writes_between(facts, first.write, second.write).any(Write::is_unknown)
    };
    let (first, second) = repeats.first().filter(|_| repeats.iter().all(follows_a_doubt))?;
    Some(Finding::unknown(format!(
        "{} stored the value of `{:.100}` again as `{:.100}`, after another write got no answer. It \
         may have begun its work again. If these are different writes, give them different values",
        first.write.copy, first.key, second.key
    )))
}

/// Doubts a key that a copy reads and changes again after a put without an answer, as a repeated
/// increment does. Its lines would agree with the wrong value, so only the user's check decides.
fn repeated_update(
    facts: &ProgramFacts,
    applied: &[Applied<'_>],
    &Unanswered { write, key, .. }: &Unanswered<'_>,
) -> Option<Finding> {
    let copy = write.copy;
    let known = facts.copies.get(&copy)?;
    if known.checks.has_passed() || !known.delivery.follows(key) || facts.is_unguarded(copy, key) {
        return None;
    }
    let mut of_key = applied.iter().filter(|put| put.key == key && put.write.copy == copy);
    let first = of_key.find(|put| put.write.invoked.seq == write.invoked.seq)?;
    let next = of_key.next().filter(|next| next.put != first.put)?;
    Some(Finding::unknown(format!(
        "{copy} changed `{key:.100}` in revision {} without an answer, and again in revision {}, \
         which can be a retry. Give a --check that fails if a change was made twice",
        first.revision, next.revision
    )))
}

/// Doubts a value that is repeated in keys which count as those of a lock. They can be records whose id
/// is that of their lease.
fn repeated_claim(facts: &ProgramFacts, mut claims: Vec<Applied<'_>>) -> Option<Finding> {
    claims.retain(|it| !facts.is_unguarded(it.write.copy, it.key));
    let repeat = applied_twice(facts, &claims).filter(|it| it.judgement == Judgement::Invalid)?;
    let why = repeat.because;
    Some(Finding::unknown(format!(
        "{why}. These keys look like those of a lock, so this can be right"
    )))
}

/// Returns the first key of a kind of which the program creates many, or one after the other, if none
/// was created without an answer.
fn untested_creation<'a>(
    applied: &[Applied<'a>],
    unanswered: &[Unanswered<'_>],
    kind_of: fn(&str) -> String,
) -> Option<&'a str> {
    let doubts = BTreeSet::from_iter(unanswered.iter().map(|it| it.write.invoked.seq));
    let mut keys = BTreeSet::new();
    let mut creations: BTreeMap<String, (&str, Vec<&Write>)> = BTreeMap::new();
    for Applied { key, write, .. } in applied.iter().filter(|it| it.put.is_some()) {
        if keys.insert(*key) {
            creations.entry(kind_of(key)).or_insert((key, Vec::new())).1.push(write);
        }
    }
    creations.retain(|_, (_, writes)| {
        let is_later =
            |write: &&Write| write.invoked.at_micros >= writes[0].invoked.at_micros + START_MICROS;
        (writes.len() >= MANY_KEYS || writes.iter().any(is_later))
            && !writes.iter().any(|write| doubts.contains(&write.invoked.seq))
    });
    creations.into_values().next().map(|(first_key, _)| first_key)
}

/// Returns the words of a key without its numbers and ids. They tell apart the kinds of records in one
/// folder, such as `shop/order-7` and `shop/payment-3f9a`.
fn key_words(key: &str) -> String {
    let words = key.split(|letter: char| !letter.is_alphanumeric());
    words
        .filter(|word| !word.chars().all(|letter| letter.is_ascii_hexdigit()))
        .map(|word| word.trim_end_matches(|letter: char| letter.is_ascii_digit()))
        .filter(|name| name.chars().all(char::is_alphabetic))
        .flat_map(|name| [name, " "])
        .collect()
}

fn applied_twice(facts: &ProgramFacts, applied: &[Applied<'_>]) -> Option<Finding> {
    let mut by_value: BTreeMap<_, Vec<&Applied<'_>>> = BTreeMap::new();
    for one in applied {
        // The keys of an index have no value.
        if let Some((value, _)) = one.put.filter(|(value, _)| !value.is_empty()) {
            by_value.entry((one.write.copy, value)).or_default().push(one);
        }
    }
    // A held put is applied after its retry.
    by_value.values_mut().for_each(|puts| puts.sort_by_key(|put| put.write.invoked.seq));
    let is_in_doubt = |write: &Write| write.is_unknown() || write.was_held();
    // Only a retry may repeat a value: all its puts except one have got no answer.
    let answered = |puts: &[&Applied<'_>], before_seq: u64| {
        puts.iter()
            .filter(|put| !is_in_doubt(put.write) && put.write.invoked.seq < before_seq)
            .count()
    };
    let unique = by_value.values().filter(|puts| puts.len() == 1).count();
    let families_with_repeats = |before_seq: u64| {
        let repeated = by_value.values().filter(|puts| answered(puts, before_seq) > 1).flatten();
        BTreeSet::from_iter(repeated.map(|put| field_family(put.key)))
    };
    // The retry of a whole batch also repeats answered puts, so only earlier repeats are usual ones.
    let first_doubt = facts.writes.iter().find(|write| is_in_doubt(write))?;
    let with_repeats = families_with_repeats(first_doubt.invoked.seq);
    let with_late_repeats = families_with_repeats(u64::MAX);
    // A library can retry under the same key, before its caller retries under a new one.
    let pairs = by_value.iter().flat_map(|(of, puts)| puts.windows(2).map(move |pair| (of, pair)));
    let findings = pairs.filter_map(|((copy, value), pair)| {
        let second = pair.get(1)?;
        let first = pair.first().filter(|first| first.write.is_unknown_at(second.write))?;
        let family = key_family(first.key);
        let is_removed = is_rolled_back(facts, first, second);
        // This is the next step of the same work, if answered puts are copied to other folders too.
        let is_elsewhere = has_answer_between(facts, first, second) && family != key_family(second.key);
        let is_confirmed =
            is_elsewhere || has_answered_retry(facts, first, second) || has_gone_on(facts, first, second);
        if with_repeats.contains(&field_family(first.key))
            || is_removed && !consumes(applied, &family)
            || is_elsewhere && with_late_repeats.contains(&field_family(first.key))
        {
            return None;
        }
        let is_late = second.revision < first.revision;
        let between = first.revision.min(second.revision) + 1..first.revision.max(second.revision);
        // The fault can have ended the lease of the first put, unless the second one still has it.
        let can_expire = first.put.is_some_and(|(_, lease)| lease != 0) && first.put != second.put;
        let is_change = |it: &Version| it.value.as_deref().map_or(!can_expire, |other| other != *value);
        let mut versions = facts.store.versions(first.key).iter();
        let is_overwritten = versions.any(|it| between.contains(&it.revision) && is_change(it));
        let harm = match first.key == second.key {
            _ if first.write.invoked.seq == second.write.invoked.seq => return None,
            true if is_overwritten && is_late => return Some(late_overwrite(first)),
            true if is_overwritten => "over a later change".to_owned(),
            true => return None,
            false => format!("as `{:.100}`", second.key),
        };
        let why = format!(
            "{copy} got no answer for `{:.100}` = `{value:.100}`, which was applied in revision {}; \
             it stored the value again {harm} in revision {}",
            first.key, first.revision, second.revision
        );
        if with_late_repeats.contains(&field_family(first.key)) {
            return Some(Finding::unknown(format!(
                "{why}. Since the fault it has also repeated answered puts, as the retry of a whole \
                 batch does. If these are different writes, give them different values"
            )));
        }
        if is_removed {
            return Some(Finding::unknown(format!(
                "{why}. It had deleted the first key, but it also deletes other such keys, as the worker \
                 of a queue does. The calls do not show whether it has done that work twice"
            )));
        }
        if is_confirmed {
            return Some(Finding::unknown(format!(
                "{why}, after an answer about the first key. It can have taken its own write for that of \
                 another client. If the two are different writes, give them different values"
            )));
        }
        if unique < 2 {
            return Some(Finding::unknown(format!(
                "{why}. It has stored too few values to show whether it repeats them anyway. Let it \
                 write more often, or name such keys with --unguarded"
            )));
        }
        let why = format!("{why}. If two of its writes can have equal values, give --unguarded PREFIX");
        Some(Finding::invalid(why, [first.write.invoked.seq, second.write.invoked.seq]))
    });
    findings.reduce(|worst, next| if next.judgement > worst.judgement { next } else { worst })
}

/// Doubts a put that has arrived after its retry and after a newer value. That does no harm in a key
/// that is refreshed all the time.
fn late_overwrite(Applied { write, key, revision, .. }: &Applied<'_>) -> Finding {
    Finding::unknown(format!(
        "a put of {} arrived after its retry, and set `{key:.100}` back to an older value in revision \
         {revision}. Compare the key's revision in a transaction; if an old value does no harm, name \
         the key with --unguarded",
        write.copy
    ))
}

/// Returns the family of a key, with the name of its field if each record has a folder. So the repeated
/// values of `jobs/*/status` do not excuse those of `jobs/*/spec`.
fn field_family(key: &str) -> String {
    let family = key_family(key);
    let field = key.rsplit('/').next().filter(|field| {
        family.ends_with("*/") && !field.contains(|letter: char| letter.is_ascii_digit())
    });
    family + field.unwrap_or_default()
}

/// Whether the program deletes keys of a family whose puts have got an answer.
fn consumes(applied: &[Applied<'_>], family: &str) -> bool {
    let answered = applied.iter().filter(|it| it.put.is_some() && !it.write.is_unknown());
    let stored = BTreeSet::from_iter(answered.map(|it| it.key));
    applied
        .iter()
        .any(|it| it.put.is_none() && stored.contains(it.key) && key_family(it.key) == family)
}

/// Returns a copy's writes after its first one, up to the second one.
fn writes_between<'a>(
    facts: &'a ProgramFacts,
    first: &Write,
    second: &Write,
) -> impl Iterator<Item = &'a Write> {
    let (copy, calls) = (first.copy, first.invoked.seq + 1..=second.invoked.seq);
    facts.writes.iter().filter(move |it| it.copy == copy && calls.contains(&it.invoked.seq))
}

/// Whether a copy has repeated its first put and got an answer, before it used a second key.
fn has_answered_retry(facts: &ProgramFacts, first: &Applied<'_>, second: &Applied<'_>) -> bool {
    let is_same_put = |(key, value, _): (&str, &str, i64)| {
        key == first.key && first.put.is_some_and(|(it, _)| it == value)
    };
    let is_retry = |write: &Write| {
        write.invoked.seq < second.write.invoked.seq
            && write.outcome().is_some_and(Outcome::is_ok)
            && write.puts().any(is_same_put)
    };
    first.key != second.key && writes_between(facts, first.write, second.write).any(is_retry)
}

/// Whether a copy has got an answer about its first key before its second put.
fn has_answer_between(facts: &ProgramFacts, first: &Applied<'_>, second: &Applied<'_>) -> bool {
    let calls = first.write.invoked.seq..second.write.invoked.seq;
    let answers =
        facts.copies.get(&first.write.copy).and_then(|it| it.answers_in_doubt.get(first.key));
    answers.into_iter().flatten().any(|answer| calls.contains(&answer.seq))
}

/// Whether a copy has got an answer about its first key, and has stored other values beside it, before
/// it used a second key.
fn has_gone_on(facts: &ProgramFacts, first: &Applied<'_>, second: &Applied<'_>) -> bool {
    let is_next = |(key, value, _): (&str, &str, i64)| {
        key_family(key) == key_family(first.key) && first.put.is_some_and(|(it, _)| it != value)
    };
    first.key != second.key
        && has_answer_between(facts, first, second)
        && writes_between(facts, first.write, second.write).flat_map(Write::puts).any(is_next)
}

/// Whether a copy has removed the key of its first try before the second one, by a deletion or by the
/// revoke of a lease.
fn is_rolled_back(facts: &ProgramFacts, first: &Applied<'_>, second: &Applied<'_>) -> bool {
    let removes = |write: &Write| {
        let deletes = |it: &TxnOp| matches!(it, TxnOp::Delete { keys } if keys.contains(first.key));
        matches!(write.call, Call::LeaseRevoke { .. }) || write.operations().any(deletes)
    };
    let mut versions = facts.store.versions(first.key).iter();
    versions
        .any(|it| it.value.is_none() && (first.revision..=second.revision).contains(&it.revision))
        && writes_between(facts, first.write, second.write).any(removes)
}
