//! Converts a chapter's Markdown to HTML: headings get ids, links to chapters become links to
//! pages, and tables and code can scroll, also by keyboard.

use std::collections::BTreeMap;

use pulldown_cmark::{CodeBlockKind, CowStr, Event, Options, Parser, Tag, TagEnd, html};

/// Parses a chapter. Its headings have their ids.
pub(super) fn events(markdown: &str) -> Vec<Event<'_>> {
    let options = Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH;
    let mut events: Vec<Event<'_>> = Parser::new_ext(markdown, options).collect();
    add_heading_ids(&mut events);
    events
}

/// Returns the chapter's text as HTML, without the page around it.
pub(super) fn html(markdown: &str) -> String {
    let mut code: Option<String> = None;
    let events = events(markdown).into_iter().map(|event| match event {
        Event::Start(Tag::Link { link_type, dest_url, title, id }) => {
            Event::Start(Tag::Link { link_type, dest_url: page_of(dest_url), title, id })
        }
        Event::Start(Tag::Table(columns)) => {
            let mut table = String::from("<div class=\"table-wrapper\" tabindex=\"0\">");
            html::push_html(&mut table, [Event::Start(Tag::Table(columns))].into_iter());
            Event::Html(table.into())
        }
        Event::Start(Tag::CodeBlock(kind)) => {
            code = Some(match kind {
                CodeBlockKind::Fenced(language) => language.to_string(),
                CodeBlockKind::Indented => String::new(),
            });
            Event::Html("<pre tabindex=\"0\"><code>".into())
        }
        Event::Text(text) if code.is_some() => {
            let language = code.as_deref().unwrap_or_default();
            Event::Html(code_html(&text, matches!(language, "sh" | "toml")).into())
        }
        Event::End(TagEnd::CodeBlock) => {
            code = None;
            Event::Html("</code></pre>\n".into())
        }
        event => event,
    });
    let mut out = String::new();
    html::push_html(&mut out, events);
    out.replace("</table>", "</table></div>")
}

/// Gives every heading an id made of its words. If earlier headings have the same words, a number
/// is added.
fn add_heading_ids(events: &mut [Event<'_>]) {
    let mut used = BTreeMap::new();
    let mut start = None;
    let mut words = String::new();
    for index in 0..events.len() {
        match &events[index] {
            Event::Start(Tag::Heading { .. }) => {
                start = Some(index);
                words.clear();
            }
            Event::Text(text) | Event::Code(text) if start.is_some() => words.push_str(text),
            Event::End(TagEnd::Heading(_)) => {
                let Some(start) = start.take() else { continue };
                let name = id_of(&words);
                let times = used.entry(name.clone()).or_insert(0);
                let name = if *times == 0 { name } else { format!("{name}-{times}") };
                *times += 1;
                if let Event::Start(Tag::Heading { id, .. }) = &mut events[start] {
                    *id = Some(name.into());
                }
            }
            _ => {}
        }
    }
}

/// Returns the id of a heading, as mdBook and GitHub make it: in lower case, with dashes instead
/// of spaces, and without punctuation other than `-` and `_`.
fn id_of(words: &str) -> String {
    let letters = words.trim().chars().filter_map(|letter| match letter {
        letter if letter.is_alphanumeric() || matches!(letter, '-' | '_') => Some(letter),
        letter if letter.is_whitespace() => Some('-'),
        _ => None,
    });
    letters.flat_map(char::to_lowercase).collect()
}

/// Converts a link to another chapter's Markdown to a link to its page.
fn page_of(link: CowStr<'_>) -> CowStr<'_> {
    let (file, anchor) = link.split_once('#').map_or((&*link, None), |(a, b)| (a, Some(b)));
    match file.strip_suffix(".md") {
        Some(chapter) if !chapter.contains("://") => match anchor {
            Some(anchor) => format!("{chapter}.html#{anchor}").into(),
            None => format!("{chapter}.html").into(),
        },
        _ => link,
    }
}

/// Returns a text as the content of an HTML element.
pub(super) fn escaped(text: &str) -> String {
    let mut out = String::new();
    html::push_html(&mut out, [Event::Text(text.into())].into_iter());
    out
}

/// Returns code as HTML. Comment lines get the class `comment`.
fn code_html(code: &str, has_comments: bool) -> String {
    let mut out = String::with_capacity(code.len());
    for line in code.split_inclusive('\n') {
        let text = escaped(line);
        if has_comments && line.trim_start().starts_with('#') {
            out.push_str("<span class=\"comment\">");
            out.push_str(text.trim_end_matches('\n'));
            out.push_str("</span>\n");
        } else {
            out.push_str(&text);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_becomes_html() {
        for (markdown, expected) in [
            ("# The `lab`'s page\n", "<h1 id=\"the-labs-page\">The <code>lab</code>'s page</h1>\n"),
            ("## A\n\n## A\n", "<h2 id=\"a\">A</h2>\n<h2 id=\"a-1\">A</h2>\n"),
            ("[a](../b.md#c)\n", "<p><a href=\"../b.html#c\">a</a></p>\n"),
            ("[a](https://x.example/b.md)\n", "<p><a href=\"https://x.example/b.md\">a</a></p>\n"),
            (
                "```sh\n# why\nget <a>\n```\n",
                "<pre tabindex=\"0\"><code><span class=\"comment\"># why</span>\nget &lt;a&gt;\n</code></pre>\n",
            ),
            ("```text\n# heading\n```\n", "<pre tabindex=\"0\"><code># heading\n</code></pre>\n"),
        ] {
            assert_eq!(html(markdown), expected, "{markdown}");
        }
        let table = html("| a |\n|---|\n| b |\n");
        assert!(
            table.starts_with("<div class=\"table-wrapper\" tabindex=\"0\"><table>"),
            "{table}"
        );
        assert!(table.trim_end().ends_with("</table></div>"), "{table}");
    }
}
