//! Carries out commands: each effect goes to the part of the loop that has its state.

use std::time::Duration;

use lab_core::{Change, Effect, decide};
use lab_protocol::{Command, CommandId, CommandSource, Event, LinkCondition, THE_END};

use super::Loop;
use super::data_dirs::wipe;
use super::faults::damage_member;
use super::terminal::LineWork;
use crate::engine::control::Order as ControlOrder;
use crate::handle::Request;
use crate::lab::pending::{Await, Pending};
use crate::network::check_silence;
use crate::supervisor::Order;

/// Maximum number of commands in progress; more are refused.
const MAX_PENDING: usize = 256;

const NO_POWER_LOSS: &str = "only the training program can lose its disk's power or end at a \
    failpoint; a scenario uses this program with `training = true`";

impl Loop {
    /// Handles a request. A command is finished here if it has nothing to wait for.
    pub(super) async fn handle_request(&mut self, request: Request) {
        match request {
            Request::Append { event, reply } => {
                if matches!(&event, Event::Step { text, .. } if text == THE_END) {
                    self.programs.stop_restarting();
                }
                self.lab.journal.append(event);
                reply.send(()).ok(); // The caller may have left.
            }
            Request::AddClient { name, reply } => {
                let events = self.programs.sender();
                let client = self.named_clients.get_or_add(&mut self.lab, events, name).await;
                reply.send(client).ok(); // The caller may have left.
            }
            Request::Command { by, command, reply } => {
                let id = self.lab.journal.begin_command(by, &command);
                // Make room in the channel, so that a change of a link can be reported.
                self.links.drain(&mut self.lab);
                match self.carry_out(id, by, &command).await {
                    Ok(awaits) if awaits.is_empty() => {
                        self.lab.journal.finish_command(id, reply, Ok(()))
                    }
                    Ok(awaits) => self.lab.journal.pending.add(Pending { id, awaits, reply }),
                    Err(why) => self.lab.journal.finish_command(id, reply, Err(why)),
                }
                self.links.drain(&mut self.lab);
                self.continue_starting_over().await;
            }
        }
    }

    /// Begins a command. Returns the events that complete it; none if it is already complete.
    async fn carry_out(
        &mut self,
        id: CommandId,
        by: CommandSource,
        command: &Command,
    ) -> Result<Vec<Await>, String> {
        if self.starting_over {
            return Err("the lab is starting over; try again in a moment".into());
        }
        if self.lab.journal.pending.len() >= MAX_PENDING {
            return Err(format!("{MAX_PENDING} commands are in progress already; wait for one"));
        }
        let effects = self.lab.journal.with_state(|state| decide(state, command))?;
        let mut awaits = Vec::new();
        for effect in effects {
            awaits.extend(self.perform_effect(id, by, effect).await?);
        }
        Ok(awaits)
    }

    /// Performs one effect of a command. Returns the event that completes it; `None` if it is
    /// already complete.
    async fn perform_effect(
        &mut self,
        id: CommandId,
        by: CommandSource,
        effect: Effect,
    ) -> Result<Option<Await>, String> {
        self.faults.cancel_ends(&effect);
        if let Some(result) = self.programs.perform(&mut self.lab, &effect) {
            return result;
        }
        let supervisor = &self.lab.parts.supervisor;
        match effect {
            Effect::Start(member) => {
                // Another command may have started it already.
                if !self.lab.processes.starting.contains(&member) {
                    self.start(member).await?;
                }
                Ok(Some(Await::Up(member)))
            }
            Effect::Crash(member) => {
                supervisor.order(Order::Crash(member)).await;
                Ok(Some(Await::Down(member)))
            }
            Effect::Stop(member) => {
                supervisor.order(Order::Stop(member)).await;
                Ok(Some(Await::Down(member)))
            }
            Effect::Pause(member) => {
                supervisor.order(Order::Pause(member)).await;
                Ok(Some(Await::Paused(member)))
            }
            Effect::Resume(member) => {
                supervisor.order(Order::Resume(member)).await;
                Ok(Some(Await::Up(member)))
            }
            Effect::Wipe(member) => wipe(&mut self.lab, member).await.map(|()| None),
            Effect::Set(link, LinkCondition::HalfOpen)
                if (link.from.is_program() || link.to.is_program())
                    && let Err(error) = check_silence() =>
            {
                Err(format!("this system cannot make a program's connection silent: {error}"))
            }
            Effect::Set(link, condition) => Ok(self
                .lab
                .parts
                .network
                .set_condition(link, condition)
                .then_some(Await::LinkChanged(link))),
            Effect::StartOver if self.lab.parts.is_installed_on_workdir() => {
                Err("this would delete the members' certificates; start the drill again".into())
            }
            Effect::StartOver => {
                self.starting_over = true;
                for member in self.lab.running_members() {
                    self.lab.parts.supervisor.order(Order::Crash(member)).await;
                }
                Ok(Some(Await::StartedOver))
            }
            Effect::SetWorkload(spec) => {
                self.clients.set_workload(&mut self.lab, spec).map(|()| None)
            }
            Effect::SetWatches(count) => {
                self.clients.get()?.set_watches(count);
                Ok(None)
            }
            Effect::Invoke { member, call, deadline_millis } => {
                let deadline = Duration::from_millis(u64::from(deadline_millis));
                let op = self.clients.get()?.invoke(member, call, deadline);
                Ok(Some(Await::Returned(op)))
            }
            Effect::ReadBack(members) => self.clients.read_back(id, &members).map(Some),
            Effect::SetToken { member, token } => {
                self.lab.processes.set_token(member, token);
                Ok(None)
            }
            Effect::AddMember { ask, learner } => {
                let Some(member) = self.lab.parts.record.next_member() else {
                    return Err("this lab has no unused member number; start over".into());
                };
                self.changes.begin(&self.lab, id, ask, Change::Add { member, learner }).map(Some)
            }
            Effect::ChangeMembers { ask, change } => {
                self.changes.begin(&self.lab, id, ask, change).map(Some)
            }
            Effect::Check(copy, variables) => {
                self.programs.check(&self.lab, copy, *variables).map(Some)
            }
            Effect::Type(line) => self.run_line(id, by, &line).await,
            Effect::Restore(file) => self.restore.begin(&self.lab, by, &file).map(Some),
            Effect::Interrupt => {
                self.terminal.interrupt();
                Ok(None)
            }
            Effect::DamageSnapshot(name) => {
                self.terminal.damage_snapshot(&mut self.lab, &name).await?;
                self.snapshots.scan(&self.lab);
                Ok(None)
            }
            Effect::SetBackups { every_millis, keep, verify } => {
                self.backups.set(&mut self.lab, every_millis, keep, verify);
                Ok(None)
            }
            Effect::ResetLink(link) => {
                let connections = self.lab.parts.network.reset_connections(link);
                self.lab.journal.append(Event::LinkReset { link, connections });
                Ok(None)
            }
            Effect::Held(link, number, order) => {
                self.lab.parts.network.order_held_message(link, number, order);
                Ok(Some(Await::MessageHandled(number)))
            }
            Effect::Inject { fault, millis } => {
                let awaited = self.faults.inject(&mut self.lab, id, fault, millis).await;
                self.start_after_faults().await;
                awaited
            }
            Effect::Lift(fault) => {
                let awaited = self.faults.lift(&mut self.lab, id, fault).await;
                self.start_after_faults().await;
                Ok(awaited.or_else(|| self.faults.awaited_restart(&self.lab, fault)))
            }
            Effect::Later { millis, commands } => {
                self.faults.schedule(millis, commands);
                Ok(None)
            }
            Effect::JumpClock(member, millis) => self.faults.order_by_command(
                &self.lab,
                id,
                member,
                ControlOrder::ClockJump { millis },
            ),
            Effect::GrantTicks(member, count) => {
                self.faults.order_by_command(&self.lab, id, member, ControlOrder::Tick { count })
            }
            Effect::SetTimers(member, ticks) => {
                self.faults.order_by_command(&self.lab, id, member, ControlOrder::Timers { ticks })
            }
            Effect::Campaign(member) => {
                self.faults.order_by_command(&self.lab, id, member, ControlOrder::Campaign)
            }
            Effect::DamageMember(member, file, damage) => {
                damage_member(&mut self.lab, member, file, damage).await.map(|()| None)
            }
            Effect::LosePower(member) => {
                if !self.lab.parts.power {
                    return Err(NO_POWER_LOSS.into());
                }
                self.lab.processes.expect_end(member);
                // Each power loss gets its own seed. The member refuses a seed of 0.
                let seed = self.lab.parts.seed.rotate_left(7) ^ id.0.max(1);
                self.faults.order_by_command(
                    &self.lab,
                    id,
                    member,
                    ControlOrder::LosePower { seed: seed.max(1) },
                )?;
                Ok(Some(Await::Down(member)))
            }
            Effect::CrashAt(member, point) => {
                if !self.lab.parts.power {
                    return Err(NO_POWER_LOSS.into());
                }
                self.lab.processes.expect_end(member);
                self.faults.order_by_command(
                    &self.lab,
                    id,
                    member,
                    ControlOrder::CrashAt { point, hits: 1 },
                )
            }
        }
    }

    /// Runs a terminal line. Returns the event that completes the command; `None` if it is already
    /// complete.
    async fn run_line(
        &mut self,
        id: CommandId,
        by: CommandSource,
        line: &str,
    ) -> Result<Option<Await>, String> {
        match self.terminal.run_line(&mut self.lab, id, line).await? {
            LineWork::Nothing => Ok(None),
            LineWork::Running => Ok(Some(Await::LineEnded(id))),
            LineWork::Start(node) => self.start_typed_member(id, &node).await.map(Some),
            LineWork::Process(command) => {
                // A command for the process of one member has one effect.
                let effect = self.lab.journal.with_state(|state| decide(state, &command))?.pop();
                let Some(effect) = effect else { return Ok(None) };
                Box::pin(self.perform_effect(id, by, effect)).await
            }
        }
    }
}
