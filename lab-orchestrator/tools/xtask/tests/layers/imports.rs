//! The imports between the modules of one package.
//!
//! Only modules with the same parent are compared. A file `a.rs` and the files in `a/` count as one
//! module, because child modules often extend a type of their parent. A name that a module
//! re-exports counts as a use of the child that defines it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::paths;
use crate::sources::Source;

/// For each module, the modules with the same parent that it imports. Keys are paths such as
/// `http::guard`; every module has a key.
pub(crate) struct Imports(BTreeMap<String, BTreeSet<String>>);

/// For each module, the names in it that lead to a child: the children, and their re-exports.
type Children<'a> = BTreeMap<Vec<&'a str>, BTreeMap<&'a str, &'a str>>;

impl Imports {
    /// Reads the sources below a package's `src`.
    pub(crate) fn of(sources: &[Source]) -> Self {
        let sources = sources.iter().filter(|it| !it.is_test() && !it.path.starts_with("bin/"));
        let modules: Vec<_> = sources.map(|source| (source.module(), source.code())).collect();
        let children = children(&modules);
        let mut imports: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (module, code) in &modules {
            imports.entry(module.join("::")).or_default();
            for path in paths::all(code) {
                let target = resolve(module, &path.segments, &children);
                if let Some(at) = module.iter().zip(&target).position(|(own, other)| own != other) {
                    let imported = imports.entry(module[..=at].join("::")).or_default();
                    imported.insert(target[..=at].join("::"));
                }
            }
        }
        Self(imports)
    }

    /// Returns cycles such as `a -> b -> a`. Each module that is in a cycle is in one of them.
    pub(crate) fn cycles(&self) -> Vec<String> {
        let mut cycles: Vec<Vec<&str>> = Vec::new();
        for module in self.0.keys() {
            if !cycles.iter().flatten().any(|known| known == module) {
                cycles.extend(self.chain(module, &[module]));
            }
        }
        cycles.iter().map(|cycle| cycle.join(" -> ")).collect()
    }

    /// Returns the violations of `layers`, which are ordered from the top down.
    pub(crate) fn against_layers(&self, layers: &[&[&str]]) -> Vec<String> {
        let mut complaints = Vec::new();
        for (depth, layer) in layers.iter().enumerate() {
            for module in *layer {
                if !self.0.contains_key(*module) {
                    complaints.push(format!("there is no module `{module}`"));
                } else if let Some(chain) = self.chain(module, &layers[..depth].concat()) {
                    complaints.push(format!("{} goes upward", chain.join(" -> ")));
                }
            }
        }
        complaints
    }

    /// Returns a shortest chain of imports from `start` to one of `ends`.
    fn chain<'a>(&'a self, start: &'a str, ends: &[&str]) -> Option<Vec<&'a str>> {
        let mut seen = BTreeSet::new();
        let mut chains = VecDeque::from([vec![start]]);
        while let Some(chain) = chains.pop_front() {
            for next in self.0.get(*chain.last()?).into_iter().flatten() {
                let longer = [&chain[..], &[next]].concat();
                if ends.contains(&next.as_str()) {
                    return Some(longer);
                }
                if seen.insert(next) {
                    chains.push_back(longer);
                }
            }
        }
        None
    }
}

fn children<'a>(modules: &'a [(Vec<&'a str>, String)]) -> Children<'a> {
    let mut children = Children::new();
    for (module, _) in modules {
        if let Some((name, parent)) = module.split_last() {
            children.entry(parent.to_vec()).or_default().insert(name, name);
        }
    }
    for (module, code) in modules {
        let Some(names) = children.get_mut(module) else { continue };
        let uses = code.split(';').filter_map(|statement| statement.rsplit_once("use "));
        for path in uses.flat_map(|(_, tree)| paths::all(tree.trim_start_matches("self::"))) {
            if let Some(child) = names.get(path.segments[0]).copied() {
                names.entry(path.name).or_insert(child);
            }
        }
    }
    children
}

/// Returns the module that defines `path`, as seen from `module`. The result is empty for a path
/// that begins neither with `crate` nor with `super`.
fn resolve<'a>(module: &[&'a str], path: &[&str], children: &Children<'a>) -> Vec<&'a str> {
    let supers = path.iter().take_while(|segment| **segment == "super").count();
    let (mut target, rest) = match path {
        ["crate", rest @ ..] => (Vec::new(), rest),
        ["super", ..] => (module[..module.len().saturating_sub(supers)].to_vec(), &path[supers..]),
        _ => return Vec::new(),
    };
    for segment in rest {
        // A re-export can lead through several levels.
        while let Some(child) = children.get(&target).and_then(|names| names.get(segment)) {
            target.push(child);
            if child == segment {
                break;
            }
        }
    }
    target
}

fn imports(files: &[(&str, &str)]) -> Imports {
    let source =
        |(path, text): &(&str, &str)| Source { path: (*path).into(), text: (*text).into() };
    Imports::of(&files.iter().map(source).collect::<Vec<_>>())
}

#[test]
fn a_cycle_in_a_folder_is_found() {
    let folder = ("http/mod.rs", "#[cfg(test)]\nmod tests;\npub use serve::Server;");
    let serve = ("http/serve.rs", "use super::{api, guard::guard};");
    let cycles = |guard| imports(&[folder, serve, ("http/guard.rs", guard)]).cycles();
    for guard in ["use super::serve::Server;", "super::Server::new()", "use crate::{http::Server};"]
    {
        assert_eq!(cycles(guard), ["http::guard -> http::serve -> http::guard"], "{guard}");
    }
    for guard in ["// super::Server", "\n#[cfg(test)]\nmod tests {\nuse crate::http::Server;"] {
        assert_eq!(cycles(guard), [""; 0], "{guard}");
    }
}

#[test]
fn a_parent_and_its_children_count_as_one_module() {
    let parent = ("turn.rs", "use self::faults::Faults;");
    let child = ("turn/faults.rs", "use super::Loop;\nuse super::super::plan::Plan;");
    let cycles = |plan| imports(&[parent, child, ("plan.rs", plan)]).cycles();
    assert_eq!(cycles(""), [""; 0]);
    assert_eq!(cycles("use crate::turn::Loop;"), ["plan -> turn -> plan"]);
}

#[test]
fn an_import_that_goes_upward_through_a_module_without_a_layer_is_found() {
    let files = [("view.rs", ""), ("new.rs", "crate::view::a()"), ("model.rs", "crate::new::b()")];
    let check = |layers: &[&[&str]]| imports(&files).against_layers(layers);
    assert_eq!(check(&[&["view"], &["model"]]), ["model -> new -> view goes upward"]);
    assert_eq!(check(&[&["model"], &["view"]]), [""; 0]);
    assert_eq!(check(&[&["paint"]]), ["there is no module `paint`"]);
}
