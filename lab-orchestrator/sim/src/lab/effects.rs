//! Performs the effects of commands on the simulated members and their network.

use lab_core::{Change, Effect};
use lab_protocol::state::Standing;
use lab_protocol::{Call, ClockMove, CommandId, Ended, Event, LinkCondition, MemberNo, ReadBack};
use node_core::cluster::MemberChange as Request;
use node_core::inbox::Input;
use node_protocol::MemberId;

use super::{
    ANSWER_MICROS, Done, Purpose, SimulatedLab, SimulationError, Timer, index_of, not_simulated,
};
use crate::world::RequestResult;

/// Pause before another look at a member that is busy.
const BUSY_MICROS: u64 = 1_000;

/// Time for a removed member to learn of its removal and to end by itself.
const LEAVE_MICROS: u64 = 10_000_000;

/// A change of the members that was requested.
#[derive(Clone, Copy, Debug)]
pub(super) enum MemberChange {
    Add { member: MemberNo, learner: bool, ask: MemberNo },
    Remove(MemberNo, MemberId),
    Other,
}

impl SimulatedLab {
    /// Performs an effect of a command.
    ///
    /// # Errors
    /// The reason why it cannot happen.
    pub(super) fn perform(
        &mut self,
        id: CommandId,
        effect: Effect,
    ) -> Result<Done, SimulationError> {
        self.cancel_timers(&effect);
        match effect {
            Effect::Start(member) => self.start_member(member)?,
            Effect::Crash(member) => {
                let killed = Ended::Signal { number: 9 };
                self.world.end_process(index_of(member), false, killed, true);
            }
            Effect::Stop(member) if self.world.begin_handover(index_of(member)) => {
                self.finish_stop(id, member);
                return Ok(Done::Later);
            }
            Effect::Stop(member) => self.world.shut_down(index_of(member)),
            Effect::Pause(member) => self.world.pause(index_of(member)),
            Effect::Resume(member) => self.world.resume(index_of(member)),
            Effect::Wipe(member) => self.wipe(member)?,
            Effect::LosePower(member) => {
                let killed = Ended::Signal { number: 9 };
                self.world.end_process(index_of(member), true, killed, true);
            }
            Effect::Set(link, condition) => {
                if [link.from, link.to].contains(&MemberNo::CLIENTS) {
                    self.set_client_link(link, condition)?;
                } else if condition == LinkCondition::HalfOpen {
                    return Err(not_simulated("half-open connections of members"));
                } else {
                    self.world.set_link((index_of(link.from), index_of(link.to)), condition);
                }
            }
            Effect::StartOver => self.start_over(id)?,
            Effect::SetWorkload(spec) => self.set_workload(&spec),
            Effect::Invoke { member, call, deadline_millis } => {
                if matches!(call, Call::LeaseGrant { .. }) {
                    self.watch_other_clients();
                }
                self.invoke(id, member, call, deadline_millis);
                return Ok(Done::Later);
            }
            Effect::ReadBack(members) => {
                self.read_backs.insert(id, Vec::new());
                for member in members {
                    self.expect_effect(id);
                    let request = self.new_request(Purpose::ReadBack(id, member));
                    self.world.request_read_back(request, index_of(member));
                }
            }
            Effect::AddMember { ask, learner } => {
                let member = self.next_member()?;
                let added = self.world.new_list_entry(index_of(member), learner);
                self.request_change(
                    id,
                    ask,
                    MemberChange::Add { member, learner, ask },
                    Request::Add(added),
                );
                return Ok(Done::Later);
            }
            Effect::ChangeMembers { ask, change } => {
                match change {
                    Change::Add { member, learner } => {
                        let added = self.world.new_list_entry(index_of(member), learner);
                        let change = MemberChange::Add { member, learner, ask };
                        self.request_change(id, ask, change, Request::Add(added));
                    }
                    Change::Promote { id: member } => {
                        self.request_change(id, ask, MemberChange::Other, Request::Promote(member));
                    }
                    Change::Remove { member, id: removed } => {
                        let change = MemberChange::Remove(member, removed);
                        self.request_change(id, ask, change, Request::Remove(removed));
                    }
                    Change::TransferLeadership { id: to } => {
                        let request = self.new_request(Purpose::Change(id, MemberChange::Other));
                        self.world.request_transfer(request, index_of(ask), to);
                    }
                }
                return Ok(Done::Later);
            }
            Effect::Later { millis, commands } => {
                self.start_timer(self.now_micros() + millis * 1_000, Timer::Submit(commands));
            }
            Effect::Inject { fault, millis } => self.inject(fault, millis)?,
            Effect::Lift(fault) => self.lift(fault)?,
            Effect::JumpClock(member, millis) => {
                self.world.jump_clock(index_of(member), millis);
                self.append(Event::ClockMoved { member, how: ClockMove::Jumped { millis } });
            }
            Effect::SetTimers(member, ticks) => {
                self.world.send_input(index_of(member), Input::SetTimers { ticks });
                self.append(Event::TimersSet { member, ticks });
            }
            Effect::Campaign(member) => self.world.send_input(index_of(member), Input::Campaign),
            Effect::SetWatches(count) => self.set_watches(count),
            Effect::Type(line) => return self.run_line(id, &line),
            Effect::Interrupt => self.interrupt_tools(),
            Effect::Restore(file) => return self.begin_restore(id, &file),
            Effect::SetToken { member, token } => {
                self.starts[index_of(member)].token = Some(token).filter(|token| !token.is_empty());
            }
            Effect::DamageSnapshot(name) => self.damage_snapshot(&name)?,
            Effect::SetBackups { every_millis, keep, verify } => {
                self.set_backups(every_millis, keep, verify)
            }
            Effect::ResetLink(link) => self.reset_link(link),
            Effect::Held(_, number, order) => self.world.order_held(number, order),
            Effect::GrantTicks(member, ticks) => {
                self.grant_ticks(id, (member, ticks), ticks);
                return Ok(Done::Later);
            }
            Effect::DamageMember(member, file, damage) => {
                self.damage_member(member, file, damage)?
            }
            Effect::Check(..) => return Err(not_simulated("a program")),
            #[cfg(feature = "training")]
            Effect::CrashAt(member, failpoint) => {
                self.world.crash_at(index_of(member), &failpoint)?;
            }
            #[cfg(not(feature = "training"))]
            Effect::CrashAt(..) => {
                return Err(not_simulated("failpoints of a program without planted bugs"));
            }
        }
        Ok(Done::Now)
    }

    /// Advances a stopped clock tick by tick. `left` is the number of ticks that are not processed
    /// yet.
    pub(super) fn grant_ticks(&mut self, id: CommandId, order: (MemberNo, u32), mut left: u32) {
        let (member, ticks) = order;
        let result = loop {
            if left == 0 {
                self.append(Event::ClockMoved { member, how: ClockMove::Ticked { ticks } });
                break Ok(());
            }
            match self.world.grant_tick(index_of(member)) {
                Ok(true) => left -= 1,
                Ok(false) => {
                    let later = self.now_micros() + BUSY_MICROS;
                    self.start_timer(later, Timer::GrantTicks { id, order, left });
                    return;
                }
                Err(why) => break Err(why.into()),
            }
        };
        self.effect_ended(id, result);
    }

    /// Stops a leader as soon as it has handed over.
    pub(super) fn finish_stop(&mut self, id: CommandId, member: MemberNo) {
        if self.world.finish_handover(index_of(member)) {
            self.start_timer(self.now_micros(), Timer::EndEffect(id, Ok(())));
        } else {
            self.start_timer(self.now_micros() + BUSY_MICROS, Timer::Stop(id, member));
        }
    }

    /// Stops a removed member that has not ended by itself.
    pub(super) fn stop_removed(&mut self, member: MemberNo, id: MemberId) {
        if self.identity(member).is_some_and(|(present, _)| present == id) {
            self.world.shut_down(index_of(member));
        }
    }

    /// The members with a vote. Before a member reports the configuration, these are the first
    /// members.
    pub(super) fn voters(&self) -> Vec<MemberNo> {
        let votes =
            |(no, member): &(MemberNo, &lab_protocol::state::MemberState)| match member.standing {
                Standing::Voter => true,
                Standing::Unknown | Standing::Elsewhere => no.0 <= self.settings.members,
                Standing::Learner | Standing::Removed => false,
            };
        self.state.current_members().filter(votes).map(|(no, _)| no).collect()
    }

    /// The number of the next new member.
    fn next_member(&self) -> Result<MemberNo, String> {
        let last = self.state.members.keys().next_back().map_or(0, |member| member.0);
        match last < super::MAX_MEMBERS {
            true => Ok(MemberNo(last + 1)),
            false => Err("this lab has had all members that it can have; start over".into()),
        }
    }

    fn request_change(
        &mut self,
        id: CommandId,
        ask: MemberNo,
        change: MemberChange,
        request: Request,
    ) {
        let number = self.new_request(Purpose::Change(id, change));
        self.world.request_change(number, index_of(ask), request);
    }

    /// Handles the answer to a change of the members, and starts an added member.
    pub(super) fn change_result(
        &mut self,
        id: CommandId,
        change: MemberChange,
        result: RequestResult,
    ) {
        let result = match (result, change) {
            (RequestResult::Members(members), MemberChange::Add { member, learner, ask }) => {
                let (plan, identity) = self.world.new_member_plan(index_of(member));
                let (_, cluster) = self.identity(ask).expect("a member that answers has started");
                self.append(Event::MemberAdded { plan, id: identity, cluster, learner });
                let entry = |listed: &node_core::cluster::Member| {
                    // A member that has never started has no name.
                    let name = match &*listed.name {
                        _ if listed.id == identity => member.to_string(),
                        "" => listed.id.to_string(),
                        name => name.to_owned(),
                    };
                    format!("{name}={}", listed.peer_urls.join(&format!(",{name}=")))
                };
                self.starts[index_of(member)].joins =
                    Some(members.iter().map(entry).collect::<Vec<_>>().join(","));
                self.start_member(member)
            }
            (RequestResult::Members(_), MemberChange::Remove(member, removed)) => {
                self.start_timer(self.now_micros() + LEAVE_MICROS, Timer::Leave(member, removed));
                Ok(())
            }
            (RequestResult::Members(_), MemberChange::Other) => Ok(()),
            (RequestResult::Refused(why), _) => Err(why.into()),
            (RequestResult::NotSent, _) => {
                Err("the member that was asked is down".to_owned().into())
            }
            (_, _) => Err("the member that was asked ended before it answered; the change may \
                 still happen"
                .to_owned()
                .into()),
        };
        self.start_timer(self.now_micros() + ANSWER_MICROS, Timer::EndEffect(id, result));
    }

    /// Computes the hashes of all members at the lowest revision of any member, so that they can be
    /// compared. A member that has compacted less of its history than another has no such hash.
    fn hash_at_one_revision(&self, reads: &mut [ReadBack]) {
        let is_read = |read: &ReadBack| read.failed.is_empty();
        let revisions = reads.iter().filter(|read| is_read(read)).map(|read| read.revision);
        let lowest = revisions.min().unwrap_or(0);
        let hash = |member| self.world.hash_at(index_of(member), lowest);
        let hashes: Vec<_> = reads.iter().map(|read| hash(read.member)).collect();
        let most = hashes.iter().flatten().map(|(_, compacted)| *compacted).max();
        for (read, hash) in reads.iter_mut().zip(hashes).filter(|(read, _)| is_read(read)) {
            read.hash = match hash {
                Ok((hash, compacted)) if Some(compacted) == most => (lowest, hash),
                Ok((hash, _)) => (0, hash),
                Err(why) => {
                    read.failed = format!("its hash could not be read: {why}");
                    (0, 0)
                }
            };
        }
    }

    /// Collects the results of a read-back. All are reported together, by ascending member.
    pub(super) fn read_back_result(
        &mut self,
        id: CommandId,
        member: MemberNo,
        result: RequestResult,
    ) {
        let failed = |failed: String| ReadBack {
            member,
            revision: 0,
            rows: Vec::new(),
            hash: (0, 0),
            failed,
        };
        let read = match result {
            RequestResult::Read(read) => *read,
            RequestResult::Refused(why) => failed(format!("its keys could not be read: {why}")),
            _ => failed("its keys could not be read: it is down".into()),
        };
        let Some(reads) = self.read_backs.get_mut(&id) else { return };
        reads.push(read);
        let waits = |purpose: &Purpose| matches!(purpose, Purpose::ReadBack(of, _) if *of == id);
        if !self.purposes.values().any(waits) {
            let mut reads = self.read_backs.remove(&id).unwrap_or_default();
            reads.sort_by_key(|read| read.member);
            self.hash_at_one_revision(&mut reads);
            let compacted = reads.iter().filter(|read| read.failed.is_empty()).filter_map(|read| {
                let shared = self.world.shared(index_of(read.member))?;
                Some((shared.cluster, shared.store.read().compact_revision().0))
            });
            self.report_changes(&compacted.collect::<Vec<_>>());
            for read in reads {
                self.append(Event::ReadBack(Box::new(read)));
            }
        }
        self.effect_ended(id, Ok(()));
    }
}
