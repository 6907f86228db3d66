//! Identical calls from local clients with other variables or folders. They are numbered in one series, but share no execution.

use contracts::{
    ids::ExecutionId,
    operations::intent::Join,
    problem::{Code, Problem},
    task::{RepeatedCall, RepeatedOutcome},
};
use domain::execution::{
    Execution, ExecutionState,
    intake::{self, Submission},
};

use super::{is_joinable, repeat_erased};
use crate::{call::Call, history::History};

/// Returns whether the latest identical call may hide one from this environment. It is absent if it was erased.
pub(super) fn is_other(latest: Option<&History<Execution>>, submission: &Submission) -> bool {
    let Some(latest) = latest else {
        return submission.local_environment.is_some();
    };
    let known = latest.state().valid_state();
    known.is_some_and(|it| !submission.has_environment_of(it))
}

/// Returns this environment's latest call, if the request can join it. `ids` are those of identical requests, newest first.
pub(super) async fn find_own(
    call: &Call<'_>,
    submission: &Submission,
    join: Join,
    ids: Vec<ExecutionId>,
) -> Result<Option<(History<Execution>, ExecutionId)>, Problem> {
    for id in ids {
        let aggregate = call.execution(id);
        let history: History<Execution> = match call.intake.load_if_exists(&aggregate).await {
            Err(problem) if problem.code == Code::Erased => {
                repeat_erased(call, &aggregate, join).await?;
                continue;
            }
            loaded => loaded?,
        };
        let Some(known) = history.state().valid_state() else {
            continue;
        };
        let can_join = is_joinable(call, known, join);
        if submission.has_environment_of(known) {
            return Ok(can_join.then_some((history, id)));
        }
        if can_join {
            repeated_elsewhere(known)?;
        }
    }
    Ok(None)
}

/// Returns what a request repeats if only its environment keeps it from joining this execution. The variables that differ
/// may be irrelevant to the tool, so it fails if the outcome is unknown.
pub(super) fn repeated_elsewhere(known: &ExecutionState) -> Result<Option<RepeatedCall>, Problem> {
    let repeats = intake::unjoined_call(known);
    if repeats.is_none_or(|it| it.outcome != RepeatedOutcome::Unknown) {
        return Ok(repeats);
    }
    let detail = format!(
        "nothing was run, because an identical call from a client with other variables has an unknown outcome: check \
         execution {}, and pass a new `_callId` only if the user wants this call to run anyway",
        known.id
    );
    Err(Problem::new(Code::RetryNotPermitted, detail))
}
