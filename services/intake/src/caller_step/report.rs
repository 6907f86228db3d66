//! `controlPlane.call.report`: stores the result of a call that ran in its caller.

use contracts::{
    canonical::Digest,
    events::intake::ReportedOutcome,
    facts::StepFacts,
    ids::ExecutionId,
    operations::{
        call::{ReportInput, ReportOutput},
        step,
    },
    plan::Status,
    problem::Problem,
};
use domain::execution::{
    Execution, ExecutionState,
    intake::{self, Rejection, Report, ReportedFailure},
};
use serde_json::Value;

use super::submission::step_id;
use crate::{
    call::Call,
    execution::{commit_on_existing, status},
    history::History,
};

pub(crate) async fn report(call: &Call<'_>, input: ReportInput) -> Result<ReportOutput, Problem> {
    let id = input.execution_id;
    let token_hash = Digest::of(input.token.as_bytes());
    let is_completed = input.outcome == ReportedOutcome::Completed;
    let result = crate::step::parse_result(step::ReportInput {
        execution_id: id,
        step_id: step_id()?,
        token: input.token,
        outcome: input.outcome,
        output: input.output.or_else(|| is_completed.then_some(Value::Null)),
        error_code: input.error_code,
        error: input.error,
        retryable: None,
    })?;
    let may_have_been_done = match input.may_have_been_done {
        Some(stated) => stated,
        None => is_completed || is_consequential(call, id).await?,
    };
    let result = result.map_err(|failure| ReportedFailure {
        retryable: failure
            .code
            .as_ref()
            .is_some_and(|code| intake::is_interruption(code, !may_have_been_done)),
        may_have_been_done,
        ..failure
    });
    let mut history = store_report(call, id, token_hash, result).await?;
    // The task's next call can use the result only once the step has completed. The report is stored either way.
    let finished = |history: &History<Execution>| {
        let step = history.state().valid_state().and_then(intake::caller_step);
        let is_interrupted = step.is_some_and(|(_, it)| intake::is_interrupted(it));
        (is_interrupted || status(history).is_terminal()).then_some(Ok(()))
    };
    let _ = call
        .outcome(&mut history, &call.execution(id), finished)
        .await;
    Ok(ReportOutput {
        execution_id: id,
        status: status(&history),
        position: Some(history.position()),
    })
}

/// Assumes the worst of a call that cannot be found. Storing its report then fails.
async fn is_consequential(call: &Call<'_>, id: ExecutionId) -> Result<bool, Problem> {
    let history: History<Execution> = call.intake.load_if_exists(&call.execution(id)).await?;
    let step = step_id()?;
    let run = history.state().valid_state().and_then(ExecutionState::run);
    Ok(run
        .and_then(|it| it.step_facts(&step))
        .is_none_or(StepFacts::is_consequential))
}

pub(super) async fn store_report(
    call: &Call<'_>,
    id: ExecutionId,
    token_hash: Digest,
    result: Result<Value, ReportedFailure>,
) -> Result<History<Execution>, Problem> {
    let report = Report {
        step: step_id()?,
        token_hash,
        by: call.actor().clone(),
        result,
    };
    commit_on_existing(call, id, |state, now| {
        intake::check_requester(state, call.actor())?;
        let (_, step) = intake::caller_step(state)
            .ok_or_else(|| Rejection::StepNotFound(report.step.clone()))?;
        match intake::report(state, &report, now) {
            // The response to the first report was lost.
            Err(Rejection::Finished(Status::Completed))
                if step.was_reported && report.result.is_ok() =>
            {
                Ok(Vec::new())
            }
            Err(Rejection::StepNotInFlight(_))
                if intake::is_interrupted(step)
                    && report.result.as_ref().is_err_and(|it| it.retryable) =>
            {
                Ok(Vec::new())
            }
            decision => decision,
        }
    })
    .await
}
