//! Hides the passwords in a line, before the line enters the journal.

use crate::terminal::names::Variables;

/// Replaces each password.
const HIDDEN: &str = "***";

/// The part of a value that is a password.
#[derive(Clone, Copy)]
enum Secret {
    Whole,
    /// The value is `NAME` or `NAME:PASSWORD`.
    AfterColon,
}

impl Secret {
    /// Judges a flag or a variable by its name, such as `--dest-password` or `ETCDCTL_USER`.
    fn of(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        if name.contains("password") && !name.starts_with("--no-") {
            Some(Self::Whole)
        } else {
            name.ends_with("user").then_some(Self::AfterColon)
        }
    }

    /// Returns a value with stars for its password; `None` if it has none.
    fn hide(self, value: &str) -> Option<String> {
        match self {
            Self::Whole => Some(HIDDEN.to_owned()),
            Self::AfterColon => value.split_once(':').map(|(name, _)| format!("{name}:{HIDDEN}")),
        }
    }
}

/// Returns a line of one command with `***` in place of each password. Passwords are the values of
/// flags and variables that are named for a password or a user, and the end of `NAME:PASSWORD` after
/// `user add` or `user passwd`.
pub fn without_passwords(line: &str) -> String {
    let (command, end) = line.split_at(line.strip_suffix("&&").map_or(line.len(), str::len));
    let mut shown = String::new();
    let (mut before, mut has_user, mut names_user) = (String::new(), false, false);
    for (blanks, typed) in typed_words(command) {
        let word = typed.replace(['\'', '"'], "");
        let is_value = before.starts_with("--") && !before.contains('=');
        let hidden = match (Secret::of(&before).filter(|_| is_value), word.split_once('=')) {
            (Some(secret), _) => secret.hide(&word),
            _ if names_user && !word.starts_with('-') && before != "--endpoints" => {
                Secret::AfterColon.hide(&word)
            }
            (None, Some((name, value))) => Secret::of(name)
                .and_then(|it| it.hide(value))
                .map(|value| format!("{name}={value}")),
            (None, None) => None,
        };
        shown.extend([blanks, hidden.as_deref().unwrap_or(typed)]);
        names_user |= has_user && matches!(&*word, "add" | "passwd");
        has_user |= word == "user";
        before = word;
    }
    shown + end
}

/// Returns the variables with stars for the passwords in them; `None` if that changes nothing.
pub(crate) fn hide_variables(variables: &Variables) -> Option<Variables> {
    let mut hidden = variables.clone();
    for (name, value) in &mut hidden.exported {
        if let Some(stars) = Secret::of(name).and_then(|secret| secret.hide(value)) {
            *value = stars;
        }
    }
    (hidden.exported != variables.exported).then_some(hidden)
}

/// Splits a command into words as they were typed, each with the blanks before it.
fn typed_words(command: &str) -> Vec<(&str, &str)> {
    let mut words = Vec::new();
    let mut rest = command;
    while !rest.is_empty() {
        let (blanks, text) = rest.split_at(rest.len() - rest.trim_start().len());
        let (mut closing, mut is_escaped): (&[char], bool) = (&[], false);
        let end = text.find(|letter: char| {
            match letter {
                _ if is_escaped => is_escaped = false,
                '\\' if !closing.contains(&'\'') => is_escaped = true,
                _ if closing.contains(&letter) => closing = &[],
                _ if !closing.is_empty() => {}
                '\'' => closing = &['\''],
                '‘' => closing = &['’', '\''],
                '"' => closing = &['"'],
                '“' | '”' | '„' => closing = &['”', '“', '"'],
                _ => return letter.is_whitespace(),
            }
            false
        });
        let (word, after) = text.split_at(end.unwrap_or(text.len()));
        words.push((blanks, word));
        rest = after;
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden() {
        for (line, expected) in [
            ("etcdctl --user bob:s3 get a", "etcdctl --user bob:*** get a"),
            ("etcdctl --user='bob:s 3:=' get a &&", "etcdctl --user=bob:*** get a &&"),
            (
                "etcdctl get a --user bob --password s\\ 3&&",
                "etcdctl get a --user bob --password ***&&",
            ),
            ("etcdctl --password=“s 3” get a", "etcdctl --password=*** get a"),
            ("raft-ctl user add bob:s3", "raft-ctl user add bob:***"),
            (
                "raft-ctl user add --endpoints h:1 \"bob:s=3\"",
                "raft-ctl user add --endpoints h:1 bob:***",
            ),
            (
                "raft-ctl user add bob --new-user-password s3",
                "raft-ctl user add bob --new-user-password ***",
            ),
            (
                "raft-ctl user add bob --new-user-password=s:3",
                "raft-ctl user add bob --new-user-password=***",
            ),
            (
                "export ETCDCTL_USER=bob:s3 MY_PASSWORD=s3",
                "export ETCDCTL_USER=bob:*** MY_PASSWORD=***",
            ),
            ("etcdctl --user 'bob:s3 get a", "etcdctl --user bob:***"),
            ("etcdctl user passwd bob:s3", "etcdctl user passwd bob:***"),
            (
                "etcdctl make-mirror --dest-user bob:s3 --dest-password=s3 h:1",
                "etcdctl make-mirror --dest-user bob:*** --dest-password=*** h:1",
            ),
        ] {
            assert_eq!(without_passwords(line), expected);
        }
    }

    #[test]
    fn only_a_client_gets_the_password_in_a_variable() {
        let exported = [("ETCDCTL_PASSWORD", "s3"), ("ETCDCTL_USER", "bob:s3")];
        let exported = exported.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let variables = Variables { exported, ..Variables::default() };
        let read = |line| {
            format!(
                "{:?}",
                crate::terminal::read(
                    line,
                    &variables,
                    &crate::terminal::Workdir::real("desk".into())
                )
            )
        };
        for line in [
            "echo $ETCDCTL_PASSWORD $ETCDCTL_USER",
            "$ETCDCTL_PASSWORD",
            "cat $ETCDCTL_USER",
            "etcdutl user passwd bob:s3",
        ] {
            assert!(!read(line).contains("s3"), "{line}: {}", read(line));
        }
        assert!(read("etcdutl version").contains("bob:s3"));
    }

    #[test]
    fn other_lines_are_unchanged() {
        for line in [
            "",
            "raft-ctl  put 'a:b' \"c=d\" &&",
            "raft-ctl --user bob get user:1",
            "raft-ctl member add m4 --peer-urls https://m4.test:2380",
            "raft-ctl user add bob --no-password",
        ] {
            assert_eq!(without_passwords(line), line);
        }
    }
}
