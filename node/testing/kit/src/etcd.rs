//! Finds `etcd` and `etcdctl`, 3.4 or later: in the folder `RAFTLAB_ETCD`, or else in the PATH.

use std::path::PathBuf;
use std::process::Command;

/// Paths of etcd's programs, and their version.
#[derive(Debug)]
pub struct Programs {
    /// The server.
    pub etcd: PathBuf,
    /// The command line client.
    pub etcdctl: PathBuf,
    /// Version of the server, such as `3.5.16`.
    pub version: String,
}

impl Programs {
    /// Finds the installed programs.
    ///
    /// # Panics
    /// If they are missing.
    pub fn find() -> Self {
        let folder = std::env::var_os("RAFTLAB_ETCD").map(PathBuf::from).unwrap_or_default();
        let (etcd, etcdctl) = (folder.join("etcd"), folder.join("etcdctl"));
        let version = |program: &PathBuf, flag: &str| {
            let output = Command::new(program).env("ETCDCTL_API", "3").arg(flag).output().ok()?;
            let output = String::from_utf8(output.stdout).ok()?;
            output.lines().next()?.rsplit(' ').next().map(str::to_owned)
        };
        let found = version(&etcdctl, "version").and_then(|_| version(&etcd, "--version"));
        let version = found.expect("install etcd and etcdctl (Debian: etcd-server, etcd-client)");
        Self { etcd, etcdctl, version }
    }

    /// Whether etcd has at least this version, such as `3.5` or `3.5.30`.
    pub fn is_since(&self, version: &str) -> bool {
        let numbers = |version: &str| -> Vec<u32> {
            version.split(['.', '-']).map_while(|number| number.parse().ok()).collect()
        };
        numbers(&self.version) >= numbers(version)
    }
}
