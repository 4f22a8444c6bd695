//! Tests that the story describes events with the expected sentences.

use node_protocol::{ClusterId, Index, MemberId, telemetry::Traced};

use super::*;
use crate::{
    CheckResult, Ended, Judgement, LinkCondition, MemberPlan, MixSpec, Numbered, Process,
    SIMULATION, Verdict,
};

struct TestLab {
    state: LabState,
    at_millis: u64,
}

impl TestLab {
    fn new() -> Self {
        let mut lab = Self { state: LabState::default(), at_millis: 0 };
        let members = (1..=3)
            .map(|n| MemberPlan {
                member: MemberNo(n),
                client_url: String::new(),
                peer_url: String::new(),
            })
            .collect();
        lab.event(Event::RunStarted {
            run: "r".into(),
            seed: 1,
            version: String::new(),
            engine: "raft-node".into(),
            token: String::new(),
            wall_millis: 0,
            members,
        });
        for n in 1..=3u8 {
            let member = MemberNo(n);
            lab.event(Event::Process { member, process: Process::Up { pid: 40 } });
            let id = MemberId(u64::from(n));
            lab.event(Event::Identified { member, id, cluster: ClusterId(9) });
        }
        lab
    }

    fn event(&mut self, event: Event) {
        self.at_millis += 10;
        let seq = self.state.seq + 1;
        let numbered = Numbered { seq, at_micros: self.at_millis * 1_000, event };
        self.state.apply(&numbered, true);
    }

    fn trace(&mut self, member: u8, event: TraceEvent) {
        let traced = Traced { seq: 0, at_micros: (self.at_millis + 10) * 1_000, event };
        self.event(Event::Trace { member: MemberNo(member), traced });
    }

    fn became(&mut self, member: u8, role: Role, term: u64) {
        self.trace(member, TraceEvent::Became { role, term: Term(term), why: String::new() });
    }

    fn status(&mut self, member: u8, role: Role, term: u64) {
        let status = Status {
            at_micros: 0,
            role,
            term: Term(term),
            vote: None,
            leader: None,
            first: Index(1),
            last: Index(3),
            persisted: Index(3),
            commit: Index(3),
            applied: Index(3),
            terms: Vec::new(),
            revision: node_protocol::Revision(1),
            tick_micros: 100_000,
            election_elapsed_ticks: 0,
            election_timeout_ticks: 13,
            promotable: true,
            voters: (1..=3).map(MemberId).collect(),
            learners: Vec::new(),
            progress: Vec::new(),
            waiting_proposals: 0,
            waiting_reads: 0,
            leases: 0,
            fsync_last_micros: 0,
            state_bytes: 0,
        };
        let status = Box::new(status);
        self.event(Event::Status { member: MemberNo(member), status });
    }

    fn ask(&mut self, command: Command) {
        self.event(Event::Asked {
            id: CommandId(self.at_millis),
            by: CommandSource::Page,
            command,
        });
    }

    fn tail(&self, lines: usize) -> Vec<&str> {
        let story = &self.state.story.lines;
        story.iter().skip(story.len() - lines).map(|line| line.text.as_str()).collect()
    }
}

#[test]
fn a_crash_and_an_election_are_described_step_by_step() {
    let mut lab = TestLab::new();
    assert_eq!(
        lab.tail(2),
        [
            "A new cluster: m1, m2 and m3. Each is a real process of raft-node.",
            "m1, m2 and m3 start."
        ]
    );
    lab.became(3, Role::Leader, 7);
    lab.status(3, Role::Leader, 7);
    lab.status(1, Role::Follower, 7);
    lab.ask(Command::Crash { member: MemberNo(3) });
    let process = Process::Down { ended: Ended::Signal { number: 9 }, asked: true, wiped: false };
    lab.event(Event::Process { member: MemberNo(3), process });
    lab.at_millis += 1_290;
    lab.became(1, Role::PreCandidate, 7);
    let granted = |pre_vote| TraceEvent::VoteHeard {
        from: MemberId(2),
        term: Term(8),
        pre: pre_vote,
        granted: true,
    };
    lab.trace(1, granted(true));
    lab.became(1, Role::Candidate, 8);
    let voted = TraceEvent::VoteCast {
        candidate: MemberId(1),
        term: Term(8),
        pre: false,
        granted: true,
        why: String::new(),
    };
    lab.trace(2, voted);
    lab.trace(1, granted(false));
    assert_eq!(lab.state.story.ballots[&MemberNo(1)].granted.len(), 2);
    lab.became(1, Role::Leader, 8);
    assert!(lab.state.story.ballots.is_empty());
    assert_eq!(
        lab.tail(5),
        [
            "You crashed m3, the leader of term 7. It had no time to save anything. Its heartbeats \
             stop; writes wait for a new leader.",
            "m1 has heard nothing for a whole election timeout (1.30 s). It asks the others \
             whether it could win.",
            "m2 would vote for m1. m1 starts term 8 and votes for itself.",
            "m2 gives m1 its vote for term 8.",
            "m1 has 2 of 3 votes, a majority: it leads in term 8. The cluster had no leader \
             for 1.35 s.",
        ]
    );
}

#[test]
fn a_partition_is_one_line_and_so_are_two_cuts_between_the_same_members() {
    let mut lab = TestLab::new();
    let groups = [BTreeSet::from([MemberNo(1)]), BTreeSet::from([MemberNo(2), MemberNo(3)])];
    let all = [MemberNo(1), MemberNo(2), MemberNo(3)];
    let grudge = crate::Grudge::groups(&all, &groups);
    let cuts = grudge.cuts();
    lab.ask(Command::Partition { grudge });
    let id = CommandId(lab.at_millis - 10);
    for link in cuts {
        lab.event(Event::LinkChanged { link, condition: LinkCondition::Cut });
    }
    lab.event(Event::Done { id });
    assert_eq!(lab.tail(1), ["You split the network: m1 | m2 and m3."]);
    for (from, to) in [(2, 3), (3, 2)] {
        let link = Link { from: MemberNo(from), to: MemberNo(to) };
        lab.ask(Command::SetLink { link, condition: LinkCondition::Cut });
        lab.event(Event::LinkChanged { link, condition: LinkCondition::Cut });
    }
    assert_eq!(
        lab.tail(2),
        ["You split the network: m1 | m2 and m3.", "You cut both links between m2 and m3."]
    );
}

#[test]
fn cuts_that_separate_no_groups_are_not_a_partition() {
    let all = [MemberNo(1), MemberNo(2), MemberNo(3)];
    let link = |from, to| Link { from: MemberNo(from), to: MemberNo(to) };
    assert_eq!(sides(&all, &[link(1, 2)]), None);
    assert_eq!(sides(&all, &[link(1, 2), link(2, 1)]), None, "m3 still reaches m1 and m2");
    assert_eq!(sides(&all, &[]).map(|sides| sides.len()), Some(1));
}

#[test]
fn a_late_trace_is_inserted_at_its_time() {
    let mut lab = TestLab::new();
    lab.event(Event::Note { text: "later".into() });
    let at_micros = (lab.at_millis - 5) * 1_000;
    let event = TraceEvent::Fatal { why: "its disk is gone".into() };
    let before = lab.state.story.revision();
    lab.event(Event::Trace { member: MemberNo(1), traced: Traced { seq: 1, at_micros, event } });
    assert_eq!(lab.tail(2), ["m1 must stop: its disk is gone.", "later"]);
    assert!(lab.state.story.revision() > before);
}

#[test]
fn an_election_that_is_reported_late_is_in_the_story() {
    let mut lab = TestLab::new();
    lab.became(1, Role::Leader, 2);
    lab.status(1, Role::Leader, 2);
    let elected = (lab.at_millis - 5) * 1_000;
    lab.became(1, Role::Follower, 3);
    let event = TraceEvent::Became { role: Role::Leader, term: Term(3), why: String::new() };
    let traced = Traced { seq: 1, at_micros: elected, event };
    lab.event(Event::Trace { member: MemberNo(2), traced });
    assert!(lab.tail(3).contains(&"m2 leads in term 3."), "{:?}", lab.tail(3));
}

#[test]
fn a_cluster_that_has_a_leader_is_not_called_leaderless() {
    let pause = |lab: &mut TestLab, n, paused| {
        let process = if paused { Process::Paused { pid: 40 } } else { Process::Up { pid: 40 } };
        lab.event(Event::Process { member: MemberNo(n), process });
    };
    // m1 is paused and m2 is elected. m1 resumes and learns of the new leader. A minute later m3
    // becomes leader.
    let mut lab = TestLab::new();
    lab.became(1, Role::Leader, 2);
    lab.status(1, Role::Leader, 2);
    pause(&mut lab, 1, true);
    lab.at_millis += 990;
    lab.became(2, Role::Leader, 3);
    assert_eq!(lab.tail(1), ["m2 leads in term 3. The cluster had no leader for 1.00 s."]);
    pause(&mut lab, 1, false);
    lab.became(1, Role::Follower, 3);
    lab.status(1, Role::Follower, 3);
    lab.status(2, Role::Leader, 3);
    lab.at_millis += 60_000;
    lab.became(3, Role::Leader, 4);
    assert_eq!(lab.tail(1), ["m3 leads in term 4."]);
    // m3 is paused for less than an election timeout and remains the leader.
    lab.became(2, Role::Follower, 4);
    lab.status(2, Role::Follower, 4);
    lab.status(3, Role::Leader, 4);
    pause(&mut lab, 3, true);
    pause(&mut lab, 3, false);
    lab.at_millis += 60_000;
    lab.became(1, Role::Leader, 5);
    assert_eq!(lab.tail(1), ["m1 leads in term 5."]);
}

#[test]
fn a_refusal_names_the_candidate_that_has_the_vote() {
    let mut lab = TestLab::new();
    let voted = TraceEvent::VoteCast {
        candidate: MemberId(3),
        term: Term(8),
        pre: false,
        granted: false,
        why: format!("has voted for {} in term 8", MemberId(1)),
    };
    lab.trace(2, voted);
    assert_eq!(lab.tail(1), ["m2 does not vote for m3: it has already voted for m1 in term 8."]);
}

#[test]
fn the_story_gives_the_real_reason_of_an_election() {
    for (why, expected) in [
        (
            "heard nothing for a whole election timeout",
            "m1 has heard nothing for a whole election timeout (1.30 s). It asks the others \
             whether it could win.",
        ),
        (
            "it was told to campaign",
            "m1 asks the others whether it could win: it was told to campaign.",
        ),
        (
            "the cluster is new and a quorum is connected",
            "m1 asks the others whether it could win: the cluster is new and a quorum is connected.",
        ),
    ] {
        let mut lab = TestLab::new();
        lab.status(1, Role::Follower, 1);
        let (role, term) = (Role::PreCandidate, Term(1));
        lab.trace(1, TraceEvent::Became { role, term, why: why.into() });
        assert_eq!(lab.tail(1), [expected]);
    }
}

#[test]
fn durations_have_a_readable_unit() {
    for (micros, expected) in
        [(340_900, "340 ms"), (1_020_000, "1.02 s"), (59_999_999, "59.99 s"), (75_000_000, "75 s")]
    {
        assert_eq!(format_duration(micros), expected);
    }
}

#[test]
fn the_story_is_bounded() {
    let mut lab = TestLab::new();
    for n in 0..2 * MAX_LINES {
        lab.event(Event::Note { text: n.to_string() });
    }
    assert_eq!(lab.state.story.lines.len(), MAX_LINES);
    assert_eq!(lab.tail(1), [(2 * MAX_LINES - 1).to_string()]);
}

#[test]
fn the_story_names_a_simulation_and_the_failed_check() {
    let mut lab = TestLab::new();
    let plan =
        |n| MemberPlan { member: MemberNo(n), client_url: String::new(), peer_url: String::new() };
    lab.event(Event::RunStarted {
        run: "sim-7".into(),
        seed: 7,
        version: String::new(),
        engine: SIMULATION.into(),
        token: String::new(),
        wall_millis: 0,
        members: vec![plan(1), plan(2)],
    });
    lab.event(Event::Process { member: MemberNo(1), process: Process::Up { pid: 0 } });
    let check = |check: &str, judgement| CheckResult {
        check: "name".into(),
        rule: check.into(),
        judgement,
        because: "5 is missing".into(),
        evidence: vec![],
    };
    let checks = vec![
        check("one leader in each term", Judgement::Valid),
        check("all writes are kept", Judgement::Invalid),
    ];
    lab.event(Event::Judged(Box::new(Verdict::of("sim-7", checks))));
    assert_eq!(
        lab.tail(4),
        [
            "A new cluster: m1 and m2. It is a simulation with seed 7: the members run the real \
             code; time, network and disks are simulated.",
            "m1 starts.",
            "The run is judged: invalid.",
            "This did not hold: all writes are kept. 5 is missing",
        ]
    );
}

#[test]
fn a_wiped_member_that_refuses_to_start_is_explained_without_its_log() {
    let mut lab = TestLab::new();
    lab.status(2, Role::Follower, 2);
    let process = |lab: &mut TestLab, process| {
        lab.event(Event::Process { member: MemberNo(2), process });
    };
    let down = |asked, wiped| Process::Down { ended: Ended::Exit { code: 1 }, asked, wiped };
    process(&mut lab, down(true, false));
    process(&mut lab, down(true, true));
    let error = format!("member {} has already been bootstrapped: m1 knows it", MemberId(2));
    // The second start follows an exit that is not marked as wiped.
    for _ in 0..2 {
        process(&mut lab, Process::Up { pid: 0 });
        process(&mut lab, down(false, false));
        lab.event(Event::Note { text: format!("m2 ended; its last lines: INFO a | {error}") });
        assert_eq!(
            lab.tail(3),
            [
                "m2 starts again: an empty disk.",
                "m2 ended by itself, code 1.",
                "m2 refuses to start: the others know it, but its disk is empty. It has lost its \
                 votes and its log, so it must be removed, and a new member added."
            ]
        );
    }
    lab.ask(Command::UndoFaults);
    lab.event(Event::Done { id: CommandId(lab.at_millis - 10) });
    assert_eq!(lab.tail(1), ["You undid the faults, but a wiped disk stays empty."]);
    process(&mut lab, Process::Up { pid: 0 });
    lab.status(2, Role::Follower, 1);
    assert!(!lab.state.members[&MemberNo(2)].has_lost_disk, "it runs, so it has data again");
}

#[test]
fn only_the_last_line_of_a_process_is_shown() {
    let mut lab = TestLab::new();
    lab.event(Event::Note { text: "m2 ended by itself; its last lines: a | b | disk full".into() });
    assert_eq!(lab.tail(1), ["The last output of m2: disk full"]);
}

#[test]
fn a_refusal_is_explained_and_a_timeout_is_not_called_a_refusal() {
    for (why, start, end) in [
        ("m1 is up", "Not done: m1 is up", "up."),
        ("too many learner members in cluster", "Not done: ", "before you add another."),
        ("which is in sync with leader", "Not done: ", "has the leader's log."),
        ("etcdserver: unhealthy cluster", "Not done: ", "a change of the members."),
        ("member 77 has already been bootstrapped", "Not done: a member", "must be replaced."),
        ("timed out; the change may still happen", "Not confirmed: ", "may still happen."),
    ] {
        let mut lab = TestLab::new();
        lab.event(Event::Refused { id: CommandId(1), why: why.into() });
        let line = lab.tail(1)[0];
        assert!(line.starts_with(start) && line.ends_with(end), "{line}");
    }
}

#[test]
fn clients_that_never_ran_do_not_stop() {
    let no_sequences = MixSpec { clients: 7, ..MixSpec::idle() };
    let mut sequences = MixSpec { rate: 5, clients: 2, ..MixSpec::idle() };
    sequences.shares = crate::Shares { register: 1, ..Default::default() };
    for (spec, expected) in [
        (WorkloadSpec { keys: 3, ..WorkloadSpec::idle() }, vec![]),
        (
            WorkloadSpec {
                sequences: no_sequences,
                reads_per_second: 0,
                ..WorkloadSpec::default()
            },
            vec!["Clients start 50 writes a second."],
        ),
        (
            WorkloadSpec { sequences, ..WorkloadSpec::idle() },
            vec!["2 clients begin 5 mixed operations a second: register."],
        ),
    ] {
        let mut lab = TestLab::new();
        let before = lab.state.story.lines.len();
        lab.event(Event::WorkloadChanged { spec });
        assert_eq!(lab.tail(lab.state.story.lines.len() - before), expected);
    }
}

#[test]
fn the_round_trip_of_a_scenario_is_no_fault() {
    let delayed = |millis| LinkCondition::Delayed { millis, jitter_millis: 0 };
    let set = |lab: &mut TestLab, condition| {
        let link = Link { from: MemberNo(1), to: MemberNo(2) };
        let (id, command) = (CommandId(lab.at_millis), Command::SetLink { link, condition });
        lab.event(Event::Asked { id, by: CommandSource::Drill, command });
        lab.event(Event::LinkChanged { link, condition });
        lab.event(Event::Done { id });
    };
    let mut lab = TestLab::new();
    set(&mut lab, delayed(20));
    lab.event(Event::Step { number: 1, text: "undo faults".into() });
    set(&mut lab, LinkCondition::Open);
    set(&mut lab, delayed(20));
    assert_eq!(lab.tail(2), ["m1, m2 and m3 start.", "Step 1: undo faults"]);
    assert!(lab.state.tape.faults.is_empty());
    set(&mut lab, delayed(300));
    assert!(lab.state.is_link_usual(delayed(20)) && !lab.state.is_link_usual(delayed(300)));
    assert_eq!(lab.state.tape.faults.len(), 1);
    assert!(lab.tail(1)[0].starts_with("The scenario slowed the link from m1 to m2"));

    let mut lab = TestLab::new();
    lab.event(Event::Step { number: 1, text: "delay".into() });
    set(&mut lab, delayed(20));
    assert!(!lab.state.is_link_usual(delayed(20)), "a delay in a step is a fault");
}

#[test]
fn an_observed_cluster_is_not_called_new() {
    let mut lab = TestLab::new();
    let member = MemberNo(1);
    lab.event(Event::RunStarted {
        run: String::new(),
        seed: 0,
        version: String::new(),
        engine: EngineKind::observed("3.5.0"),
        token: String::new(),
        wall_millis: 0,
        members: vec![MemberPlan { member, client_url: String::new(), peer_url: String::new() }],
    });
    assert_eq!(lab.tail(1), ["The lab observes a cluster: m1."]);
}

#[test]
fn no_client_reconnects_to_a_member_that_is_down() {
    let mut lab = TestLab::new();
    let process = Process::Down { ended: Ended::Signal { number: 9 }, asked: true, wiped: false };
    lab.event(Event::Process { member: MemberNo(2), process });
    for (to, is_told) in [(2, false), (3, true)] {
        let (client, before) = (crate::ClientNo(1), lab.state.story.clone());
        lab.event(Event::Reconnected { client, from: MemberNo(1), to: MemberNo(to) });
        assert_eq!(lab.state.story != before, is_told, "m{to}");
    }
}
