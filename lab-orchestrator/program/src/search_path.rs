//! Tells a user whose shell does not find `raft-lab` how to run the commands that messages name.

use std::env;
use std::ffi::OsStr;
use std::io::{IsTerminal as _, stderr, stdout};
use std::path::Path;

use lab_orchestrator::supervisor::quoted;

/// Prints one line on a terminal, if the programs are not installed.
pub(crate) fn advise() {
    // `uvx` sets this variable, and extends the search path only for this process.
    let search_path = env::var_os("PATH").filter(|_| env::var_os("UV").is_none());
    if stdout().is_terminal()
        && stderr().is_terminal()
        && let Ok(program) = env::current_exe()
        && let Some(line) = advice(&program, &search_path.unwrap_or_default())
    {
        eprintln!("{line}");
    }
}

fn advice(program: &Path, search_path: &OsStr) -> Option<String> {
    let is_found = env::split_paths(search_path)
        .any(|folder| folder.is_absolute() && folder.join("raft-lab").is_file());
    let folder = quoted(program.parent().filter(|_| !is_found)?);
    Some(format!(
        "For the commands raft-lab and raft-ctl in a shell:  export PATH={folder}:\"$PATH\""
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_makes_a_shell_find_the_program() {
        let folder = tempfile::Builder::new().prefix("it's $here").tempdir().expect("a folder");
        let program = folder.path().join("raft-lab");
        std::os::unix::fs::symlink("/bin/sh", &program).expect("a link");
        assert_eq!(advice(&program, folder.path().as_os_str()), None);

        let line = advice(&program, OsStr::new("")).expect("advice");
        let (_, command) = line.split_once(":  ").expect("a command");
        let script = format!("{command}; command -v raft-lab");
        let found =
            std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell");
        assert_eq!(Path::new(String::from_utf8_lossy(&found.stdout).trim_end()), program);
    }
}
