//! Rollback: a failed or cancelled run compensates its steps in reverse order of completion.
//!
//! Each compensation is a step of the plan, so it is evaluated, approved, retried and displayed like any other.
//! Compensation steps run only while the run is stopping, one at a time.

use compiler::{binding::sources, rules::Rules};
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        executor::{StepCompensated, StepSkipped},
        intake::StepCorrected,
    },
    ids::StepId,
    operations::intent::is_reply,
    plan::PlanStep,
};

use super::{
    context::{CatalogueReadSet, Context, StopReason},
    effective::all_sources,
    held::StepsByHold,
    state::{ExecutionState, Run, Stage, Stop},
    step::{Rollback, Step, StepState},
    steps::{self, Transition},
};

impl ExecutionState {
    /// Stops the run. Finished work is not reversed merely because its thread cannot get the result.
    pub(super) fn begin_stopping(&mut self, stop: Stop) {
        let has_thread = self.requester().task.is_some_and(|it| it.id.is_thread());
        if let Stage::Running(run) = &mut self.stage {
            let stopped_at = stop
                .step
                .as_ref()
                .and_then(|id| run.evaluated.compiled.plan.step(id));
            let is_remaining_work = |(planned, step): (&PlanStep, &Step)| {
                // A batch has a result even if it tolerated failed items.
                planned.undoes.is_none()
                    && planned.item.is_none()
                    && step.result().is_none()
                    && !is_reply(&planned.uses, &planned.action)
            };
            run.lacks_only_replies = has_thread
                && stopped_at.is_some_and(|it| is_reply(&it.uses, &it.action))
                && !run.steps_with_state().any(is_remaining_work);
        }
        self.stop = Some(stop);
    }

    /// Returns whether a step may make progress. Once the execution is stopping, only compensation steps may.
    pub fn may_progress(&self, step: &Step) -> bool {
        self.stop.is_some() == step.compensates.is_some()
    }

    /// Returns whether a stopping execution can still be cancelled, which prevents a resume and ends the wait for reports.
    pub(crate) fn may_cancel_stopping(&self, rules: Rules) -> bool {
        let mut steps = self.run().into_iter().flat_map(Run::steps_with_state);
        self.may_resume_stopping(rules)
            || steps.any(|(planned, step)| self.awaits_item_report(planned, step))
    }

    /// Returns whether resolving an unknown outcome could resume the plan of a stopping execution.
    pub(crate) fn may_resume_stopping(&self, rules: Rules) -> bool {
        let Stage::Running(run) = &self.stage else {
            return false;
        };
        let Some(stop) = &self.stop else {
            return false;
        };
        let has_unknown_outcome = run.steps.values().any(|it| !it.unknown_outcomes.is_empty());
        rules.finish_rollbacks()
            && has_unknown_outcome
            && stop.code.may_retry()
            && !run.has_compensated()
    }
}

impl Run {
    /// Returns the next compensation step to run. A compensation that has already started must finish first.
    /// Otherwise, the step that finished last is compensated first. A failed or skipped compensation does not stop
    /// the others.
    pub fn next_compensation(&self) -> Option<&StepId> {
        let started = self.compensating.as_ref().filter(|id| {
            let pair = self.compensation(id);
            pair.is_some_and(|(step, compensated_step)| {
                !step.is_failed_or_skipped() && !compensated_step.compensated
            })
        });
        started.or_else(|| {
            let open = self.unfinished_compensations().filter_map(|id| {
                let (step, compensated_step) = self.compensation(id)?;
                (!step.is_failed_or_skipped()).then_some((compensated_step.rollback_priority(), id))
            });
            open.max().map(|(_, id)| id)
        })
    }

    /// Returns a compensation step and the step that it reverses.
    fn compensation(&self, id: &StepId) -> Option<(&Step, &Step)> {
        let step = self.steps.get(id)?;
        Some((step, self.steps.get(step.compensates.as_ref()?)?))
    }

    /// Returns the compensation steps whose target took effect, or may have, and has not been reversed.
    pub fn unfinished_compensations(&self) -> impl Iterator<Item = &StepId> {
        let steps = self.steps.iter().filter(|(_, step)| {
            let compensated_step = step.compensates.as_ref().and_then(|id| self.steps.get(id));
            compensated_step.is_some_and(|it| self.must_compensate(it))
        });
        steps.map(|(id, _)| id)
    }

    pub(crate) fn is_unfinished_compensation(&self, id: &StepId) -> bool {
        self.compensation(id)
            .is_some_and(|(_, compensated_step)| self.must_compensate(compensated_step))
    }

    fn must_compensate(&self, step: &Step) -> bool {
        !self.lacks_only_replies && step.needs_compensation()
    }

    /// Returns whether any step was compensated, or may have been. If so, the plan cannot resume, because later
    /// steps would rely on effects that no longer exist.
    pub fn has_compensated(&self) -> bool {
        let mut steps = self.steps.values();
        let has_run = |step: &Step| step.attempts > 0 || step.output().is_some();
        steps.any(|step| step.compensated || (step.compensates.is_some() && has_run(step)))
    }

    /// Returns the reason why the compensation `step` requires approval regardless of policy, if there is one.
    /// Its planned inputs may not match what happened, another write may depend on the effect that it would reverse,
    /// or the log may be incomplete after a restore.
    pub(super) fn compensation_approval_cause(&self, step: &PlanStep) -> Option<String> {
        let id = step.undoes.as_ref()?;
        let compensated_step = self.steps.get(id)?;
        let earlier_effect = if compensated_step.has_only_earlier_effects() {
            compensated_step.earlier_effects.last()
        } else {
            None
        };
        let applied =
            |it: &&StepCorrected| earlier_effect.is_none_or(|effect| it.corrected_at <= effect.at);
        let corrected = self.own_or_upstream_correction(id).filter(applied).map(|it| {
            let by = it.by.acting_principal();
            let source = if it.step_id == *id {
                String::new()
            } else {
                format!(" in step `{}`", it.step_id)
            };
            format!("ran with inputs that `{by}` corrected{source}: check that this step still reverses it")
        });
        let earlier = compensated_step.has_only_earlier_effects();
        let earlier = earlier.then(|| "completed only in an earlier run".to_owned());
        let own = compensated_step
            .describe_unknown_with_error()
            .into_iter()
            .chain(earlier)
            .chain(corrected);
        let own = own.reduce(|one, other| format!("{one}, and {other}"));
        let own = own.map(|concerns| format!("step `{id}`, which it compensates, {concerns}"));
        let mut others = self.other_writes([id, &step.id]);
        let other = others.find_map(|(other, state)| {
            if state.unknown_outcomes.values().any(|unknown| unknown.delays_compensation) {
                return Some(format!(
                    "step `{other}` has an unknown outcome, so it may have taken effect or may still do so: check and \
                     resolve it before `{id}` is compensated"
                ));
            }
            let is_done = state.resolved_during == Some(Rollback::Current) && state.compensates.is_none() && state.output().is_some();
            (is_done && !state.compensated)
                .then(|| format!("step `{other}` was resolved as done and remains in effect if `{id}` is compensated"))
        });
        let restored = self.was_restored.then(|| {
            format!("the execution was restored from a backup, and may have finished or reversed step `{id}` since then")
        });
        restored
            .into_iter()
            .chain(own)
            .chain(other)
            .reduce(|own, other| format!("{own}; {other}"))
    }

    /// Returns the correction of step `id`, or else of an upstream step.
    fn own_or_upstream_correction(&self, id: &StepId) -> Option<&StepCorrected> {
        let correction = |id: &StepId| {
            let corrected = self.steps.get(id)?.corrected.as_deref();
            corrected.filter(|it| Rules::recorded(it.rules).approve_compensation_of_corrected())
        };
        let plan = &self.evaluated.compiled.plan;
        correction(id).or_else(|| {
            let sources = all_sources(plan, plan.step(id)?);
            let mut readers = sources.iter().chain([id]).filter_map(|it| plan.step(it));
            sources
                .iter()
                .find_map(correction)
                .or_else(|| readers.find_map(|it| self.corrected_item_read_by(it)))
        })
    }

    fn other_writes<'a>(
        &'a self,
        except: [&'a StepId; 2],
    ) -> impl Iterator<Item = (&'a StepId, &'a Step)> {
        let facts = &self.evaluated.verdict.facts;
        self.steps
            .iter()
            .filter(move |(id, _)| !except.contains(id) && !facts.is_read(id))
    }

    /// Withdraws the open proposals and approval requests of compensations that have not started. Called when an
    /// unknown outcome is resolved, because a different compensation may then be next, or none may be needed.
    pub(super) fn reconsider_compensations(&mut self) {
        let started = self.compensating.as_ref();
        let steps = self.steps.iter_mut();
        for (_, step) in
            steps.filter(|(id, step)| step.compensates.is_some() && started != Some(id))
        {
            if matches!(step.state, StepState::Proposed { .. }) {
                step.state = StepState::Pending;
            }
            if step.open_block().is_some() {
                step.block = None;
            }
            step.clear_delay();
        }
    }

    /// Withdraws unused compensation approvals after the step `done` is found to have taken effect, because the
    /// approvers voted without that information. The approval to compensate `done` itself is kept, since it already
    /// assumed that the step took effect.
    pub(super) fn withdraw_compensation_approvals(&mut self, done: &StepId) {
        let started = self.compensating.as_ref();
        for (id, step) in &mut self.steps {
            let is_other = step.compensates.as_ref().is_some_and(|it| it != done);
            let is_unused =
                step.output().is_none() && (started != Some(id) || step.is_failed_or_skipped());
            if let Some(block) = step
                .block
                .take_if(|it| is_other && is_unused && it.has_quorum())
            {
                step.retained_approval = Some(block.opened.approval.clone());
            }
        }
    }

    /// Reschedules the compensations that were skipped while the output of `source` was unknown. A compensation
    /// that was rejected, or whose approval expired, stays skipped.
    pub(super) fn restore_compensations(&mut self, source: &StepId) {
        let plan = &self.evaluated.compiled.plan;
        for planned in plan.steps.iter().filter(|it| it.undoes.is_some()) {
            if let Some(step) = self.steps.get_mut(&planned.id)
                && matches!(step.state, StepState::Skipped { .. })
                && step.block.is_none()
                && step.attempts == 0
                && sources(planned).contains(source)
            {
                step.state = StepState::Pending;
            }
        }
    }

    /// Marks a step as compensated.
    pub(super) fn mark_compensated(&mut self, id: &StepId) {
        if let Some(step) = self.steps.get_mut(id) {
            if step.has_only_earlier_effects() {
                step.earlier_effects.pop();
            }
            step.compensated = true;
            step.unknown_outcomes.clear();
        }
    }

    /// Describes each effect that the rollback of a failed run left in place, except where an approver rejected the
    /// compensation.
    pub fn failed_compensations(&self) -> Vec<String> {
        let failures = self.steps.iter().filter_map(|(id, step)| {
            let target = step.compensates.as_ref()?;
            let compensated_step = self.steps.get(target)?;
            if self.must_compensate(compensated_step) && !step.is_rejected {
                if !step.unknown_outcomes.is_empty() {
                    return Some(format!(
                        "`{id}` has an unknown outcome and may have reversed step `{target}`: check that first"
                    ));
                }
                let reason = step.failure_or_skip_reason().unwrap_or_else(|| "it has not run".to_owned());
                return Some(format!("`{id}` did not reverse step `{target}`: {reason}"));
            }
            compensated_step.describe_earlier_effects(target)
        });
        failures.collect()
    }
}

impl Step {
    /// Describes the effects of earlier runs of step `id` that its compensation does not reverse.
    pub(crate) fn describe_earlier_effects(&self, id: &StepId) -> Option<String> {
        let to_reverse = usize::from(!self.compensated && self.has_only_earlier_effects());
        let description = if self.earlier_effects.len() > to_reverse {
            "also completed in an earlier run"
        } else if self.repeated_after.is_some_and(|it| self.attempts > it) {
            "was repeated after an unknown outcome and may have taken effect twice"
        } else {
            return None;
        };
        Some(format!(
            "step `{id}` {description}, and its compensation reverses only one effect: check the rest manually"
        ))
    }

    /// Returns why the step failed or was skipped.
    pub fn failure_or_skip_reason(&self) -> Option<String> {
        match &self.state {
            StepState::Skipped { reason } => Some(reason.to_string()),
            StepState::Failed { code, message, .. } => Some(match message {
                Some(message) => format!("`{code}`: {message}"),
                None => format!("`{code}`"),
            }),
            StepState::Pending
            | StepState::Proposed { .. }
            | StepState::Started(_)
            | StepState::Accepted { .. }
            | StepState::RetryWait { .. }
            | StepState::Completed { .. } => None,
        }
    }

    /// Returns the step's rollback priority. The step with the highest priority is compensated first. A reopened
    /// step that did not complete again has priority over all others, because its dependencies may have completed
    /// again after it did.
    fn rollback_priority(&self) -> (bool, u64) {
        if self.has_only_earlier_effects() {
            (true, self.earlier_finished_version)
        } else {
            (false, self.finished_version)
        }
    }

    /// Returns whether the step has an effect to compensate: it completed, or may have.
    fn needs_compensation(&self) -> bool {
        // A batch has no effect of its own. Its items are compensated.
        let is_done = matches!(self.state, StepState::Completed { .. }) && self.batch.is_none();
        !self.compensated
            && (is_done || !self.unknown_outcomes.is_empty() || self.has_only_earlier_effects())
    }

    /// Returns whether the step took effect before it was reopened, but not since.
    pub(super) fn has_only_earlier_effects(&self) -> bool {
        let had_effect = self.earlier_outputs.is_some() && !self.earlier_effects.is_empty();
        had_effect && self.output().is_none() && self.unknown_outcomes.is_empty()
    }

    /// Returns whether the step has failed or was skipped.
    pub(crate) fn is_failed_or_skipped(&self) -> bool {
        matches!(
            self.state,
            StepState::Failed { .. } | StepState::Skipped { .. }
        )
    }
}

/// Returns the next rollback events, or `None` if nothing is left to compensate. The run must be stopping, and its
/// regular steps must have finished.
pub(super) fn next_events(
    known: &ExecutionState,
    run: &Run,
    stop: &Stop,
    context: &Context<'_>,
) -> Option<Vec<Event>> {
    let compensation_step = run.evaluated.compiled.plan.step(run.next_compensation()?)?;
    let compensated_step = compensation_step.undoes.as_ref()?;
    if run.steps.get(&compensation_step.id)?.output().is_some() {
        return Some(vec![compensated(
            known,
            run,
            compensated_step,
            stop,
            context,
        )]);
    }
    let events = match steps::next_transition(
        known,
        run,
        compensation_step,
        run.steps.get(&compensation_step.id)?,
        context,
    ) {
        Transition::Idle => Vec::new(),
        Transition::Advance(event) | Transition::Exclusive(event) | Transition::Finished(event) => {
            vec![event]
        }
        Transition::Held(hold) => {
            let mut waiting = StepsByHold::default();
            waiting.add(&compensation_step.id, hold);
            waiting
                .event_if_changed(known, run, context)
                .into_iter()
                .collect()
        }
        Transition::Stop(reason) => {
            vec![abandon_compensation(
                known,
                run,
                compensation_step,
                reason,
                context,
            )]
        }
    };
    Some(events)
}

fn compensated(
    known: &ExecutionState,
    run: &Run,
    compensated_step: &StepId,
    stop: &Stop,
    context: &Context<'_>,
) -> Event {
    StepCompensated {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: compensated_step.clone(),
        reason: stop.message.clone(),
        compensated_at: context.now,
        rules: RULES_VERSION,
    }
    .into()
}

fn abandon_compensation(
    known: &ExecutionState,
    run: &Run,
    step: &PlanStep,
    StopReason { stop, read }: StopReason,
    context: &Context<'_>,
) -> Event {
    StepSkipped {
        execution_id: known.id,
        run_id: run.id(known.id),
        step_id: step.id.clone(),
        reason: stop.message,
        is_condition_false: false,
        skipped_at: context.now,
        catalogue: read.as_ref().map(|_| context.catalogue.sequence()),
        facts_digest: read.as_ref().map(CatalogueReadSet::digest),
        rules: RULES_VERSION,
    }
    .into()
}
