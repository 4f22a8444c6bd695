//! The terminal: earlier lines with their output, and the input.

use std::rc::Rc;

use lab_state::terminal::{LineResult, TerminalLine};
use wasm_bindgen::JsCast as _;
use web_sys::{ClipboardEvent, Element, HtmlInputElement};
use yew::prelude::*;

use super::Action;

/// Properties of [`Terminal`].
#[derive(Clone, PartialEq, Properties)]
pub struct TerminalProps {
    /// Lines, oldest first.
    pub lines: Rc<Vec<TerminalLine>>,
    /// Variables and their values.
    pub variables: Rc<Vec<(String, String)>>,
    /// Why the input is disabled; `None` while it is enabled.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// Programs and keyboard keys with their descriptions, for the help.
const TOOLS: [(&str, &str); 6] = [
    ("raft-ctl", "get, put, endpoint status, snapshot save, status, restore, …"),
    ("etcdctl, etcdutl", "etcd's own, where they are installed"),
    ("raft-node --name m1 …", "starts the lab's member m1 with your flags"),
    ("cp  ls  rm  cat  cmp", "files on the desk; m1.etcd is m1's directory"),
    ("\u{2191} \u{2193}", "recall earlier lines"),
    ("Escape", "closes the terminal"),
];

/// The terminal.
#[component]
pub fn Terminal(props: &TerminalProps) -> Html {
    let TerminalProps { lines, variables, disabled_reason, on_action } = props;
    let (input, log) = (use_node_ref(), use_node_ref());
    // Number of lines that the arrow keys have gone back.
    let back = use_mut_ref(|| 0_usize);
    let ended = lines.iter().filter(|line| line.result.is_some()).count();
    let newest = lines.last().map_or(0, |line| line.id.0);
    use_effect_with((newest, ended), {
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
        let can_type = disabled_reason.is_none();
        Callback::from(move |event: KeyboardEvent| {
            let Some(field) = input.cast::<HtmlInputElement>() else { return };
            let earlier: Vec<&String> = lines.iter().map(|line| &line.line).collect();
            let mut back = back.borrow_mut();
            match event.key().as_str() {
                "Enter" if can_type => {
                    let line = field.value().trim().to_owned();
                    if !line.is_empty() {
                        act.emit(Action::Type(vec![line]));
                        field.set_value("");
                        *back = 0;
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
                    field.set_value(line.map_or("", |line| line.as_str()));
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
                act.emit(Action::Type(vec![field.value() + &pasted]));
                field.set_value("");
            }
        })
    };
    let typed = lines.iter().map(render_line);
    let tools = TOOLS.iter().map(|(name, what)| {
        html! { <div key={*name}><dt>{*name}</dt><dd>{*what}</dd></div> }
    });
    let named = variables.iter().map(|(name, value)| {
        html! { <div key={name.clone()}><dt>{name.clone()}</dt><dd>{value.clone()}</dd></div> }
    });
    html! {
        <section class="terminal" id="terminal" aria-label="Terminal">
            <details class="terminal-help">
                <summary>{"What can be typed here"}</summary>
                <dl>{for tools}{for named}</dl>
            </details>
            <div class="terminal-lines" id="terminal-lines" role="log" aria-live="polite"
                aria-label="Lines and their output" tabindex="0" ref={log}>{for typed}</div>
            <label class="terminal-line"><span class="prompt">{"operator@lab"}</span>{" $ "}
                <input id="terminal-input" ref={input} {onkeydown} {onpaste} spellcheck="false"
                    aria-label="A line for the terminal" autocomplete="off" autocapitalize="off"
                    maxlength="4000" disabled={disabled_reason.is_some()}
                    placeholder={disabled_reason.unwrap_or_default()} /></label>
        </section>
    }
}

/// Renders a line with its output and exit code.
fn render_line(line: &TerminalLine) -> Html {
    let TerminalLine { id, line, result, .. } = line;
    let (out, errors, last) = match result {
        None => ("", "", html! { <p class="under-way">{"under way …"}</p> }),
        // Only a line that starts a member has this result.
        Some(LineResult::Done) => ("", "", html! { <p class="muted">{"started"}</p> }),
        Some(LineResult::Refused(why)) => {
            ("", "", html! { <p class="fault">{format!("not done: {why}")}</p> })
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
        Some(LineResult::Said(_) | LineResult::Done) => "done",
    };
    html! {
        <div class="typed" key={id.0} data-state={state}>
            <p class="line"><span class="prompt">{"operator@lab"}</span>{" $ "}{line.clone()}</p>
            if !out.is_empty() {
                <pre>{out.to_owned()}</pre>
            }
            if !errors.is_empty() {
                <pre class="errors">{errors.to_owned()}</pre>
            }
            {last}
        </div>
    }
}
