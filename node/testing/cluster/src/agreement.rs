//! Agreement between native code and WebAssembly: a run of three members that must be exactly the
//! same in both.

use crate::Cluster;

/// Number of writes that are sent before their responses are awaited.
const BATCH: u32 = 10;

/// Three members elect a leader and replicate `writes` puts, through each member in turn. Returns a
/// hash of every message and every trace event of the run.
///
/// # Panics
///
/// Panics if a put is not acknowledged or the members differ at the end.
#[must_use]
pub fn hash_of_run(seed: u64, writes: u32) -> u64 {
    let mut cluster = Cluster::new(seed, 3);
    cluster.await_leader();
    for first in (0..writes).step_by(BATCH as usize) {
        let batch = first..writes.min(first + BATCH);
        let waiting: Vec<_> = batch
            .map(|n| cluster.begin_put(n as usize % 3, &format!("key-{}", n % 100), &n.to_string()))
            .collect();
        for put in waiting {
            cluster.await_put(put);
        }
    }
    cluster.converge();
    assert_eq!(cluster.distinct_states(), 1, "all members have the same keys");
    cluster.trace_hash()
}

/// Calls [`hash_of_run`]. For JavaScript that loads this package as a WebAssembly module.
#[cfg(target_arch = "wasm32")]
#[expect(unsafe_code, reason = "the only function with this name in the module")]
#[unsafe(no_mangle)]
pub extern "C" fn hash_of_run_in_wasm(seed: u64, writes: u32) -> u64 {
    hash_of_run(seed, writes)
}

#[cfg(test)]
mod tests {
    use super::hash_of_run;

    #[test]
    fn the_same_seed_gives_the_same_trace() {
        assert_eq!(hash_of_run(1, 50), hash_of_run(1, 50));
        assert_ne!(hash_of_run(1, 50), hash_of_run(2, 50));
    }
}
