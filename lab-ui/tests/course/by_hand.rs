//! A person in the free lab and in drills, with the page's model on a simulated lab.

use lab_protocol::state::{ClientFrame, LabState, ServerFrame, terminal::LineResult};
use lab_protocol::{Call, Command, MemberNo};
use lab_sim::FramedLab;
use lab_ui::model::{
    Store,
    headline::{Headline, OfferedAction},
};

use crate::{scenarios, skipped};

/// A page and its lab.
struct Page {
    lab: FramedLab,
    store: Store,
    /// The address after a reload.
    resume: String,
}

impl Page {
    fn open(lab: FramedLab) -> Self {
        let mut page = Self { lab, store: Store::default(), resume: String::new() };
        page.wait(4);
        page
    }

    fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds * 10 {
            self.lab.run_for(100_000);
            while let Some(frame) = self.lab.next_frame() {
                match ServerFrame::decode(&frame).expect("a frame") {
                    ServerFrame::Resume(fragment) => self.resume = fragment,
                    frame => _ = self.store.receive(frame, 0.0),
                }
            }
        }
    }

    fn state(&self) -> &LabState {
        self.store.state.as_ref().expect("a state")
    }

    fn send(&mut self, command: Command) {
        self.lab.receive(&ClientFrame::Command { ticket: 1, command }.encode());
        self.wait(4);
    }

    /// Types a line, and returns the output of its last command.
    fn enter(&mut self, line: &str) -> String {
        self.send(Command::Type { line: line.into() });
        match self.state().terminal.lines().next_back().and_then(|line| line.result.clone()) {
            Some(LineResult::Said(said)) => said.out + &said.errors,
            Some(LineResult::Refused(why)) => why,
            Some(LineResult::Done | LineResult::Exited(..)) | None => String::new(),
        }
    }
}

#[test]
fn a_followed_key_is_out_of_date_at_a_member_that_is_cut_off() {
    let mut page = Page::open(FramedLab::open("", 1));
    page.store.followed_key = "k".into();
    page.send(Command::invoke(MemberNo(1), Call::Put { key: "k".into(), value: "old".into() }));
    page.send(Command::Isolate { member: MemberNo(3) });
    page.enter("raft-ctl --endpoints $M1 put k new");
    let gauges = page.store.gauges();
    let values: Vec<_> = gauges.iter().filter_map(|it| it.text.split(" since").next()).collect();
    assert_eq!(values, ["k=new", "k=new", "out of date: k=old"]);
}

#[test]
fn the_headline_leads_out_of_a_stray_member() {
    let mut page = Page::open(FramedLab::open("", 1));
    page.enter("raft-ctl --endpoints $M1 snapshot save s.db && stop m1 m2 m3");
    for no in 1..=3 {
        page.enter(&format!(
            "mv m{no}.etcd m{no}.old && raft-ctl snapshot restore s.db --name m{no} --initial-cluster $CLUSTER \
             --initial-cluster-token new --initial-advertise-peer-urls $M{no}_PEER && start m{no}"
        ));
    }
    page.wait(5);
    page.enter("crash m2 && wipe m2 && start m2");
    for label in ["Stop m2", "Replace m2: first remove it", "Add a new member"] {
        page.wait(5);
        let headline = Headline::of(page.state(), false);
        assert_eq!(headline.offers[0].label, label, "{headline:?}");
        match headline.offers[0].action.clone() {
            OfferedAction::Commands(all) => all.into_iter().for_each(|it| page.send(it)),
            OfferedAction::Type(line) => _ = page.enter(&line),
            OfferedAction::ShowRecovery => panic!("{headline:?}"),
        }
    }
    assert_eq!(page.state().configured_members().map(|all| all.len()), Some(3));
}

#[test]
fn a_drill_survives_a_reload_and_its_debrief_names_the_mistake() {
    let drill = scenarios("drills")
        .find(|it| it.drill.iter().any(|it| it.id == "DR-02"))
        .expect("the drill");
    let json =
        serde_json::json!({ "name": "drill", "file": "drill.toml", "scenario": drill }).to_string();
    let mut page = Page::open(FramedLab::open_with_scenario("scenario=drill", 1, &json));
    page.send(Command::Predict { guesses: skipped(&drill) });
    page.wait(20);
    assert!(
        page.enter("logs m3 | grep -i 'a leader\\|no leader' | tail -1")
            .contains("WARN has no leader")
    );
    assert_eq!(page.enter("mv m3.etcd old"), "m3 runs on m3.etcd; crash or stop it first");
    page.enter("raft-ctl --endpoints $M3 snapshot save s.db && stop m3");
    let before = page.state().terminal.clone();

    let mut page = Page::open(FramedLab::open_with_scenario(&page.resume, 2, &json));
    page.wait(20);
    assert_eq!(page.state().terminal, before);
    page.enter("etcdctl snapshot restore s.db --data-dir m1.etcd && start m1");
    page.send(Command::FinishDrill);
    page.wait(60);
    let drill = page.state().drill.as_ref().expect("a drill");
    assert!(
        drill.debrief.iter().any(|(text, _)| text.contains("m1 was restored as a cluster of one")),
        "{drill:?}"
    );
    for check in &drill.verdict.as_ref().expect("a verdict").checks {
        let is_listed = drill.goals.iter().any(|goal| goal.check == check.check);
        assert!(is_listed || check.judgement == lab_protocol::Judgement::Valid, "{check:?}");
    }
}
