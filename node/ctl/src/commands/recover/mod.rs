//! `recover`, and `snapshot save` and `restore` in a real process. `node-recover` reads the files.
//!
//! `plan` compares `survivors`, and prints the steps to a running cluster; `site` finds where their files
//! belong. `source` opens a moment of a backup or of a directory for the other commands: `look`
//! prints its keys, `undo` writes them to the cluster, `save`, `export` and `restore` write them to files,
//! also `in_place`, and `test` restores them and writes a `record`. Only `undo --apply` changes a cluster.

mod age;
mod directory;
mod export;
mod folder;
mod in_place;
mod look;
mod other_cluster;
mod plan;
mod record;
mod restore;
mod save;
mod site;
mod source;
mod survivors;
mod test;
mod undo;

pub(super) use restore::restore;
pub(super) use save::save;

use super::Context;
use super::long_work::LongWork;
use crate::args::Recover;
use crate::failure::{Failure, code};
use crate::show::Format;

pub(super) async fn run(context: &Context, command: &Recover) -> Result<(), Failure> {
    if !matches!(context.style.format, Format::Simple | Format::Json) {
        return Err(Failure::new(code::BAD_FEATURE, "recover needs -w simple or -w json"));
    }
    let work = LongWork::begin()?;
    work.end(match command {
        Recover::Plan(args) => Box::pin(plan::run(context, args, &work)).await,
        Recover::Report { dir, directory } => survivors::print_report(dir, directory, &work),
        Recover::List(args) => look::list(context, args, &work),
        Recover::Get(args) => look::get(context, args, &work),
        Recover::Diff(args) => look::diff(context, args, &work).await,
        Recover::Undo(args) => undo::run(context, args, &work).await,
        Recover::Save(args) => export::save(context, args, &work),
        Recover::Test(args) => test::run(context, args, &work).await,
    })
}
