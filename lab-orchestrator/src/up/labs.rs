//! The labs of one `raft-lab up`: starts them when the page asks, shows one of them, and ends them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use futures_util::future::OptionFuture;
use lab_check::convergence;
use lab_protocol::Authentication;
use lab_protocol::state::{LabState, ScenarioSummary};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::console::{describe_lab, print_other_lab, print_start, say, this_program};
use super::free;
use super::hosted::HostedLab;
use super::options::UpOptions;
use super::play::{LoadedScenario, assist_without_page};
use crate::cli::draw_seed;
use crate::handle::LabHandle;
use crate::http::{
    Achieved, OpenPages, ProgressFile, RunRefusal, RunRequest, ServedRun, WantedRun,
};
use crate::scenario;
use crate::session::{UnexpectedExit, failed_start};
use crate::supervisor::{ApiAccess, LabDirectory, RunningLab, has_cluster};

/// Time for the cluster to become ready for the user's command.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// The free lab, and at most one temporary lab: that of a scenario, or the secured lab. If there is
/// such a lab, the page shows it.
#[derive(Debug)]
pub(super) struct Labs {
    starter: Starter,
    free: Option<HostedLab>,
    scenario: Option<ScenarioLab>,
    secured: Option<HostedLab>,
    shown: watch::Sender<ServedRun>,
    /// A failure of the shown lab ends the command. This holds until the page chooses another lab.
    is_first: bool,
    /// The first lab resumes a cluster.
    is_resumed: bool,
    /// Earlier temporary labs that are ending.
    ending: JoinSet<Result<()>>,
    console: JoinSet<!>,
}

/// The settings with which labs are started.
#[derive(Debug)]
struct Starter {
    options: UpOptions,
    api: ApiAccess,
    /// Folder for the recordings.
    runs: Option<PathBuf>,
}

/// The lab of one run of a lesson or drill.
#[derive(Debug)]
struct ScenarioLab {
    hosted: HostedLab,
    loaded: LoadedScenario,
    seed: u64,
    summary: watch::Sender<ScenarioSummary>,
}

impl Labs {
    /// Starts the first lab. Its workload or scenario waits for [`Self::begin_first`].
    pub(super) async fn start(options: UpOptions, api: ApiAccess) -> Result<Self> {
        let load = |file| LoadedScenario::from_file(file, options.security);
        let loaded = options.file.as_ref().map(load).transpose()?;
        let is_resumed =
            loaded.is_none() && !options.fresh && options.dir.as_deref().is_some_and(has_cluster);
        if let (Some(_), Some(dir)) = (&loaded, &options.dir) {
            // Mark the directory as a lab's, or the free lab would refuse it because of `runs`.
            LabDirectory::open(Some(dir), false).context("open the free lab's directory")?;
            let dir = dir.display();
            say(&format!("the scenario has a temporary cluster; {dir} is for the free lab"));
        }
        let runs = options.runs.clone().or(options.dir.as_ref().map(|dir| dir.join("runs")));
        let starter = Starter { options, api, runs };
        let (served, free, scenario) = match loaded {
            Some(loaded) => {
                let scenario = starter.start_scenario(loaded).await?;
                (scenario.served(), None, Some(scenario))
            }
            None => {
                let free = starter.start_free().await?;
                (free.served(), Some(free), None)
            }
        };
        Ok(Self {
            starter,
            free,
            scenario,
            secured: None,
            shown: watch::Sender::new(served),
            is_first: true,
            is_resumed,
            ending: JoinSet::new(),
            console: JoinSet::new(),
        })
    }

    /// The run that the page shows, now and later.
    pub(super) fn shown_run(&self) -> watch::Receiver<ServedRun> {
        self.shown.subscribe()
    }

    /// The lab that the page shows.
    pub(super) fn shown(&self) -> &HostedLab {
        let scenario = self.scenario.as_ref().map(|scenario| &scenario.hosted);
        scenario.or(self.secured.as_ref()).or(self.free.as_ref()).expect("one lab always runs")
    }

    /// Prints how the first lab's members start, until there is a leader or the deadline has passed.
    pub(super) async fn wait_for_first_start(&self, began: Instant) -> Result<()> {
        let first = self.shown();
        say(&describe_lab(&first.lab));
        // With members that do not run, the cluster may have no leader.
        if self.scenario.as_ref().is_some_and(|it| !it.loaded.scenario.cluster.hold_back.is_empty())
        {
            return Ok(());
        }
        let none = BTreeSet::new();
        tokio::select! {
            started = print_start(first.handle(), began) => started,
            // If the members of an old cluster do not start, the user can repair them on the page,
            // so the lab keeps running. In a new cluster there is nothing to repair.
            exit = failed_start(first.handle(), &none), if !self.is_resumed => Err(start_error(&exit)),
        }
    }

    /// Waits until all members of the first lab follow one leader, and its users exist.
    pub(super) async fn wait_until_ready(&self) -> Result<()> {
        let handle = self.shown().handle();
        let ready = async {
            let mut follower = handle.journal().follow(0);
            let is_ready = |state: &LabState| {
                convergence::converged(state) && state.authentication != Authentication::Planned
            };
            while !handle.journal().with_state(is_ready) {
                follower.next(1_000).await.context("watch the start")?;
            }
            Ok(())
        };
        let none = BTreeSet::new();
        tokio::select! {
            ready = timeout(READY_DEADLINE, ready) => ready.unwrap_or_else(|_| {
                let members = handle.journal().with_state(convergence::describe);
                Err(anyhow!("start the cluster within {} s: {members}", READY_DEADLINE.as_secs()))
            }),
            exit = failed_start(handle, &none) => Err(start_error(&exit)),
        }
    }

    /// Begins the first lab's backups, and its workload or scenario.
    pub(super) async fn begin_first(&mut self, pages: OpenPages) -> Result<()> {
        self.shown().performer.begin();
        self.shown().begin_backups(self.starter.options.backups).await?;
        let shown = self.shown_run();
        match &mut self.scenario {
            None => self.begin_free(),
            Some(lab) => {
                lab.begin();
                // Otherwise the console is not read: that would stop a shell's background job.
                if lab.loaded.scenario.drill.is_some() {
                    let has_questions = lab.loaded.scenario.learn.is_some();
                    self.console.spawn(assist_without_page(shown, pages, has_questions));
                }
            }
        }
        Ok(())
    }

    /// Starts and shows the labs that the page asks for, until a signal.
    ///
    /// # Errors
    /// The first lab has failed.
    pub(super) async fn serve(
        &mut self,
        requests: &mut mpsc::Receiver<RunRequest>,
        interrupted: &CancellationToken,
    ) -> Result<()> {
        loop {
            let scenario = self.scenario.as_mut().map(|scenario| &mut scenario.hosted);
            let shown = scenario
                .or(self.secured.as_mut())
                .or(self.free.as_mut())
                .expect("one lab always runs");
            let result = tokio::select! {
                () = interrupted.cancelled() => return Ok(()),
                Some(RunRequest { wanted, reply }) = requests.recv() => {
                    let result = match wanted {
                        WantedRun::Scenario(name) => self.show_scenario(&name).await,
                        WantedRun::FreeLab => self.show_free().await.map_err(|it| failure(&it)),
                        WantedRun::SecuredLab => self.show_secured().await.map_err(|it| failure(&it)),
                    };
                    reply.send(result).ok(); // The page may have left.
                    continue;
                }
                Some(result) = shown.activity.join_next() => result,
                Some(result) = self.ending.join_next() => result,
            };
            match result.context("run the lab").and_then(|result| result) {
                Ok(()) => {}
                Err(error) if self.is_first => return Err(error),
                Err(error) => say(&format!("failed to {error:#}")),
            }
        }
    }

    /// Starts a new run of a scenario and shows it. If this fails, the shown lab stays.
    async fn show_scenario(&mut self, name: &str) -> Result<(), RunRefusal> {
        let own_file = self.starter.options.file.as_ref().filter(|file| file.has_name(name));
        let loaded = match own_file {
            Some(file) => LoadedScenario::from_file(file, self.starter.options.security).map(Some),
            None => LoadedScenario::from_course(name),
        };
        let loaded = loaded.map_err(|error| failure(&error))?.ok_or(RunRefusal::Unknown)?;
        let backups = own_file.and(self.starter.options.backups);
        // At most one old lab is ending at a time, however fast the requests come.
        self.wait_for_ending().await;
        let mut lab = self.starter.start_scenario(loaded).await.map_err(|error| failure(&error))?;
        if let Err(error) = lab.hosted.begin_backups(backups).await {
            say(&format!("failed to {error:#}"));
        }
        print_other_lab(name, &lab.hosted.lab, &lab.hosted.token_file);
        lab.begin();
        self.show(Some(lab), None);
        Ok(())
    }

    /// Shows the secured lab. Starts a new one unless it is shown already.
    async fn show_secured(&mut self) -> Result<()> {
        if self.secured.is_some() {
            return Ok(());
        }
        self.wait_for_ending().await;
        let Starter { options, api, runs } = &self.starter;
        let mut lab = HostedLab::start(free::secured_plan(options)?, api, runs.as_deref()).await?;
        print_other_lab("the secured lab", &lab.lab, &lab.token_file);
        if let Some(clients) = options.clients.clone() {
            let shown = self.shown_run();
            lab.begin(async move |handle| {
                free::run_clients(&handle, &shown, &clients, false).await
            });
        }
        self.show(None, Some(lab));
        Ok(())
    }

    /// Shows the free lab. Starts it if it does not run yet.
    async fn show_free(&mut self) -> Result<()> {
        if self.scenario.is_none() && self.secured.is_none() {
            return Ok(());
        }
        if self.free.is_none() {
            let free = self.free.insert(self.starter.start_free().await?);
            if let Err(error) = free.begin_backups(self.starter.options.backups).await {
                say(&format!("failed to {error:#}"));
            }
            self.is_first = false;
            self.begin_free();
        }
        self.show(None, None);
        print_other_lab("the free lab", &self.shown().lab, &self.shown().token_file);
        Ok(())
    }

    /// Shows one of these labs, or else the free lab. Ends the previous temporary lab.
    fn show(&mut self, scenario: Option<ScenarioLab>, secured: Option<HostedLab>) {
        self.is_first = false;
        let previous = std::mem::replace(&mut self.scenario, scenario).map(|it| it.hosted);
        let previous = previous.or(std::mem::replace(&mut self.secured, secured));
        let served = match &self.scenario {
            Some(scenario) => scenario.served(),
            None => self.shown().served(),
        };
        self.shown().performer.begin();
        self.shown.send_replace(served);
        if let Some(free) = &self.free {
            let is_hidden = self.scenario.is_some() || self.secured.is_some();
            RunningLab::set_hidden(free.lab.directory(), is_hidden);
        }
        if let Some(previous) = previous {
            self.ending.spawn(previous.end());
        }
    }

    fn begin_free(&mut self) {
        let shown = self.shown_run();
        let clients = self.starter.options.clients.clone();
        let (is_first, must_start) = (self.is_first, self.is_first && !self.is_resumed);
        let Some(free) = &mut self.free else { return };
        free.begin(async move |handle| {
            let none = BTreeSet::new();
            // The command has already waited for the leader of the first lab.
            let run = clients.as_ref().map(|it| free::run_clients(&handle, &shown, it, is_first));
            tokio::select! {
                Some(never) = OptionFuture::from(run) => never,
                exit = failed_start(&handle, &none), if must_start => Err(start_error(&exit)),
                else => Ok(()),
            }
        });
    }

    async fn wait_for_ending(&mut self) {
        while let Some(ended) = self.ending.join_next().await {
            if let Ok(Err(error)) = ended {
                say(&format!("failed to {error:#}"));
            }
        }
    }

    /// Ends all labs at the same time.
    ///
    /// # Errors
    /// A recording is incomplete.
    pub(super) async fn end(mut self) -> Result<()> {
        self.console.shutdown().await;
        let directory = self.free.as_ref().map(|free| free.lab.directory());
        let kept = directory.filter(|it| !it.is_temporary()).map(|it| it.root().to_owned());
        let scenario = self.scenario.map(|scenario| scenario.hosted);
        for lab in [self.free, scenario, self.secured].into_iter().flatten() {
            self.ending.spawn(lab.end());
        }
        let results = self.ending.join_all().await;
        if let Some(kept) = kept {
            let resume = this_program("up --dir", &kept);
            say(&format!("the cluster is kept in {}; `{resume}` resumes it", kept.display()));
        }
        results.into_iter().collect()
    }
}

impl Starter {
    async fn start_free(&self) -> Result<HostedLab> {
        HostedLab::start(free::plan(&self.options)?, &self.api, self.runs.as_deref()).await
    }

    async fn start_scenario(&self, loaded: LoadedScenario) -> Result<ScenarioLab> {
        anyhow::ensure!(
            loaded.scenario.programs.is_empty(),
            "start the scenario: it has programs, which only `raft-lab run --allow-programs` starts"
        );
        let seed = self.options.seed.or(loaded.scenario.seed).unwrap_or_else(draw_seed);
        let plan = scenario::plan(&self.options.node, &loaded.scenario, seed)?;
        let hosted = HostedLab::start(plan, &self.api, self.runs.as_deref()).await?;
        let summary = watch::Sender::new(loaded.summary.clone());
        Ok(ScenarioLab { hosted, loaded, seed, summary })
    }
}

impl ScenarioLab {
    fn served(&self) -> ServedRun {
        let scenario = Some(self.summary.subscribe());
        ServedRun { scenario, ..self.hosted.served() }
    }

    /// Begins to perform the scenario. At its end, the summary gets the result.
    fn begin(&mut self) {
        let (loaded, seed, summary) = (self.loaded.clone(), self.seed, self.summary.clone());
        self.hosted.begin(async move |handle| {
            let hold_back = scenario::held_back(&loaded.scenario);
            let publish = |result| summary.send_modify(|summary| summary.result = Some(result));
            let judged = |verdict| {
                save_win(&handle, &loaded.summary.name);
                publish(Ok(verdict));
            };
            let result = tokio::select! {
                result = loaded.perform(&handle, seed, judged) => result,
                exit = failed_start(&handle, &hold_back) => Err(start_error(&exit)),
            };
            result.inspect_err(|error| publish(Err(format!("failed to {error:#}"))))
        });
    }
}

/// Adds a drill that was won to the user's progress, also if no page shows its end. Blocks.
fn save_win(handle: &LabHandle, name: &str) {
    let score = handle.journal().with_state(|state| state.drill.as_ref()?.score.clone());
    if let Some(score) = score.filter(|score| score.won)
        && let Err(error) =
            ProgressFile::of_user().save(name, Achieved { score: score.points, of: 100 })
    {
        tracing::warn!(%error, "cannot keep the progress");
    }
}

fn start_error(exit: &UnexpectedExit) -> anyhow::Error {
    anyhow!(exit.full_description()).context("start the members")
}

fn failure(error: &anyhow::Error) -> RunRefusal {
    RunRefusal::Failed(format!("failed to {error:#}"))
}
