//! The options of `raft-lab test`, and the mistakes in them that are found before the first run.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::builder::NonEmptyStringValueParser as NonEmpty;
use clap::{Args, ValueEnum as _};
use lab_scenario::{Program, Restart, Span};

use crate::headless::programs::{RestartWord, exit_code, pair};
use lab_orchestrator::cli::NodeChoice;
use lab_orchestrator::engine::EngineName;
use lab_orchestrator::security::SecurityArgs;
use lab_orchestrator::supervisor::quoted;

const DECLARATIONS: &str = "What your program does";

/// An example of a check for `--follows`.
pub(super) const FOLLOWS_CHECK: &str = r#"test "$(curl -s "localhost:8080/$KEY")" = "$VALUE""#;

/// An example of a check for `--writes`.
pub(super) const WRITES_CHECK: &str = r#"cd "$COPY_DIR" && ! grep -vxFf handled submitted"#;

/// Test your own program.
#[derive(Clone, Debug, Args)]
pub(crate) struct TestArgs {
    /// It follows the keys below this prefix: each change must reach it in time. Needs --check.
    #[arg(long, value_name = "PREFIX", help_heading = DECLARATIONS)]
    pub(super) follows: Vec<String>,
    /// Its copies hold a lock or elect a leader: after each fault, a connected one must hold it in
    /// time. The holder has its lease on this key, or on the oldest key below it.
    #[arg(long, value_name = "KEY", value_parser = NonEmpty::new(), help_heading = DECLARATIONS)]
    pub(super) lock: Option<String>,
    /// Only the holder of the lock may write below this prefix.
    #[arg(long, value_name = "PREFIX", requires = "lock", help_heading = DECLARATIONS)]
    pub(super) guards: Vec<String>,
    /// It registers this key with a lease: the key must be back in time after its loss. If the key
    /// ends with an id, give its beginning.
    #[arg(long, value_name = "KEY", value_parser = NonEmpty::new(), help_heading = DECLARATIONS)]
    pub(super) keeps: Vec<String>,
    /// It must not lose or repeat a write below this prefix: the lab loses requests and answers
    /// there, lets members fail, and with --restart kills it. Needs --check or --always.
    #[arg(long, value_name = "PREFIX", help_heading = DECLARATIONS)]
    pub(super) writes: Vec<String>,
    /// A line for `sh` that must end with 0 soon after each change, takeover or loss. It runs for each
    /// copy, with its variables, $KEY and $VALUE for each key, and $LEADER.
    #[arg(long, value_name = "LINE", value_parser = NonEmpty::new(), help_heading = DECLARATIONS)]
    pub(super) check: Option<String>,
    /// A line for `sh` that must end with 0 all the time, also during a fault. It runs for each copy,
    /// with its variables.
    #[arg(long, value_name = "LINE", value_parser = NonEmpty::new(), help_heading = DECLARATIONS)]
    pub(super) always: Option<String>,
    /// Perform only this situation, such as app-lost-lease. Repeat it for more.
    #[arg(long, value_name = "SITUATION", value_delimiter = ',')]
    pub(super) only: Vec<String>,
    /// A key that the lab stores before the start. Below --follows it later changes and deletes these
    /// keys: give one key with two values, and a second key.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    pub(super) put: Vec<(String, String)>,
    /// A key below --follows that the lab creates later.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair, requires = "follows")]
    pub(super) put_new: Vec<(String, String)>,
    /// The time for a recovery, such as 60s; 30s by default. For a lock or a registration, the TTL of
    /// its lease is added.
    #[arg(long, value_name = "TIME")]
    pub(super) within: Option<Span>,
    /// Start a copy again one second after its end, as a service manager does. The default is
    /// `always` with --lock, and `no` without it.
    #[arg(long, value_name = "WHEN", ignore_case = true)]
    restart: Option<RestartWord>,
    /// Exit codes with which a copy may end by itself, besides 0, such as 1,5.
    #[arg(long, value_name = "CODES", value_delimiter = ',', value_parser = exit_code)]
    exit_codes: Vec<u8>,
    /// Number of situations that run side by side. Give more than one only if your program has no
    /// fixed port and no fixed file.
    #[arg(long, value_name = "N", default_value_t = 1,
        value_parser = clap::value_parser!(u8).range(1..=16))]
    pub(super) jobs: u8,
    #[command(flatten)]
    pub(super) node: NodeChoice,
    #[command(flatten)]
    pub(super) security: SecurityArgs,
    /// Like --users, but your program logs in with a password: $ETCDCTL_USER. Adds the situation
    /// app-token-expires to those of --follows.
    #[arg(long, help_heading = "Members")]
    pub(super) passwords: bool,
    /// Seed of the lab's random choices; drawn by default.
    #[arg(long)]
    pub(super) seed: Option<u64>,
    /// Folder for recordings, one folder a situation.
    #[arg(long, value_name = "DIR", default_value = "runs", help_heading = "Results")]
    pub(super) runs: PathBuf,
    /// Print the reports as JSON (also when the output is not a terminal).
    #[arg(long, help_heading = "Results")]
    pub(super) json: bool,
    /// Also write the reports to this file as JUnit XML: a suite for each situation.
    #[arg(long, value_name = "FILE", help_heading = "Results")]
    pub(super) junit: Option<PathBuf>,
    /// Your program. It must connect to $ENDPOINTS, which the lab also replaces in an argument.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(super) command: Vec<String>,
}

impl TestArgs {
    /// Whether a declaration chooses situations.
    pub(super) fn has_declarations(&self) -> bool {
        self.lock.is_some()
            || [&self.follows, &self.keeps, &self.writes].iter().any(|all| !all.is_empty())
    }

    /// Says which check is missing, with an example.
    pub(super) fn missing_check(&self) -> Option<String> {
        if !self.follows.is_empty() && self.check.is_none() {
            return Some(format!(
                "--follows needs a check: calls show that a change arrived, but not that the program \
                 uses it. Add a line for `sh` that asks the program, such as\n  --check '{FOLLOWS_CHECK}'"
            ));
        }
        (!self.writes.is_empty() && self.check.is_none() && self.always.is_none()).then(|| {
            format!(
                "--writes needs a check: calls do not show whether a write was lost or repeated. Add a \
                 line for `sh` that compares the program's results, such as\n  --check '{WRITES_CHECK}'"
            )
        })
    }

    /// The settings that the program has in every situation.
    pub(super) fn program(&self) -> Program {
        let mut keys: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (key, value) in &self.put {
            keys.entry(key.clone()).or_default().push(value.clone());
        }
        // Many programs exit when they lose their lock.
        let usual = if self.lock.is_some() { Restart::Always } else { Restart::No };
        Program {
            restart: self.restart.map_or(usual, Restart::from),
            exit_codes: self.exit_codes.clone(),
            keys,
            new_keys: self.put_new.iter().cloned().collect(),
            check: self.check.clone(),
            always: self.always.clone(),
            ..Program::default()
        }
    }

    /// Returns these arguments as a line for a shell, with `more` before the command.
    pub(super) fn command_line(&self, more: &[String]) -> String {
        let mut words: Vec<OsString> = vec!["raft-lab".into(), "test".into()];
        let mut add = |option: &str, values: Vec<OsString>| {
            words.extend(values.into_iter().flat_map(|value| [option.into(), value]));
        };
        let texts = |all: &[String]| all.iter().map(OsString::from).collect();
        let pairs = |all: &[(String, String)]| {
            all.iter().map(|(key, value)| format!("{key}={value}").into()).collect()
        };
        add("--follows", texts(&self.follows));
        add("--lock", texts(self.lock.as_slice()));
        add("--guards", texts(&self.guards));
        add("--keeps", texts(&self.keeps));
        add("--writes", texts(&self.writes));
        add("--check", texts(self.check.as_slice()));
        add("--always", texts(self.always.as_slice()));
        add("--put", pairs(&self.put));
        add("--put-new", pairs(&self.put_new));
        add("--within", self.within.iter().map(|span| span.to_string().into()).collect());
        let restart = self.restart.and_then(|word| word.to_possible_value());
        add("--restart", restart.iter().map(|word| word.get_name().into()).collect());
        add("--exit-codes", self.exit_codes.iter().map(|code| code.to_string().into()).collect());
        let NodeChoice { engine, etcd, node, node_args } = &self.node;
        add("--etcd", Vec::from_iter((*engine == EngineName::Etcd).then(|| etcd.into())));
        add("--node", node.iter().map(OsString::from).collect());
        add("--node-arg", node_args.clone());
        let flags = [
            ("--tls", self.security.tls),
            ("--users", self.security.users),
            ("--passwords", self.passwords),
        ];
        words.extend(flags.iter().filter(|(_, is_given)| *is_given).map(|(flag, _)| flag.into()));
        words.extend(more.iter().map(OsString::from));
        words.push("--".into());
        words.extend(self.command.iter().map(OsString::from));
        Vec::from_iter(words.iter().map(|word| quoted(Path::new(word)))).join(" ")
    }
}
