//! The drawer with the details: the selected member's status, the links, the story and the counters.

use std::rc::Rc;

use lab_protocol::MemberNo;
use lab_protocol::state::{
    ProgramState, Standing,
    story::{StoryLine, Tone},
};
use yew::prelude::*;

use super::{
    Action,
    links::Links,
    marks::{Badge, highlighted},
};
use crate::{
    model::{
        Summary,
        summary::{Condition, MemberSummary},
        wording,
    },
    scene::palette,
};

/// Maximum number of lines of the story that are shown.
const MAX_STORY_LINES: usize = 120;

/// Properties of [`Right`].
#[derive(Clone, PartialEq, Properties)]
pub struct RightProps {
    /// Content of all panels.
    pub summary: Rc<Summary>,
    /// Selected member.
    pub selected: Option<MemberNo>,
    /// The story stands here, and not in the left column.
    pub has_story: bool,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The column.
#[component]
pub fn Right(props: &RightProps) -> Html {
    let RightProps { summary, selected, has_story, disabled_reason, on_action } = props;
    let member = selected.and_then(|no| summary.member(no)).cloned();
    let current_members = summary.current_members();
    if summary.is_fogged() {
        return html! {
            <aside class="right" id="right" aria-label="What an operator sees">
                {render_processes(summary)}
                {render_programs(summary)}
                <div class="counters">{render_writes(summary.writes)}</div>
            </aside>
        };
    }
    html! {
        <aside class="right" id="right" aria-label="The selected member, and what happened">
            if let Some(member) = member {
                <Inspector save={summary.save_line(member.no)} {member} disabled_reason={*disabled_reason}
                    on_action={on_action.clone()} />
            }
            if summary.has_state && !summary.is_observed() {
                <Links members={current_members} links={summary.links.clone()} disabled_reason={*disabled_reason}
                    on_action={on_action.clone()} />
            }
            if *has_story {
                {render_story(summary, on_action)}
            }
            if summary.has_state && !summary.is_observed() {
                <Counters writes={summary.writes} leaders={summary.leaders_in_a_term} />
            }
        </aside>
    }
}

/// Renders the copies of a scenario's programs, and the story.
pub fn render_story(summary: &Summary, on_action: &Callback<Action>) -> Html {
    html! {
        <>
            {render_programs(summary)}
            <h2 class="heading story-heading"><span>{"What happened"}</span></h2>
            <Story lines={summary.story.clone()} on_action={on_action.clone()} />
        </>
    }
}

/// Renders a card for each copy of a program, with its newest calls and lines.
fn render_programs(summary: &Summary) -> Html {
    let card = |(program, cut_from): &(ProgramState, Vec<String>)| {
        let ProgramState { copy, name, process, lines, calls, has_process } = program;
        let runs = matches!(process, lab_protocol::Process::Up { .. });
        html! {
            <div class="card program">
                <b translate="no">{name}</b>
                if *has_process {
                    <span class={(!runs).then_some("fault")}>{ProgramState::describe(*copy, process)}</span>
                } else {
                    <span translate="no">{copy.to_string()}</span>
                }
                if !cut_from.is_empty() {
                    <p class="fault">{format!("Links with a fault: {}", cut_from.join(", "))}</p>
                }
                {render_calls(calls)}
                <pre translate="no">{Vec::from(lines.clone()).join("\n")}</pre>
            </div>
        }
    };
    summary.programs.iter().map(card).collect()
}

/// Renders the newest lease, watch and write of a copy.
fn render_calls(calls: &lab_protocol::state::NewestCalls) -> Html {
    let lab_protocol::state::NewestCalls { count, lease, watch, write, is_hit: _ } = calls;
    let row = |name: &str, value: Option<String>| {
        value.map(|value| html! { <div><dt>{name}</dt><dd translate="no">{value}</dd></div> })
    };
    let from = watch.as_ref().map(|(_, revision)| *revision).filter(|revision| *revision > 0);
    html! {
        <dl class="facts">
            {row("Calls", (*count > 0).then(|| count.to_string()))}
            {row("Lease", lease.map(|lease| format!("{lease:x}")))}
            {row("Watches", watch.as_ref().map(|(keys, _)| keys.clone()))}
            {row("From revision", from.map(|revision| revision.to_string()))}
            {row("Last write", write.clone())}
        </dl>
    }
}

/// Renders the members' processes. A drill with fog shows nothing else about the members.
fn render_processes(summary: &Summary) -> Html {
    let rows = summary.members.iter().map(|member| {
        let class = (member.condition != Condition::Up).then_some("fault");
        let facts = member.rows.iter().map(|(_, fact)| fact.clone()).collect::<String>();
        html! { <div key={member.no.0}><dt>{member.no.to_string()}</dt><dd {class}>{facts}</dd></div> }
    });
    html! {
        <section aria-label="The members' processes">
            <h2 class="heading"><span>{"What an operator sees"}</span></h2>
            <dl class="card inspector">{for rows}</dl>
        </section>
    }
}

#[derive(Clone, PartialEq, Properties)]
struct InspectorProps {
    member: MemberSummary,
    /// The terminal line that saves a snapshot of this member.
    save: Option<String>,
    disabled_reason: Option<&'static str>,
    on_action: Callback<Action>,
}

/// The table with the selected member's status, and the button that takes a snapshot of this
/// member.
#[component]
fn Inspector(props: &InspectorProps) -> Html {
    let MemberSummary { no, condition, standing, role, id, rows, .. } = &props.member;
    let title = match condition {
        Condition::Up => format!("{no}, by its own report"),
        Condition::Planned => format!("{no}, no status yet"),
        Condition::Paused | Condition::Down { .. } => format!("{no}, its last report"),
    };
    let rows = rows.iter().map(|(name, fact)| {
        let class = match (*name, role) {
            ("Role", _) if *standing == Standing::Removed => "muted".to_owned(),
            ("Process", _) if *standing == Standing::Removed => String::new(),
            ("Role", Some((_, term))) => format!("term{}", palette::term_hue(*term)),
            ("Process", _) if *condition != Condition::Up => "fault".to_owned(),
            _ => String::new(),
        };
        html! { <div key={*name}><dt>{*name}</dt><dd {class}>{fact.clone()}</dd></div> }
    });
    let can_save = props.disabled_reason.is_none() && *condition == Condition::Up;
    let save = {
        let (act, line) = (props.on_action.clone(), props.save.clone().filter(|_| can_save));
        Callback::from(move |_: MouseEvent| {
            if let Some(line) = &line {
                act.emit(Action::Type(line.clone()));
            }
        })
    };
    html! {
        <section aria-label={title.clone()} id="inspector">
            <h2 class="heading"><span>{title}</span>
                if let Some(id) = id {
                    <Badge id={*id} groups={2} />
                }
            </h2>
            <dl class="card inspector">{for rows}</dl>
            if *condition == Condition::Up {
                <button type="button" class="button save" id="save-snapshot" onclick={save}
                    aria-disabled={(!can_save).to_string()}>{"Take a snapshot"}</button>
            }
        </section>
    }
}

#[derive(Clone, PartialEq, Properties)]
struct StoryProps {
    lines: Rc<Vec<StoryLine>>,
    on_action: Callback<Action>,
}

/// The story, newest line first.
#[component]
fn Story(props: &StoryProps) -> Html {
    let lines = props.lines.iter().rev().take(MAX_STORY_LINES).map(|line| {
        let class = match line.tone {
            Tone::Asked => "asked-line",
            Tone::Seen => "",
            Tone::Fault => "fault-line",
            Tone::Good => "holds-line",
        };
        html! { <StoryItem key={line.number} {class} at={line.at_micros} text={line.text.clone()}
        on_action={props.on_action.clone()} /> }
    });
    html! {
        <ol class="story" id="story" tabindex="0" aria-label="What happened, newest first">{for lines}</ol>
    }
}

#[derive(Clone, PartialEq, Properties)]
pub(super) struct StoryItemProps {
    pub(super) class: &'static str,
    pub(super) at: u64,
    pub(super) text: String,
    pub(super) on_action: Callback<Action>,
}

/// A line of the story with its time. A click on the time shows this moment. The tab key skips the
/// times, because the keys J and K also lead to the moments of the past.
#[component]
pub(super) fn StoryItem(props: &StoryItemProps) -> Html {
    let StoryItemProps { class, at, text, on_action } = props;
    let at_micros = *at;
    let show =
        on_action.reform(move |_: MouseEvent| Action::ShowMoment { at_micros, near_micros: 0 });
    html! {
        <li class={*class}><button type="button" class="when" tabindex="-1" onclick={show}
            title="Show this moment"><time>{wording::clock(at_micros)}</time></button>
            <span>{highlighted(text)}</span></li>
    }
}

#[derive(Clone, PartialEq, Properties)]
pub(super) struct CountersProps {
    pub(super) writes: (u64, u64, u64),
    pub(super) leaders: u8,
}

/// The numbers of writes by outcome, and the highest number of leaders in one term.
#[component]
pub(super) fn Counters(props: &CountersProps) -> Html {
    let CountersProps { writes: sums, leaders } = *props;
    let (class, words) = match leaders {
        0 => ("muted", "none yet".to_owned()),
        1 => ("holds", "at most 1".to_owned()),
        more => ("fault", format!("{more}")),
    };
    html! {
        <div class="counters">
            {render_writes(sums)}
            <div class="row"><span>{"Leaders in any one term"}</span><span {class}>{words}</span></div>
        </div>
    }
}

/// Renders the counters of the clients' writes.
fn render_writes((ok, failed, unknown): (u64, u64, u64)) -> Html {
    html! {
        <>
            <div class="row"><span>{"Writes acknowledged"}</span>
                <span class={if ok > 0 { "holds" } else { "muted" }}>{ok}</span></div>
            if failed > 0 {
                <div class="row"><span>{"Writes failed"}</span><span>{failed}</span></div>
            }
            if unknown > 0 {
                <div class="row"><span>{"Timed out: may or may not have happened"}</span>
                    <span class="unknown">{unknown}</span></div>
            }
        </>
    }
}
