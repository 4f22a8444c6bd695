//! The page: verdict, charts, commands; one file without script or external resources.

use std::fmt::Write as _;
use std::path::Path;

use lab_protocol::recording::About;
use lab_protocol::{CommandSource, Judgement, Score, Verdict};

use super::charts;
use super::figures::Figures;
use super::svg::escape;
use crate::supervisor::quoted;

const STYLE: &str = include_str!("report.css");

/// Contents of the page.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// Title of the scenario.
    pub title: &'a str,
    /// Folder of the recording.
    pub run: &'a Path,
    /// The command that performs the same again, if it is known.
    pub command: Option<&'a str>,
    /// Versions, seed and members.
    pub about: &'a About,
    /// Results of all checks.
    pub verdict: &'a Verdict,
    /// Score of a drill.
    pub score: Option<&'a Score>,
    /// Data of the charts.
    pub figures: &'a Figures,
    /// Further sections, between the timeline and the charts.
    pub more: &'a [Section],
}

/// A part of the page: a heading and what is below it, as HTML.
#[derive(Clone, Debug)]
pub struct Section {
    /// The heading, as text.
    pub heading: String,
    /// Contents; the caller must escape them.
    pub html: String,
}

/// Returns the word and the symbol of a judgement. Not all readers can see its colour.
fn word_and_sign(judgement: Judgement) -> (&'static str, &'static str) {
    match judgement {
        Judgement::Valid => ("valid", "✓"),
        Judgement::Unknown => ("unknown", "?"),
        Judgement::Invalid => ("invalid", "✗"),
    }
}

/// The page as text.
pub fn page(page: Page<'_>) -> String {
    let Page { title, run, command, about, verdict, score, figures, more } = page;
    let mut html = String::new();
    let (word, sign) = word_and_sign(verdict.judgement);
    let name = escape(&verdict.scenario);
    push(
        &mut html,
        format_args!(
            "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\"><title>{name}: {word}</title>\
             <style>{STYLE}</style></head><body><main>\n<h1>{}</h1>\n\
             <p class=\"verdict {word}\"><b>{sign} {word}</b> {name}</p>\n",
            escape(title)
        ),
    );
    push_facts(&mut html, about, figures);
    let replay = format!("raft-lab replay {}", quoted(run));
    push(&mut html, format_args!("<p>See it again: <code>{}</code></p>\n", escape(&replay)));
    if let Some(command) = command {
        push(&mut html, format_args!("<p>Run it again: <code>{}</code></p>\n", escape(command)));
    }
    if let Some(score) = score {
        push_score(&mut html, score);
    }
    push_checks(&mut html, verdict);
    push(&mut html, format_args!("<h2>What happened</h2>\n{}\n", charts::timeline(figures)));
    for Section { heading, html: below } in more {
        push(&mut html, format_args!("<h2>{}</h2>\n{below}\n", escape(heading)));
    }
    let [terms, commits] = charts::progress(figures);
    for (heading, chart) in [
        ("Operations a second", charts::operations(figures)),
        ("Latency", charts::latency(figures)),
        ("Terms", terms),
        ("Commit index", commits),
    ] {
        push(&mut html, format_args!("<h2>{heading}</h2>\n{}\n", chart.draw()));
    }

    push_steps(&mut html, figures);
    push_commands(&mut html, figures);
    html.push_str("</main></body></html>\n");
    html
}

fn push(html: &mut String, arguments: std::fmt::Arguments<'_>) {
    html.write_fmt(arguments).expect("writing to a String cannot fail");
}

fn push_facts(html: &mut String, about: &About, figures: &Figures) {
    let all = figures.buckets.iter().fold((0, 0, 0), |(ok, fail, info), bucket| {
        (ok + bucket.ok, fail + bucket.fail, info + bucket.info)
    });
    let rows = [
        ("run", about.run.clone()),
        ("seed", about.seed.to_string()),
        ("members", format!("{} × {}", about.members.len(), about.engine)),
        ("lab", about.version.clone()),
        ("lasted", format!("{:.1} s", figures.end as f64 / 1e6)),
        ("operations", format!("{} ok, {} fail, {} info", all.0, all.1, all.2)),
    ];
    html.push_str("<dl>");
    for (name, value) in rows {
        push(html, format_args!("<div><dt>{name}</dt><dd>{}</dd></div>", escape(&value)));
    }
    html.push_str("</dl>\n");
}

fn push_score(html: &mut String, score: &Score) {
    let Score { won, points, harm, debrief } = score;
    let word = if *won { "won" } else { "lost" };
    push(html, format_args!("<h2>Score</h2>\n<p><b>{word}</b>, {points} of 100 points</p><ul>"));
    for (what, points) in harm {
        push(html, format_args!("<li>−{points}: {}</li>", escape(what)));
    }
    html.push_str("</ul>");
    for sentence in debrief {
        push(html, format_args!("<p>{}</p>", escape(sentence)));
    }
}

fn push_checks(html: &mut String, verdict: &Verdict) {
    html.push_str(
        "<h2>Checks</h2>\n<table><thead><tr><th>judged</th><th>check</th><th>because</th></tr>\
         </thead><tbody>\n",
    );
    for check in &verdict.checks {
        let (word, sign) = word_and_sign(check.judgement);
        push(
            html,
            format_args!(
                "<tr><td class=\"{word}\">{sign} {word}</td><td>{}<br><small>{}</small></td>\
                 <td>{}</td></tr>\n",
                escape(&check.check),
                escape(&check.rule),
                escape(&check.because)
            ),
        );
    }
    html.push_str("</tbody></table>\n");
}

fn push_steps(html: &mut String, figures: &Figures) {
    if figures.steps.is_empty() {
        return;
    }
    html.push_str("<h2>Steps</h2>\n<table><tbody>\n");
    for (at, number, text) in &figures.steps {
        push(
            html,
            format_args!(
                "<tr><td>{:.1} s</td><td>{number}</td><td>{}</td></tr>\n",
                *at as f64 / 1e6,
                escape(text)
            ),
        );
    }
    html.push_str("</tbody></table>\n");
}

fn push_commands(html: &mut String, figures: &Figures) {
    push(
        html,
        format_args!(
            "<h2>What was asked of the lab</h2>\n<details><summary>{} commands</summary><table>\
             <tbody>\n",
            figures.commands.len() + figures.more_commands
        ),
    );
    for (at, by, words, refused) in &figures.commands {
        let by = match by {
            CommandSource::Page => "a person",
            CommandSource::Drill => "the scenario",
            CommandSource::Call => "a program",
            CommandSource::Lab => "the lab",
        };
        let why = refused
            .as_ref()
            .map_or(String::new(), |why| format!(" <small>refused: {}</small>", escape(why)));
        push(
            html,
            format_args!(
                "<tr><td>{:.1} s</td><td>{by}</td><td>{}{why}</td></tr>\n",
                *at as f64 / 1e6,
                escape(words)
            ),
        );
    }
    html.push_str("</tbody></table></details>\n");
    if figures.more_commands > 0 {
        push(html, format_args!("<p>… and {} more</p>\n", figures.more_commands));
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::CheckResult;

    use super::*;

    #[test]
    fn the_page_needs_no_other_file_and_shows_the_reasons() {
        let about = About {
            schema: 1,
            run: "r <1>".into(),
            seed: 7,
            version: "0.1".into(),
            engine: "raft-node".into(),
            wall_millis: 0,
            members: vec![],
        };
        let check = CheckResult {
            check: "linearizable".into(),
            rule: "g".into(),
            judgement: Judgement::Invalid,
            because: "operation 17 <lost>".into(),
            evidence: vec![],
        };
        let verdict = Verdict::of("s", vec![check]);
        let figures = Figures::default();
        let more = [Section { heading: "More & more".into(), html: "<p>here</p>".into() }];
        let text = page(Page {
            title: "T",
            run: Path::new("runs/my run"),
            command: Some("raft-lab run 'a b.toml' --seed 7"),
            about: &about,
            verdict: &verdict,
            score: None,
            figures: &figures,
            more: &more,
        });
        for part in [
            "✗ invalid",
            "operation 17 &lt;lost&gt;",
            "r &lt;1&gt;",
            "raft-lab replay &apos;runs/my run&apos;<",
            "raft-lab run &apos;a b.toml&apos; --seed 7<",
            "More &amp; more",
            "<svg",
            "dark",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
        for external in ["<script", "href=", "src=", "url(", "http"] {
            assert!(!text.contains(external), "{external}");
        }
    }
}
