//! Makes man pages from the programs' own help, and collects their completion scripts.

use anyhow::Result;

use super::programs::{PROGRAMS, Program, Programs};
use super::release::{Release, VERSION};
use super::tree::{Tree, gzip};
use crate::command::PlainCommand;

/// Returns one folder for each program, with the files that belong below `share`.
pub(super) fn write_all(native: &Programs, release: &Release) -> Result<Tree> {
    let tree = Tree::temporary("manuals")?;
    for Program { name, summary, .. } in PROGRAMS {
        let run = |words: &[&str]| {
            let mut command = PlainCommand::new(native.files.path(name), words.to_vec()).command();
            // The help must not depend on a terminal or on variables such as `ETCDCTL_ENDPOINTS`.
            let output = command.env_clear().output().ok()?;
            output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
        };
        let date = &release.time[..10];
        let mut page = format!(".TH {} 1 {date} \"Raftlab {VERSION}\"\n", name.to_uppercase());
        page += &format!(".SH NAME\n{name} \\- {summary}\n");
        page += &sections(&[], &|words| run(&[words, &["--help"]].concat()));
        let file = format!("{name}/man/man1/{name}.1");
        tree.write(&file, page)?;
        gzip(&tree.path(&file))?;

        let bash = format!("{name}/bash-completion/completions/{name}");
        if name == "raft-node" {
            // It has only flags, and this function of bash-completion reads them from its help.
            tree.write(&bash, "complete -F _longopt raft-node\n")?;
            continue;
        }
        for (shell, file) in [
            ("bash", bash),
            ("zsh", format!("{name}/zsh/vendor-completions/_{name}")),
            ("fish", format!("{name}/fish/vendor_completions.d/{name}.fish")),
        ] {
            let script = PlainCommand::new(native.files.path(name), ["completion", shell]);
            tree.write(&file, script.quietly().read()?)?;
        }
    }
    Ok(tree)
}

/// Returns the section of a command, followed by those of its subcommands.
fn sections(words: &[&str], help_of: &dyn Fn(&[&str]) -> Option<String>) -> String {
    let Some(help) = help_of(words) else { return String::new() };
    let heading = if words.is_empty() { "description".to_owned() } else { words.join(" ") };
    let lines: String = help.lines().map(|line| format!("\\&{}\n", escaped(line))).collect();
    let mut text = format!(".SH \"{}\"\n.nf\n{lines}.fi\n", heading.to_uppercase());
    for subcommand in subcommands(&help) {
        text += &sections(&[words, &[subcommand]].concat(), help_of);
    }
    text
}

/// Returns the first word of each line of the form `  name  Description`.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let has_some = help.lines().any(|line| line.starts_with("Usage:") && line.contains("COMMAND>"));
    let entries = help.lines().filter_map(|line| line.strip_prefix("  ")?.split_once("  "));
    entries.map(|(name, _)| name).filter(move |name| {
        let is_word = name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-');
        has_some && is_word && name.starts_with(char::is_alphabetic) && *name != "help"
    })
}

fn escaped(line: &str) -> String {
    let escape = |letter: char| match letter {
        '\\' => "\\e".to_owned(),
        '-' => "\\-".to_owned(),
        '\'' => "\\(aq".to_owned(),
        '`' => "\\(ga".to_owned(),
        other if other.is_ascii() => other.to_string(),
        other => format!("\\[u{:04X}]", u32::from(other)),
    };
    line.chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_each_subcommand_and_no_line_of_help_is_a_request() {
        let help_of = |words: &[&str]| match words {
            [] => Some("Usage: p <COMMAND>\n  get   Get\n  help  Help\n  --x  Flag".to_owned()),
            ["get"] => Some(".so a\\b …\n  word  not a command".to_owned()),
            _ => panic!("{words:?} is no command"),
        };
        let page = sections(&[], &help_of);
        assert!(page.contains(".SH \"GET\"\n.nf\n\\&.so a\\eb \\[u2026]\n"), "{page}");
    }
}
