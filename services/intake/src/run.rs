//! `controlPlane.execution.pause`, `.resume`, `.retry`, `.abort`, `.shutdown`: operations that target a run by its
//! ID.

use std::sync::Arc;

use contracts::{
    event::Event,
    ids::{ExecutionId, PrincipalId, RunId},
    operations::{
        execution::{
            AbortInput, AbortOutput, PauseInput, PauseOutput, ResumeInput, ResumeOutput,
            RetryInput, RetryOutput, ShutdownInput, ShutdownOutput,
        },
        trace::Stage,
    },
    plan::Status,
    position::Positions,
    problem::Problem,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution, ExecutionState,
        intake::{self, Decision, Retry, RetryChanges},
    },
};
use serde_json::Value;

use crate::{
    call::Call,
    commit::Committed,
    execution::{commit_on_state, missing_event_error, status},
    history::History,
    plan::catalogue_error,
};

pub(crate) async fn pause(call: &Call<'_>, input: PauseInput) -> Result<PauseOutput, Problem> {
    let by = call.resolve_actor(Some(&input.paused_by))?;
    let (run, reason) = (input.run_id, input.reason.as_deref());
    let committed = commit_on_run(call, run, |execution_state, now| {
        intake::pause(execution_state, run, &by, reason, now)
    })
    .await?;
    let paused_at = committed.history.last(|event| {
        let Event::Paused(paused) = event else {
            return None;
        };
        (paused.run_id == run).then_some(paused.paused_at)
    });
    let summary = RunSummary::of(&committed.history);
    Ok(PauseOutput {
        run_id: run,
        status: summary.status,
        paused_at: paused_at.ok_or_else(missing_event_error)?,
        execution_id: summary.execution_id,
        position: summary.position,
    })
}

pub(crate) async fn resume(call: &Call<'_>, input: ResumeInput) -> Result<ResumeOutput, Problem> {
    let by = call.resolve_actor(Some(&input.resumed_by))?;
    let run = input.run_id;
    let committed = commit_on_run(call, run, |execution_state, now| {
        intake::resume(execution_state, run, &by, now)
    })
    .await?;
    let resumed_at = committed.history.last(|event| {
        let Event::Resumed(resumed) = event else {
            return None;
        };
        (resumed.run_id == run).then_some(resumed.resumed_at)
    });
    let summary = RunSummary::of(&committed.history);
    Ok(ResumeOutput {
        run_id: run,
        status: summary.status,
        resumed_at: resumed_at.ok_or_else(missing_event_error)?,
        execution_id: summary.execution_id,
        position: summary.position,
    })
}

pub(crate) async fn retry(call: &Call<'_>, input: RetryInput) -> Result<RetryOutput, Problem> {
    let by = call.resolve_actor(Some(&input.retried_by))?;
    let (run, reason) = (input.run_id, input.reason.as_deref());
    let confirm = input.confirm.unwrap_or_default();
    let inputs = input.inputs.unwrap_or_default().into_iter();
    let changes = RetryChanges {
        from: input.from,
        inputs: inputs.map(|(id, it)| (id, Value::Object(it))).collect(),
    };
    let catalogue = if changes.inputs.is_empty() {
        Arc::new(Catalogue::empty())
    } else {
        let catalogue = call.intake.host.catalogue.catalogue_since(call.received);
        catalogue.await.map_err(|error| catalogue_error(&error))?
    };
    let request = Retry {
        run,
        confirm: &confirm,
        by: &by,
        reason,
    };
    let committed = commit_on_run(call, run, |execution_state, now| {
        intake::retry_with_changes(execution_state, &request, &changes, &catalogue, now)
    })
    .await?;
    let retried_at = committed.history.last(|event| {
        let Event::RetryRequested(retried) = event else {
            return None;
        };
        (retried.run_id == run).then_some(retried.requested_at)
    });
    let summary = RunSummary::of(&committed.history);
    Ok(RetryOutput {
        run_id: RunId {
            number: run.number + 1,
            ..run
        },
        status: summary.status,
        phase: Stage::Execution,
        retried_at: retried_at.ok_or_else(missing_event_error)?,
        execution_id: summary.execution_id,
        position: summary.position,
    })
}

pub(crate) async fn abort(call: &Call<'_>, input: AbortInput) -> Result<AbortOutput, Problem> {
    let reason = input.reason.as_deref();
    let (aborted_at, summary) =
        commit_cancellation(call, input.run_id, &input.aborted_by, reason).await?;
    Ok(AbortOutput {
        run_id: input.run_id,
        status: summary.status,
        aborted_at,
        execution_id: summary.execution_id,
        position: summary.position,
    })
}

pub(crate) async fn shutdown(
    call: &Call<'_>,
    input: ShutdownInput,
) -> Result<ShutdownOutput, Problem> {
    let reason = input.reason.as_deref();
    let (shutdown_at, summary) =
        commit_cancellation(call, input.run_id, &input.shutdown_by, reason).await?;
    Ok(ShutdownOutput {
        run_id: input.run_id,
        status: summary.status,
        shutdown_at,
        execution_id: summary.execution_id,
        position: summary.position,
    })
}

async fn commit_cancellation(
    call: &Call<'_>,
    run: RunId,
    by: &PrincipalId,
    reason: Option<&str>,
) -> Result<(Timestamp, RunSummary), Problem> {
    let by = call.resolve_actor(Some(by))?;
    let committed = commit_on_run(call, run, |execution_state, now| {
        intake::cancel_run(execution_state, run, &by, reason, now)
    })
    .await?;
    let requested = committed.history.last(|event| {
        let Event::CancelRequested(request) = event else {
            return None;
        };
        Some(request.requested_at)
    });
    Ok((
        requested.ok_or_else(missing_event_error)?,
        RunSummary::of(&committed.history),
    ))
}

async fn commit_on_run<D>(
    call: &Call<'_>,
    run: RunId,
    decide: D,
) -> Result<Committed<Execution>, Problem>
where
    D: Fn(&ExecutionState, Timestamp) -> Decision,
{
    commit_on_state(call, run.execution, |state, now| {
        intake::state_for_run(state, run).and_then(|execution_state| decide(execution_state, now))
    })
    .await
}

/// The response fields that all run operations share.
struct RunSummary {
    status: Status,
    execution_id: Option<ExecutionId>,
    position: Option<Positions>,
}

impl RunSummary {
    fn of(history: &History<Execution>) -> Self {
        Self {
            status: status(history),
            execution_id: history
                .state()
                .valid_state()
                .map(|execution_state| execution_state.id),
            position: Some(history.position()),
        }
    }
}
