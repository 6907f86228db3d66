//! `controlPlane.execution.cancel.many`, `.pause.many`, `.resume.many`, `.retry.many`: bulk operations. Each
//! execution is decided independently and gets the same event as in a single operation.

use std::sync::atomic::{AtomicBool, Ordering};

use contracts::{
    ids::{EventId, ExecutionId},
    operations::{
        many::{ManyInput, ManyOutput, Outcome, OutcomeResult, ResumeManyInput},
        several::Several,
    },
    position::Positions,
    problem::{Code, Problem},
    registry::OperationName,
    time::Timestamp,
};
use domain::execution::{
    Execution, ExecutionState,
    intake::{self, Decision},
};
use futures::{StreamExt as _, stream};

use crate::{call::Call, error_response::IntoProblem, execution::status, history::History, intent};

/// The number of executions that one request writes to concurrently. A higher value would starve other writers.
const CONCURRENCY_MAX: usize = 8;

pub(crate) async fn cancel(call: &Call<'_>, input: ManyInput) -> Result<ManyOutput, Problem> {
    let by = call.resolve_actor(input.by.as_ref())?;
    let reason = input.reason.as_deref();
    apply_to_each(call, &input.execution_ids, |state, now| {
        intake::cancel(state, &by, reason, now)
    })
    .await
}

pub(crate) async fn pause(call: &Call<'_>, input: ManyInput) -> Result<ManyOutput, Problem> {
    let by = call.resolve_actor(input.by.as_ref())?;
    let reason = input.reason.as_deref();
    apply_to_each(call, &input.execution_ids, |state, now| {
        intake::pause(state, intake::last_run(state)?, &by, reason, now)
    })
    .await
}

pub(crate) async fn resume(call: &Call<'_>, input: ResumeManyInput) -> Result<ManyOutput, Problem> {
    let by = call.resolve_actor(input.by.as_ref())?;
    apply_to_each(call, &input.execution_ids, |state, now| {
        intake::resume(state, intake::last_run(state)?, &by, now)
    })
    .await
}

/// Retries the executions without confirming that any step may be repeated, because a step with an unknown outcome
/// must be reviewed individually.
pub(crate) async fn retry(call: &Call<'_>, input: ManyInput) -> Result<ManyOutput, Problem> {
    let by = call.resolve_actor(input.by.as_ref())?;
    let reason = input.reason.as_deref();
    apply_to_each(call, &input.execution_ids, |state, now| {
        intake::retry_in_bulk(state, &by, reason, now)
    })
    .await
}

async fn apply_to_each<D>(
    call: &Call<'_>,
    ids: &Several<ExecutionId>,
    decide: D,
) -> Result<ManyOutput, Problem>
where
    D: Fn(&ExecutionState, Timestamp) -> Decision,
{
    let id = intent::read_idempotency_key(call)?.map(|key| {
        let workspace = &call.principal.workspace;
        let operation = call.operation.entry().key;
        intake::request_id(workspace, operation, key.sender, key.value)
    });
    let request = Request {
        call,
        id,
        decide,
        is_log_unavailable: AtomicBool::new(false),
    };
    let futures: Vec<_> = ids.iter().map(|id| request.outcome_for(*id)).collect();
    let results: Vec<_> = stream::iter(futures)
        .buffered(CONCURRENCY_MAX)
        .collect()
        .await;
    let mut position = Positions::start();
    let reached = results.iter().filter_map(|(_, reached)| reached.as_ref());
    reached
        .flat_map(Positions::iter)
        .for_each(|reached| position.advance(reached));
    Ok(ManyOutput {
        outcomes: results.into_iter().map(|(outcome, _)| outcome).collect(),
        position: Some(position),
    })
}

/// A bulk request and the decision that it applies to each execution.
struct Request<'a, D> {
    call: &'a Call<'a>,
    /// The request ID, derived from the idempotency key. `None` if the caller sent no key.
    id: Option<EventId>,
    decide: D,
    /// Set once the log is unavailable, so that the caller does not wait for a timeout on every execution.
    is_log_unavailable: AtomicBool,
}

impl<D> Request<'_, D>
where
    D: Fn(&ExecutionState, Timestamp) -> Decision,
{
    async fn outcome_for(&self, id: ExecutionId) -> (Outcome, Option<Positions>) {
        let is_late = self.call.received.elapsed() > self.call.intake.outcome_timeout;
        if is_late || self.is_log_unavailable.load(Ordering::Relaxed) {
            return (
                rejected_outcome(id, &Problem::of(Code::LogUnavailable)),
                None,
            );
        }
        match self.commit(id).await {
            Ok((outcome, position)) => (outcome, Some(position)),
            Err(problem) => {
                let is_unavailable = problem.code == Code::LogUnavailable;
                self.is_log_unavailable
                    .fetch_or(is_unavailable, Ordering::Relaxed);
                (rejected_outcome(id, &problem), None)
            }
        }
    }

    async fn commit(&self, id: ExecutionId) -> Result<(Outcome, Positions), Problem> {
        if self.call.operation == OperationName::ExecutionRetryMany {
            self.call.admit_retry().await?;
            crate::repeat::check_retry(self.call, id).await?;
        }
        let aggregate = self.call.execution(id);
        let decide = |history: &History<Execution>, now| {
            let mut causes = history.events.iter().map(|it| it.attributes.causation);
            // This request was already applied. Do not apply it again, even if the state has changed since.
            if self.id.is_some() && causes.any(|cause| cause == self.id) {
                return Ok(Vec::new());
            }
            let state = intake::require_existing(self.call.visible(history.state()), id);
            let decision = state.and_then(|state| (self.decide)(state, now));
            decision.map_err(IntoProblem::problem)
        };
        let committed = self
            .call
            .commit_with_id(self.id, &aggregate, decide)
            .await?;
        let state = committed.history.state().valid_state();
        let outcome = Outcome {
            execution_id: id,
            result: OutcomeResult::Done,
            status: Some(status(&committed.history)),
            run_id: state.and_then(ExecutionState::run_id),
            code: None,
            detail: None,
        };
        Ok((outcome, committed.history.position()))
    }
}

fn rejected_outcome(execution_id: ExecutionId, problem: &Problem) -> Outcome {
    let is_rejected = problem.status < 500;
    Outcome {
        execution_id,
        result: if is_rejected {
            OutcomeResult::Refused
        } else {
            OutcomeResult::Unknown
        },
        status: None,
        run_id: None,
        code: Some(problem.code.to_string()),
        detail: Some(problem.detail.clone()),
    }
}
