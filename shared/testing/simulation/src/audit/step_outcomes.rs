//! Checks for the events that finish a step's attempts.

use contracts::{
    events::{
        executor::{EffectOutcome, StepAccepted, StepCompleted, StepFailed},
        intake::{ReportedOutcome, StepReported},
    },
    facts::value_digest,
    ids::{SignalName, StepId},
};
use serde_json::Value;

use super::{
    execution::Execution,
    rule::{Check, Rule, ensure, require},
    shared_state::SharedState,
    step::{Attempt, AttemptEnd, State, Step},
};

/// How long a step waits for a worker, and the maximum interval between checks for one.
const WORKER_WAIT_MS: u64 = 15 * 60 * 1000;
const WORKER_POLL_MS_MAX: u64 = 10_000;

impl Execution {
    pub(super) fn on_step_accepted(&mut self, event: &StepAccepted) -> Check {
        let id = &event.step_id;
        let step = self.step(id)?;
        let state = step.state;
        let is_running = state == State::Started(event.attempt);
        ensure(is_running, Rule::WrongState, || {
            format!(
                "attempt {} of step `{id}` was accepted in state {state:?}",
                event.attempt
            )
        })?;
        step.state = State::Accepted(event.attempt);
        find_attempt(step, id, event.attempt)?.timeout_at = event.expires_at;
        Ok(())
    }

    pub(super) fn on_step_reported(&mut self, event: &StepReported) -> Check {
        let id = &event.step_id;
        let step = self.step(id)?;
        let (state, was_started) = (step.state, !step.attempts.is_empty());
        let is_done = matches!(state, State::Completed | State::Skipped);
        ensure(was_started && !is_done, Rule::WrongState, || {
            format!("step `{id}` was reported in state {state:?}")
        })?;
        step.reports += 1;
        let was_done = event.outcome == ReportedOutcome::Completed;
        step.reported_output.clone_from(&event.output);
        if was_done || state != State::Failed {
            step.is_reported = true;
        } else {
            step.unknown_outcomes.remove(&event.attempt);
            step.possible_effects.remove(&event.attempt);
            self.withdraw_pending_compensations(id);
        }
        Ok(())
    }

    pub(super) fn on_step_skipped(&mut self, id: &StepId) -> Check {
        let step = self.step(id)?;
        let state = step.state;
        ensure(state == State::Waiting, Rule::WrongState, || {
            format!("step `{id}` was skipped in state {state:?}")
        })?;
        let step = self.steps.get(id);
        let is_skippable =
            step.is_some_and(|step| self.are_dependencies_done(step) && self.must_skip(step));
        ensure(is_skippable, Rule::SkippedWithoutReason, || {
            format!("step `{id}` was skipped without a reason")
        })?;
        let step = self.step(id)?;
        step.state = State::Skipped;
        Ok(())
    }

    /// Checks a success. The first success of any attempt counts, even while the step is waiting to be retried.
    pub(super) fn on_step_completed(
        &mut self,
        event: &StepCompleted,
        shared: &SharedState,
    ) -> Check {
        let (id, number) = (&event.step_id, event.attempt);
        self.check_signal_output(event)?;
        let step = self.step(id)?;
        let state = step.state;
        let ended = matches!(state, State::Completed | State::Skipped);
        ensure(!ended, Rule::OneEnd, || {
            format!("attempt {number} of step `{id}` completed in state {state:?}")
        })?;
        step.check_may_complete(event, shared)?;
        let digest = value_digest(&event.output);
        let is_intact = digest == event.output_digest;
        ensure(is_intact, Rule::PlanMismatch, || {
            format!(
                "the output of step `{id}` has the digest {digest}, not {}",
                event.output_digest
            )
        })?;
        let done = !step.is_worker_step() || step.attempts.values().any(|it| it.effects > 0);
        find_attempt(step, id, number)?.finish(AttemptEnd::Completed, shared.now);
        ensure(done, Rule::CompletedWithoutEffect, || {
            format!("step `{id}` completed although no worker performed it")
        })?;
        step.state = State::Completed;
        step.output = Some(event.output.clone());
        step.unknown_outcomes.clear();
        step.possible_effects.clear();
        step.proposal = None;
        step.is_reported = false;
        Ok(())
    }

    /// Returns the signal that a step waits for, if it has been received.
    fn received_signal(&self, id: &StepId, attempt: u32) -> Option<&Value> {
        let step = self.steps.get(id).filter(|it| it.is_signal_wait())?;
        let name: SignalName = step.with.get("name")?.as_str()?.parse().ok()?;
        let ((data, at), started_at) = (
            self.signals.get(&name)?,
            step.attempts.get(&attempt)?.started_at,
        );
        let within_ms = step.with.get("withinMs").and_then(Value::as_u64);
        within_ms
            .is_none_or(|it| at.since_ms(started_at) <= it)
            .then_some(data)
    }

    /// Checks that a signal step outputs the signal that was received.
    fn check_signal_output(&self, event: &StepCompleted) -> Check {
        let id = &event.step_id;
        let waits_for_signal = self.steps.get(id).is_some_and(Step::is_signal_wait);
        let signal = self.received_signal(id, event.attempt);
        let matches_signal = signal.is_some_and(|data| event.output.get("data") == Some(data));
        ensure(!waits_for_signal || matches_signal, Rule::Signal, || {
            format!(
                "step `{id}` output {} after receiving {signal:?}",
                event.output
            )
        })
    }

    /// Checks that a stopping run does not give up on an accepted item.
    fn check_item_awaited(&self, event: &StepFailed) -> Check {
        let id = &event.step_id;
        let is_awaited = self
            .steps
            .get(id)
            .is_some_and(|it| self.awaits_item_report(it) && !it.is_reported);
        let is_abandoned = self.stop.is_some_and(|it| it.as_str() == event.error_code);
        ensure(
            !(is_awaited && is_abandoned),
            Rule::FinishedInFlight,
            || format!("item `{id}` was abandoned before its report"),
        )
    }

    pub(super) fn on_step_failed(&mut self, event: &StepFailed, shared: &SharedState) -> Check {
        if let Some(polled) = &event.polled {
            return self.on_polled(event, &polled.output, shared);
        }
        let stops = self.stop.is_some();
        let (id, number) = (&event.step_id, event.attempt);
        self.check_item_awaited(event)?;
        let is_missed =
            event.error_code == "NO_SIGNAL" && self.received_signal(id, event.attempt).is_some();
        ensure(!is_missed, Rule::Signal, || {
            format!("step `{id}` missed a signal that was received")
        })?;
        let step = self.step(id)?;
        // Compensation steps are retried even while the execution is stopping.
        let is_stopping = stops && step.compensates.is_none();
        let running_attempt = step.in_flight();
        let ended = find_attempt(step, id, number)?;
        if event.error_code == "TIMEOUT" {
            shared.check_due(Some(ended.timeout_at))?;
        }
        ended.finish(AttemptEnd::Failed(event.outcome), shared.now);
        ensure(
            !ended.has_unexpected_effect(),
            Rule::UnexpectedEffect,
            || {
                format!(
                    "attempt {number} of step `{id}` failed with the outcome `not_done` although a worker performed it"
                )
            },
        )?;
        let is_current = running_attempt == Some(number);
        ensure(is_current, Rule::SupersededFailure, || {
            format!(
                "attempt {number} of step `{id}` failed while the current attempt is {running_attempt:?}"
            )
        })?;
        let mut is_awaiting_worker = false;
        let pause = event
            .unavailable
            .and_then(|it| it.retry_after_ms)
            .unwrap_or(0);
        if event.unsent {
            step.tries = step.tries.saturating_sub(1);
            let since = *step.awaits_worker_since.get_or_insert(event.failed_at);
            let max_ms = match event.unavailable {
                Some(tool) => tool.wait_ms.unwrap_or(step.timeout_ms),
                None => step.timeout_ms.max(WORKER_WAIT_MS),
            };
            is_awaiting_worker = event.failed_at.since_ms(since) + pause < max_ms;
        } else {
            step.awaits_worker_since = None;
            // An attempt that failed with `FACTS_CHANGED` was never sent to a worker, so it does not count as a
            // try either.
            let was_withdrawn = event.error_code == "FACTS_CHANGED";
            step.tries = step.tries.saturating_sub(was_withdrawn.into());
        }
        let is_unknown = event.outcome == EffectOutcome::Unknown;
        if is_unknown && !event.unsent {
            step.unknown_outcomes.insert(number);
            step.possible_effects.insert(number);
        }
        let is_retried = event.next_attempt_at.is_some();
        let can_retry = if event.unsent {
            is_awaiting_worker
        } else {
            step.tries < step.retry.max_attempts
        };
        let requires_decision = is_unknown && step.needs_repeat_decision;
        let should_retry =
            (event.retryable || event.unsent) && !is_stopping && can_retry && !requires_decision;
        ensure(is_retried == should_retry, Rule::Tries, || {
            format!(
                "after {} of {} tries of step `{id}`, `{}` (retryable: {}) is retried: {is_retried}",
                step.tries, step.retry.max_attempts, event.error_code, event.retryable
            )
        })?;
        if let Some(at) = event.next_attempt_at {
            let (min_ms, max_ms) = if event.unsent {
                (pause, WORKER_POLL_MS_MAX.max(pause))
            } else {
                (0, step.retry.backoff_ms_max)
            };
            let latest = event.failed_at.plus_ms(max_ms);
            let backs_off = event.failed_at.plus_ms(min_ms) <= at && at <= latest;
            ensure(backs_off, Rule::Tries, || {
                let failed_at = event.failed_at;
                format!("step `{id}` failed at {failed_at} and is retried at {at}")
            })?;
        }
        step.not_before = event.next_attempt_at;
        step.is_reported = false;
        step.state = if is_retried {
            State::Waiting
        } else {
            State::Failed
        };
        Ok(())
    }
}

fn find_attempt<'a>(step: &'a mut Step, id: &StepId, number: u32) -> Check<&'a mut Attempt> {
    require(
        step.attempts.get_mut(&number),
        Rule::EndWithoutStart,
        || format!("attempt {number} of step `{id}` finished without having started"),
    )
}
