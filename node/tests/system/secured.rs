//! Shared parts of the TLS tests: members with log files, the book's commands, and clients.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{PutRequest, RangeRequest};
use node_tls::TlsOptions;
use tonic::transport::Channel;

use super::member::TIMEOUT;

/// The page whose commands the tests run.
pub(crate) const GUIDE: &str = include_str!("../../../book/src/securing.md");

/// A member that is configured by `ETCD_` variables, and logs to a file.
pub(crate) struct LoggedMember {
    process: Child,
    log: PathBuf,
}

impl LoggedMember {
    /// Starts a member in the working directory `dir`.
    pub(crate) fn start(dir: &Path, settings: &BTreeMap<String, String>) -> Self {
        let log = dir.join(format!("{}.log", settings["ETCD_NAME"]));
        let process = Command::new(env!("CARGO_BIN_EXE_raft-node"))
            .arg("--exit-on-stdin-eof")
            .envs(settings)
            .current_dir(dir)
            .stdin(Stdio::piped())
            .stderr(File::create(&log).expect("a new file"))
            .spawn()
            .expect("the program starts");
        Self { process, log }
    }

    pub(crate) async fn wait_for_log(&self, text: &str) {
        wait_for_text(&self.log, text).await;
    }

    /// Stops the member in order, and waits for its end.
    pub(crate) async fn stop(&mut self) {
        drop(self.process.stdin.take());
        let has_ended = async || {
            self.process.try_wait().expect("it is our child").ok_or("it still runs".to_owned())
        };
        assert!(eventually(has_ended).await.success());
    }
}

impl Drop for LoggedMember {
    fn drop(&mut self) {
        // It may have ended already.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// Returns the variables in words of the form `NAME=VALUE`; other words are left out.
pub(crate) fn variables(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split_whitespace().filter_map(|word| word.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Returns language and text of each code block.
pub(crate) fn code_blocks(markdown: &str) -> impl Iterator<Item = (&str, &str)> {
    markdown.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'))
}

/// Returns a shell that runs `script` in `dir`, finds the built programs, and ends at an error.
pub(crate) fn shell(dir: &Path, script: &str) -> Command {
    let raft_ctl = testkit::program("raft-ctl");
    let programs = raft_ctl.parent().expect("a file has a folder").display();
    let mut shell = Command::new("bash");
    // A failure on the left of `&&` would not end the shell.
    shell.args(["-ec", &script.replace(" && ", "; ")]).current_dir(dir).env_clear();
    shell.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap_or_default()));
    shell.envs([("ETCDCTL_COMMAND_TIMEOUT", "60s"), ("ETCDCTL_DIAL_TIMEOUT", "30s")]);
    shell
}

/// Runs a command that must succeed, without blocking the other tasks of the test.
pub(crate) async fn run(command: Command) {
    let shown = format!("{:?}", command.get_args());
    let output = tokio::process::Command::from(command).output().await.expect("it starts");
    assert!(output.status.success(), "{shown}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Repeats an attempt until it succeeds.
pub(crate) async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let since = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(why) => assert!(since.elapsed() < TIMEOUT, "{why}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) async fn wait_for_text(file: &Path, text: &str) {
    eventually(async || {
        let found = fs::read_to_string(file).unwrap_or_default();
        let missing = || format!("{} lacks \"{text}\":\n{found}", file.display());
        found.contains(text).then_some(()).ok_or_else(missing)
    })
    .await;
}

/// Returns the options of a client that trusts the file `ca`, and has `NAME.crt` and `NAME.key`.
pub(crate) fn client(dir: &Path, ca: &str, name: Option<&str>) -> TlsOptions {
    let file = |ending| name.map(|name| dir.join(format!("{name}.{ending}")));
    TlsOptions {
        cacert: Some(dir.join(ca)),
        cert: file("crt"),
        key: file("key"),
        ..TlsOptions::default()
    }
}

pub(crate) async fn connect(url: &str, options: &TlsOptions) -> Result<Channel, String> {
    node_tls::channel(url, options).await.map_err(|error| error.to_string())
}

/// Writes a key over a new connection.
pub(crate) async fn put(url: &str, options: &TlsOptions, key: &str) -> Result<(), String> {
    put_over(connect(url, options).await?, key, Vec::new()).await
}

pub(crate) async fn put_over(channel: Channel, key: &str, value: Vec<u8>) -> Result<(), String> {
    let request =
        PutRequest { key: key.to_owned().into(), value: value.into(), ..PutRequest::default() };
    KvClient::new(channel).put(request).await.map(drop).map_err(|status| status.to_string())
}

/// Returns the revision and the number of keys, over a new connection.
pub(crate) async fn count_keys(url: &str, options: &TlsOptions) -> Result<(i64, i64), String> {
    let all = || bytes::Bytes::from_static(b"\0");
    let request =
        RangeRequest { key: all(), range_end: all(), count_only: true, ..RangeRequest::default() };
    let answer = KvClient::new(connect(url, options).await?).range(request).await;
    let answer = answer.map_err(|status| status.to_string())?.into_inner();
    Ok((answer.header.expect("a header").revision, answer.count))
}
