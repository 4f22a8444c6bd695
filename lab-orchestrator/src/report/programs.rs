//! The output of a scenario's programs, between the steps.

use std::io;
use std::path::Path;

use lab_protocol::{Event, Numbered, ProgramEvent, Verdict};
use lab_state::ProgramState;

use super::html::Section;
use super::svg::escape;

/// File in a run's folder with the output of its programs.
pub const PROGRAMS_FILE: &str = "programs.log";

/// Writes [`PROGRAMS_FILE`] into a run's folder, and returns the same lines for the report, with the
/// verdict's evidence marked. Returns `None` for a run without programs.
pub fn program_output(
    events: &[Numbered],
    verdict: &Verdict,
    run: &Path,
) -> io::Result<Option<Section>> {
    if !events.iter().any(|it| matches!(it.event, Event::Program { .. })) {
        return Ok(None);
    }
    let (mut log, mut html) = (String::new(), String::new());
    for Numbered { seq, at_micros, event } in events {
        let (tag, text) = match event {
            Event::Step { number, text } => ("b", format!("--  step {number}: {text}")),
            Event::Program { copy, event } => match event {
                ProgramEvent::Line(line) => ("span", format!("{copy}  {line}")),
                ProgramEvent::Planned(name) => ("i", format!("--  {copy} is a copy of {name}.")),
                ProgramEvent::Process(it) => {
                    ("i", format!("--  {}", ProgramState::describe(*copy, it)))
                }
                ProgramEvent::OutputCut => {
                    ("b", format!("--  Later lines of {copy} are left out."))
                }
            },
            _ => continue,
        };
        let line = format!("{:8.3} s  {text}\n", *at_micros as f64 / 1e6);
        let is_evidence = verdict.checks.iter().any(|check| check.evidence.contains(seq));
        let tag = if is_evidence { "mark" } else { tag };
        html += &format!("<{tag}>{}</{tag}>", escape(&line));
        log += &line;
    }
    std::fs::write(run.join(PROGRAMS_FILE), log)?;
    let html = format!("<pre class=\"output\" tabindex=\"0\">{html}</pre>");
    Ok(Some(Section { heading: "Output of the programs".into(), html }))
}
