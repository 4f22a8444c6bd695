//! The panel with the buttons that break members and the network, undo faults, and change the
//! membership.

use std::collections::BTreeSet;

use lab_protocol::state::{
    Standing,
    story::{RefusalKind, explain_refusal},
};
use lab_protocol::{Command, Grudge, MemberNo, gather};
use yew::prelude::*;

use super::{Action, ActionGroup, MemberAction};
use crate::model::summary::{Condition, MemberSummary};

/// Properties of [`BreakPanel`].
#[derive(Clone, PartialEq, Properties)]
pub struct BreakProps {
    /// The members.
    pub members: std::rc::Rc<Vec<MemberSummary>>,
    /// The selected member: the buttons act on it.
    pub selected: Option<MemberNo>,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// A fault is active.
    pub has_faults: bool,
    /// The cluster has a quorum, and no drill runs. So the panel may advise a change of members.
    pub may_advise: bool,
    /// The leader, if one is known.
    pub leader: Option<MemberNo>,
    /// The editor of partitions is open.
    pub editing: bool,
    /// Group of buttons that is shown.
    pub group: ActionGroup,
    /// Why the newest command was refused; empty if it was not.
    pub refused: String,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The panel.
#[component]
pub fn BreakPanel(props: &BreakProps) -> Html {
    let BreakProps {
        members,
        selected,
        disabled_reason,
        has_faults,
        may_advise,
        leader,
        editing,
        group: shown,
        refused,
        on_action,
    } = props;
    let confirmation = use_state(|| None::<Confirmation>);
    let member = selected.and_then(|no| members.iter().find(|member| member.no == no));
    let reasons = reasons(member, *disabled_reason, *shown, *may_advise);
    let buttons = MemberAction::of(*shown).iter().map(|&action| {
        let act = on_action.clone();
        let member = member.cloned();
        let is_enabled = disabled_reason.is_none() && action.command(member.as_ref()).is_ok();
        let name = action.name(member.as_ref());
        let (confirmation, disabled, editing) =
            (confirmation.clone(), disabled_reason.is_some(), *editing);
        let onclick = move |_: MouseEvent| {
            if disabled {
                return;
            }
            match action.command(member.as_ref()) {
                Ok(Some(Command::Wipe { member })) => {
                    confirmation.set(Some(Confirmation::Wipe(member)))
                }
                Ok(Some(Command::RemoveMember { member })) => {
                    confirmation.set(Some(Confirmation::Remove(member)))
                }
                Ok(Some(command)) => {
                    // The open question may not fit the member any more.
                    confirmation.set(None);
                    act.emit(Action::SendCommand(command));
                }
                Ok(None) => act.emit(Action::EditPartition(!editing)),
                Err(_) => {}
            }
        };
        let pressed = (action == MemberAction::Partition).then(|| editing.to_string());
        html! {
            <button type="button" class="button act" {onclick} aria-disabled={(!is_enabled).to_string()}
                aria-describedby="why" aria-keyshortcuts={action.key()} aria-pressed={pressed}
                data-action={name}>
                {name}<kbd aria-hidden="true">{action.key()}</kbd>
            </button>
        }
    });
    let group_button = |group: ActionGroup| {
        let onclick = on_action.reform(move |_: MouseEvent| Action::Show(group));
        html! {
            <button type="button" class="side-name" {onclick} data-action-group={format!("{group:?}")}
                aria-pressed={(group == *shown).to_string()}>{group_name(group)}</button>
        }
    };
    let editing_partition = *editing && *shown == ActionGroup::Break;
    let undo = on_action.reform(|_: MouseEvent| Action::SendCommand(Command::UndoFaults));
    let can_undo = *has_faults && disabled_reason.is_none();
    let undo = if can_undo { undo } else { Callback::noop() };
    let start_over = {
        let (confirmation, disabled) = (confirmation.clone(), disabled_reason.is_some());
        move |_: MouseEvent| {
            if !disabled {
                confirmation.set(Some(Confirmation::StartOver));
            }
        }
    };
    let way_out = way_out(refused, members, *has_faults).filter(|_| disabled_reason.is_none());
    html! {
        <section class="group" aria-label={group_name(*shown)}>
            <h2 class="heading sides-heading">{for [ActionGroup::Break, ActionGroup::Members].map(group_button)}</h2>
            <Chips members={members.clone()} selected={*selected} on_action={on_action.clone()} />
            <div class="acts">{for buttons}</div>
            <p class="why" id="why" hidden={editing_partition}>{reasons}</p>
            <p class="why said" role="status" id="refused">
                if !refused.is_empty() { {explain_refusal(refused)} }
            </p>
            {way_out.map(|(label, command)| html! {
                <button type="button" class="button way-out"
                    onclick={on_action.reform(move |_| Action::SendCommand(command.clone()))}>{label}</button>
            })}
            {
                match *confirmation {
                    // The editor replaces the buttons below, so that it also fits into a low
                    // window.
                    None if editing_partition => {
                        let is_current =
                            |member: &&MemberSummary| member.standing != Standing::Removed;
                        let members = members.iter().filter(is_current).map(|member| member.no);
                        html! {
                            <PartitionEditor members={members.collect::<Vec<_>>()} leader={*leader}
                                disabled_reason={*disabled_reason} on_action={on_action.clone()} />
                        }
                    }
                    Some(pending) => render_confirmation(pending, &confirmation, on_action),
                    None => html! {
                        <div class="acts undo">
                            <button type="button" class="button" onclick={undo}
                                aria-disabled={(!can_undo).to_string()}
                                title={if *has_faults { "" } else { "there is no fault that can be undone" }}>
                                {"Undo all faults"}
                            </button>
                            <button type="button" class="button" onclick={start_over}
                                aria-disabled={disabled_reason.is_some().to_string()}>{"Start over"}</button>
                        </div>
                    },
                }
            }
        </section>
    }
}

/// Returns the text and the command of a button that removes the reason of a refusal.
fn way_out(
    refused: &str,
    members: &[MemberSummary],
    has_faults: bool,
) -> Option<(String, Command)> {
    match RefusalKind::of(refused) {
        RefusalKind::TooManyLearners => {
            let member = members.iter().find(|it| it.standing == Standing::Learner)?.no;
            Some((format!("Promote {member}"), Command::PromoteMember { member }))
        }
        RefusalKind::LearnerBehind
        | RefusalKind::TooFewVoters
        | RefusalKind::Unhealthy
        | RefusalKind::NoAnswer => {
            has_faults.then(|| ("Undo the faults first".to_owned(), Command::UndoFaults))
        }
        // The headline offers the replacement of a wiped member.
        RefusalKind::EmptyDisk | RefusalKind::Other => None,
    }
}

/// Returns the name of a group of buttons.
fn group_name(group: ActionGroup) -> &'static str {
    match group {
        ActionGroup::Break => "Break something",
        ActionGroup::Members => "Change members",
    }
}

/// A command that needs a confirmation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Confirmation {
    Wipe(MemberNo),
    Remove(MemberNo),
    StartOver,
}

/// Renders the question whether to perform `pending`, with a button for each answer.
fn render_confirmation(
    pending: Confirmation,
    confirmation: &UseStateHandle<Option<Confirmation>>,
    act: &Callback<Action>,
) -> Html {
    let (question, yes, command) = match pending {
        Confirmation::Wipe(member) => {
            (format!("Delete the disk of {member}?"), "Wipe it", Command::Wipe { member })
        }
        Confirmation::Remove(member) => (
            format!("Remove {member} from the cluster, for ever?"),
            "Remove it",
            Command::RemoveMember { member },
        ),
        Confirmation::StartOver => (
            "End all processes, and delete all disks, snapshots and backups?".to_owned(),
            "Start over",
            Command::StartOver,
        ),
    };
    let close = {
        let confirmation = confirmation.clone();
        move |_: MouseEvent| confirmation.set(None)
    };
    let confirm = {
        let (confirmation, act) = (confirmation.clone(), act.clone());
        move |_: MouseEvent| {
            confirmation.set(None);
            act.emit(Action::SendCommand(command.clone()));
        }
    };
    html! {
        <div class="undo" role="group" aria-label={question.clone()}>
            <p class="sub sure">{question}</p>
            <div class="acts">
                <button type="button" class="button harm" onclick={confirm}>{yes}</button>
                <button type="button" class="button" onclick={close}>{"Keep"}</button>
            </div>
        </div>
    }
}

/// Returns why some of the buttons are disabled.
fn reasons(
    member: Option<&MemberSummary>,
    disabled_reason: Option<&'static str>,
    shown: ActionGroup,
    may_advise: bool,
) -> String {
    if let Some(reason) = disabled_reason {
        return super::as_sentence(reason);
    }
    let Some(member) = member else { return "Select a member.".to_owned() };
    if let (ActionGroup::Break, Condition::Down { wiped }) = (shown, member.condition)
        && member.standing != Standing::Removed
    {
        return match wiped {
            false => format!("{} is down. Restart it first.", member.no),
            true if !may_advise => format!("{} is down, and its disk is empty.", member.no),
            true => format!(
                "{} refuses to rejoin with an empty disk. Remove it, then add a new member.",
                member.no
            ),
        };
    }
    let mut actions_by_reason: Vec<(&'static str, Vec<&'static str>)> = Vec::new();
    for action in MemberAction::of(shown) {
        if let Err(why) = action.command(Some(member)) {
            match actions_by_reason.iter_mut().find(|(reason, _)| *reason == why) {
                Some((_, actions)) => actions.push(action.name(Some(member))),
                None => actions_by_reason.push((why, vec![action.name(Some(member))])),
            }
        }
    }
    let sentences: Vec<_> = actions_by_reason
        .iter()
        .map(|(why, actions)| format!("{}: {why}.", actions.join(", ")))
        .collect();
    sentences.join(" ")
}

/// Properties of [`Chips`].
#[derive(Clone, PartialEq, Properties)]
struct ChipsProps {
    members: std::rc::Rc<Vec<MemberSummary>>,
    selected: Option<MemberNo>,
    on_action: Callback<Action>,
}

/// The row of buttons that select a member.
#[component]
fn Chips(props: &ChipsProps) -> Html {
    let ChipsProps { members, selected, on_action } = props;
    let chips = members.iter().map(|member| {
        let no = member.no;
        let chosen = *selected == Some(no);
        let gone = matches!(member.condition, Condition::Down { .. }).then_some("gone");
        let shape = match member.standing {
            Standing::Learner => Some("learner"),
            Standing::Removed => Some("removed"),
            Standing::Unknown | Standing::Voter | Standing::Elsewhere => None,
        };
        let onclick = on_action.reform(move |_: MouseEvent| Action::Select(no));
        html! {
            <button type="button" role="radio" class={classes!("chip", gone, shape)} {onclick}
                key={no.0} aria-checked={chosen.to_string()}
                tabindex={if chosen { "0" } else { "-1" }} data-member={no.to_string()}>
                {no.to_string()}
            </button>
        }
    });
    html! {
        <div class="chips" role="radiogroup" aria-label="Member to act on">{for chips}</div>
    }
}

/// Properties of [`PartitionEditor`].
#[derive(Clone, PartialEq, Properties)]
pub struct PartitionProps {
    /// The members.
    pub members: Vec<MemberNo>,
    /// The leader; the editor starts with the leader alone on side A.
    pub leader: Option<MemberNo>,
    /// Why commands are disabled; `None` while they are accepted.
    pub disabled_reason: Option<&'static str>,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// The editor that assigns each member to a side of a partition.
#[component]
pub fn PartitionEditor(props: &PartitionProps) -> Html {
    let PartitionProps { members, leader, disabled_reason, on_action } = props;
    let initial_side_a = || gather::to_set(leader.iter().copied());
    let side_a = use_state(initial_side_a);
    // There is one row per side, not per member, so that the height does not depend on the number
    // of members.
    let rows = [("A", true), ("B", false)].map(|(name, is_side_a)| {
        let choices = members.iter().map(|&no| {
            let pressed = side_a.contains(&no) == is_side_a;
            let side_a = side_a.clone();
            let onclick = move |_: MouseEvent| {
                let mut changed = (*side_a).clone();
                if is_side_a {
                    changed.insert(no)
                } else {
                    changed.remove(&no)
                };
                side_a.set(changed);
            };
            html! {
                <button type="button" class="segment" {onclick} aria-pressed={pressed.to_string()}
                    key={no.0} aria-label={format!("{no} on side {name}")}>{no.to_string()}</button>
            }
        });
        html! {
            <div class="side" key={name}>
                <span>{name}</span><span class="segments">{for choices}</span>
            </div>
        }
    });
    let groups: [BTreeSet<_>; 2] = [
        gather::to_set(members.iter().copied().filter(|no| side_a.contains(no))),
        gather::to_set(members.iter().copied().filter(|no| !side_a.contains(no))),
    ];
    let empty = groups.iter().any(BTreeSet::is_empty);
    let why = match (disabled_reason, empty) {
        (Some(reason), _) => reason,
        (None, true) => "a side is empty",
        (None, false) => "",
    };
    let grudge = Grudge::groups(members, &groups);
    let majority = members.len() / 2 + 1;
    let words = match (empty, groups[0].len() >= majority, groups[1].len() >= majority) {
        (true, ..) => "Put at least one member on each side.",
        (_, true, _) => "Side A keeps a majority.",
        (_, _, true) => "Side B keeps a majority.",
        (_, false, false) => "No side has a majority.",
    };
    let apply = {
        let act = on_action.clone();
        let can_split = why.is_empty();
        move |_: MouseEvent| {
            if can_split {
                act.emit(Action::SendCommand(Command::Partition { grudge: grudge.clone() }));
                act.emit(Action::EditPartition(false));
            }
        }
    };
    let cancel = on_action.reform(|_: MouseEvent| Action::EditPartition(false));
    html! {
        <section class="card partition" aria-label="Partition">
            <h2 class="heading">{"Split the network into two sides"}</h2>
            <div class="sides">{for rows}</div>
            <p class="sub sure">{words}</p>
            <div class="acts">
                <button type="button" class="button strong" id="split" onclick={apply} title={why}
                    aria-disabled={(!why.is_empty()).to_string()}>{"Split"}</button>
                <button type="button" class="button" onclick={cancel}>{"Cancel"}</button>
            </div>
        </section>
    }
}
