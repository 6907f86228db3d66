//! Turns a worker's response, or the lack of one, into the event that finishes an attempt.

use compiler::{binding, rules::Rules, schema, skills::InstalledSkill};
use contracts::{
    canonical::Digest,
    event::Event,
    events::{
        RULES_VERSION,
        executor::{EffectOutcome, StepAccepted, StepCompleted, StepFailed, Unavailable},
        intake::{ReportedOutcome, StepReported},
    },
    facts::value_digest,
    ids::StepId,
    plan::{Finding, PlanStep, RetryPolicy},
    size::RESULT_BYTES_MAX,
    step_error::StepError,
    time::Timestamp,
    truncate,
};
use serde_json::Value;

use super::{
    intake::is_interruption,
    state::{Execution, ExecutionState, Run, Stage},
    step::{Step, StepState, idempotency_key},
};

/// The message of a timeout. The event adds the step's limit to it.
const TIMED_OUT: &str = "the step timed out waiting for a response";

/// The result of an attempt.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    Completed(Success),
    Failed(Failure),
    /// The worker will report the result asynchronously, within this time.
    Accepted {
        within_ms: u64,
    },
}

/// Time allowed to complete an accepted step: 1 day by default, and at most 30 days.
pub const ACCEPTED_MS_DEFAULT: u64 = 24 * 60 * 60 * 1000;
pub const ACCEPTED_MS_MAX: u64 = 30 * ACCEPTED_MS_DEFAULT;

/// A worker's success response.
#[derive(Debug, Clone, PartialEq)]
pub struct WorkerSuccess {
    pub output: Value,
    /// The tool's result in its own protocol.
    pub native: Option<Value>,
    /// Whether the step completes even if the output violates its schema.
    pub keep_invalid_output: bool,
}

/// The result of a completed step.
#[derive(Debug, Clone, PartialEq)]
pub struct Success {
    pub output: Value,
    pub native: Option<Value>,
    /// The schema violations in the output.
    pub deviations: Vec<Finding>,
}

impl From<Value> for WorkerSuccess {
    fn from(output: Value) -> Self {
        Self {
            output,
            native: None,
            keep_invalid_output: false,
        }
    }
}

impl Outcome {
    /// Creates a success whose output needs no validation.
    pub const fn completed(output: Value) -> Self {
        Self::Completed(Success {
            output,
            native: None,
            deviations: Vec::new(),
        })
    }

    /// Validates an output against the action's schema. An invalid output is a failure unless the worker requested
    /// that it be kept.
    pub fn of_output(
        rules: Rules,
        skill: Option<&InstalledSkill>,
        step: &PlanStep,
        returned: WorkerSuccess,
    ) -> Self {
        let WorkerSuccess {
            output,
            native,
            keep_invalid_output,
        } = returned;
        let invalid =
            |message: String| Self::Failed(Failure::of(StepError::OutputInvalid, &message));
        let values = || std::iter::once(&output).chain(&native);
        let limit = rules.sizes().step_memory;
        if values().map(binding::memory_size).sum::<usize>() > limit {
            return invalid(format!("the output uses more than {limit} bytes of memory"));
        }
        // Check the size again, because short numbers take more space in a stored event than in the worker's JSON
        // response.
        let bytes = values().map(binding::json_size).sum();
        if bytes > RESULT_BYTES_MAX {
            return Self::Failed(Failure::result_too_large(bytes));
        }
        let Some(action) = skill.and_then(|skill| skill.metadata.actions.get(&step.action)) else {
            return invalid("the action is unknown".to_owned());
        };
        let keep_output = keep_invalid_output && rules.keep_invalid_outputs();
        let deviation = |path: &str, message: &str| Finding {
            path: truncate_message(path),
            code: StepError::OutputInvalid.as_str().to_owned(),
            message: truncate_message(message),
        };
        let deviations = match schema::validate_instance(&action.output, &output) {
            Ok(violations) if keep_output || violations.is_empty() => (violations.iter())
                .map(|violation| deviation(&violation.path, &violation.message))
                .collect(),
            Ok(violations) => {
                let messages: Vec<String> = violations
                    .iter()
                    .map(|violation| format!("{} {}", violation.path, violation.message))
                    .collect();
                return invalid(messages.join("; "));
            }
            Err(error) if keep_output => {
                vec![deviation("", &format!("cannot be validated: {error}"))]
            }
            Err(error) => return invalid(error.to_string()),
        };
        Self::Completed(Success {
            output,
            native,
            deviations,
        })
    }

    /// Converts an asynchronously reported result (`StepReported`) into an outcome.
    pub(super) fn of_report(
        rules: Rules,
        report: &StepReported,
        skill: Option<&InstalledSkill>,
        step: &PlanStep,
    ) -> Self {
        match report.outcome {
            ReportedOutcome::Completed => {
                let output = report.output.clone().unwrap_or(Value::Null);
                Self::of_output(rules, skill, step, output.into())
            }
            ReportedOutcome::Failed => Self::Failed(Failure {
                code: report
                    .error_code
                    .as_deref()
                    .map_or("REPORTED_FAILED", worker_error_code)
                    .to_owned(),
                message: report.error.clone(),
                retryable: report.retryable.unwrap_or(false),
                outcome: if report.may_have_been_done {
                    EffectOutcome::Unknown
                } else {
                    EffectOutcome::NotDone
                },
                unsent: false,
                unavailable: None,
                native: None,
            }),
        }
    }
}

/// Returns the error code to record for a worker's failure. A worker cannot use `FACTS_CHANGED`, because that code
/// means that the step was never sent, so it is replaced with `FAILED`.
pub fn worker_error_code(code: &str) -> &str {
    if code == StepError::FactsChanged.as_str() {
        "FAILED"
    } else {
        code
    }
}

fn truncate_message(message: &str) -> String {
    truncate::chars(message, MESSAGE_CHARS_MAX)
}

/// Maximum stored length of a failure's code and message, in characters.
pub const CODE_CHARS_MAX: usize = 64;
pub const MESSAGE_CHARS_MAX: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// A stable code, from the skill or from the executor.
    pub code: String,
    pub message: Option<String>,
    pub retryable: bool,
    pub outcome: EffectOutcome,
    /// Whether the call failed to reach a worker or its tool.
    pub unsent: bool,
    /// Set if the worker reported that its tool is unavailable and that the step should wait for it.
    pub unavailable: Option<Unavailable>,
    /// The tool's error in its own protocol.
    pub native: Option<Value>,
}

impl Failure {
    /// Creates a failure with the properties of its code.
    pub fn of(error: StepError, message: &str) -> Self {
        Self {
            retryable: error.is_retryable(),
            ..Self::permanent(error.as_str(), message, error.outcome())
        }
    }

    /// Creates a non-retryable failure with any code.
    pub fn permanent(code: &str, message: &str, outcome: EffectOutcome) -> Self {
        Self {
            code: code.to_owned(),
            message: Some(truncate_message(message)),
            retryable: false,
            outcome,
            unsent: false,
            unavailable: None,
            native: None,
        }
    }

    /// Creates the failure for a response that is too large to store. The outcome is unknown.
    pub fn result_too_large(bytes: usize) -> Self {
        let message = format!(
            "the result is {bytes} bytes, which exceeds the limit of {RESULT_BYTES_MAX}: request less data, \
             or return a link to it"
        );
        Self::of(StepError::ResultTooLarge, &message)
    }

    /// Creates the failure of a `core.fail` step with these inputs.
    pub fn deliberate(inputs: &Value) -> Self {
        let message = inputs.get("message").and_then(Value::as_str);
        Self::of(StepError::FailedByPlan, message.unwrap_or_default())
    }

    /// Creates the failure for a timeout. The outcome is unknown.
    pub fn timed_out() -> Self {
        Self::of(StepError::Timeout, TIMED_OUT)
    }

    /// Creates the failure for a signal that never arrived.
    pub(super) fn no_signal(limit_ms: u64) -> Self {
        let message = format!(
            "the step timed out waiting for its signal: the limit (`withinMs`) is {limit_ms} ms"
        );
        Self::of(StepError::NoSignal, &message)
    }

    /// Creates the failure for a call whose response was lost because the calling process exited.
    pub fn call_lost() -> Self {
        Self::of(
            StepError::CallLost,
            "the calling process exited before the response arrived",
        )
    }
}

/// The reason why a result is discarded: it arrived too late, or matches no attempt. Discarded results are counted
/// but not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DiscardReason {
    #[error("the step was never started")]
    NeverStarted,
    #[error("the step has already finished")]
    AlreadyFinished,
    #[error("the attempt was superseded by a later one")]
    Superseded,
    #[error("the step was already reported as completed")]
    Reported,
}

/// Returns the event for the outcome of attempt `number` of `step`. The first result stored for a step's
/// idempotency key wins. A success is accepted for any attempt. If the attempt's outcome was unknown, a success is
/// accepted even after the run has finished. A failure is accepted only for the current attempt.
pub fn finish_attempt(
    state: &Execution,
    step: &StepId,
    number: u32,
    outcome: &Outcome,
    now: Timestamp,
) -> Result<Event, DiscardReason> {
    let Execution::Valid(known) = state else {
        return Err(DiscardReason::NeverStarted);
    };
    let run = match &known.stage {
        Stage::Running(run) | Stage::Failed { run: Some(run), .. } => run,
        Stage::Completed { .. } | Stage::Failed { run: None, .. } => {
            return Err(DiscardReason::AlreadyFinished);
        }
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. }
        | Stage::Verified(_)
        | Stage::Rejected { .. } => return Err(DiscardReason::NeverStarted),
    };
    let Some(plan_step) = run.evaluated.compiled.plan.step(step) else {
        return Err(DiscardReason::NeverStarted);
    };
    let Some(current) = run.steps.get(step) else {
        return Err(DiscardReason::NeverStarted);
    };
    let is_reported = current
        .last_report()
        .is_some_and(|report| report.outcome == ReportedOutcome::Completed);
    if is_reported && matches!(outcome, Outcome::Failed(_)) && known.rules.keep_reports() {
        return Err(DiscardReason::Reported);
    }
    if matches!(current.state, StepState::Failed { .. })
        && !current.unknown_outcomes.contains_key(&number)
    {
        // This attempt is already known to have had no effect, so discard the late result.
        return Err(DiscardReason::AlreadyFinished);
    }
    finish_step_attempt(known, run, plan_step, current, number, outcome, now)
}

/// Like [`finish_attempt`], for a step that is known to exist.
pub(super) fn finish_step_attempt(
    known: &ExecutionState,
    run: &Run,
    plan_step: &PlanStep,
    current: &Step,
    number: u32,
    outcome: &Outcome,
    now: Timestamp,
) -> Result<Event, DiscardReason> {
    if number == 0 || number > current.attempts {
        return Err(DiscardReason::NeverStarted);
    }
    if number <= current.reopened_after || current.continued.is_some() {
        return Err(DiscardReason::AlreadyFinished);
    }
    if let Outcome::Completed(success) = outcome
        && let Some(event) =
            super::polling::unsatisfied(known, run, (plan_step, current), &success.output, now)
    {
        let is_current =
            current.in_flight() && (number == current.attempts || current.report.is_some());
        return is_current
            .then(|| event.into())
            .ok_or(DiscardReason::Superseded);
    }
    match (&current.state, outcome) {
        (StepState::Completed { .. } | StepState::Skipped { .. }, _)
        | (StepState::Failed { .. }, Outcome::Failed(_) | Outcome::Accepted { .. }) => {
            Err(DiscardReason::AlreadyFinished)
        }
        // If the step is waiting for a retry, a late success makes the retry unnecessary. If the step has failed,
        // the success resolves its unknown outcome.
        (
            StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Failed { .. },
            Outcome::Completed(success),
        ) => Ok(completed(known, run, &plan_step.id, number, success, now)),
        (StepState::Started(_), Outcome::Accepted { within_ms }) => {
            if number == current.attempts {
                Ok(accepted(known, run, &plan_step.id, number, *within_ms, now))
            } else {
                Err(DiscardReason::Superseded)
            }
        }
        // The step is already accepted, or is waiting for another attempt.
        (
            StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Pending
            | StepState::Proposed { .. },
            Outcome::Accepted { .. },
        ) => Err(DiscardReason::Superseded),
        (StepState::Started(_) | StepState::Accepted { .. }, Outcome::Failed(failure)) => {
            if number == current.attempts {
                Ok(failed(known, run, plan_step, current, number, failure, now))
            } else {
                Err(DiscardReason::Superseded)
            }
        }
        (
            StepState::RetryWait { .. } | StepState::Pending | StepState::Proposed { .. },
            Outcome::Failed(_),
        ) => Err(DiscardReason::AlreadyFinished),
    }
}

fn completed(
    known: &ExecutionState,
    run: &Run,
    step: &StepId,
    attempt: u32,
    success: &Success,
    now: Timestamp,
) -> Event {
    StepCompleted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        completed_at: now,
        attempt,
        output: success.output.clone(),
        output_digest: value_digest(&success.output),
        native: success.native.clone(),
        deviations: success.deviations.clone(),
        rules: RULES_VERSION,
    }
    .into()
}

fn accepted(
    known: &ExecutionState,
    run: &Run,
    step: &StepId,
    attempt: u32,
    within_ms: u64,
    now: Timestamp,
) -> Event {
    StepAccepted {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.clone(),
        attempt,
        accepted_at: now,
        expires_at: now.plus_ms(within_ms.clamp(1, ACCEPTED_MS_MAX)),
        rules: RULES_VERSION,
    }
    .into()
}

/// Records a failed attempt, and schedules a retry if one is allowed and attempts remain.
pub(super) fn failed(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    state: &Step,
    attempt: u32,
    failure: &Failure,
    now: Timestamp,
) -> Event {
    let poll_at = next_poll_at(known, step, state, failure.unavailable, now);
    // Once the wait for a tool has expired, the failure counts like any other.
    let awaits_tool = failure.unsent && failure.unavailable.is_some() && poll_at.is_some();
    let awaits_worker = failure.unsent && failure.unavailable.is_none();
    let has_lost_session = failure.code == StepError::SessionLost.as_str();
    let was_approved = state.session.is_some()
        && state.session.as_ref() == super::steps::approved_session(run, step);
    // The next decision asks the user to connect again, or the approvers to vote again.
    let awaits_user = failure.outcome == EffectOutcome::NotDone
        && ((state.connection.is_some() && failure.code == StepError::ConnectionExpired.as_str())
            || (has_lost_session && was_approved));
    let outcome = if is_plain_failure(known, run, (step, state), failure) {
        EffectOutcome::NotDone
    } else {
        failure.outcome
    };
    let unsent = (awaits_tool || awaits_worker || awaits_user) && known.rules.wait_for_workers();
    // Once the execution has reached its event limit, each compensation step gets only one attempt.
    let is_full = step.undoes.is_some() && known.head.version >= known.events_max();
    let was_queued_in_vain = has_lost_session && state.session.is_some() && !was_approved;
    let retryable = (failure.retryable && !was_queued_in_vain)
        || super::polling::retries(known, step, &failure.code);
    let next_attempt_at = if !known.may_progress(state) || !(retryable || awaits_tool) || is_full {
        None
    } else if outcome == EffectOutcome::Unknown && run.repeat_needs_confirmation(step, known.rules)
    {
        // Another attempt requires operator confirmation.
        None
    } else if awaits_user
        || (step.runs_in_caller && is_interruption(&failure.code, failure.retryable))
    {
        Some(now)
    } else if unsent {
        poll_at
    } else {
        let tries = state.tries_after(&failure.code, false);
        (tries < step.retry.max_attempts).then(|| {
            let key = idempotency_key(known.id, &step.id, 0);
            now.plus_ms(backoff_ms(&step.retry, state.tries, &key))
        })
    };
    StepFailed {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        failed_at: now,
        attempt,
        error_code: failure.code.clone(),
        error_message: match failure.message.as_deref() {
            Some(TIMED_OUT) if let StepState::Accepted { expires_at, .. } = state.state => Some(
                format!("the worker accepted the step, but reported no result by {expires_at}"),
            ),
            Some(TIMED_OUT) => Some(format!(
                "{TIMED_OUT}: the limit (`timeoutMs`) is {} ms",
                step.timeout_ms
            )),
            Some(_) | None => failure.message.clone(),
        },
        retryable,
        outcome,
        next_attempt_at,
        unsent,
        unavailable: failure.unavailable,
        polled: None,
        native: failure.native.clone(),
        rules: RULES_VERSION,
    }
    .into()
}

/// Returns whether an error that a tool has reported means that nothing happened, so that no operator is needed.
fn is_plain_failure(
    known: &ExecutionState,
    run: &Run,
    (step, state): (&PlanStep, &Step),
    failure: &Failure,
) -> bool {
    let is_reported = StepError::parse(&failure.code).is_some_and(StepError::is_reported_by_tool);
    // A caller's report already states the outcome.
    if !is_reported || step.runs_in_caller || !known.rules.trust_tool_errors() {
        return false;
    }
    let question = state.attempt().and_then(|it| it.question.as_deref());
    question.is_some_and(super::questions::Question::is_declined)
        || run
            .step_facts(&step.id)
            .is_some_and(|it| !it.is_consequential())
}

/// How long a step waits for a worker to connect: 15 minutes, or the step's timeout if that is longer. This is
/// enough to restart a worker, deploy a new version or page an operator without losing an approval. Nothing is sent
/// in the meantime, so the step can be retried regardless of its effect.
pub const WORKER_WAIT_MS: u64 = 15 * 60 * 1000;

/// Minimum and maximum interval between polls for a missing worker, so that it is detected within seconds of
/// reconnecting. Each poll stores two events, so for long waits the maximum grows to the wait divided by
/// [`POLLS_MAX`].
const POLL_MS_MIN: u64 = 1_000;
const POLL_MS_MAX: u64 = 10_000;
const POLLS_MAX: u64 = 100;

/// Returns the time of the next call to a missing worker or unavailable tool. The interval is a quarter of the time
/// waited so far, so short outages recover quickly. Returns `None` once the wait has expired, or if the tool
/// requests a delay beyond that.
fn next_poll_at(
    known: &ExecutionState,
    step: &PlanStep,
    state: &Step,
    tool: Option<Unavailable>,
    now: Timestamp,
) -> Option<Timestamp> {
    let longest = step.timeout_ms.max(WORKER_WAIT_MS);
    let limit = tool.map_or(longest, |it| {
        it.wait_ms.unwrap_or(step.timeout_ms).min(longest)
    });
    let pause = tool.and_then(|it| it.retry_after_ms).unwrap_or(0);
    let waited = now.since_ms(state.awaits_worker_since.unwrap_or(now));
    let remaining = limit
        .checked_sub(waited)
        .filter(|remaining| *remaining > pause)?;
    let interval = (waited / 4).clamp(POLL_MS_MIN, POLL_MS_MAX.max(limit / POLLS_MAX));
    let key = idempotency_key(known.id, &step.id, 0);
    Some(now.plus_ms(jittered(interval, state.attempts, &key).clamp(pause, remaining)))
}

/// Returns the delay before the next attempt: exponential backoff up to the cap, reduced by up to half as jitter.
/// The jitter is derived from the step's idempotency key, so the decision is deterministic.
fn backoff_ms(retry: &RetryPolicy, tries: u32, key: &Digest) -> u64 {
    let doubled = retry.backoff_ms.saturating_mul(
        1_u64
            .checked_shl(tries.saturating_sub(1))
            .unwrap_or(u64::MAX),
    );
    jittered(doubled.min(retry.backoff_ms_max), tries, key)
}

fn jittered(full: u64, number: u32, key: &Digest) -> u64 {
    let hash = Digest::of_parts([key.bytes().as_slice(), &number.to_be_bytes()]);
    let [a, b, c, d, ..] = *hash.bytes();
    let half = full / 2;
    half + u64::from(u32::from_be_bytes([a, b, c, d])) % (full - half + 1)
}
