//! A cluster in one thread, for tests of [`node_core`]: whole members, a queue of messages, and a
//! clock that each step advances.
//!
//! It has no async runtime and no real time, and all random numbers come from its seed. So the same
//! seed gives the same [`Cluster::trace_hash`], also in WebAssembly.

mod agreement;
mod delivery;
mod faults;
mod slow_snapshot;
mod transcript;

pub use agreement::hash_of_run;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hasher};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb::{PutRequest, RangeRequest};
use node_core::clock::{Clock, ManualClock, Sleep};
use node_core::cluster::{
    ChangeError, Member as ClusterMember, MemberChange, Membership, cluster_id, member_id,
};
use node_core::handle::{Handle, LeaseRequest, LeaseResponse, Refusal};
use node_core::inbox::Input;
use node_core::kv::{Op, Response};
use node_core::links::{LinkStatus, Links, Opener};
use node_core::member::{MemberParts, Surroundings};
use node_core::metrics::Metrics;
use node_core::packet::Packet;
use node_core::problem::Stop;
use node_core::recover::{self, Beginning, OpenedFiles, Options};
use node_core::replica::SnapshotSender;
use node_core::request::Request;
use node_core::settings::{MemberSettings, Queues};
use node_core::shared::Shared;
use node_core::storage::{DataDirectory, Disk, Identity, MemoryDisk, StateOptions, WalOptions};
use node_protocol::{Index, MemberId, Role, Status, TraceEvent};
use parking_lot::Mutex;
use raft::eraftpb::Message;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const TICK_MICROS: u64 = 10_000;
/// Steps of the cluster between two ticks.
const STEPS_PER_TICK: u64 = 10;
/// Time after which a wait fails, in simulated milliseconds.
const TIMEOUT_MILLIS: u64 = 30_000;

/// Difference between the members' clocks and the cluster's clock.
const CLOCK_AHEAD_MICROS: u64 = 3_600_000_000;

/// A member's clock, as if the lab had changed it: it is ahead of the cluster's clock.
struct MemberClock(Arc<ManualClock>);

impl Clock for MemberClock {
    fn now_micros(&self) -> u64 {
        self.real_micros() + CLOCK_AHEAD_MICROS
    }

    fn real_micros(&self) -> u64 {
        self.0.now_micros()
    }

    fn wall_millis(&self) -> u64 {
        self.0.wall_millis()
    }

    fn sleep(&self, micros: u64) -> Sleep<'_> {
        self.0.sleep(micros)
    }
}

/// Packets and snapshots that members have sent. After each step the cluster takes them and
/// schedules their delivery.
#[derive(Default)]
struct Outbox {
    packets: VecDeque<(MemberId, MemberId, Packet)>,
    snapshots: VecDeque<Message>,
}

/// The network as one member sees it.
struct MemberNetwork {
    from: MemberId,
    outbox: Arc<Mutex<Outbox>>,
}

impl Links for MemberNetwork {
    fn send(&mut self, packets: &mut Vec<(MemberId, Packet)>, _unreachable: &mut Vec<MemberId>) {
        let from = self.from;
        self.outbox.lock().packets.extend(packets.drain(..).map(|(to, packet)| (from, to, packet)));
    }

    fn set_peers(&mut self, _peers: &BTreeMap<MemberId, Vec<String>>) {}
}

impl SnapshotSender for MemberNetwork {
    fn send(&mut self, message: Message) {
        self.outbox.lock().snapshots.push_back(message);
    }
}

/// A running member.
struct Running {
    member: MemberParts,
    /// Number of the last trace event that was read.
    last_event: u64,
}

impl Running {
    fn shared(&self) -> &Shared {
        self.member.shared()
    }

    fn send(&self, input: Input) {
        self.shared().inbox.send(input).expect("the queue has room");
    }
}

struct Member {
    id: MemberId,
    disk: MemoryDisk,
    /// The member's process; `None` while it is stopped.
    running: Option<Running>,
    last_status: Status,
    /// Number of times that the member has overwritten uncommitted entries.
    truncations: usize,
    /// Number of times that the member has reported a new configuration.
    configurations: usize,
    /// Whether the process is paused. Messages to a paused process wait.
    paused: bool,
    /// Whether no write to its log ends.
    is_stuck: bool,
    /// Its `--max-learners`.
    max_learners: usize,
    /// Whether the test expects that the member stops with an error.
    may_fail: bool,
    /// Error with which the member has stopped.
    failure: Option<String>,
}

/// A request that waits for its answer.
pub struct PendingRequest<T> {
    member: usize,
    request: Request<Result<T, Refusal>>,
}

/// A cluster in one thread. Members are numbered from 0.
pub struct Cluster {
    members: Vec<Member>,
    membership: Membership,
    clock: Arc<ManualClock>,
    outbox: Arc<Mutex<Outbox>>,
    /// Messages in transit, by arrival time and number. The number gives the order of messages with
    /// the same arrival time.
    in_flight: BTreeMap<(u64, u64), (MemberId, MemberId, Packet)>,
    /// Number of packets sent so far.
    sent: u64,
    isolated: BTreeSet<MemberId>,
    /// Size of the largest entry that the network passes, in bytes.
    pub max_entry_bytes: usize,
    random: ChaCha8Rng,
    seed: u64,
    steps: u64,
    snapshot_count: u64,
    snapshots_installed: usize,
    /// Snapshots that are held back, with their receivers. `None` if snapshots are delivered.
    held_snapshots: Option<Vec<(usize, Input)>>,
    /// Hashes all messages and trace events.
    trace: DefaultHasher,
    /// Lines of the transcript so far; `None` outside of [`Self::transcribe`].
    transcript: Option<String>,
}

impl Cluster {
    /// Starts a new cluster whose members rarely compact their logs.
    pub fn new(seed: u64, members: usize) -> Self {
        Self::with_snapshot_count(seed, members, 100_000)
    }

    /// Starts a new cluster. A log is compacted after `snapshot_count` entries.
    pub fn with_snapshot_count(seed: u64, members: usize, snapshot_count: u64) -> Self {
        let initial_members: Vec<_> = (1..=members)
            .map(|n| {
                let peer_urls = vec![format!("http://m{n}.test:2380")];
                let id = member_id(&peer_urls, "one-thread", None);
                let name = format!("m{n}");
                ClusterMember { id, name, peer_urls, client_urls: vec![], learner: false }
            })
            .collect();
        let membership = Membership::bootstrap(initial_members.clone());
        let members = initial_members
            .iter()
            .map(|member| Member {
                id: member.id,
                disk: MemoryDisk::new(),
                running: None,
                last_status: Status::default_at(0),
                truncations: 0,
                configurations: 0,
                paused: false,
                is_stuck: false,
                max_learners: 1,
                may_fail: false,
                failure: None,
            })
            .collect();
        let mut cluster = Self {
            members,
            membership,
            clock: Arc::default(),
            outbox: Arc::default(),
            in_flight: BTreeMap::new(),
            sent: 0,
            isolated: BTreeSet::new(),
            max_entry_bytes: usize::MAX,
            random: ChaCha8Rng::seed_from_u64(seed),
            seed,
            steps: 0,
            snapshot_count,
            snapshots_installed: 0,
            held_snapshots: None,
            trace: DefaultHasher::new(),
            transcript: None,
        };
        for member in 0..cluster.members.len() {
            cluster.create_files(member);
            cluster.restart(member);
        }
        cluster
    }

    fn options(&self) -> Options {
        Options {
            wal: WalOptions::deterministic(64 * 1024, self.seed),
            state: StateOptions::with_cache(1 << 20),
        }
    }

    /// Creates the files of a new member on its disk.
    fn create_files(&mut self, member: usize) {
        let disk: Arc<dyn Disk> = self.members[member].disk.shared();
        let directory =
            DataDirectory::lock(&*disk, Path::new("/m")).expect("the directory is created");
        let cluster_id = cluster_id(self.membership.members().map(|member| member.id));
        let identity = Identity { cluster_id, member_id: self.members[member].id };
        let beginning = Beginning::New { members: self.membership.clone() };
        recover::create_files(&disk, &directory, identity, &beginning, self.options())
            .expect("the member's files are created");
    }

    /// Opens the files of a stopped member.
    fn open_files(&self, member: usize) -> OpenedFiles {
        let disk: Arc<dyn Disk> = self.members[member].disk.shared();
        let directory = DataDirectory::lock(&*disk, Path::new("/m")).expect("the directory exists");
        recover::open(&disk, &directory, self.clock.wall_millis(), self.options())
            .expect("a member can open its files")
    }

    /// Commit index in the log on the disk of a stopped member.
    pub fn written_commit(&self, member: usize) -> Index {
        Index(self.open_files(member).log.hard_state.unwrap_or_default().commit)
    }

    /// Starts a member from its disk.
    pub fn restart(&mut self, member: usize) {
        let running = self.assemble(self.open_files(member));
        for other in self.members.iter().map(|member| member.id) {
            let status =
                LinkStatus { peer: other, connected: true, removed: false, why: String::new() };
            running.send(Input::Link(status));
            let opener = Opener::Sender;
            running.send(Input::IncomingConnection { from: other, opener, connected: true });
        }
        self.members[member].running = Some(running);
        self.report_connection(self.members[member].id, true);
    }

    /// Starts a member with its opened files.
    fn assemble(&self, opened: OpenedFiles) -> Running {
        let own = self.members.iter().find(|member| member.id == opened.metadata.member_id);
        let settings = MemberSettings {
            max_learners: own.expect("the files are those of a member").max_learners,
            tick_micros: u32::try_from(TICK_MICROS).expect("a tick is short"),
            snapshot_count: self.snapshot_count,
            catchup_entries: self.snapshot_count.min(5_000),
            request_timeout: Duration::from_secs(3_600),
            seed: self.seed,
            queues: Queues { inputs: 1 << 16, apply: 1 << 16, flush: 1 << 16 },
            ..MemberSettings::default()
        };
        let surroundings = |shared: &Arc<Shared>| {
            let network = || MemberNetwork { from: shared.member, outbox: self.outbox.clone() };
            Surroundings { links: Box::new(network()), snapshots: Box::new(network()) }
        };
        let (member, cluster) = (opened.metadata.member_id, opened.metadata.cluster_id);
        let metrics = Arc::new(Metrics::new(member, cluster));
        let clock = Arc::new(MemberClock(self.clock.clone()));
        let member = MemberParts::assemble(opened, &settings, clock, metrics, surroundings);
        Running { member: member.expect("consensus starts"), last_event: 0 }
    }

    /// Restarts a member with another `--max-learners`.
    pub fn set_max_learners(&mut self, member: usize, max_learners: usize) {
        self.members[member].max_learners = max_learners;
        self.crash(member);
        self.restart(member);
    }

    /// Kills a process. Writes that it has not synced survive in the page cache.
    pub fn crash(&mut self, member: usize) {
        self.members[member].running = None;
        let id = self.members[member].id;
        self.report_connection(id, false);
        self.in_flight.retain(|_, (from, to, _)| *from != id && *to != id);
    }

    /// Reports to all running members whether `peer` is connected.
    fn report_connection(&self, peer: MemberId, connected: bool) {
        for running in self.members.iter().filter_map(|member| member.running.as_ref()) {
            let status = LinkStatus { peer, connected, removed: false, why: String::new() };
            running.send(Input::Link(status));
        }
    }

    /// Cuts the power of a member's machine. A random part of the unsynced sectors survives.
    pub fn power_loss(&mut self, member: usize) {
        self.crash(member);
        let random = &mut self.random;
        self.members[member].disk.power_loss(|| random.random_bool(0.5));
    }

    /// Stops a member cleanly. `waiting` is a read that this member has not answered yet. Returns
    /// the error with which the read ends.
    pub fn stop(&mut self, member: usize, mut waiting: PendingRequest<()>) -> Option<Refusal> {
        let running = self.members[member].running.take().expect("it runs");
        let MemberParts { replica, inputs, .. } = running.member;
        replica.stop(&inputs).close().expect("the log is sealed");
        waiting.request.poll()?.err()
    }

    /// Drops all packets from and to a member from now on. Snapshots are not dropped.
    pub fn isolate(&mut self, member: usize) {
        self.isolated.insert(self.members[member].id);
    }

    /// Connects all members again.
    pub fn heal(&mut self) {
        self.isolated.clear();
    }

    /// Advances the clock by 1 ms, delivers messages and steps every member once.
    fn step(&mut self) {
        self.clock.advance_micros(TICK_MICROS / STEPS_PER_TICK);
        self.steps += 1;
        let tick = self.steps.is_multiple_of(STEPS_PER_TICK);
        self.deliver();
        for member in 0..self.members.len() {
            self.step_member(member, tick);
        }
        self.schedule_deliveries();
    }

    fn step_member(&mut self, member: usize, tick: bool) {
        let Member { running: Some(running), paused: false, is_stuck, .. } =
            &mut self.members[member]
        else {
            return;
        };
        let commit_before = running.shared().status.commit();
        let step = if *is_stuck { MemberParts::step_without_disk } else { MemberParts::step };
        let stepped = step(&mut running.member, tick).map_err(|error| Stop::of(&error).to_string());
        let status = running.shared().telemetry.latest().as_ref().clone();
        assert!(
            status.at_micros <= self.clock.now_micros(),
            "a status must use the cluster's clock"
        );
        self.members[member].last_status = status;
        if let Err(why) = stepped {
            assert!(self.members[member].may_fail, "m{member} failed: {why}");
            self.crash(member);
            self.members[member].failure = Some(why);
        }
        self.note_step(member, commit_before);
        self.record_trace(member);
    }

    /// Adds a member's new trace events to the cluster's trace.
    fn record_trace(&mut self, member: usize) {
        let Self { members, clock, trace, snapshots_installed, .. } = self;
        let Member { running: Some(running), truncations, configurations, .. } =
            &mut members[member]
        else {
            return;
        };
        for traced in running.shared().telemetry.events_after(running.last_event) {
            running.last_event = traced.seq;
            assert!(
                traced.at_micros <= clock.now_micros(),
                "an event must use the cluster's clock"
            );
            hash_into(trace, &[member as u64, traced.at_micros], format!("{:?}", traced.event));
            match traced.event {
                TraceEvent::Truncated { .. } => *truncations += 1,
                TraceEvent::Configured { .. } => *configurations += 1,
                TraceEvent::SnapshotInstalled { .. } => *snapshots_installed += 1,
                _ => {}
            }
        }
    }

    /// Runs the cluster for a number of simulated milliseconds.
    pub fn run_millis(&mut self, millis: u64) {
        for _ in 0..millis * 1_000 / (TICK_MICROS / STEPS_PER_TICK) {
            self.step();
        }
    }

    /// Runs until `done` returns true, at most for `millis`.
    pub fn run_until(&mut self, millis: u64, done: impl Fn(&Self) -> bool) {
        for _ in 0..millis {
            if done(self) {
                return;
            }
            self.run_millis(1);
        }
    }

    /// Runs until `done` returns true. Panics after [`TIMEOUT_MILLIS`]; `what` is then in the
    /// message.
    fn wait_until(&mut self, what: &str, mut done: impl FnMut(&mut Self) -> bool) {
        for _ in 0..TIMEOUT_MILLIS {
            if done(self) {
                return;
            }
            self.step();
        }
        let seen: Vec<_> = self
            .members
            .iter()
            .map(|member| (member.running.is_some(), member.last_status.clone()))
            .collect();
        panic!("{what} did not happen in {TIMEOUT_MILLIS} ms; seen: {seen:#?}");
    }

    /// Waits for a leader that has committed its whole log.
    pub fn await_leader(&mut self) -> usize {
        self.await_leader_among(|_| true)
    }

    /// Same as [`await_leader`](Self::await_leader), but ignores one member.
    pub fn await_leader_other_than(&mut self, ignored: usize) -> usize {
        self.await_leader_among(|member| member != ignored)
    }

    fn await_leader_among(&mut self, among: impl Fn(usize) -> bool) -> usize {
        let find = |cluster: &Self| {
            let mut members = 0..cluster.members.len();
            members.find(|&member| among(member) && cluster.leads_with_committed_log(member))
        };
        self.wait_until("a leader", |cluster| find(cluster).is_some());
        find(self).expect("the wait has found it")
    }

    /// Whether the member leads and has committed its whole log.
    pub fn leads_with_committed_log(&self, member: usize) -> bool {
        let status = &self.members[member].last_status;
        self.members[member].running.is_some()
            && status.role == Role::Leader
            && status.commit == status.last
    }

    /// Term of a member.
    pub fn term(&self, member: usize) -> u64 {
        self.members[member].last_status.term.0
    }

    /// Sends a put to a member.
    pub fn begin_put(&mut self, member: usize, key: &str, value: &str) -> PendingRequest<Response> {
        let put = PutRequest {
            key: Bytes::copy_from_slice(key.as_bytes()),
            value: Bytes::copy_from_slice(value.as_bytes()),
            ..PutRequest::default()
        };
        self.begin(member, |handle| async move { handle.propose(Op::Put(put)).await })
    }

    /// Sends a request through the handle of a running member.
    fn begin<T, F: Future<Output = Result<T, Refusal>> + 'static>(
        &self,
        member: usize,
        call: impl FnOnce(Handle) -> F,
    ) -> PendingRequest<T> {
        let running = self.members[member].running.as_ref().expect("the member is running");
        let mut request = Request::new(&running.member.handle, call);
        assert!(request.poll().is_none(), "no request is answered before the member's next step");
        PendingRequest { member, request }
    }

    /// Makes any request through the handle of a member, and waits for its result.
    pub fn ask<T, F: Future<Output = Result<T, Refusal>> + 'static>(
        &mut self,
        member: usize,
        call: impl FnOnce(Handle) -> F,
    ) -> Result<T, Refusal> {
        let waiting = self.begin(member, call);
        self.await_result("an answer", waiting)
    }

    /// Waits for the result of a request.
    fn await_result<T>(
        &mut self,
        what: &str,
        mut waiting: PendingRequest<T>,
    ) -> Result<T, Refusal> {
        let mut result = None;
        self.wait_until(what, |_| {
            result = waiting.request.poll();
            result.is_some()
        });
        result.expect("the wait has found it")
    }

    /// Whether the request has an answer. The answer is dropped.
    pub fn has_answer<T>(&mut self, waiting: &mut PendingRequest<T>) -> bool {
        waiting.request.poll().is_some()
    }

    /// Waits for the response to a put. Returns the revision of the put.
    pub fn await_put(&mut self, waiting: PendingRequest<Response>) -> i64 {
        let member = waiting.member;
        match self.await_result("an answer to a put", waiting) {
            Ok(Response::Put(put)) => put.header.expect("has a header").revision,
            other => panic!("a put ended with {other:?} at m{member}"),
        }
    }

    /// The parts of a running member.
    pub fn parts(&self, member: usize) -> &MemberParts {
        &self.members[member].running.as_ref().expect("the member is running").member
    }

    /// Id of a member.
    pub fn id(&self, member: usize) -> MemberId {
        self.members[member].id
    }

    /// Asks `receiver` to remove a member.
    pub fn begin_remove(
        &self,
        receiver: usize,
        removed: usize,
    ) -> PendingRequest<Vec<ClusterMember>> {
        self.begin_change(receiver, MemberChange::Remove(self.members[removed].id))
    }

    fn begin_change(
        &self,
        receiver: usize,
        change: MemberChange,
    ) -> PendingRequest<Vec<ClusterMember>> {
        self.begin(receiver, |handle| async move { handle.change_members(&change).await })
    }

    /// Asks `receiver` to remove a member. Returns the number of remaining members.
    pub fn remove(&mut self, receiver: usize, removed: usize) -> usize {
        let change = MemberChange::Remove(self.members[removed].id);
        self.try_change(receiver, &change).expect("the change is accepted")
    }

    /// Asks `receiver` for a membership change. Returns the number of members after it.
    pub fn try_change(
        &mut self,
        receiver: usize,
        change: &MemberChange,
    ) -> Result<usize, ChangeError> {
        let waiting = self.begin_change(receiver, change.clone());
        match self.await_result("an answer to a membership change", waiting) {
            Ok(members) => Ok(members.len()),
            Err(Refusal::Cluster(refused)) => Err(refused),
            Err(other) => panic!("a membership change ended with {other:?}"),
        }
    }

    /// Number of voters in the configuration of a member.
    pub fn voter_count(&self, member: usize) -> usize {
        self.members[member].last_status.voters.len()
    }

    /// Drops a request without waiting for its answer.
    pub fn drop_request<T>(&mut self, waiting: PendingRequest<T>) {
        drop(waiting);
    }

    /// Writes a key through a member. Returns the revision of the write.
    pub fn put(&mut self, member: usize, key: &str, value: &str) -> i64 {
        let waiting = self.begin_put(member, key, value);
        self.await_put(waiting)
    }

    /// Starts the first part of a linearizable read: the member waits until its own state is new
    /// enough. The second part is [`get`](Self::get).
    pub fn begin_read_barrier(&mut self, member: usize) -> PendingRequest<()> {
        self.begin(member, |handle| async move { handle.read_barrier().await })
    }

    /// Waits until the member's own state is new enough for the read.
    pub fn await_read_barrier(&mut self, waiting: PendingRequest<()>) {
        assert_eq!(self.await_result("an answer to a read", waiting), Ok(()));
    }

    /// Grants a lease through a member and waits for the answer.
    pub fn grant(&mut self, member: usize, id: i64, ttl_seconds: i64) {
        let grant = Op::LeaseGrant { id, ttl_seconds };
        let waiting = self.begin(member, |handle| async move { handle.propose(grant).await });
        self.await_result("an answer to a grant", waiting).expect("the lease is granted");
    }

    /// Asks a member about a lease.
    fn begin_lease_request(
        &self,
        member: usize,
        request: LeaseRequest,
    ) -> PendingRequest<LeaseResponse> {
        self.begin(member, |handle| async move { handle.lease_request(request).await })
    }

    /// Asks a member for the remaining time of a lease.
    pub fn begin_time_to_live(
        &mut self,
        member: usize,
        lease: i64,
    ) -> PendingRequest<LeaseResponse> {
        self.begin_lease_request(member, LeaseRequest::TimeToLive { lease })
    }

    /// Waits for the response to a lease request.
    pub fn await_lease(&mut self, waiting: PendingRequest<LeaseResponse>) -> LeaseResponse {
        self.await_result("an answer about a lease", waiting).expect("it is an answer")
    }

    /// Whether the member's status says that it leads.
    pub fn believes_it_leads(&self, member: usize) -> bool {
        self.members[member].last_status.role == Role::Leader
    }

    /// Value, version and modification revision of a key in the member's own state.
    pub fn get(&self, member: usize, key: &str) -> (String, i64, i64) {
        let running = self.members[member].running.as_ref().expect("the member is running");
        let request =
            RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..RangeRequest::default() };
        let response = running.shared().store.read().range(&request).expect("a range of one key");
        let kv = response.kvs.first().unwrap_or_else(|| panic!("m{member} has no {key}"));
        let value = String::from_utf8(kv.value.to_vec()).expect("values here are text");
        (value, kv.version, kv.mod_revision)
    }

    /// Runs until all running members have applied and flushed the same last entry.
    pub fn converge(&mut self) {
        self.wait_until("convergence", |cluster| {
            let mut members = 0..cluster.members.len();
            let leader = members.find(|&member| cluster.leads_with_committed_log(member));
            let Some(leader) = leader else { return false };
            let last = cluster.members[leader].last_status.last;
            cluster
                .members
                .iter()
                .filter_map(|member| member.running.as_ref())
                .all(|running| running.shared().status.applied() == last)
        });
        self.await_flushes();
    }

    /// Runs for 300 ms, which is enough to flush all applied entries: a change waits at most
    /// 100 ms for its flush.
    pub fn await_flushes(&mut self) {
        self.run_millis(300);
    }

    /// Number of different states among the running members; 1 if all have the same state.
    pub fn distinct_states(&self) -> usize {
        let running = self.members.iter().filter_map(|member| member.running.as_ref());
        running.map(|running| running.shared().store.read().hash()).collect::<BTreeSet<_>>().len()
    }

    /// First index in the log of a member.
    pub fn first_index(&self, member: usize) -> Index {
        self.members[member].last_status.first
    }

    /// Last index in the log of a member.
    pub fn last_index(&self, member: usize) -> Index {
        self.members[member].last_status.last
    }

    /// Number of snapshots installed so far, on all members.
    pub fn snapshots_installed(&self) -> usize {
        self.snapshots_installed
    }

    /// Number of times that a member has overwritten uncommitted entries.
    pub fn truncations(&self, member: usize) -> usize {
        self.members[member].truncations
    }

    /// Number of times that a member has reported a new configuration.
    pub fn configurations(&self, member: usize) -> usize {
        self.members[member].configurations
    }

    /// Hash of all messages and trace events so far.
    pub fn trace_hash(&self) -> u64 {
        self.trace.finish()
    }
}

/// Adds numbers and bytes to the hash of a trace. The result does not depend on the size of a
/// pointer.
fn hash_into(trace: &mut DefaultHasher, numbers: &[u64], bytes: impl AsRef<[u8]>) {
    for number in numbers.iter().copied().chain([bytes.as_ref().len() as u64]) {
        trace.write(&number.to_le_bytes());
    }
    trace.write(bytes.as_ref());
}
