//! A rolling upgrade under load from the last release, and the downgrade, lose no write.
//!
//! `RAFTLAB_OLD_NODE` names a ready `raft-node` of that release. Without it, the test builds one.

use std::process::Command;
use std::time::Duration;

use testkit::long::length;

use crate::network::upgrade::upgrade;
use crate::tools::succeed;

/// Commit of the last release.
const LAST_RELEASE: &str = "878c8a65";

/// The time of a change of leader: a follower waits for up to two election timeouts. The rest is
/// for the election and for one attempt of a writer.
const WAIT_LIMIT: Duration = Duration::from_millis(2500);

#[tokio::test]
async fn from_the_last_release() {
    let program = std::env::var("RAFTLAB_OLD_NODE").unwrap_or_else(|_| build(LAST_RELEASE));
    let longest = upgrade(Some(&program), length(2, 4)).await;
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
