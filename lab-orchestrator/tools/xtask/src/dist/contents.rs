//! Lists all software that is inside the programs and their page: as an SBOM, and with the texts of
//! its licences.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::release::Release;
use crate::command::PlainCommand;
use crate::{lab, page, places};

/// The beginnings of the names of licence files.
const LICENCE_FILES: [&str; 6] =
    ["LICENSE", "LICENCE", "UNLICENSE", "COPYING", "COPYRIGHT", "NOTICE"];

/// A library or a font.
struct Component {
    name: String,
    /// Empty if the version is unknown.
    version: String,
    /// An SPDX expression.
    licence: String,
    /// Whether it is a package of crates.io.
    is_crate: bool,
    licence_files: Vec<PathBuf>,
}

/// All components that others have written.
pub(super) struct Contents(Vec<Component>);

impl Contents {
    /// Reads the dependencies of the programs for one of Rust's targets and those of the page, without
    /// those that only run during the build.
    pub(super) fn read(native: &str) -> Result<Self> {
        let mut linked = BTreeSet::new();
        let in_browser = ("-p lab-ui -p lab-worker", page::WASM);
        for (packages, target) in [(lab::PACKAGE, native), in_browser] {
            let list = "tree --locked --edges normal,no-proc-macro --prefix none --format {p}";
            let list = PlainCommand::cargo(&format!("{list} {packages} --target {target}"));
            let text = list.quietly().read()?;
            linked.extend(text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()));
        }
        let metadata = PlainCommand::cargo("metadata --locked --format-version 1").quietly();
        let metadata: Value = serde_json::from_str(&metadata.read()?)?;
        let mut components = outside_cargo(native)?;
        for package in metadata["packages"].as_array().context("find the packages")? {
            let text = |key: &str| package[key].as_str().unwrap_or_default().to_owned();
            // Our own packages have their path in the list, so they do not match.
            if linked.contains(&format!("{} v{}", text("name"), text("version"))) {
                components.push(Component {
                    name: text("name"),
                    version: text("version"),
                    licence: text("license").replace(" / ", "/").replace('/', " OR "),
                    is_crate: true,
                    licence_files: licence_files(
                        &Path::new(&text("manifest_path")).with_file_name(""),
                    )?,
                });
            }
        }
        components.sort_by_key(|component| (component.name.clone(), component.version.clone()));
        Ok(Self(components))
    }

    /// Returns the SBOM in the JSON of CycloneDX.
    pub(super) fn sbom(&self, release: &Release) -> String {
        let components =
            self.0.iter().map(|Component { name, version, licence, is_crate, .. }| {
                let mut component =
                    json!({"type": "library", "name": name, "licenses": [{"expression": licence}]});
                if !version.is_empty() {
                    component["version"] = json!(version);
                }
                if *is_crate {
                    component["purl"] =
                        json!(format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")));
                }
                component
            });
        let own = json!({
            "type": "application",
            "name": "raftlab",
            "version": release.full_version(),
            "licenses": [{"expression": env!("CARGO_PKG_LICENSE")}],
        });
        let sbom = json!({
            "bomFormat": "CycloneDX",
            "specVersion": "1.5",
            "version": 1,
            "metadata": {"timestamp": release.time, "component": own},
            "components": components.collect::<Vec<_>>(),
        });
        format!("{sbom:#}\n")
    }

    /// Returns Raftlab's licence, the list of all components, and each different licence text with
    /// the components that have it.
    pub(super) fn licences(&self) -> Result<String> {
        let read = |path: &Path| {
            let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
            anyhow::Ok(String::from_utf8_lossy(&bytes).replace('\r', "").trim_end().to_owned())
        };
        let rule = "=".repeat(80);
        let own = read(&places::root().join("LICENSE"))?;
        let mut all = format!("Raftlab\n\n{own}\n\n{rule}\nThe programs contain:\n\n");
        let mut users_of: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
        for Component { name, version, licence, licence_files, .. } in &self.0 {
            all += &format!("{}: {licence}\n", format!("{name} {version}").trim_end());
            for file in licence_files {
                users_of.entry(read(file)?).or_default().insert(name);
            }
        }
        for (text, users) in users_of {
            all += &format!("\n{rule}\n{}\n\n{text}\n", Vec::from_iter(users).join(", "));
        }
        Ok(all)
    }
}

/// Returns the licence files of a package, also those of the C code in it.
fn licence_files(package: &Path) -> Result<Vec<PathBuf>> {
    let mut files = page::files_below(package)?;
    files.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        LICENCE_FILES.iter().any(|start| name.starts_with(start)) && !name.ends_with(".RS")
    });
    Ok(files)
}

/// Returns the components that are not in `Cargo.lock`.
fn outside_cargo(target: &str) -> Result<Vec<Component>> {
    let rustc =
        |arguments: &[&str]| PlainCommand::new("rustc", arguments.to_vec()).quietly().read();
    let version = rustc(&["--version"])?;
    let rust_texts = Path::new(rustc(&["--print", "sysroot"])?.trim()).join("share/doc/rust");
    let component = |name: &str, version: &str, licence: &str, file: PathBuf| Component {
        name: name.to_owned(),
        version: version.to_owned(),
        licence: licence.to_owned(),
        is_crate: false,
        licence_files: vec![file],
    };
    let fonts = places::ui().join("fonts");
    let version = version.split(' ').nth(1).unwrap_or_default();
    let mut components = vec![
        component("rust-std", version, "MIT OR Apache-2.0", rust_texts.join("licenses/MIT.txt")),
        component("Inter", "", "OFL-1.1", fonts.join("Inter-OFL.txt")),
        component("JetBrains Mono", "", "OFL-1.1", fonts.join("JetBrainsMono-OFL.txt")),
    ];
    if target.ends_with("musl") {
        components.push(component("musl", "", "MIT", "/usr/share/doc/musl/copyright".into()));
    }
    Ok(components)
}
