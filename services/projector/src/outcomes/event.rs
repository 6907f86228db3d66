//! Derives an outcome from the history of its execution.

use std::time::Duration;

use auth::principals::Principal;
use contracts::{
    event::Event,
    operations::{
        execution::{ExecutionRecord, StepSummary},
        outcome::{OutcomeData, OutcomeEvent, OutcomeKind},
        summary::{Action, CallSummary, Outcome, PartKind, Sentence},
    },
    plan::Status,
    problem::{Code, Problem},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::record;
use journal::history::ReadConsistency;
use summary::Summaries;
use tokio::time::sleep;

use crate::{database::read::outcomes::DueOutcome, log, query_context::Api, secrets};

/// Intake resumes an execution in a second append after its resolution. In between, the execution appears to have failed,
/// and its publisher might repeat it.
const RESUMPTION_DELAY_MAX: Duration = Duration::from_secs(2);

/// Returns `None` if the execution is erased or unreadable, belongs to an earlier principal with the same name, or was
/// resumed after this resolution.
pub async fn derive(
    api: &Api,
    publisher: &Principal,
    due: DueOutcome,
) -> Result<Option<OutcomeEvent>, Problem> {
    match load(api, publisher, due).await {
        Err(problem) if problem.code == Code::Erased => Ok(None),
        Err(problem)
            if matches!(
                problem.code,
                Code::ExecutionCorrupt | Code::ExecutionNotFound
            ) =>
        {
            let execution = due.execution;
            tracing::error!(%execution, "an outcome is omitted: {}", problem.detail);
            Ok(None)
        }
        derived => derived,
    }
}

async fn load(
    api: &Api,
    publisher: &Principal,
    due: DueOutcome,
) -> Result<Option<OutcomeEvent>, Problem> {
    let aggregate = AggregateId::execution(publisher.workspace.clone(), due.execution);
    let mut events = history(api, &aggregate).await?;
    let is_resolution = |it: &RecordedEvent| {
        it.version() == due.version && matches!(it.event, Event::StepResolved(_))
    };
    if events.iter().any(is_resolution) {
        let age = Duration::from_millis(api.host.now().since_ms(due.mark.time));
        if age < RESUMPTION_DELAY_MAX {
            sleep(RESUMPTION_DELAY_MAX.saturating_sub(age)).await;
            events = history(api, &aggregate).await?;
        }
        let mut later = events.iter().filter(|it| it.version() > due.version);
        if later.any(|it| matches!(it.event, Event::RetryRequested(_))) {
            return Ok(None);
        }
    }
    events.retain(|it| it.version() <= due.version);
    let corrupt = || Problem::of(Code::ExecutionCorrupt);
    let record = record::from_events(&events).ok_or_else(corrupt)?;
    let requester = record.actor.as_ref();
    if !requester.is_some_and(|it| publisher.actor.owns(it)) {
        return Ok(None);
    }
    let secrets = secrets::of_history(api, &events).await?;
    let catalogue = api.host.catalogue.unconfirmed();
    let summaries = Summaries::of_history(&events, &catalogue, &secrets.for_account_owner())
        .ok_or_else(corrupt)?;
    let first = events.first().ok_or_else(corrupt)?;
    Ok(Some(describe(due, first, record, summaries.execution)))
}

async fn history(api: &Api, aggregate: &AggregateId) -> Result<Vec<RecordedEvent>, Problem> {
    let history = log::history(&api.host, aggregate, ReadConsistency::Confirmed).await?;
    Ok(history.into_iter().map(|(_, recorded)| recorded).collect())
}

fn describe(
    due: DueOutcome,
    first: &RecordedEvent,
    record: ExecutionRecord,
    summary: CallSummary,
) -> OutcomeEvent {
    let kind = kind(&record, summary.outcome);
    let mut steps = record.steps.iter().flatten();
    let has_effects = kind != OutcomeKind::Done && steps.any(StepSummary::has_lasting_effect);
    let next_action = summary.next.map(|it| it.action);
    let mut error_code = record.failure.map(|it| it.code);
    let mut next_action = next_action.filter(|it| !has_effects || *it != Action::Resubmit);
    if kind == OutcomeKind::Done {
        error_code = None;
        next_action.take_if(|it| *it == Action::Retry);
    }
    let data = OutcomeData {
        execution_id: Some(record.execution_id),
        version: Some(due.version),
        status: Some(record.status),
        outcome: Some(summary.outcome),
        reason: summary.reason.filter(has_no_values).map(|it| it.text),
        step_id: summary.step_id,
        error_code,
        waiting_for: record.waiting_for,
        next_action,
        has_effects: has_effects.then_some(true),
        ..OutcomeData::new(summary.outcome_text, record.cloud_event)
    };
    OutcomeEvent {
        traceparent: first.attributes.traceparent.clone(),
        tracestate: first.attributes.tracestate.clone(),
        // After a restore, another event can have the same ID, but not the same hash.
        ..OutcomeEvent::new(due.mark.hash.to_string(), kind, due.mark.time, data)
    }
}

fn kind(record: &ExecutionRecord, outcome: Outcome) -> OutcomeKind {
    if !record.status.is_terminal() {
        return OutcomeKind::Waiting;
    }
    if record.may_have_been_done.is_some() || record.unchecked.is_some() {
        return OutcomeKind::Unknown;
    }
    match (record.status, outcome) {
        (_, Outcome::Unknown) => OutcomeKind::Unknown,
        // The last call can complete despite a cancellation, or be resolved without a resumption.
        (Status::Completed, _) | (Status::Failed, Outcome::Done) => OutcomeKind::Done,
        (_, Outcome::Denied | Outcome::Rejected | Outcome::Expired) => OutcomeKind::Denied,
        (Status::Rejected, Outcome::NotRun) => OutcomeKind::Refused,
        (_, _) => OutcomeKind::Failed,
    }
}

fn has_no_values(sentence: &Sentence) -> bool {
    let mut kinds = sentence.parts.iter().map(|it| it.kind);
    kinds.all(|it| matches!(it, PartKind::Text | PartKind::Money))
}
