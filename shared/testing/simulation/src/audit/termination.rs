//! Checks for stopping, finishing and retrying an execution.

use contracts::{
    events::{
        executor::{
            CompletionOutcome, ExecutionCompleted, ExecutionFailed, ExecutionStopping, FailureCode,
        },
        intake::RetryRequested,
    },
    ids::{RunId, StepId},
    plan::{Mode, Start, Verdict},
    record::RecordedEvent,
    time::Timestamp,
};

use super::{
    execution::{Execution, ExecutionEnd, Stage},
    rule::{Check, Rule, ensure},
    shared_state::SharedState,
    step::Step,
};

/// `shared/docs/internals/executions.md`, "The execution state machine": a manual start expires after seven days.
const START_EXPIRES_AFTER_MS: u64 = 7 * 24 * 60 * 60 * 1000;

/// The reason that the executor gives for stopping an execution.
struct StopReason<'a> {
    code: FailureCode,
    step: Option<&'a StepId>,
    catalogue: Option<u64>,
    time: Timestamp,
}

impl Execution {
    pub(super) fn on_stopping(
        &mut self,
        recorded: &RecordedEvent,
        event: &ExecutionStopping,
        shared: &SharedState,
    ) -> Check {
        let is_active_run = self.stage == Stage::Running && event.run_id == Some(self.run());
        let has_cause = self.is_in_flight() || self.next_to_compensate().is_some();
        ensure(is_active_run && has_cause, Rule::WrongState, || {
            format!(
                "it stopped in stage {:?}, for run {:?}",
                self.stage, event.run_id
            )
        })?;
        let reason = StopReason {
            code: event.code,
            step: event.step_id.as_ref(),
            catalogue: event.catalogue,
            time: recorded.time(),
        };
        self.check_stop_reason(&reason, shared)?;
        self.stop = Some(event.code);
        Ok(())
    }

    pub(super) fn on_completed(&mut self, event: &ExecutionCompleted) -> Check {
        let observed = event.outcome == Some(CompletionOutcome::Observed);
        let run = RunId {
            execution: self.id,
            number: self.runs + u32::from(observed),
        };
        ensure(event.run_id == run, Rule::OtherRun, || {
            format!(
                "run {} completed while the active run is {run}",
                event.run_id
            )
        })?;
        let permitted = if observed {
            let verdict = self.verdict.as_ref().map(|verdict| verdict.verdict);
            self.stage == Stage::Verified
                && self.next_mode.unwrap_or(self.mode) == Mode::Observe
                && verdict.is_some_and(|verdict| verdict != Verdict::Blocked)
        } else {
            self.stage == Stage::Running
        };
        ensure(permitted, Rule::WrongState, || {
            format!("run {} completed in stage {:?}", event.run_id, self.stage)
        })?;
        let mut steps = self
            .steps
            .iter()
            .filter(|(_, step)| step.compensates.is_none());
        let open = steps.find(|(_, step)| !step.is_done());
        ensure(observed || open.is_none(), Rule::FinishedInFlight, || {
            let id = open.map(|(id, _)| id.as_str()).unwrap_or_default();
            format!("it completed while step `{id}` is unfinished")
        })?;
        self.stage = Stage::Ended(ExecutionEnd::Completed);
        Ok(())
    }

    pub(super) fn on_failed(
        &mut self,
        recorded: &RecordedEvent,
        event: &ExecutionFailed,
        shared: &SharedState,
    ) -> Check {
        let running = self.stage == Stage::Running;
        let run = running.then(|| self.run());
        ensure(event.run_id == run, Rule::OtherRun, || {
            format!(
                "run {:?} failed while the active run is {run:?}",
                event.run_id
            )
        })?;
        ensure(!self.is_in_flight(), Rule::FinishedInFlight, || {
            "it failed while an attempt is running".to_owned()
        })?;
        // A retry that never starts leaves the failed run as it was, with the compensations that it abandoned.
        ensure(
            !running || self.next_to_compensate().is_none(),
            Rule::NotCompensated,
            || {
                format!(
                    "it failed while step `{:?}` needs compensation",
                    self.next_to_compensate()
                )
            },
        )?;
        let code = event.error_code;
        if let Some(stop) = self.stop {
            ensure(code == stop, Rule::Reason, || {
                format!(
                    "it failed with {} after stopping with {}",
                    code.as_str(),
                    stop.as_str()
                )
            })?;
        } else {
            let reason = StopReason {
                code,
                step: event.step_id.as_ref(),
                catalogue: event.catalogue,
                time: recorded.time(),
            };
            self.check_stop_reason(&reason, shared)?;
        }
        self.stage = Stage::Ended(ExecutionEnd::Failed(code));
        Ok(())
    }

    fn is_in_flight(&self) -> bool {
        self.steps.values().any(|step| step.in_flight().is_some())
    }

    /// Checks that the stored events justify the reason for which the executor stops an execution.
    fn check_stop_reason(&self, reason: &StopReason<'_>, shared: &SharedState) -> Check {
        if let Some(stop_catalogue) = reason.catalogue {
            let describe = || format!("a stop with {}", reason.code.as_str());
            self.check_fresh_decision(stop_catalogue, shared, describe)?;
        }
        let id = reason.step;
        let step = id.and_then(|id| self.steps.get(id));
        let is_justified = match reason.code {
            // The executor never gives these reasons here. A cancellation or rejection stops the execution with
            // its own event, and no simulated history reaches the size limit.
            FailureCode::Cancelled | FailureCode::ApprovalRejected | FailureCode::HistoryFull => {
                false
            }
            FailureCode::ApprovalExpired => {
                let due = step.and_then(Step::open_block).map(|it| it.expires_at);
                shared.check_due(due)?;
                due.is_some_and(|due| reason.time >= due)
            }
            FailureCode::PolicyBlocked => id.zip(step).is_some_and(|(id, step)| {
                let verdict = self.verdict_on(id, step);
                verdict.is_none_or(|verdict| verdict.verdict == Verdict::Blocked)
            }),
            FailureCode::StepFailed if let Some(batch) = id.and_then(|id| self.batches.get(id)) => {
                self.fails_run(batch)
            }
            // A permanently failed step stops the execution with its own event. The only remaining case is a step
            // whose inputs cannot be resolved.
            FailureCode::StepFailed => step.is_some_and(|step| step.is_bound && step.is_waiting()),
            FailureCode::SkillUnavailable => {
                step.zip(reason.catalogue).is_some_and(|(step, sequence)| {
                    let workspace = self.aggregate.workspace();
                    !shared.catalogue.enabled(workspace, &step.uses, sequence)
                })
            }
            // The deadline must not stop the execution while a reported result is still waiting to be recorded.
            FailureCode::DeadlineExceeded => {
                shared.check_due(self.deadlines().min())?;
                let is_reported = self.steps.values().any(|step| {
                    // Between two polls, an output that does not end them leaves nothing to record.
                    step.is_reported
                        && (step.in_flight().is_some() || !step.has_reported_unsatisfied_poll())
                });
                !is_reported && self.deadlines().any(|due| reason.time >= due)
            }
        };
        ensure(is_justified, Rule::Reason, || {
            let (code, time) = (reason.code.as_str(), reason.time);
            let step = id.map(StepId::as_str).unwrap_or_default();
            format!("no event justifies stopping with {code} at {time}, step `{step}`")
        })
    }

    fn deadlines(&self) -> impl Iterator<Item = Timestamp> {
        let awaits_manual_start = self.stage == Stage::Verified
            && self.start == Start::Manual
            && self.next_mode.is_none();
        let verdict = self.verdict.as_ref().filter(|_| awaits_manual_start);
        let start = verdict.map(|verdict| verdict.verified_at.plus_ms(START_EXPIRES_AFTER_MS));
        self.deadline.into_iter().chain(start)
    }

    /// Prepares the next run. Completed effects are kept, all other steps are reset, and attempt numbers keep
    /// increasing.
    pub(super) fn on_retry_requested(
        &mut self,
        recorded: &RecordedEvent,
        event: &RetryRequested,
    ) -> Check {
        if !event.compensations.is_empty() {
            return self.on_rollback_resumed(event);
        }
        let permitted = self.runs > 0
            && matches!(self.stage, Stage::Ended(ExecutionEnd::Failed(code)) if code.may_retry());
        let mut compensations = self.steps.values().filter(|it| it.compensates.is_some());
        let has_no_rollback = compensations.all(|step| step.attempts.is_empty());
        ensure(permitted && has_no_rollback, Rule::AfterTheEnd, || {
            format!("a retry follows {:?} after {} runs", self.stage, self.runs)
        })?;
        for id in &event.dropped {
            self.drop_failed_item(id)?;
        }
        let kept = self
            .steps
            .iter()
            .filter(|(_, it)| it.is_given_up && self.tolerates_failed_item(it));
        let kept: Vec<_> = kept.map(|it| it.0.clone()).collect();
        for (id, step) in &mut self.steps {
            step.is_given_up = false;
            if !kept.contains(id) {
                step.reset_for_retry(event.confirmed.contains(id));
            }
        }
        // A retry that is requested after the deadline removes the deadline.
        self.deadline = self.deadline.filter(|at| recorded.time() < *at);
        self.next_mode = Some(self.run_mode);
        self.stop = None;
        self.paused = false;
        self.retries.insert(event.run_id.number);
        self.stage = Stage::Verified;
        Ok(())
    }
}
