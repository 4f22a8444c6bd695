//! Converts the faults of a scenario to commands for the lab.

use std::collections::BTreeSet;

use lab_protocol::{
    Command, Fault, Grudge, HeldOrder, Link, LinkCondition, MemberNo, MessageKinds,
};
use lab_scenario::{FaultVerb, LinkTarget, Shape, Target};

use crate::runner::run::Runner;
use crate::runner::session::ActionError;

type Members = BTreeSet<MemberNo>;

impl Runner<'_> {
    /// Performs an action that injects or lifts a fault.
    pub(crate) async fn perform_fault(&mut self, verb: &FaultVerb) -> Result<(), ActionError> {
        let unit_lengths = self.session.unit_lengths();
        match verb {
            FaultVerb::Hold { link } => self.set_links(link, LinkCondition::Held).await,
            FaultVerb::Refuse { link } => self.set_links(link, LinkCondition::Refused).await,
            FaultVerb::HalfOpen { link } => self.set_links(link, LinkCondition::HalfOpen).await,
            FaultVerb::Throttle { link, bytes_per_second } => {
                let bytes_per_second = *bytes_per_second;
                self.set_links(link, LinkCondition::Throttled { bytes_per_second }).await
            }
            FaultVerb::Mangle { link, how, percent, only } => {
                let (how, percent, only) = (*how, *percent, *only);
                self.set_links(link, LinkCondition::Mangled { how, percent, only }).await
            }
            FaultVerb::Reset { link } => {
                self.submit_for_links(link, |link| Command::ResetLink { link }).await
            }
            FaultVerb::Link { link, fault } => {
                let command = |link| Command::Inject { fault: fault.on(link, unit_lengths) };
                self.submit_for_links(link, command).await
            }
            FaultVerb::Shape(shape) => self.cut_to_shape(shape).await,
            FaultVerb::HeldMessages { order, link, only, times } => {
                self.order_held_messages(*order, link, *only, *times).await
            }
            FaultVerb::Member { target, fault } => {
                let command = |member| Command::Inject { fault: fault.at(member, unit_lengths) };
                self.submit_for_target(target.clone(), command).await
            }
            FaultVerb::JumpClock { target, millis } => {
                let millis = *millis;
                self.submit_for_target(target.clone(), |member| Command::JumpClock {
                    member,
                    millis,
                })
                .await
            }
            FaultVerb::Tick { target, ticks } => {
                let ticks = *ticks;
                let command = |member| Command::GrantTicks { member, ticks };
                self.submit_for_target((target.clone(), None), command).await
            }
            FaultVerb::Timers { ticks, apart } => {
                self.submit(Command::SetTimers { ticks: *ticks, apart: *apart }).await
            }
            FaultVerb::Campaign { target } => {
                self.submit_for_target((target.clone(), None), |member| Command::Campaign {
                    member,
                })
                .await
            }
            FaultVerb::Lift { target } => self.lift_faults(target).await,
            FaultVerb::DamageFile { target, file, damage } => {
                let (file, damage) = (*file, *damage);
                let command = |member| Command::DamageMember { member, file, damage };
                self.submit_for_target((target.clone(), None), command).await
            }
            FaultVerb::LosePower { target } => {
                self.submit_for_target(target.clone(), |member| Command::LosePower { member }).await
            }
            FaultVerb::CrashAt { target, failpoint } => {
                let command = |member| Command::CrashAt { member, failpoint: failpoint.clone() };
                self.submit_for_target(target.clone(), command).await
            }
        }
    }

    /// Sets the condition of links. A link has only one, so a fault can make it better.
    pub(crate) async fn set_links(
        &mut self,
        target: &LinkTarget,
        condition: LinkCondition,
    ) -> Result<(), ActionError> {
        let links = self.links_of(target)?;
        let state = self.session.known_state();
        let loses_a_fault = |link: &&Link| {
            let old = state.links.get(link).map_or(LinkCondition::Open, |known| known.condition);
            old != LinkCondition::Open && old != condition
        };
        let is_partial_fault = condition != LinkCondition::Open && !condition.blocks();
        if let Some(link) = links.iter().find(loses_a_fault).filter(|_| is_partial_fault) {
            self.say(&format!("     note: on {link} this replaces an earlier fault or delay"));
        }
        for link in links {
            self.submit(Command::SetLink { link, condition }).await?;
        }
        Ok(())
    }

    /// Lifts all faults of these members.
    async fn lift_faults(&mut self, target: &Target) -> Result<(), ActionError> {
        let members = self.find(target, &Members::new())?;
        let faults: Vec<_> =
            self.session.known_state().faults.iter().map(|active| active.fault).collect();
        let acts_on_them =
            |fault: &Fault| fault.member().is_some_and(|member| members.contains(&member));
        let faults: Vec<_> = faults.into_iter().filter(acts_on_them).collect();
        if faults.is_empty() {
            return Err(ActionError::Inconclusive(format!("no fault acts on {target}")));
        }
        for fault in faults {
            self.submit(Command::Lift { fault }).await?;
        }
        Ok(())
    }

    /// Cuts links, so that the remaining ones have this shape.
    async fn cut_to_shape(&mut self, shape: &Shape) -> Result<(), ActionError> {
        let mut all: Vec<_> =
            self.session.known_state().current_members().map(|(no, _)| no).collect();
        // A grudge (Jepsen's word) lists, for each member, the members whose messages do not reach
        // it.
        let grudge = match shape {
            Shape::Halves => {
                all = self.draws.shuffled(&all.into_iter().collect());
                let (left, right) = all.split_at(all.len() / 2);
                let sides = [left, right].map(|side| side.iter().copied().collect());
                Grudge::groups(&all, &sides)
            }
            Shape::Ring => Grudge::ring(&all),
            Shape::Chain => Grudge::chain(&all),
            Shape::Bridge { over } => Grudge::bridge(&all, self.first_member(over)?),
            Shape::Star { around } => Grudge::star(&all, self.first_member(around)?),
            Shape::Mute { target } => Grudge::mute(&all, &self.find(target, &Members::new())?),
            Shape::Deafen { target } => Grudge::deafen(&all, &self.find(target, &Members::new())?),
        };
        if !matches!(shape, Shape::Mute { .. } | Shape::Deafen { .. }) {
            return self.submit(Command::Partition { grudge }).await;
        }
        // These two are faults of a member. A partition would heal the links of the others.
        for link in grudge.cuts() {
            self.submit(Command::SetLink { link, condition: LinkCondition::Cut }).await?;
        }
        Ok(())
    }

    fn first_member(&mut self, target: &Target) -> Result<MemberNo, ActionError> {
        let found = self.find(target, &Members::new())?;
        Ok(*found.first().expect("a target has members"))
    }

    /// Releases, drops or duplicates messages that links hold, oldest first.
    async fn order_held_messages(
        &mut self,
        order: HeldOrder,
        target: &LinkTarget,
        only: MessageKinds,
        times: Option<u32>,
    ) -> Result<(), ActionError> {
        let links: BTreeSet<Link> = self.links_of(target)?;
        self.session.catch_up()?;
        let matching = self
            .session
            .known_state()
            .held
            .values()
            .filter(|message| links.contains(&message.link) && only.has(message.kind));
        let limit = times.map_or(usize::MAX, |times| times as usize);
        let numbers: Vec<_> = matching.map(|message| message.number).take(limit).collect();
        let required = times.map_or(1, |times| times as usize);
        if numbers.len() < required {
            return Err(ActionError::Inconclusive(format!(
                "{} messages of kind {} are held on {target}, but {required} are needed",
                numbers.len(),
                only.word()
            )));
        }
        for number in numbers {
            self.submit(Command::Held { number, order }).await?;
        }
        Ok(())
    }
}
