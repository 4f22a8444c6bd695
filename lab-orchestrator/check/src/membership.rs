//! Membership changes: the final voters, the fault tolerance on the way, and leadership transfers
//! before a leader stops.
//!
//! `voters` says:
//! - *invalid* if:
//!   - the last reported configuration has an unexpected number of voters or an unwanted voter; or
//!   - a voter does not run.
//! - *unknown* if:
//!   - no member reported the voters; or
//!   - a running voter has reported nothing since its start.
//!
//! `tolerance_kept` says:
//! - *invalid* if too few voters worked after enough voters had worked.
//! - *unknown* if there never were enough. A voter works if it runs, can reach the others and has
//!   reported since its start.
//!
//! `leadership_handed_over` says:
//! - *invalid* if a leader's process ended or paused before another member was elected, or after it
//!   had lost its office by a cut and before it followed a new leader.
//! - *unknown* if there was no leader, or only a status shows the next election.
//!
//! `restarted` says:
//! - *invalid* if a voter has no process that started after the step.
//! - *unknown* if the step was not reached.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lab_protocol::node_protocol::Term;
use lab_protocol::{
    CheckResult, Event, Harm, LinkCondition, MemberNo, MessageKinds, Numbered, Process, ReportKind,
};
use lab_scenario::{ClusterSettings, Scenario, Target, VotersAtEnd};

use crate::cluster::{Cluster, REMOVAL_MICROS};
use crate::condition::is_short_delay;
use crate::history::Moment;
use crate::{Check, Finding, Violation, convergence, seconds};

/// At the end, the given number of members have a vote, and all of them run.
///
/// The voters come from the last configuration that a member reported. A voter that was added but
/// never started does not count as running.
#[derive(Clone, Debug)]
pub struct Voters {
    exactly: usize,
    with: BTreeSet<MemberNo>,
    without: BTreeSet<MemberNo>,
    cluster: Cluster,
}

impl Voters {
    /// Takes the expected number of voters, and the members that must or must not be voters.
    pub fn new(expected: &VotersAtEnd) -> Self {
        let VotersAtEnd { exactly, with, without } = expected;
        let member = |target: &Target| match target {
            Target::Member(member) => Some(*member),
            // Other targets are refused when the scenario file is read.
            _ => None,
        };
        let [with, without] = [with, without].map(|list| list.iter().filter_map(member).collect());
        Self { exactly: *exactly as usize, with, without, cluster: Cluster::default() }
    }
}

impl Check for Voters {
    fn name(&self) -> &'static str {
        "voters"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.cluster.observe(numbered);
    }

    fn verdict(&self) -> CheckResult {
        let (count, voters) = self.cluster.voters();
        // Two processes with the same member id count as one voter.
        let reporting = voters.iter().filter(|(_, member)| convergence::has_current_status(member));
        let running = reporting.filter_map(|(_, member)| member.id).collect::<BTreeSet<_>>().len();
        let unwanted = voters.iter().find(|(no, _)| self.without.contains(no));
        let missing = self.with.iter().find(|no| voters.iter().all(|(voter, _)| voter != *no));
        let silent = voters.iter().find(|(_, member)| {
            matches!(member.process, Process::Up { .. }) && !convergence::has_current_status(member)
        });
        let finding = if count == 0 {
            Finding::unknown("no member reported the voters")
        } else if count != self.exactly {
            let exactly = self.exactly;
            Finding::invalid(format!("{count} members have a vote, {exactly} were asked for"), [])
        } else if let Some((no, _)) = unwanted {
            Finding::invalid(format!("{no} still has a vote"), [])
        } else if let Some((no, _)) = silent {
            Finding::unknown(format!("{no} runs and has reported nothing since it started"))
        } else if running < count {
            Finding::invalid(
                format!("the cluster is left with {running} of its {count} voters"),
                [],
            )
        } else if let Some(no) = missing {
            Finding::invalid(format!("{no} is not among the voters"), [])
        } else {
            Finding::valid(format!("{count} members have a vote, and all run"))
        };
        finding.into_result(self.name(), "all voters run")
    }
}

/// From the first moment at which the cluster tolerates the given number of failures, it always
/// tolerates them.
///
/// If the number is 0, this means that there always was a quorum. Only voters that run and reach
/// each other count. It does not matter whether clients sent requests.
#[derive(Clone, Debug)]
pub struct ToleranceKept {
    at_least: i64,
    election_timeout: Duration,
    cluster: Cluster,
    /// The lowest tolerance since the required one was first reached.
    lowest: Option<i64>,
    /// The first moment with too little tolerance, and the tolerance then.
    violation: Option<Shortage>,
    /// Whether a voter may have been useless although it ran and was connected.
    has_uncounted_fault: bool,
}

/// A moment with too little tolerance.
#[derive(Clone, Copy, Debug)]
struct Shortage {
    moment: Moment,
    tolerance: i64,
    /// The member whose process ended at this moment.
    ended: Option<MemberNo>,
    /// The lowest tolerance before this moment.
    lowest_before: Option<i64>,
}

impl ToleranceKept {
    /// Invalid as soon as fewer than `at_least` voters can fail.
    pub fn new(at_least: u32) -> Self {
        let at_least = i64::from(at_least);
        Self {
            at_least,
            election_timeout: ClusterSettings::default().unit_lengths().election_timeout,
            cluster: Cluster::default(),
            lowest: None,
            violation: None,
            has_uncounted_fault: false,
        }
    }

    /// Takes the election timeout of a scenario.
    pub(crate) fn in_scenario(self, scenario: &Scenario) -> Self {
        Self { election_timeout: scenario.cluster.unit_lengths().election_timeout, ..self }
    }
}

impl Check for ToleranceKept {
    fn name(&self) -> &'static str {
        "tolerance_kept"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.cluster.observe(numbered);
        self.has_uncounted_fault |= match numbered.event {
            Event::FaultBegan { fault, .. } => fault.harm().is_some_and(Harm::is_hidden),
            Event::LinkChanged { link, condition } if !link.is_of_clients() => match condition {
                LinkCondition::Throttled { .. } => true,
                LinkCondition::Delayed { millis, jitter_millis } => {
                    !is_short_delay(millis, jitter_millis, self.election_timeout)
                }
                _ => condition.always_dropped().is_some_and(|kinds| kinds != MessageKinds::Any),
            },
            _ => false,
        };
        // The process of a removed member can end before a report shows the new configuration, so
        // the end of this process was no violation.
        if let Some(Shortage { moment, ended: Some(member), lowest_before, .. }) = self.violation
            && let Some(removed) = self.cluster.removed_at(member)
            && removed <= moment.at_micros + REMOVAL_MICROS
        {
            (self.violation, self.lowest) = (None, lowest_before);
        }
        match &numbered.event {
            Event::RunStarted { .. } => self.lowest = None,
            _ if self.cluster.is_ending() => {}
            Event::Process { .. }
            | Event::LinkChanged { .. }
            | Event::Identified { .. }
            | Event::Status { .. } => {
                let now = self.cluster.tolerance();
                let lowest_before = self.lowest;
                match self.lowest {
                    None if now >= self.at_least => self.lowest = Some(now),
                    None => {}
                    Some(lowest) => self.lowest = Some(lowest.min(now)),
                }
                if self.lowest.is_some() && now < self.at_least && self.violation.is_none() {
                    let ended = match &numbered.event {
                        Event::Process { member, process: Process::Down { .. } } => Some(*member),
                        _ => None,
                    };
                    let moment = Moment::of(numbered);
                    self.violation =
                        Some(Shortage { moment, tolerance: now, ended, lowest_before });
                }
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let finding = match (self.violation, self.lowest) {
            (Some(Shortage { moment: Moment { seq, at_micros }, tolerance, .. }), _) => {
                let at = seconds(at_micros);
                let description = match tolerance {
                    ..0 => format!("a quorum was missing at {at}"),
                    _ if self.lowest.is_some_and(|lowest| lowest < 0) => {
                        format!("the tolerance was too low at {at}, and then a quorum was missing")
                    }
                    0 => format!("at {at} a quorum was left, but no further voter could fail"),
                    _ => format!("at {at} only {tolerance} voters could fail"),
                };
                Finding::invalid(description, [seq])
            }
            (None, None) => Finding::unknown("there never were enough members that run"),
            (None, Some(_)) if self.has_uncounted_fault => Finding::unknown(
                "a member or link was slow or stuck, or all messages of one kind were lost",
            ),
            (None, Some(0)) => Finding::valid("a quorum was never missing"),
            (None, Some(lowest)) => {
                Finding::valid(format!("{lowest} voters could have failed at any time"))
            }
        };
        finding.into_result(self.name(), "the cluster can always lose this many more voters")
    }
}

/// Every leader had a successor before its process ended or paused.
///
/// After a leadership transfer, clients do not wait. If a leader stops without a transfer, the
/// other members notice only after an election timeout.
#[derive(Clone, Debug, Default)]
pub struct LeadershipHandedOver {
    cluster: Cluster,
    /// Leaders whose process ended or paused, with their term and the time.
    ended_leaders: Vec<(MemberNo, Term, Moment)>,
    /// Members that have lost their office by a cut, and have not led or followed since, with that term.
    deposed: BTreeMap<MemberNo, Term>,
    /// A violation that no later report can change.
    violation: Option<Violation>,
}

/// Whether a leader had a successor when its process ended.
enum Succession {
    InTime,
    Late,
    Unclear,
}

impl LeadershipHandedOver {
    /// Takes the end or the pause of a process.
    fn process_ended(&mut self, member: MemberNo, moment: Moment) {
        if let Some(term) = self.deposed.remove(&member) {
            let why = format!(
                "{member} was cut off as the leader of term {term}, and ended without a handover"
            );
            self.violation.get_or_insert((why, vec![moment.seq]));
        }
        // The last leader may have stepped down only because its followers are down.
        let last = self.cluster.elections().next_back().filter(|last| {
            last.leader == member && self.cluster.is_up(member) && !self.cluster.majority_is_up()
        });
        if let Some(term) = self.cluster.leading_term(member).or(last.map(|last| last.term)) {
            self.ended_leaders.push((member, term, moment));
        }
    }

    /// Returns whether the leader of a term had a successor when its process ended. The successor's
    /// election can be reported later, although it was before the end of the process.
    fn succession(&self, term: Term, ended: Moment) -> Succession {
        let later: Vec<_> =
            self.cluster.elections().filter(|election| election.term > term).collect();
        match later.first() {
            _ if later.iter().any(|one| one.moment.at_micros <= ended.at_micros) => {
                Succession::InTime
            }
            Some(next) if !next.is_traced => Succession::Unclear,
            _ => Succession::Late,
        }
    }

    fn evaluate(&self) -> Result<Finding, Violation> {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let terms = self.cluster.elections().count();
        let mut unclear = None;
        for (member, term, ended) in &self.ended_leaders {
            match self.succession(*term, *ended) {
                Succession::InTime => {}
                Succession::Late => {
                    let at = seconds(ended.at_micros);
                    let why = format!(
                        "{member} led in term {term} and ended at {at} without a successor"
                    );
                    return Err((why, vec![ended.seq]));
                }
                Succession::Unclear => unclear = unclear.or(Some((member, term))),
            }
        }
        Ok(match unclear {
            Some((member, term)) => Finding::unknown(format!(
                "{member} led in term {term} and ended; its successor did not report when it was \
                 elected"
            )),
            None if terms == 0 => Finding::unknown("there was never a leader"),
            None => Finding::valid(format!("{terms} leaders, none ended without a successor")),
        })
    }
}

impl Check for LeadershipHandedOver {
    fn name(&self) -> &'static str {
        "leadership_handed_over"
    }

    fn needs(&self) -> Option<ReportKind> {
        Some(ReportKind::Elections)
    }

    fn observe(&mut self, numbered: &Numbered) {
        if let Event::RunStarted { .. } = numbered.event {
            *self = Self { violation: self.evaluate().err(), ..Self::default() };
        }
        if let Event::Process { member, process } = &numbered.event
            && !matches!(process, Process::Up { .. })
            && !self.cluster.is_ending()
        {
            self.process_ended(*member, Moment::of(numbered));
        }
        let leader_before = self.cluster.leader();
        self.cluster.observe(numbered);
        let leader = self.cluster.leader();
        if let Some((member, term)) = leader_before.filter(|_| leader != leader_before)
            && self.cluster.is_up(member)
            && self.cluster.majority_is_up()
            && !self.cluster.reaches_quorum(member)
        {
            self.deposed.insert(member, term);
        }
        if let Event::Status { member, status } = &numbered.event
            && status.leader.is_some()
            && self.cluster.reaches_quorum(*member)
            && self.deposed.get(member).is_some_and(|term| status.term > *term)
        {
            self.deposed.remove(member);
        }
        self.deposed.retain(|member, term| self.cluster.leading_term(*member) <= Some(*term));
    }

    fn verdict(&self) -> CheckResult {
        let finding =
            self.evaluate().unwrap_or_else(|(why, evidence)| Finding::invalid(why, evidence));
        finding.into_result(self.name(), "a leader transfers leadership before it stops")
    }
}

/// Every voter runs a process that started after the given step.
#[derive(Clone, Debug)]
pub struct Restarted {
    since_step: u32,
    cluster: Cluster,
    /// Whether the step has begun.
    reached: bool,
    /// The process id of each running member, and whether the process started after the step.
    processes: BTreeMap<MemberNo, (Option<u32>, bool)>,
}

impl Restarted {
    /// Takes the number of the step, counted from 1.
    pub fn new(since_step: u32) -> Self {
        let (cluster, processes) = (Cluster::default(), BTreeMap::new());
        Self { since_step, cluster, reached: false, processes }
    }
}

impl Check for Restarted {
    fn name(&self) -> &'static str {
        "restarted"
    }

    fn needs(&self) -> Option<ReportKind> {
        None
    }

    fn observe(&mut self, numbered: &Numbered) {
        self.cluster.observe(numbered);
        match &numbered.event {
            Event::RunStarted { .. } => self.processes.clear(),
            Event::Step { number, .. } => self.reached |= *number == self.since_step,
            // A resumed member has the same process as before.
            Event::Process { member, process: Process::Up { pid } }
                if self.processes.get(member).is_none_or(|(known, _)| *known != Some(*pid)) =>
            {
                self.processes.insert(*member, (Some(*pid), self.reached));
            }
            // The next process can have the same id. In a simulated lab, all ids are 0.
            Event::Process { member, process: Process::Down { .. } } => {
                self.processes.entry(*member).and_modify(|(pid, _)| *pid = None);
            }
            _ => {}
        }
    }

    fn verdict(&self) -> CheckResult {
        let (count, voters) = self.cluster.voters();
        let was_restarted = |no: &MemberNo| self.processes.get(no).is_some_and(|(_, after)| *after);
        let not_restarted = voters.iter().find(|(no, _)| !was_restarted(no));
        let finding = match not_restarted {
            _ if !self.reached || count == 0 => Finding::unknown("the run did not come so far"),
            Some((no, _)) => Finding::invalid(format!("{no} was not restarted"), []),
            None => Finding::valid(format!("{} members were restarted", voters.len())),
        };
        finding.into_result(self.name(), "every member was restarted")
    }
}

#[cfg(test)]
mod tests {
    use lab_protocol::Judgement::{Invalid, Unknown, Valid};
    use lab_protocol::node_protocol::{MemberId, Role, Status};
    use lab_protocol::{Command, Event, LinkCondition, Mangling, MemberPlan, Process};

    use super::*;
    use crate::script::{Script, check};

    /// A member reports as leader that these are the voters.
    fn reports_voters(script: Script, member: u8, voters: &[u8]) -> Script {
        let voters = voters.iter().map(|no| MemberId(u64::from(*no))).collect();
        let status = Status { role: Role::Leader, voters, ..Status::default_at(0) };
        script.status(member, status)
    }

    fn reports_status(script: Script, member: u8) -> Script {
        script.identified(member, u64::from(member), 1).status(member, Status::default_at(0))
    }

    /// Three voters that run and have reported a status; m1 leads.
    fn three_voters() -> Script {
        let script = (1..=3).fold(Script::new(3).up(&[1, 2, 3]), reports_status);
        reports_voters(script, 1, &[1, 2, 3])
    }

    fn added(script: Script, member: u8) -> Script {
        let (client_url, peer_url) = (String::new(), String::new());
        let plan = MemberPlan { member: MemberNo(member), client_url, peer_url };
        script.then(Event::MemberDiscovered { plan })
    }

    fn voters(exactly: u32, without: &[u8]) -> Voters {
        let without = without.iter().map(|no| Target::Member(MemberNo(*no))).collect();
        Voters::new(&VotersAtEnd { exactly, with: Vec::new(), without })
    }

    #[test]
    fn a_named_member_must_be_a_voter() {
        for (no, judgement, words) in [(3, Valid, "all run"), (4, Invalid, "m4 is not among")] {
            let with = vec![Target::Member(MemberNo(no))];
            let mut voters = Voters::new(&VotersAtEnd { exactly: 3, with, without: Vec::new() });
            check(&mut voters, three_voters(), judgement, words);
        }
    }

    #[test]
    fn all_expected_voters_must_run() {
        check(&mut voters(3, &[]), three_voters(), Valid, "3 members have a vote");
        check(&mut voters(3, &[3]), three_voters(), Invalid, "m3 still has a vote");
        check(&mut voters(3, &[]), three_voters().down(3), Invalid, "with 2 of its 3 voters");
        check(&mut voters(3, &[]), Script::new(3).up(&[1, 2, 3]), Unknown, "no member reported");
        let four = reports_voters(three_voters(), 1, &[1, 2, 3, 4]);
        check(&mut voters(3, &[]), four.clone(), Invalid, "4 members have a vote, 3");
        check(&mut voters(4, &[]), four.clone(), Invalid, "with 3 of its 4 voters");
        let started = reports_status(added(four, 4).up(&[4]), 4);
        check(&mut voters(4, &[]), started, Valid, "4 members");
        let two_processes_of_m2 = reports_voters(three_voters().identified(3, 2, 1), 1, &[1, 2, 3]);
        check(&mut voters(3, &[]), two_processes_of_m2, Invalid, "with 2 of its 3 voters");
        check(
            &mut voters(3, &[]),
            three_voters().down(3).up(&[3]),
            Unknown,
            "reported nothing since",
        );
        let removed = reports_voters(three_voters(), 1, &[1, 2]).down(3);
        check(&mut voters(2, &[3]), removed, Valid, "2 members");
    }

    fn judge(at_least: u32, script: Script, judgement: lab_protocol::Judgement, because_has: &str) {
        check(&mut ToleranceKept::new(at_least), script, judgement, because_has);
    }

    #[test]
    fn with_one_useless_link_the_third_voter_must_not_fail() {
        let dropping = |only| {
            let link = lab_protocol::Link { from: MemberNo(1), to: MemberNo(2) };
            let condition = LinkCondition::Mangled { how: Mangling::Drop, percent: 100, only };
            three_voters().then(Event::LinkChanged { link, condition })
        };
        judge(1, dropping(MessageKinds::Any), Invalid, "no further voter");
        judge(1, dropping(MessageKinds::Appends), Unknown, "of one kind");
    }

    #[test]
    fn the_tolerance_beside_a_slow_member_is_unknown() {
        use lab_protocol::Fault;
        let member = MemberNo(2);
        for fault in
            [Fault::SlowSync { member, millis: 30_000 }, Fault::Starved { member, percent: 1 }]
        {
            let began = Event::FaultBegan { fault, until_micros: None };
            judge(1, three_voters().then(began), Unknown, "slow or stuck");
        }
    }

    #[test]
    fn tolerance_counts_the_voters_that_can_still_fail() {
        judge(1, three_voters(), Valid, "1 voters could have failed at any time");
        judge(2, three_voters(), Unknown, "never were enough");
        judge(1, three_voters().down(3), Invalid, "no further voter could fail");
        judge(0, three_voters().down(3), Valid, "never missing");
        judge(1, three_voters().down(3).down(2), Invalid, "then a quorum was missing");
        judge(0, three_voters().down(3).down(2), Invalid, "a quorum was missing");
        // A restarted member does not count before it has reported a status.
        let back = three_voters().down(3).up(&[3]);
        judge(0, back.clone().down(2), Invalid, "a quorum was missing");
        judge(0, reports_status(back, 3).down(2), Valid, "never missing");
    }

    #[test]
    fn the_lab_may_end_all_processes_to_start_over() {
        let ended = three_voters().asked(Command::StartOver).down(1).down(2).down(3);
        let again = (1..=3).fold(ended.started_over(3).up(&[1, 2, 3]), reports_status);
        judge(1, again, Valid, "1 voters");
        let crashed = three_voters().down(1).down(2).asked(Command::StartOver).started_over(3);
        judge(0, crashed, Invalid, "a quorum was missing");
    }

    #[test]
    fn a_voter_that_never_started_lowers_the_tolerance() {
        judge(
            1,
            reports_voters(three_voters(), 1, &[1, 2, 3, 4]),
            Invalid,
            "no further voter could fail",
        );
        judge(
            0,
            reports_voters(three_voters().down(3), 1, &[1, 2, 3, 4]),
            Invalid,
            "a quorum was missing",
        );
        let learner = reports_status(added(three_voters(), 4).up(&[4]), 4);
        judge(1, reports_voters(learner, 1, &[1, 2, 3, 4]), Valid, "1 voters");
        let shrunk = reports_voters(three_voters().down(3), 1, &[1, 2]);
        judge(0, shrunk, Valid, "never missing");
    }

    #[test]
    fn a_removed_member_can_end_before_the_removal_is_reported() {
        let four = || reports_status(added(three_voters(), 4).up(&[4]), 4);
        let four = || reports_voters(four(), 1, &[1, 2, 3, 4]);
        judge(1, reports_voters(four().down(4), 1, &[1, 2, 3]), Valid, "1 voters");
        judge(
            1,
            reports_voters(four().down(4), 1, &[1, 2, 3, 4]),
            Invalid,
            "no further voter could fail",
        );
        judge(
            1,
            reports_voters(four().down(4).wait(5000), 1, &[1, 2, 3]),
            Invalid,
            "no further voter",
        );
    }

    #[test]
    fn a_member_that_is_cut_off_does_not_count() {
        judge(0, three_voters().cut(1, 2), Valid, "never missing");
        judge(0, three_voters().cut(1, 2).cut(2, 3).cut(1, 3), Invalid, "a quorum was missing");
        // Only m3 reaches both other members, so it must not fail.
        judge(1, three_voters().cut(1, 2), Invalid, "no further voter could fail");
        judge(1, three_voters().cut(1, 2).cut(1, 3), Invalid, "no further voter could fail");
    }

    #[test]
    fn a_leader_that_ends_without_a_successor_is_found() {
        let mut handed = LeadershipHandedOver::default();
        check(&mut handed, Script::new(3).up(&[1, 2, 3]), Unknown, "there was never a leader");
        let led = three_voters().leads(1, 2);
        check(&mut LeadershipHandedOver::default(), led.clone().down(2), Valid, "none ended");
        let crashed = led.clone().down(1).wait(300).leads(2, 3);
        check(&mut LeadershipHandedOver::default(), crashed, Invalid, "m1 led in term 2");
        let transferred = led.leads(2, 3).became(1, Role::Follower, 3).down(1);
        check(&mut LeadershipHandedOver::default(), transferred, Valid, "none ended");
        let status = Status { role: Role::Leader, term: Term(3), ..Status::default_at(0) };
        let new_cluster = |script: Script| script.started_over(3).up(&[1, 2, 3]).leads(2, 2);
        let over = new_cluster(three_voters().leads(1, 2).leads(2, 3).down(1).down(2));
        check(&mut LeadershipHandedOver::default(), over, Invalid, "m2 led in term 3");
        let transferred = three_voters().leads(1, 2).leads(2, 3).down(1);
        let ended = transferred.asked(Command::StartOver).down(2).down(3);
        check(&mut LeadershipHandedOver::default(), new_cluster(ended), Valid, "1 leaders");
        let shown = three_voters().leads(1, 2).down(1).status(2, status);
        check(&mut LeadershipHandedOver::default(), shown, Unknown, "did not report when");
    }

    #[test]
    fn every_voter_must_be_restarted() {
        let process = |pid| Event::Process { member: MemberNo(1), process: Process::Up { pid } };
        let again = |script: Script, member: u8| {
            let member = MemberNo(member);
            script.then(Event::Process { member, process: Process::Up { pid: 9 } })
        };
        let script = three_voters().step(1);
        check(&mut Restarted::new(2), script.clone(), Unknown, "did not come so far");
        check(&mut Restarted::new(1), script.clone(), Invalid, "m1 was not restarted");
        let two = [1, 2].into_iter().fold(script, again);
        check(&mut Restarted::new(1), two.clone(), Invalid, "m3 was not restarted");
        // A resumed process was not restarted.
        check(&mut Restarted::new(1), two.clone().then(process(9)).up(&[3]), Invalid, "m3");
        check(&mut Restarted::new(1), again(two, 3), Valid, "3 members were restarted");
    }
}
