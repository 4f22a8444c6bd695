//! Keeps an empty data directory from beginning a cluster that is known to exist.
//!
//! A member that has run before and finds no data is started again and again, because its disk may
//! be late. Its peers refuse it only while they answer. When they are down, two such members would
//! form an empty cluster. So the first refusal leaves a mark in the empty directory, and with this
//! mark the same flags can only join. A disk that is mounted later hides the mark.

use std::fs;
use std::path::PathBuf;

use node_core::storage::DataDirectory;
use node_core::warning;
use node_restore::files::RealFiles;
use node_service::config::{Config, InitialState};
use node_service::open::OpenError;

/// Returns the path of the mark, and its content: the flags that determine the cluster's id.
fn mark_of(config: &Config) -> (PathBuf, String) {
    let path = DataDirectory::member_dir_of(&config.data_dir).join("cluster-exists");
    (path, format!("{}\n{}\n", config.initial_cluster, config.initial_cluster_token))
}

/// Changes `--initial-cluster-state` to `existing` if the data directory has the mark. Only a member
/// that lists no peer can override it: its callers may have had an earlier owner of the address.
pub(super) fn prevent_bootstrap(config: &mut Config) {
    let (path, flags) = mark_of(config);
    let is_marked = fs::read_to_string(path).is_ok_and(|marked| marked == flags);
    let is_alone = config.initial_members().is_ok_and(|members| members.len() == 1);
    let overrides_mark = is_alone && !config.strict_bootstrap;
    if is_marked && !overrides_mark && config.initial_cluster_state == InitialState::New {
        warning!(JoinsInstead, data_dir = %config.data_dir.display());
        config.initial_cluster_state = InitialState::Existing;
    }
}

/// Sets the mark after the refusal, and removes it when the directory has data. `failure` is the
/// reason why the directory was not opened.
pub(super) fn update_mark(config: &Config, failure: Option<&OpenError>) {
    let (path, flags) = mark_of(config);
    match failure {
        Some(OpenError::AlreadyBootstrapped { .. } | OpenError::Called { .. }) => {
            // A directory in which this fails cannot take a log either.
            fs::write(&path, flags).ok();
            node_restore::inherit_owner(&RealFiles, &path);
        }
        Some(_) => {}
        // Usually there is no mark.
        None => drop(fs::remove_file(path)),
    }
}
