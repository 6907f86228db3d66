//! Applies the project file at the start and after each edit.
//!
//! * `startup`: the check before the start
//! * [`pinning`]: lists the tools of new servers; [`sign_in`]: signs in to those that require it
//! * [`prepared`]: everything that an edit needs, checked before anything changes
//! * `confirmation`: asks a person before an edit loosens anything; `answer`: reads their answer in the terminal
//! * `request`: keeps a confirmation across a stop
//! * `branches`: the versions that were confirmed on other branches
//! * [`host`]: the local key and tokens; `relocation`: a project after a restore
//! * [`unavailable`]: the tools that failed at the first start
//! * `schedules`: those edited while `up` was stopped
//! * `watch`: detects edits; [`status`]: the outcome of the last one; `applied`: the last version that took effect

mod answer;
pub(super) mod applied;
mod branches;
mod confirmation;
pub mod host;
pub mod pinning;
pub mod prepared;
pub(super) mod relocation;
mod request;
pub(super) mod schedules;
pub mod sign_in;
mod startup;
pub mod status;
pub mod unavailable;
pub mod watch;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    path::{Path, PathBuf},
    time::Duration,
};

use client::{
    api::{Api, ApiTransport},
    failure::Failure,
};
use contracts::{
    bundle::Bundle,
    ids::ExecutionId,
    position::{Positions, StreamId},
    registry::Role,
};
use desktop::{configuration::Site, directories::Directories};
use project::{
    apply::Applier,
    changes::{self, Change, stranded},
    loaded::Project,
    plan::Plan,
    restrictions,
    workspace::{Location, Workspace},
};
use terminal::{screen::Screen, session::GlobalArgs};

pub use self::startup::Startup;
pub(super) use self::startup::selected_file;
use self::{
    applied::Applied,
    branches::{Branches, Version},
    confirmation::{Confirmations, Decision},
    host::LocalHost,
    prepared::Prepared,
    request::Request,
    startup::watched_paths,
    status::{State, Status},
    watch::Watch,
};
use super::{
    LocalControlPlane, directory::Directory, identities, runner::LocalRunner, services::Notifier,
};
use crate::{gateway_replica::Handle, local_clients::Clients};

const TOPIC: &str = "project";

/// The delay before an edit is applied again after the services were unavailable.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Whether an edit that loosens something may be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Consent {
    Given,
    Ask,
    /// The startup does not wait for a person.
    AskLater,
}

/// Why a valid edit was not applied.
enum Interruption {
    Postponed,
    Superseded,
    Declined(String),
    Failed(Failure),
}

impl<T: Into<Failure>> From<T> for Interruption {
    fn from(failure: T) -> Self {
        Self::Failed(failure.into())
    }
}

/// Returns the workspace that `up` creates.
pub fn new_workspace() -> Workspace {
    Workspace::new_local(&identities::DEFAULTS)
}

pub struct Reloader<'a> {
    file: PathBuf,
    directory: &'a Directory,
    screen: Screen,
    admin: Api,
    submitter: Api,
    confirmations: Confirmations,
    /// The request whose edit the last run did not finish.
    interrupted: Option<Request>,
    runner: &'a LocalRunner<'a>,
    gateway: Handle,
    watch: Watch,
    notifier: Notifier,
    /// The log position of the last change, which the next comparison must include.
    position: Option<Positions>,
    /// When to reload even if nothing has been edited.
    reload_after: Option<Duration>,
    /// Whether only the restrictions of the current edit are in effect.
    is_restricted: bool,
    /// Whether the active policy comes from another copy of the file.
    is_replaced: bool,
    /// The digest of the file when it was last read.
    text: Option<contracts::canonical::Digest>,
    /// Describes the tools that were set aside.
    unavailable: Vec<String>,
}

impl<'a> Reloader<'a> {
    pub fn new(
        startup: &Startup,
        directory: &'a Directory,
        plane: &LocalControlPlane,
        runner: &'a LocalRunner<'a>,
        screen: Screen,
    ) -> Result<Self, Failure> {
        let api = |role: Role| Api::new(&plane.context, role.as_str(), ApiTransport::Http);
        status::clear(directory);
        Ok(Self {
            file: startup.file.clone(),
            directory,
            screen,
            admin: api(Role::Admin)?,
            submitter: api(Role::Submitter)?,
            confirmations: Confirmations::new(api(Role::Submitter)?, api(Role::Approver)?, screen),
            interrupted: Request::read(directory.root()),
            runner,
            gateway: plane.gateway.clone(),
            watch: startup.watch.clone(),
            notifier: plane.notifier.clone(),
            position: None,
            reload_after: None,
            is_restricted: false,
            is_replaced: false,
            text: None,
            unavailable: Vec::new(),
        })
    }

    /// Applies the file unless it needs a confirmation. Otherwise, the tools of its last version are served.
    pub async fn start(&mut self, startup: Startup) -> Option<Plan> {
        let plan = self.reload(startup.checked, startup.consent).await;
        if plan.is_none() {
            self.run_applied().await;
        }
        plan
    }

    pub fn file(&self) -> Option<&Path> {
        Some(self.file.as_path()).filter(|it| it.exists())
    }

    pub async fn run(&mut self) -> Infallible {
        loop {
            match self.reload_after.take() {
                Some(delay) => tokio::time::sleep(delay).await,
                None => self.watch.changed().await,
            }
            if let Some(plan) = self.reload(None, Consent::Ask).await {
                let summary = if plan.changes.is_empty() {
                    "the file has no changes"
                } else {
                    "the edit is applied"
                };
                self.screen.note(TOPIC, summary);
            }
        }
    }

    pub fn stop(self) {
        status::clear(self.directory);
    }

    /// Waits until the tools and channels have started, or have failed to.
    async fn run_applied(&self) {
        let sequence = self
            .position
            .as_ref()
            .map_or(0, |it| it.get(StreamId::Catalogue));
        tokio::join!(
            self.gateway.catch_up(sequence),
            self.runner.run_applied(sequence)
        );
    }

    async fn reload(&mut self, checked: Option<Project>, consent: Consent) -> Option<Plan> {
        if checked.is_none() {
            self.watch.mark_seen();
        }
        if !self.file.exists() {
            if consent == Consent::Ask {
                let withdrawn = self.confirmations.withdraw().await;
                withdrawn.unwrap_or_else(|failure| self.screen.failure(&failure));
            }
            if !self.runner.applied_tools().is_empty() {
                self.report("the file is missing, so its last version stays in effect; `controlplane init` restores it");
            }
            return None;
        }
        match Box::pin(self.apply_file(checked, consent)).await {
            Ok(plan) => {
                self.is_restricted = false;
                self.save_status(State::Applied, &self.unavailable.join("\n"));
                for line in self.unavailable.iter().flat_map(|it| it.lines()) {
                    self.screen.note("warning", line);
                }
                return Some(plan);
            }
            Err(Interruption::Postponed | Interruption::Superseded) => {
                self.save_status(State::Reading, "");
                self.reload_after = Some(Duration::ZERO);
            }
            Err(Interruption::Declined(cause)) => {
                self.report(&format!(
                    "the edit is not applied ({cause}): revert it, or save it again"
                ));
            }
            Err(Interruption::Failed(failure)) => {
                if failure.is_outcome_unknown() {
                    self.reload_after = Some(RETRY_AFTER);
                }
                self.save_status(State::Failed, &failure.chain());
                self.screen.failure(&failure);
                self.screen
                    .note(TOPIC, &self.with_restrictions("the edit is not applied"));
            }
        }
        None
    }

    async fn apply_file(
        &mut self,
        checked: Option<Project>,
        consent: Consent,
    ) -> Result<Plan, Interruption> {
        self.is_restricted = false;
        self.confirmations.withdraw().await?;
        let mut project = checked.map_or_else(|| Project::load(&self.file), Ok)?;
        project.protect_secrets();
        self.text = Some(project.source.digest());
        if project.unavailable.is_empty() {
            self.watch.set_referenced(watched_paths(&project));
            unavailable::recall(&mut project, self.directory.root());
        }
        self.unavailable = unavailable::describe(&project);
        self.watch
            .set_code(project.function_directories().into_values().collect());
        let result = Box::pin(self.apply_project(&mut project, consent)).await;
        if matches!(result, Err(Interruption::Failed(_))) {
            self.restrict(&project).await;
        }
        result
    }

    /// Applies the restrictions of an edit whose other parts must wait.
    async fn restrict(&mut self, project: &Project) {
        if self.is_restricted {
            return;
        }
        let applied = async {
            let workspace = self.workspace().await?;
            let replaced = self.replaced(&workspace);
            // A copy that is merely outdated has no edit.
            if replaced
                .as_ref()
                .is_some_and(|it| it.has_content_of(project))
            {
                return Ok(false);
            }
            let project = Project {
                base: replaced.map(|it| it.record),
                ..project.clone()
            };
            restrictions::apply(&self.admin, &project, &workspace, &mut self.position).await
        };
        match applied.await {
            Ok(is_restricted) => self.is_restricted = is_restricted,
            Err(failure) => self.screen.note(
                "warning",
                &format!(
                    "cannot apply all of the edit's restrictions: {}",
                    failure.chain()
                ),
            ),
        }
    }

    /// Completes a message about an edit that is not applied.
    fn with_restrictions(&self, text: &str) -> String {
        if self.is_restricted {
            format!("{text}; {}", restrictions::IN_EFFECT)
        } else {
            text.to_owned()
        }
    }

    async fn apply_project(
        &mut self,
        project: &mut Project,
        mut consent: Consent,
    ) -> Result<Plan, Interruption> {
        // A sender who was removed loses access before the edit is confirmed.
        self.gateway.catch_up(0).await;
        let mut workspace = self.workspace().await?;
        let replaced = self.replaced(&workspace);
        self.is_replaced = replaced.is_some();
        if self.is_replaced && consent == Consent::Given {
            consent = Consent::AskLater;
        }
        let is_outdated = replaced.is_some_and(|it| it.has_content_of(project));
        // The first start of a project lists nothing.
        let mut is_listed = workspace.bundle.project.is_none() && consent != Consent::Ask;
        let undescribed = pinning::describe_edited_code(project, &workspace, self.screen).await;
        let mut approved = None;
        if project.unpinned().next().is_some() || !undescribed.is_empty() {
            self.restrict(project).await;
            // Pinning runs the server's command.
            let changes = changes::before_pinning(project, &workspace);
            approved = self.confirm(project, &changes, consent).await?;
            is_listed |= consent == Consent::Ask;
            consent = Consent::Given;
            // A sign-in can take minutes, and must not delay the next edit.
            let edits = self.watch.without_lock();
            let pinning = async {
                for directory in &undescribed {
                    pinning::describe_functions(directory, self.screen).await?;
                }
                pinning::pin(project, pinning::Which::Unpinned, self.screen).await
            };
            let pinned = tokio::select! {
                pinned = pinning => pinned,
                () = edits.changed() => return Err(Interruption::Superseded),
            };
            self.watch.mark_lock_seen();
            pinned?;
            workspace = self.refreshed(&workspace).await?;
        }
        let mut prepared = self.prepare(project, &workspace)?;
        // A confirmation applies the edit's restrictions first, so the later plan no longer has them.
        let version = Version::of(project, &prepared.plan);
        let undoes = is_outdated && !prepared.plan.changes.is_empty();
        let data = self.directory.root();
        if let Some(request) = approved {
            // The approval also covers what the servers have listed.
            Request::new(request, project, &prepared.plan.changes).save(data)?;
        }
        let branches = Branches::read(data);
        let is_known = !self.is_replaced
            && stranded(project, &workspace).is_empty()
            && branches.allows(&version);
        if (undoes || (prepared.plan.needs_confirmation() && !is_known))
            && consent != Consent::Given
        {
            self.restrict(project).await;
            self.confirm(project, &prepared.plan.changes, consent)
                .await?;
            is_listed = true;
            workspace = self.refreshed(&workspace).await?;
            let current = self.prepare(project, &workspace)?;
            if current.servers != prepared.servers {
                return Err(Interruption::Superseded);
            }
            prepared = current;
        }
        if !is_listed {
            self.list(&prepared.plan.changes);
        }
        let planned = &prepared.plan.bundle;
        Applied::save(data, project, planned, Some(&workspace.bundle))?;
        unavailable::save(project, data)?;
        self.apply(project, &workspace, &prepared).await?;
        Applied::save(data, project, planned, None)?;
        Request::remove(data);
        self.interrupted = None;
        branches.save(version, data)?;
        status::save_text(data, &project.source)?;
        relocation::finish(self.directory)?;
        // A lock file that another program has just replaced is not overwritten.
        if !self.watch.has_changed() && project.write_lock()? {
            self.watch.mark_lock_seen();
        }
        Ok(prepared.plan)
    }

    async fn workspace(&self) -> Result<Workspace, Failure> {
        Workspace::fetch(&self.admin, Location::Local, self.position.clone()).await
    }

    /// Fetches the workspace after a confirmation, which covers only the differences from the policy in `listed`.
    async fn refreshed(&self, listed: &Workspace) -> Result<Workspace, Interruption> {
        let current = self.workspace().await?;
        let [before, now] = [listed, &current].map(|it| Bundle {
            pending: None,
            places: BTreeMap::new(),
            ..it.bundle.clone()
        });
        if before != now {
            self.screen.note(
                TOPIC,
                "the policy has changed meanwhile, so the edit is compared again",
            );
            return Err(Interruption::Superseded);
        }
        Ok(current)
    }

    fn replaced(&self, workspace: &Workspace) -> Option<Applied> {
        Applied::if_replaced(self.directory.root(), &workspace.bundle)
    }

    fn prepare(&self, project: &Project, workspace: &Workspace) -> Result<Prepared, Failure> {
        Prepared::new(
            project,
            workspace,
            matches!(self.notifier, Notifier::Configured(_)),
        )
    }

    /// Returns the request that was approved, if one was needed.
    async fn confirm(
        &mut self,
        project: &Project,
        changes: &[Change],
        consent: Consent,
    ) -> Result<Option<ExecutionId>, Interruption> {
        match consent {
            Consent::Given => return Ok(None),
            Consent::AskLater => return Err(Interruption::Postponed),
            Consent::Ask => {}
        }
        self.list(changes);
        if let Some(earlier) = self.interrupted.take()
            && earlier.covers(project, changes)
            && self.confirmations.was_approved(earlier.execution).await?
        {
            self.screen
                .note(TOPIC, "this edit was confirmed before the last stop");
            self.is_restricted = false;
            return Ok(Some(earlier.execution));
        }
        if self.is_restricted {
            self.screen.note(TOPIC, restrictions::IN_EFFECT);
        }
        let mut detail = String::new();
        if self.is_replaced {
            self.screen.note("warning", applied::REPLACED);
            detail = format!("{}\n", applied::REPLACED);
        }
        if let Some(warning) = relocation::warning(self.directory)? {
            self.screen.note("warning", &warning);
        }
        let request = self.confirmations.request(&self.file, changes).await?;
        Request::new(request, project, changes).save(self.directory.root())?;
        self.save_status(
            State::Waiting,
            &format!(
                "{detail}confirm it with `controlplane approve {}`",
                request.short()
            ),
        );
        let decision = tokio::select! {
            decision = self.confirmations.decision(request) => decision?,
            () = self.watch.changed() => return Err(Interruption::Superseded),
        };
        match decision {
            Decision::Confirmed => {
                self.is_restricted = false;
                self.save_status(State::Reading, "");
                Ok(Some(request))
            }
            Decision::Declined(cause) => Err(Interruption::Declined(cause)),
        }
    }

    async fn apply(
        &mut self,
        project: &Project,
        workspace: &Workspace,
        prepared: &Prepared,
    ) -> Result<(), Failure> {
        project
            .require_values()
            .unwrap_or_else(|failure| self.screen.failure(&failure));
        let sign_ins = pinning::sign_in_warnings(project).await;
        for warning in prepared.plan.warnings.iter().chain(&sign_ins) {
            self.screen.note("warning", warning);
        }
        if matches!(self.notifier, Notifier::Absent) && !project.file.notifications.is_empty() {
            self.screen.note(
                "warning",
                "notifications are sent only after a restart of `up`",
            );
        }
        let clients = Clients::of(self.directory.root());
        let inherits = project.entries().any(|it| !it.tool.inherit.is_off());
        if inherits {
            clients.enable()?;
        }
        if !prepared.servers.is_empty() {
            // It starts while the tools are installed.
            self.runner.start()?;
        }
        let host = LocalHost {
            directory: self.directory,
            screen: self.screen,
        };
        let applier = Applier {
            project,
            plan: &prepared.plan,
            workspace,
            admin: &self.admin,
            scheduler: &self.submitter,
            host: &host,
            position: &mut self.position,
        };
        applier.run().await?;
        self.run_applied().await;
        if !inherits {
            clients.disable();
        }
        Ok(())
    }

    fn list(&self, changes: &[Change]) {
        for change in changes {
            self.screen.note(TOPIC, &change.text);
        }
    }

    fn report(&self, detail: &str) {
        self.save_status(State::Failed, detail);
        self.screen.note(TOPIC, &self.with_restrictions(detail));
    }

    fn save_status(&self, state: State, detail: &str) {
        let status = Status {
            file: absolute(&self.file),
            state,
            detail: detail.to_owned(),
        };
        if let Err(error) = status.write(self.directory, self.text, self.is_restricted) {
            self.screen.note("warning", &format!("{error:#}"));
        }
    }
}

/// Identifies a project file, even if it does not exist.
pub fn absolute(file: &Path) -> PathBuf {
    let directory = file.with_file_name(".").canonicalize().unwrap_or_default();
    directory.join(file.file_name().unwrap_or_default())
}

/// Describes the servers that this user's MCP clients use without the control plane. Empty if the file is invalid.
pub fn ungoverned_servers(file: &Path, global: &GlobalArgs) -> Vec<String> {
    let file = absolute(file);
    let directories = global.home().map(Directories::from_environment);
    let site = Site {
        root: file.parent().unwrap_or(&file),
        directories: directories.as_ref(),
    };
    project::clients::ungoverned(&file, site).unwrap_or_default()
}
