//! The steps that start members on their own files, without a restore.

use node_recover::plan::{Cause, RecoveryPlan, Restart, Survivor};
use node_restore::report::{Cure, Damage};

use super::new_members::{is_forced, known_members};
use super::replace::Replacement;
use super::step::{
    Action, Shell, Step, about_version, about_wal_dir, chown, listed, move_aside, mv,
    needed_account, path_word,
};

/// Returns the steps from stopped members to a cluster with all of them.
pub(super) fn steps(plan: &RecoveryPlan, restart: &Restart, shell: &Shell) -> Vec<Step> {
    let directories =
        |ranks: &[usize]| Vec::from_iter(ranks.iter().map(|rank| &plan.ranked[*rank]));
    let (first, later) = (directories(&restart.first), directories(&restart.later));
    let started = [&first[..], &later].concat();
    let mut steps = Vec::new();
    let has_mark = started.iter().any(|directory| stay_down_mark(directory).is_some());
    if has_mark {
        let text = "Stop the services of all members, also of those that are not named here.";
        steps.push(Step::new(Action::Stop, text, Vec::new()));
    }
    steps.extend(cure_steps(&started, &plan.ranked, shell));
    steps.push(start_step("Start", &first));

    // A copied directory of `raft-node` waits for all voters, unless it was accepted.
    let limit = if has_mark { "" } else { ", or after a minute" };
    let beginning = format!("When these have a leader{limit}, start");
    steps.extend((!later.is_empty()).then(|| start_step(&beginning, &later)));

    let replacement = Replacement::of_others(plan.members(), &started, &plan.ranked);
    let evidence = plan.choice().report().and_then(|report| report.evidence.as_ref());
    let revision = evidence.map(|evidence| evidence.committed_revision);
    steps.extend(replacement.alarm_steps(plan.alarms(), revision));
    steps.extend(replacement.steps(plan.is_sure(), shell));
    let causes = plan.causes();
    let removed = causes.iter().filter(|(_, cause)| *cause == Cause::Removed);
    let removed = Vec::from_iter(removed.map(|(directory, _)| (*directory, None)));
    let additions = Replacement::of_stopped(plan.members(), &Vec::from_iter(&removed), &[]);
    steps.extend(additions.iter().flat_map(|additions| additions.steps(true, shell)));
    if is_forced(plan) && plan.members().len() == 1 {
        let growth = Replacement::growth(plan.members(), &known_members(plan)[1..], &plan.ranked);
        steps.extend(growth.growth_steps(shell));
        if growth.is_empty() {
            let text = "To grow back, run `raft-ctl member add NAME --peer-urls URL` for one member \
                        at a time. Start it on an empty directory, with the printed values.";
            steps.push(Step::new(Action::Advice, text, Vec::new()));
        }
    }
    steps
}

/// Returns the steps that make directories ready for a start. `all` are all survivors.
pub(super) fn cure_steps(directories: &[&Survivor], all: &[Survivor], shell: &Shell) -> Vec<Step> {
    let steps = directories.iter().filter_map(|directory| file_step(directory, shell));
    steps.chain(shell.about_owners(directories, all)).collect()
}

fn file_step(directory: &Survivor, shell: &Shell) -> Option<Step> {
    let name = directory.report()?.name();
    let Some(site) = &directory.site else {
        let text = format!(
            "Make sure that {} is the directory `member` in the --data-dir of {name}. Keep any other \
             one that is there.",
            directory.label()
        );
        return Some(Step::new(Action::Advice, text, Vec::new()));
    };
    let (mut tasks, mut commands) = (Vec::new(), Vec::new());
    let live = site.member_dir();
    if !directory.is_in_place() {
        tasks.push(format!("put the files of {name} where it expects them"));
        let is_in_the_way = site.old_dirs.first().is_some_and(|(dir, _)| *dir == live);
        commands.extend(move_aside(site).take(usize::from(is_in_the_way)));
        commands.push(mv(&directory.path, &live));
    }
    if !site.log_moves.is_empty() {
        tasks.push(format!("put the log of {name} back"));
        commands.splice(..0, site.log_moves.iter().map(|(from, to)| mv(from, to)));
    }
    if let Some((file, cure)) = stay_down_mark(directory) {
        tasks.push(format!("allow {name} to start"));
        commands.push(match cure == Cure::Accept {
            true => format!("raft-node accept --data-dir {}", path_word(&site.data_dir)),
            false => format!("rm {}", path_word(&format!("{live}/{file}"))),
        });
    }
    if let Some(account) = needed_account(directory) {
        tasks.push("give the files to the member's account".to_owned());
        commands.extend(chown(&[site], account));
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
    text.extend(directories.iter().filter_map(|directory| about_version(directory)).max());
    text.extend(directories.iter().filter_map(|directory| about_wal_dir(directory)));
    Step { members, ..Step::new(Action::Start, text, Vec::new()) }
}

/// Returns the file that keeps the member from starting, and its cure.
fn stay_down_mark(directory: &Survivor) -> Option<(&String, Cure)> {
    directory.damage().iter().find_map(|damage| match damage {
        Damage::StayDownMark { file, .. } => Some((file, damage.kind().cure)),
        _ => None,
    })
}
