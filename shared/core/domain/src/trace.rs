//! The read view of a history: one entry per event. Personal data in payloads is omitted unless the reader requests
//! it.

use compiler::rules::Rules;
use contracts::{
    event::{Event, EventName},
    events::executor::StepSkipped,
    facts::Actor,
    ids::StepId,
    operations::trace::{Stage, TraceEntry},
    plan::Status,
    record::RecordedEvent,
    wording::redact_quoted,
};
use serde_json::{Map, Value};

use crate::execution::{Execution, steps::CONDITION_IS_FALSE};

mod cloud_event;

pub use cloud_event::{CloudEventError, cloud_event, cloud_event_json};

/// The part of a payload that a reader may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Payloads {
    /// Only the fields that never contain personal data.
    Masked,
    Full,
}

/// Returns the trace of a whole history.
pub fn entries(events: &[RecordedEvent], payloads: Payloads) -> Vec<TraceEntry> {
    let mut state = Execution::NeverReceived;
    events
        .iter()
        .map(|recorded| {
            state = std::mem::replace(&mut state, Execution::NeverReceived).evolve(recorded);
            entry(
                recorded,
                state.status().unwrap_or(Status::Corrupt),
                payloads,
            )
        })
        .collect()
}

fn entry(recorded: &RecordedEvent, status: Status, payloads: Payloads) -> TraceEntry {
    let name = recorded.event.name();
    let payload = payload(&recorded.event);
    let mut metadata = select(&payload, unmasked_fields(name));
    if payloads == Payloads::Masked {
        mask_reasons(&recorded.event, &mut metadata);
    }
    if let Some(causation) = recorded.attributes.causation {
        metadata.insert("causationId".to_owned(), causation.to_string().into());
    }
    TraceEntry {
        timestamp: recorded.time(),
        stage: Stage::of(name),
        status,
        actor_id: actor(&recorded.event).map(|actor| actor.id.clone()),
        actor_via: actor(&recorded.event).and_then(|actor| actor.via.clone()),
        metadata: (!metadata.is_empty()).then_some(metadata),
        event: Some(name.as_str().to_owned()),
        event_id: Some(recorded.id()),
        version: Some(recorded.version()),
        service: Some(service(recorded).to_owned()),
        step_id: step_of(&recorded.event).cloned(),
        hash: Some(recorded.hash),
        payload: (payloads == Payloads::Full).then_some(payload),
    }
}

fn service(recorded: &RecordedEvent) -> &str {
    let source = recorded.attributes.source.as_str();
    source.strip_prefix("/control-plane/").unwrap_or(source)
}

fn payload(event: &Event) -> Map<String, Value> {
    match event.to_json() {
        Ok(Value::Object(fields)) => fields,
        // Payloads are structs, and everything decoded from MessagePack also has a JSON form.
        Ok(_) | Err(_) => Map::new(),
    }
}

/// Returns the payload as shown to a reader without the grant to see all of it.
fn masked_payload(event: &Event) -> Map<String, Value> {
    const ALWAYS: &[&str] = &["executionId", "stepId", "by", "actor", "rules"];
    let payload = payload(event);
    let mut masked = select(&payload, unmasked_fields(event.name()));
    masked.extend(select(&payload, ALWAYS));
    mask_reasons(event, &mut masked);
    masked
}

/// Removes payloads from an event's reasons. The reason for skipping or compensating a step can repeat a condition, a
/// note or a worker's error message, so only its kind remains.
fn mask_reasons(event: &Event, fields: &mut Map<String, Value>) {
    let rules = Rules::recorded(event.rules());
    if !matches!(event, Event::StepSkipped(_) | Event::StepCompensated(_)) {
        return redact_reasons(rules, fields);
    }
    let kind = if matches!(event, Event::StepSkipped(it) if is_condition_false(it, rules)) {
        CONDITION_IS_FALSE
    } else {
        "another step or the run did not complete"
    };
    if let Some(Value::String(reason)) = fields.get_mut("reason") {
        kind.clone_into(reason);
    }
}

fn is_condition_false(skipped: &StepSkipped, rules: Rules) -> bool {
    if rules.record_causes() {
        return skipped.is_condition_false;
    }
    skipped.reason.starts_with("its condition is false")
}

fn redact_reason(rules: Rules, reason: &str) -> String {
    // Before rules version 5, a worker's message could contain the quotation marks that enclose it.
    if !rules.record_causes()
        && let Some((before, message)) = reason.split_once("was: “")
    {
        let after = message.rsplit_once("”)").map_or("", |(_, after)| after);
        return redact_quoted(&format!("{before}was: “…”){after}"));
    }
    redact_quoted(reason)
}

/// Removes the inputs and error messages that the reasons of verdicts and approval requests quote.
fn redact_reasons(rules: Rules, fields: &mut Map<String, Value>) {
    for (name, value) in fields {
        let reasons = match (name.as_str(), value) {
            ("verdict", Value::Object(verdict)) => {
                redact_reasons(rules, verdict);
                continue;
            }
            ("reasons", Value::Array(reasons)) => reasons.as_mut_slice(),
            ("reason", reason) => std::slice::from_mut(reason),
            _ => continue,
        };
        for reason in reasons {
            if let Value::String(text) = reason {
                *text = redact_reason(rules, text);
            }
        }
    }
}

fn select(payload: &Map<String, Value>, fields: &[&str]) -> Map<String, Value> {
    fields
        .iter()
        .filter_map(|field| Some(((*field).to_owned(), payload.get(*field)?.clone())))
        .collect()
}

/// Returns the payload fields that remain visible in a masked trace. They help to tell events apart, and never
/// contain user or skill data: no text, draft, input, output, note or free-form reason.
#[expect(clippy::too_many_lines, reason = "one table, a row per event")]
const fn unmasked_fields(event: EventName) -> &'static [&'static str] {
    match event {
        EventName::IntentReceived => &[
            "intentId",
            "channelKey",
            "requestDigest",
            "start",
            "mode",
            "deadlineAt",
            "schedule",
        ],
        EventName::PlanDrafted => &["draftId", "plannerModel", "promptDigest"],
        EventName::PlanVerificationRequested => &["planId"],
        EventName::ExecutionStartRequested => &["planId", "mode"],
        EventName::ExecutionApproved | EventName::ExecutionRejected => {
            &["runId", "blockId", "planHash", "inputsDigest"]
        }
        EventName::StepReported => &["runId", "attempt", "outcome", "mayHaveBeenDone"],
        EventName::StepAnswered => &["runId", "blockId", "inputsDigest", "confirmed", "channel"],
        EventName::StepClaimed => &["runId", "expiresAt"],
        EventName::StepOffered | EventName::ConnectionRequested => {
            &["runId", "expiresAt", "catalogue"]
        }
        EventName::StepResolved => &["runId", "resolution"],
        EventName::CancelRequested | EventName::NoticesSet | EventName::ExecutionCommented => &[],
        EventName::Paused
        | EventName::Resumed
        | EventName::StepCorrected
        | EventName::StepReopened => &["runId"],
        EventName::RetryRequested => &["runId", "from", "dropped"],
        EventName::ExecutionSignalled => &["name"],
        EventName::CallerReported => &["state"],
        EventName::StepCompared => &["blockId"],
        EventName::SkillInstallRequested => {
            &["installationId", "skillKey", "version", "artifactDigest"]
        }
        EventName::SkillDisabled => &["skillKey", "version"],
        EventName::SkillInstalled | EventName::SkillRejected => &[
            "installationId",
            "skillKey",
            "version",
            "manifestDigest",
            "trustDigest",
            "catalogue",
        ],
        EventName::PolicyActivationRequested => &["hash"],
        EventName::PolicyActivated | EventName::PolicyRefused => &["hash", "engineVersion"],
        EventName::HoldPlaced => &["scope", "restore"],
        EventName::HoldLifted => &["scope", "revocation", "perSecond", "goOn"],
        EventName::ScheduleCreated => &[
            "scheduleId",
            "start",
            "mode",
            "deadlineAfterMs",
            "overlap",
            "catchUpMs",
            "restored",
        ],
        EventName::ScheduleDisabled => &["scheduleId"],
        EventName::PrincipalAdded => &["principalId", "type", "source", "permissions"],
        EventName::PrincipalChanged => &["principalId", "permissions"],
        EventName::PrincipalTokensChanged | EventName::PrincipalRevoked => &["principalId"],
        EventName::ApproversChanged => &["runId", "blockId", "added", "removed", "catalogue"],
        EventName::VoteLapsed => &[
            "runId",
            "blockId",
            "voter",
            "cause",
            "approver",
            "catalogue",
        ],
        EventName::ConnectionChanged => &["principalId", "skill"],
        EventName::StepQueued => &["runId", "limit", "catalogue"],
        EventName::BatchStarted => &["runId", "items", "inputsDigest", "catalogue"],
        EventName::BatchFinished => &["runId", "completed", "failed"],
        EventName::SlotsUpdated => &["limit", "holders"],
        EventName::RepeatsUpdated => &["calls", "successors"],
        EventName::NoticeTestRequested => &["destination"],
        EventName::WorkspaceCreated => &["adminId"],
        EventName::RetentionChanged => &["changedAt"],
        EventName::BackupWaitSet => &["acceptedUntil", "setAt"],
        EventName::ErasureRequested => &["requestedAt", "includeUnresolved"],
        EventName::ErasureCancelled => &["cancelledAt"],
        EventName::ErasureRecorded => &["executions", "tasks"],
        EventName::ErasureCompleted => &["records", "completedAt"],
        EventName::NoticesReported => &["answers"],
        EventName::BudgetUpdated => &["updatedAt"],
        EventName::TaskOpened => &["taskId", "agentId", "expiresAt"],
        EventName::SubtaskOpened => &["taskId", "agentId", "number"],
        EventName::TaskContinued | EventName::TaskDeclared | EventName::TaskClosed => &["taskId"],
        EventName::TaskApprovalRevoked => &["taskId", "approvalId"],
        EventName::TaskCallRecorded => &["taskId", "call", "labels", "declared", "standing"],
        EventName::TaskValuesAttempted => &["taskId", "executionId"],
        EventName::TaskResultRecorded => &["taskId", "call"],
        EventName::IncidentRaised => &["code", "about", "eventId", "service"],
        EventName::IncidentResolved => &["code"],
        EventName::DraftRequested => &["attempt", "expiresAt"],
        EventName::PlanCompiled => &[
            "planId",
            "stepCount",
            "deterministicHash",
            "pins",
            "source",
            "compilerVersion",
            "warnings",
            "catalogue",
            "factsdigest",
        ],
        EventName::PlanRejected => &["planId", "cause", "final", "catalogue", "factsdigest"],
        EventName::PlanVerified => &[
            "planId",
            "verdict",
            "requiresApproval",
            "riskTier",
            "policyVersion",
            "engineVersion",
            "catalogue",
            "factsdigest",
        ],
        EventName::StepJudged => &[
            "runId",
            "answers",
            "inputsDigest",
            "verdict",
            "tier",
            "reasons",
            "policyIds",
            "approval",
            "dynamic",
            "policyVersion",
            "engineVersion",
            "catalogue",
            "factsdigest",
        ],
        EventName::ExecutionStarted => &["runId", "planId", "mode"],
        EventName::ExecutionHeld => &["runId", "catalogue", "factsdigest"],
        EventName::StepProposed => &[
            "runId",
            "inputsDigest",
            "reason",
            "catalogue",
            "factsdigest",
        ],
        EventName::StepBlocked => &[
            "runId",
            "reason",
            "blockId",
            "item",
            "planHash",
            "inputsDigest",
            "approval",
            "expiresAt",
            "catalogue",
            "factsdigest",
        ],
        EventName::StepStarted => &[
            "runId",
            "attempt",
            "takeover",
            "batchApproval",
            "owner",
            "idempotencyKey",
            "pin",
            "inputsDigest",
            "timeoutAt",
            "catalogue",
            "factsdigest",
        ],
        EventName::QuestionAsked => &["questionId", "kind", "expiresAt"],
        EventName::QuestionAnswered => &["questionId"],
        EventName::StepAccepted => &["runId", "attempt", "expiresAt"],
        EventName::StepCompleted => &["runId", "attempt", "outputDigest"],
        EventName::StepFailed => &[
            "runId",
            "attempt",
            "errorCode",
            "retryable",
            "outcome",
            "nextAttemptAt",
        ],
        EventName::StepSkipped | EventName::StepCompensated => &["runId", "reason"],
        EventName::ExecutionStopping => &["runId", "code", "catalogue", "factsdigest"],
        EventName::ExecutionCompleted => &["runId", "outcome"],
        EventName::ExecutionFailed => &["runId", "errorCode", "stepId", "catalogue", "factsdigest"],
    }
}

/// Returns the principal that caused an event, if any.
pub fn actor(event: &Event) -> Option<&Actor> {
    match event {
        Event::IntentReceived(event) => Some(&event.actor),
        Event::PlanDrafted(event) => Some(&event.by),
        Event::PlanVerificationRequested(event) => Some(&event.by),
        Event::ExecutionStartRequested(event) => Some(&event.by),
        Event::ExecutionApproved(event) => Some(&event.by),
        Event::ExecutionRejected(event) => Some(&event.by),
        Event::StepAnswered(event) => Some(&event.by),
        Event::CancelRequested(event) => Some(&event.by),
        Event::Paused(event) => Some(&event.by),
        Event::Resumed(event) => Some(&event.by),
        Event::RetryRequested(event) => Some(&event.by),
        Event::StepResolved(event) => Some(&event.by),
        Event::StepCorrected(event) => Some(&event.by),
        Event::StepReopened(event) => Some(&event.by),
        Event::QuestionAnswered(event) => Some(&event.by),
        Event::ExecutionSignalled(event) => Some(&event.by),
        Event::ExecutionCommented(event) => Some(&event.by),
        Event::CallerReported(event) => Some(&event.by),
        Event::StepClaimed(event) => Some(&event.by),
        Event::SkillInstallRequested(event) => Some(&event.by),
        Event::SkillDisabled(event) => Some(&event.by),
        Event::PolicyActivationRequested(event) => Some(&event.by),
        Event::NoticesSet(event) => Some(&event.by),
        Event::NoticeTestRequested(event) => Some(&event.by),
        Event::WorkspaceCreated(event) => Some(&event.by),
        Event::RetentionChanged(event) => Some(&event.by),
        Event::BackupWaitSet(event) => Some(&event.by),
        Event::ErasureRequested(event) => Some(&event.by),
        Event::ErasureCancelled(event) => Some(&event.by),
        Event::HoldPlaced(event) => Some(&event.by),
        Event::HoldLifted(event) => Some(&event.by),
        Event::ScheduleCreated(event) => {
            (!event.restored).then(|| event.created_by.as_ref().unwrap_or(&event.by))
        }
        Event::ScheduleDisabled(event) => Some(&event.by),
        Event::PrincipalAdded(event) => event.by.as_ref(),
        Event::PrincipalChanged(event) => event.by.as_ref(),
        Event::ConnectionChanged(event) => Some(&event.by),
        Event::PrincipalTokensChanged(event) => event.by.as_ref(),
        Event::PrincipalRevoked(event) => event.by.as_ref(),
        Event::IncidentResolved(event) => Some(&event.by),
        Event::TaskOpened(event) => Some(&event.by),
        Event::TaskContinued(event) => Some(&event.by),
        Event::SubtaskOpened(event) => Some(&event.by),
        Event::TaskDeclared(event) => Some(&event.by),
        Event::TaskApprovalRevoked(event) => Some(&event.by),
        Event::TaskClosed(event) => Some(&event.by),
        // The services append these events. `StepReported` has no actor either, because a worker is identified by
        // its completion token.
        Event::StepReported(_)
        | Event::TaskCallRecorded(_)
        | Event::TaskValuesAttempted(_)
        | Event::TaskResultRecorded(_)
        | Event::DraftRequested(_)
        | Event::PlanCompiled(_)
        | Event::PlanRejected(_)
        | Event::PlanVerified(_)
        | Event::StepJudged(_)
        | Event::SkillInstalled(_)
        | Event::SkillRejected(_)
        | Event::BudgetUpdated(_)
        | Event::SlotsUpdated(_)
        | Event::RepeatsUpdated(_)
        | Event::PolicyActivated(_)
        | Event::PolicyRefused(_)
        | Event::NoticesReported(_)
        | Event::ExecutionStarted(_)
        | Event::ExecutionHeld(_)
        | Event::StepProposed(_)
        | Event::StepBlocked(_)
        | Event::StepCompared(_)
        | Event::ApproversChanged(_)
        | Event::VoteLapsed(_)
        | Event::StepQueued(_)
        | Event::ConnectionRequested(_)
        | Event::BatchStarted(_)
        | Event::BatchFinished(_)
        | Event::StepOffered(_)
        | Event::StepStarted(_)
        | Event::StepAccepted(_)
        | Event::QuestionAsked(_)
        | Event::StepCompleted(_)
        | Event::StepFailed(_)
        | Event::StepSkipped(_)
        | Event::StepCompensated(_)
        | Event::ExecutionStopping(_)
        | Event::ExecutionCompleted(_)
        | Event::ExecutionFailed(_)
        | Event::IncidentRaised(_)
        | Event::ErasureRecorded(_)
        | Event::ErasureCompleted(_) => None,
    }
}

/// Returns the step that an event is about.
pub fn step_of(event: &Event) -> Option<&StepId> {
    match event {
        Event::ExecutionApproved(event) => Some(&event.step_id),
        Event::ExecutionRejected(event) => Some(&event.step_id),
        Event::StepAnswered(event) => Some(&event.step_id),
        Event::StepReported(event) => Some(&event.step_id),
        Event::StepResolved(event) => Some(&event.step_id),
        Event::StepCorrected(event) => Some(&event.step_id),
        Event::StepReopened(event) => Some(&event.step_id),
        Event::StepJudged(event) => Some(&event.step_id),
        Event::StepProposed(event) => Some(&event.step_id),
        Event::StepBlocked(event) => Some(&event.step_id),
        Event::ApproversChanged(event) => Some(&event.step_id),
        Event::VoteLapsed(event) => Some(&event.step_id),
        Event::StepQueued(event) => Some(&event.step_id),
        Event::ConnectionRequested(event) => Some(&event.step_id),
        Event::BatchStarted(event) => Some(&event.step_id),
        Event::BatchFinished(event) => Some(&event.step_id),
        Event::StepOffered(event) => Some(&event.step_id),
        Event::StepClaimed(event) => Some(&event.step_id),
        Event::StepStarted(event) => Some(&event.step_id),
        Event::QuestionAsked(event) => Some(&event.step_id),
        Event::QuestionAnswered(event) => Some(&event.step_id),
        Event::StepAccepted(event) => Some(&event.step_id),
        Event::StepCompleted(event) => Some(&event.step_id),
        Event::StepFailed(event) => Some(&event.step_id),
        Event::StepSkipped(event) => Some(&event.step_id),
        Event::StepCompared(event) => Some(&event.step_id),
        Event::StepCompensated(event) => Some(&event.step_id),
        Event::ExecutionStopping(event) => event.step_id.as_ref(),
        Event::RetryRequested(event) => event.from.as_ref(),
        Event::IntentReceived(_)
        | Event::PlanDrafted(_)
        | Event::PlanVerificationRequested(_)
        | Event::ExecutionStartRequested(_)
        | Event::CancelRequested(_)
        | Event::Paused(_)
        | Event::Resumed(_)
        | Event::ExecutionSignalled(_)
        | Event::ExecutionCommented(_)
        | Event::CallerReported(_)
        | Event::SkillInstallRequested(_)
        | Event::SkillDisabled(_)
        | Event::PolicyActivationRequested(_)
        | Event::HoldPlaced(_)
        | Event::HoldLifted(_)
        | Event::ScheduleCreated(_)
        | Event::ScheduleDisabled(_)
        | Event::PrincipalAdded(_)
        | Event::PrincipalChanged(_)
        | Event::PrincipalTokensChanged(_)
        | Event::ConnectionChanged(_)
        | Event::PrincipalRevoked(_)
        | Event::NoticesSet(_)
        | Event::NoticeTestRequested(_)
        | Event::WorkspaceCreated(_)
        | Event::RetentionChanged(_)
        | Event::BackupWaitSet(_)
        | Event::ErasureRequested(_)
        | Event::ErasureCancelled(_)
        | Event::ErasureCompleted(_)
        | Event::ErasureRecorded(_)
        | Event::NoticesReported(_)
        | Event::IncidentResolved(_)
        | Event::DraftRequested(_)
        | Event::PlanCompiled(_)
        | Event::PlanRejected(_)
        | Event::PlanVerified(_)
        | Event::SkillInstalled(_)
        | Event::SkillRejected(_)
        | Event::TaskOpened(_)
        | Event::TaskContinued(_)
        | Event::SubtaskOpened(_)
        | Event::TaskDeclared(_)
        | Event::TaskApprovalRevoked(_)
        | Event::TaskClosed(_)
        | Event::TaskCallRecorded(_)
        | Event::TaskValuesAttempted(_)
        | Event::TaskResultRecorded(_)
        | Event::BudgetUpdated(_)
        | Event::SlotsUpdated(_)
        | Event::RepeatsUpdated(_)
        | Event::PolicyActivated(_)
        | Event::PolicyRefused(_)
        | Event::ExecutionStarted(_)
        | Event::ExecutionHeld(_)
        | Event::ExecutionCompleted(_)
        | Event::ExecutionFailed(_)
        | Event::IncidentRaised(_) => None,
    }
}
