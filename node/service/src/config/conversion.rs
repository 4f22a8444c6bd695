//! Validates the flags and converts them to the configuration of a member.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::addresses::{Addresses, DEFAULT_PEER_URL};
use super::flags::Flags;
use super::values::{
    parse_bool, parse_count, parse_duration, parse_interval, parse_list, parse_number, parse_path,
    parse_time,
};
use super::{ConfigError, LogSettings, OwnCertificate, PortSecurity, TlsSettings};
use node_core::cluster::{InitialCluster, InitialClusterError, Member};
use node_core::consensus::driver::MESSAGE_BYTES;
use node_core::settings::MemberSettings;
use node_core::training::ActiveBug;
use node_protocol::frame::MAX_FRAME_BYTES;
use node_protocol::identity::urls::Url;

/// Maximum election timeout, in milliseconds. Same as in etcd.
const MAX_ELECTION_MILLIS: u64 = 50_000;

/// Maximum size of a write, whatever `--max-request-bytes` says. With its headers it must fit into
/// one frame between members.
pub const MAX_COMMAND_BYTES: usize = MAX_FRAME_BYTES - 1024;

/// Default of `--quota-backend-bytes`, in bytes.
const DEFAULT_QUOTA_BYTES: u64 = 2 * 1024 * 1024 * 1024;

/// Whether the initial members start a new cluster or this member joins a running one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialState {
    /// All initial members start a new cluster.
    New,
    /// The other members are running and have added this one.
    Existing,
}

/// A SOCKS5 proxy for all connections to peers. It also resolves their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerProxy {
    /// Host name or address.
    pub host: String,
    /// Port.
    pub port: u16,
}

/// Settings for passwords and tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthConfig {
    /// Value of `--auth-token`: the kind of tokens and its options.
    pub token: String,
    /// Time without use after which a simple token expires.
    pub token_ttl: Duration,
    /// Cost of a password hash, from 4 to 31.
    pub bcrypt_cost: u32,
}

impl Default for AuthConfig {
    fn default() -> Self {
        Self { token: "simple".to_owned(), token_ttl: Duration::from_secs(300), bcrypt_cost: 10 }
    }
}

/// Configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The planted bug of `raft-node-training`.
    pub(crate) planted: ActiveBug,
    /// Member name.
    pub name: String,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Directory of the Raft log; `None` if it is the default, `member/wal` in `data_dir`.
    pub wal_dir: Option<PathBuf>,
    /// URLs on which clients are served.
    pub listen_client_urls: Vec<Url>,
    /// URLs for HTTP requests of clients. If there are any, `listen_client_urls` serve only gRPC.
    pub listen_client_http_urls: Vec<Url>,
    /// URLs published for clients.
    pub advertise_client_urls: Vec<Url>,
    /// URLs on which other members are served.
    pub listen_peer_urls: Vec<Url>,
    /// URLs under which other members reach this one, published at its first start.
    pub initial_advertise_peer_urls: Vec<Url>,
    /// URLs for telemetry, loopback only; empty if disabled.
    pub listen_telemetry_urls: Vec<Url>,
    /// Additional URLs for metrics and health; can be empty.
    pub listen_metrics_urls: Vec<Url>,
    /// Value of `--initial-cluster`. Parsed by [`Config::initial_members`], and only for a new
    /// data directory, because etcd ignores it for an existing one.
    pub initial_cluster: String,
    /// Whether the initial members start a new cluster.
    pub initial_cluster_state: InitialState,
    /// Cluster token: makes the ids different from those of another cluster with the same URLs.
    pub initial_cluster_token: String,
    /// Length of a tick: a tenth of the heartbeat interval, at least 1 ms.
    pub tick: Duration,
    /// Heartbeat interval, in ticks.
    pub heartbeat_ticks: u32,
    /// Minimum election timeout, in ticks.
    pub election_ticks: u32,
    /// Election timeout, as configured.
    pub election_timeout: Duration,
    /// Whether to shorten the wait for the first election after a start.
    pub initial_election_tick_advance: bool,
    /// Whether to use pre-vote (Raft thesis §9.6).
    pub pre_vote: bool,
    /// Interval of progress notifications for watches that request them.
    pub watch_progress_interval: Duration,
    /// Number of applied entries after which the log is compacted.
    pub snapshot_count: u64,
    /// Number of entries kept when the log is compacted, for slow followers.
    pub snapshot_catchup_entries: u64,
    /// Largest size of the entries in one message to a peer.
    pub message_bytes: u64,
    /// Retention of automatic compaction; `None` if disabled.
    pub auto_compaction: Option<Retention>,
    /// Size of the state at which writes are refused, in bytes.
    pub quota_backend_bytes: u64,
    /// Maximum size of a client's request, in bytes.
    pub max_request_bytes: usize,
    /// Maximum number of operations in one branch of a transaction.
    pub max_txn_ops: usize,
    /// Whether to keep the data and remove all other members.
    pub force_new_cluster: bool,
    /// Whether the members that `--force-new-cluster` has removed must exit when they return.
    pub give_up_old_cluster: bool,
    /// Whether to refuse membership changes that could cost the quorum.
    pub strict_reconfig_check: bool,
    /// Maximum number of learners at a time.
    pub max_learners: usize,
    /// Whether an empty cluster begins only with all first members, and only if no old peer calls.
    pub strict_bootstrap: bool,
    /// Whether this member stops if its keys differ from those of a majority.
    pub compare_keys: bool,
    /// Whether to compare all keys with the running members before serving clients.
    pub initial_corrupt_check: bool,
    /// Interval at which the leader compares all keys with the other members; `None` if disabled.
    pub corrupt_check_interval: Option<Duration>,
    /// Interval at which the leader compares the hashes of compactions; `None` if disabled.
    pub compact_hash_check_interval: Option<Duration>,
    /// Whether the metrics include the duration of gRPC calls.
    pub extensive_metrics: bool,
    /// Idle time after which a client is pinged; zero if disabled.
    pub grpc_keepalive_interval: Duration,
    /// Time without a response to a ping after which the connection is closed; zero if disabled.
    pub grpc_keepalive_timeout: Duration,
    /// Minimum time between two pings of a client; zero if disabled.
    pub grpc_keepalive_min_time: Duration,
    /// Maximum number of open calls on one connection, at least 1; `u32::MAX` means no limit.
    pub max_concurrent_streams: u32,
    /// Settings for passwords and tokens.
    pub auth: AuthConfig,
    /// Certificates, and the rules for those of clients and peers.
    pub tls: TlsSettings,
    /// Whether the JSON gateway is served.
    pub enable_gateway: bool,
    /// Origins of the web pages that may call the member, or `*`; empty without the flag.
    pub cors: Vec<String>,
    /// Accepted host names of HTTP requests without TLS, or `*`; empty without the flag.
    pub host_whitelist: Vec<String>,
    /// Proxy for connections to peers, if any.
    pub peer_proxy: Option<PeerProxy>,
    /// Unix socket on which the lab injects faults, if any.
    pub lab_control: Option<PathBuf>,
    /// Whether to shut down when standard input is closed.
    pub exit_on_stdin_eof: bool,
    /// Level, format and destinations of the program's log output.
    pub log: LogSettings,
    /// Warnings to log at start.
    pub warnings: Vec<String>,
}

/// Retention of automatic compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// All revisions of this period of time.
    Period(Duration),
    /// This many revisions before the current one.
    Revisions(i64),
}

impl Config {
    /// Returns the initial members of a new cluster, ordered by id. This member must be among them
    /// with the URLs that it advertises.
    pub fn initial_members(&self) -> Result<Vec<Member>, InitialClusterError> {
        let cluster = InitialCluster::parse(&self.initial_cluster)?;
        cluster.check_local(&self.name, &self.initial_advertise_peer_urls)?;
        Ok(cluster.members(&self.initial_cluster_token).into_iter().map(Member::from).collect())
    }

    /// URLs published for clients, as strings.
    pub fn client_urls(&self) -> Vec<String> {
        self.advertise_client_urls.iter().map(|url| url.as_str().to_owned()).collect()
    }

    /// Validates the flags, individually and in combination.
    pub(super) fn from_flags(flags: Flags, mut warnings: Vec<String>) -> Result<Self, ConfigError> {
        let addresses = Addresses::from_flags(&flags)?;
        let for_clients = addresses.for_clients();
        let for_peers: Vec<&Url> = addresses.listen_peer_urls.iter().collect();
        let tls = TlsSettings::from_flags(&flags.tls, &for_clients, &for_peers, &mut warnings)?;
        // A metrics URL serves no keys, so plaintext needs no warning.
        tls.clients.check_certificate("", &addresses.listen_metrics_urls)?;
        let (tick, heartbeat_ticks, election_timeout, election_ticks) =
            parse_timers(&flags.heartbeat_interval, &flags.election_timeout)?;
        let data_dir = flags.data_dir.clone().filter(|dir| !dir.is_empty());
        let data_dir = PathBuf::from(data_dir.unwrap_or(format!("{}.etcd", flags.name).into()));
        let exit_on_stdin_eof = parse_bool("exit-on-stdin-eof", &flags.exit_on_stdin_eof)?;
        let parse_usize = |flag, text: &str, default| {
            let number = parse_count(flag, text, default)?;
            usize::try_from(number).map_err(|_| ConfigError::value(flag, text, "too large"))
        };
        let max_request_bytes =
            parse_usize("max-request-bytes", &flags.max_request_bytes, 1_572_864)?;
        if max_request_bytes > MAX_COMMAND_BYTES {
            warnings.push(format!(
                "--max-request-bytes is {max_request_bytes}, but a write above {MAX_COMMAND_BYTES} \
                 bytes is refused: members cannot send it to each other"
            ));
        }
        Ok(Self {
            planted: ActiveBug::default(),
            wal_dir: parse_path(flags.wal_dir.as_deref())
                .filter(|dir| !is_same_path(dir, &data_dir.join("member/wal"))),
            data_dir,
            listen_client_urls: addresses.listen_client_urls,
            listen_client_http_urls: addresses.listen_client_http_urls,
            advertise_client_urls: addresses.advertise_client_urls,
            listen_peer_urls: addresses.listen_peer_urls,
            initial_advertise_peer_urls: addresses.initial_advertise_peer_urls,
            listen_telemetry_urls: addresses.listen_telemetry_urls,
            listen_metrics_urls: addresses.listen_metrics_urls,
            initial_cluster: addresses.initial_cluster,
            initial_cluster_state: parse_initial_state(&flags.initial_cluster_state)?,
            tick,
            heartbeat_ticks,
            election_ticks,
            election_timeout,
            initial_election_tick_advance: parse_bool(
                "initial-election-tick-advance",
                &flags.initial_election_tick_advance,
            )?,
            watch_progress_interval: parse_progress_interval(&flags.watch_progress_interval)?,
            pre_vote: parse_bool("pre-vote", &flags.pre_vote)?,
            snapshot_count: parse_count("snapshot-count", &flags.snapshot_count, 100_000)?,
            message_bytes: parse_count(
                "lab-message-bytes",
                &flags.lab_message_bytes,
                MESSAGE_BYTES,
            )?
            .min(MESSAGE_BYTES),
            snapshot_catchup_entries: parse_count(
                "experimental-snapshot-catchup-entries",
                &flags.snapshot_catchup_entries,
                5_000,
            )?,
            auto_compaction: parse_retention(&flags, &mut warnings)?,
            quota_backend_bytes: parse_quota(&flags.quota_backend_bytes)?,
            max_request_bytes,
            max_txn_ops: parse_usize("max-txn-ops", &flags.max_txn_ops, 128)?,
            force_new_cluster: parse_bool("force-new-cluster", &flags.force_new_cluster)?,
            give_up_old_cluster: parse_bool("give-up-old-cluster", &flags.give_up_old_cluster)?,
            strict_reconfig_check: parse_bool(
                "strict-reconfig-check",
                &flags.strict_reconfig_check,
            )?,
            max_learners: usize::try_from(parse_number("max-learners", &flags.max_learners)?)
                .unwrap_or(usize::MAX),
            strict_bootstrap: parse_bool("strict-bootstrap", &flags.strict_bootstrap)?,
            compare_keys: parse_bool("compare-keys", &flags.compare_keys)?,
            initial_corrupt_check: parse_bool(
                "experimental-initial-corrupt-check",
                &flags.initial_corrupt_check,
            )?,
            corrupt_check_interval: parse_interval(
                "experimental-corrupt-check-time",
                &flags.corrupt_check_time,
            )?,
            compact_hash_check_interval: compact_hash_check_interval(&flags)?,
            extensive_metrics: parse_metrics(&flags.metrics)?,
            grpc_keepalive_interval: parse_duration(
                "grpc-keepalive-interval",
                &flags.grpc_keepalive_interval,
            )?,
            grpc_keepalive_timeout: parse_duration(
                "grpc-keepalive-timeout",
                &flags.grpc_keepalive_timeout,
            )?,
            grpc_keepalive_min_time: parse_duration(
                "grpc-keepalive-min-time",
                &flags.grpc_keepalive_min_time,
            )?,
            max_concurrent_streams: parse_max_streams(&flags.max_concurrent_streams)?,
            auth: auth_config(&flags, &mut warnings)?,
            tls,
            enable_gateway: parse_bool("enable-grpc-gateway", &flags.enable_grpc_gateway)?,
            cors: parse_list(flags.cors.as_deref()),
            host_whitelist: parse_list(flags.host_whitelist.as_deref()),
            peer_proxy: flags.peer_proxy.as_deref().map(parse_peer_proxy).transpose()?,
            exit_on_stdin_eof,
            log: LogSettings::from_flags(&flags, exit_on_stdin_eof)?,
            name: flags.name,
            initial_cluster_token: flags.initial_cluster_token,
            lab_control: flags.lab_control,
            warnings,
        })
    }

    /// Returns a flag that turns TLS on, or `None` if this member uses only plaintext.
    pub fn tls_flag(&self) -> Option<&'static str> {
        let has_https = |urls: &[Url]| urls.iter().any(Url::is_https);
        let flag =
            |security: &PortSecurity, [files, automatic, ca]: [&'static str; 3]| match security
                .certificate
            {
                Some(OwnCertificate::Files(_)) => Some(files),
                Some(OwnCertificate::SelfSigned { .. }) => Some(automatic),
                None => security.trusted_ca_file.as_ref().map(|_| ca),
            };
        let TlsSettings { clients, peers, .. } = &self.tls;
        let urls = [
            (has_https(&self.advertise_client_urls), "--advertise-client-urls"),
            (has_https(&self.initial_advertise_peer_urls), "--initial-advertise-peer-urls"),
            (self.initial_cluster.contains("=https://"), "--initial-cluster"),
            (clients.client_cert_auth, "--client-cert-auth"),
            (peers.client_cert_auth, "--peer-client-cert-auth"),
        ];
        flag(clients, ["--cert-file", "--auto-tls", "--trusted-ca-file"])
            .or(flag(peers, ["--peer-cert-file", "--peer-auto-tls", "--peer-trusted-ca-file"]))
            .or(urls.into_iter().find_map(|(is_on, flag)| is_on.then_some(flag)))
    }

    /// Returns the settings of the member's core.
    pub fn member_settings(&self) -> MemberSettings {
        MemberSettings {
            name: self.name.clone(),
            tick_micros: u32::try_from(self.tick.as_micros()).unwrap_or(u32::MAX),
            election_ticks: self.election_ticks,
            heartbeat_ticks: self.heartbeat_ticks,
            pre_vote: self.pre_vote,
            campaign_after_restart: self.initial_election_tick_advance,
            snapshot_count: self.snapshot_count,
            message_bytes: self.message_bytes,
            catchup_entries: self.snapshot_catchup_entries,
            strict_reconfig_check: self.strict_reconfig_check,
            max_learners: self.max_learners,
            strict_bootstrap: self.strict_bootstrap,
            request_timeout: self.request_timeout(),
            ..MemberSettings::default()
        }
    }

    /// Whether it listens for peers only at the default URL, at which no other machine can call.
    pub fn has_default_peer_urls(&self) -> bool {
        self.listen_peer_urls.iter().all(|url| url.to_string() == DEFAULT_PEER_URL)
    }

    /// Time after which the member gives up a client's request: 5 s plus two election timeouts, as
    /// in etcd.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout
    }

    /// Minimum time to live of a lease: one and a half election timeouts, so that a lease survives
    /// a normal change of leader. As in etcd, it is rounded down to whole heartbeat intervals, and
    /// then up to seconds.
    pub fn min_lease_ttl_seconds(&self) -> i64 {
        let heartbeats = 3 * (self.election_ticks / self.heartbeat_ticks) / 2;
        let millis = (self.tick * self.heartbeat_ticks * heartbeats).as_millis();
        i64::try_from(millis.div_ceil(1000)).unwrap_or(i64::MAX)
    }
}

/// Reads the flags for passwords and tokens. As in etcd, a value out of range means the default.
fn auth_config(flags: &Flags, warnings: &mut Vec<String>) -> Result<AuthConfig, ConfigError> {
    let mut auth = AuthConfig { token: flags.auth_token.clone(), ..AuthConfig::default() };
    if let seconds @ 1.. = parse_number("auth-token-ttl", &flags.auth_token_ttl)? {
        auth.token_ttl = Duration::from_secs(seconds);
    }
    match u32::try_from(parse_number("bcrypt-cost", &flags.bcrypt_cost)?) {
        Ok(cost @ 4..=31) => auth.bcrypt_cost = cost,
        _ => warnings.push(format!(
            "--bcrypt-cost {} is not between 4 and 31; {} is used",
            flags.bcrypt_cost, auth.bcrypt_cost
        )),
    }
    Ok(auth)
}

/// Returns the tick length, the heartbeat interval in ticks, and the election timeout as a duration
/// and in ticks.
fn parse_timers(
    heartbeat: &str,
    election: &str,
) -> Result<(Duration, u32, Duration, u32), ConfigError> {
    let heartbeat_millis = parse_number("heartbeat-interval", heartbeat)?;
    let election_millis = parse_number("election-timeout", election)?;
    for (flag, millis) in
        [("heartbeat-interval", heartbeat_millis), ("election-timeout", election_millis)]
    {
        if millis == 0 {
            return Err(ConfigError::invalid(format_args!("--{flag} must be >0 (set to 0ms)")));
        }
    }
    if heartbeat_millis.saturating_mul(5) > election_millis {
        return Err(ConfigError::invalid(format_args!(
            "--election-timeout[{election_millis}ms] should be at least as 5 times as \
             --heartbeat-interval[{heartbeat_millis}ms]"
        )));
    }
    if election_millis > MAX_ELECTION_MILLIS {
        return Err(ConfigError::invalid(format_args!(
            "--election-timeout[{election_millis}ms] is too long, and should be set less than \
             {MAX_ELECTION_MILLIS}ms"
        )));
    }
    let heartbeat = Duration::from_millis(heartbeat_millis);
    let election = Duration::from_millis(election_millis);
    let tick = (heartbeat / 10).max(Duration::from_millis(1));
    let ticks = |time: Duration| {
        u32::try_from(time.as_micros() / tick.as_micros()).expect("at most 50 s of 1 ms ticks")
    };
    Ok((tick, ticks(heartbeat).max(1), election, ticks(election)))
}

fn parse_initial_state(text: &str) -> Result<InitialState, ConfigError> {
    match text {
        "new" => Ok(InitialState::New),
        "existing" => Ok(InitialState::Existing),
        _ => {
            let why = "expected \"new\" or \"existing\"";
            Err(ConfigError::value("initial-cluster-state", text, why))
        }
    }
}

/// Whether two paths are equal after both are made absolute. Links are not followed.
fn is_same_path(one: &Path, other: &Path) -> bool {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    absolute(one) == absolute(other)
}

/// Parses `--auto-compaction-retention`. A plain number means hours or revisions, depending on the
/// mode.
fn parse_retention(
    flags: &Flags,
    warnings: &mut Vec<String>,
) -> Result<Option<Retention>, ConfigError> {
    let flag = "auto-compaction-retention";
    let text = flags.auto_compaction_retention.as_str();
    let text = if text.is_empty() { "0" } else { text };
    match (flags.auto_compaction_mode.as_str(), text.parse::<i64>()) {
        ("" | "periodic", Ok(1..)) => {
            // More hours than Go can count mean that nothing is ever compacted.
            Ok(parse_time(flag, &format!("{text}h")).ok().map(Retention::Period))
        }
        ("" | "periodic", _) => Ok(parse_interval(flag, text)?.map(Retention::Period)),
        ("revision", Ok(count @ 1..)) => Ok(Some(Retention::Revisions(count))),
        ("revision", _) => {
            // etcd keeps as many revisions as the time has nanoseconds.
            let count = i64::try_from(parse_duration(flag, text)?.as_nanos()).unwrap_or(i64::MAX);
            if count > 0 {
                warnings.push(format!(
                    "--{flag}={text} keeps {count} revisions, as in etcd: give a number, or use \
                     --auto-compaction-mode=periodic"
                ));
            }
            Ok((count > 0).then_some(Retention::Revisions(count)))
        }
        (mode, _) => {
            let why = "expected \"periodic\" or \"revision\"";
            Err(ConfigError::value("auto-compaction-mode", mode, why))
        }
    }
}

/// Parses `--quota-backend-bytes`. 0 means the default, a negative number no limit.
fn parse_quota(text: &str) -> Result<u64, ConfigError> {
    let (flag, magnitude) = ("quota-backend-bytes", text.strip_prefix('-'));
    match parse_number(flag, magnitude.unwrap_or(text)) {
        Ok(0) => Ok(DEFAULT_QUOTA_BYTES),
        Ok(bytes) => Ok(if magnitude.is_some() { u64::MAX } else { bytes }),
        Err(_) => Err(ConfigError::value(flag, text, "expected a whole number")),
    }
}

/// Parses the interval of progress notifications. As in etcd, 0 means 10 minutes, and the minimum
/// is 100 ms.
fn parse_progress_interval(text: &str) -> Result<Duration, ConfigError> {
    let time = parse_duration("experimental-watch-progress-notify-interval", text)?;
    Ok(if time.is_zero() { Duration::from_secs(600) } else { time.max(Duration::from_millis(100)) })
}

fn compact_hash_check_interval(flags: &Flags) -> Result<Option<Duration>, ConfigError> {
    parse_bool("experimental-compact-hash-check-enabled", &flags.compact_hash_check)?
        .then(|| parse_time("experimental-compact-hash-check-time", &flags.compact_hash_check_time))
        .transpose()
}

/// Parses `--metrics`; returns whether they are extensive.
fn parse_metrics(text: &str) -> Result<bool, ConfigError> {
    match text {
        "" | "basic" => Ok(false),
        "extensive" => Ok(true),
        _ => Err(ConfigError::value("metrics", text, "expected basic or extensive")),
    }
}

fn parse_max_streams(text: &str) -> Result<u32, ConfigError> {
    let count = parse_count("max-concurrent-streams", text, u64::MAX)?;
    Ok(u32::try_from(count).unwrap_or(u32::MAX))
}

fn parse_peer_proxy(text: &str) -> Result<PeerProxy, ConfigError> {
    let parsed = text.strip_prefix("socks5://").and_then(|address| {
        Url::parse(&format!("http://{address}")).ok().filter(|url| !url.host().is_empty())
    });
    match parsed {
        Some(url) => Ok(PeerProxy { host: url.host().to_owned(), port: url.port() }),
        None => Err(ConfigError::value("peer-proxy", text, "expected socks5://host:port")),
    }
}
