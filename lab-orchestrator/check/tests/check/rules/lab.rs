//! A model of a whole lab: members with logs that elect leaders, faults, and clients.
//!
//! ```text
//!  clients ─► entries in the leader's log ─► committed by a majority ─► Store ─► answers
//!                     └─► traces and statuses of each member ─► journal
//! ```
//!
//! Time passes in heartbeats. At each heartbeat, leaders replicate, members without a leader
//! campaign, and clients send requests and receive answers. The model keeps Raft's guarantees: one
//! leader for each term, and no committed entry is lost. So no check may say *invalid* for a run,
//! except a check that forbids a fault which happened in this run.
//!
//! Reports reach the journal late. Only the reports of one source keep their order.

mod clients;
mod faults;
mod reports;

use std::collections::{BTreeMap, BTreeSet};

use lab_protocol::node_protocol::telemetry::{EntryBrief, Fingerprint};
use lab_protocol::node_protocol::{Index, Role, Status, Term, TraceEvent};
use lab_protocol::{Call, Event, Outcome};

use super::started;
use crate::made::Random;
use crate::made::store::Store;
use clients::Operation;

/// Time between two heartbeats, microseconds. An election timeout is ten of them.
pub(crate) const HEARTBEAT: u64 = 100_000;

/// The number of entries in the log of a new cluster.
const BOOTSTRAP: usize = 3;

/// An entry of the log: its term, and the operation in it.
type Entry = (u64, Option<u64>);

pub(crate) struct Member {
    id: u64,
    is_up: bool,
    is_paused: bool,
    role: Role,
    pub(crate) term: u64,
    leader: Option<u8>,
    log: Vec<Entry>,
    commit: usize,
    applied: usize,
    /// Time of the last message from its leader, or from a majority if it leads.
    last_contact: u64,
    /// Heartbeats after `last_contact` until it campaigns or steps down: 10 to 20, and as many
    /// again after each lost election.
    timeout: u64,
    /// The voters in its configuration.
    voters: BTreeSet<u8>,
    starts: u32,
    /// The number of trace events since the process started.
    traced: u64,
    /// The last reported status.
    reported: Option<Status>,
    /// Delay of its reports, microseconds.
    report_delay: u64,
}

/// The lab. [`Lab::journal`] returns its events.
pub(crate) struct Lab {
    pub(crate) random: Random,
    pub(crate) now: u64,
    pub(crate) members: BTreeMap<u8, Member>,
    pub(crate) voters: BTreeSet<u8>,
    cluster: u64,
    cut: BTreeSet<(u8, u8)>,
    committed: Vec<Entry>,
    /// `stores[n]` is the store after the first `n` committed entries.
    stores: Vec<Store>,
    answers: BTreeMap<u64, Outcome>,
    calls: BTreeMap<u64, Call>,
    open: Vec<Operation>,
    /// The member of each client of the workload.
    clients: BTreeMap<u32, u8>,
    /// Heartbeats between two operations of a client, on average; 0 for no workload.
    pub(crate) client_pause: usize,
    last_op: u64,
    last_command: u64,
    /// Terms of the elections, with the time.
    pub(crate) elections: Vec<(u64, u64)>,
    /// Events with the time of their arrival.
    events: Vec<(u64, Event)>,
    /// When the newest report of each member arrives. The key 0 is for the lab's own reports about
    /// processes.
    arrived: BTreeMap<u8, u64>,
    /// Whether a cluster has answered yet.
    has_answered: bool,
    /// The revision of the snapshot from which the cluster was restored.
    restored: Option<i64>,
}

impl Lab {
    /// A cluster that has a leader and serves clients.
    pub(crate) fn new(seed: u64, members: u8) -> Self {
        let client = |(position, member)| (u32::try_from(position).expect("few") + 1, member);
        let mut lab = Self {
            random: Random::new(seed),
            now: 0,
            members: BTreeMap::new(),
            voters: (1..=members).collect(),
            cluster: 1,
            cut: BTreeSet::new(),
            committed: Vec::new(),
            stores: Vec::new(),
            answers: BTreeMap::new(),
            calls: BTreeMap::new(),
            open: Vec::new(),
            clients: (1..=members).chain(1..=members).enumerate().map(client).collect(),
            client_pause: 0,
            last_op: 0,
            last_command: 0,
            elections: Vec::new(),
            events: Vec::new(),
            arrived: BTreeMap::new(),
            has_answered: false,
            restored: None,
        };
        lab.bootstrap(Store::new());
        lab.record(started("raft-node 0.1.0", members));
        for number in 1..=members {
            let voters = lab.voters.clone();
            lab.members.insert(number, Member { voters, ..Member::new(u64::from(number)) });
            lab.start(number);
        }
        while lab.leader().is_none() {
            lab.run(1);
        }
        lab.run(5);
        lab.client_pause = 4;
        lab
    }

    fn bootstrap(&mut self, store: Store) {
        self.committed = vec![(1, None); BOOTSTRAP];
        self.stores = vec![store; BOOTSTRAP + 1];
    }

    /// Lets heartbeats pass.
    pub(crate) fn run(&mut self, heartbeats: usize) {
        for _ in 0..heartbeats {
            self.now += HEARTBEAT;
            for number in self.running() {
                self.lead(number);
            }
            for number in self.running() {
                self.campaign(number);
            }
            self.answer_operations();
            self.start_operations();
            for number in self.running() {
                self.report(number);
            }
        }
    }

    fn running(&self) -> Vec<u8> {
        let runs = |(number, member): (&u8, &Member)| member.runs().then_some(*number);
        self.members.iter().filter_map(runs).collect()
    }

    /// The other running members that exchange messages with this one.
    fn reachable(&self, from: u8) -> Vec<u8> {
        let mut reachable = self.running();
        reachable.retain(|to| *to != from && !self.cut.contains(&(from.min(*to), from.max(*to))));
        reachable
    }

    fn is_majority(&self, members: usize) -> bool {
        members > self.voters.len() / 2
    }

    /// The leader that reaches a majority.
    pub(crate) fn leader(&self) -> Option<u8> {
        self.running().into_iter().find(|number| {
            let reachable = self.reachable(*number);
            let voters = reachable.iter().filter(|other| self.voters.contains(other)).count();
            self.members[number].role == Role::Leader && self.is_majority(voters + 1)
        })
    }

    /// A leader replicates its log, commits, or steps down without a majority.
    fn lead(&mut self, number: u8) {
        let leader = &self.members[&number];
        let (term, log, commit) = (leader.term, leader.log.clone(), leader.commit);
        if leader.role != Role::Leader {
            return;
        }
        let reachable = self.reachable(number);
        let mut terms = reachable.iter().map(|other| self.members[other].term);
        if let Some(newer) = terms.find(|other| *other > term) {
            self.set_role(number, Role::Follower, newer, None);
            return;
        }
        for &follower in &reachable {
            self.append(follower, number, term, &log, commit);
        }
        let majority_has = |index: usize| {
            let same = |other: &&u8| self.members[*other].log.get(index - 1) == log.get(index - 1);
            let voters = reachable.iter().filter(|other| self.voters.contains(other));
            self.is_majority(voters.filter(same).count() + 1)
        };
        let newest = (commit + 1..=log.len())
            .rev()
            .find(|index| log[index - 1].0 == term && majority_has(*index));
        let other_voters = reachable.iter().filter(|other| self.voters.contains(other)).count();
        let has_majority = self.is_majority(other_voters + 1);
        if let Some(newest) = newest {
            self.commit(&log[..newest]);
        }
        let now = self.now;
        let voters = self.voters.clone();
        let leader = self.members.get_mut(&number).expect("it runs");
        leader.voters = voters;
        leader.commit = newest.unwrap_or(commit);
        leader.applied = leader.commit;
        if has_majority {
            leader.last_contact = now;
        } else if now - leader.last_contact >= leader.timeout * HEARTBEAT {
            self.set_role(number, Role::Follower, term, None);
        }
    }

    /// A follower takes the leader's log.
    fn append(&mut self, number: u8, leader: u8, term: u64, log: &[Entry], commit: usize) {
        let follower = &self.members[&number];
        if follower.term < term || follower.leader != Some(leader) {
            self.set_role(number, Role::Follower, term, Some(leader));
        }
        let (now, voters) = (self.now, self.voters.clone());
        let follower = self.members.get_mut(&number).expect("it runs");
        (follower.last_contact, follower.voters) = (now, voters);
        let same = follower.log.iter().zip(log).take_while(|(one, two)| one == two).count();
        let old = follower.log.len();
        let old_term = follower.log.get(same).map(|entry| entry.0);
        follower.log.truncate(same);
        follower.log.extend(&log[same..]);
        follower.commit = follower.commit.max(commit.min(log.len()));
        follower.applied = follower.commit;
        if let Some(old_term) = old_term {
            let event = TraceEvent::Truncated {
                from: index(same + 1),
                old_last: index(old),
                old_term: Term(old_term),
            };
            self.trace(number, event);
        }
        self.trace_appended(number, same);
    }

    fn trace_appended(&mut self, number: u8, after: usize) {
        let new: Vec<_> = (after + 1..).zip(self.members[&number].log[after..].to_vec()).collect();
        if new.is_empty() {
            return;
        }
        let brief = |(at, (term, _)): &(usize, Entry)| EntryBrief {
            index: index(*at),
            term: Term(*term),
            text: String::new(),
        };
        // Like a real member, report at most the last eight entries.
        let entries = new[new.len().saturating_sub(8)..].iter().map(brief).collect();
        let crc = |op: Option<u64>| u32::try_from(op.unwrap_or(0)).expect("small");
        let prints =
            new.iter().map(|(_, (term, op))| Fingerprint { term: Term(*term), crc: crc(*op) });
        let first = index(after + 1);
        let prints = prints.collect();
        self.trace(number, TraceEvent::Appended { entries });
        self.trace(number, TraceEvent::Fingerprints { first, entries: prints });
    }

    fn commit(&mut self, log: &[Entry]) {
        assert!(log.starts_with(&self.committed), "committed entries stay");
        for &(term, op) in &log[self.committed.len()..] {
            let mut store = self.stores.last().expect("one for each entry").clone();
            if let Some(op) = op {
                let mut outcome = store.apply(&self.calls[&op]);
                match &mut outcome {
                    Outcome::Ok(answer) => answer.term = term,
                    Outcome::Txn(answer) => answer.term = term,
                    Outcome::Fail { .. } | Outcome::Info { .. } => {}
                }
                self.answers.insert(op, outcome);
            }
            self.committed.push((term, op));
            self.stores.push(store);
        }
    }

    /// A voter without a leader asks for votes.
    fn campaign(&mut self, number: u8) {
        let member = &self.members[&number];
        let waited = self.now - member.last_contact;
        let is_due = member.role != Role::Leader && waited >= member.timeout * HEARTBEAT;
        if is_due && self.voters.contains(&number) {
            self.elect(number, 10 * HEARTBEAT);
        }
    }

    /// Holds an election. Members grant a vote only if they have received nothing from a leader for
    /// the time `min_silence`, in microseconds. 0 is for a transfer of leadership: then the members
    /// vote although they hear from a leader.
    fn elect(&mut self, number: u8, min_silence: u64) -> bool {
        let newest = |member: &Member| (member.log.last().map(|entry| entry.0), member.log.len());
        let own = newest(&self.members[&number]);
        let mut voters = self.reachable(number);
        voters.retain(|other| self.voters.contains(other));
        let grants = |other: &&u8| {
            let voter = &self.members[*other];
            newest(voter) <= own
                && (min_silence == 0
                    || voter.role != Role::Leader && self.now - voter.last_contact >= min_silence)
        };
        let won = self.is_majority(voters.iter().filter(grants).count() + 1);
        let timeout = 10 + self.random.below(11) as u64;
        if !won {
            self.members.get_mut(&number).expect("it runs").timeout += timeout;
            return false;
        }
        let all = voters.iter().chain([&number]);
        let term = 1 + all.map(|other| self.members[other].term).max().expect("itself");
        for voter in voters {
            self.set_role(voter, Role::Follower, term, None);
        }
        self.set_role(number, Role::Candidate, term, None);
        self.set_role(number, Role::Leader, term, Some(number));
        self.elections.push((term, self.now));
        let leader = self.members.get_mut(&number).expect("it runs");
        leader.log.push((term, None));
        let last = leader.log.len() - 1;
        self.trace_appended(number, last);
        true
    }

    fn set_role(&mut self, number: u8, role: Role, term: u64, leader: Option<u8>) {
        let timeout = 10 + self.random.below(11) as u64;
        let now = self.now;
        let member = self.members.get_mut(&number).expect("it runs");
        let is_new = member.role != role || member.term != term;
        (member.role, member.term, member.leader) = (role, term, leader);
        (member.last_contact, member.timeout) = (now, timeout);
        if is_new {
            self.trace(number, TraceEvent::Became { role, term: Term(term), why: String::new() });
        }
    }

    /// The leader hands over to the follower with the longest log. Returns whether this follower
    /// became leader.
    pub(crate) fn transfer(&mut self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let mut followers = self.reachable(leader);
        followers.retain(|other| self.voters.contains(other));
        followers.sort_by_key(|other| self.members[other].log.len());
        followers.pop().is_some_and(|next| self.elect(next, 0))
    }
}

impl Member {
    fn new(id: u64) -> Self {
        Self {
            id,
            is_up: false,
            is_paused: false,
            role: Role::Follower,
            term: 1,
            leader: None,
            log: vec![(1, None); BOOTSTRAP],
            commit: BOOTSTRAP,
            applied: BOOTSTRAP,
            last_contact: 0,
            timeout: 10,
            voters: BTreeSet::new(),
            starts: 0,
            traced: 0,
            reported: None,
            report_delay: 0,
        }
    }

    pub(crate) fn runs(&self) -> bool {
        self.is_up && !self.is_paused
    }
}

fn index(at: usize) -> Index {
    Index(at as u64)
}
