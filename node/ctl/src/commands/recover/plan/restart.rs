//! The steps that start members on their own files, without a restore.

use std::path::Path;

use node_recover::plan::{RecoveryPlan, Restart, Survivor};
use node_restore::report::Damage;

use super::new_members::{is_forced, known_members};
use super::replace::Replacement;
use super::step::{
    Action, Shell, Step, about_wal_dir, chown_data_dir, chown_files, listed, live_dir, move_aside,
    mv, needed_account, path_word,
};

/// Returns the steps from stopped members to a cluster with all of them.
pub(super) fn steps(plan: &RecoveryPlan, restart: &Restart, shell: &Shell) -> Vec<Step> {
    let directories =
        |ranks: &[usize]| Vec::from_iter(ranks.iter().map(|rank| &plan.ranked[*rank]));
    let (first, later) = (directories(&restart.first), directories(&restart.later));
    let started = [&first[..], &later].concat();
    let mut steps = Vec::new();
    if started.iter().any(|directory| guard_file(directory).is_some()) {
        let text = "Stop the services of all members, also of those that are not named here.";
        steps.push(Step::new(Action::Stop, text, Vec::new()));
    }
    steps.extend(started.iter().filter_map(|directory| cure_step(directory, shell)));
    steps.push(start_step("Start", &first));

    let replacement = Replacement::of_others(plan.members(), &started);
    steps.extend(replacement.disarm_step(plan.alarms()));
    steps.extend((!later.is_empty()).then(|| start_step("When these take writes, start", &later)));
    steps.extend(replacement.steps(&plan.ranked, plan.is_sure(), shell));
    if is_forced(plan) && plan.members().len() == 1 {
        let growth = Replacement::growth(plan.members(), &known_members(plan)[1..]);
        steps.extend(growth.growth_steps(&plan.ranked, shell));
        if growth.is_empty() {
            let text = "To grow back, run `raft-ctl member add NAME --peer-urls URL` for one member \
                        at a time. Start it on an empty directory, with the printed values.";
            steps.push(Step::new(Action::Advice, text, Vec::new()));
        }
    }
    steps
}

/// Returns the step that makes a directory ready for a start, if it needs one.
pub(super) fn cure_step(directory: &Survivor, shell: &Shell) -> Option<Step> {
    let name = directory.report()?.name();
    let Some(site) = &directory.site else {
        let text = format!(
            "Make sure that {} is the directory `member` in the --data-dir of {name}. Keep any other \
             one that is there.",
            directory.label()
        );
        return Some(Step::new(Action::Advice, text, Vec::new()));
    };
    if directory.report()?.is_unused_restore()
        && directory.account.is_none()
        && needed_account(directory).is_none()
    {
        let text = format!(
            "If {name} does not run as root (etcd: \"permission denied\"), give it its files: \
             `chown -R ACCOUNT: {}`.",
            path_word(&site.data_dir)
        );
        return Some(Step::new(Action::Advice, text, Vec::new()));
    }
    let (mut tasks, mut commands) = (Vec::new(), Vec::new());
    let live = live_dir(site);
    if ![&site.data_dir, &live].iter().any(|dir| Path::new(dir) == Path::new(&directory.path)) {
        tasks.push(format!("put the files of {name} where it expects them"));
        let is_in_the_way = site.old_dirs.first().is_some_and(|(dir, _)| *dir == live);
        commands.extend(move_aside(site).take(usize::from(is_in_the_way)));
        commands.push(mv(&directory.path, &live));
    }
    if !site.log_moves.is_empty() {
        tasks.push(format!("put the log of {name} back"));
        commands.splice(..0, site.log_moves.iter().map(|(from, to)| mv(from, to)));
    }
    if let Some(file) = guard_file(directory) {
        tasks.push(format!("allow {name} to start"));
        commands.push(match file.as_str() {
            // The directory can also be a copy, which would wait for all voters.
            "went-back" => format!("raft-node accept --data-dir {}", path_word(&site.data_dir)),
            _ => format!("rm {}", path_word(&format!("{live}/{file}"))),
        });
    }
    if let Some(account) = needed_account(directory) {
        tasks.push("give the files to the member's account".to_owned());
        commands.extend([chown_files(site, account), chown_data_dir(site, account)]);
    }
    (!commands.is_empty())
        .then(|| shell.run(directory.host.as_deref(), &tasks.join(", and "), &commands))
}

/// Returns the step that starts members. `beginning` are its words before their names.
pub(super) fn start_step(beginning: &str, directories: &[&Survivor]) -> Step {
    let name = |directory: &&Survivor| Some(directory.report()?.name().to_owned());
    let mut members = Vec::from_iter(directories.iter().filter_map(name));
    members.sort();
    let mut text =
        format!("{beginning} {} on these files, without --force-new-cluster.", listed(&members));
    text.extend(directories.iter().filter_map(|directory| about_wal_dir(directory)));
    Step { members, ..Step::new(Action::Start, text, Vec::new()) }
}

fn guard_file(directory: &Survivor) -> Option<&String> {
    directory.damage().iter().find_map(|damage| match damage {
        Damage::Guard { file, .. } => Some(file),
        _ => None,
    })
}
