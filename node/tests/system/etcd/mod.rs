//! Compares the responses that etcd's own clients get from three members of `raft-node` with those
//! from three members of etcd.
//!
//! Real etcd defines the expected results. `etcdctl` runs every file in `transcripts/` on a new
//! cluster of each kind, with the same ports and the same token, so that even the ids are equal.
//! Only values that can differ between two runs (times, terms, sizes, the responding member) are
//! replaced before the texts are compared. The package `testkit` finds the etcd programs.
//!
//! `raw`, `raw_rules` and `matrix` compare calls by gRPC. `migration` moves a cluster with users by snapshot.

mod grpc;
mod matrix;
mod migration;
mod normalizer;
mod play;
mod raw;
mod raw_rules;
mod script;
mod users;

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::sync::{LazyLock, Mutex};

use script::{Script, Tls};
use testkit::{Certificates, Cluster, Kind, MAX_MEMBERS, Programs, Transport};

/// Number of transcripts that run in parallel. With more, members hear from their leader too late
/// and start elections.
const PARALLEL_TRANSCRIPTS: usize = 3;

/// Minimum number of `etcdctl` calls that must be compared in total.
const MIN_CALLS: usize = 450;

/// Returns the program under test: `RAFTLAB_NODE`, or the `raft-node` of this build.
fn ours() -> Kind<'static> {
    static PATH: LazyLock<String> = LazyLock::new(testkit::raft_node);
    Kind::RaftNode(&PATH)
}

/// Generates the keys for JSON Web Tokens: `RS256.pem` and `ES256.pem`, each with a public key such
/// as `RS256.pub`. Uses the commands that an operator would use. Prints a message and returns false
/// if `openssl` is missing.
fn generate_token_keys(files: &Certificates) -> bool {
    for arguments in [
        "genrsa -out RS256.pem 2048",
        "rsa -in RS256.pem -pubout -out RS256.pub",
        "ecparam -name prime256v1 -genkey -noout -out ES256.pem",
        "ec -in ES256.pem -pubout -out ES256.pub",
    ] {
        let mut command = Command::new("openssl");
        let output = command.args(arguments.split(' ')).current_dir(files.folder()).output();
        let Ok(output) = output else {
            assert!(std::env::var_os("CI").is_none(), "CI must have openssl");
            eprintln!("NOT RUN: install openssl");
            return false;
        };
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    true
}

/// Runs a transcript on both kinds of cluster. Returns the number of compared calls and the
/// differences.
fn compare(programs: &Programs, files: &Certificates, path: &Path) -> (usize, String) {
    let name = path.file_stem().expect("a file").to_string_lossy().into_owned();
    let text = std::fs::read_to_string(path).expect("a transcript is text");
    let script = Script::parse(&text).unwrap_or_else(|error| panic!("{name}.txt, {error}"));
    let ports = testkit::free_ports(2 * MAX_MEMBERS);
    let folder = files.folder().display().to_string();
    let flags: Vec<_> = script.flags.iter().map(|flag| flag.replace("$files", &folder)).collect();
    let transport = match script.tls {
        None => Transport::Plaintext,
        Some(Tls::MembersOnly) => Transport::Tls(files),
        Some(Tls::Mutual) => Transport::MutualTls(files),
    };
    let outputs = [Kind::Etcd, ours()].map(|kind| {
        let cluster = Cluster::start_with(programs, kind, &ports, &flags, transport);
        play::run_script(&script, cluster, kind, &folder)
    });
    let [theirs, ours] = &outputs;
    assert_eq!(ours.len(), theirs.len(), "both clusters got the same calls");
    let mut differing = String::new();
    for (ours, theirs) in ours.iter().zip(theirs) {
        let (line, command, text) = (ours.line, &ours.command, &ours.text);
        if std::env::var_os("RAFTLAB_TRANSCRIPT").is_some() {
            println!("{line}: {command}\n{text}");
        }
        let mut check = |source: &str, expected: &str| {
            if text != expected {
                let answers = format!("--- {source}\n{expected}\n--- raft-node\n{text}");
                writeln!(differing, "{name}.txt, line {line}: {command}\n{answers}\n")
                    .expect("writing to a string cannot fail");
            }
        };
        let difference = ours.difference.as_ref();
        if difference.is_none_or(|difference| {
            difference.equal_in.as_ref().is_some_and(|version| programs.is_since(version))
        }) {
            check("etcd", &theirs.text);
        }
        if let Some(difference) = difference {
            check("the transcript", &difference.output);
        }
    }
    (ours.len(), differing)
}

#[test]
fn stock_etcdctl_gets_the_same_responses_as_from_etcd() {
    let Some(programs) = Programs::find() else { return };
    // `RAFTLAB_TRANSCRIPT=txn` runs a single transcript, and prints its outputs.
    let only = std::env::var("RAFTLAB_TRANSCRIPT").ok();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/system/etcd/transcripts");
    let mut paths: Vec<_> = std::fs::read_dir(folder)
        .expect("the transcripts are there")
        .map(|entry| entry.expect("a directory can be read").path())
        .filter(|path| only.as_ref().is_none_or(|only| path.file_stem() == Some(only.as_ref())))
        .collect();
    // Start with the transcripts that wait longest, so that none of them runs alone at the end.
    paths.sort_by_key(|path| {
        let text = std::fs::read_to_string(path).expect("a transcript is text");
        (text.matches(".sleep").count() + text.matches("--command-timeout").count(), path.clone())
    });
    let files = Certificates::generate();
    if !generate_token_keys(&files) {
        return;
    }
    // Most of the time is spent waiting for members, so several transcripts run in parallel.
    let paths = Mutex::new(paths);
    let next = || paths.lock().expect("no thread panics while it holds the lock").pop();
    let (calls, differing) = std::thread::scope(|scope| {
        let run_transcripts = || {
            let (mut calls, mut differing) = (0, String::new());
            while let Some(path) = next() {
                let (more, text) = compare(&programs, &files, &path);
                calls += more;
                differing.push_str(&text);
            }
            (calls, differing)
        };
        let threads: Vec<_> =
            (0..PARALLEL_TRANSCRIPTS).map(|_| scope.spawn(run_transcripts)).collect();
        let results = threads.into_iter().map(|thread| thread.join().expect("it does not panic"));
        results.fold((0, String::new()), |(calls, differing), (more, text)| {
            (calls + more, differing + &text)
        })
    });
    assert!(differing.is_empty(), "of {calls} answers some differ:\n{differing}");
    assert!(only.is_some() || calls >= MIN_CALLS, "only {calls} answers were compared");
    println!("{calls} answers of etcdctl were compared with those of etcd {}", programs.version);
}

#[test]
fn raw_grpc_calls_get_the_same_responses_as_from_etcd() {
    let Some(programs) = Programs::find() else { return };
    let ports = testkit::free_ports(2 * MAX_MEMBERS);
    // The first member must stay the leader, also on a busy machine.
    let flags = ["--election-timeout=2000".to_owned()];
    let [theirs, ours] = [Kind::Etcd, ours()]
        .map(|kind| raw::send_all(&Cluster::start(&programs, kind, &ports, &flags)));
    let mut differing = String::new();
    for (ours, theirs) in ours.iter().zip(&theirs).filter(|(ours, theirs)| ours != theirs) {
        let (request, theirs, ours) = (ours.request_name, &theirs.answer, &ours.answer);
        writeln!(differing, "{request}\n--- etcd\n{theirs}\n--- raft-node\n{ours}\n")
            .expect("writing to a string cannot fail");
    }
    assert_eq!(ours.len(), theirs.len(), "both got the same requests");
    assert!(differing.is_empty(), "of {} answers some differ:\n{differing}", ours.len());
    println!("{} answers are equal to those of etcd {}", ours.len(), programs.version);
}
