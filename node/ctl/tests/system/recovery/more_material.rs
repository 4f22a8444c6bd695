//! The law of the search: more material never gives fewer right keys, and no result has a key or a
//! value that never existed.
//!
//! A few directories are made once, by a real member. Each case damages a copy of one at random, and
//! then also deletes or cuts one more file.

mod harm;
mod workload;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use bytes::Bytes;
use etcd_api::mvccpb::KeyValue;
use node_recover::Meter;
use node_recover::archive::{BackupMoment, When};
use node_recover::etcd::{Found, Loss, Rescue};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::harm::{BACKUP, Files};
use self::workload::{Original, REPEATED_VALUE, Style};
use super::group::{etcd, ours};

/// Number of the cases for each directory that is made.
const CASES_PER_ORIGINAL: u64 = 100;

/// The result of one search.
#[derive(Default)]
struct Outcome {
    keys: BTreeMap<Bytes, Bytes>,
    /// `None` for a replay, and for `raft-node`.
    losses: Option<Vec<Loss>>,
}

/// Searches the directory of a `raft-node`, which needs the programs.
fn search_own(files: &Files, data_dir: &Path) -> Outcome {
    files.write(&data_dir.join("member"));
    // The first search finds no such file.
    std::fs::remove_file(data_dir.join("out")).ok();
    let mut command = Command::new(crate::raft_ctl());
    command.current_dir(data_dir).args("snapshot save --data-dir . --salvage out".split(' '));
    if files.is_backup_whole().is_some() {
        command.args(["--backup", &format!("member/{BACKUP}")]);
    }
    match command.output().unwrap().status.success() {
        true => Outcome { keys: read_keys(data_dir.join("out")), losses: None },
        false => Outcome::default(),
    }
}

fn read_keys(snapshot: PathBuf) -> BTreeMap<Bytes, Bytes> {
    let moment = BackupMoment::of_file(Box::new(snapshot), "out", When::Newest, &Meter::default());
    let keys = moment.unwrap().keys(b"").unwrap();
    keys.iter().map(Result::unwrap).map(|pair| (pair.key, pair.value)).collect()
}

fn search_etcd(files: &Files, dir: &Path) -> Outcome {
    files.write(dir);
    let mut rescue = Rescue { member_dir: dir.to_owned(), ..Rescue::default() };
    match files.is_backup_whole() {
        Some(true) => rescue.backups.push(dir.join(BACKUP)),
        Some(false) => rescue.damaged_backups.push(dir.join(BACKUP)),
        None => {}
    }
    let (meter, path) = (Meter::default(), dir.join("out"));
    let mut out = File::create(&path).unwrap();
    let losses = match rescue.search(&meter) {
        Ok(Found::Replayed(mut rescued)) => rescued.write(&mut out).map(|()| None),
        Ok(Found::Salvaged(mut salvaged)) => {
            salvaged.write("", &mut out).map(|()| Some(salvaged.losses))
        }
        Ok(Found::Exported(..)) => panic!("the directory is that of an etcd"),
        Err(_) => return Outcome::default(),
    };
    Outcome { losses: losses.unwrap(), keys: read_keys(path) }
}

impl Outcome {
    fn is_right(&self, original: &Original, key: &Bytes) -> bool {
        self.keys.get(key) == Some(&original.keys[key].value)
    }

    fn right_keys(&self, original: &Original) -> usize {
        original.keys.keys().filter(|key| self.is_right(original, key)).count()
    }

    /// Returns a key that a salvage lacks, although it has later ones and names no such loss.
    fn unnamed_loss<'a>(&self, original: &'a Original) -> Option<&'a KeyValue> {
        let losses = self.losses.as_ref()?;
        let right = original.keys.values().filter(|pair| self.is_right(original, &pair.key));
        // A repeated value can be right without its last put.
        let right = right.filter(|pair| pair.value != REPEATED_VALUE);
        let newest = right.map(|pair| pair.mod_revision).max()?;
        let names = |loss: &Loss, pair: &KeyValue| match loss {
            Loss::Revisions(spans) => spans.iter().any(|span| span.contains(pair.mod_revision)),
            Loss::OpenHole { after } => pair.mod_revision > *after,
            Loss::Undecided { .. } => {
                format!("{loss:#}").contains(&*String::from_utf8_lossy(&pair.key))
            }
            // The ranges are then estimates too.
            Loss::Estimates => losses.iter().any(|loss| matches!(loss, Loss::Revisions(_))),
            _ => false,
        };
        let older = original.keys.values().filter(|pair| pair.mod_revision < newest);
        let mut wrong = older.filter(|pair| !self.is_right(original, &pair.key));
        wrong.find(|pair| !losses.iter().any(|loss| names(loss, pair)))
    }

    /// Returns a key whose value the cluster never had.
    fn invented_key(&self, original: &Original) -> Option<&Bytes> {
        let is_invented = |(key, value): &(&Bytes, &Bytes)| {
            !original.existed.contains(&((*key).clone(), (*value).clone()))
        };
        self.keys.iter().find(is_invented).map(|(key, _)| key)
    }
}

/// Runs one case. Returns the kind of its first result, or else how it has broken the law.
fn run_case(original: &Original, seed: u64) -> Result<&'static str, String> {
    let mut random = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let mut files = Files::damaged(original, &mut random);
    let search = if original.states.is_empty() { search_etcd } else { search_own };
    let first = search(&files, &dir.path().join("first"));
    files.delete_or_cut_one(&mut random);
    let second = search(&files, &dir.path().join("second"));

    let fail = |why: String| {
        let kept = dir.keep();
        fs::write(kept.join("undamaged.db"), original.backups.last().unwrap()).unwrap();
        Err(format!("{why}: {:?}, {:?}, in {}", files.harms, first.losses, kept.display()))
    };
    for (name, outcome) in [("first", &first), ("second", &second)] {
        if let Some(key) = outcome.invented_key(original) {
            return fail(format!("the {name} result has a value of {key:?} that never existed"));
        }
    }
    if let Some(pair) = first.unnamed_loss(original) {
        return fail(format!("no loss names {:?} of revision {}", pair.key, pair.mod_revision));
    }
    let [before, after] = [&first, &second].map(|outcome| outcome.right_keys(original));
    if after > before {
        let is_gained =
            |key: &&Bytes| second.is_right(original, key) && !first.is_right(original, key);
        let gained = original.keys.keys().find(is_gained).map(|key| &original.keys[key]);
        let gained = gained.map(|pair| (&pair.key, pair.mod_revision));
        return fail(format!("{before} right keys have become {after}, such as {gained:?}"));
    }
    Ok(match (&first.losses, before == original.keys.len()) {
        _ if first.keys.is_empty() => "no key is left",
        (None, true) => "all keys",
        (None, false) => "not all keys",
        (Some(_), true) => "a salvage with all keys",
        (Some(_), false) => "a salvage with a loss",
    })
}

/// Runs the case of each seed, and prints how often each kind of result has occurred.
pub(crate) async fn check_law(program: &Path, seeds: Range<u64>) {
    let mut counts = BTreeMap::new();
    let mut failures = Vec::new();
    let mut made: Option<(u64, Original)> = None;
    for seed in seeds {
        let number = seed / CASES_PER_ORIGINAL;
        if made.as_ref().is_none_or(|(made, _)| *made != number) {
            let style = [Style::Mixed, Style::Kubernetes][number as usize % 2];
            made = Some((number, Original::make(program, style, number).await));
        }
        match run_case(&made.as_ref().unwrap().1, seed) {
            Ok(kind) => *counts.entry(kind).or_insert(0) += 1,
            Err(why) => failures.push(format!("seed {seed}: {why}")),
        }
    }
    counts.iter().for_each(|(kind, count)| println!("{count:6}  {kind}"));
    assert!(failures.is_empty(), "{} cases:\n{}", failures.len(), failures.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_or_cutting_a_file_of_etcd_never_helps() {
    check_law(&etcd(), CASES_PER_ORIGINAL - 40..CASES_PER_ORIGINAL + 40).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_or_cutting_a_file_of_raft_node_never_helps() {
    check_law(&ours(), 0..5).await;
}
