//! Runs commands. Each command is printed as a person would type it, with the elapsed seconds.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::time::Instant;

use anyhow::{Context as _, Result, bail};

static STARTED: OnceLock<Instant> = OnceLock::new();

/// CI sets this variable, so that cargo compiles with clippy.
const WRAPPER: &str = "RUSTC_WORKSPACE_WRAPPER";

/// A setting of the compiler's allocator, with which it needs about 5 % less processor time.
const HUGE_PAGES: &str = "thp:always,metadata_thp:always";

/// Starts the clock for the printed times.
pub(crate) fn start_stopwatch() {
    STARTED.get_or_init(Instant::now);
}

/// Seconds since the program began.
pub(crate) fn elapsed_seconds() -> f64 {
    STARTED.get_or_init(Instant::now).elapsed().as_secs_f64()
}

/// Prints a message with the elapsed seconds.
pub(crate) fn say(text: &str) {
    eprintln!("[{:>6.1} s] {text}", elapsed_seconds());
}

/// A command that a person could also type in the repository's root.
pub(crate) struct PlainCommand {
    program: String,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    folder: PathBuf,
    quiet: bool,
}

impl PlainCommand {
    /// A program and its arguments.
    pub(crate) fn new<A: Into<String>>(
        program: impl Into<String>,
        arguments: impl IntoIterator<Item = A>,
    ) -> Self {
        Self {
            program: program.into(),
            arguments: arguments.into_iter().map(Into::into).collect(),
            environment: Vec::new(),
            folder: crate::places::root(),
            quiet: false,
        }
    }

    /// A cargo command; the arguments are separated by spaces.
    pub(crate) fn cargo(arguments: &str) -> Self {
        Self::new("cargo", arguments.split_whitespace())
    }

    /// Adds arguments.
    pub(crate) fn with<A: Into<String>>(mut self, more: impl IntoIterator<Item = A>) -> Self {
        self.arguments.extend(more.into_iter().map(Into::into));
        self
    }

    /// Sets an environment variable.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Keeps the paths of this machine out of the code that cargo compiles for `target`. They would
    /// be in the messages of panics.
    pub(crate) fn without_local_paths(self, target: &str) -> Self {
        let folders = [(crate::places::cargo_home(), "cargo"), (crate::places::target(), "target")];
        let flags =
            folders.map(|(path, name)| format!("--remap-path-prefix={}={name}", path.display()));
        let setting = format!("target.{target}.rustflags={}", serde_json::json!(flags));
        self.with(["--config", &setting])
    }

    /// Compiles with the plain compiler, also in CI. Clippy optimises less, and this build ships.
    pub(crate) fn without_clippy(self) -> Self {
        if std::env::var_os(WRAPPER).is_some() { self.env(WRAPPER, "") } else { self }
    }

    /// Sets the working directory; the default is the repository's root.
    pub(crate) fn in_folder(mut self, folder: &Path) -> Self {
        folder.clone_into(&mut self.folder);
        self
    }

    /// The command will not be printed when it runs. This is for queries that change nothing.
    pub(crate) fn quietly(mut self) -> Self {
        self.quiet = true;
        self
    }

    /// Returns the command as a person would type it in a shell.
    pub(crate) fn shell_text(&self) -> String {
        // Only a NUL cannot be quoted, and such a command does not start.
        let plain = |word: &str| shlex::try_quote(word).unwrap_or(word.into()).into_owned();
        let root = crate::places::root();
        let program = match Path::new(&self.program).strip_prefix(&root) {
            Ok(inside) => inside.display().to_string(),
            Err(_) => self.program.clone(),
        };
        self.environment
            .iter()
            .map(|(name, value)| format!("{name}={}", plain(value)))
            .chain([plain(&program)])
            .chain(self.arguments.iter().map(|argument| plain(argument)))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Runs the command with inherited input and output. Fails if the command fails.
    pub(crate) fn run(&self) -> Result<()> {
        self.announce();
        let status = self.command().status().with_context(|| self.not_started())?;
        self.must_succeed(status)
    }

    /// Runs the command and returns its standard output. Fails if the command fails.
    pub(crate) fn read(&self) -> Result<String> {
        self.announce();
        let output =
            self.command().stderr(Stdio::inherit()).output().with_context(|| self.not_started())?;
        self.must_succeed(output.status)?;
        String::from_utf8(output.stdout)
            .with_context(|| format!("read the output of `{}` as text", self.shell_text()))
    }

    /// Returns whether the command succeeds. Shows no output.
    pub(crate) fn succeeds(&self) -> bool {
        self.command()
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .is_ok_and(|status| status.success())
    }

    /// Returns the command as a [`Command`], for callers that start the process themselves.
    pub(crate) fn command(&self) -> Command {
        let mut command = match (self.program.as_str(), std::env::var_os("CARGO")) {
            ("cargo", Some(cargo)) => Command::new(cargo),
            (program, _) => Command::new(program),
        };
        command.args(&self.arguments).current_dir(&self.folder);
        // Variables that `cargo run` sets for this program must not reach its child processes.
        for (name, _) in std::env::vars_os() {
            if is_about_this_package(&name) {
                command.env_remove(&name);
            }
        }
        if self.program == "cargo" && cfg!(target_os = "linux") {
            command.env("MALLOC_CONF", HUGE_PAGES);
        }
        // For the build scripts of the programs.
        command.env("RAFTLAB_XTASK", "1").envs(commit().map(|commit| ("RAFTLAB_COMMIT", commit)));
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        // Remove an empty wrapper: cargo would not reuse a build that was made without the variable.
        if self.environment.iter().any(|(name, value)| name == WRAPPER && value.is_empty()) {
            command.env_remove(WRAPPER);
        }
        command
    }

    /// Prints the command, unless it is quiet.
    pub(crate) fn announce(&self) {
        if !self.quiet {
            say(&format!("$ {}", self.shell_text()));
        }
    }

    fn must_succeed(&self, status: ExitStatus) -> Result<()> {
        if !status.success() {
            bail!("run `{}`: it ended with {status}", self.shell_text());
        }
        Ok(())
    }

    fn not_started(&self) -> String {
        format!("start `{}`: is `{}` installed?", self.shell_text(), self.program)
    }
}

/// Returns the short name of the checkout's commit; `None` without git.
pub(crate) fn commit() -> Option<&'static str> {
    static COMMIT: OnceLock<Option<String>> = OnceLock::new();
    COMMIT.get_or_init(|| build_commit::of_checkout(&crate::places::root())).as_deref()
}

/// Whether cargo has set this variable to describe the package `xtask`.
fn is_about_this_package(name: &OsStr) -> bool {
    name.to_str()
        .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
}

/// Returns whether a program is in `PATH`.
pub(crate) fn is_installed(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| {
        std::env::split_paths(&path).any(|folder| folder.join(program).is_file())
    })
}

/// Returns whether this process runs as root.
pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Returns whether this runs in CI. There, no step may be left out.
pub(crate) fn is_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !value.is_empty() && value != "false" && value != "0")
}

/// Installs a program's Debian packages (separated by spaces) if the program is missing. If this is
/// not Debian or the process is not root, prints a hint instead.
///
/// Returns whether `program` is available afterwards.
pub(crate) fn install(program: &str, packages: &str) -> bool {
    install_unless(|| is_installed(program), program, &Vec::from_iter(packages.split(' ')))
}

/// Installs Debian packages if `is_there` returns false. If this is not Debian or the process is
/// not root, prints a hint about `what` instead.
///
/// Returns whether `is_there` returns true afterwards.
pub(crate) fn install_unless(is_there: impl Fn() -> bool, what: &str, packages: &[&str]) -> bool {
    if is_there() {
        return true;
    }
    if !(is_root() && is_installed("apt-get")) {
        let packages = packages.join(" ");
        say(&format!(
            "`{what}` is missing: install it (on Debian and Ubuntu: sudo apt-get install {packages})"
        ));
        return false;
    }
    let apt = |arguments: &[&str]| {
        PlainCommand::new("apt-get", arguments.iter().copied())
            .env("DEBIAN_FRONTEND", "noninteractive")
            .run()
    };
    let install = [&["install", "--yes", "--no-install-recommends"], packages].concat();
    if apt(&install).is_err()
        && let Err(error) = apt(&["update"]).and_then(|()| apt(&install))
    {
        say(&format!("failed to {error:#}"));
    }
    is_there()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_shown_as_it_would_be_typed() {
        let shown = PlainCommand::new("sh", ["-c", "echo it's $HOME"]).env("A", "b c").shell_text();
        assert_eq!(shown, r#"A='b c' sh -c "echo it's "'$HOME'"#);
        assert_eq!(
            PlainCommand::cargo("build -p raft-node").with(["--locked"]).shell_text(),
            "cargo build -p raft-node --locked"
        );
    }
}
