//! Writes one Debian package for each program. The scripts of `raft-node` are in `contrib/debian`.

use std::fs;

use anyhow::Result;

use super::programs::{PROGRAMS, Program, Programs, TRAINING};
use super::release::Release;
use super::tree::{Tree, gzip};
use crate::command::PlainCommand;
use crate::page::files_below;

/// Writes the packages of one architecture into `output`, which has the licences.
pub(super) fn write(
    programs: &Programs,
    manuals: &Tree,
    release: &Release,
    output: &Tree,
) -> Result<()> {
    let architecture = programs.architecture.name;
    for Program { name, summary, .. } in PROGRAMS {
        let tree = Tree::temporary("debian")?;
        tree.copy_program(&format!("usr/bin/{name}"), programs.files.path(name))?;
        tree.copy("usr/share", manuals.path(name))?;
        tree.copy(&format!("usr/share/doc/{name}/copyright"), output.path("LICENSES.txt"))?;
        add_changelog(&tree, name)?;
        let related = match name {
            "raft-node" => {
                add_service(&tree)?;
                "Recommends: raft-ctl"
            }
            "raft-lab" => {
                let name = TRAINING.name;
                tree.copy_program(&format!("usr/bin/{name}"), programs.files.path(name))?;
                "Depends: raft-ctl, raft-node"
            }
            _ => "Suggests: age, raft-node",
        };
        let files = files_below(tree.root())?;
        let bytes: u64 = files.iter().filter_map(|path| Some(fs::metadata(path).ok()?.len())).sum();
        let control = format!(
            "Package: {name}\nVersion: {}\nArchitecture: {architecture}\nMaintainer: Raftlab\n\
             Installed-Size: {}\n{related}\nSection: net\nPriority: optional\n\
             Description: {summary}\n This program is a part of Raftlab.\n",
            release.full_version(),
            bytes.div_ceil(1024),
        );
        tree.write("DEBIAN/control", control)?;
        tree.set_modes()?;
        // Debian 11 cannot read zstd, which is the default in Ubuntu.
        PlainCommand::new("dpkg-deb", ["--root-owner-group", "-Zxz", "--build", &tree.path("")])
            .with([output.path(&format!("{name}_{architecture}.deb"))])
            .env("SOURCE_DATE_EPOCH", &release.epoch)
            .quietly()
            .read()?;
    }
    Ok(())
}

/// Debian policy 12.7.
fn add_changelog(tree: &Tree, package: &str) -> Result<()> {
    let file = format!("usr/share/doc/{package}/changelog");
    tree.copy(&file, "CHANGELOG.md")?;
    gzip(&tree.path(&file))
}

fn add_service(tree: &Tree) -> Result<()> {
    // Not below `/usr`: on Debian 11 the two can differ, and an enabled service links to this path.
    const UNIT: &str = "lib/systemd/system/raft-node.service";
    tree.copy(UNIT, "contrib/raft-node.service")?;
    tree.copy(&format!("{UNIT}.d/package.conf"), "contrib/debian/package.conf")?;
    tree.copy("etc/raft-node.env", "contrib/raft-node.env")?;
    tree.write("DEBIAN/conffiles", "/etc/raft-node.env\n")?;
    for script in ["postinst", "prerm", "postrm"] {
        tree.copy_program(&format!("DEBIAN/{script}"), format!("contrib/debian/{script}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_has_the_changelog() {
        let tree = Tree::temporary("changelog-test").unwrap();
        add_changelog(&tree, "raft-ctl").unwrap();
        let file = tree.path("usr/share/doc/raft-ctl/changelog.gz");
        let text = PlainCommand::new("gzip", ["-dc", &file]).quietly().read().unwrap();
        assert!(text.starts_with("# Changelog"));
    }
}
