//! Renders panels to HTML on the host and checks it.

use std::rc::Rc;

use lab_protocol::state::{
    Pace, Standing,
    terminal::{LineResult, TerminalLine},
};
use lab_protocol::{
    Command, CommandId, EngineKind, Link, LinkCondition, MemberNo, TerminalOutput, WorkloadSpec,
};
use node_protocol::Role;
use yew::prelude::*;

use super::{
    ActionGroup, MemberAction,
    break_panel::{BreakPanel, BreakProps, PartitionEditor, PartitionProps},
    clients::{Clients, ClientsProps},
    links::{Links, LinksProps},
    picture::PictureProps,
    recovery::Recovery,
    right::{Counters, CountersProps, Right, RightProps, StoryItem, StoryItemProps},
    states::{NoSession, NoSessionProps},
    tape_bar::{TapeBar, TapeBarProps},
    tape_canvas::PointerCallbacks,
    terminal::{Terminal, TerminalProps},
    top::{Top, TopProps},
};
use crate::model::{
    Connection,
    recovery::{
        ClusterFrame, FileSheet, KeyEffect, Keys, MissingWrites, RecoverySummary, ShownWrite,
        WriteFate,
    },
    summary::{Condition, LinkSummary, MemberSummary, OperationState, ResultSummary},
};

/// Renders a component. A component never waits for input or output, so polling is enough and no
/// async runtime is needed.
fn render<C>(props: fn() -> C::Properties) -> String
where
    C: BaseComponent,
{
    let renderer = yew::ServerRenderer::<C>::with_props(props).hydratable(false);
    let mut rendering = Box::pin(renderer.render());
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    while std::time::Instant::now() < deadline {
        if let std::task::Poll::Ready(html) = rendering.as_mut().poll(&mut context) {
            return html;
        }
        std::thread::yield_now();
    }
    panic!("the component did not render");
}

fn member(n: u8, condition: Condition) -> MemberSummary {
    MemberSummary {
        no: MemberNo(n),
        condition,
        standing: Standing::Voter,
        role: Some((Role::Follower, 7)),
        id: None,
        rows: vec![("Role", "follower, term 7".into())],
        label: format!("m{n}: follower, term 7; up, pid 4"),
        isolated: false,
    }
}

fn break_props(disabled_reason: Option<&'static str>) -> BreakProps {
    let members = vec![
        member(1, Condition::Up),
        member(2, Condition::Down { wiped: false }),
        member(3, Condition::Up),
    ];
    BreakProps {
        members: Rc::new(members),
        selected: Some(MemberNo(1)),
        disabled_reason,
        has_faults: true,
        may_advise: true,
        leader: Some(MemberNo(3)),
        editing: false,
        group: ActionGroup::Break,
        refused: String::new(),
        on_action: Callback::noop(),
    }
}

#[test]
fn a_button_that_cannot_be_pressed_says_why() {
    let html = render::<BreakPanel>(|| break_props(None));
    assert!(html.contains("Restart: it runs. Wipe disk: crash it first."), "{html}");
    let disabled = html.matches("aria-disabled=\"true\"").count();
    assert_eq!(disabled, 2, "restart and wipe: {html}");
    assert!(html.contains("aria-checked=\"true\" tabindex=\"0\" data-member=\"m1\""), "{html}");
}

#[test]
fn the_panel_says_how_to_bring_back_a_member_that_is_down() {
    let html =
        render::<BreakPanel>(|| BreakProps { selected: Some(MemberNo(2)), ..break_props(None) });
    assert!(html.contains("m2 is down. Restart it first."), "{html}");
    let html = render::<BreakPanel>(|| BreakProps {
        members: Rc::new(vec![member(1, Condition::Down { wiped: true })]),
        ..break_props(None)
    });
    assert!(html.contains("Remove it, then add a new member."), "{html}");
    let html = render::<BreakPanel>(|| BreakProps {
        members: Rc::new(vec![member(1, Condition::Down { wiped: true })]),
        may_advise: false,
        ..break_props(None)
    });
    assert!(html.contains("its disk is empty.") && !html.contains("Remove it"), "{html}");
}

#[test]
fn in_a_recording_nothing_can_be_broken() {
    let html = render::<BreakPanel>(|| break_props(Some("this is a recording")));
    assert!(html.contains("This is a recording."), "{html}");
    assert_eq!(html.matches("aria-disabled=\"true\"").count(), 9, "{html}");
}

#[test]
fn the_process_decides_which_actions_are_offered() {
    let up = member(1, Condition::Up);
    let paused = member(1, Condition::Paused);
    let down = member(1, Condition::Down { wiped: false });
    let wiped = member(1, Condition::Down { wiped: true });
    let one = MemberNo(1);
    for (action, of, command) in [
        (MemberAction::Crash, &up, Some(Command::Crash { member: one })),
        (MemberAction::Crash, &paused, Some(Command::Crash { member: one })),
        (MemberAction::Crash, &down, None),
        (MemberAction::Pause, &up, Some(Command::Pause { member: one })),
        (MemberAction::Pause, &paused, Some(Command::Resume { member: one })),
        (MemberAction::Stop, &up, Some(Command::Stop { member: one })),
        (MemberAction::Stop, &down, None),
        (MemberAction::Restart, &up, None),
        (MemberAction::Restart, &wiped, Some(Command::Restart { member: one })),
        (MemberAction::Wipe, &up, None),
        (MemberAction::Wipe, &down, Some(Command::Wipe { member: one })),
        (MemberAction::Wipe, &wiped, None),
    ] {
        let found = action.command(Some(of)).ok().flatten();
        assert_eq!(found, command, "{action:?} of {:?}", of.condition);
    }
    assert_eq!(MemberAction::Pause.name(Some(&paused)), "Resume");
}

#[test]
fn membership_changes_are_offered_only_if_the_configuration_allows_them() {
    let voter = member(1, Condition::Up);
    let leads = MemberSummary { role: Some((Role::Leader, 7)), ..voter.clone() };
    let learner = MemberSummary { standing: Standing::Learner, ..voter.clone() };
    let paused = member(1, Condition::Paused);
    let removed = MemberSummary {
        standing: Standing::Removed,
        ..member(1, Condition::Down { wiped: false })
    };
    let one = MemberNo(1);
    let add = |learner| Ok(Some(Command::AddMember { learner }));
    let promote = Ok(Some(Command::PromoteMember { member: one }));
    let transfer = Ok(Some(Command::TransferLeadership { to: one }));
    let remove = Ok(Some(Command::RemoveMember { member: one }));
    for (action, of, command) in [
        (MemberAction::AddLearner, None, add(true)),
        (MemberAction::AddMember, Some(&removed), add(false)),
        (MemberAction::Promote, None, Err("no member is selected")),
        (MemberAction::Promote, Some(&learner), promote),
        (MemberAction::Promote, Some(&voter), Err("it has a vote")),
        (MemberAction::Transfer, Some(&voter), transfer),
        (MemberAction::Transfer, Some(&leads), Err("it leads")),
        (MemberAction::Transfer, Some(&learner), Err("a learner cannot lead")),
        (MemberAction::Transfer, Some(&paused), Err("it is paused")),
        (MemberAction::Remove, Some(&leads), remove.clone()),
        (MemberAction::Remove, Some(&paused), remove),
        (MemberAction::Remove, Some(&removed), Err("it was removed, for ever")),
        (MemberAction::Restart, Some(&removed), Err("it was removed, for ever")),
        (MemberAction::Wipe, Some(&removed), Ok(Some(Command::Wipe { member: one }))),
    ] {
        assert_eq!(action.command(of), command, "{action:?} of {of:?}");
    }
    let keys: std::collections::BTreeSet<_> = MemberAction::all().map(MemberAction::key).collect();
    assert_eq!(keys.len(), MemberAction::all().count(), "no two actions have the same key");
}

#[test]
fn a_refused_membership_change_is_shown_with_the_error() {
    let html = render::<BreakPanel>(|| BreakProps {
        group: ActionGroup::Members,
        members: Rc::new(vec![
            member(1, Condition::Up),
            MemberSummary { standing: Standing::Learner, ..member(4, Condition::Up) },
        ]),
        refused: "m2 says: etcdserver: too many learner members in cluster".into(),
        ..break_props(None)
    });
    let said = "Not done: m2 says: etcdserver: too many learner members in cluster.";
    assert!(html.contains(said), "{html}");
    assert!(html.contains("before you add another.") && html.contains(">Promote m4<"), "{html}");
    assert!(html.contains("Promote: it has a vote."), "{html}");
    assert!(html.contains("aria-keyshortcuts=\"L\""), "{html}");
}

#[test]
fn the_editor_of_partitions_begins_with_the_leader_alone() {
    let html = render::<PartitionEditor>(|| PartitionProps {
        members: (1..=3).map(MemberNo).collect(),
        leader: Some(MemberNo(3)),
        disabled_reason: None,
        on_action: Callback::noop(),
    });
    assert!(html.contains("Side B keeps a majority."), "{html}");
    assert!(html.contains("aria-pressed=\"true\" aria-label=\"m3 on side A\""), "{html}");
}

#[test]
fn a_program_is_shown_with_its_links_and_its_lines_as_text() {
    let html = render::<Right>(|| {
        let (process, lines) = (lab_protocol::Process::Paused { pid: 1 }, ["<b>".into()].into());
        let calls = lab_protocol::state::NewestCalls {
            count: 3,
            lease: Some(255),
            watch: Some(("a/*".into(), 7)),
            write: Some("<i>=1".into()),
            is_hit: false,
        };
        let program = lab_protocol::state::ProgramState {
            copy: MemberNo(101),
            name: "app".into(),
            process,
            lines,
            calls,
            has_process: true,
        };
        let programs = vec![(program, vec!["m2".into()])];
        let summary = Rc::new(crate::model::Summary { programs, ..Default::default() });
        RightProps {
            summary,
            selected: None,
            has_story: true,
            disabled_reason: None,
            on_action: Callback::noop(),
        }
    });
    for words in [
        "Program p1 is paused.",
        "Links with a fault: m2",
        "&lt;b&gt;",
        ">ff<",
        "a/*",
        "&lt;i&gt;=1",
    ] {
        assert!(html.contains(words), "{words} in {html}");
    }
}

#[test]
fn results_are_shown_as_ok_failed_or_unknown() {
    let html = render::<Clients>(|| {
        let states = [OperationState::Ok, OperationState::Failed, OperationState::Unknown];
        let results = (1..).zip(states).map(|(op, state)| ResultSummary {
            op,
            what: "put greeting hello".into(),
            member: MemberNo(1),
            state,
            detail: "2.1 ms".into(),
        });
        ClientsProps {
            followed_key: None,
            members: vec![MemberNo(1)],
            workload: WorkloadSpec::default(),
            results: Rc::new(results.collect()),
            disabled_reason: None,
            on_action: Callback::noop(),
        }
    });
    for word in [">ok<", ">failed<", ">unknown<", ">running<", ">50/s<"] {
        assert!(html.contains(word), "{word} in {html}");
    }
    assert!(html.contains("A read is never out of date"), "{html}");
}

#[test]
fn every_link_has_a_button_with_a_description() {
    let html = render::<Links>(|| {
        let link = |from, to, condition| LinkSummary {
            link: Link { from: MemberNo(from), to: MemberNo(to) },
            condition,
            sent: 5,
            lost: 1,
        };
        LinksProps {
            members: vec![MemberNo(1), MemberNo(2)],
            links: Rc::new(vec![
                link(1, 2, LinkCondition::Open),
                link(2, 1, LinkCondition::Cut),
                link(3, 1, LinkCondition::Cut),
            ]),
            disabled_reason: None,
            on_action: Callback::noop(),
        }
    });
    assert!(html.contains("aria-label=\"m1 to m2: open, press to cut it\""), "{html}");
    assert!(html.contains("aria-label=\"m2 to m1: cut, press to heal it\""), "{html}");
    assert!(html.contains("1 of 2 cut"), "{html}");
}

#[test]
fn the_bar_under_the_tape_says_how_far_it_looks_back() {
    let html = render::<TapeBar>(|| TapeBarProps {
        moment_micros: Some(48_000_000),
        ..tape_bar_props(None)
    });
    assert!(html.contains("12 s before now"), "{html}");
    assert!(html.contains("Back to now") && html.contains(">48.0 s<"), "{html}");
}

#[test]
fn now_cannot_be_chosen_while_the_lab_returns_to_a_moment() {
    let html = render::<TapeBar>(|| TapeBarProps {
        moment_micros: Some(48_000_000),
        branching: true,
        ..tape_bar_props(Some(Pace::default()))
    });
    assert!(!html.contains("Back to now"), "{html}");
    assert!(html.contains(">the lab returns to this moment<"), "{html}");
}

fn tape_bar_props(pace: Option<Pace>) -> TapeBarProps {
    TapeBarProps {
        label: "Tape".into(),
        now_micros: 60_000_000,
        moment_micros: None,
        oldest_micros: 0,
        span_seconds: 30,
        landmarks: (true, false),
        pace,
        branching: false,
        newest_step: String::new(),
        connection: Connection::Live,
        end_micros: None,
        episodes: Vec::new(),
        until_micros: 60_000_000,
        pointer_callbacks: PointerCallbacks {
            press_tape: Callback::noop(),
            over_tape: Callback::noop(),
        },
        on_action: Callback::noop(),
    }
}

#[test]
fn only_a_simulated_lab_has_a_speed() {
    let html = render::<TapeBar>(|| tape_bar_props(None));
    assert!(html.contains(">Hold<") && !html.contains("0.01×"), "{html}");
    let html = render::<TapeBar>(|| tape_bar_props(Some(Pace { paused: true, ..Pace::default() })));
    assert!(html.contains(">Go on<") && html.contains("0.01×"), "{html}");
    assert!(html.contains(">paused<") && html.contains(">1:00.000<"), "{html}");
}

#[test]
fn the_top_bar_shows_live_replay_or_reconnecting() {
    fn top(connection: Connection, may_command: bool) -> TopProps {
        TopProps {
            scenario: None,
            drill: None,
            run: "r".into(),
            engine: Some(EngineKind::Simulation),
            has_tls: false,
            has_users: false,
            cluster: Some(0xcdf8_1819_4e3a_0001),
            connection,
            may_command,
            past: false,
            menu: yew::Html::default(),
            is_viewer: false,
            drawer: false,
            terminal: false,
            on_action: Callback::noop(),
        }
    }
    assert!(render::<Top>(|| top(Connection::Live, true)).contains("</i>Live<"));
    assert!(render::<Top>(|| top(Connection::Live, false)).contains("</i>Replay<"));
    assert!(render::<Top>(|| top(Connection::Lost, true)).contains("</i>Reconnecting<"));
    let html = render::<Top>(|| top(Connection::Live, true));
    assert!(html.contains("cluster cdf8 1819 4e3a") && html.contains(">simulated<"), "{html}");
    assert!(!html.contains("TLS"), "{html}");
    let secured = || TopProps { has_tls: true, has_users: true, ..top(Connection::Live, true) };
    assert!(render::<Top>(secured).contains(">TLS and users<"));
}

#[test]
fn a_line_of_the_story_has_its_time_and_highlighted_names() {
    let html = render::<StoryItem>(|| StoryItemProps {
        class: "fault-line",
        at: 18_204_000,
        text: "You crashed m3, the leader of term 7.".into(),
        on_action: Callback::noop(),
    });
    assert!(html.contains("<time>18.20</time>"), "{html}");
    assert!(html.contains("<b>m3</b>") && html.contains("tag term0\">term 7</span>"), "{html}");
}

#[test]
fn two_leaders_of_one_term_are_marked_as_a_fault() {
    let html = render::<Counters>(|| CountersProps { writes: (912, 0, 0), leaders: 2 });
    assert!(html.contains("class=\"fault\">2<"), "{html}");
    assert!(!html.contains("unknown"), "{html}");
}

#[test]
fn without_a_session_the_page_names_the_address_to_open() {
    let html = render::<NoSession>(|| NoSessionProps { origin: "http://127.0.0.1:8080".into() });
    assert!(html.contains("Open the link that the lab printed"), "{html}");
    assert!(html.contains("http://127.0.0.1:8080/#token=…"), "{html}");
}

#[test]
fn a_line_of_the_terminal_has_its_result() {
    let html = render::<Terminal>(|| {
        let said = |code| {
            let (out, errors) = ("a\n1\n".into(), "<no>\n".into());
            Some(LineResult::Said(TerminalOutput { id: CommandId(1), out, errors, code }))
        };
        let refused = Some(LineResult::Refused("there is no `bash` here".into()));
        let results = [None, said(0), said(3), refused, Some(LineResult::Done)];
        let line = |(id, result)| TerminalLine {
            id: CommandId(id),
            at_micros: 1,
            line: "raft-ctl get a".into(),
            result,
        };
        TerminalProps {
            recovery: Rc::default(),
            lines: Rc::new((1..).zip(results).map(line).collect()),
            variables: Rc::new(Vec::new()),
            disabled_reason: None,
            on_action: Callback::noop(),
        }
    });
    for expected in [
        "under way",
        "<pre translate=\"no\">a\n1</pre>",
        ">exit 0<",
        "&lt;no&gt;",
        ">exit 3<",
        "Not done:</b> there is no `bash` here",
        ">done<",
    ] {
        assert!(html.contains(expected), "{expected} in {html}");
    }
}

#[test]
fn the_terminal_is_a_log_and_lists_its_variables() {
    let html = render::<Terminal>(|| TerminalProps {
        recovery: Rc::default(),
        lines: Rc::new(Vec::new()),
        variables: Rc::new(vec![("$M1".into(), "127.0.0.1:2379".into())]),
        disabled_reason: Some("this is a recording"),
        on_action: Callback::noop(),
    });
    assert!(html.contains("role=\"log\""), "{html}");
    assert!(html.contains(">$M1</dt><dd translate=\"no\">127.0.0.1:2379</dd>"), "{html}");
    assert!(html.contains("placeholder=\"this is a recording\""), "{html}");
}

#[test]
fn the_picture_of_a_restore_has_the_old_cluster_the_file_and_the_lost_writes() {
    let html = render::<Recovery>(|| {
        let file = FileSheet {
            name: "a.db".into(),
            integrity: lab_protocol::Integrity::Verified,
            facts: "revision 1204, 53 kB".into(),
            origin: "saved from m1".into(),
            keys: Keys { names: vec!["<b>order/1".into()], has_more: false },
            restored: Vec::new(),
            was_refused: false,
            stops_members: true,
            would_lose: 0,
        };
        let (id, harm) = (Some(0xcdf8_1819_0000_0000), "All disks are gone.".into());
        let recovery = Rc::new(RecoverySummary {
            old: Some(ClusterFrame { id, board: Default::default(), runs: false, harm }),
            files: vec![file],
            missing: MissingWrites {
                fate: WriteFate::Lost,
                count: 46,
                writes: vec![ShownWrite { key: "order/2".into(), effect: KeyEffect::Put }],
                ..MissingWrites::default()
            },
            ..RecoverySummary::default()
        });
        let summary = Rc::new(crate::model::Summary { recovery, ..Default::default() });
        PictureProps { summary, disabled_reason: None, on_action: Callback::noop() }
    });
    for expected in [
        "id cdf8",
        "All disks are gone.",
        ">&lt;b&gt;order/1<",
        ">hash verified<",
        "Stop all and restore",
        "missing is-lost",
        ">order/2<",
        "and 45 more",
        "Not begun.",
    ] {
        assert!(html.contains(expected), "{expected} in {html}");
    }
}
