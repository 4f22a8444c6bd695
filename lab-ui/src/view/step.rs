//! The panel of the step mode: all clocks are stopped and all messages held, and the user grants
//! ticks and delivers messages one at a time.

use std::rc::Rc;

use lab_protocol::{Command, HeldOrder, MemberNo, WorkloadSpec};
use web_sys::{Element, HtmlInputElement};
use yew::prelude::*;

use super::Action;
use crate::model::step::{HeldLink, StepSummary, Timer};

/// Properties of [`Step`].
#[derive(Clone, PartialEq, Properties)]
pub struct StepProps {
    /// Clocks, timers and held messages.
    pub step: Rc<StepSummary>,
    /// The current workload.
    pub workload: WorkloadSpec,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// Highest number of ticks that one press of a button can grant.
const MAX_TICKS: u32 = 10_000;

/// Actions on a held message, and the texts of their buttons.
const ORDERS: [(HeldOrder, &str); 3] = [
    (HeldOrder::Release, "Deliver"),
    (HeldOrder::Drop, "Drop"),
    (HeldOrder::Duplicate, "Deliver twice"),
];

/// The panel: the switch, and in step mode the timers and the held messages.
#[component]
pub fn Step(props: &StepProps) -> Html {
    let StepProps { step, workload, disabled_reason, on_action } = props;
    let disabled = disabled_reason.is_some();
    // The workload before the step mode; it starts again afterwards.
    let earlier_workload = use_state(WorkloadSpec::idle);
    // Number of ticks that one press of a button grants. `None` while the field is empty.
    let tick_count = use_state(|| Some(1_u32));
    let on = step.on;
    let panel = use_node_ref();
    // In step mode, the style sheet moves the panel to the top of its column.
    use_effect_with((on, panel.clone()), |(on, panel)| {
        if let Some(panel) = panel.cast::<Element>().filter(|_| *on) {
            panel.set_attribute("open", "").ok(); // Fails only for an invalid name.
            panel.parent_element().inspect(|column| column.set_scroll_top(0));
        }
    });
    let send = {
        let on_action = on_action.clone();
        move |commands: Vec<Command>| {
            if !disabled {
                for command in commands {
                    on_action.emit(Action::SendCommand(command));
                }
            }
        }
    };
    let button = |name: &str, label: String, commands: Vec<Command>| {
        let (send, disabled) = (send.clone(), disabled || commands.is_empty());
        let onclick = move |_: MouseEvent| send(commands.clone());
        html! {
            <button type="button" class="button" {onclick} aria-label={label.clone()} data-step={label}
                aria-disabled={disabled.to_string()}>{name}</button>
        }
    };
    let switch = {
        let (send, workload) = (send.clone(), workload.clone());
        move |_: MouseEvent| {
            // Stop the workload during the step mode. Otherwise its writes would wait, and their
            // messages would accumulate.
            let set = |spec| Command::SetWorkload { spec };
            let mut commands = vec![Command::StepMode { on: !on }];
            match on {
                false if !workload.is_idle() => {
                    commands.insert(0, set(WorkloadSpec::idle()));
                    earlier_workload.set(workload.clone());
                }
                true if !earlier_workload.is_idle() => {
                    commands.push(set((*earlier_workload).clone()))
                }
                _ => {}
            }
            send(commands);
        }
    };
    let on_tick_count = {
        let tick_count = tick_count.clone();
        move |event: InputEvent| {
            let field = event.target_dyn_into::<HtmlInputElement>();
            let number = field.and_then(|field| field.value().parse().ok());
            tick_count.set(number.map(|number| u32::clamp(number, 1, MAX_TICKS)));
        }
    };
    let grant = |member: MemberNo| Command::GrantTicks { member, ticks: tick_count.unwrap_or(1) };
    let shown_tick_count = tick_count.map(|count| count.to_string()).unwrap_or_default();
    let timer = |timer: &Timer| {
        let no = timer.no;
        html! {
            <tr key={no.0}>
                <th scope="row">{no.to_string()}</th>
                <td>{timer.role.clone()}{match timer.ticks {
                    Some((passed, all)) => html! {
                        <>
                            <progress max={all.to_string()} value={passed.min(all).to_string()}
                                aria-label={format!("{no}'s election timer")} />
                            <small data-ticks={no.to_string()}>{format!("{passed} of {all}")}</small>
                        </>
                    },
                    None => Html::default(),
                }}</td>
                <td>
                    if timer.clock_stopped {
                        {button("Tick", format!("Tick {no}"), vec![grant(no)])}
                    }
                    {button("Campaign", format!("Campaign {no}"), vec![Command::Campaign { member: no }])}
                </td>
            </tr>
        }
    };
    let held = |held: &HeldLink| {
        let link = held.link;
        let messages = held.messages.iter().map(|(number, words)| {
            let number = *number;
            html! {
                <li key={number} data-held={number.to_string()}>
                    <span>{words.clone()}</span>
                    {for ORDERS.map(|(order, word)| {
                        let label = format!("{word} message {number} on {link}");
                        button(word, label, vec![Command::Held { number, order }])
                    })}
                </li>
            }
        });
        html! {
            <li key={link.to_string()}>
                <b>{link.to_string()}</b>
                <ol>{for messages}</ol>
                if held.more > 0 {
                    <p class="sub">{format!("and {} more", held.more)}</p>
                }
            </li>
        }
    };
    let timers = |ticks, apart| vec![Command::SetTimers { ticks, apart }];
    // With 0 ticks, the election timeouts are random again. *Align timers* sets all of them to the
    // shortest. *Spread timers* makes each timeout longer than the one before, by a third of the
    // shortest, so that the members campaign one after the other.
    let timeouts = step.timers.iter().filter_map(|timer| timer.ticks);
    let shortest = timeouts.map(|(_, all)| all).min().unwrap_or(100).max(1);
    let tick_all: Vec<_> = step
        .timers
        .iter()
        .filter(|timer| timer.clock_stopped)
        .map(|timer| grant(timer.no))
        .collect();
    let oldest = step.oldest_message();
    let deliver = oldest.map(|(_, number, _)| Command::Held { number, order: HeldOrder::Release });
    html! {
        <details class={classes!("more-faults", "step", on.then_some("on"))} ref={panel}>
            <summary>{"Step by step"}if on { <b>{": time stands still"}</b> }</summary>
            <p class="sub" hidden={on}>
                {"All clocks stand still and all messages are held. The workload stops meanwhile."}
            </p>
            <div class="acts">
                <button type="button" class="button" onclick={switch} aria-pressed={on.to_string()}
                    aria-disabled={disabled.to_string()} data-step="mode">
                    {if on { "Start time again" } else { "Stop time" }}
                </button>
                if on {
                    {button("Deliver the oldest", "Deliver the oldest".to_owned(), Vec::from_iter(deliver))}
                }
            </div>
            if on {
                <p class="sub oldest">{match oldest {
                    Some((link, _, words)) => format!("{} to {}: {words}", link.from, link.to),
                    None => "No link holds a message.".to_owned(),
                }}</p>
                <table class="timers">
                    <caption class="seen-by-readers">{"Members and their election timers"}</caption>
                    <tbody>{for step.timers.iter().map(timer)}</tbody>
                </table>
                <div class="ticks">
                    {button("Tick all", "Tick all".to_owned(), tick_all)}
                    <label>
                        <input type="number" min="1" max={MAX_TICKS.to_string()} class="field"
                            value={shown_tick_count} oninput={on_tick_count} data-choice="ticks" />
                        {" ticks at a time"}
                    </label>
                </div>
                <ul class="held" aria-label="Held messages">{for step.held.iter().map(held)}</ul>
                <p class="sub">{"Ten ticks are one heartbeat. Clients' calls wait, and do not time out at the members."}</p>
                <div class="acts">
                    {button("Random timers", "Random timers".to_owned(), timers(0, 0))}
                    {button("Align timers", "Align timers".to_owned(), timers(shortest, 0))}
                    {button("Spread timers", "Spread timers".to_owned(), timers(shortest, shortest.div_ceil(3)))}
                </div>
            }
        </details>
    }
}
