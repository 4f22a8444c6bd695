//! The recovery view: the old cluster, the snapshot, the restored cluster, and the lost writes.

use std::rc::Rc;

use lab_protocol::Command;
use yew::prelude::*;

use super::{
    Action,
    marks::{Badge, highlighted},
};
use crate::{
    model::{
        fog,
        recovery::{ClusterCard, FileCard, LostCard, MemberCard, MemberLook, RecoverySummary},
        survivors::{LogPart, SurvivorLog},
        typing,
    },
    scene::palette,
};

/// Properties of [`Recovery`].
#[derive(Clone, PartialEq, Properties)]
pub struct RecoveryProps {
    /// Content of the view.
    pub recovery: Rc<RecoverySummary>,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The three cards, and the list of lost writes.
#[component]
pub fn Recovery(props: &RecoveryProps) -> Html {
    let RecoveryProps { recovery, disabled_reason, on_action } = props;
    let chosen = use_state(|| None::<String>);
    let wanted = |file: &&FileCard| Some(&file.name) == chosen.as_ref();
    let file = recovery.files.iter().find(wanted).or(recovery.files.first());
    let choose = |name: &str| {
        let (chosen, name) = (chosen.clone(), name.to_owned());
        Callback::from(move |_: MouseEvent| chosen.set(Some(name.clone())))
    };
    let others = recovery.files.iter().filter(|other| Some(&other.name) != file.map(|it| &it.name));
    let others = others.map(|other| {
        html! {
            <button type="button" class="button other-file" key={other.name.clone()}
                onclick={choose(&other.name)}>{other.name.clone()}
                <span class={other.integrity.1}>{other.integrity.0.clone()}</span></button>
        }
    });
    let restore = file.and_then(|file| {
        let lines = file.restore.as_ref().ok().filter(|_| disabled_reason.is_none())?;
        Some(Action::Type(lines.clone()))
    });
    let show_clusters = !recovery.fogged;
    html! {
        <div class="recovery" id="recovery">
            if !recovery.logs.is_empty() {
                {render_logs(&recovery.logs)}
            }
            <div class="clusters">
                if show_clusters {
                    {render_cluster("Old cluster", recovery.old.as_ref(), None, on_action)}
                }
                <div>
                    if let Some(file) = file {
                        {render_file(file, disabled_reason.is_none(), on_action)}
                        <p class="why">
                            if recovery.fogged {
                                {fog::HIDDEN_TEXT}
                            } else if let Err(why) = &file.restore {
                                {format!("Restore: {why}.")}
                            } else {
                                {"Restore gives every member a new identity, so the old ones can \
                                  never join by accident."}
                            }
                        </p>
                    }
                    <div class="other-files">{for others}</div>
                </div>
                if show_clusters {
                    {render_cluster("New cluster", recovery.new.as_ref(), restore, on_action)}
                }
            </div>
            if let Some(file) = file.filter(|_| show_clusters) {
                {render_lost(&file.lost)}
            }
        </div>
    }
}

/// Renders the logs of the survivors on one scale.
fn render_logs(logs: &[SurvivorLog]) -> Html {
    let part = |&LogPart { left_percent, width_percent, term, is_committed }: &LogPart| {
        let class = format!("term{}", palette::term_hue(term));
        let (x, width) = (format!("{left_percent}%"), format!("{width_percent}%"));
        html! {
            <svg {class} {x} {width} data-committed={is_committed.to_string()}>
                <rect width="100%" height="100%" /><text x="50%" y="72%">{term}</text>
            </svg>
        }
    };
    let rows = logs.iter().map(|log| {
        html! {
            <li><b>{log.no.to_string()}</b>
                <svg aria-hidden="true">{for log.parts.iter().map(part)}</svg>
                <span>{log.words.clone()}</span>
                if log.is_newest {
                    <b class="holds">{"newest log"}</b>
                }
            </li>
        }
    });
    html! {
        <section class="survivors" id="survivors">
            <h2 class="heading">{"The logs of the survivors"}</h2>
            <ul>{for rows}</ul>
            <p class="sub">{"The numbers are terms. Dashed entries were not known to be committed."}</p>
        </section>
    }
}

/// Renders a cluster. `drop` is the action when a file is dropped on the card.
fn render_cluster(
    title: &'static str,
    card: Option<&ClusterCard>,
    drop: Option<Action>,
    on_action: &Callback<Action>,
) -> Html {
    let ondragover = {
        let accepts = drop.is_some();
        Callback::from(move |event: DragEvent| {
            if accepts {
                event.prevent_default();
            }
        })
    };
    let ondrop = {
        let act = on_action.clone();
        Callback::from(move |event: DragEvent| {
            event.prevent_default();
            if let Some(action) = &drop {
                act.emit(action.clone());
            }
        })
    };
    let members = card.iter().flat_map(|card| &card.members).map(render_member);
    let name = if title == "Old cluster" { "old-cluster" } else { "new-cluster" };
    html! {
        <section class="card cluster" id={name} aria-label={title} {ondragover} {ondrop}>
            <h2 class="cluster-head"><span>{title}</span>
                if let Some(card) = card {
                    <Badge id={card.id} groups={2} />
                }
            </h2>
            if card.is_none() {
                <p class="sub">{"Not begun. Restore a snapshot, or drag its card here: every member \
                    gets a new identity."}</p>
            }
            <ul>{for members}</ul>
        </section>
    }
}

/// Renders a member of a cluster.
fn render_member(member: &MemberCard) -> Html {
    let MemberCard { no, id, what, detail, look, term } = member;
    let class = match look {
        MemberLook::Runs => format!("member-circle term{}", palette::term_hue(*term)),
        MemberLook::Gone => "member-circle gone".to_owned(),
        MemberLook::Destroyed => "member-circle gone fault".to_owned(),
    };
    html! {
        <li class="cluster-member" key={no.0} data-member={no.to_string()} data-what={what.clone()}>
            <span {class} aria-hidden="true">{no.to_string()}</span>
            <span class="fate"><span class="seen-by-readers">{no.to_string()}</span>
                <b>{what.clone()}</b><span class="sub">{detail.clone()}</span></span>
            if let Some(id) = id {
                <Badge id={*id} groups={1} />
            }
        </li>
    }
}

/// Renders a file with its buttons.
fn render_file(file: &FileCard, can_act: bool, on_action: &Callback<Action>) -> Html {
    let FileCard { name, hash, integrity: (integrity, class), rows, restore, .. } = file;
    // The callback of a button that performs `action`. With `None` the button does nothing.
    let on_click = |action: Option<Action>| {
        let (act, action) = (on_action.clone(), action.filter(|_| can_act));
        Callback::from(move |_: MouseEvent| {
            if let Some(action) = &action {
                act.emit(action.clone());
            }
        })
    };
    let inspect = on_click(Some(Action::Type(vec![typing::inspect_line(name)])));
    let damage =
        on_click(Some(Action::SendCommand(Command::DamageSnapshot { name: name.clone() })));
    let lines = restore.as_ref().ok().cloned();
    let may_restore = can_act && lines.is_some();
    let restore_members = on_click(lines.map(Action::Type));
    let ondragstart = {
        let name = name.clone();
        Callback::from(move |event: DragEvent| {
            if let Some(data) = event.data_transfer() {
                data.set_data("text/plain", &name).ok(); // The drop does not read it.
            }
        })
    };
    let rows = rows.iter().map(|(what, fact)| {
        html! { <div key={*what}><dt>{*what}</dt><dd>{fact.clone()}</dd></div> }
    });
    html! {
        <section class="file" id="snapshot-file" data-name={name.clone()} draggable="true"
            aria-label={format!("Snapshot {name}")} {ondragstart}>
            <svg class="fold" viewBox="0 0 23 23" aria-hidden="true">
                <path class="fold-off" d="M0 0H23V23Z" /><path class="fold-line" d="M0 .8 22.2 23" />
            </svg>
            <h2>{name.clone()}</h2>
            <dl class="inspector">
                <div><dt>{"Hash"}</dt><dd>{hash.clone()}{" "}
                    <span class={*class} id="integrity">{integrity.clone()}</span></dd></div>
                {for rows}
            </dl>
            <div class="file-acts">
                <button type="button" class="button" onclick={inspect}
                    aria-disabled={(!can_act).to_string()}>{"Inspect"}</button>
                <button type="button" class="button harm" onclick={damage}
                    aria-disabled={(!can_act).to_string()}>{"Damage"}</button>
                <button type="button" class="button strong" onclick={restore_members} id="restore"
                    aria-disabled={(!may_restore).to_string()}>{"Restore"}</button>
            </div>
        </section>
    }
}

/// Renders the acknowledged writes that are not in the file.
fn render_lost(card: &LostCard) -> Html {
    let LostCard { title, any, rows, more, holder, moment } = card;
    let rows = rows.iter().map(|(revision, key, at)| {
        html! {
            <li key={revision.clone()}><span>{revision.clone()}</span><span>{key.clone()}</span>
                <span>{at.clone()}</span></li>
        }
    });
    html! {
        <section class="lost-writes" id="lost" aria-label="Writes that are not in the snapshot"
            data-any={any.to_string()}>
            <h2 class="heading"><span class={if *any { "fault" } else { "holds" }}>{title.clone()}</span></h2>
            if let Some(moment) = moment {
                <p class="restored-moment" id="restored-moment">
                    <svg aria-hidden="true">
                        <line x2="100%" y1="50%" y2="50%" />
                        <rect width={format!("{}%", moment.percent)} y="25%" height="50%" />
                        <circle cx={format!("{}%", moment.percent)} cy="50%" r="6" />
                    </svg>
                    {for moment.labels.iter().map(|label| html! { <span>{label.clone()}</span> })}
                </p>
            }
            <ol>{for rows}
                if *more > 0 {
                    <li class="more">{format!("and {more} before them")}</li>
                }
            </ol>
            if let Some((first, then)) = holder {
                <p class="holder"><b>{highlighted(first)}</b>{then.clone()}</p>
            }
        </section>
    }
}
