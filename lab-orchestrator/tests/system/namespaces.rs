//! Tests the book's guide to a real cluster: runs its commands for three machines in three network
//! namespaces of this machine.
//!
//! ```text
//!   raftlab-m1 10.77.0.1      raftlab-m2 10.77.0.2      raftlab-m3 10.77.0.3
//!         └───────────────────── bridge raftlab0 ──────────────┘   (in a fourth, raftlab-net)
//! ```
//!
//! The commands are read from the book's page `real-cluster.md` and run unchanged, so this test
//! fails if the page is outdated. Everything happens in these four namespaces: the machine's own
//! network is not changed, and everything is removed with the namespaces. Needs Linux and root.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;
use testkit::{Process, Programs, program, repository, wait_for};

/// The machines, each with one member.
const MACHINES: [u8; 3] = [1, 2, 3];

/// The namespace that holds the bridge.
const SWITCH: &str = "raftlab-net";

#[test]
fn three_machines_by_the_book_survive_a_crash_and_a_replacement_by_etcdctl() {
    let _network = Network::create();
    let mut machines = Machines::of_the_book();
    MACHINES.into_iter().for_each(|machine| machines.start(machine));
    machines.wait_until_healthy(&MACHINES);
    machines.ask(1, "put before three");
    assert_eq!(machines.ask(3, "get --print-value-only before"), "three");
    // The warning about plaintext on another address than loopback.
    machines.running[&1].wait_for_output("trusted network");

    let lost = machines.leader();
    machines.running.remove(&lost);
    let left: Vec<_> = MACHINES.into_iter().filter(|machine| *machine != lost).collect();
    machines.wait_until_healthy(&left);
    machines.ask(left[0], "put during two");
    assert_eq!(machines.ask(left[1], "get --print-value-only during"), "two");
    machines.start(lost);
    machines.wait_until_caught_up(lost);

    replace_the_third(&mut machines);
    machines.running.values().for_each(|member| member.signal(Signal::TERM));
    machines.running.values_mut().for_each(|member| assert!(member.wait_for_exit().success()));
}

/// Replaces a machine for good, as an operator would: removes the old member and adds a new one
/// with an empty disk.
fn replace_the_third(machines: &mut Machines) {
    machines.running.remove(&3);
    machines.wait_until_healthy(&[1, 2]);
    let peer = format!("http://{}:2380", address(3));
    let list = machines.ask(1, "member list");
    let line = list.lines().find(|line| line.contains(&peer)).expect("the member is listed");
    machines.ask(1, &format!("member remove {}", line.split(',').next().expect("an id")));
    machines.ask(1, &format!("member add m4 --peer-urls={peer}"));
    let new = machines.commands[2]
        .replace("--name m3", "--name m4")
        .replace("m3=", "m4=")
        .replace("m3.raft", "m4.raft")
        .replace("--initial-cluster-state new", "--initial-cluster-state existing");
    assert_ne!(new, machines.commands[2]);
    machines.commands[2] = new;
    machines.start(3);
    machines.wait_until_healthy(&MACHINES);
    machines.wait_until_caught_up(3);
}

fn address(machine: u8) -> String {
    format!("10.77.0.{machine}")
}

fn namespace(machine: u8) -> String {
    format!("raftlab-m{machine}")
}

/// Runs `ip`. Returns its output, or its errors if it fails.
fn ip(line: &str) -> Result<String, String> {
    let output = Command::new("ip").args(line.split(' ')).env("ETCDCTL_API", "3").output();
    let output = output.expect("this test needs `ip` (Debian: iproute2)");
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

/// The namespaces and the bridge between them. Removed when dropped.
struct Network;

impl Network {
    fn create() -> Self {
        // An earlier run that was killed may have left its namespaces.
        drop(Self);
        let network = Self;
        let mut lines = vec![
            format!("netns add {SWITCH}"),
            format!("-n {SWITCH} link add raftlab0 type bridge"),
            format!("-n {SWITCH} address add {}/24 dev raftlab0", address(254)),
            format!("-n {SWITCH} link set raftlab0 up"),
        ];
        for machine in MACHINES {
            let name = namespace(machine);
            lines.extend([
                format!("netns add {name}"),
                format!("-n {name} link set lo up"),
                format!("-n {name} link add eth0 type veth peer name port{machine} netns {SWITCH}"),
                format!("-n {name} address add {}/24 dev eth0", address(machine)),
                format!("-n {name} link set eth0 up"),
                format!("-n {SWITCH} link set port{machine} master raftlab0 up"),
            ]);
        }
        for line in lines {
            ip(&line).unwrap_or_else(|error| panic!("ip {line}, which needs root: {error}"));
        }
        network
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for name in MACHINES.map(namespace).into_iter().chain([SWITCH.to_owned()]) {
            // The namespace may not exist.
            ip(&format!("netns del {name}")).ok();
        }
    }
}

/// The members, each in its own namespace and folder.
struct Machines {
    /// The command line that starts the member of each machine, by ascending machine number.
    commands: Vec<String>,
    running: BTreeMap<u8, Process>,
    etcdctl: String,
    folder: TempDir,
}

impl Machines {
    /// Reads the three commands after `<!-- three machines -->` in the book.
    fn of_the_book() -> Self {
        let page = fs::read_to_string(repository().join("book/src/real-cluster.md"));
        let page = page.expect("the book has the page").replace("\\\n", " ");
        let (_, rest) = page.split_once("<!-- three machines -->").expect("the page has the mark");
        let lines = rest.split("```").nth(1).expect("a block of code").lines();
        let lines = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        let commands: Vec<_> = lines.filter(|line| line.starts_with("raft-node ")).collect();
        assert_eq!(commands.len(), MACHINES.len());
        Self {
            commands,
            running: BTreeMap::new(),
            etcdctl: Programs::find().etcdctl.display().to_string(),
            folder: tempfile::tempdir().expect("a folder"),
        }
    }

    /// Starts the book's command of a machine in its namespace and folder.
    fn start(&mut self, machine: u8) {
        let folder = self.folder.path().join(format!("machine{machine}"));
        fs::create_dir_all(&folder).expect("made");
        let line = &self.commands[usize::from(machine) - 1];
        // `ip netns exec` and the shell replace themselves, so the child process is the member.
        let script = format!("exec \"$0\"{}", line.trim_start_matches("raft-node"));
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &namespace(machine), "sh", "-c", &script]);
        command.arg(program("raft-node")).current_dir(folder);
        self.running.insert(machine, Process::start(&mut command));
    }

    /// Runs `etcdctl` against one machine, from the bridge's namespace, until it succeeds. A member
    /// refuses changes of the members for some seconds after a peer has returned.
    fn ask(&self, machine: u8, line: &str) -> String {
        let endpoint = format!("--endpoints=http://{}:2379", address(machine));
        wait_for(line, || ip(&format!("netns exec {SWITCH} {} {endpoint} {line}", self.etcdctl)))
    }

    fn wait_until_healthy(&self, machines: &[u8]) {
        machines.iter().for_each(|machine| drop(self.ask(*machine, "endpoint health")));
    }

    /// Waits until a machine itself has both keys.
    fn wait_until_caught_up(&self, machine: u8) {
        let own = |key| self.ask(machine, &format!("get --consistency=s --print-value-only {key}"));
        wait_for("both keys", || own("before") == "three" && own("during") == "two");
    }

    fn leader(&self) -> u8 {
        let leads = |machine: &u8| {
            let text = self.ask(*machine, "endpoint status --write-out=json");
            let list: serde_json::Value = serde_json::from_str(&text).expect("JSON");
            list[0]["Status"]["header"]["member_id"] == list[0]["Status"]["leader"]
        };
        wait_for("a leader", || MACHINES.into_iter().find(leads))
    }
}
