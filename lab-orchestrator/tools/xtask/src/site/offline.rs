//! Writes the service worker, with the list of all files and a version.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::json;

use crate::page::{files_below, write_changed};

const SCRIPT: &str = include_str!("../../../../../lab-ui/site/offline.js");

/// Writes `offline.js`. All other files must be complete: the version is their hash.
pub(super) fn write(site: &Path) -> Result<()> {
    let (mut files, mut hash) = (Vec::new(), DefaultHasher::new());
    for path in files_below(site)? {
        // A browser never asks for a compressed copy by its name.
        if path.extension().is_none_or(|extension| extension != "br") {
            let name = path.strip_prefix(site)?.to_owned();
            let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
            (&name, bytes).hash(&mut hash);
            files.push(name);
        }
    }
    let (version, files) = (hash.finish(), json!(files));
    let script = format!("const VERSION = \"{version:016x}\";\nconst FILES = {files};\n\n{SCRIPT}");
    write_changed(&site.join("offline.js"), script.as_bytes())
}
