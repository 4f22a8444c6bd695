//! The working directory of the terminal. It checks every path in a line.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use lab_protocol::MemberNo;
use node_restore::files::{Files, PathKind};

/// The folder in which the terminal's commands run. Paths that lead out of it are refused.
#[derive(Clone, Debug)]
pub struct Workdir {
    files: Arc<dyn Files>,
    root: PathBuf,
}

impl Workdir {
    /// A working directory in this folder, which exists and has no symbolic link in its path.
    pub fn new(files: Arc<dyn Files>, root: PathBuf) -> Self {
        Self { files, root }
    }

    /// A working directory in this folder of the real file system.
    #[cfg(unix)]
    pub fn real(root: PathBuf) -> Self {
        Self::new(Arc::new(node_restore::files::RealFiles), root)
    }

    /// The file system of the working directory.
    pub fn files(&self) -> &dyn Files {
        &*self.files
    }

    /// Path of the folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the full path of a typed path.
    ///
    /// # Errors
    /// A message for the user: the path leads out of the working directory, or through a symbolic
    /// link.
    pub fn resolve(&self, typed: &str) -> Result<PathBuf, String> {
        let outside = || format!("{typed}: only files in the working directory can be used here");
        let typed_path = Path::new(typed);
        let relative_path = typed_path.strip_prefix(&self.root).unwrap_or(typed_path);
        let mut path = self.root.clone();
        for part in relative_path.components() {
            match part {
                Component::Normal(name) => path.push(name),
                Component::CurDir => {}
                Component::ParentDir if path != self.root => {
                    path.pop();
                }
                Component::ParentDir | Component::RootDir | Component::Prefix(_) => {
                    return Err(outside());
                }
            }
            // A path that does not exist yet is not a link.
            if self.files.describe_link(&path).is_ok_and(|found| found.kind == PathKind::Link) {
                return Err(format!("{typed}: symbolic links are not followed here"));
            }
        }
        Ok(path)
    }

    /// Returns the full path of a typed path that will be written or removed. `in_use` has the
    /// running members with their data directories.
    ///
    /// # Errors
    /// A message for the user: as for [`Self::resolve`], or a running member uses the path.
    pub fn resolve_unused(
        &self,
        typed: &str,
        in_use: &[(MemberNo, PathBuf)],
    ) -> Result<PathBuf, String> {
        let path = self.resolve(typed)?;
        match in_use.iter().find(|(_, dir)| path.starts_with(dir) || dir.starts_with(&path)) {
            Some((member, _)) => Err(format!("{member} runs on {typed}; crash or stop it first")),
            None => Ok(path),
        }
    }

    /// Returns a full path as a user would type it.
    pub fn as_typed(&self, path: &Path) -> String {
        let relative_path = path.strip_prefix(&self.root).unwrap_or(path);
        if relative_path.as_os_str().is_empty() {
            ".".to_owned()
        } else {
            relative_path.display().to_string()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_that_lead_out_are_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let root = std::fs::canonicalize(folder.path()).expect("it is there");
        let workdir = Workdir::real(root.clone());
        for (typed, expected) in [
            ("a", "a"),
            ("./a/b", "a/b"),
            ("a/../b", "b"),
            (".", "."),
            (&*root.join("a").display().to_string(), "a"),
        ] {
            let path = workdir.resolve(typed).expect(typed);
            assert_eq!(workdir.as_typed(&path), expected, "{typed}");
        }
        for typed in ["..", "../x", "a/../../x", "/etc/passwd", "/"] {
            assert!(workdir.resolve(typed).is_err(), "{typed}");
        }
        std::os::unix::fs::symlink("/etc", root.join("out")).expect("a link");
        assert!(workdir.resolve("out/passwd").is_err());
    }
}
