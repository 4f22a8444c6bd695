//! A running member: its sockets, threads and tasks, started and stopped in order.
//!
//! ```text
//!   start: bind all ports ─► open or create the data ─► threads ─► peers ─► clients ─► publish
//!   stop:  catch up ─► hand leadership over ─► refuse clients ─► stop the replica
//!          ─► finish apply and flush ─► close the log ─► copy the keys
//! ```

mod advertised;
mod clients;
mod copies;
mod error;
mod known_cluster;
mod peer_pages;
mod peers;
mod ports;
mod snapshots;
mod systemd;

use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use node_protocol::{MemberId, Revision, TraceEvent};
use node_text::with_causes;
use parking_lot::Mutex;
use tokio::runtime::Handle as Runtime;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::api::refuse_rebinding;
use crate::control::{self, Controls};
use crate::corruption::{self, KeyChecks, KeyHasher};
use crate::disk::wal_dir::prepare_wal_dir;
use crate::host::Host;
use crate::threads;
use crate::tls::{ExpiryReport, TlsContext};
use crate::transport::bulk::{Hasher, SnapshotReceiver};
use crate::transport::handshake::{Dialer, Identity};
use crate::transport::links::TcpLinks;
use crate::transport::listener::{Inbox, Listener};
use copies::CopyWriter;
use error::system_error;
use node_core::clock::Clock;
use node_core::handle::Handle;
use node_core::inbox::Input;
use node_core::links::Opener;
use node_core::member::{MemberParts, Surroundings};
use node_core::metrics::{MetricFactory, Metrics};
use node_core::packet::Packet;
use node_core::problem::Stop;
use node_core::recover::OpenedFiles;
use node_core::replica::Fatal;
use node_core::settings::MemberSettings;
use node_core::shared::Shared;
use node_core::storage::wal::Wal;
use node_core::training::ActiveBug;
use node_core::warning;
use node_restore::files::RealFiles;
use node_service::api::ApiState;
use node_service::compactor;
use node_service::config::Config;
use node_service::open::{MemberStorage, open};
use node_service::planted;
use node_service::publish::publish;
use node_service::rejection::CallerCheck;
use node_service::stay_down;
use peers::TcpPeers;
use ports::Ports;
use snapshots::{PeerSnapshotReceiver, PeerSnapshotSender};
use systemd::Systemd;

pub use error::ServerError;

/// Time that open requests have to finish when the member stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Heartbeat intervals for which a member that stops waits for the newest writes. A heartbeat
/// interval is about one round trip.
const CATCH_UP_HEARTBEATS: u32 = 3;

/// A running member.
pub struct Server {
    name: String,
    handle: Handle,
    tasks: TaskTracker,
    stop: CancellationToken,
    threads: Vec<JoinHandle<()>>,
    /// Result of the replica thread.
    replica_result: oneshot::Receiver<Result<Wal, Fatal>>,
    /// Writes the copy of the keys for operators.
    copies: CopyWriter,
    data_dir: PathBuf,
    systemd: Systemd,
    catch_up_timeout: Duration,
    handover_timeout: Duration,
}

impl Server {
    /// Starts a member as configured. When this function returns, the ports are bound and the data
    /// is open, but the cluster may not have a leader yet. `planted` is a deliberate bug for tests
    /// of the lab.
    pub async fn start(
        mut config: Config,
        planted: ActiveBug,
        host: Host,
    ) -> Result<Self, ServerError> {
        planted::change_config(&mut config, planted);
        let controls = config.lab_control.is_some().then(|| host.controls.clone());
        let clock = control::clock(controls.as_ref());
        let secrets = crate::auth::secrets(&config.auth).map_err(ServerError::Tokens)?;
        advertised::replace_defaults(&mut config);
        if config.compare_keys {
            corruption::mark::check(&config.data_dir)?;
        }
        let ports = Ports::bind(&config)?;
        let dialer = peers::dialer(&config, ports.peer_tls.clone());
        prepare_wal_dir(&config.data_dir, config.wal_dir.as_deref())?;
        let storage = MemberStorage { disk: host.disk, files: &RealFiles, options: host.options };
        let peers = TcpPeers { dialer: &dialer, sockets: &ports.peers };
        known_cluster::prevent_bootstrap(&mut config);
        let opened = open(&config, &*clock, storage, &peers).await;
        known_cluster::update_mark(&config, opened.as_ref().err());
        let (opened, force_record) = opened?;
        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let member = assemble(&config, &dialer, planted, opened, clock.clone(), &tasks, &stop)?;
        let (handle, flush) = (member.handle.clone(), member.flush_queue.clone());
        let shared = handle.shared().clone();
        let callers = Arc::new(CallerCheck::new(&shared, force_record, config.strict_bootstrap));
        let has_run = !shared.status.is_blank();
        if config.initial_corrupt_check {
            compare_with_peers(&shared, &dialer).await?;
        }
        let peer_ports = ports.peers.listen()?;
        let (result_sender, replica_result) = oneshot::channel();
        let (threads, replica_runtime) = start_threads(member, &config, result_sender, controls)?;
        let api = Arc::new(ApiState::new(handle.clone(), flush, &config, secrets, stop.clone()));
        let pages = refuse_rebinding(crate::admin::pages(api.clone()), &config);
        let expiry = ExpiryReport::new(&MetricFactory(shared.metrics.registry()));
        let watching = TlsContext::watch_files([ports.client_tls, ports.peer_tls], expiry);
        tasks.spawn(stop.clone().run_until_cancelled_owned(watching));

        // Peers.
        let receiver: Arc<dyn SnapshotReceiver> = Arc::new(PeerSnapshotReceiver(shared.clone()));
        let hasher: Arc<dyn Hasher> =
            Arc::new(KeyHasher { handle: handle.clone(), stop: stop.clone() });
        for port in peer_ports {
            let listener = Listener {
                identity: identity(&shared),
                inbox: ReplicaInbox(shared.inbox.clone()),
                snapshots: receiver.clone(),
                hasher: hasher.clone(),
                callers: callers.clone(),
                dialer: dialer.clone(),
                pages: refuse_rebinding(peer_pages::pages(shared.clone(), pages.clone()), &config),
                read_runtime: replica_runtime.clone(),
                metrics: shared.metrics.clone(),
                tasks: tasks.clone(),
                stop: stop.clone(),
                rejections: Mutex::default(),
            };
            tasks.spawn(listener.run(port));
        }

        // Clients, metrics and telemetry.
        let copies = CopyWriter::new(shared.clone(), &config.data_dir);
        let (quota_api, quota_stop) = (api.clone(), stop.clone());
        tasks.spawn(async move { quota_stop.run_until_cancelled(quota_api.monitor_quota()).await });
        if let Some(retention) = config.auto_compaction {
            let (compactor, compactor_stop) =
                (compactor::run(handle.clone(), retention), stop.clone());
            tasks.spawn(async move { compactor_stop.run_until_cancelled(compactor).await });
        }
        let checks = KeyChecks {
            handle: handle.clone(),
            identity: identity(&shared),
            dialer: dialer.clone(),
            stop: stop.clone(),
        };
        // The lab's checks must see the different keys that a planted bug has caused.
        if config.compare_keys && planted.chosen().is_none() {
            tasks.spawn(checks.clone().run_against_majority(config.data_dir.clone(), has_run));
        }
        tasks.spawn(
            checks.run_as_leader(config.corrupt_check_interval, config.compact_hash_check_interval),
        );
        clients::serve(ports.clients, &config, &api, &pages, &tasks, &stop);
        let (writing_copies, copies_stop) = (copies.clone().write_periodically(), stop.clone());
        tasks.spawn(async move { copies_stop.run_until_cancelled(writing_copies).await });
        let (member, cluster) = (shared.member, shared.cluster);
        tracing::info!(%member, %cluster, "listens for clients, and waits for a quorum of the members");
        let publishing = publish(handle.clone(), config.name.clone(), config.client_urls());
        let systemd = Systemd::from_environment();
        systemd.report("STATUS=waits for a quorum of the members");
        let reporter = systemd.clone();
        tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
            publishing.await;
            // As in etcd, the member is ready when it has caught up. So a script that restarts one
            // member after the other never loses the quorum. Scripts wait for etcd's text.
            tracing::info!(%member, %cluster, "ready to serve client requests");
            reporter.report("READY=1\nSTATUS=has joined the cluster");
        }));
        Ok(Self {
            catch_up_timeout: CATCH_UP_HEARTBEATS * config.heartbeat_ticks * config.tick,
            handover_timeout: config.member_settings().handover_timeout(),
            name: config.name,
            handle,
            tasks,
            stop,
            threads,
            replica_result,
            copies,
            data_dir: config.data_dir,
            systemd,
        })
    }

    /// Access to the member, for tests that run it in their own process.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Runs until `stop_requested` is ready, then shuts down in order. Returns an error if the
    /// member fails.
    pub async fn run(
        mut self,
        stop_requested: impl Future<Output = ()>,
    ) -> Result<(), ServerError> {
        tokio::select! {
            () = stop_requested => {
                tracing::info!(name = self.name, "stops");
                self.systemd.report("STOPPING=1\nSTATUS=stops");
                self.catch_up().await;
                self.hand_over().await;
                self.shut_down().await
            }
            ended = &mut self.replica_result => {
                let result = match ended {
                    Ok(Ok(_)) => Ok(()),
                    Ok(Err(fatal)) => Err(ServerError::from(fatal)),
                    Err(_) => Err(ServerError::ReplicaThreadEnded),
                };
                if let Err(error) = &result {
                    let why = Stop::of(error).to_string();
                    self.handle.shared().trace(TraceEvent::Fatal { why });
                }
                if let Err(error) = stay_down::record(&RealFiles, &self.data_dir, self.handle.shared())
                {
                    warning!(NotMarked, why = with_causes(&error));
                }
                self.stop.cancel();
                self.tasks.close();
                // Give the telemetry readers time to receive the reason before the process ends.
                tokio::time::timeout(Duration::from_millis(300), self.tasks.wait()).await.ok();
                if matches!(result, Err(ServerError::Fatal(Fatal::Removed))) {
                    // Its data is sound, and can have writes that the other members lack.
                    join(self.threads).await?;
                    self.copies.write().await;
                }
                result
            }
        }
    }

    /// Applies all changes that were acknowledged before the stop, so that the state and its copy
    /// have them. The quorum of a change need not include this member.
    async fn catch_up(&mut self) {
        if self.handle.status().leader().is_some() {
            // Without an answer the member stops with the entries that it has.
            tokio::time::timeout(self.catch_up_timeout, self.handle.read_barrier()).await.ok();
        }
    }

    /// Waits until another member leads, if this member is the leader and the others are a quorum.
    async fn hand_over(&mut self) {
        let (done, finished) = oneshot::channel();
        let inbox = self.handle.shared().inbox.clone();
        let handover = async move {
            // Both errors mean that there is nothing more to wait for.
            inbox.send_async(Input::HandOver { done }).await.ok();
            finished.await.ok();
        };
        if tokio::time::timeout(self.handover_timeout, handover).await.is_err() {
            warning!(NoSuccessor);
        }
    }

    /// Stops all parts in order. Afterwards all applied entries are durable in the state, and the
    /// log is closed.
    async fn shut_down(self) -> Result<(), ServerError> {
        self.stop.cancel();
        self.tasks.close();
        // Stop the replica before waiting for the tasks, because waiting requests end only when the
        // replica refuses them.
        self.handle.shared().inbox.send_async(Input::Stop).await.ok();
        let ended = self.replica_result.await.map_err(|_| ServerError::ReplicaThreadEnded)?;
        tokio::time::timeout(DRAIN_TIMEOUT, self.tasks.wait()).await.ok();
        drop(self.handle);
        join(self.threads).await?;
        ended?.close().map_err(Fatal::from)?;
        self.copies.write().await;
        Ok(())
    }
}

/// Waits for the threads, which finish their work after the replica has ended.
async fn join(threads: Vec<JoinHandle<()>>) -> Result<(), ServerError> {
    let joined = tokio::task::spawn_blocking(move || {
        for thread in threads {
            // A thread that panicked has already reported it.
            thread.join().ok();
        }
    });
    joined.await.map_err(|_| ServerError::ReplicaThreadEnded)
}

/// Creates the member, with connections over TCP.
fn assemble(
    config: &Config,
    dialer: &Dialer,
    planted: ActiveBug,
    opened: OpenedFiles,
    clock: Arc<dyn Clock>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Result<MemberParts, ServerError> {
    let settings = MemberSettings {
        planted,
        inline_sync: threads::INLINE_SYNC,
        max_gathering: threads::MAX_GATHERING,
        ..config.member_settings()
    };
    let metrics = Arc::new(Metrics::new(opened.metadata.member_id, opened.metadata.cluster_id));
    let surroundings = |shared: &Arc<Shared>| {
        let links = TcpLinks::new(
            identity(shared),
            dialer.clone(),
            tasks.clone(),
            stop.clone(),
            shared.inbox.clone(),
            shared.metrics.clone(),
        );
        let snapshots = PeerSnapshotSender {
            shared: shared.clone(),
            dialer: dialer.clone(),
            tasks: tasks.clone(),
            stop: stop.clone(),
            runtime: Runtime::current(),
            failures: Arc::default(),
        };
        Surroundings { links: Box::new(links), snapshots: Box::new(snapshots) }
    };
    Ok(MemberParts::assemble(opened, &settings, clock, metrics, surroundings)?)
}

/// Returns the identity of this member for handshakes with peers.
fn identity(shared: &Arc<Shared>) -> Identity {
    let (member, cluster, membership) = (shared.member, shared.cluster, shared.membership.clone());
    Identity { member, cluster, membership, shared: shared.clone() }
}

/// Returns an error if a running member has different keys.
async fn compare_with_peers(shared: &Arc<Shared>, dialer: &Dialer) -> Result<(), ServerError> {
    let own = shared.store.read().hash_kv(Revision(0));
    let own = own.map_err(|error| ServerError::Unreadable(with_causes(&error)))?;
    let address = |urls: &[String]| dialer.address(urls);
    let peers = corruption::find_peers_with_different_keys(&identity(shared), own, address).await;
    if peers.is_empty() {
        return Ok(());
    }
    Err(ServerError::Inconsistent { member: shared.member, peers })
}

/// Starts the threads of the member. Also returns the runtime of the replica thread,
/// on which messages from peers are read.
fn start_threads(
    member: MemberParts,
    config: &Config,
    ended: oneshot::Sender<Result<Wal, Fatal>>,
    controls: Option<Controls>,
) -> Result<(Vec<JoinHandle<()>>, Runtime), ServerError> {
    let MemberParts { handle, replica, inputs, apply, items, flush, flush_items, .. } = member;
    let shared = handle.shared();
    let tick_micros = u64::try_from(config.tick.as_micros()).unwrap_or(u64::MAX);
    let ticks = controls.as_ref().map(|controls| controls.ticks.clone()).unwrap_or_default();
    if let Some(controls) = controls {
        controls.attach(tick_micros, control::replica_requests(shared.inbox.clone()));
    }
    let start = || {
        let log = threads::start_log_thread(member.log_writer, member.log_writes, shared.clone())?;
        let flush = threads::start_flush_thread(flush, flush_items, shared.clone())?;
        let apply = threads::start_apply_thread(apply, items, shared.clone())?;
        let (replica, runtime) = threads::start_replica_thread(
            replica,
            inputs,
            shared.clock.clone(),
            (tick_micros, ticks),
            move |result| {
                // The receiver is gone if a later step of the start has failed.
                ended.send(result).ok();
            },
        )?;
        Ok((vec![log, flush, apply, replica], runtime))
    };
    start().map_err(system_error("start a thread"))
}

/// Delivers packets from peers to the replica's inbox.
#[derive(Clone)]
struct ReplicaInbox(flume::Sender<Input>);

impl Inbox for ReplicaInbox {
    async fn deliver(&self, from: MemberId, packet: Packet) -> bool {
        self.0.send_async(Input::Packet { from, packet }).await.is_ok()
    }

    async fn connection_changed(&self, from: MemberId, opener: Opener, connected: bool) -> bool {
        self.0.send_async(Input::IncomingConnection { from, opener, connected }).await.is_ok()
    }
}
