//! `recover`, and `snapshot restore` in a real process. The package `node-recover` reads the files.
//!
//! `plan` compares survivors. `source` opens a moment of a backup for the other commands: `look`
//! prints its keys, `undo` writes them to the cluster, and `test` restores them and writes a
//! `record`. `compare` walks through two sorted lists of keys. Only `undo --apply` changes a cluster.

mod compare;
mod look;
mod plan;
mod record;
mod source;
mod survivors;
mod test;
mod undo;

pub(super) use source::restore;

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
        Recover::Plan { paths, etcd } => plan::run(context, paths, etcd, &work),
        Recover::Report { dir, etcd } => survivors::print_report(dir, etcd, &work),
        Recover::List(args) => look::list(context, args, &work),
        Recover::Get(args) => look::get(context, args, &work),
        Recover::Diff(args) => look::diff(context, args, &work).await,
        Recover::Undo(args) => undo::run(context, args, &work).await,
        Recover::Test(args) => test::run(context, args, &work).await,
    })
}
