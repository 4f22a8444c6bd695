//! Reads the files that authors and translators write, in the forms that their editors save.

use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

/// Reads a text file.
pub(crate) fn read(path: &Path) -> Result<String> {
    node_text::file::read(path).with_context(|| format!("read {}", path.display()))
}

/// Reads a TOML file.
pub(crate) fn read_toml(path: &Path) -> Result<Value> {
    toml::from_str(&read(path)?).with_context(|| format!("read {}", path.display()))
}
