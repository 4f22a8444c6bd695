//! The cluster of a proof: a lab of real members, or a cluster that the user owns.

use std::ffi::OsString;
use std::time::Duration;

use anyhow::{Context, Result};
use etcd_api::etcdserverpb::MoveLeaderRequest;
use http::Uri;
use lab_orchestrator::cli::ClusterAccess;
use lab_orchestrator::lab::{Lab, LabPlan};
use lab_orchestrator::session::Session;
use lab_orchestrator::workload::Dialler;
use lab_protocol::{Command, MemberNo, Process};

use super::common::CommonOptions;
use super::contact::Contact;
use super::existing::{self, ExistingCluster};
use super::written::Written;

/// Time limit for all members to follow one leader, at the start or after a fault.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// A cluster, and the connections of the proof's clients.
pub(super) struct ProofCluster {
    pub(super) dialler: Dialler,
    /// The members with their client URLs, ascending.
    pub(super) members: Vec<(MemberNo, Uri)>,
    pub(super) owner: Owner,
    /// Keys and leases that the clients of the proof have written.
    written: Written,
}

/// The owner of a cluster.
pub(super) enum Owner {
    /// The lab, which may crash the members.
    Lab(Box<RunningLab>),
    /// The user. Other clients use the cluster at the same time.
    User(ExistingCluster),
}

/// A running lab of real members.
pub(super) struct RunningLab {
    lab: Lab,
    pub(super) session: Session,
}

impl ProofCluster {
    /// With `access`, connects to the cluster at its endpoints. `growth` is the number of
    /// bytes that the proof may add to the database of each member. Without `access`, starts
    /// members and waits until they follow one leader. The members get `flags` in addition to those
    /// of the command line.
    pub(super) async fn start(
        common: &CommonOptions,
        access: Option<ClusterAccess>,
        seed: u64,
        flags: &[&str],
        growth: u64,
    ) -> Result<Self> {
        if let Some(ClusterAccess { endpoints, credentials }) = access {
            let dialler = Dialler::new(credentials);
            let prefix = common.prefix.as_deref();
            let cluster = existing::connect(&dialler, endpoints, prefix, growth).await?;
            let members = (1..).map(MemberNo).zip(cluster.members.iter().cloned()).collect();
            let owner = Owner::User(cluster);
            return Ok(Self { dialler, members, owner, written: Written::default() });
        }
        let mut node_args: Vec<OsString> = common.node.node_args.clone();
        node_args.extend(flags.iter().map(Into::into));
        let plan = LabPlan {
            members: Some(common.members),
            node_args,
            ..LabPlan::of(common.node.program()?, seed)
        };
        let (lab, session) = Session::start(plan, RECOVERY_TIMEOUT).await?;
        let members: Result<Vec<_>> = session.state(|state| {
            let origin = |no: &MemberNo| state.members[no].plan.client_url.parse();
            state.members.keys().map(|no| Ok((*no, origin(no)?))).collect()
        });
        let owner = Owner::Lab(Box::new(RunningLab { lab, session }));
        let dialler = Dialler::default();
        Ok(Self { dialler, members: members?, owner, written: Written::default() })
    }

    /// Closes the clients' connections. Then ends the lab, or removes everything that the proof has
    /// written to the user's cluster.
    ///
    /// # Errors
    /// Something could not be removed.
    pub(super) async fn end(self) -> Result<()> {
        self.dialler.shutdown().await;
        match self.owner {
            Owner::Lab(running) => {
                let RunningLab { lab, .. } = *running;
                lab.shutdown().await;
                Ok(())
            }
            Owner::User(cluster) => cluster.remove(self.dialler.sibling(), &self.written).await,
        }
    }

    /// Returns a client that tries the members in order, beginning with the index `first`.
    pub(super) fn contact(&self, first: usize) -> Contact {
        let origins = self.members.iter().map(|(_, origin)| origin.clone()).collect();
        Contact::new(self.dialler.clone(), origins, first, self.written.clone())
    }

    /// Returns the name of the member with this index, for the result.
    pub(super) fn name(&self, index: usize) -> String {
        let (no, origin) = &self.members[index];
        match &self.owner {
            Owner::Lab(_) => no.to_string(),
            Owner::User(_) => {
                origin.authority().map_or_else(|| no.to_string(), ToString::to_string)
            }
        }
    }

    /// Prefix of all keys of the proof. It ends with a slash.
    pub(super) fn prefix(&self) -> &str {
        match &self.owner {
            Owner::Lab(_) => "/",
            Owner::User(cluster) => &cluster.prefix,
        }
    }

    /// The cluster, if the user owns it.
    pub(super) fn existing(&self) -> Option<&ExistingCluster> {
        match &self.owner {
            Owner::Lab(_) => None,
            Owner::User(cluster) => Some(cluster),
        }
    }

    /// Asks the leader `from` to transfer its leadership to `to`.
    ///
    /// # Errors
    /// The text says why the leader did not transfer its leadership.
    pub(super) async fn move_leader(
        &self,
        running: &RunningLab,
        from: MemberNo,
        to: MemberNo,
    ) -> Result<(), String> {
        let id = running.session.state(|state| state.members.get(&to).and_then(|member| member.id));
        let (id, _) = id.ok_or("its id is not known")?;
        let index = self.members.iter().position(|(no, _)| *no == from).ok_or("no such member")?;
        let mut contact = self.contact(index);
        let request = MoveLeaderRequest { target_id: id.0 };
        let moved = contact.call_once(Duration::from_secs(10), |connection| async move {
            connection.maintenance().move_leader(request).await
        });
        moved.await.map(drop).map_err(|error| error.to_string())
    }
}

impl RunningLab {
    /// Process id of a member; `None` if it does not run.
    pub(super) fn process(&self, member: MemberNo) -> Option<u32> {
        self.session.state(|state| match state.members.get(&member)?.process {
            Process::Up { pid } | Process::Paused { pid } => Some(pid),
            Process::Planned | Process::Down { .. } => None,
        })
    }

    /// Waits until every member is up and follows one leader; returns the leader and its term.
    pub(super) async fn wait_until_agreed(&self) -> Result<(MemberNo, u64), String> {
        self.session.wait_until_agreed(RECOVERY_TIMEOUT).await
    }

    /// Waits for a leader in a term above `term`; returns the leader and its term.
    pub(super) async fn wait_for_leader_after(&self, term: u64) -> Result<(MemberNo, u64), String> {
        self.session.wait_for_leader_after(term, RECOVERY_TIMEOUT).await
    }

    /// Kills a member's process (SIGKILL).
    pub(super) async fn crash(&self, member: MemberNo) -> Result<()> {
        self.submit(Command::Crash { member }).await
    }

    /// Starts a member's process again.
    pub(super) async fn restart(&self, member: MemberNo) -> Result<()> {
        self.submit(Command::Restart { member }).await
    }

    async fn submit(&self, command: Command) -> Result<()> {
        self.session.ask(command).await.context("go on with the lab").map(drop)
    }
}
