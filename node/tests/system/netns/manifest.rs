//! The flags of `contrib/kubernetes.yaml`, on three machines with the names of its pods.

use super::machines::{Machine, create_subnet, in_own_network, set_host};
use crate::network::node::{start_behind, wait_for_writes};

const MANIFEST: &str = include_str!("../../../../contrib/kubernetes.yaml");

#[test]
fn the_flags_of_the_stateful_set_form_a_cluster() {
    in_own_network(async || {
        let arguments = MANIFEST.lines().filter_map(|line| line.trim().strip_prefix("- "));
        let flags = arguments.filter(|it| it.starts_with("--") && !it.starts_with("--data-dir"));
        let flags = flags.collect::<Vec<_>>().join(" ").replace("$(NAMESPACE)", "default");
        create_subnet(0).await;
        let (mut machines, mut nodes) = (Vec::new(), Vec::new());
        // As in Kubernetes, the name of a pod resolves only when the pod is there.
        for n in 0..3 {
            let (machine, pod) = (Machine::new(0, n + 1).await, format!("raft-node-{n}"));
            nodes.push(start_behind(&machine.prefix(), &flags.replace("$(POD)", &pod)));
            set_host(n, &machine.address, &format!("{pod}.raft-node-peers.default.svc"));
            machines.push(machine);
        }
        let clients = machines.iter().map(|machine| format!("{}:2379", machine.address));
        wait_for_writes(&clients.collect::<Vec<_>>()).await;
    });
}
