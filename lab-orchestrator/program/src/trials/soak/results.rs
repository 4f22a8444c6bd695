//! The results of a soak, as text for a terminal, as JSON and as sections of the HTML report.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;

use lab_orchestrator::cli::judgement_word;
use lab_orchestrator::report::{Chart, Section, Series, Style};
use lab_protocol::{Judgement, Verdict};
use serde::Serialize;

use super::judge::Window;
use super::measure::{Growth, LAB, Measures, Resource};

/// CSS classes that set the colours of the lines in a chart. Here `ok`, `info` and `fail` mean only
/// a colour.
const LINE_CLASSES: [&str; 6] = ["one", "two", "ok", "info", "fail", "three"];

/// The results of a soak.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SoakResults {
    pub(super) members: u8,
    pub(super) seed: u64,
    pub(super) seconds: f64,
    /// Directory of the recorded run.
    pub(super) run: PathBuf,
    /// Whether a signal ended the soak early.
    pub(super) cut_short: bool,
    /// Number of injected faults of each kind.
    pub(super) faults: BTreeMap<&'static str, u32>,
    /// Number of replaced members.
    pub(super) replaced: u32,
    pub(super) windows: Vec<Window>,
    pub(super) growths: Vec<Growth>,
    pub(super) verdict: Verdict,
}

impl SoakResults {
    /// Formats the results as text: a table of the windows, the number of faults, and a table of
    /// the growth of memory, open files and disk.
    pub(super) fn text(&self) -> String {
        let mut text = String::from("  window  seconds  faults  judged\n");
        for Window { number, seconds, faults, verdict } in &self.windows {
            let word = judgement_word(verdict.judgement);
            writeln!(text, "  {number:>6}  {seconds:>7.0}  {faults:>6}  {word}")
                .expect("writing to a string cannot fail");
        }
        let faults: u32 = self.faults.values().sum();
        let kinds = self.faults.len();
        writeln!(
            text,
            "\n  {faults} faults of {kinds} kinds, {} members replaced\n",
            self.replaced
        )
        .expect("writing to a string cannot fail");
        writeln!(
            text,
            "  {:<11}{:<6}{:>9}{:>9}{:>9}{:>12}",
            "", "", "first", "max", "last", "per hour"
        )
        .expect("writing to a string cannot fail");
        for growth in &self.growths {
            let Growth { kind, process, first, maximum: max, last, per_hour, .. } = growth;
            let (word, unit) = (kind.word(), kind.unit());
            writeln!(
                text,
                "  {word:<11}{process:<6}{first:>9.1}{max:>9.1}{last:>9.1}{per_hour:>+12.1} {unit}"
            )
            .expect("writing to a string cannot fail");
        }
        text
    }
}

/// Returns the sections that only the report of a soak has: windows, faults, and one section with a
/// chart for each resource.
pub(super) fn sections(results: &SoakResults, measures: &Measures) -> Vec<Section> {
    let mut html = String::from(
        "<table><thead><tr><th>window</th><th>seconds</th><th>faults</th><th>judged</th>\
         </tr></thead><tbody>",
    );
    for Window { number, seconds, faults, verdict } in &results.windows {
        let word = judgement_word(verdict.judgement);
        write!(
            html,
            "<tr><td>{number}</td><td>{seconds:.0}</td><td>{faults}</td>\
             <td class=\"{word}\">{word}</td></tr>"
        )
        .expect("writing to a string cannot fail");
    }
    html.push_str("</tbody></table>");
    let mut sections = vec![Section { heading: "Windows".into(), html }];

    let mut html = String::from("<p>");
    for (kind, count) in &results.faults {
        write!(html, "{kind} × {count}; ").expect("writing to a string cannot fail");
    }
    write!(html, "members replaced × {}</p>", results.replaced)
        .expect("writing to a string cannot fail");
    sections.push(Section { heading: "Faults".into(), html });

    for kind in Resource::ALL {
        let lines = measures.points.iter().filter(|((resource, _), _)| *resource == kind);
        let series: Vec<_> = lines
            .zip(LINE_CLASSES.into_iter().cycle())
            .map(|(((_, process), points), class)| Series {
                name: if *process == LAB { "lab".into() } else { process.to_string() },
                class,
                style: Style::Line,
                points: points.clone(),
            })
            .collect();
        if series.is_empty() {
            continue;
        }
        let mut html = Chart {
            title: format!("{} over time", kind.word()),
            unit: kind.unit(),
            series,
            seconds: results.seconds,
            marks: vec![],
            log_scale: false,
            height: 120.0,
        }
        .draw();
        html.push_str(
            "<table><thead><tr><th>process</th><th>first</th><th>max</th><th>last</th>\
             <th>per hour</th></tr></thead><tbody>",
        );
        for growth in results.growths.iter().filter(|growth| growth.kind == kind) {
            let Growth { process, first, maximum, last, per_hour, .. } = growth;
            write!(
                html,
                "<tr><td>{process}</td><td>{first:.1}</td><td>{maximum:.1}</td><td>{last:.1}</td>\
                 <td>{per_hour:+.1} {}</td></tr>",
                kind.unit()
            )
            .expect("writing to a string cannot fail");
        }
        html.push_str("</tbody></table>");
        let mut heading = kind.word().to_owned();
        heading[..1].make_ascii_uppercase();
        sections.push(Section { heading, html });
    }
    sections
}

/// Formats the progress as one line with a bar. `windows` are those that were judged.
pub(super) fn progress(seconds: f64, total_seconds: f64, windows: &[Window]) -> String {
    const BAR_WIDTH: usize = 24;
    let share = (seconds / total_seconds).clamp(0.0, 1.0);
    let full = (share * BAR_WIDTH as f64) as usize;
    let bar: String = (0..BAR_WIDTH).map(|at| if at < full { '█' } else { '░' }).collect();
    let valid = windows.iter().filter(|one| one.verdict.judgement == Judgement::Valid).count();
    format!(
        "soak {bar} {:.0} % of {:.0} min, window {}, {valid} of {} valid",
        share * 100.0,
        total_seconds / 60.0,
        windows.len() + 1,
        windows.len()
    )
}
