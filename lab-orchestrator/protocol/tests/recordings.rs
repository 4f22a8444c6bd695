//! Older recordings can be read: two files contain the bytes of one event of each kind.
//!
//! `first-format.txt` has the bytes of journals of the first format and does not change any more.
//! `recordings.txt` has those of today's format. The bytes contain variants as numbers, so a new
//! variant goes to the end of its enum, and its line to the end of the file. Existing lines never
//! change.

use lab_protocol::node_protocol::telemetry::{
    EntryBrief, Fingerprint, Progress, ProgressState, TermRun, Traced,
};
use lab_protocol::node_protocol::{
    ClusterId, FrameKind, Index, MemberId, Revision, Role, Status, Term, TraceEvent,
};
use lab_protocol::recording::Recording;
use lab_protocol::*;

const FIRST_FORMAT: &str = include_str!("first-format.txt");

const RECORDED: &str = include_str!("recordings.txt");

const M1: MemberNo = MemberNo(1);
const M2: MemberNo = MemberNo(2);

/// One event of each kind, in the order in which the kinds were added.
fn events() -> Vec<Event> {
    let link = Link { from: M1, to: M2 };
    let mut events = vec![
        Event::RunStarted {
            run: "r".into(),
            seed: 300,
            version: "0.1".into(),
            engine: "e".into(),
            token: "t".into(),
            wall_millis: 1,
            members: vec![MemberPlan { member: M1, client_url: "c".into(), peer_url: "p".into() }],
        },
        Event::Asked { id: CommandId(1), by: CommandSource::Drill, command: Command::UndoFaults },
        Event::Done { id: CommandId(1) },
        Event::Refused { id: CommandId(2), why: "w".into() },
        Event::Process { member: M1, process: Process::Up { pid: 7 } },
        Event::Process {
            member: M1,
            process: Process::Down {
                ended: Ended::Signal { number: 9 },
                asked: true,
                wiped: false,
            },
        },
        Event::Identified { member: M1, id: MemberId(9), cluster: ClusterId(8) },
        Event::Telemetry { member: M1, feed: TelemetryState::Quiet },
        Event::Status { member: M1, status: Box::new(status()) },
        Event::TraceLost { member: M1, count: 3 },
        Event::LinkChanged {
            link,
            condition: LinkCondition::Delayed { millis: 5, jitter_millis: 6 },
        },
        Event::Message(Message {
            number: 1,
            link,
            kind: FrameKind::Append,
            reject: false,
            term: Term(2),
            index: Index(3),
            entries: 4,
            bytes: 500,
            fate: Delivery::Lost(LossReason::SenderDown),
        }),
        Event::MessageLost { number: 1, why: LossReason::Cut },
        Event::Traffic {
            links: vec![LinkTraffic { link, sent: 3, landed: 2, lost: 1, bytes: 99 }],
        },
        Event::Reconnected { client: ClientNo(1), from: M1, to: M2 },
        Event::ReadBack(Box::new(ReadBack {
            member: M1,
            revision: 3,
            rows: vec![("k".into(), "v".into(), 2)],
            hash: (3, 77),
            failed: String::new(),
        })),
        Event::WorkloadChanged { spec: WorkloadSpec::default() },
        Event::Step { number: 1, text: "s".into() },
        Event::Note { text: "n".into() },
        Event::Judged(Box::new(Verdict::of("s", vec![]))),
        Event::RunEnded,
    ];
    events.extend(traces().map(|event| {
        let traced = Traced { seq: 1, at_micros: 2, event };
        Event::Trace { member: M1, traced }
    }));
    let client = ClientNo(1);
    events.extend(calls().map(|call| Event::Invoked { op: OpId(1), client, member: M1, call }));
    events.extend(outcomes().map(|outcome| Event::Returned { op: OpId(1), outcome }));
    events.extend(events_after_0_1());
    let states = [Authentication::Off, Authentication::Planned, Authentication::On];
    events.extend(states.map(Event::Authentication));
    let parts =
        [PicturePart::Entries, PicturePart::Keys, PicturePart::Requests, PicturePart::Quorum];
    let texts = [LessonDetail::InFact("f".into()), LessonDetail::OnEtcd("e".into())];
    let details = parts.map(LessonDetail::Shows).into_iter().chain(texts).collect();
    events.push(Event::Lesson(LessonEvent::Details(details)));
    let [check, rule, because] = ["c", "g", "b"].map(String::from);
    let task = LessonDetail::Task(Goal { check, rule, judgement: Judgement::Valid, because });
    events.push(Event::Lesson(LessonEvent::Details(vec![task, LessonDetail::Hint("h".into())])));
    use PicturePart::*;
    let parts = [Timeline, Logs, Revisions, Lease, Watch, Quota, Backups, Zones, Disks, Traffic];
    let details = parts.map(LessonDetail::Shows).into_iter().chain([
        LessonDetail::Moments(3),
        LessonDetail::Zone("z".into(), vec![M2]),
        LessonDetail::QuotaBytes(5),
        LessonDetail::ElectionTimeoutMillis(6),
    ]);
    events.push(Event::Lesson(LessonEvent::Details(details.collect())));
    events.extend(workdir());
    events
}

fn status() -> Status {
    Status {
        role: Role::Leader,
        vote: Some(MemberId(1)),
        terms: vec![TermRun { first: Index(1), term: Term(2) }],
        revision: Revision(5),
        voters: vec![MemberId(1)],
        progress: vec![Progress {
            member: MemberId(2),
            matched: Index(3),
            next: Index(4),
            state: ProgressState::Replicate,
            recent_active: true,
        }],
        ..Status::default_at(1)
    }
}

fn traces() -> impl Iterator<Item = TraceEvent> {
    let entries = vec![EntryBrief { index: Index(1), term: Term(2), text: "put k".into() }];
    let (term, why) = (Term(2), String::from("w"));
    [
        TraceEvent::Started { boot: 1, last: Index(2), applied: Index(3) },
        TraceEvent::Stopping,
        TraceEvent::Became { role: Role::Candidate, term, why: why.clone() },
        TraceEvent::LeaderSeen { term, leader: Some(MemberId(1)) },
        TraceEvent::VoteCast {
            candidate: MemberId(1),
            term,
            pre: false,
            granted: true,
            why: String::new(),
        },
        TraceEvent::VoteHeard { from: MemberId(1), term, pre: true, granted: false },
        TraceEvent::Appended { entries },
        TraceEvent::Truncated { from: Index(1), old_last: Index(2), old_term: Term(1) },
        TraceEvent::Compacted { first: Index(4) },
        TraceEvent::SnapshotSent { to: MemberId(2), index: Index(4), bytes: 5 },
        TraceEvent::SnapshotInstalled { index: Index(4), bytes: 5 },
        TraceEvent::Configured { voters: vec![MemberId(1)], learners: vec![MemberId(2)] },
        TraceEvent::LeasesExtended { count: 1 },
        TraceEvent::Peer { peer: MemberId(2), connected: false, why: why.clone() },
        TraceEvent::Fatal { why },
    ]
    .into_iter()
}

fn calls() -> impl Iterator<Item = Call> {
    let key = || String::from("k");
    [
        Call::Put { key: key(), value: "v".into() },
        Call::Get { key: key(), serializable: true },
        Call::Delete { key: key() },
        Call::LeaseGrant { ttl_seconds: 5 },
        Call::LeaseTimeToLive { lease: 77 },
    ]
    .into_iter()
}

fn outcomes() -> impl Iterator<Item = Outcome> {
    let value = Some((String::from("v"), 2));
    [
        Outcome::Ok(Answer { revision: 3, term: 2, value, number: 1 }),
        Outcome::Fail { error: "e".into() },
        Outcome::Info { error: "e".into() },
    ]
    .into_iter()
}

/// Events that were added after version 0.1.
fn events_after_0_1() -> Vec<Event> {
    let (client, member, op, watch) = (ClientNo(1), M1, OpId(1), WatchId(1));
    let keys = KeyRange { key: "a".into(), end: Some("b".into()) };
    let row = Row {
        key: "a".into(),
        value: "v".into(),
        create_revision: 2,
        mod_revision: 3,
        version: 2,
        lease: 77,
    };
    let compare = |result, target| Compare { key: "a".into(), result, target };
    let compare = vec![
        compare(CompareResult::Equal, CompareTarget::Value("v".into())),
        compare(CompareResult::Greater, CompareTarget::Version(1)),
        compare(CompareResult::Less, CompareTarget::CreateRevision(4)),
        compare(CompareResult::NotEqual, CompareTarget::ModRevision(5)),
    ];
    let put = TxnOp::Put { key: "a".into(), value: "v".into(), lease: 77 };
    let call = Call::Txn {
        compare,
        then: vec![put],
        otherwise: vec![
            TxnOp::Range { keys: keys.clone() },
            TxnOp::Delete { keys: KeyRange::one("a") },
        ],
    };
    let results = vec![TxnResult::Put, TxnResult::Range(vec![row.clone()]), TxnResult::Deleted(1)];
    let answer = TxnAnswer { revision: 3, term: 2, succeeded: true, results };
    let heard = |content| {
        let response = Box::new(WatchResponse { revision: 3, content });
        Event::WatchHeard { watch, response }
    };
    let request = WatchRequest {
        keys,
        start_revision: 2,
        filters: vec![WatchFilter::NoPut, WatchFilter::NoDelete],
        prev_kv: true,
        progress_notify: true,
    };
    let asked = |command| Event::Asked { id: CommandId(1), by: CommandSource::Page, command };
    let changed = |kind, prev| WatchEvent { kind, row: row.clone(), prev };
    vec![
        Event::Invoked { op, client, member, call },
        Event::Invoked { op, client, member, call: Call::Compact { revision: 3 } },
        Event::Returned { op, outcome: Outcome::Txn(Box::new(answer)) },
        Event::WatchOpened { watch, client, member, request },
        heard(WatchContent::Created),
        heard(WatchContent::Events(vec![
            changed(WatchEventKind::Put, None),
            changed(WatchEventKind::Delete, Some(row.clone())),
        ])),
        heard(WatchContent::Progress),
        heard(WatchContent::Compacted { compact_revision: 3 }),
        heard(WatchContent::Canceled { why: "w".into() }),
        Event::WatchClosed { watch, why: "w".into() },
        Event::WatchResumed { watch, member: M2, start_revision: 4 },
        Event::Trace {
            member,
            traced: Traced {
                seq: 1,
                at_micros: 2,
                event: TraceEvent::Fingerprints {
                    first: Index(3),
                    entries: vec![Fingerprint { term: Term(2), crc: 300 }],
                },
            },
        },
        Event::MessageLost { number: 1, why: LossReason::Chance },
        Event::Invoked { op, client, member, call: Call::LeaseKeepAlive { lease: 77 } },
        Event::Invoked { op, client, member, call: Call::LeaseRevoke { lease: 77 } },
        Event::MemberAdded {
            plan: MemberPlan { member, client_url: "c".into(), peer_url: "p".into() },
            id: MemberId(9),
            cluster: ClusterId(8),
            learner: true,
        },
        asked(Command::AddMember { learner: true }),
        asked(Command::PromoteMember { member }),
        asked(Command::RemoveMember { member }),
        asked(Command::TransferLeadership { to: M2 }),
        asked(Command::Type { line: "ls".into() }),
        Event::Said(Box::new(TerminalOutput {
            id: CommandId(1),
            out: "o".into(),
            errors: "e".into(),
            code: -1,
        })),
        Event::Restored { member: M1, cluster: ClusterId(8), revision: 300, began_at: 400 },
        Event::AnsweredBy { op: OpId(300), cluster: ClusterId(8) },
        Event::Snapshots(vec![
            SnapshotFile {
                name: "a.db".into(),
                bytes: 300,
                integrity: Integrity::Verified,
                hash: 300,
                revision: 4,
                keys: 5,
            },
            SnapshotFile {
                name: "b".into(),
                bytes: 1,
                integrity: Integrity::Damaged("w".into()),
                hash: 0,
                revision: 0,
                keys: 0,
            },
        ]),
        Event::Scored(Box::new(Score {
            won: true,
            points: 90,
            harm: vec![("h".into(), 10)],
            debrief: vec!["d".into()],
        })),
        Event::MemberDiscovered {
            plan: MemberPlan { member: M2, client_url: "c".into(), peer_url: "p".into() },
        },
        Event::Asked { id: CommandId(1), by: CommandSource::Page, command: Command::Hint },
        Event::Asked { id: CommandId(1), by: CommandSource::Page, command: Command::FinishDrill },
        Event::Drill(DrillEvent::Told(Box::new(DrillBrief {
            id: "i".into(),
            title: "t".into(),
            brief: "b".into(),
            fog: Fog::Operator,
            millis: 300,
            hints: 2,
            hint_points: 5,
        }))),
        Event::Drill(DrillEvent::Opened),
        Event::Drill(DrillEvent::Hinted { number: 1, text: "h".into() }),
        Event::Drill(DrillEvent::Goals(vec![Goal {
            check: "c".into(),
            rule: "g".into(),
            judgement: Judgement::Unknown,
            because: "b".into(),
        }])),
        Event::Process {
            member: M1,
            process: Process::Down { ended: Ended::Unseen, asked: false, wiped: true },
        },
        asked(Command::DamageSnapshot { name: "a.db".into() }),
        asked(Command::SetBackups { every_millis: 300, keep: 2, verify: true }),
        Event::BackupsChanged { every_millis: 300, keep: 2, verify: true },
        Event::Backup(backup(BackupVerdict::Taken)),
        Event::Backup(backup(BackupVerdict::Verified)),
        Event::Backup(backup(BackupVerdict::Damaged { why: "w".into() })),
        Event::Backup(backup(BackupVerdict::Failed { why: "w".into() })),
    ]
    .into_iter()
    .chain(faults())
    .chain(lessons())
    .chain(debrief())
    .collect()
}

fn workdir() -> Vec<Event> {
    let (file, data_dir) = (String::from("f"), String::from("d"));
    let content = FileContent {
        name: file.clone(),
        members: vec![MemberId(7)],
        key_count: 300,
        keys: vec!["k".into()],
    };
    vec![
        Event::Asked {
            id: CommandId(1),
            by: CommandSource::Page,
            command: Command::Restore { file: file.clone() },
        },
        Event::Workdir(WorkdirEvent::FileRead(content)),
        Event::Workdir(WorkdirEvent::Unpacked {
            member: Some(M1),
            file,
            data_dir: data_dir.clone(),
            has_succeeded: true,
        }),
        Event::Workdir(WorkdirEvent::Launched {
            line: CommandId(1),
            member: M2,
            data_dir,
            is_forced: true,
        }),
        Event::Workdir(WorkdirEvent::Resumed),
        Event::Asked { id: CommandId(1), by: CommandSource::Page, command: Command::Interrupt },
        Event::Workdir(WorkdirEvent::BeganWithBackup { revision: 7, age_millis: Some(9) }),
        Event::Workdir(WorkdirEvent::StartedEtcd { member: M2, has_data: true }),
        Event::Workdir(WorkdirEvent::FileReaches { name: "f".into(), revision: 7 }),
    ]
}

fn debrief() -> [Event; 3] {
    [
        DrillEvent::Judging { text: "t".into() },
        DrillEvent::Debriefed { text: "t".into(), at_micros: Some(300) },
        DrillEvent::SolutionStep { say: "s".into(), lines: vec!["l".into()] },
    ]
    .map(Event::Drill)
}

fn backup(verdict: BackupVerdict) -> Backup {
    Backup { file: "b.db".into(), revision: 300, at_micros: 400, verdict }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn bytes(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// Events that were added with injected faults.
fn faults() -> Vec<Event> {
    let (member, link) = (M1, Link { from: MemberNo::CLIENTS, to: M2 });
    let asked = |command| Event::Asked { id: CommandId(1), by: CommandSource::Page, command };
    let changed = |condition| Event::LinkChanged { link, condition };
    let mangled = |how| LinkCondition::Mangled { how, percent: 3, only: MessageKinds::Votes };
    let faults = [
        Fault::Starved { member, percent: 20 },
        Fault::Restarting { member, up_millis: 300, down_millis: 4 },
        Fault::Flapping { link, up_millis: 300, down_millis: 4 },
        Fault::SlowSync { member, millis: 300 },
        Fault::StuckSync { member },
        Fault::FailingSync { member },
        Fault::FullDisk { member },
        Fault::ReadOnlyDisk { member },
        Fault::DriftingClock { member, permille: 300 },
        Fault::FrozenClock { member },
    ];
    let began = faults.map(|fault| Event::FaultBegan { fault, until_micros: Some(5) });
    let fault = Fault::StuckSync { member };
    let (file, damage) = (MemberFile::Snapshot, Damage::Truncate);
    let rest = [
        changed(LinkCondition::Held),
        changed(LinkCondition::Refused),
        changed(LinkCondition::Throttled { bytes_per_second: 300 }),
        changed(LinkCondition::HalfOpen),
        changed(mangled(Mangling::Drop)),
        changed(mangled(Mangling::Duplicate)),
        changed(mangled(Mangling::Reorder)),
        Event::FaultEnded { fault },
        Event::MessageReleased { number: 300, at_micros: 4 },
        Event::MessageLost { number: 1, why: LossReason::Refused },
        Event::MessageLost { number: 1, why: LossReason::Dropped },
        Event::LinkReset { link, connections: 2 },
        Event::ClockMoved { member, how: ClockMove::Jumped { millis: -300 } },
        Event::ClockMoved { member, how: ClockMove::Ticked { ticks: 3 } },
        Event::TimersSet { member, ticks: 3 },
        Event::FileDamaged { member, file, damage, path: "p".into() },
        asked(Command::SetLink { link, condition: LinkCondition::Held }),
        asked(Command::ResetLink { link }),
        asked(Command::Held { number: 300, order: HeldOrder::Duplicate }),
        asked(Command::Inject { fault }),
        asked(Command::Lift { fault }),
        asked(Command::For { millis: 300, command: Box::new(Command::Pause { member }) }),
        asked(Command::JumpClock { member, millis: -300 }),
        asked(Command::GrantTicks { member, ticks: 3 }),
        asked(Command::SetTimers { ticks: 3, apart: 4 }),
        asked(Command::Campaign { member }),
        asked(Command::DamageMember { member, file, damage }),
        asked(Command::LosePower { member }),
        asked(Command::CrashAt { member, failpoint: "f".into() }),
        Event::Named { name: "n".into(), members: vec![member, member] },
    ];
    began.into_iter().chain(rest).chain(mixes()).collect()
}

/// Events that were added with mixes of sequences.
fn mixes() -> Vec<Event> {
    let spec = |endpoints| {
        let sequences = MixSpec { rate: 300, endpoints, ..MixSpec::default() };
        WorkloadSpec { sequences, ..WorkloadSpec::default() }
    };
    let command = Command::SetWorkload { spec: spec(Endpoints::All) };
    vec![
        Event::Asked { id: CommandId(1), by: CommandSource::Page, command },
        Event::WorkloadChanged { spec: spec(Endpoints::OneEach) },
        Event::WorkloadChanged { spec: spec(Endpoints::These([M1, M2].into())) },
    ]
}

/// Events that were added with the step mode and with lessons, and all later ones.
fn lessons() -> Vec<Event> {
    let asked = |command| Event::Asked { id: CommandId(1), by: CommandSource::Page, command };
    let lesson = Event::Lesson;
    let question = |kind| Question { id: "i".into(), ask: "a".into(), kind };
    let questions = vec![
        question(QuestionKind::Choice(vec!["c".into()])),
        question(QuestionKind::Number("u".into())),
        question(QuestionKind::Member),
    ];
    let guess = |prediction| Guess { prediction, confidence_percent: 50 };
    let guesses = vec![
        guess(Prediction::Choice(0)),
        guess(Prediction::Thousandths(1_500)),
        guess(Prediction::Member(Some(M1))),
        guess(Prediction::Skipped),
    ];
    let grades = [Grade::Right, Grade::Close, Grade::Wrong, Grade::Skipped, Grade::Unknown];
    let revealed = |grade| QuestionResult {
        id: "i".into(),
        guess: guesses[0],
        was: Some(Prediction::Choice(0)),
        because: "b".into(),
        evidence: vec![300],
        grade,
    };
    let answers = grades.map(revealed).to_vec();
    let reveal = LessonResult { answers, explain: "e".into(), misconception: "m".into() };
    vec![
        asked(Command::StepMode { on: true }),
        asked(Command::Predict { guesses: guesses.clone() }),
        lesson(LessonEvent::Opened(Box::new(LessonBrief {
            title: "t".into(),
            hook: "h".into(),
            questions,
        }))),
        lesson(LessonEvent::Began),
        lesson(LessonEvent::Revealed(Box::new(reveal))),
        Event::FaultEnded { fault: Fault::FewFiles { member: M1, files: 300 } },
        Event::ChangesSeen(Box::new(ChangesSeen {
            cluster: ClusterId(8),
            first: 2,
            last: 300,
            unexplained: vec![WatchEvent {
                kind: WatchEventKind::Delete,
                row: Row { key: "k".into(), mod_revision: 5, ..Row::default() },
                prev: None,
            }],
            compacted: Some(4),
        })),
        lesson(LessonEvent::Moment(Box::new(KeyMoment {
            at_micros: 5,
            text: "t".into(),
            beside: Some(M1),
        }))),
        lesson(LessonEvent::Reviewed(Box::new(LessonReview {
            questions: vec![QuestionReview { reasons: vec!["r".into()], at_micros: Some(5) }],
            transfer: Some(Transfer {
                ask: "a".into(),
                choices: vec![TransferChoice { say: "s".into(), why: "w".into(), right: true }],
            }),
            experiment: Some("e".into()),
        }))),
    ]
}

#[test]
fn recorded_events_are_still_read() {
    let events = events();
    let lines: Vec<_> = RECORDED.lines().collect();
    for (event, line) in events.iter().zip(&lines) {
        let read: Event = postcard::from_bytes(&bytes(line)).expect("an event");
        assert_eq!(read, *event);
    }
    for event in events.iter().skip(lines.len()) {
        println!("{}", hex(&postcard::to_vec(event).expect("every event has an encoding")));
    }
    assert_eq!(events.len(), lines.len(), "append the lines above to recordings.txt");
}

#[test]
fn each_kind_of_fault_is_recorded() {
    let kind_of = |event: Event| match event {
        Event::FaultBegan { fault, .. } | Event::FaultEnded { fault } => fault.description(),
        _ => None,
    };
    let recorded = Vec::from_iter(events().into_iter().filter_map(kind_of));
    for kind in FAULT_KINDS {
        assert!(recorded.contains(kind), "add `{}` to the end of `events`", kind.name);
    }
}

#[test]
fn journals_of_the_first_format_are_read() {
    let mut journal = b"raftlab1".to_vec();
    for (seq, line) in (1_u64..).zip(FIRST_FORMAT.lines()) {
        let numbers = postcard::to_vec(&(seq, 0_u64)).expect("numbers have an encoding");
        let event = [numbers, bytes(line)].concat();
        let length = u32::try_from(event.len()).expect("events are small");
        journal.extend(length.to_le_bytes());
        journal.extend(event);
    }
    let recording = Recording::decode(&journal).expect("a journal");
    let read = recording.events.iter().map(|numbered| &numbered.event);
    assert!(read.eq(events().iter().take(recording.events.len())));
    assert_eq!(recording.events.len(), FIRST_FORMAT.lines().count());
}
