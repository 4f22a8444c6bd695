//! The output and the calls of a scenario's programs, between the steps.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use lab_protocol::state::ProgramState;
use lab_protocol::{Event, Numbered, ProgramEvent, WatchEventKind};

use super::calls::CallLines;
use super::html::Section;
use super::svg::escape;

/// File in a run's folder with the output of its programs.
pub const PROGRAMS_FILE: &str = "programs.log";

/// File in a run's folder with the same lines, and with all calls between them.
pub const CALLS_FILE: &str = "calls.log";

/// Number of calls in the report. Later ones are there only if they are evidence.
const MAX_SHOWN_CALLS: usize = 3_000;

/// Writes [`PROGRAMS_FILE`] and [`CALLS_FILE`] into a run's folder, and returns their lines for the
/// report. The events in `evidence` are marked. Returns `None` for a run without programs.
pub fn program_output(
    events: &[Numbered],
    evidence: &BTreeSet<u64>,
    run: &Path,
) -> io::Result<Option<Section>> {
    if !events.iter().any(|it| matches!(it.event, Event::Program { .. })) {
        return Ok(None);
    }
    let mut output = BufWriter::new(File::create(run.join(PROGRAMS_FILE))?);
    let mut all = BufWriter::new(File::create(run.join(CALLS_FILE))?);
    let (mut calls, mut call_count, mut html) = (CallLines::default(), 0, String::new());
    for Numbered { seq, at_micros, event } in events {
        let is_evidence = evidence.contains(seq);
        let Some((kind, text)) = describe(event, is_evidence, &mut calls) else { continue };
        // A key or a value can have line breaks, and the codes of a terminal.
        let text = text.replace(|it: char| it.is_control() && it != '\t', " ");
        let line = format!("{:8.3} s  {}\n", *at_micros as f64 / 1e6, text.trim_end());
        all.write_all(line.as_bytes())?;
        if kind == Kind::Call {
            call_count += 1;
        } else {
            output.write_all(line.as_bytes())?;
        }
        let tag = match kind {
            _ if is_evidence => "mark",
            Kind::Call if call_count > MAX_SHOWN_CALLS => continue,
            Kind::Call => "small",
            Kind::Line => "span",
            Kind::Note => "i",
            Kind::Heading => "b",
        };
        html += &format!("<{tag}>{}</{tag}>", escape(&line));
    }
    output.flush()?;
    all.flush()?;
    let rest =
        (call_count > MAX_SHOWN_CALLS).then(|| format!("<p>{CALLS_FILE} has all calls.</p>"));
    let html =
        format!("<pre class=\"output\" tabindex=\"0\">{html}</pre>{}", rest.unwrap_or_default());
    Ok(Some(Section { heading: "Output and calls of the programs".into(), html }))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Heading,
    Note,
    Line,
    Call,
}

fn describe(event: &Event, is_evidence: bool, calls: &mut CallLines) -> Option<(Kind, String)> {
    let (copy, event) = match event {
        Event::Step { number, text } => {
            return Some((Kind::Heading, format!("--  step {number}: {text}")));
        }
        Event::ChangesSeen(seen) if is_evidence => {
            let changes = seen.unexplained.iter().take(3).map(|change| {
                let verb = if change.kind == WatchEventKind::Put { "written" } else { "deleted" };
                format!("{} is {verb} in revision {}", change.row.key, change.row.mod_revision)
            });
            return Some((Kind::Call, format!("--  {}.", Vec::from_iter(changes).join(", "))));
        }
        Event::Program { copy, event } => (*copy, event),
        _ => return None,
    };
    Some(match event {
        ProgramEvent::Line(line) => (Kind::Line, format!("{copy}  {line}")),
        ProgramEvent::Planned(name) => (Kind::Note, format!("--  {copy} is a copy of {name}.")),
        ProgramEvent::ClientAdded(name) => {
            (Kind::Note, format!("--  {copy} is the client {name}."))
        }
        ProgramEvent::Process(it) => {
            (Kind::Note, format!("--  {}", ProgramState::describe(copy, it)))
        }
        ProgramEvent::OutputCut => {
            (Kind::Heading, format!("--  Later lines of {copy} are left out."))
        }
        ProgramEvent::Checked { code, variables, line } => (
            Kind::Note,
            format!("--  The check ended with {code} for COPY={copy}{variables}. {line}"),
        ),
        ProgramEvent::Calls(event) => {
            (Kind::Call, format!("{copy}    {}", calls.describe(copy, event)?))
        }
        ProgramEvent::Configured(_)
        | ProgramEvent::Declared(_)
        | ProgramEvent::CheckSettled { .. }
        | ProgramEvent::AlwaysChecked { code: 0, .. } => return None,
        ProgramEvent::AlwaysChecked { code, line, .. } => {
            (Kind::Note, format!("--  --always ended with {code} for COPY={copy}. {line}"))
        }
    })
}
