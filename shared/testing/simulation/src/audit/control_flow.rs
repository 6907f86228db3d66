//! Checks for continued failures, polls, dates and joins: `shared/docs/reference/control-flow.md`.

use contracts::{
    events::executor::{FailureCode, StepCompleted, StepFailed},
    time::Timestamp,
};
use serde_json::{Value, json};

use super::{
    execution::{Execution, require_step},
    rule::{Check, Rule, ensure, require},
    shared_state::SharedState,
    step::{AttemptEnd, State, Step},
};
use crate::shop::processes::READY;

/// Evaluates the condition that all simulated polls share.
fn is_ready(output: &Value) -> bool {
    output.get("text").is_some_and(|it| it == READY)
}

impl Step {
    /// Returns whether the run may continue after this step has failed.
    pub(super) fn may_continue(&self) -> bool {
        self.continues_on_failure && (self.is_read || self.possible_effects.is_empty())
    }

    pub(super) fn mark_continued(&mut self) {
        self.is_continued = true;
        self.unknown_outcomes.clear();
        self.possible_effects.clear();
    }

    pub(super) fn check_may_complete(&self, event: &StepCompleted, shared: &SharedState) -> Check {
        let (id, skill) = (&event.step_id, self.uses.key.as_str());
        ensure(
            !self.is_continued && skill != "core.fail",
            Rule::WrongState,
            || format!("step `{id}` completed although its failure is final"),
        )?;
        ensure(
            self.poll.is_none() || is_ready(&event.output),
            Rule::Poll,
            || format!("step `{id}` completed with {}", event.output),
        )?;
        if skill != "core.date" {
            return Ok(());
        }
        let until = self.with.get("until").and_then(Value::as_str);
        let until: Option<Timestamp> = until.and_then(|it| it.parse().ok());
        ensure(
            until.is_some_and(|it| it <= event.completed_at),
            Rule::ExpiredEarly,
            || {
                format!(
                    "step `{id}` completed at {}, before {until:?}",
                    event.completed_at
                )
            },
        )?;
        shared.check_due(until)
    }
}

impl Step {
    pub(super) fn has_reported_unsatisfied_poll(&self) -> bool {
        self.poll.is_some()
            && self
                .reported_output
                .as_ref()
                .is_some_and(|it| !is_ready(it))
    }
}

impl Execution {
    /// Stops the run after a step's last attempt, unless `onFailure` or `maxFailures` allows the failure.
    pub(super) fn apply_failure(&mut self, event: &StepFailed) -> Check {
        let id = &event.step_id;
        let message = event.error_message.as_deref().unwrap_or_default();
        self.step(id)?.error = json!({ "code": event.error_code, "message": message });
        let step = require_step(self.steps.get(id), id)?;
        if step.state != State::Failed || self.stop.is_some() {
            return Ok(());
        }
        match self.batch_of(step) {
            Some(batch) if !self.has_too_many_failures(batch) => {}
            None if step.may_continue() => self.step(id)?.mark_continued(),
            Some(_) | None => self.stop = Some(FailureCode::StepFailed),
        }
        Ok(())
    }

    /// Checks a poll whose output did not complete its step.
    pub(super) fn on_polled(
        &mut self,
        event: &StepFailed,
        output: &Value,
        shared: &SharedState,
    ) -> Check {
        let (id, number, is_stopping) = (&event.step_id, event.attempt, self.stop.is_some());
        let step = self.step(id)?;
        let is_unsatisfied = step.in_flight() == Some(number) && !is_ready(output);
        let poll = require(
            step.poll.as_ref().filter(|_| is_unsatisfied),
            Rule::Poll,
            || {
                format!(
                    "attempt {number} of step `{id}` polled {output} in state {:?}",
                    step.state
                )
            },
        )?;
        step.polls += 1;
        let expected = if step.polls < poll.max_polls {
            let next = event.failed_at.plus_ms(poll.interval_ms);
            ("POLL_PENDING", (!is_stopping).then_some(next))
        } else {
            ("POLL_EXHAUSTED", None)
        };
        let found = (event.error_code.as_str(), event.next_attempt_at);
        ensure(found == expected, Rule::Poll, || {
            format!(
                "poll {} of step `{id}` ended with {found:?}, expected {expected:?}",
                step.polls
            )
        })?;
        if let Some(attempt) = step.attempts.get_mut(&number) {
            attempt.finish(AttemptEnd::Completed, shared.now);
        }
        // The next poll is a new call, with its own key and tries.
        step.old_keys.extend(step.key.take());
        (step.reopened_after, step.tries) = (number, 0);
        (step.awaits_worker_since, step.is_reported) = (None, false);
        step.unknown_outcomes.clear();
        step.possible_effects.clear();
        step.not_before = event.next_attempt_at;
        step.state = step.not_before.map_or(State::Failed, |_| State::Waiting);
        Ok(())
    }

    /// Replaces each `$first` with its first branch that completed, or returns `None` if there is none. Simulated joins
    /// are top-level inputs without a default.
    pub(super) fn join_branches(&self, with: &Value) -> Option<Value> {
        let output_of = |branch: &Value| {
            let id = branch.get("$from")?.as_str()?.split('/').nth(2)?;
            let (_, step) = self.steps.iter().find(|it| it.0.as_str() == id)?;
            step.output.as_ref()
        };
        let mut joined = with.clone();
        for (_, input) in joined.as_object_mut().into_iter().flatten() {
            if let Some(branches) = input.get("$first").and_then(Value::as_array) {
                *input = branches.iter().find(|it| output_of(it).is_some())?.clone();
            }
        }
        Some(joined)
    }
}
