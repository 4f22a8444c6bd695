//! The action that writes a chosen key: `put x=1 at m1 if lock=2`.

use crate::Target;

const USAGE: &str = "write `put KEY=VALUE at TARGET`, and perhaps `lease NAME` and `if KEY=VALUE`; \
    for a value with spaces or `=`, write `type raft-ctl put KEY 'VALUE'`";

/// A write of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyWrite {
    /// The key and its new value.
    pub pair: (String, String),
    /// The members that get the request.
    pub target: Target,
    /// Name of the lease with which the key ends.
    pub lease: Option<String>,
    /// The write happens only if this key has this value.
    pub condition: Option<(String, String)>,
}

impl KeyWrite {
    /// Parses the words after `put`.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (text, condition) = split_off(text, " if ");
        let (text, lease) = split_off(text, " lease ");
        let (pair, target) = text.split_once(" at ").ok_or(USAGE)?;
        Ok(Self {
            pair: parse_pair(pair)?,
            target: target.parse()?,
            lease: lease.map(str::to_owned),
            condition: condition.map(parse_pair).transpose()?,
        })
    }
}

fn split_off<'a>(text: &'a str, word: &str) -> (&'a str, Option<&'a str>) {
    text.split_once(word).map_or((text, None), |(before, after)| (before, Some(after.trim())))
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    let words: Vec<_> = text.split('=').map(str::trim).collect();
    match words[..] {
        [key, value] if words.iter().all(|word| !word.is_empty() && !word.contains(' ')) => {
            Ok((key.into(), value.into()))
        }
        _ => Err(USAGE.into()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn keys_and_values_keep_their_letters() {
        let usual = crate::usual_spelling("PUT darkMode=On AT M1 if Lock = P1");
        assert_eq!(usual, "put darkMode=On at m1 if Lock=P1");
    }
}
