//! Tests of the inside, on a simulated lab.

use lab_protocol::state::puzzle::PieceLook;
use lab_protocol::state::{LabState, ServerFrame};
use lab_protocol::{Call, Command, CommandSource, LinkCondition};
use lab_sim::{LabSettings, SimulatedLab};

use super::*;

struct Page {
    lab: SimulatedLab,
    store: Store,
}

impl Page {
    fn new() -> Self {
        let lab = SimulatedLab::start(LabSettings::default()).expect("a lab");
        let mut page = Self { lab, store: Store::default() };
        page.store.receive(ServerFrame::State { state: Box::<LabState>::default() }, 0.0);
        page.run(&[], 3);
        page
    }

    fn run(&mut self, commands: &[Command], seconds: u64) {
        commands.iter().for_each(|command| _ = self.lab.submit(CommandSource::Lab, command));
        let now_micros = self.lab.now_micros() + seconds * 1_000_000;
        self.lab.run_until(now_micros);
        let events = self.lab.take_events();
        self.store.receive(ServerFrame::Events { now_micros, events, unsent_messages: 0 }, 0.0);
    }

    fn leader(&self) -> MemberNo {
        self.lab.state().leader().expect("a leader")
    }

    fn look(&self, place: &str) -> Inside {
        Inside::of(&self.store, place).expect("a place")
    }
}

fn put(member: MemberNo, value: &str) -> Command {
    Command::invoke(member, Call::Put { key: "x".into(), value: value.into() })
}

#[test]
fn a_leader_that_is_cut_off_shows_its_whole_log_and_what_its_followers_lack() {
    let mut page = Page::new();
    let leader = page.leader();
    page.run(&[put(leader, "1")], 1);
    page.lab.submit(CommandSource::Lab, &Command::Isolate { member: leader });
    page.lab.submit(CommandSource::Lab, &put(leader, "2"));
    page.lab.run_until(page.lab.now_micros() + 300_000);
    page.run(&[], 0);
    let log = page.look(&leader.to_string()).log.expect("a member");
    assert_eq!(log.rows[0].first, 1);
    assert!(log.rows.windows(2).all(|pair| pair[0].last + 1 == pair[1].first), "{log:?}");
    let [.., committed, open] = &log.rows[..] else { panic!("{log:?}") };
    assert_eq!((&*committed.content, committed.look), ("x=1", PieceLook::Committed));
    assert_eq!((&*open.content, open.look), ("x=2", PieceLook::Stored));
    assert_eq!(Vec::from_iter(log.followers.iter().map(|it| it.matched)), [committed.last; 2]);
    let follower = log.followers[0].member;
    let cards = page.look(&format!("{leader}>{follower}")).messages;
    let append = cards.iter().find(|card| card.fields.iter().any(|it| it.0 == "prevLogIndex"));
    assert_eq!(append.expect("an append").decision, "It never arrives: the link is cut.");
}

#[test]
fn a_refusal_has_the_reason_of_the_member_and_the_rule() {
    let mut page = Page::new();
    let leader = page.leader();
    let [stale, voter] = [1, 2].map(|step| MemberNo((leader.0 - 1 + step) % 3 + 1));
    page.run(&[Command::Crash { member: stale }, put(leader, "1")], 1);
    page.run(&[Command::Crash { member: leader }], 0);
    page.run(&[Command::Inject { fault: lab_protocol::Fault::FrozenClock { member: voter } }], 0);
    page.run(&[Command::Restart { member: stale }], 3);
    let cards = page.look(&format!("{stale}-{voter}")).messages;
    let refusal = cards.iter().find(|card| card.is_refusal).unwrap_or_else(|| panic!("{cards:?}"));
    assert!(
        refusal.decision.starts_with(&format!("{voter} would not vote for {stale}: ")),
        "{refusal:?}"
    );
    assert!(refusal.rule.contains("pre-vote"));
}

#[test]
fn a_member_that_hears_its_leader_shows_the_request_that_it_has_ignored() {
    let mut page = Page::new();
    let leader = page.leader();
    let [asker, voter] = [1, 2].map(|step| MemberNo((leader.0 - 1 + step) % 3 + 1));
    let link = Link { from: leader, to: asker };
    page.run(&[Command::SetLink { link, condition: LinkCondition::Cut }], 3);
    let cards = page.look(&voter.to_string()).messages;
    let refusal = format!("{voter} would not vote for {asker}: ");
    assert!(cards.iter().any(|card| card.decision.starts_with(&refusal)), "{cards:?}");
    let lines = |page: &Page| page.lab.state().story.lines.len();
    page.run(&[], 5);
    let before = lines(&page);
    page.run(&[], 20);
    assert_eq!(lines(&page), before, "repeated rounds share one line");
}

#[test]
fn the_refusal_of_an_old_leader_names_the_later_term() {
    let mut page = Page::new();
    let old = page.leader();
    let frozen = lab_protocol::Fault::FrozenClock { member: old };
    let others = [1, 2].map(|step| MemberNo((old.0 - 1 + step) % 3 + 1));
    page.run(&[Command::Inject { fault: frozen }, Command::Isolate { member: old }], 4);
    let link = Link { from: old, to: others[0] };
    page.run(&[Command::SetLink { link, condition: LinkCondition::Open }], 1);
    page.run(&[put(old, "1")], 1);
    let cards = page.look(&others[0].to_string()).messages;
    let refusal = format!("so {old} no longer leads.");
    assert!(cards.iter().any(|card| card.decision.ends_with(&refusal)), "{cards:?}");
}

#[test]
fn a_refused_pre_vote_of_a_stale_member_compares_the_logs() {
    let mut page = Page::new();
    let leader = page.leader();
    let [stale, voter] = [1, 2].map(|step| MemberNo((leader.0 - 1 + step) % 3 + 1));
    page.run(&[Command::Crash { member: stale }, put(leader, "1")], 1);
    page.run(&[Command::Crash { member: leader }], 3);
    page.run(&[Command::Inject { fault: lab_protocol::Fault::FrozenClock { member: voter } }], 0);
    page.run(&[Command::Restart { member: stale }], 3);
    let cards = page.look(&voter.to_string()).messages;
    let refusal = cards.first().expect("a refusal");
    assert_eq!(
        refusal.decision,
        format!("{voter} would not vote for {stale}: its own log is newer.")
    );
    assert!(refusal.compared.contains(&format!("the log of {stale} ended with")), "{refusal:?}");
}

#[test]
fn a_member_says_why_it_has_not_answered_a_write() {
    let mut page = Page::new();
    let old = page.leader();
    page.run(&[Command::Isolate { member: old }, put(old, "1")], 5);
    page.run(&[put(old, "2")], 15);
    let failures = page.look(&old.to_string()).failures;
    let [second, first] = &failures[..] else { panic!("{failures:?}") };
    assert_eq!((&*first.request.asked, &*second.request.asked), ("writes x=1", "writes x=2"));
    assert!(first.cause.starts_with(&format!("{old} led, but")), "{first:?}");
    assert!(second.cause.starts_with(&format!("{old} knew no leader.")), "{second:?}");
}

#[test]
fn a_refused_append_names_the_two_terms_of_its_entry() {
    let mut page = Page::new();
    let old = page.leader();
    page.run(&[Command::Isolate { member: old }, put(old, "1")], 5);
    let second = page.leader();
    let third = [1, 2, 3].map(MemberNo).into_iter().find(|no| ![old, second].contains(no));
    page.run(&[Command::TransferLeadership { to: third.expect("three members") }], 1);
    page.run(&[Command::UndoFaults], 3);
    let cards = page.look(&old.to_string()).messages;
    let names_terms = |card: &MessageCard| card.decision.contains("from term 2, but");
    assert!(cards.iter().any(names_terms), "{cards:?}");
}
