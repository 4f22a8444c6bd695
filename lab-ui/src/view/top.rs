//! The top bar: run or drill, cluster id, connection, and buttons.

use std::rc::Rc;

use lab_protocol::EngineKind;
use yew::prelude::*;

use super::{
    Action,
    marks::{Badge, Logo},
};
use crate::model::{Connection, drill::DrillSummary};

/// Properties of [`Top`].
#[derive(Clone, PartialEq, Properties)]
pub struct TopProps {
    /// Name of a recording, or the size of the free lab.
    pub run: String,
    /// Title of the lesson or scenario that the lab performs.
    pub scenario: Option<String>,
    /// The current drill.
    pub drill: Option<Rc<DrillSummary>>,
    /// What the members are: for example, `raft-node` or etcd.
    pub engine: Option<EngineKind>,
    /// The members use TLS.
    pub has_tls: bool,
    /// The members check the rights of users.
    pub has_users: bool,
    /// Cluster id.
    pub cluster: Option<u64>,
    /// Connection to the lab.
    pub connection: Connection,
    /// The lab accepts commands; `false` for a recording.
    pub may_command: bool,
    /// A moment of the past is shown.
    pub past: bool,
    /// The menu.
    pub menu: Html,
    /// This browser watches a teacher's lab.
    pub is_viewer: bool,
    /// The drawer with the details is open.
    pub drawer: bool,
    /// The terminal is open.
    pub terminal: bool,
    /// Receives the user's actions.
    pub on_action: Callback<Action>,
}

/// Returns in one or two words what the members are, and an explanation.
fn engine_in_words(engine: EngineKind) -> (&'static str, &'static str) {
    match engine {
        EngineKind::Simulation => {
            ("simulated", "The members' real code, with simulated time, network and disks")
        }
        EngineKind::RaftNode | EngineKind::Etcd => {
            ("real processes", "Each member is a real process, with its own disk")
        }
        EngineKind::Observed => ("observed", "The lab only watches this cluster"),
    }
}

/// The top bar.
#[component]
pub fn Top(props: &TopProps) -> Html {
    let TopProps {
        run,
        engine,
        has_tls,
        has_users,
        scenario,
        drill,
        cluster,
        connection,
        may_command,
        past,
        menu,
        is_viewer,
        drawer,
        terminal,
        on_action,
    } = props;
    let (area, title) = match drill {
        Some(drill) => ("Drills", drill.title.clone()),
        _ if *is_viewer => ("Class", scenario.clone().unwrap_or_default()),
        _ if *connection == Connection::Live && !may_command => ("Recording", run.clone()),
        None => scenario.clone().map_or(("Free lab", run.clone()), |title| ("Lessons", title)),
    };
    let (class, connection_text) = match (connection, may_command) {
        (Connection::Live, _) if *past => ("state muted", "Past"),
        (Connection::Live, _) if *is_viewer => ("state live holds", "Watching"),
        (Connection::Live, true) => ("state live holds", "Live"),
        (Connection::Live, false) => ("state live muted", "Replay"),
        (Connection::NoRun, _) => ("state muted", "No run"),
        (Connection::Connecting, _) => ("state unknown", "Connecting"),
        (Connection::Lost, _) => ("state unknown", "Reconnecting"),
        (Connection::NoSession, _) => ("state unknown", "No session"),
    };
    let toggle_drawer = on_action.reform(|_: MouseEvent| Action::ToggleDrawer);
    let toggle_terminal = {
        let open = !terminal;
        on_action.reform(move |_: MouseEvent| Action::ShowTerminal(open))
    };
    html! {
        <header class="top">
            <a class="home" href="#start"><Logo /></a>
            <h1 class="crumb">{area}
                if !title.is_empty() {
                    {" / "}<b>{title}</b>
                }
            </h1>
            <span class="space"></span>
            if let Some(id) = cluster {
                <Badge id={*id} name="cluster" />
            }
            <span class={class} id="connection"><i></i>{connection_text}</span>
            if let Some((kind, meaning)) = engine.map(engine_in_words) {
                <span class="muted kind" id="kind" title={meaning}>{kind}</span>
            }
            if *has_tls {
                <span class="kind" id="security">{if *has_users { "TLS and users" } else { "TLS" }}</span>
            }
            <button class="button terminal-button" type="button" onclick={toggle_terminal}
                id="open-terminal" aria-keyshortcuts="/" aria-pressed={terminal.to_string()}>{"Terminal"}</button>
            if !is_viewer {
                <a class="button course-button" href="#course">{"Course"}</a>
            }
            <a class="button book" href="book/" target="_blank">{"Book"}</a>
            <button class="button drawer-button" type="button" onclick={toggle_drawer}
                aria-expanded={drawer.to_string()} aria-controls="right">{"Details"}</button>
            {menu.clone()}
        </header>
    }
}
