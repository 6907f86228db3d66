//! `controlPlane.execution.start`, `.approve`, `.reject`, `.cancel`.

use contracts::{
    event::Event,
    events::executor::CompletionOutcome,
    facts::Actor,
    ids::{ExecutionId, RunId, StepId},
    operations::execution::{
        ApproveInput, ApproveOutput, CancelInput, CancelOutput, RejectInput, RejectOutput,
        StartInput, StartOutput,
    },
    plan::Status,
    problem::{Code, Problem},
    registry::Grant,
    time::Timestamp,
};
use domain::execution::{
    Block, Execution, ExecutionState,
    intake::{self, Ballot, Decision, Rejection},
};

use crate::{call::Call, error_response::IntoProblem, history::History, outcome::Outcome};

pub(crate) async fn start(call: &Call<'_>, input: StartInput) -> Result<StartOutput, Problem> {
    let mut history = commit_on_existing(call, input.execution_id, |state, now| {
        intake::start(state, input.plan_id, input.mode, call.actor(), now)
    })
    .await?;
    let aggregate = call.execution(input.execution_id);
    call.outcome(&mut history, &aggregate, start_outcome).await
}

struct StartedRun {
    run_id: RunId,
    at: Timestamp,
}

/// Returns the latest run, or the completion of an observe-only execution.
fn latest_run(history: &History<Execution>) -> Option<StartedRun> {
    history.last(|event| {
        if let Event::ExecutionStarted(started) = event {
            Some(StartedRun {
                run_id: started.run_id,
                at: started.started_at,
            })
        } else if let Event::ExecutionCompleted(completed) = event {
            let observed = completed.outcome == Some(CompletionOutcome::Observed);
            observed.then_some(StartedRun {
                run_id: completed.run_id,
                at: completed.completed_at,
            })
        } else {
            None
        }
    })
}

fn start_outcome(history: &History<Execution>) -> Outcome<StartOutput> {
    let state = match history.state() {
        Execution::Valid(state) => state,
        Execution::Corrupt(_) => return Some(Err(Rejection::Corrupt.problem())),
        Execution::NeverReceived => return None,
    };
    let latest = latest_run(history);
    // A failed run may be followed by another run. In that case, wait for the new one.
    let is_current_run =
        state.run_id() == latest.as_ref().map(|run| run.run_id) && !awaits_run(state);
    match latest {
        Some(StartedRun { run_id, at, .. }) if is_current_run => Some(Ok(StartOutput {
            run_id,
            status: state.status(),
            started_at: at,
            plan_hash: state.compiled().map(|compiled| compiled.deterministic_hash),
            position: Some(history.position()),
        })),
        Some(_) | None if state.is_finished() || state.stop.is_some() => {
            Some(Err(Rejection::Finished(state.status()).problem()))
        }
        Some(_) | None => None,
    }
}

fn awaits_run(state: &ExecutionState) -> bool {
    state.status() == Status::Verified
}

pub(crate) async fn approve(
    call: &Call<'_>,
    input: ApproveInput,
) -> Result<ApproveOutput, Problem> {
    input
        .standing
        .iter()
        .try_for_each(crate::task::check_standing)?;
    let ballot = Ballot {
        standing: input.standing,
        step: input.step_id.clone(),
        block: input.block_id,
        by: call.resolve_actor(Some(&input.approved_by))?,
        plan_hash: input.plan_hash,
        inputs_digest: input.inputs_digest,
    };
    check_approver_keeps_grant(call, &ballot.by).await?;
    let note = input.note.as_deref();
    let history = commit_vote(call, input.execution_id, &ballot, |state, now| {
        intake::approve(state, &ballot, note, now)
    })
    .await?;
    // The vote is recorded, whether by this request or an earlier one.
    let vote = history.last(|event| {
        let Event::ExecutionApproved(vote) = event else {
            return None;
        };
        let is_match = vote.step_id == input.step_id
            && vote.by.id == ballot.by.id
            && input.block_id.is_none_or(|block| block == vote.block_id);
        is_match.then_some((vote.approved_at, vote.block_id))
    });
    let (approved_at, block_id) = vote.ok_or_else(missing_event_error)?;
    Ok(ApproveOutput {
        execution_id: input.execution_id,
        plan_hash: block(&history, &input.step_id).map(|block| block.opened.plan_hash),
        step_id: input.step_id,
        status: status(&history),
        approved_at,
        block_id: Some(block_id),
        position: Some(history.position()),
    })
}

/// Rejects a vote on behalf of a former approver. It would lapse at once, and could discard the other votes.
async fn check_approver_keeps_grant(call: &Call<'_>, by: &Actor) -> Result<(), Problem> {
    if by.via.is_none() {
        return Ok(());
    }
    let catalogue = call.catalogue().await?;
    let grant = Grant::ExecutionApprove.as_str();
    if catalogue
        .principals()
        .has_lost(&call.principal.workspace, by, grant)
    {
        let detail = format!("`{}` no longer has the grant `{grant}`", by.id);
        return Err(Problem::new(Code::NotEligible, detail));
    }
    Ok(())
}

pub(crate) async fn reject(call: &Call<'_>, input: RejectInput) -> Result<RejectOutput, Problem> {
    let ballot = Ballot {
        standing: None,
        step: input.step_id.clone(),
        block: input.block_id,
        by: call.resolve_actor(Some(&input.rejected_by))?,
        plan_hash: input.plan_hash,
        inputs_digest: input.inputs_digest,
    };
    let history = commit_vote(call, input.execution_id, &ballot, |state, now| {
        intake::reject(state, &ballot, &input.reason, now)
    })
    .await?;
    let vote = history.last(|event| {
        let Event::ExecutionRejected(vote) = event else {
            return None;
        };
        (vote.step_id == input.step_id).then_some((vote.rejected_at, vote.block_id))
    });
    let (rejected_at, block_id) = vote.ok_or_else(missing_event_error)?;
    Ok(RejectOutput {
        execution_id: input.execution_id,
        plan_hash: block(&history, &input.step_id).map(|block| block.opened.plan_hash),
        step_id: input.step_id,
        status: status(&history),
        rejected_at,
        block_id: Some(block_id),
        position: Some(history.position()),
    })
}

pub(crate) async fn cancel(call: &Call<'_>, input: CancelInput) -> Result<CancelOutput, Problem> {
    let by = call.resolve_actor(Some(&input.cancelled_by))?;
    let reason = input.reason.as_deref();
    let history = commit_on_existing(call, input.execution_id, |state, now| {
        intake::cancel(state, &by, reason, now)
    })
    .await?;
    Ok(CancelOutput {
        execution_id: input.execution_id,
        status: status(&history),
        cancelled_at: cancelled_at(&history)?,
        position: Some(history.position()),
    })
}

/// Decides a vote or a correction. If a team decides the step, its request must first reflect the current members.
pub(crate) async fn commit_vote<D>(
    call: &Call<'_>,
    id: ExecutionId,
    ballot: &Ballot,
    decide: D,
) -> Result<History<Execution>, Problem>
where
    D: Fn(&ExecutionState, Timestamp) -> Decision,
{
    let has_team = |state: &ExecutionState| state.team_request(&ballot.step).is_some();
    let mut history = commit_on_existing(call, id, |state, now| {
        if has_team(state) {
            return Ok(Vec::new());
        }
        decide(state, now)
    })
    .await?;
    if !history.state().valid_state().is_some_and(has_team) {
        return Ok(history);
    }
    let catalogue = call.catalogue().await?;
    let is_current = |history: &History<Execution>| {
        let state = history.state().valid_state();
        let waits = state.is_some_and(|it| it.awaits_team_change(&ballot.step, &catalogue));
        (!waits).then_some(Ok(()))
    };
    let aggregate = call.execution(id);
    let updated = call.outcome(&mut history, &aggregate, is_current).await;
    updated.map_err(|_pending| {
        let detail = "no vote was cast, because the executor has not recorded a change to the team yet: try again";
        Problem::new(Code::ServiceUnavailable, detail)
    })?;
    commit_on_existing(call, id, decide).await
}

pub(crate) async fn commit_on_existing<D>(
    call: &Call<'_>,
    id: ExecutionId,
    decide: D,
) -> Result<History<Execution>, Problem>
where
    D: Fn(&ExecutionState, Timestamp) -> Decision,
{
    commit_on_state(call, id, |state, now| {
        intake::require_existing(state, id).and_then(|state| decide(state, now))
    })
    .await
}

pub(crate) async fn commit_on_state<D>(
    call: &Call<'_>,
    id: ExecutionId,
    decide: D,
) -> Result<History<Execution>, Problem>
where
    D: Fn(&Execution, Timestamp) -> Decision,
{
    let decide = |history: &History<Execution>, now| {
        decide(call.visible(history.state()), now).map_err(IntoProblem::problem)
    };
    Ok(call.commit(&call.execution(id), decide).await?.history)
}

fn block<'a>(history: &'a History<Execution>, step: &StepId) -> Option<&'a Block> {
    history
        .state()
        .valid_state()?
        .steps()?
        .get(step)?
        .block
        .as_ref()
}

pub(crate) fn status(history: &History<Execution>) -> Status {
    history.state().status().unwrap_or(Status::Received)
}

/// Returns the internal error for an event that the aggregate's state implies but its history does not contain.
pub(crate) fn missing_event_error() -> Problem {
    Problem::new(
        Code::Internal,
        "an expected event is missing from the stored history",
    )
}

/// Returns the time of the latest cancellation request.
pub(crate) fn cancelled_at(history: &History<Execution>) -> Result<Timestamp, Problem> {
    let requested_at = history.last(|event| {
        let Event::CancelRequested(request) = event else {
            return None;
        };
        Some(request.requested_at)
    });
    requested_at.ok_or_else(missing_event_error)
}
