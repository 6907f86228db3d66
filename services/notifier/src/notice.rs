//! The content of a notification: what happened, why, who requested it, and a link to act on it.
//!
//! A notification omits the intent text, input values and comments. They may contain personal data, so they are
//! available only through the link, where grants control access.

mod approval;

use std::collections::BTreeSet;

use contracts::{
    event::Event,
    events::executor::ExecutionFailed,
    events::host::IncidentRaised,
    events::planner::PlanRejected,
    facts::Amount,
    ids::{
        ActionName, BlockId, EventId, ExecutionId, PrincipalId, SkillKey, StepId, WorkspaceId,
        uuid_v5,
    },
    notice::Trigger,
    operations::{
        approval::{EarlierEffect, InputChange},
        summary::CallSummary,
    },
    plan::RiskTier,
    problem::Code,
    record::RecordedEvent,
    time::Timestamp,
    wording::{redact_quoted, sanitize_text},
};
use domain::{
    execution::{Execution, ExecutionState, Step},
    record::record,
};
use reqwest::Url;
use serde::Serialize;
use summary::title::without_values;
use uuid::Uuid;

use crate::{card::Card, sources::Sources, text::truncate};

/// The public URL of the console.
#[derive(Debug, Clone)]
pub struct Console(String);

#[derive(Debug, thiserror::Error)]
#[error("invalid console URL `{0}`: use a URL such as `https://control-plane.example.com`")]
pub struct InvalidConsole(String);

impl Console {
    pub fn parse(url: &str) -> Result<Self, InvalidConsole> {
        let invalid = || InvalidConsole(url.to_owned());
        let parsed = Url::parse(url).map_err(|_| invalid())?;
        let is_plain = matches!(parsed.scheme(), "http" | "https")
            && parsed.query().is_none()
            && parsed.fragment().is_none()
            && parsed.password().is_none();
        let url = url.trim_end_matches('/').to_owned();
        is_plain.then_some(Self(url)).ok_or_else(invalid)
    }
}

/// A notification, in the format of the `data` field of a webhook payload.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Notice {
    /// An ID shared by all delivery attempts for this trigger and destination.
    #[serde(skip)]
    pub id: Uuid,
    #[serde(skip)]
    pub trigger: Option<Trigger>,
    #[serde(skip)]
    pub at: Timestamp,
    /// Present only for a Slack app.
    #[serde(skip)]
    pub card: Option<Card>,
    /// The teams that decide an approval request. Absent for other notifications.
    #[serde(skip)]
    pub teams: Option<BTreeSet<String>>,
    pub workspace: WorkspaceId,
    /// A one-line, human-readable summary.
    pub title: String,
    /// The reason for the approval request, failure or incident.
    pub why: String,
    /// The console page on which to view the details and take action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The requester of the execution.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_by: Option<PrincipalId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution_id: Option<ExecutionId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step_id: Option<StepId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_id: Option<BlockId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skill: Option<SkillKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<ActionName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<Amount>,
    /// The amount for display.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub risk_tier: Option<RiskTier>,
    /// The principals who changed the step's inputs, and the paths of the changed values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<InputChange>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier_effects: Vec<EarlierEffect>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment_count: Option<u32>,
    /// The code of a failure or an incident.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// What caused a failure, in plain words. `why` has the technical details.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The safe next action after a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

impl Notice {
    pub(crate) fn new(workspace: &WorkspaceId, at: Timestamp, title: String, reason: &str) -> Self {
        Self {
            id: Uuid::nil(),
            trigger: None,
            card: None,
            teams: None,
            at,
            workspace: workspace.clone(),
            title,
            why: reason.to_owned(),
            url: None,
            requested_by: None,
            expires_at: None,
            execution_id: None,
            step_id: None,
            block_id: None,
            skill: None,
            action: None,
            amount: None,
            amount_text: None,
            risk_tier: None,
            changes: Vec::new(),
            earlier_effects: Vec::new(),
            comment_count: None,
            code: None,
            cause: None,
            next: None,
        }
    }

    /// Creates a test notification, which only verifies delivery.
    pub fn test(
        workspace: &WorkspaceId,
        event: EventId,
        at: Timestamp,
        console: Option<&Console>,
    ) -> Self {
        let title = format!("Test notification for workspace `{workspace}`");
        let reason = "a user requested this test; no action is required";
        Self {
            id: event.uuid(),
            url: console.map(|console| format!("{}/", console.0)),
            ..Self::new(workspace, at, title, reason)
        }
    }

    /// Returns the machine-readable message type.
    pub fn kind(&self) -> &'static str {
        self.trigger.map_or("notice.test", Trigger::as_str)
    }

    /// Returns the labeled details shown below the title.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::from_iter(self.cause.clone().map(|it| ("Reason", it)));
        lines.extend(self.next.clone().map(|it| ("Next", it)));
        let label = if self.cause.is_some() {
            "Details"
        } else {
            "Reason"
        };
        lines.extend((!self.why.is_empty()).then(|| (label, self.why.clone())));
        let tool = self.skill.as_ref().zip(self.action.as_ref());
        lines.extend(tool.map(|(skill, action)| ("Tool", format!("{skill}/{action}"))));
        lines.extend(
            self.risk_tier
                .map(|tier| ("Risk", tier.as_str().to_owned())),
        );
        let changes = self.changes.iter().map(InputChange::headline);
        let changes = changes.reduce(|all, next| format!("{all}; {next}"));
        lines.extend(changes.map(|it| ("Changed", truncate(&it))));
        let last_effect = self.earlier_effects.last();
        lines.extend(last_effect.map(|it| ("Earlier", it.headline())));
        lines.extend(
            self.comment_count
                .map(|it| ("Comments", format!("{it}: read them before you vote"))),
        );
        if let Some(until) = self.expires_at {
            lines.push(("Expires", format_timestamp(until)));
        }
        if let Some(by) = &self.requested_by {
            lines.push(("Requested by", by.to_string()));
        }
        lines.push(("Workspace", self.workspace.to_string()));
        lines
    }
}

/// Builds the notification for an event. Returns `None` if it is outdated, so that approvers are not asked for a
/// vote that can no longer count.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only these events produce notifications"
)]
pub(crate) fn compose(sources: &Sources<'_>, console: Option<&Console>) -> Option<Notice> {
    let Sources {
        trigger,
        event,
        history,
        secrets,
        ..
    } = *sources;
    let workspace = event.subject.aggregate.workspace();
    let state = || {
        let events = history.iter();
        events.fold(Execution::NeverReceived, Execution::evolve)
    };
    let mut result = match &event.event {
        Event::StepBlocked(blocked) => approval::compose(sources, blocked, state().valid_state()?)?,
        Event::ExecutionFailed(failed) => failure(sources, failed, state().valid_state()),
        Event::PlanRejected(rejected) => rejected_run(workspace, rejected, state().valid_state()?)?,
        Event::IncidentRaised(raised) => incident(workspace, raised),
        _ => return None,
    };
    let is_approval = matches!(event.event, Event::StepBlocked(_));
    let page = match (&result.execution_id, &result.step_id) {
        (Some(id), Some(step)) if is_approval => format!("/executions/{id}?step={step}"),
        (Some(id), None) if is_approval => format!("/approvals?all=1&execution={id}"),
        (Some(id), _) => format!("/executions/{id}"),
        (None, _) => "/incidents".to_owned(),
    };
    secrets.mask_text(&mut result.why);
    let mut error = is_approval
        .then(|| unknown_error(&state(), &result))
        .flatten();
    if let Some(error) = &mut error {
        secrets.mask_text(error);
    }
    Some(Notice {
        trigger: Some(trigger),
        why: truncate(&redact_except(&result.why, error.as_deref())),
        url: console.map(|console| format!("{}{page}", console.0)),
        ..result
    })
}

/// Quotes the error that left the outcome unknown for the step, or for the one that it compensates.
fn unknown_error(execution: &Execution, notice: &Notice) -> Option<String> {
    let state = execution.valid_state()?;
    let step = state.effective(notice.step_id.as_ref()?)?;
    let own = step.state.and_then(Step::quote_unknown_error);
    own.or_else(|| {
        state
            .step(step.planned.undoes.as_ref()?)?
            .quote_unknown_error()
    })
}

/// Redacts the values that a reason quotes, except for a tool's error.
fn redact_except(reason: &str, error: Option<&str>) -> String {
    let Some(error) = error else {
        return redact_quoted(reason);
    };
    let parts: Vec<_> = reason.split(error).map(redact_quoted).collect();
    parts.join(error)
}

/// Returns what a call does, without its input values.
fn public_title(call: &CallSummary) -> String {
    without_values(&call.title).text
}

fn failure(
    sources: &Sources<'_>,
    failed: &ExecutionFailed,
    state: Option<&ExecutionState>,
) -> Notice {
    let workspace = sources.event.subject.aggregate.workspace();
    let code = failed.error_code.as_str();
    let last = state.filter(|state| state.run_id() == failed.run_id);
    // After a retry, the rest of the history describes another run.
    let end = sources
        .history
        .partition_point(|it| last.is_some() || it.version() <= sources.event.version());
    let events = sources.history.get(..end).unwrap_or_default();
    let call = sources.summaries(events).map(|it| it.execution);
    let title = call.as_ref().map_or_else(
        || "An execution failed".to_owned(),
        |it| format!("{}: {}", it.outcome_text, public_title(it)),
    );
    // Prefer the message from the execution record. Unlike the event's message, it first lists unknown outcomes
    // and uncompensated effects.
    let recorded = last.and_then(|state| record(state).failure?.message);
    let reason = recorded.as_deref().or(failed.error_message.as_deref());
    let reason = reason.unwrap_or(code);
    Notice {
        requested_by: state.map(|state| state.intent.actor.id.clone()),
        execution_id: Some(failed.execution_id),
        step_id: failed.step_id.clone(),
        code: Some(code.to_owned()),
        cause: call
            .as_ref()
            .and_then(|it| it.reason.as_ref())
            .map(|it| without_values(it).text)
            .filter(|it| !it.is_empty()),
        next: call.and_then(|it| it.next).map(|it| it.text),
        ..Notice::new(workspace, failed.failed_at, title, reason)
    }
}

/// Reports the rejected plan of a scheduled run. Returns `None` for other executions, whose requester receives the
/// error directly.
fn rejected_run(
    workspace: &WorkspaceId,
    rejected: &PlanRejected,
    state: &ExecutionState,
) -> Option<Notice> {
    let schedule = &state.intent.schedule.as_ref()?.id;
    let title = format!("A run of schedule `{schedule}` was rejected");
    let reason = record(state).failure.and_then(|it| it.message);
    Some(Notice {
        requested_by: Some(state.intent.actor.id.clone()),
        execution_id: Some(state.id),
        code: Some(Code::PlanRejected.as_str().to_owned()),
        ..Notice::new(
            workspace,
            rejected.rejected_at,
            title,
            reason.as_deref().unwrap_or("its plan was rejected"),
        )
    })
}

fn incident(workspace: &WorkspaceId, raised: &IncidentRaised) -> Notice {
    let title = format!(
        "Incident {}: {}",
        sanitize_text(&raised.code),
        sanitize_text(&raised.about)
    );
    Notice {
        code: Some(raised.code.clone()),
        ..Notice::new(workspace, raised.raised_at, title, &raised.cause)
    }
}

/// Returns the ID shared by all messages about an event to a destination.
pub fn id(event: &RecordedEvent, trigger: Trigger, destination: &str) -> Uuid {
    /// A randomly chosen namespace for these IDs.
    const NAMESPACE: Uuid = Uuid::from_u128(0x5b7e_2c90_41d3_4f6a_9c18_e2a0_7d4b_6f35);
    let name = format!("{}\n{}\n{destination}", event.subject, trigger.as_str());
    uuid_v5(&NAMESPACE, name.as_bytes())
}

/// Formats a timestamp for display, such as `2026-03-01 14:05 UTC`.
fn format_timestamp(at: Timestamp) -> String {
    let text = at.to_string();
    let minutes = text.get(..16).unwrap_or(&text);
    format!("{} UTC", minutes.replace('T', " "))
}
