//! Writes the answers of a matrix as a table with one letter for each answer, and reads it again.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::callers::Token;
use super::calls::OK;

/// Letters for the answers, in the order of their first use. The first is for [`OK`].
const LETTERS: &str = ".abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

/// One call of one user with one state of its token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) rpc: &'static str,
    pub(super) target: String,
    pub(super) token: Token,
    pub(super) user: &'static str,
}

impl Cell {
    /// Returns the name of its row.
    pub(super) fn row(&self) -> String {
        if self.target.is_empty() {
            return self.rpc.to_owned();
        }
        format!("{} ({})", self.rpc, self.target)
    }
}

/// Returns the table. `answers` are ordered by column.
pub(super) fn write(answers: &[(Cell, String)]) -> String {
    let mut legend = vec![OK];
    let mut rows: Vec<(String, String)> = Vec::new();
    let mut text =
        "# Answers of raft-node: see mod.rs. One letter for each user, in these groups:\n"
            .to_owned();
    for group in answers.chunk_by(|(one, _), (next, _)| one.token == next.token) {
        let mut users = Vec::new();
        for column in group.chunk_by(|(one, _), (next, _)| one.user == next.user) {
            users.push(column[0].0.user);
            for (at, (cell, answer)) in column.iter().enumerate() {
                let number = legend.iter().position(|known| known == answer).unwrap_or_else(|| {
                    legend.push(answer);
                    legend.len() - 1
                });
                if at == rows.len() {
                    rows.push((String::new(), cell.row()));
                }
                rows[at].0.push_str(&LETTERS[number..=number]);
            }
        }
        rows.iter_mut().for_each(|(letters, _)| letters.push(' '));
        writeln!(text, "# {:?}: {}", group[0].0.token, users.join(", ")).expect("it is a string");
    }
    let legend = LETTERS.chars().zip(legend).map(|(letter, text)| format!("{letter} = {text}\n"));
    let rows = rows.iter().map(|(letters, name)| format!("{letters}| {name}\n"));
    text.extend(legend.chain(rows));
    text
}

/// Returns the answer that a table has for each cell. `cells` are ordered by column.
pub(super) fn read<'a>(table: &'a str, cells: impl Iterator<Item = &'a Cell>) -> Vec<&'a str> {
    let mut legend = BTreeMap::new();
    let mut rows = BTreeMap::new();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        if let Some(answer) = line[1..].strip_prefix(" = ") {
            legend.insert(line.as_bytes()[0], answer);
        } else {
            let (letters, name) = line.split_once(" | ").expect("letters and the name of a row");
            rows.insert(name, letters.bytes().filter(|letter| *letter != b' '));
        }
    }
    let mut answer = |cell: &Cell| legend.get(&rows.get_mut(cell.row().as_str())?.next()?).copied();
    cells.map(|cell| answer(cell).unwrap_or("not in the table")).collect()
}
