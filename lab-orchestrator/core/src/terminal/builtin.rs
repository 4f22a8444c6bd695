//! The commands that need no program: `cp mv ls rm cat cmp sed`. They work only in the working
//! directory, the working directory of the terminal.

use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use lab_protocol::{CommandId, MemberNo, TerminalOutput};
use node_restore::files::{Files, PathKind, Readers};

use crate::terminal::sed;
use crate::terminal::workdir::Workdir;

/// Maximum number of bytes of a file that are shown.
const SHOWN_BYTES: u64 = 64 << 10;

/// A command with its paths as typed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Builtin {
    /// Copies a file, or with `-r` a folder.
    Cp {
        /// Whether folders are copied too.
        recursive: bool,
        /// The source.
        from: String,
        /// The target; if it is a folder, the copy goes into it.
        to: String,
    },
    /// Moves a file or a folder.
    Mv {
        /// The source.
        from: String,
        /// The target; if it is a folder, the source goes into it.
        to: String,
    },
    /// Lists a folder.
    Ls {
        /// The folder; the working directory itself if none was typed.
        path: String,
    },
    /// Removes files, or with `-r` folders.
    Rm {
        /// Whether folders are removed too.
        recursive: bool,
        /// The files and folders.
        paths: Vec<String>,
    },
    /// Shows a file.
    Cat {
        /// The file.
        path: String,
    },
    /// Replaces text in files.
    Sed {
        /// The command, such as `s|old|new|`.
        script: String,
        /// The files.
        paths: Vec<String>,
    },
    /// Compares two files.
    Cmp {
        /// The first file.
        one: String,
        /// The second file.
        other: String,
    },
}

impl Builtin {
    /// Parses the words that follow the name of a command.
    ///
    /// # Errors
    /// A message for the user that says how the command is used.
    pub fn read(name: &str, words: &[String]) -> Result<Self, String> {
        match (name, words) {
            ("sed", [flag, script, paths @ ..]) if flag == "-i" && !paths.is_empty() => {
                return Ok(Self::Sed { script: script.clone(), paths: paths.to_vec() });
            }
            ("sed", _) => return Err(sed::USAGE.into()),
            _ => {}
        }
        let (flags, paths): (Vec<_>, Vec<_>) =
            words.iter().map(String::as_str).partition(|word| word.starts_with('-'));
        let mut recursive = false;
        for flag in flags {
            match (name, flag) {
                ("cp" | "rm", "-r" | "-R" | "-rf" | "-fr" | "-a") => recursive = true,
                ("rm" | "mv", "-f") | ("ls", "-l" | "-a" | "-la" | "-al" | "-lh") => {}
                _ => return Err(format!("{name} has no flag {flag} here")),
            }
        }
        match (name, &*paths) {
            ("cp", [from, to]) => {
                Ok(Self::Cp { recursive, from: (*from).into(), to: (*to).into() })
            }
            ("cp", _) => Err("write `cp FROM TO`, with -r for a folder".into()),
            ("mv", [from, to]) => Ok(Self::Mv { from: (*from).into(), to: (*to).into() }),
            ("mv", _) => Err("write `mv FROM TO`".into()),
            ("ls", []) => Ok(Self::Ls { path: ".".into() }),
            ("ls", [path]) => Ok(Self::Ls { path: (*path).into() }),
            ("ls", _) => Err("write `ls`, or `ls FOLDER`".into()),
            ("rm", []) => Err("write `rm FILE`, with -r for a folder".into()),
            ("rm", paths) => {
                Ok(Self::Rm { recursive, paths: paths.iter().map(|p| (*p).into()).collect() })
            }
            ("cat", [path]) => Ok(Self::Cat { path: (*path).into() }),
            ("cat", _) => Err("write `cat FILE`".into()),
            (_, [one, other]) => Ok(Self::Cmp { one: (*one).into(), other: (*other).into() }),
            _ => Err("write `cmp FILE FILE`".into()),
        }
    }

    /// Refuses to overwrite or remove the files of a running member. Reading and copying them is
    /// allowed. `in_use` has the running members with their data directories.
    pub fn check_not_in_use(
        &self,
        workdir: &Workdir,
        in_use: &[(MemberNo, PathBuf)],
    ) -> Result<(), String> {
        let overwritten: &[String] = match self {
            Self::Rm { paths, .. } | Self::Sed { paths, .. } => paths,
            Self::Mv { from, to } => {
                &[from.clone(), workdir.as_typed(&new_place(workdir, from, to)?)]
            }
            Self::Cp { to, .. } => std::slice::from_ref(to),
            Self::Ls { .. } | Self::Cat { .. } | Self::Cmp { .. } => &[],
        };
        overwritten.iter().try_for_each(|typed| workdir.resolve_unused(typed, in_use).map(drop))
    }

    /// Runs the command as the line `id`.
    pub fn output(&self, id: CommandId, workdir: &Workdir) -> TerminalOutput {
        match self.run(workdir) {
            Ok(out) => TerminalOutput { id, out, errors: String::new(), code: 0 },
            Err(why) => TerminalOutput { id, out: String::new(), errors: why + "\n", code: 1 },
        }
    }

    /// Runs the command and returns its output.
    ///
    /// # Errors
    /// A message for the user.
    fn run(&self, workdir: &Workdir) -> Result<String, String> {
        let failed = |typed: &str, error: &io::Error| {
            // Leave out the error number that Rust adds.
            let text = error.to_string();
            let text = text.split(" (os error").next().unwrap_or_default().to_owned();
            format!("{typed}: {text}")
        };
        let files = workdir.files();
        match self {
            Self::Cp { recursive, from, to } => {
                let (source, mut target) = (workdir.resolve(from)?, workdir.resolve(to)?);
                if files.is_dir(&target) {
                    target.push(
                        source
                            .file_name()
                            .ok_or("the working directory cannot be copied into itself")?,
                    );
                }
                if target.starts_with(&source) {
                    return Err(format!("{from} cannot be copied into itself"));
                }
                match (files.is_dir(&source), recursive) {
                    (true, false) => Err(format!("{from} is a folder: add -r")),
                    (true, true) => copy(files, &source, &target).map_err(|e| failed(from, &e)),
                    (false, _) => files.copy(&source, &target).map_err(|e| failed(from, &e)),
                }?;
                Ok(String::new())
            }
            Self::Mv { from, to } => {
                files
                    .rename(&workdir.resolve(from)?, &new_place(workdir, from, to)?)
                    .map_err(|e| failed(from, &e))?;
                Ok(String::new())
            }
            Self::Ls { path } => {
                let path_on_workdir = workdir.resolve(path)?;
                if files.is_file(&path_on_workdir) {
                    return Ok(format!("{path}\n"));
                }
                let entries = files.list(&path_on_workdir).map_err(|e| failed(path, &e))?;
                let mut lines = Vec::new();
                for entry in entries {
                    let found = files.describe_link(&entry).map_err(|e| failed(path, &e))?;
                    let name = entry.file_name().unwrap_or_default().to_string_lossy();
                    lines.push(match found.kind == PathKind::Directory {
                        true => format!("{:>12}  {name}/\n", ""),
                        false => format!("{:>12}  {name}\n", found.bytes),
                    });
                }
                Ok(lines.concat())
            }
            Self::Rm { recursive, paths } => {
                for path in paths {
                    let path_on_workdir = workdir.resolve(path)?;
                    if path_on_workdir == workdir.root() {
                        return Err("the working directory itself cannot be removed".into());
                    }
                    let removed = match (files.is_dir(&path_on_workdir), recursive) {
                        (true, false) => return Err(format!("{path} is a folder: add -r")),
                        (true, true) => files.remove_dir_all(&path_on_workdir),
                        (false, _) => files.remove_file(&path_on_workdir),
                    };
                    removed.map_err(|e| failed(path, &e))?;
                }
                Ok(String::new())
            }
            Self::Cat { path } => {
                let file = files.open(&workdir.resolve(path)?).map_err(|e| failed(path, &e))?;
                let mut bytes = Vec::new();
                file.take(SHOWN_BYTES).read_to_end(&mut bytes).map_err(|e| failed(path, &e))?;
                let text = String::from_utf8_lossy(&bytes).into_owned();
                match text.contains("PRIVATE KEY-----") {
                    true => Err(format!("`{path}` has a private key, which must not be recorded")),
                    false => Ok(text),
                }
            }
            Self::Sed { script, paths } => {
                for path in paths {
                    edit(files, &workdir.resolve(path)?, script).map_err(|e| failed(path, &e))?;
                }
                Ok(String::new())
            }
            Self::Cmp { one, other } => {
                let read = |path: &String| {
                    files.read(&workdir.resolve(path)?).map_err(|e| failed(path, &e))
                };
                let (first, second) = (read(one)?, read(other)?);
                // A difference is an error, because `cmp` in a shell fails then.
                match first.iter().zip(&second).position(|(a, b)| a != b) {
                    Some(at) => Err(format!("{one} {other} differ: byte {}", at + 1)),
                    None if first.len() != second.len() => {
                        let shorter = if first.len() < second.len() { one } else { other };
                        Err(format!("{shorter} is shorter, and equal up to its end"))
                    }
                    None => Ok(String::new()),
                }
            }
        }
    }
}

/// Applies a script of `sed` to a file. A reader sees either the old or the new text.
fn edit(files: &dyn Files, path: &Path, script: &str) -> io::Result<()> {
    let text = String::from_utf8(files.read(path)?).ok();
    let text = text.and_then(|text| sed::substitute(script, &text));
    let text = text.ok_or_else(|| io::Error::other(sed::USAGE))?;
    let part = path.with_file_name(".sed.part");
    let mut file = files.create(&part, Readers::ByUmask)?;
    file.write_all(text.as_bytes())?;
    file.flush()?;
    files.rename(&part, path)
}

/// Returns the path to which `mv` moves a file or folder.
fn new_place(workdir: &Workdir, from: &str, to: &str) -> Result<PathBuf, String> {
    let (files, source, mut target) =
        (workdir.files(), workdir.resolve(from)?, workdir.resolve(to)?);
    if files.is_dir(&target) {
        target.extend(source.file_name());
    }
    if target.starts_with(&source) {
        return Err(format!("{from} cannot be moved into itself"));
    }
    if files.is_dir(&source) && files.exists(&target) {
        return Err(format!("`{}` exists already", workdir.as_typed(&target)));
    }
    Ok(target)
}

/// Copies a folder without the symbolic links in it.
fn copy(files: &dyn Files, from: &Path, to: &Path) -> io::Result<()> {
    files.create_dir(to, Readers::ByUmask)?;
    for entry in files.list(from)? {
        let target = to.join(entry.file_name().unwrap_or_default());
        match files.describe_link(&entry)?.kind {
            PathKind::Directory => copy(files, &entry, &target)?,
            PathKind::File => files.copy(&entry, &target)?,
            PathKind::Link | PathKind::Other => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn files_are_copied_shown_compared_and_removed() {
        let folder = tempfile::tempdir().expect("a folder");
        let workdir = Workdir::real(fs::canonicalize(folder.path()).expect("it is there"));
        let run = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            Builtin::read(&words[0], &words[1..])?.run(&workdir)
        };
        fs::create_dir(workdir.root().join("m1.etcd")).expect("made");
        fs::write(workdir.root().join("m1.etcd/db"), "keys").expect("written");
        let check = |line: &str, expected: Result<&str, &str>| {
            let expected = expected.map(str::to_owned).map_err(str::to_owned);
            assert_eq!(run(line), expected, "{line}");
        };
        check("cp m1.etcd/db x.db", Ok(""));
        check("cat x.db", Ok("keys"));
        check("cmp x.db m1.etcd/db", Ok(""));
        check("cp m1.etcd m2.etcd", Err("m1.etcd is a folder: add -r"));
        check("cp -r m1.etcd m2.etcd", Ok(""));
        check("cp -r m1.etcd m1.etcd/in", Err("m1.etcd cannot be copied into itself"));
        check("ls", Ok("              m1.etcd/\n              m2.etcd/\n           4  x.db\n"));
        fs::write(workdir.root().join("x.db"), "kexs").expect("written");
        check("cmp x.db m1.etcd/db", Err("x.db m1.etcd/db differ: byte 3"));
        check("sed -i s/x/y/ x.db", Ok(""));
        check("cat x.db", Ok("keys\n"));
        check("sed s/x/y/ x.db", Err(sed::USAGE));
        fs::write(workdir.root().join("x.db"), "-----BEGIN EC PRIVATE KEY-----").expect("written");
        check("cat x.db", Err("`x.db` has a private key, which must not be recorded"));
        check("mv m2.etcd old", Ok(""));
        check("mv old old/in", Err("old cannot be moved into itself"));
        check("mv old x.db", Err("`x.db` exists already"));
        check("mv old m1.etcd", Ok(""));
        check("mv m1.etcd/old m2.etcd", Ok(""));
        check("cat m2.etcd/db", Ok("keys"));
        check("rm m2.etcd", Err("m2.etcd is a folder: add -r"));
        check("rm -rf m2.etcd x.db", Ok(""));
        check("rm -r .", Err("the working directory itself cannot be removed"));
        check("cat x.db", Err("x.db: No such file or directory"));
        check(
            "cp /etc/passwd x",
            Err("/etc/passwd: only files in the working directory can be used here"),
        );
        check("ls -z", Err("ls has no flag -z here"));
    }
}
