//! Makes the declarations and the keys of one copy from those of its program.

use lab_protocol::{CopySettings, Declarations, MemberNo};
use lab_scenario::{Program, Span};

/// The time for a recovery, unless the user gives one. gRPC's fastest pings need 10 s, plus their
/// timeout.
pub(super) const WITHIN: Span = Span::Millis(30_000);

/// The values of the key that the lab changes, unless the user gives keys.
const COLOURS: [&str; 5] = ["black", "white", "green", "yellow", "purple"];

/// Returns the declarations of a copy.
pub(super) fn of_copy(program: &Program, copy: MemberNo, within_millis: u32) -> Declarations {
    let each = |texts: &[String]| {
        let mut all = Vec::from_iter(texts.iter().map(|text| with_name(text, copy)));
        all.sort();
        all.dedup();
        all
    };
    Declarations {
        follows: each(&program.follows),
        lock: program.lock.as_ref().map(|key| with_name(key, copy)),
        guards: each(&program.guards),
        keeps: each(&program.keeps),
        writes: each(&program.writes),
        has_always: program.always.is_some(),
        within_millis,
    }
}

/// Puts a copy's name into its keys, and adds keys for each followed prefix that has none.
pub(super) fn complete_keys(settings: &mut CopySettings, follows: &[String], copy: MemberNo) {
    let CopySettings { keys, new_keys, .. } = settings;
    *keys = keys.iter().map(|(key, values)| (with_name(key, copy), values.clone())).collect();
    *new_keys = new_keys.iter().map(|(key, value)| (with_name(key, copy), value.clone())).collect();
    for prefix in follows {
        if keys.keys().any(|key| key.starts_with(prefix)) {
            continue;
        }
        let colours = Vec::from(COLOURS.map(str::to_owned));
        // Any other prefix can be a whole key, which is all that the program watches.
        if prefix.is_empty() || prefix.ends_with('/') {
            keys.insert(format!("{prefix}colour"), colours);
            keys.insert(format!("{prefix}shape"), vec!["round".to_owned()]);
            new_keys.entry(format!("{prefix}size")).or_insert_with(|| "large".to_owned());
        } else {
            keys.insert(prefix.clone(), colours);
        }
    }
}

/// Replaces `$COPY_NUMBER` and `$COPY`, also with braces.
fn with_name(text: &str, copy: MemberNo) -> String {
    let name = copy.to_string();
    let number = name.trim_start_matches('p');
    let variables = [
        ("${COPY_NUMBER}", number),
        ("$COPY_NUMBER", number),
        ("${COPY}", &name),
        ("$COPY", &name),
    ];
    variables.iter().fold(text.to_owned(), |text, (variable, value)| text.replace(variable, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_followed_prefix_gets_keys_unless_the_user_has_given_some() {
        let follows = ["a/$COPY_NUMBER/", "b/${COPY}/", "flag", "flag"].map(str::to_owned).into();
        let declared = of_copy(&Program { follows, ..Program::default() }, MemberNo(102), 1);
        let keys = [("b/$COPY/x".to_owned(), vec!["1".to_owned()])].into();
        let mut settings = CopySettings { keys, ..CopySettings::default() };
        complete_keys(&mut settings, &declared.follows, MemberNo(102));
        assert_eq!(declared.follows, ["a/2/", "b/p2/", "flag"]);
        assert_eq!(
            Vec::from_iter(settings.keys.keys()),
            ["a/2/colour", "a/2/shape", "b/p2/x", "flag"]
        );
        assert_eq!(Vec::from_iter(settings.new_keys.keys()), ["a/2/size"]);
    }
}
