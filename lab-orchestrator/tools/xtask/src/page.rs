//! Builds the page: wasm, its JavaScript, the static files, and a brotli version of each.
//!
//! ```text
//!  lab-ui ── cargo, profile `page` ──► lab-ui.wasm ── wasm-bindgen ────────────┐
//!  lab-ui/{index.html,boot.js,style/,fonts/,messages/} ────────────────────────┤
//!  scenarios/{course/,puzzles/} ───────────────────────────────────────────────┤
//!                                                          lab-orchestrator/page, each with .br
//! ```
//!
//! Unchanged files are not written, so that the lab is not rebuilt. No tool needs to be installed:
//! the generator is a library. It must have the same version as the page's `wasm-bindgen`, because
//! another version cannot read its output.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail};
use wasm_bindgen_cli_support::Bindgen;

use crate::command::{PlainCommand, is_ci, say};
use crate::{course, messages, places};

/// The compile target of the page.
pub(crate) const WASM: &str = "wasm32-unknown-unknown";

/// The maximum size of wasm and JavaScript together, in compressed bytes.
pub(crate) const BUDGET_BYTES: usize = 650_000;

/// The program that plays the puzzles and the first track, and its largest size in compressed bytes.
pub(crate) const PUZZLE_WORKER: &str = "puzzle-worker";
const PUZZLE_WORKER_BYTES: u64 = 1_800_000;

/// Static files of the page, in addition to `fonts/`.
const STATIC: [&str; 3] = ["index.html", "boot.js", "preview.png"];

/// The files in `lab-ui/style` that make `style.css`. Later rules win.
const STYLES: [&str; 15] = [
    "base", "panels", "picture", "terminal", "drill", "words", "lesson", "course", "board",
    "puzzle", "track", "layout", "guided", "restore", "inside",
];

/// The way in which the page is compiled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Profile {
    /// As it ships: optimised for size, and compressed.
    Small,
    /// For `cargo lab` and for work on the page: built sooner, but large and slow.
    Quick,
}

impl Profile {
    fn name(self) -> &'static str {
        if self == Self::Small { "page" } else { "quick" }
    }

    /// Cargo's output folder. The quick page has its own, because cargo locks the folder while it
    /// builds the programs.
    fn target(self) -> PathBuf {
        if self == Self::Small { places::target() } else { places::target().join("quick-page") }
    }
}

/// The sizes of the page's files.
#[derive(Debug, Default)]
pub(crate) struct Sizes {
    /// Name, bytes, and compressed bytes.
    files: Vec<(String, usize, usize)>,
}

impl Sizes {
    /// The compressed size of wasm and JavaScript, in bytes.
    pub(crate) fn code_bytes(&self) -> usize {
        self.files
            .iter()
            .filter(|(name, ..)| name.ends_with(".wasm") || name.ends_with(".js"))
            .map(|(.., compressed)| compressed)
            .sum()
    }

    /// Prints one line per file, and the total that the budget limits.
    pub(crate) fn print(&self) {
        for (name, plain, compressed) in &self.files {
            say(&format!("page: {name:<28} {plain:>9} bytes, {compressed:>8} under brotli"));
        }
        say(&format!(
            "page: wasm and JavaScript {} of {BUDGET_BYTES} bytes under brotli",
            self.code_bytes()
        ));
    }

    /// Fails if the code exceeds the budget.
    pub(crate) fn within_budget(&self) -> Result<()> {
        let code_bytes = self.code_bytes();
        if code_bytes > BUDGET_BYTES {
            bail!(
                "keep the page within its budget: wasm and JavaScript are {code_bytes} bytes under \
                 brotli, {BUDGET_BYTES} are allowed; look for a new dependency or feature of lab-ui"
            );
        }
        Ok(())
    }
}

/// Installs a compile target if the toolchain lacks it. Only then is the network used.
pub(crate) fn provide(target: &str) -> Result<()> {
    let sysroot = PlainCommand::new("rustc", ["--print", "sysroot"]).quietly().read()?;
    if Path::new(sysroot.trim()).join("lib/rustlib").join(target).join("lib").is_dir() {
        return Ok(());
    }
    PlainCommand::new("rustup", ["target", "add", target]).run().with_context(|| {
        format!("find Rust's target {target}; `rustup target add {target}` adds it")
    })
}

/// Compiles programs for the browser. `selection` has cargo's arguments that name them.
pub(crate) fn compile(selection: &str, profile: Profile) -> Result<()> {
    provide(WASM)?;
    let cargo = PlainCommand::cargo(&format!("build {selection} --target {WASM} --profile"));
    let cargo =
        cargo.with([profile.name(), "--target-dir", &profile.target().display().to_string()]);
    match profile {
        Profile::Small => cargo.without_local_paths(WASM).without_clippy().run(),
        // The terminal has room for one progress bar, that of the programs.
        Profile::Quick => cargo.env("CARGO_TERM_PROGRESS_WHEN", "never").run(),
    }
}

/// Compiles the page's program.
pub(crate) fn compile_page(profile: Profile) -> Result<()> {
    compile("-p lab-ui --bin lab-ui", profile).context("build the page")
}

/// Builds the page into `lab-orchestrator/page`.
pub(crate) fn build() -> Result<Sizes> {
    build_puzzle_worker()?;
    build_with(Profile::Small)
}

/// Builds the worker of the puzzles into its own folder of the page. It is always optimised.
pub(crate) fn build_puzzle_worker() -> Result<()> {
    let name = PUZZLE_WORKER;
    compile(&format!("--quiet -p lab-worker --bin {name}"), Profile::Small)
        .context("build the puzzles")?;
    pack(&[name])?;
    let bound = bound_folder(name);
    check_size(&bound, name, PUZZLE_WORKER_BYTES)?;
    let folder = places::page().join(name);
    copy_all(&bound, &folder, &mut Vec::new())?;
    let start = format!(
        "import init from './{name}.js';\ninit({{ module_or_path: '{name}_bg.wasm' }}).catch(reportError);\n"
    );
    write_changed(&folder.join("start.js"), start.as_bytes())
}

/// Binds and compresses compiled programs, each into its [`bound_folder`].
pub(crate) fn pack(names: &[&str]) -> Result<()> {
    let wasm = |name: &&str| Ok(bind(name, Profile::Small)?.join(format!("{name}_bg.wasm")));
    compress(names.iter().map(wasm).collect::<Result<Vec<_>>>()?)
}

/// The folder with a program's files for the browser. It stays, so an unchanged program is not
/// compressed again.
pub(crate) fn bound_folder(name: &str) -> PathBuf {
    places::target().join("xtask").join(format!("{name}-bound"))
}

/// Checks the compressed size of a program of the worker.
pub(crate) fn check_size(folder: &Path, name: &str, limit: u64) -> Result<()> {
    let compressed = folder.join(format!("{name}_bg.wasm.br"));
    let bytes = fs::metadata(&compressed).with_context(|| format!("look at {name}"))?.len();
    say(&format!("{name} has {bytes} of {limit} bytes under brotli"));
    anyhow::ensure!(bytes <= limit, "keep {name} within {limit} bytes");
    Ok(())
}

/// Builds the page with a profile.
pub(crate) fn build_with(profile: Profile) -> Result<Sizes> {
    compile_page(profile)?;
    let folder = places::page();
    fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
    let mut names = Vec::new();
    let bound = bind("lab-ui", profile)?;
    copy_all(&bound, &folder, &mut names)?;
    copy_static(&places::ui(), &folder, &mut names)?;
    let generated = [("style.css".to_owned(), style_sheet()?), course::file()?];
    for (name, text) in generated.into_iter().chain(messages::files()?) {
        write_changed(&folder.join(&name), text.as_bytes())?;
        names.push(name.into());
    }
    names.sort();
    let paths = names.iter().map(|name| folder.join(name));
    match profile {
        Profile::Small => compress(paths)?,
        // The files are missing after an earlier quick build.
        Profile::Quick => paths.for_each(|path| drop(fs::remove_file(with_suffix(&path, ".br")))),
    }
    remove_others(&folder, &names)?;
    if profile == Profile::Quick { Ok(Sizes::default()) } else { sizes(&folder, &names) }
}

/// Converts cargo's wasm of a program to `NAME.js`, `NAME_bg.wasm` and the JavaScript modules of
/// dependencies, in a separate folder. Does nothing if the wasm has not changed.
fn bind(name: &str, profile: Profile) -> Result<PathBuf> {
    let built = profile.target().join(WASM).join(profile.name()).join(format!("{name}.wasm"));
    let bytes = fs::read(&built).with_context(|| format!("read {}", built.display()))?;
    let bound = bound_folder(name);
    // A copy of the wasm of the last call, to see whether it has changed.
    let last_input = places::target().join("xtask").join(format!("{name}.wasm"));
    let (wasm, script) = (bound.join(format!("{name}_bg.wasm")), bound.join(format!("{name}.js")));
    let is_complete = wasm.is_file() && script.is_file();
    if is_complete && fs::read(&last_input).is_ok_and(|earlier| earlier == bytes) {
        return Ok(bound);
    }
    say(&format!("{name}: wasm-bindgen (as a library)"));
    if bound.is_dir() {
        fs::remove_dir_all(&bound).with_context(|| format!("empty {}", bound.display()))?;
    }
    fs::create_dir_all(&bound).with_context(|| format!("create {}", bound.display()))?;
    Bindgen::new()
        .input_bytes(name, bytes.clone())
        .web(true)
        .and_then(|bindgen| {
            bindgen
                .typescript(false)
                .remove_name_section(true)
                .remove_producers_section(true)
                // `boot.js` sets the path of the wasm.
                .omit_default_module_path(true)
                // `worker.js` restores a copy of the memory into a new instance.
                .reset_state_function(name.ends_with("-worker") && name != PUZZLE_WORKER)
                .generate(&bound)
        })
        .map_err(|error| anyhow!("{error:#}"))
        .with_context(|| format!("run wasm-bindgen over {name}"))?;
    write_changed(&last_input, &bytes)?;
    Ok(bound)
}

/// Copies all files below a folder, and adds their names to `names`.
pub(crate) fn copy_all(source: &Path, folder: &Path, names: &mut Vec<PathBuf>) -> Result<()> {
    for path in files_below(source)? {
        let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        let name = path.strip_prefix(source).unwrap_or(&path).to_owned();
        write_changed(&folder.join(&name), &bytes)?;
        names.push(name);
    }
    Ok(())
}

/// All files below a folder, sorted.
pub(crate) fn files_below(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).with_context(|| format!("list {}", folder.display()))? {
            let path = entry.with_context(|| format!("list {}", folder.display()))?.path();
            if path.is_dir() { folders.push(path) } else { found.push(path) }
        }
    }
    found.sort();
    Ok(found)
}

/// Joins the style sheets, so that the page needs one request for them.
fn style_sheet() -> Result<String> {
    let read = |name: &&str| {
        let path = places::ui().join(format!("style/{name}.css"));
        fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
    };
    STYLES.iter().map(read).collect()
}

/// Copies the static files, the fonts, the first track and the puzzles, and adds their names to `names`.
fn copy_static(ui: &Path, folder: &Path, names: &mut Vec<PathBuf>) -> Result<()> {
    for name in STATIC {
        let source = ui.join(name);
        let bytes = fs::read(&source)
            .with_context(|| format!("read {}, a part of the page", source.display()))?;
        write_changed(&folder.join(name), &bytes)?;
        names.push(PathBuf::from(name));
    }
    for (name, source) in [
        ("fonts", ui.join("fonts")),
        ("track", places::course().join("track")),
        ("puzzles", places::root().join("scenarios/puzzles")),
    ] {
        let mut files = Vec::new();
        copy_all(&source, &folder.join(name), &mut files)?;
        names.extend(files.into_iter().map(|file| Path::new(name).join(file)));
    }
    Ok(())
}

/// Writes a file unless it already has this content.
pub(crate) fn write_changed(path: &Path, bytes: &[u8]) -> Result<()> {
    if fs::read(path).is_ok_and(|earlier| earlier == bytes) {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).with_context(|| format!("create {}", parent.display()))?;
    }
    // Rename into place, so that a reader never sees a partial file.
    let beside = with_suffix(path, ".new");
    fs::write(&beside, bytes).with_context(|| format!("write {}", beside.display()))?;
    fs::rename(&beside, path).with_context(|| format!("put {} in place", path.display()))
}

/// Updates the compressed file `PATH.br` of each path, unless it is newer than the path. Then the
/// content has not changed, because unchanged files are never written again.
pub(crate) fn compress(paths: impl IntoIterator<Item = PathBuf>) -> Result<()> {
    let written = |path: &Path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    let changed = paths.into_iter().filter(|it| written(&with_suffix(it, ".br")) < written(it));
    let changed: Vec<_> = changed.map(|path| path.display().to_string()).collect();
    if changed.is_empty() {
        return Ok(());
    }
    say(&format!("compress {} files with brotli", changed.len()));
    // `cargo run` would wait until clippy, which runs at the same time, releases the target folder.
    let built = places::target().join("debug/compress");
    let program = match is_ci() && built.is_file() {
        true => PlainCommand::new(built.display().to_string(), Vec::<String>::new()),
        false => PlainCommand::cargo("run --quiet -p compress --"),
    };
    program.with(changed).quietly().run()
}

/// Removes files of earlier builds that are no longer part of the page.
fn remove_others(folder: &Path, names: &[PathBuf]) -> Result<()> {
    let keep: BTreeSet<PathBuf> = names
        .iter()
        .flat_map(|name| [folder.join(name), with_suffix(&folder.join(name), ".br")])
        .collect();
    let built_apart = ["book", PUZZLE_WORKER].map(|name| folder.join(name));
    for path in files_below(folder)? {
        if !keep.contains(&path) && !built_apart.iter().any(|it| path.starts_with(it)) {
            fs::remove_file(&path).with_context(|| format!("remove {}", path.display()))?;
        }
    }
    Ok(())
}

fn sizes(folder: &Path, names: &[PathBuf]) -> Result<Sizes> {
    let bytes = |path: &Path| -> Result<usize> {
        let length =
            fs::metadata(path).with_context(|| format!("look at {}", path.display()))?.len();
        Ok(usize::try_from(length)?)
    };
    let mut files = Vec::new();
    for name in names {
        let path = folder.join(name);
        let pair = (bytes(&path)?, bytes(&with_suffix(&path, ".br"))?);
        files.push((name.display().to_string(), pair.0, pair.1));
    }
    Ok(Sizes { files })
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_the_same_content_is_not_written_again() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("a.txt");
        write_changed(&file, b"one").expect("written");
        let before = fs::metadata(&file).expect("there").modified().expect("a time");
        write_changed(&file, b"one").expect("left alone");
        assert_eq!(fs::metadata(&file).expect("there").modified().expect("a time"), before);
        write_changed(&file, b"two").expect("written");
        assert_eq!(fs::read(&file).expect("there"), b"two");
    }

    #[test]
    fn only_code_counts_towards_the_budget() {
        let files = vec![
            ("lab-ui_bg.wasm".to_owned(), 9, 200_000),
            ("lab-ui.js".to_owned(), 9, 50_000),
            ("fonts/mono.woff2".to_owned(), 9, 90_000),
        ];
        let sizes = Sizes { files };
        assert_eq!(sizes.code_bytes(), 250_000);
        assert!(sizes.within_budget().is_ok());
    }
}
