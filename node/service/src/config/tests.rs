//! Tables of command lines and the expected configuration or error.

use std::{path::PathBuf, time::Duration};

use super::*;
use node_protocol::identity::urls::join;

pub(super) fn read(line: &str, environment: &[(&str, &str)]) -> Result<Invocation, ConfigError> {
    let words = line.split_whitespace().map(str::to_owned);
    Config::read(words, environment.iter().copied())
}

pub(super) fn parse_config(line: &str, environment: &[(&str, &str)]) -> Config {
    match read(line, environment) {
        Ok(Invocation::Run(config)) => *config,
        other => panic!("{line}: {other:?}"),
    }
}

pub(super) fn parse_error(line: &str) -> (u8, String) {
    let error = read(line, &[]).expect_err(line);
    (error.exit_code, error.message.lines().next().unwrap_or_default().to_owned())
}

#[test]
fn without_flags_the_configuration_has_etcds_defaults() {
    let config = parse_config("", &[]);
    assert_eq!(config.name, "default");
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(join(&config.listen_client_urls), "http://localhost:2379");
    assert_eq!(join(&config.advertise_client_urls), "http://localhost:2379");
    assert_eq!(join(&config.listen_peer_urls), "http://localhost:2380");
    assert_eq!(config.initial_cluster, "default=http://localhost:2380");
    assert_eq!(config.initial_cluster_state, InitialState::New);
    assert_eq!(config.initial_cluster_token, "etcd-cluster");
    assert_eq!(config.tick, Duration::from_millis(10));
    assert_eq!((config.heartbeat_ticks, config.election_ticks), (10, 100));
    assert_eq!((config.snapshot_count, config.snapshot_catchup_entries), (100_000, 5_000));
    assert_eq!((config.quota_backend_bytes, config.auto_compaction), (2 << 30, None));
    assert_eq!((config.max_request_bytes, config.max_txn_ops), (1_572_864, 128));
    assert!(config.pre_vote && config.strict_reconfig_check && !config.force_new_cluster);
    assert_eq!(config.request_timeout(), Duration::from_secs(7));
    assert_eq!(config.min_lease_ttl_seconds(), 2);
    assert!(config.listen_telemetry_urls.is_empty() && config.peer_proxy.is_none());
    assert!(config.warnings.is_empty());
    let [member] = &config.initial_members().expect("is well formed")[..] else {
        panic!("one member");
    };
    assert_eq!(member.id.to_string(), "8e9e05c52164694d");
}

#[test]
fn flags_have_gos_syntax_and_the_last_value_is_used() {
    for line in ["--name m1", "-name m1", "--name=m1", "-name=m1", "--name m0 --name m1"] {
        assert_eq!(parse_config(line, &[]).name, "m1", "{line}");
    }
    for (line, expected) in [
        ("", true),
        ("--pre-vote", true),
        ("-pre-vote=false", false),
        ("--pre-vote=F --name m1", false),
        ("--pre-vote --name m1", true),
    ] {
        assert_eq!(parse_config(line, &[]).pre_vote, expected, "{line}");
    }
}

#[test]
fn a_flag_has_priority_over_its_variable() {
    let environment =
        [("ETCD_NAME", "from-env"), ("ETCD_DATA_DIR", "d"), ("ETCD_PRE_VOTE", "false")];
    let config = parse_config("--name m1", &environment);
    assert_eq!((config.name.as_str(), config.data_dir), ("m1", PathBuf::from("d")));
    assert!(!config.pre_vote);
    assert_eq!(parse_config("", &environment).name, "from-env");
    assert_eq!(
        parse_config("", &[("ETCD_NAME", ""), ("ETCD_VERIFY", "all"), ("HOME", "x")]).name,
        "default"
    );
    assert_eq!(
        parse_config("", &[("ETCD_NONSENSE", "1")]).warnings,
        ["unrecognized environment variable ETCD_NONSENSE"]
    );
}

#[test]
fn intervals_are_converted_to_ticks() {
    for (heartbeat, election, tick_micros, heartbeat_ticks, election_ticks) in [
        (100, 1000, 10_000, 10, 100),
        (50, 300, 5_000, 10, 60),
        (5, 25, 1_000, 5, 25),
        (1, 5, 1_000, 1, 5),
        (10_000, 50_000, 1_000_000, 10, 50),
    ] {
        let line = format!("--heartbeat-interval {heartbeat} --election-timeout {election}");
        let config = parse_config(&line, &[]);
        let seen = (config.tick.as_micros(), config.heartbeat_ticks, config.election_ticks);
        assert_eq!(seen, (tick_micros, heartbeat_ticks, election_ticks), "{line}");
    }
    assert_eq!(parse_config("--election-timeout 5000", &[]).min_lease_ttl_seconds(), 8);
    let slow = parse_config("--election-timeout 5000 --heartbeat-interval 1000", &[]);
    assert_eq!(slow.min_lease_ttl_seconds(), 7);
}

#[test]
fn invalid_flags_give_etcds_error_texts() {
    for (line, exit_code, message) in [
        ("--nope", 2, "flag provided but not defined: -nope"),
        ("--name", 2, "flag needs an argument: -name"),
        (
            "--initial-cluster-state maybe",
            2,
            "invalid value \"maybe\" for flag -initial-cluster-state: expected \"new\" or \"existing\"",
        ),
        (
            "--listen-client-urls http://127.0.0.1:1",
            1,
            "--advertise-client-urls is required when --listen-client-urls is set explicitly",
        ),
        (
            "--election-timeout 200",
            1,
            "--election-timeout[200ms] should be at least as 5 times as --heartbeat-interval[100ms]",
        ),
        (
            "--election-timeout 60000",
            1,
            "--election-timeout[60000ms] is too long, and should be set less than 50000ms",
        ),
        ("--heartbeat-interval 0", 1, "--heartbeat-interval must be >0 (set to 0ms)"),
        (
            "--heartbeat-interval soon",
            2,
            "invalid value \"soon\" for flag -heartbeat-interval: expected a whole number from 0 on",
        ),
        (
            "--listen-peer-urls ftp://127.0.0.1:1",
            2,
            "invalid value \"ftp://127.0.0.1:1\" for flag -listen-peer-urls: \
             URL scheme must be http, https, unix, or unixs: ftp://127.0.0.1:1",
        ),
        (
            "--listen-peer-urls http://127.0.0.1:99999",
            2,
            "invalid value \"http://127.0.0.1:99999\" for flag -listen-peer-urls: \
             URL port must be a number from 0 to 65535: http://127.0.0.1:99999",
        ),
        (
            "--listen-peer-urls http://example.com:2380",
            1,
            "--listen-peer-urls: expected IP in URL for binding (http://example.com:2380)",
        ),
        (
            "--initial-advertise-peer-urls http://:2380",
            1,
            "--initial-advertise-peer-urls: unexpected empty host (http://:2380)",
        ),
        (
            "--pre-vote=maybe",
            2,
            "invalid value \"maybe\" for flag -pre-vote: expected true or false",
        ),
        (
            "--peer-proxy http://h:1",
            2,
            "invalid value \"http://h:1\" for flag -peer-proxy: expected socks5://host:port",
        ),
        (
            "--log-level loud",
            2,
            "invalid value \"loud\" for flag -log-level: expected debug, info, warn or error",
        ),
    ] {
        assert_eq!(parse_error(line), (exit_code, message.to_owned()), "{line}");
    }
    assert!(parse_error("--pre-vote false").1.starts_with("'false' is not a valid flag"));
    assert!(parse_error("stray").1.starts_with("'stray' is not a valid flag"));
    assert!(parse_error("--listen-telemetry-urls http://0.0.0.0:1").1.contains("loopback only"));
}

#[test]
fn times_have_gos_syntax() {
    let flag = "experimental-watch-progress-notify-interval";
    for (text, millis) in [
        ("10m", 600_000),
        ("1m30s", 90_000),
        ("1.5h", 5_400_000),
        ("250ms", 250),
        ("10m0s", 600_000),
        ("+1s500000\u{b5}s", 1_500),
        ("0", 600_000),
        ("-5s", 600_000),
        ("1ms", 100),
    ] {
        let config = parse_config(&format!("--{flag} {text}"), &[]);
        assert_eq!(config.watch_progress_interval, Duration::from_millis(millis), "{text}");
    }
    for text in ["", "5", "s", "5d", "5s5", "1..5s", "5S", "9999999h"] {
        let why = "expected a time such as 5s, 1m30s or 250ms";
        let line = format!("--{flag}={text}");
        let expected = format!("invalid value \"{text}\" for flag -{flag}: {why}");
        assert_eq!(parse_error(&line), (2, expected));
    }
}

#[test]
fn auto_compaction_keeps_a_period_or_a_number_of_revisions() {
    let minutes = |minutes: u64| Some(Retention::Period(Duration::from_secs(60 * minutes)));
    for (mode, keep, expected) in [
        ("periodic", "0", None),
        ("periodic", "0s", None),
        ("revision", "0", None),
        ("periodic", "2", minutes(120)),
        ("periodic", "30m", minutes(30)),
        ("revision", "1000", Some(Retention::Revisions(1000))),
        ("revision", "1s", Some(Retention::Revisions(1_000_000_000))),
        ("", "1", minutes(60)),
        ("periodic", "", None),
    ] {
        let line = format!("--auto-compaction-mode={mode} --auto-compaction-retention={keep}");
        assert_eq!(parse_config(&line, &[]).auto_compaction, expected, "{line}");
    }
    for line in [
        "--auto-compaction-mode=revision --auto-compaction-retention=-5",
        "--auto-compaction-mode=never --auto-compaction-retention=5m",
        "--auto-compaction-retention=often",
    ] {
        assert_eq!(parse_error(line).0, 2, "{line}");
    }
}

#[test]
fn discovery_flags_are_refused_and_a_static_list_is_suggested() {
    for name in ["discovery", "discovery-srv", "discovery-token", "discovery-endpoints"] {
        let (exit_code, message) = parse_error(&format!("--{name} https://discovery.example/x"));
        assert_eq!(exit_code, 1);
        assert!(message.contains(name) && message.contains("--initial-cluster "), "{message}");
    }
}

#[test]
fn a_negative_quota_means_no_limit() {
    for (text, bytes) in [("0", 2 << 30), ("16777216", 16 << 20), ("-1", u64::MAX)] {
        let config = parse_config(&format!("--quota-backend-bytes={text}"), &[]);
        assert_eq!(config.quota_backend_bytes, bytes);
    }
    assert_eq!(parse_error("--quota-backend-bytes=much").0, 2);
}

#[test]
fn other_flags_of_etcd_are_ignored_with_a_warning() {
    let config =
        parse_config("--enable-v2 --max-wals 5 -raft-read-timeout=5s --debug=false --name m1", &[]);
    assert_eq!(config.name, "m1");
    assert_eq!(config.warnings.len(), 3, "{:?}", config.warnings);
}

#[test]
fn an_address_beyond_loopback_gives_a_warning() {
    let config = parse_config("--listen-peer-urls http://0.0.0.0:2380", &[]);
    assert!(config.warnings[0].contains("trusted network only"), "{:?}", config.warnings);
}

#[test]
fn the_flags_for_the_lab_are_parsed() {
    let config = parse_config(
        "--peer-proxy socks5://127.0.0.1:9050 --exit-on-stdin-eof \
         --listen-telemetry-urls http://127.0.0.1:7001",
        &[],
    );
    assert_eq!(config.peer_proxy, Some(PeerProxy { host: "127.0.0.1".into(), port: 9050 }));
    assert!(config.exit_on_stdin_eof);
    assert_eq!(join(&config.listen_telemetry_urls), "http://127.0.0.1:7001");
}

#[test]
fn help_and_version_are_printed() {
    for (line, expected) in [
        ("--help", "--listen-client-urls"),
        ("-h", "Clustering"),
        ("--version", "etcd Version: 3.5"),
        ("--help", "raft-node defrag --data-dir"),
        ("defrag --help", "while no member runs"),
    ] {
        match read(line, &[]) {
            Ok(Invocation::Print(text) | Invocation::PrintVersion(text)) => {
                assert!(text.contains(expected), "{text}")
            }
            other => panic!("{line}: {other:?}"),
        }
    }
}

#[test]
fn defrag_takes_only_a_data_directory() {
    let directory = |line: &str, environment: &[(&str, &str)]| match read(line, environment) {
        Ok(Invocation::Defragment(directory)) => directory,
        other => panic!("{line}: {other:?}"),
    };
    for line in ["--data-dir m1.etcd", "--data-dir=m1.etcd", "-data-dir m1.etcd"] {
        let line = format!("defrag {line}");
        assert_eq!(directory(&line, &[("ETCD_DATA_DIR", "m2.etcd")]), PathBuf::from("m1.etcd"));
    }
    assert_eq!(directory("defrag", &[("ETCD_DATA_DIR", "m2.etcd")]), PathBuf::from("m2.etcd"));
    for (line, expected) in [
        ("defrag", "required flag(s) \"data-dir\" not set"),
        ("defrag --data-dir=", "required flag(s) \"data-dir\" not set"),
        ("defrag --data-dir", "flag needs an argument: -data-dir"),
        ("defrag m1.etcd", "not 'm1.etcd'"),
        ("defrag --data-dir m1.etcd --name m1", "not '--name'"),
    ] {
        let (exit_code, message) = parse_error(line);
        assert_eq!(exit_code, 1, "{line}");
        assert!(message.contains(expected), "{line}: {message}");
    }
}

#[test]
fn a_configuration_file_can_name_a_crl_and_the_allowed_clients() {
    let entries = [
        ("listen-client-urls", "https://127.0.0.1:1"),
        ("advertise-client-urls", "https://m1:1"),
        ("client-transport-security.auto-tls", "true"),
        ("client-transport-security.trusted-ca-file", "ca"),
        ("client-transport-security.allowed-cn", "app,root"),
        ("ClientTLSInfo.CRLFile", "revoked"),
    ];
    let entries = entries.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let clients =
        Config::from_file(entries.into(), IgnoredSettings::default()).unwrap().tls.clients;
    assert_eq!(clients.allowed_common_names, ["app", "root"]);
    assert_eq!(clients.crl_file, Some("revoked".into()));
}

#[test]
fn tls_flags_and_variables_become_settings() {
    let config = parse_config(
        "--listen-client-urls https://127.0.0.1:1 --advertise-client-urls https://m1:1 \
         --listen-peer-urls https://127.0.0.1:2 --cert-file c --key-file k \
         --peer-cert-allowed-cn m1,,m2 --tls-max-version TLS1.2 \
         --cipher-suites TLS_RSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
        &[
            ("ETCD_CLIENT_CERT_AUTH", "True"),
            ("ETCD_TRUSTED_CA_FILE", "ca"),
            ("ETCD_PEER_CERT_FILE", "pc"),
            ("ETCD_PEER_KEY_FILE", "pk"),
            ("ETCD_PEER_TRUSTED_CA_FILE", "ca"),
            ("ETCD_PEER_AUTO_TLS", "F"),
        ],
    );
    let TlsSettings { clients, peers, protocol } = &config.tls;
    let pair = PairFiles { certificate: "c".into(), key: "k".into() };
    assert_eq!(clients.certificate, Some(OwnCertificate::Files(pair)));
    assert!(clients.client_cert_auth && !clients.checks_caller_address);
    assert!(peers.requires_certificate() && peers.checks_caller_address);
    assert_eq!(peers.allowed_common_names, ["m1", "m2"]);
    assert_eq!(*protocol, TlsProtocol { tls12: true, tls13: false, tls12_suites: vec![0xcca8] });
    assert_eq!(
        config.warnings,
        ["--cipher-suites: TLS_RSA_WITH_AES_128_CBC_SHA is weak and is skipped"]
    );
    assert_eq!(config.tls_flag(), Some("--cert-file"));
}

#[test]
fn tls_flags_that_cannot_work_are_refused_with_the_cause() {
    let peer_pair = "--peer-cert-file c --peer-key-file k";
    for (line, expected) in [
        ("--cert-file c", "--cert-file and --key-file must both be present"),
        ("--peer-client-key-file k", "--peer-client-cert-file and --peer-client-key-file must"),
        ("--listen-peer-urls https://127.0.0.1:1", "(--peer-cert-file, --peer-key-file) must be"),
        ("--listen-metrics-urls https://127.0.0.1:1", "(--cert-file, --key-file) must be"),
        ("--listen-telemetry-urls https://127.0.0.1:1", "without TLS"),
        ("--listen-client-http-urls http://localhost:2379", "cannot bind both"),
        ("--client-cert-auth=yes", "expected true or false"),
        ("--auto-tls --self-signed-cert-validity 0", "expected years"),
        ("--auto-tls --tls-min-version TLS1.1", "unexpected TLS version"),
        ("--auto-tls --tls-min-version TLS1.3 --tls-max-version TLS1.2", "is greater than"),
        ("--auto-tls --tls-min-version TLS1.3 --cipher-suites x", "only TLS1.3 is enabled"),
        ("--auto-tls --cipher-suites ECDHE-RSA-AES128-GCM-SHA256", "use Go's names"),
        ("--auto-tls --cipher-suites TLS_RSA_WITH_RC4_128_SHA", "no suite that this program"),
        (&format!("{peer_pair} --peer-cert-allowed-cns a"), "not defined"),
        (
            &format!("{peer_pair} --peer-cert-allowed-cn a --peer-cert-allowed-hostname b"),
            "only one",
        ),
    ] {
        let (_, message) = parse_error(line);
        assert!(message.contains(expected), "{line}: {message}");
    }
}

#[test]
fn a_restriction_without_effect_stops_the_start() {
    for (line, expected) in [
        ("--auto-tls --client-cert-auth", "no effect with --auto-tls"),
        ("--peer-auto-tls --peer-client-cert-auth", "verifies no peer"),
        ("--peer-auto-tls --peer-cert-allowed-cn m1", "verifies no peer"),
        ("--auto-tls --client-crl-file revoked", "not asked for a certificate"),
        ("--peer-client-cert-auth --listen-peer-urls http://0.0.0.0:1", "only to https URLs"),
        ("--peer-cert-allowed-cn --name m1", "needs an argument"),
        ("--enable-grpc-gateway=no", "expected true or false"),
    ] {
        let (_, message) = parse_error(line);
        assert!(message.contains(expected), "{line}: {message}");
    }
    let error = read("--client-cert-auth=false", &[("ETCD_CLIENT_CERT_AUTH", "true")]).unwrap_err();
    assert!(error.message.starts_with("ETCD_CLIENT_CERT_AUTH would restrict"), "{error}");
}

#[test]
fn a_setting_that_a_file_makes_void_stops_the_start_only_if_it_would_restrict_access() {
    for (flags, keys, starts) in [
        ("--client-cert-auth", "", false),
        ("--peer-trusted-ca-file ca", "client-transport-security.trusted-ca-file=ca", false),
        ("--enable-grpc-gateway=false", "", false),
        ("--host-whitelist a", "host-whitelist=a,b", false),
        ("--host-whitelist a,b", "host-whitelist=a", true),
        ("--client-cert-auth", "client-transport-security.client-cert-auth=true", true),
        ("--client-cert-auth=false --name m1 --host-whitelist *", "", true),
        ("", "client-cert-auth=yes", false),
        ("", "client-cert-auth=no nonsense=1", true),
        ("", "client_transport_security.trusted_ca_file=ca", false),
        ("", "peer-transport-security.crl-file=revoked", false),
        ("", "allowed-cn=app", false),
        ("", "peer-transport-security.peer-client-cert-auth=true", false),
        ("", "peer-client-cert-auth=true peer-transport-security.trusted-ca-file=ca", true),
    ] {
        let Ok(Invocation::ReadFile { ignored, .. }) =
            read(&format!("--config-file f {flags}"), &[])
        else {
            panic!("the file must be read");
        };
        let entries = keys.split(' ').filter_map(|entry| entry.split_once('='));
        let entries = entries.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        match Config::from_file(entries, ignored) {
            Ok(_) => assert!(starts, "{flags} {keys}"),
            Err(error) => assert!(!starts && error.message.contains("would restrict"), "{error}"),
        }
    }
}

#[test]
fn a_metrics_url_without_tls_gives_no_warning() {
    let line = "--auto-tls --trusted-ca-file ca --listen-client-urls https://0.0.0.0:1 \
                --advertise-client-urls https://m1:1 --listen-metrics-urls http://0.0.0.0:2";
    assert_eq!(parse_config(line, &[]).warnings, [""; 0]);
}
