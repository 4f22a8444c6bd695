//! The clients panel: the workload, and single writes and reads through a chosen member.

use std::rc::Rc;

use lab_protocol::state::fates::PutFate;
use lab_protocol::{Call, Command, MemberNo, WorkloadSpec};
use web_sys::{HtmlInputElement, HtmlSelectElement};
use yew::prelude::*;

use super::Action;
use crate::model::summary::{OperationState, ResultSummary};

/// Maximum number of results shown.
const MAX_RESULTS: usize = 3;

/// Highest rate of the sliders, per second. The lab's API accepts higher rates.
const MAX_RATE: &str = "200";

/// Properties of [`Clients`].
#[derive(Clone, PartialEq, Properties)]
pub struct ClientsProps {
    /// The members.
    pub members: Vec<MemberNo>,
    /// The current workload.
    pub workload: WorkloadSpec,
    /// The key that the picture follows; empty if there is none. `None` outside the free lab.
    pub followed_key: Option<String>,
    /// Results of single operations, newest first.
    pub results: Rc<Vec<ResultSummary>>,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The panel.
#[component]
pub fn Clients(props: &ClientsProps) -> Html {
    let ClientsProps { members, workload, results, followed_key, disabled_reason, on_action } =
        props;
    // The newest workload that was not empty; the switch turns it on again.
    let saved = use_state(WorkloadSpec::default);
    let runs = !workload.is_idle();
    // The workload that the sliders show.
    let shown = if runs { workload.clone() } else { (*saved).clone() };
    // Saves a workload and, if `run` is true, sends it to the lab.
    let set = {
        let (act, saved) = (on_action.clone(), saved.clone());
        move |spec: WorkloadSpec, run: bool| {
            if !spec.is_idle() {
                saved.set(spec.clone());
            }
            if run {
                act.emit(Action::SendCommand(Command::SetWorkload { spec }));
            }
        }
    };
    let toggle = {
        let (set, shown, saved) = (set.clone(), shown.clone(), saved.clone());
        Callback::from(move |event: Event| {
            let on =
                event.target_dyn_into::<HtmlInputElement>().is_some_and(|input| input.checked());
            if on {
                set(shown.clone(), true);
            } else {
                saved.set(shown.clone());
                set(WorkloadSpec::idle(), true);
            }
        })
    };
    let slider = |name: &'static str, id: &'static str, value: u32, write: bool| {
        let (set, shown) = (set.clone(), shown.clone());
        let onchange = Callback::from(move |event: Event| {
            let input = event.target_dyn_into::<HtmlInputElement>();
            let Some(rate) = input.and_then(|input| input.value().parse().ok()) else { return };
            let mut spec = shown.clone();
            if write {
                spec.puts_per_second = rate
            } else {
                spec.reads_per_second = rate
            }
            set(spec, runs);
        });
        html! {
            <div class="slide">
                <label for={id}>{name}</label>
                <input type="range" {id} min="0" max={MAX_RATE} step="10" value={value.to_string()}
                    {onchange} disabled={disabled_reason.is_some()} aria-valuetext={format!("{value} a second")} />
                <output for={id}>{format!("{value}/s")}</output>
            </div>
        }
    };
    let mode = |name: &'static str, serializable: bool| {
        let (set, shown) = (set.clone(), shown.clone());
        let pressed = shown.serializable_reads == serializable;
        let onclick = Callback::from(move |_: MouseEvent| {
            let spec = WorkloadSpec { serializable_reads: serializable, ..shown.clone() };
            set(spec, runs);
        });
        html! {
            <button type="button" class="segment" {onclick} disabled={disabled_reason.is_some()}
                aria-pressed={pressed.to_string()}>{name}</button>
        }
    };
    html! {
        <section class="group" aria-label="Clients">
            <div class="heading">
                <h2>{"Clients"}</h2>
                <span class="switched">
                    <label for="workload">{if runs { "running" } else { "off" }}</label>
                    <input type="checkbox" role="switch" class="switch" id="workload"
                        aria-label="Workload" checked={runs} onchange={toggle}
                        disabled={disabled_reason.is_some()} />
                </span>
            </div>
            <div class="card">
                <SingleOperation members={members.clone()} is_following={followed_key.as_ref().map(|key| !key.is_empty())}
                    disabled_reason={*disabled_reason} serializable={shown.serializable_reads}
                    on_action={on_action.clone()} />
                <Results results={results.clone()} />
                <hr class="split" />
                {slider("Writes", "puts", shown.puts_per_second, true)}
                {slider("Reads", "reads", shown.reads_per_second, false)}
                <div class="segments" role="group" aria-label="How reads are answered" aria-describedby="read-mode">
                    {mode("linearizable", false)}{mode("serializable", true)}
                </div>
                <p class="why" id="read-mode">{match shown.serializable_reads {
                    false => "A read is never out of date, but it needs a leader with a majority.",
                    true => "One member answers a read alone. That works without a majority, but the value can be out of date.",
                }}</p>
            </div>
        </section>
    }
}

#[derive(Clone, PartialEq, Properties)]
struct SingleOperationProps {
    members: Vec<MemberNo>,
    disabled_reason: Option<&'static str>,
    is_following: Option<bool>,
    serializable: bool,
    on_action: Callback<Action>,
}

/// The form for a single write or read.
#[component]
fn SingleOperation(props: &SingleOperationProps) -> Html {
    let SingleOperationProps { members, is_following, disabled_reason, serializable, on_action } =
        props;
    let key = use_state(|| "greeting".to_owned());
    let value = use_state(|| "hello".to_owned());
    let chosen_member = use_state(|| None::<MemberNo>);
    let member =
        chosen_member.filter(|no| members.contains(no)).or_else(|| members.first().copied());
    let on_input = |field: &UseStateHandle<String>| {
        let field = field.clone();
        Callback::from(move |event: InputEvent| {
            if let Some(input) = event.target_dyn_into::<HtmlInputElement>() {
                field.set(input.value());
            }
        })
    };
    let choose = {
        let chosen_member = chosen_member.clone();
        Callback::from(move |event: Event| {
            let select = event.target_dyn_into::<HtmlSelectElement>();
            chosen_member.set(select.and_then(|select| select.value().parse().ok()));
        })
    };
    let can_send = disabled_reason.is_none() && !key.is_empty() && member.is_some();
    let send = |write: bool| {
        let (act, key, value) = (on_action.clone(), key.clone(), value.clone());
        let serializable = *serializable;
        Callback::from(move |_: MouseEvent| {
            let Some(member) = member.filter(|_| can_send) else { return };
            let key = (*key).clone();
            let call = match write {
                true => Call::Put { key, value: (*value).clone() },
                false => Call::Get { key, serializable },
            };
            act.emit(Action::SendCommand(Command::invoke(member, call)));
        })
    };
    let options = members.iter().map(|no| {
        html! { <option key={no.0} value={no.to_string()} selected={member == Some(*no)}>{no.to_string()}</option> }
    });
    let followed = if *is_following == Some(true) { String::new() } else { (*key).clone() };
    let is_of_workload = followed.starts_with(lab_protocol::state::subjects::WORKLOAD_PREFIX);
    let follow = on_action.reform(move |_| Action::FollowKey(followed.clone()));
    let why = if key.is_empty() { "type a key" } else { disabled_reason.unwrap_or_default() };
    html! {
        <>
            <div class="one">
                <input aria-label="Key" value={(*key).clone()} oninput={on_input(&key)} maxlength="64"
                    spellcheck="false" autocomplete="off" />
                <input aria-label="Value" value={(*value).clone()} oninput={on_input(&value)}
                    maxlength="200" spellcheck="false" autocomplete="off" />
                <select aria-label="Through member" onchange={choose}>{for options}</select>
            </div>
            <div class="one-acts">
                <button type="button" class="button" onclick={send(true)} title={why}
                    aria-disabled={(!can_send).to_string()}>{"Write"}</button>
                <button type="button" class="button" onclick={send(false)} title={why}
                    aria-disabled={(!can_send).to_string()}>{"Read"}</button>
                if let Some(is_following) = is_following {
                    <button type="button" class="button" id="follow" onclick={follow} disabled={is_of_workload}
                        title="Shows the value of your key at each member."
                        aria-pressed={is_following.to_string()}>{"Follow"}</button>
                }
            </div>
        </>
    }
}

#[derive(Clone, PartialEq, Properties)]
struct ResultsProps {
    results: Rc<Vec<ResultSummary>>,
}

#[component]
fn Results(props: &ResultsProps) -> Html {
    let lines = props.results.iter().take(MAX_RESULTS).map(|result| {
        let (class, word, shape) = match result.state {
            OperationState::Waiting => ("muted", "waits", html! { <circle class="shape" cx="6" cy="6" r="4" /> }),
            OperationState::Ok => ("holds", "ok", html! { <path class="shape" d="M2 6.5 5 9.5 10.5 3" /> }),
            OperationState::Failed => {
                ("fault", "failed", html! { <path class="shape" d="M2.5 2.5l7 7M9.5 2.5l-7 7" /> })
            }
            OperationState::Decided(PutFate::Committed(_)) => {
                ("holds", "committed", html! { <path class="shape" d="M2 6.5 5 9.5 10.5 3" /> })
            }
            OperationState::Decided(PutFate::Dropped) => {
                ("fault", "dropped", html! { <path class="shape" d="M2.5 2.5l7 7M9.5 2.5l-7 7" /> })
            }
            OperationState::Unknown => {
                ("unknown", "unknown", html! { <path class="shape" d="M6 1.5 10.5 6 6 10.5 1.5 6Z" /> })
            }
        };
        html! {
            <li class="result" key={result.op} title={result.detail.clone()}>
                <svg class={class} width="12" height="12" viewBox="0 0 12 12" aria-hidden="true">{shape}</svg>
                <span class="what" translate="no">{format!("{}: {}", result.member, result.what)}</span>
                <span class={classes!("result-word", class)}>{word}</span>
                if result.state == OperationState::Ok {
                    <span class="fact muted">{shortened(&crate::language::translated(&result.detail))}</span>
                }
            </li>
        }
    });
    let newest = props.results.first();
    let meaning = newest.map_or("", |result| match result.state {
        OperationState::Waiting | OperationState::Ok => "",
        OperationState::Decided(PutFate::Committed(_)) => {
            "The newest call got no clear answer, but the cluster has committed it."
        }
        OperationState::Decided(PutFate::Dropped) => {
            "The newest call got no clear answer, and the cluster has dropped it."
        }
        OperationState::Failed => "The newest call failed, and it had no effect.",
        OperationState::Unknown => {
            "The newest call got no clear answer: it may or may not have happened."
        }
    });
    html! {
        <>
            <ul class="results" aria-label="Recent results">{for lines}</ul>
            <p class="why said">if !meaning.is_empty() { {meaning} }</p>
        </>
    }
}

/// Cuts a text off after 14 characters.
fn shortened(detail: &str) -> String {
    match detail.char_indices().nth(14) {
        Some((end, _)) => format!("{}…", &detail[..end]),
        None => detail.to_owned(),
    }
}
