//! `cargo gate`: the acceptance gates, which are long tests. Most of them run another program,
//! which decides whether the gate has passed.

use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::Signal;

use crate::command::{PlainCommand, say};
use crate::running::{RunningLab, is_running, processor_time, send_signal};
use crate::{
    breaks, catalogue, crashes, install_gates, lab, lessons, member_gates, namespaces, page,
    places, proofs, second_client, selection, simulated, test, verdict,
};

/// A gate: its name, what it shows, and the function that runs it.
struct Gate {
    name: &'static str,
    shows: &'static str,
    run: fn(&[String]) -> Result<()>,
}

const GATES: &[Gate] = &[
    Gate {
        name: "clean-clone",
        shows: "a fresh clone with an empty cargo cache has a leader within six minutes",
        run: install_gates::clean_clone,
    },
    Gate {
        name: "warm-lab",
        shows: "a second `cargo lab` has a leader within five seconds",
        run: install_gates::warm_lab,
    },
    Gate {
        name: "packages",
        shows: "the files of `cargo dist` work in bare Debian 11, Debian 12 and busybox (root)",
        run: install_gates::packages,
    },
    Gate {
        name: "same-builds",
        shows: "`cargo dist` gives the same files in another folder",
        run: install_gates::same_builds,
    },
    Gate {
        name: "upgrade",
        shows: "a rolling upgrade from the released version and back loses no write",
        run: member_gates::upgrade,
    },
    Gate {
        name: "page",
        shows: "the long checks of the page: every fault, recovery, members, twins, replay and speed",
        run: |_| {
            let checks =
                "speed past-simulated members recovery injected lesson-keys replayed twins";
            test::browser_gate(&checks.split(' ').collect::<Vec<_>>())
        },
    },
    Gate {
        name: "page-size",
        shows: "wasm and JavaScript are within 360,000 bytes under brotli",
        run: |_| {
            let sizes = page::build()?;
            sizes.print();
            sizes.within_budget()
        },
    },
    Gate {
        name: "frames",
        shows: "frame intervals and script time in Chromium, with real and simulated members",
        run: |_| test::browser_gate(&["frames", "frames-simulated", "accounting"]),
    },
    Gate {
        name: "shared",
        shows: "files and addresses of three situations open in another profile at the same moment",
        run: |_| test::browser_gate(&["shared"]),
    },
    Gate {
        name: "recording",
        shows: "a recording of real processes shows 20 moments as they were live, and has a time bar",
        run: |_| test::browser_gate(&["recording"]),
    },
    Gate {
        name: "long-run",
        shows: "ten minutes back in a simulated run: the picture within 200 ms, a branch within 3 s",
        run: |_| test::browser_gate(&["long-run"]),
    },
    Gate {
        name: "same-runs",
        shows: "200 random plans of faults and clients give the same events in Chromium and natively",
        run: |_| {
            selection::test("--test agreement -- --ignored").run()?;
            test::browser_gate(&["same-runs-200"])
        },
    },
    Gate {
        name: "security",
        shows: "the lab refuses requests with a foreign origin or Host, and sockets without token",
        run: |_| test::browser_gate(&["security"]),
    },
    Gate {
        name: "restore",
        shows: "saves, restores and serves a million keys, each with 512 MiB of additional memory",
        run: restore,
    },
    Gate {
        name: "migration",
        shows: "an etcd with users, leases and 100,000 keys moves to raft-node by snapshot, and back",
        run: member_gates::migration,
    },
    Gate {
        name: "vanish",
        shows: "50 machines vanish for two minutes: each is healthy within ten seconds of its return",
        run: member_gates::vanish,
    },
    Gate {
        name: "last-disk",
        shows: "all members are killed 100 times: one disk has its writes, and a copy at most 5 s old",
        run: member_gates::last_disk,
    },
    Gate {
        name: "replace",
        shows: "a member with 1 GB is replaced under steady writes, and needs only one snapshot",
        run: member_gates::replace,
    },
    Gate {
        name: "alerts",
        shows: "etcd's alerts fire in trouble only (needs promtool, jsonnet; arguments: etcd's sources)",
        run: member_gates::alerts,
    },
    Gate {
        name: "crash-all",
        shows: "kill -9 of all members under load, 50 rounds: no acknowledged write is lost",
        run: |arguments| raft_lab("crash-all", &[], arguments),
    },
    Gate {
        name: "crash",
        shows: "1,000 crashes over all failpoints and 200 power losses under load: all checks hold",
        run: crash,
    },
    Gate {
        name: "membership",
        shows: "200 membership changes, each with a crash: all members get the same configuration",
        run: membership,
    },
    Gate {
        name: "crash-users",
        shows: "the same crashes with TLS, while rights are given and taken: none is lost or returns",
        run: |arguments| crash(&[&["--users".to_owned()], arguments].concat()),
    },
    Gate {
        name: "fuzz",
        shows: "each parser of outside bytes survives ten minutes of generated input (needs g++)",
        run: fuzz,
    },
    Gate {
        name: "soak",
        shows: "random faults for 30 minutes on 3 and on 5 members: checks hold, memory is bounded",
        run: soak,
    },
    Gate {
        name: "drills",
        shows: "every drill is won with its solution, and lost without one and with each wrong one",
        run: every_drill,
    },
    Gate {
        name: "site-drills",
        shows: "in Chromium without a server, every drill is lost and won, and scenarios run",
        run: |_| test::browser_gate(&["site-drills", "site-scenarios"]),
    },
    Gate {
        name: "course",
        shows: "on real processes, every lesson has its answers and moments, and every drill is won",
        run: lessons::gate,
    },
    Gate {
        name: "first-lesson",
        shows: "a reader predicts, sees and understands a leader's death within three minutes",
        run: |_| test::browser_gate(&["first-lesson"]),
    },
    Gate {
        name: "every-lesson",
        shows: "in Chromium, every lesson is taken, repeated and left by pointer and by keyboard",
        run: |_| test::browser_gate(&["every-lesson", "every-lesson-keys"]),
    },
    Gate {
        name: "first-leader",
        shows: "the page without a server shows a leader within two seconds, also on a phone",
        run: |_| test::browser_gate(&["first-leader"]),
    },
    Gate {
        name: "catalogue",
        shows: "every scenario in every variant is valid; with --without-faults none is valid",
        run: catalogue::gate,
    },
    Gate {
        name: "simulated",
        shows: "every scenario and drill is valid on simulated members, or names what is not simulated",
        run: simulated::gate,
    },
    Gate {
        name: "etcd",
        shows: "every scenario on real etcd is valid, or its file says why not (Debian's etcd-server)",
        run: catalogue::gate_on_etcd,
    },
    Gate {
        name: "second-client",
        shows: "every scenario and drill has the same verdict beside a client that writes and compacts",
        run: second_client::gate,
    },
    Gate {
        name: "kubernetes",
        shows: "a Kubernetes storage workload for ten minutes while leaders are killed: checks hold",
        run: |arguments| proof("kubernetes", arguments),
    },
    Gate {
        name: "leases",
        shows: "200 leases over 10 forced leader changes: none ends early, and all end afterwards",
        run: |arguments| proof("leases", arguments),
    },
    Gate {
        name: "watchers",
        shows: "10,000 watchers on one member beside stalled ones: no event lost or late",
        run: |arguments| proof("watchers", arguments),
    },
    Gate {
        name: "check",
        shows: "judges a million operations in two seconds, some unknown, and finds a violation",
        run: check,
    },
    Gate {
        name: "rules",
        shows: "each check judges 10,000 generated histories correctly, half of them with a violation",
        run: rules,
    },
    Gate {
        name: "bench",
        shows: "puts, and the first put after a start, compared with real etcd (Debian's etcd-server)",
        run: |arguments| raft_lab("bench", &["--against", "etcd"], arguments),
    },
    Gate {
        name: "bench-tls",
        shows: "puts with TLS for clients and peers, compared with real etcd",
        run: |arguments| {
            raft_lab("bench", &["--against", "etcd", "--tls", "--starts", "0"], arguments)
        },
    },
    Gate {
        name: "first-put",
        shows: "the first put after a start with empty members, compared with real etcd",
        run: |arguments| {
            let few = ["--against", "etcd", "--rounds", "1", "--seconds", "1", "--starts", "20"];
            raft_lab("bench", &few, arguments)
        },
    },
    Gate {
        name: "back-sooner",
        shows: "the first put after starts, restarts and leaders' deaths, compared with real etcd",
        run: |arguments| {
            let usual = "--against etcd --rounds 1 --seconds 1 --starts 30 --restarts 5 \
                         --leader-kills 60";
            raft_lab("bench", &usual.split(' ').collect::<Vec<_>>(), arguments)
        },
    },
    Gate {
        name: "training",
        shows: "a bug planted in the members makes a check fail (arguments: BUG DRILL)",
        run: training,
    },
    Gate {
        name: "rare-bugs",
        shows: "the simulation detects the planted bugs that need thousands of lifetimes",
        run: |_| test::rare_bugs(),
    },
    Gate {
        name: "idle-cpu",
        shows: "lab and three members use at most 10 % of one core without workload, over 60 s",
        run: idle_cpu,
    },
    Gate {
        name: "no-orphans",
        shows: "after kill -9 of the lab no member process remains, not even a paused one",
        run: no_orphans,
    },
    Gate {
        name: "bootstrap-netns",
        shows: "three members by the book's commands in separate network namespaces (Linux, root)",
        run: |_| {
            lab::build_programs()?;
            let count = namespaces::run()?;
            ensure!(count.failed == 0, "pass {} checks", count.failed);
            Ok(())
        },
    },
];

/// Runs the named gate, or lists all.
pub(crate) fn run(name: Option<&str>, arguments: &[String]) -> Result<()> {
    let Some(name) = name else {
        println!("cargo gate NAME, where NAME is one of:\n");
        for Gate { name, shows, .. } in GATES {
            println!("  {name:<16} {shows}");
        }
        return Ok(());
    };
    let gate = GATES
        .iter()
        .find(|gate| gate.name == name)
        .with_context(|| format!("find the gate `{name}`: `cargo gate` lists all"))?;
    (gate.run)(arguments)?;
    say(&format!("gate {name}: holds"));
    Ok(())
}

/// Runs a command of `raft-lab` with `arguments`, or with `usual` if there are none.
fn raft_lab(command: &str, usual: &[&str], arguments: &[String]) -> Result<()> {
    lab::build_programs()?;
    let plain = PlainCommand::new(places::release("raft-lab").display().to_string(), [command]);
    if arguments.is_empty() {
        plain.with(usual.iter().copied()).run()
    } else {
        plain.with(arguments.iter().cloned()).run()
    }
}

/// Crashes members of the training program at every failpoint. Arguments are passed to `raft-lab
/// crash`.
fn crash(arguments: &[String]) -> Result<()> {
    breaks::build()?;
    crashes::crash_command().with(arguments.iter().cloned()).run()
}

/// Changes the membership of training clusters while a member crashes. Arguments are passed to
/// `raft-lab crash`.
fn membership(arguments: &[String]) -> Result<()> {
    /// The required number of membership changes.
    const ROUNDS: &str = "200";
    breaks::build()?;
    let has_own_number = arguments.iter().any(|argument| argument == "--changes");
    let rounds = if has_own_number { vec![] } else { vec!["--changes", ROUNDS] };
    crashes::crash_command().with(rounds).with(arguments.iter().cloned()).run()
}

/// Runs the fuzz targets. Arguments are the seconds for each target, and then names of targets.
fn fuzz(arguments: &[String]) -> Result<()> {
    let script = places::root().join("node/fuzz/run.sh").display().to_string();
    let usual = arguments.is_empty().then_some("600");
    PlainCommand::new(script, usual).with(arguments.iter().cloned()).run()
}

/// Runs every drill in every way. Arguments name drills, such as `DR-02`.
fn every_drill(arguments: &[String]) -> Result<()> {
    lab::build_programs()?;
    let mut files = places::drills()?;
    let id = |file: &Path| file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    if !arguments.is_empty() {
        files.retain(|file| arguments.iter().any(|wanted| id(file).starts_with(wanted.as_str())));
    }
    ensure!(!files.is_empty(), "find a drill that is called {}", arguments.join(" or "));
    let files: Vec<_> = files.iter().map(PathBuf::as_path).collect();
    verdict::perform(&["--every-way"], &files)
}

/// Injects random faults for half an hour, first on three members, then on five. Arguments, such as
/// `--minutes 4`, are passed to `raft-lab soak`.
fn soak(arguments: &[String]) -> Result<()> {
    lab::build_programs()?;
    let runs = places::target().join("runs").join("soak").display().to_string();
    for members in ["3", "5"] {
        let program = places::release("raft-lab").display().to_string();
        PlainCommand::new(program, ["soak", "--members", members, "--runs", &runs])
            .with(arguments.iter().cloned())
            .run()?;
    }
    Ok(())
}

/// Runs a proof. Arguments are passed to `raft-lab prove NAME`.
fn proof(name: &str, arguments: &[String]) -> Result<()> {
    lab::build_programs()?;
    proofs::prove_command(name).with(arguments.iter().cloned()).run()
}

/// Measures the time to judge a generated history. Arguments are passed to the example `million` of
/// `lab-check`.
fn check(arguments: &[String]) -> Result<()> {
    let million = PlainCommand::cargo("run --release --package lab-check --example million --");
    million.with(arguments.iter().cloned()).run()
}

/// Runs the tests that judge generated histories. An argument replaces their number.
fn rules(arguments: &[String]) -> Result<()> {
    let number = arguments.first().map_or("5000", String::as_str);
    let tests = "--test check";
    PlainCommand::cargo(&format!("test --release --package lab-check {tests}"))
        .env("LAB_CHECK_HISTORIES", number)
        .run()
}

/// Saves, restores and serves many keys. Arguments are passed to the example `million_keys` of
/// `node-restore`.
fn restore(arguments: &[String]) -> Result<()> {
    PlainCommand::cargo("build --release -p raft-node -p raft-ctl --bin raft-node --bin raft-ctl")
        .run()?;
    let programs =
        ["raft-node", "raft-ctl"].map(|name| places::release(name).display().to_string());
    let example =
        PlainCommand::cargo("run --release --package node-restore --example million_keys --");
    example.with(programs).with(arguments.iter().cloned()).run()
}

/// Performs a scenario on members with a planted bug. At least one check must fail.
fn training(arguments: &[String]) -> Result<()> {
    let [bug, drill] = arguments else {
        bail!(
            "read the arguments: write cargo gate training BUG DRILL; a DRILL is network-partition"
        );
    };
    breaks::build()?;
    breaks::expect_failed_check(bug, drill)
}

/// Measures the processor time of an idle lab and its members.
fn idle_cpu(_: &[String]) -> Result<()> {
    /// The highest allowed processor use of an idle lab, percent of one core.
    const ALLOWED_PERCENT: f64 = 10.0;
    /// Time after the start that is not measured: members use more processor time while they start.
    const START_TIME: Duration = Duration::from_secs(10);
    const MEASURED_TIME: Duration = Duration::from_secs(60);
    lab::build(false)?;
    let lab = RunningLab::start(raft_lab_up().with(["--no-workload"]))?;
    let mut processes = lab.wait_for_members(3)?;
    processes.push(lab.process());
    sleep(START_TIME);
    let used = |processes: &[u32]| -> Result<Duration> {
        let each = processes.iter().map(|&process| {
            processor_time(process).with_context(|| format!("see process {process} running"))
        });
        each.sum()
    };
    let (before, began) = (used(&processes)?, Instant::now());
    sleep(MEASURED_TIME);
    let spent = used(&processes)?.saturating_sub(before);
    let percent = 100.0 * spent.as_secs_f64() / began.elapsed().as_secs_f64();
    say(&format!("idle-cpu: {percent:.1} % of one core over {} s", MEASURED_TIME.as_secs()));
    ensure!(percent <= ALLOWED_PERCENT, "stay within {ALLOWED_PERCENT} %: it is {percent:.1} %");
    Ok(())
}

/// Kills the lab while a member is paused, and checks that all members end.
fn no_orphans(_: &[String]) -> Result<()> {
    const ALLOWED: Duration = Duration::from_secs(2);
    lab::build(false)?;
    let mut lab = RunningLab::start(raft_lab_up())?;
    lab.wait_for_leader(Duration::from_secs(30))?;
    let members = lab.wait_for_members(3)?;
    send_signal(members[0], Signal::STOP)?;
    say(&format!("no-orphans: member process {} is paused; kill -9 of the lab", members[0]));
    lab.signal(Signal::KILL)?;
    let killed = Instant::now();
    lab.wait()?;
    loop {
        let left: Vec<_> = members.iter().filter(|&&process| is_running(process)).collect();
        if left.is_empty() {
            say(&format!("no-orphans: all gone after {} ms", killed.elapsed().as_millis()));
            return Ok(());
        }
        if killed.elapsed() > ALLOWED {
            for &&process in &left {
                send_signal(process, Signal::KILL).ok();
            }
            bail!("see all members end with the lab: {left:?} ran after {} s", ALLOWED.as_secs());
        }
        sleep(Duration::from_millis(20));
    }
}

fn raft_lab_up() -> PlainCommand {
    PlainCommand::new(places::release("raft-lab").display().to_string(), ["up"])
}
