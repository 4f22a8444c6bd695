//! The results of a benchmark as tables, which are also valid Markdown.

use std::collections::BTreeSet;

use super::cluster::Side;
use super::results::{Results, Row};

/// Formats one table for each group.
pub(super) fn summary(results: &Results) -> String {
    let mut text = conditions(results).join("\n") + "\n";
    for rows in results.groups() {
        text += &format!("\n### {}\n\n{}", rows[0].group.title(), group_table(rows));
    }
    text
}

/// Sentences that say how the figures were measured.
pub(super) fn conditions(results: &Results) -> Vec<String> {
    let (cores, tls) = (results.cores, if results.tls { "with" } else { "without" });
    let first = format!(
        "Medians, with the lowest and the highest round in brackets; {cores} cores, {tls} TLS."
    );
    let clients = if results.plain_clients {
        "The clients are tonic's own, with its default settings."
    } else {
        "The clients batch their writes to a connection."
    };
    [first, clients.into()].into_iter().chain(results.notes.iter().cloned()).collect()
}

fn group_table(rows: &[Row]) -> String {
    let sides: BTreeSet<_> = rows.iter().flat_map(|row| row.rounds.keys().copied()).collect();
    let has_ratios = sides.contains(&Side::Etcd);
    let mut head = vec!["measure", "unit"];
    head.extend(sides.iter().map(|side| side.word()).chain(has_ratios.then_some("ratio")));
    let mut previous = "";
    let lines = rows.iter().map(|row| {
        let is_new = std::mem::replace(&mut previous, &row.name) != row.name;
        let mut cells =
            vec![if is_new { row.name.clone() } else { String::new() }, row.unit.into()];
        cells.extend(sides.iter().map(|side| row.spread(*side).map(spread).unwrap_or_default()));
        cells.extend(has_ratios.then(|| row.ratio().map(number).unwrap_or_default()));
        cells
    });
    format_table(&head, &lines.collect::<Vec<_>>())
}

/// Formats a median with the lowest and the highest value.
pub(super) fn spread(values: [f64; 3]) -> String {
    let [lowest, median, highest] = values.map(number);
    if lowest == highest { median } else { format!("{median} ({lowest}–{highest})") }
}

/// Formats a measured value without digits that say nothing.
pub(super) fn number(value: f64) -> String {
    let decimals = [100.0, 10.0, 0.1].iter().filter(|limit| value < **limit).count();
    if value.is_finite() { format!("{value:.decimals$}") } else { "none".into() }
}

/// Formats a table. Each column is as wide as its widest cell.
pub(super) fn format_table(head: &[&str], rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].as_str()).chain([head[column]]);
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let line = |cells: &Vec<String>| {
        let cells = cells.iter().enumerate().map(|(at, cell)| format!("| {cell:0$} ", width(at)));
        cells.collect::<String>() + "|\n"
    };
    let rule = (0..head.len()).map(|column| "-".repeat(width(column))).collect();
    [head.iter().map(ToString::to_string).collect(), rule].iter().chain(rows).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_medians_spreads_and_their_ratio() {
        let mut results = Results::default();
        for value in [300.0, 100.0, 150.0] {
            results.add(Side::Ours, "put", "µs", value);
            results.add(Side::Etcd, "put", "µs", 50.0);
        }
        results.add(Side::Ours, "put", "ms", 0.05);
        let expected = "\
| measure | unit | ours          | etcd | ratio |
| ------- | ---- | ------------- | ---- | ----- |
| put     | µs   | 150 (100–300) | 50.0 | 3.00  |
|         | ms   | 0.050         |      |       |
";
        assert_eq!(group_table(&results.rows), expected);
    }
}
