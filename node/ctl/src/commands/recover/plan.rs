//! `recover plan`: prints the survivors, the choice, what would be lost, and the commands.

use std::path::PathBuf;

use node_recover::plan::{RecoveryPlan, Survivor, SurvivorContent};
use node_restore::bolt::schema::Member;
use node_restore::report::Report;
use serde_json::{Value, json};

use super::source::BUMP_FLAGS;
use super::survivors;
use crate::args::EtcdLog;
use crate::commands::Context;
use crate::commands::long_work::LongWork;
use crate::failure::Failure;
use crate::quote::shell_word;
use crate::show::TextOrJson;

const RESCUED_FILE: &str = "rescued.db";

pub(super) fn run(
    context: &Context,
    paths: &[PathBuf],
    flags: &EtcdLog,
    work: &LongWork,
) -> Result<(), Failure> {
    if flags.wal_dir.is_some() && paths.iter().filter(|path| path.is_dir()).count() > 1 {
        let text =
            "--wal-dir fits only one directory: make a `recover report` of each, and name these";
        return Err(Failure::bad_args(text));
    }
    let survivors = paths.iter().map(|path| survivors::read(path, flags, &work.meter));
    let plan = RecoveryPlan::new(survivors.collect::<Result<Vec<_>, _>>()?.concat())?;
    work.check()?;
    work.hide();
    let (loss, commands) = (loss(&plan), commands(plan.choice()));
    let mut lines = vec!["Survivors, best first:".to_owned()];
    for (survivor, rank) in plan.ranked.iter().zip(1..) {
        lines.push(format!("  {rank}. {}", survivor.label()));
        lines.extend(describe(survivor).iter().map(|line| format!("     {line}")));
    }
    lines.extend([String::new(), format!("Choice: {}", plan.choice().label())]);
    lines.extend(loss.iter().map(|line| format!("  {line}")));
    lines.push(String::new());
    lines.extend(advice(&plan));
    lines.extend(commands.iter().map(|line| format!("  {line}")));
    lines.push(
        "Start each member with its new directory. Keep the old ones until the cluster works."
            .into(),
    );
    lines.push(format!("If clients cache keys, as Kubernetes does, add {BUMP_FLAGS}."));
    let json = json!({
        "survivors": plan.ranked.iter().map(to_json).collect::<Vec<_>>(),
        "choice": plan.choice().path,
        "hasEveryAcknowledgedWrite": plan.doubt.is_none(),
        "restartIsEnough": plan.restart_is_enough,
        "committed": plan.committed,
        "loss": loss,
        "commands": commands,
    });
    let lines: Vec<_> = lines.iter().map(|line| line.replace('\n', "\\n")).collect();
    context.style.print(&TextOrJson(lines.join("\n"), json))
}

fn to_json(survivor: &Survivor) -> Value {
    let (name, content) = match &survivor.content {
        SurvivorContent::Directory(report) => ("member", json!(report)),
        SurvivorContent::Snapshot(it) => ("snapshot", json!({ "revision": it.revision })),
        SurvivorContent::Unusable(why) => ("error", json!(why)),
    };
    json!({ "path": survivor.path, "host": survivor.host, name: content })
}

fn describe(survivor: &Survivor) -> Vec<String> {
    match &survivor.content {
        SurvivorContent::Unusable(why) => vec![format!("unusable: {why}")],
        SurvivorContent::Snapshot(facts) => {
            let kind = if facts.hash.is_some() { "snapshot" } else { "database without a hash" };
            vec![format!("{kind}: revision {}", facts.revision)]
        }
        SurvivorContent::Directory(report) => {
            let Report { program, member, log, committed, revision, damage, .. } = report;
            let (name, last, term) = (report.name(), log.last, log.last_term());
            let mut lines = vec![
                format!("{program}, member {member:x} {name}"),
                format!(
                    "last entry {last} of term {term}, committed up to {committed}, revision {revision}"
                ),
            ];
            lines.extend(damage.iter().map(|damage| format!("damage: {}", damage.text)));
            lines
        }
    }
}

fn loss(plan: &RecoveryPlan) -> Vec<String> {
    let mut lines = match &plan.doubt {
        None => vec![
            "It has every acknowledged write, because a majority of the logs was compared."
                .to_owned(),
        ],
        Some(why) => vec![
            format!("This is a best guess: {why}."),
            "Writes that only the other members have would be lost. Look for their disks first."
                .to_owned(),
        ],
    };
    let Some(best) = plan.choice().report() else { return lines };
    let writes = |report: &Report, from| -> Vec<_> {
        let writes = report.uncommitted.iter().filter(|(index, _)| *index >= from);
        writes.map(|(index, text)| format!("  {index}: {text}")).collect()
    };
    lines.push(format!("Entries up to {} are committed.", plan.committed));
    if plan.committed < best.log.last {
        let (first, last) = (plan.committed + 1, best.log.last);
        lines.push(format!(
            "Entries {first} to {last} may or may not have been acknowledged, so they are kept."
        ));
        lines.extend(writes(best, first));
    }
    for (label, other) in plan.ranked.iter().filter_map(|it| Some((it.label(), it.report()?))) {
        let Some(first) = plan.first_dropped(other) else { continue };
        let verdict = if plan.doubt.is_none() { "; they were never acknowledged" } else { "" };
        lines.push(format!(
            "Entries {first} to {} of {label} would be lost{verdict}.",
            other.log.last
        ));
        lines.extend(writes(other, first));
    }
    lines
}

fn advice(plan: &RecoveryPlan) -> Vec<String> {
    let is_member =
        |id| plan.choice().report().is_some_and(|it| it.members.iter().any(|it| it.id == id));
    let sound = plan
        .ranked
        .iter()
        .filter(|it| it.can_restart() && it.report().is_some_and(|it| is_member(it.member)));
    let sound = sound.map(Survivor::label).collect::<Vec<_>>().join(", ");
    match plan.restart_is_enough {
        true => vec![
            format!("A plain restart is enough: start the members of {sound} as before."),
            "Then replace each lost or damaged member with `member remove` and `member add`.".to_owned(),
            "Only if you want a new cluster instead, run:".to_owned(),
        ],
        false => vec![
            "A plain restart of these survivors is not enough. If no other member can return, stop all".to_owned(),
            "members, and restore each one on its machine from the same file:".to_owned(),
        ],
    }
}

/// Returns the commands that make a new cluster with the old voters from a survivor.
fn commands(choice: &Survivor) -> Vec<String> {
    let dot = if choice.path.starts_with('-') { "./" } else { "" };
    let (path, mut commands) = (shell_word(&format!("{dot}{}", choice.path)), Vec::new());
    let (file, members, revision) = match &choice.content {
        SurvivorContent::Directory(report) => {
            let flags = &choice.flags;
            commands
                .push(format!("raft-ctl snapshot save --data-dir {path}{flags} {RESCUED_FILE}"));
            (RESCUED_FILE.to_owned(), &report.members, report.revision)
        }
        SurvivorContent::Snapshot(facts) => {
            let flag = if facts.hash.is_some() { &*choice.flags } else { " --skip-hash-check" };
            (format!("{path}{flag}"), &facts.members, facts.revision)
        }
        SurvivorContent::Unusable(_) => return commands,
    };
    let name =
        |it: &Member| if it.name.is_empty() { format!("{:x}", it.id) } else { it.name.clone() };
    let voters = members.iter().filter(|it| !it.is_learner);
    let mut voters: Vec<_> = voters.map(|it| (name(it), &it.peer_urls)).collect();
    voters.sort();
    let cluster =
        voters.iter().flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")));
    let cluster = shell_word(&cluster.collect::<Vec<_>>().join(","));
    // The old ids depend on the old token, so this one differs from it.
    let token = format!("rescued-{:x}-{revision}", members.first().map_or(0, |it| it.id) >> 40);
    for (name, urls) in &voters {
        let dir = format!("{}.rescued", name.replace('/', "-"));
        let [name, dir, urls] = [name, &dir, &urls.join(",")].map(|word| shell_word(word));
        commands.push(format!(
            "raft-ctl snapshot restore {file} --name {name} --data-dir {dir} --initial-cluster \
             {cluster} --initial-cluster-token {token} --initial-advertise-peer-urls {urls}"
        ));
    }
    commands
}
