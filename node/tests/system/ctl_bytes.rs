//! `raft-ctl` with keys, values, paths and variables that are not UTF-8.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;

use super::member::short_log_cluster;
use super::tools::{fail, raft_ctl, restore_alone, save_directory, succeed};

#[tokio::test]
async fn keys_values_paths_and_variables_can_have_any_bytes() {
    let folder = tempfile::tempdir().expect("a directory");
    let dir = folder.path().join(OsStr::from_bytes(b"caf\xe9"));
    fs::create_dir(&dir).expect("a directory");
    let spec = short_log_cluster(1);
    let mut member = spec.start(0, &folder.path().join("data"));
    member.put("first", "1".into()).await;
    let ctl = |line: &[u8]| {
        let mut command = raft_ctl();
        command.current_dir(&dir).env("PWD", &dir).env(OsStr::from_bytes(b"\xff"), &dir);
        command.args(["--endpoints", spec.client_address(0)]);
        command.args(line.split(|byte| *byte == b' ').map(OsStr::from_bytes));
        command
    };
    let check = |line: &[u8], expected: &[u8]| {
        let output = succeed(&mut ctl(line)).0;
        assert_eq!(output.escape_ascii().to_string(), expected.escape_ascii().to_string());
    };
    check(b"put k\xff v\xfe", b"OK\n");
    check(b"get k\xff", b"k\xff\nv\xfe\n");
    check(b"get k\xfe k\xff\xff", b"k\xff\nv\xfe\n");
    fs::write(dir.join("txn"), b"\nput t\xff '\xfd \xfc'\nput \"t\\xfe\" \"\\xfb\"\n\n\n")
        .expect("a file");
    succeed(ctl(b"txn").stdin(File::open(dir.join("txn")).expect("a file")));
    check(b"get --prefix t", b"t\xfe\n\xfb\nt\xff\n\xfd \xfc\n");
    check(b"del --prefix t\xfe", b"1\n");
    let locked = succeed(&mut ctl(b"lock l\xff /usr/bin/printenv ETCD_LOCK_KEY")).0;
    assert!(locked.starts_with(b"l\xff/"), "{}", locked.escape_ascii());
    // The failing command ends the watch after its first event.
    let mut watch = ctl(b"watch --rev 1 -- /bin/false \xff");
    let watched = watch.env("ETCDCTL_WATCH_KEY", OsStr::from_bytes(b"k\xff")).output();
    assert_eq!(watched.expect("it starts").stdout, b"PUT\nk\xff\nv\xfe\n");
    succeed(&mut ctl(b"role add r"));
    succeed(&mut ctl(b"role grant-permission r read k\xff"));
    succeed(&mut ctl(b"role revoke-permission r k\xff"));
    // A variable is refused where it must be text; it is never ignored.
    let refusal = fail(ctl(b"get a").env("ETCDCTL_USER", OsStr::from_bytes(b"\xff:x")), 1);
    assert!(refusal.contains("not UTF-8"), "{refusal}");

    succeed(&mut ctl(b"snapshot save \xff.db"));
    succeed(&mut ctl(b"snapshot status \xff.db"));
    succeed(&mut ctl(b"backup --once --verify --dir \xfd"));
    let backups = fs::read_dir(dir.join(OsStr::from_bytes(b"\xfd"))).expect("a directory");
    let mut backups = backups.map(|entry| entry.expect("an entry").path());
    assert!(backups.any(|path| path.extension().is_some_and(|extension| extension == "db")));
    let snapshot = dir.join(OsStr::from_bytes(b"\xff.db"));
    succeed(&mut restore_alone(&snapshot, &dir.join("restored"), &spec));
    member.crash();
    fs::rename(folder.path().join("data"), dir.join("data")).expect("it is moved");
    fs::remove_file(&snapshot).expect("it is removed");
    succeed(&mut save_directory(&dir.join("data"), &snapshot));
}
