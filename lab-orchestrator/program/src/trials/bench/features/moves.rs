//! The features that move a whole state: a restore, the start after it, a new member, and a mirror.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::{MemberAddRequest, RangeRequest};
use lab_orchestrator::supervisor::Order;
use lab_orchestrator::workload::Dialler;

use super::programs::{SNAPSHOT, Tools, command, run};
use super::timing::once;
use crate::trials::bench::cluster::{Cluster, Program};
use crate::trials::bench::prefix::KEYS;
use crate::trials::bench::target::{Target, first_put};

/// Time limit for a member to get a whole state.
const DEADLINE: Duration = Duration::from_secs(600);

/// Pause between two looks at a member's keys.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);

/// One member with its programs.
pub(super) struct Site {
    pub(super) program: Program,
    pub(super) target: Target,
    pub(super) tools: Tools,
    /// The working directory of the programs.
    pub(super) folder: tempfile::TempDir,
}

impl Site {
    /// Starts an empty member.
    pub(super) async fn start(program: &Program, dialler: &Dialler, root: &Path) -> Result<Self> {
        let program = Program { members: 1, ..program.clone() };
        Ok(Self {
            tools: Tools::of(&program)?,
            folder: tempfile::tempdir_in(root).context("make a directory for snapshots")?,
            target: Target::start(&program, dialler, root).await?,
            program,
        })
    }

    /// Runs a command for this member.
    pub(super) async fn ask(&self, tool: &Path, words: &str) -> Result<()> {
        run(tool, &format!("--endpoints {} {words}", self.target.url()), self.folder.path()).await
    }

    fn cluster(&mut self) -> &mut Cluster {
        self.target.cluster.as_mut().expect("a site has started its member")
    }

    /// Stops the member.
    pub(super) async fn stop(&mut self) -> Result<()> {
        self.cluster().end_members(&[0], Order::Stop).await
    }

    /// Replaces the directory of the stopped member by the saved snapshot. Returns the restore's time.
    pub(super) async fn restore(&mut self) -> Result<Duration> {
        let (data_dir, peer) = (self.cluster().data_dir(0), self.cluster().peer_url(0));
        std::fs::remove_dir_all(&data_dir).context("remove a data directory")?;
        let line = format!(
            "snapshot restore {SNAPSHOT} --name m1 --data-dir restored --initial-cluster m1={peer} \
             --initial-advertise-peer-urls {peer}"
        );
        let took = once(run(&self.tools.offline, &line, self.folder.path())).await?;
        std::fs::rename(self.folder.path().join("restored"), data_dir)?;
        Ok(took)
    }

    /// Starts the stopped member. Returns the time to its first put.
    pub(super) async fn start_again(&mut self) -> Result<Duration> {
        once(async {
            self.cluster().start_ended_members().await;
            self.target.pids = self.cluster().pids().await?;
            first_put(&self.target.endpoints, self.target.credentials(), DEADLINE).await
        })
        .await
    }

    /// Adds a learner. Returns the time from its start until it has all keys.
    pub(super) async fn join(&mut self, keys: u64, dialler: &Dialler) -> Result<Duration> {
        let mut learner = self.program.prepare(self.folder.path()).await?;
        let peer_urls = vec![learner.peer_url(0)];
        let members = format!("m1={},m2={}", self.cluster().peer_url(0), peer_urls[0]);
        let mut cluster = self.target.connect(0).await?.cluster();
        cluster.member_add(MemberAddRequest { peer_urls, is_learner: true }).await?;
        learner.replace_flags(&[
            ("--name", "m2"),
            ("--initial-cluster", &members),
            ("--initial-cluster-state", "existing"),
        ]);
        let target = Target::at(learner.endpoints.clone(), dialler);
        let took = once(async {
            learner.start_ended_members().await;
            wait_for_keys(&target, keys).await
        });
        let took = took.await.with_context(|| learner.last_lines());
        target.end().await;
        learner.end().await;
        took
    }

    /// Returns the time in which the side's own program copies all keys to an empty member.
    pub(super) async fn mirror(&self, keys: u64, dialler: &Dialler) -> Result<Duration> {
        let copy = Target::start(&self.program, dialler, self.folder.path()).await?;
        let (from, to) = (self.target.url(), copy.url());
        let line = format!("--endpoints {from} make-mirror --prefix {} {to}", KEYS.0);
        let took = once(async {
            let _mirror = command(&self.tools.own, &line, self.folder.path()).spawn()?;
            wait_for_keys(&copy, keys).await
        });
        let took = took.await;
        copy.end().await;
        took
    }
}

/// Waits until a member has this number of the measured keys. It may be starting.
async fn wait_for_keys(target: &Target, keys: u64) -> Result<()> {
    let (key, range_end) = (KEYS.0.clone().into(), KEYS.1.clone().into());
    let count =
        RangeRequest { key, range_end, count_only: true, serializable: true, ..Default::default() };
    let wait = async {
        loop {
            if let Ok(connection) = target.connect(0).await {
                while let Ok(answer) = connection.kv().range(count.clone()).await {
                    if answer.get_ref().count.cast_unsigned() >= keys {
                        return;
                    }
                    tokio::time::sleep(LOOK_INTERVAL).await;
                }
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    };
    tokio::time::timeout(DEADLINE, wait).await.with_context(|| format!("copy {keys} keys"))
}
