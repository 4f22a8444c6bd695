//! `--new`: writes the runbook of a standard disaster.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail};

use lab_orchestrator::cli::{NodeChoice, print_line};
use lab_orchestrator::engine::{EngineName, find_program};
use lab_orchestrator::scenario::{BuiltIn, Group};
use lab_orchestrator::supervisor::quoted;

/// Writes `NAME.sh` to the working directory. It uses etcd's tools if the members are etcd and
/// `etcdutl` is installed, and `raft-ctl` otherwise.
pub(in crate::headless) fn write_new(name: &Path, node: &NodeChoice) -> Result<()> {
    let disaster = BuiltIn::meant_by(name, Some(Group::Drills)).and_then(Result::ok);
    let Some((disaster, text)) = disaster.and_then(|it| Some((it.clone(), it.runbook()?))) else {
        let all = BuiltIn::all();
        let names =
            Vec::from_iter(all.iter().filter(|it| it.runbook().is_some()).map(BuiltIn::name));
        bail!("write a runbook for {}: --new knows {}", name.display(), names.join(", "));
    };
    let is_etcd = node.engine == EngineName::Etcd;
    let beside_etcd = find_program(&node.etcd).unwrap_or_default().with_file_name("etcdutl");
    let has_etcdutl = beside_etcd.is_file() || find_program("etcdutl".as_ref()).is_some();
    let text = match is_etcd && has_etcdutl {
        true => text,
        false => text.replace("etcdctl", "raft-ctl").replace("etcdutl", "raft-ctl"),
    };
    let name = disaster.name();
    let file = format!("{name}.sh");
    match OpenOptions::new().write(true).create_new(true).mode(0o777).open(&file) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            bail!("write {file}: it exists, and can have your changes; rename or delete it first")
        }
        opened => opened.and_then(|mut file| file.write_all(text.as_bytes())),
    }
    .with_context(|| format!("write {file}"))?;
    let engine = match is_etcd {
        true if node.etcd == Path::new("etcd") => " --engine etcd".to_owned(),
        true => format!(" --etcd {}", quoted(&node.etcd)),
        false => String::new(),
    };
    print_line(&format!(
        "Wrote {file}. Run it:\n  raft-lab drill {name} --solution ./{file}{engine}"
    ));
    Ok(())
}
