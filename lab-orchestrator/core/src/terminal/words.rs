//! Reads text as a POSIX shell does: commands, their words, and the values of `$NAME` in them.
//!
//! A line end, `;` or `&&` ends a command, `\` at a line's end joins two lines, a text in quotes is
//! one word, `#` begins a comment. `|` passes the output to a filter. Redirections are refused,
//! except `2>&1`. In quotes, these are ordinary characters, except `\` in double quotes.
//!
//! Line ends of Windows are accepted. Typographic quotes, dashes and no-break spaces are refused
//! outside quotes, because a shell would silently take them as parts of a word.

use std::str::Chars;

use crate::terminal::names::{Variables, split_name};

/// The error of a text that ends inside a quote or after a backslash.
const NO_END: &str = "a quote or a backslash has no end";

/// The end of a command that must succeed before the next one runs.
pub(crate) const AND: &str = "&&";

/// Sends the errors of a command through its pipe too.
pub(crate) const WITH_ERRORS: &str = "2>&1";

type Words = Vec<String>;

/// Returns the commands of a text. The value of each `$NAME` in their words is empty.
pub(crate) fn commands(text: &str) -> Result<Vec<ShellCommand>, String> {
    Reader::read(text, None)
}

/// Returns the words of one command with the values of `$NAME` in them, and those of its filters.
///
/// # Errors
/// A message for the user: the text cannot be read, has several commands, or has an unknown name.
pub(crate) fn command(text: &str, variables: &Variables) -> Result<(Words, Vec<Words>), String> {
    let mut commands = Reader::read(text, Some(variables))?;
    match (commands.pop(), commands.len()) {
        (None, _) => Ok(Default::default()),
        (Some(command), 0) => Ok((command.words, command.filters)),
        _ => Err("these are several commands; type them one after the other".into()),
    }
}

/// One command of a text.
pub(crate) struct ShellCommand {
    /// As typed, on one line unless a quoted word has line ends.
    pub(crate) text: String,
    pub(crate) words: Vec<String>,
    filters: Vec<Words>,
}

/// Reads a text from its beginning to its end.
struct Reader<'a> {
    rest: Chars<'a>,
    /// The lab's variables. With `None`, the value of each `$NAME` is empty.
    variables: Option<&'a Variables>,
    /// The command that is being read.
    text: String,
    /// Length of `text` without the blanks at its end.
    trimmed_length: usize,
    words: Vec<String>,
    word: Option<String>,
    /// The parts of the command before its last `|`.
    piped: Vec<Words>,
    /// The command has [`WITH_ERRORS`].
    has_errors: bool,
    commands: Vec<ShellCommand>,
}

impl<'a> Reader<'a> {
    fn read(text: &'a str, variables: Option<&'a Variables>) -> Result<Vec<ShellCommand>, String> {
        let mut reader = Reader {
            rest: text.chars(),
            variables,
            text: String::new(),
            trimmed_length: 0,
            words: Vec::new(),
            word: None,
            piped: Vec::new(),
            has_errors: false,
            commands: Vec::new(),
        };
        while let Some(letter) = reader.rest.next() {
            reader.read_unquoted(letter)?;
        }
        reader.end_command();
        Ok(reader.commands)
    }

    /// Handles a character outside of quotes, and the characters that belong to it.
    fn read_unquoted(&mut self, letter: char) -> Result<(), String> {
        match letter {
            ' ' | '\t' => {
                self.end_word();
                if !self.text.is_empty() {
                    self.text.push(' ');
                }
            }
            // A pipe continues on the next line.
            '\n' | '\r' if !self.piped.is_empty() && !self.has_word() => {}
            '\n' | '\r' | ';' => self.end_command(),
            '|' if self.peek() != Some('|') && self.has_word() => {
                self.end_word();
                self.add_to_text('|');
                self.piped.push(std::mem::take(&mut self.words));
            }
            '2' if self.word.is_none() && self.rest.as_str().starts_with(&WITH_ERRORS[1..]) => {
                self.rest.nth(2);
                WITH_ERRORS.chars().for_each(|letter| self.add_to_text(letter));
                self.has_errors = true;
            }
            '#' if self.word.is_none() => {
                while self.peek().is_some_and(|next| !matches!(next, '\n' | '\r')) {
                    self.rest.next();
                }
            }
            '\\' => {
                if !self.skip_line_end() {
                    let escaped = self.rest.next().ok_or(NO_END)?;
                    self.add_to_text('\\');
                    self.add_to_text(escaped);
                    self.add_to_word(escaped);
                }
            }
            '\'' => self.read_single_quoted()?,
            '"' => self.read_double_quoted()?,
            '‘' | '“' | '”' | '„' | '–' | '—' | '\u{a0}' => {
                return Err(format!(
                    "`{letter}` is a typographic sign; type a plain quote, hyphen or space instead, \
                     or write it in quotes"
                ));
            }
            '&' if self.peek() == Some('&') && self.has_word() => {
                self.rest.next();
                AND.chars().for_each(|letter| self.add_to_text(letter));
                self.end_command();
            }
            // Ignore the prompt `$` before a pasted example.
            '$' if self.words.is_empty() && self.word.is_none() && self.peek() == Some(' ') => {
                self.add_to_text('$');
            }
            '$' => self.read_name()?,
            // Ignore `&` at the end of a command: a member runs in the background in any case.
            '&' if self.is_command_over() => {
                self.end_word();
                self.add_to_text('&');
            }
            '|' | '&' | '<' | '>' => {
                let sign = if self.peek() == Some(letter) {
                    format!("{letter}{letter}")
                } else {
                    letter.to_string()
                };
                return Err(format!(
                    "`{sign}` is shell syntax, which does not work here; write it in quotes if it \
                     is part of a word"
                ));
            }
            letter => {
                self.add_to_text(letter);
                self.add_to_word(letter);
            }
        }
        Ok(())
    }

    /// Reads up to the closing quote.
    fn read_single_quoted(&mut self) -> Result<(), String> {
        self.begin_word('\'');
        loop {
            let quoted = self.rest.next().ok_or(NO_END)?;
            self.add_to_text(quoted);
            if quoted == '\'' {
                return Ok(());
            }
            self.add_to_word(quoted);
        }
    }

    /// Reads up to the closing quote, with values in place of names.
    fn read_double_quoted(&mut self) -> Result<(), String> {
        self.begin_word('"');
        loop {
            match self.rest.next().ok_or(NO_END)? {
                '"' => {
                    self.add_to_text('"');
                    return Ok(());
                }
                '$' => self.read_name()?,
                '\\' if self.skip_line_end() => {}
                '\\' => {
                    self.add_to_text('\\');
                    let escaped = self.rest.next().ok_or(NO_END)?;
                    self.add_to_text(escaped);
                    if !matches!(escaped, '$' | '`' | '"' | '\\') {
                        self.add_to_word('\\');
                    }
                    self.add_to_word(escaped);
                }
                quoted => {
                    self.add_to_text(quoted);
                    self.add_to_word(quoted);
                }
            }
        }
    }

    /// Skips a line end after a backslash. Returns whether there was one.
    fn skip_line_end(&mut self) -> bool {
        let rest = self.rest.as_str();
        let after = rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix(['\n', '\r']));
        if let Some(after) = after {
            self.rest = after.chars();
        }
        after.is_some()
    }

    /// Adds the value of `$NAME` or `${NAME}` to the word. The dollar sign was already read.
    fn read_name(&mut self) -> Result<(), String> {
        let rest = self.rest.as_str();
        let (name, after) = split_name(rest)?;
        self.add_to_text('$');
        rest[..rest.len() - after.len()].chars().for_each(|letter| self.add_to_text(letter));
        self.rest = after.chars();
        let value = self.variables.map_or(Ok(""), |variables| variables.value(name))?;
        self.word.get_or_insert_default().push_str(value);
        Ok(())
    }

    /// Whether nothing of this command is left but blanks or a comment.
    fn is_command_over(&self) -> bool {
        let rest = self.rest.as_str().trim_start_matches([' ', '\t']);
        rest.is_empty() || rest.starts_with(['\n', '\r', ';', '#'])
    }

    fn has_word(&self) -> bool {
        self.word.is_some() || !self.words.is_empty()
    }

    fn peek(&self) -> Option<char> {
        self.rest.clone().next()
    }

    /// Begins a word with a quote. The word exists even if the quotes are empty.
    fn begin_word(&mut self, quote: char) {
        self.add_to_text(quote);
        self.word.get_or_insert_default();
    }

    fn add_to_text(&mut self, letter: char) {
        self.text.push(letter);
        self.trimmed_length = self.text.len();
    }

    fn add_to_word(&mut self, letter: char) {
        self.word.get_or_insert_default().push(letter);
    }

    fn end_word(&mut self) {
        self.words.extend(self.word.take());
    }

    /// Ends the current command. Commands without a word are dropped.
    fn end_command(&mut self) {
        self.end_word();
        let mut text = std::mem::take(&mut self.text);
        text.truncate(std::mem::take(&mut self.trimmed_length));
        let mut filters = std::mem::take(&mut self.piped);
        filters.push(std::mem::take(&mut self.words));
        let words = filters.remove(0);
        if std::mem::take(&mut self.has_errors) {
            filters.insert(0, vec![WITH_ERRORS.to_owned()]);
        }
        if !words.is_empty() {
            self.commands.push(ShellCommand { text, words, filters });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables() -> Variables {
        Variables {
            values: [("M1".to_owned(), "host:1".to_owned())].into(),
            ..Variables::default()
        }
    }

    /// Returns the texts of the commands, or the whole text if it has none or cannot be read.
    fn split(text: &str) -> Vec<String> {
        let commands = commands(text).ok().filter(|commands| !commands.is_empty());
        commands.map_or(vec![text.to_owned()], |all| all.into_iter().map(|it| it.text).collect())
    }

    #[test]
    fn a_text_is_split_where_a_shell_splits_it() {
        for (text, expected) in [
            ("put a 1", &["put a 1"] as &[_]),
            ("put a 1\nput b 2", &["put a 1", "put b 2"]),
            ("put a 1\r\nput b 2\r\n", &["put a 1", "put b 2"]),
            ("put a 1\r", &["put a 1"]),
            ("put a 1; put b 2", &["put a 1", "put b 2"]),
            ("put a 1;put b 2;", &["put a 1", "put b 2"]),
            ("\n\n  put a 1  \n;;\n", &["put a 1"]),
            ("put a 1 && put b 2&&\n put c '&&'", &["put a 1 &&", "put b 2&&", "put c '&&'"]),
            ("put a ';'", &["put a ';'"]),
            ("put a \"x;y\"; put b x\\;y", &["put a \"x;y\"", "put b x\\;y"]),
            ("put a 'one\ntwo'\nput b 2", &["put a 'one\ntwo'", "put b 2"]),
            ("restore x.db \\\n  --name m1 \\\r\n  --skip", &["restore x.db   --name m1   --skip"]),
            ("put a x\\\ny", &["put a xy"]),
            ("# don't; stop\nput a 1 # it's one\nput b#c 2", &["put a 1", "put b#c 2"]),
            ("$ put a 1\n$ put b 2", &["$ put a 1", "$ put b 2"]),
            (
                "raft-node --name m1 &\nraft-node --name m2&",
                &["raft-node --name m1 &", "raft-node --name m2&"],
            ),
            ("put a \\  \nput b 2", &["put a \\ ", "put b 2"]),
            // Returned unsplit, so that the whole text is refused and no part of it runs.
            ("put a 1\nput b 'x", &["put a 1\nput b 'x"]),
            ("put a 1 | cat; put b 2", &["put a 1 | cat", "put b 2"]),
            ("", &[""]),
            ("# nothing", &["# nothing"]),
        ] {
            assert_eq!(split(text), expected, "{text:?}");
            for line in split(text) {
                assert_eq!(split(&line), [line.as_str()], "{text:?} is split only once");
            }
        }
    }

    #[test]
    fn words_are_split_and_expanded_as_in_a_shell() {
        for (text, expected) in [
            ("put a 'b c' \"d e\" f\\ g", &["put", "a", "b c", "d e", "f g"] as &[_]),
            ("put '' \"\"", &["put", "", ""]),
            ("get $M1 ${M1}x \"$M1\"", &["get", "host:1", "host:1x", "host:1"]),
            ("put price '$5' \\$5 \"\\$5\"", &["put", "price", "$5", "$5", "$5"]),
            ("put a '|' \"&&\" x\\>y '<'", &["put", "a", "|", "&&", "x>y", "<"]),
            ("put a \"\\x\" 'it'\\''s'", &["put", "a", "\\x", "it's"]),
            ("put it’s '“a” –'", &["put", "it’s", "“a” –"]),
            ("$ get a &", &["get", "a"]),
            ("put ä 'ö ü'", &["put", "ä", "ö ü"]),
        ] {
            assert_eq!(words(text, &variables()).expect(text), expected, "{text:?}");
        }
    }

    fn words(text: &str, variables: &Variables) -> Result<Words, String> {
        Ok(command(text, variables)?.0)
    }

    #[test]
    fn unquoted_shell_syntax_and_typographic_signs_are_refused() {
        for (text, sign) in [
            ("| cat", "`|`"),
            ("&& get b", "`&&`"),
            ("get a||get b", "`||`"),
            ("get a > x", "`>`"),
            ("get a 2>/dev/null", "`>`"),
            ("get a >>x", "`>>`"),
            ("txn <x", "`<`"),
            ("get a & get b", "`&`"),
            ("put a “b c”", "`“`"),
            ("get a —prefix", "`—`"),
            ("get\u{a0}a", "`\u{a0}`"),
        ] {
            let error = words(text, &variables()).expect_err(text);
            assert!(error.starts_with(sign), "{text}: {error}");
        }
        for text in ["put 'a", "put \"a", "put a\\", "put \"a\\"] {
            assert_eq!(words(text, &variables()), Err(NO_END.to_owned()), "{text}");
        }
        assert!(words("get a\nget b", &variables()).is_err());
    }
}
