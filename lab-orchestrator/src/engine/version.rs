//! Versions of etcd, and the behaviour that depends on them.

/// Returns the first three numbers of a version such as `3.6.0-rc.1`.
pub fn version_numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-', '+']).map(|part| part.parse().unwrap_or(0)).take(3).collect()
}

/// Whether this version of etcd answers progress requests of watches correctly.
///
/// In older versions the answer can arrive before events that it covers (etcd-io/etcd#15220).
/// Kubernetes checks for the same versions (`feature_support_checker.go`).
pub fn answers_progress_requests(version: &str) -> bool {
    let version = version_numbers(version);
    version >= vec![3, 4, 31] && !(vec![3, 5]..vec![3, 5, 13]).contains(&version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_requests_are_only_for_versions_that_answer_them_correctly() {
        for version in ["", "3.3.27", "3.4.23", "3.5.0", "3.5.12"] {
            assert!(!answers_progress_requests(version), "{version}");
        }
        for version in ["3.4.31", "3.5.13", "3.5.16", "3.6.0-rc.1", "3.7.1"] {
            assert!(answers_progress_requests(version), "{version}");
        }
    }
}
