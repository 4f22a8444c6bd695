//! The lasting faults of a simulated lab.

use lab_core::Effect;
use lab_protocol::{Command, Ended, Event, Fault, Link, LinkCondition, MemberNo};

use super::{SimulatedLab, SimulationError, Timer, index_of, not_simulated};

/// One cycle of a starved process, in milliseconds: it runs, then it is stopped.
const STARVE_CYCLE_MILLIS: u32 = 50;

/// The current intermittent faults.
#[derive(Default)]
pub(super) struct Faults(Vec<Intermittent>);

/// A fault that acts and pauses in turn.
#[derive(Clone, Copy)]
struct Intermittent {
    fault: Fault,
    outage: Outage,
    /// The time without the outage.
    up_millis: u32,
    /// The time with the outage.
    down_millis: u32,
    acts_now: bool,
}

/// The effect of an intermittent fault while it acts.
#[derive(Clone, Copy)]
enum Outage {
    Crashed(MemberNo),
    Stopped(MemberNo),
    Cut(Link),
}

impl SimulatedLab {
    /// Begins a fault, and ends it after a time if there is one.
    ///
    /// # Errors
    /// It is not simulated.
    pub(super) fn inject(
        &mut self,
        fault: Fault,
        millis: Option<u64>,
    ) -> Result<(), SimulationError> {
        match fault {
            Fault::SlowSync { member, millis } => {
                self.world.set_sync(index_of(member), u64::from(millis) * 1_000, false);
            }
            Fault::StuckSync { member } => {
                self.world.set_sync(index_of(member), 0, true);
            }
            Fault::Restarting { member, up_millis, down_millis } => {
                self.begin_cycle(fault, Outage::Crashed(member), up_millis, down_millis);
            }
            Fault::Flapping { link, up_millis, down_millis } => {
                self.begin_cycle(fault, Outage::Cut(link), up_millis, down_millis);
            }
            Fault::Starved { member, percent } => {
                let up_millis = STARVE_CYCLE_MILLIS * u32::from(percent) / 100;
                let down_millis = STARVE_CYCLE_MILLIS - up_millis;
                self.begin_cycle(fault, Outage::Stopped(member), up_millis, down_millis);
            }
            Fault::FailingSync { member } => self.world.set_dying(index_of(member), true),
            Fault::DriftingClock { member, permille } => {
                self.world.set_clock_speed(index_of(member), permille);
            }
            Fault::FrozenClock { member } => self.world.set_clock_speed(index_of(member), 0),
            Fault::FewFiles { .. } => return Err(not_simulated("a limit of open files")),
            Fault::Call { .. } => return Err(not_simulated("a program")),
            Fault::FullDisk { member } => self.world.disk(index_of(member)).set_full(true),
            Fault::ReadOnlyDisk { member } => self.world.disk(index_of(member)).set_read_only(true),
        }
        let until_micros = millis.map(|millis| self.now_micros() + millis * 1_000);
        self.append(Event::FaultBegan { fault, until_micros });
        if let Some(until) = until_micros {
            self.start_timer(until, Timer::Submit(vec![Command::Lift { fault }]));
        }
        Ok(())
    }

    /// Stops the timers of the faults that an effect ends or replaces.
    pub(super) fn cancel_timers(&mut self, effect: &Effect) {
        for timer in self.timers.values_mut() {
            match timer {
                Timer::Submit(ends) => ends.retain(|end| !effect.cancels(end)),
                Timer::Switch(fault) if effect.cancels(&Command::Lift { fault: *fault }) => {
                    *timer = Timer::Submit(Vec::new());
                }
                _ => {}
            }
        }
    }

    /// Ends a fault.
    ///
    /// # Errors
    /// A member cannot start again.
    pub(super) fn lift(&mut self, fault: Fault) -> Result<(), SimulationError> {
        let result = match fault {
            Fault::SlowSync { member, .. } | Fault::StuckSync { member } => {
                self.world.set_sync(index_of(member), 0, false);
                Ok(())
            }
            Fault::FailingSync { member } => {
                self.world.set_dying(index_of(member), false);
                Ok(())
            }
            Fault::DriftingClock { member, .. } | Fault::FrozenClock { member } => {
                self.world.set_clock_speed(index_of(member), 1_000);
                Ok(())
            }
            Fault::FullDisk { member } => {
                self.world.disk(index_of(member)).set_full(false);
                Ok(())
            }
            Fault::ReadOnlyDisk { member } => {
                self.world.disk(index_of(member)).set_read_only(false);
                Ok(())
            }
            Fault::Restarting { .. } | Fault::Flapping { .. } | Fault::Starved { .. } => {
                self.end_cycle(fault)
            }
            // `inject` has refused these.
            Fault::FewFiles { .. } | Fault::Call { .. } => Ok(()),
        };
        self.append(Event::FaultEnded { fault });
        result
    }

    /// Begins an intermittent fault with its outage.
    fn begin_cycle(&mut self, fault: Fault, outage: Outage, up_millis: u32, down_millis: u32) {
        self.faults.0.retain(|active| !fault.replaces(active.fault));
        self.faults.0.push(Intermittent { fault, outage, up_millis, down_millis, acts_now: false });
        self.start_timer(self.now_micros(), Timer::Switch(fault));
    }

    /// Ends an intermittent fault, and its outage if it acts now.
    fn end_cycle(&mut self, fault: Fault) -> Result<(), SimulationError> {
        let ended = self.faults.0.extract_if(.., |active| active.fault == fault).next();
        match ended.filter(|ended| ended.acts_now) {
            Some(ended) => self.set_outage(ended.outage, false),
            None => Ok(()),
        }
    }

    /// Begins or ends the outage of an intermittent fault, and starts the timer of the next change.
    pub(super) fn switch_fault(&mut self, fault: Fault) {
        let mut faults = self.faults.0.iter_mut();
        let Some(active) = faults.find(|active| active.fault == fault) else { return };
        active.acts_now = !active.acts_now;
        let Intermittent { outage, up_millis, down_millis, acts_now, .. } = *active;
        if let Err(why) = self.set_outage(outage, acts_now) {
            self.append(Event::Note { text: why.to_string() });
        }
        let millis = if acts_now { down_millis } else { up_millis };
        self.start_timer(self.now_micros() + u64::from(millis) * 1_000, Timer::Switch(fault));
    }

    /// Begins (`begins`) or ends an outage.
    fn set_outage(&mut self, outage: Outage, begins: bool) -> Result<(), SimulationError> {
        match outage {
            Outage::Cut(link) => {
                let condition = if begins { LinkCondition::Cut } else { LinkCondition::Open };
                self.world.set_link((index_of(link.from), index_of(link.to)), condition);
            }
            Outage::Stopped(member) => self.world.set_starved(index_of(member), begins),
            Outage::Crashed(member) if begins => {
                let killed = Ended::Signal { number: 9 };
                self.world.end_process(index_of(member), false, killed, true);
            }
            Outage::Crashed(member) => {
                self.start_member(member)?;
            }
        }
        Ok(())
    }
}
