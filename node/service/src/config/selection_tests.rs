//! Tests of the flags of etcd 3.5.30, 3.6.14 and 3.7.1 as a whole: names, variables and gates.

use std::time::Duration;

use super::tests::{parse_config, parse_error, read};
use super::*;
use node_protocol::identity::urls::join;

/// The true-or-false flags of etcd.
const SWITCHES: &str = "\
    auto-tls client-cert-auth discovery-insecure-skip-tls-verify discovery-insecure-transport \
    enable-distributed-tracing enable-grpc-gateway enable-log-rotation enable-pprof enable-v2 \
    experimental-compact-hash-check-enabled experimental-enable-distributed-tracing \
    experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist \
    experimental-initial-corrupt-check experimental-memory-mlock \
    experimental-peer-skip-client-san-verification experimental-stop-grpc-service-on-defrag \
    experimental-txn-mode-write-with-shared-buffer force-new-cluster \
    initial-election-tick-advance memory-mlock peer-auto-tls peer-client-cert-auth \
    peer-skip-client-san-verification pre-vote socket-reuse-address socket-reuse-port \
    strict-reconfig-check unsafe-no-fsync";

/// The flags of etcd for numbers and times, without those for which 0 is invalid.
const NUMBERS: &str = "\
    auth-token-ttl backend-batch-interval backend-batch-limit bcrypt-cost \
    bootstrap-defrag-threshold-megabytes compact-hash-check-time compaction-batch-limit \
    compaction-sleep-interval corrupt-check-time discovery-dial-timeout discovery-keepalive-time \
    discovery-keepalive-timeout discovery-request-timeout distributed-tracing-sampling-rate \
    downgrade-check-time experimental-bootstrap-defrag-threshold-megabytes \
    experimental-compact-hash-check-time experimental-compaction-batch-limit \
    experimental-compaction-sleep-interval experimental-corrupt-check-time \
    experimental-distributed-tracing-sampling-rate experimental-downgrade-check-time \
    experimental-snapshot-catchup-entries experimental-warning-apply-duration \
    experimental-warning-unary-request-duration experimental-watch-progress-notify-interval \
    grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout \
    max-concurrent-streams max-request-bytes max-snapshots max-txn-ops max-wals \
    proxy-dial-timeout proxy-failure-wait proxy-read-timeout proxy-refresh-interval \
    proxy-write-timeout quota-backend-bytes raft-read-timeout raft-write-timeout \
    self-signed-cert-validity snapshot-catchup-entries snapshot-count warning-apply-duration \
    warning-unary-request-duration watch-progress-notify-interval";

/// The flags of etcd for texts, without two that cannot be empty or alone.
const TEXTS: &str = "\
    advertise-client-urls auth-token auto-compaction-mode auto-compaction-retention \
    backend-bbolt-freelist-type cert-file cipher-suites client-cert-allowed-hostname \
    client-cert-file client-crl-file client-key-file config-file cors data-dir discovery \
    discovery-cacert discovery-cert discovery-endpoints discovery-fallback discovery-key \
    discovery-password discovery-proxy discovery-srv discovery-srv-name discovery-token \
    discovery-user distributed-tracing-address distributed-tracing-instance-id \
    distributed-tracing-service-name experimental-distributed-tracing-address \
    experimental-distributed-tracing-instance-id experimental-distributed-tracing-service-name \
    experimental-enable-v2v3 feature-gates host-whitelist initial-advertise-peer-urls \
    initial-cluster initial-cluster-token key-file listen-client-http-urls listen-metrics-urls \
    listen-peer-urls log-format log-level log-outputs log-rotation-config-json logger metrics \
    name peer-cert-allowed-cn peer-cert-allowed-hostname peer-cert-file peer-client-cert-file \
    peer-client-key-file peer-crl-file peer-key-file peer-trusted-ca-file proxy tls-max-version \
    tls-min-version trusted-ca-file v2-deprecation wal-dir";

#[test]
fn every_flag_and_variable_of_etcd_is_accepted_when_it_is_off() {
    for (names, off) in [(SWITCHES, "False"), (NUMBERS, "0"), (TEXTS, "")] {
        for name in names.split(' ') {
            let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
            let by_flag = parse_config(&format!("--{name}={off}"), &[]);
            for config in [by_flag, parse_config("", &[(&variable, off)])] {
                let is_expected = config.warnings.is_empty() || name == "bcrypt-cost";
                assert!(is_expected, "{name}: {:?}", config.warnings);
            }
        }
    }
    let rest = "--experimental-backend-bbolt-freelist-type= --max-learners 1 --proxy off --version=false --backend-batch-limit -1 -vv --";
    assert_eq!(parse_config(rest, &[]).warnings.len(), 2);
}

#[test]
fn a_feature_that_cannot_be_served_is_refused_by_name_when_it_is_on() {
    for (line, name) in [
        ("--proxy on", "--proxy"),
        ("--enable-distributed-tracing", "--enable-distributed-tracing"),
        ("--experimental-enable-lease-checkpoint", "--experimental-enable-lease-checkpoint"),
        ("--feature-gates LeaseCheckpoint=true", "LeaseCheckpoint in --feature-gates"),
        ("--feature-gates AllAlpha=true", "AllAlpha in --feature-gates"),
        ("grpc-proxy start", "`grpc-proxy`"),
    ] {
        let (exit_code, message) = parse_error(line);
        assert!(exit_code == 1 && message.starts_with(&format!("{name} is not")), "{message}");
    }
    let variable = [("ETCD_PROXY", "on")];
    assert!(read("", &variable).unwrap_err().message.starts_with("ETCD_PROXY is not supported"));
    assert_eq!(parse_config("--proxy=off", &variable).warnings.len(), 1);
}

#[test]
fn the_names_of_all_versions_and_the_gates_have_the_same_effect() {
    for line in [
        "--experimental-initial-corrupt-check --experimental-corrupt-check-time 1h \
         --experimental-compact-hash-check-enabled --experimental-compact-hash-check-time 2m \
         --experimental-snapshot-catchup-entries 7 --experimental-watch-progress-notify-interval 5s",
        "--feature-gates InitialCorruptCheck=true,LeaseCheckpoint=false --corrupt-check-time 1h \
         --feature-gates CompactHashCheck=True --compact-hash-check-time 2m \
         --snapshot-catchup-entries 7 --watch-progress-notify-interval 5s",
    ] {
        let config = parse_config(line, &[]);
        assert!(config.initial_corrupt_check && config.warnings.is_empty(), "{config:?}");
        assert_eq!(config.corrupt_check_interval, Some(Duration::from_secs(3600)));
        assert_eq!(config.compact_hash_check_interval, Some(Duration::from_secs(120)));
        assert_eq!(config.snapshot_catchup_entries, 7);
        assert_eq!(config.watch_progress_interval, Duration::from_secs(5));
    }
}

#[test]
fn the_number_of_learners_has_etcds_names_and_default() {
    let learners = |line, variables| parse_config(line, variables).member_settings().max_learners;
    assert_eq!(learners("", &[]), 1);
    assert_eq!(learners("--max-learners=0", &[]), 0);
    assert_eq!(learners("--experimental-max-learners 2", &[]), 2);
    assert_eq!(learners("", &[("ETCD_MAX_LEARNERS", "3")]), 3);
    assert_eq!(learners("", &[("ETCD_EXPERIMENTAL_MAX_LEARNERS", "3")]), 3);
}

#[test]
fn zero_and_empty_values_mean_the_default() {
    let line = "--snapshot-count=0 --snapshot-catchup-entries=0 --max-txn-ops=0 --data-dir= \
                --max-request-bytes=0 --max-concurrent-streams=0 --listen-peer-urls= --log-level= \
                --watch-progress-notify-interval=0 --log-outputs= --wal-dir=default.etcd/member/wal/";
    assert_eq!(format!("{:?}", parse_config(line, &[])), format!("{:?}", parse_config("", &[])));
}

#[test]
fn numbers_and_lists_have_gos_syntax() {
    for text in ["4096", "0x1000", "0o10000", "010000", "0b1000000000000", "4_096"] {
        assert_eq!(parse_config("", &[("ETCD_SNAPSHOT_COUNT", text)]).snapshot_count, 4096);
    }
    let urls = "http://127.0.0.1:2, http://127.0.0.1:1,http://127.0.0.1:2";
    let config = parse_config("", &[("ETCD_LISTEN_METRICS_URLS", urls)]);
    assert_eq!(join(&config.listen_metrics_urls), "http://127.0.0.1:1,http://127.0.0.1:2");
}

#[test]
fn an_invalid_value_is_reported_under_the_name_that_was_given() {
    let message = |line, environment| read(line, environment).unwrap_err().message;
    assert!(message("--corrupt-check-time 5", &[]).contains("for flag -corrupt-check-time: "));
    assert!(message("", &[("ETCD_PRE_VOTE", "yes")]).contains("for ETCD_PRE_VOTE: "));
    let gate = "--feature-gates InitialCorruptCheck=yes";
    assert!(message(gate, &[]).contains("for InitialCorruptCheck in --feature-gates: "));
}

#[test]
fn an_unknown_flag_or_gate_stops_the_start() {
    for line in [
        "--experimental-initial-corupt-check",
        "--grpc-keepalive-intervall=1s",
        "--discovery-svr example.test",
        "--feature-gates InitialCoruptCheck=true",
    ] {
        assert_eq!(parse_error(line).0, 2, "{line}");
    }
}

#[test]
fn an_invalid_or_missing_value_stops_the_start() {
    for (line, expected) in [
        ("--grpc-keepalive-interval 30", "invalid value"),
        ("--metrics all", "invalid value"),
        ("--logger logrus", "invalid value"),
        ("--experimental-max-learners=many", "invalid value"),
        ("--auto-compaction-retention=0d", "invalid value"),
        ("--peer-skip-client-san-verification=maybe", "invalid value"),
        ("--tls-min-version 1.0", "unexpected TLS version"),
        ("--key-file=false", "must both be present"),
        ("--auto-tls false", "'false' is not a valid flag"),
        ("--log-outputs", "needs an argument"),
        ("--cors --client-cert-auth", "needs an argument"),
    ] {
        let (_, message) = parse_error(line);
        assert!(message.contains(expected), "{line}: {message}");
    }
    assert!(matches!(read("--config-file -", &[]), Ok(Invocation::ReadFile { .. })));
}

#[test]
fn a_missing_feature_gives_a_warning() {
    for (line, expected) in [
        ("--enable-v2 true", "clients must use v3"),
        ("--unsafe-no-fsync", "every write is synced"),
    ] {
        let warnings = parse_config(line, &[]).warnings;
        assert!(matches!(&warnings[..], [one] if one.contains(expected)), "{line}: {warnings:?}");
    }
}

#[test]
fn the_variables_of_kubernetes_services_are_left_alone() {
    for service in ["ETCD", "ETCD_DISCOVERY", "ETCD_PROXY", "ETCD_SOCKET_REUSE", "ETCD_0"] {
        for (ending, value) in [
            ("SERVICE_HOST", "10.0.0.1"),
            ("SERVICE_PORT", "2379"),
            ("SERVICE_PORT_CLIENT", "2379"),
            ("PORT", "tcp://10.0.0.1:2379"),
            ("PORT_2379_TCP", "tcp://10.0.0.1:2379"),
            ("PORT_2379_TCP_PORT", "2379"),
        ] {
            let config = parse_config("", &[(&format!("{service}_{ending}"), value)]);
            assert!(config.warnings.is_empty(), "{:?}", config.warnings);
        }
    }
}

#[test]
fn a_configuration_file_replaces_flags_and_variables_with_a_warning() {
    let environment = [("ETCD_CONFIG_FILE", "other.yml"), ("ETCD_NAME", "m1")];
    let Ok(Invocation::ReadFile { path, ignored }) =
        read("--config-file etcd.yml --proxy on", &environment)
    else {
        panic!("the file must be read");
    };
    assert_eq!(path.to_str(), Some("etcd.yml"));
    let expected = "ignored, because only etcd.yml is read: ETCD_CONFIG_FILE, ETCD_NAME, --proxy";
    assert_eq!(ignored.warnings, [expected]);
}

#[test]
fn the_log_format_follows_the_most_specific_flag() {
    for (line, expected) in [
        ("", None),
        ("--exit-on-stdin-eof", Some(LogFormat::Console)),
        ("--exit-on-stdin-eof --logger zap", Some(LogFormat::Json)),
        ("--logger zap --log-format console", Some(LogFormat::Console)),
        ("--logger capnslog", Some(LogFormat::Console)),
    ] {
        assert_eq!(parse_config(line, &[]).log.format, expected, "{line}");
    }
    let log = parse_config("--log-outputs default,stderr,systemd/journal,file:///a", &[]).log;
    assert_eq!(log.outputs, [LogOutput::Stderr, LogOutput::Journal, LogOutput::File("/a".into())]);
}
