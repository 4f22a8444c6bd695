//! Runs a transcript on a cluster.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::process::Stdio;

use rustix::process::Signal;
use testkit::{Cluster, FIRST_MEMBERS, Kind, MAX_MEMBERS, Process, Scrape, TIMEOUT, wait_for};

use crate::etcd::normalizer::{Names, comparable_status, first_id, without_member_names};
use crate::etcd::script::{Action, Call, Difference, Script, Step};

/// Maximum number of attempts for a call that is repeated until it prints a text.
const MAX_ATTEMPTS: usize = 4_000;

/// Output of a call, without values that can differ.
#[derive(Debug)]
pub(crate) struct CallOutput {
    pub(crate) line: usize,
    pub(crate) command: String,
    pub(crate) text: String,
    pub(crate) difference: Option<Difference>,
}

/// A call that runs in the background.
struct Watch {
    process: Process,
    command: String,
}

struct Play<'a> {
    watches: BTreeMap<String, Watch>,
    cluster: Cluster<'a>,
    kind: Kind<'a>,
    names: Names,
    /// Values of the variables in the transcript, such as `$m1`.
    variables: BTreeMap<String, String>,
    outputs: Vec<CallOutput>,
}

/// Runs all steps. Returns the output of every call. `files` is the value of `$files`.
pub(crate) fn run_script<'a>(
    script: &Script,
    cluster: Cluster<'a>,
    kind: Kind<'a>,
    files: &str,
) -> Vec<CallOutput> {
    let mut variables = BTreeMap::from([("files".to_owned(), files.to_owned())]);
    let mut names = Names::default();
    for member in 1..=MAX_MEMBERS {
        for (kind, urls) in [("client", &cluster.client_urls), ("peer", &cluster.peer_urls)] {
            let url = &urls[member - 1];
            names.add_text(url, format!("<{kind} {member}>"));
            let (_, address) = url.split_once("://").expect("a URL");
            names.add_text(address, format!("<{kind} {member}>"));
            let (_, port) = address.split_once(':').expect("an address");
            variables.insert(format!("{kind}port{member}"), port.to_owned());
            variables.insert(format!("{kind}{member}"), url.clone());
        }
    }
    let mut play =
        Play { cluster, kind, names, variables, watches: BTreeMap::new(), outputs: Vec::new() };
    (1..=FIRST_MEMBERS).for_each(|member| play.await_member(member));
    for step in &script.steps {
        play.step(step);
    }
    play.outputs
}

impl Play<'_> {
    fn step(&mut self, Step { line, action }: &Step) {
        match action {
            Action::Call(call) => {
                // A call that needs a newer etcd is skipped on both clusters, so that their states
                // stay equal.
                let is_skipped =
                    call.since.as_ref().is_some_and(|since| !self.cluster.programs.is_since(since));
                if !is_skipped {
                    self.call(*line, call);
                }
            }
            Action::Watch { name, call } => {
                let mut etcdctl = self.cluster.etcdctl(&call.members, &self.words(call, 0));
                etcdctl.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
                let process = Process::spawn_group(&mut etcdctl);
                let command = call.text.clone();
                self.watches.insert(name.clone(), Watch { process, command });
            }
            Action::ReadOutput { name, lines } => self.record(*line, name, *lines),
            Action::Waits(name) => {
                let Watch { process, command } =
                    self.watches.get_mut(name).expect("the transcript opened it");
                let text = format!("exit: {:?}", process.try_wait().expect("it is our child"));
                let (line, command) = (*line, command.clone());
                self.outputs.push(CallOutput { line, command, text, difference: None });
            }
            Action::Stop(name) => {
                let mut process = self.watches.remove(name).expect("it was opened").process;
                if process.is_running() {
                    process.signal(Signal::TERM);
                }
                process.wait_for_exit();
            }
            Action::Crash(member) => self.cluster.crash(*member),
            Action::Start(member) => self.cluster.run(*member),
            Action::Pause(member) => self.cluster.signal(*member, Signal::STOP),
            Action::Resume(member) => self.cluster.signal(*member, Signal::CONT),
            Action::AwaitLeader => self.cluster.await_answer("a leader", &["get", "first"]),
            Action::AwaitStarted(member) => self.await_member(*member),
            Action::AwaitMetric { name, sum } => wait_for(&format!("line {line}: {name}"), || {
                let scrapes = self.cluster.client_urls.iter().flat_map(|url| Scrape::of(url));
                let found = scrapes.filter_map(|scrape| scrape.sum(name)).reduce(|a, b| a + b);
                if found == Some(*sum) { Ok(()) } else { Err(found) }
            }),
        }
    }

    /// Waits until a member has published its name, and sets the variable with its id.
    fn await_member(&mut self, member: usize) {
        let id = self.cluster.await_started(member);
        self.names.add_id(id, format!("<m{member}>"));
        self.variables.insert(format!("m{member}"), format!("{id:x}"));
    }

    /// Returns the arguments of a call, with the values of its variables and placeholders.
    fn words(&self, call: &Call, attempt: usize) -> Vec<String> {
        let word = |word: &String| {
            let mut word = with_long_text(&word.replace("{n}", &attempt.to_string()));
            // In reverse order, so that `$m10` is replaced before `$m1`.
            for (name, id) in self.variables.iter().rev() {
                word = word.replace(&format!("${name}"), id);
            }
            word
        };
        call.words.iter().map(word).collect()
    }

    fn call(&mut self, line: usize, call: &Call) {
        if self.kind == Kind::Etcd && changes_members(call) {
            // The reason is at `grpc::finish_member_change`. Without a quorum the read fails.
            self.cluster.call(&call.members, &["--command-timeout=1s", "get", "first"], "");
        }
        let input = with_long_text(&call.input);
        let send = |attempt| self.cluster.call(&call.members, &self.words(call, attempt), &input);
        let output = match (&call.until, &call.retry) {
            (Some(until), _) => {
                let found = (1..=MAX_ATTEMPTS).map(send).find(|output| output.contains(until));
                found.unwrap_or_else(|| panic!("line {line}: no output has `{until}`"))
            }
            (None, Some(retry)) => wait_for(&format!("line {line} without `{retry}`"), || {
                Some(send(1)).filter(|output| !output.contains(retry))
            }),
            (None, None) => send(1),
        };
        if let Some(name) = &call.id_variable {
            let id = first_id(&output).unwrap_or_else(|| panic!("line {line}: no id in {output}"));
            self.variables.insert(name.clone(), id.to_owned());
        }
        let output = if call.status { comparable_status(&output) } else { output };
        let mut text = self.names.replace_in(&output);
        if call.set {
            text = without_member_names(&text);
        }
        if call.sorted || call.set {
            let mut lines: Vec<_> = text.lines().collect();
            lines.sort_unstable();
            if call.set {
                lines.dedup();
            }
            text = lines.join("\n");
        }
        let (command, difference) = (call.text.clone(), call.difference.clone());
        self.outputs.push(CallOutput { line, command, text, difference });
    }

    /// Reads the next `lines` lines of a background call, and adds them to the outputs.
    fn record(&mut self, line: usize, name: &str, lines: usize) {
        let watch = self.watches.get_mut(name).expect("the transcript opened it");
        let output = watch.process.stdout.as_mut().expect("piped");
        let mut bytes = Vec::new();
        let mut byte = [0];
        // Read single bytes, so that later output is left for the next step.
        while bytes.iter().filter(|byte| **byte == b'\n').count() < lines
            && output.read(&mut byte).is_ok_and(|read| read == 1)
        {
            bytes.push(byte[0]);
        }
        let output = String::from_utf8(bytes).expect("keys and values here are text");
        let count = output.lines().count();
        assert_eq!(count, lines, "line {line}, in {TIMEOUT:?}: {output}");
        let command = format!("{} ({lines} lines)", watch.command);
        let text = self.names.replace_in(&output);
        self.outputs.push(CallOutput { line, command, text, difference: None });
    }
}

fn changes_members(call: &Call) -> bool {
    let is_change = |pair: &[String]| pair[0] == "member" && pair[1] != "list";
    !call.members.is_empty() && call.words.windows(2).any(is_change)
}

/// Replaces `{64k}` by a text of 64 KiB, and likewise for other numbers.
fn with_long_text(text: &str) -> String {
    if let Some((before, size)) = text.split_once('{')
        && let Some((kibibytes, after)) = size.split_once("k}")
        && let Ok(kibibytes) = kibibytes.parse::<usize>()
    {
        return [before, &"x".repeat(kibibytes * 1024), after].concat();
    }
    text.to_owned()
}
