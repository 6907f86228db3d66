//! Follows an execution and prints one line per event.

use std::{pin::pin, time::Duration};

use client::{
    calls,
    failure::{Failure, format_findings},
    feed::{CloudEvent, Feed},
};
use contracts::{
    event::EventName, ids::ExecutionId, position::Positions, time::Timestamp, wording::NO_PLANNER,
};
use serde_json::Value;
use terminal::{
    screen::{Screen, is_closed, sanitize_text, truncate_text},
    session::Session,
};
use tokio::time::sleep;

use crate::output::execution::unknown_outcome_warnings;

/// The maximum length of an event's summary.
const SUMMARY_CHARS_MAX: usize = 100;

/// The maximum number of findings shown. An invalid plan may have hundreds, and `execution get` shows them all.
const FINDINGS_SHOWN_MAX: usize = 20;

/// How long the feed must be idle before hints are printed. The delay lets past events arrive first, so that the
/// hints describe what the execution is currently waiting for.
const HINT_DELAY: Duration = Duration::from_millis(300);

/// What the execution is waiting for, based on the events read so far.
#[derive(Default)]
struct WaitState {
    draft: bool,
    votes: Vec<String>,
}

/// Prints events until the execution finishes. Fails unless it completed successfully.
pub async fn follow(session: &Session, execution: ExecutionId) -> Result<(), Failure> {
    let screen = session.screen;
    let mut feed = Feed::for_execution(&session.api, execution);
    let mut waits = WaitState::default();
    let mut started_at = None;
    let mut last_event = None;
    loop {
        let mut next = pin!(feed.next());
        let event = tokio::select! {
            biased;
            event = &mut next => event,
            () = sleep(HINT_DELAY), if waits.is_waiting() => {
                for hint in waits.hints(session, execution).await {
                    screen.line(&screen.waiting(&format!("        {hint}")));
                }
                if is_closed() {
                    return Ok(());
                }
                next.await
            }
        };
        let Some(event) = event? else { break };
        let first = *started_at.get_or_insert(event.time);
        screen.print_result(&event, || render_line(screen, &event, first));
        if is_closed() {
            return Ok(());
        }
        let warnings = event
            .data
            .get("warnings")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        for message in warnings.filter_map(|it| it.get("message")?.as_str()) {
            screen
                .line(&screen.waiting(&format!("           warning: {}", sanitize_text(message))));
        }
        waits.apply(&event);
        last_event = event.event_name();
    }
    if last_event == Some(EventName::ExecutionCompleted) {
        return Ok(());
    }
    print_failure_reason(session, execution, feed.position()).await;
    Err(Failure::Unsuccessful(
        "the execution did not complete".to_owned(),
    ))
}

/// Returns a warning if the execution waits for a draft while no planner is connected.
pub async fn missing_planner(session: &Session, execution: ExecutionId) -> Option<String> {
    let output = calls::execution(&session.api, execution, None).await.ok()?;
    output.lacks_planner?;
    let wait = output
        .explanation?
        .into_iter()
        .find(|it| it.kind == contracts::operations::explanation::Standing::Draft)?;
    Some(format!("{NO_PLANNER} {}", sanitize_text(&wait.next?)))
}

/// Prints why the execution did not complete, if the identity is allowed to see that.
async fn print_failure_reason(
    session: &Session,
    execution_id: ExecutionId,
    at_least: Option<Positions>,
) {
    let Ok(output) = calls::execution(&session.api, execution_id, at_least).await else {
        return;
    };
    for warning in unknown_outcome_warnings(&output.execution) {
        let line = format!("           {warning}");
        session.screen.line(&session.screen.alert(&line));
    }
    let findings = output.execution.findings.unwrap_or_default();
    for line in format_findings(findings.iter().take(FINDINGS_SHOWN_MAX)) {
        session.screen.line(&format!("           {line}"));
    }
    if let Some(more @ 1..) = findings.len().checked_sub(FINDINGS_SHOWN_MAX) {
        let all = format!("{} execution get {execution_id}", session.command_prefix);
        session
            .screen
            .line(&format!("           and {more} more: {all}"));
    }
}

impl WaitState {
    fn apply(&mut self, event: &CloudEvent) {
        let step = event.string_field("stepId").unwrap_or_default();
        match event.event_name() {
            Some(EventName::DraftRequested) => self.draft = true,
            Some(EventName::StepBlocked) => self.votes.push(step.to_owned()),
            Some(
                EventName::ExecutionApproved
                | EventName::ExecutionRejected
                | EventName::StepAnswered,
            ) => {
                self.votes.retain(|waiting| waiting != step);
            }
            Some(EventName::PlanDrafted) => self.draft = false,
            Some(EventName::ExecutionStopping) => *self = Self::default(),
            Some(_) if event.is_terminal() => *self = Self::default(),
            Some(_) | None => {}
        }
    }

    fn is_waiting(&self) -> bool {
        self.draft || !self.votes.is_empty()
    }

    /// Returns hints about which command to run next. Each hint is returned only once.
    async fn hints(&mut self, session: &Session, execution: ExecutionId) -> Vec<String> {
        let Self { draft, votes } = std::mem::take(self);
        let command_prefix = &session.command_prefix;
        let mut hints = Vec::new();
        if draft {
            hints.push(
                "waiting for a planner to send a draft: the intent has no draft, and its text matches no playbook"
                    .to_owned(),
            );
            hints.extend(missing_planner(session, execution).await);
            hints.push(format!(
                "cancel it with: {command_prefix} execution cancel {execution}"
            ));
        }
        hints.extend(votes.iter().map(|step| {
            let step = sanitize_text(step);
            format!("waiting for approval: {command_prefix} execution approve {execution} {step}")
        }));
        hints
    }
}

/// Formats an event on one line.
pub fn render_line(screen: Screen, event: &CloudEvent, first: Timestamp) -> String {
    let after = event.time.since_ms(first);
    let after = screen.faint(&format!("{after:>6} ms"));
    format!("{after}  {}", render_event(screen, event))
}

/// Formats the event's name, colored by its meaning, followed by its summary.
pub fn render_event(screen: Screen, event: &CloudEvent) -> String {
    let name = format!("{:<29}", sanitize_text(event.name()));
    let name = match event.event_name() {
        Some(EventName::ExecutionCompleted | EventName::StepCompleted) => screen.success(&name),
        Some(
            EventName::ExecutionFailed
            | EventName::PlanRejected
            | EventName::StepFailed
            | EventName::ExecutionRejected
            | EventName::ExecutionStopping,
        ) => screen.alert(&name),
        Some(EventName::StepBlocked) => screen.waiting(&name),
        Some(_) | None => name,
    };
    format!("{name} {}", summary(event)).trim_end().to_owned()
}

/// Summarizes the details that distinguish an event from others of its type. Fields are looked up by name, so that
/// events newer than this build also get a summary.
fn summary(event: &CloudEvent) -> String {
    const FIELDS: [&str; 17] = [
        "stepId",
        "items",
        "completed",
        "failed",
        "verdict",
        "riskTier",
        "tier",
        "stepCount",
        "deterministicHash",
        "cause",
        "reason",
        "note",
        "errorCode",
        "errorMessage",
        "code",
        "attempt",
        "text",
    ];
    let mut parts = Vec::new();
    if event.string_field("outcome") == Some("unknown") {
        parts.push("outcome unknown".to_owned());
    }
    if let Some(is_confirmed) = event.data.get("confirmed").and_then(Value::as_bool) {
        let verb = if is_confirmed {
            "confirmed"
        } else {
            "declined"
        };
        let user = event.string_field("endUser").unwrap_or("the end user");
        parts.push(format!("{verb} by {user}, as reported"));
    }
    if let Some(by) = event
        .data
        .get("by")
        .and_then(|by| by.get("id"))
        .and_then(Value::as_str)
    {
        parts.push(format!("by {by}"));
    }
    for field in FIELDS {
        match event.data.get(field) {
            Some(Value::String(text)) if field == "stepId" => parts.push(text.clone()),
            Some(Value::String(text)) if field == "deterministicHash" => {
                parts.push(format!("hash {}", text.get(..12).unwrap_or(text)));
            }
            Some(Value::String(text)) => parts.push(text.clone()),
            Some(Value::Number(number)) => parts.push(format!("{field} {number}")),
            Some(Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_)) | None => {}
        }
    }
    if event.string_field("nextAttemptAt").is_some() {
        parts.push("will retry".to_owned());
    }
    if let Some(output) = event.data.get("output") {
        parts.push(output.to_string());
    }
    for finding in event
        .data
        .get("findings")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
    {
        parts.extend(
            finding
                .get("code")
                .and_then(Value::as_str)
                .map(str::to_owned),
        );
    }
    truncate_text(&sanitize_text(&parts.join(", ")), SUMMARY_CHARS_MAX)
}
