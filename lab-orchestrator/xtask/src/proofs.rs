//! Proofs on real processes: the long form for gates, and the short form for the test run.

use anyhow::bail;

use crate::command::PlainCommand;
use crate::places;
use crate::results::{Count, ResultTable};

/// A proof, and the arguments for its short form, which takes seconds instead of minutes.
struct Proof {
    name: &'static str,
    what: &'static str,
    short_form: &'static str,
    /// Arguments for the short form on an existing cluster, where the proof forces no leader
    /// changes.
    short_form_on_endpoints: &'static str,
}

const PROOFS: [Proof; 3] = [
    Proof {
        name: "kubernetes",
        what: "a Kubernetes storage workload under leader kills",
        short_form: "--seconds 8 --every 3 --compact-every 2 --ttl 3",
        short_form_on_endpoints: "--seconds 4 --ttl 3",
    },
    Proof {
        name: "leases",
        what: "leases over changes of leader",
        short_form: "--leases 20 --changes 2 --every 2 --ttl 3",
        short_form_on_endpoints: "--leases 20 --ttl 3",
    },
    Proof {
        name: "watchers",
        what: "watchers beside stalled streams",
        short_form: "--watchers 1000 --seconds 8 --stalled 60",
        short_form_on_endpoints: "--watchers 200 --seconds 4",
    },
];

/// Runs the short form of all proofs.
pub(crate) fn measure(results: &mut ResultTable) {
    for Proof { name, what, short_form, .. } in PROOFS {
        results.measure("proofs", what, || {
            let status = prove_command(name).with(short_form.split(' ')).run_lines(|_| {})?;
            if !status.success() {
                bail!("see the proof valid: raft-lab ended with {status}, see the verdict above");
            }
            Ok(Count::ONE)
        });
    }
}

/// `raft-lab prove NAME`.
pub(crate) fn prove_command(name: &str) -> PlainCommand {
    PlainCommand::new(places::release("raft-lab").display().to_string(), ["prove", name])
}

/// The arguments of a proof's short form; `None` for an unknown name.
pub(crate) fn short_form(name: &str) -> Option<&'static str> {
    PROOFS.iter().find(|proof| proof.name == name).map(|proof| proof.short_form)
}

/// The arguments of a proof's short form on a cluster that `--endpoints` names; `None` for an
/// unknown name.
pub(crate) fn short_form_on_endpoints(name: &str) -> Option<&'static str> {
    PROOFS.iter().find(|proof| proof.name == name).map(|proof| proof.short_form_on_endpoints)
}
