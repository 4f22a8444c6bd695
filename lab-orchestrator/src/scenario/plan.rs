//! The lab that a scenario needs.

use std::collections::BTreeSet;
use std::ffi::OsString;

use anyhow::{Context as _, Result};
use lab_protocol::MemberNo;
use lab_scenario::{Scenario, Span, Target};

use crate::cli::NodeChoice;
use crate::engine::EngineName;
use crate::kubernetes::KubernetesPrograms;
use crate::lab::{Installation, LabPlan};
use crate::security::Security;
use crate::workload;

/// Returns the plan of the lab that a scenario needs.
///
/// # Errors
/// The members' program, or a program of Kubernetes, was not found.
pub fn plan(node: &NodeChoice, scenario: &Scenario, seed: u64) -> Result<LabPlan> {
    let cluster = &scenario.cluster;
    let millis = |span: Span| span.millis(cluster.unit_lengths());
    // The training program takes its own flags before all others.
    let bug = cluster.bug.iter().flat_map(|bug| ["--break".into(), bug.into()]);
    let mut node_args: Vec<OsString> = bug.collect();
    node_args.extend(node.node_args.iter().cloned());
    node_args.push(format!("--election-timeout={}", millis(cluster.election_timeout)).into());
    node_args.push(format!("--heartbeat-interval={}", millis(cluster.heartbeat)).into());
    node_args
        .extend(cluster.snapshot_count.map(|count| format!("--snapshot-count={count}").into()));
    if !cluster.strict_reconfig_check {
        node_args.push("--strict-reconfig-check=false".into());
    }
    if cluster.passwords {
        // The usual cost makes a login take longer than the timeouts of many programs.
        node_args.push("--bcrypt-cost=4".into());
    }
    node_args.extend(cluster.flags.iter().map(OsString::from));
    let is_raft_node = node.engine == EngineName::RaftNode;
    let program = match is_raft_node && (cluster.training || cluster.bug.is_some()) {
        true => node.training()?,
        false => node.member()?,
    };
    Ok(LabPlan {
        members: Some(cluster.members),
        engine: node.engine,
        node_args,
        security: Security::of(cluster),
        passwords: cluster.passwords,
        installation: match (cluster.kubernetes, cluster.own_certificates) {
            (true, _) => Installation::Kubeadm(
                KubernetesPrograms::find()?,
                scenario.api_server().context("add the API server to nine copies of programs")?,
            ),
            (false, true) => Installation::OwnCertificates,
            (false, false) => Installation::Lab,
        },
        hold_back: held_back(scenario),
        clients: Some(workload::make_clients()),
        power: cluster.training && is_raft_node,
        ..LabPlan::of(program, seed)
    })
}

/// Returns the members whose process does not start with the lab.
pub fn held_back(scenario: &Scenario) -> BTreeSet<MemberNo> {
    let member = |target: &Target| match target {
        Target::Member(member) => Some(*member),
        // Impossible: a file with another target here was refused when it was read.
        _ => None,
    };
    scenario.cluster.hold_back.iter().filter_map(member).collect()
}
