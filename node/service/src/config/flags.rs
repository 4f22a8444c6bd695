//! All flags, with their defaults and help texts.

use std::path::PathBuf;

use clap::{CommandFactory, Parser};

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
/// All values are strings here. `Config` parses them, because its error messages must be the same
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
        --data-dir by ETCD_DATA_DIR; the flag has priority.",
    after_help = "Without flags it starts a cluster with one member on localhost, with its data in \
        ./default.etcd.\n\n\
        Three members on one machine, each in its own terminal (this is the first):\n\n  \
        raft-node --name m1 --listen-client-urls http://127.0.0.1:2379 \\\n    \
        --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 \\\n    \
        --initial-advertise-peer-urls http://127.0.0.1:2380 \\\n    \
        --initial-cluster m1=http://127.0.0.1:2380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380\n\n\
        While no member runs on a data directory:\n\n  \
        raft-node defrag --data-dir DIR     free the disk space of removed rows\n"
)]
pub(super) struct Flags {
    /// Name of this member, as used in --initial-cluster.
    #[arg(long, default_value = "default", help_heading = "Member")]
    pub(super) name: String,
    /// Directory for all data of this member; default ${name}.etcd. Never start two members with
    /// the same directory, and never reuse the directory of a removed member.
    #[arg(long, value_name = "DIR", help_heading = "Member")]
    pub(super) data_dir: Option<String>,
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
    /// Ask for votes before starting an election (pre-vote), so that a member that was disconnected
    /// does not disturb the others when it returns.
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) pre_vote: String,
    /// Keep the data but remove all other members. Last resort after a permanent loss of the
    /// quorum.
    #[arg(long, value_name = "BOOL", default_value = "false", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "Clustering")]
    pub(super) force_new_cluster: String,

    /// Before serving clients, compare all keys with the running members, and exit if they differ.
    #[arg(long = "experimental-initial-corrupt-check", value_name = "BOOL", default_value = "false",
        num_args = 0..=1, require_equals = true, default_missing_value = "true",
        help_heading = "Clustering")]
    pub(super) initial_corrupt_check: String,

    /// Interval of the leader's heartbeats; about the round-trip time between members.
    #[arg(long, value_name = "MILLIS", default_value = "100", help_heading = "Timing")]
    pub(super) heartbeat_interval: String,
    /// Time without a heartbeat after which a follower starts an election; at least 5 heartbeat
    /// intervals, and the same on all members.
    #[arg(long, value_name = "MILLIS", default_value = "1000", help_heading = "Timing")]
    pub(super) election_timeout: String,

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

    /// Interval of progress notifications for watches that request them, such as 5s.
    #[arg(
        long = "experimental-watch-progress-notify-interval",
        value_name = "TIME",
        default_value = "10m",
        help_heading = "Timing"
    )]
    pub(super) watch_progress_interval: String,

    /// Serve the API also as JSON over HTTP, under /v3; default true.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true", help_heading = "JSON gateway")]
    pub(super) enable_grpc_gateway: Option<String>,
    /// Origins of web pages that may use the JSON gateway, or * for all; default: none.
    #[arg(long, value_name = "ORIGIN,...", help_heading = "JSON gateway")]
    pub(super) cors: Option<String>,
    /// Host names under which HTTP requests without TLS are accepted; default: all.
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

    /// Log level on standard error: debug, info, warn or error.
    #[arg(long, value_name = "LEVEL", default_value = "info", help_heading = "Monitoring")]
    pub(super) log_level: String,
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

/// Returns the names of all flags, and for each whether it can be given without a value.
pub(super) fn names() -> Vec<(String, bool)> {
    let mut command = Flags::command();
    command.build();
    command
        .get_arguments()
        .filter_map(|argument| {
            let value_is_optional =
                argument.get_num_args().is_some_and(|range| range.min_values() == 0);
            argument.get_long().map(|name| (name.to_owned(), value_is_optional))
        })
        .collect()
}
