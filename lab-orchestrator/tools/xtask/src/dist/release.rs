//! The version, commit and time that all files of one build have.

use anyhow::{Context as _, Result};

use crate::command::{PlainCommand, commit, say};

/// The version of all programs.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit that is built.
pub(super) struct Release {
    pub(super) commit: &'static str,
    /// Its time in seconds since 1970, the value of `SOURCE_DATE_EPOCH`.
    pub(super) epoch: String,
    /// The same time in RFC 3339, in UTC.
    pub(super) time: String,
}

impl Release {
    /// Reads the commit of this checkout.
    pub(super) fn of_checkout() -> Result<Self> {
        let git = |arguments: &str| {
            let git = PlainCommand::new("git", arguments.split(' ')).env("TZ", "UTC");
            git.quietly().read().map(|text| text.trim().to_owned())
        };
        let commit = commit().context("find the commit: build in a clone of the repository")?;
        if !git("status --porcelain")?.is_empty() {
            say(&format!("dist: warning: the files differ from commit {commit}; do not publish"));
        }
        let time = git("log -1 --format=%cd --date=format-local:%Y-%m-%dT%H:%M:%SZ")?;
        Ok(Self { commit, epoch: git("log -1 --format=%ct")?, time })
    }

    /// A version that is higher for each later commit, such as `0.1.0+20260131120000.1a2b3c4d`.
    pub(super) fn full_version(&self) -> String {
        let digits: String = self.time.matches(char::is_numeric).collect();
        format!("{VERSION}+{digits}.{}", self.commit)
    }
}
