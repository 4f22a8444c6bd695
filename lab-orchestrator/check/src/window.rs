//! Checks for a window of a long run: they begin in the middle, with the data that existed then.
//!
//! Checks keep every operation, so a run of hours is judged one window at a time. Each window ends
//! with a quiet, converged cluster whose keys are read back; the next window begins with these
//! keys. [`EarlierEvents`] keeps the few older events that a check needs: the members, their
//! identities and their last status.
//!
//! Between two windows no operation may be open or of unknown outcome, and no key may have a lease.
//! The caller that splits the run must ensure this.

use std::collections::BTreeMap;

use lab_protocol::node_protocol::Role;
use lab_protocol::{Event, MemberNo, Numbered, Process, ReadBack};
use lab_scenario::{AtLeast, Checks, LongRun, Scenario};

use crate::{Check, checks_of};

/// The older events that a check needs when it begins in the middle of a run.
#[derive(Clone, Debug, Default)]
pub struct EarlierEvents {
    /// The start of the run, and events that add or restore members.
    lasting: Vec<Numbered>,
    /// The last process event of each member.
    processes: BTreeMap<MemberNo, Numbered>,
    /// The first process start of each member. It comes before the status in `voter_lists`. Without
    /// this start, checks would ignore the status, because the process would not seem to run.
    starts: BTreeMap<MemberNo, Numbered>,
    /// The last status of each member.
    statuses: BTreeMap<MemberNo, Numbered>,
    /// The first status of each member that lists the voters. The role in this status is set to
    /// follower, because the leader of that time no longer matters. Without this status a check
    /// would not know that a removed member was ever part of the cluster.
    voter_lists: BTreeMap<MemberNo, Numbered>,
    /// The first event that reported the current ids of the member and its cluster.
    identities: BTreeMap<MemberNo, Numbered>,
}

impl EarlierEvents {
    /// Takes the next event of the journal.
    pub fn observe(&mut self, numbered: &Numbered) {
        match &numbered.event {
            Event::RunStarted { .. } => {
                *self = Self::default();
                self.lasting.push(numbered.clone());
            }
            Event::MemberAdded { .. } | Event::MemberDiscovered { .. } | Event::Restored { .. } => {
                self.lasting.push(numbered.clone());
            }
            // Members report their identity at each start. Keep the first report of each identity.
            Event::Identified { member, .. } => {
                let known = self.identities.get(member);
                if known.is_none_or(|known| known.event != numbered.event) {
                    self.identities.insert(*member, numbered.clone());
                }
            }
            Event::Process { member, process } => {
                if matches!(process, Process::Up { .. }) {
                    self.starts.entry(*member).or_insert_with(|| numbered.clone());
                }
                self.processes.insert(*member, numbered.clone());
            }
            Event::Status { member, status } => {
                if !status.voters.is_empty() && !self.voter_lists.contains_key(member) {
                    let mut voter_list = numbered.clone();
                    if let Event::Status { status, .. } = &mut voter_list.event {
                        status.role = Role::Follower;
                    }
                    self.voter_lists.insert(*member, voter_list);
                }
                self.statuses.insert(*member, numbered.clone());
            }
            _ => {}
        }
    }

    /// All kept events in journal order.
    fn events(&self) -> Vec<&Numbered> {
        let events = self.lasting.iter().chain(self.identities.values());
        let events = events.chain(self.starts.values()).chain(self.processes.values());
        let events = events.chain(self.statuses.values()).chain(self.voter_lists.values());
        let mut events: Vec<_> = events.collect();
        events.sort_by_key(|numbered| numbered.seq);
        // One event can be both the first and the last status or start of a member. The first copy
        // is kept, so the statuses with the real roles come before the voter lists.
        events.dedup_by_key(|numbered| numbered.seq);
        events
    }
}

/// The minimum number of cases that a window needs for a valid verdict.
#[derive(Clone, Copy, Debug)]
pub struct MinimumCases {
    /// Minimum for operations and puts.
    pub operations: u32,
    /// Minimum for elements of sets, appends, writes under a lock, lease answers and watch events.
    pub of_each_kind: u32,
}

/// Creates the checks of a window. `beginning` contains all keys at the start of the window. It is
/// `None` for the first window.
pub fn checks_of_window(
    earlier: &EarlierEvents,
    beginning: Option<&ReadBack>,
    minimum: MinimumCases,
) -> Vec<Box<dyn Check>> {
    let MinimumCases { operations, of_each_kind } = minimum;
    let of_operations = Some(AtLeast { at_least: operations });
    let wanted = Checks {
        acked_not_lost: of_operations,
        linearizable: of_operations,
        ..Checks::of_long_run(LongRun::Soak, of_each_kind)
    };
    let mut checks = checks_of(&Scenario { checks: wanted, ..Scenario::default() });
    for check in &mut checks {
        for event in earlier.events() {
            check.observe(event);
        }
        if let Some(keys) = beginning {
            check.begin_with(keys);
        }
    }
    checks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::Script;
    use lab_protocol::Judgement::{self, Invalid, Valid};
    use lab_protocol::node_protocol::{MemberId, Status};

    const FEW: MinimumCases = MinimumCases { operations: 1, of_each_kind: 1 };

    /// The verdict of `linearizable` on a window that begins at revision 9 with key k of revision
    /// 8.
    fn window(script: impl Fn(Script) -> Script) -> (Judgement, String) {
        let past = Script::new(3).up(&[1, 2, 3]).put(1, 1, "k", "old").ok(1, 8, None);
        let past = past.read_back(1, 9, &[("k", "old", 8)]);
        let mut earlier = EarlierEvents::default();
        past.events.iter().for_each(|event| earlier.observe(event));
        let Event::ReadBack(read) = &past.events.last().expect("there").event else {
            panic!("read back last")
        };
        let mut checks = checks_of_window(&earlier, Some(read), FEW);
        let now = script(past.clone());
        for event in now.events.iter().skip(past.events.len()) {
            checks.iter_mut().for_each(|check| check.observe(event));
        }
        let results = checks.iter().map(|check| check.verdict());
        let result = results.into_iter().find(|result| result.check == "linearizable");
        let result = result.expect("a window has this check");
        (result.judgement, result.because)
    }

    #[test]
    fn a_window_begins_with_the_keys_of_the_previous_one() {
        let read = |script: Script| {
            script
                .get(2, 2, "k", false)
                .ok(2, 9, Some(("old", 8)))
                .put(3, 1, "k", "new")
                .ok(3, 10, None)
        };
        let (judgement, because) = window(read);
        assert_eq!(judgement, Valid, "{because}");
        let wrong = |script: Script| read(script).get(4, 1, "k", false).ok(4, 10, Some(("old", 8)));
        assert_eq!(window(wrong).0, Invalid);
        let unwritten =
            |script: Script| read(script).get(4, 1, "q", false).ok(4, 10, Some(("q", 7)));
        let (judgement, because) = window(unwritten);
        assert_eq!(
            (judgement, because.contains("no client wrote it")),
            (Invalid, true),
            "{because}"
        );
    }

    #[test]
    fn a_leader_with_a_single_status_stays_the_leader() {
        let status =
            Status { role: Role::Leader, voters: vec![MemberId(1)], ..Status::default_at(0) };
        let past = Script::new(1).up(&[1]).status(1, status);
        let mut earlier = EarlierEvents::default();
        past.events.iter().for_each(|event| earlier.observe(event));
        let is_leader = |numbered: &&Numbered| matches!(&numbered.event, Event::Status { status, .. } if status.role == Role::Leader);
        assert_eq!(earlier.events().into_iter().filter(is_leader).count(), 1);
    }

    #[test]
    fn a_member_removed_before_the_window_need_not_be_read_back() {
        let reports_voters = |script: Script, member: u8, voters: &[u64]| {
            let voters = voters.iter().copied().map(MemberId).collect();
            let status = Status { voters, ..Status::default_at(0) };
            script.status(member, status)
        };
        let mut past = Script::new(3).up(&[1, 2, 3]);
        for member in 1..=3 {
            past = reports_voters(past.identified(member, member.into(), 7), member, &[1, 2, 3]);
        }
        // All members restart and report their identity again.
        past = past.down(1).down(2).down(3).up(&[1, 2, 3]);
        past = (1..=3).fold(past, |past, member| past.identified(member, member.into(), 7));
        past = reports_voters(reports_voters(past, 2, &[2, 3]), 3, &[2, 3]).down(1);
        let mut earlier = EarlierEvents::default();
        past.events.iter().for_each(|event| earlier.observe(event));
        let mut checks = checks_of_window(&earlier, None, FEW);
        let now = past.clone().read_back(2, 9, &[("k", "v", 8)]).read_back(3, 9, &[("k", "v", 8)]);
        for event in now.events.iter().skip(past.events.len()) {
            checks.iter_mut().for_each(|check| check.observe(event));
        }
        let results = checks.iter().map(|check| check.verdict());
        let equal = results.into_iter().find(|result| result.check == "members_equal");
        let equal = equal.expect("a window has this check");
        assert_eq!(equal.judgement, Valid, "{}", equal.because);
    }

    #[test]
    fn revisions_continue_after_the_beginning_of_the_window() {
        let early =
            |script: Script| script.put(2, 1, "q", "v").ok(2, 9, None).get(3, 1, "k", false);
        let (judgement, because) = window(early);
        assert_eq!(judgement, Invalid, "{because}");
        let gap = |script: Script| script.put(2, 1, "q", "v").ok(2, 12, None);
        let (judgement, because) = window(gap);
        assert!(judgement == Invalid && because.contains("revision 10"), "{because}");
    }
}
