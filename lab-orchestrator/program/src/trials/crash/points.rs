//! The failpoints, as the training program lists them.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

/// The situation in which a process reaches a failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Many times per second while clients write.
    Run,
    /// Every few seconds while clients write.
    Upkeep,
    /// Once after each start with an existing data directory, while clients write.
    WarmUp,
    /// During an election.
    Election,
    /// When uncommitted entries of a former leader are overwritten.
    Overwrite,
    /// During a membership change.
    Change,
    /// On a leader, when a follower needs a snapshot.
    SendSnapshot,
    /// On a follower that needs a snapshot.
    ReceiveSnapshot,
    /// At every start with data, before the member is ready.
    Start,
    /// At a first start, or at the next start if the first one was interrupted.
    FirstStart,
}

impl Stage {
    /// Returns the stage with this name in the output of `--failpoints`.
    fn of(name: &str) -> Option<Self> {
        Some(match name {
            "run" => Self::Run,
            "upkeep" => Self::Upkeep,
            "warm-up" => Self::WarmUp,
            "election" => Self::Election,
            "overwrite" => Self::Overwrite,
            "change" => Self::Change,
            "send" => Self::SendSnapshot,
            "behind" => Self::ReceiveSnapshot,
            "start" => Self::Start,
            "first-start" => Self::FirstStart,
            _ => return None,
        })
    }
}

/// One failpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Point {
    pub(super) name: String,
    pub(super) stage: Stage,
}

/// Reads the program's list of failpoints.
///
/// Errors: `program` is not the training program, or its list is empty or has an unknown stage.
/// Error texts complete the sentence "failed to …".
pub(super) async fn points_of(program: &Path) -> Result<Vec<Point>> {
    let output = Command::new(program)
        .arg("--failpoints")
        .output()
        .await
        .with_context(|| format!("ask {} for its failpoints", program.display()))?;
    ensure!(
        output.status.success(),
        "read the failpoints of {}: it is not raft-node-training, which the package raftlab has",
        program.display()
    );
    parse(&String::from_utf8_lossy(&output.stdout))
}

fn parse(text: &str) -> Result<Vec<Point>> {
    let point = |line: &str| {
        let mut fields = line.split('\t');
        let name = fields.next().filter(|name| !name.is_empty())?.to_owned();
        Some(Point { name, stage: Stage::of(fields.next()?)? })
    };
    let points = text.lines().map(|line| {
        point(line).with_context(|| {
            format!("parse the failpoint `{line}`; is raft-node-training newer than the lab?")
        })
    });
    let points: Vec<Point> = points.collect::<Result<_>>()?;
    ensure!(!points.is_empty(), "find a failpoint: the program lists none");
    Ok(points)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failpoints_are_parsed_and_unknown_lines_are_errors() {
        let points = parse("a-point\trun\tIt holds.\nb\tfirst-start\tIt holds.\n").expect("read");
        assert_eq!(points[0], Point { name: "a-point".into(), stage: Stage::Run });
        assert_eq!(points[1].stage, Stage::FirstStart);
        for (text, expected_text) in
            [("", "none"), ("a\tsome day\tx", "`a\tsome day"), ("a", "`a`")]
        {
            let error = parse(text).expect_err("refused").to_string();
            assert!(error.contains(expected_text), "{error}");
        }
    }
}
