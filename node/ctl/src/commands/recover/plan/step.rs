//! One numbered step of a plan, and the commands on a member's files that several plans need.

use std::collections::BTreeMap;

use node_protocol::identity::urls::Url;
use node_recover::plan::{Site, Survivor};
use node_restore::report::Damage;
use serde::Serialize;

use crate::args::Global;
use crate::commands::clock::now;
use crate::quote::shell_word;

/// What the operator does in a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Action {
    /// Find out whether the further steps are needed.
    Ask,
    /// Take only one of these steps. Its command makes the next plan.
    Choose,
    /// Change the machine as the text says. The commands are a help.
    Fix,
    /// Stop the named members, or else all.
    Stop,
    /// Run the commands, which read or change files. Each needs the success of those before it.
    Run,
    /// Start the members with their old flags.
    Start,
    /// Run the commands, which call the cluster.
    Call,
    /// For each member, run its command, and start it on an empty directory.
    Add,
    /// Follow the text. The cluster works without it.
    Advice,
}

/// One step.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Step {
    pub(super) action: Action,
    /// Sentences.
    pub(super) text: String,
    pub(super) commands: Vec<String>,
    /// Names of the members that are started, in order.
    pub(super) members: Vec<String>,
    /// Whether the commands call members that use TLS. No file names the operator's certificates.
    pub(super) needs_tls_flags: bool,
    #[serde(skip)]
    pub(super) calls_cluster: bool,
}

impl Step {
    pub(super) fn new(action: Action, text: impl Into<String>, commands: Vec<String>) -> Self {
        let (text, members) = (text.into(), Vec::new());
        Self { action, text, commands, members, needs_tls_flags: false, calls_cluster: false }
    }

    /// Marks a step whose commands call these client URLs.
    pub(super) fn calling(self, urls: &[String]) -> Self {
        Self {
            needs_tls_flags: Url::parse_valid(urls).iter().any(Url::is_https),
            calls_cluster: true,
            ..self
        }
    }

    /// Gives the commands that call the cluster the user and the TLS files of this one. A password is
    /// never printed, and a variable holds for them anyway.
    pub(super) fn add_access(&mut self, global: &Global) {
        let user = global.user.split(':').next().unwrap_or_default();
        let files = [("cacert", &global.cacert), ("cert", &global.cert), ("key", &global.key)];
        let values = files.map(|(flag, file)| (flag, file.to_string_lossy().into_owned()));
        let mut flags = String::new();
        for (flag, value) in values.into_iter().chain([("user", user.to_owned())]) {
            let variable = format!("ETCDCTL_{}", flag.to_uppercase());
            if self.calls_cluster && !value.is_empty() && std::env::var_os(variable).is_none() {
                flags += &format!(" --{flag} {}", shell_word(&value));
            }
        }
        self.commands.iter_mut().for_each(|command| *command += &flags);
        self.needs_tls_flags &= global.cacert.is_empty() && global.cert.is_empty();
    }
}

/// The circumstances in which the operator will run the commands.
#[derive(Clone, Debug)]
pub(super) struct Shell {
    pub(super) is_root: bool,
    /// Whether this command was run by `sudo`. The next ones then need it too.
    pub(super) needs_sudo: bool,
    /// Name of this machine.
    pub(super) host: String,
    /// The present time, which makes a new cluster's token unique.
    pub(super) unix_millis: i64,
}

impl Shell {
    pub(super) fn of_this_process() -> Self {
        let is_root = rustix::process::geteuid().is_root();
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        Self {
            is_root,
            needs_sudo: is_root && std::env::var_os("SUDO_USER").is_some(),
            host: host.trim().to_owned(),
            unix_millis: now().as_millisecond(),
        }
    }

    /// Returns a command that can read and change a member's files.
    pub(super) fn with_rights(&self, command: &str) -> String {
        format!("{}{command}", if self.needs_sudo { "sudo " } else { "" })
    }

    /// Returns a step whose commands work on the files of a machine. `task` begins in lower case.
    pub(super) fn run(&self, host: Option<&str>, task: &str, commands: &[String]) -> Step {
        let text = match host {
            Some(host) => format!("On {host}, {task}:"),
            None => format!("{}:", capitalized(task)),
        };
        Step::new(
            Action::Run,
            text,
            commands.iter().map(|command| self.with_rights(command)).collect(),
        )
    }

    /// Returns a step for each machine on which all files of a member are root's. Any of `all` can show
    /// the account of that machine.
    pub(super) fn about_owners(&self, directories: &[&Survivor], all: &[Survivor]) -> Vec<Step> {
        let mut by_host: BTreeMap<_, Vec<&Site>> = BTreeMap::new();
        for directory in directories {
            let site = directory.site.iter().filter(|site| site.is_of_root);
            site.for_each(|site| by_host.entry(&directory.host).or_default().push(site));
        }
        let step = |(host, sites): (&Option<String>, Vec<&Site>)| {
            let mut of_machine = all.iter().filter(|other| other.host == *host);
            let likely = of_machine.find_map(|other| other.account.as_ref());
            let likely = likely.or(sites[0].likely_account.as_ref());
            let likely = likely.map(|account| format!(", probably {account}")).unwrap_or_default();
            let task = format!(
                "unless the member runs as root, it ends with \"permission denied\". Then give the files \
                 to its ACCOUNT{likely}"
            );
            let commands = chown(&sites, "ACCOUNT");
            Step { action: Action::Fix, ..self.run(host.as_deref(), &task, &commands) }
        };
        by_host.into_iter().map(step).collect()
    }
}

/// Returns the account of a member that cannot open its files.
pub(super) fn needed_account(survivor: &Survivor) -> Option<&String> {
    survivor.damage().iter().find_map(|damage| match damage {
        Damage::WrongOwner { account, .. } => Some(account),
        _ => None,
    })
}

/// Returns the commands that give data directories, their `member` and their logs to an account. Other
/// files keep their owner.
pub(super) fn chown(sites: &[&Site], account: &str) -> [String; 2] {
    let words = |dirs: Vec<String>| Vec::from_iter(dirs.iter().map(|dir| path_word(dir))).join(" ");
    let files =
        sites.iter().flat_map(|site| [site.member_dir()].into_iter().chain(site.wal_dir.clone()));
    let data_dirs = sites.iter().map(|site| site.data_dir.clone());
    let account = shell_word(account);
    // Without -H, a directory that is a link would keep its owner.
    [
        format!("chown -RH {account} {}", words(files.collect())),
        format!("chown {account} {}", words(data_dirs.collect())),
    ]
}

/// Returns the commands that give a member's present directories other names.
pub(super) fn move_aside(site: &Site) -> impl Iterator<Item = String> {
    site.old_dirs.iter().map(|(dir, kept)| mv(dir, kept))
}

pub(super) fn mv(from: &str, to: &str) -> String {
    // Without -T, a second run would move the new directory into the old one.
    format!("mv -T {} {}", path_word(from), path_word(to))
}

/// Returns a sentence for the start of a member whose log is not in its data directory. The operator
/// can have named a copy of that log.
pub(super) fn about_wal_dir(directory: &Survivor) -> Option<String> {
    let wal_dir = directory.site.as_ref()?.wal_dir.as_ref()?;
    Some(format!(" The --wal-dir of {} must be {wal_dir}.", directory.member()?.name))
}

/// Quotes a path so that no program takes it for a flag.
pub(super) fn path_word(path: &str) -> String {
    shell_word(&if path.starts_with('-') { format!("./{path}") } else { path.to_owned() })
}

/// Returns `a`, `a and b`, or `a, b and c`.
pub(super) fn listed(names: &[String]) -> String {
    match names {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// Returns a sentence about the version of a directory. An older etcd refuses its keys.
pub(super) fn about_version(directory: &Survivor) -> Option<String> {
    let report = directory.report().filter(|report| !report.is_unused_restore())?;
    report.program.starts_with("etcd ").then(|| format!(" The keys are from {}.", report.program))
}
