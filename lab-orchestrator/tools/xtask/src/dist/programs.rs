//! Builds the static programs for one architecture, and separates their symbols.

use std::fs;

use anyhow::{Result, ensure};

use super::release::Release;
use super::tree::Tree;
use crate::command::{PlainCommand, install, say};
use crate::{lab, page, places};

/// A program that users install.
pub(super) struct Program {
    pub(super) name: &'static str,
    /// One line for package managers and manuals.
    pub(super) summary: &'static str,
    max_bytes: u64,
}

pub(super) const PROGRAMS: [Program; 3] = [
    Program {
        name: "raft-node",
        summary: "member of a Raft cluster that serves the etcd v3 API",
        max_bytes: 18_000_000,
    },
    Program {
        name: "raft-ctl",
        summary: "command line client for raft-node and etcd",
        max_bytes: 12_000_000,
    },
    Program {
        name: "raft-lab",
        summary: "real Raft cluster to break, watch and learn from",
        max_bytes: 42_000_000,
    },
];

/// The member with planted bugs. It is installed with the lab, and has no package or manual.
pub(super) const TRAINING: Program = Program { name: "raft-node-training", ..PROGRAMS[0] };

/// A kind of processor.
pub(super) struct Architecture {
    /// The name in Debian and in OCI.
    pub(super) name: &'static str,
    /// The name in Rust and in GNU's tools.
    pub(super) processor: &'static str,
}

pub(super) static ARCHITECTURES: [Architecture; 2] = [
    Architecture { name: "amd64", processor: "x86_64" },
    Architecture { name: "arm64", processor: "aarch64" },
];

impl Architecture {
    pub(super) fn is_native(&self) -> bool {
        self.processor == std::env::consts::ARCH
    }

    /// Rust's target.
    pub(super) fn target(&self) -> String {
        format!("{}-unknown-linux-musl", self.processor)
    }

    fn gnu_tool(&self, tool: &str) -> String {
        format!("{}-linux-gnu-{tool}", self.processor)
    }

    /// The compiler for the C code in `ring` and `mimalloc`. Debian has no cross compiler for musl,
    /// so the other architecture is compiled with glibc's headers, and linked with Rust's musl.
    fn c_compiler(&self) -> String {
        if self.is_native() { "musl-gcc".to_owned() } else { self.gnu_tool("gcc") }
    }

    /// Installs the compilers, or fails with the command that installs them.
    pub(super) fn provide_tools(&self) -> Result<()> {
        let packages = match self.is_native() {
            true => "musl-tools".to_owned(),
            false => {
                let processor = self.processor.replace('_', "-");
                format!("gcc-{processor}-linux-gnu libc6-dev-{}-cross", self.name)
            }
        };
        ensure!(install(&self.c_compiler(), &packages), "find a C compiler for {}", self.name);
        ensure!(install("dpkg-deb", "dpkg"), "find the tool for Debian packages");
        page::provide(&self.target())
    }
}

/// The programs of one architecture.
pub(super) struct Programs {
    pub(super) architecture: &'static Architecture,
    /// Each stripped program, and `NAME.debug` with its symbols.
    pub(super) files: Tree,
}

/// Builds all programs. The page and the book must be built.
pub(super) fn build(architecture: &'static Architecture, release: &Release) -> Result<Programs> {
    let target = architecture.target();
    let variable = target.replace('-', "_");
    let of_cargo = |setting| format!("CARGO_TARGET_{}_{setting}", variable.to_uppercase());
    let cargo_home = places::cargo_home().display().to_string();
    PlainCommand::cargo(&format!("build --locked --profile static {}", lab::PACKAGE))
        .with(["--target", &target])
        .env(&of_cargo("LINKER"), &architecture.gnu_tool("gcc"))
        .env(&format!("CC_{variable}"), &architecture.c_compiler())
        .env(&format!("CFLAGS_{variable}"), &format!("'-ffile-prefix-map={cargo_home}=cargo'"))
        .env("CC_SHELL_ESCAPED_FLAGS", "1")
        .env("SOURCE_DATE_EPOCH", &release.epoch)
        .without_local_paths(&target)
        .run()?;

    let files = Tree::temporary(&format!("programs-{}", architecture.name))?;
    for Program { name, max_bytes, .. } in PROGRAMS.into_iter().chain([TRAINING]) {
        let built = places::target().join(&target).join("static").join(name).display().to_string();
        let objcopy = |arguments: &[&str]| {
            let tool = PlainCommand::new(architecture.gnu_tool("objcopy"), arguments.to_vec());
            tool.in_folder(files.root()).quietly().run()
        };
        let symbols = format!("{name}.debug");
        objcopy(&["--only-keep-debug", &built, &symbols])?;
        objcopy(&["--strip-all", &format!("--add-gnu-debuglink={symbols}"), &built, name])?;
        let bytes = fs::metadata(files.path(name))?.len();
        say(&format!("dist: {name} for {} has {bytes} of {max_bytes} bytes", architecture.name));
        ensure!(bytes <= max_bytes, "keep {name} within {max_bytes} bytes");
    }
    Ok(Programs { architecture, files })
}
