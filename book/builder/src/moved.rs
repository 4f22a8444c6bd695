//! Lets the addresses of earlier versions lead to the new places of their text.
//!
//! Each line of `moved.txt` has an old and a new address, and `#` begins a line of comment. An old page
//! forwards the browser. An old section becomes a link that the page shows only for this address.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

/// Adds the moves in `list` to the pages, whose paths begin with `output`.
pub(crate) fn add(list: &str, output: &Path, pages: &mut BTreeMap<PathBuf, String>) -> Result<()> {
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (old, new) =
            line.split_once(' ').with_context(|| format!("find a space in `{line}`"))?;
        let Some((file, section)) = old.split_once('#') else {
            let replaced = pages.insert(output.join(old), forwarding_page(new));
            ensure!(replaced.is_none(), "move {old}: the book still has this page");
            continue;
        };
        let page = pages.get_mut(&output.join(file)).with_context(|| format!("find {file}"))?;
        let link = format!(
            "</h1>\n<p class=\"moved\" id=\"{section}\"><a href=\"{new}\">The section of this \
             address has moved to another page.</a></p>"
        );
        *page = page.replacen("</h1>", &link, 1);
    }
    Ok(())
}

fn forwarding_page(new: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"refresh\" content=\"0; url={new}\">\n\
         <link rel=\"icon\" href=\"data:,\">\n<title>Moved - Raftlab</title>\n</head>\n\
         <body>\n<main><a href=\"{new}\">This page has moved.</a></main>\n</body>\n</html>\n"
    )
}
