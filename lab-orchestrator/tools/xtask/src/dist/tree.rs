//! A folder that is filled with files and then packed.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::release::Release;
use crate::command::PlainCommand;
use crate::{page, places};

/// A folder with the files of one archive or package.
pub(super) struct Tree(PathBuf);

impl Tree {
    /// Creates the folder, or empties it.
    pub(super) fn empty(root: PathBuf) -> Result<Self> {
        if root.exists() {
            fs::remove_dir_all(&root).with_context(|| format!("empty {}", root.display()))?;
        }
        fs::create_dir_all(&root).with_context(|| format!("create {}", root.display()))?;
        Ok(Self(root))
    }

    /// An empty folder for files that are not a result.
    pub(super) fn temporary(name: &str) -> Result<Self> {
        Self::empty(places::target().join("xtask/dist").join(name))
    }

    pub(super) fn root(&self) -> &Path {
        &self.0
    }

    /// The path of a file, as an argument for a command.
    pub(super) fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        page::write_changed(&self.0.join(name), content.as_ref())
    }

    /// Copies a file, or all files below a folder. A relative `source` is in the repository.
    pub(super) fn copy(&self, name: &str, source: impl AsRef<Path>) -> Result<()> {
        let source = places::root().join(source);
        if source.is_dir() {
            return page::copy_all(&source, &self.0.join(name), &mut Vec::new());
        }
        self.write(name, fs::read(&source).with_context(|| format!("read {}", source.display()))?)
    }

    /// Copies a file and makes it executable.
    pub(super) fn copy_program(&self, name: &str, source: impl AsRef<Path>) -> Result<()> {
        self.copy(name, source)?;
        Ok(fs::set_permissions(self.0.join(name), Permissions::from_mode(0o755))?)
    }

    /// Gives all files the usual permissions, whatever the umask is.
    pub(super) fn set_modes(&self) -> Result<()> {
        PlainCommand::new("chmod", ["-R", "a-s,u=rwX,go=rX", &self.path("")]).quietly().run()
    }

    /// Packs the files with the permissions that they have. `archive` is the path of a tar file.
    pub(super) fn pack(&self, archive: &str, release: &Release) -> Result<()> {
        let entries =
            fs::read_dir(&self.0)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let mut names: Vec<_> = entries.collect();
        names.sort();
        let fixed = "--format=gnu --sort=name --owner=0 --group=0 --numeric-owner".split(' ');
        PlainCommand::new("tar", fixed)
            .with([&format!("--mtime=@{}", release.epoch), "--create", "--file", archive])
            .with(names)
            .in_folder(&self.0)
            .quietly()
            .run()
    }
}

/// Replaces a file by `FILE.gz`, which has no name and no time.
pub(super) fn gzip(file: &str) -> Result<()> {
    PlainCommand::new("gzip", ["--no-name", "--best", file]).quietly().run()
}

/// Returns the SHA-256 of a file in hexadecimal.
pub(super) fn sha256(file: &str) -> Result<String> {
    let line = PlainCommand::new("sha256sum", [file]).quietly().read()?;
    Ok(line.trim_start_matches('\\').chars().take(64).collect())
}
