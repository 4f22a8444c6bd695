//! Compares the claims of the page's model about disks, fates, files and lost writes with the facts.

use std::collections::BTreeMap;

use lab_protocol::state::LabState;
use lab_protocol::state::fates::{PutFate, PutSource};
use lab_protocol::state::puzzle::Board;
use lab_protocol::state::terminal::LineResult;
use lab_protocol::{Call, Outcome};
use lab_ui::model::recovery::{RecoverySummary, TimeMark, WriteFate};

use super::truth::{KeySet, PREFIX, SavedData, Truth};

/// Number of keys that the page shows in one list.
const SHOWN_KEYS: usize = 6;

macro_rules! claim {
    ($is_true:expr, $($message:tt)*) => {
        if !$is_true {
            return Err(format!($($message)*));
        }
    };
}

/// Returns the first false claim.
pub(super) fn check(state: &LabState, truth: &Truth) -> Result<(), String> {
    let (summary, files) = (RecoverySummary::of(state, &Board::default()), truth.files());
    // A person is not so fast that a cluster ends before the lab has connected to it.
    let cluster = state.recovery.with_id(state.configuration.cluster);
    claim!(
        cluster.is_none_or(|it| !it.has_unseen_writes(0)) || truth.is_resumed,
        "writes are unseen"
    );
    check_disks(state, truth)?;
    check_fates(state, truth)?;
    check_files(&summary, &files)?;
    if summary.is_empty() {
        return Ok(());
    }
    let clusters = Vec::from_iter(state.recovery.clusters());
    check_missing(&summary, &files, truth).map_err(|why| format!("{why}; from {clusters:?}"))
}

fn check_disks(state: &LabState, truth: &Truth) -> Result<(), String> {
    for (no, member) in state.current_members() {
        let dir = &truth.data_dirs[&no];
        let has_data = dir.read_dir().is_ok_and(|mut entries| entries.next().is_some());
        claim!(member.has_lost_disk != has_data, "{no} has data in {}: {has_data}", dir.display());
    }
    Ok(())
}

/// Checks the fate of the newest write, if it got no answer.
fn check_fates(state: &LabState, truth: &Truth) -> Result<(), String> {
    let called = state.tape.single_operations.iter().filter_map(|single| {
        let Call::Put { key, .. } = &single.call else { return None };
        let is_unknown = matches!(single.returned, Some((_, Outcome::Info { .. })));
        Some((single.at_micros, key.as_str(), PutSource::Operation(single.op), is_unknown))
    });
    let typed = state.terminal.lines().filter_map(|line| {
        let key = line.line.split(' ').find(|word| word.starts_with(PREFIX))?;
        let is_unknown = matches!(&line.result, Some(LineResult::Said(said)) if said.code != 0);
        Some((line.at_micros, key, PutSource::Line(line.id), is_unknown))
    });
    let recovered =
        state.recovery.recoveries().next_back().map_or(0, |(_, origin)| origin.at_micros);
    for (_, key, source, _) in called.chain(typed).filter(|put| put.3 && put.0 > recovered) {
        let (fate, exists) = (state.fate(source), truth.keys.contains(key));
        let is_true = fate.is_some_and(|fate| (fate != PutFate::Dropped) == exists);
        claim!(is_true, "the fate of {key} is {fate:?}, and it exists: {exists}");
    }
    Ok(())
}

fn check_files(
    summary: &RecoverySummary,
    files: &BTreeMap<String, SavedData>,
) -> Result<(), String> {
    let shown = KeySet::from_iter(summary.files.iter().map(|sheet| sheet.name.clone()));
    claim!(shown.iter().eq(files.keys()), "the files are {:?}, not {shown:?}", files.keys());
    for sheet in &summary.files {
        let SavedData { revision, keys } = &files[&sheet.name];
        let is_true = sheet.keys.names.iter().all(|key| keys.contains(key))
            && sheet.keys.names.len() == keys.len().min(SHOWN_KEYS)
            && sheet.keys.has_more == (keys.len() > SHOWN_KEYS)
            && (keys.is_empty() || sheet.facts.starts_with(&format!("revision {revision},")));
        claim!(is_true, "{sheet:?} has revision {revision} and {keys:?}");
    }
    Ok(())
}

fn check_missing(
    summary: &RecoverySummary,
    files: &BTreeMap<String, SavedData>,
    truth: &Truth,
) -> Result<(), String> {
    let missing = &summary.missing;
    // The page compares two clusters, or else the cluster and the file that lacks the fewest writes.
    let (all, kept) = match (&summary.new, &truth.recovery) {
        (Some(_), Some(recovery)) => (&recovery.before, vec![&recovery.after]),
        (Some(_), None) => return Err("there is no new cluster".to_owned()),
        (None, _) => (&truth.keys, files.values().map(|file| &file.keys).collect()),
    };
    // The lab has not seen the writes of an earlier run.
    let is_unsure =
        ["At least", "can be missing"].iter().any(|words| missing.title.contains(words));
    claim!(!is_unsure || truth.is_resumed, "the lab has seen all writes: {missing:?}");
    let fewest = kept.iter().map(|keys| all.difference(keys).count() as u64).min().unwrap_or(0);
    let is_true_of = |kept: &&KeySet| {
        let count = all.difference(kept).count() as u64;
        let has_fate = |key: &String, is_saved| all.contains(key) && kept.contains(key) == is_saved;
        let is_on_line = |mark: &TimeMark| match mark {
            TimeMark::Write(write, fate) => has_fate(&write.key, *fate == WriteFate::Saved),
            _ => true,
        };
        let is_counted = match is_unsure {
            true => missing.count <= count,
            false => {
                missing.count == fewest && missing.writes.len() == SHOWN_KEYS.min(count as usize)
            }
        };
        is_counted
            && missing.writes.iter().all(|write| has_fate(&write.key, false))
            && missing.line.iter().all(is_on_line)
    };
    claim!(kept.iter().any(is_true_of), "of {all:?} are kept {kept:?}, but {missing:?}");
    let is_lost = summary.new.is_some() && missing.count > 0;
    claim!(!is_lost || missing.fate == WriteFate::Lost, "they are lost: {missing:?}");
    Ok(())
}
