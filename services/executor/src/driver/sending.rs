//! Dispatches the effect of a stored start event once. The effect is not sent if another process may have taken
//! over the attempt, or if a hold or another change has outdated it.

use std::sync::Arc;

use contracts::{
    canonical::Digest,
    event::Event,
    events::executor::StepStarted,
    ids::{EventId, StepId},
    record::RecordedEvent,
};
use domain::{
    catalogue::Catalogue,
    execution::{
        Step,
        attempt_outcome::{Failure, Outcome},
        steps,
    },
};
use host::{catalogue::ConfirmedCatalogue, failpoint, processing_error::ProcessingError};
use tokio::time::Instant;

use super::{Driver, FACTS_AGE_MAX};
use crate::{
    calls::FinishedAttempt,
    dispatch::{self, Call},
    held::CausingWake,
};

/// A step's start event and its stored ID.
pub(super) struct Start {
    pub started: Arc<StepStarted>,
    pub event_id: EventId,
}

/// The action to take after a `StepStarted` event has been stored.
enum Effect {
    Call(Box<Call>),
    /// Nothing is sent, because the step only waits for a timer or a signal, or runs in its caller.
    None,
    Undispatchable(&'static str),
}

impl Driver<'_> {
    /// Runs the effect if the last stored event is the start of a step.
    pub(super) async fn send_started(
        &mut self,
        mut stored: Vec<RecordedEvent>,
        cause: CausingWake,
        facts: &ConfirmedCatalogue,
    ) -> Result<(), ProcessingError> {
        let Some(last) = stored.pop() else {
            return Ok(());
        };
        assert!(
            !stored
                .iter()
                .any(|it| matches!(it.event, Event::StepStarted(_))),
            "a batch ends with its first start event, whose effect is sent next"
        );
        let event_id = last.id();
        if let Event::StepStarted(started) = last.event {
            failpoint::reach("after-started-stored");
            let start = Start { started, event_id };
            self.send(start, cause.wake, facts.started, &facts.catalogue)
                .await?;
        }
        Ok(())
    }

    /// Runs the effect of a start event that was just stored. If storing it was slow, or if it takes over an earlier
    /// attempt, first rechecks the catalog and the log, because the attempt may have been held or cancelled.
    pub(super) async fn send(
        &mut self,
        start: Start,
        cause: EventId,
        confirmed_at: Instant,
        catalogue: &Arc<Catalogue>,
    ) -> Result<(), ProcessingError> {
        let started = &start.started;
        if started.takeover && self.is_limited(&started.step_id, catalogue) {
            // The tool may still be working on the lost call. A retry waits for a free slot.
            self.calls.add_finished(FinishedAttempt {
                step: started.step_id.clone(),
                attempt: started.attempt,
                outcome: Outcome::Failed(Failure::call_lost()),
                span: None,
            });
            return Ok(());
        }
        let is_fresh = !started.takeover && confirmed_at.elapsed() <= FACTS_AGE_MAX;
        if is_fresh || self.completes_without_call(started) {
            self.dispatch(start, catalogue);
            return Ok(());
        }
        let current = loop {
            if !self.is_current_attempt(started).await? {
                // Another process has taken over the attempt and will dispatch it.
                return Ok(());
            }
            // A confirmation that was itself slow could miss a hold.
            let facts = self.facts().await?;
            if super::is_fresh(&facts) {
                break facts.catalogue;
            }
        };
        let state = self.execution.state.valid_state();
        let has_changed =
            state.is_some_and(|it| steps::is_outdated(it, started, catalogue, &current));
        if !self.held.holds(cause, self.host.ack_wait) {
            // This process stalled for so long after storing the start event that the causing message may have
            // been redelivered. The process that receives it takes over the attempt.
            return Ok(());
        }
        let unsent = if self.may_proceed(&started.step_id) {
            has_changed.then(dispatch::outdated_outcome)
        } else {
            Some(dispatch::cancelled_outcome(started.takeover))
        };
        match unsent {
            Some(outcome) => self.calls.add_finished(FinishedAttempt {
                step: start.started.step_id.clone(),
                attempt: start.started.attempt,
                outcome,
                span: None,
            }),
            None => self.dispatch(start, catalogue),
        }
        Ok(())
    }

    /// Returns `true` if the step completes without a call, so that nothing is sent.
    fn completes_without_call(&self, started: &StepStarted) -> bool {
        let run = self
            .execution
            .state
            .valid_state()
            .and_then(|state| state.run());
        let step = run.and_then(|run| run.evaluated.compiled.plan.step(&started.step_id));
        step.is_some_and(steps::needs_no_call)
    }

    /// Returns `true` if the execution has not been stopped, or if the step is a compensation step.
    fn may_proceed(&self, step: &StepId) -> bool {
        let state = self.execution.state.valid_state();
        state.is_some_and(|state| {
            let step = state.steps().and_then(|steps| steps.get(step));
            step.is_some_and(|step| state.may_progress(step))
        })
    }

    /// Returns `true` if an attempt that this process started is still current, according to the leader.
    async fn is_current_attempt(&mut self, started: &StepStarted) -> Result<bool, ProcessingError> {
        self.reload().await?;
        let run = self
            .execution
            .state
            .valid_state()
            .and_then(|state| state.run());
        let step = run.and_then(|run| run.steps.get(&started.step_id));
        let attempt = step.and_then(Step::attempt);
        Ok(attempt.is_some_and(|attempt| attempt.number == started.attempt))
    }

    /// Runs the effect of a stored start event.
    fn dispatch(&mut self, start: Start, catalogue: &Arc<Catalogue>) {
        let started = &start.started;
        tracing::debug!(
            step = %started.step_id, attempt = started.attempt, takeover = started.takeover,
            "dispatching"
        );
        let step = started.step_id.clone();
        let attempt = started.attempt;
        match self.effect(start, catalogue) {
            Effect::Call(call) => {
                failpoint::reach("before-dispatch");
                self.calls.start(*call);
            }
            Effect::None => {}
            Effect::Undispatchable(reason) => self.calls.add_finished(FinishedAttempt {
                step,
                attempt,
                outcome: dispatch::undispatchable_outcome(reason),
                span: None,
            }),
        }
    }

    fn effect(&self, start: Start, catalogue: &Arc<Catalogue>) -> Effect {
        let Start { started, event_id } = start;
        let unplanned = Effect::Undispatchable("the step is not in the plan");
        let Some(state) = self.execution.state.valid_state() else {
            return unplanned;
        };
        let Some(run) = state.run() else {
            return unplanned;
        };
        let Some(step) = run.evaluated.compiled.plan.step(&started.step_id) else {
            return unplanned;
        };
        let skill = catalogue.skill(&state.workspace, &step.uses);
        if step.runs_in_caller || skill.is_some_and(|skill| skill.entry_point.is_wait_only()) {
            return Effect::None;
        }
        // These are the same inputs that were evaluated when the step was allowed to start.
        let Ok(inputs) = state.effective_for(step).inputs() else {
            return Effect::Undispatchable("the step's inputs cannot be resolved");
        };
        Effect::Call(Box::new(Call {
            host: Arc::clone(self.host),
            workspace: state.workspace.clone(),
            step: step.clone(),
            may_repeat: !run.repeat_needs_confirmation(step, state.rules),
            is_limited: self.is_limited(&step.id, catalogue),
            inputs,
            requester: super::sessions::requester(state, &started, catalogue),
            token: token(&self.token_secret, &started.step_id, started.attempt),
            traceparent: state.traceparent.clone(),
            tracestate: state.tracestate.clone(),
            catalogue: Arc::clone(catalogue),
            started,
            start_event: event_id,
            questions: self.questions.sender.clone(),
        }))
    }
}

/// Returns the completion token of an attempt, which cannot be computed without the secret.
pub(super) fn token(secret: &[u8; 32], step: &StepId, attempt: u32) -> String {
    let attempt = attempt.to_be_bytes();
    Digest::of_parts([secret.as_slice(), step.as_str().as_bytes(), &attempt]).to_string()
}
