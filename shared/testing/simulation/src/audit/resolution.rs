//! Checks for manual resolution, correction and reopening of steps after a run has failed.

use contracts::{
    events::{
        executor::FailureCode,
        intake::{Resolution, StepCorrected, StepReopened, StepResolved},
    },
    facts::ActorType,
    ids::StepId,
    plan::{Mode, RiskTier, Verdict},
};

use super::{
    execution::{Execution, ExecutionEnd, Stage},
    rule::{Check, Rule, ensure},
    step::{Attempt, State, Step},
};

impl Execution {
    pub(super) fn on_step_resolved(&mut self, event: &StepResolved, version: u64) -> Check {
        let id = &event.step_id;
        let is_unknown = self
            .steps
            .get(id)
            .is_some_and(|step| !step.possible_effects.is_empty());
        let is_compensation = self.has_effect_to_reverse(id);
        let only_records = (is_unknown || is_compensation) && event.resolution != Resolution::Retry;
        let is_permitted = if let Stage::Ended(ExecutionEnd::Failed(code)) = self.stage {
            code.may_retry() || only_records || is_compensation
        } else {
            self.stage == Stage::Running && self.stop.is_some() && only_records
        };
        ensure(is_permitted, Rule::ResolvedUnpermitted, || {
            format!("step `{id}` was resolved in stage {:?}", self.stage)
        })?;
        let requires_approval = self.steps.get(id).is_some_and(|step| {
            let verdict = self.verdict_on(id, step);
            verdict.is_none_or(|it| it.verdict != Verdict::Autonomous || it.tier >= RiskTier::High)
                || self.run_mode == Mode::Assist
        });
        let is_requester = event.by.shares_principal_with(&self.requester);
        let may_resolve = event.by.kind != ActorType::Agent && !(requires_approval && is_requester);
        ensure(may_resolve, Rule::ResolvedUnpermitted, || {
            format!("`{}` resolved step `{id}`", event.by.id)
        })?;
        let has_ended = !self.is_unfinished();
        let step = self.step(id)?;
        let state = step.state;
        let is_reversed = is_compensation && event.resolution == Resolution::Done;
        let is_open = (state == State::Failed && !step.is_continued)
            || (is_reversed && state == State::Waiting)
            || (is_compensation && state == State::Skipped)
            || (state == State::Waiting && step.attempts.values().any(Attempt::is_outcome_unknown));
        let is_first = step.resolved_after.insert(event.run_id.number) || is_reversed;
        ensure(is_open && is_first, Rule::ResolvedUnpermitted, || {
            format!("step `{id}` was resolved in state {state:?} (first resolution: {is_first})")
        })?;
        match event.resolution {
            Resolution::Done => {
                step.state = State::Completed;
                step.output.clone_from(&event.output);
                step.is_resolved_as_done = true;
                step.finished_version = version;
                step.proposal = None;
                step.is_reported = false;
                step.unknown_outcomes.clear();
                step.possible_effects.clear();
            }
            Resolution::NotDone => {
                step.is_given_up = has_ended;
                step.is_continued =
                    step.continues_on_failure && step.item_of.is_none() && state == State::Failed;
                step.unknown_outcomes.clear();
                step.possible_effects.clear();
            }
            // Nothing changes until the following `RetryRequested` event, which lists the step as confirmed.
            Resolution::Retry => {}
        }
        let is_settled = step.is_done() && step.compensates.is_none();
        self.withdraw_pending_compensations(id);
        let is_tolerated = |it: &Step| self.tolerates_failed_item(it);
        let is_settled = is_settled || self.steps.get(id).is_some_and(is_tolerated);
        let is_intact = |it: &Step| {
            (it.state != State::Failed || it.is_continued || is_tolerated(it))
                && !it.is_compensated
                && (it.compensates.is_none()
                    || (it.attempts.is_empty() && it.state != State::Completed))
        };
        let has_stopped = self.is_unfinished() && self.stop == Some(FailureCode::StepFailed);
        if is_settled && has_stopped && self.steps.values().all(is_intact) {
            self.stop = None;
            self.steps.values_mut().for_each(|it| it.proposal = None);
            let compensations = self
                .steps
                .values_mut()
                .filter(|it| it.compensates.is_some());
            compensations.for_each(|it| it.reset_for_retry(true));
        }
        Ok(())
    }

    /// Checks a correction of a step's inputs. Either the step is pending approval, or the run has failed.
    pub(super) fn on_step_corrected(&mut self, event: &StepCorrected) -> Check {
        let id = &event.step_id;
        let has_ended = !self.is_unfinished();
        let step = self.step(id)?;
        step.is_given_up = false;
        let is_pending = !step.is_batch && !step.is_done() && step.possible_effects.is_empty();
        let is_correctable = has_ended || step.open_block().is_some();
        let is_permitted = is_pending && is_correctable;
        ensure(is_permitted, Rule::ResolvedUnpermitted, || {
            format!("step `{id}` was corrected in state {:?}", step.state)
        })?;
        step.block = None;
        step.keeps_approval = step.was_blocked;
        step.corrected = Some(event.inputs.clone());
        step.is_correction_outdated = false;
        Ok(())
    }

    /// Checks the reopening of a finished step. Running it again is a new effect with a new idempotency key.
    pub(super) fn on_step_reopened(&mut self, event: &StepReopened) -> Check {
        let id = &event.step_id;
        if self.reopen_batch(id) {
            return Ok(());
        }
        self.check_batches_fixed(id)?;
        let outputs = self.steps.iter().filter_map(|(id, step)| {
            let output = step.output.as_ref().or(step.earlier_outputs.get(id))?;
            Some((id.clone(), output.clone()))
        });
        let outputs = outputs.collect();
        let step = self.step(id)?;
        ensure(step.is_done(), Rule::ResolvedUnpermitted, || {
            format!("step `{id}` was reopened in state {:?}", step.state)
        })?;
        step.state = State::Waiting;
        step.reopened_after = step.attempts.keys().next_back().copied().unwrap_or(0);
        step.old_keys.extend(step.key.take());
        if step.output.take().is_some() {
            step.earlier_outputs = outputs;
            step.earlier_finished_version = step.finished_version;
        }
        step.evaluation = None;
        step.block = None;
        step.is_resolved_as_done = false;
        step.tries = 0;
        step.is_continued = false;
        let is_affected =
            |step: &Step| step.compensates.as_ref() == Some(id) || self.reads(step, id);
        let corrected = self.steps.iter().filter(|it| it.1.corrected.is_some());
        let outdated: Vec<StepId> = corrected
            .filter(|it| is_affected(it.1))
            .map(|it| it.0.clone())
            .collect();
        for id in &outdated {
            let step = self.step(id)?;
            (step.is_correction_outdated, step.block) = (true, None);
        }
        Ok(())
    }

    /// Returns whether the planned inputs of `step` depend on the output of `source`, directly or indirectly.
    fn reads(&self, step: &Step, source: &StepId) -> bool {
        let inputs = step.with.to_string();
        let mut read =
            (self.steps.iter()).filter(|(id, _)| inputs.contains(&format!("/steps/{id}/")));
        read.any(|(id, step)| id == source || self.reads(step, source))
    }
}
