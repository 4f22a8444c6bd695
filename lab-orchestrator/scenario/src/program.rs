//! The programs that a scenario runs beside the members, and the rules for their lines.

use lab_protocol::MemberNo;
use serde::{Deserialize, Serialize};

use crate::Scenario;

/// A program under test. Its copies start with the first step, and get SIGTERM after the last one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Program {
    /// Name of all its copies in actions and conditions; `app` when left out.
    pub name: String,
    /// A line for `sh`, which runs in the folder of the scenario file. When left out, it is the
    /// command after `--` on the command line.
    pub command: Option<String>,
    /// Number of copies; one when left out. The copies of all programs are `p1` to `p9`.
    pub copies: u8,
    /// Rule: never do two copies lead.
    pub one_leader: Option<LeaderWords>,
    /// Rule: for each key with this prefix at the end, each copy's last line with the key also has
    /// its value.
    pub sees: Option<String>,
}

/// The words by which a copy reports its role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LeaderWords {
    /// It leads from a line with these words on.
    pub from: String,
    /// It leads until a line with these words.
    pub until: String,
}

impl Default for Program {
    fn default() -> Self {
        Self { name: "app".into(), command: None, copies: 1, one_leader: None, sees: None }
    }
}

impl Program {
    /// The name of the copy that last said that it leads.
    pub fn leader_name(&self) -> String {
        format!("{}_leader", self.name)
    }

    /// The names of its checks in a verdict.
    pub fn check_names(&self) -> impl Iterator<Item = String> {
        let (leader, sees) = (self.one_leader.is_some(), self.sees.is_some());
        let rules = [Some("exit_code"), leader.then_some("one_leader"), sees.then_some("sees")];
        rules.into_iter().flatten().map(|rule| format!("{}.{rule}", self.name))
    }
}

impl LeaderWords {
    /// Whether a line says that the copy leads; `None` if it says nothing about that.
    pub fn leads(&self, line: &str) -> Option<bool> {
        match (has_words(line, &self.from), has_words(line, &self.until)) {
            (false, false) => None,
            // One text can be a part of the other: `leading` and `not leading`.
            (true, true) => Some(has_words(&self.from, &self.until)),
            (leads, _) => Some(leads),
        }
    }
}

/// The name of the program that the lab adds with `kubernetes = true`.
pub const API_SERVER: &str = "apiserver";

impl Scenario {
    /// The number of the API server: the first one after the copies of the file's programs.
    pub fn api_server(&self) -> Option<MemberNo> {
        MemberNo::programs().nth(self.copies().count()).filter(|_| self.cluster.kubernetes)
    }

    /// Returns each copy of each program, with its number.
    pub fn copies(&self) -> impl Iterator<Item = (MemberNo, &Program)> {
        let copies = self.programs.iter().flat_map(|it| (0..it.copies).map(move |_| it));
        MemberNo::programs().zip(copies)
    }
}

/// Whether a line contains these words, and not only as a part of longer words: `v10` has no `v1`.
pub fn has_words(line: &str, words: &str) -> bool {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric();
    let joined =
        |left: &str, right: &str| left.ends_with(is_letter) && right.starts_with(is_letter);
    line.match_indices(words)
        .any(|(at, _)| !joined(&line[..at], words) && !joined(words, &line[at + words.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Condition;

    #[test]
    fn a_role_is_read_from_whole_words() {
        let words = LeaderWords { from: "leading".into(), until: "not leading".into() };
        let lines = ["12:00 leading!", "I am not leading", "misleading", "Leading"];
        assert_eq!(lines.map(|line| words.leads(line)), [Some(true), Some(false), None, None]);
    }

    #[test]
    fn quoted_words_stay_text_in_a_condition() {
        let printed = |name: &str, words: &str| {
            Box::new(Condition::Printed(name.parse().unwrap(), words.into()))
        };
        let both = Condition::Both(
            Box::new(Condition::Not(printed("p1", "A and b"))),
            printed("app", "x = 1"),
        );
        assert_eq!(r#"NOT P1 printed "A and b" and App printed "x = 1""#.parse(), Ok(both));
        let both = Condition::Both(Box::new(Condition::Said("OK".into())), printed("p2", "x"));
        assert_eq!(both.to_string().parse(), Ok(both));
        assert!(matches!(r#"said "a" and not said "b""#.parse(), Ok(Condition::Both(..))));
        assert!("p1 printed ready".parse::<Condition>().unwrap_err().contains("in quotes"));
    }
}
