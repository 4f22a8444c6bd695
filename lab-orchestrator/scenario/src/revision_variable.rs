//! The name of the variable with a member's revision. The terminal sets it, and the runner waits
//! for a current value before it types a line that uses it.

use std::fmt;

use lab_protocol::MemberNo;

const SUFFIX: &str = "_REVISION";

/// The variable with the revision in a member's last status, such as `$M1_REVISION`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionVariable(pub MemberNo);

impl RevisionVariable {
    /// Returns the first such variable in a command line, written as `$NAME` or `${NAME}`.
    pub fn first_in(line: &str) -> Option<Self> {
        line.as_bytes().split(|byte| *byte == b'$').skip(1).find_map(|name| {
            match name.strip_prefix(b"{").unwrap_or(name) {
                [b'M', digit @ b'1'..=b'9', rest @ ..] if rest.starts_with(SUFFIX.as_bytes()) => {
                    Some(Self(MemberNo(digit - b'0')))
                }
                _ => None,
            }
        })
    }
}

impl fmt::Display for RevisionVariable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(MemberNo(number)) = self;
        write!(f, "M{number}{SUFFIX}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_is_found_only_after_a_dollar_sign() {
        let variable = RevisionVariable(MemberNo(2));
        assert_eq!(RevisionVariable::first_in(&format!("$M1 ${variable}")), Some(variable));
        assert_eq!(RevisionVariable::first_in("--rev=${M2_REVISION}"), Some(variable));
        assert_eq!(RevisionVariable::first_in("put M2_REVISION $M2_ID $"), None);
    }
}
