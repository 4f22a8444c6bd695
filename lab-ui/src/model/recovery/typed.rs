//! Reads the terminal's lines that prepare a member for a new cluster.

use lab_protocol::MemberNo;
use lab_state::LabState;
use lab_state::terminal::{LineResult, TerminalLine};

/// A line with `snapshot restore`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restore<'a> {
    /// The member that it names.
    pub member: MemberNo,
    /// The file, as it was typed.
    pub file: &'a str,
}

/// Where a member of a new cluster gets its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source<'a> {
    /// From the file with this name.
    File(&'a str),
    /// From nowhere: the restore of this file has failed.
    Refused(&'a str),
    /// From its own disk, by `--force-new-cluster`.
    OwnDisk,
}

/// The newest line for a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Preparation<'a> {
    pub(super) member: MemberNo,
    pub(super) source: Source<'a>,
    /// The start of the line, microseconds of the run.
    pub(super) at_micros: u64,
}

/// The flags of a restore that have no value.
const SWITCHES: [&str; 2] = ["--skip-hash-check", "--mark-compacted"];

/// Reads a line that restores a member.
pub fn restore(line: &TerminalLine) -> Option<Restore<'_>> {
    let words = words(&line.line);
    let command = words.windows(2).position(|pair| pair == ["snapshot", "restore"])?;
    let is_file = |pair: &&[&str]| {
        !pair[1].starts_with('-') && (!pair[0].starts_with('-') || SWITCHES.contains(&pair[0]))
    };
    let file = words[command + 1..].windows(2).find(is_file)?[1];
    Some(Restore { member: member(&words)?, file: file.trim_start_matches("./") })
}

/// Returns whether a restore or a forced start was typed since a time.
pub fn has_begun_since(state: &LabState, since_micros: u64) -> bool {
    !preparations(state, since_micros).is_empty()
}

/// Returns the newest finished line since a time for each member.
pub(super) fn preparations(state: &LabState, since_micros: u64) -> Vec<Preparation<'_>> {
    let mut all: Vec<Preparation<'_>> = Vec::new();
    let lines = state.terminal.lines().rev().take_while(|line| line.at_micros >= since_micros);
    for one in lines.filter_map(preparation) {
        let is_refusal = |one: &Preparation<'_>| matches!(one.source, Source::Refused(_));
        // A restore that fails leaves an earlier directory as it is.
        match all.iter_mut().find(|known| known.member == one.member) {
            Some(known) if is_refusal(known) && !is_refusal(&one) => *known = one,
            Some(_) => {}
            None => all.push(one),
        }
    }
    all
}

fn preparation(line: &TerminalLine) -> Option<Preparation<'_>> {
    let has_succeeded = match line.result.as_ref()? {
        LineResult::Said(said) => said.code == 0,
        LineResult::Done => true,
        LineResult::Refused(_) => return None,
    };
    let (member, source) = match restore(line) {
        Some(Restore { member, file }) if has_succeeded => (member, Source::File(file)),
        Some(Restore { member, file }) => (member, Source::Refused(file)),
        None if has_succeeded && line.line.contains("--force-new-cluster") => {
            (member(&words(&line.line))?, Source::OwnDisk)
        }
        None => return None,
    };
    Some(Preparation { member, source, at_micros: line.at_micros })
}

/// Splits a line, so that `--name=m1` and `--name "m1"` have the same words.
fn words(line: &str) -> Vec<&str> {
    let words = line
        .split_whitespace()
        .flat_map(|word| word.splitn(if word.starts_with("--") { 2 } else { 1 }, '='));
    words.map(|word| word.trim_matches(['"', '\''])).filter(|word| *word != "\\").collect()
}

/// Returns the member that the flag `--name` names, or else the data directory, or else any word.
fn member(words: &[&str]) -> Option<MemberNo> {
    let value = |flag: &str| words.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1]);
    let of_directory = || value("--data-dir")?.trim_start_matches("./").get(..2)?.parse().ok();
    let named = value("--name").and_then(|name| name.parse().ok());
    named.or_else(of_directory).or_else(|| words.iter().find_map(|word| word.parse().ok()))
}
