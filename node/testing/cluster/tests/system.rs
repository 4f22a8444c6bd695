//! The members behave the same natively and in WebAssembly.

use std::path::Path;
use std::process::Command;

use node_cluster::hash_of_run;

const SEED: u64 = 7;
const WRITES: u32 = 1_000;

/// Runs a command and returns its standard output.
fn output(command: &mut Command, missing: &str) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{missing}: {error}"));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} ended with {}: {errors}", output.status);
    String::from_utf8(output.stdout).expect("the output is text")
}

mod long {
    mod same_runs {
        use crate::*;

        /// Builds the member for WebAssembly, and needs Node.js. In every test run, a test in the browser
        /// compares whole simulated labs.
        #[test]
        fn a_thousand_writes_have_the_same_trace_in_webassembly() {
            let package = Path::new(env!("CARGO_MANIFEST_DIR"));
            let target = Path::new(env!("CARGO_TARGET_TMPDIR"))
                .parent()
                .expect("it is in the target folder");
            let build = "build -p node-cluster --target wasm32-unknown-unknown --target-dir";
            let mut cargo = Command::new(env!("CARGO"));
            let cargo = cargo.current_dir(package).args(build.split(' ')).arg(target);
            output(cargo, "cargo does not start");
            let module = target.join("wasm32-unknown-unknown/debug/node_cluster.wasm");
            let mut node = Command::new("node");
            let node = node.arg(package.join("tests/agree.mjs")).arg(module);
            let node = node.args([SEED.to_string(), WRITES.to_string()]);
            let hash = output(node, "Node.js does not start; install version 26 or later");
            assert_eq!(hash.trim(), hash_of_run(SEED, WRITES).to_string());
        }
    }
}
