//! The ledger that all clusters share: the remaining work, the results, and the report.

use std::fmt::Write as _;
use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::change::Change;
use super::points::{Point, Stage};

/// Maximum number of failed attempts to reach a failpoint.
const MAX_MISSES: u32 = 6;

/// How a member ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndKind {
    Crash,
    /// The member ends by a simulated power loss. The seed determines which writes survive.
    PowerLoss(u64),
}

/// One planned end of a member.
#[derive(Clone, Debug)]
pub(super) struct PlannedEnd {
    /// Index of the failpoint.
    pub(super) point_index: usize,
    pub(super) how: EndKind,
    /// Whether all members lose their power at the same time. The failpoint is then ignored.
    pub(super) all_members: bool,
}

/// Results of one failpoint: how often a process ended there.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    crashes: u32,
    power_losses: u32,
    /// Number of attempts that did not reach the failpoint.
    misses: u32,
    /// Whether a cluster is trying to reach this failpoint after all planned ends. This happens if
    /// no process has ended there.
    missing_assigned: bool,
}

/// Results of one kind of membership change.
#[derive(Clone, Copy, Debug, Default)]
struct Changes {
    acknowledged: u32,
    /// Refused, or without an answer.
    unacknowledged: u32,
    /// Crashes during the changes.
    crashes: u32,
    power_losses: u32,
}

/// Work and results of the whole run, shared by all clusters.
#[derive(Debug)]
pub(super) struct Ledger {
    points: Vec<Point>,
    tallies: Vec<Tally>,
    /// Two numbers of membership changes: those that are planned, and those that were assigned to a
    /// cluster.
    membership_changes: (u32, u32),
    changes: [Changes; Change::NAMES.len()],
    /// Number of power losses that were part of a power loss of all members. These happen at no
    /// failpoint.
    power_losses_of_all: u32,
    /// Numbers of crashes and power losses that are planned.
    planned: (u32, u32),
    /// Numbers of crashes and power losses that are assigned to a cluster and have not happened
    /// yet.
    assigned: (u32, u32),
    /// Indexes of the failpoints that are drawn before any failpoint is repeated, in random order.
    next_points: Vec<usize>,
    draws: ChaCha8Rng,
    /// Number of acknowledged writes.
    pub(super) acked: u64,
    /// Number of writes with an unknown outcome.
    pub(super) unknown: u64,
    /// Number of writes of users that were allowed.
    pub(super) allowed_to_users: u64,
    /// Number of writes and logins of users that were refused.
    pub(super) refused_to_users: u64,
    /// Number of times that a cluster was judged.
    pub(super) judged: u32,
    /// Number of clusters that ran to their end.
    pub(super) lives: u32,
}

impl Ledger {
    /// Plans this number of crashes and power losses.
    pub(super) fn new(points: Vec<Point>, crashes: u32, power_losses: u32, seed: u64) -> Self {
        Self {
            tallies: vec![Tally::default(); points.len()],
            points,
            membership_changes: (0, 0),
            changes: Default::default(),
            power_losses_of_all: 0,
            planned: (crashes, power_losses),
            assigned: (0, 0),
            next_points: Vec::new(),
            draws: ChaCha8Rng::seed_from_u64(seed),
            acked: 0,
            unknown: 0,
            allowed_to_users: 0,
            refused_to_users: 0,
            judged: 0,
            lives: 0,
        }
    }

    /// Plans this number of membership changes, and nothing else.
    pub(super) fn of_changes(points: Vec<Point>, membership_changes: u32, seed: u64) -> Self {
        Self { membership_changes: (membership_changes, 0), ..Self::new(points, 0, 0, seed) }
    }

    /// Whether the trial consists of membership changes.
    pub(super) fn changes_members(&self) -> bool {
        self.membership_changes.0 > 0
    }

    /// Assigns another membership change. Returns false if all planned changes are assigned.
    pub(super) fn assign_change(&mut self) -> bool {
        let (planned, assigned) = &mut self.membership_changes;
        let has_more = assigned < planned;
        *assigned += u32::from(has_more);
        has_more
    }

    /// Draws a failpoint that a change passes, from the proposal to the write to disk.
    pub(super) fn draw_change_point(&mut self) -> usize {
        let is_passed = |point_index: &usize| {
            matches!(self.points[*point_index].stage, Stage::Run | Stage::Change)
        };
        let all: Vec<usize> = (0..self.points.len()).filter(is_passed).collect();
        // Only few failpoints are reached only during changes. In half of the cases, one of these
        // is drawn.
        let only_changes: Vec<usize> = all
            .iter()
            .copied()
            .filter(|point_index| self.is_reached_only_by_changes(*point_index))
            .collect();
        let points =
            if !only_changes.is_empty() && self.draws.random() { &only_changes } else { &all };
        points[self.draws.random_range(0..points.len())]
    }

    pub(super) fn is_reached_only_by_changes(&self, point_index: usize) -> bool {
        self.points[point_index].stage == Stage::Change
    }

    /// Counts a change, and how a member ended at the failpoint during it. If no member reached the
    /// failpoint, the change is assigned again.
    pub(super) fn count_change(
        &mut self,
        change: Change,
        point_index: usize,
        acknowledged: bool,
        how: Option<EndKind>,
    ) {
        let changes = &mut self.changes[change.kind()];
        match acknowledged {
            true => changes.acknowledged += 1,
            false => changes.unacknowledged += 1,
        }
        match how {
            Some(EndKind::Crash) => {
                changes.crashes += 1;
                self.tallies[point_index].crashes += 1;
            }
            Some(EndKind::PowerLoss(_)) => {
                changes.power_losses += 1;
                self.tallies[point_index].power_losses += 1;
            }
            None => self.membership_changes.1 -= 1,
        }
    }

    pub(super) fn point(&self, point_index: usize) -> &Point {
        &self.points[point_index]
    }

    /// The failpoints of a first start, in the program's order.
    pub(super) fn first_start_points(&self) -> Vec<usize> {
        let is_first_start =
            |point_index: &usize| self.points[*point_index].stage == Stage::FirstStart;
        (0..self.points.len()).filter(is_first_start).collect()
    }

    /// Numbers of crashes and power losses so far.
    pub(super) fn done(&self) -> (u32, u32) {
        let crashes = self.tallies.iter().map(|tally| tally.crashes).sum();
        let power_losses: u32 = self.tallies.iter().map(|tally| tally.power_losses).sum();
        (crashes, power_losses + self.power_losses_of_all)
    }

    /// Assigns the next end of a member to a cluster of this size. The cluster must report it with
    /// one of the `count` functions. `None` if all work is done or assigned.
    pub(super) fn assign(&mut self, members: u8) -> Option<PlannedEnd> {
        let done = self.done();
        let remaining =
            |planned: u32, done: u32, assigned: u32| planned.saturating_sub(done + assigned);
        let crashes = remaining(self.planned.0, done.0, self.assigned.0);
        let losses = remaining(self.planned.1, done.1, self.assigned.1);
        if crashes + losses == 0 {
            // Every failpoint must be reached, even if this takes more crashes than planned.
            return self.assign_missing();
        }
        let point_index = self.draw_point();
        let how = self.draw_kind(crashes, losses);
        // A power loss of all members counts once for each member, so it is drawn less often.
        let all_members = how != EndKind::Crash
            && losses >= u32::from(members)
            && self.draws.random_ratio(1, 3 * u32::from(members));
        self.add_assigned(how, if all_members { u32::from(members) } else { 1 });
        Some(PlannedEnd { point_index, how, all_members })
    }

    /// Assigns a crash at a failpoint that no process has reached yet.
    fn assign_missing(&mut self) -> Option<PlannedEnd> {
        let missing = (0..self.points.len()).find(|point_index| self.is_missing(*point_index))?;
        self.tallies[missing].missing_assigned = true;
        self.add_assigned(EndKind::Crash, 1);
        Some(PlannedEnd { point_index: missing, how: EndKind::Crash, all_members: false })
    }

    /// Whether a cluster should try to reach this failpoint: no process has ended there, no cluster
    /// is trying it, and there were not too many attempts.
    fn is_missing(&self, point_index: usize) -> bool {
        if self.changes_members() {
            return false;
        }
        let Tally { crashes, power_losses, misses, missing_assigned } = self.tallies[point_index];
        crashes + power_losses == 0
            && misses < MAX_MISSES
            && !missing_assigned
            && self.points[point_index].stage != Stage::FirstStart
    }

    /// Assigns an end at a first start: a crash or a power loss, in the planned proportion.
    pub(super) fn assign_first_start(&mut self) -> EndKind {
        let (crashes, losses) = self.planned;
        let how = self.draw_kind(crashes.max(1), losses);
        self.add_assigned(how, 1);
        how
    }

    fn draw_point(&mut self) -> usize {
        if self.next_points.is_empty() {
            let points = &self.points;
            self.next_points = (0..points.len())
                .filter(|point_index| points[*point_index].stage != Stage::FirstStart)
                .collect();
            self.next_points.shuffle(&mut self.draws);
        }
        self.next_points.pop().expect("the program has failpoints that a running member reaches")
    }

    fn draw_kind(&mut self, crashes: u32, losses: u32) -> EndKind {
        if self.draws.random_range(0..crashes + losses) < crashes {
            EndKind::Crash
        } else {
            EndKind::PowerLoss(self.draws.random_range(1..u64::MAX))
        }
    }

    fn add_assigned(&mut self, how: EndKind, count: u32) {
        match how {
            EndKind::Crash => self.assigned.0 += count,
            EndKind::PowerLoss(_) => self.assigned.1 += count,
        }
    }

    fn remove_assigned(&mut self, how: EndKind, count: u32) {
        match how {
            EndKind::Crash => self.assigned.0 -= count,
            EndKind::PowerLoss(_) => self.assigned.1 -= count,
        }
    }

    /// Counts an assigned end at this failpoint.
    pub(super) fn count_end(&mut self, point_index: usize, how: EndKind) {
        self.remove_assigned(how, 1);
        match how {
            EndKind::Crash => self.tallies[point_index].crashes += 1,
            EndKind::PowerLoss(_) => self.tallies[point_index].power_losses += 1,
        }
    }

    /// Draws a failpoint that a running member passes many times a second.
    pub(super) fn draw_frequent_point(&mut self) -> usize {
        let running: Vec<usize> = (0..self.points.len())
            .filter(|point_index| self.points[*point_index].stage == Stage::Run)
            .collect();
        running[self.draws.random_range(0..running.len())]
    }

    /// Whether there is work for another cluster.
    pub(super) fn has_work(&self) -> bool {
        let (done, assigned, planned) = (self.done(), self.assigned, self.planned);
        if self.changes_members() {
            return self.membership_changes.1 < self.membership_changes.0;
        }
        done.0 + assigned.0 < planned.0
            || done.1 + assigned.1 < planned.1
            || (0..self.points.len()).any(|point_index| self.is_missing(point_index))
    }

    /// Counts a crash at this failpoint that was only needed to reach another failpoint.
    pub(super) fn count_extra_crash(&mut self, point_index: usize) {
        self.tallies[point_index].crashes += 1;
    }

    /// Counts an assigned power loss of all members.
    pub(super) fn count_power_loss_of_all(&mut self, members: u8, how: EndKind) {
        self.remove_assigned(how, u32::from(members));
        self.power_losses_of_all += u32::from(members);
    }

    /// Counts an assigned end whose failpoint was not reached. The end is assigned again.
    pub(super) fn count_miss(&mut self, point_index: usize, how: EndKind) {
        self.remove_assigned(how, 1);
        self.tallies[point_index].misses += 1;
        self.tallies[point_index].missing_assigned = false;
    }

    /// Failpoints at which no process ever ended.
    pub(super) fn missed(&self) -> Vec<&str> {
        if self.changes_members() {
            return Vec::new();
        }
        let never = |tally: &Tally| tally.crashes + tally.power_losses == 0;
        let missed = self.points.iter().zip(&self.tallies).filter(|(_, tally)| never(tally));
        missed.map(|(point, _)| point.name.as_str()).collect()
    }

    /// Writes the progress in one line.
    pub(super) fn progress(&self, elapsed: Duration) -> String {
        if self.changes_members() {
            let ((planned, assigned), (crashes, losses)) = (self.membership_changes, self.done());
            return format!(
                "{assigned}/{planned} changes, {crashes} crashes, {losses} power losses, {} \
                 acknowledged, {} judged, {:.0} s",
                self.acked,
                self.judged,
                elapsed.as_secs_f64()
            );
        }
        let (crashes, losses) = self.done();
        let (planned_crashes, planned_losses) = self.planned;
        let progress = f64::from(crashes.min(planned_crashes) + losses.min(planned_losses))
            / f64::from((planned_crashes + planned_losses).max(1));
        let seconds = elapsed.as_secs_f64();
        let remaining = if progress > 0.0 { seconds / progress - seconds } else { 0.0 };
        format!(
            "{crashes}/{planned_crashes} crashes, {losses}/{planned_losses} power losses, {} \
             acknowledged, {} judged, {seconds:.0} s, about {remaining:.0} s left",
            self.acked, self.judged
        )
    }

    /// Writes the counters of every failpoint, and the sums.
    pub(super) fn report(&self, elapsed: Duration) -> String {
        let mut text = format!("{:<32}{:>8}{:>13}\n", "failpoint", "crashes", "power losses");
        let mut line = |name: &str, crashes: u32, losses: u32| {
            // Writing to a string cannot fail.
            writeln!(text, "{name:<32}{crashes:>8}{losses:>13}").ok();
        };
        for (point, tally) in self.points.iter().zip(&self.tallies) {
            line(&point.name, tally.crashes, tally.power_losses);
        }
        line("(all members at once)", 0, self.power_losses_of_all);
        let (crashes, losses) = self.done();
        line("in all", crashes, losses);
        if self.changes_members() {
            writeln!(
                text,
                "\n{:<32}{:>8}{:>13}{:>9}{:>14}",
                "change", "done", "not answered", "crashes", "power losses"
            )
            .ok();
            for (name, changes) in Change::NAMES.iter().zip(&self.changes) {
                let Changes { acknowledged, unacknowledged, crashes, power_losses } = changes;
                writeln!(
                    text,
                    "{name:<32}{acknowledged:>8}{unacknowledged:>13}{crashes:>9}{power_losses:>14}"
                )
                .ok();
            }
        }
        let (allowed, refused) = (self.allowed_to_users, self.refused_to_users);
        if allowed + refused > 0 {
            writeln!(text, "{allowed} calls of users allowed, {refused} refused").ok();
        }
        let Self { acked, unknown, judged, lives, .. } = self;
        write!(
            text,
            "{lives} clusters, judged {judged} times, {acked} writes acknowledged, \
             {unknown} unknown, {:.0} s",
            elapsed.as_secs_f64()
        )
        .ok();
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ledger(crashes: u32, losses: u32) -> Ledger {
        let point = |name: &str, stage| Point { name: name.into(), stage };
        let points = vec![
            point("a", Stage::Run),
            point("b", Stage::Start),
            point("first", Stage::FirstStart),
        ];
        Ledger::new(points, crashes, losses, 7)
    }

    #[test]
    fn an_end_that_did_not_reach_its_failpoint_is_assigned_again() {
        let mut ledger = ledger(5, 3);
        let mut crashes = 0;
        let mut failed_once = false;
        while let Some(planned) = ledger.assign(3) {
            assert!(ledger.point(planned.point_index).stage != Stage::FirstStart);
            if !failed_once {
                failed_once = true;
                ledger.count_miss(planned.point_index, planned.how);
                continue;
            }
            match (planned.all_members, planned.how) {
                (true, how) => ledger.count_power_loss_of_all(3, how),
                (false, how) => ledger.count_end(planned.point_index, how),
            }
            crashes += u32::from(planned.how == EndKind::Crash);
        }
        assert_eq!(ledger.done(), (5, 3));
        assert_eq!(crashes, 5);
        assert_eq!(ledger.missed(), ["first"]);
        assert!(ledger.report(Duration::from_secs(1)).contains("in all"));
    }

    #[test]
    fn an_unreached_failpoint_is_tried_a_limited_number_of_times() {
        let mut ledger = ledger(0, 0);
        let mut assigned = 0;
        while let Some(planned) = ledger.assign(3) {
            assigned += 1;
            match ledger.point(planned.point_index).name.as_str() {
                "a" => ledger.count_end(planned.point_index, planned.how),
                _ => ledger.count_miss(planned.point_index, planned.how),
            }
        }
        assert_eq!(assigned, 1 + MAX_MISSES);
        assert_eq!(ledger.missed(), ["b", "first"]);
    }
}
