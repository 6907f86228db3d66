//! Requests to the control plane, and what hooks remember of its responses for the time that it is unreachable.

use std::{
    path::PathBuf,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use client::{api::Api, failure::Failure};
use contracts::{
    bundle::HookSettings,
    canonical::Digest,
    ids::SkillKey,
    ids::{PrincipalId, WorkspaceId},
    operations::action::ActionSummary,
    operations::{
        call::{AuthorizeInput, AuthorizeOutput, CallDecision, ReportInput, ReportOutput},
        execution::{CancelInput, WaitingFor},
        task::{ChangeOutput, ContinueInput, OpenInput, OpenOutput},
    },
    registry::OperationName,
    task::LIFETIME_MS_MAX,
};
use serde_json::Value;
use terminal::session::GlobalArgs;
use tokio::time::Instant;

use super::{
    Program, files, paths,
    preset::{POLICY_FILE, SKILL},
    session::SessionTask,
    tools::ACTIONS,
};

/// How long a request may take in addition to its wait for approval. The server responds within 10 s.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(12);

/// A failure that takes longer than this is remembered, so that the next calls are not delayed too.
const SLOW_FAILURE: Duration = Duration::from_secs(1);

/// How long calls that can run offline skip a control plane that was slow to fail.
const OUTAGE_MEMORY: Duration = Duration::from_mins(1);

const SETTINGS: &str = "settings.json";
const OUTAGE: &str = "outage.json";

pub struct Plane<'a> {
    /// Identifies the control plane, the workspace and the agent principal.
    pub id: String,
    global: &'a GlobalArgs,
    agent: PrincipalId,
    /// Created on first use. `up` removes its context while it is stopped, and results must be stored even then.
    host: OnceLock<Api>,
    directory: PathBuf,
    has_responded: AtomicBool,
}

impl<'a> Plane<'a> {
    pub fn new(
        global: &'a GlobalArgs,
        agent: PrincipalId,
        program: Program,
    ) -> Result<Self, Failure> {
        let workspace = global.selected_workspace().map(WorkspaceId::as_str);
        let context = global.context_file();
        // Both hooks must find the same session, even if their settings specify different principals.
        let owner = if program.runs_two_hooks() {
            program.name()
        } else {
            agent.to_string()
        };
        let id = format!(
            "{}\n{}\n{owner}",
            context.display(),
            workspace.unwrap_or_default()
        );
        let name = Digest::of(id.as_bytes()).to_string();
        Ok(Self {
            id,
            global,
            agent,
            host: OnceLock::new(),
            directory: cache_directory(global)?.join(name),
            has_responded: AtomicBool::new(false),
        })
    }

    pub async fn open_task(&self, request: &str) -> Result<SessionTask, Failure> {
        let input = OpenInput {
            agent_id: self.agent.clone(),
            request: request.to_owned(),
            end_user: None,
            confirm: None,
            steps: None,
            lifetime_ms: Some(LIFETIME_MS_MAX),
        };
        let request = self.host()?.call(OperationName::TaskOpen, &input);
        let opened: OpenOutput = self.observe(0, Box::pin(request)).await?;
        self.save_settings(opened.hook)?;
        Ok(SessionTask {
            id: opened.task_id,
            token: opened.token,
        })
    }

    pub async fn continue_task(&self, task: SessionTask, request: String) -> Result<(), Failure> {
        let input = ContinueInput {
            task_id: task.id,
            request,
            steps: None,
        };
        let request = self
            .host()?
            .call::<ChangeOutput>(OperationName::TaskContinue, &input);
        let result = self.observe(0, Box::pin(request)).await;
        if result.as_ref().is_err_and(is_locked_out) {
            self.suspend_offline_calls()?;
        }
        Ok(self.save_settings(result?.hook)?)
    }

    /// Lists the actions of one skill, or of all.
    pub async fn actions(&self, skill: Option<&SkillKey>) -> Result<Vec<ActionSummary>, Failure> {
        let filter = skill.map_or_else(
            || serde_json::json!({}),
            |it| serde_json::json!({ "skillKey": it }),
        );
        let request = client::calls::all_items(self.host()?, OperationName::ActionList, filter);
        self.observe(0, Box::pin(request)).await
    }

    /// Authorizes a call, and remembers the hook settings and any hold in the response.
    pub async fn authorize(
        &self,
        task: &SessionTask,
        input: &AuthorizeInput,
    ) -> Result<AuthorizeOutput, Failure> {
        let api = self.in_task(task)?;
        let request = api.call(OperationName::CallAuthorize, input);
        let output: AuthorizeOutput = self
            .observe(input.wait_ms.unwrap_or(0), Box::pin(request))
            .await?;
        self.save_settings(output.hook.clone())?;
        if output.is_held == Some(true) {
            self.suspend_offline_calls()?;
        } else if output.decision == CallDecision::Allowed {
            files::remove(&self.suspension_file(input.action.as_str()))?;
        }
        Ok(output)
    }

    pub async fn report(&self, task: &SessionTask, input: &ReportInput) -> Result<(), Failure> {
        let api = self.in_task(task)?;
        let request = api.call::<ReportOutput>(OperationName::CallReport, input);
        self.observe(0, Box::pin(request)).await.map(drop)
    }

    /// Cancels a pending call, so that no approver has to consider it.
    pub async fn withdraw(
        &self,
        task: &SessionTask,
        pending: &AuthorizeOutput,
        reason: &str,
    ) -> Result<(), Failure> {
        let api = self.in_task(task)?;
        let input = CancelInput {
            execution_id: pending.execution_id,
            cancelled_by: self.agent.clone(),
            reason: Some(reason.to_owned()),
        };
        let request = api.call::<Value>(OperationName::ExecutionCancel, &input);
        match self.observe(0, Box::pin(request)).await {
            Err(failure) if is_transient(&failure) => Err(failure),
            // The call may have ended in the meantime. Otherwise it expires, because nobody claims it.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    pub fn link(&self, output: &AuthorizeOutput) -> Result<String, Failure> {
        Ok(self
            .host()?
            .console_url(&format!("/executions/{}", output.execution_id)))
    }

    /// Returns the settings in the last response. A damaged file counts as none, and the next response replaces it.
    pub fn settings(&self) -> HookSettings {
        let saved = files::read(&self.directory.join(SETTINGS));
        saved.ok().flatten().unwrap_or_default()
    }

    fn save_settings(&self, settings: Option<HookSettings>) -> anyhow::Result<()> {
        let settings = settings.unwrap_or_default();
        if settings == self.settings() {
            return Ok(());
        }
        files::write(&self.directory.join(SETTINGS), &settings)
    }

    /// Blocks each action offline until the control plane has allowed it again. A response does not report which
    /// actions a hold covers.
    pub fn suspend_offline_calls(&self) -> anyhow::Result<()> {
        for action in ACTIONS {
            files::create(&self.suspension_file(action), &true)?;
        }
        Ok(())
    }

    pub fn is_suspended(&self, action: &str) -> bool {
        self.suspension_file(action).exists()
    }

    /// Returns whether a recent request has waited for the control plane in vain.
    pub fn was_just_unreachable(&self) -> bool {
        files::is_recent(&self.directory.join(OUTAGE), OUTAGE_MEMORY)
    }

    /// Returns whether this process has received a response.
    pub fn has_responded(&self) -> bool {
        self.has_responded.load(Ordering::Relaxed)
    }

    pub fn note(&self, topic: &str, text: &str) {
        self.global
            .screen()
            .with_notes_to_stderr()
            .note(topic, text);
    }

    /// Limits the duration of a request, and remembers whether the control plane was reachable.
    async fn observe<T>(
        &self,
        wait_ms: u64,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let start = Instant::now();
        let limit = Duration::from_millis(wait_ms) + RESPONSE_TIME_MAX;
        let result = tokio::time::timeout(limit, request).await;
        let result = result.unwrap_or_else(|_| Err(no_response()));
        let outage = self.directory.join(OUTAGE);
        if !result.as_ref().is_err_and(is_unreachable) {
            self.has_responded.store(true, Ordering::Relaxed);
            files::remove(&outage)?;
        } else if start.elapsed() > SLOW_FAILURE {
            files::write(&outage, &true)?;
        }
        result
    }

    fn suspension_file(&self, action: &str) -> PathBuf {
        self.directory.join(format!("suspended-{action}.json"))
    }

    fn in_task(&self, task: &SessionTask) -> Result<Api, Failure> {
        Ok(self.host()?.in_task(self.agent.clone(), &task.token))
    }

    fn host(&self) -> Result<&Api, Failure> {
        if let Some(host) = self.host.get() {
            return Ok(host);
        }
        let host = self.global.session(client::context::AGENT_HOST)?.api;
        Ok(self.host.get_or_init(|| host))
    }
}

fn cache_directory(global: &GlobalArgs) -> Result<PathBuf, Failure> {
    Ok(paths::configuration_directory(global)?.join("hook-cache"))
}

/// Returns the settings that a hook of this user has received most recently, from any control plane.
pub fn last_settings(global: &GlobalArgs) -> Result<HookSettings, Failure> {
    let planes = std::fs::read_dir(cache_directory(global)?)
        .into_iter()
        .flatten()
        .flatten();
    let saved = planes
        .map(|it| it.path().join(SETTINGS))
        .filter(|it| it.exists());
    let newest = saved.min_by_key(|it| files::age(it));
    Ok(newest
        .and_then(|it| files::read(&it).ok()?)
        .unwrap_or_default())
}

/// Returns a request for a call that offers no confirmation and does not wait.
pub fn authorize_input(
    action: &str,
    inputs: &Value,
    token: String,
) -> anyhow::Result<AuthorizeInput> {
    Ok(AuthorizeInput {
        skill_key: SKILL.parse()?,
        action: action.parse()?,
        inputs: inputs.as_object().cloned().unwrap_or_default(),
        token,
        execution_id: None,
        wait_ms: None,
        // Agents repeat commands all the time, and do not report the calls that their user declines.
        repeat: Some(true),
        proposal: None,
        // Without this file, the default policy would allow every read.
        policy_file: Some(POLICY_FILE.to_owned()),
        confirmation: None,
        call_id: None,
        resume: None,
        claim: None,
    })
}

/// Returns the deciding reason why a pending call needs approval, or `None` if it waits for something else.
pub fn approval_reason(output: &AuthorizeOutput) -> Option<&str> {
    let mut awaited = output.waiting_for.iter().flatten();
    if output.is_held.is_some() || !awaited.any(|it| *it == WaitingFor::Approval) {
        return None;
    }
    // A control plane before 0.4.0 sends only the whole explanation.
    let reason = output.approval_reason.as_ref().or(output.reason.as_ref())?;
    Some(reason.trim_end_matches('.'))
}

pub fn no_response() -> Failure {
    Failure::unreachable(
        "the control plane did not respond in time",
        "check the network and the control plane's status",
    )
}

/// Returns whether a request did not reach a working control plane, as opposed to being rejected by it.
pub fn is_unreachable(failure: &Failure) -> bool {
    matches!(failure, Failure::Unreachable { .. }) || matches!(failure.status(), Some(502..=504))
}

/// Returns whether the same request can succeed later.
pub fn is_transient(failure: &Failure) -> bool {
    failure.status().is_none_or(|it| it == 429 || it >= 500)
}

/// Returns whether the control plane rejects all calls until an administrator intervenes.
pub fn is_locked_out(failure: &Failure) -> bool {
    matches!(failure.status(), Some(401 | 403)) || rejects_field(failure, "/policyFile")
}

pub fn rejects_field(failure: &Failure, pointer: &str) -> bool {
    matches!(failure, Failure::Rejected(it) if it.findings.iter().any(|it| it.path == pointer))
}
