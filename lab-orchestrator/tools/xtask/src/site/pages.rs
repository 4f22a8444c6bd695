//! Adds to each page what only the static files have: `site.js`, and labs in the book's text.
//!
//! A chapter asks for a lab with a line such as `<!-- lab: members=5 -->`. The text after `lab:` is
//! the fragment of the lab's address. Plain Markdown and the book of `raft-lab` do not show it.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use quick_xml::escape::escape;

use crate::page::{files_below, write_changed};

const SCRIPT: &str = include_str!("../../../../../lab-ui/site/site.js");

/// Changes all pages in the folder. The scenarios must be there already.
pub(super) fn complete(site: &Path) -> Result<()> {
    for path in files_below(site)? {
        if path.extension().is_some_and(|extension| extension == "html") {
            let up = "../".repeat(path.strip_prefix(site)?.components().count() - 1);
            let change = || completed(&fs::read_to_string(&path)?, &up, site);
            let page = change().with_context(|| format!("complete {}", path.display()))?;
            write_changed(&path, page.as_bytes())?;
        }
    }
    write_changed(&site.join("site.js"), SCRIPT.as_bytes())
}

/// Returns a page with the script and its labs. `up` leads from its folder to `site`.
fn completed(page: &str, up: &str, site: &Path) -> Result<String> {
    let script = format!("<script type=\"module\" src=\"{up}site.js\"></script>\n</head>");
    let mut done = page.replacen("</head>", &script, 1);
    for line in page.lines() {
        let fragment = line.strip_prefix("<!-- lab: ").and_then(|rest| rest.strip_suffix(" -->"));
        let Some(fragment) = fragment else { continue };
        let pairs = form_urlencoded::parse(fragment.as_bytes());
        for (_, name) in pairs.filter(|(key, _)| key == "scenario") {
            let exists = site.join(format!("scenarios/{name}.json")).is_file();
            ensure!(exists, "find the scenario of `{line}`; `raft-lab list` shows all");
        }
        let lab = format!(
            "<div class=\"live-lab\"><p><button type=\"button\">Start the lab here</button> \
             <span>It is simulated in this browser.</span> \
             <a href=\"{up}#{}\" target=\"_blank\">Start it in a new tab</a></p></div>",
            escape(fragment)
        );
        done = done.replace(line, &lab);
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_becomes_a_lab_unless_its_scenario_is_missing() {
        let site = tempfile::tempdir().expect("a folder");
        let page = completed("</head>\n<!-- lab: members=5&seed=1 -->\n", "../", site.path());
        let page = page.expect("a page");
        assert!(page.contains("\"../site.js\"") && page.contains("\"../#members=5&amp;seed=1\""));
        let error = completed("<!-- lab: scenario=typo -->", "", site.path()).expect_err("missing");
        assert!(error.to_string().contains("scenario=typo"), "{error}");
    }
}
