//! The book's reference has every command, flag and variable of the programs.
//!
//! Each program has a page with the `--help` of all its commands. With `UPDATE=1` the test writes
//! these pages.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use regex_lite::Regex;
use testkit::{program, repository};

/// Folders with the sources of the programs.
const SOURCES: [&str; 7] = [
    "node/src",
    "node/ctl/src",
    "node/recover/src",
    "node/service/src",
    "lab-orchestrator/src",
    "lab-orchestrator/program/src",
    "lab-orchestrator/core/src/terminal",
];

/// Variables that are read when the programs are compiled.
const OF_THE_BUILD: [&str; 1] = ["RAFTLAB_COMMIT"];

/// Returns the help of a command line, such as `raft-ctl member add`.
fn help(line: &str) -> String {
    let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let mut command = Command::new(program(name));
    // The help shows the values of variables, and follows `COLUMNS`.
    command.env_clear().args(arguments.split_whitespace()).arg("--help");
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{line} --help: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Returns the section of a command, and then those of the commands that its help lists.
fn sections(line: &str) -> String {
    let mut help = help(line);
    if line.contains(' ') {
        // They stand once, in the section of the program.
        let global_options = Regex::new(r"\nGlobal options:\n(?:(?: .*)?\n)*").expect("a pattern");
        help = global_options.replace(&help, "\n").into_owned();
    }
    let lines = Vec::from_iter(help.trim_end().lines().map(str::trim_end));
    let mut text = format!("\n## {line}\n\n```text\n{}\n```\n", lines.join("\n"));
    let listed_command = Regex::new(r"(?m)^  ([a-z][a-z-]*)  +[A-Z]").expect("a pattern");
    let has_commands =
        lines.iter().any(|line| line.starts_with("Usage:") && line.ends_with("COMMAND>"));
    for found in listed_command.captures_iter(&help).filter(|_| has_commands) {
        if &found[1] != "help" {
            text += &sections(&format!("{line} {}", &found[1]));
        }
    }
    text
}

#[test]
fn each_program_has_a_page_with_its_present_help() {
    for (name, unlisted) in
        [("raft-lab", None), ("raft-ctl", None), ("raft-node", Some("raft-node defrag"))]
    {
        let expected = format!(
            "# {name}\n\nThis page has the `--help` of each command. \
             [Variables](variables.md) has the environment variables.\n{}{}",
            sections(name),
            unlisted.map(sections).unwrap_or_default()
        );
        let path = repository().join(format!("book/src/{name}.md"));
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, &expected).expect("the page is written");
        }
        let is_present = fs::read_to_string(&path).is_ok_and(|page| page == expected);
        assert!(
            is_present,
            "{name}.md is outdated: run `UPDATE=1 cargo lab-test system reference`"
        );
    }
}

/// Returns the text of the Rust files below a folder, without their tests.
fn code_below(folder: &Path) -> String {
    let mut code = String::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().expect("a name").to_string_lossy();
        if name.trim_end_matches(".rs").ends_with("tests") {
            continue;
        }
        if path.is_dir() {
            code += &code_below(&path);
        } else if name.ends_with(".rs") {
            let text = fs::read_to_string(&path).expect("a source file");
            code += text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        }
    }
    code
}

#[test]
fn each_variable_of_the_programs_is_on_its_page() {
    let page = fs::read_to_string(repository().join("book/src/variables.md")).expect("the page");
    let code = String::from_iter(SOURCES.map(|folder| code_below(&repository().join(folder))));
    let variable = Regex::new(r#""((?:RAFTLAB|RAFT_NODE|AWS)_[A-Z0-9_]+)""#).expect("a pattern");
    let names = variable.captures_iter(&code).map(|found| found[1].to_owned());
    let mut missing = BTreeSet::from_iter(names);
    assert!(missing.contains("RAFT_NODE_LOG"), "the search finds no variables");
    missing.retain(|name| !page.contains(&format!("`{name}`")) && !OF_THE_BUILD.contains(&&**name));
    assert!(missing.is_empty(), "variables.md lacks {missing:?}");
}
