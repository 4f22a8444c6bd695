//! One game of a puzzle: starts the cluster, lets it come to rest after each move, and judges it.

mod board;
mod clients;
mod fields;
mod frames;
mod marks;
mod moves;
mod story;
mod timers;

use std::collections::{BTreeMap, BTreeSet};

use lab_check::CheckSuite;
use lab_protocol::state::puzzle::{Board, Piece};
use lab_protocol::{CheckResult, Command, CommandSource, Event, Fault, HeldOrder, MemberNo};
use lab_scenario::{Move, Puzzle, Scenario, Step};
use lab_sim::{LabSettings, SimulatedLab};
use node_core::consensus::Driver;
use node_core::training::{ActiveBug, BROKEN_RULES};
use node_protocol::{FrameKind, Index, Term};

pub(crate) use board::Sign;
use clients::Client;
use frames::Frames;
pub(crate) use marks::Group;
pub(crate) use story::Line;

/// Time without an event after which the cluster is at rest, in microseconds. A disk that was stuck
/// needs up to 10 ms to continue.
const QUIET_MICROS: u64 = 12_000;
/// Longest time that a cluster gets to come to rest. With a broken rule, two members can refuse
/// each other's messages for ever.
const RESTLESS_MICROS: u64 = 300_000;
/// The term of the first leader of a new cluster.
pub(crate) const FIRST_TERM: u64 = 2;

/// Whether the members follow the puzzle's rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// The puzzle's bug is planted.
    Off,
    /// The members are as they ship.
    On,
}

/// The cluster before the setup. A puzzle has the default, on which its shared links depend.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beginning {
    /// Selects the random choices of the members, such as the lengths of their timers.
    pub(crate) seed: u8,
    /// The term in which m1 leads, at least [`FIRST_TERM`].
    pub(crate) term: u64,
}

impl Default for Beginning {
    fn default() -> Self {
        Self { seed: 0, term: FIRST_TERM }
    }
}

/// A game.
pub struct Game {
    pub(crate) puzzle: Puzzle,
    /// Name of the bug, while its rule is switched off.
    bug: Option<String>,
    lab: SimulatedLab,
    checks: CheckSuite,
    members: Vec<MemberNo>,
    wait_millis: u32,
    delay_millis: u32,
    tick_micros: u64,
    /// Index of the entry `x=0`. The board leaves out the entries before it.
    first_index: Index,
    /// The term in which m1 leads before the setup.
    first_term: u64,
    /// The newest leader so far.
    newest_leader: (Term, MemberNo),
    /// Members whose clock stays stopped during a wait.
    frozen: BTreeSet<MemberNo>,
    /// Members whose disk is lost.
    destroyed: BTreeSet<MemberNo>,
    clients: Vec<Client>,
    /// The parts of the picture that the player knows.
    pub(crate) signs: BTreeSet<Sign>,
    /// The frames of the move that is being played, if they are wanted.
    frames: Option<Frames>,
    /// The revision that wrote x, as last read from a leader.
    revision_of_x: i64,
    /// Each member's last reported commit index.
    commits: BTreeMap<MemberNo, Index>,
    /// The entries that each member had on its disk when it last ran.
    stored_logs: BTreeMap<MemberNo, Vec<Piece>>,
    /// The effects of the last move.
    pub(crate) story: Vec<Line>,
    /// The simulated time beyond which the lab does not run.
    pub(crate) stop_micros: u64,
}

impl Game {
    /// Starts a game at the player's first move.
    ///
    /// # Errors
    /// The scenario is no puzzle that can be played.
    pub fn start(scenario: &Scenario, rule: Rule) -> Result<Self, String> {
        let mut game = Self::before_setup(scenario, rule, Beginning::default())?;
        for one in game.puzzle.setup.clone() {
            if !game.play(&one) && rule == Rule::Off {
                return Err(format!("`{one}` is not possible at its place in `setup`"));
            }
        }
        game.story.clear();
        Ok(game)
    }

    /// Starts a cluster in which m1 leads and every member has `x = 0`.
    pub(crate) fn before_setup(
        scenario: &Scenario,
        rule: Rule,
        beginning: Beginning,
    ) -> Result<Self, String> {
        let puzzle = scenario.puzzle.clone().ok_or("this scenario has no [puzzle]")?;
        let settings = settings(scenario, &puzzle, rule, beginning.seed)?;
        let heartbeat_millis = settings.heartbeat_millis;
        // Expectations count during steps, so the game is one step.
        let mut judged = Scenario { steps: vec![Step::default()], ..scenario.clone() };
        judged.only_the_lab.writes = Some(String::new());
        let mut game = Self {
            checks: CheckSuite::of(&judged),
            members: (1..=settings.members).map(MemberNo).collect(),
            wait_millis: puzzle.wait_millis(scenario),
            delay_millis: (2 * settings.election_timeout_millis).min(60_000),
            tick_micros: u64::from(heartbeat_millis) * 1_000 / timers::HEARTBEAT_TICKS,
            bug: scenario.cluster.bug.clone().filter(|_| rule == Rule::Off),
            lab: SimulatedLab::start(settings).map_err(|error| error.to_string())?,
            signs: Sign::of_puzzle(&puzzle),
            puzzle,
            first_index: Index(0),
            first_term: beginning.term,
            newest_leader: (Term(0), MemberNo(1)),
            frozen: BTreeSet::new(),
            destroyed: BTreeSet::new(),
            clients: Vec::new(),
            frames: None,
            revision_of_x: 0,
            commits: BTreeMap::new(),
            stored_logs: BTreeMap::new(),
            story: Vec::new(),
            stop_micros: u64::MAX,
        };
        game.wait(2 * heartbeat_millis);
        for _ in FIRST_TERM..beginning.term {
            game.elect_again(MemberNo(1));
        }
        game.write(MemberNo(1));
        // A member saves its commit index at a tick.
        game.wait(2 * heartbeat_millis);
        game.settle();
        let leader = game.driver(MemberNo(1)).filter(|driver| driver.is_leader());
        game.first_index = leader
            .ok_or("the members do not start; check `flags` and the times in [cluster]")?
            .last();
        game.read_back();
        game.lab.append(Event::Step { number: 1, text: game.puzzle.goal.clone() });
        Ok(game)
    }

    /// Lets the leader win the next term.
    fn elect_again(&mut self, member: MemberNo) {
        for command in
            [Command::Crash { member }, Command::Restart { member }, Command::Campaign { member }]
        {
            self.submit(&command);
            self.settle();
        }
    }

    /// Makes a move, and runs the cluster until it is at rest. Returns whether the move was possible.
    pub fn play(&mut self, one: &Move) -> bool {
        self.story.clear();
        if !self.is_possible(one) {
            return false;
        }
        self.remember_logs();
        self.record_released_messages(one);
        self.perform(one);
        self.settle();
        self.read_back();
        self.narrate_silence();
        true
    }

    /// Makes a move like [`Self::play`]. Returns a board for each round of its messages, or `None` if
    /// the move was not possible.
    pub(crate) fn play_slowly(&mut self, one: &Move) -> Option<Vec<Board>> {
        self.frames = Some(Frames::default());
        let was_possible = self.play(one);
        self.frames.take().filter(|_| was_possible).map(Frames::into_boards)
    }

    /// The first violated check. With it the puzzle is won.
    pub fn harm(&self) -> Option<CheckResult> {
        self.checks.results().into_iter().find(CheckResult::is_violated)
    }

    fn driver(&self, member: MemberNo) -> Option<&Driver> {
        self.lab.parts(member).map(|parts| parts.replica.driver())
    }

    fn submit(&mut self, command: &Command) {
        self.lab.submit(CommandSource::Page, command);
    }

    fn has_fault(&self, fault: Fault) -> bool {
        self.lab.state().faults.iter().any(|active| active.fault == fault)
    }

    fn set_fault(&mut self, fault: Fault, is_on: bool) {
        if self.has_fault(fault) != is_on {
            self.submit(&if is_on { Command::Inject { fault } } else { Command::Lift { fault } });
        }
    }

    /// Lets the clocks run for this time, and stops them again.
    fn wait(&mut self, millis: u32) {
        for member in self.members.clone() {
            self.set_fault(Fault::FrozenClock { member }, self.frozen.contains(&member));
        }
        // In parts, so that a client can send its next request.
        for _ in 0..20 {
            self.run_for(u64::from(millis) * 50);
        }
        for member in self.members.clone() {
            self.set_fault(Fault::FrozenClock { member }, true);
        }
    }

    /// Runs until nothing more happens. The first round of heartbeats lets followers catch up, and
    /// the second one brings them the commit index.
    fn settle(&mut self) {
        self.lab.connect_now();
        for round in 0..3 {
            if round > 0 {
                self.lab.send_heartbeats();
            }
            let limit = self.lab.now_micros() + RESTLESS_MICROS;
            while self.run_for(QUIET_MICROS) && self.lab.now_micros() < limit {}
        }
    }

    /// Runs the lab, and reads its events. Returns whether there were any.
    fn run_for(&mut self, micros: u64) -> bool {
        let end_micros = self.stop_micros.min(self.lab.now_micros() + micros);
        let mut events = self.record_frames_until(end_micros);
        self.lab.run_until(end_micros);
        // Heartbeats and reads are repeated anyway. On a held link they would bury the other messages.
        let hidden = self.lab.state().held.values().filter(|held| !is_shown(held.kind));
        for number in hidden.map(|held| held.number).collect::<Vec<_>>() {
            self.submit(&Command::Held { number, order: HeldOrder::Drop });
        }
        events.extend(self.lab.take_events());
        for numbered in &events {
            self.checks.observe(numbered);
            self.narrate(numbered);
        }
        !events.is_empty()
    }

    /// Gives the checks the keys of the newest leader, if it has applied every command in its log.
    /// Raft promises that this log has all acknowledged writes.
    fn read_back(&mut self) {
        let (_, member) = self.newest_leader;
        let is_complete = |driver: &Driver| {
            driver.is_leader() && driver.unapplied().all(|entry| entry.data.is_empty())
        };
        if self.driver(member).is_some_and(is_complete)
            && let Some(keys) = self.lab.local_keys(member)
        {
            self.narrate_keys(&keys);
            self.lab.append(Event::ReadBack(Box::new(keys)));
            self.run_for(0);
        }
    }
}

/// Whether the board shows a message of this kind.
fn is_shown(kind: FrameKind) -> bool {
    use FrameKind as K;
    matches!(
        kind,
        K::Append
            | K::AppendResponse
            | K::Vote
            | K::VoteResponse
            | K::PreVote
            | K::PreVoteResponse
            | K::Forward
    )
}

fn settings(
    scenario: &Scenario,
    puzzle: &Puzzle,
    rule: Rule,
    seed: u8,
) -> Result<LabSettings, String> {
    let names = BROKEN_RULES.map(|(name, _)| name);
    if let Some(bug) = scenario.cluster.bug.as_deref().filter(|bug| !names.contains(bug)) {
        return Err(format!(
            "a puzzle cannot have the bug `{bug}`; choose one of {}",
            names.join(", ")
        ));
    }
    let seed = LabSettings::seed_with_m1_leading(scenario.cluster.members, seed);
    let mut settings =
        LabSettings::of_scenario(scenario, seed).map_err(|error| error.to_string())?;
    // Each message has at most one entry.
    settings.flags.push("--lab-message-bytes=1".to_owned());
    let planted = if rule == Rule::Off { settings.planted } else { ActiveBug::default() };
    Ok(LabSettings {
        pre_vote: false,
        check_quorum: puzzle.check_quorum,
        is_detailed: true,
        planted,
        ..settings
    })
}
