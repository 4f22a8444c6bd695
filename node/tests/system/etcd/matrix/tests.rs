//! Runs each matrix on both kinds of cluster, and checks the answers.

use std::collections::BTreeMap;
use std::path::Path;

use testkit::{Cluster, Kind, MAX_MEMBERS, Programs};

use super::callers::{Token, USERS, User};
use super::calls::Targets;
use super::differences;
use super::run::{self, SHORT_LIFETIME_SECONDS};
use super::table::{self, Cell};

/// Flags of all members. The calls are quick, and the leader stays the same on a busy machine.
const FLAGS: [&str; 6] = [
    "--strict-reconfig-check=false",
    "--log-level=error",
    "--bcrypt-cost=4",
    "--unsafe-no-fsync",
    "--election-timeout=3000",
    "--heartbeat-interval=300",
];

/// Flag for simple tokens that outlast a test, even on a busy machine.
const LONG_LIFETIME: &str = "--auth-token-ttl=3600";

type Answers = Vec<(Cell, String)>;

#[test]
fn every_role_gets_the_same_answers_for_every_range() {
    let programs = Programs::find();
    let answers =
        on_both(&programs, LONG_LIFETIME.to_owned(), &[(Token::Valid, USERS)], Targets::All);
    check(&programs, "ranges.txt", &answers);
}

#[test]
fn simple_tokens_get_the_same_answers_in_every_state() {
    let short_lived = format!("--auth-token-ttl={SHORT_LIFETIME_SECONDS}");
    check_token_states("simple.txt", LONG_LIFETIME.to_owned(), short_lived);
}

#[test]
fn json_web_tokens_get_the_same_answers_in_every_state() {
    let key = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&key, "the members of this test share this text").expect("it can be written");
    let flag = format!("--auth-token=jwt,priv-key={},sign-method=HS256", key.path().display());
    let short_lived = format!("{flag},ttl={SHORT_LIFETIME_SECONDS}s");
    check_token_states("jwt.txt", format!("{flag},ttl=1h"), short_lived);
}

/// Tests all states of a token. The arguments are the flags for tokens that never expire during the
/// test, and for tokens that expire soon.
fn check_token_states(file: &str, long_lived: String, short_lived: String) {
    let programs = Programs::find();
    let run = |flag, tokens: &[Token]| {
        let groups: Vec<_> = tokens.iter().map(|token| (*token, token.users())).collect();
        on_both(&programs, flag, &groups, Targets::First)
    };
    let mut answers = run(long_lived, Token::LONG_LIVED);
    for (answers, expired) in answers.iter_mut().zip(run(short_lived, &[Token::Expired])) {
        answers.extend(expired);
    }
    check(&programs, file, &answers);
}

/// Returns the answers of etcd and those of `raft-node`.
fn on_both(
    programs: &Programs,
    flag: String,
    groups: &[(Token, &'static [User])],
    targets: Targets,
) -> [Answers; 2] {
    let flags: Vec<_> = FLAGS.map(str::to_owned).into_iter().chain([flag]).collect();
    let run = |kind| {
        let ports = testkit::free_ports(2 * MAX_MEMBERS);
        let mut cluster = Cluster::start(programs, kind, &ports, &flags);
        // A leader and one follower are enough, and need less processor time.
        cluster.crash(3);
        cluster.await_answer("a leader", &["get", "first"]);
        let skips = |cell: &Cell| kind == Kind::Etcd && differences::is_too_slow(programs, cell);
        run::answers(&cluster, groups, targets, skips)
    };
    std::thread::scope(|scope| {
        let threads = [Kind::Etcd, crate::etcd::ours()].map(|kind| scope.spawn(move || run(kind)));
        threads.map(|thread| thread.join().expect("all calls were made"))
    })
}

fn check(programs: &Programs, file: &str, [theirs, ours]: &[Answers; 2]) {
    assert_eq!(ours.len(), theirs.len(), "both clusters got the same calls");
    let mut explained = BTreeMap::<_, usize>::new();
    let mut unexplained = Vec::new();
    for ((cell, ours), (_, theirs)) in ours.iter().zip(theirs).filter(|(a, b)| a != b) {
        match differences::reason(programs, cell, theirs, ours) {
            Some(reason) => *explained.entry(reason).or_default() += 1,
            None => unexplained.push((cell, theirs.as_str(), ours.as_str())),
        }
    }
    assert_none(&format!("etcd {}", programs.version), &unexplained);

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/system/etcd/matrix").join(file);
    if std::env::var_os("UPDATE").is_some() && programs.is_since("3.5.30") {
        std::fs::write(&path, table::write(ours)).expect("the table can be written");
    }
    let text = std::fs::read_to_string(&path).expect("the table is there");
    let expected = table::read(&text, ours.iter().map(|(cell, _)| cell));
    let cells = ours.iter().zip(expected).map(|((cell, ours), table)| (cell, table, ours.as_str()));
    assert_none(file, &cells.filter(|(_, table, ours)| table != ours).collect::<Vec<_>>());

    let equal = ours.len() - explained.values().sum::<usize>();
    println!("{file}: {equal} answers are equal to those of etcd {}", programs.version);
    for (reason, count) in explained {
        println!("{file}: {count} answers differ, because {reason}");
    }
}

/// Fails if there are different answers. Each entry has a cell, the answer of `source`, and that of
/// `raft-node`. Cells with the same two answers are reported together.
fn assert_none(source: &str, differing: &[(&Cell, &str, &str)]) {
    let mut groups = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for (cell, expected, ours) in differing {
        let callers = groups.entry((expected, ours)).or_default().entry(cell.row()).or_default();
        callers.push(format!("{:?}/{}", cell.token, cell.user));
    }
    let mut lines = Vec::new();
    for ((expected, ours), rows) in groups {
        lines.push(format!("--- {source}: {expected}\n--- raft-node: {ours}"));
        lines.extend(rows.iter().map(|(row, callers)| format!("{row}: {}", callers.join(" "))));
    }
    assert!(lines.is_empty(), "{} answers differ:\n{}", differing.len(), lines.join("\n"));
}
