//! Builds the page around a chapter: the search, the table of contents, and links to the
//! lab and to the previous and the next chapter.

use std::path::Path;

use super::chapter::escaped;
use super::contents::{Contents, Entry, Line};

/// The book's title.
const TITLE: &str = "Raftlab";

/// The field of the search, and the place of its results. `search.js` shows and fills it.
const SEARCH: &str = "<search hidden><input id=\"search\" type=\"search\" autocomplete=\"off\" \
    aria-label=\"Search the book and the course\" aria-keyshortcuts=\"/\" placeholder=\"Search ( / )\">\
    <div id=\"found\"><p role=\"status\"></p><ol></ol></div></search>";

/// Returns the whole page of the chapter with this index. `text` is the chapter as HTML.
pub(super) fn page(contents: &Contents, index: usize, text: &str) -> String {
    let chapters: Vec<&Entry> = contents.chapters().collect();
    let entry = chapters[index];
    // The relative path from the page's folder up to the output directory, such as `../`.
    let up = "../".repeat(entry.file.components().count().saturating_sub(1));
    let link = |to: &Entry| format!("{up}{}", url_path(&to.page()));
    let list: String = contents
        .lines
        .iter()
        .map(|line| match line {
            Line::Part(title) => format!("<h2>{}</h2>\n", escaped(title)),
            Line::Chapter(to) => {
                let here = if to == entry { " aria-current=\"page\"" } else { "" };
                let (depth, title) = (to.depth.min(2), escaped(&to.title));
                format!("<a class=\"depth{depth}\" href=\"{}\"{here}>{title}</a>\n", link(to))
            }
        })
        .collect();
    let chapter_link = |to: Option<&&Entry>, rel: &str, label: &str| {
        to.map_or(String::new(), |to| {
            let title = escaped(&to.title);
            format!("<a rel=\"{rel}\" href=\"{}\"><small>{label}</small> {title}</a>\n", link(to))
        })
    };
    let previous =
        chapter_link(index.checked_sub(1).and_then(|at| chapters.get(at)), "prev", "Back");
    let next = chapter_link(chapters.get(index + 1), "next", "Next");
    let title = escaped(&entry.title);
    format!(
        "<!doctype html>\n\
         <html lang=\"en\">\n\
         <head>\n\
         <meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <link rel=\"icon\" href=\"data:,\">\n\
         <title>{title} - {TITLE}</title>\n\
         <script src=\"{up}theme.js\"></script>\n\
         <script src=\"{up}search.js\" defer></script>\n\
         <link rel=\"stylesheet\" href=\"{up}raftlab.css\">\n\
         </head>\n\
         <body>\n\
         <header aria-label=\"Book\"><a class=\"lab\" href=\"{up}../\">To the lab</a> {SEARCH} \
         <a class=\"jump\" href=\"#contents\">Contents</a></header>\n\
         <main aria-label=\"Chapter\">\n{text}\
         <nav class=\"turn\" aria-label=\"Chapters\">\n{previous}{next}</nav>\n</main>\n\
         <nav class=\"sidebar\" id=\"contents\" aria-label=\"Contents\">\n{list}</nav>\n\
         </body>\n\
         </html>\n"
    )
}

/// Returns a path as it is written in a link: with `/` on every operating system.
pub(super) fn url_path(path: &Path) -> String {
    path.components().map(|part| part.as_os_str().to_string_lossy()).collect::<Vec<_>>().join("/")
}
