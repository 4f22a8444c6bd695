//! Random walks through a lab of real processes. After each step, the page's model must say what
//! `raft-ctl` and the directories say. No browser takes part.
//!
//! Each write has a key of its own. So the writes that some data lacks are the keys that it lacks.

mod claims;
mod truth;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use lab_check::convergence::{converged, describe};
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::workload::make_clients;
use lab_protocol::state::LabState;
use lab_protocol::{Call, Command, CommandSource, Grudge, MemberNo, Process};
use lab_ui::model::typing;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use testkit::{eventually, program};

use self::truth::Truth;

/// Number of steps of a walk.
const STEPS: usize = 12;

/// Time for which a client on the small side of a partition waits.
const SHORT_DEADLINE: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug)]
enum Step {
    WriteByMenu,
    WriteByTerminal,
    WriteInPartition,
    Save,
    BackUp,
    /// Destroys most disks or all, and recovers.
    Destroy,
    Restore,
    Force,
    /// Ends the lab, and starts it again in its directory.
    Resume,
}

/// The steps, each as often as it should be chosen.
const CHOICES: [Step; 14] = {
    use Step::{BackUp, Destroy, Force, Restore, Resume, Save};
    use Step::{WriteByMenu, WriteByTerminal, WriteInPartition};
    [
        WriteByMenu,
        WriteByMenu,
        WriteByTerminal,
        WriteByTerminal,
        WriteInPartition,
        Save,
        Save,
        BackUp,
        Destroy,
        Destroy,
        Restore,
        Restore,
        Force,
        Resume,
    ]
};

struct Walk {
    lab: Lab,
    dir: PathBuf,
    random: ChaCha8Rng,
    truth: Truth,
    /// Number of the keys that were sent.
    written: u32,
}

/// Takes the walks with these seeds.
pub(super) async fn walks(seeds: impl IntoIterator<Item = u64>) -> Result<()> {
    for seed in seeds {
        let folder = tempfile::tempdir()?;
        let dir = folder.path().join("lab");
        let lab = start(&dir).await?;
        let truth = Truth::new(lab.directory().workdir_path());
        let mut walk =
            Walk { lab, dir, random: ChaCha8Rng::seed_from_u64(seed), truth, written: 0 };
        walk.settle().await;
        for _ in 0..STEPS {
            let step = *CHOICES.choose(&mut walk.random).expect("there are choices");
            println!("walk {seed}: {step:?}");
            walk = Box::pin(walk.take(step)).await?;
            walk.settle().await;
            walk.check().await;
        }
        walk.lab.shutdown().await;
    }
    Ok(())
}

async fn start(dir: &std::path::Path) -> Result<Lab> {
    let plan = LabPlan {
        dir: Some(dir.to_owned()),
        node_args: vec!["--election-timeout=300".into(), "--heartbeat-interval=30".into()],
        clients: Some(make_clients()),
        ..LabPlan::of(program("raft-node"), 1)
    };
    Ok(Box::pin(Lab::start(plan)).await?)
}

impl Walk {
    async fn take(mut self, step: Step) -> Result<Self> {
        let members = self.shuffled_members();
        let first = members[0];
        match step {
            Step::WriteByMenu => {
                let call = Call::Put { key: self.next_key(), value: "v".into() };
                self.submit(Command::invoke(first, call)).await?;
            }
            Step::WriteByTerminal => {
                let line = format!("raft-ctl put {} v", self.next_key());
                self.submit(Command::Type { line }).await?;
            }
            Step::WriteInPartition => self.write_in_partition(first).await?,
            Step::Save => self.save(first).await?,
            Step::BackUp => self.back_up().await?,
            Step::Destroy => self.destroy(&members).await?,
            Step::Restore => self.restore().await?,
            Step::Force => self.force(first).await?,
            Step::Resume => {
                self.lab.shutdown().await;
                self.lab = start(&self.dir).await?;
                self.truth.resume();
            }
        }
        Ok(self)
    }

    async fn write_in_partition(&mut self, member: MemberNo) -> Result<()> {
        let (key, millis) = (self.next_key(), SHORT_DEADLINE.as_millis() as u32);
        self.submit(Command::Isolate { member }).await?;
        let write = if self.random.random() {
            let call = Call::Put { key, value: "v".into() };
            Command::Invoke { member, call, deadline_millis: millis }
        } else {
            let flags = format!("--endpoints $M{} --command-timeout {millis}ms", member.0);
            Command::Type { line: format!("raft-ctl {flags} put {key} v") }
        };
        self.submit(write).await?;
        self.submit(Command::Partition { grudge: Grudge::default() }).await?;
        self.wait("the fate of the write", |state| !state.has_open_fate()).await;
        Ok(())
    }

    async fn save(&mut self, member: MemberNo) -> Result<()> {
        self.submit(Command::Type { line: typing::save_line(&self.state(), member) }).await
    }

    async fn back_up(&mut self) -> Result<()> {
        let before = self.state().backups.verified;
        self.submit(Command::SetBackups { every_millis: 1_000, keep: 48, verify: true }).await?;
        self.wait("a backup", |state| state.backups.verified > before).await;
        self.submit(Command::SetBackups { every_millis: 0, keep: 48, verify: true }).await
    }

    async fn destroy(&mut self, members: &[MemberNo]) -> Result<()> {
        if self.truth.files().is_empty() {
            self.save(members[0]).await?;
            self.check().await;
        }
        let survivors = usize::from(members.len() == 3 && self.random.random());
        for &member in &members[survivors..] {
            self.submit(Command::Crash { member }).await?;
            self.submit(Command::Wipe { member }).await?;
        }
        self.truth.lose_disks();
        self.check().await;
        match survivors == 1 && self.random.random() {
            true => self.force(members[0]).await,
            false => self.restore().await,
        }
    }

    async fn restore(&mut self) -> Result<()> {
        let files = self.truth.files();
        let Some((file, content)) = Vec::from_iter(files).choose(&mut self.random).cloned() else {
            return Ok(());
        };
        self.submit(Command::Restore { file }).await?;
        self.truth.recover(content.keys);
        Ok(())
    }

    async fn force(&mut self, survivor: MemberNo) -> Result<()> {
        let state = self.state();
        if state.current_members().count() == 1 {
            return Ok(());
        }
        for (member, _) in
            state.members.iter().filter(|(_, it)| matches!(it.process, Process::Up { .. }))
        {
            self.submit(Command::Crash { member: *member }).await?;
        }
        let data_dir = self.truth.data_dirs[&survivor].strip_prefix(&self.truth.workdir)?.display();
        let line = format!("raft-node --name {survivor} --data-dir {data_dir} --force-new-cluster");
        self.submit(Command::Type { line }).await?;
        self.wait("a cluster of one", |state| state.current_members().count() == 1).await;
        self.truth.force();
        Ok(())
    }

    /// Waits until the cluster works, and reads its keys and its directories.
    async fn settle(&mut self) {
        eventually("a working cluster", async || {
            let state = self.state();
            match converged(&state) {
                true => self.truth.read_cluster(&state),
                false => Err(describe(&state)),
            }
        })
        .await;
    }

    /// The lab learns of a change a moment later, so the claims have some time to become true.
    async fn check(&self) {
        eventually("true claims", async || claims::check(&self.state(), &self.truth)).await;
    }

    async fn wait(&self, what: &str, holds: impl Fn(&LabState) -> bool) {
        eventually(what, async || self.lab.handle().journal().with_state(&holds)).await;
    }

    async fn submit(&self, command: Command) -> Result<()> {
        println!("    {command:?}");
        Ok(self.lab.handle().submit(CommandSource::Page, command).await.map(drop)?)
    }

    fn state(&self) -> LabState {
        self.lab.handle().journal().state()
    }

    fn shuffled_members(&mut self) -> Vec<MemberNo> {
        let mut members = Vec::from_iter(self.state().current_members().map(|(no, _)| no));
        members.shuffle(&mut self.random);
        members
    }

    fn next_key(&mut self) -> String {
        self.written += 1;
        format!("{}{}", truth::PREFIX, self.written)
    }
}
