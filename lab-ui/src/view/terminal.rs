//! The terminal: earlier lines with their output, and the input.

use std::rc::Rc;

use lab_protocol::Command;
use lab_protocol::state::terminal::{LineResult, TerminalLine};
use wasm_bindgen::JsCast as _;
use web_sys::{ClipboardEvent, Element, HtmlInputElement};
use yew::prelude::*;

use super::Action;
use crate::model::{recovery::RecoverySummary, typing::complete};

/// Properties of [`Terminal`].
#[derive(Clone, PartialEq, Properties)]
pub struct TerminalProps {
    /// Lines, oldest first.
    pub lines: Rc<Vec<TerminalLine>>,
    /// Variables and their values.
    pub variables: Rc<Vec<(String, String)>>,
    /// The snapshot files, whose names are completed.
    pub recovery: Rc<RecoverySummary>,
    /// Why the input is disabled; `None` while it is enabled.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// Words and keys with their descriptions.
const KEYS: [(&str, &str); 5] = [
    ("help", "Lists the commands."),
    ("Tab", "Completes a word."),
    ("\u{2191} \u{2193}", "Recall earlier lines."),
    ("Ctrl-C", "Ends a command that waits."),
    ("Escape", "Closes the terminal."),
];

/// The terminal.
#[component]
pub fn Terminal(props: &TerminalProps) -> Html {
    let TerminalProps { lines, variables, recovery, disabled_reason, on_action } = props;
    let (input, log) = (use_node_ref(), use_node_ref());
    // Number of lines that the arrow keys have gone back.
    let back = use_mut_ref(|| 0_usize);
    // The line at the last Tab, and the words that could complete it.
    let choices = use_state(|| (String::new(), String::new()));
    let ended = lines.iter().filter(|line| line.result.is_some()).count();
    let newest = lines.last().map_or(0, |line| line.id.0);
    use_effect_with((newest, ended, choices.1.len()), {
        let log = log.clone();
        move |_| {
            if let Some(log) = log.cast::<Element>() {
                log.set_scroll_top(log.scroll_height());
            }
        }
    });
    use_effect_with((), {
        let input = input.clone();
        move |()| {
            if let Some(input) = input.cast::<HtmlInputElement>() {
                input.focus().ok(); // An element that cannot be focused stays as it is.
            }
        }
    });
    let onkeydown = {
        let (input, lines, act) = (input.clone(), Rc::clone(lines), on_action.clone());
        let (variables, recovery) = (Rc::clone(variables), Rc::clone(recovery));
        let (can_type, choices) = (disabled_reason.is_none(), choices.clone());
        Callback::from(move |event: KeyboardEvent| {
            let Some(field) = input.cast::<HtmlInputElement>() else { return };
            let earlier: Vec<&str> =
                lines.iter().map(|line| line.line.trim_end_matches("&&").trim_end()).collect();
            let mut back = back.borrow_mut();
            match event.key().as_str() {
                "Enter" if can_type => {
                    let line = field.value().trim().to_owned();
                    choices.set(Default::default());
                    // As in a shell, a command goes on after a backslash.
                    if let Some(begun) = line.strip_suffix(" \\") {
                        field.set_value(&format!("{begun} "));
                    } else if !line.is_empty() {
                        act.emit(Action::Type(line));
                        field.set_value("");
                        *back = 0;
                    }
                }
                // If Tab has nothing new to show, it moves the focus as usual.
                "Tab" if !event.shift_key() => {
                    let line = field.value();
                    let files: Vec<_> = recovery.files.iter().map(|file| &*file.name).collect();
                    let Some(found) = complete(&line, &variables, &files) else { return };
                    if found.line != line || (!found.choices.is_empty() && choices.0 != line) {
                        event.prevent_default();
                        field.set_value(&found.line);
                        choices.set((found.line, found.choices.join("  ")));
                    }
                }
                "ArrowUp" => {
                    event.prevent_default();
                    *back = (*back + 1).min(earlier.len());
                    let line = earlier.len().checked_sub(*back).and_then(|at| earlier.get(at));
                    if let Some(line) = line {
                        field.set_value(line);
                    }
                }
                "ArrowDown" => {
                    event.prevent_default();
                    *back = back.saturating_sub(1);
                    let line = earlier.len().checked_sub(*back).and_then(|at| earlier.get(at));
                    field.set_value(line.unwrap_or(&""));
                }
                // With a selection, these keys copy it.
                "c" if event.ctrl_key() && field.selection_start() == field.selection_end() => {
                    field.set_value("");
                    if lines.iter().any(|line| line.result.is_none()) {
                        act.emit(Action::SendCommand(Command::Interrupt));
                    }
                }
                "Escape" => act.emit(Action::ShowTerminal(false)),
                _ => {}
            }
        })
    };
    // The field has only one line, and would drop the line ends of a pasted text with several
    // commands. So the page sends such a text as it is, and the lab splits it.
    let onpaste = {
        let (input, act) = (input.clone(), on_action.clone());
        let can_type = disabled_reason.is_none();
        Callback::from(move |event: Event| {
            let Some(field) = input.cast::<HtmlInputElement>().filter(|_| can_type) else { return };
            let clipboard = event.dyn_ref::<ClipboardEvent>().and_then(|e| e.clipboard_data());
            let Some(pasted) = clipboard.and_then(|data| data.get_data("text").ok()) else {
                return;
            };
            if pasted.contains(['\n', '\r']) {
                event.prevent_default();
                // Delete the selected text, as any paste does. Then send what remains in the
                // field, followed by the pasted text.
                field.set_range_text("").ok();
                act.emit(Action::Type(field.value() + &pasted));
                field.set_value("");
            }
        })
    };
    // After a click into the output, letters go on to the field, as in any terminal.
    let continue_typing = {
        let input = input.clone();
        Callback::from(move |event: KeyboardEvent| {
            let is_letter =
                event.key().chars().count() == 1 && !event.ctrl_key() && !event.meta_key();
            if let Some(field) = input.cast::<HtmlInputElement>().filter(|_| is_letter) {
                field.focus().ok(); // A disabled field takes no letters.
            }
        })
    };
    let cleared = lines.iter().rposition(|line| line.line == "clear").map_or(0, |at| at + 1);
    let typed = lines[cleared..].iter().map(render_line);
    let keys = KEYS.iter().map(|(name, what)| render_entry(name, what));
    let named = variables.iter().map(|(name, value)| render_entry(name, value));
    html! {
        <section class="terminal" id="terminal" aria-label="Terminal" tabindex="-1">
            <details class="terminal-help">
                <summary>{"What can be typed here"}</summary>
                <dl tabindex="0">{for keys}{for named}</dl>
            </details>
            <div class="terminal-lines" id="terminal-lines" role="log" aria-live="polite"
                aria-label="Lines and their output" tabindex="0" ref={log}
                onkeydown={continue_typing}>{for typed}</div>
            <p class="terminal-choices" role="status" translate="no">{choices.1.clone()}</p>
            <label class="terminal-line"><span class="prompt" translate="no">{"operator@lab"}</span>{" $ "}
                <input id="terminal-input" ref={input} {onkeydown} {onpaste} spellcheck="false"
                    aria-label="A line for the terminal" autocomplete="off" autocapitalize="off"
                    maxlength="4000" disabled={disabled_reason.is_some()}
                    placeholder={disabled_reason.unwrap_or("Type help for the commands")} /></label>
        </section>
    }
}

/// Renders a command or a variable with its description or its value.
fn render_entry(name: &str, what: &str) -> Html {
    let translate = if what.contains(' ') { "yes" } else { "no" };
    html! { <div><dt translate="no">{name.to_owned()}</dt><dd {translate}>{what.to_owned()}</dd></div> }
}

/// Renders a line with its output and exit code.
pub(super) fn render_line(line: &TerminalLine) -> Html {
    let TerminalLine { id, line, result, .. } = line;
    let (out, errors, last) = match result {
        None => ("", "", html! { <p class="under-way">{"under way …"}</p> }),
        Some(LineResult::Done) => ("", "", html! { <p class="muted">{"done"}</p> }),
        Some(LineResult::Exited(no, code)) => {
            let text = format!("{no} has exited with code {code}. `logs {no}` shows why.");
            ("", "", html! { <p class="fault">{super::scenario::with_code(&text)}</p> })
        }
        Some(LineResult::Refused(why)) => {
            let refusal = html! { <p class="fault"><b>{"Not done:"}</b>{" "}{why.clone()}</p> };
            ("", "", refusal)
        }
        // The help is a text of the lab, not the output of a program.
        Some(LineResult::Said(output)) if line == "help" => {
            let entries = output.out.lines().filter_map(|entry| entry.split_once("  "));
            let entries = entries.map(|(name, what)| render_entry(name, what.trim()));
            ("", "", html! { <dl class="terminal-commands">{for entries}</dl> })
        }
        Some(LineResult::Said(output)) => {
            let last = match output.code {
                // Elements of this class are only for screen readers.
                0 => html! { <p class="seen-by-readers">{"exit 0"}</p> },
                code => html! { <p class="fault">{format!("exit {code}")}</p> },
            };
            (output.out.trim_end(), output.errors.trim_end(), last)
        }
    };
    let state = match result {
        None => "under-way",
        Some(LineResult::Refused(_)) => "refused",
        Some(LineResult::Said(output)) if output.code != 0 => "failed",
        Some(LineResult::Exited(..)) => "failed",
        Some(LineResult::Said(_) | LineResult::Done) => "done",
    };
    html! {
        <div class="typed" key={id.0} data-state={state}>
            <p class="line" translate="no"><span class="prompt">{"operator@lab"}</span>{" $ "}{line.clone()}</p>
            if !out.is_empty() {
                <pre translate="no">{out.to_owned()}</pre>
            }
            if !errors.is_empty() {
                <pre class="errors" translate="no">{errors.to_owned()}</pre>
            }
            {last}
        </div>
    }
}
