//! Validates the flags and converts them to the configuration of a member.

use std::{fmt, path::PathBuf, time::Duration};

use super::{OwnCertificate, PortSecurity, TlsSettings, arguments, flags, flags::Flags};
use node_core::cluster::{InitialCluster, InitialClusterError, Member};
use node_core::settings::MemberSettings;
use node_core::version::{ETCD_VERSION, OWN_VERSION};
use node_identity::urls::{Url, join};

/// Maximum election timeout, in milliseconds. Same as in etcd.
const MAX_ELECTION_MILLIS: u64 = 50_000;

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
    /// Member name.
    pub name: String,
    /// Data directory.
    pub data_dir: PathBuf,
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
    /// Whether to use pre-vote (Raft thesis §9.6).
    pub pre_vote: bool,
    /// Interval of progress notifications for watches that request them.
    pub watch_progress_interval: Duration,
    /// Number of applied entries after which the log is compacted.
    pub snapshot_count: u64,
    /// Number of entries kept when the log is compacted, for slow followers.
    pub snapshot_catchup_entries: u64,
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
    /// Whether to refuse membership changes that could cost the quorum.
    pub strict_reconfig_check: bool,
    /// Whether to compare all keys with the running members before serving clients.
    pub initial_corrupt_check: bool,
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
    /// Log level: `debug`, `info`, `warn` or `error`.
    pub log_level: String,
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

/// Action requested by the command line.
#[derive(Debug)]
pub enum Invocation {
    /// Run a member.
    Run(Box<Config>),
    /// Defragment the state in this data directory and exit.
    Defragment(PathBuf),
    /// Print this text and exit successfully.
    Print(String),
}

/// The command line is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ConfigError {
    /// Error message for standard error, with a hint what to do.
    pub message: String,
    /// Exit code: 2 for an unknown flag, a missing value or a value that cannot be parsed; 1 for
    /// all other errors.
    pub exit_code: u8,
}

impl ConfigError {
    /// Returns the error for an unknown flag, a missing value, or a value that cannot be parsed.
    pub(super) fn usage(message: impl fmt::Display) -> Self {
        Self { message: format!("{message}\nrun raft-node --help for all flags"), exit_code: 2 }
    }

    /// Returns the error for a value that cannot be parsed, with the reason.
    pub(super) fn value(flag: &str, value: &str, why: impl fmt::Display) -> Self {
        Self::usage(format_args!("invalid value \"{value}\" for flag -{flag}: {why}"))
    }

    /// Returns the error for any other invalid command line.
    pub(super) fn invalid(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), exit_code: 1 }
    }
}

impl Config {
    /// Parses arguments (without the program name) and environment variables. A flag has priority
    /// over its variable.
    pub fn read<K, V>(
        arguments: impl IntoIterator<Item = String>,
        environment: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Invocation, ConfigError>
    where
        K: Into<String>,
        V: Into<String>,
    {
        let environment =
            environment.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        match arguments::parse(arguments, environment)? {
            arguments::Parsed::Help => Ok(Invocation::Print(flags::help())),
            arguments::Parsed::Version => Ok(Invocation::Print(version_lines())),
            arguments::Parsed::DefragHelp => Ok(Invocation::Print(flags::DEFRAG_HELP.to_owned())),
            arguments::Parsed::Defrag(data_dir) => Ok(Invocation::Defragment(data_dir)),
            arguments::Parsed::Flags(flags, warnings) => {
                Ok(Invocation::Run(Box::new(Self::from_flags(*flags, warnings)?)))
            }
        }
    }

    /// Validates the flags, individually and in combination.
    fn from_flags(flags: Flags, mut warnings: Vec<String>) -> Result<Self, ConfigError> {
        let listen_explicit = flags.listen_client_urls.is_some();
        if listen_explicit && flags.advertise_client_urls.is_none() {
            return Err(ConfigError::invalid(
                "--advertise-client-urls is required when --listen-client-urls is set explicitly",
            ));
        }
        let default_client_url = "http://localhost:2379";
        let default_peer_url = "http://localhost:2380";
        let listen_client_urls = listen_urls(
            "listen-client-urls",
            flags.listen_client_urls.as_deref(),
            default_client_url,
        )?;
        let advertise_client_urls = advertised_urls(
            "advertise-client-urls",
            flags.advertise_client_urls.as_deref(),
            default_client_url,
        )?;
        let listen_peer_urls =
            listen_urls("listen-peer-urls", flags.listen_peer_urls.as_deref(), default_peer_url)?;
        let initial_advertise_peer_urls = advertised_urls(
            "initial-advertise-peer-urls",
            flags.initial_advertise_peer_urls.as_deref(),
            default_peer_url,
        )?;
        let listen_metrics_urls =
            listen_urls("listen-metrics-urls", flags.listen_metrics_urls.as_deref(), "")?;
        let listen_telemetry_urls = telemetry_urls(flags.listen_telemetry_urls.as_deref())?;
        let listen_client_http_urls =
            client_http_urls(flags.listen_client_http_urls.as_deref(), &listen_client_urls)?;
        let for_clients = [&listen_client_urls, &listen_client_http_urls, &listen_metrics_urls];
        let for_clients: Vec<&Url> = for_clients.into_iter().flatten().collect();
        let for_peers: Vec<&Url> = listen_peer_urls.iter().collect();
        let tls = TlsSettings::from_flags(&flags.tls, &for_clients, &for_peers, &mut warnings)?;
        let enable_gateway =
            gateway_is_enabled(flags.enable_grpc_gateway.as_deref(), &mut warnings);

        let (tick, heartbeat_ticks, election_timeout, election_ticks) =
            parse_timers(&flags.heartbeat_interval, &flags.election_timeout)?;
        let auth = auth_config(&flags, &mut warnings)?;
        let name = flags.name;
        let initial_cluster = flags.initial_cluster.unwrap_or_else(|| {
            let urls = initial_advertise_peer_urls.iter();
            urls.map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",")
        });
        let initial_cluster_state = match flags.initial_cluster_state.as_str() {
            "new" => InitialState::New,
            "existing" => InitialState::Existing,
            other => {
                let why = "expected \"new\" or \"existing\"";
                return Err(ConfigError::value("initial-cluster-state", other, why));
            }
        };
        let quota_backend_bytes = parse_quota(&flags.quota_backend_bytes)?;
        let parse_usize = |flag, text: &str| {
            let number = parse_number(flag, text, 1)?;
            usize::try_from(number).map_err(|_| ConfigError::value(flag, text, "too large"))
        };
        Ok(Self {
            data_dir: flags.data_dir.map_or_else(|| format!("{name}.etcd").into(), PathBuf::from),
            name,
            listen_client_urls,
            listen_client_http_urls,
            advertise_client_urls,
            listen_peer_urls,
            initial_advertise_peer_urls,
            listen_telemetry_urls,
            listen_metrics_urls,
            initial_cluster,
            initial_cluster_state,
            initial_cluster_token: flags.initial_cluster_token,
            tick,
            heartbeat_ticks,
            election_ticks,
            election_timeout,
            watch_progress_interval: parse_time(
                "experimental-watch-progress-notify-interval",
                &flags.watch_progress_interval,
            )?,
            pre_vote: parse_bool("pre-vote", &flags.pre_vote)?,
            snapshot_count: parse_number("snapshot-count", &flags.snapshot_count, 1)?,
            snapshot_catchup_entries: parse_number(
                "experimental-snapshot-catchup-entries",
                &flags.snapshot_catchup_entries,
                0,
            )?,
            auto_compaction: parse_retention(
                &flags.auto_compaction_mode,
                &flags.auto_compaction_retention,
            )?,
            quota_backend_bytes,
            max_request_bytes: parse_usize("max-request-bytes", &flags.max_request_bytes)?,
            max_txn_ops: parse_usize("max-txn-ops", &flags.max_txn_ops)?,
            force_new_cluster: parse_bool("force-new-cluster", &flags.force_new_cluster)?,
            strict_reconfig_check: parse_bool(
                "strict-reconfig-check",
                &flags.strict_reconfig_check,
            )?,
            initial_corrupt_check: parse_bool(
                "experimental-initial-corrupt-check",
                &flags.initial_corrupt_check,
            )?,
            auth,
            tls,
            enable_gateway,
            cors: parse_list(flags.cors.as_deref()),
            host_whitelist: parse_list(flags.host_whitelist.as_deref()),
            peer_proxy: flags.peer_proxy.as_deref().map(parse_peer_proxy).transpose()?,
            lab_control: flags.lab_control,
            exit_on_stdin_eof: parse_bool("exit-on-stdin-eof", &flags.exit_on_stdin_eof)?,
            log_level: parse_log_level(&flags.log_level)?,
            warnings,
        })
    }

    /// Returns the initial members of a new cluster, ordered by id. This member must be among them
    /// with the URLs that it advertises.
    pub fn initial_members(&self) -> Result<Vec<Member>, InitialClusterError> {
        let cluster = InitialCluster::parse(&self.initial_cluster)?;
        cluster.check_local(&self.name, &self.initial_advertise_peer_urls)?;
        Ok(cluster.members(&self.initial_cluster_token).into_iter().map(Member::from).collect())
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
            snapshot_count: self.snapshot_count,
            catchup_entries: self.snapshot_catchup_entries,
            strict_reconfig_check: self.strict_reconfig_check,
            request_timeout: self.request_timeout(),
            ..MemberSettings::default()
        }
    }

    /// Time after which the member gives up a client's request: 5 s plus two election timeouts, as
    /// in etcd.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout
    }

    /// Minimum time to live of a lease, in whole seconds.
    pub fn min_lease_ttl_seconds(&self) -> i64 {
        node_core::lease::min_ttl_seconds(self.election_timeout)
    }

    /// URLs published for clients, as strings.
    pub fn client_urls(&self) -> Vec<String> {
        self.advertise_client_urls.iter().map(|url| url.as_str().to_owned()).collect()
    }
}

/// Reads the flags for passwords and tokens. As in etcd, a value out of range means the default.
fn auth_config(flags: &Flags, warnings: &mut Vec<String>) -> Result<AuthConfig, ConfigError> {
    let mut auth = AuthConfig { token: flags.auth_token.clone(), ..AuthConfig::default() };
    if let seconds @ 1.. = parse_number("auth-token-ttl", &flags.auth_token_ttl, 0)? {
        auth.token_ttl = Duration::from_secs(seconds);
    }
    match u32::try_from(parse_number("bcrypt-cost", &flags.bcrypt_cost, 0)?) {
        Ok(cost @ 4..=31) => auth.bcrypt_cost = cost,
        _ => warnings.push(format!(
            "--bcrypt-cost {} is not between 4 and 31; {} is used",
            flags.bcrypt_cost, auth.bcrypt_cost
        )),
    }
    Ok(auth)
}

fn version_lines() -> String {
    format!(
        "etcd Version: {ETCD_VERSION}\nRaftlab Version: {OWN_VERSION}\nRust OS/Arch: {}/{}\n",
        std::env::consts::OS,
        std::env::consts::ARCH
    )
}

/// Returns the tick length, the heartbeat interval in ticks, and the election timeout as a duration
/// and in ticks.
fn parse_timers(
    heartbeat: &str,
    election: &str,
) -> Result<(Duration, u32, Duration, u32), ConfigError> {
    let heartbeat_millis = parse_number("heartbeat-interval", heartbeat, 0)?;
    let election_millis = parse_number("election-timeout", election, 0)?;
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

fn parse_number(flag: &str, text: &str, min: u64) -> Result<u64, ConfigError> {
    text.parse().ok().filter(|number| *number >= min).ok_or_else(|| {
        ConfigError::value(flag, text, format_args!("expected a whole number from {min} on"))
    })
}

/// Parses `--auto-compaction-retention`. A plain number means hours or revisions, depending on the
/// mode.
fn parse_retention(mode: &str, text: &str) -> Result<Option<Retention>, ConfigError> {
    let flag = "auto-compaction-retention";
    match (mode, text.parse::<u32>()) {
        ("periodic" | "revision", Ok(0)) => Ok(None),
        ("periodic", Ok(hours)) => Ok(Some(Retention::Period(hours * Duration::from_secs(3600)))),
        // A zero with a unit, such as `0s`.
        ("periodic", Err(_)) if text.trim_end_matches(|c: char| c.is_ascii_lowercase()) == "0" => {
            Ok(None)
        }
        ("periodic", Err(_)) => Ok(Some(Retention::Period(parse_time(flag, text)?))),
        ("revision", Ok(count)) => Ok(Some(Retention::Revisions(i64::from(count)))),
        ("revision", Err(_)) => {
            let why = "expected a number of revisions, because --auto-compaction-mode is revision";
            Err(ConfigError::value(flag, text, why))
        }
        _ => {
            let why = "expected \"periodic\" or \"revision\"";
            Err(ConfigError::value("auto-compaction-mode", mode, why))
        }
    }
}

/// Parses `--quota-backend-bytes`. 0 means the default, a negative number no limit.
fn parse_quota(text: &str) -> Result<u64, ConfigError> {
    match text.parse::<i64>() {
        Ok(0) => Ok(DEFAULT_QUOTA_BYTES),
        Ok(bytes) => Ok(u64::try_from(bytes).unwrap_or(u64::MAX)),
        Err(_) => Err(ConfigError::value("quota-backend-bytes", text, "expected a whole number")),
    }
}

/// Parses a duration in Go's syntax: `10m`, `1m30s`, `1.5h`, `250ms`.
pub fn parse_time(flag: &str, text: &str) -> Result<Duration, ConfigError> {
    const UNITS: [(&str, f64); 6] =
        [("ns", 1e-9), ("us", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0)];
    let wrong = || ConfigError::value(flag, text, "expected a time such as 5s, 1m30s or 250ms");
    let mut rest = text;
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let number_length =
            rest.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(wrong)?;
        let (number, tail) = rest.split_at(number_length);
        let unit_length = tail.find(|c: char| !c.is_ascii_lowercase()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(unit_length);
        let (_, unit_seconds) = UNITS.iter().find(|(name, _)| *name == unit).ok_or_else(wrong)?;
        seconds += number.parse::<f64>().map_err(|_| wrong())? * unit_seconds;
        rest = tail;
    }
    // A duration of zero would repeat an action without pause.
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|time| *time >= Duration::from_millis(1))
        .ok_or_else(wrong)
}

/// Parses a boolean in all forms that Go accepts.
pub(super) fn parse_bool(flag: &str, text: &str) -> Result<bool, ConfigError> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(ConfigError::value(flag, text, "expected true or false")),
    }
}

/// Splits a list at its commas. Leaves out spaces around the entries, and empty entries.
pub(super) fn parse_list(text: Option<&str>) -> Vec<String> {
    let entries = text.unwrap_or_default().split(',').map(str::trim);
    entries.filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
}

/// Parses `--enable-grpc-gateway`. Earlier versions ignored its value, so a wrong one is no error.
fn gateway_is_enabled(text: Option<&str>, warnings: &mut Vec<String>) -> bool {
    let text = text.unwrap_or("true");
    parse_bool("enable-grpc-gateway", text).unwrap_or_else(|_| {
        warnings.push(format!("--enable-grpc-gateway={text} is not true or false; true is used"));
        true
    })
}

/// Parses `--listen-client-http-urls`. They must not have the address of one of `grpc_urls`.
fn client_http_urls(given: Option<&str>, grpc_urls: &[Url]) -> Result<Vec<Url>, ConfigError> {
    let urls = listen_urls("listen-client-http-urls", given, "")?;
    match urls.iter().find(|url| grpc_urls.iter().any(|other| other.has_address_of(url))) {
        Some(url) => Err(ConfigError::invalid(format_args!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url \
             {url}"
        ))),
        None => Ok(urls),
    }
}

fn parse_urls(flag: &str, given: Option<&str>, default: &str) -> Result<Vec<Url>, ConfigError> {
    match given.unwrap_or(default) {
        "" => Ok(Vec::new()),
        text => Url::parse_list(text).map_err(|why| {
            ConfigError::value(
                flag,
                text,
                format_args!("{why}\nexpected http://host:port or https://host:port, several separated by commas"),
            )
        }),
    }
}

/// Parses URLs to listen on. Their host must be an IP address of this machine, `localhost`, or
/// empty for all addresses.
fn listen_urls(flag: &str, given: Option<&str>, default: &str) -> Result<Vec<Url>, ConfigError> {
    let urls = parse_urls(flag, given, default)?;
    for url in &urls {
        let host = url.host();
        if !host.is_empty() && host != "localhost" && host.parse::<std::net::IpAddr>().is_err() {
            return Err(ConfigError::invalid(format_args!(
                "--{flag}: expected IP in URL for binding ({url})"
            )));
        }
    }
    Ok(urls)
}

/// Parses URLs that are published to others. An empty host is invalid, because no client or peer
/// could connect to it.
fn advertised_urls(
    flag: &str,
    given: Option<&str>,
    default: &str,
) -> Result<Vec<Url>, ConfigError> {
    let urls = parse_urls(flag, given, default)?;
    match urls.iter().find(|url| url.host().is_empty()) {
        Some(url) => {
            Err(ConfigError::invalid(format_args!("--{flag}: unexpected empty host ({url})")))
        }
        None => Ok(urls),
    }
}

/// Parses `--listen-telemetry-urls`. Only loopback addresses are allowed.
fn telemetry_urls(given: Option<&str>) -> Result<Vec<Url>, ConfigError> {
    let urls = listen_urls("listen-telemetry-urls", given, "")?;
    if urls.iter().all(|url| url.is_loopback() && !url.is_https()) {
        return Ok(urls);
    }
    Err(ConfigError::invalid(format_args!(
        "--listen-telemetry-urls={} is refused: telemetry exposes all data without \
         authentication, so it is served on loopback only, without TLS; use http://127.0.0.1:port",
        join(&urls)
    )))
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

fn parse_log_level(text: &str) -> Result<String, ConfigError> {
    match text {
        "debug" | "info" | "warn" | "error" => Ok(text.to_owned()),
        "dpanic" | "panic" | "fatal" => Ok("error".to_owned()),
        _ => Err(ConfigError::value("log-level", text, "expected debug, info, warn or error")),
    }
}
