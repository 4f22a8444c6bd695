//! Compares the responses that public clients get from `raft-node` with those from etcd.
//!
//! Each client program makes its calls on a fresh cluster of each kind, with the same ports and
//! token, so that even the ids are equal. Most calls go to one member, so that the responding
//! member is known. A recording has one line per call, with the whole response. `normalizer`
//! replaces the values that differ between runs. After that, the recordings must be equal.
//!
//! ```text
//!  RAFTLAB_NODE     path of raft-node; default: that of this build
//!  RAFTLAB_PYTHON   a Python that has the clients of python/requirements.txt
//!  RAFTLAB_NPM      a directory node_modules that has the client of javascript/package.json
//!  RAFTLAB_PRINT    if set, the recordings are printed
//!  RAFTLAB_ETCD     directory of etcd and etcdctl; default: the PATH is searched
//! ```
//!
//! `cargo lab-test clients` installs the clients of Python and Node.js, and sets their variables.

mod normalizer;

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use normalizer::{Normalizer, Recorded};
use testkit::{Certificates, Cluster, Kind, MAX_MEMBERS, Process, Programs, Transport};

/// Flags of all members. An idle watch gets a progress notification every second.
const FLAGS: [&str; 2] = ["--experimental-watch-progress-notify-interval=1s", "--bcrypt-cost=4"];

/// Time limit of a program in seconds; one that hangs is killed.
const TIMEOUT_SECONDS: &str = "240";

/// Runs a program on a cluster; returns the recorded calls, without values that differ between
/// runs.
fn record(program: &[&Path], files: &Certificates, cluster: &mut Cluster<'_>) -> Vec<Recorded> {
    let mut command = Command::new("timeout");
    command
        .arg(TIMEOUT_SECONDS)
        .args(program)
        .args(&cluster.client_urls)
        .args(&cluster.peer_urls)
        .env("RAFTLAB_CERTIFICATES", files.folder())
        .envs(std::env::var_os("RAFTLAB_NPM").map(|modules| ("NODE_PATH", modules)))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut process = Process::spawn_group(&mut command);
    let mut responses = process.stdin.take().expect("piped");
    let output = BufReader::new(process.stdout.take().expect("piped"));
    let mut normalizer = Normalizer::new(cluster.programs.is_since("3.5"));
    let mut recorded = Vec::new();
    for line in output.lines() {
        let line = line.expect("a recording is text");
        if std::env::var_os("RAFTLAB_PRINT").is_some() {
            println!("{line}");
        }
        if let Some(request) = line.strip_prefix("! ") {
            match request.split(' ').collect::<Vec<_>>()[..] {
                ["start", member] => cluster.run(member.parse().expect("a number")),
                ["name", id, name] => normalizer.add_name(id, name),
                _ => panic!("unknown request {request:?}"),
            }
            writeln!(responses, "done").expect("the program waits");
        } else {
            recorded.extend(normalizer.normalize_line(&line));
        }
    }
    let ended = process.wait().expect("it was started");
    let last = recorded.last().map_or("nothing", |recorded| recorded.call.as_str());
    assert!(ended.success(), "the program ended with {ended}, after the call {last}");
    recorded
}

/// Runs a program on both kinds of cluster and compares the recordings. They must have at least
/// `min_calls` calls.
fn compare(program: &[&Path], transport: fn(&Certificates) -> Transport<'_>, min_calls: usize) {
    let programs = Programs::find();
    let files = Certificates::generate();
    let raft_node = testkit::raft_node();
    let ports = testkit::free_ports(2 * MAX_MEMBERS);
    let flags = FLAGS.map(str::to_owned);
    let [expected, found] = [Kind::Etcd, Kind::RaftNode(&raft_node)].map(|kind| {
        let mut cluster = Cluster::start_with(&programs, kind, &ports, &flags, transport(&files));
        record(program, &files, &mut cluster)
    });
    let mut differing = String::new();
    for (found, expected) in
        found.iter().zip(&expected).filter(|(found, expected)| found != expected)
    {
        let Recorded { description, call, response } = expected;
        writeln!(differing, "({description}) {call}\n--- etcd\n{response}")
            .expect("writing to a string cannot fail");
        if found.call != *call {
            writeln!(differing, "--- raft-node, for another call: {}", found.call)
                .expect("writing to a string cannot fail");
        }
        writeln!(differing, "--- raft-node\n{}\n", found.response)
            .expect("writing to a string cannot fail");
    }
    let calls = expected.len();
    assert!(differing.is_empty(), "some of {calls} responses differ:\n{differing}");
    assert_eq!(found.len(), calls, "both recordings are complete");
    assert!(calls >= min_calls, "only {calls} responses were compared");
    println!("{calls} responses are equal to those of etcd {}", programs.version);
}

/// Returns the path in a variable that `cargo lab-test clients` sets after it has installed a client.
fn installed(variable: &str) -> PathBuf {
    let missing = || panic!("`cargo lab-test clients` installs the client, and sets {variable}");
    std::env::var_os(variable).unwrap_or_else(missing).into()
}

fn source(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

#[test]
fn the_rust_client_gets_the_same_responses_as_from_etcd() {
    compare(&[Path::new(env!("CARGO_BIN_EXE_record-etcd-client"))], |_| Transport::Plaintext, 600);
}

#[test]
fn the_python_client_gets_the_same_responses_as_from_etcd() {
    let python = installed("RAFTLAB_PYTHON");
    // `-B`: do not write byte code files into the source directory.
    let program = [&python, Path::new("-B"), &source("python/record.py")];
    compare(&program, |_| Transport::Plaintext, 400);
}

#[test]
fn the_python_client_of_the_gateway_gets_the_same_responses_as_from_etcd() {
    let python = installed("RAFTLAB_PYTHON");
    let program = [&python, Path::new("-B"), &source("python/record_gateway.py")];
    compare(&program, |files| Transport::MutualTls(files), 60);
}

#[test]
fn the_node_js_client_gets_the_same_responses_as_from_etcd() {
    installed("RAFTLAB_NPM");
    let program = [Path::new("node"), &source("javascript/record.mjs")];
    compare(&program, |files| Transport::MutualTls(files), 55);
}
