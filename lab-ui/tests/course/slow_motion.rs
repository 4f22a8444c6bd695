//! In no step of slow motion does an effect come before its cause, and the last view is the lab's
//! state. The runs are simulated with random faults, or were recorded on real processes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use lab_protocol::state::{LabState, OpenedRun, RunReader, ServerFrame};
use lab_protocol::{
    Command, CommandSource, Delivery, EngineKind, Grudge, Link, LinkCondition, MemberNo, Numbered,
    WorkloadSpec,
};
use lab_sim::{LabSettings, Player, SimulatedLab};
use lab_ui::model::logs::term_at;
use lab_ui::model::slow_motion::episodes::EpisodeKind;
use lab_ui::model::slow_motion::{Happening, Step, Steps};
use lab_ui::model::{ReplayCause, ReplayControl, Store, TourSummary};
use node_protocol::{FrameKind, Role, Status};
use rand::{RngExt as _, SeedableRng as _, seq::IndexedRandom as _};
use rand_chacha::ChaCha8Rng;

use crate::{perform, scenarios};

const SECOND: u64 = 1_000_000;

/// The causes that the steps so far have shown.
#[derive(Default)]
struct Shown {
    /// The voters of each candidate in each term.
    votes: BTreeMap<(MemberNo, u64), BTreeSet<MemberNo>>,
    /// The requests without an answer.
    requests: Vec<(Link, FrameKind)>,
}

fn statuses(state: &LabState) -> impl Iterator<Item = (MemberNo, &Status)> {
    state.members.iter().filter_map(|(no, member)| Some((*no, member.status.as_ref()?)))
}

impl Shown {
    /// Returns the effects in a step whose causes are not shown yet.
    fn early_effects(&mut self, step: &Step, state: &LabState) -> Vec<String> {
        let mut early = Vec::new();
        for message in &step.messages {
            let asked_by = match message.kind {
                FrameKind::PreVoteResponse => FrameKind::PreVote,
                FrameKind::VoteResponse => FrameKind::Vote,
                FrameKind::AppendResponse => FrameKind::Append,
                _ if matches!(message.fate, Delivery::Lost(_)) => continue,
                request => {
                    self.requests.push((message.link, request));
                    continue;
                }
            };
            let request = (Link { from: message.link.to, to: message.link.from }, asked_by);
            match self.requests.iter().position(|open| *open == request) {
                Some(at) => _ = self.requests.remove(at),
                None => early.push(format!("an answer without a request: {message:?}")),
            }
        }
        for (no, status) in statuses(state) {
            if let Some(candidate) = status.vote.and_then(|id| state.member_of(id)) {
                self.votes.entry((candidate, status.term.0)).or_default().insert(no);
            }
        }
        for (no, status) in statuses(state) {
            let is_majority = |count: usize| 2 * count > state.members.len();
            let votes = self.votes.get(&(no, status.term.0)).map_or(0, BTreeSet::len);
            if status.role == Role::Leader && !is_majority(votes) {
                early.push(format!("{no} leads in term {} with {votes} votes", status.term));
            }
            let (index, term) = (status.commit.0, term_at(status, status.commit.0));
            let has_entry = |(_, other): &(MemberNo, &Status)| {
                other.persisted.0 >= index && term_at(other, index) == term
            };
            // The entries up to the first one of a log are those of the bootstrap. etcd reports no terms.
            let is_replicated = index >= status.first.0 && !status.terms.is_empty();
            if is_replicated && !is_majority(statuses(state).filter(has_entry).count()) {
                early.push(format!("{no} has committed entry {index} without a majority"));
            }
        }
        early
    }
}

/// Returns all that the picture shows of the members and their links.
fn drawn(state: &LabState) -> String {
    let members = state.members.values().map(|member| {
        let status = member.status.as_ref().filter(|_| !state.is_down(member.plan.member));
        let facts = status.map(|it| (it.role, it.term, it.vote, it.leader, it.last, it.commit));
        format!("{:?} {facts:?}", member.process)
    });
    let links = state.links.iter().map(|(link, known)| format!("{link} {:?}", known.condition));
    let writes = format!("{:?}", state.tape.writes);
    Vec::from_iter(members.chain(links).chain([writes])).join("\n")
}

/// Checks the steps of a whole run, and returns them.
fn check(name: &str, events: Vec<Numbered>) -> Vec<Step> {
    let mut live = LabState::default();
    events.iter().for_each(|event| _ = live.apply(event, false));
    let steps = Steps::of(LabState::default(), events, live.at_micros);
    let (mut shown, mut view) = (Shown::default(), None);
    for (position, step) in steps.all.iter().enumerate() {
        let next = steps.view(position, view.take());
        let early = shown.early_effects(step, &next.state);
        let before = &steps.all[position.saturating_sub(6)..=position];
        let before = Vec::from_iter(before.iter().map(|step| (step.at_micros, &step.sentence)));
        assert!(early.is_empty(), "{name}: {early:?} after {before:?}");
        assert!(before.is_sorted_by_key(|(at_micros, _)| *at_micros), "{name}: {before:?}");
        view = Some(next);
    }
    let last = steps.view(steps.all.len(), view);
    assert_eq!(drawn(&last.state), drawn(&live), "{name}");
    steps.all
}

/// Returns a random fault, or a repair.
fn random_command(random: &mut ChaCha8Rng, state: &LabState) -> Command {
    let all = Vec::from_iter(state.members.keys().copied());
    let [any, other] = [(); 2].map(|()| *all.choose(random).expect("a member"));
    let member = state.leader().filter(|_| random.random_bool(0.7)).unwrap_or(any);
    let link = Link { from: member, to: other };
    match random.random_range(0..9) {
        0 | 1 => Command::Crash { member },
        2 => Command::Stop { member },
        3 => Command::Pause { member },
        4 => Command::Isolate { member },
        5 => {
            let (one, rest) = all.iter().partition(|no| [member, other].contains(no));
            Command::Partition { grudge: Grudge::groups(&all, &[one, rest]) }
        }
        6 => Command::SetLink { link, condition: LinkCondition::Cut },
        7 => {
            let millis = random.random_range(1..400);
            Command::SetLink {
                link,
                condition: LinkCondition::Delayed { millis, jitter_millis: 0 },
            }
        }
        _ => Command::UndoFaults,
    }
}

fn set_rate(lab: &mut SimulatedLab, puts_per_second: u32) {
    let spec = WorkloadSpec { puts_per_second, ..WorkloadSpec::idle() };
    lab.submit(CommandSource::Lab, &Command::SetWorkload { spec });
}

/// Simulates a run with three random faults. It ends when the cluster is healthy and idle.
fn random_run(seed: u64) -> Vec<Numbered> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let members = *[3, 3, 4, 5].choose(&mut random).expect("a size");
    let settings =
        LabSettings { seed, members, pre_vote: random.random_bool(0.8), ..LabSettings::default() };
    let mut lab = SimulatedLab::start(settings).expect("a lab");
    set_rate(&mut lab, random.random_range(0..12));
    for _ in 0..3 {
        lab.run_until(lab.now_micros() + random.random_range(SECOND / 2..5 * SECOND / 2));
        let command = random_command(&mut random, lab.state());
        lab.submit(CommandSource::Page, &command);
    }
    lab.run_until(lab.now_micros() + 2 * SECOND);
    set_rate(&mut lab, 0);
    lab.submit(CommandSource::Page, &Command::UndoFaults);
    lab.run_until(lab.now_micros() + 4 * SECOND);
    lab.take_events()
}

#[test]
fn causes_come_first_in_simulated_runs() {
    let mut elections = 0;
    for seed in 1..=200 {
        let steps = check(&format!("seed {seed}"), random_run(seed));
        let gap = steps.iter().find(|step| step.happening == Happening::Gap);
        assert_eq!(gap, None, "a simulation loses no report; seed {seed}");
        elections += steps.iter().filter(|it| matches!(it.happening, Happening::Leads(..))).count();
    }
    assert!(elections > 400, "only {elections} elections");
}

/// Reads the recordings of `record.sh`: those in the repository, or those in `RAFTLAB_RECORDED`.
fn recordings() -> Vec<(String, OpenedRun)> {
    let own = || Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/recorded");
    let folder = std::env::var_os("RAFTLAB_RECORDED").map_or_else(own, PathBuf::from);
    let paths =
        std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("a file").path());
    let read = |path: PathBuf| {
        let (mut bytes, mut reader) = (Vec::new(), RunReader::default());
        let file = std::fs::File::open(&path).expect("a file");
        flate2::read::GzDecoder::new(file).read_to_end(&mut bytes).expect("gzip");
        reader.push(&bytes).expect("a journal");
        (path.file_name().expect("a name").display().to_string(), reader.finish().expect("a run"))
    };
    paths.filter(|path| path.extension().is_some_and(|it| it == "gz")).map(read).collect()
}

fn events_of(run: &OpenedRun) -> Vec<Numbered> {
    run.past.parts().flat_map(|(_, events)| events).collect()
}

#[test]
fn causes_come_first_in_real_runs() {
    let mut recordings = recordings();
    recordings.retain(|(_, run)| EngineKind::of(&run.last.engine) == EngineKind::RaftNode);
    assert!(recordings.len() >= 20);
    for (name, run) in recordings {
        let steps = check(&name, events_of(&run));
        assert!(steps.iter().any(|step| matches!(step.happening, Happening::Leads(..))), "{name}");
    }
}

/// Returns the labels of the steps that a replay has.
fn labels(store: &Store) -> Vec<String> {
    let steps = store.replay_summary().expect("a replay").steps;
    steps.into_iter().map(|(label, _)| label).collect()
}

/// Whether a list has these words in this order, with or without others between them.
fn has_in_turn(labels: &[String], wanted: &[&str]) -> bool {
    let mut labels = labels.iter();
    wanted.iter().all(|wanted| labels.any(|label| label.ends_with(wanted)))
}

const ELECTION: [&str; 7] =
    ["crash", "timer ends", "would you?", "I would", "vote for me", "my vote", "leads"];

#[test]
fn the_mark_of_a_real_election_replays_it_from_the_crash() {
    for (name, run) in recordings().into_iter().filter(|(name, _)| name.contains("crash-leader")) {
        let mut store = Store::default();
        store.open(run);
        let mut elections =
            store.episodes().into_iter().filter(|it| it.kind == EpisodeKind::Election);
        let second = elections.nth(1).expect("an election after the first one");
        assert!(store.begin_replay(second, ReplayCause::Asked, 0.0));
        // The steps after the first one are made when they are needed.
        store.control_replay(ReplayControl::Play(false), 0.0);
        // etcd 3.4 has no pre-vote, and does not report its timers.
        let of_etcd = ["crash", "vote for me", "my vote", "leads"];
        let wanted = if name.starts_with("etcd") { &of_etcd[..] } else { &ELECTION };
        assert!(has_in_turn(&labels(&store), wanted), "{name}: {:?}", labels(&store));
    }
}

#[test]
fn missing_reports_are_a_gap_and_no_invented_votes() {
    let (_, run) = recordings()
        .into_iter()
        .find(|(name, _)| name.starts_with("crash-leader-3"))
        .expect("a run");
    let mut events = events_of(&run);
    events.retain(|numbered| !matches!(numbered.event, lab_protocol::Event::Trace { .. }));
    let steps = Steps::of(LabState::default(), events, u64::MAX / 2).all;
    assert!(steps.iter().any(|step| step.happening == Happening::Gap));
    let is_of_votes =
        |step: &&Step| matches!(step.happening, Happening::Answers(..) | Happening::Leads(..));
    assert_eq!(steps.iter().find(is_of_votes), None);
}

/// A page that follows a simulated lab.
struct Page {
    lab: SimulatedLab,
    store: Store,
}

impl Page {
    fn open() -> Self {
        let mut page = Self {
            lab: SimulatedLab::start(LabSettings::default()).expect("a lab"),
            store: Store::default(),
        };
        page.store.receive(ServerFrame::State { state: Box::default() }, 0.0);
        set_rate(&mut page.lab, 10);
        page.wait(3);
        page
    }

    fn millis(&self) -> f64 {
        self.lab.now_micros() as f64 / 1_000.0
    }

    /// Lets time pass. Returns the label of each step that the page has shown.
    fn wait(&mut self, seconds: u64) -> Vec<String> {
        let mut shown = Vec::new();
        for _ in 0..10 * seconds {
            self.lab.run_until(self.lab.now_micros() + SECOND / 10);
            let (now_micros, events) = (self.lab.now_micros(), self.lab.take_events());
            self.store.receive(
                ServerFrame::Events { now_micros, events, unsent_messages: 0 },
                self.millis(),
            );
            self.store.advance(self.millis());
            shown.extend(self.store.replay_summary().map(|it| it.steps[it.position].0.clone()));
        }
        shown.dedup();
        shown
    }

    fn crash(&mut self, wants_leader: bool) {
        let state = self.lab.state();
        let mut running = state.members.keys().copied().filter(|no| !state.is_down(*no));
        let member =
            running.find(|no| (state.leader() == Some(*no)) == wants_leader).expect("a member");
        self.lab.submit(CommandSource::Page, &Command::Crash { member });
    }
}

#[test]
fn the_page_replays_the_users_own_fault_and_then_catches_up() {
    let mut page = Page::open();
    page.crash(true);
    let shown = page.wait(40);
    assert_eq!(shown[..ELECTION.len() - 1], ELECTION[..ELECTION.len() - 1]);
    assert!(
        has_in_turn(&shown, &["leads", "store", "I have it", "committed", "write is OK"]),
        "{shown:?}"
    );
    assert!(page.store.moment.is_none() && page.store.replay_summary().is_none());
}

#[test]
fn a_lesson_shows_its_election_slowly_between_two_moments() {
    let lesson = scenarios("lessons").find(|it| it.title == "The leader dies").expect("the lesson");
    let (lab, events) = perform(&lesson, Player::Person, 1);
    let mut store = Store::default();
    store.receive(ServerFrame::State { state: Box::default() }, 0.0);
    store.receive(
        ServerFrame::Events { now_micros: lab.now_micros(), events, unsent_messages: 0 },
        0.0,
    );
    let mut shown = Vec::new();
    for page_millis in (0..1_000).map(|tick| f64::from(tick) * 100.0) {
        store.advance(page_millis);
        store.follow_lesson(page_millis);
        shown.extend(store.replay_summary().map(|it| it.steps[it.position].0.clone()));
        if TourSummary::of(&store).held.is_some() {
            shown.push("moment".to_owned());
            store.continue_tour(page_millis);
        }
    }
    let wanted = [&["moment", "moment"], &ELECTION[1..], &["moment", "moment"]].concat();
    assert!(has_in_turn(&shown, &wanted) && TourSummary::of(&store).has_ended, "{shown:?}");
}

#[test]
fn only_a_fault_that_stops_the_leader_is_replayed() {
    let mut page = Page::open();
    page.crash(false);
    assert_eq!(page.wait(3), [""; 0]);
    page.crash(false);
    let shown = page.wait(10);
    assert!(has_in_turn(&shown, &["crash", "a write waits", "steps down"]), "{shown:?}");
    page.store.control_replay(ReplayControl::End, page.millis());
    assert_eq!(page.wait(3), [""; 0]);
    let kinds = Vec::from_iter(page.store.episodes().iter().map(|episode| episode.kind));
    assert_eq!(kinds, [EpisodeKind::Election, EpisodeKind::LostQuorum]);
}
