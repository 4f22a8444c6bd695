//! A simulated member: its disk and, while it runs, the same parts as in `raft-node`.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;

use node_core::clock::ManualClock;
use node_core::cluster::{Member as ClusterMember, Membership, cluster_id, member_id};
use node_core::inbox::Input;
use node_core::links::Links;
use node_core::member::{MemberParts, Surroundings};
use node_core::metrics::Metrics;
use node_core::packet::Packet;
use node_core::recover::{self, Beginning, OpenedFiles, Options, RecoverError};
use node_core::replica::SnapshotSender;
use node_core::settings::{MemberSettings, Queues};
use node_core::shared::Shared;
use node_core::storage::{DataDirectory, Disk, Identity, MemoryDisk, StateOptions, WalOptions};
use node_core::telemetry::Subscription;
use node_protocol::{ClusterId, MemberId};
use node_service::rejection::CallerCheck;
use parking_lot::Mutex;
use raft::eraftpb::Message;

use crate::clock::MemberClock;
use crate::service::Service;

/// Length of a tick, as in a node by default.
pub(crate) const TICK_MICROS: u64 = 10_000;

/// Capacity of the queues between the parts. A lifetime never fills them.
const QUEUE_CAPACITY: usize = 1 << 16;

/// Number of committed but unapplied entries from which a member refuses commands. Much lower than
/// the default of a node, because a lifetime has only a few hundred entries.
pub(crate) const MAX_UNAPPLIED: u64 = 100;

/// Data directory of a member on its disk.
pub(crate) const DIRECTORY: &str = "/m";

/// Packets and snapshots of members, for the simulated network.
#[derive(Default)]
pub(crate) struct InTransit {
    pub(crate) packets: VecDeque<(MemberId, MemberId, Packet)>,
    pub(crate) snapshots: VecDeque<Message>,
}

/// Each list of peers and their URLs that a member has set since the world last took them. An empty
/// list between two others closes all its connections.
type NewPeers = Arc<Mutex<Vec<BTreeMap<MemberId, Vec<String>>>>>;

/// A member's connection to the simulated network.
struct NetworkEnd {
    from: MemberId,
    new_peers: NewPeers,
    in_transit: Arc<Mutex<InTransit>>,
}

impl Links for NetworkEnd {
    fn send(&mut self, packets: &mut Vec<(MemberId, Packet)>, _unreachable: &mut Vec<MemberId>) {
        let from = self.from;
        self.in_transit
            .lock()
            .packets
            .extend(packets.drain(..).map(|(to, packet)| (from, to, packet)));
    }

    fn set_peers(&mut self, peers: &BTreeMap<MemberId, Vec<String>>) {
        self.new_peers.lock().push(peers.clone());
    }
}

impl SnapshotSender for NetworkEnd {
    fn send(&mut self, message: Message) {
        self.in_transit.lock().snapshots.push_back(message);
    }
}

/// State and settings that all members of a lifetime share.
pub(crate) struct Common {
    pub(crate) clock: Arc<ManualClock>,
    pub(crate) in_transit: Arc<Mutex<InTransit>>,
    pub(crate) membership: Membership,
    /// Shared by all members, because creating metrics is slow and nothing reads them.
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) seed: u64,
    /// Cluster token.
    pub(crate) token: String,
    /// Size of a file of the log.
    pub(crate) segment_bytes: u64,
    /// Settings of each member, except its seed.
    pub(crate) settings: MemberSettings,
}

impl Common {
    /// Returns the members of a new cluster, with the lab's names, and those that may join it
    /// later.
    pub(crate) fn members(count: usize, joiners: usize, token: &str) -> Vec<ClusterMember> {
        (1..=count + joiners)
            .map(|n| {
                let peer_urls = vec![format!("http://m{n}.test:2380")];
                let joined_at = (n > count).then_some(n as u64);
                let id = member_id(&peer_urls, token, joined_at);
                let name = format!("m{n}");
                ClusterMember { id, name, peer_urls, client_urls: vec![], learner: false }
            })
            .collect()
    }

    pub(crate) fn options(&self) -> Options {
        Options {
            wal: WalOptions::deterministic(self.segment_bytes, self.seed),
            state: StateOptions::with_cache(1 << 20),
        }
    }

    fn cluster_id(&self) -> ClusterId {
        cluster_id(self.membership.members().map(|member| member.id))
    }

    /// Prepares an empty disk, as the first start of a member does.
    pub(crate) fn begin(
        &self,
        disk: &MemoryDisk,
        id: MemberId,
        beginning: &Beginning,
    ) -> Result<(), RecoverError> {
        let disk: Arc<dyn Disk> = disk.shared();
        let directory = DataDirectory::lock(&*disk, Path::new(DIRECTORY))?;
        let identity = Identity { cluster_id: self.cluster_id(), member_id: id };
        recover::create_files(&disk, &directory, identity, beginning, self.options())
    }

    /// Opens the data on a member's disk.
    pub(crate) fn open(
        &self,
        disk: &MemoryDisk,
        wall_millis: u64,
    ) -> Result<OpenedFiles, RecoverError> {
        let disk: Arc<dyn Disk> = disk.shared();
        let directory = DataDirectory::lock(&*disk, Path::new(DIRECTORY))?;
        recover::open(&disk, &directory, wall_millis, self.options())
    }

    /// Starts a member with opened data.
    pub(crate) fn start(
        &self,
        opened: OpenedFiles,
        clock: Arc<MemberClock>,
        settings: &MemberSettings,
    ) -> Result<Running, String> {
        let settings = MemberSettings {
            name: "m".into(),
            seed: self.seed,
            queues: Queues { inputs: QUEUE_CAPACITY, apply: QUEUE_CAPACITY, flush: QUEUE_CAPACITY },
            ..settings.clone()
        };
        let new_peers = NewPeers::default();
        let surroundings = |shared: &Arc<Shared>| {
            let network_end = || NetworkEnd {
                from: shared.member,
                new_peers: new_peers.clone(),
                in_transit: self.in_transit.clone(),
            };
            Surroundings { links: Box::new(network_end()), snapshots: Box::new(network_end()) }
        };
        let metrics = self.metrics.clone();
        let member = MemberParts::assemble(opened, &settings, clock, metrics, surroundings);
        let mut member = member.map_err(|error| format!("failed to start consensus: {error}"))?;
        member.replica.allow_broken_rules();
        Ok(Running {
            member,
            last_recorded: 0,
            subscription: None,
            service: None,
            callers: CallerCheck::default(),
            new_peers,
            handover: None,
        })
    }
}

/// A running member.
pub(crate) struct Running {
    pub(crate) member: MemberParts,
    /// Number of the last trace event that is in the journal.
    pub(crate) last_recorded: u64,
    /// While there is one, the member also reports the content of its log.
    pub(crate) subscription: Option<Subscription>,
    /// Its tasks; only in a simulated lab.
    pub(crate) service: Option<Box<Service>>,
    /// Decides which peers may connect.
    pub(crate) callers: CallerCheck,
    pub(crate) new_peers: NewPeers,
    /// While a leader hands over before its stop: the signal of the end, and the latest time.
    pub(crate) handover: Option<(tokio::sync::oneshot::Receiver<()>, u64)>,
}

impl Running {
    /// State that the member's parts share.
    pub(crate) fn shared(&self) -> &Shared {
        self.member.shared()
    }

    /// Puts an input into the replica's queue.
    pub(crate) fn send(&self, input: Input) {
        // The queue is full only after a very long pause. Raft sends lost messages again.
        self.shared().inbox.try_send(input).ok();
    }
}
