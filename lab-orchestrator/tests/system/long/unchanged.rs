//! Released programs run unchanged in the situations. The book has the table of these verdicts.

use std::hash::{BuildHasher as _, RandomState};
use std::process::Command;

use testkit::{Programs, program, repository, target_folder};

const VALID: i32 = 0;
const INVALID: i32 = 1;

/// Runs a command in each situation, one after the other, because its ports are fixed.
fn judge(options: &[&str], command: &str, verdicts: &[(&str, i32)]) {
    for (situation, code) in verdicts {
        let mut lab = Command::new(program("raft-lab"));
        lab.args(["run", situation, "--within", "40s", "--runs"]).arg(target_folder().join("runs"));
        lab.args(options).args(["--", "sh", "-c", &format!("exec {command}")]);
        lab.env("CLIENT", Programs::find().etcdctl);
        lab.env("SECRET", format!("s{:x}", RandomState::new().hash_one(situation)));
        let output = lab.current_dir(repository().join("lab-orchestrator/tests/programs")).output();
        let output = output.expect("it runs");
        let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        assert_eq!(output.status.code(), Some(*code), "{situation}, {command}: {text}");
    }
}

/// Returns the options for two keys and a check. The first key has two values.
fn with_check<'a>([first, changed, second]: [&'a str; 3], check: &'a str) -> [&'a str; 8] {
    ["--put", first, "--put", changed, "--put", second, "--check", check]
}

const ETCDCTL: &str = r#""$CLIENT" --endpoints "$ENDPOINTS""#;

#[test]
fn etcdctl_watch() {
    judge(
        &["--restart", "on-failure"],
        &format!("{ETCDCTL} watch --prefix config/ --rev 1"),
        &[
            ("app-silent-watch", VALID),
            ("app-dead-endpoint", VALID),
            ("app-no-leader", VALID),
            ("app-token-expires", VALID),
            ("app-compacted-watch", INVALID),
            ("app-revision-goes-back", INVALID),
        ],
    );
}

#[test]
fn etcdctl_lock_and_elect() {
    let (options, waits) = (["--restart", "on-failure"], [("app-waiting-candidate", VALID)]);
    let lock = format!("{ETCDCTL} lock --ttl 5 job");
    judge(&options, &lock, &waits);
    let with_command = format!("{lock} -- sh -c 'echo locked; exec sleep 600'");
    judge(&options, &with_command, &[("app-paused-lock-holder", INVALID)]);
    judge(&options, &format!("{ETCDCTL} elect job $COPY"), &waits);
}

#[test]
fn traefik() {
    let keys = [
        "traefik/http/middlewares/a/addPrefix/prefix=/one",
        "traefik/http/middlewares/a/addPrefix/prefix=/two",
        "traefik/http/middlewares/b/addPrefix/prefix=/three",
    ];
    judge(
        &with_check(keys, "python3 serves.py traefik"),
        "traefik --global.checknewversion=false --global.sendanonymoususage=false --api.insecure \
         --entrypoints.traefik.address=127.0.0.1:15451 --providers.etcd.endpoints=$ENDPOINTS",
        &[
            ("app-compacted-watch", VALID),
            ("app-dead-endpoint", VALID),
            ("app-silent-watch", INVALID),
            ("app-no-leader", INVALID),
            ("app-revision-goes-back", INVALID),
        ],
    );
}

#[test]
fn coredns() {
    let keys = [
        r#"/skydns/test/lab/a={"host":"127.0.0.11"}"#,
        r#"/skydns/test/lab/a={"host":"127.0.0.12"}"#,
        r#"/skydns/test/lab/b={"host":"127.0.0.13"}"#,
    ];
    judge(
        &with_check(keys, "python3 serves.py coredns"),
        "coredns -conf Corefile",
        &[
            ("app-compacted-watch", VALID),
            ("app-dead-endpoint", VALID),
            ("app-revision-goes-back", VALID),
            ("app-silent-watch", INVALID),
            ("app-no-leader", INVALID),
        ],
    );
}

#[test]
fn patroni_with_postgresql() {
    // Debian keeps PostgreSQL's programs outside the search path, and they refuse to run as root.
    let command = "unshare --map-user=65534 --map-group=65534 env \
        PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH \
        PATRONI_NAME=$COPY PATRONI_ETCD3_HOSTS=$ENDPOINTS \
        PATRONI_SUPERUSER_PASSWORD=$SECRET PATRONI_REPLICATION_PASSWORD=$SECRET \
        PATRONI_RESTAPI_LISTEN=127.0.0.1:1546$COPY_NUMBER \
        PATRONI_POSTGRESQL_LISTEN=127.0.0.1:1547$COPY_NUMBER \
        PATRONI_POSTGRESQL_DATA_DIR=$COPY_DIR/data PATRONI_POSTGRESQL_PGPASS=$COPY_DIR/pgpass \
        patroni patroni.yml";
    judge(
        &["--unguarded", "/service/lab/", "--check", "python3 serves.py patroni"],
        command,
        &[("app-lost-lease", VALID), ("app-waiting-candidate", VALID)],
    );
}
