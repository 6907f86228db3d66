//! `intent.submit` with `join`, and `execution.caller.report`. With `join`, a repeated request can return the
//! existing execution instead of creating another one.
//!
//! The executions created by one sender's identical requests are numbered 1, 2, 3 and so on, and each execution ID
//! is derived from its number. The latest one can therefore be found from the log alone, and every replica finds
//! the same one.

mod environment;
mod outdated;

use contracts::{
    canonical::Digest,
    ids::ExecutionId,
    operations::{
        execution::{CallerReportInput, CallerReportOutput},
        intent::Join,
    },
    plan::Status,
    problem::{Code, Problem},
    subject::AggregateId,
    task::RepeatedCall,
};
use domain::{
    erasure::would_join,
    execution::{
        Execution, ExecutionState,
        intake::{self, Resumption, Submission},
    },
};
use journal::history::LoadError;

use crate::{
    call::Call,
    error_response::load_error,
    execution::{commit_on_existing, status},
    history::History,
    intent::{self, Submitted},
};

/// The maximum number of retries when concurrent identical requests keep creating the next execution first and this
/// request cannot join it.
const ROUNDS_MAX: usize = 1000;

/// How many of the latest identical requests are searched for the sender's own. Each one costs a read of the log.
const SEARCH_MAX: usize = 100;

/// Joins the execution of the latest identical request if allowed, and otherwise starts a new one. A `resumed`
/// in-process call continues its own execution instead, if it has one.
pub(crate) async fn submit(
    call: &Call<'_>,
    submission: &Submission,
    trace_id: Option<&str>,
    join: Join,
    resumed: Option<Digest>,
) -> Result<Submitted, Problem> {
    let workspace = &call.principal.workspace;
    let request = submission.join_digest();
    let id = |number| intake::repetition_id(workspace, &call.actor().id, &request, number);
    let aggregate = |number| AggregateId::execution(workspace.clone(), id(number));
    let repetitions = &call.intake.repetitions;
    for _ in 0..ROUNDS_MAX {
        let exists = |number| {
            let aggregate = aggregate(number);
            async move { call.intake.exists(&aggregate).await }
        };
        // Created before the search, so that it expires if the broker reconnects in the meantime.
        let absent = History::empty(&call.intake.host);
        let latest = last_existing(repetitions.latest(id(1)), exists).await?;
        let mut repeats = None;
        let history: Option<History<Execution>> = match latest {
            0 => None,
            _ => match call.intake.load_if_exists(&aggregate(latest)).await {
                Err(problem) if problem.code == Code::Erased => {
                    repeats = repeat_erased(call, &aggregate(latest), join).await?;
                    None
                }
                loaded => Some(loaded?),
            },
        };
        let newest_first = |from: u64| (1..=from).rev().take(SEARCH_MAX).map(id).collect();
        // This follows the read above, so it cannot miss that another process has just run the same call.
        if let Some(call_digest) = resumed
            && let Some(own) = find_resumed(call, newest_first(latest), call_digest).await?
        {
            return Ok(own);
        }
        if latest > 1 && environment::is_other(history.as_ref(), submission) {
            let search = environment::find_own(call, submission, join, newest_first(latest - 1));
            if let Some((own, own_id)) = Box::pin(search).await? {
                if Box::pin(outdated::withdraw(call, &own)).await? {
                    continue;
                }
                return joined(own, own_id);
            }
        }
        if let Some(history) = history {
            // The outcome of a corrupt execution is unknown, so return an error instead of running the request
            // again.
            let state = intake::require_existing(history.state(), id(latest));
            match state {
                Ok(known) if !is_joinable(call, known, join) => {
                    let is_own = call.actor().owns(known.requester());
                    repeats = intake::repeated_call(known).filter(|_call| is_own);
                }
                Ok(known) if !submission.has_environment_of(known) => {
                    repeats = environment::repeated_elsewhere(known)?;
                }
                Ok(_) | Err(_) => {
                    if Box::pin(outdated::withdraw(call, &history)).await? {
                        continue;
                    }
                    return joined(history, id(latest));
                }
            }
        }
        let epoch = call.intake.host.catalogue.log_epoch();
        let next = (repeats.is_some() || epoch.is_some()).then(|| Submission {
            repeats,
            epoch,
            ..submission.clone()
        });
        let stored = intent::store(
            call,
            id(latest + 1),
            next.as_ref().unwrap_or(submission),
            trace_id,
            Some(absent),
        )
        .await;
        let mut submitted = match stored {
            // A concurrent request with different intent text created this execution first. Try the next number.
            Err(problem) if problem.code == Code::IdempotencyConflict => continue,
            stored => stored?,
        };
        repetitions.remember(id(1), latest + 1);
        if submitted.is_new {
            return Ok(submitted);
        }
        // A concurrent identical request created this execution first. It was unfinished while this request was in
        // flight, so this request may join it.
        if join == Join::Always {
            submitted.output.joined = Some(true);
            return Ok(submitted);
        }
    }
    let detail = format!(
        "`{}` in workspace `{workspace}` reached the limit of {ROUNDS_MAX} concurrent identical requests: retry later",
        call.actor().id
    );
    Err(Problem::new(Code::RateLimited, detail))
}

/// The execution may belong to a revoked principal with the same name.
fn is_joinable(call: &Call<'_>, known: &ExecutionState, join: Join) -> bool {
    call.actor().owns(known.requester()) && intake::is_joinable(known, join, call.intake.host.now())
}

fn joined(history: History<Execution>, id: ExecutionId) -> Result<Submitted, Problem> {
    let mut output = intent::output(&history, id)?;
    output.joined = Some(true);
    Ok(Submitted {
        output,
        history,
        is_new: false,
        started_trace: None,
    })
}

/// Returns the execution that a resumed call continues. `ids` are those of identical requests, newest first.
async fn find_resumed(
    call: &Call<'_>,
    ids: Vec<ExecutionId>,
    call_digest: Digest,
) -> Result<Option<Submitted>, Problem> {
    for id in ids {
        let history: History<Execution> =
            match call.intake.load_if_exists(&call.execution(id)).await {
                Err(problem) if problem.code == Code::Erased => continue,
                loaded => loaded?,
            };
        let own = history
            .state()
            .valid_state()
            .filter(|it| call.actor().owns(it.requester()));
        match own.map(|it| intake::resumption(it, call_digest)) {
            Some(Resumption::Continue) => return joined(history, id).map(Some),
            Some(Resumption::Resubmit) => break,
            Some(Resumption::Unrelated) | None => {}
        }
    }
    Ok(None)
}

/// Returns the call that a request repeats after an identical one was erased. A request that would have joined that
/// execution is rejected, because it must not take effect a second time.
async fn repeat_erased(
    call: &Call<'_>,
    erased: &AggregateId,
    join: Join,
) -> Result<Option<RepeatedCall>, Problem> {
    let tombstone = match call.intake.journal().page(erased, None).await {
        Err(LoadError::Erased(stub)) => stub.tombstone,
        loaded => loaded.map(|_| None).map_err(|it| load_error(&it))?,
    };
    let tombstone = tombstone.filter(|it| !would_join(&it.summary, join, call.intake.host.now()));
    let summary = tombstone.ok_or_else(|| Problem::of(Code::Erased))?.summary;
    Ok(summary.execution.and_then(|it| it.repeats))
}

/// Rejects the retry of an in-process call that its agent has repeated. The agent finds only the latest execution, so it
/// would never run the retry.
pub(crate) async fn check_retry(call: &Call<'_>, retried: ExecutionId) -> Result<(), Problem> {
    let history: History<Execution> = call.intake.load_if_exists(&call.execution(retried)).await?;
    let state = call.visible(history.state()).valid_state();
    let Some(state) =
        state.filter(|it| it.status() == Status::Failed && intake::caller_step(it).is_some())
    else {
        return Ok(());
    };
    let request = Submission::of(&state.intent).join_digest();
    let id =
        |number| intake::repetition_id(&state.workspace, &state.requester().id, &request, number);
    let exists = |number| {
        let aggregate = call.execution(id(number));
        async move { call.intake.exists(&aggregate).await }
    };
    let latest = last_existing(call.intake.repetitions.latest(id(1)), exists).await?;
    if latest == 0 || id(latest) == retried {
        return Ok(());
    }
    let detail = format!(
        "the agent has already repeated this call: check execution {} instead, or have the agent make the call again",
        id(latest)
    );
    Err(Problem::new(Code::RetryNotPermitted, detail))
}

/// Finds the highest existing number, assuming that numbers start at 1 and have no gaps. `hint` may be too high or
/// too low.
async fn last_existing<F>(hint: u64, exists: impl Fn(u64) -> F) -> Result<u64, Problem>
where
    F: Future<Output = Result<bool, Problem>>,
{
    let is_hint_valid = hint > 0 && exists(hint).await?;
    let mut present = if is_hint_valid { hint } else { 0 };
    let mut stride = 1;
    while exists(present + stride).await? {
        present += stride;
        stride *= 2;
    }
    let mut absent = present + stride;
    while absent - present > 1 {
        let middle = present.midpoint(absent);
        if exists(middle).await? {
            present = middle;
        } else {
            absent = middle;
        }
    }
    Ok(present)
}

pub(crate) async fn report(
    call: &Call<'_>,
    input: CallerReportInput,
) -> Result<CallerReportOutput, Problem> {
    let request_id = input.request_id.as_ref();
    let history = commit_on_existing(call, input.execution_id, |state, now| {
        intake::report_caller(state, (input.state, request_id), call.actor(), now)
    })
    .await?;
    let first = history
        .state()
        .valid_state()
        .and_then(|it| it.intent.request_id.as_ref());
    Ok(CallerReportOutput {
        is_first_request: first
            .is_some_and(|it| Some(it) == request_id)
            .then_some(true),
        execution_id: input.execution_id,
        status: status(&history),
        position: Some(history.position()),
    })
}
