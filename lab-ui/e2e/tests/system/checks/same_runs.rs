//! Checks that a simulated lab gives the same events in the browser's worker and natively.
//!
//! Each plan has random settings, faults and clients. Both sides run it and write the address of
//! its last moment, which contains the hash of all events.
//!
//! Error texts complete the sentence "failed to …".

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use lab_protocol::state::{ClientFrame, ServerFrame};
use lab_protocol::{
    Call, Command, Fault, Grudge, Link, LinkCondition, Mangling, MemberNo, MessageKinds,
    WorkloadSpec,
};
use lab_sim::{FramedLab, Launch, TimedCommand};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::simulated::Site;
use crate::environment::Environment;

/// Simulated time of a plan.
const PLAN_MICROS: u64 = 6_000_000;

/// Number of commands in a plan.
const PLAN_COMMANDS: u64 = 16;

/// Starts a worker, and asks it for the address of the present until that is the last moment.
const IN_WORKER: &str = "((name, request, end) => new Promise((resolve, reject) => { \
     const worker = new Worker('worker.js', { type: 'module', name }); \
     const timer = setInterval(() => worker.postMessage(new Uint8Array(request).buffer), 50); \
     worker.onerror = error => reject(new Error(error.message)); \
     worker.onmessage = ({ data }) => { \
       const text = new TextDecoder().decode(data); \
       if (!text.includes(`&at=${end}&`)) return; \
       clearInterval(timer); worker.terminate(); resolve(text.slice(text.indexOf('seed='))); }; }))";

/// Compares this number of plans.
pub(super) async fn same_runs(environment: &Environment, plans: u64) -> Result<()> {
    // This lab is paused from its start, so it needs no processor time.
    let site = Site::open_address(environment, "at=0").await?;
    let request = ClientFrame::Share { at_micros: u64::MAX }.encode();
    let mut different = Vec::new();
    for seed in 1..=plans {
        let fragment = draw_plan(seed).to_string();
        let start = format!("{IN_WORKER}({}, {}, {PLAN_MICROS})", json!(fragment), json!(request));
        site.tab.value(&format!("(window.address = {start}, true)")).await?;
        let (plan, share) = (fragment.clone(), request.clone());
        let natively = tokio::task::spawn_blocking(move || run_natively(&plan, &share)).await??;
        let in_browser = site.tab.text("window.address").await;
        if in_browser.with_context(|| format!("run #{fragment}"))? != natively {
            different.push(natively);
        }
    }
    ensure!(different.is_empty(), "see the same events in the browser for {different:#?}");
    site.end().await
}

/// Runs a plan, and returns the address of its last moment. Do not call it in an async task: see
/// the invariants of `lab_sim`.
fn run_natively(fragment: &str, request: &[u8]) -> Result<String> {
    let mut lab = FramedLab::open(fragment, 0);
    // The lab changes its speed once before it reaches the moment.
    (0..2).for_each(|_| lab.run_for(PLAN_MICROS));
    lab.receive(request);
    let last = std::iter::from_fn(|| lab.next_frame()).last().context("get a frame")?;
    match ServerFrame::decode(&last)? {
        ServerFrame::Address { at_micros: PLAN_MICROS, fragment } => Ok(fragment),
        other => anyhow::bail!("get the address of the last moment, not {other:?}"),
    }
}

fn draw_plan(seed: u64) -> Launch {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut launch = Launch::new(seed);
    let members = random.random_range(3..=5);
    launch.settings.members = members;
    launch.settings.pre_vote = random.random();
    launch.settings.check_quorum = random.random_bool(0.8);
    launch.settings.election_timeout_millis = random.random_range(500..=1_000);
    launch.at_micros = Some(PLAN_MICROS);
    let interval = PLAN_MICROS / PLAN_COMMANDS;
    for number in 0..PLAN_COMMANDS {
        let at_micros = number * interval + random.random_range(0..interval);
        let command = draw_command(&mut random, members);
        launch.commands.push(TimedCommand { at_micros, command });
    }
    launch
}

fn draw_command(random: &mut ChaCha8Rng, members: u8) -> Command {
    let all: Vec<_> = (1..=members).map(MemberNo).collect();
    let member = MemberNo(random.random_range(1..=members));
    let link = Link { from: member, to: MemberNo(member.0 % members + 1) };
    let millis = random.random_range(20..400);
    let for_a_while =
        |command| Command::For { millis: u64::from(millis) * 5, command: Box::new(command) };
    let set_link = |condition| Command::SetLink { link, condition };
    let inject = |fault| for_a_while(Command::Inject { fault });
    match random.random_range(0..22) {
        0 | 1 => for_a_while(Command::Crash { member }),
        2 => for_a_while(Command::Pause { member }),
        3 => for_a_while(Command::Isolate { member }),
        4 => {
            let (left, right): (BTreeSet<_>, _) = all.iter().partition(|_| random.random());
            for_a_while(Command::Partition { grudge: Grudge::groups(&all, &[left, right]) })
        }
        5 => set_link(LinkCondition::Delayed { millis, jitter_millis: millis / 2 }),
        6 => {
            let all = [Mangling::Drop, Mangling::Duplicate, Mangling::Reorder];
            let how = all[random.random_range(0..all.len())];
            set_link(LinkCondition::Mangled { how, percent: 30, only: MessageKinds::Any })
        }
        7 => for_a_while(set_link(LinkCondition::Held)),
        8 => inject(Fault::SlowSync { member, millis }),
        9 => inject(Fault::FailingSync { member }),
        10 => inject(Fault::DriftingClock { member, permille: millis * 10 }),
        11 => Command::LosePower { member },
        12 => Command::AddMember { learner: random.random() },
        13 => Command::RemoveMember { member },
        14 => Command::TransferLeadership { to: member },
        15 => Command::SetWatches { count: random.random_range(0..4) },
        16 => Command::invoke(member, Call::LeaseGrant { ttl_seconds: 2 }),
        17 => Command::Type { line: format!("raft-ctl put typed {millis}") },
        18 => Command::SetWorkload {
            spec: WorkloadSpec {
                puts_per_second: random.random_range(0..100),
                reads_per_second: random.random_range(0..100),
                serializable_reads: random.random(),
                value_bytes: random.random_range(16..1_000),
                ..WorkloadSpec::default()
            },
        },
        _ => Command::UndoFaults,
    }
}
