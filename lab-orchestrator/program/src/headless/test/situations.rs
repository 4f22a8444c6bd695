//! The situations of `raft-lab test`, and the choice among them.
//!
//! Each is a built-in scenario, whose `[[program]]` is replaced.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use lab_scenario::{Program, Restart, Scenario, Span, check_file};

use super::args::TestArgs;
use crate::headless::declarations::WITHIN;
use crate::headless::performance::{Performance, TestSource};
use crate::headless::programs::ProgramArgs;
use lab_orchestrator::cli::numeric_flag;
use lab_orchestrator::scenario::{BuiltIn, Play};

/// The situation that fits only a program with a login.
const WITH_LOGIN: &str = "app-token-expires";

/// The situation that fits only a program that is started again.
const WITH_RESTART: &str = "app-killed-writer";

/// The situation that only `--check` judges. `--always` does not run in it: the check of a writer
/// usually reads etcd, and that fails during an election.
const WITH_ELECTIONS: &str = "app-failing-member";

/// The declaration that a situation tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Follows,
    Lock,
    Keeps,
    Writes,
    /// The lab only watches the program.
    Nothing,
}

/// One scenario for a user's program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub(super) name: &'static str,
    subject: Subject,
}

const fn situation(name: &'static str, subject: Subject) -> Situation {
    Situation { name, subject }
}

const ALL: [Situation; 16] = [
    situation("app-change-after-read", Subject::Follows),
    situation("app-transaction", Subject::Follows),
    situation("app-compacted-watch", Subject::Follows),
    situation("app-dead-endpoint", Subject::Follows),
    situation("app-no-leader", Subject::Follows),
    situation("app-silent-watch", Subject::Follows),
    situation("app-revision-goes-back", Subject::Follows),
    situation(WITH_LOGIN, Subject::Follows),
    situation("app-waiting-candidate", Subject::Lock),
    situation("app-lost-lease", Subject::Lock),
    situation("app-paused-lock-holder", Subject::Lock),
    situation("app-lost-registration", Subject::Keeps),
    situation("app-deleted-registration", Subject::Keeps),
    situation("app-unknown-outcome", Subject::Writes),
    situation(WITH_ELECTIONS, Subject::Writes),
    situation(WITH_RESTART, Subject::Writes),
];

/// The run without faults, from which declarations are suggested.
pub(super) const WATCHING: Situation = situation("app-watched", Subject::Nothing);

impl Subject {
    fn option(self) -> &'static str {
        match self {
            Self::Follows => "--follows PREFIX",
            Self::Lock => "--lock KEY",
            Self::Keeps => "--keeps KEY",
            Self::Writes => "--writes PREFIX",
            Self::Nothing => "",
        }
    }

    /// Returns the program with this declaration only. The others have their own situations.
    fn program(self, args: &TestArgs) -> Program {
        let program = args.program();
        match self {
            Self::Follows => Program { follows: args.follows.clone(), ..program },
            Self::Lock => {
                Program { lock: args.lock.clone(), guards: args.guards.clone(), ..program }
            }
            Self::Keeps => Program { keeps: args.keeps.clone(), ..program },
            Self::Writes => Program { writes: args.writes.clone(), ..program },
            Self::Nothing => Program { check: None, always: None, ..program },
        }
    }

    fn is_declared(self, args: &TestArgs) -> bool {
        match self {
            Self::Follows => !args.follows.is_empty(),
            Self::Lock => args.lock.is_some(),
            Self::Keeps => !args.keeps.is_empty(),
            Self::Writes => !args.writes.is_empty(),
            Self::Nothing => true,
        }
    }
}

/// Returns the situations that the options ask for.
///
/// # Errors
/// `--only` names no situation, or one whose declaration is missing.
pub(super) fn choose(args: &TestArgs) -> Result<Vec<Situation>, String> {
    let mut named = Vec::new();
    for word in args.only.iter().filter(|word| !word.trim().is_empty()) {
        let situation = Situation::named(word).ok_or_else(|| {
            format!(
                "there is no situation `{word}`; there are {}",
                ALL.map(|it| it.name).join(", ")
            )
        })?;
        if !situation.subject.is_declared(args) {
            return Err(format!("{} needs {}", situation.name, situation.subject.option()));
        }
        named.push(situation.name);
    }
    let is_wanted = |situation: &Situation| match named.is_empty() {
        true => situation.fits(args),
        false => named.contains(&situation.name),
    };
    Ok(ALL.into_iter().filter(is_wanted).collect())
}

impl Situation {
    /// Finds a situation, in any letter case, and also without `app-`.
    fn named(word: &str) -> Option<Self> {
        let word = word.trim().to_lowercase().replace([' ', '_'], "-");
        ALL.into_iter().find(|it| it.name == word || it.name.strip_prefix("app-") == Some(&word))
    }

    /// Whether it is performed without `--only`.
    fn fits(self, args: &TestArgs) -> bool {
        self.subject.is_declared(args)
            && match self.name {
                WITH_LOGIN => args.passwords,
                WITH_RESTART => args.program().restart != Restart::No,
                WITH_ELECTIONS => args.check.is_some(),
                _ => true,
            }
    }

    /// Returns the run of this situation with the user's program.
    pub(super) fn performance(self, args: &TestArgs, seed: u64) -> Result<Performance> {
        let file = PathBuf::from(format!("{}.toml", self.name));
        let text = match self.subject {
            Subject::Nothing => include_bytes!("app-watched.toml").into(),
            _ => BuiltIn::named(self.name).with_context(|| format!("find {}", self.name))?.bytes(),
        };
        let scenario = check_file(&file, &text)?.scenario;
        let wanted = if args.guards.is_empty() { "lock" } else { "guards" };
        let variant = scenario.variants.iter().find(|variant| variant.name == *wanted);
        let mut chosen = variant.map_or_else(|| scenario.clone(), |variant| scenario.with(variant));
        for program in &mut chosen.programs {
            *program = Program { copies: program.copies, ..self.subject.program(args) };
            program.always.take_if(|_| self.name == WITH_ELECTIONS && args.check.is_some());
        }
        set_cluster(&mut chosen, args);
        let only = Self::named(self.name).map(|it| ["--only".to_owned(), it.name.to_owned()]);
        let command = args.command_line(only.as_slice().as_flattened());
        Ok(Performance {
            file,
            name: self.name.to_owned(),
            variant: variant.map(|variant| variant.name.clone()),
            scenario: chosen,
            play: Play::Solution,
            runbook: None,
            programs: ProgramArgs::of_test(args.command.clone()),
            seed,
            within: Some(args.within.unwrap_or(WITHIN)),
            without_faults: false,
            second_client: false,
            test: Some(TestSource { text, command }),
        })
    }
}

fn set_cluster(scenario: &mut Scenario, args: &TestArgs) {
    let cluster = &mut scenario.cluster;
    let given = |flag| numeric_flag(&args.node.node_args, flag);
    cluster.election_timeout =
        given("election-timeout").map_or(cluster.election_timeout, Span::Millis);
    cluster.heartbeat = given("heartbeat-interval").map_or(cluster.heartbeat, Span::Millis);
    args.security.add_to(cluster);
    cluster.passwords |= args.passwords;
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command, FromArgMatches as _};

    use super::*;
    use lab_orchestrator::scenario::Group;

    fn args(options: &str) -> TestArgs {
        let line = format!("test {options} -- ./service");
        let matches =
            TestArgs::augment_args(Command::new("test")).get_matches_from(line.split(' '));
        TestArgs::from_arg_matches(&matches).expect("these arguments are sound")
    }

    fn chosen(options: &str) -> Result<String, String> {
        let names = choose(&args(options))?.into_iter().map(|it| it.name.replace("app-", ""));
        Ok(Vec::from_iter(names).join(" "))
    }

    #[test]
    fn the_declarations_choose_the_situations() {
        assert_eq!(
            chosen("--keeps a --writes b"),
            Ok("lost-registration deleted-registration unknown-outcome".into())
        );
        assert_eq!(
            chosen("--writes b --check true --restart on-failure"),
            Ok("unknown-outcome failing-member killed-writer".into())
        );
        assert!(chosen("--follows a/").is_ok_and(|all| !all.contains("token")));
        assert!(chosen("--follows a/ --passwords").is_ok_and(|all| all.contains("token")));
        assert_eq!(chosen("--lock a --only Lost_Lease,,app-lost-lease"), Ok("lost-lease".into()));
        assert_eq!(
            chosen("--lock a --only no-leader"),
            Err("app-no-leader needs --follows PREFIX".into())
        );
        assert!(chosen("--lock a --only x").is_err_and(|why| why.contains("app-lost-lease")));
    }

    #[test]
    fn each_file_of_a_situation_is_in_the_list() {
        let files = BuiltIn::all().into_iter().filter(|file| file.is_in(Group::Situations));
        let mut names = ALL.map(|situation| situation.name);
        names.sort_unstable();
        assert_eq!(Vec::from_iter(files.map(|file| file.name().to_owned())), names);
    }

    #[test]
    fn each_situation_gets_its_own_declaration() {
        let args = args("--follows a/ --lock b --guards c/ --keeps d --writes e/ --check true");
        for situation in ALL.into_iter().chain([WATCHING]) {
            let performance = situation.performance(&args, 1).expect("a sound file");
            let [program] = &performance.scenario.programs[..] else { panic!("one program") };
            let first = program.declarations().next().unwrap_or_default();
            assert!(situation.subject.option().contains(first), "{situation:?}");
        }
    }
}
