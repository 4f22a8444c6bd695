//! The break matrix: bugs that are planted in real members, and the checks that must detect them.
//!
//! A check that never failed proves nothing. So each row of the matrix plants a bug of
//! `raft-node-training` in every member of a cluster, and performs a drill. The row passes only if
//! every check that it names fails. Failures of other checks do not count. A failed check is called
//! *red*.
//!
//! Some bugs need a situation that a drill does not reliably reach. The simulation tests them
//! instead (`lab-orchestrator/sim/tests/planted.rs`): it tries seeds until the check fails.
//!
//! Invariants: a bug without row or test is a failure, and so is a row without a bug. No row is
//! skipped or retried. Only the training program contains the names of bugs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use crate::command::{PlainCommand, say};
use crate::results::{Count, ResultTable};
use crate::running::RunningLab;
use crate::verdict::{self, Verdict};
use crate::{lab, parallel, places, proofs};

/// The exit code of `raft-lab` for an invalid verdict.
const INVALID_EXIT_CODE: i32 = 1;

/// Value of [`Row::drill`] that runs `raft-lab crash-all` instead of a scenario.
const CRASH_ALL: &str = "crash-all";

/// Beginning of a [`Row::drill`] that runs the short form of a proof instead of a scenario. The
/// proof's name follows.
const PROVE: &str = "prove ";

/// End of a [`Row::drill`] whose proof runs on an existing cluster. Without this end, the proof
/// starts its own cluster.
const ON_ENDPOINTS: &str = " --endpoints";

/// The time limit for the existing cluster to elect a leader, before the proof begins.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of crashes of the whole cluster in `raft-lab crash-all`. This is enough to detect the
/// bugs.
const CRASH_ALL_ROUNDS: &str = "5";

/// A bug, the drill that triggers it, and the checks that must detect it.
struct Row {
    /// The name for `raft-node-training --break`.
    bug: &'static str,
    /// A file in `scenarios` without its extension, or [`CRASH_ALL`], or [`PROVE`] and the name of
    /// a proof, with or without [`ON_ENDPOINTS`].
    drill: &'static str,
    /// Checks or scenario steps that must all fail.
    red: &'static [&'static str],
}

const ROWS: &[Row] = &[
    // These three wait for a cluster that cannot converge. They take longest, so they start first.
    Row { bug: "apply-skips", drill: "minor-followers", red: &["acked_not_lost", "members_equal"] },
    Row { bug: "apply-skips", drill: "mixed-workload", red: &["set_complete"] },
    Row { bug: "apply-stalls", drill: "minor-followers", red: &["converged"] },
    // After the first crash, the members have a lower term than their logs, and make no progress.
    Row { bug: "vote-not-persisted", drill: CRASH_ALL, red: &["round 1"] },
    Row { bug: "nothing-persisted", drill: CRASH_ALL, red: &["acked_not_lost", "linearizable"] },
    Row {
        bug: "acknowledge-before-commit",
        drill: "network-partition",
        red: &["acked_not_lost", "linearizable"],
    },
    Row {
        bug: "check-quorum-off",
        drill: "network-partition",
        red: &["minority_leader_leaves_office"],
    },
    Row { bug: "reads-unchecked", drill: "network-partition", red: &["linearizable"] },
    Row { bug: "win-without-majority", drill: "network-partition", red: &["election_safety"] },
    Row { bug: "reads-need-all", drill: "minor-followers", red: &["reads_succeed"] },
    Row { bug: "nervous-leader", drill: "minor-followers", red: &["no_term_change"] },
    Row { bug: "no-queue", drill: "leader-failure", red: &["write_in_election_completes"] },
    Row { bug: "lease-not-extended", drill: "leader-failure", red: &["lease_extended"] },
    Row { bug: "lease-not-extended", drill: "prove kubernetes", red: &["leases_over_many_keys"] },
    Row { bug: "lease-not-extended", drill: "prove leases", red: &["none_ends_early"] },
    Row { bug: "lease-early", drill: "leader-failure", red: &["lease_not_early"] },
    Row { bug: "lease-early", drill: "prove leases", red: &["none_ends_early"] },
    Row { bug: "lease-early", drill: "prove leases --endpoints", red: &["none_ends_early"] },
    Row {
        bug: "lease-early",
        drill: "prove kubernetes --endpoints",
        red: &["leases_over_many_keys"],
    },
    Row {
        bug: "apply-skips",
        drill: "prove watchers --endpoints",
        red: &["each_event_once_in_order"],
    },
    Row {
        bug: "watch-skips-compacted",
        drill: "prove watchers",
        red: &["stalled_is_told_of_compaction"],
    },
    Row {
        bug: "acknowledge-at-once",
        drill: "majority-failure",
        red: &["writes_stop_without_quorum"],
    },
    Row {
        bug: "serializable-needs-leader",
        drill: "majority-failure",
        red: &["serializable_reads_answer"],
    },
    // The member with the wrong token joins the cluster, so the cluster never loses its leader.
    Row { bug: "token-ignored", drill: "bootstrap-failure", red: &["step 2"] },
];

/// Builds everything, performs all rows and adds the results to the table.
pub(crate) fn measure(results: &mut ResultTable) {
    let mut bugs = None;
    let mut failpoints = BTreeSet::new();
    results.measure("breaks", "bugs and failpoints", || {
        bugs = Some(known_bugs()?);
        failpoints = known_failpoints()?;
        Ok(Count::ONE)
    });
    let Some(bugs) = bugs else { return };
    results.measure("breaks", "every bug has a row", || every_bug_has_a_row(&bugs));
    let names = &bugs | &failpoints;
    results.measure("breaks", "raft-node knows none of them", || only_in_training(&names));
    results.measure("breaks", "bad flags are refused", bad_flags_are_refused);
    let name = |row: &Row| format!("{} in {}", row.bug, row.drill);
    parallel::measure_all(results, "breaks", ROWS, name, |row| {
        perform_row(row).map(|()| Count::ONE)
    });
}

/// Builds the release programs and the member with planted bugs.
///
/// Only the second build has the feature `training`. Cargo keeps the results of both builds, so
/// neither build repeats the work of the other. The member alone would use one core, so the
/// simulation is built beside it.
pub(crate) fn build() -> Result<()> {
    lab::build_programs()?;
    let training = "-p lab-sim --features raft-node/training,lab-sim/training \
                    --bin raft-node-training --bin sim";
    PlainCommand::cargo(&format!("build --release {} {training}", lab::PACKAGES)).run()
}

/// Performs a drill on members with this bug. At least one check must fail.
pub(crate) fn expect_failed_check(bug: &str, drill: &str) -> Result<()> {
    let red = perform(bug, drill)?.0.red;
    ensure!(!red.is_empty(), "see a red check for `{bug}` in {drill}: all are valid");
    say(&format!("breaks: {bug} in {drill}: {} red", red.join(", ")));
    Ok(())
}

/// The bugs that the training program offers. It lists them in the error for an unknown bug.
fn known_bugs() -> Result<BTreeSet<String>> {
    let program = training_program().display().to_string();
    let output = PlainCommand::new(program, ["--break", ""]).quietly().keep_output()?;
    let text = String::from_utf8_lossy(&output.stderr);
    let (_, list) = text
        .trim_end()
        .split_once("there are: ")
        .with_context(|| format!("read which bugs there are: it said `{}`", text.trim()))?;
    Ok(list.split(", ").map(str::to_owned).collect())
}

/// The failpoints of the training program, and its flag `--power-loss`, which `raft-node` must not
/// have either.
fn known_failpoints() -> Result<BTreeSet<String>> {
    let program = training_program().display().to_string();
    let output = PlainCommand::new(program, ["--failpoints"]).quietly().keep_output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let mut names: BTreeSet<String> =
        text.lines().filter_map(|line| Some(line.split_once('\t')?.0.to_owned())).collect();
    ensure!(!names.is_empty(), "list the failpoints: raft-node-training names none");
    names.insert("--power-loss".to_owned());
    Ok(names)
}

/// The bugs that a simulation test detects within a limited number of seeds. They are read from the
/// calls of `detect` and `detect_in` in that test's source. The step `simulation` runs the test.
fn bugs_with_simulation_test() -> Result<Vec<String>> {
    let path = places::root().join("lab-orchestrator/sim/tests/planted.rs");
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let calls = ["detect(PlantedBug::", "detect_in(PlantedBug::"]
        .iter()
        .flat_map(|call| text.split(call).skip(1));
    Ok(calls.filter_map(|call| Some(kebab(call.split_once(',')?.0))).collect())
}

/// Converts `LeaseEarly` to the training program's form `lease-early`.
fn kebab(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push('-');
        }
        words.extend(letter.to_lowercase());
    }
    words
}

/// Checks that each bug has a row or a simulation test, and that each row names an existing bug.
fn every_bug_has_a_row(bugs: &BTreeSet<String>) -> Result<Count> {
    let mut rows: BTreeSet<String> = ROWS.iter().map(|row| row.bug.to_owned()).collect();
    rows.extend(bugs_with_simulation_test()?);
    let without: Vec<_> = bugs.difference(&rows).map(String::as_str).collect();
    ensure!(
        without.is_empty(),
        "find a row in breaks.rs, or a test in planted.rs, for {}: which check detects it?",
        without.join(", ")
    );
    let unknown: Vec<_> = rows.difference(bugs).map(String::as_str).collect();
    ensure!(
        unknown.is_empty(),
        "find {} in raft-node-training: it does not know it",
        unknown.join(", ")
    );
    Ok(Count::ONE)
}

/// Searches both programs for the names of bugs and failpoints: the training program must contain
/// all, the release program none.
fn only_in_training(names: &BTreeSet<String>) -> Result<Count> {
    let names_in = |path: PathBuf| -> Result<BTreeSet<&str>> {
        let program =
            fs::read(&path).with_context(|| format!("read {} to search it", path.display()))?;
        Ok(found_in(&program, names))
    };
    let plain = names_in(places::release("raft-node"))?;
    ensure!(plain.is_empty(), "keep these out of raft-node: it contains {plain:?}");
    let training = names_in(training_program())?;
    let missing: Vec<_> = names.iter().filter(|name| !training.contains(name.as_str())).collect();
    ensure!(missing.is_empty(), "find {missing:?} in raft-node-training");
    Ok(Count::ONE)
}

/// Checks that the training program refuses bad values with the flag's name and exit code 2.
fn bad_flags_are_refused() -> Result<Count> {
    const BAD: [[&str; 2]; 3] =
        [["--break", "everything"], ["--power-loss", "/proc/disk"], ["--wal-segment-bytes", "1"]];
    for [flag, value] in BAD {
        let program = training_program().display().to_string();
        let output = PlainCommand::new(program, [flag, value]).quietly().keep_output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.code() == Some(2) && said.starts_with(flag),
            "see `{flag} {value}` refused: it ended with {} and said `{}`",
            output.status,
            said.trim()
        );
    }
    Ok(Count { passed: BAD.len() as u64, failed: 0 })
}

/// The names that occur in a program's bytes, found in one pass.
fn found_in<'a>(program: &[u8], names: &'a BTreeSet<String>) -> BTreeSet<&'a str> {
    let mut by_first_byte = [const { Vec::new() }; 256];
    for name in names {
        let first = name.bytes().next().expect("a name has a letter");
        by_first_byte[usize::from(first)].push(name.as_str());
    }
    let mut found = BTreeSet::new();
    for (at, first) in program.iter().enumerate() {
        let here = by_first_byte[usize::from(*first)].iter();
        found.extend(here.filter(|name| program[at..].starts_with(name.as_bytes())));
    }
    found
}

/// Performs one row. Every check that it names must fail.
fn perform_row(row: &Row) -> Result<()> {
    let Row { bug, drill, red } = row;
    let (Verdict { red: seen, because }, folder) = perform(bug, drill)?;
    let missing: Vec<_> =
        red.iter().copied().filter(|check| !seen.iter().any(|seen| seen == check)).collect();
    if missing.is_empty() {
        say(&format!("breaks: {bug} in {drill}: {} red, as they must be", seen.join(", ")));
        return Ok(());
    }
    bail!(
        "see {} red for `{bug}` in {drill}; red were [{}]; see {}\n{because}",
        missing.join(", "),
        seen.join(", "),
        folder.display()
    )
}

/// Performs a drill on members with a bug. Returns the verdict and the folder with the output.
fn perform(bug: &str, drill: &str) -> Result<(Verdict, PathBuf)> {
    let name = format!("{bug}-{drill}").replace(' ', "-");
    let folder = places::target().join("runs").join("breaks").join(name);
    fs::create_dir_all(&folder).with_context(|| format!("make {}", folder.display()))?;
    let lab = raft_lab();
    let output = if let Some(proof) = drill.strip_suffix(ON_ENDPOINTS) {
        prove_on_endpoints(bug, proof.trim_start_matches(PROVE), &folder)?
    } else if drill == CRASH_ALL {
        with_bug(lab.with([CRASH_ALL, "--rounds", CRASH_ALL_ROUNDS]), bug)
            .with(["--json"])
            .keep_output()?
    } else if let Some(proof) = drill.strip_prefix(PROVE) {
        let short_form =
            proofs::short_form(proof).with_context(|| format!("find the proof `{proof}`"))?;
        let lab = lab.with(["prove", proof]).with(short_form.split(' '));
        with_bug(lab, bug).with(["--json"]).keep_output()?
    } else {
        let file = places::root().join("scenarios").join(drill).with_extension("toml");
        let lab = lab
            .with(["run", "--runs"])
            .with([folder.display().to_string(), path_below_root(&file)]);
        with_bug(lab, bug).with(["--json"]).keep_output()?
    };
    for (name, text) in [("stdout.json", &output.stdout), ("stderr.txt", &output.stderr)] {
        let path = folder.join(name);
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    }
    Ok((read_invalid_verdict(&output, &folder)?, folder))
}

fn raft_lab() -> PlainCommand {
    PlainCommand::new(places::release("raft-lab").display().to_string(), Vec::<String>::new())
}

/// Plants a bug in the members that a command of `raft-lab` starts.
fn with_bug(lab: PlainCommand, bug: &str) -> PlainCommand {
    lab.with(["--node".to_owned(), path_below_root(&training_program())]).with([
        "--node-arg",
        "--break",
        "--node-arg",
        bug,
    ])
}

/// Starts a cluster with a bug, and runs a proof on it through `--endpoints`.
fn prove_on_endpoints(bug: &str, proof: &str, folder: &Path) -> Result<Output> {
    let short_form = proofs::short_form_on_endpoints(proof);
    let short_form = short_form.with_context(|| format!("find the proof `{proof}`"))?;
    let cluster = folder.join("cluster").display().to_string();
    let up = raft_lab().with(["up", "--no-workload", "--fresh", "--dir", &cluster]);
    let mut running = RunningLab::start(with_bug(up, bug))?;
    running.wait_for_leader(LEADER_TIMEOUT)?;
    let endpoints = client_urls(&raft_lab().with(["env", "--json", "--dir", &cluster]).read()?)?;
    let prove = raft_lab().with(["prove", proof, "--json", "--endpoints", &endpoints]);
    prove.with(short_form.split(' ')).keep_output()
}

/// The members' client URLs, from what `raft-lab env --json` prints.
fn client_urls(printed: &str) -> Result<String> {
    let lab: serde_json::Value =
        serde_json::from_str(printed).context("read the lab's addresses")?;
    let members = lab["members"].as_array().context("find the members")?;
    let urls = members.iter().filter_map(|member| member["client_url"].as_str());
    Ok(urls.collect::<Vec<_>>().join(","))
}

/// Reads the verdict of `raft-lab`; any verdict except invalid is an error.
fn read_invalid_verdict(output: &Output, folder: &Path) -> Result<Verdict> {
    let said = String::from_utf8_lossy(&output.stderr);
    let last = said.lines().last().unwrap_or_default();
    match output.status.code() {
        Some(INVALID_EXIT_CODE) => {}
        Some(0) => bail!("see a red verdict: all is valid; see {}", folder.display()),
        Some(_) | None => bail!(
            "see a red verdict: raft-lab ended with {}, its last word: {last}; see {}",
            output.status,
            folder.display()
        ),
    }
    verdict::read(&output.stdout)?.pop().context("find a verdict")
}

/// The path of the training program.
fn training_program() -> PathBuf {
    places::release("raft-node-training")
}

/// The path relative to the repository's root.
fn path_below_root(path: &Path) -> String {
    path.strip_prefix(places::root()).unwrap_or(path).display().to_string()
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::ExitStatus;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_bug_is_named_as_the_training_program_names_it() {
        assert_eq!(kebab("LeaseBasedReads"), "lease-based-reads");
        let caught = bugs_with_simulation_test().expect("planted.rs can be read");
        assert!(caught.iter().any(|bug| bug == "old-term-committed"), "{caught:?}");
    }

    #[test]
    fn rows_name_existing_drills_and_checks_that_these_drills_have() {
        let mut seen = BTreeSet::new();
        for Row { bug, drill, red } in ROWS {
            assert!(seen.insert((bug, drill)), "{bug} in {drill} has two rows");
            assert!(!red.is_empty(), "{bug} needs a check");
            if let Some(proof) = drill.strip_prefix(PROVE) {
                let proof = proof.trim_end_matches(ON_ENDPOINTS);
                assert!(proofs::short_form(proof).is_some(), "there is no proof {proof}");
                continue;
            }
            if *drill == CRASH_ALL {
                continue;
            }
            let path = places::root().join("scenarios").join(drill).with_extension("toml");
            let text = fs::read_to_string(&path).expect("the scenario is there");
            let file: toml::Table = text.parse().expect("a scenario is TOML");
            for check in *red {
                let known = file["checks"].get(check).is_some() || check.starts_with("step ");
                assert!(known, "{drill} does not judge {check}");
            }
        }
    }

    #[test]
    fn names_are_found_anywhere_in_a_program() {
        let names = ["no-queue", "nervous", "lost"].map(str::to_owned).into();
        let found: Vec<_> = found_in(b"\x00nono-queuenervou lost", &names).into_iter().collect();
        assert_eq!(found, ["lost", "no-queue"]);
    }

    #[test]
    fn only_an_invalid_verdict_is_accepted() {
        let verdict = json!({
            "checks": [{ "check": "a", "judgement": "invalid", "because": "so" }],
        });
        let output = |code: i32| Output {
            status: ExitStatus::from_raw(code << 8),
            stdout: verdict.to_string().into_bytes(),
            stderr: b"raft-lab: the last word\n".to_vec(),
        };
        let read = read_invalid_verdict(&output(1), Path::new("")).expect("red");
        assert_eq!(read.red, ["a"]);
        for code in [0, 2, 3] {
            let error = read_invalid_verdict(&output(code), Path::new("")).expect_err("not red");
            assert!(error.to_string().contains("red verdict"), "{error}");
        }
    }
}
