//! Histories in EDN, as Jepsen writes them and Porcupine's examples have them.
//!
//! ```clojure
//! {:type :invoke, :f :read, :value nil, :process 0}      one map for each entry,
//! {:type :ok, :f :read, :value 3, :process 0}            or all in one vector or list
//! {:process 0, :type :ok, :f :get, :key "x", :value "y"} Porcupine's key-value store
//! ```

use clojure_reader::edn::{self, Edn};
use clojure_reader::error::{Code, Error};

use crate::history_file::entry::{Entry, EntryType, InputError};

/// Reads the values (in Clojure: *forms*) of a text one after the other, each with its line.
pub(crate) struct Forms<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Forms<'a> {
    /// `line` is the line on which the text begins.
    pub(crate) fn new(text: &'a str, line: usize) -> Self {
        Self { rest: text, line }
    }

    /// Returns the next value and its line; `None` at the end of the text.
    pub(crate) fn read(&mut self) -> Result<Option<(usize, Edn<'a>)>, InputError> {
        if self.peek().is_none() {
            return Ok(None);
        }
        let line = self.line;
        let (value, rest) = edn::read(self.rest).map_err(|error| input_error(line, &error))?;
        self.move_to(rest);
        Ok(Some((line, value)))
    }

    /// Skips blanks and comments. Returns the character that follows.
    fn peek(&mut self) -> Option<char> {
        loop {
            let rest = self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
            self.move_to(rest);
            if !rest.starts_with(';') {
                return rest.chars().next();
            }
            self.move_to(rest.find('\n').map_or("", |end| &rest[end..]));
        }
    }

    /// Skips one character.
    fn skip(&mut self) {
        let mut rest = self.rest.chars();
        rest.next();
        self.move_to(rest.as_str());
    }

    /// Skips the text before `rest`. `rest` must be a suffix of the current text.
    fn move_to(&mut self, rest: &'a str) {
        let passed = &self.rest[..self.rest.len() - rest.len()];
        self.line += passed.matches('\n').count();
        self.rest = rest;
    }
}

/// Describes an error of the EDN parser. `line` is the line on which the value begins.
fn input_error(line: usize, error: &Error) -> InputError {
    let cause = match &error.code {
        Code::UnexpectedEOF => "the value that begins here does not end".into(),
        Code::UnmatchedDelimiter(found) => format!("`{found}` has no opening bracket"),
        Code::HashMapDuplicateKey => "a map has a key twice".into(),
        Code::SetDuplicateKey => "a set has an element twice".into(),
        Code::InvalidNumber => "this is not a number".into(),
        code => format!("this is neither EDN nor JSON ({code:?})"),
    };
    InputError::at(error.line.map_or(line, |line_in_value| line + line_in_value - 1), cause)
}

/// Reads the entries of all clients. Entries of the nemesis are left out.
pub(crate) fn entries(text: &str) -> Result<Vec<Entry<'_>>, InputError> {
    let mut forms = Forms::new(text, 1);
    let opened = forms.enter_brackets();
    let mut entries = Vec::new();
    loop {
        if let Some((line, end)) = opened {
            match forms.peek() {
                None => return Err(InputError::at(line, format!("no `{end}` closes the history"))),
                Some(next) if next == end => {
                    forms.skip();
                    break;
                }
                Some(_) => {}
            }
        }
        match forms.read()? {
            Some((line, value)) => entries.extend(entry(line, value)?),
            None => break,
        }
    }
    if let Some((line, _)) = forms.read()? {
        return Err(InputError::at(line, "the history has already ended"));
    }
    Ok(entries)
}

impl Forms<'_> {
    /// Skips the opening bracket if the whole history is one vector or list. Returns the line of
    /// this bracket, and the closing bracket.
    fn enter_brackets(&mut self) -> Option<(usize, char)> {
        let end = match self.peek()? {
            '[' => ']',
            '(' => ')',
            _ => return None,
        };
        self.skip();
        Some((self.line, end))
    }
}

/// Reads one entry; `None` if it does not belong to a client.
fn entry(line: usize, mut value: Edn<'_>) -> Result<Option<Entry<'_>>, InputError> {
    let Edn::Map(fields) = &mut value else {
        let found = String::from_iter(value.to_string().chars().take(20));
        let cause = format!(
            "this is no history: expected a map such as {{:type :invoke, :f :read, …}}, found {found}"
        );
        return Err(InputError::at(line, cause));
    };
    let mut take = |name: &str| {
        let is_wanted = |field: &&Edn<'_>| matches!(field, Edn::Key(found) | Edn::Str(found) if found.eq_ignore_ascii_case(name));
        let field = fields.keys().find(is_wanted)?.clone();
        fields.remove(&field)
    };
    let missing = |name: &str| InputError::at(line, format!("the entry has no `:{name}`"));
    let no_process = "the entry has no `:process`; the lab cannot judge the models that need none, \
                      such as `long-fork` and `comments`";
    let entry_type = take("type");
    let process = match &take("process").ok_or_else(|| InputError::at(line, no_process))? {
        Edn::Int(process) => process.to_string(),
        Edn::Key(name) | Edn::Str(name) if is_nemesis(name) => return Ok(None),
        // A nemesis with another name has only such entries. For a client they equal no completion.
        Edn::Key(_) if entry_type.as_ref().and_then(word).is_none_or(|name| name == "info") => {
            return Ok(None);
        }
        Edn::Key(name) | Edn::Str(name) => name.to_string(),
        other => {
            let cause = format!("`:process` is {other}, but must be a number without a point");
            return Err(InputError::at(line, cause));
        }
    };
    let entry_type = entry_type.ok_or_else(|| missing("type"))?;
    let value = take("value").unwrap_or(Edn::Nil);
    // Elle needs no function, because all its operations are transactions.
    let has_steps =
        matches!(&value, Edn::Vector(steps) if steps.iter().all(|it| matches!(it, Edn::Vector(_))));
    let f = take("f").or(has_steps.then(|| Edn::key("txn"))).ok_or_else(|| missing("f"))?;
    Ok(Some(Entry {
        line,
        process,
        entry_type: read_type(line, &entry_type)?,
        f: function_name(line, &f)?,
        key: take("key").filter(|key| *key != Edn::Nil),
        value,
        time: ["time", "index"].into_iter().filter_map(take).find_map(comparable_time),
    }))
}

/// Returns a time in a form in which whole numbers and fractions can be compared.
fn comparable_time(time: Edn<'_>) -> Option<Edn<'_>> {
    match time {
        Edn::Nil => None,
        Edn::Int(number) => Some(Edn::Double((number as f64).into())),
        _ => Some(time),
    }
}

/// Returns whether a process with this name injects faults, and so is no client.
pub(crate) fn is_nemesis(process: &str) -> bool {
    process.trim_start_matches(':').eq_ignore_ascii_case("nemesis")
}

/// Returns a keyword in lower case. JSON has strings in place of keywords.
pub(crate) fn word(value: &Edn<'_>) -> Option<String> {
    let (Edn::Key(name) | Edn::Str(name)) = value else { return None };
    Some(name.trim_start_matches(':').to_lowercase())
}

/// Reads the type of an entry.
pub(crate) fn read_type(line: usize, value: &Edn<'_>) -> Result<EntryType, InputError> {
    let entry_type = word(value).and_then(|name| EntryType::named(&name));
    entry_type.ok_or_else(|| {
        InputError::at(line, format!("{value} is none of :invoke, :ok, :fail and :info"))
    })
}

/// Reads the function of an entry.
pub(crate) fn function_name(line: usize, value: &Edn<'_>) -> Result<String, InputError> {
    word(value)
        .ok_or_else(|| InputError::at(line, format!("the function {value} is not a keyword")))
}
