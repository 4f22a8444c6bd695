//! Writes the tarball of one architecture, in the layout of `/usr/local`, and the one with the
//! symbols.

use anyhow::Result;

use super::programs::{PROGRAMS, Program, Programs, TRAINING};
use super::release::Release;
use super::tree::{Tree, gzip};

/// Writes both tarballs into `output`, which has the licences and the SBOM.
pub(super) fn write(
    programs: &Programs,
    manuals: &Tree,
    release: &Release,
    output: &Tree,
) -> Result<()> {
    let (tree, symbols) = (Tree::temporary("tarball")?, Tree::temporary("symbols")?);
    for Program { name, .. } in PROGRAMS {
        tree.copy("raftlab/share", manuals.path(name))?;
    }
    for Program { name, .. } in PROGRAMS.into_iter().chain([TRAINING]) {
        tree.copy_program(&format!("raftlab/bin/{name}"), programs.files.path(name))?;

        let debug = format!("{name}.debug");
        symbols.copy(&format!("raftlab/bin/{debug}"), programs.files.path(&debug))?;
    }
    // Below `/usr/local`, zsh reads another folder than in a Debian package.
    let zsh = |folder: &str| tree.path(&format!("raftlab/share/zsh/{folder}"));
    std::fs::rename(zsh("vendor-completions"), zsh("site-functions"))?;
    tree.copy("raftlab/lib/systemd/system/raft-node.service", "contrib/raft-node.service")?;
    tree.copy("raftlab/share/raftlab/scenarios", "scenarios")?;
    for name in ["raft-node.env", "kubernetes.yaml"] {
        tree.copy(&format!("raftlab/share/raftlab/{name}"), format!("contrib/{name}"))?;
    }
    tree.copy("raftlab/share/doc/raftlab/CHANGELOG.md", "CHANGELOG.md")?;
    for name in ["LICENSES.txt", "raftlab.cdx.json"] {
        tree.copy(&format!("raftlab/share/doc/raftlab/{name}"), output.path(name))?;
    }
    for (tree, name) in [(tree, "raftlab"), (symbols, "raftlab-symbols")] {
        let archive = output.path(&format!("{name}-linux-{}.tar", programs.architecture.name));
        tree.set_modes()?;
        tree.pack(&archive, release)?;
        gzip(&archive)?;
    }
    Ok(())
}
