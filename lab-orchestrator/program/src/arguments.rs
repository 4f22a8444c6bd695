//! The commands of `raft-lab` and their options.

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use lab_orchestrator::cli::NodeChoice;
use lab_orchestrator::http::ClassOptions;
use lab_orchestrator::list::{LAST_RUN, ListArgs};
use lab_orchestrator::scenario::{BuiltIn, Group};
use lab_orchestrator::security::SecurityArgs;
use lab_orchestrator::service::ServiceOrder;
use lab_orchestrator::up::PageOptions;
use lab_protocol::MemberNo;

use crate::tools::Tool;
use crate::{help, unknown};

/// Run a real Raft cluster, break it, and see what happens.
#[derive(Debug, Parser)]
#[command(name = "raft-lab", version, max_term_width = 100)]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

/// A command. Its first line of help stands in the list that `raft-lab --help` prints.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a cluster and its page; play a drill or take a lesson.
    Up(Box<Up>),
    /// Take a lesson on the page: predict a failure, then watch it.
    Lesson(Box<Lesson>),
    /// Print the addresses of a running lab for a shell: eval "$(raft-lab env)".
    Env(Env),
    /// Inject faults into a running lab, or wait for a condition.
    Do(Do),
    /// Start or stop members of a running lab, as `systemctl` does.
    Member(Member),
    /// Show an existing cluster on the page without changing it.
    Attach(Attach),
    /// Show a recorded run on the page; also `open`.
    #[command(alias = "open")]
    Replay(Replay),
    /// List scenarios, lessons, drills and recorded runs.
    List(ListArgs),
    #[command(flatten)]
    Tool(Tool),
}

/// Options of the commands that serve the page.
#[derive(Debug, Args)]
pub(crate) struct Page {
    /// Port of the page; by default 7070, or the next free one.
    #[arg(long, help_heading = "The page")]
    port: Option<u16>,
    /// Loopback address of the page.
    #[arg(long, default_value = "127.0.0.1", help_heading = "The page")]
    host: String,
    /// Do not open a browser.
    #[arg(long, help_heading = "The page")]
    no_open: bool,
}

// The pytest plugin joins the options of several marks, so a later value replaces an earlier one.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub(crate) struct Up {
    /// Number of members, 1 to 9; by default that of the cluster in --dir, or 3 for a new cluster.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) members: Option<u8>,
    #[command(flatten)]
    pub(crate) page: Page,
    /// Directory of the free lab's cluster; an existing cluster is resumed. By default everything
    /// is temporary. Lessons and drills always have a temporary cluster, because they damage it.
    #[arg(long)]
    pub(crate) dir: Option<PathBuf>,
    /// Delete the cluster in --dir and start a new one.
    #[arg(long, requires = "dir")]
    pub(crate) fresh: bool,
    #[command(flatten)]
    pub(crate) node: NodeChoice,
    #[command(flatten)]
    pub(crate) security: SecurityArgs,
    /// Seed of all random choices of the lab; drawn by default.
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Start with clients that read and write all the time. Without this, the free lab begins with
    /// three writes.
    #[arg(long, conflicts_with = "no_workload")]
    pub(crate) workload: bool,
    /// Start without any write; clients can be started on the page.
    #[arg(long)]
    pub(crate) no_workload: bool,
    /// Like --workload, with this number of puts a second and as many reads, in the place of 50.
    #[arg(long, overrides_with = "rate", value_parser = clap::value_parser!(u32).range(1..=2000))]
    pub(crate) rate: Option<u32>,
    /// Play this drill, a file or a name such as two-disks: something happens to the
    /// cluster, and you recover it, on the page or with commands of your own. If it has questions,
    /// Enter skips them; without a terminal, they are skipped unless a page connects within 10 s.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["members", "workload"])]
    pub(crate) drill: Option<PathBuf>,
    /// Take this lesson, a file or a name such as leader-dies: predict on the page what will
    /// happen, watch it happen, and see which predictions were right.
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["members", "workload", "drill", "backups"]
    )]
    pub(crate) lesson: Option<PathBuf>,
    /// Take a backup at this interval, such as 30s, and test each by restoring it.
    #[arg(long, value_name = "EVERY", value_parser = interval)]
    pub(crate) backups: Option<Duration>,
    /// Record each run in a new folder below this one; with --dir, the default is `runs` in it.
    #[arg(long, value_name = "DIR")]
    pub(crate) runs: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) class: ClassArgs,
    /// Run this command when the cluster is ready, with the variables of `raft-lab env`, and end with
    /// it and its exit code. The lab then takes any free port, opens no browser, and has no workload
    /// unless you give --workload or --rate.
    #[arg(last = true, value_name = "COMMAND", conflicts_with_all = ["drill", "lesson", "class"], help_heading = "Arguments")]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct Lesson {
    /// A name from `raft-lab list lessons`, or a file; by default the first lesson of the course.
    #[arg(default_value = "leader-dies")]
    name: PathBuf,
    #[command(flatten)]
    page: Page,
    #[command(flatten)]
    node: NodeChoice,
    #[command(flatten)]
    security: SecurityArgs,
    /// Seed of all random choices of the lab; drawn by default.
    #[arg(long)]
    seed: Option<u64>,
    /// Record each run in a new folder below this one.
    #[arg(long, value_name = "DIR")]
    runs: Option<PathBuf>,
    #[command(flatten)]
    class: ClassArgs,
}

impl From<Lesson> for Up {
    fn from(Lesson { name, page, node, security, seed, runs, class }: Lesson) -> Self {
        Self {
            members: None,
            page,
            dir: None,
            fresh: false,
            node,
            security,
            seed,
            workload: false,
            no_workload: false,
            rate: None,
            drill: None,
            lesson: Some(name),
            backups: None,
            runs,
            class,
            command: Vec::new(),
        }
    }
}

/// Options that open the lab to a class.
#[derive(Debug, Args)]
#[command(next_help_heading = "A class")]
pub(crate) struct ClassArgs {
    /// Let others watch and vote by a second link; they can change nothing. At a loopback address
    /// (by default 127.0.0.1:7170) it is plain HTTP, for a tunnel. At this machine's address in the
    /// network, such as 192.168.1.5:7170, it is HTTPS.
    #[arg(long, value_name = "ADDRESS:PORT", num_args = 0..=1, default_missing_value = "127.0.0.1:7170", value_parser = socket_address)]
    class: Option<SocketAddr>,
    /// The address that viewers open, such as https://class.example.org: that of your tunnel, or the
    /// name in your certificate.
    #[arg(long, value_name = "URL", requires = "class")]
    class_url: Option<String>,
    /// PEM file with the certificate for HTTPS, and its chain. Without it, the lab signs one itself
    /// if it needs one, and prints its fingerprint; browsers warn about it.
    #[arg(long, value_name = "FILE", requires_all = ["class", "class_key"])]
    class_cert: Option<PathBuf>,
    /// PEM file with the private key of --class-cert.
    #[arg(long, value_name = "FILE", requires = "class_cert")]
    class_key: Option<PathBuf>,
}

impl ClassArgs {
    /// Returns the settings of the class; `None` without `--class`.
    pub(crate) fn options(self) -> Option<ClassOptions> {
        let Self { class, class_url, class_cert, class_key } = self;
        Some(ClassOptions {
            address: class?,
            url: class_url,
            certificate: class_cert.zip(class_key),
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct Attach {
    /// Client URLs of its members, such as http://10.0.0.1:2379,http://10.0.0.2:2379. One is
    /// enough; the others are found through it.
    #[arg(long, value_name = "URL,…", required = true, value_delimiter = ',')]
    pub(crate) endpoints: Vec<String>,
    /// Record the run in a new folder below this one.
    #[arg(long, value_name = "DIR")]
    pub(crate) runs: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) page: Page,
    #[command(flatten)]
    pub(crate) credentials: lab_orchestrator::cli::CredentialFlags,
}

#[derive(Debug, Args)]
pub(crate) struct Replay {
    /// Folder of the run; `last` is the newest one in `runs`.
    #[arg(default_value = LAST_RUN)]
    pub(crate) run: PathBuf,
    #[command(flatten)]
    pub(crate) page: Page,
}

#[derive(Debug, Args)]
pub(crate) struct Do {
    /// Actions as in scenario files, each in quotes, performed in this order. `raft-lab language` lists
    /// them.
    #[arg(required = true, value_name = "ACTION")]
    pub(crate) actions: Vec<lab_scenario::Action>,
    /// Directory of the lab; needed only when several labs run.
    #[arg(long, env = lab_orchestrator::supervisor::DIR_VARIABLE)]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Member {
    #[command(subcommand)]
    pub(crate) order: MemberOrder,
    /// Directory of the lab; needed only when several labs run.
    #[arg(long, env = lab_orchestrator::supervisor::DIR_VARIABLE)]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberOrder {
    /// Start members with their usual flags and directories. It fails if one ends at its start.
    Start {
        /// Members such as m1, and then more flags for them, such as --initial-cluster-state existing.
        #[arg(
            required = true,
            value_name = "MEMBER",
            trailing_var_arg = true,
            allow_hyphen_values = true
        )]
        words: Vec<String>,
    },
    /// Stop members, and wait for their end.
    Stop {
        /// Members such as m1.
        #[arg(required = true, value_name = "MEMBER", value_parser = member_name)]
        members: Vec<MemberNo>,
    },
}

impl TryFrom<MemberOrder> for ServiceOrder {
    type Error = String;

    fn try_from(order: MemberOrder) -> Result<Self, String> {
        match order {
            MemberOrder::Stop { members } => Ok(Self::Stop(members)),
            MemberOrder::Start { mut words } => {
                let first_flag = words.iter().skip(1).position(|word| word.starts_with('-'));
                let flags = words.split_off(first_flag.map_or(words.len(), |at| at + 1));
                let members =
                    words.iter().map(|word| member_name(word)).collect::<Result<_, _>>()?;
                Ok(Self::Start { members, flags })
            }
        }
    }
}

fn member_name(word: &str) -> Result<MemberNo, String> {
    match word.parse() {
        Ok(lab_scenario::Target::Member(member)) if !member.is_program() => Ok(member),
        _ => Err(format!("`{word}` is no member; they are m1 to m9, and their flags come last")),
    }
}

#[derive(Debug, Args)]
pub(crate) struct Env {
    /// Directory of the lab; needed only when several labs run.
    #[arg(long, env = lab_orchestrator::supervisor::DIR_VARIABLE)]
    pub(crate) dir: Option<PathBuf>,
    /// Print the addresses of the client with this name, and add it if it is new. It has links of its
    /// own, for actions such as `isolate NAME` and `lose answer of NAME`.
    #[arg(long, value_name = "NAME", value_parser = lab_scenario::Target::client_name)]
    pub(crate) client: Option<String>,
    /// Print JSON instead of lines for a shell.
    #[arg(long)]
    pub(crate) json: bool,
}

impl From<Page> for PageOptions {
    fn from(page: Page) -> Self {
        let Page { port, host, no_open } = page;
        Self { host, port, open: !no_open }
    }
}

/// Reads the command line of this process. If it asks for help or has a mistake, prints the help or
/// the error and exits.
pub(crate) fn read(commit: Option<&str>) -> Command {
    let words: Vec<_> = std::env::args_os().collect();
    let is_terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    if let Some(command) = drill_to_play(&words).filter(|_| is_terminal) {
        return command;
    }
    let parsed = parse(words.clone());
    if parsed
        .as_ref()
        .is_err_and(|mistake| !matches!(mistake, Mistake::Other(it) if !it.use_stderr()))
    {
        crate::headless::replace_old_junit(&words);
    }
    parsed.unwrap_or_else(|mistake| match mistake {
        Mistake::NoCommand(text) => {
            eprintln!("{text}");
            // The exit code that clap has for every other mistake.
            std::process::exit(2);
        }
        Mistake::Other(error) if error.kind() == ErrorKind::DisplayVersion => {
            // A closed pipe is not an error.
            writeln!(std::io::stdout(), "{error}Git SHA: {}", commit.unwrap_or("unknown")).ok();
            std::process::exit(0);
        }
        Mistake::Other(error) => error.exit(),
    })
}

/// Reads `drill NAME …` as `up --drill NAME …`, if NAME is a built-in drill and `up` has the options.
fn drill_to_play(words: &[OsString]) -> Option<Command> {
    let [program, command, name, options @ ..] = words else { return None };
    // A path is a file, and files are performed with their solution.
    let is_name = command == "drill" && Path::new(name).extension().is_none();
    let drill = BuiltIn::meant_by(Path::new(name), Some(Group::Drills))?.ok();
    drill.filter(|drill| is_name && drill.is_in(Group::Drills))?;
    let up = [program.clone(), "up".into(), "--drill".into(), name.clone()];
    parse(up.into_iter().chain(options.iter().cloned())).ok()
}

/// Why no command is run.
#[derive(Debug)]
enum Mistake {
    /// The command is missing or unknown; the message says what to type.
    NoCommand(String),
    /// Help was asked for, or an option is wrong.
    Other(clap::Error),
}

/// The commands and options, without the parts of their help that `help` adds.
pub(crate) fn program() -> clap::Command {
    CommandLine::command()
}

fn parse(words: impl IntoIterator<Item = OsString>) -> Result<Command, Mistake> {
    let words: Vec<_> = words.into_iter().collect();
    if words.len() < 2 {
        return Err(Mistake::NoCommand(help::first_steps()));
    }
    let mut program = help::with_topics(program());
    let matches = program.try_get_matches_from_mut(&words).map_err(|error| {
        match (error.kind(), error.get(ContextKind::InvalidSubcommand)) {
            (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word))) => {
                Mistake::NoCommand(unknown::message(word, &program))
            }
            _ => Mistake::Other(error),
        }
    })?;
    match CommandLine::from_arg_matches(&matches).map_err(Mistake::Other)?.command {
        Command::Tool(tool) => Ok(Command::Tool(tool.preferring_drills())),
        command => Ok(command),
    }
}

fn socket_address(text: &str) -> Result<SocketAddr, &'static str> {
    text.parse().map_err(|_| "write an IP address and a port, such as 192.168.1.5:7170; a name belongs in --class-url")
}

/// Reads an interval of at least a second.
fn interval(text: &str) -> Result<Duration, String> {
    let interval = node_text::duration::parse(text)?;
    if interval < Duration::from_secs(1) { Err("at least a second".into()) } else { Ok(interval) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Command, Mistake> {
        let words = shlex::split(line).expect("a line of a shell");
        parse(words.into_iter().map(OsString::from))
    }

    #[test]
    fn the_arguments_are_consistent() {
        help::with_topics(program()).debug_assert();
    }

    #[test]
    fn a_time_can_have_several_units() {
        for line in ["up --backups 1m30s", "test --within 1m30s -- ./service"] {
            let parsed = parsed(&format!("raft-lab {line}"));
            assert!(parsed.is_ok(), "{line}: {parsed:?}");
        }
    }

    #[test]
    fn a_proof_on_a_running_cluster_has_no_options_for_members() {
        for options in ["--members 3", "--node raft-node", "--changes 2", "--engine etcd"] {
            let line = format!("raft-lab prove leases --endpoints a:1 {options}");
            assert!(parsed(&line).is_err(), "{line}");
        }
        assert!(parsed("raft-lab prove leases --prefix /mine").is_err(), "there is no cluster");
    }

    #[test]
    fn drill_has_the_options_of_run_and_replay_needs_no_folder() {
        let parsed_as_text = |line: &str| format!("{:?}", parsed(line).expect("a good line"));
        let options = "a.toml --seed 3 --play nothing";
        let (Ok(Command::Tool(Tool::Drill(drill))), Ok(Command::Tool(Tool::Run(run)))) = (
            parsed(&format!("raft-lab drill {options}")),
            parsed(&format!("raft-lab run {options}")),
        ) else {
            panic!("both are commands");
        };
        assert_eq!(format!("{:?}", drill.run), format!("{run:?}"));
        assert_eq!(parsed_as_text("raft-lab replay"), parsed_as_text("raft-lab open last"));
    }

    #[test]
    fn only_a_built_in_drill_without_options_of_run_is_played() {
        for (line, is_played) in [
            ("drill two-disks", true),
            ("drill DR-02 --no-open --seed 1", true),
            ("drill lost-majority", true),
            ("drill lost-majority --new", false),
            ("drill two-disks --every-way", false),
            ("drill two-disks replace", false),
            ("drill scenarios/drills/DR-02-two-disks.toml", false),
            ("drill leader-failure", false),
            ("run two-disks", false),
        ] {
            let words: Vec<_> = format!("raft-lab {line}").split(' ').map(Into::into).collect();
            assert_eq!(drill_to_play(&words).is_some(), is_played, "{line}");
        }
    }

    #[test]
    fn the_examples_in_the_help_are_read() {
        // A script and a backup must exist, and the test itself is a program.
        let script = std::env::current_exe().expect("the test has a path").display().to_string();
        for example in help::examples() {
            let example =
                example.replace("./lost-all.sh", &script).replace("--from /backups", "--from .");
            let start = example.find("raft-lab").expect("it shows this program");
            let line = example[start..].split(['>', ')']).next().unwrap_or_default();
            assert!(parsed(line).is_ok(), "{example}: {:?}", parsed(line));
        }
    }

    #[test]
    fn an_unknown_command_is_explained() {
        let explained = |line| match parsed(line) {
            Err(Mistake::NoCommand(text)) => text,
            other => panic!("{line}: {other:?}"),
        };
        assert!(explained("raft-lab matrx scenarios").contains("raft-lab matrix"));
        assert!(explained("raft-lab").contains("raft-lab lesson"));
    }
}
