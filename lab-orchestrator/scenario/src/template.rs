//! Texts of a lesson that contain values of the run: `{old_leader} has been down for {gap}.`
//!
//! The words between braces are a quantity, or members: `leader`, `candidate`, or a name that an
//! action gave with `as`.

use serde::{Deserialize, Serialize};

use super::quantity::parse_quantity;
use super::{Quantity, Target, usual_spelling};

/// A text with placeholders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(try_from = "String", into = "String")]
pub struct Template {
    text: String,
    parts: Vec<TemplatePart>,
}

/// A part of a [`Template`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TemplatePart {
    /// Plain text.
    Words(String),
    /// The value of a quantity.
    Quantity(Quantity),
    /// The names of members.
    Members(Target),
}

impl Template {
    /// The text as the file has it.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The parts in their order.
    pub fn parts(&self) -> &[TemplatePart] {
        &self.parts
    }
}

impl TryFrom<String> for Template {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let (mut parts, mut rest) = (Vec::new(), text.as_str());
        while let Some((words, after)) = rest.split_once('{') {
            let (inside, after) = after.split_once('}').ok_or("a `{` has no `}`")?;
            let inside = usual_spelling(inside.trim());
            parts.push(TemplatePart::Words(words.to_owned()));
            parts.push(match parse_quantity(&inside) {
                Ok(quantity) => TemplatePart::Quantity(quantity),
                Err(why) => TemplatePart::Members(inside.parse().map_err(|_| why)?),
            });
            rest = after;
        }
        parts.push(TemplatePart::Words(rest.to_owned()));
        Ok(Self { text, parts })
    }
}

impl From<Template> for String {
    fn from(template: Template) -> Self {
        template.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_placeholder_is_a_quantity_or_members() {
        let read = |text: &str| Template::try_from(text.to_owned());
        let words = |text: &str| TemplatePart::Words(text.to_owned());
        assert_eq!(
            read("{old} waited { Gap }.").expect("valid").parts(),
            [
                words(""),
                TemplatePart::Members(Target::Named("old".into())),
                words(" waited "),
                TemplatePart::Quantity(Quantity::Gap),
                words("."),
            ]
        );
        assert!(read("{gap").expect_err("open").contains("has no `}`"));
        assert!(read("{stale raeds}").expect_err("typo").contains("did you mean `stale reads`"));
    }
}
