//! Makes the page's generated code smaller without changing its behaviour.
//!
//! wasm-bindgen gives each function that the wasm imports from JavaScript a long name with a hash.
//! It also indents and comments the JavaScript. This module shortens the names in both files and
//! removes the indentation and the comments, which saves five thousand bytes.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow, bail};
use walrus::Module;

/// Short name of the module of all imports, which wasm-bindgen calls `./NAME_bg.js`.
const SHORT_MODULE: &str = "a";

/// Shortens the names of the imports in the wasm and in its JavaScript, and removes indentation and
/// comments from the JavaScript. `name` is the program's name. Returns the new wasm and the new
/// JavaScript.
pub(crate) fn slim(name: &str, wasm: &[u8], script: &str) -> Result<(Vec<u8>, String)> {
    let imports = format!("./{name}_bg.js");
    let mut module = Module::from_buffer(wasm).map_err(|error| anyhow!("{error:#}"))?;
    let mut names = BTreeMap::new();
    let script = with_short_names(&imports, script, &mut names)?;
    // The wasm imports some functions directly from a module such as `files.js`. They keep their
    // names.
    for import in module.imports.iter_mut().filter(|it| !it.module.starts_with("./snippets/")) {
        let short = names.get(&import.name).filter(|_| import.module == imports);
        let Some(short) = short else {
            bail!("`{}` of `{}` is not in the page's JavaScript", import.name, import.module);
        };
        import.name.clone_from(short);
        SHORT_MODULE.clone_into(&mut import.module);
    }
    Ok((module.emit_wasm(), without_comments(&script)?))
}

/// Shortens the names in the JavaScript's table of imports. Adds each old name with its new name to
/// `names`.
fn with_short_names(
    imports: &str,
    script: &str,
    names: &mut BTreeMap<String, String>,
) -> Result<String> {
    let module = format!("\"{imports}\"");
    if !script.contains(&module) {
        bail!("find {module} in the page's JavaScript");
    }
    let mut renamed = String::with_capacity(script.len());
    for line in script.replace(&module, &format!("\"{SHORT_MODULE}\"")).lines() {
        let name = line.trim_start().split_once(": ").map(|(name, _)| name);
        match name.filter(|name| name.starts_with("__wb")) {
            Some(name) => {
                let short = short_name(names.len());
                renamed.push_str(&line.replacen(name, &short, 1));
                names.insert(name.to_owned(), short);
            }
            None => renamed.push_str(line),
        }
        renamed.push('\n');
    }
    Ok(renamed)
}

/// Returns the short name with this number. The names are `aa`, `ab`, … `zz`, then longer ones.
fn short_name(mut count: usize) -> String {
    let mut name = String::new();
    while count > 0 || name.len() < 2 {
        name.insert(0, char::from(b'a' + (count % 26) as u8));
        count /= 26;
    }
    name
}

/// Removes indentation, empty lines, and comments that have their own lines.
fn without_comments(script: &str) -> Result<String> {
    let mut short = String::with_capacity(script.len());
    let mut comment = false;
    for line in script.lines().map(str::trim) {
        if line.matches('`').count() % 2 == 1 {
            bail!("keep the indentation of a multi-line string in the page's JavaScript: {line}");
        }
        comment |= line.starts_with("/*");
        if !comment && !line.is_empty() && !line.starts_with("//") {
            short.push_str(line);
            short.push('\n');
        }
        comment &= !line.ends_with("*/");
    }
    (!comment).then_some(short).context("find the end of the last comment in the page's JavaScript")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_unique() {
        let names: Vec<_> = (0..1_000).map(short_name).collect();
        assert_eq!(
            (names[0].as_str(), names[27].as_str(), names[676].as_str()),
            ("aa", "bb", "baa")
        );
        assert_eq!(names.iter().collect::<std::collections::BTreeSet<_>>().len(), names.len());
    }

    #[test]
    fn imports_are_renamed_on_both_sides() {
        let mut module = Module::default();
        let no_parameters = module.types.add(&[], &[]);
        module.add_import_func("./lab-ui_bg.js", "__wbg_open_0123456789abcdef", no_parameters);
        let script = "const import0 = {\n    // Opens.\n    __wbg_open_0123456789abcdef: \
                      function() {\n        open();\n    },\n};\nreturn { \"./lab-ui_bg.js\": import0 };\n";
        let (wasm, script) = slim("lab-ui", &module.emit_wasm(), script).expect("slim");
        assert_eq!(
            script,
            "const import0 = {\naa: function() {\nopen();\n},\n};\nreturn { \"a\": import0 };\n"
        );
        let module = Module::from_buffer(&wasm).expect("wasm");
        let import = module.imports.iter().next().expect("its import");
        assert_eq!((import.module.as_str(), import.name.as_str()), ("a", "aa"));
    }

    #[test]
    fn the_error_names_an_import_that_is_not_in_the_script() {
        let mut module = Module::default();
        let no_parameters = module.types.add(&[], &[]);
        module.add_import_func("./lab-ui_bg.js", "__wbg_open_0123456789abcdef", no_parameters);
        let refused = slim("lab-ui", &module.emit_wasm(), "({ \"./lab-ui_bg.js\": {} })\n");
        let words = refused.expect_err("refused").to_string();
        assert!(words.contains("__wbg_open_0123456789abcdef"), "{words}");
    }
}
