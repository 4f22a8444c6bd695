//! Decides whether a scenario may start its programs. No other code takes commands from a file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use lab_protocol::{CopySettings, MemberNo};
use lab_scenario::{Program, Restart, Scenario, Span};

use super::declarations;
use lab_orchestrator::supervisor::ProgramPlan;

/// The variables that the lab replaces in the arguments of a command, besides `$M1` to `$M9`.
const VARIABLES: [&str; 11] = [
    "ENDPOINTS",
    "ENDPOINT_URLS",
    "COPY",
    "COPY_NUMBER",
    "COPY_DIR",
    "ETCDCTL_CACERT",
    "ETCDCTL_CERT",
    "ETCDCTL_KEY",
    "ETCDCTL_USER",
    "LAB_USER",
    "LAB_PASSWORD",
];

/// The programs that the command line allows, and its settings for them.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Your own program")]
pub(crate) struct ProgramArgs {
    /// Run the commands that the files have in [[program]]. They have your rights, so read them
    /// first.
    #[arg(long)]
    allow_programs: bool,
    /// A key that your program follows, and a value that it accepts. Repeat it for more values and
    /// more keys. The lab stores the first values before the start, and later changes and deletes
    /// these keys.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    put: Vec<(String, String)>,
    /// A key that does not exist at the start, below a prefix that your program follows. The
    /// action `create key` stores it.
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    put_new: Vec<(String, String)>,
    /// A line for `sh` that tests what a copy really serves, and ends with 0. It gets the copy's
    /// variables, $KEY and $VALUE for each key, and $LEADER.
    #[arg(long, value_name = "LINE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    check: Option<String>,
    /// Start a copy again one second after it has ended, as a service manager does.
    #[arg(long, value_name = "WHEN", ignore_case = true)]
    restart: Option<RestartWord>,
    /// Exit codes that are allowed besides 0, such as 1,5.
    #[arg(long, value_name = "CODES", value_delimiter = ',', value_parser = exit_code)]
    exit_codes: Vec<u8>,
    /// Like --users, but your program logs in with a password: $ETCDCTL_USER.
    #[arg(long)]
    pub(super) passwords: bool,
    /// Your program, for a file whose [[program]] has no command. It gets $ENDPOINTS, also in an
    /// argument.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// The values of `--restart`.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(super) enum RestartWord {
    #[value(alias = "never")]
    No,
    #[value(alias = "OnFailure", alias = "on_failure")]
    OnFailure,
    Always,
}

impl From<RestartWord> for Restart {
    fn from(word: RestartWord) -> Self {
        match word {
            RestartWord::No => Self::No,
            RestartWord::OnFailure => Self::OnFailure,
            RestartWord::Always => Self::Always,
        }
    }
}

pub(super) fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) =
        text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("write KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

pub(super) fn exit_code(text: &str) -> Result<u8, &'static str> {
    text.trim().parse().or(Err("an exit code is 0 to 255; after signal N it is 128 + N"))
}

impl ProgramArgs {
    /// The arguments of `raft-lab test`, which puts all its options into the scenario.
    pub(super) fn of_test(command: Vec<String>) -> Self {
        Self { allow_programs: true, command, ..Self::default() }
    }

    /// Takes the line of `--check` away, for a drill without programs.
    pub(super) fn take_check(&mut self) -> Option<String> {
        self.check.take()
    }

    /// Whether the command line has a program or a check.
    pub(super) fn has_own_command(&self) -> bool {
        !self.command.is_empty() || self.check.is_some()
    }

    /// Returns the copies that a scenario starts. `within` is the user's time for a recovery.
    pub(super) fn plans(
        &self,
        file: &Path,
        scenario: &Scenario,
        within: Option<Span>,
    ) -> Result<BTreeMap<MemberNo, ProgramPlan>> {
        let shown = file.display();
        ensure!(
            self.command.is_empty() || scenario.programs.iter().any(|it| it.command.is_none()),
            "use the command after `--`: {shown} has no [[program]] that takes it; \
             `raft-lab test` needs no file"
        );
        if let Some(option) = self.options().first().filter(|_| scenario.programs.is_empty()) {
            bail!("use {option}: {shown} has no [[program]]");
        }
        let within = within.unwrap_or(declarations::WITHIN).millis(scenario.cluster.unit_lengths());
        let mut plans = BTreeMap::new();
        for (copy, program) in scenario.copies() {
            let mut lines = program.command.iter().chain(&program.check).chain(&program.always);
            if let Some(line) = lines.next().filter(|_| !self.allow_programs) {
                bail!(
                    "perform {shown}: it would run {line:?} with your rights; if you trust all its \
                     commands, add --allow-programs"
                );
            }
            let (line, folder) = match &program.command {
                Some(line) => (line.clone(), std::path::absolute(file)?.with_file_name("")),
                None if self.command.is_empty() => bail!(
                    "perform {shown}: it tests your program, so add `-- COMMAND`. {}",
                    lab_orchestrator::cli::printable(&scenario.about)
                ),
                None => (shell_line(&self.command)?, PathBuf::from(".")),
            };
            // The options are for the command after `--`; without one, for all programs.
            let none = Self::default();
            let is_meant = !program.helper && self.command.is_empty() == program.command.is_some();
            let options = if is_meant { self } else { &none };
            let check = options.check.clone().or(program.check.clone());
            let mut settings =
                CopySettings { has_check: check.is_some(), ..options.settings(program) };
            let declared = declarations::of_copy(program, copy, within);
            declarations::complete_keys(&mut settings, &declared.follows, copy);
            if let Some(key) = settings.new_keys.keys().find(|key| settings.keys.contains_key(*key))
            {
                bail!(
                    "use {key:?} as a new key: the lab stores it before the start; take another name"
                );
            }
            plans.insert(
                copy,
                ProgramPlan {
                    name: program.name.clone(),
                    line,
                    folder,
                    check,
                    settings: Some(settings),
                    declarations: Some(declared),
                    always: program.always.clone(),
                },
            );
        }
        Ok(plans)
    }

    /// Adds the options to the settings in the file.
    fn settings(&self, program: &Program) -> CopySettings {
        let restart = self.restart.map_or(program.restart, Restart::from);
        let mut keys = if self.put.is_empty() { program.keys.clone() } else { BTreeMap::new() };
        for (key, value) in &self.put {
            keys.entry(key.clone()).or_default().push(value.clone());
        }
        let new_keys = match self.put.is_empty() && self.put_new.is_empty() {
            true => program.new_keys.clone(),
            false => self.put_new.iter().cloned().collect(),
        };
        CopySettings {
            restarts_on_failure: restart != Restart::No,
            restarts_on_success: restart == Restart::Always,
            exit_codes: program
                .exit_codes
                .iter()
                .chain(&self.exit_codes)
                .map(|it| i32::from(*it))
                .collect(),
            keys,
            new_keys,
            ..CopySettings::default()
        }
    }

    /// Returns the options for a program as words of a command line.
    fn options(&self) -> Vec<String> {
        let restart = self.restart.and_then(|word| clap::ValueEnum::to_possible_value(&word));
        let puts = self.put.iter().map(|(key, value)| ("--put", format!("{key}={value}")));
        let all = puts
            .chain(self.put_new.iter().map(|(key, value)| ("--put-new", format!("{key}={value}"))))
            .chain(self.check.clone().map(|line| ("--check", line)))
            .chain(restart.map(|word| ("--restart", word.get_name().to_owned())))
            .chain(self.exit_codes.iter().map(|code| ("--exit-codes", code.to_string())));
        let words = all.flat_map(|(option, value)| [option.to_owned(), value]);
        words.chain(self.passwords.then(|| "--passwords".to_owned())).collect()
    }

    /// Returns these arguments as they were given.
    pub(super) fn words(&self) -> impl Iterator<Item = String> {
        let allow = self.allow_programs.then(|| "--allow-programs".to_owned());
        let before_command = self.command.first().map(|_| "--".to_owned());
        allow.into_iter().chain(self.options()).chain(before_command).chain(self.command.clone())
    }
}

/// Returns the line for `sh` that runs a command. The lab's variables in its words are replaced, so
/// that `--endpoints '$ENDPOINTS'` needs no wrapper. A word with white space is a script, and stays.
fn shell_line(command: &[String]) -> Result<String> {
    let mut line = "exec".to_owned();
    for word in command {
        line.push(' ');
        let mut rest = word.as_str();
        while let Some((before, name, after)) =
            next_variable(rest).filter(|_| !word.contains(char::is_whitespace))
        {
            line += &format!(
                "{}\"${{{name}}}\"",
                shlex::try_quote(before).context("quote the command")?
            );
            rest = after;
        }
        line += &shlex::try_quote(rest).context("quote the command")?;
    }
    Ok(line)
}

/// Splits a text at its first `$NAME` or `${NAME}` of the lab.
fn next_variable(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices('$').find_map(|(at, _)| {
        let rest = &text[at + 1..];
        let (name, after) = match rest.strip_prefix('{') {
            Some(braced) => braced.split_once('}')?,
            None => rest.split_at(
                rest.find(|it: char| !it.is_ascii_alphanumeric() && it != '_')
                    .unwrap_or(rest.len()),
            ),
        };
        let is_member = matches!(name.as_bytes(), [b'M', b'1'..=b'9']);
        (is_member || VARIABLES.contains(&name)).then_some((&text[..at], name, after))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_variables_of_the_lab_are_replaced_in_a_command() {
        let words =
            ["printf", "%s|", "--a=$ENDPOINTS", "$HOME;${M1}x$M12", "echo $COPY", "", "$(id)"];
        let line = shell_line(&words.map(str::to_owned)).expect("a line");
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &line]).envs([("ENDPOINTS", "a b"), ("M1", "$M2"), ("COPY", "p1")]);
        let printed = String::from_utf8(shell.output().expect("sh runs").stdout).expect("text");
        assert_eq!(printed, "--a=a b|$HOME;$M2x$M12|echo $COPY||$(id)|");
    }
}
