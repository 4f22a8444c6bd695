//! `recover test`: restores a moment, starts a member on it, and compares its keys with the cluster.
//!
//! The member has only Unix sockets, in a directory that other users cannot enter. So it can run
//! without authentication, and needs neither a password nor a certificate of the cluster.

mod keys;
mod objectives;

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb as pb;
use node_protocol::identity::InitialCluster;
use node_protocol::identity::urls::Url;
use node_recover::At as _;
use node_recover::archive::BackupMoment;
use node_restore::report::Alarm;
use node_restore::{KUBERNETES_ENCRYPTION, Restore};
use tokio::process::{Child, Command};

use self::keys::{compare_keys, count_keys};
use self::objectives::Measured;
use super::record::{Comparison, Record};
use super::restore::restore_moment;
use super::{age, source};
use crate::args::{Global, TestRestore};
use crate::client::{Client, Timeout};
use crate::commands::Context;
use crate::commands::long_work::LongWork;
use crate::commands::stopped_member::node_program;
use crate::failure::{Failure, code};
use crate::process::RealMachine;
use crate::quote::hex;

/// Names of the sockets. etcd 3.4 wants a host and a port, and uses both as the file's name.
const CLIENT_SOCKET: &str = "localhost:1";
const PEER_URL: &str = "unix://localhost:2";

/// A member with many gigabytes needs minutes for its first start.
const START_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// The quota of a member without `--quota-backend-bytes`.
const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

pub(super) async fn run(
    context: &Context,
    args: &TestRestore,
    work: &LongWork,
) -> Result<(), Failure> {
    let mut record = Record::begin(args.record.as_deref())?;
    record.add("backup", "Backup", args.source.path.to_string_lossy());
    let since = Instant::now();
    let result = Box::pin(test(context, args, work, &mut record)).await;
    work.hide();
    work.check()?;
    if result.as_ref().is_err_and(|failure| failure.code == code::BAD_ARGS) {
        return result;
    }
    record.add_seconds("totalSeconds", "Seconds for the whole test", since);
    context.style.print(&record.write(result.as_ref().err().map(|failure| &*failure.text))?)?;
    result
}

async fn test(
    context: &Context,
    args: &TestRestore,
    work: &LongWork,
    record: &mut Record,
) -> Result<(), Failure> {
    let given_time = age::given_time(&args.age)?;
    let cluster = (!args.without_cluster).then_some(&context.client);
    // The comparison comes last, and the restore before it can take minutes.
    if let Some(cluster) = cluster
        && let Some((endpoint, reason)) = cluster.find_refusal().await
    {
        return Err(Failure::error(format!("cannot compare with {endpoint}: {reason}")));
    }
    let program = args.server.clone().unwrap_or_else(node_program);
    // The member runs in another directory. A plain name is looked up in `$PATH`.
    let program = match program.components().count() {
        1 => program,
        _ => std::path::absolute(&program).at(program.display())?,
    };
    let version = command(&program).arg("--version").output().await.map_err(|error| {
        Failure::bad_args(format!(
            "{}: {error}; name etcd or raft-node with --server",
            program.display()
        ))
    })?;
    let since = Instant::now();
    let mut moment = source::open_source(&args.source, &work.meter)?;
    record.add("snapshot", "Snapshot", moment.snapshot_name());
    record.add("snapshotSha256", "SHA-256 in the snapshot", moment.hash.map(|hash| hex(&hash)));
    record.add("pieces", "Pieces of changes after it", moment.pieces);
    record.add("revision", "Revision", moment.revision);
    let taken_at = given_time.or(age::own_time(&moment));
    record.add("recorded", "Saved at", taken_at.map(|at| at.to_string()));
    record.add(
        "warnings",
        "Warnings",
        Some(moment.warnings.join("; ")).filter(|text| !text.is_empty()),
    );
    record.add("server", "Program that served the restored data", program.to_string_lossy());
    record.add(
        "serverVersion",
        "Its version",
        own_version(&String::from_utf8_lossy(&version.stdout)),
    );

    let folder = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o700))
        .tempdir()
        .at("$TMPDIR")?;
    let settings = Restore {
        snapshot: PathBuf::new(),
        data_dir: folder.path().join("test.etcd"),
        wal_dir: None,
        name: "test".to_owned(),
        initial_cluster: InitialCluster::parse(&format!("test={PEER_URL}")).at(PEER_URL)?,
        token: Some("test".to_owned()),
        advertised_peer_urls: Url::parse_list(PEER_URL).at(PEER_URL)?,
        skip_hash_check: false,
        bump: None,
    };
    moment.turn_authentication_off();
    let restored = restore_moment(&settings, &moment, &work.meter)?;
    record.add_seconds("restoreSeconds", "Seconds until the directory was restored", since);
    if let Some(warning) = Alarm::warning(&restored.alarms) {
        return Err(Failure::error(warning));
    }

    record.add("restoredBytes", "Bytes of the restored database", restored.image_bytes);
    let quota_bytes = choose_quota(cluster, args, record).await;

    let mut member = start(&program, folder.path(), quota_bytes).at(program.display())?;
    let result = async {
        let restored = connect(context, &mut member, folder.path(), work).await?;
        record.add_seconds("servingSeconds", "Seconds until the first answer", since);
        let serving = since.elapsed();
        note_encryption(&mut moment, record)?;
        let compared = match cluster {
            Some(cluster) => {
                compare_keys(&restored, cluster, moment.revision, work, record).await?
            }
            None => count_keys(&restored, record).await?,
        };
        take_a_write(&restored).await?;
        let revisions_behind = compared.cluster_revision.map(|revision| revision - moment.revision);
        Measured { serving, taken_at, revisions_behind }.judge(args, record)?;
        record.is_unknown = compared.keys == 0;
        match (compared.keys, record.comparison) {
            (0, Comparison::None) => Err(Failure::error("the backup has no keys")),
            (0, Comparison::Whole | Comparison::InPart) => Err(Failure::error(
                "no key was compared: the backup has none, or the cluster has changed all of them \
                 and compacted. Test a newer backup that has keys",
            )),
            _ => Ok(()),
        }
    };
    let result = result.await;
    // The member may have ended already.
    member.kill().await.ok();
    result
}

/// Returns the line of `--version` that names the program. `raft-node` first prints etcd's version.
fn own_version(output: &str) -> Option<&str> {
    output.lines().find(|line| line.starts_with("Raftlab Version:")).or(output.lines().next())
}

/// Says in the record if the backup alone does not bring a Kubernetes cluster back.
fn note_encryption(moment: &mut BackupMoment, record: &mut Record) -> Result<(), Failure> {
    let mut is_encrypted = false;
    moment.changes(&mut |change| {
        is_encrypted |= change.value.starts_with(KUBERNETES_ENCRYPTION);
        Ok(())
    })?;
    let need = "the key in the API server's EncryptionConfiguration, which no backup of etcd has";
    record.add("needsKubernetesKey", "Encrypted values need", is_encrypted.then_some(need));
    Ok(())
}

/// Returns the quota that a real restore would meet. A negative one means no limit.
async fn choose_quota(cluster: Option<&Client>, args: &TestRestore, record: &mut Record) -> i64 {
    let (bytes, source) = match args.quota_backend_bytes.filter(|bytes| *bytes != 0) {
        Some(bytes) => (bytes, "--quota-backend-bytes"),
        None => match reported_quota(cluster).await {
            Some(bytes) => (bytes, "the cluster"),
            None => (
                DEFAULT_QUOTA_BYTES,
                "the default. If your members have another one, give --quota-backend-bytes",
            ),
        },
    };
    record.add("quotaBytes", "Quota in bytes", bytes);
    record.add("quotaFrom", "Source of the quota", source);
    bytes
}

/// Returns the smallest quota that a member reports.
async fn reported_quota(cluster: Option<&Client>) -> Option<i64> {
    let cluster = cluster?;
    let mut quotas = Vec::new();
    for endpoint in cluster.endpoints() {
        let member = cluster.for_endpoint(endpoint);
        // The comparison names the members that do not answer.
        if member.connect_once().await.is_ok()
            && let Ok(status) = member.status(Timeout::Command, pb::StatusRequest {}).await
            && status.db_size_quota != 0
        {
            quotas.push(status.db_size_quota);
        }
    }
    quotas.into_iter().min_by_key(|bytes| (bytes.is_negative(), *bytes))
}

/// Without the user's variables, which could give the member the data or addresses of a real one.
fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    let kept =
        std::env::vars_os().filter(|(name, _)| name == "PATH" || name == "ETCD_UNSUPPORTED_ARCH");
    command.env_clear().envs(kept).stdin(Stdio::null()).kill_on_drop(true);
    command
}

fn start(program: &Path, folder: &Path, quota_bytes: i64) -> std::io::Result<Child> {
    let (log, url) = (File::create(folder.join("log"))?, format!("unix://{CLIENT_SOCKET}"));
    command(program)
        .current_dir(folder)
        .args([
            "--name=test",
            "--data-dir=test.etcd",
            &format!("--initial-cluster=test={PEER_URL}"),
            &format!("--quota-backend-bytes={quota_bytes}"),
        ])
        .args(["--listen-client-urls", &url, "--advertise-client-urls", &url])
        .args(["--listen-peer-urls", PEER_URL, "--initial-advertise-peer-urls", PEER_URL])
        // etcd's gateway would take the name of the socket for a TCP address.
        .arg("--enable-grpc-gateway=false")
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
}

/// Waits until the member answers a read.
async fn connect(
    context: &Context,
    member: &mut Child,
    folder: &Path,
    work: &LongWork,
) -> Result<Client, Failure> {
    let socket = folder.join(CLIENT_SOCKET);
    let global = Global {
        endpoints: vec![format!("unix://{}", socket.display())],
        ..context.global.clone()
    };
    let (client, since) =
        (Client::new(&global, RealMachine::shared(&global, None))?, Instant::now());
    work.meter.begin("starting the member", 0);
    let read = pb::RangeRequest { key: "health".into(), ..Default::default() };
    while !socket.exists() || client.range(Timeout::Command, read.clone()).await.is_err() {
        work.check()?;
        if member.try_wait().at("the member")?.is_some() || since.elapsed() > START_TIMEOUT {
            let log = fs::read_to_string(folder.join("log")).unwrap_or_default();
            let line = log.lines().find(|line| line.contains("panic")).or(log.lines().next_back());
            let line = line.unwrap_or("it has printed nothing");
            return Err(Failure::error(format!("the restored member does not start: {line}")));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(client)
}

async fn take_a_write(restored: &Client) -> Result<(), Failure> {
    let put = pb::PutRequest { key: "raft-ctl/restore-test".into(), ..Default::default() };
    restored.put(Timeout::Command, put).await.map(drop).map_err(|status| {
        let advice = match status.code() {
            tonic::Code::ResourceExhausted => {
                ". A moment has all versions since its snapshot: take snapshots more often, or \
                 raise the quota"
            }
            _ => "",
        };
        let why = Failure::from(status).text;
        Failure::error(format!("the restored member refuses a put: {why}{advice}"))
    })
}
