//! Writes the record: as JSON, and as one HTML file without a script or another file.

use std::path::Path;

use anyhow::{Context as _, Result};
use lab_protocol::Judgement;
use node_text::human_bytes;

use super::record::{BackupFacts, Entry, Measured, Record, RunbookFacts, Setting, in_words};
use super::timeline::capitalized;
use lab_orchestrator::report::{REPORT_FILE, escape};

/// File in a run's folder with the record as JSON.
pub(in crate::headless) const RECORD_FILE: &str = "report.json";

const STYLE: &str = include_str!("page.css");

/// How the two results are measured, and what a drill cannot show.
const METHOD: &str = "\
The lab ran real members, let its own clients write to them, caused the disaster, and started the \
runbook at once. The recovery time is the time in which these clients tried to write and no write \
succeeded. The data loss reaches from the first lost write to the last; if the cluster went back to \
the backup, it begins when the backup was taken. All members ran on one machine. The times do not \
include noticing the disaster, fetching the backup, or providing new machines.";

/// Writes the page and the JSON file to the run's folder.
pub(in crate::headless) fn write_record(record: &Record, run: &Path) -> Result<()> {
    let json = serde_json::to_string_pretty(record).expect("a record has an encoding") + "\n";
    for (name, text) in [(REPORT_FILE, page(record)), (RECORD_FILE, json)] {
        let path = run.join(name);
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

fn page(record: &Record) -> String {
    let title = escape(&record.title);
    let headline = match record.judgement {
        Judgement::Valid => "Passed",
        Judgement::Invalid => "Failed",
        Judgement::Unknown => "Not proven",
    };
    let missed = record.checks.iter().filter(|check| check.judgement != Judgement::Valid);
    let missed =
        missed.map(|check| format!("<li>{}: {}</li>", escape(&check.name), escape(&check.because)));
    let sections = [
        ("The backup", record.backup.as_ref().map_or("<p>This drill has none.</p>".into(), backup)),
        ("The disaster", disaster(record.disaster.as_ref())),
        ("The runbook", runbook(&record.runbook)),
        ("Line of time", entries(&record.timeline)),
        ("Checks", checks(record)),
        ("Versions and machine", setting(&record.setting)),
        ("Method", format!("<p>{METHOD}</p>")),
        (
            "Sign-off",
            facts(
                ["Cluster", "Name", "Date and signature"].map(|name| (name, Some(String::new()))),
            ),
        ),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\"><title>Recovery drill: {title}</title>\
         <style>{STYLE}</style></head><body>\n<h1>Recovery drill: {title}</h1>\n<p class=\"date\">{}</p>\n\
         <p class=\"summary\"><b class=\"{}\">{headline}.</b> {}</p>\n<ul>{}</ul>\n{}\n{}</body></html>\n",
        date(&record.began_at),
        record.judgement,
        escape(&record.summary),
        String::from_iter(missed),
        objectives(record),
        sections.map(|(heading, html)| format!("<h2>{heading}</h2>\n{html}\n")).concat(),
    )
}

/// Writes `2027-03-02T02:00:00Z` as `2027-03-02 02:00:00 UTC`.
fn date(time: &str) -> String {
    time.replace('T', " ").replace('Z', " UTC")
}

/// Returns a cell with a word and a sign: not all readers and printers have colour.
fn judgement_cell(judgement: Judgement, [valid, invalid]: [&str; 2]) -> String {
    let text = match judgement {
        Judgement::Valid => format!("✓ {valid}"),
        Judgement::Invalid => format!("✗ {invalid}"),
        Judgement::Unknown => "? not known".to_owned(),
    };
    format!("<td class=\"{judgement}\">{text}</td>")
}

fn table(headings: &[&str], rows: impl Iterator<Item = String>) -> String {
    let headings = String::from_iter(headings.iter().map(|text| format!("<th>{text}</th>")));
    let rows = String::from_iter(rows.map(|cells| format!("<tr>{cells}</tr>\n")));
    format!("<table><thead><tr>{headings}</tr></thead><tbody>\n{rows}</tbody></table>")
}

/// Returns a table of names and texts, without the rows that have no text.
fn facts(rows: impl IntoIterator<Item = (&'static str, Option<String>)>) -> String {
    let row = |(name, text): (_, Option<String>)| {
        Some(format!("<tr><th scope=\"row\">{name}</th><td>{}</td></tr>\n", escape(&text?)))
    };
    format!(
        "<table class=\"facts\">\n{}</table>",
        String::from_iter(rows.into_iter().filter_map(row))
    )
}

fn objectives(record: &Record) -> String {
    let row = |(name, measured): (&str, &Measured)| {
        let Measured { objective_seconds, seconds, judgement, because } = measured;
        let result = match (objective_seconds, judgement) {
            (None, None | Some(Judgement::Valid)) => "<td>measured</td>".to_owned(),
            (_, judgement) => {
                judgement_cell(judgement.unwrap_or(Judgement::Unknown), ["met", "missed"])
            }
        };
        format!(
            "<th scope=\"row\">{name}</th><td>{}</td><td><b>{}</b></td>{result}<td>{}</td>",
            objective_seconds.map_or("none given".into(), in_words),
            seconds.map_or("not known".into(), in_words),
            escape(because)
        )
    };
    let rows =
        [("Recovery time (RTO)", &record.recovery_time), ("Data loss (RPO)", &record.data_loss)];
    table(&["", "Objective", "Measured", "Result", "Details"], rows.into_iter().map(row))
}

fn backup(backup: &BackupFacts) -> String {
    let origin = match backup.is_users {
        true => "the operator's backup; the cluster began with its data",
        false => "taken by the drill; it has only test data",
    };
    let source = if backup.is_time_stated { ", as stated by the operator" } else { "" };
    facts([
        ("File", Some(backup.name.clone())),
        ("Origin", Some(origin.to_owned())),
        ("Taken at", Some(backup.taken_at.as_deref().map_or("not known".into(), date) + source)),
        ("Age at the disaster", backup.age_seconds.map(in_words)),
        ("Size", Some(format!("{} ({} bytes)", human_bytes(backup.bytes), backup.bytes))),
        ("Keys", Some(format!("{}, at revision {}", backup.keys, backup.revision))),
        ("SHA-256", Some(backup.sha256.clone())),
        ("Encryption", backup.encryption()),
        ("Warnings", Some(backup.warnings.join("; ")).filter(|text| !text.is_empty())),
    ])
}

fn disaster(disaster: Option<&Entry>) -> String {
    match disaster {
        Some(Entry { at, text, .. }) => format!("<p>At {}: {}.</p>", date(at), escape(text)),
        None => "<p>The drill ended before it.</p>".to_owned(),
    }
}

fn runbook(runbook: &RunbookFacts) -> String {
    let mut html = facts([
        ("File", Some(runbook.path.clone())),
        ("SHA-256", Some(runbook.sha256.clone())),
        ("Result", Some(runbook.end())),
    ]);
    html.extend(runbook.text.iter().map(|text| format!("\n<pre>{}</pre>", escape(text))));
    html + "\n<h3>Its output</h3>\n"
        + &match runbook.output.as_deref() {
            None => "<p>It was not recorded, because it can have values of the backup.</p>".into(),
            Some([]) => "<p>It printed nothing.</p>".into(),
            Some(lines) => format!("<div class=\"output\">{}</div>", entries(lines)),
        }
}

fn entries(entries: &[Entry]) -> String {
    let row = |Entry { at, seconds, text }: &Entry| {
        let time = at.split_once('T').map_or("", |(_, time)| time.trim_end_matches('Z'));
        format!("<td>{time}</td><td>{seconds:+.1} s</td><td>{}</td>", escape(text))
    };
    table(&["UTC", "Since the disaster", ""], entries.iter().map(row))
}

fn checks(record: &Record) -> String {
    let rows = record.checks.iter().map(|check| {
        let result = judgement_cell(check.judgement, ["passed", "failed"]);
        format!(
            "{result}<td>{}</td><td>{}</td>",
            escape(capitalized(&check.rule)),
            escape(&check.because)
        )
    });
    table(&["Result", "Check", "Found"], rows)
}

fn setting(setting: &Setting) -> String {
    let Setting { cluster, clients, lab, machine, account, command } = setting.clone();
    facts([
        ("Cluster", Some(cluster)),
        ("Clients", Some(clients)),
        ("Tool", Some(lab)),
        ("Machine", Some(machine)),
        ("Account", account),
        ("Command", Some(command)),
    ])
}
