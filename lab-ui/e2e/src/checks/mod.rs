//! The list of all checks. Each check uses the page in a real browser.

mod branches;
mod class;
mod drill;
mod faults;
mod frames;
mod injected;
mod language;
mod lesson;
mod members;
mod recording;
mod recovery;
mod replayed;
mod same_runs;
mod screenshots;
mod security;
mod shared;
mod simulated;
mod site_drills;
mod static_files;
mod step;
mod time;
mod twins;
mod visible_controls;
mod workload;

use anyhow::Result;
use futures_util::future::LocalBoxFuture;

use crate::Environment;

/// A check of the page.
pub(crate) struct Check {
    /// Name of the check on the command line.
    pub(crate) name: &'static str,
    /// Description of the tested behaviour, for the output.
    pub(crate) description: &'static str,
    /// Function that performs the check.
    pub(crate) run: for<'a> fn(&'a Environment) -> LocalBoxFuture<'a, Result<()>>,
}

/// The checks of every test run, in the order in which they run.
pub(crate) const CHECKS: &[Check] = &[
    Check {
        name: "leader",
        description: "the page shows one leader and two followers",
        run: |environment| Box::pin(faults::leader(environment)),
    },
    Check {
        name: "seats",
        description: "the members' buttons never overlap, not even while the page loads",
        run: |environment| Box::pin(faults::buttons_apart(environment)),
    },
    Check {
        name: "simulated",
        description: "static files show a simulated lab without a server; a crash is survived",
        run: |environment| Box::pin(simulated::simulated(environment)),
    },
    Check {
        name: "past",
        description: "the page shows earlier moments of real members as they were live",
        run: |environment| Box::pin(time::past(environment)),
    },
    Check {
        name: "branches",
        description: "a branch repeats the original until it gets a command; both are kept",
        run: |environment| Box::pin(branches::branches(environment)),
    },
    Check {
        name: "same-runs",
        description: "ten random plans give the same events in the browser and natively",
        run: |environment| Box::pin(same_runs::same_runs(environment, 10)),
    },
    Check {
        name: "crash",
        description: "a click kills the leader, another leader is shown, restart brings it back",
        run: |environment| Box::pin(faults::crash(environment)),
    },
    Check {
        name: "language",
        description: "German is complete, a browser's translation breaks nothing, words explain themselves",
        run: |environment| Box::pin(language::language(environment)),
    },
    Check {
        name: "keyboard",
        description: "a follower is paused and resumed with the keyboard alone",
        run: |environment| Box::pin(faults::keyboard(environment)),
    },
    Check {
        name: "cut",
        description: "a click cuts a link, which then loses messages; another click heals it",
        run: |environment| Box::pin(faults::cut(environment)),
    },
    Check {
        name: "isolate",
        description: "an isolated leader steps down, and is a follower after *Undo all faults*",
        run: |environment| Box::pin(faults::isolate(environment)),
    },
    Check {
        name: "partition",
        description: "the editor splits the network, another leader is elected, undo heals it",
        run: |environment| Box::pin(faults::partition(environment)),
    },
    Check {
        name: "members-keys",
        description: "a learner is promoted and made leader, a member removed, by keyboard alone",
        run: |environment| Box::pin(members::keyboard(environment)),
    },
    Check {
        name: "paste",
        description: "two commands pasted into the terminal both run",
        run: |environment| Box::pin(recovery::paste(environment)),
    },
    Check {
        name: "drill",
        description: "a drill hides the cluster's state until it is won, with a hint and commands",
        run: |environment| Box::pin(drill::drill(environment)),
    },
    Check {
        name: "site-drill",
        description: "without a server, DR-02 is chosen from the list, lost, tried again and won",
        run: |environment| Box::pin(site_drills::two_disks(environment)),
    },
    Check {
        name: "chapter",
        description: "a lab in the text of a chapter starts on request and survives a crash",
        run: |environment| Box::pin(static_files::chapter(environment)),
    },
    Check {
        name: "offline",
        description: "lab, book and lessons work without their server, in the newest version",
        run: |environment| Box::pin(static_files::offline(environment)),
    },
    Check {
        name: "step",
        description: "while time stands still, only the granted ticks and messages happen",
        run: |environment| Box::pin(step::step(environment)),
    },
    Check {
        name: "lesson",
        description: "the first lesson is taken at four window sizes; progress survives a restart",
        run: |environment| Box::pin(lesson::lesson(environment)),
    },
    Check {
        name: "lesson-numbers",
        description: "a lesson that asks for numbers grades them by its run, and never as close",
        run: |environment| Box::pin(lesson::numbers(environment)),
    },
    Check {
        name: "class",
        description: "a viewer votes on the teacher's lesson; the votes are hidden until shown",
        run: |environment| Box::pin(class::class(environment)),
    },
    Check {
        name: "reload",
        description: "a reload in the middle of a fault loses nothing",
        run: |environment| Box::pin(faults::reload(environment)),
    },
    Check {
        name: "gap",
        description: "the pause of writes on the tape equals the journal's within 50 ms",
        run: |environment| Box::pin(workload::gap(environment)),
    },
    Check {
        name: "accounting",
        description: "every message is drawn, counted or left out, and none twice",
        run: |environment| Box::pin(workload::accounting(environment)),
    },
    Check {
        name: "sight",
        description: "what to do next is visible on small laptops, and *Split* after *Partition*",
        run: |environment| Box::pin(visible_controls::visible_controls(environment)),
    },
    Check {
        name: "headline",
        description: "the headline says that writes wait while two of three disks are stuck",
        run: |environment| Box::pin(visible_controls::headline(environment)),
    },
    Check {
        name: "looks",
        description: "light, dark and small windows: no accessibility violation, nothing cut off",
        run: |environment| Box::pin(screenshots::screenshots(environment)),
    },
    Check {
        name: "book",
        description: "the book opens without violating the lab's security policy",
        run: |environment| Box::pin(screenshots::book(environment)),
    },
    Check {
        name: "security",
        description: "another origin, a rebound Host and a socket without token are refused",
        run: |environment| Box::pin(security::security(environment)),
    },
];

/// Checks that take long or measure times. They run only if they are named, as `cargo gate` does.
pub(crate) const GATE_CHECKS: &[Check] = &[
    Check {
        name: "speed",
        description: "a simulated lab is paused, goes from event to event, and runs 50 times faster",
        run: |environment| Box::pin(time::speed(environment)),
    },
    Check {
        name: "past-simulated",
        description: "the page shows earlier moments of a simulated lab as they were live",
        run: |environment| Box::pin(time::past_simulated(environment)),
    },
    Check {
        name: "members",
        description: "a learner is promoted and made leader, a member removed; the quorum follows",
        run: |environment| Box::pin(members::mouse(environment)),
    },
    Check {
        name: "recovery",
        description: "two disks are destroyed, typed commands restore a snapshot with new ids",
        run: |environment| Box::pin(recovery::recovery(environment)),
    },
    Check {
        name: "injected",
        description: "every fault of the panel is injected, shown and lifted",
        run: |environment| Box::pin(injected::injected(environment)),
    },
    Check {
        name: "lesson-keys",
        description: "without a server, a lesson is taken, repeated and left in German by keyboard",
        run: |environment| Box::pin(lesson::by_keyboard(environment)),
    },
    Check {
        name: "replayed",
        description: "the replay of a run ends with the text that the page showed live",
        run: |environment| Box::pin(replayed::replayed(environment)),
    },
    Check {
        name: "twins",
        description: "an isolated leader steps down, but not in a twin without check-quorum",
        run: |environment| Box::pin(twins::twins(environment)),
    },
    Check {
        name: "site-drills",
        description: "without a server, every drill is lost and won",
        run: |environment| Box::pin(site_drills::every_drill(environment)),
    },
    Check {
        name: "site-scenarios",
        description: "without a server, scenarios run to their end",
        run: |environment| Box::pin(site_drills::scenarios(environment)),
    },
    Check {
        name: "first-lesson",
        description: "a leader's death is predicted, seen and explained within three minutes",
        run: |environment| Box::pin(lesson::first_lesson(environment)),
    },
    Check {
        name: "every-lesson",
        description: "without a server, every lesson is taken, repeated and left by pointer",
        run: |environment| Box::pin(lesson::every_lesson(environment)),
    },
    Check {
        name: "every-lesson-keys",
        description: "the same in German with the keyboard alone",
        run: |environment| Box::pin(lesson::every_lesson_by_keyboard(environment)),
    },
    Check {
        name: "first-leader",
        description: "a new browser shows a leader within two seconds, also on a phone",
        run: |environment| Box::pin(static_files::first_leader(environment)),
    },
    Check {
        name: "frames",
        description: "frame intervals and script time over 30 s under the default workload",
        run: |environment| Box::pin(frames::frames(environment)),
    },
    Check {
        name: "frames-simulated",
        description: "the same with five simulated members and 200 writes a second",
        run: |environment| Box::pin(frames::frames_simulated(environment)),
    },
    Check {
        name: "shared",
        description: "files and addresses of a split vote, a partition and truncated entries open",
        run: |environment| Box::pin(shared::shared(environment)),
    },
    Check {
        name: "recording",
        description: "a recording of real processes shows 20 moments as they were live",
        run: |environment| Box::pin(recording::recording(environment)),
    },
    Check {
        name: "long-run",
        description: "ten minutes back: the picture within 200 ms, a branch within 3 s",
        run: |environment| Box::pin(branches::long_run(environment)),
    },
    Check {
        name: "same-runs-200",
        description: "200 random plans give the same events in the browser and natively",
        run: |environment| Box::pin(same_runs::same_runs(environment, 200)),
    },
];
