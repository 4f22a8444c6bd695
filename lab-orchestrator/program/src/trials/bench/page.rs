//! The results of a benchmark as one HTML file, with a plot for each row.

use anyhow::Result;
use lab_orchestrator::report::escape;

use super::draw;
use super::results::{PER_SECOND, Results, Row};
use super::table::{conditions, number, spread};

const HEAD: &str = r#"<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>raft-lab bench</title>
<style>
body { font: 1rem/1.4 system-ui, sans-serif; max-width: 76rem; margin: 2rem auto; padding: 0 1rem }
h3 { font-size: 1rem; margin: 1.2rem 0 .2rem }
figure { display: inline-block; width: 17rem; margin: 0 1.5rem .5rem 0; font-size: .8rem }
svg { display: block; width: 100%; height: auto; overflow: visible }
</style>
<h1>raft-lab bench</h1>
<p>A bar is the median, and each dot is one round. A ratio is ours divided by etcd.</p>
"#;

pub(super) fn page(results: &Results) -> Result<String> {
    let mut html = format!("{HEAD}<p>{}</p>\n", escape(conditions(results).join(" ")));
    for rows in results.groups() {
        html += &format!("<h2>{}</h2>\n", rows[0].group.title());
        for rows in rows.chunk_by(|one, next| one.name == next.name) {
            html += &format!("<h3>{}</h3>\n", escape(&rows[0].name));
            for row in rows {
                html += &plot(row)?;
            }
        }
    }
    Ok(html)
}

fn plot(row: &Row) -> Result<String> {
    let better = if row.unit == PER_SECOND { "more" } else { "less" };
    let ratio = row.ratio().map(|ratio| format!(": <b>ratio {}</b>", number(ratio)));
    let (unit, ratio) = (row.unit, ratio.unwrap_or_default());
    let mut html = format!("<figure><figcaption>{unit} ({better} is better){ratio}</figcaption>");
    let highest = row.rounds.values().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
    for (side, rounds) in &row.rounds {
        let Some(values) = row.spread(*side) else { continue };
        let bar = draw::bar(*side, values[1], rounds, highest)?;
        html += &format!("{} {}{bar}", side.word(), spread(values));
    }
    Ok(html + "</figure>\n")
}
