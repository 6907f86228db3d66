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
    execution::{cancelled_at, commit_on_state, missing_event_error, status},
    history::History,
};

pub(crate) async fn pause(call: &Call<'_>, input: PauseInput) -> Result<PauseOutput, Problem> {
    let by = call.resolve_actor(Some(&input.paused_by))?;
    let run = input.run_id;
    let reason = input.reason.as_deref();
    let history = commit_on_run(call, run, |state, now| {
        intake::pause(state, run, &by, reason, now)
    })
    .await?;
    let paused_at = history.last(|event| {
        let Event::Paused(paused) = event else {
            return None;
        };
        (paused.run_id == run).then_some(paused.paused_at)
    });
    Ok(PauseOutput {
        run_id: run,
        status: status(&history),
        paused_at: paused_at.ok_or_else(missing_event_error)?,
        execution_id: execution_id(&history),
        position: Some(history.position()),
    })
}

pub(crate) async fn resume(call: &Call<'_>, input: ResumeInput) -> Result<ResumeOutput, Problem> {
    let by = call.resolve_actor(Some(&input.resumed_by))?;
    let run = input.run_id;
    let history =
        commit_on_run(call, run, |state, now| intake::resume(state, run, &by, now)).await?;
    let resumed_at = history.last(|event| {
        let Event::Resumed(resumed) = event else {
            return None;
        };
        (resumed.run_id == run).then_some(resumed.resumed_at)
    });
    Ok(ResumeOutput {
        run_id: run,
        status: status(&history),
        resumed_at: resumed_at.ok_or_else(missing_event_error)?,
        execution_id: execution_id(&history),
        position: Some(history.position()),
    })
}

pub(crate) async fn retry(call: &Call<'_>, input: RetryInput) -> Result<RetryOutput, Problem> {
    let by = call.resolve_actor(Some(&input.retried_by))?;
    let run = input.run_id;
    let reason = input.reason.as_deref();
    let confirm = input.confirm.unwrap_or_default();
    let inputs = input.inputs.unwrap_or_default().into_iter();
    let changes = RetryChanges {
        from: input.from,
        inputs: inputs.map(|(id, it)| (id, Value::Object(it))).collect(),
    };
    for (step, inputs) in &changes.inputs {
        crate::masked::reject_placeholder(&format!("/inputs/{step}"), inputs)?;
    }
    let catalogue = if changes.inputs.is_empty() {
        Arc::new(Catalogue::empty())
    } else {
        call.catalogue().await?
    };
    call.admit_retry().await?;
    crate::repeat::check_retry(call, run.execution).await?;
    let request = Retry {
        run,
        confirm: &confirm,
        by: &by,
        reason,
    };
    let history = commit_on_run(call, run, |state, now| {
        let decision = intake::retry_with_changes(state, &request, &changes, &catalogue, now);
        let dropped = input.drop.as_deref().unwrap_or_default();
        if let Err(intake::Rejection::OutcomeUnknown(steps)) = &decision
            && let Some(item) = dropped.iter().find(|it| steps.contains(it))
        {
            return Err(intake::Rejection::NotFailedItem(item.clone()));
        }
        intake::drop_failed_items(state, decision?, dropped)
    })
    .await?;
    let retried_at = history.last(|event| {
        let Event::RetryRequested(retried) = event else {
            return None;
        };
        (retried.run_id == run).then_some(retried.requested_at)
    });
    Ok(RetryOutput {
        run_id: RunId {
            number: run.number + 1,
            ..run
        },
        status: status(&history),
        phase: Stage::Execution,
        retried_at: retried_at.ok_or_else(missing_event_error)?,
        execution_id: execution_id(&history),
        position: Some(history.position()),
    })
}

pub(crate) async fn abort(call: &Call<'_>, input: AbortInput) -> Result<AbortOutput, Problem> {
    let reason = input.reason.as_deref();
    let history = commit_cancellation(call, input.run_id, &input.aborted_by, reason).await?;
    Ok(AbortOutput {
        run_id: input.run_id,
        status: status(&history),
        aborted_at: cancelled_at(&history)?,
        execution_id: execution_id(&history),
        position: Some(history.position()),
    })
}

pub(crate) async fn shutdown(
    call: &Call<'_>,
    input: ShutdownInput,
) -> Result<ShutdownOutput, Problem> {
    let reason = input.reason.as_deref();
    let history = commit_cancellation(call, input.run_id, &input.shutdown_by, reason).await?;
    Ok(ShutdownOutput {
        run_id: input.run_id,
        status: status(&history),
        shutdown_at: cancelled_at(&history)?,
        execution_id: execution_id(&history),
        position: Some(history.position()),
    })
}

async fn commit_cancellation(
    call: &Call<'_>,
    run: RunId,
    by: &PrincipalId,
    reason: Option<&str>,
) -> Result<History<Execution>, Problem> {
    let by = call.resolve_actor(Some(by))?;
    commit_on_run(call, run, |state, now| {
        intake::cancel_run(state, run, &by, reason, now)
    })
    .await
}

async fn commit_on_run<D>(
    call: &Call<'_>,
    run: RunId,
    decide: D,
) -> Result<History<Execution>, Problem>
where
    D: Fn(&ExecutionState, Timestamp) -> Decision,
{
    commit_on_state(call, run.execution, |state, now| {
        intake::state_for_run(state, run).and_then(|state| decide(state, now))
    })
    .await
}

fn execution_id(history: &History<Execution>) -> Option<ExecutionId> {
    Some(history.state().valid_state()?.id)
}
