//! Compares the packages that `cargo install raftlab` builds with those whose sources they use.

use std::fs;

use toml::Table;

use crate::sources::root;

const INSTALLED: &str = "lab-orchestrator/tools/raftlab";

fn manifest(folder: &str) -> Table {
    let text = fs::read_to_string(root().join(folder).join("Cargo.toml")).expect(folder);
    text.parse().expect(folder)
}

#[test]
fn the_training_packages_have_the_dependencies_of_their_originals() {
    for (name, original) in [("core", "node/core"), ("service", "node/service"), ("node", "node")] {
        let mut expected = manifest(original)["dependencies"].clone();
        // Only the programs use the allocator, and the copies are libraries.
        expected.as_table_mut().expect("a table").remove("mimalloc");
        for part in ["core", "service"] {
            if let Some(dependency) = expected.get_mut(format!("node-{part}")) {
                let with_bugs = format!("package = 'training-{part}'\npath = '../{part}'");
                *dependency = with_bugs.parse::<Table>().expect("a table").into();
            }
        }
        let copy = format!("node/training/{name}");
        assert_eq!(manifest(&copy)["dependencies"], expected, "{copy} differs from {original}");
    }
}

#[test]
fn the_installed_programs_have_the_main_of_the_tested_ones() {
    let main_of = |folder: &str, name: &str| {
        let manifest = manifest(folder);
        let mut programs = manifest["bin"].as_array().expect("programs").iter();
        let program = programs.find(|program| program["name"].as_str() == Some(name)).expect(name);
        let path = root().join(folder).join(program["path"].as_str().expect("a path"));
        fs::read_to_string(path).expect(name)
    };
    for (folder, name) in
        [("node", "raft-node"), ("node/ctl", "raft-ctl"), ("lab-orchestrator/program", "raft-lab")]
    {
        assert_eq!(main_of(INSTALLED, name), main_of(folder, name));
    }
    let tested = main_of("node", "raft-node-training");
    assert_eq!(
        main_of(INSTALLED, "raft-node-training"),
        tested.replace("node::", "node_with_bugs::")
    );
}
