//! Checks for the rollback of a stopping run: the order of compensations, and the reasons to abandon one.

use contracts::{
    event::Event,
    events::{
        executor::{StepCompensated, StepSkipped},
        intake::RetryRequested,
    },
    ids::StepId,
    plan::Verdict,
    record::RecordedEvent,
};

use super::{
    execution::{Execution, ExecutionEnd, Stage},
    rule::{Check, Rule, ensure, violated},
    shared_state::SharedState,
    step::{State, Step},
};

fn may_have_effect(step: &Step) -> bool {
    let had_effect = !step.earlier_outputs.is_empty() && !step.is_read;
    // Only the items of a batch have effects.
    (step.state == State::Completed && !step.is_batch)
        || !step.possible_effects.is_empty()
        || had_effect
}

impl Execution {
    /// Returns the next step to compensate: the one that finished last, among those that succeeded or have an
    /// unknown outcome.
    pub(super) fn next_to_compensate(&self) -> Option<&StepId> {
        let started = self.compensating.as_ref().filter(|id| {
            let mut steps = self.steps.values();
            let compensation = steps.find(|step| step.compensates.as_ref() == Some(id));
            compensation.is_some_and(|it| !matches!(it.state, State::Failed | State::Skipped))
                && self.steps.get(*id).is_some_and(|it| !it.is_compensated)
        });
        let open = self.steps.values().filter_map(|compensation| {
            let id = compensation.compensates.as_ref()?;
            let step = self.steps.get(id)?;
            let was_done = may_have_effect(step);
            let is_open = !matches!(compensation.state, State::Failed | State::Skipped);
            let is_earlier = step.state != State::Completed && step.possible_effects.is_empty();
            let at = if is_earlier {
                step.earlier_finished_version
            } else {
                step.finished_version
            };
            (was_done && is_open && !step.is_compensated).then_some(((is_earlier, at), id))
        });
        started.or(open.max().map(|(_, id)| id))
    }

    /// Returns whether a compensation step has an effect left to reverse.
    pub(super) fn has_effect_to_reverse(&self, compensation: &StepId) -> bool {
        let target = self
            .steps
            .get(compensation)
            .and_then(|it| self.steps.get(it.compensates.as_ref()?));
        target.is_some_and(|it| !it.is_compensated && may_have_effect(it))
    }

    /// Updates the compensation steps after a late result for step `id`. Pending proposals and approval requests of
    /// compensations that have not started are withdrawn. If the execution has finished and `id` is a compensation
    /// that succeeded, the step that it reverses is marked as compensated.
    pub(super) fn withdraw_pending_compensations(&mut self, id: &StepId) {
        let started = &self.compensating;
        for step in self
            .steps
            .values_mut()
            .filter(|it| it.compensates.is_some() && it.compensates != *started)
        {
            step.proposal = None;
            step.is_held = false;
            if step.open_block().is_some() {
                step.block = None;
            }
        }
        let is_done = |step: &Step| step.compensates.is_none() && step.state == State::Completed;
        if self.steps.get(id).is_some_and(is_done) {
            for step in self.steps.values_mut() {
                let is_other = step.compensates.as_ref().is_some_and(|it| it != id);
                let is_abandoned = matches!(step.state, State::Failed | State::Skipped);
                let is_unused = step.state != State::Completed
                    && (step.compensates != self.compensating || is_abandoned);
                if step
                    .block
                    .take_if(|it| is_other && is_unused && it.has_quorum())
                    .is_some()
                {
                    step.keeps_approval = true;
                }
            }
        }
        let has_output = self
            .steps
            .get(id)
            .is_some_and(|it| it.possible_effects.is_empty() && may_have_effect(it));
        if has_output && self.is_unfinished() {
            let reference = format!("/steps/{id}/");
            for step in self
                .steps
                .values_mut()
                .filter(|it| it.compensates.is_some())
            {
                let was_unbound = step.state == State::Skipped
                    && step.block.is_none()
                    && step.attempts.is_empty();
                if was_unbound && step.with.to_string().contains(&reference) {
                    step.state = State::Waiting;
                }
            }
        }
        let completed = self
            .steps
            .get(id)
            .filter(|it| !self.is_unfinished() && it.state == State::Completed);
        if let Some(target) = completed
            .and_then(|it| it.compensates.clone())
            .and_then(|it| self.steps.get_mut(&it))
        {
            target.is_compensated = true;
            target.possible_effects.clear();
        }
    }

    /// Starts a run that only retries compensations.
    pub(super) fn on_rollback_resumed(&mut self, event: &RetryRequested) -> Check {
        let Stage::Ended(ExecutionEnd::Failed(code)) = self.stage else {
            return violated(
                Rule::AfterTheEnd,
                format!("a retry follows {:?}", self.stage),
            );
        };
        for id in &event.compensations {
            let has_effect = self.has_effect_to_reverse(id);
            ensure(has_effect, Rule::CompensationOrder, || {
                format!("`{id}` is retried although it has nothing to compensate")
            })?;
            self.step(id)?.reset_for_retry(event.confirmed.contains(id));
        }
        self.retries.insert(event.run_id.number);
        self.runs += 1;
        (self.stage, self.stop, self.compensating) = (Stage::Running, Some(code), None);
        Ok(())
    }

    /// Returns whether it is time to compensate the given step: the run is stopping, no regular step is in flight,
    /// and the step is next in rollback order.
    pub(super) fn is_next_to_compensate(&self, target: &StepId) -> bool {
        let is_idle = (self.steps.values())
            .filter(|step| step.compensates.is_none())
            .all(|step| step.in_flight().is_none());
        self.stop.is_some() && is_idle && self.next_to_compensate() == Some(target)
    }

    /// Returns whether `step` is a compensation that runs while an outcome is unknown, either of the step that it
    /// reverses or of another step that writes.
    pub(super) fn compensates_unknown_outcome(&self, step: &Step) -> bool {
        let target = step.compensates.as_ref().and_then(|id| self.steps.get(id));
        let is_unknown_write = |other: &Step| {
            other.compensates != step.compensates
                && !other.is_read
                && !other.possible_effects.is_empty()
        };
        target.is_some_and(|target| {
            !target.possible_effects.is_empty() || self.steps.values().any(is_unknown_write)
        })
    }

    /// Checks that an event in a stopping execution refers only to compensation steps.
    pub(super) fn check_only_compensations(&self, recorded: &RecordedEvent) -> Check {
        let name = recorded.event.name();
        let steps = steps_of(&recorded.event);
        let mut compensation = steps.iter().map(|id| self.steps.get(*id));
        let undoes = compensation.all(|step| step.is_some_and(|step| step.compensates.is_some()));
        ensure(undoes && !steps.is_empty(), Rule::AfterAStop, || {
            let code = self.stop.map_or("", |code| code.as_str());
            format!(
                "`{name}` at version {} follows a stop with {code}",
                recorded.version()
            )
        })
    }

    pub(super) fn on_step_compensated(&mut self, event: &StepCompensated) -> Check {
        let id = &event.step_id;
        let is_next = self.is_next_to_compensate(id);
        let mut steps = self.steps.values();
        let compensation = steps.find(|step| step.compensates.as_ref() == Some(id));
        let is_done = compensation.is_some_and(|step| step.state == State::Completed);
        ensure(is_next && is_done, Rule::CompensationOrder, || {
            format!("step `{id}` is recorded as compensated (next in order: {is_next})")
        })?;
        let step = self.step(id)?;
        step.is_compensated = true;
        step.possible_effects.clear();
        Ok(())
    }

    /// Checks that a compensation was skipped for a valid reason, such as an expired approval request, a `blocked`
    /// verdict or a disabled skill.
    pub(super) fn on_compensation_abandoned(
        &mut self,
        recorded: &RecordedEvent,
        event: &StepSkipped,
        shared: &SharedState,
    ) -> Check {
        let (id, time) = (&event.step_id, recorded.time());
        let Some(step) = self.steps.get(id) else {
            return Ok(());
        };
        let is_next = step
            .compensates
            .as_ref()
            .is_some_and(|it| self.is_next_to_compensate(it));
        let expired = step.open_block().is_some_and(|it| time >= it.expires_at);
        let verdict = self.verdict_on(id, step);
        let is_blocked = verdict.is_none_or(|it| it.verdict == Verdict::Blocked);
        let workspace = self.aggregate.workspace();
        let is_disabled = event
            .catalogue
            .is_some_and(|at| !shared.catalogue.enabled(workspace, &step.uses, at));
        let has_reason = expired || is_blocked || is_disabled || step.is_bound;
        let is_valid = is_next && has_reason && step.state == State::Waiting;
        ensure(is_valid, Rule::SkippedWithoutReason, || {
            format!("compensation step `{id}` was abandoned (next in order: {is_next})")
        })?;
        self.step(id)?.state = State::Skipped;
        Ok(())
    }
}

/// Returns the steps that an event advances.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no other event advances a step"
)]
fn steps_of(event: &Event) -> Vec<&StepId> {
    match event {
        Event::ExecutionHeld(event) => event.held.iter().flat_map(|it| &it.steps).collect(),
        Event::StepProposed(event) => vec![&event.step_id],
        Event::StepJudged(event) => vec![&event.step_id],
        Event::StepBlocked(event) => vec![&event.step_id],
        Event::VoteLapsed(event) => vec![&event.step_id],
        Event::StepQueued(event) => vec![&event.step_id],
        Event::StepStarted(event) => vec![&event.step_id],
        Event::StepSkipped(event) => vec![&event.step_id],
        Event::ExecutionApproved(event) => vec![&event.step_id],
        Event::ExecutionRejected(event) => vec![&event.step_id],
        Event::StepCorrected(event) => vec![&event.step_id],
        _ => Vec::new(),
    }
}
