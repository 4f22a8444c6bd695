//! The options of a drill with a runbook, and the changes that they make to its scenario.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::Args;
use lab_scenario::{Action, Objective, Scenario, Span, Verb};

/// Name of the step that takes the drill's own backup. `--from` replaces it.
const BACKUP_STEP: &str = "backup";

/// The options that only `raft-lab drill` has.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct RunbookArgs {
    /// Write NAME.sh, a runbook that passes, for you to change.
    #[arg(long, conflicts_with = "solution")]
    pub new: bool,
    /// Begin with this data: a snapshot, or any source that `raft-ctl` restores. The runbook gets a
    /// copy as $BACKUP. No value of it is recorded.
    #[arg(long, value_name = "BACKUP", requires = "solution", value_parser = backup_place)]
    pub from: Option<PathBuf>,
    /// When a bare snapshot was taken, such as 2027-03-02T02:00:00Z or '9 hours ago'.
    #[arg(long, value_name = "TIME", requires = "from", allow_hyphen_values = true)]
    pub taken_at: Option<String>,
    /// File with the private key of an encrypted backup.
    #[arg(long, value_name = "FILE", requires = "from")]
    pub identity: Option<PathBuf>,
    /// The longest time from the disaster until clients write again, such as 5m.
    #[arg(long, value_name = "TIME", requires = "solution", value_parser = objective)]
    pub recovery_time: Option<Span>,
    /// The longest span of writes that may be lost, such as 24h.
    #[arg(long, value_name = "TIME", requires = "solution", value_parser = objective)]
    pub data_loss: Option<Span>,
    /// Number of members, usually 3 or 5.
    #[arg(long, value_name = "COUNT", requires = "solution",
        value_parser = clap::value_parser!(u8).range(3..=9))]
    pub members: Option<u8>,
    /// With --from: record the output of the runbook, of --check and of the members. It can have
    /// your values.
    #[arg(long, requires = "from")]
    pub record_output: bool,
}

/// A user's script, with all that the command line says about its run.
#[derive(Clone, Debug)]
pub(in crate::headless) struct Runbook {
    pub(in crate::headless) script: PathBuf,
    pub(in crate::headless) args: RunbookArgs,
    /// The user's test of the data, a line for `sh`.
    pub(in crate::headless) check: Option<String>,
    /// Whether progress and the script's output are printed.
    pub(in crate::headless) is_verbose: bool,
}

impl Runbook {
    /// Whether outputs and lines that can have the user's values are written to files.
    pub(in crate::headless) fn records_output(&self) -> bool {
        self.args.from.is_none() || self.args.record_output
    }

    /// Whether [`adapt`](Self::adapt) changes a scenario.
    pub(in crate::headless) fn changes_scenario(&self) -> bool {
        let RunbookArgs { from, recovery_time, data_loss, members, .. } = &self.args;
        from.is_some() || recovery_time.is_some() || data_loss.is_some() || members.is_some()
    }

    /// Puts the options into a drill.
    pub(in crate::headless) fn adapt(&self, name: &str, scenario: &mut Scenario) -> Result<()> {
        let RunbookArgs { from, recovery_time, data_loss, members, .. } = &self.args;
        members.iter().for_each(|members| scenario.set_members(*members));
        let units = scenario.cluster.unit_lengths();
        if let Some(within) = *recovery_time {
            scenario.checks.recovery_time = Some(Objective { within: Some(within) });
            // A script that misses the objective still gets its time measured.
            let twice = within.duration(units) * 2;
            if let Some(drill) =
                scenario.drill.as_mut().filter(|it| it.time.duration(units) < twice)
            {
                drill.time = Span::Millis(twice.as_millis().try_into().unwrap_or(u64::MAX));
            }
        }
        if let Some(within) = *data_loss {
            scenario.checks.data_loss = Some(Objective { within: Some(within) });
        }
        if from.is_some() {
            check_takes_backup(name, scenario)?;
            scenario.cluster.tls = true;
            // The step stays, because numbers and names of steps are used elsewhere.
            for step in &mut scenario.steps {
                if step.name.as_deref() == Some(BACKUP_STEP) {
                    step.say = "your backup is at hand".to_owned();
                    step.actions.clear();
                    step.wait_until = None;
                    step.hold = Some(Span::Millis(0));
                }
            }
        }
        Ok(())
    }

    /// Returns the options as words of a command line.
    pub(in crate::headless) fn words(&self) -> Vec<String> {
        let RunbookArgs {
            new: _,
            from,
            taken_at,
            identity,
            recovery_time,
            data_loss,
            members,
            record_output,
        } = &self.args;
        let path = |path: &Path| path.display().to_string();
        let options = [
            ("--solution", Some(path(&self.script))),
            ("--from", from.as_deref().map(path)),
            ("--taken-at", taken_at.clone()),
            ("--identity", identity.as_deref().map(path)),
            ("--recovery-time", recovery_time.map(String::from)),
            ("--data-loss", data_loss.map(String::from)),
            ("--members", members.map(|members| members.to_string())),
            ("--check", self.shown_check()),
        ];
        let given = options.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?]));
        given.flatten().chain(record_output.then(|| "--record-output".to_owned())).collect()
    }

    /// The check as files may have it. Its arguments can be the values that it expects.
    pub(super) fn shown_check(&self) -> Option<String> {
        let line = self.check.as_deref()?.trim();
        Some(match line.split_once(char::is_whitespace) {
            Some((program, _)) if !self.records_output() && !program.contains('=') => {
                format!("{program} …")
            }
            Some(_) if !self.records_output() => "…".to_owned(),
            Some(_) | None => lab_core::terminal::without_passwords(line),
        })
    }
}

/// Refuses a drill that cannot begin with a backup. Beside a user's data, the lab reads only the keys
/// of the plain workload.
fn check_takes_backup(name: &str, scenario: &Scenario) -> Result<()> {
    let cluster = &scenario.cluster;
    ensure!(cluster.hold_back.is_empty(), "use --from: {name} begins before the cluster has data");
    let after = scenario.drill.iter().flat_map(|drill| &drill.after);
    let mut actions = scenario.steps.iter().chain(after).flat_map(|step| {
        let lists =
            step.one_of.iter().chain(&step.together).chain(step.mix.iter().map(|mix| &mix.of));
        step.actions.iter().chain(lists.flatten())
    });
    let has_other_keys = actions
        .any(|action: &Action| matches!(action.verb(), Verb::Put { .. } | Verb::Write(_)))
        || scenario.workload.as_ref().is_some_and(|workload| workload.rate > 0);
    let has_programs = cluster.kubernetes || !scenario.programs.is_empty();
    ensure!(
        !has_other_keys && !has_programs,
        "use --from: {name} has programs, `put` actions or a workload with `rate`; take a standard \
         disaster, such as lost-majority"
    );
    Ok(())
}

fn objective(text: &str) -> Result<Span, String> {
    text.parse().map_err(|_| "write it like 90s, 5m or 24h; the largest unit is the hour".into())
}

/// Reads the value of `--from`: a path, or an address such as `s3://bucket/prefix`.
fn backup_place(text: &str) -> Result<PathBuf, String> {
    if !text.contains("://") {
        std::fs::metadata(text).map_err(|error| error.to_string())?;
    }
    Ok(text.into())
}

/// Reads the value of `--solution`. The script runs in another folder, so its path is made absolute.
pub(in crate::headless) fn script_path(text: &str) -> Result<PathBuf, String> {
    let path = std::path::absolute(text).map_err(|error| error.to_string())?;
    if !path.is_file() {
        return Err("there is no such file; `raft-lab drill NAME --new` writes a runbook".into());
    }
    let mut start = Vec::new();
    // A file that cannot be read is reported when it is started.
    File::open(&path).and_then(|file| file.take(256).read_to_end(&mut start)).ok();
    let first_line = start.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if !first_line.starts_with(b"\x7fELF") && first_line.ends_with(b"\r") {
        return Err(
            "its lines end with CRLF, which a shell cannot run; run `dos2unix` on it".into()
        );
    }
    if [&b"\xef\xbb\xbf"[..], b"\xff\xfe"].iter().any(|mark| start.starts_with(mark)) {
        return Err(
            "it begins with a byte order mark, which a shell cannot run; run `dos2unix` on it"
                .into(),
        );
    }
    rustix::fs::access(&path, rustix::fs::Access::EXEC_OK)
        .map_err(|_| "the file is not executable; run `chmod +x` on it")?;
    Ok(path)
}
