//! Reads the manifest of etcd's static pod: the command of its container, and its volumes.

use std::collections::BTreeMap;
use std::path::Path;

use lab_core::terminal::Workdir;
use saphyr_parser::{Event, Parser};

/// The manifest, below the root of a machine.
pub const MANIFEST: &str = "etc/kubernetes/manifests/etcd.yaml";

/// The folder for the container's paths that are in no volume, below the root of a machine. It is
/// empty at each start.
pub const CONTAINER: &str = "container";

/// Returns etcd's arguments, with the real path for each path in the container.
///
/// # Errors
/// A message for the user: the manifest is wrong, or a path leads out of `machine`.
pub fn member_command(manifest: &str, machine: &Workdir) -> Result<Vec<String>, String> {
    let values = scalars(manifest)?;
    let value = |path: String| values.get(&path).map(String::as_str);
    let list = |list: &str, field: &str| -> Vec<&str> {
        (0..).map_while(|at| value(format!("spec.{list}.{at}{field}"))).collect()
    };
    let volumes = list("volumes", ".name");
    let mut mounts = Vec::new();
    for (at, name) in list("containers.0.volumeMounts", ".name").into_iter().enumerate() {
        let inside = value(format!("spec.containers.0.volumeMounts.{at}.mountPath"));
        let volume = volumes.iter().position(|volume| *volume == name);
        let host = volume.and_then(|at| value(format!("spec.volumes.{at}.hostPath.path")));
        let missing = || format!("the volume `{name}` needs a `mountPath` and a `hostPath`");
        mounts.push(inside.zip(host).ok_or_else(missing)?);
    }
    // The innermost mount hides the others.
    mounts.sort_by_key(|(inside, _)| std::cmp::Reverse(inside.len()));
    let real_path = |path: &str| {
        let mounted = mounts.iter().find_map(|(inside, host)| {
            Some(format!("./{host}/{}", Path::new(path).strip_prefix(inside).ok()?.display()))
        });
        machine.resolve(&mounted.unwrap_or_else(|| format!("{CONTAINER}/{path}")))
    };
    let words = [list("containers.0.command", ""), list("containers.0.args", "")].concat();
    let ["etcd", flags @ ..] = &words[..] else {
        return Err("the command of the first container must be `etcd`".to_owned());
    };
    let argument = |word: &&str| match word.split_once('=') {
        _ if !word.starts_with("--") => Err(format!("write `{word}` as `--FLAG=VALUE`")),
        Some((flag, path)) if flag.ends_with("-dir") || flag.ends_with("-file") => {
            Ok(format!("{flag}={}", real_path(path)?.display()))
        }
        Some(_) | None => Ok((*word).to_owned()),
    };
    // The last value of a flag counts.
    ["--data-dir=default.etcd"].iter().chain(flags).map(argument).collect()
}

/// The position in a list or a mapping that has begun.
enum Position {
    Item(usize),
    /// The key of the next value; `None` if a key is next.
    Key(Option<String>),
}

/// Returns the scalars of a YAML text by their paths, such as `spec.volumes.0.name`.
fn scalars(text: &str) -> Result<BTreeMap<String, String>, String> {
    let (mut values, mut open) = (BTreeMap::new(), Vec::new());
    for event in Parser::new_from_str(text) {
        let (event, _) = event.map_err(|error| format!("the manifest is not YAML: {error}"))?;
        let ends_value = match (event, open.last_mut()) {
            (Event::Scalar(text, ..), Some(Position::Key(key @ None))) => {
                *key = Some(text.into_owned());
                false
            }
            (Event::Scalar(text, ..), _) => {
                let path = open.iter().map(|position| match position {
                    Position::Item(number) => number.to_string(),
                    Position::Key(key) => key.clone().unwrap_or_default(),
                });
                values.insert(path.collect::<Vec<_>>().join("."), text.into_owned());
                true
            }
            (Event::SequenceStart(..), _) => {
                open.push(Position::Item(0));
                false
            }
            (Event::MappingStart(..), _) => {
                open.push(Position::Key(None));
                false
            }
            (Event::SequenceEnd | Event::MappingEnd, _) => open.pop().is_some(),
            (Event::Alias(_), _) => return Err("the lab reads no aliases in a manifest".to_owned()),
            _ => false,
        };
        match open.last_mut().filter(|_| ends_value) {
            Some(Position::Item(number)) => *number += 1,
            Some(Position::Key(key)) => *key = None,
            None => {}
        }
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "
spec:
  containers:
  - command: [etcd, --name=m1, --data-dir=/data]
    volumeMounts:
    - {name: other, mountPath: /data/inner}
    - {name: keys, mountPath: /data}
  volumes:
  - hostPath: {path: /var/lib/etcd}
    name: keys
  - {name: other, hostPath: {path: /other}}
";

    #[test]
    fn paths_lead_through_the_volumes_and_stay_on_the_machine() {
        for (old, new, expected) in [
            ("", "", "--data-dir=/m1/var/lib/etcd"),
            ("/var/lib/etcd", "/restored/", "--data-dir=/m1/restored"),
            ("=/data", "=/data/inner/a", "--data-dir=/m1/other/a"),
            ("=/data", "=/data-new", "--data-dir=/m1/container/data-new"),
            ("/var/lib/etcd", "/../m2", "only files in the working directory"),
            ("=/data", ", /data", "as `--FLAG=VALUE`"),
            ("{name: keys", "{name: typo", "the volume `typo`"),
            ("[etcd", "[sh", "must be `etcd`"),
            ("]", "", "not YAML"),
        ] {
            match member_command(&POD.replace(old, new), &Workdir::real("/m1".into())) {
                Ok(words) => assert_eq!(words[2], expected),
                Err(why) => assert!(why.contains(expected), "{new}: {why}"),
            }
        }
    }
}
