//! Restores a manual copy of `member/snap/db`.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use node_files::RealFiles;
use node_identity::InitialCluster;
use node_identity::urls::Url;
use node_restore::{Integrity, Restore, RestoreError, Status};

use super::member::{Member, TIMEOUT, Urls};

/// Restores a copied file as the only member of a new cluster. Without `skip_hash_check` the
/// restore must be refused.
fn restore(urls: &Urls, copy: &Path, into: &Path) {
    let peer = format!("http://{}", urls.peer(0));
    let settings = |skip_hash_check| Restore {
        snapshot: copy.to_path_buf(),
        data_dir: into.to_path_buf(),
        wal_dir: None,
        name: "m0".to_owned(),
        initial_cluster: InitialCluster::parse(&format!("m0={peer}")).expect("well formed"),
        token: "restored".to_owned(),
        advertised_peer_urls: Url::parse_list(&peer).expect("well formed"),
        skip_hash_check,
        bump: None,
    };
    let refused = settings(false).run(&RealFiles, &mut |_| ControlFlow::Continue(()));
    assert!(matches!(refused, Err(RestoreError::HashMissing)), "{refused:?}");
    assert!(!into.exists(), "a refused restore creates no files");
    settings(true)
        .run(&RealFiles, &mut |_| ControlFlow::Continue(()))
        .expect("it is restored without a hash");
}

/// Returns how many of the keys `key0`, `key1`, … a member has. There must be no gap.
async fn count_keys(member: &Member, written: usize) -> usize {
    let mut has = Vec::new();
    for n in 0..written {
        has.push(!member.get(&format!("key{n}")).await.expect("an answer").is_empty());
    }
    let count = has.iter().filter(|has| **has).count();
    assert!(has[..count].iter().all(|has| *has), "the first {count} of {has:?}");
    count
}

#[tokio::test]
async fn a_copy_has_all_keys_up_to_its_revision_and_is_complete_after_a_clean_stop() {
    const WRITTEN: usize = 95;
    let folder = tempfile::tempdir().expect("a directory");
    let data = folder.path().join("data");
    let database = data.join("member/snap/db");
    let mut member = Member::start(&data);
    member.put("key0", "first".into()).await;
    // After its start, the member writes the first `snap/db` in the background.
    let since = Instant::now();
    while !database.is_file() {
        assert!(since.elapsed() < TIMEOUT, "there is no copy");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for n in 0..WRITTEN {
        member.put(&format!("key{n}"), "value".into()).await;
    }
    // The member replaces `snap/db` after every ten applied entries, with a short delay.
    let status = Status::read(&RealFiles, &database).expect("the file is complete at any time");
    assert_eq!(status.integrity, Integrity::Missing);
    let copied = folder.path().join("while-it-runs.db");
    fs::copy(&database, &copied).expect("it is copied");
    // Each put makes one revision. Revisions 2 and 3 both write `key0`.
    let copied_keys =
        match Status::read(&RealFiles, &copied).expect("the copy is complete").revision {
            0 => 0,
            revision => usize::try_from(revision - 2).expect("a revision of a put").max(1),
        };
    let (code, log) = member.stop();
    assert_eq!(code, Some(0), "{log}");
    let clean = folder.path().join("after-a-clean-stop.db");
    fs::copy(&database, &clean).expect("it is copied");

    let mut counts = Vec::new();
    for copy in [&copied, &clean] {
        let urls = Urls::of(1);
        let into = copy.with_extension("etcd");
        restore(&urls, copy, &into);
        let mut restored = urls.start(0, &into);
        counts.push(count_keys(&restored, WRITTEN).await);
        restored.put("after", "restored".into()).await;
        restored.crash();
    }
    assert_eq!(counts[0], copied_keys, "all keys up to the newest revision of the copy");
    assert_eq!(counts[1], WRITTEN, "after a clean stop the copy has all entries");
}
