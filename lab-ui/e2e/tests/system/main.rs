//! Tests the page in a real Chromium, with real members and without a server.
//!
//! ```text
//!  raft-lab up ── page, REST, websocket ──► Chromium (headless) ◄── DevTools ── these checks
//! ```
//!
//! Each check is a named test with its own lab and browser. `cargo lab-test page` runs them. The
//! tests named `long::…` are listed only with `RAFTLAB_LONG`, which `cargo lab-test long` sets.
//!
//! | variable | names | default |
//! |---|---|---|
//! | `RAFTLAB_PROGRAM` | the lab | that of this build |
//! | `RAFTLAB_CHROMIUM` | the browser | Chromium or Chrome in the `PATH` |
//! | `RAFTLAB_PICTURES` | the folder for screenshots | `target/e2e` |
//! | `RAFTLAB_SITE` | the page that needs no server | built by `cargo site` |
//!
//! Error texts complete the sentence "failed to …".

mod accessible;
mod browser;
mod checks;
mod devtools;
mod environment;
mod lab;
mod lab_page;
mod learner;
mod static_server;

use libtest_mimic::{Arguments, Trial};

use crate::checks::Check;
use crate::environment::Environment;

fn main() {
    let has_long = std::env::var_os("RAFTLAB_LONG").is_some();
    let checks = checks::ALL.iter().filter(|(name, _)| has_long || !name.starts_with("long::"));
    let trial = |&(name, check): &(&str, Check)| {
        Trial::test(name, move || {
            let runtime = tokio::runtime::Runtime::new()?;
            let result = runtime.block_on(check(Environment::get()));
            result.map_err(|error| format!("failed to {error:#}").into())
        })
    };
    libtest_mimic::run(&Arguments::from_args(), checks.map(trial).collect()).exit();
}
