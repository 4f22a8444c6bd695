//! The tape (the timeline of the run) and the time bar under it.
//!
//! The slider shows any earlier moment. A simulated lab and a recording also have a pause, steps
//! and a speed.

use lab_protocol::state::Pace;
use web_sys::{HtmlInputElement, HtmlSelectElement};
use yew::prelude::*;

use super::{Action, slow_motion::EpisodeMarks, tape_canvas::PointerCallbacks};
use crate::model::slow_motion::episodes::Episode;
use crate::model::{Connection, wording};

/// Properties of [`TapeBar`].
#[derive(Clone, PartialEq, Properties)]
pub struct TapeBarProps {
    /// Description of the tape for screen readers.
    pub label: String,
    /// The lab's time, microseconds of the run; rounded, so that it seldom changes.
    pub now_micros: u64,
    /// The moment of the past that the page shows; `None` while it shows the present.
    pub moment_micros: Option<u64>,
    /// The oldest moment that can be shown.
    pub oldest_micros: u64,
    /// The last moment of a recording. `now_micros` is then the shown moment.
    pub end_micros: Option<u64>,
    /// Length of the tape.
    pub span_seconds: u64,
    /// Whether there is an election, fault or lost write before the shown moment, and after it.
    pub landmarks: (bool, bool),
    /// The speed of a simulated lab's time.
    pub pace: Option<Pace>,
    /// A simulated lab is returning to the shown moment. Until then, no other one can be shown.
    pub branching: bool,
    /// Description of the newest events while the time stands still.
    pub newest_step: String,
    /// The episodes that can be replayed.
    pub episodes: Vec<Episode>,
    /// End of the tape, microseconds of the run.
    pub until_micros: u64,
    /// Connection to the lab.
    pub connection: Connection,
    /// Callbacks of the pointer over the tape.
    pub pointer_callbacks: PointerCallbacks,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// Available lengths of the tape: seconds, and the text of the button.
const SPANS: [(u64, &str); 3] = [(15, "15 s"), (30, "30 s"), (120, "2 min")];

/// Available speeds of a simulated lab: percent of real time, and the text of the option.
const SPEEDS: [(u32, &str); 9] = [
    (Pace::MIN_PERCENT, "0.01×"),
    (5, "0.05×"),
    (10, "0.1×"),
    (30, "0.3×"),
    (100, "1×"),
    (300, "3×"),
    (1_000, "10×"),
    (2_500, "25×"),
    (Pace::MAX_PERCENT, "50×"),
];

/// Returns the next higher or lower speed, if there is one.
pub fn next_speed(percent: u32, faster: bool) -> Option<u32> {
    let mut speeds = SPEEDS.iter().map(|(speed, _)| *speed);
    match faster {
        true => speeds.find(|speed| *speed > percent),
        false => speeds.rfind(|speed| *speed < percent),
    }
}

/// The tape with its bar.
#[component]
pub fn TapeBar(props: &TapeBarProps) -> Html {
    let TapeBarProps {
        label,
        now_micros,
        moment_micros,
        oldest_micros,
        span_seconds,
        landmarks,
        pace,
        branching,
        pointer_callbacks,
        on_action,
        ..
    } = props;
    let last_micros = props.end_micros.unwrap_or(*now_micros);
    let steps = last_micros.saturating_sub(*oldest_micros) / 100_000;
    let on_scroll = on_action.reform({
        let oldest = *oldest_micros;
        move |event: InputEvent| {
            let input = event.target_dyn_into::<HtmlInputElement>();
            let position = input.and_then(|input| input.value().parse::<u64>().ok());
            match position.filter(|position| *position < steps) {
                Some(tenths) => {
                    Action::ShowMoment { at_micros: oldest + tenths * 100_000, near_micros: 0 }
                }
                None => Action::ShowNow,
            }
        }
    });
    let shown = moment_micros.unwrap_or(*now_micros);
    let position = shown.saturating_sub(*oldest_micros) / 100_000;
    let spans = SPANS.iter().map(|&(seconds, name)| {
        let onclick = on_action.reform(move |_: MouseEvent| Action::TapeSpan(seconds));
        html! {
            <button type="button" class="segment" {onclick} key={seconds}
                aria-pressed={(seconds == *span_seconds).to_string()}>{name}</button>
        }
    });
    let words = words(props);
    let landmark = |next: bool, exists: bool| {
        let onclick = on_action.reform(move |_: MouseEvent| Action::ShowLandmark { next });
        let (name, key, text) = match next {
            true => ("Next election, fault or lost write", "K", "Next"),
            false => ("Previous election, fault or lost write", "J", "Previous"),
        };
        html! {
            <button type="button" class="segment" {onclick} title={name} aria-label={name}
                aria-keyshortcuts={key} disabled={!exists || *branching}>{text}</button>
        }
    };
    html! {
        <footer class="tape" aria-label="Tape of time">
            <canvas id="tape" role="img" aria-label={label.clone()}
                onpointerdown={pointer_callbacks.press_tape.clone()}
                onpointermove={pointer_callbacks.over_tape.clone()}></canvas>
            <EpisodeMarks episodes={props.episodes.clone()} until_micros={props.until_micros}
                span_micros={span_seconds * 1_000_000} on_action={on_action.clone()} />
            <div class="tape-bar">
                <span class="fact" id="shown-time">{time_text(shown, *pace)}</span>
                <span class="tape-words muted" title={words.clone()}>{words}</span>
                <input type="range" class="scrub" aria-label="Moment that is shown" min="0"
                    max={steps.to_string()} value={position.to_string()} oninput={on_scroll} disabled={*branching}
                    aria-valuetext={match moment_micros {
                        Some(moment) => format!("{} before now", wording::ago(now_micros.saturating_sub(*moment))),
                        None if props.end_micros.is_some() => time_text(shown, None),
                        None => "now".to_owned(),
                    }} />
                <span class="segments events" role="group" aria-label="Events">
                    {landmark(false, landmarks.0)}{landmark(true, landmarks.1)}
                </span>
                {render_pace(props)}
                <span class="segments spans" role="group" aria-label="Length of the tape">{for spans}</span>
            </div>
        </footer>
    }
}

/// Renders the buttons that stop the time of a simulated lab, or the picture of another lab.
fn render_pace(props: &TapeBarProps) -> Html {
    let TapeBarProps { now_micros, moment_micros, pace, branching, on_action, .. } = props;
    if *branching {
        return html! {};
    }
    if moment_micros.is_some() {
        let back = on_action.reform(|_: MouseEvent| Action::ShowNow);
        return html! {
            <button type="button" class="button strong" id="back-to-now" onclick={back}
                aria-keyshortcuts="N">{"Back to now"}</button>
        };
    }
    let Some(pace) = *pace else {
        let at_micros = *now_micros;
        let hold =
            on_action.reform(move |_: MouseEvent| Action::ShowMoment { at_micros, near_micros: 0 });
        return html! {
            <button type="button" class="button" id="hold" onclick={hold}
                aria-keyshortcuts="Space">{"Hold"}</button>
        };
    };
    let pause = on_action
        .reform(move |_: MouseEvent| Action::SetPace(Pace { paused: !pace.paused, ..pace }));
    let step = on_action.reform(|_: MouseEvent| Action::StepTime);
    let choose = on_action.reform(move |event: Event| {
        let select = event.target_dyn_into::<HtmlSelectElement>();
        let percent = select.and_then(|select| select.value().parse().ok());
        Action::SetPace(Pace { percent: percent.unwrap_or(pace.percent), ..pace })
    });
    let speeds = SPEEDS.iter().map(|&(percent, name)| {
        html! {
            <option value={percent.to_string()} selected={percent == pace.percent}>{name}</option>
        }
    });
    let (class, text) = match (pace.paused, props.end_micros) {
        (false, _) => ("button", "Pause"),
        (true, None) => ("button", "Go on"),
        (true, Some(_)) => ("button strong", "Play"),
    };
    html! {
        <span class="pace">
            <button type="button" {class} id="pause" onclick={pause}
                aria-keyshortcuts="Space">{text}</button>
            <button type="button" class="button" id="step" onclick={step}
                aria-keyshortcuts="." title="To the next event">{"Step"}</button>
            <select id="speed" class="field" aria-label="Speed of the time" onchange={choose}>{for speeds}</select>
        </span>
    }
}

/// Says which time is shown.
fn words(props: &TapeBarProps) -> String {
    let TapeBarProps { now_micros, connection, end_micros, pace, newest_step, .. } = props;
    if props.branching {
        return "the lab returns to this moment".to_owned();
    }
    if let Some(moment) = props.moment_micros {
        return format!("{} before now", wording::ago(now_micros.saturating_sub(moment)));
    }
    match (*pace, *end_micros) {
        (_, Some(end)) if end == *now_micros => "the end of the recording".to_owned(),
        (_, Some(end)) if newest_step.is_empty() => {
            format!("a recording, until {}", time_text(end, None))
        }
        _ if *now_micros == 0 => "nothing has happened yet".to_owned(),
        _ if *connection == Connection::Lost => "the last received state".to_owned(),
        (Some(pace), _) if pace.paused && newest_step.is_empty() => "paused".to_owned(),
        (Some(pace), _) if pace.paused => newest_step.clone(),
        (Some(pace), _) if pace.percent < 100 => "slower than real time".to_owned(),
        (Some(pace), _) if pace.percent > 100 => "faster than real time".to_owned(),
        _ => "live, as it happens".to_owned(),
    }
}

/// Formats a time, with milliseconds if the lab's time is slow or stands still.
fn time_text(micros: u64, pace: Option<Pace>) -> String {
    let is_slow = pace.is_some_and(|pace| pace.paused || pace.percent < 100);
    let rest = match is_slow {
        true => format!("{:03}", micros % 1_000_000 / 1_000),
        false => (micros % 1_000_000 / 100_000).to_string(),
    };
    match micros / 1_000_000 {
        seconds @ 0..60 => format!("{seconds}.{rest} s"),
        seconds => format!("{}:{:02}.{rest}", seconds / 60, seconds % 60),
    }
}
