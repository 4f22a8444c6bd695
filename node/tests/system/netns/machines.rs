//! Runs a test in a network of its own, and builds machines in it.
//!
//! The test starts itself again in new namespaces for network and mounts. There it has its own
//! `/etc/hosts` and no name server. A machine is one more network namespace, with a cable to a
//! bridge. The host's network is not changed, and everything disappears with the process.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Command;

/// Set in the inner process. Its value names the mount namespace of the outer process.
const OUTER_NAMESPACE: &str = "RAFTLAB_OUTER_NAMESPACE";

/// Length of each line of the hosts file. A line is replaced in place, so that a lookup never sees
/// a file in which other lines are missing.
const HOSTS_LINE_BYTES: usize = 64;

/// Number of lines of the hosts file.
const HOSTS_LINES: usize = 256;

/// Runs `test` in its own network. It must be a closure that is written directly in the test's
/// function. Panics if this process cannot create namespaces.
pub(crate) fn in_own_network<T: AsyncFnOnce()>(test: T) {
    let namespace = fs::read_link("/proc/self/ns/mnt").unwrap_or_default();
    if let Some(outer) = std::env::var_os(OUTER_NAMESPACE) {
        assert_ne!(namespace, outer, "the mounts must not change the host");
        return tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
            prepare().await;
            test().await;
        });
    }
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--net", "--mount"]);
        if !rustix::process::geteuid().is_root() {
            command.arg("--map-root-user");
        }
        command
    };
    let trial = unshare().args(["ip", "link", "add", "br0", "type", "bridge"]).output();
    assert!(
        trial.is_ok_and(|trial| trial.status.success()),
        "this test needs Linux, `ip` (Debian: iproute2), and the permission to create namespaces"
    );
    let (_, path) = std::any::type_name::<T>().split_once("::").expect("it begins with the crate");
    let output = unshare()
        .arg(std::env::current_exe().expect("the test's program"))
        .args(["--exact", path.trim_end_matches("::{{closure}}"), "--nocapture"])
        .env(OUTER_NAMESPACE, namespace)
        // A build would need the machine's network.
        .env("RAFTLAB_PROGRAMS", testkit::program("raft-ctl").with_file_name(""))
        .output()
        .expect("`unshare` has run before");
    let printed = String::from_utf8_lossy(&output.stdout);
    print!("{printed}{}", String::from_utf8_lossy(&output.stderr));
    assert!(printed.contains("1 passed"), "the test has failed in its own network");
}

async fn prepare() {
    shell("mount -t tmpfs tmpfs /run; ip link set lo up").await;
    let empty_line = " ".repeat(HOSTS_LINE_BYTES - 1) + "\n";
    fs::write("/run/hosts", empty_line.repeat(HOSTS_LINES) + "127.0.0.1 localhost\n")
        .expect("a new file");
    shell(
        "mount --bind /run/hosts /etc/hosts
         echo 'hosts: files' >/run/nsswitch.conf
         mount --bind /run/nsswitch.conf /etc/nsswitch.conf",
    )
    .await;
}

/// Runs shell commands, which must all succeed.
pub(super) async fn shell(script: &str) {
    let output = tokio::process::Command::new("sh").args(["-ec", script]).output().await;
    let output = output.expect("a shell");
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Replaces one line of the hosts file.
pub(super) fn set_host(line: usize, address: &str, name: &str) {
    assert!(line < HOSTS_LINES);
    let text = format!("{:1$}", format!("{address} {name}"), HOSTS_LINE_BYTES - 1);
    let file = File::options().write(true).open("/run/hosts").expect("`prepare` has created it");
    file.write_all_at(text.as_bytes(), (line * HOSTS_LINE_BYTES) as u64).expect("it is in memory");
}

/// Creates the bridge of the subnet `10.78.subnet.0/24`. The test has the address 254 in it.
pub(super) async fn create_subnet(subnet: usize) {
    shell(&format!(
        "ip link add br{subnet} address 02:00:00:00:{subnet:02x}:fe type bridge
         ip address add 10.78.{subnet}.254/24 dev br{subnet}
         ip link set br{subnet} up"
    ))
    .await;
}

/// A machine with one network interface.
pub(super) struct Machine {
    subnet: usize,
    number: usize,
    /// Name of its namespace, and of its port at the bridge.
    pub(super) name: String,
    pub(super) address: String,
}

impl Machine {
    /// Creates a machine and connects it. `number` is the last part of its address, from 1 to 9.
    pub(super) async fn new(subnet: usize, number: usize) -> Self {
        let (name, address) = (format!("s{subnet}m{number}"), format!("10.78.{subnet}.{number}"));
        let machine = Self { subnet, number, name, address };
        machine.boot().await;
        machine.plug_in().await;
        machine
    }

    /// Returns the words that run a program on this machine.
    pub(super) fn prefix(&self) -> String {
        format!("nsenter --net=/run/netns/{}", self.name)
    }

    async fn boot(&self) {
        let Self { subnet, number, name, address: _ } = self;
        shell(&format!(
            "ip netns add {name}
             ip link add {name} type veth peer name eth0 \
                 address 02:00:00:00:{subnet:02x}:{number:02x} netns {name}
             ip link set {name} master br{subnet}"
        ))
        .await;
    }

    /// Connects the cable, and gives the machine its `address`.
    pub(super) async fn plug_in(&self) {
        let (on_machine, Self { name, address, .. }) = (self.prefix(), self);
        shell(&format!(
            "{on_machine} sh -ec 'ip link set lo up; ip -4 address flush dev eth0
                 ip address add {address}/24 dev eth0; ip link set eth0 up'
             ip link set {name} up"
        ))
        .await;
    }

    /// Pulls the cable. Other machines receive no sign of it.
    pub(super) async fn unplug(&self) {
        shell(&format!("ip link set {} down", self.name)).await;
    }

    /// Gives the unplugged machine a new kernel, which knows nothing of the old connections.
    pub(super) async fn reboot(&self) {
        shell(&format!("ip link delete {0}; ip netns delete {0}", self.name)).await;
        self.boot().await;
    }

    /// Returns the number of bytes that the bridge has sent to the machine.
    pub(super) fn received_bytes(&self) -> u64 {
        let table = fs::read_to_string("/proc/self/net/dev").expect("Linux has it");
        let start = format!("{}:", self.name);
        let counters = table.lines().find_map(|line| line.trim_start().strip_prefix(&start));
        // The first eight counters are for the other direction.
        let bytes = counters.and_then(|counters| counters.split_whitespace().nth(8)?.parse().ok());
        bytes.expect("the bridge has the port")
    }

    /// Chooses an address that the machine has not had in its last 20 moves.
    pub(super) fn choose_new_address(&mut self, move_number: usize) {
        let host = 10 * (move_number % 20 + 1) + self.number;
        self.address = format!("10.78.{}.{host}", self.subnet);
    }
}
