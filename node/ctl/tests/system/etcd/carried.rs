//! Checks that a restore keeps users and roles, and that it can raise the revision.

use std::path::Path;
use std::process::Command;

use etcd_api::etcdserverpb::RangeRequest;
use testkit::{Member, Programs, program};
use tonic::Code;

use crate::member::{save_snapshot, start_member, start_member_with};

fn run_tool(program: &Path, member: &Member, words: &[&str]) -> String {
    let output = Command::new(program)
        .env("ETCDCTL_API", "3")
        .args(["--endpoints", member.address()])
        .args(words)
        .output()
        .expect("it starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?}: {errors}");
    String::from_utf8(output.stdout).expect("text")
}

/// Maps box-drawing characters, which some builds of etcdctl use for tables, to ASCII.
fn ascii_box(text: &str) -> String {
    let plain = |letter| match letter {
        '─' => '-',
        '│' => '|',
        '┌' | '┬' | '┐' | '├' | '┼' | '┤' | '└' | '┴' | '┘' => '+',
        letter => letter,
    };
    text.chars().map(plain).collect()
}

#[tokio::test]
async fn a_member_that_ignores_users_and_roles_keeps_them() {
    let Programs { etcd, etcdctl, .. } = Programs::find();
    let (node, own_ctl) = (program("raft-node"), program("raft-ctl"));
    let folder = tempfile::tempdir().expect("a directory");
    let first = start_member(&etcd, folder.path(), "first", None).await;
    for words in [
        &["user", "add", "alice:secret"][..],
        &["role", "add", "reader"],
        &["role", "grant-permission", "reader", "read", "a", "--prefix"],
        &["user", "grant-role", "alice", "reader"],
    ] {
        run_tool(&etcdctl, &first, words);
    }
    let commands = [&["user", "get", "alice", "--detail"][..], &["role", "get", "reader"]];
    let output = |member: &Member| commands.map(|words| run_tool(&etcdctl, member, words));
    let expected = output(&first);
    assert!(expected[0].contains("reader"), "{expected:?}");
    let saved = save_snapshot(&first, &etcdctl, &folder.path().join("first.db"));
    drop(first);

    let ours = start_member(&node, folder.path(), "ours", Some((&own_ctl, &saved))).await;
    run_tool(&etcdctl, &ours, &["put", "a", "1"]);
    let saved = save_snapshot(&ours, &etcdctl, &folder.path().join("ours.db"));
    drop(ours);

    let again = start_member(&etcd, folder.path(), "again", Some((&etcdctl, &saved))).await;
    assert_eq!(output(&again), expected);
    assert_eq!(run_tool(&etcdctl, &again, &["get", "a"]), "a\n1\n");
}

#[tokio::test]
async fn a_restore_can_raise_the_revision_and_then_compacts_all_older_ones() {
    let Programs { etcd, etcdctl, .. } = Programs::find();
    let (node, own_ctl) = (program("raft-node"), program("raft-ctl"));
    let folder = tempfile::tempdir().expect("a directory");
    let first = start_member(&node, folder.path(), "first", None).await;
    for value in ["1", "2", "3"] {
        run_tool(&etcdctl, &first, &["put", "a", value]);
    }
    let saved = save_snapshot(&first, &etcdctl, &folder.path().join("first.db"));
    for format in ["simple", "table", "json", "fields"] {
        let file = saved.display().to_string();
        let words = ["snapshot", "status", &file, "-w", format];
        let [theirs, ours] = [&etcdctl, &own_ctl].map(|tool| run_tool(tool, &first, &words));
        assert_eq!(ascii_box(&ours), ascii_box(&theirs), "as {format}");
    }
    drop(first);

    let raised = ["--bump-revision", "1000", "--mark-compacted"];
    for (server, name) in [(&node, "ours"), (&etcd, "theirs")] {
        let restored = Some((&*own_ctl, &*saved));
        let member = start_member_with(server, folder.path(), name, restored, &raised).await;
        let get = |revision| {
            let request =
                RangeRequest { key: b"a".to_vec().into(), revision, ..RangeRequest::default() };
            let mut kv = member.kv();
            async move { kv.range(request).await }
        };
        let now = get(0).await.expect("an answer").into_inner();
        // The three puts have the revisions 2 to 4, and the restore adds 1,000.
        assert_eq!(now.header.expect("a header").revision, 1_004, "{name}");
        let kv = &now.kvs[0];
        assert_eq!((&*kv.value, kv.mod_revision, kv.version), (&b"3"[..], 4, 3), "{name}");
        let old = get(4).await.expect_err("it is compacted");
        assert_eq!(old.code(), Code::OutOfRange, "{name}: {old}");
        assert!(old.message().contains("has been compacted"), "{name}: {old}");
        run_tool(&etcdctl, &member, &["put", "a", "4"]);
        let now = get(0).await.expect("an answer").into_inner();
        assert_eq!(now.kvs[0].mod_revision, 1_005, "{name}");
    }
}
