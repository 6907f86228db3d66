//! Starts the runner, and shows why one of its tools does not run.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use client::{failure::Failure, secrets::read_json};
use contracts::{
    ids::SkillKey,
    operations::health::{ToolState, ToolStatus},
};
use terminal::screen::Screen;
use tokio::{
    process::Command,
    sync::{mpsc, watch},
    time::timeout,
};

use crate::{
    runner::{Report, STARTED},
    up::{
        Args, LocalControlPlane,
        bridges::RunningBridge,
        child::{ChildSpec, Children, current_executable},
        directory::Directory,
        project::{applied::Applied, selected_file},
        readiness::ReadinessCheck,
    },
    worker_login::WorkerLogin,
};

const NAME: &str = "runner";

/// How long the startup or an edit waits for the tools. Calls wait for one that takes longer.
const WAIT_MAX: Duration = Duration::from_secs(30);

const REPORTS_MAX: usize = 16;

pub struct LocalRunner<'a> {
    directory: &'a Directory,
    file: PathBuf,
    login: WorkerLogin,
    withholds_aws: bool,
    /// Those of `--bridge`. The project takes over their skills if it has the same names.
    bridges: Vec<RunningBridge>,
    screen: Screen,
    group: Mutex<Children>,
    report: watch::Sender<Option<Report>>,
}

impl<'a> LocalRunner<'a> {
    pub fn new(
        directory: &'a Directory,
        args: &Args,
        plane: &LocalControlPlane,
        children: &Children,
    ) -> Self {
        Self {
            directory,
            file: selected_file(args),
            login: WorkerLogin::of(&plane.context),
            withholds_aws: plane.withholds_aws,
            bridges: plane.bridges.clone(),
            screen: children.screen(),
            group: Mutex::new(children.new_group()),
            report: watch::Sender::new(None),
        }
    }

    /// Does nothing if it is running.
    pub(super) fn start(&self) -> Result<(), Failure> {
        let mut group = self.group();
        if !group.is_empty() {
            return Ok(());
        }
        self.directory.create_project()?;
        let program = current_executable()?;
        let file = self.file.clone();
        let state = self.directory.project_servers();
        let data = self.directory.root().to_owned();
        let login = self.login.clone();
        let withholds_aws = self.withholds_aws;
        let mut spec = ChildSpec::new(
            self.directory,
            NAME,
            ReadinessCheck::Logged(STARTED),
            move || {
                let mut command = Command::new(&program);
                command.args(["--json", "service", NAME]);
                command
                    .arg("--project")
                    .arg(&file)
                    .arg("--state")
                    .arg(&state)
                    .arg("--data")
                    .arg(&data);
                command.args(withholds_aws.then_some("--withhold-aws"));
                login.pass_to(&mut command);
                command
            },
        );
        let (sender, lines) = mpsc::channel(REPORTS_MAX);
        spec.reports = Some(sender);
        // It ends with the runner's supervisor, which owns the sender.
        tokio::spawn(receive(lines, self.report.clone(), self.screen));
        group.enable_restarts()?;
        group.start_other(spec);
        Ok(())
    }

    fn group(&self) -> MutexGuard<'_, Children> {
        self.group.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn applied_tools(&self) -> Vec<SkillKey> {
        if let Some(applied) = Applied::read(self.directory.root()) {
            return applied.record.tools.into_keys().collect();
        }
        // A release before 0.4.0, or a restore, leaves only the runner's state.
        let state = read_json(&self.directory.project_servers());
        let servers: BTreeMap<SkillKey, serde_json::Value> =
            state.ok().flatten().unwrap_or_default();
        servers.into_keys().collect()
    }

    /// Waits until the tools that are applied at `sequence` have started, or have failed to.
    pub(super) async fn run_applied(&self, sequence: u64) {
        let names = self.applied_tools();
        let is_replaced = |it: &&RunningBridge| it.skills.iter().any(|key| names.contains(key));
        for bridge in self.bridges.iter().filter(is_replaced) {
            bridge.stop.cancel();
        }
        if !names.is_empty()
            && let Err(failure) = self.start()
        {
            return self.screen.failure(&failure);
        }
        if !self.group().is_empty() {
            self.settle(sequence).await;
        }
    }

    /// Waits until the runner knows the catalog up to `sequence`, and no tool is starting.
    async fn settle(&self, sequence: u64) {
        let is_settled = |report: &Report| {
            let tools = &report.status.tools;
            let is_current = report.problem.is_some() || report.sequence >= Some(sequence);
            is_current && tools.values().all(|it| it.state != ToolState::Starting)
        };
        let mut reports = self.report.subscribe();
        let settled = reports.wait_for(|it| it.as_ref().is_some_and(is_settled));
        let is_late = timeout(WAIT_MAX, settled).await.is_err();
        let screen = self.screen;
        let report = self.report.borrow();
        if is_late
            && report
                .as_ref()
                .is_none_or(|it| it.sequence < Some(sequence))
        {
            let log = self.directory.log(NAME);
            screen.note(
                "warning",
                &format!(
                    "the tools have not started, and their calls wait: see {}",
                    log.display()
                ),
            );
        }
        for (name, tool) in report.iter().flat_map(|it| &it.status.tools) {
            let text = match tool.state {
                ToolState::Starting => {
                    Some(format!("`{name}` is still starting, and its calls wait"))
                }
                ToolState::Differs => tool.describe(name),
                ToolState::Running
                | ToolState::Standby
                | ToolState::Failed
                | ToolState::NeedsSignIn
                | ToolState::Changed
                | ToolState::NotInstalled => None,
            };
            if let Some(text) = text {
                screen.note("warning", &text);
            }
        }
    }

    pub async fn stop(self) {
        let group = self.group.into_inner();
        group.unwrap_or_else(PoisonError::into_inner).stop().await;
    }
}

/// Shows each new failure once.
async fn receive(
    mut lines: mpsc::Receiver<String>,
    latest: watch::Sender<Option<Report>>,
    screen: Screen,
) {
    let mut shown: BTreeMap<SkillKey, ToolStatus> = BTreeMap::new();
    let mut shown_problem = None;
    while let Some(line) = lines.recv().await {
        let Ok(report) = serde_json::from_str::<Report>(&line) else {
            continue;
        };
        if report.problem != shown_problem
            && let Some(problem) = &report.problem
        {
            screen.note(
                "warning",
                &format!("no tool of the project runs, because {problem}"),
            );
        }
        for (name, tool) in &report.status.tools {
            if tool.state.needs_attention()
                && tool.state != ToolState::Differs
                && shown.get(name) != Some(tool)
                && let Some(text) = tool.describe(name)
            {
                text.lines().for_each(|it| screen.note("warning", it));
            }
        }
        shown_problem.clone_from(&report.problem);
        shown.clone_from(&report.status.tools);
        latest.send_replace(Some(report));
    }
}
