//! The faults and commands of the model, and the end of a run.

use lab_protocol::node_protocol::{ClusterId, MemberId, Role};
use lab_protocol::{
    Command, Ended, Event, Link, LinkCondition, MemberNo, MemberPlan, Process, ReadBack,
};

use super::{Lab, Member, index};
use crate::made::store::Store;

impl Lab {
    pub(crate) fn crash(&mut self, number: u8) {
        self.command(Command::Crash { member: MemberNo(number) });
        self.end(number, Ended::Signal { number: 9 }, true);
    }

    /// Ends a process.
    pub(crate) fn end(&mut self, number: u8, ended: Ended, asked: bool) {
        let member = self.members.get_mut(&number).expect("it exists");
        (member.is_up, member.is_paused, member.role) = (false, false, Role::Follower);
        let process = Process::Down { ended, asked, wiped: false };
        self.record_process(number, process);
    }

    pub(crate) fn restart(&mut self, number: u8) {
        self.command(Command::Restart { member: MemberNo(number) });
        self.start(number);
    }

    pub(crate) fn pause_process(&mut self, number: u8) {
        self.command(Command::Pause { member: MemberNo(number) });
        self.members.get_mut(&number).expect("it exists").is_paused = true;
        self.record_process(number, Process::Paused { pid: self.members[&number].starts });
    }

    pub(crate) fn resume(&mut self, number: u8) {
        self.members.get_mut(&number).expect("it exists").is_paused = false;
        self.record_process(number, Process::Up { pid: self.members[&number].starts });
    }

    /// Cuts the links between these members and all others.
    pub(crate) fn cut_off(&mut self, group: &[u8]) {
        let others: Vec<u8> =
            self.members.keys().copied().filter(|number| !group.contains(number)).collect();
        let pairs = group.iter().flat_map(|one| others.iter().map(move |other| (one, other)));
        for (&one, &other) in pairs {
            self.cut.insert((one.min(other), one.max(other)));
            self.change_links(one, other, LinkCondition::Cut);
        }
    }

    fn change_links(&mut self, one: u8, other: u8, condition: LinkCondition) {
        for (from, to) in [(one, other), (other, one)] {
            let link = Link { from: MemberNo(from), to: MemberNo(to) };
            self.record(Event::LinkChanged { link, condition });
        }
    }

    pub(crate) fn undo_faults(&mut self) {
        self.command(Command::UndoFaults);
        for (one, other) in std::mem::take(&mut self.cut) {
            self.change_links(one, other, LinkCondition::Open);
        }
        for number in self.members.keys().copied().collect::<Vec<_>>() {
            let member = &self.members[&number];
            match (member.is_up, member.is_paused) {
                (true, true) => self.resume(number),
                (false, _) => self.start(number),
                (true, false) => {}
            }
        }
    }

    /// Adds a voter whose log has only the first entries of a new cluster.
    pub(crate) fn join(&mut self) -> u8 {
        let number = self.members.keys().next_back().expect("there are members") + 1;
        self.command(Command::AddMember { learner: false });
        let (id, cluster) = (MemberId(u64::from(number)), ClusterId(self.cluster));
        let (client_url, peer_url) = (String::new(), String::new());
        let plan = MemberPlan { member: MemberNo(number), client_url, peer_url };
        self.record(Event::MemberAdded { plan, id, cluster, learner: false });
        self.members.insert(number, Member::new(u64::from(number)));
        self.voters.insert(number);
        self.start(number);
        number
    }

    /// Removes a member. Its process ends by itself, perhaps before the others report the change.
    pub(crate) fn leave(&mut self, number: u8) {
        self.command(Command::RemoveMember { member: MemberNo(number) });
        self.voters.remove(&number);
        self.run(1);
        self.end(number, Ended::Exit { code: 0 }, false);
        self.members.remove(&number);
    }

    /// All disks are lost, and the members begin a new cluster with the store as it was after the
    /// first `entry` committed entries. With the old token, the cluster keeps its id.
    pub(crate) fn restore(&mut self, entry: usize, with_old_token: bool) -> i64 {
        let store = self.stores[entry].clone();
        let revision = store.revision;
        let numbers: Vec<u8> = self.members.keys().copied().collect();
        for &number in &numbers {
            if self.members[&number].is_up {
                self.crash(number);
            }
            let ended = Ended::Signal { number: 9 };
            self.record_process(number, Process::Down { ended, asked: true, wiped: true });
        }
        self.run(3);
        if !with_old_token {
            self.cluster += 1;
        }
        self.bootstrap(store);
        for &number in &numbers {
            let old = &self.members[&number];
            let (starts, report_delay) = (old.starts, old.report_delay);
            let id = 100 * self.cluster + u64::from(number);
            let voters = self.voters.clone();
            self.members.insert(number, Member { starts, report_delay, voters, ..Member::new(id) });
            self.restored = Some(revision);
            self.start(number);
        }
        revision
    }

    /// The number of committed entries.
    pub(crate) fn entries(&self) -> usize {
        self.committed.len()
    }

    /// The store after all committed entries.
    pub(crate) fn store(&self) -> &Store {
        self.stores.last().expect("one for each entry")
    }

    /// Ends the workload, and waits until all members have the whole log and have reported it.
    pub(crate) fn converge(&mut self) {
        self.client_pause = 0;
        let is_quiet = |lab: &Self| {
            let last = lab.committed.len();
            let has_all = |member: &Member| member.applied == last && member.log.len() == last;
            lab.leader().is_some() && lab.open.is_empty() && lab.members.values().all(has_all)
        };
        while !is_quiet(self) {
            self.run(1);
        }
        // Every member reports its status at least once a second.
        self.run(13);
        assert!(self.members.values().all(|member| {
            member.reported.as_ref().is_some_and(|status| status.applied == index(member.applied))
        }));
    }

    /// Waits until the members have converged, and reads all of them back.
    pub(crate) fn read_back(&mut self) {
        self.converge();
        self.command(Command::ReadBack);
        let store = self.store();
        let rows = store.rows.values();
        let rows: Vec<_> =
            rows.map(|row| (row.key.clone(), row.value.clone(), row.mod_revision)).collect();
        let revision = store.revision;
        for number in self.members.keys().copied().collect::<Vec<_>>() {
            self.record(Event::ReadBack(Box::new(ReadBack {
                member: MemberNo(number),
                revision,
                rows: rows.clone(),
                hash: (revision, 7),
                failed: String::new(),
            })));
        }
    }
}
