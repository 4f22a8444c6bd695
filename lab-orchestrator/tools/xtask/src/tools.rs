//! The outside tools of the second and third tier, and the tests that need each.
//!
//! A test fails if its tool is missing. This table lets `cargo lab-test` skip it instead, with the
//! reason. `.ci/run` installs the tools.

use std::path::PathBuf;
use std::sync::OnceLock;

use crate::command::{PlainCommand, install, install_unless, is_installed, is_root};

/// A tool's programs, its Debian packages, and the filterset of its tests.
const TOOLS: [(&[&str], &str, &str); 11] = [
    (&["python3"], "python3", "test(/situations::|^test_command::|^long::(examples|unchanged)/)"),
    (
        &["patroni", "psql"],
        "patroni postgresql python3-etcd",
        "test(/^long::(unchanged.*::)?patroni/)",
    ),
    (&["age"], "age", "test(/with_age::|with_seaweedfs::/)"),
    (
        &["curl", "python3"],
        "curl python3",
        "test(/^action::|^own_tests::a_shell|^guides::netns::with_age/)",
    ),
    (&["strace"], "strace", "test(/^strace::|disk_faults_work_on_etcd/)"),
    (&["openssl"], "openssl", "test(openssl::)"),
    (&["npm"], "npm", BROWSER),
    (&["g++"], "g++", "test(=long::fuzz)"),
    (&["node"], "nodejs", "package(node-cluster) & test(/^long::/)"),
    (&["promtool"], "prometheus", "test(/^long::alerts/)"),
    (
        &["debootstrap", "busybox", "skopeo", "qemu-aarch64-static"],
        "debootstrap busybox-static skopeo qemu-user-static",
        "test(=long::packages)",
    ),
];

const BROWSER: &str = "package(lab-ui-e2e)";

const ETCD: &str = "test(etcd::) - test(/every_transcript|normalizer::|without_a_network/) \
                    | package(lab-orchestrator) & binary(=system) & test(etcd) | package(node-clients) \
                    | test(/^recovery::(repairs|steps|salvages|different_keys|bad_days::some_with_etcd)/) \
                    | test(/^long::(bad_days|survivors::of_etcd|rescue|any_moment|recovery_speed)/) \
                    | test(/^long::(scheduled_backups|more_material)::of_etcd/) \
                    | test(/^long::(migration|bench|first_put|back_sooner|worst_requests|random_calls)/)";

const ROOT: &str = "test(/^namespaces::|netns::|^long::(packages|vanish)/)";

/// Returns for each missing tool what to do, and the filterset of its tests.
pub(crate) fn missing() -> Vec<(String, &'static str)> {
    let hint = |what: &str, packages| format!("install {what} (Debian and Ubuntu: {packages})");
    let mut missing = Vec::new();
    for (programs, packages, tests) in TOOLS {
        if !programs.iter().all(|program| is_installed(program)) {
            missing.push((hint(&programs.join(", "), packages), tests));
        }
    }
    let has_etcd = is_installed("etcd") && is_installed("etcdctl");
    if !has_etcd && std::env::var_os("RAFTLAB_ETCD").is_none() {
        missing.push((hint("etcd, etcdctl", "etcd-server etcd-client"), ETCD));
    }
    if !is_installed("weed") {
        let what = "install SeaweedFS's program `weed` (conda-forge: seaweedfs)";
        missing.push((what.to_owned(), "test(with_seaweedfs::)"));
    }
    if !["actionlint", "shellcheck"].into_iter().all(is_installed) {
        let what = "install actionlint and ShellCheck (conda-forge: actionlint shellcheck)";
        missing.push((what.to_owned(), "test(with_actionlint)"));
    }
    if !["kubeadm", "kube-apiserver", "kubectl"].into_iter().all(is_installed) {
        let what = "install Kubernetes (conda-forge: kubernetes-server kubernetes-client)";
        missing.push((what.to_owned(), "test(/^long::kubeadm::/)"));
    }
    if !["traefik", "coredns"].into_iter().all(is_installed) {
        let what = "install traefik and CoreDNS (conda-forge: traefik coredns)";
        missing.push((what.to_owned(), "test(/^long::unchanged.*::(traefik|coredns)/)"));
    }
    if !is_installed("go") {
        missing.push(("install Go (conda-forge: go-nocgo)".to_owned(), "test(=long::go_test)"));
    }
    let chromiums = ["chromium", "chromium-browser", "google-chrome-stable", "google-chrome"];
    let is_named = std::env::var_os("RAFTLAB_CHROMIUM").is_some();
    if !is_named && !chromiums.into_iter().any(is_installed) && !install("chromium", "chromium") {
        missing.push((hint("Chromium or Chrome", "chromium"), BROWSER));
    }
    if !is_root() {
        missing.push(("a member of another account needs root".to_owned(), "test(/^as_root::/)"));
    }
    if !is_root() || !PlainCommand::new("unshare", ["--net", "ip", "link"]).succeeds() {
        let why = "network namespaces need Linux, root and `ip` (Debian and Ubuntu: iproute2)";
        missing.push((why.to_owned(), ROOT));
    }
    missing
}

/// Whether `protoc` and its common definitions are there. Installs them if possible; on Debian the
/// definitions are a separate package.
pub(crate) fn has_protoc() -> bool {
    static HAS: OnceLock<bool> = OnceLock::new();
    let definitions = || {
        let search = std::env::var_os("PATH").unwrap_or_default();
        let beside = std::env::split_paths(&search)
            .filter(|folder| folder.join("protoc").is_file())
            .map(|folder| folder.join("../include"));
        let named = std::env::var_os("PROTOC_INCLUDE").map(PathBuf::from);
        named.into_iter().chain(beside).any(|folder| folder.join("google/protobuf").is_dir())
    };
    *HAS.get_or_init(|| {
        install("protoc", "protobuf-compiler")
            && install_unless(definitions, "google/protobuf/descriptor.proto", &["libprotobuf-dev"])
    })
}
