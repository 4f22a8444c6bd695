//! The arguments of a plan, and the commands that repeat it with an answer of the operator.

use std::path::{Path, PathBuf};

use node_protocol::identity::urls::Url;
use node_recover::plan::Survivor;

use super::inputs;
use super::step::{Action, Shell, Step, listed, path_word};
use crate::args::{Global, PlanRecovery};
use crate::failure::Failure;
use crate::quote::shell_word;

/// What the operator has asked for, and where.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) shell: Shell,
    /// The inputs, without those of `--backup`.
    pub(super) paths: Vec<PathBuf>,
    /// The flags for reading them, each with its value.
    pub(super) flags: Vec<(&'static str, String)>,
    pub(super) members: Vec<WantedMember>,
    /// The value of `--choose`.
    pub(super) chosen: Option<String>,
    /// The `--endpoints`; none if they were not given.
    pub(super) endpoints: Vec<String>,
    /// Their error, if no quorum has answered.
    pub(super) silence: Option<String>,
}

/// One member of `--members`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WantedMember {
    pub(super) name: String,
    /// Its new peer URLs; none if it keeps the old ones.
    pub(super) peer_urls: Vec<String>,
}

impl Request {
    pub(super) fn of(args: &PlanRecovery, global: &Global) -> Result<Self, Failure> {
        let directory = &args.directory;
        let paths = [("--wal-dir", &directory.wal_dir), ("--identity", &directory.identity)];
        let paths = paths.into_iter().filter_map(|(flag, path)| Some((flag, path.as_ref()?)));
        let paths = paths.chain(directory.backup.iter().map(|path| ("--backup", path)));
        let flags = paths.map(|(flag, path)| (flag, path.display().to_string()));
        let disputed = directory.disputed.clone().map(|decision| ("--disputed", decision));
        Ok(Self {
            shell: Shell::of_this_process(),
            paths: inputs::expand(&args.paths),
            flags: flags.chain(disputed).collect(),
            members: parse_members(&args.members)?,
            chosen: args.choose.clone(),
            endpoints: global
                .endpoints
                .iter()
                .filter(|_| global.endpoints_are_set)
                .cloned()
                .collect(),
            silence: None,
        })
    }

    /// Returns the position of the survivor that `--choose` names.
    pub(super) fn chosen_among(&self, survivors: &[Survivor]) -> Result<Option<usize>, Failure> {
        let Some(chosen) = &self.chosen else { return Ok(None) };
        let has_keys = |survivor: &Survivor| survivor.revision() > 0;
        let real = |path: &str| Path::new(path).canonicalize().ok();
        let is_chosen = |survivor: &Survivor| match survivor.host {
            _ if survivor.label() == *chosen => true,
            None => real(chosen).is_some() && real(chosen) == real(&survivor.path),
            Some(_) => false,
        };
        let found = survivors.iter().position(|survivor| has_keys(survivor) && is_chosen(survivor));
        found.map(Some).ok_or_else(|| {
            let usable = survivors.iter().filter(|survivor| has_keys(survivor));
            let labels =
                listed(&Vec::from_iter(usable.map(|survivor| shell_word(&survivor.label()))));
            Failure::bad_args(format!(
                "--choose has {chosen}, but the inputs with keys are {labels}"
            ))
        })
    }

    /// Returns this command, with one more flag if that has a value.
    pub(super) fn command(&self, more: Option<(&'static str, String)>) -> String {
        let members = self.members.iter().flat_map(|WantedMember { name, peer_urls }| {
            let with_urls = peer_urls.iter().map(move |url| format!("{name}={url}"));
            with_urls.chain(peer_urls.is_empty().then(|| name.clone()))
        });
        let members = Some(Vec::from_iter(members).join(",")).filter(|names| !names.is_empty());
        let answers = [("--choose", self.chosen.clone()), ("--members", members)];
        let is_replaced = |flag: &str| more.as_ref().is_some_and(|(new, _)| *new == flag);
        let answers = answers.into_iter().filter(|(flag, _)| !is_replaced(flag));
        let mut answers = Vec::from_iter(answers.filter_map(|(flag, value)| Some((flag, value?))));
        answers.extend(more);
        let flags = self.flags.iter().chain(&answers);
        let flags = flags.map(|(flag, value)| format!("{flag} {}", shell_word(value)));
        let words = self.paths.iter().map(|path| path_word(&path.display().to_string()));
        let words = Vec::from_iter(words.chain(flags)).join(" ");
        self.shell.with_rights(&format!("raft-ctl recover plan {words}"))
    }

    /// Returns a step that repeats this command with its `--endpoints`, and with `more` flags.
    pub(super) fn again(&self, text: &str, more: &str) -> Step {
        // It is an error to give a flag beside its variable.
        let is_flag = !self.endpoints.is_empty() && std::env::var_os("ETCDCTL_ENDPOINTS").is_none();
        let command = self.command(is_flag.then(|| ("--endpoints", self.endpoints.join(","))));
        let step =
            Step::new(Action::Ask, text, vec![format!("{command} {more}").trim_end().to_owned()]);
        if is_flag { step.calling(&self.endpoints) } else { step }
    }
}

/// Parses `NAME` and `NAME=URL`. As in `--initial-cluster`, a name is repeated for a further URL.
fn parse_members(words: &[String]) -> Result<Vec<WantedMember>, Failure> {
    let mut members: Vec<WantedMember> = Vec::new();
    for word in words.iter().map(|word| word.trim()).filter(|word| !word.is_empty()) {
        let (name, url) = word
            .split_once('=')
            .map_or((word, None), |(name, url)| (name.trim(), Some(url.trim())));
        let url = url.map(Url::parse).transpose().map_err(|error| {
            Failure::bad_args(format!(
                "--members {word}: {error}. Write the new peer URL, such as {name}=https://10.0.0.5:2380"
            ))
        })?;
        let peer_urls = Vec::from_iter(url.map(|url| url.as_str().to_owned()));
        match members.iter_mut().find(|member| member.name == name) {
            Some(member) => member.peer_urls.extend(peer_urls),
            None => members.push(WantedMember { name: name.to_owned(), peer_urls }),
        }
    }
    Ok(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_as_people_type_them() {
        let parse = |text: &str| parse_members(&Vec::from_iter(text.split(',').map(str::to_owned)));
        let wanted = |name: &str, urls: &[&str]| WantedMember {
            name: name.to_owned(),
            peer_urls: urls.iter().map(|url| (*url).to_owned()).collect(),
        };
        assert_eq!(
            parse(" m3,,m1 = http://a:1,m3,m1=http://b:2"),
            Ok(vec![wanted("m3", &[]), wanted("m1", &["http://a:1", "http://b:2"])])
        );
        assert!(parse("m1=URL").unwrap_err().text.contains("such as m1=https://"));
    }
}
