//! `snapshot save --data-dir`: the state of a stopped member, an earlier one, or a salvage.

use std::io::Write;
use std::path::{Path, PathBuf};

use node_recover::Meter;
use node_recover::archive::When;
use node_recover::etcd::{Found, Salvaged};
use node_restore::report::Damage;

use super::source::{self, OpenBackups};
use crate::args::Save;
use crate::commands::Context;
use crate::commands::long_work::LongWork;
use crate::commands::snapshot::{self, failed};
use crate::commands::stopped_member::{Reading, StoppedMember, member_dir};
use crate::failure::{Failure, print_error};
use crate::quote::shell_word;

/// `snapshot save`, also of a running member.
pub(crate) async fn save(context: &Context, args: &Save) -> Result<(), Failure> {
    let Some(data_dir) = &args.data_dir else {
        if args.has_directory_flags() {
            return Err(Failure::bad_args(
                "--committed-only, --wal-dir, --disputed, --backup, --to-revision, --salvage and \
                 --member need --data-dir",
            ));
        }
        return snapshot::save_from_cluster(context, args).await;
    };
    refuse_to_replace(args, Path::new(data_dir))?;
    let write = async |part: &Path| {
        let work = LongWork::begin()?;
        let saved = write_file(Path::new(data_dir), args, part, &work.meter);
        // A search can have passed over the best file.
        let saved = work.check_own_trouble().and(saved);
        print_error(&work.end(saved.map_err(|failure| failed(failure.text)))?);
        Ok(())
    };
    snapshot::save_with(context, args, write).await
}

/// Fails if the snapshot would be among the member's files, or replace a file with content. The
/// member's files can be worse than at an earlier run. Only the `.part` file of a killed run is
/// replaced, unless it is a named backup.
fn refuse_to_replace(args: &Save, data_dir: &Path) -> Result<(), Failure> {
    let existing = |path: &Path| {
        let has_content = path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0);
        path.canonicalize().ok().filter(|_| has_content && path != "-" && path != "/dev/stdout")
    };
    let Some(name) = args.file.words.first().map(Path::new) else { return Ok(()) };
    let folder = std::path::absolute(name).ok().and_then(|path| path.parent()?.canonicalize().ok());
    let input = member_dir(data_dir).and_then(|dir| dir.canonicalize().ok());
    if name != "-" && folder.zip(input).is_some_and(|(folder, input)| folder.starts_with(input)) {
        return Err(failed(
            "the snapshot would be among the member's own files: name another place",
        ));
    }
    let backups = Vec::from_iter(args.directory.backup.iter().filter_map(|path| existing(path)));
    let part = name.with_added_extension("part");
    let replaced = match existing(name) {
        Some(_) => name,
        None if existing(&part).is_some_and(|part| backups.contains(&part)) => &part,
        None => return Ok(()),
    };
    Err(failed(format!(
        "{} exists, and can be the only copy of some keys: rename it, or save to another name",
        replaced.display()
    )))
}

/// Writes the snapshot to the file `part`, and syncs the file. Returns a description of its content.
fn write_file(data_dir: &Path, args: &Save, part: &Path, meter: &Meter) -> Result<String, Failure> {
    let member = StoppedMember::find(data_dir, &args.directory)?;
    if let Some(expected) = args.member {
        check_member(&member, expected, meter)?;
    }
    snapshot::write_part(part, |file| {
        if let Some(revision) = args.to_revision {
            let moment =
                source::open_member(&member, &args.directory, When::Revision(revision), meter)?;
            let warnings = moment.warnings.iter().map(|warning| format!("Warning: {warning}\n"));
            let text = warnings.collect::<String>()
                + &format!("The keys of revision {revision}. Users and roles are the newest ones.");
            moment.write(file)?;
            return Ok(text);
        }
        save_best(&member, args, meter, file)
    })
}

/// Writes the result of the search. Returns a description of its content.
fn save_best(
    member: &StoppedMember<'_>,
    args: &Save,
    meter: &Meter,
    out: &mut dyn Write,
) -> Result<String, Failure> {
    let backups = match args.salvage {
        true => OpenBackups::for_salvage(&args.directory, meter)?,
        false => OpenBackups::of_flags(&args.directory, meter)?,
    };
    let reading = Reading {
        committed_only: args.committed_only,
        skips_disputed: args.salvage,
        prefers_salvage: args.salvage,
        ..backups.reading()
    };
    if let Some(summary) = member.save_if_sound(&reading, meter, out)? {
        return Ok(summary);
    }
    let (summary, report) = match member.search(&reading, meter)? {
        Found::Replayed(mut rescued) => {
            rescued.write(out)?;
            (rescued.report.summary(args.committed_only), rescued.report)
        }
        Found::Exported(report, backup) => {
            (member.save(&Reading { backups: backup.as_slice(), ..reading }, meter, out)?, *report)
        }
        Found::Salvaged(salvaged) if !args.salvage => {
            return Err(needs_salvage(&salvaged, args));
        }
        Found::Salvaged(mut salvaged) => {
            let password = new_password()?;
            salvaged.write(&password, out)?;
            return Ok(describe(&salvaged, &password));
        }
    };
    Ok(match args.salvage && report.damage.iter().any(Damage::may_lose_entries) {
        true => summary + "\nThis is NOT complete: the newest writes can be missing with the log.",
        false => summary,
    })
}

/// Returns the refusal to write a salvage that was not asked for, with the command that writes it.
fn needs_salvage(salvaged: &Salvaged, args: &Save) -> Failure {
    let Save { data_dir, committed_only, directory, file, .. } = args;
    let mut command = "raft-ctl snapshot save".to_owned();
    let flags = [
        ("--data-dir", &Vec::from_iter(data_dir.iter().map(PathBuf::from))[..]),
        ("--wal-dir", directory.wal_dir.as_slice()),
        ("--disputed", &Vec::from_iter(directory.disputed.iter().map(PathBuf::from))),
        ("--backup", &directory.backup),
        ("--identity", directory.identity.as_slice()),
    ]
    .map(|(flag, values)| {
        let with_flag =
            |value: &PathBuf| format!(" {flag} {}", shell_word(&value.to_string_lossy()));
        values.iter().map(with_flag).collect::<String>()
    });
    command.extend(flags);
    command.extend(committed_only.then_some(" --committed-only"));
    let name = file.words.first().map(|name| shell_word(&name.to_string_lossy()));
    Failure::error(format!(
        "{}. Use another member, or add a snapshot of this cluster with --backup. Otherwise this \
         command saves the {} keys that are left:\n  {command} --salvage {}",
        Damage::join(&salvaged.damage),
        salvaged.key_count(),
        name.unwrap_or_default()
    ))
}

/// Fails for the directory of another member. All members usually have theirs at the same path.
fn check_member(member: &StoppedMember<'_>, expected: u64, meter: &Meter) -> Result<(), Failure> {
    let found = match member.summarize_log(meter) {
        Some(log) => log.member,
        None => member.report(&Reading::default(), meter)?.member,
    };
    if found == expected {
        return Ok(());
    }
    Err(Failure::error(format!(
        "this is the directory of member {found:x}, not of {expected:x}: run the command on the \
         machine that the plan has chosen"
    )))
}

/// Returns 96 random bits as hexadecimal digits.
fn new_password() -> Result<String, Failure> {
    let bytes = ring::rand::generate::<[u8; 12]>(&ring::rand::SystemRandom::new());
    let bytes = bytes.map_err(|_| Failure::error("the system gives no random numbers"))?.expose();
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

fn describe(salvaged: &Salvaged, password: &str) -> String {
    let mut lines =
        Vec::from_iter(salvaged.damage.iter().map(|damage| format!("Damage: {damage}")));
    lines.push(format!(
        "This is a salvage of {} keys up to revision {}. It is NOT complete. Missing or doubtful:",
        salvaged.key_count(),
        salvaged.revision
    ));
    lines.extend(salvaged.losses.iter().map(|loss| format!("- {loss:#}")));
    lines.push("- a salvage could not check the values that only one file has".to_owned());
    lines.push("Look at the keys with `raft-ctl recover get` before you restore them.".to_owned());
    lines.extend(salvaged.needs_password().then(|| {
        format!("The new password of root is printed only now, so write it down: {password}")
    }));
    lines.join("\n")
}
