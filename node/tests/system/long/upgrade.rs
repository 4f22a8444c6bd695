//! A rolling upgrade under load from each released version, and the way back, lose no write.
//!
//! `RAFTLAB_OLD_NODE` names a ready `raft-node` of the commit whose test is run. Without it, each
//! test builds its own.

use std::process::Command;
use std::time::Duration;

use testkit::long::length;

use crate::network::upgrade::{Released, WayBack, upgrade};
use crate::tools::succeed;

/// The time of a change of leader: a follower waits for up to two election timeouts. The rest is
/// for the election and for one attempt of a writer.
const WAIT_LIMIT: Duration = Duration::from_millis(2500);

#[tokio::test]
async fn from_50e6699() {
    upgrade_from("50e6699", WayBack::AfterConversion).await;
}

#[tokio::test]
async fn from_5970a006() {
    upgrade_from("5970a006", WayBack::AfterConversion).await;
}

#[tokio::test]
async fn from_d2e41cfb() {
    upgrade_from("d2e41cfb", WayBack::Direct).await;
}

#[tokio::test]
async fn from_664011ec() {
    upgrade_from("664011ec", WayBack::Direct).await;
}

#[tokio::test]
async fn from_878c8a65() {
    upgrade_from("878c8a65", WayBack::Direct).await;
}

async fn upgrade_from(commit: &str, way_back: WayBack) {
    let program = std::env::var("RAFTLAB_OLD_NODE").unwrap_or_else(|_| build(commit));
    let longest = upgrade(Some(&Released { program, way_back }), length(2, 4)).await;
    assert!(longest <= WAIT_LIMIT, "a write waited for {longest:?}");
}

/// Builds the `raft-node` of a commit in the target folder. Returns its path.
fn build(commit: &str) -> String {
    let folder = testkit::target_folder().join(commit);
    std::fs::create_dir_all(&folder).expect("a folder");
    let mut git = Command::new("git");
    git.args(["archive", commit, "--output"]).arg(folder.join("source.tar"));
    succeed(git.current_dir(testkit::repository()));
    succeed(Command::new("tar").args(["-xf", "source.tar"]).current_dir(&folder));
    let build =
        "build --locked --manifest-path node/Cargo.toml --bin raft-node --target-dir target";
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    succeed(cargo.args(build.split(' ')).current_dir(&folder));
    folder.join("target/debug/raft-node").display().to_string()
}
