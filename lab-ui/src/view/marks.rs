//! Small elements inside text: the logo, badges of ids, highlighted member names and terms, and
//! words of the glossary.

use yew::prelude::*;

use crate::{language, model::identity, scene::palette};

/// Stands before and after each word of the glossary in a marked text.
const WORD_MARK: char = '\u{1f}';

/// The logo.
#[component]
pub fn Logo() -> Html {
    html! {
        <span class="mark">
            <svg width="24" height="20" viewBox="0 0 24 20" aria-hidden="true">
                <circle class="dot" cx="12" cy="4" r="3" />
                <circle class="line" cx="4" cy="16" r="3" />
                <circle class="line" cx="20" cy="16" r="3" />
                <path class="line" d="M10.4 6.6 5.6 13.4M13.6 6.6l4.8 6.8M7 16h10" />
            </svg>
            {"Raftlab"}
        </span>
    }
}

/// Properties of [`Badge`].
#[derive(Clone, PartialEq, Properties)]
pub struct BadgeProps {
    /// The id.
    pub id: u64,
    /// Text before the digits.
    #[prop_or_default]
    pub name: AttrValue,
    /// Number of printed groups of four digits.
    #[prop_or(3)]
    pub groups: usize,
}

/// An id: two colours and the first digits.
#[component]
pub fn Badge(props: &BadgeProps) -> Html {
    let (first, second) = identity::hues(props.id);
    let digits: Vec<_> =
        identity::grouped(props.id).split(' ').take(props.groups).map(str::to_owned).collect();
    html! {
        <span class="badge" translate="no" title={format!("{:016x}", props.id)}>
            <svg width="9" height="9" viewBox="0 0 9 9" aria-hidden="true">
                <path class={format!("hue{first}")} d="M0 0H9L0 9Z" />
                <path class={format!("hue{second}")} d="M9 0V9H0Z" />
            </svg>
            {format!("{} {}", props.name, digits.join(" ")).trim_start().to_owned()}
        </span>
    }
}

/// A piece of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// Plain words.
    Words(String),
    /// A member's name.
    Member(String),
    /// A term: its number, and its words.
    Term(u64, String),
}

/// Splits a text at member names and terms.
pub fn pieces(text: &str) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut words = String::new();
    let mut rest = text;
    while !rest.is_empty() {
        let at_word_start =
            words.chars().next_back().is_none_or(|letter| !letter.is_alphanumeric());
        let found = if at_word_start { member_at(rest).or_else(|| term_at(rest)) } else { None };
        let Some((piece, length)) = found else {
            let letter = rest.chars().next().map_or(1, char::len_utf8);
            words.push_str(&rest[..letter]);
            rest = &rest[letter..];
            continue;
        };
        if !words.is_empty() {
            pieces.push(Piece::Words(std::mem::take(&mut words)));
        }
        pieces.push(piece);
        rest = &rest[length..];
    }
    if !words.is_empty() {
        pieces.push(Piece::Words(words));
    }
    pieces
}

/// Returns the member's name at the start of the text, and its length in bytes.
fn member_at(text: &str) -> Option<(Piece, usize)> {
    let bytes = text.as_bytes();
    let digit = bytes.get(1).filter(|digit| digit.is_ascii_digit())?;
    let word_ends = bytes.get(2).is_none_or(|next| !next.is_ascii_alphanumeric());
    (bytes[0] == b'm' && *digit != b'0' && word_ends)
        .then(|| (Piece::Member(text[..2].to_owned()), 2))
}

/// Returns the term at the start of the text, and its length in bytes.
fn term_at(text: &str) -> Option<(Piece, usize)> {
    let digits = text.strip_prefix("term ").or_else(|| text.strip_prefix("Term "))?;
    let length = digits.bytes().take_while(u8::is_ascii_digit).count();
    let term = digits[..length].parse().ok()?;
    let words = &text[..text.len() - digits.len() + length];
    Some((Piece::Term(term, words.to_owned()), words.len()))
}

/// Renders a text with bold member names and coloured terms.
pub fn highlighted(text: &str) -> Html {
    in_pieces(text, |text| with_code(text, render_pieces))
}

/// Renders a text of a lesson or drill. The words of the glossary explain themselves.
pub fn explained(text: &str) -> Html {
    in_pieces(text, |text| with_code(text, |part| render_words(&language::with_marked_words(part))))
}

/// Translates a whole text, and then lets `render` split it into several nodes. The page's own
/// translation would see only the pieces.
pub fn in_pieces(text: &str, render: fn(&str) -> Html) -> Html {
    // Tests on the host have no translation.
    if !cfg!(target_arch = "wasm32") {
        return render(text);
    }
    html! { <Translated text={text.to_owned()} {render} /> }
}

/// Renders the parts of a text between backticks as code, and the others with `render`.
fn with_code(text: &str, render: fn(&str) -> Html) -> Html {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => render(part),
        _ => html! { <code translate="no">{part.to_owned()}</code> },
    });
    parts.collect()
}

fn render_pieces(text: &str) -> Html {
    pieces(text)
        .into_iter()
        .map(|piece| match piece {
            Piece::Words(words) => html! { {words} },
            Piece::Member(name) => html! { <b>{name}</b> },
            Piece::Term(term, words) => {
                let hue = palette::term_hue(term);
                html! { <span class={format!("tag term{hue}")}>{words}</span> }
            }
        })
        .collect()
}

/// Renders a text with marked words. Only the first is a tab stop; arrow keys lead to the others.
fn render_words(marked: &str) -> Html {
    let parts = marked.split(WORD_MARK).enumerate().map(|(index, part)| match index % 2 {
        0 => render_pieces(part),
        _ => html! {
            <span class="word" role="button" tabindex={if index == 1 { "0" } else { "-1" }}
                data-word={part.to_owned()}>{part.to_owned()}</span>
        },
    });
    parts.collect()
}

/// Properties of [`Translated`].
#[derive(Properties)]
struct TranslatedProps {
    text: String,
    render: fn(&str) -> Html,
}

impl PartialEq for TranslatedProps {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && std::ptr::fn_addr_eq(self.render, other.render)
    }
}

/// A text in the user's language.
#[component]
fn Translated(props: &TranslatedProps) -> Html {
    let lang = language::use_language();
    let pieces = (props.render)(&language::translated(&props.text));
    // The attribute `lang` keeps the pieces from being translated again.
    html! { <span class="pieces" {lang}>{pieces}</span> }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_terms_are_found_and_nothing_else() {
        let words = |text: &str| Piece::Words(text.into());
        assert_eq!(
            pieces("m1 has 2 of 3: term 12. Am1, m10, m2."),
            [
                Piece::Member("m1".into()),
                words(" has 2 of 3: "),
                Piece::Term(12, "term 12".into()),
                words(". Am1, m10, "),
                Piece::Member("m2".into()),
                words("."),
            ]
        );
        assert_eq!(pieces("term for term"), [words("term for term")]);
        assert_eq!(pieces("in Term 3"), [words("in "), Piece::Term(3, "Term 3".into())]);
    }
}
