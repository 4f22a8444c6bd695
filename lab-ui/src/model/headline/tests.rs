//! Plays scripts of events, and checks each kind of sentence of the headline.

use lab_protocol::state::Pace;
use lab_protocol::{
    Answer, Call, ClientNo, Command, Ended, EngineKind, Event, Fault, Integrity, Link,
    LinkCondition, MemberNo, Numbered, OpId, Outcome, Process, SnapshotFile, TelemetryState,
    WorkloadSpec,
};
use node_protocol::{ClusterId, MemberId, Role, Status, Term};

use super::*;
use crate::model::fixtures::{plan, run_started};
use crate::model::quorum::Quorum;
use crate::model::{Connection, Summary};

/// A lab with three voters.
struct Lab {
    state: LabState,
    at_millis: u64,
    last_op: u64,
}

const M1: MemberNo = MemberNo(1);
const M2: MemberNo = MemberNo(2);
const M3: MemberNo = MemberNo(3);

impl Lab {
    /// The processes run and have not reported yet.
    fn started() -> Self {
        let mut lab = Self { state: LabState::default(), at_millis: 0, last_op: 0 };
        lab.event(run_started("", (1..=3).map(plan)));
        for no in 1..=3 {
            lab.join(no);
        }
        lab
    }

    /// m1 leads in term 2, and writes have succeeded for a second.
    fn healthy() -> Self {
        let mut lab = Self::started();
        lab.elect(1, 2).event(Event::WorkloadChanged { spec: WorkloadSpec::default() });
        lab.succeed(1_000);
        lab
    }

    fn event(&mut self, event: Event) -> &mut Self {
        let (seq, at_micros) = (self.state.seq + 1, self.at_millis * 1_000);
        self.state.apply(&Numbered { seq, at_micros, event }, true);
        self
    }

    fn pass(&mut self, millis: u64) -> &mut Self {
        self.at_millis += millis;
        self.event(Event::Traffic { links: Vec::new() })
    }

    fn join(&mut self, no: u8) -> &mut Self {
        let (member, id) = (MemberNo(no), MemberId(no.into()));
        self.up(no).event(Event::Identified { member, id, cluster: ClusterId(1) })
    }

    fn process(&mut self, no: u8, process: Process) -> &mut Self {
        self.event(Event::Process { member: MemberNo(no), process })
    }

    fn up(&mut self, no: u8) -> &mut Self {
        self.pass(1).process(no, Process::Up { pid: 1 })
    }

    fn down(&mut self, no: u8, asked: bool, wiped: bool) -> &mut Self {
        self.process(no, Process::Down { ended: Ended::Exit { code: 1 }, asked, wiped })
    }

    fn crash(&mut self, no: u8) -> &mut Self {
        self.down(no, true, false)
    }

    fn wipe(&mut self, no: u8) -> &mut Self {
        self.crash(no).down(no, true, true)
    }

    fn report(&mut self, no: u8, role: Role, term: u64, leader: Option<u64>) -> &mut Self {
        let (term, leader) = (Term(term), leader.map(MemberId));
        let voters = (1..=3).map(MemberId).collect();
        let status = Box::new(Status { role, term, leader, voters, ..Status::default_at(0) });
        self.event(Event::Status { member: MemberNo(no), status })
    }

    /// The leader m1 reports this configuration.
    fn configure(&mut self, voters: &[u64], learners: &[u64]) -> &mut Self {
        let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
        let (role, term, voters, learners) = (Role::Leader, Term(2), ids(voters), ids(learners));
        let status = Box::new(Status { role, term, voters, learners, ..Status::default_at(0) });
        self.event(Event::Status { member: M1, status })
    }

    /// All members that run follow this leader.
    fn elect(&mut self, leader: u8, term: u64) -> &mut Self {
        for no in 1..=3 {
            if matches!(self.state.members[&MemberNo(no)].process, Process::Up { .. }) {
                let role = if no == leader { Role::Leader } else { Role::Follower };
                self.report(no, role, term, Some(leader.into()));
            }
        }
        self
    }

    fn links(&mut self, one: u8, others: &[u8], condition: LinkCondition) -> &mut Self {
        for (from, to) in others.iter().flat_map(|&other| [(one, other), (other, one)]) {
            let link = Link { from: MemberNo(from), to: MemberNo(to) };
            self.event(Event::LinkChanged { link, condition });
        }
        self
    }

    fn cut(&mut self, one: u8, others: &[u8]) -> &mut Self {
        self.links(one, others, LinkCondition::Cut)
    }

    fn inject(&mut self, fault: Fault) -> &mut Self {
        self.event(Event::FaultBegan { fault, until_micros: None })
    }

    /// Begins a write through this member.
    fn write(&mut self, no: u8) -> &mut Self {
        self.last_op += 1;
        let (op, call) = (OpId(self.last_op), Call::Delete { key: "k".into() });
        self.event(Event::Invoked { op, client: ClientNo(1), member: MemberNo(no), call })
    }

    fn acknowledge(&mut self) -> &mut Self {
        let outcome = Outcome::Ok(Answer { revision: 2, term: 2, value: None, number: 0 });
        self.event(Event::Returned { op: OpId(self.last_op), outcome })
    }

    /// Writes succeed for this time.
    fn succeed(&mut self, millis: u64) -> &mut Self {
        for _ in 0..millis / 20 {
            self.pass(18).write(2).pass(2).acknowledge();
        }
        self
    }

    /// Writes fail at once, for a second.
    fn fail(&mut self, error: &str) -> &mut Self {
        for _ in 0..50 {
            let outcome = Outcome::Fail { error: error.into() };
            let op = OpId(self.write(2).last_op);
            self.event(Event::Returned { op, outcome }).pass(20);
        }
        self
    }

    /// A write waits for this time.
    fn wait(&mut self, millis: u64) -> &mut Self {
        self.write(2).pass(millis)
    }

    fn stop_time(&mut self) -> &mut Self {
        for member in [M1, M2, M3] {
            self.inject(Fault::FrozenClock { member });
        }
        self.links(1, &[2, 3], LinkCondition::Held).links(2, &[3], LinkCondition::Held)
    }

    fn headline(&self) -> Headline {
        Headline::of(&self.state, false)
    }
}

/// Writes a headline as `title | text | buttons`.
fn line(headline: &Headline) -> String {
    let labels: Vec<_> = headline.offers.iter().map(|offer| offer.label.as_str()).collect();
    let title = format!("{} {}", headline.title, headline.measured);
    format!("{} | {} | {}", title.trim(), headline.text, labels.join(", ")).trim().to_owned()
}

type Script = fn(&mut Lab) -> &mut Lab;

/// Plays each script on a healthy lab, and compares the headlines.
fn check(fogged: bool, cases: &[(Script, &str)]) {
    for (script, expected) in cases {
        let headline = Headline::of(&script(&mut Lab::healthy()).state, fogged);
        assert_eq!(line(&headline), *expected);
        assert!(headline.text.len() + headline.hint.len() <= 125, "too long: {expected}");
    }
}

#[test]
fn the_title_follows_the_measured_writes() {
    check(
        false,
        &[
            (|lab| lab, "Clients can write | m1 leads in term 2. | Crash the leader"),
            (|lab| lab.wait(900), "Clients can write | m1 leads in term 2. | Crash the leader"),
            (
                |lab| lab.wait(1_200),
                "Writes wait 1.2 s so far | m1 leads in term 2. The clients' writes get no \
                 answer. |",
            ),
            (
                |lab| lab.wait(1_200).acknowledge(),
                "Clients can write | m1 leads in term 2. | Crash the leader",
            ),
            (
                |lab| (0..8).fold(lab, |lab, _| lab.wait(300).acknowledge()),
                "Writes are slow 300 ms each | m1 leads in term 2. The clients' writes are \
                 acknowledged late. | Crash the leader",
            ),
            (
                |lab| lab.event(Event::WorkloadChanged { spec: WorkloadSpec::idle() }).pass(4_000),
                "No client writes now | m1 leads in term 2. | Start the clients",
            ),
            (
                |lab| lab.pass(4_000).wait(5),
                "No client writes now | m1 leads in term 2. | Crash the leader",
            ),
            (
                |lab| lab.fail("refused").fail("refused"),
                "Clients cannot write | m1 leads in term 2. The clients' writes fail. |",
            ),
            (
                |lab| lab.fail("mvcc: database space exceeded"),
                "Clients cannot write | The database has reached its quota. Writes are refused \
                 until space is freed and the alarm NOSPACE is disarmed. | List the alarms",
            ),
            (
                |lab| lab.fail("etcdserver: corrupt cluster"),
                "Clients cannot write | The data of the members differs. Writes are refused while \
                 the alarm CORRUPT is active. | List the alarms",
            ),
            (
                |lab| lab.write(3).succeed(1_100),
                "Only some writes succeed | m1 leads in term 2. Writes through m3 get no answer. |",
            ),
        ],
    );
}

#[test]
fn a_slow_disk_keeps_one_title_between_its_acknowledgements() {
    let mut lab = Lab::healthy();
    lab.inject(Fault::SlowSync { member: M1, millis: 700 }).wait(700).acknowledge();
    for _ in 0..5 {
        assert_eq!(lab.wait(700).headline().title, "Writes are slow");
        assert_eq!(lab.acknowledge().headline().title, "Writes are slow");
    }
    assert_eq!(
        lab.headline().text,
        "m1 leads in term 2. m1's disk is slow: each fsync takes 700 ms longer."
    );
    assert_eq!(lab.wait(3_000).headline().title, "Writes wait");
}

#[test]
fn a_delay_goes_before_the_slow_disk_of_a_follower() {
    let mut lab = Lab::healthy();
    lab.inject(Fault::SlowSync { member: MemberNo(3), millis: 20 });
    lab.links(1, &[2, 3], LinkCondition::Delayed { millis: 400, jitter_millis: 0 });
    for _ in 0..8 {
        lab.wait(800).acknowledge();
    }
    let text = lab.headline().text;
    assert!(text.contains("400") && !text.contains("disk"), "{text}");
}

#[test]
fn each_phase_of_an_election_has_its_reason() {
    check(
        false,
        &[
            (
                |lab| lab.crash(1),
                "Writes wait 0.0 s so far | m1, the leader of term 2, is down. The others notice \
                 it only after an election timeout. | Restart m1",
            ),
            (
                |lab| lab.crash(1).wait(600),
                "Writes wait 0.6 s so far | m1, the leader of term 2, is down. The others notice \
                 it only after an election timeout. | Restart m1",
            ),
            (
                |lab| lab.process(1, Process::Paused { pid: 1 }).wait(100),
                "Writes wait 0.1 s so far | m1, the leader of term 2, is paused. The others \
                 notice it only after an election timeout. | Resume m1",
            ),
            (
                |lab| lab.crash(1).pass(4_000).report(2, Role::PreCandidate, 2, None),
                "Clients cannot write | There is no leader. m2 asks the others whether it could \
                 win. | Restart m1",
            ),
            (
                |lab| lab.crash(1).wait(1_000).report(2, Role::Candidate, 3, None),
                "Writes wait 1.0 s so far | There is no leader. m2 asks for votes in term 3. | \
                 Restart m1",
            ),
            (
                |lab| {
                    lab.crash(1).wait(1_000).report(2, Role::Candidate, 3, None).report(
                        3,
                        Role::Candidate,
                        3,
                        None,
                    )
                },
                "Writes wait 1.0 s so far | There is no leader. m2 and m3 compete for the votes. \
                 | Restart m1",
            ),
            (
                |lab| lab.crash(1).wait(100).up(1),
                "Writes wait 0.1 s so far | There is no leader yet. After an election timeout, a \
                 member asks for votes. |",
            ),
            (
                |lab| {
                    lab.crash(1)
                        .inject(Fault::FrozenClock { member: M2 })
                        .inject(Fault::FrozenClock { member: M3 })
                        .wait(100)
                },
                "Writes wait 0.1 s so far | There is no leader. The clocks stand still, so no \
                 election timeout ends. | Restart m1",
            ),
            (
                |lab| lab.crash(1).wait(1_300).elect(2, 3).acknowledge(),
                "Clients can write | m2 leads in term 3. m1 is down, but the others are a \
                 majority. | Restart m1",
            ),
        ],
    );
    assert_eq!(
        line(&Lab::started().headline()),
        "Clients cannot write | No member has reported yet. |"
    );
}

#[test]
fn a_lost_majority_and_a_blocked_leader_are_named() {
    check(
        false,
        &[
            (
                |lab| lab.crash(2).crash(3),
                "Clients cannot write | Only 1 of 3 voters runs; a majority is 2. m1 still says \
                 that it leads in term 2. | Restart m2",
            ),
            (
                |lab| lab.crash(1).crash(2).crash(3),
                "Clients cannot write | No voter runs. No leader can be elected. | Restart m1",
            ),
            (
                |lab| lab.cut(1, &[2, 3]).cut(2, &[3]).report(1, Role::Follower, 2, None),
                "Clients cannot write | No member reaches a majority of 2 working voters. No \
                 leader can be elected. | Heal the links",
            ),
            (
                |lab| lab.cut(1, &[2, 3]).wait(200),
                "Writes wait 0.2 s so far | m1 still says that it leads in term 2, but it is cut \
                 off from the majority. It cannot commit a write. | Heal the links",
            ),
            (
                |lab| {
                    lab.cut(1, &[2, 3])
                        .write(1)
                        .pass(1_000)
                        .report(2, Role::Leader, 3, Some(2))
                        .succeed(400)
                },
                "Only some writes succeed | m2 leads in term 3. Clients wait for m1, which still \
                 says that it leads in term 2. | Heal the links",
            ),
            (
                |lab| lab.links(1, &[2, 3], LinkCondition::Held).wait(200),
                "Writes wait 0.2 s so far | m1 leads in term 2, but its links hold the messages \
                 that it needs to reach a majority. | Heal the links",
            ),
            (
                |lab| lab.inject(Fault::StuckSync { member: M1 }).wait(200),
                "Writes wait 0.2 s so far | m1 leads in term 2, but its disk is stuck. Writes \
                 need a working disk or a new leader. | Repair the disk of m1",
            ),
            (
                |lab| {
                    lab.inject(Fault::StuckSync { member: M2 })
                        .inject(Fault::StuckSync { member: M3 })
                },
                "Clients cannot write | The disks of m2 and m3 are stuck, so no majority can \
                 store a write. m1 still says that it leads in term 2. | Repair the disk of m2",
            ),
            (
                |lab| lab.stop_time().pass(4_000),
                "No client writes now | Time stands still: no timer runs and no message arrives. \
                 Tick a member or deliver a message under Step by step. | Let time run",
            ),
            (
                |lab| lab.stop_time().wait(300).acknowledge().wait(900),
                "Writes wait 0.9 s so far | Time stands still: no timer runs and no message \
                 arrives. Tick a member or deliver a message under Step by step. | Let time run",
            ),
        ],
    );
}

#[test]
fn clients_of_a_member_without_a_leader_wait_although_another_member_leads() {
    check(
        false,
        &[
            (
                |lab| lab.cut(2, &[1, 3]).wait(900),
                "Writes wait 0.9 s so far | m1 leads in term 2. Clients wait for m2, which is cut \
                 off and cannot pass their writes on. | Heal the links",
            ),
            (
                |lab| lab.process(2, Process::Paused { pid: 1 }).wait(900),
                "Writes wait 0.9 s so far | m1 leads in term 2. Clients wait for m2, which is \
                 paused. Their connections to it stay open. | Resume m2",
            ),
            (
                |lab| lab.cut(1, &[2, 3]).report(2, Role::Leader, 3, Some(2)).succeed(400),
                "Clients can write | m2 leads in term 3. m1 still says that it leads in term 2, \
                 but it cannot commit. | Heal the links",
            ),
        ],
    );
}

#[test]
fn a_short_time_of_slow_writes_does_not_change_the_title() {
    let mut lab = Lab::healthy();
    for _ in 0..5 {
        assert_eq!(lab.wait(200).acknowledge().headline().title, "Clients can write");
    }
}

#[test]
fn a_member_does_not_count_after_wiped_disks_have_begun_without_it() {
    let words = |lab: &Lab| crate::model::quorum::Quorum::of(&lab.state).words;
    let mut lab = Lab::healthy();
    lab.crash(3).wipe(1).wipe(2).join(1).join(2).elect(2, 2);
    lab.join(3).report(3, Role::PreCandidate, 2, None).succeed(1_000);
    assert_eq!(words(&lab), "3 of 3 up, 2 working, 2 needed: no more may fail");
    assert_eq!(
        line(&Headline::of(&lab.state, false)),
        "Clients can write | m2 leads in term 2. Wiped disks have started the cluster again. m3 has \
         the old data, and cannot follow them. | Take a snapshot of m3"
    );
    assert!(
        line(&Headline::of(&lab.event(snapshot()).state, false)).ends_with("Show the snapshots")
    );
    assert_eq!(words(lab.elect(2, 2)), "3 of 3 up, 2 needed: one may fail");
}

#[test]
fn the_quorum_does_not_count_on_a_stuck_disk() {
    let mut lab = Lab::healthy();
    let quorum =
        crate::model::quorum::Quorum::of(&lab.inject(Fault::StuckSync { member: M3 }).state);
    assert_eq!(quorum.words, "3 of 3 up, 2 working, 2 needed: no more may fail");
}

#[test]
fn acknowledged_writes_win_over_an_obstacle() {
    let mut lab = Lab::healthy();
    lab.inject(Fault::StuckSync { member: M1 });
    assert_eq!(lab.succeed(100).headline().title, "Writes wait", "they were on their way");
    assert_eq!(lab.succeed(400).headline().title, "Clients can write");
}

#[test]
fn a_fault_that_stops_no_write_explains_itself() {
    const DELAYED: LinkCondition = LinkCondition::Delayed { millis: 30, jitter_millis: 5 };
    check(
        false,
        &[
            (
                |lab| lab.cut(2, &[3]),
                "Clients can write | m1 leads in term 2. Followers talk only to the leader. A \
                 broken link between them matters only in an election. | Crash the leader, Heal \
                 the links",
            ),
            (
                |lab| lab.cut(3, &[1, 2]),
                "Clients can write | m1 leads in term 2. m3 is cut off from it, but the others \
                 are a majority. | Heal the links",
            ),
            (
                |lab| lab.links(1, &[2], DELAYED),
                "Clients can write | m1 leads in term 2. Messages from m1 to m2 arrive 30 ms \
                 late. | Heal the links",
            ),
            (
                |lab| lab.links(1, &[2], LinkCondition::HalfOpen),
                "Clients can write | m1 leads in term 2. The link from m1 to m2 is disturbed. | \
                 Heal the links",
            ),
            (
                |lab| lab.links(MemberNo::CLIENTS.0, &[3], LinkCondition::Cut),
                "Clients can write | m1 leads in term 2. A link between the clients and a member \
                 has a fault. | Heal the links",
            ),
            (
                |lab| lab.process(3, Process::Paused { pid: 1 }),
                "Clients can write | m1 leads in term 2. m3 is paused, but the others are a \
                 majority. | Resume m3",
            ),
            (
                |lab| lab.inject(Fault::StuckSync { member: M3 }),
                "Clients can write | m1 leads in term 2. The disk of m3 is stuck, but a write \
                 needs only a majority of the disks. | Repair the disk of m3",
            ),
            (
                |lab| lab.inject(Fault::FullDisk { member: M3 }).down(3, false, false),
                "Clients can write | m1 leads in term 2. m3's disk is full. | End this fault",
            ),
            (
                |lab| lab.down(3, false, false),
                "Clients can write | m1 leads in term 2. m3 ended by itself. If it cannot start \
                 again, it must be replaced. | Restart m3, Remove m3",
            ),
        ],
    );
}

#[test]
fn a_wiped_member_is_replaced_and_never_restarted() {
    const WIPED: &str = "Clients can write | m1 leads in term 2. m3 lost its votes and its log with \
                         its disk, so it cannot rejoin. It must be replaced. | Replace m3: first \
                         remove it";
    check(
        false,
        &[
            (|lab| lab.wipe(3), WIPED),
            (|lab| lab.wipe(3).up(3), WIPED),
            (|lab| lab.wipe(3).up(3).down(3, false, false), WIPED),
            (
                |lab| lab.wipe(3).configure(&[1, 2], &[]),
                "Clients can write | m1 leads in term 2. m3 was removed and can never return. A \
                 new member can take its place. | Add a new member",
            ),
            (
                |lab| {
                    lab.event(Event::MemberDiscovered { plan: plan(4) })
                        .join(4)
                        .configure(&[1, 2, 3], &[4])
                },
                "Clients can write | m1 leads in term 2. m4 is a learner: it receives the log, \
                 but it has no vote. | Promote m4",
            ),
        ],
    );
    let mut lab = Lab::healthy();
    lab.crash(3).pass(9).configure(&[1, 2], &[]);
    assert_eq!(
        wording::process(&lab.state, &lab.state.members[&M3]),
        "ended, code 1",
        "not by its removal"
    );
    let mut lab = Lab::healthy();
    let remove = OfferedAction::Commands(vec![Command::RemoveMember { member: M3 }]);
    assert_eq!(lab.wipe(3).headline().offers[0].action, remove);
}

fn snapshot() -> Event {
    let (name, integrity) = ("a.db".into(), Integrity::Verified);
    Event::Snapshots(vec![SnapshotFile {
        name,
        bytes: 1,
        integrity,
        hash: 1,
        revision: 1,
        keys: 1,
    }])
}

#[test]
fn a_lost_majority_of_disks_leads_to_a_snapshot() {
    check(
        false,
        &[
            (
                |lab| lab.wipe(2).wipe(3),
                "Clients cannot write | Only 1 of 3 disks kept the data, and a majority is 2. A \
                 snapshot of m1 can start a new cluster. | Take a snapshot of m1",
            ),
            (
                |lab| lab.wipe(2).wipe(3).event(snapshot()),
                "Clients cannot write | Only 1 of 3 disks kept the data, and a majority is 2. A \
                 snapshot can start a new cluster. | Show the snapshots",
            ),
            (
                |lab| lab.wipe(1).wipe(2).wipe(3),
                "Clients cannot write | Every disk was wiped. The lab has no snapshot to restore. \
                 | Begin a new cluster",
            ),
        ],
    );
}

#[test]
fn fog_shows_only_what_clients_see() {
    check(
        true,
        &[
            (|lab| lab.crash(3), "Clients can write | The clients' writes are acknowledged. |"),
            (
                |lab| lab.crash(1).wait(600),
                "Writes wait 0.6 s so far | The clients' writes get no answer. |",
            ),
            (
                |lab| lab.wipe(1).wipe(2).fail("refused"),
                "Clients cannot write | The clients' writes fail. |",
            ),
            (
                |lab| lab.crash(1).crash(2).pass(4_000),
                "No client writes now | Send a write to see whether it succeeds. |",
            ),
        ],
    );
}

#[test]
fn an_experiment_that_was_done_is_not_offered_again() {
    let steps: [(&str, Script); 7] = [
        ("Crash the leader", |lab| lab.crash(1).pass(9).up(1)),
        ("Crash a follower", |lab| lab.crash(2).pass(9).up(2)),
        ("Take its majority away", |lab| lab.crash(2).pass(1).crash(3).pass(9).up(2).up(3)),
        ("Isolate the leader", |lab| {
            lab.cut(1, &[2, 3]).pass(900).links(1, &[2, 3], LinkCondition::Open)
        }),
        ("Make its disk stick", |lab| {
            let fault = Fault::StuckSync { member: M1 };
            lab.inject(fault).pass(9).event(Event::FaultEnded { fault })
        }),
        ("Pause the leader", |lab| lab.process(1, Process::Paused { pid: 1 }).up(1)),
        ("Crash the leader", |lab| lab),
    ];
    let mut lab = Lab::healthy();
    for (term, (label, script)) in (3..).zip(steps) {
        assert_eq!(lab.headline().offers[0].label, label);
        script(&mut lab).pass(9).elect(1, term).succeed(500);
    }
}

#[test]
fn only_a_user_who_can_act_and_has_no_guide_gets_a_button() {
    let live = Summary {
        has_state: true,
        may_command: true,
        connection: Connection::Live,
        headline: Lab::healthy().headline(),
        ..Summary::default()
    };
    let plain = "Clients can write | m1 leads in term 2. |";
    let paced = Summary { may_command: false, pace: Some(Pace::default()), ..live.clone() };
    for (summary, guided, expected, hint) in [
        (
            live.clone(),
            false,
            "Clients can write | m1 leads in term 2. | Crash the leader",
            "How long",
        ),
        (live.clone(), true, plain, ""),
        (Summary { moment_micros: Some(1), ..live.clone() }, false, plain, ""),
        (Summary { is_viewer: true, ..paced.clone() }, false, plain, ""),
        (paced, false, plain, "The recording begins"),
        (
            Summary::default(),
            false,
            "Waiting for the lab | Its processes are about to start. |",
            "",
        ),
        (
            Summary { connection: Connection::Lost, ..live },
            false,
            "The lab does not answer | This page shows the last state it sent. |",
            "",
        ),
    ] {
        let headline = summary.shown_headline(guided);
        assert_eq!(line(&headline), expected);
        assert!(headline.hint.starts_with(hint) && headline.hint.is_empty() == hint.is_empty());
    }
}

#[test]
fn of_an_observed_cluster_only_the_members_that_answer_count() {
    let mut lab = Lab::started();
    lab.state.engine = EngineKind::observed("3.4.23");
    let silence = |member| Event::Telemetry { member, feed: TelemetryState::Quiet };
    let check = |lab: &Lab, title: &str, answering: u8| {
        let headline = Headline::of(&lab.state, false);
        assert_eq!((headline.title, headline.offers), (title, Vec::new()));
        let words = format!("the lab reaches {answering} of 3, 2 needed");
        assert_eq!(Quorum::of(&lab.state).words, words);
    };
    for member in [M1, M2, M3] {
        lab.event(Event::Telemetry { member, feed: TelemetryState::Live });
    }
    check(lab.elect(1, 2), "A leader is reported", 3);
    check(lab.report(3, Role::Follower, 2, None), "Only some report a leader", 3);
    check(lab.event(silence(M1)).event(silence(M2)), "No leader is reported", 1);
    check(lab.event(silence(M3)), "No member answers", 0);
}
