//! Passwords: from a flag, from standard input, or typed without echo.

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};

use node_tls::UserPassword;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

use crate::args::Global;
use crate::failure::Failure;

/// Returns the user and password for the login. If the password is missing, asks for it with
/// `prompt`. As in etcdctl, there is no login without `--user` or with an empty password.
pub(crate) fn credentials(global: &Global, prompt: &str) -> Result<Option<UserPassword>, Failure> {
    let Global { user, password, .. } = global;
    let (name, password) = match user.split_once(':') {
        _ if user.is_empty() => return Ok(None),
        _ if !password.is_empty() => (user.as_str(), password.clone()),
        Some((name, password)) => (name, password.to_owned()),
        None => {
            let typed = read_hidden_line(prompt);
            (user.as_str(), typed.map_err(|error| Failure::error(error.to_string()))?)
        }
    };
    Ok((!password.is_empty()).then(|| UserPassword { name: name.to_owned(), password }))
}

/// Reads a new password: typed twice at a terminal, or the first word of a line of standard input.
pub(crate) fn read_new(user: &str, interactive: bool) -> Result<String, Failure> {
    if !interactive {
        let mut line = String::new();
        io::stdin().lock().read_line(&mut line).map_err(|error| prompt_failure(&error))?;
        return Ok(line.split_whitespace().next().unwrap_or_default().to_owned());
    }
    let first = read_hidden_line(&format!("Password of {user}: "))
        .map_err(|error| prompt_failure(&error))?;
    if first.is_empty() {
        return Err(Failure::bad_args("empty password"));
    }
    let again = read_hidden_line(&format!("Type password of {user} again for confirmation: "))
        .map_err(|error| prompt_failure(&error))?;
    if first != again {
        return Err(Failure::bad_args("given passwords are different"));
    }
    Ok(first)
}

fn prompt_failure(error: &io::Error) -> Failure {
    Failure::bad_args(format!("failed to ask password: {error}"))
}

/// Asks for a line; a terminal does not echo it.
fn read_hidden_line(prompt: &str) -> io::Result<String> {
    let stdin = io::stdin();
    let before = if stdin.is_terminal() { Some(tcgetattr(&stdin)?) } else { None };
    io::stdout().write_all(prompt.as_bytes())?;
    io::stdout().flush()?;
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
    io::stdout().write_all(b"\n")?;
    read?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
