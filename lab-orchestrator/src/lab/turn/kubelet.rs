//! Does the work of a kubelet for etcd's manifest, in a lab with Kubernetes.
//!
//! A member runs while its manifest exists. It is stopped when the file changes or is moved away,
//! and started again when it has ended. Probes are not run.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use lab_core::terminal::{NodeLine, Workdir, parse_node};
use lab_protocol::MemberNo;
use node_text::with_causes;
use tokio::time::Instant;

use super::context::Context;
use super::run_blocking;
use crate::kubernetes::{CONTAINER, MANIFEST, member_command};
use crate::supervisor::Order;

/// Time between two readings of the manifests.
const INTERVAL: Duration = Duration::from_millis(250);

/// Minimum time between two starts with the same manifest: the first back-off of a real kubelet.
const BACK_OFF: Duration = Duration::from_secs(10);

/// The kubelets of all machines.
#[derive(Default)]
pub(super) struct Kubelet {
    /// The manifest and the time of each member's last start. A changed manifest is removed.
    started: BTreeMap<MemberNo, (String, Instant)>,
    due_at: Option<Instant>,
}

impl Kubelet {
    /// Time of the next call of [`Self::compare`]; `None` in a lab without Kubernetes.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.due_at
    }

    /// Stops the members whose manifest has changed. Returns the members that must start.
    pub(super) async fn compare(&mut self, lab: &mut Context) -> Vec<MemberNo> {
        self.due_at = Some(Instant::now() + INTERVAL);
        let mut due = Vec::new();
        for member in (1..=lab.parts.record.members).map(MemberNo) {
            let Some(root) = machine(lab, member) else { continue };
            let manifest = read_manifest(root).await;
            match self.started.get(&member) {
                Some((old, _)) if manifest.as_ref() != Some(old) => {
                    self.started.remove(&member);
                    if lab.is_running(member) {
                        lab.parts.supervisor.order(Order::Stop(member)).await;
                    }
                }
                Some((_, at)) if at.elapsed() < BACK_OFF => {}
                _ if manifest.is_some() && !lab.is_running(member) => due.push(member),
                _ => {}
            }
        }
        due
    }

    /// Prepares a start, and returns the member's flags; `None` if the member has no kubelet.
    pub(super) async fn prepare_start(
        &mut self,
        lab: &Context,
        member: MemberNo,
    ) -> Result<Option<NodeLine>, String> {
        let Some(root) = machine(lab, member) else { return Ok(None) };
        self.due_at.get_or_insert_with(Instant::now);
        let file = format!("{member}/{MANIFEST}");
        let manifest = read_manifest(root.clone()).await;
        let manifest = manifest.ok_or_else(|| format!("{member} starts only with `{file}`"))?;
        self.started.insert(member, (manifest.clone(), Instant::now()));
        let directory = lab.parts.directory.clone();
        let node = run_blocking(move || {
            directory.remove(&root.join(CONTAINER)).map_err(|error| with_causes(&error))?;
            let machine = Workdir::real(root);
            parse_node(&member_command(&manifest, &machine)?, &machine)
        });
        node.await.map(Some).map_err(|why| {
            let why = format!("{member} did not start: {why}");
            // A drill can hide the lab's notes, but `logs` always works.
            lab.parts.outputs[&member].add_line(why.as_bytes());
            why
        })
    }
}

/// Returns the root of a member's machine. Only the first members of a lab with Kubernetes have one.
pub(super) fn machine(lab: &Context, member: MemberNo) -> Option<PathBuf> {
    let control_plane = lab.parts.control_plane.as_ref()?;
    (member.0 <= lab.parts.record.members).then(|| control_plane.root(member))
}

async fn read_manifest(root: PathBuf) -> Option<String> {
    run_blocking(move || fs::read_to_string(root.join(MANIFEST)).ok()).await
}
