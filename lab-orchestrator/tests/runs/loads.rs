//! The commands of `raft-lab` that put a cluster under load: crashes, load tests and benchmarks.

use testkit::long::{arguments, length};

use crate::lab::LabCommand;

/// The forms of `raft-lab prove` that take seconds.
pub(crate) const KUBERNETES: &str =
    "prove kubernetes --seconds 8 --every 3 --compact-every 2 --ttl 3";
pub(crate) const LEASES: &str = "prove leases --leases 20 --changes 2 --every 2 --ttl 3";
pub(crate) const WATCHERS: &str = "prove watchers --watchers 1000 --seconds 8 --stalled 60";

pub(crate) fn short() -> Vec<(String, LabCommand)> {
    let tests = [
        // With TLS or five members, a cluster of debug programs needs most of a slow core. The
        // default number of clusters would then delay messages beyond the election timeout.
        ("crashes::members_change", "crash --changes 16 --clusters 2"),
        // At each failpoint without a power loss, the process crashes instead.
        ("crashes::every_failpoint", "crash --crashes 0 --power-losses 12 --users --clusters 2"),
        ("proofs::kubernetes", KUBERNETES),
        ("proofs::leases", LEASES),
        ("proofs::watchers", WATCHERS),
        (
            "bench::every_group",
            "bench --rounds 1 --seconds 1 --clients 2 --connections 2 --keys 200 --large-keys 600 \
             --starts 1 --leader-kills 1 --round-trip-millis 10 --states 600x100 --plain-clients",
        ),
    ];
    tests.map(|(name, line)| (name.to_owned(), LabCommand::new(line))).into()
}

/// The name of each long test, its command, and the arguments of its short and its full length.
/// The user's arguments replace those of the length.
const LONG: [(&str, &str, &str, &str); 11] = [
    ("crash_all", "crash-all", "--rounds 10", ""),
    ("crash", "crash", "--crashes 100 --power-losses 30", ""),
    ("crash_users", "crash --users", "--crashes 60 --power-losses 20", ""),
    ("membership", "crash", "--changes 40", "--changes 200"),
    ("soak::three_members", "soak --members 3", "--minutes 2", ""),
    ("soak::far_members", "soak --members 3 --round-trip 300", "--minutes 2", ""),
    ("soak::far_etcd", "soak --members 3 --round-trip 300 --engine etcd", "--minutes 2", ""),
    ("soak::five_members", "soak --members 5", "--minutes 2", ""),
    ("kubernetes", "prove kubernetes", "--seconds 60", ""),
    ("leases", "prove leases", "--changes 4", ""),
    ("watchers", "prove watchers", "--seconds 20", ""),
];

pub(crate) fn long() -> Vec<(String, LabCommand)> {
    let own = arguments();
    let test = |(name, line, short, full): (&str, &str, &str, &str)| {
        // Without `--changes`, `raft-lab crash` changes no members.
        let needs_changes =
            name == "membership" && !own.iter().any(|it| it.starts_with("--changes"));
        let usual = if own.is_empty() || needs_changes { length(short, full) } else { "" };
        let command = LabCommand::new(line).with(usual.split_whitespace()).with(own.clone());
        (format!("long::{name}"), command)
    };
    LONG.map(test).into()
}
