//! Puts the panels of a lab together.

use lab_protocol::state::story::explain_refusal;
use lab_protocol::{Command, PicturePart};
use yew::prelude::*;

use super::App;
use crate::{
    model::{parts, slow_motion::episodes::EpisodeKind},
    view::{
        Action, ActionGroup, backups, branches,
        break_panel::BreakPanel,
        class,
        clients::Clients,
        delay,
        drill::Drill,
        faults::Faults,
        inside,
        keys::Keys,
        lesson::Lesson,
        menu::Menu,
        now::Now,
        recording,
        right::{self, Right},
        scenario, share, slow_motion,
        stage::Stage,
        step::Step,
        tape_bar::TapeBar,
        top::Top,
        twins,
    },
};

impl App {
    /// Renders the page of a lab.
    pub(super) fn render(&self, act: &Callback<Action>) -> Html {
        let (summary, store, tape_choices) =
            (&self.summary, self.store.borrow(), self.tape_choices.borrow());
        let (selected, disabled_reason) = (self.selected, self.disabled_reason());
        let guided = summary.lesson.is_some() || summary.drill.is_some();
        let is_lesson = guided && summary.drill.is_none();
        let chosen = store.shown_state().filter(|state| is_lesson && parts::are_chosen(state));
        let class = classes!(
            chosen.map(|_| "chosen-parts"),
            chosen.filter(|state| !parts::shows(state, PicturePart::Quorum)).map(|_| "no-quorum"),
            chosen
                .filter(|state| !parts::shows(state, PicturePart::Timeline))
                .map(|_| "no-timeline"),
            chosen.filter(|state| !parts::are_of_members(state)).map(|_| "small-ring"),
            self.controls.then_some("with-controls"),
            summary.replay.is_some().then_some("replaying"),
            "lab",
            self.drawer.then_some("drawer"),
            guided.then_some("guided"),
            is_lesson.then_some("with-lesson"),
            store.is_touring().then_some("touring"),
            summary.is_fogged().then_some("fogged"),
            summary.moment_micros.is_some().then_some("past"),
        );
        let recovering = !summary.recovery.is_empty()
            && match &summary.replay {
                Some(replay) => replay.kind == EpisodeKind::Restore,
                None => self.recovering.unwrap_or(summary.recovery.is_subject),
            };
        let has_story_left = !guided && !self.controls;
        let run = store.playback.as_ref().map(|it| it.head.name.clone());
        let run = run.unwrap_or_else(|| format!("Members: {}", summary.current_members().len()));
        let title = summary.scenario.as_ref().map(|scenario| scenario.title.clone());
        let title = title.or(summary.lesson.as_ref().map(|lesson| lesson.brief.title.clone()));
        // The buttons would distract from a lesson, and a viewer cannot use them.
        let has_controls = !summary.is_viewer && (!is_lesson || self.tour.has_ended);
        html! {
            <div {class}>
                <Top scenario={title} {run} engine={summary.engine} drill={summary.drill.clone()}
                    cluster={summary.cluster} is_viewer={summary.is_viewer}
                    has_tls={summary.has_tls} has_users={summary.has_users}
                    connection={summary.connection} may_command={summary.may_command}
                    past={summary.moment_micros.is_some()} menu={self.render_menu(act)}
                    drawer={self.drawer} terminal={self.terminal} on_action={act.clone()} />
                <div class="headline">
                    if let Some(replay) = &summary.replay {
                        {slow_motion::render_card(replay, act)}
                    } else {
                        <Now summary={summary.clone()} {guided} {disabled_reason} on_action={act.clone()} />
                    }
                </div>
                <aside class="left" aria-label="What to do">
                    {self.class.as_ref().map(|class| class::render(class, act))}
                    {self.render_task(act)}
                    {self.inside.as_ref().map(|shown| inside::render(shown, act))}
                    if self.can_close_file() {
                        {recording::render(self.fragment_to_go_on().is_some(), act)}
                    }
                    if has_controls {
                        {branches::render(&summary.branches, summary.is_fogged(), act)}
                        <div class="controls" id="controls" hidden={!self.controls}>{self.render_controls(act)}</div>
                    }
                    if has_story_left {
                        {right::render_story(summary, act)}
                    }
                    if has_controls && summary.may_command && !summary.is_observed() {
                        {self.render_ways(act)}
                    }
                </aside>
                <Stage summary={summary.clone()} terminal={self.terminal} {recovering} {disabled_reason}
                    on_action={act.clone()} />
                <Right summary={summary.clone()} {selected} has_story={!has_story_left} {disabled_reason} on_action={act.clone()} />
                if self.keys {
                    <Keys on_action={act.clone()} />
                }
                if self.sharing {
                    {share::render(summary, act)}
                }
                <TapeBar label={summary.tape_label.clone()} moment_micros={summary.moment_micros}
                    now_micros={self.tape_times.now_micros} oldest_micros={self.tape_times.oldest_micros}
                    landmarks={self.tape_times.landmarks} pace={summary.pace} branching={summary.branching}
                    newest_step={summary.newest_step.clone()} end_micros={self.tape_times.end_micros}
                    connection={summary.connection}
                    episodes={summary.episodes.clone()}
                    until_micros={tape_choices.tape_until.unwrap_or(self.tape_times.now_micros)}
                    span_seconds={tape_choices.tape_span_micros / 1_000_000}
                    pointer_callbacks={self.pointer_callbacks.clone()} on_action={act.clone()} />
                <p class="seen-by-readers" aria-live="polite" id="speech">{self.announcement.clone()}</p>
            </div>
        }
    }

    /// Renders the menu of the top bar.
    fn render_menu(&self, act: &Callback<Action>) -> Html {
        let open = !self.keys;
        html! {
            <Menu on_change={act.reform(|()| Action::ApplySettings)}>
                <button class="button keys-button" type="button" id="open-keys" aria-keyshortcuts="?"
                    onclick={act.reform(move |_| Action::ShowKeys(open))} aria-expanded={self.keys.to_string()}>{"Keyboard"}</button>
                <button class="button" type="button" id="open-share"
                    onclick={act.reform(|_| Action::ShowShare(true))}>{"Share"}</button>
            </Menu>
        }
    }

    /// Renders the card of the lesson, drill or scenario.
    fn render_task(&self, act: &Callback<Action>) -> Html {
        let summary = &self.summary;
        let own = summary.scenario.as_ref().filter(|_| summary.may_command);
        let next = own.and_then(|scenario| self.course.after(&scenario.name));
        let is_drill = summary.drill.is_some();
        let lesson = summary.lesson.clone().map(|lesson| {
            html! {
                <Lesson key={summary.run.clone()} {lesson} tour={self.tour.clone()} {is_drill}
                    name={own.map(|scenario| scenario.name.clone())} next={next.cloned()}
                    details={summary.lesson_details.clone()} run={summary.run.clone()}
                    class={self.class.clone()} members={summary.current_members()}
                    disabled_reason={self.connection_problem()} on_action={act.clone()} />
            }
        });
        let must_predict = summary.lesson.as_ref().is_some_and(|lesson| lesson.guesses.is_none());
        let is_won = super::won_points(&self.store.borrow()).is_some();
        let buttons = own.map(|own| scenario::render_buttons(own, next.filter(|_| is_won)));
        match (summary.drill.clone().filter(|_| !must_predict), lesson) {
            (Some(drill), lesson) => html! {
                <>
                    {buttons}
                    <Drill {drill} disabled_reason={self.disabled_reason()} on_action={act.clone()} />
                    <>{lesson}</>
                </>
            },
            (None, Some(lesson)) => lesson,
            (None, None) => {
                html! { <>{buttons}{summary.scenario.as_ref().map(scenario::render_card)}</> }
            }
        }
    }

    /// Renders the foot of the left column: how to break the cluster, and the way to all controls.
    fn render_ways(&self, act: &Callback<Action>) -> Html {
        let open = !self.controls;
        let is_free = self.summary.drill.is_none() && self.summary.lesson.is_none();
        let can_undo = self.summary.has_faults && self.disabled_reason().is_none();
        let undo = can_undo.then(|| act.reform(|_| Action::SendCommand(Command::UndoFaults)));
        html! {
            <div class="column-foot">
                if is_free && open {
                    <p class="sub">{"Click a member or a link, and choose what happens to it."}</p>
                }
                <div class="beside">
                    <button type="button" class="button" id="open-controls" aria-controls="controls"
                        aria-expanded={self.controls.to_string()}
                        onclick={act.reform(move |_| Action::ShowControls(open))}>
                        {if open { "All controls" } else { "Close the controls" }}
                    </button>
                    if is_free && open {
                        <button type="button" class="button" id="undo-faults"
                            aria-disabled={(!can_undo).to_string()} onclick={undo}>{"Undo all faults"}</button>
                    }
                </div>
                if open && !self.summary.refused.is_empty() {
                    <p class="why said" role="status">{explain_refusal(&self.summary.refused)}</p>
                }
            </div>
        }
    }

    /// Renders the buttons that change the cluster and its clients.
    fn render_controls(&self, act: &Callback<Action>) -> Html {
        let summary = &self.summary;
        let (selected, disabled_reason) = (self.selected, self.disabled_reason());
        let (members, leader) = (summary.current_members(), summary.leader.map(|(no, _)| no));
        html! {
            <>
                <BreakPanel members={summary.members.clone()} {selected} {disabled_reason} {leader}
                    may_advise={summary.drill.is_none() && !summary.quorum.lost}
                    has_faults={summary.has_faults} editing={self.editing_partition} group={self.group}
                    refused={summary.refused.clone()} on_action={act.clone()} />
                if self.group == ActionGroup::Break {
                    <Faults members={members.clone()} {selected} {disabled_reason}
                        active={summary.active_faults.clone()} on_action={act.clone()} />
                    if !summary.is_fogged() {
                        <Step step={summary.step.clone()} workload={summary.workload.clone()}
                            {disabled_reason} on_action={act.clone()} />
                    }
                }
                if summary.may_command && summary.pace.is_some() && summary.scenario.is_none() {
                    {twins::render_choices(summary.twins.is_some(), act)}
                }
                <Clients {members} workload={summary.workload.clone()}
                    followed_key={summary.scenario.is_none().then(|| self.store.borrow().followed_key.clone())}
                    results={summary.results.clone()} {disabled_reason} on_action={act.clone()} />
                if !summary.is_fogged() {
                    {delay::render(&summary.links, disabled_reason.is_some(), act)}
                }
                {backups::render(summary.backup_millis, disabled_reason.is_some(), act)}
            </>
        }
    }
}
