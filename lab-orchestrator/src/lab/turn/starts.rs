//! Starts the process of a member.

use lab_protocol::MemberNo;

use super::{Loop, run_blocking, with_causes};
use crate::engine::{self, Engine, JoinMode, StartSettings};
use crate::supervisor::{Order, has_cluster};

impl Loop {
    /// Orders a member's process to start.
    pub(super) async fn start(&mut self, member: MemberNo) -> Result<(), String> {
        self.start_with(member, None).await
    }

    /// Orders a member's process to start, with flags that a person typed.
    pub(super) async fn start_with(
        &mut self,
        member: MemberNo,
        typed: Option<&[String]>,
    ) -> Result<(), String> {
        if self.starting.contains(&member) {
            return Err(format!("{member} is being started already"));
        }
        let directory = &self.parts.directory;
        // Creates the missing directories. A member that runs in another data directory needs only
        // the one for its output and control socket.
        match self.data_dirs.get(&member) {
            Some(_) => directory.member_dir(member),
            None => directory.data_dir(member),
        }
        .map_err(|error| with_causes(&error))?;
        self.write_start_faults(member).await?;
        let settings = self.start_settings(member, typed);
        if self.parts.certificates.is_some() {
            let (directory, data_dir) = (self.parts.directory.clone(), settings.data_dir.clone());
            let has_data = move || {
                let has_files = data_dir.read_dir().is_ok_and(|mut files| files.next().is_some());
                has_files || has_cluster(directory.root())
            };
            if !run_blocking(has_data).await {
                self.plan_users();
            }
        }
        self.restored.remove(&member);
        if let Engine::Etcd(_) = self.parts.engine {
            let data_dir = settings.data_dir.clone();
            let found = run_blocking(move || engine::read_restored(&data_dir)).await;
            self.restored.extend(found.map(|found| (member, found)));
        }
        let launch = self.parts.engine.launch(&settings);
        self.parts.supervisor.order(Order::Start(Box::new(launch))).await;
        self.starting.insert(member);
        Ok(())
    }

    /// Returns everything that is needed to start a member.
    pub(super) fn start_settings(
        &self,
        member: MemberNo,
        typed: Option<&[String]>,
    ) -> StartSettings {
        let parts = &self.parts;
        let record = &parts.record;
        let index = usize::from(member.0) - 1;
        let joined = record.added.iter().find(|joined| joined.member == member);
        let default_dir = || parts.directory.data_path(member);
        let data_dir = self.data_dirs.get(&member).cloned().unwrap_or_else(default_dir);
        StartSettings {
            member,
            cluster: match joined {
                Some(joined) => JoinMode::Joins(joined.initial_cluster.clone()),
                None => JoinMode::Founds((1..=record.members).map(MemberNo).collect()),
            },
            token: self.tokens.get(&member).unwrap_or(&record.token).clone(),
            data_dir,
            ports: parts.ports.members[index],
            certificates: parts.certificates.as_ref().map(|it| it.of_member(member)),
            proxy_url: parts.fabric.proxy_url(member).expect("every member has a proxy"),
            control: parts.directory.control_socket(member),
            power: parts.power.then(|| parts.directory.power_dir(member)),
            output: parts.outputs[&member].clone(),
            typed: typed.map(<[String]>::to_vec),
        }
    }
}
