//! Tests of the rules, with short stories of two copies.

use lab_protocol::Judgement::{self, Invalid, Unknown, Valid};
use lab_protocol::node_protocol::ClusterId;
use lab_protocol::{
    Answer, Call, CallEvent, CallFault, ChangesSeen, ClientNo, Command, Compare, CompareResult,
    CompareTarget, Coverage, Ended, Event, KeyRange, Link, LinkCondition, MemberNo, OpId, Outcome,
    Process, ProgramEvent, Row, THE_END, TxnAnswer, TxnOp, TxnResult, WatchContent, WatchEvent,
    WatchEventKind, WatchFilter, WatchId, WatchRequest, WatchResponse,
};
use lab_scenario::{CallRule, KeyChange, LeaderWords, Program};

use super::{ProgramFacts, retries};
use crate::script::Script;

/// A journal, and the cluster that it describes.
struct Story {
    script: Script,
    rows: Vec<Row>,
    revision: i64,
    /// The change that a watch can deliver.
    last_change: Option<WatchEvent>,
    /// The watch that the next parts are about.
    watch: WatchId,
}

fn all_keys() -> KeyRange {
    KeyRange { key: "k/".into(), end: Some("k0".into()) }
}

impl Story {
    fn add(&mut self, event: Event) {
        self.script = self.script.clone().then(event);
    }

    fn calls(&mut self, copy: MemberNo, event: CallEvent) {
        self.add(Event::Program { copy, event: ProgramEvent::Calls(Box::new(event)) });
    }

    /// Changes a key in the cluster. The value `-` deletes it.
    fn change(&mut self, key: &str, value: &str, lease: i64) {
        self.revision += 1;
        let revision = self.revision;
        let (key, value) = (key.to_owned(), value.to_owned());
        let row = Row {
            key,
            value,
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease,
        };
        self.rows.retain(|other| other.key != row.key);
        let kind = if row.value == "-" { WatchEventKind::Delete } else { WatchEventKind::Put };
        self.rows.extend((kind == WatchEventKind::Put).then(|| row.clone()));
        self.last_change = Some(WatchEvent { kind, row, prev: None });
        let unexplained = Vec::from_iter(self.last_change.clone());
        let seen = ChangesSeen {
            cluster: ClusterId(1),
            first: revision,
            last: revision,
            unexplained,
            compacted: None,
        };
        self.add(Event::ChangesSeen(Box::new(seen)));
    }

    /// Makes a transaction with one operation. `how` says what happens to it.
    fn txn(&mut self, copy: MemberNo, how: &str, compared: Option<&str>, operation: &TxnOp) {
        let op = OpId(self.script.events.len() as u64);
        let target = match how {
            "weak" | "releases" | "swaps" | "drops" => CompareTarget::Version(1),
            _ => CompareTarget::CreateRevision(0),
        };
        let compare =
            compared.map(|key| Compare { key: key.into(), result: CompareResult::Equal, target });
        let call = Call::Txn {
            compare: Vec::from_iter(compare),
            then: vec![operation.clone()],
            otherwise: vec![],
        };
        self.calls(
            copy,
            CallEvent::Invoked { op, member: MemberNo(1), method: "Txn".into(), call: Some(call) },
        );
        if how == "held" {
            self.calls(copy, CallEvent::Hit { fault: CallFault::HoldWrite, op: Some(op) });
            self.of_copy(copy, "revokes lock");
        }
        let succeeded = !matches!(how, "refused" | "weak" | "lost" | "expired");
        let result = match operation {
            TxnOp::Range { .. } => TxnResult::Range(self.rows.clone()),
            TxnOp::Put { key, value, lease } if succeeded => {
                let kept = (how == "proclaims").then(|| self.lease_of(key));
                self.change(key, value, kept.unwrap_or(*lease));
                TxnResult::Put
            }
            TxnOp::Put { .. } => TxnResult::Put,
            TxnOp::Delete { keys } => {
                self.change(&keys.key, "-", 0);
                TxnResult::Deleted(1)
            }
        };
        let results = Vec::from_iter(succeeded.then_some(result));
        let outcome = match how {
            "expired" => Outcome::Fail { error: "etcdserver: invalid auth token".into() },
            "lost" | "unanswered" | "drops" => Outcome::Info { error: String::new() },
            _ => Outcome::Txn(Box::new(TxnAnswer {
                revision: self.revision - i64::from(how == "lags"),
                term: 2,
                succeeded,
                results,
            })),
        };
        let coverage = vec![match how {
            "counts" => Coverage::Nothing,
            "pages" => Coverage::KeysToLastRow,
            _ => Coverage::All,
        }];
        self.calls(copy, CallEvent::Returned { op, outcome, coverage });
    }

    fn lease_of(&self, key: &str) -> i64 {
        self.rows.iter().find(|row| row.key == key).expect("the key exists").lease
    }

    /// Grants the lease 999, or revokes a lease and so deletes a key.
    fn lease_call(&mut self, copy: MemberNo, call: Call, deleted: Option<&str>) {
        let op = OpId(self.script.events.len() as u64);
        let call = Some(call);
        let method = "Lease".into();
        self.calls(copy, CallEvent::Invoked { op, member: MemberNo(1), method, call });
        deleted.iter().for_each(|key| self.change(key, "-", 0));
        let outcome =
            Outcome::Ok(Answer { revision: self.revision, term: 2, value: None, number: 999 });
        self.calls(copy, CallEvent::Returned { op, outcome, coverage: Vec::new() });
    }

    fn heard(&mut self, copy: MemberNo, content: WatchContent) {
        let response = WatchResponse { revision: self.revision, content };
        self.calls(copy, CallEvent::WatchHeard { watch: self.watch, response });
    }

    /// Adds something that a copy does, or that happens to it.
    fn of_copy(&mut self, copy: MemberNo, text: &str) {
        let (member, lease) = (MemberNo(1), i64::from(copy.0));
        let put = |key: &str, value: &str, lease| TxnOp::Put {
            key: key.into(),
            value: value.into(),
            lease,
        };
        let event = |event| Event::Program { copy, event };
        let process = |process| event(ProgramEvent::Process(process));
        match Vec::from_iter(text.split(' '))[..] {
            ["says", ..] => self.add(event(ProgramEvent::Line(text[5..].into()))),
            ["floods"] => self.add(event(ProgramEvent::OutputCut)),
            ["pause"] => self.add(process(Process::Paused { pid: 1 })),
            ["up"] => self.add(process(Process::Up { pid: 1 })),
            ["crash"] => self.script = self.script.clone().asked(Command::Crash { member: copy }),
            ["stop"] => self.script = self.script.clone().asked(Command::Stop { member: copy }),
            ["ends", code] => {
                let ended = Ended::Exit { code: code.parse().unwrap() };
                self.add(process(Process::Down { ended, asked: false, wiped: false }));
            }
            ["cut"] => {
                let link = Link { from: copy, to: member };
                self.add(Event::LinkChanged { link, condition: LinkCondition::Cut });
            }
            ["connects"] => self.calls(copy, CallEvent::Connected { connection: 1, member }),
            ["closes"] => self.calls(copy, CallEvent::Disconnected { connection: 1 }),
            [how @ ("reads" | "counts" | "pages" | "lags" | "expired")] => {
                self.txn(copy, how, None, &TxnOp::Range { keys: all_keys() })
            }
            [how @ ("watches" | "filters" | "reaps" | "replays")] => {
                let filters = match how {
                    "filters" => vec![WatchFilter::NoDelete],
                    "reaps" => vec![WatchFilter::NoPut],
                    _ => Vec::new(),
                };
                let request = WatchRequest {
                    keys: all_keys(),
                    start_revision: i64::from(how == "replays"),
                    filters,
                    prev_kv: false,
                    progress_notify: false,
                };
                self.calls(copy, CallEvent::WatchOpened { watch: self.watch, member, request });
                self.heard(copy, WatchContent::Created);
            }
            ["cancels"] => {
                let (watch, why) = (self.watch, String::new());
                self.calls(copy, CallEvent::WatchClosed { watch, why, by_program: true });
            }
            ["evicts", key] => {
                self.txn(copy, "", Some("lock"), &TxnOp::Delete { keys: KeyRange::one(key) })
            }
            ["compacted"] => {
                self.heard(copy, WatchContent::Compacted { compact_revision: self.revision })
            }
            ["abandons", key] => {
                self.txn(copy, "unanswered", None, &TxnOp::Delete { keys: KeyRange::one(key) })
            }
            ["hears"] => {
                self.heard(copy, WatchContent::Events(Vec::from_iter(self.last_change.clone())))
            }
            ["takes", key] => self.txn(copy, "", Some(key), &put(key, "", lease)),
            ["records", key, value] => self.txn(copy, "", Some(key), &put(key, value, 999)),
            ["retried", key, value] => {
                self.txn(copy, "unanswered", Some(key), &put(key, value, 999))
            }
            ["submits", how, id, value] => {
                let key = format!("jobs/{id}");
                self.txn(copy, how, Some(&key), &put(&key, value, id.parse().unwrap()));
            }
            ["swaps", key] => self.txn(copy, "swaps", Some(key), &put(key, "", 990 + lease)),
            ["updates", key] => self.txn(copy, "swaps", Some(key), &put(key, "1", 0)),
            ["conflicts", key] => self.txn(copy, "weak", Some(key), &put(key, "2", 0)),
            ["creates", key] => self.txn(copy, "", Some(key), &put(key, "1", 0)),
            ["grabs", key] => self.txn(copy, "", None, &put(key, "", lease)),
            ["leases", key] => self.txn(copy, "", None, &put(key, "", 999)),
            [how @ ("releases" | "drops"), key] => {
                self.txn(copy, how, Some(key), &TxnOp::Delete { keys: KeyRange::one(key) })
            }
            ["frees", key] => {
                self.txn(copy, "", Some(key), &TxnOp::Delete { keys: KeyRange::one(key) })
            }
            ["polls", key] => self.txn(copy, "", None, &TxnOp::Range { keys: KeyRange::one(key) }),
            ["probes", key] => {
                self.txn(copy, "counts", None, &TxnOp::Range { keys: KeyRange::one(key) })
            }
            ["under", lock, key] => self.txn(copy, "", Some(lock), &put(key, "1", 0)),
            ["grants"] => self.lease_call(copy, Call::LeaseGrant { ttl_seconds: 5 }, None),
            ["revokes", key] => {
                self.lease_call(copy, Call::LeaseRevoke { lease: self.lease_of(key) }, Some(key))
            }
            ["deletes", key] => {
                self.txn(copy, "", None, &TxnOp::Delete { keys: KeyRange::one(key) })
            }
            [how @ ("fenced" | "refused" | "weak"), key] => {
                self.txn(copy, how, Some("lock"), &put(key, "1", 0))
            }
            [how, key, value] => self.txn(copy, how, None, &put(key, value, 0)),
            _ => panic!("{text}"),
        }
    }
}

/// Returns the facts of a story. Each part is `wait`, `lab KEY VALUE`, `watch NUMBER`, `crash` or
/// `down` for the member, or begins with the number of a copy.
fn facts_of(text: &str, copies: u8, lines_optional: bool) -> ProgramFacts {
    let mut story = Story {
        script: Script::new(1),
        rows: Vec::new(),
        revision: 1,
        last_change: None,
        watch: WatchId(1),
    };
    for copy in (101..101 + copies).map(MemberNo) {
        story.add(Event::Program { copy, event: ProgramEvent::Planned("app".into()) });
        story.add(Event::Program { copy, event: ProgramEvent::Configured(Box::default()) });
    }
    for part in text.split(", ") {
        match Vec::from_iter(part.split(' '))[..] {
            ["wait"] => story.script = story.script.wait(3_000),
            ["crash"] => story.script = story.script.asked(Command::Crash { member: MemberNo(1) }),
            ["watch", number] => story.watch = WatchId(number.parse().unwrap()),
            ["down"] => story.script = story.script.down(1),
            ["lab", key, value] => {
                let call = Call::Put { key: key.into(), value: value.into() };
                story.add(Event::Invoked {
                    op: OpId(1),
                    client: ClientNo(901),
                    member: MemberNo(1),
                    call,
                });
                story.change(key, value, 0);
            }
            _ => story.of_copy(MemberNo(100 + part[..1].parse::<u8>().unwrap()), &part[2..]),
        }
    }
    story.script = story.script.wait(3_000).then(Event::Step { number: 2, text: THE_END.into() });
    let mut facts = ProgramFacts::of(&[Program {
        rules: vec![CallRule::Watches, CallRule::Locks, CallRule::Retries],
        one_leader: Some(LeaderWords { from: "leads".into(), until: "follows".into() }),
        sees: Some("k/".into()),
        lines_optional,
        ..Program::default()
    }]);
    story.script.events.iter().for_each(|event| _ = facts.observe(event));
    facts
}

/// Judges stories by a rule. A rule over lines is optional if it is named with its dot.
#[track_caller]
fn check(rule: &str, copies: u8, rows: &[(&str, Judgement)]) {
    for (text, expected) in rows {
        let facts = facts_of(text, copies, !matches!(rule, "sees" | "one_leader"));
        let result = facts.results().into_iter().find(|it| it.check.ends_with(rule)).expect(rule);
        assert_eq!(result.judgement, *expected, "{text}: {}", result.because);
    }
}

#[test]
fn an_exit_code_counts_unless_the_lab_has_ended_the_copy() {
    check(
        "exit_code",
        1,
        &[
            ("1 crash, 1 ends 137, 1 up, 1 stop, 1 ends 143", Valid),
            ("1 crash, 1 ends 137, 1 up, 1 ends 137", Invalid),
            ("1 stop, 1 ends 255", Valid),
            ("1 stop, 1 ends 137", Unknown),
            ("1 up", Unknown),
            ("1 floods, 1 ends 0", Unknown),
        ],
    );
}

#[test]
fn a_copy_must_make_calls_and_meet_the_fault() {
    check(
        "hit",
        1,
        &[
            ("1 connects, 1 reads", Valid),
            ("1 connects, 1 reads, 1 cut", Valid),
            ("1 cut, 1 connects, 1 reads", Valid),
            ("1 connects, 1 reads, 1 closes, 1 cut", Unknown),
            ("1 connects, 1 reads, crash, 1 closes, down", Valid),
            ("1 connects, 1 reads, 1 closes, crash, down", Unknown),
            ("1 connects, 1 cut", Unknown),
            ("1 says leads, 1 pause", Unknown),
        ],
    );
}

#[test]
fn at_most_one_copy_says_that_it_leads() {
    check(
        "one_leader",
        2,
        &[
            ("1 says leads, 1 says follows, 2 says leads, 2 crash, 1 says leads", Valid),
            ("1 says leads, 2 says leads, 1 says follows", Invalid),
            ("1 says leads, 1 says a retry follows soon, 2 says leads", Invalid),
            ("1 says leads, 1 pause, 2 says leads, 1 up, 1 says follows", Valid),
            ("1 says leads, 1 pause, 2 says leads, 1 up, 1 says leads", Invalid),
            ("1 says leads, 1 pause, 2 says leads, 1 up, wait, 1 says follows", Invalid),
            (
                "1 takes lock, 1 says leads, 1 crash, 2 says leads, lab lock -, 2 takes lock",
                Invalid,
            ),
            ("1 takes lock, 1 says leads, lab lock -, wait, 1 says follows", Invalid),
            ("1 takes lock, 1 says leads, lab lock -, 1 says follows", Valid),
            (
                "1 takes lock, 1 says leads, 1 takes job, 1 frees job, lab lock -, wait, 1 says follows",
                Invalid,
            ),
            (
                "1 takes lock, 1 takes job, 1 says leads, 1 frees job, lab lock -, wait, 1 says follows",
                Invalid,
            ),
            ("1 says leads, 1 takes job, 1 frees job, 1 says leads, wait, 1 says follows", Valid),
            (
                "1 takes job, 1 says leads, 1 frees job, 1 says leads, wait, 1 says follows, 2 says leads",
                Valid,
            ),
            ("1 takes lock, 1 says leads, 1 pause, lab lock -, wait, 1 up, 1 says follows", Valid),
            (
                "1 takes l, 1 says leads, 1 deletes l, 2 takes l, 2 says leads, 1 says follows",
                Valid,
            ),
            ("1 takes l, 1 says leads, 1 deletes l, 2 takes l, 2 says leads", Invalid),
            ("1 takes init, 1 frees init, 1 says leads, 1 crash, wait, 2 says leads", Valid),
            (
                "1 grants, 1 records l a, 1 says leads, 1 crash, lab l -, 2 grants, 2 records l b, 2 says leads",
                Valid,
            ),
            ("1 says leads, 1 floods, 2 says leads", Unknown),
            ("1 says follows", Unknown),
        ],
    );
}

#[test]
fn lines_agree_with_the_keys_in_both_directions() {
    let long = "host-".repeat(60);
    check(
        "sees",
        1,
        &[
            ("lab k/1 a, lab k/1 b, 1 says k/1=a, 1 says k/1=b, 1 says still watching k/1", Valid),
            ("lab k/1 a, lab k/1 b, 1 says k/1 changed from b to a", Invalid),
            ("lab k/1 a, lab k/1 b, 1 says k/1: a -> b", Valid),
            ("lab k/1 a, lab k/1 b, 1 says k/1=b (was a)", Valid),
            ("lab k/1 a, 1 says PUT, 1 says k/1, 1 says a", Valid),
            ("lab k/1 a, 1 says {\"k\\/1\":\"\\na\"}", Valid),
            ("lab k/1 1, 1 says k/1=1, 1 says k/1=10", Invalid),
            ("lab k/1 1, lab k/2 1, 1 says k/1=0 k/2=1", Invalid),
            ("lab k/1 a, 1 says k/1 a, 1 says k/apply.go:42 applied a", Valid),
            ("lab k/1 a, 1 says ready", Invalid),
            ("lab k/1 a, lab k/1 b, 1 says k/1=a, 1 says ignoring stale update k/1=b", Invalid),
            ("lab k/1 a, lab k/1 b, 1 says k/1=b, 1 says skipped old event k/1=a", Valid),
            ("lab k/1 a, lab k/1 b, 1 says k/1=a, 1 says cache discarded; loaded k/1=b", Valid),
            ("lab k/1 a, lab k/1 b, 1 says k/1=a, 1 says skipped=2 k/1=b", Valid),
            (&format!("lab k/1 {long}a, lab k/1 {long}b, 1 says k/1={long}b"), Valid),
            (&format!("lab k/1 {long}b, lab k/1 {long}a, 1 says k/1={long}a"), Valid),
            ("lab k/1 a, 1 says k/1 a, 1 says k/2 a", Invalid),
            ("lab k/1 a, lab k/2 b, 1 reads, lab k/2 -, 1 reads, 1 says k/1 a k/2 b", Valid),
            ("lab k/1 a, lab k/2 b, lab k/2 -, 1 reads, 1 says k/1 a k/2 b, 1 says k/2 b", Invalid),
            ("1 unanswered k/1 a, 1 says k/1 a", Invalid),
            ("1 unanswered k/1 a, 1 puts k/1 a, 1 says k/1 a", Valid),
            ("1 unanswered k/1 a, 1 reads, 1 says could not store k/1 a", Invalid),
            ("1 unanswered k/1 a, 1 reads, 1 says put k/1=a failed: exists", Invalid),
            ("1 unanswered k/1 a, 1 reads, 1 says k/1=a after 1 failed try", Valid),
            ("1 unanswered k/1 a, 1 reads, 1 says {\"error\": null,\"k/1\":\"a\"}", Valid),
            ("1 unanswered k/1 a, 1 reads, 1 says k/1=a error=\"\"", Valid),
            ("1 filters, lab k/1 a, 1 hears, lab k/1 -, 1 says k/1 a, 1 says k/1 a", Invalid),
            ("1 puts k/1 a, 1 says k/1 a, 1 lost k/2 a, 1 says k/2 a", Invalid),
            ("1 puts k/1 a, 1 says k/1 a, 1 lost k/2 b, 1 says k/2 b", Invalid),
            ("1 unanswered k/1 a, 1 reads, 1 says key=k/1 value=a try=2 status=failed", Invalid),
            ("1 unanswered k/1 a, 1 reads, 1 says rejected k/1 a", Invalid),
            ("1 unanswered k/1 a, 1 reads, 1 says ok failures=4 key=k/1 value=a", Valid),
            ("1 unanswered k/1 a, 1 reads, 1 says failed_attempts=1 key=k/1 value=a", Valid),
            ("lab k/1 2, lab k/1 8, 1 says key=k/1 version=2 value=8", Valid),
            ("lab k/1 8, lab k/1 2, 1 says key=k/1 version=2 value=8", Invalid),
            ("lab k/1 a, lab k/1 b, 1 says k/1 old_val=a new_val=b", Valid),
            ("lab k/1 a, lab k/1 b, 1 says k/1 a --> b", Valid),
            ("lab k/1 a, lab k/1 b, 1 says k/1 before=a after=b", Valid),
            ("lab k/1 a, 1 says k/1 a, 1 says removing listener for k/1", Valid),
            ("lab k/1 a, lab k/1 -, lab k/1 a, 1 says k/1 a, 1 says removed k/1", Invalid),
            ("lab k/1 a, lab k/1 -, lab k/1 a, 1 says k/1 a, 1 stop, 1 says removed k/1", Valid),
            (
                "lab k/1 a, lab k/1 -, 1 reads, 1 says k/1 a deletes=0, 1 says k/1 a deletes=0",
                Invalid,
            ),
            ("1 unanswered k/1 a, 1 reads, 1 says after failover: stored k/1 a", Valid),
        ],
    );
}

#[test]
fn optional_lines_need_not_have_each_key_or_the_words_of_the_situation() {
    check(
        ".sees",
        1,
        &[
            ("1 puts k/1 a, 1 puts k/last 1, 1 says k/1 a", Valid),
            ("1 unanswered k/1 a, 1 says failed k/1=a, 1 puts k/1 a, 1 says stored k/1", Valid),
            ("1 puts k/1 a, 1 says k/1 a, 1 unanswered k/2 b, 1 reads, 1 says k/2 failed", Invalid),
            ("1 puts k/1 a, 1 says k/1 a, 1 unanswered k/2 b, 1 says timeout", Invalid),
        ],
    );
    check(
        ".one_leader",
        2,
        &[
            ("1 says leads, 1 says Lost leadership, 2 says leads", Valid),
            ("1 says leads, 1 says a retry before stepping down, 2 says leads", Invalid),
            ("1 says leads, 1 says lost a packet, 2 says leads", Invalid),
        ],
    );
}

#[test]
fn the_prefix_of_optional_lines_follows_the_users_keys() {
    for (keys, expected) in
        [("a/b/c a/b/d", "a/b/"), ("a/b/c a/d", "a/"), ("a/b k/c", "k/"), ("a b", "k/")]
    {
        let (mut prefix, keys) =
            ("k/".to_owned(), Vec::from_iter(keys.split(' ').map(String::from)));
        super::mentions::adapt_prefix(&mut prefix, keys.iter());
        assert_eq!(prefix, expected);
    }
}

#[test]
fn each_change_arrives_or_is_read_again() {
    check(
        "watches",
        1,
        &[
            ("1 watches, lab k/1 a, 1 hears, 1 lags", Unknown),
            ("1 watches, lab k/1 a, 1 hears, lab k/1 -, 1 replays", Invalid),
            ("1 watches, lab k/1 a, 1 hears", Valid),
            ("lab k/1 a, 1 watches, lab k/2 b, 1 hears", Valid),
            ("1 watches, lab k/1 a, 1 watches, lab k/2 b, 1 hears", Invalid),
            ("lab k/1 a, 1 watches, lab k/1 -, lab k/2 b, 1 hears", Invalid),
            ("lab k/1 a, 1 watches, lab k/1 -, lab k/2 b, 1 reads", Valid),
            ("lab k/1 a, 1 filters, lab k/1 -, lab k/2 b, 1 hears", Valid),
            ("lab k/1 a, 1 reaps, watch 2, 1 filters, lab k/1 -, lab k/2 b, 1 hears", Invalid),
            (
                "lab k/1 a, 1 reaps, watch 2, 1 filters, lab k/2 b, 1 hears, lab k/1 -, watch 1, 1 hears",
                Valid,
            ),
            ("1 reads, lab k/1 a", Invalid),
            ("lab k/1 a, 1 reads, lab k/1 -, 1 probes k/1", Valid),
            ("lab k/1 a, 1 reads, lab k/1 -, 1 conflicts k/1", Valid),
            ("lab k/1 a, lab k/2 b, 1 reads, lab k/1 -, 1 pages", Valid),
            ("lab k/1 a, lab k/2 b, 1 reads, lab k/1 -, 1 counts", Invalid),
            ("lab k/1 a, lab k/2 b, 1 reads, lab k/2 -, 1 pages", Invalid),
            ("lab k/1 a, 1 reads, lab k/1 b, 1 probes k/1", Invalid),
            ("1 connects, 1 watches, lab k/1 a, 1 hears, 1 cut", Unknown),
            ("1 watches, lab other a", Unknown),
        ],
    );
}

#[test]
fn no_write_is_applied_after_the_loss_of_a_lock() {
    let after_loss = |rest: &str| {
        format!("1 puts s/1 a, 2 puts s/2 a, 1 takes lock, lab lock -, 2 takes lock, {rest}")
    };
    let with_address = |removal: &str| {
        format!(
            "1 takes lock, 1 takes address, lab lock -, 2 takes lock, 1 refused x, {removal}, 2 takes address"
        )
    };
    check(
        "locks",
        2,
        &[
            (&after_loss("1 refused result"), Valid),
            (&after_loss("1 refused result, 1 puts s/1 b"), Valid),
            (&after_loss("1 puts result a"), Invalid),
            (
                "1 takes q/65, 1 puts result a, lab q/65 -, 2 takes q/66, 1 refused x, \
                 1 takes q/65, 1 frees q/65, 2 puts result b, 1 puts result c",
                Invalid,
            ),
            (&after_loss("1 refused x, 2 held result a"), Invalid),
            (&with_address("2 evicts address"), Valid),
            (&with_address("2 deletes address"), Invalid),
            (&after_loss("1 unanswered result a"), Invalid),
            (&after_loss("1 deletes lock"), Invalid),
            (&after_loss("1 refused x, 1 abandons lock"), Unknown),
            (&after_loss("1 refused x, 1 drops lock"), Unknown),
            (&after_loss("1 refused x, 2 fenced address, 1 abandons address"), Unknown),
            (&after_loss("1 refused x, 1 abandons s/1"), Valid),
            (&after_loss("1 takes next, 1 under next result"), Unknown),
            (&format!("1 takes own, {}", after_loss("1 under own result")), Invalid),
            (&after_loss("1 refused x, 1 proclaims lock a"), Invalid),
            (&after_loss("1 refused x, 2 proclaims lock a"), Unknown),
            (&after_loss("1 refused x, 1 revokes lock"), Invalid),
            (&after_loss("1 refused x, 2 revokes lock"), Valid),
            (&after_loss("1 refused x, 1 frees lock"), Unknown),
            (&after_loss("1 refused x, 2 takes result, lab result -, 1 takes result"), Unknown),
            (
                &format!(
                    "1 takes init, 1 frees init, 2 takes init, 2 frees init, {}",
                    after_loss("1 refused x, 1 takes init")
                ),
                Valid,
            ),
            (&after_loss("1 refused result, 1 releases lock"), Invalid),
            (
                &format!("2 puts b/worker-2 a, {}", after_loss("1 refused x, 1 puts b/bill-7 a")),
                Unknown,
            ),
            (
                &format!("2 puts b/2 a, {}", after_loss("1 refused x, 1 puts b/7 a, 1 puts b/8 a")),
                Unknown,
            ),
            (&after_loss("1 weak result"), Unknown),
            (&after_loss("1 lost result a, 2 says leads"), Unknown),
            (&after_loss("2 updates plan, 1 conflicts plan"), Unknown),
            (&after_loss("1 records jobs/a 1, 2 says leads"), Unknown),
            (
                "1 takes lock, 1 swaps table, lab lock -, 2 takes lock, 2 swaps table, 1 swaps table",
                Invalid,
            ),
            (
                "1 takes lock, 1 swaps table, lab lock -, 2 takes lock, 1 refused table, 2 swaps table",
                Unknown,
            ),
            (
                &after_loss(
                    "1 refused x, 2 records r/z 0, 1 records r/a 1, 1 records r/b 2, 1 records r/c 3",
                ),
                Unknown,
            ),
            (&after_loss("1 refused x, 1 leases result"), Unknown),
            (&after_loss("1 refused result, 2 creates job"), Unknown),
            (
                &format!("2 puts n/2/role a, {}", after_loss("1 puts n/1/role a, 1 refused x")),
                Valid,
            ),
            (&format!("2 puts b/w2 a, {}", after_loss("1 puts b/result a")), Invalid),
            (&format!("2 creates b/x, 1 refused b/x, {}", after_loss("1 puts b/y a")), Invalid),
            (&format!("2 puts b/bob a, {}", after_loss("1 puts b/alice a")), Unknown),
            (
                "1 takes lock, 1 leases x, lab lock -, 1 refused y, 2 takes lock, 2 leases x",
                Unknown,
            ),
            (&after_loss("1 refused result, 2 puts result a"), Unknown),
            (&after_loss("2 puts s/1 b, 1 puts s/1 c"), Unknown),
            (&after_loss("2 fenced result"), Unknown),
            (&after_loss("2 fenced result, 2 says leads"), Valid),
            (&after_loss("2 creates job, 2 says leads"), Unknown),
            (&format!("1 takes n/a/up, 2 takes n/b/up, {}", after_loss("1 creates job")), Invalid),
            (&after_loss("lab lock -, 1 takes lock, 1 fenced result, 1 says leads"), Valid),
            (&after_loss("1 refused result, 2 deletes lock"), Unknown),
            ("1 grabs lock, lab lock -, 2 takes lock, 1 puts result a", Invalid),
            ("1 grabs own, 1 takes lock, lab lock -, 2 takes lock, 1 puts result a", Invalid),
            ("1 takes lock, 1 ends 1, lab lock -, 2 takes lock", Valid),
            ("1 takes q/65, 2 takes q/66, lab q/66 -, 1 ends 1, lab q/65 -", Unknown),
            ("1 takes q/65, 2 takes q/66, lab q/66 -, 1 ends 1, lab q/65 -, 2 ends 1", Valid),
            (
                &format!("2 creates x, 1 refused x, {}", after_loss("2 puts x a, 2 says leads")),
                Unknown,
            ),
            (&after_loss("2 leases x, 2 says leads"), Unknown),
            ("1 takes lock, 1 deletes lock, 2 takes lock, 1 puts result a", Unknown),
            ("1 takes q/65, 2 takes q/66, lab q/66 -, 1 deletes q/65, 2 puts result a", Invalid),
            ("1 takes m/one, 2 takes m/two, lab m/one -, 1 puts result a", Unknown),
        ],
    );
}

#[test]
fn a_copy_with_a_stuck_watch_or_token_is_not_in_sync() {
    let (in_sync, first) = ("p1 in sync".parse().unwrap(), [MemberNo(101)].into());
    for (text, expected) in [
        ("1 watches, 1 compacted, 1 watches", false),
        ("1 watches, 1 compacted, 1 reads", true),
        ("1 reads, 1 expired x 1, 1 reads", false),
        ("1 reads, 1 expired x 1, 1 puts x 1", true),
        ("1 reads, 1 expired, 1 puts x 1", false),
        ("1 reads, 1 expired, 1 reads", true),
        ("1 reads, 1 expired a/x 1, 1 puts b/x 1", false),
    ] {
        assert_eq!(facts_of(text, 1, true).holds(&in_sync, &first, 0), expected, "{text}");
    }
}

/// A missed change did not count in the pause between two watches.
#[test]
fn a_range_that_is_watched_again_was_not_given_up() {
    let (in_sync, first) = ("p1 in sync".parse().unwrap(), [MemberNo(101)].into());
    for (rest, expected) in [("1 cancels", true), ("1 cancels, 1 watches, 1 cancels", false)] {
        let text = format!("1 watches, 2 puts k/1 a, {rest}");
        assert_eq!(facts_of(&text, 2, true).holds(&in_sync, &first, 0), expected, "{text}");
    }
}

#[test]
fn a_change_of_an_unguarded_key_need_not_arrive() {
    let (copy, mut facts) = (MemberNo(101), facts_of("1 watches, lab k/1 a", 1, true));
    assert!(facts.oldest_missing(copy, u64::MAX).is_some());
    let settings = facts.copies.get_mut(&copy).and_then(|it| it.settings.as_mut()).unwrap();
    settings.unguarded.push("k/".into());
    assert!(facts.oldest_missing(copy, u64::MAX).is_none());
}

/// One worker that had recovered hid the dead watches of the others.
#[test]
fn a_copy_is_in_sync_only_with_as_many_watches_as_before_the_fault() {
    let (in_sync, first) = ("p1 in sync".parse().unwrap(), [MemberNo(101)].into());
    for (rest, expected) in [
        ("lab k/1 a, 1 hears", false),
        ("lab k/1 a, 1 hears, watch 1, 1 hears", true),
        ("watch 3, 1 watches, lab k/1 a, 1 hears", false),
        ("lab k/1 a, 1 reads, watch 3, 1 watches", false),
        ("lab k/1 a, 1 hears, 1 reads, watch 3, 1 watches", true),
        ("lab k/1 a, 1 hears, 1 reads, watch 3, 1 watches, lab k/1 b, 1 hears", false),
    ] {
        let text = format!("1 connects, 1 watches, watch 2, 1 watches, 1 cut, {rest}");
        assert_eq!(facts_of(&text, 1, true).holds(&in_sync, &first, 0), expected, "{text}");
    }
}

/// A key that the program only polls was left out beside a watched one.
#[test]
fn each_followed_key_of_the_user_can_be_changed() {
    let copy = MemberNo(101);
    let mut facts = facts_of("lab k/1 a, lab polled 1, 1 watches, 1 polls polled", 1, true);
    let given = [("k/1", vec!["a".into()]), ("polled", vec!["1".into(), "2".into()])];
    let settings = facts.copies.get_mut(&copy).and_then(|it| it.settings.as_mut()).unwrap();
    settings.keys = given.map(|(key, values)| (key.to_owned(), values)).into();
    let change = facts.next_change(&[copy].into(), KeyChange::Change);
    assert_eq!(change, Ok(Call::Put { key: "polled".into(), value: "2".into() }));
    assert_eq!(facts.unchanged_key(copy, u64::MAX), Some("k/1"));
    assert_eq!(facts.unchanged_key(copy, 0), None);
}

#[test]
fn unguarded_keys_may_repeat_a_value() {
    let text = "1 puts k/1 a, 1 puts k/2 b, 1 unanswered k/3 c, 1 puts k/4 c, 1 reads";
    let (copy, mut facts) = (MemberNo(101), facts_of(text, 1, true));
    assert_eq!(retries::judge(&facts, &[copy], None).judgement, Invalid);
    let settings = facts.copies.get_mut(&copy).and_then(|it| it.settings.as_mut()).unwrap();
    settings.unguarded.push("k/".into());
    assert_eq!(retries::judge(&facts, &[copy], None).judgement, Valid);
}

#[test]
fn a_copy_is_served_by_an_answer() {
    let (served, first) = ("p1 served".parse().unwrap(), [MemberNo(101)].into());
    for (text, expected) in [("1 lost k/1 a", false), ("1 reads", true)] {
        assert_eq!(facts_of(text, 1, true).holds(&served, &first, 0), expected, "{text}");
    }
}

#[test]
fn the_registration_of_the_first_copy_is_no_leadership() {
    let (lead, first) = ("p1 lead".parse().unwrap(), [MemberNo(101)].into());
    for (text, expected) in [
        ("1 grabs m/1", false),
        ("1 grabs m/1, 2 grabs m/2, wait", false),
        ("1 grabs m/1, 2 grabs m/2, 1 grabs lock, wait", true),
        ("1 takes lock, 2 takes lock, wait, 2 takes task, 1 takes task", false),
        ("2 takes lock, 1 takes lock, wait, 1 takes task, 2 takes task", true),
    ] {
        assert_eq!(facts_of(text, 2, true).holds(&lead, &first, 0), expected, "{text}");
    }
}

#[test]
fn a_write_without_an_answer_is_not_applied_twice() {
    let later = |rest: &str| format!("1 puts k/1 a, 1 puts k/2 b, {rest}");
    check(
        "retries",
        1,
        &[
            (&later("1 unanswered k/3 c, 1 puts k/3 c"), Valid),
            (&later("1 unanswered k/3 c, 1 reads"), Valid),
            (&later("1 unanswered k/3 c, 1 reads, 1 puts west/3 c"), Unknown),
            (&later("1 unanswered k/3 c, 1 reads, 1 puts done/3 c, 1 puts done/2 b"), Valid),
            ("1 unanswered k/1 a, 1 reads, 1 puts k/2 a, 1 puts k/3 b", Unknown),
            (
                &later("1 puts k/3 c, 1 unanswered k/4 d, 1 reads, 1 puts k/5 c, 1 puts k/6 d"),
                Unknown,
            ),
            (&later("1 unanswered k/3 c, 1 puts k/4 c"), Invalid),
            (&later("1 puts i/1 , 1 puts i/2 , 1 unanswered k/3 c, 1 puts k/4 c"), Invalid),
            (&later("1 unanswered k/3 c, 1 reads, 1 puts k/4 d, 1 puts k/5 c"), Unknown),
            (&later("1 unanswered k/3 c, 1 unanswered k/3 c, 1 puts k/4 c"), Invalid),
            (&later("1 unanswered k/3 c, 1 counts"), Unknown),
            (
                &later(
                    "1 puts j/1/state n, 1 puts j/2/state n, 1 unanswered j/3/spec c, 1 puts j/4/spec c",
                ),
                Invalid,
            ),
            (&later("1 puts up/1 ok, 1 puts up/1 ok, 1 unanswered k/3 c, 1 puts k/4 c"), Invalid),
            (&later("1 unanswered k/3 c, 1 deletes k/3, 1 puts k/4 c"), Valid),
            (&later("1 unanswered k/3 c, 1 refused k/3 c, 1 puts k/4 c"), Unknown),
            (
                &later("1 unanswered k/3 c, 1 refused k/3 c, 1 puts done/3 c, 1 puts done/2 b"),
                Valid,
            ),
            (&later("1 puts out/1 a, 1 puts out/2 b, 1 unanswered k/3 c, 1 puts k/4 c"), Invalid),
            (&later("1 deletes k/1, 1 unanswered k/3 c, 1 deletes k/3, 1 puts k/4 c"), Unknown),
            (
                "1 records r/a 1, 1 records r/b 2, 1 retried r/c 3, lab r/c -, 1 records r/c 3",
                Valid,
            ),
            (&later("1 unanswered k/3 c, lab k/3 -, 1 puts k/4 c"), Invalid),
            (&later("1 records r/1/a 1, 1 retried r/2/a 2, 1 records r/3/a 2"), Invalid),
            (
                &later(
                    "1 puts k/3 c, 1 puts k/4 d, 1 lost k/5 e, 1 puts k/5 e, 1 unanswered n 1, 1 puts n 1",
                ),
                Unknown,
            ),
            (&later("1 records r/a 1, 1 retried r/b 2, 1 records r/c 2"), Invalid),
            (&later("1 unanswered k/3 c, lab k/3 d, 1 puts k/3 c"), Invalid),
            (
                "1 submits ok 1 a, 1 submits ok 2 b, 1 submits unanswered 3 c, 1 submits ok 4 c, \
                 1 unanswered n 1, 1 puts n 1",
                Unknown,
            ),
            (&later("1 puts k/5 a, 1 unanswered k/3 c, 1 puts k/4 c"), Unknown),
            (&later("1 unanswered k/3 1, 1 reads, 1 puts k/3 2"), Unknown),
            (&later("1 puts k/3 c"), Unknown),
            (
                &later("1 puts k/3 c, 1 puts k/4 d, 1 puts k/5 e, 1 unanswered n 1, 1 puts n 1"),
                Unknown,
            ),
        ],
    );
}
