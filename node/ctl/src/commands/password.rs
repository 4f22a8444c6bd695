//! Passwords: from a flag, from standard input, or typed without echo.

use std::io::{self, BufRead as _};

use node_tls::UserPassword;

use crate::args::Global;
use crate::failure::Failure;

/// Returns the user and password for the login. If the password is missing, asks for it with
/// `prompt`.
pub(crate) fn credentials(global: &Global, prompt: &str) -> Result<Option<UserPassword>, Failure> {
    UserPassword::from_flags(&global.user, &global.password, || read_hidden_line(prompt))
        .map_err(|error| Failure::error(error.to_string()))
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

fn read_hidden_line(prompt: &str) -> io::Result<String> {
    node_tls::read_hidden_line(prompt, &mut io::stdout())
}
