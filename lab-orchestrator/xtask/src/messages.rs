//! Converts the page's message files to the form that the page loads.

use anyhow::Result;

/// Returns the name and the text of one file for each language.
pub(crate) fn files() -> Result<Vec<(String, String)>> {
    Ok(Vec::new())
}
