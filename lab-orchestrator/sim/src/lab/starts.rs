//! Chooses the flags with which the lab starts a member, as a lab on real processes does. Also
//! wipes and damages data directories.

use std::path::{Path, PathBuf};

use lab_core::terminal::{MemberFiles, NodeLine};
use lab_protocol::{CommandId, Damage, Event, MemberFile, MemberNo, Process};
use node_restore::files::Files as _;
use node_service::config::{Config, Invocation};

use super::{LabSettings, SimulatedLab, SimulationError, index_of, not_simulated};
use crate::addresses::addresses;
use crate::files::WORKDIR;
use crate::world::member_plan;

/// A member's own start settings. A field that is `None` has the default of a founding member.
#[derive(Clone, Default)]
pub(super) struct MemberStart {
    /// The directory that was typed at its last start by hand.
    data_dir: Option<PathBuf>,
    pub(super) token: Option<String>,
    /// For an added member: all members at that time, as `--initial-cluster` takes them.
    pub(super) joins: Option<String>,
}

impl SimulatedLab {
    /// Starts a member with the lab's flags.
    pub(super) fn start_member(&mut self, member: MemberNo) -> Result<(), SimulationError> {
        let MemberStart { token, joins, .. } = self.starts[index_of(member)].clone();
        let state = if joins.is_some() { "existing" } else { "new" };
        let cluster = joins.map_or_else(|| self.variables().expand("$CLUSTER"), Ok)?;
        let flags = [
            format!("--initial-cluster={cluster}"),
            format!("--initial-cluster-token={}", token.as_deref().unwrap_or(self.world.token())),
            format!("--initial-cluster-state={state}"),
        ];
        self.start_with(member, &flags)
    }

    /// Starts a member with typed flags.
    pub(super) fn start_typed_member(
        &mut self,
        id: CommandId,
        node: NodeLine,
    ) -> Result<(), SimulationError> {
        let launched = node.launched(id, &self.workdir());
        let NodeLine { member, data_dir, flags } = node;
        if self.world.is_up(index_of(member)) {
            return Err(format!("{member} runs already; crash or stop it first").into());
        }
        if !self.state.members.contains_key(&member) {
            let cluster = flags.iter().find_map(|flag| flag.strip_prefix("--initial-cluster="));
            self.starts[index_of(member)].joins = Some(cluster.unwrap_or_default().to_owned());
            self.append(Event::MemberDiscovered { plan: member_plan(index_of(member)) });
        }
        self.starts[index_of(member)].data_dir = Some(data_dir);
        self.append(launched);
        self.start_with(member, &flags)
    }

    fn start_with(
        &mut self,
        member: MemberNo,
        last_flags: &[String],
    ) -> Result<(), SimulationError> {
        let mut flags = self.settings.member_flags(member, &self.data_dir(member));
        // The last value of a repeated flag counts.
        flags.extend_from_slice(last_flags);
        match Config::read(flags, std::iter::empty::<(String, String)>()) {
            Ok(Invocation::Run(config)) => {
                check_simulated(member, &config)?;
                // The checks must learn of compactions that no client of the lab asks for.
                if config.auto_compaction.is_some() {
                    self.watch_other_clients();
                }
                self.world.launch(index_of(member), config);
            }
            Ok(Invocation::Print(text) | Invocation::PrintVersion(text)) => {
                self.world.exit_at_start(index_of(member), 0, &text)
            }
            Ok(Invocation::ReadFile { .. }) => return Err(not_simulated("--config-file")),
            Ok(Invocation::Defragment(_)) => return Err(not_simulated("`raft-node defrag`")),
            Err(error) => {
                let text = format!("raft-node: {error}");
                self.world.exit_at_start(index_of(member), error.exit_code.into(), &text);
            }
        }
        Ok(())
    }

    pub(super) fn data_dir(&self, member: MemberNo) -> PathBuf {
        let typed = self.starts[index_of(member)].data_dir.clone();
        typed.unwrap_or_else(|| usual_data_dir(member))
    }

    /// Destroys the disk of a member: the directory that it has used last, and its usual one. The next
    /// start uses the usual one.
    pub(super) fn wipe(&mut self, member: MemberNo) -> Result<(), String> {
        let (used, usual) = (self.data_dir(member), usual_data_dir(member));
        let mut running = self.dirs_in_use().into_iter();
        if let Some((other, _)) = running.find(|(_, dir)| [&used, &usual].contains(&dir)) {
            return Err(format!("{other} runs on the data directory of {member}; stop it first"));
        }
        self.starts[index_of(member)].data_dir = None;
        let files = &self.world.machine.files;
        // A directory may not exist. A chosen one stays if it has other files too, such as backups.
        files.remove_dir_all(&used.join("member")).ok();
        if used != Path::new(WORKDIR) && files.list(&used).is_ok_and(|others| others.is_empty()) {
            files.remove_dir_all(&used).ok();
        }
        files.remove_dir_all(&usual).ok();
        self.collect_events();
        let process = self.state.members.get(&member).map(|known| known.process.clone());
        if let Some(Process::Down { ended, asked, wiped: _ }) = process {
            self.append(Event::Process {
                member,
                process: Process::Down { ended, asked, wiped: true },
            });
        }
        Ok(())
    }

    /// Damages a file of a member.
    pub(super) fn damage_member(
        &mut self,
        member: MemberNo,
        file: MemberFile,
        damage: Damage,
    ) -> Result<(), SimulationError> {
        // redb can panic on a damaged file. `raft-node` catches this, but WebAssembly cannot.
        if file == MemberFile::State {
            return Err(not_simulated("a damaged state file"));
        }
        let (files, dir) = (&self.world.machine.files, self.data_dir(member));
        let path = MemberFiles::OF_RAFT_NODE.damage(files, &dir, file, damage)?;
        self.append(Event::FileDamaged { member, file, damage, path });
        Ok(())
    }
}

impl LabSettings {
    /// Checks that a member can read [`Self::flags`].
    ///
    /// # Errors
    /// Every member would end at its start, with this message.
    pub fn check_flags(&self) -> Result<(), SimulationError> {
        let flags = self.member_flags(MemberNo(1), Path::new(WORKDIR));
        match Config::read(flags, std::iter::empty::<(String, String)>()) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("the members refuse `flags` in [cluster]: {error}").into()),
        }
    }

    /// Returns the flags of a member, except those that name its cluster.
    fn member_flags(&self, member: MemberNo, data_dir: &Path) -> Vec<String> {
        let own = addresses(member);
        let mut flags = vec![
            format!("--heartbeat-interval={}", self.heartbeat_millis),
            format!("--election-timeout={}", self.election_timeout_millis),
            format!("--pre-vote={}", self.pre_vote),
            format!("--snapshot-count={}", self.snapshot_count),
            format!("--experimental-snapshot-catchup-entries={}", self.catchup_entries),
            format!("--strict-reconfig-check={}", self.strict_reconfig_check),
        ];
        flags.extend_from_slice(&self.flags);
        flags.extend([
            format!("--name={member}"),
            format!("--data-dir={}", data_dir.display()),
            format!("--listen-client-urls={}", own.client_url),
            format!("--advertise-client-urls={}", own.client_url),
            format!("--listen-peer-urls={}", own.listen_peer_url),
            format!("--initial-advertise-peer-urls={}", own.peer_url),
        ]);
        flags
    }
}

fn usual_data_dir(member: MemberNo) -> PathBuf {
    Path::new(WORKDIR).join(format!("{member}.etcd"))
}

/// Refuses the flags that would have no effect in a simulated lab.
fn check_simulated(member: MemberNo, config: &Config) -> Result<(), SimulationError> {
    if let Some(flag) = config.tls_flag() {
        return Err(not_simulated(&format!("TLS ({flag})")));
    }
    let own = addresses(member);
    for (flag, urls, expected) in [
        ("--listen-client-urls", &config.listen_client_urls, own.client_url),
        ("--listen-peer-urls", &config.listen_peer_urls, own.listen_peer_url),
    ] {
        if !matches!(&**urls, [url] if url.as_str() == expected) {
            return Err(not_simulated(&format!("{flag} other than {expected}")));
        }
    }
    let flags = [
        (!config.listen_metrics_urls.is_empty(), "--listen-metrics-urls"),
        (config.wal_dir.is_some(), "--wal-dir"),
        (config.initial_corrupt_check, "--experimental-initial-corrupt-check"),
        (config.corrupt_check_interval.is_some(), "--experimental-corrupt-check-time"),
        (config.compact_hash_check_interval.is_some(), "--experimental-compact-hash-check-enabled"),
    ];
    flags.into_iter().find(|(is_on, _)| *is_on).map_or(Ok(()), |(_, flag)| Err(not_simulated(flag)))
}
