//! Replays the external inputs of an execution. Given the same state, the deciders must accept each input and
//! record the same event.

use std::sync::Arc;

use contracts::{
    event::Event,
    events::intake::{
        ExecutionApproved, ExecutionRejected, IntentReceived, QuestionAnswered, ReportedOutcome,
        RetryRequested, StepCorrected, StepReported,
    },
    ids::StepId,
    record::RecordedEvent,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Execution, ExecutionState,
        comparison::{self, Comparison},
        intake::{
            self, Ballot, Decision, Rejection, Report, ReportedFailure, ResolutionRequest, Retry,
            RetryChanges, Submission,
        },
        questions,
    },
    schedule,
};

use crate::{derived::Derivation, report::DifferenceKind};

/// Derives an event that results from external input. Returns `None` for all other events. `catalogue` may return
/// any catalog that contains the plan's skills, because the plan pins each skill by digest.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the planner, verifier and executor decide all other events"
)]
pub fn derive(
    state: &Execution,
    recorded: &RecordedEvent,
    catalogue: impl FnOnce() -> Arc<Catalogue>,
) -> Option<Derivation> {
    let derived = match &recorded.event {
        Event::IntentReceived(event) if !has_scheduled_id(event, recorded) => {
            let message =
                "the execution ID does not match the one derived from its schedule and time";
            Derivation::NoEvent(DifferenceKind::Request, message.to_owned())
        }
        Event::IntentReceived(event) => {
            Derivation::accepted_input(DifferenceKind::Request, decide_submission(state, event))
        }
        Event::ExecutionApproved(event) => {
            Derivation::accepted_input(DifferenceKind::Vote, decide_approval(state, event))
        }
        Event::ExecutionRejected(event) => {
            Derivation::accepted_input(DifferenceKind::Vote, decide_rejection(state, event))
        }
        Event::StepAnswered(it) => derive_request(state, |execution| {
            intake::answer(execution, it.block_id, it.confirmed, &it.by, it.answered_at)
        }),
        Event::PlanDrafted(event) => derive_request(state, |execution| {
            intake::submit_draft(
                execution,
                intake::Proposal::of(event),
                &event.by,
                event.drafted_at,
            )
        }),
        Event::PlanVerificationRequested(event) => derive_request(state, |execution| {
            intake::verify(execution, event.plan_id, &event.by, event.requested_at)
        }),
        Event::ExecutionStartRequested(event) => derive_request(state, |execution| {
            let mode = Some(event.mode);
            intake::start(
                execution,
                event.plan_id,
                mode,
                &event.by,
                event.requested_at,
            )
        }),
        Event::CancelRequested(event) => derive_request(state, |execution| {
            let reason = event.reason.as_deref();
            intake::cancel(execution, &event.by, reason, event.requested_at)
        }),
        Event::Paused(event) => derive_request(state, |execution| {
            let reason = event.reason.as_deref();
            intake::pause(execution, event.run_id, &event.by, reason, event.paused_at)
        }),
        Event::Resumed(event) => derive_request(state, |execution| {
            intake::resume(execution, event.run_id, &event.by, event.resumed_at)
        }),
        Event::RetryRequested(event) => derive_retry(state, event),
        Event::StepReopened(event) => derive_request(state, |execution| {
            let run = event.run_id;
            let at = event.reopened_at;
            intake::reopen(execution, run, &event.step_id, &event.by, at).map(|event| vec![event])
        }),
        Event::StepCorrected(event) => derive_corrected(state, event, &catalogue()),
        Event::QuestionAnswered(event) => derive_answer(state, event, &catalogue()),
        Event::ExecutionSignalled(event) => derive_request(state, |execution| {
            let name = &event.name;
            let data = event.data.as_ref();
            let at = event.signalled_at;
            intake::signal(execution, name, data, &event.by, at)
        }),
        Event::ExecutionCommented(event) => derive_request(state, |execution| {
            intake::comment(execution, &event.text, &event.by, event.commented_at)
        }),
        Event::CallerReported(event) => derive_request(state, |execution| {
            intake::report_caller(
                execution,
                (event.state, event.request_id.as_ref()),
                &event.by,
                event.reported_at,
            )
        }),
        Event::StepCompared(event) => derive_compared(state, event),
        Event::StepClaimed(event) => derive_request(state, |execution| {
            intake::claim(
                execution,
                event.token_hash,
                event.call_digest,
                &event.by,
                event.claimed_at,
            )
        }),
        Event::StepReported(event) => derive_reported(state, event),
        Event::StepResolved(event) => derive_request(state, |execution| {
            let request = ResolutionRequest {
                step: event.step_id.clone(),
                run: Some(event.run_id),
                resolution: event.resolution,
                output: event.output.clone(),
                by: event.by.clone(),
                reason: event.reason.clone(),
            };
            intake::resolve(execution, &request, &catalogue(), event.resolved_at)
        }),
        _ => return None,
    };
    Some(derived)
}

fn derive_compared(
    state: &Execution,
    event: &contracts::events::projector::StepCompared,
) -> Derivation {
    derive_request(state, |execution| {
        let found = Comparison {
            step: event.step_id.clone(),
            block: event.block_id,
            alike_count: event.alike_count,
            sent_count: event.sent_count,
            rejection_count: event.rejection_count,
        };
        Ok(comparison::record(execution, &found, event.compared_at))
    })
}

fn derive_corrected(state: &Execution, event: &StepCorrected, catalogue: &Catalogue) -> Derivation {
    let at = event.corrected_at;
    derive_request(state, |execution| {
        if !execution.is_finished() {
            let ballot = Ballot {
                standing: None,
                step: event.step_id.clone(),
                block: None,
                by: event.by.clone(),
                plan_hash: None,
                inputs_digest: None,
            };
            return intake::correct(
                execution,
                &ballot,
                &event.inputs,
                &event.reason,
                catalogue,
                at,
            );
        }
        // This event does not record which steps the caller confirmed (only the following `RetryRequested` does),
        // so treat all steps as confirmed.
        let steps = execution.steps().into_iter().flatten();
        let confirm: Vec<StepId> = steps.map(|(id, _)| id.clone()).collect();
        let retry = Retry {
            run: event.run_id,
            confirm: &confirm,
            by: &event.by,
            reason: Some(&event.reason),
        };
        let inputs = [(event.step_id.clone(), event.inputs.clone())].into();
        // If the corrected step is a compensation, assume that the following `RetryRequested` resumes the rollback
        // from it.
        let is_compensation =
            !intake::retried_compensations(execution, Some(&event.step_id)).is_empty();
        let from = is_compensation.then(|| event.step_id.clone());
        let changes = RetryChanges { from, inputs };
        intake::retry_with_changes(execution, &retry, &changes, catalogue, at)
    })
}

fn derive_request(
    state: &Execution,
    decide: impl FnOnce(&ExecutionState) -> Decision,
) -> Derivation {
    Derivation::accepted_input(
        DifferenceKind::Request,
        require_received(state).and_then(decide),
    )
}

/// Replays a step result that was reported with a token. The event does not record the token, so the token hash
/// stored for the attempt is used.
fn derive_reported(state: &Execution, event: &StepReported) -> Derivation {
    let Some(by) = &event.by else {
        // Without a reporting principal, the request cannot be replayed. The fold still checks that the event is a
        // valid transition.
        return Derivation::Unvalidated;
    };
    derive_request(state, |execution| {
        let step = execution
            .steps()
            .and_then(|steps| steps.get(&event.step_id));
        let token_hash = step.and_then(|step| step.tokens.get(&event.attempt));
        let report = Report {
            step: event.step_id.clone(),
            token_hash: *token_hash
                .ok_or_else(|| Rejection::TokenInvalid(event.step_id.clone()))?,
            by: by.clone(),
            result: match event.outcome {
                ReportedOutcome::Completed => Ok(event.output.clone().unwrap_or_default()),
                ReportedOutcome::Failed => Err(ReportedFailure {
                    code: event.error_code.clone(),
                    message: event.error.clone(),
                    retryable: event.retryable.unwrap_or(false),
                    may_have_been_done: event.may_have_been_done,
                }),
            },
        };
        intake::report(execution, &report, event.reported_at)
    })
}

/// Returns the execution's state. Fails if no intent was received, in which case the fold reports the event as an
/// invalid transition.
fn require_received(state: &Execution) -> Result<&ExecutionState, Rejection> {
    state.valid_state().ok_or(Rejection::Corrupt)
}

fn decide_submission(state: &Execution, event: &IntentReceived) -> Decision {
    let submission = Submission::of(event);
    intake::submit(state, event.execution_id, &submission, event.received_at)
}

/// Checks that a scheduled execution's ID is derived from its schedule and time. The cause of its first event is
/// the event that defined the schedule.
fn has_scheduled_id(event: &IntentReceived, recorded: &RecordedEvent) -> bool {
    let Some(run) = &event.schedule else {
        return true;
    };
    let workspace = recorded.subject.aggregate.workspace();
    let created = recorded.attributes.causation;
    created.is_some_and(|created| {
        schedule::run::derive_execution_id(workspace, &run.id, created, run.at)
            == event.execution_id
    })
}

fn decide_approval(state: &Execution, event: &ExecutionApproved) -> Decision {
    let ballot = Ballot {
        standing: event.standing.clone(),
        step: event.step_id.clone(),
        block: Some(event.block_id),
        by: event.by.clone(),
        plan_hash: event.plan_hash,
        inputs_digest: event.inputs_digest,
    };
    let note = event.note.as_deref();
    intake::approve(require_received(state)?, &ballot, note, event.approved_at)
}

fn decide_rejection(state: &Execution, event: &ExecutionRejected) -> Decision {
    let ballot = Ballot {
        standing: None,
        step: event.step_id.clone(),
        block: Some(event.block_id),
        by: event.by.clone(),
        plan_hash: event.plan_hash,
        inputs_digest: event.inputs_digest,
    };
    intake::reject(
        require_received(state)?,
        &ballot,
        &event.reason,
        event.rejected_at,
    )
}

fn derive_answer(state: &Execution, event: &QuestionAnswered, catalogue: &Catalogue) -> Derivation {
    derive_request(state, |execution| {
        questions::answer(
            execution,
            &event.question_id,
            event.response.as_ref(),
            &event.by,
            catalogue,
            event.answered_at,
        )
    })
}

fn derive_retry(state: &Execution, event: &RetryRequested) -> Derivation {
    derive_request(state, |execution| {
        let run = event.run_id;
        let reason = event.reason.as_deref();
        let retry = Retry {
            run,
            confirm: &event.confirmed,
            by: &event.by,
            reason,
        };
        let events =
            intake::retry_from(execution, &retry, event.from.as_ref(), event.requested_at)?;
        intake::drop_failed_items(execution, events, &event.dropped)
    })
}
