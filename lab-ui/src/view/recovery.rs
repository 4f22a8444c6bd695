//! The picture of a restore: the old cluster, the files, the new cluster, and the line of time.

use lab_protocol::{Command, Integrity};
use yew::prelude::*;

use super::Action;
use super::elements::single_click;
use super::marks::{Badge, highlighted};
use super::picture::{PictureProps, render_clients};
use crate::model::recovery::{
    ClusterFrame, FileSheet, KeyEffect, Keys, MissingWrites, RecoverySummary, ShownWrite, TimeMark,
    WriteFate,
};
use crate::model::typing;

/// Number of the files that are drawn with their keys. The others have only their names and buttons.
const FULL_SHEETS: usize = 2;

/// The picture.
#[component]
pub(super) fn Recovery(props: &PictureProps) -> Html {
    let recovery = &props.summary.recovery;
    let sheets = recovery
        .files
        .iter()
        .enumerate()
        .map(|(at, file)| render_file(props, file, at < FULL_SHEETS));
    if recovery.fogged {
        return html! { <div class="recovery is-fogged" id="recovery"><div class="files">{for sheets}</div></div> };
    }
    let new_title = if recovery.forced.is_some() { "Forced cluster" } else { "New cluster" };
    let old_title = if recovery.new.is_some() { "Old cluster" } else { "The cluster" };
    let clients = props.summary.board.as_ref().filter(|_| props.summary.lesson.is_some());
    html! {
        <div class="recovery" id="recovery">
            <div class="clusters">
                if let Some(old) = &recovery.old {
                    {render_frame(props, ("old-cluster", old_title), old, render_missing(&recovery.missing))}
                }
                <div class="files">
                    if let Some(member) = recovery.forced {
                        <p class="forced" id="forced">
                            <code>{"--force-new-cluster"}</code>
                            <span>{format!("No file: {member} goes on alone, with its own disk.")}</span>
                        </p>
                    }
                    {for sheets}
                </div>
                if let Some(new) = &recovery.new {
                    {render_frame(props, ("new-cluster", new_title), new, render_beginning(recovery))}
                } else {
                    <section class="frame is-empty" id="new-cluster">
                        <h2>{new_title}</h2>
                        <p class="sub">{"Not begun. A restore makes new members from one file."}</p>
                    </section>
                }
            </div>
            if let Some(board) = clients {
                {render_clients(&board.clients)}
            }
            <ol class="time-line" aria-label="The writes in the order of time">
                {for recovery.missing.line.iter().map(|mark| render_mark(mark, recovery.forced.is_some()))}
            </ol>
        </div>
    }
}

/// Renders a cluster in its frame. `name` is its id on the page, and its title.
fn render_frame(
    props: &PictureProps,
    (id, title): (&'static str, &'static str),
    frame: &ClusterFrame,
    below: Html,
) -> Html {
    html! {
        <section class={classes!("frame", frame.runs.then_some("is-running"))} {id} aria-label={title}>
            <h2><span>{title}</span>{frame.id.map(|id| html! { <Badge {id} name="id" groups={1} /> })}</h2>
            {props.render_ring(&frame.board)}
            if !frame.harm.is_empty() {
                <p class="fault">{frame.harm.clone()}</p>
            }
            {below}
        </section>
    }
}

/// Renders the things that the new cluster has from the old one: keys, and perhaps its id.
fn render_beginning(recovery: &RecoverySummary) -> Html {
    let used = Vec::from_iter(recovery.files.iter().filter(|file| !file.restored.is_empty()));
    let [old_id, new_id] = [&recovery.old, &recovery.new].map(|frame| frame.as_ref()?.id);
    html! {
        <>
            if let [file] = used[..] {
                <p class="sub">{"It begins with the keys of the file:"}</p>
                {render_keys(&file.keys)}
            }
            if old_id == new_id {
                <p class="unknown">{"It has the id of the old cluster."}</p>
            }
        </>
    }
}

fn class_of(fate: WriteFate) -> &'static str {
    match fate {
        WriteFate::Saved => "is-saved",
        WriteFate::Unsaved => "is-unsaved",
        WriteFate::Lost => "is-lost",
    }
}

/// Renders the key of a write, and its effect unless it has only put the key.
fn render_write(ShownWrite { key, effect }: &ShownWrite) -> Html {
    let effect = match effect {
        KeyEffect::Put => None,
        KeyEffect::Change => Some("new value"),
        KeyEffect::Deletion => Some("deletion"),
    };
    html! { <><code translate="no">{key.clone()}</code>{effect.map(|words| html! { <i>{words}</i> })}</> }
}

/// Renders the committed writes that stay behind.
fn render_missing(missing: &MissingWrites) -> Html {
    let more = missing.count.saturating_sub(missing.writes.len() as u64);
    html! {
        <div class={classes!("missing", class_of(missing.fate))} id="lost" data-count={missing.count.to_string()}>
            <p><b>{missing.title.clone()}</b></p>
            <ul class="key-list">
                {for missing.writes.iter().map(|write| html! { <li>{render_write(write)}</li> })}
                if more > 0 && !missing.writes.is_empty() {
                    <li class="more">{format!("and {more} more")}</li>
                }
            </ul>
            if let Some((_, sentence)) = &missing.holder {
                <p class="holder">{highlighted(sentence)}</p>
            }
        </div>
    }
}

fn render_keys(Keys { names, has_more }: &Keys) -> Html {
    html! {
        <ul class="key-list">
            {for names.iter().map(|key| html! { <li translate="no">{key.clone()}</li> })}
            if *has_more {
                <li class="more">{if names.is_empty() { "all keys at the time of the snapshot" } else { "and other keys" }}</li>
            }
        </ul>
    }
}

/// Renders a file as a sheet of paper, between the arrow of its origin and that of its use.
fn render_file(props: &PictureProps, file: &FileSheet, is_full: bool) -> Html {
    let (integrity, colour, paper) = match file.integrity {
        Integrity::Verified => ("hash verified", "holds", None),
        Integrity::NoHash => ("no hash", "unknown", Some("is-copy")),
        Integrity::Damaged(_) => ("damaged", "fault", Some("is-damaged")),
    };
    let names = lab_protocol::state::story::join_names(file.restored.iter().copied());
    html! {
        <div class="file" key={file.name.clone()} data-name={file.name.clone()}>
            <p class="arrow">{file.origin.clone()}</p>
            <section class={classes!("sheet", paper)} aria-label={format!("Snapshot {}", file.name)}>
                <h3 translate="no">{file.name.clone()}</h3>
                <p class="sub">{file.facts.clone()}</p>
                if is_full {
                    {render_keys(&file.keys)}
                }
                <p class={classes!("integrity", colour)}>{integrity}</p>
                if props.disabled_reason.is_none() {
                    {render_file_actions(file, &props.on_action)}
                }
            </section>
            if !file.restored.is_empty() {
                <p class="arrow is-used">{format!("copied into {names}")}</p>
            } else if file.was_refused {
                <p class="arrow is-refused">{"refused"}</p>
            }
        </div>
    }
}

fn render_file_actions(file: &FileSheet, on_action: &Callback<Action>) -> Html {
    let on_click = |actions: Vec<Action>| {
        let on_action = on_action.clone();
        move |_: MouseEvent| actions.iter().for_each(|action| on_action.emit(action.clone()))
    };
    let inspect = vec![Action::ShowTerminal(true), Action::Type(typing::inspect_line(&file.name))];
    let restore = Action::SendCommand(Command::Restore { file: file.name.clone() });
    let damage = Action::SendCommand(Command::DamageSnapshot { name: file.name.clone() });
    html! {
        <div class="file-acts">
            if file.would_lose > 0 {
                <p class="sub unknown">{format!("Writes of the new cluster that it lacks: {}", file.would_lose)}</p>
            }
            <button type="button" class="button strong restore"
                onclick={single_click(on_action.reform(move |()| restore.clone()))}>
                {if file.stops_members { "Stop all and restore" } else { "Restore" }}
            </button>
            <button type="button" class="button" onclick={on_click(inspect)}>{"Inspect"}</button>
            <button type="button" class="button harm" onclick={on_click(vec![damage])}>{"Damage"}</button>
        </div>
    }
}

fn render_mark(mark: &TimeMark, is_forced: bool) -> Html {
    let fate_in_words = |fate| match fate {
        WriteFate::Saved if is_forced => "kept",
        WriteFate::Saved => "in the file",
        WriteFate::Unsaved => "in no file",
        WriteFate::Lost => "lost",
    };
    match mark {
        TimeMark::Write(write, fate) => html! {
            <li class={classes!("write", class_of(*fate))}>
                {render_write(write)}<small>{fate_in_words(*fate)}</small>
            </li>
        },
        TimeMark::More(count, fate) => html! {
            <li class={classes!("write", "is-many", class_of(*fate))}>
                <span>{if *count == 1 { "1 other write".to_owned() } else { format!("{count} other writes") }}</span><small>{fate_in_words(*fate)}</small>
            </li>
        },
        TimeMark::File(name) => html! { <li class="event" translate="no">{name.clone()}</li> },
        TimeMark::Disaster => html! { <li class="event fault">{"disks lost"}</li> },
        TimeMark::Restore => html! { <li class="event">{"restore"}</li> },
        TimeMark::Force => html! { <li class="event">{"forced start"}</li> },
    }
}
