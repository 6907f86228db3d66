//! The fold: applies one event to one state. Only this module and its submodules define which events are legal in
//! which state.
//!
//! * `legal`: shared legality checks
//! * [`invariants`]: what holds after every event
//! * [`planning`]: drafts, plans and plan verdicts
//! * [`steps`]: the steps of a run
//! * [`failures`]: whether a failed step stops the run
//! * [`batches`]: the start and end of a batch
//! * [`offers`]: steps that wait for their caller
//! * [`questions`]: a tool's questions and their answers
//! * [`votes`]: approval requests and votes
//! * [`interventions`]: resolutions, corrections and retries

mod batches;
mod failures;
mod interventions;
mod invariants;
mod legal;
mod offers;
mod planning;
mod questions;
mod steps;
mod votes;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use compiler::rules::Rules;
use contracts::{
    event::{Event, EventName},
    events::{
        executor::{
            CompletionOutcome, ExecutionCompleted, ExecutionFailed, ExecutionStarted,
            ExecutionStopping, FailureCode,
        },
        intake::{CallerReported, CallerState, CancelRequested, ExecutionSignalled},
    },
    facts::{Actor, ActorType},
    ids::RunId,
    plan::{Mode, Verdict},
    record::RecordedEvent,
};

use self::legal::{FoldResult, active_run, illegal_in_status};
use super::state::{Caller, Corruption, Execution, ExecutionState, Stage, Stop};

/// Maximum number of comments kept in the state.
const COMMENTS_MAX: usize = 50;

/// Maximum number of the caller's requests kept in the state. Few wait for one execution at the same time.
const REQUESTS_MAX: usize = 16;

impl Execution {
    /// Folds a whole history.
    pub fn fold<'a>(events: impl IntoIterator<Item = &'a RecordedEvent>) -> Self {
        events.into_iter().fold(Self::NeverReceived, Self::evolve)
    }

    /// Applies the next event. Never fails: an illegal event results in `Corrupt`.
    #[must_use]
    pub fn evolve(self, recorded: &RecordedEvent) -> Self {
        match self {
            Self::NeverReceived => apply_first(recorded),
            Self::Valid(known) => apply_next(known, recorded),
            Self::Corrupt(corruption) => Self::Corrupt(corruption),
        }
    }
}

fn apply_first(recorded: &RecordedEvent) -> Execution {
    let Event::IntentReceived(intent) = &recorded.event else {
        return corrupt(recorded, "an execution must start with `intent.received`");
    };
    if recorded.version() != 1 {
        return corrupt(recorded, "an execution must start at version 1");
    }
    if recorded.subject.aggregate.execution_id() != Some(intent.execution_id) {
        return corrupt(
            recorded,
            "the payload and the subject refer to different executions",
        );
    }
    Execution::Valid(Box::new(ExecutionState {
        workspace: recorded.subject.aggregate.workspace().clone(),
        id: intent.execution_id,
        head: recorded.head(),
        catalogue: 0,
        traceparent: recorded.attributes.traceparent.clone(),
        tracestate: recorded.attributes.tracestate.clone(),
        intent: Arc::clone(intent),
        deadline_at: intent.deadline_at,
        stage: Stage::Received,
        batches: Vec::new(),
        stop: None,
        signals: BTreeMap::new(),
        comments: VecDeque::new(),
        comment_count: 0,
        drafted_by: None,
        caller: Caller::Waiting,
        requests: std::collections::VecDeque::new(),
        was_held: false,
        is_cancelled_by_other: false,
        is_cancelled_by_restore: false,
        is_under_review: false,
        restored_at: None,
        stopping_since: None,
        rules: Rules::NEWEST,
    }))
}

fn apply_next(mut known: Box<ExecutionState>, recorded: &RecordedEvent) -> Execution {
    let expected = known.head.version + 1;
    if recorded.version() != expected {
        return corrupt(recorded, format!("expected version {expected}"));
    }
    let was_finished = known.is_finished();
    if let Err(reason) = apply(&mut known, recorded) {
        return corrupt(recorded, reason);
    }
    if let Err(reason) = super::batch::window::advance(&mut known) {
        return corrupt(recorded, reason);
    }
    super::agenda::update(&mut known, &recorded.event);
    known.stopping_since = known
        .stop
        .as_ref()
        .map(|_| known.stopping_since.unwrap_or_else(|| recorded.time()));
    known.head = recorded.head();
    let position = recorded.event.catalogue_position().unwrap_or(0);
    known.catalogue = known.catalogue.max(position);
    if was_finished && !known.is_finished() {
        assert_eq!(
            recorded.event.name(),
            EventName::RetryRequested,
            "only a retry resumes a finished execution"
        );
    }
    invariants::check(&known);
    Execution::Valid(known)
}

fn corrupt(recorded: &RecordedEvent, reason: impl Into<String>) -> Execution {
    Execution::Corrupt(Corruption {
        version: recorded.version(),
        event: recorded.event.name(),
        reason: reason.into(),
    })
}

#[expect(clippy::too_many_lines, reason = "the match lists every event")]
fn apply(known: &mut ExecutionState, recorded: &RecordedEvent) -> FoldResult {
    if known.is_finished() && !is_legal_after_finish(recorded.event.name()) {
        return Err(
            "only retries and outcome reports are allowed after the execution has finished"
                .to_owned(),
        );
    }
    // A new event may change the result, so the caller must collect it again. `CallerReported` and `StepResolved`
    // leave the result unchanged.
    let keeps_result = matches!(
        recorded.event.name(),
        EventName::CallerReported | EventName::StepResolved
    );
    if !keeps_result && matches!(known.caller, Caller::Collected { .. }) {
        known.caller = Caller::Waiting;
    }
    match &recorded.event {
        Event::IntentReceived(_) => Err("the intent was already received".to_owned()),
        Event::DraftRequested(event) => planning::draft_requested(known, event),
        Event::PlanDrafted(event) => planning::drafted(known, event),
        Event::PlanCompiled(event) => planning::compiled(known, event),
        Event::PlanRejected(event) => planning::rejected(known, event),
        Event::PlanVerified(event) => planning::verified(known, event),
        Event::PlanVerificationRequested(event) => planning::verification_requested(known, event),
        Event::ExecutionStartRequested(event) => planning::start_requested(known, event),
        Event::ExecutionStarted(event) => started(known, event),
        Event::ExecutionHeld(event) => steps::held(known, event),
        Event::StepProposed(event) => steps::proposed(known, recorded.version(), event),
        Event::StepJudged(event) => steps::judged(known, event),
        Event::StepBlocked(event) => votes::blocked(known, event),
        Event::ExecutionApproved(event) => votes::approved(known, recorded, event),
        Event::ExecutionRejected(event) => votes::rejected(known, recorded, event),
        Event::StepAnswered(event) => votes::answered(known, recorded, event),
        Event::StepCompared(event) => votes::compared(known, event),
        Event::ApproversChanged(event) => votes::approvers_changed(known, event),
        Event::VoteLapsed(event) => votes::vote_lapsed(known, event),
        Event::ConnectionRequested(event) => steps::connection_requested(known, event),
        Event::StepQueued(event) => steps::queued(known, event),
        Event::BatchStarted(event) => batches::started(known, event),
        Event::BatchFinished(event) => batches::finished(known, event),
        Event::StepOffered(event) => offers::offered(known, event),
        Event::StepClaimed(event) => offers::claimed(known, event),
        Event::StepStarted(event) => steps::started(known, recorded, event),
        Event::QuestionAsked(event) => questions::asked(known, event),
        Event::QuestionAnswered(event) => questions::answered(known, event),
        Event::StepAccepted(event) => steps::accepted(known, event),
        Event::StepReported(event) => steps::reported(known, event),
        Event::StepResolved(event) => interventions::resolved(known, event),
        Event::StepCompleted(event) => steps::completed(known, event),
        Event::StepFailed(event) => steps::failed(known, event),
        Event::StepSkipped(event) => steps::skipped(known, event),
        Event::StepCompensated(event) => steps::compensated(known, event),
        Event::CancelRequested(event) => cancel_requested(known, event),
        Event::ExecutionStopping(event) => stopping(known, event),
        Event::Paused(event) => paused(known, event.run_id, true),
        Event::Resumed(event) => paused(known, event.run_id, false),
        Event::RetryRequested(event) => interventions::retry_requested(known, recorded, event),
        Event::ExecutionCompleted(event) => completed(known, event),
        Event::ExecutionFailed(event) => failed(known, event),
        Event::StepCorrected(event) => interventions::corrected(known, event),
        Event::StepReopened(event) => interventions::reopened(known, event),
        Event::ExecutionSignalled(event) => signalled(known, event),
        Event::ExecutionCommented(event) => {
            if known.stop.is_none() && Rules::recorded(event.rules).review_restores() {
                known.is_under_review |= is_restore(&event.by);
                note_restore(known, &event.by);
            }
            if known.comments.len() == COMMENTS_MAX {
                known.comments.pop_front();
            }
            known.comments.push_back(Arc::clone(event));
            known.comment_count += 1;
            assert!(
                known.comments.len() <= COMMENTS_MAX,
                "only the latest comments are kept"
            );
            Ok(())
        }
        Event::CallerReported(event) => caller_reported(known, event),
        Event::SkillInstallRequested(_)
        | Event::SkillDisabled(_)
        | Event::SkillInstalled(_)
        | Event::SkillRejected(_)
        | Event::PolicyActivationRequested(_)
        | Event::PolicyActivated(_)
        | Event::PolicyRefused(_)
        | Event::HoldPlaced(_)
        | Event::HoldLifted(_)
        | Event::ScheduleCreated(_)
        | Event::ScheduleDisabled(_)
        | Event::PrincipalAdded(_)
        | Event::PrincipalChanged(_)
        | Event::PrincipalTokensChanged(_)
        | Event::ConnectionChanged(_)
        | Event::PrincipalRevoked(_)
        | Event::NoticesSet(_)
        | Event::NoticeTestRequested(_)
        | Event::WorkspaceCreated(_)
        | Event::RetentionChanged(_)
        | Event::BackupWaitSet(_)
        | Event::ErasureRequested(_)
        | Event::ErasureCancelled(_)
        | Event::ErasureCompleted(_)
        | Event::ErasureRecorded(_)
        | Event::NoticesReported(_)
        | Event::TaskOpened(_)
        | Event::TaskContinued(_)
        | Event::SubtaskOpened(_)
        | Event::TaskDeclared(_)
        | Event::TaskApprovalRevoked(_)
        | Event::TaskClosed(_)
        | Event::TaskCallRecorded(_)
        | Event::TaskValuesAttempted(_)
        | Event::TaskResultRecorded(_)
        | Event::BudgetUpdated(_)
        | Event::SlotsUpdated(_)
        | Event::RepeatsUpdated(_)
        | Event::IncidentRaised(_)
        | Event::IncidentResolved(_) => {
            Err("the event belongs to a different kind of aggregate".to_owned())
        }
    }
}

/// Returns whether an event is legal after an execution has finished. Late reports and resolutions are recorded,
/// but they only update their step and do not restart the execution.
const fn is_legal_after_finish(name: EventName) -> bool {
    matches!(
        name,
        EventName::RetryRequested
            | EventName::StepReported
            | EventName::StepCompleted
            | EventName::StepResolved
            | EventName::StepCorrected
            | EventName::StepReopened
            | EventName::CallerReported
    )
}

fn started(known: &mut ExecutionState, event: &ExecutionStarted) -> FoldResult {
    if known.stop.is_some() {
        return Err("a run cannot start while the execution is stopping".to_owned());
    }
    let Stage::Verified(verified) = &known.stage else {
        return illegal_in_status(known);
    };
    if verified.evaluated.verdict.verdict == Verdict::Blocked {
        return Err("a blocked plan cannot start".to_owned());
    }
    if event.mode == Mode::Observe || verified.mode(&known.intent) != Some(event.mode) {
        return Err("the execution cannot start in this mode".to_owned());
    }
    if event.run_id != verified.run_id(known.id) {
        return Err(format!("expected run `{}`", verified.run_id(known.id)));
    }
    known.stage = Stage::Running(verified.run(event.mode));
    Ok(())
}

fn cancel_requested(known: &mut ExecutionState, event: &CancelRequested) -> FoldResult {
    if known.stop.is_some() && !known.may_cancel_stopping(Rules::recorded(event.rules)) {
        return Err("the execution is already stopping".to_owned());
    }
    known.is_cancelled_by_other |= super::intake::check_requester(known, &event.by).is_err();
    // The requester must not be able to hide a rejection from its task by cancelling.
    known.is_cancelled_by_other |= known
        .stop_with_code(FailureCode::ApprovalRejected)
        .is_some();
    known.is_cancelled_by_restore |= is_restore(&event.by);
    let reason = event.reason.as_deref().unwrap_or("no reason given");
    let earlier = known.stop.as_ref();
    let earlier = earlier.map_or_else(String::new, |it| format!(" (after: {})", it.message));
    known.stop = Some(Stop {
        code: FailureCode::Cancelled,
        step: None,
        message: format!("cancelled by `{}`: {reason}{earlier}", event.by.id),
    });
    if Rules::recorded(event.rules).approve_compensation_after_restore() {
        note_restore(known, &event.by);
    }
    Ok(())
}

/// Makes the run's compensations require approval if `by` is a restore.
fn note_restore(known: &mut ExecutionState, by: &Actor) {
    if let Stage::Running(run) = &mut known.stage {
        run.was_restored |= is_restore(by);
    }
}

fn is_restore(actor: &Actor) -> bool {
    actor.kind == ActorType::Service && actor.id.as_str() == super::intake::RESTORE_ACTOR
}

fn signalled(known: &mut ExecutionState, event: &Arc<ExecutionSignalled>) -> FoldResult {
    if known.signals.contains_key(&event.name) {
        return Err(format!("signal `{}` was already received", event.name));
    }
    known.signals.insert(event.name.clone(), Arc::clone(event));
    Ok(())
}

fn caller_reported(known: &mut ExecutionState, event: &CallerReported) -> FoldResult {
    let at = event.reported_at;
    known.caller = match (event.state, known.is_finished()) {
        (CallerState::Waiting, false) => Caller::Waiting,
        (CallerState::Disconnected, false) => Caller::Disconnected { at },
        (CallerState::Collected, true) => Caller::Collected {
            at,
            ended_at: known.updated_at(),
        },
        (CallerState::Waiting | CallerState::Disconnected, true)
        | (CallerState::Collected, false) => return illegal_in_status(known),
    };
    if let Some(id) = &event.request_id {
        known.requests.retain(|it| it.0 != *id);
        if known.requests.len() == REQUESTS_MAX {
            known.requests.pop_front();
        }
        known.requests.push_back((id.clone(), event.state));
    }
    Ok(())
}

fn stopping(known: &mut ExecutionState, event: &ExecutionStopping) -> FoldResult {
    if known.stop.is_some() {
        return Err("the execution is already stopping".to_owned());
    }
    let Some(run) = event.run_id else {
        return Err("the event has no run ID".to_owned());
    };
    let run = active_run(known, run)?;
    if !run.in_flight() && run.next_compensation().is_none() {
        return Err("no step is running or needs compensation".to_owned());
    }
    check_executor_may_stop(event.code)?;
    known.begin_stopping(Stop {
        code: event.code,
        step: event.step_id.clone(),
        message: event.cause.clone(),
    });
    Ok(())
}

/// Checks that the executor may stop an execution for this reason. Cancellations and rejections are user decisions,
/// which must be in the history before the executor acts on them.
fn check_executor_may_stop(code: FailureCode) -> FoldResult {
    match code {
        FailureCode::Cancelled | FailureCode::ApprovalRejected => {
            Err("no cancellation or rejection was recorded".to_owned())
        }
        FailureCode::ApprovalExpired
        | FailureCode::PolicyBlocked
        | FailureCode::StepFailed
        | FailureCode::SkillUnavailable
        | FailureCode::DeadlineExceeded
        | FailureCode::HistoryFull => Ok(()),
    }
}

fn paused(known: &mut ExecutionState, id: RunId, pause: bool) -> FoldResult {
    if known.stop.is_some() {
        return Err("the execution is already stopping".to_owned());
    }
    let run = active_run(known, id)?;
    if run.paused == pause {
        return Err("the run is already in the requested state".to_owned());
    }
    run.paused = pause;
    run.was_paused = true;
    for step in run.steps.values_mut() {
        step.needs_verdict |= step.relies_on_task();
    }
    Ok(())
}

fn completed(known: &mut ExecutionState, event: &ExecutionCompleted) -> FoldResult {
    if known.stop.is_some() {
        return illegal_in_status(known);
    }
    let outcome = event.outcome.unwrap_or(CompletionOutcome::Succeeded);
    let (mode, evaluated, steps) = match (&known.stage, outcome) {
        (Stage::Verified(verified), CompletionOutcome::Observed) => {
            let observed = verified.mode(&known.intent) == Some(Mode::Observe)
                && verified.evaluated.verdict.verdict != Verdict::Blocked
                && event.run_id == verified.run_id(known.id);
            if !observed {
                return illegal_in_status(known);
            }
            (Mode::Observe, verified.evaluated.clone(), BTreeMap::new())
        }
        (Stage::Running(run), CompletionOutcome::Succeeded) => {
            if event.run_id != run.id(known.id) {
                return Err(format!("expected the active run {}", run.number));
            }
            if !run.is_done() {
                return Err("some steps have not completed".to_owned());
            }
            (run.mode, run.evaluated.clone(), run.steps.clone())
        }
        _ => return illegal_in_status(known),
    };
    known.stage = Stage::Completed {
        run_id: event.run_id,
        mode,
        outcome,
        evaluated,
        steps,
    };
    Ok(())
}

fn failed(known: &mut ExecutionState, event: &ExecutionFailed) -> FoldResult {
    let (mut run, run_id, never_started) = match &known.stage {
        Stage::Running(run) if run.in_flight() => {
            return Err("a step is still running".to_owned());
        }
        Stage::Running(run) if run.next_compensation().is_some() => {
            return Err("a step still needs compensation".to_owned());
        }
        Stage::Running(run) => (Some(run.clone()), Some(run.id(known.id)), None),
        // If a retry never started, the failed run remains the last run and can be retried again.
        Stage::Verified(verified) => {
            let next_run = verified.retried.as_ref().map(|retried| retried.number);
            (verified.last_run(), None, next_run)
        }
        Stage::Received
        | Stage::AwaitingDraft { .. }
        | Stage::Drafted { .. }
        | Stage::DraftRejected { .. }
        | Stage::Compiled { .. } => (None, None, None),
        Stage::Rejected { .. } | Stage::Completed { .. } | Stage::Failed { .. } => {
            return illegal_in_status(known);
        }
    };
    if event.run_id != run_id {
        return Err("the event refers to a different run".to_owned());
    }
    let stop = match known.stop.take() {
        Some(stop) if stop.code == event.error_code => stop,
        Some(stop) => {
            return Err(format!(
                "the execution is stopping with code `{}`",
                stop.code.as_str()
            ));
        }
        None => {
            check_executor_may_stop(event.error_code)?;
            Stop {
                code: event.error_code,
                step: event.step_id.clone(),
                message: event.error_message.clone().unwrap_or_default(),
            }
        }
    };
    if Rules::of(event.rules).is_some_and(Rules::release_unused_budgets) {
        for step in run.iter_mut().flat_map(|run| run.steps.values_mut()) {
            step.release_unused_budgets();
        }
    }
    known.restored_at = event.restored_at;
    if Rules::recorded(event.rules).doubt_stopped_steps() {
        // Otherwise, an operator has stated that nothing ran after the backup.
        known.is_under_review &= event.restored_at.is_some();
    }
    known.stage = Stage::Failed {
        stop,
        run,
        never_begun: never_started,
        compiled: known.compiled().cloned(),
        evaluated: known.evaluated_plan().cloned(),
    };
    Ok(())
}
