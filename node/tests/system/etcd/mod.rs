//! Compares the responses that etcd's own clients get from three members of `raft-node` with those
//! from three members of etcd.
//!
//! Real etcd defines the expected results. `etcdctl` runs every file in `transcripts/` on a new
//! cluster of each kind, with the same ports and the same token, so that even the ids are equal.
//! Only values that can differ between two runs (times, terms, sizes, the responding member) are
//! replaced before the texts are compared. The package `testkit` finds the etcd programs.
//!
//! `raw`, `raw_rules`, `matrix` and `random_calls` compare calls by gRPC. `migration` moves a
//! cluster with users by snapshot.

mod certificates_of_openssl;
mod grpc;
mod matrix;
pub(crate) mod migration;
mod normalizer;
mod play;
pub(crate) mod random_calls;
mod random_steps;
mod raw;
mod raw_rules;
mod script;
mod users;

use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use script::{Action, Script, Step, Tls};
use testkit::{Certificates, Cluster, Kind, MAX_MEMBERS, Programs, Transport};

/// Minimum number of `etcdctl` calls that must be compared in total.
const MIN_CALLS: usize = 450;

/// Returns the program under test: `RAFTLAB_NODE`, or the `raft-node` of this build.
fn ours() -> Kind<'static> {
    static PATH: LazyLock<String> = LazyLock::new(testkit::raft_node);
    Kind::RaftNode(&PATH)
}

/// Generates the keys for JSON Web Tokens: `RS256.pem` and `ES256.pem`, each with a public key such
/// as `RS256.pub`. Uses the commands that an operator would use.
fn generate_token_keys(files: &Certificates) {
    for arguments in [
        "genrsa -out RS256.pem 2048",
        "rsa -in RS256.pem -pubout -out RS256.pub",
        "ecparam -name prime256v1 -genkey -noout -out ES256.pem",
        "ec -in ES256.pem -pubout -out ES256.pub",
    ] {
        let mut command = Command::new("openssl");
        let output = command.args(arguments.split(' ')).current_dir(files.folder()).output();
        let output = output.expect("install openssl");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

fn transcripts_folder() -> PathBuf {
    testkit::repository().join("node/tests/system/etcd/transcripts")
}

fn read_transcript(name: &str) -> Script {
    let text = std::fs::read_to_string(transcripts_folder().join(format!("{name}.txt")));
    Script::parse(&text.expect(name)).unwrap_or_else(|error| panic!("{name}.txt, {error}"))
}

/// Runs a transcript on both kinds of cluster, and compares the outputs. `RAFTLAB_TRANSCRIPT=txn`
/// prints the outputs of `txn.txt`.
fn compare(name: &str) {
    let (programs, script) = (&Programs::find(), read_transcript(name));
    let files = &Certificates::generate();
    if script.flags.iter().any(|flag| flag.contains("sign-method")) {
        generate_token_keys(files);
    }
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
        if std::env::var("RAFTLAB_TRANSCRIPT").is_ok_and(|printed| printed == name) {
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
    assert!(differing.is_empty(), "of {} answers some differ:\n{differing}", ours.len());
    println!("{} answers were compared with those of etcd {}", ours.len(), programs.version);
}

/// Defines a module with one test for each of these transcripts.
macro_rules! transcripts {
    ($module:ident: $($name:ident)*) => {
        mod $module {
            pub(super) const NAMES: &[&str] = &[$(stringify!($name)),*];
            $(
                #[test]
                fn $name() {
                    super::compare(stringify!($name));
                }
            )*
        }
    };
}

transcripts!(transcripts: compaction down keys leader lease limits locks members permissions quota
    ranges txn users watch);
transcripts!(transcripts_with_openssl: mtls tls);

#[test]
fn every_transcript_has_a_test() {
    let names = [transcripts::NAMES, transcripts_with_openssl::NAMES].concat();
    let files = std::fs::read_dir(transcripts_folder()).expect("the transcripts are there");
    assert_eq!(files.count(), names.len(), "a new transcript must be named in `transcripts!`");
    let steps = names.iter().flat_map(|name| read_transcript(name).steps);
    let is_compared = |step: &Step| match &step.action {
        Action::Call(call) => call.since.is_none(),
        action => matches!(action, Action::ReadOutput { .. } | Action::Waits(_)),
    };
    let calls = steps.filter(is_compared).count();
    assert!(calls >= MIN_CALLS, "only {calls} answers are compared");
}

#[test]
fn raw_grpc_calls_get_the_same_responses_as_from_etcd() {
    let programs = Programs::find();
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
