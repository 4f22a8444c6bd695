//! Random stories of an operator: lost disks, restores, and the usual mistakes with both.
//!
//! A seed gives a scenario, which the simulated lab performs with the programs' own code for flags,
//! data directories and snapshots. No acknowledged write may be lost, and no revision may go back.
//! The exception is a second bootstrap on a majority of empty disks: it must only keep apart from the
//! old data.

mod slips;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

use lab_core::runner::Play;
use lab_protocol::{Event, Judgement, MemberNo};
use lab_scenario::check_file;
use lab_sim::{LabSettings, Player, ScenarioLab, ScenarioRun};
use libtest_mimic::{Failed, Trial};
use node_protocol::ClusterId;
use rand::seq::SliceRandom as _;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::files::{FAILPOINTS, describe};

const BEGINNING: &str = r#"
title = "A story"
about = "An operator makes mistakes, and corrects them."
workload = { puts_per_second = 40, reads_per_second = 20, deadline = "1s" }

[cluster]
members = 3
election_timeout = "200ms"
heartbeat = "20ms"
"#;

const NOTHING_IS_LOST: &str = r#"
[checks]
election_safety = {}
acked_not_lost = { at_least = 10 }
linearizable = { at_least = 10 }
members_equal = {}
"#;

/// The checks of a story with two bootstraps. Each has its own leaders and writes.
const MEMBERS_ARE_EQUAL: &str = "[checks]\nmembers_equal = {}\n";

/// A scenario file that is being written.
struct Story {
    random: ChaCha8Rng,
    text: String,
    /// Whether the members have `--strict-bootstrap`.
    is_strict: bool,
    /// Number of the snapshots that are saved so far.
    snapshots: usize,
    /// Members that were replaced. With its first flags, such a member would get its old id again.
    replaced: BTreeSet<u8>,
}

impl Story {
    fn draw(seed: u64) -> String {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        // These seeds take the kinds of slips in turn.
        if seed.is_multiple_of(3) {
            return Self::draw_slip(random, seed / 3);
        }
        let is_strict = random.random_bool(0.5);
        let loses_majority = random.random_bool(0.25);
        let checks = if loses_majority && !is_strict { MEMBERS_ARE_EQUAL } else { NOTHING_IS_LOST };
        let text = format!("{BEGINNING}flags = [\"--strict-bootstrap={is_strict}\"]\n{checks}");
        let mut story = Self { random, text, is_strict, snapshots: 0, replaced: BTreeSet::new() };
        story.write();
        // These two need the members' first flags, so they can only come first.
        let members = story.shuffled_members();
        if loses_majority {
            story.lose_two_disks(members);
        } else if story.random.random_bool(0.3) {
            story.force_a_new_cluster(members);
        } else {
            for _ in 0..3 {
                let members = story.shuffled_members();
                match story.random.random_bool(0.5) {
                    true => story.lose_a_disk(members),
                    false => story.restore_all(members),
                }
            }
        }
        story.write();
        story.text
    }

    fn shuffled_members(&mut self) -> [u8; 3] {
        let mut members = [1, 2, 3];
        members.shuffle(&mut self.random);
        members
    }

    /// Adds a step. Its actions are separated by semicolons.
    fn step(&mut self, actions: &str, fields: &str) {
        let actions: Vec<_> = actions.split(';').map(str::trim).collect();
        writeln!(self.text, "\n[[step]]\nsay = {:?}\ndo = {actions:?}\n{fields}", actions[0])
            .expect("writing to a string cannot fail");
    }

    fn until(&mut self, actions: &str, condition: &str) {
        self.step(actions, &format!("wait_until = {condition:?}\nwithin = \"100ET\""));
    }

    fn write(&mut self) {
        self.until("workload 40 puts 20 reads", "acked 10");
    }

    /// A member loses its disk, starts as if nothing had happened, and is then replaced. Only one
    /// other member has the newest writes, and this one may be down meanwhile.
    fn lose_a_disk(&mut self, [lost, ahead, behind]: [u8; 3]) {
        self.step(&format!("cut m{behind}<>m{lost}; cut m{behind}<>m{ahead}"), "");
        // All clients of the workload can be connected to the member that is cut off.
        let writes = format!("workload 40 puts 20 reads; put m{ahead} times 10 deadline 5s");
        self.until(&writes, "acked 10");
        self.step(&format!("crash m{lost}; wipe m{lost}"), "");
        if self.random.random_bool(0.7) {
            self.step(&format!("crash m{ahead}"), "");
        }
        self.step(&format!("heal m{behind}<>m{lost}; heal m{behind}<>m{ahead}"), "");
        let start = format!("type raft-node --name m{lost} --initial-cluster $CLUSTER");
        let join = format!("{start} --initial-cluster-state existing");
        let has_first_id = self.replaced.insert(lost) && self.snapshots == 0;
        // Without the flag, two first members cannot know that the third has their data.
        let is_as_before = has_first_id && self.is_strict && self.random.random_bool(0.6);
        let wrong_start = if is_as_before { format!("restart m{lost}") } else { join.clone() };
        self.step(&wrong_start, "hold = \"10ET\"");
        self.step(&format!("restart m{ahead}"), &format!("when = \"m{ahead} down\""));
        self.write();
        self.step(&format!("crash m{lost}"), &format!("when = \"m{lost} up\""));
        self.until(&format!("wipe m{lost}"), "leader and acked 10");
        let tool = format!("type raft-ctl --endpoints $M{ahead},$M{behind} member");
        self.until(&format!("{tool} remove $M{lost}_ID"), "voters 2");
        self.until(&format!("{tool} add m{lost} --peer-urls=$M{lost}_PEER; {join}"), "all agree");
        self.until("wait 1ms", &format!("m{lost} in sync"));
    }

    /// Two machines are reinstalled while the third is down, and boot with their old flags. Then the
    /// third returns.
    fn lose_two_disks(&mut self, [old, one, other]: [u8; 3]) {
        self.until("workload 0 puts 0 reads; wait 2s", "settled");
        self.until(&format!("crash all; wipe m{one}; wipe m{other}"), "all down");
        let boot = format!("restart m{one}; restart m{other}");
        if self.is_strict {
            self.step(&boot, "hold = \"10ET\"");
            self.until("wait 1ET", "no leader");
            self.until(&format!("restart m{old}"), &format!("m{one} down and m{other} down"));
            return self.continue_alone([old, one, other]);
        }
        self.until(&boot, "leader");
        let writes = self.random.random_range(1..60);
        self.until(&format!("put m{one} times {writes} deadline 5s"), "answered");
        self.step(&format!("restart m{old}"), "hold = \"10ET\"");
        let apart = format!("m{old} lost and m{one} up and m{other} up");
        self.step("wait 1ET", &format!("wait_until = {apart:?}\nwithin = \"1ET\""));
        self.step(&format!("crash m{old}; wipe m{old}"), "");
        let tool = format!("type raft-ctl --endpoints $M{one},$M{other} member");
        self.until(&format!("{tool} remove $M{old}_ID"), "voters 2");
        self.add_member(one, old, "$CLUSTER");
    }

    /// Two machines are lost, and the third goes on alone. Then they boot again, one at a time.
    fn force_a_new_cluster(&mut self, members: [u8; 3]) {
        let [_, one, other] = members;
        self.until("workload 0 puts 0 reads; wait 2s", "settled");
        self.step(&format!("crash m{one}; crash m{other}"), "");
        self.continue_alone(members);
    }

    /// The survivor forces a new cluster, turns the old machines away, and adds them as new members.
    fn continue_alone(&mut self, [survivor, one, other]: [u8; 3]) {
        let force =
            format!("stop m{survivor}; type raft-node --name m{survivor} --force-new-cluster");
        self.until(&force, "leader and voters 1");
        if self.random.random_bool(0.5) {
            self.until(&format!("stop m{survivor}; type raft-node --name m{survivor}"), "leader");
        }
        for lost in [one, other] {
            if self.random.random_bool(0.5) {
                self.step(&format!("wipe m{lost}"), "");
            }
            let flags = "--initial-cluster $CLUSTER --initial-cluster-token $TOKEN";
            self.step(&format!("type raft-node --name m{lost} {flags}"), "hold = \"10ET\"");
            self.until("wait 1ET", &format!("m{survivor} up and m{lost} down"));
            self.step(&format!("type raft-ctl --endpoints $M{survivor} get key"), "");
            self.step(&format!("wipe m{lost}"), "");
        }
        self.add_member(
            survivor,
            one,
            &format!("m{survivor}=$M{survivor}_PEER,m{one}=$M{one}_PEER"),
        );
        self.add_member(survivor, other, "$CLUSTER");
    }

    /// Adds a member with an empty disk. `cluster` is its `--initial-cluster`.
    fn add_member(&mut self, asked: u8, new: u8, cluster: &str) {
        let add = format!("member add m{new} --peer-urls=$M{new}_PEER");
        let join = format!("--initial-cluster {cluster} --initial-cluster-state existing");
        self.until(
            &format!(
                "type raft-ctl --endpoints $M{asked} {add}; type raft-node --name m{new} {join}"
            ),
            &format!("leader and m{new} voter"),
        );
        // The next change needs its announcement.
        self.until("wait until converged within 100ET; wait 1ET", "converged");
    }

    /// All disks are lost after a snapshot. One member may be restored from an older file at first.
    fn restore_all(&mut self, members: [u8; 3]) {
        if self.random.random_bool(0.4) {
            self.write();
        }
        self.snapshots += 1;
        let (number, [first, ..]) = (self.snapshots, members);
        self.until("workload 0 puts 0 reads; wait 2s", "settled");
        self.step(&format!("type raft-ctl --endpoints $M{first} snapshot save {number}.db"), "");
        self.until("crash all; wipe all", "all down");
        let bumps = self.random.random_bool(0.5);
        let bump =
            if bumps { "--bump-revision 1000 --mark-compacted" } else { "--bump-revision 0" };
        let restore = |member: u8, file: usize| {
            format!(
                "type raft-ctl snapshot restore {file}.db --name m{member} --initial-cluster \
                 $CLUSTER --initial-cluster-token token-{number} --initial-advertise-peer-urls \
                 $M{member}_PEER {bump}; type raft-node --name m{member}; read m{member} deadline 2s"
            )
        };
        let is_mixed = number > 1 && self.random.random_bool(0.4);
        for member in members {
            let file = number - usize::from(is_mixed && member == first);
            let hold = format!("hold = \"{}ms\"", self.random.random_range(1..500));
            self.step(&restore(member, file), &hold);
        }
        if is_mixed {
            // If both files have the same content, the member has joined, and must keep its disk.
            self.step("wait 10ET", "");
            let again = format!("crash m{first}; wipe m{first}; {}", restore(first, number));
            self.step(&again, &format!("when = \"m{first} lost\""));
        }
        self.until("wait 1ET", "all agree");
    }
}

/// Checks that no restored cluster begins below a revision that a member has had.
#[derive(Default)]
struct Revisions {
    highest: i64,
    /// The members of each restored cluster that have started.
    started: BTreeMap<ClusterId, BTreeSet<MemberNo>>,
}

impl Revisions {
    fn observe(&mut self, event: &Event) -> Result<(), String> {
        if let Event::Status { status, .. } = event {
            self.highest = self.highest.max(status.revision.0);
        }
        let Event::Restored { cluster, began_at, member, .. } = event else { return Ok(()) };
        // The first member may have the wrong file. Before the second one, nothing is written.
        let started = self.started.entry(*cluster).or_default();
        if started.insert(*member) && started.len() == 2 && *began_at < self.highest {
            return Err(format!("the revision went back from {} to {began_at}", self.highest));
        }
        Ok(())
    }
}

/// Performs the story of a seed, with a planted bug or without.
pub(crate) fn perform(seed: u64, bug: Option<String>) -> Result<(), Failed> {
    let text = Story::draw(seed);
    let mut scenario = check_file(Path::new("story.toml"), text.as_bytes())?.scenario;
    scenario.cluster.bug = bug;
    let settings = LabSettings::of_scenario(&scenario, seed)?;
    let player = Player::Automatic(Play::Solution);
    let run = ScenarioRun { name: scenario.title.clone(), scenario, player };
    let _beside_others = FAILPOINTS.read();
    let (mut lab, mut revisions) = (ScenarioLab::start_with(settings, run)?, Revisions::default());
    let why = loop {
        lab.run_until(lab.now_micros() + 100_000);
        if let Err(why) = lab.take_events().iter().try_for_each(|it| revisions.observe(&it.event)) {
            break why;
        }
        match lab.result() {
            None => {}
            Some(Ok((verdict, _))) if verdict.judgement == Judgement::Valid => return Ok(()),
            Some(Ok((verdict, _))) => break describe(verdict),
            Some(Err(error)) => break error.to_string(),
        }
    };
    Err(format!("{text}\n# The story above, with the seed {seed}: {why}").into())
}

pub(crate) fn test(seed: u64) -> Trial {
    Trial::test(format!("stories::{seed}"), move || perform(seed, None))
}

/// Performs `RAFTLAB_SEEDS` stories, by default 200.
pub(crate) fn many() -> Result<(), Failed> {
    let count = std::env::var("RAFTLAB_SEEDS").map_or(Ok(200), |text| text.parse())?;
    let failures = testkit::long::seeds(count).filter_map(|seed| perform(seed, None).err());
    let failures: Vec<_> = failures.map(|it| it.message().unwrap_or_default().to_owned()).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}
