//! The environment in which a runbook and the user's check run.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result};
use lab_core::terminal::MemberAddresses;
use lab_protocol::without_scheme;
use tokio::process::Command;

use super::backup::BACKUP_FILE;
use lab_orchestrator::engine::{find_program, initial_cluster};
use lab_orchestrator::handle::LabHandle;
use lab_orchestrator::lab::Lab;
use lab_orchestrator::supervisor::{
    DIR_VARIABLE, end_with_lab, find, quoted, remove_etcd_variables,
};

/// The clients that a runbook may call.
const CLIENTS: [&str; 3] = ["etcdctl", "etcdutl", "raft-ctl"];

/// Without `--endpoints`, a client would call port 2379, where a real cluster can listen. But it
/// refuses to get a setting as a variable and as a flag, so a script around it chooses.
const WRAPPER: &str = r#"#!/bin/sh
export ETCDCTL_ENDPOINTS="${ETCDCTL_ENDPOINTS:-@ENDPOINTS@}"
for word do
  case ${word%%=*} in
    --endpoints) unset ETCDCTL_ENDPOINTS ;;
    --cacert) unset ETCDCTL_CACERT ;;
    --cert) unset ETCDCTL_CERT ;;
    --key) unset ETCDCTL_KEY ;;
  esac
done
exec @PROGRAM@ "$@"
"#;

/// Makes commands with the variables of a lab.
pub(super) struct Shell {
    lab: LabHandle,
    root: PathBuf,
    addresses: Vec<MemberAddresses>,
    /// The folders that are searched first: that of the wrappers, and that of the lab's programs.
    first_folders: [PathBuf; 2],
    /// The folder for temporary files, if the cluster has a user's data.
    private_folder: Option<PathBuf>,
}

impl Shell {
    /// `member_program` is the members' program: etcd's tools are taken from its folder.
    pub(super) fn new(lab: &Lab, member_program: &Path, is_private: bool) -> Result<Self> {
        let root = lab.directory().root().to_owned();
        let programs = std::env::current_exe()?.with_file_name("");
        let wrappers = root.join("clients");
        fs::create_dir(&wrappers)?;
        let state = lab.handle().journal().state();
        let endpoints = state.members.values().map(|it| without_scheme(&it.plan.client_url));
        let wrapper = WRAPPER.replace("@ENDPOINTS@", &Vec::from_iter(endpoints).join(","));
        let member_program = find_program(member_program).unwrap_or_default();
        for name in CLIENTS {
            let places = [member_program.with_file_name(name), programs.join(name), name.into()];
            let Some(program) = places.iter().find_map(|place| find_program(place)) else {
                continue;
            };
            let mut file = OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(0o700)
                .open(wrappers.join(name))?;
            file.write_all(wrapper.replace("@PROGRAM@", &quoted(&program)).as_bytes())?;
        }
        let private_folder = is_private.then(|| lab.directory().workdir_path().join("tmp"));
        private_folder.iter().try_for_each(fs::create_dir)?;
        Ok(Self {
            lab: lab.handle().clone(),
            root,
            addresses: lab.addresses().to_vec(),
            first_folders: [wrappers, programs],
            private_folder,
        })
    }

    /// The folder with the members' data directories.
    pub(super) fn folder(&self) -> Result<PathBuf> {
        Ok(find(Some(&self.root)).context("read the lab's addresses")?.workdir)
    }

    /// The file that a runbook gets as `$BACKUP`.
    pub(super) fn backup_file(&self) -> Option<PathBuf> {
        let own =
            || self.lab.journal().with_state(|state| Some(state.backups.last_good()?.file.clone()));
        let name = self.private_folder.as_ref().map(|_| BACKUP_FILE.to_owned()).or_else(own)?;
        Some(self.folder().ok()?.join(name))
    }

    /// Returns the command that runs a line for `sh`, with the variables as they are now.
    pub(super) fn command(&self, line: &str) -> Result<Command> {
        let running = find(Some(&self.root)).context("read the lab's addresses")?;
        let state = self.lab.journal().state();
        let names = Vec::from_iter(running.members.iter().map(|it| it.member.to_string()));
        let peer_urls = running.members.iter().map(|it| it.peer_url.as_str());
        let cluster = initial_cluster(names.iter().map(String::as_str).zip(peer_urls));
        let ids = state.members.iter().filter_map(|(no, member)| Some((no.0, member.id?.0)));
        let directories = running.members.iter().map(|it| (it.member.0, &it.data_dir));
        let path = std::env::var_os("PATH").unwrap_or_default();
        let path = self.first_folders.iter().cloned().chain(std::env::split_paths(&path));

        let mut command = Command::new("sh");
        command.arg("-c").arg(lab_orchestrator::env::shell(&running, None)? + line);
        remove_etcd_variables(&mut command);
        command
            .env("PATH", std::env::join_paths(path)?)
            .env(DIR_VARIABLE, &running.directory)
            .envs(self.addresses.iter().flat_map(MemberAddresses::variables))
            .env("MEMBERS", names.join(" "))
            .env("CLUSTER", cluster)
            .env("START", "raft-lab member start")
            .env("STOP", "raft-lab member stop")
            .envs(ids.map(|(no, id)| (format!("M{no}_ID"), id.to_string())))
            .envs(directories.map(|(no, directory)| (format!("M{no}_DIR"), directory)))
            .envs(self.backup_file().map(|file| ("BACKUP", file)))
            .envs(self.private_folder.iter().map(|folder| ("TMPDIR", folder)))
            .stdin(Stdio::null());
        end_with_lab(&mut command);
        Ok(command)
    }
}
