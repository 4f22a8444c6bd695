//! Name and password of a user: from etcdctl's flags, or typed without echo.

use std::fmt;
use std::io::{self, BufRead as _, IsTerminal as _, Write};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

/// Name and password of a user. `Debug` hides the password.
#[derive(Clone, PartialEq, Eq)]
pub struct UserPassword {
    /// Name of the user.
    pub name: String,
    /// Password of the user.
    pub password: String,
}

impl UserPassword {
    /// Reads the values of `--user` and `--password`, and calls `ask` if neither has the password.
    /// As in etcdctl, there is no login without a user or with an empty password.
    pub fn from_flags(
        user: &str,
        password: &str,
        ask: impl FnOnce() -> io::Result<String>,
    ) -> io::Result<Option<Self>> {
        let (name, password) = match user.split_once(':') {
            _ if user.is_empty() => return Ok(None),
            _ if !password.is_empty() => (user, password.to_owned()),
            Some((name, password)) => (name, password.to_owned()),
            None => (user, ask()?),
        };
        Ok((!password.is_empty()).then(|| Self { name: name.to_owned(), password }))
    }
}

impl fmt::Debug for UserPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserPassword").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Writes the prompt to `output`, and reads a line of standard input. A terminal does not echo it.
pub fn read_hidden_line(prompt: &str, output: &mut dyn Write) -> io::Result<String> {
    let stdin = io::stdin();
    let before = if stdin.is_terminal() { Some(tcgetattr(&stdin)?) } else { None };
    output.write_all(prompt.as_bytes())?;
    output.flush()?;
    if let Some(before) = &before {
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&stdin, OptionalActions::Flush, &silent)?;
    }
    let mut line = String::new();
    let read = stdin.lock().read_line(&mut line);
    if let Some(before) = &before {
        tcsetattr(&stdin, OptionalActions::Flush, before)?;
    }
    output.write_all(b"\n")?;
    read?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
