//! Hides the passwords in a line, before the line enters the journal.

/// Replaces each password.
const HIDDEN: &str = "***";

/// Flags whose value is a password.
const PASSWORD_FLAGS: [&str; 2] = ["--password", "--new-user-password"];

/// The flag and the variable whose value is `NAME` or `NAME:PASSWORD`.
const USER_SETTINGS: [&str; 2] = ["--user", "ETCDCTL_USER"];

/// Returns a line of one command with `***` in place of each password. Passwords are the values of
/// the clients' flags and variables for them, the end of `user add NAME:PASSWORD`, and the value of
/// any variable with `PASSWORD` in its name.
pub fn without_passwords(line: &str) -> String {
    let (command, end) = line.split_at(line.strip_suffix("&&").map_or(line.len(), str::len));
    let mut shown = String::new();
    let (mut before, mut has_user, mut adds_user) = (String::new(), false, false);
    for (blanks, typed) in typed_words(command) {
        let word = typed.replace(['\'', '"'], "");
        let after_colon = || word.find(':').map(|colon| colon + 1);
        let password_at = match word.split_once('=') {
            _ if PASSWORD_FLAGS.contains(&before.as_str()) => Some(0),
            _ if before == "--user" => after_colon(),
            Some((name, _)) if USER_SETTINGS.contains(&name) => after_colon(),
            _ if adds_user && !word.starts_with('-') && before != "--endpoints" => after_colon(),
            Some((name, _)) if PASSWORD_FLAGS.contains(&name) || name.contains("PASSWORD") => {
                Some(name.len() + 1)
            }
            Some(_) | None => None,
        };
        shown.push_str(blanks);
        match password_at {
            Some(at) => shown.extend([&word[..at], HIDDEN]),
            None => shown.push_str(typed),
        }
        adds_user |= has_user && word == "add";
        has_user |= word == "user";
        before = word;
    }
    shown + end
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
        ] {
            assert_eq!(without_passwords(line), expected);
        }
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
