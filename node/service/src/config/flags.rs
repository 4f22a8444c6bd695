//! All flags, with their defaults and help texts.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser};

use super::ConfigError;
use super::tls_flags::TlsFlags;

/// Output of `defrag --help`.
pub(super) const DEFRAG_HELP: &str = "\
Free the disk space of removed rows, while no member runs.

Usage: raft-node defrag --data-dir DIR

  --data-dir DIR  Data directory of a stopped member; default: ETCD_DATA_DIR

The state is verified and copied to a new file, which then replaces the old one. The disk needs space
for both files. If this is interrupted, the directory still contains one complete state.

To defragment a running member, use `etcdctl defrag` or `raft-ctl defrag`.
";

/// The flags as given on the command line.
///
/// All values are text or paths here. `Config` parses them, because its error messages must be the same
/// as etcd's.
#[derive(Debug, Parser)]
#[command(
    name = "raft-node",
    disable_version_flag = true,
    disable_help_flag = true,
    max_term_width = 100,
    about = "A member of a Raft cluster that serves etcd's v3 API.",
    long_about = "A member of a Raft cluster that serves etcd's v3 API.\n\n\
        Flags have the same names, defaults and meaning as in etcd. They can be written as -name x, \
        --name x or --name=x. Each flag can also be set by an environment variable, for example \
        --data-dir by ETCD_DATA_DIR; the flag has priority.\n\n\
        The names of etcd 3.6 and 3.7 work too, such as --corrupt-check-time without \
        \"experimental-\". Other flags of etcd are accepted with a warning if they only tune etcd, \
        and refused if they turn on discovery, the v2 proxy or lease checkpoints.",
    after_help = "Without flags it starts a cluster with one member on localhost, with its data in \
        ./default.etcd.\n\n\
        Three members on one machine, each in its own terminal (this is the first):\n\n  \
        raft-node --name m1 --listen-client-urls http://127.0.0.1:2379 \\\n    \
        --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 \\\n    \
        --initial-advertise-peer-urls http://127.0.0.1:2380 \\\n    \
        --initial-cluster m1=http://127.0.0.1:2380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380\n\n\
        While no member runs on a data directory:\n\n  \
        raft-node defrag --data-dir DIR     free the disk space of removed rows\n\n\
        For the next start on a data directory:\n\n  \
        raft-node went-back --data-dir DIR  say that its disk image was rolled back\n  \
        raft-node accept --data-dir DIR     use it as it is, although it may lack writes\n"
)]
pub(super) struct Flags {
    /// Name of this member, as used in --initial-cluster.
    #[arg(long, default_value = "default", help_heading = "Member")]
    pub(super) name: String,
    /// Directory for all data of this member; default ${name}.etcd. Never start two members with
    /// the same directory, and never reuse the directory of a removed member.
    #[arg(long, value_name = "DIR", help_heading = "Member")]
    pub(super) data_dir: Option<OsString>,
    /// Directory for the Raft log; default ${data-dir}/member/wal.
    #[arg(long, value_name = "DIR", help_heading = "Member")]
    pub(super) wal_dir: Option<OsString>,
    /// Read all settings from this YAML or JSON file, whose keys are the names of flags. Other flags
    /// and all variables are then ignored.
    #[arg(long, value_name = "FILE", help_heading = "Member")]
    config_file: Option<OsString>,
    /// Addresses of this machine on which clients are served; default http://localhost:2379.
    #[arg(long, value_name = "URLS", help_heading = "Member")]
    pub(super) listen_client_urls: Option<String>,
    /// Addresses for the JSON gateway and the HTTP pages. With this flag, --listen-client-urls serve
    /// only gRPC.
    #[arg(long, value_name = "URLS", help_heading = "Member")]
    pub(super) listen_client_http_urls: Option<String>,
    /// Addresses of this machine on which other members are served; default http://localhost:2380.
    #[arg(long, value_name = "URLS", help_heading = "Member")]
    pub(super) listen_peer_urls: Option<String>,
    /// Additional addresses for /metrics and /health, which are also served on the client URLs.
    #[arg(long, value_name = "URLS", help_heading = "Member")]
    pub(super) listen_metrics_urls: Option<String>,

    /// URLs under which clients can reach this member, published in the member list. Required with
    /// --listen-client-urls, because clients cannot connect to an address such as 0.0.0.0.
    #[arg(long, value_name = "URLS", help_heading = "Clustering")]
    pub(super) advertise_client_urls: Option<String>,
    /// URLs under which other members can reach this one. Must match its entry in
    /// --initial-cluster.
    #[arg(long, value_name = "URLS", help_heading = "Clustering")]
    pub(super) initial_advertise_peer_urls: Option<String>,
    /// All initial members as name=URL, separated by commas; identical on every member. Like all
    /// --initial flags, it is ignored if the data directory already contains a member.
    #[arg(long, value_name = "NAME=URL,...", help_heading = "Clustering")]
    pub(super) initial_cluster: Option<String>,
    /// "new" if all initial members start a new cluster together, "existing" if this member joins a
    /// running cluster that has added it with `member add`.
    #[arg(long, value_name = "STATE", default_value = "new", help_heading = "Clustering")]
    pub(super) initial_cluster_state: String,
    /// Name of the cluster. The ids of the cluster and its members are computed from it and the
    /// URLs. So with a new token, the same URLs form a new cluster, which does not communicate with
    /// members of the old one.
    #[arg(long, value_name = "TOKEN", default_value = "etcd-cluster", help_heading = "Clustering")]
    pub(super) initial_cluster_token: String,
    /// Refuse membership changes that could cost the quorum.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) strict_reconfig_check: String,
    /// Maximum number of learners at a time. The value of the leader counts.
    #[arg(long, value_name = "COUNT", default_value = "1", help_heading = "Clustering")]
    pub(super) max_learners: String,
    /// Begin an empty cluster only when all first members run, and not while members of an old
    /// cluster call this one. So members whose disks are not mounted wait for one that has data. With false a majority is
    /// enough, as in etcd.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) strict_bootstrap: String,
    /// Ask for votes before starting an election (pre-vote), so that a member that was disconnected
    /// does not disturb the others when it returns.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) pre_vote: String,
    /// Keep the data but remove all other members, and raise the revision. Last resort after a
    /// permanent loss of the quorum. It acts again only after a start without it.
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) force_new_cluster: String,
    /// Give up the members that --force-new-cluster removes or has removed, with their newer writes.
    /// They exit when they return, and this member continues. It acts again only after a start
    /// without it. etcd has no such flag: it always does this.
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) give_up_old_cluster: String,

    /// Compare all keys with the other members, after a start and at intervals, and exit if a majority
    /// has other keys.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Comparing the members' keys")]
    pub(super) compare_keys: String,
    /// Before serving clients, compare all keys with the running members, and exit if they differ.
    #[arg(long = "experimental-initial-corrupt-check", value_name = "BOOL", default_value = "false",
        num_args = 0..=1, require_equals = true, default_missing_value = "true",
        help_heading = "Comparing the members' keys")]
    pub(super) initial_corrupt_check: String,
    /// Interval at which the leader compares all keys with the other members, such as 1h. A
    /// difference raises the alarm CORRUPT. 0 disables it.
    #[arg(
        long = "experimental-corrupt-check-time",
        value_name = "TIME",
        default_value = "0",
        help_heading = "Comparing the members' keys"
    )]
    pub(super) corrupt_check_time: String,
    /// Let the leader compare the hashes that the members compute at compactions.
    #[arg(long = "experimental-compact-hash-check-enabled", value_name = "BOOL",
        default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Comparing the members' keys")]
    pub(super) compact_hash_check: String,
    /// Interval of that comparison.
    #[arg(
        long = "experimental-compact-hash-check-time",
        value_name = "TIME",
        default_value = "1m",
        help_heading = "Comparing the members' keys"
    )]
    pub(super) compact_hash_check_time: String,
    /// The switches of etcd 3.6, for example InitialCorruptCheck=true,CompactHashCheck=true.
    #[arg(long, value_name = "GATE=BOOL,...", help_heading = "Comparing the members' keys")]
    feature_gates: Option<String>,

    /// Interval of the leader's heartbeats; about the round-trip time between members.
    #[arg(long, value_name = "MILLIS", default_value = "100", help_heading = "Timing")]
    pub(super) heartbeat_interval: String,
    /// Time without a heartbeat after which a follower starts an election; at least 5 heartbeat
    /// intervals, and the same on all members.
    #[arg(long, value_name = "MILLIS", default_value = "1000", help_heading = "Timing")]
    pub(super) election_timeout: String,
    /// Shorten the wait for the first election after a start.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Timing")]
    pub(super) initial_election_tick_advance: String,
    /// Idle time after which the member pings a client. 0 disables it.
    #[arg(long, value_name = "TIME", default_value = "2h", help_heading = "Timing")]
    pub(super) grpc_keepalive_interval: String,
    /// Time without a response to that ping after which the connection is closed.
    #[arg(long, value_name = "TIME", default_value = "20s", help_heading = "Timing")]
    pub(super) grpc_keepalive_timeout: String,
    /// Minimum time between two pings of a client.
    #[arg(long, value_name = "TIME", default_value = "5s", help_heading = "Timing")]
    pub(super) grpc_keepalive_min_time: String,

    /// Number of applied entries after which the log is compacted.
    #[arg(long, value_name = "COUNT", default_value = "100000", help_heading = "Limits")]
    pub(super) snapshot_count: String,
    /// Number of entries kept when the log is compacted, so that a slightly slower follower does
    /// not need a snapshot.
    #[arg(
        long = "experimental-snapshot-catchup-entries",
        value_name = "COUNT",
        default_value = "5000",
        help_heading = "Limits"
    )]
    pub(super) snapshot_catchup_entries: String,
    /// Mode of automatic compaction by the leader: "periodic" keeps the revisions of a period of
    /// time, "revision" keeps a number of revisions.
    #[arg(long, value_name = "MODE", default_value = "periodic", help_heading = "Limits")]
    pub(super) auto_compaction_mode: String,
    /// Retention of automatic compaction: a time such as 30m, a number of hours, or a number of
    /// revisions, depending on the mode. 0 disables it.
    #[arg(long, value_name = "KEEP", default_value = "0", help_heading = "Limits")]
    pub(super) auto_compaction_retention: String,
    /// Maximum size of the state. Above it writes are refused until space is freed and the alarm is
    /// disarmed. 0 means 2 GiB, a negative number no limit.
    #[arg(
        long,
        value_name = "BYTES",
        default_value = "0",
        allow_negative_numbers = true,
        help_heading = "Limits"
    )]
    pub(super) quota_backend_bytes: String,
    /// Maximum size of a client's request.
    #[arg(long, value_name = "BYTES", default_value = "1572864", help_heading = "Limits")]
    pub(super) max_request_bytes: String,
    /// Maximum number of operations in a transaction.
    #[arg(long, value_name = "COUNT", default_value = "128", help_heading = "Limits")]
    pub(super) max_txn_ops: String,
    /// Maximum number of open calls on one connection of a client. 0 means no limit.
    #[arg(long, value_name = "COUNT", default_value = "0", help_heading = "Limits")]
    pub(super) max_concurrent_streams: String,

    /// Interval of progress notifications for watches that request them, such as 5s.
    #[arg(
        long = "experimental-watch-progress-notify-interval",
        value_name = "TIME",
        default_value = "10m",
        help_heading = "Timing"
    )]
    pub(super) watch_progress_interval: String,

    /// Serve the API also as JSON over HTTP, under /v3.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "JSON gateway")]
    pub(super) enable_grpc_gateway: String,
    /// Origins of web pages that may use the JSON gateway, or * for all; default: none.
    #[arg(long, value_name = "ORIGIN,...", help_heading = "JSON gateway")]
    pub(super) cors: Option<String>,
    /// Host names under which HTTP requests without TLS are accepted; default: all, but from a
    /// browser only the member's own.
    #[arg(long, value_name = "HOST,...", help_heading = "JSON gateway")]
    pub(super) host_whitelist: Option<String>,

    #[command(flatten)]
    pub(super) tls: TlsFlags,

    /// Kind of the tokens that users get: "simple", or "jwt" with options, for example
    /// jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m.
    #[arg(long, value_name = "KIND", default_value = "simple", help_heading = "Users")]
    pub(super) auth_token: String,
    /// Time without use after which a simple token expires.
    #[arg(long, value_name = "SECONDS", default_value = "300", help_heading = "Users")]
    pub(super) auth_token_ttl: String,
    /// Cost of a password hash, from 4 to 31. Each step doubles the time of a login.
    #[arg(long, value_name = "COST", default_value = "10", help_heading = "Users")]
    pub(super) bcrypt_cost: String,

    /// Lowest level that is logged: debug, info, warn, error or fatal.
    #[arg(long, value_name = "LEVEL", default_value = "info", help_heading = "Monitoring")]
    pub(super) log_level: String,
    /// "json" or "console" (text); default: text on a terminal and in the lab, JSON elsewhere.
    #[arg(long, value_name = "FORMAT", help_heading = "Monitoring")]
    pub(super) log_format: Option<String>,
    /// "zap" makes JSON the default format, also on a terminal.
    #[arg(long, value_name = "NAME", help_heading = "Monitoring")]
    pub(super) logger: Option<String>,
    /// Destinations of the log lines: stderr, stdout, systemd/journal, or paths of files.
    #[arg(long, value_name = "OUTPUT,...", default_value = "stderr", help_heading = "Monitoring")]
    pub(super) log_outputs: OsString,
    /// Rename a file of --log-outputs when it is full, and begin a new one.
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Monitoring")]
    pub(super) enable_log_rotation: String,
    /// Size of a full file in MiB, and which old files are kept: age in days and number; 0 keeps all.
    #[arg(
        long,
        value_name = "JSON",
        default_value = r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "compress": false}"#,
        help_heading = "Monitoring"
    )]
    pub(super) log_rotation_config_json: String,
    /// "basic", or "extensive" to add a histogram of the duration of gRPC calls.
    #[arg(long, value_name = "SET", default_value = "basic", help_heading = "Monitoring")]
    pub(super) metrics: String,
    /// Addresses for live telemetry of this member, a websocket at /telemetry; loopback only. Not a
    /// flag of etcd.
    #[arg(long, value_name = "URLS", help_heading = "Monitoring")]
    pub(super) listen_telemetry_urls: Option<String>,

    /// Connect to other members through this SOCKS5 proxy, which also resolves their names. The lab
    /// uses it to control the network; do not set it in a real cluster. Not a flag of etcd.
    #[arg(long, value_name = "socks5://HOST:PORT", help_heading = "In the lab")]
    pub(super) peer_proxy: Option<String>,
    /// Unix socket on which the lab injects faults, such as a slow or full disk or a wrong clock.
    /// Not a flag of etcd.
    #[arg(long, value_name = "SOCKET", help_heading = "In the lab")]
    pub(super) lab_control: Option<PathBuf>,
    /// Largest size of the entries in one message to a peer, up to 1 MiB. With 1, each message has
    /// one entry, so a lesson can show them one by one. Not a flag of etcd.
    #[arg(long, value_name = "BYTES", default_value = "1048576", help_heading = "In the lab")]
    pub(super) lab_message_bytes: String,
    /// Shut down when standard input is closed, so that the member stops together with the process
    /// that started it. Not a flag of etcd.
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "In the lab")]
    pub(super) exit_on_stdin_eof: String,

    /// Print this text and exit.
    #[arg(long, num_args = 0, action = clap::ArgAction::SetTrue, help_heading = "Help")]
    help: bool,
    /// Print the versions and exit.
    #[arg(long, num_args = 0, action = clap::ArgAction::SetTrue, help_heading = "Help")]
    version: bool,
}

/// Returns the output of `--help`.
pub(super) fn help() -> String {
    Flags::command().render_long_help().to_string()
}

/// Kind of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueKind {
    /// True or false. The flag alone means true.
    Bool,
    Number,
    Time,
    Other,
}

/// The definitions of all served flags.
pub(super) struct ServedFlags(Command);

impl ServedFlags {
    pub(super) fn new() -> Self {
        Self(Flags::command())
    }

    fn find(&self, name: &str) -> Option<&Arg> {
        self.0.get_arguments().find(|argument| argument.get_long() == Some(name))
    }

    /// Returns the flag that differs from `name` in at most one of five letters.
    pub(super) fn most_similar(&self, name: &str) -> Option<&str> {
        let flags = self.0.get_arguments().filter_map(Arg::get_long);
        let (distance, flag) = flags.map(|flag| (strsim::osa_distance(name, flag), flag)).min()?;
        (distance * 5 <= flag.len()).then_some(flag)
    }

    /// Returns the kind of a flag's value; `None` if the flag is not served.
    pub(super) fn kind(&self, name: &str) -> Option<ValueKind> {
        let value_name = self.find(name)?.get_value_names().and_then(<[_]>::first);
        Some(match value_name.map_or("", |name| name.as_str()) {
            "BOOL" => ValueKind::Bool,
            "BYTES" | "COUNT" | "MILLIS" | "SECONDS" => ValueKind::Number,
            "TIME" => ValueKind::Time,
            _ => ValueKind::Other,
        })
    }

    /// Returns the flags with these values, and defaults for the rest. Paths keep their bytes. In
    /// other values, bytes that are not UTF-8 are replaced.
    pub(super) fn parse<'a>(
        &self,
        given: impl Iterator<Item = (&'a str, &'a OsStr)>,
    ) -> Result<Flags, ConfigError> {
        let words = given.map(|(name, value)| {
            let is_text = |flag: &Arg| flag.get_value_parser().type_id() == TypeId::of::<String>();
            let mut word = OsString::from(format!("--{name}="));
            if self.find(name).is_some_and(is_text) {
                word.push(&*value.to_string_lossy());
            } else {
                word.push(value);
            }
            word
        });
        let matches = self.0.clone().no_binary_name(true).try_get_matches_from(words);
        matches
            .and_then(|mut matches| Flags::from_arg_matches_mut(&mut matches))
            .map_err(|error| ConfigError::usage(error.to_string().trim_end()))
    }
}
