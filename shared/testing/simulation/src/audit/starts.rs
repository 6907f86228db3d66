//! Checks for the start of an attempt: it must be permitted, evaluated and approved, and must follow the previous
//! attempt.

use compiler::binding::{self, StepResult};
use contracts::{
    canonical::Digest,
    events::executor::StepStarted,
    facts::{StepVerdict, value_digest},
    ids::StepId,
    plan::{Mode, RiskTier, Verdict},
    record::RecordedEvent,
};

use super::{
    execution::{Execution, require_step},
    rule::{Check, Rule, ensure, require, violated},
    shared_state::SharedState,
    step::{Attempt, State, Step},
};

impl Execution {
    pub(super) fn on_step_started(
        &mut self,
        recorded: &RecordedEvent,
        event: &StepStarted,
        shared: &mut SharedState,
    ) -> Check {
        let (id, number) = (&event.step_id, event.attempt);
        let describe = || format!("attempt {number} of step `{id}`");
        self.check_fresh_decision(event.catalogue, shared, describe)?;
        let step = require_step(self.steps.get(id), id)?;
        ensure(!step.is_resolved_as_done, Rule::RanAfterResolution, || {
            format!("attempt {number} of step `{id}` was started")
        })?;
        let last = step.attempts.keys().next_back().copied().unwrap_or(0);
        ensure(event.attempt == last + 1, Rule::AttemptNumbers, || {
            format!("attempt {number} of step `{id}` follows {last}")
        })?;
        ensure(event.pin == step.uses, Rule::PlanMismatch, || {
            format!(
                "step `{id}` was started with `{}`, not `{}`",
                event.pin, step.uses
            )
        })?;
        let timeout_at = event.started_at.plus_ms(step.timeout_ms);
        let is_as_planned = event.timeout_at == timeout_at;
        ensure(is_as_planned, Rule::PlanMismatch, || {
            format!(
                "step `{id}` times out at {}, expected {timeout_at}",
                event.timeout_at
            )
        })?;
        if event.takeover {
            check_takeover(step, event, shared)?;
        } else {
            self.check_item_start(step, event)?;
            self.check_ready(step, event)?;
            self.check_evaluated(id, event.inputs_digest, event.catalogue, shared)?;
            self.check_permitted(step, event, shared)?;
            if let Some(block) = &step.block {
                block.check_no_lapsed_vote(id, event.catalogue, shared)?;
            }
        }
        let trigger = recorded.attributes.causation;
        let has_trigger = shared.has_received(event.owner, trigger);
        ensure(has_trigger, Rule::StartUncaused, || {
            format!("attempt {number} of step `{id}` refers to {trigger:?}")
        })?;
        shared.check_unique_key(self.id, event)?;
        let step = self.step(id)?;
        let has_own_key = step.key.is_none_or(|key| key == event.idempotency_key)
            && !step.old_keys.contains(&event.idempotency_key);
        ensure(has_own_key, Rule::IdempotencyKey, || {
            format!("attempt {number} of step `{id}` has the wrong key")
        })?;
        step.key = Some(event.idempotency_key);
        if let Some(before) = step.attempts.get_mut(&last)
            && event.takeover
        {
            before.mark_taken_over(shared.now);
            step.unknown_outcomes.insert(last);
            step.possible_effects.insert(last);
        }
        let may_repeat = !step.needs_repeat_decision || step.unknown_outcomes.is_empty();
        ensure(may_repeat, Rule::UnsafeRepeat, || {
            let unknown_attempts = &step.unknown_outcomes;
            format!(
                "attempt {number} of step `{id}` follows {unknown_attempts:?} without such a decision",
            )
        })?;
        if !event.takeover {
            step.tries += 1;
        }
        step.state = State::Started(event.attempt);
        let attempt = Attempt::started(event, trigger, shared.now);
        step.attempts.insert(event.attempt, attempt);
        if let Some(target) = step.compensates.clone() {
            self.compensating = Some(target);
        }
        Ok(())
    }

    fn check_ready(&self, step: &Step, event: &StepStarted) -> Check {
        let id = &event.step_id;
        let ready = step.is_waiting() && self.are_dependencies_done(step);
        ensure(ready, Rule::StartUnready, || {
            format!("step `{id}` was started in state {:?}", step.state)
        })?;
        ensure(!self.must_skip(step), Rule::NotSkipped, || {
            format!("step `{id}` was started")
        })?;
        let early = step.not_before.filter(|at| event.started_at < *at);
        ensure(early.is_none(), Rule::StartEarly, || {
            format!(
                "step `{id}` was retried at {}, before {early:?}",
                event.started_at
            )
        })
    }

    /// Checks that the skill is enabled and that a verdict covers these inputs. The verdict must be based on the
    /// policy that was active at `catalogue`, the catalog position in the `StepStarted` or `StepBlocked` event. If
    /// the plan's verdict does not cover the inputs, the step must have its own verdict.
    pub(super) fn check_evaluated(
        &self,
        id: &StepId,
        inputs_digest: Digest,
        catalogue: u64,
        shared: &SharedState,
    ) -> Check {
        let step = require_step(self.steps.get(id), id)?;
        let facts = shared
            .catalogue
            .facts(self.aggregate.workspace(), &step.uses, catalogue);
        ensure(facts.enabled, Rule::SkillDisabled, || {
            format!(
                "step `{id}` continues with `{}` at position {catalogue}",
                step.uses
            )
        })?;
        self.check_inputs(step, id, inputs_digest)?;
        let plan = self.verdict.as_ref();
        let (policy, inputs_known) = if let Some(step_evaluation) = &step.evaluation {
            (
                step_evaluation.policy,
                step_evaluation.inputs_digest == inputs_digest,
            )
        } else {
            let planned = plan.and_then(|plan| plan.steps.get(id));
            let dynamic = planned.is_none_or(|planned| planned.dynamic);
            let policy = plan.and_then(|plan| plan.policy);
            (
                policy,
                !step.is_bound && !dynamic && step.corrected.is_none(),
            )
        };
        ensure(inputs_known, Rule::NoVerdict, || {
            format!("no verdict on step `{id}` covers the inputs {inputs_digest}")
        })?;
        let active = facts.policy;
        ensure(policy == active, Rule::NoVerdict, || {
            format!(
                "step `{id}` was evaluated under {policy:?} while {active:?} was active at position {catalogue}"
            )
        })
    }

    /// Checks that a step has the planned inputs, with bindings resolved to the outputs of other steps.
    pub(super) fn check_inputs(&self, step: &Step, id: &StepId, found: Digest) -> Check {
        let fallback = step.compensates.is_some().then_some(StepResult::Skipped);
        let reversed = step.compensates.as_ref().and_then(|it| self.steps.get(it));
        let reopened = reversed.filter(|it| {
            it.state != State::Completed
                && it.possible_effects.is_empty()
                && !it.earlier_outputs.is_empty()
        });
        let result_of = |id: &StepId| match reopened {
            Some(it) => it.earlier_outputs.get(id).map(StepResult::Output),
            None => self.step_result(id),
        };
        let planned = match self.batches.get(id) {
            Some(batch) => self.batch_inputs(batch),
            None => self
                .join_branches(&step.with)
                .and_then(|with| binding::resolve(&with, |id| result_of(id).or(fallback)).ok()),
        };
        let planned = step.corrected.clone().or(planned);
        let planned = planned.map(|inputs| value_digest(&inputs));
        ensure(planned == Some(found), Rule::PlanMismatch, || {
            format!("step `{id}` continues with inputs {found}, expected {planned:?}")
        })
    }

    /// Checks that policy permits the step, and returns its verdict if the step requires approval.
    pub(super) fn verdict_to_approve<'a>(
        &'a self,
        id: &StepId,
        step: &'a Step,
    ) -> Check<Option<&'a StepVerdict>> {
        let Some(verdict) = self.verdict_on(id, step) else {
            return violated(Rule::NoVerdict, format!("step `{id}` has no verdict"));
        };
        let is_denied = verdict.verdict == Verdict::Blocked || verdict.tier >= RiskTier::Blocked;
        ensure(!is_denied, Rule::StartBlocked, || {
            format!(
                "step `{id}` was started with the verdict {:?}, tier {:?}",
                verdict.verdict, verdict.tier
            )
        })?;
        let requires_approval = verdict.verdict == Verdict::Assist
            || verdict.tier >= RiskTier::High
            || self.run_mode == Mode::Assist
            || step.keeps_approval
            || step.is_correction_outdated
            || self.compensates_unknown_outcome(step);
        Ok(requires_approval.then_some(verdict))
    }

    /// Checks that policy permits the step and, if approval is required, that the quorum was reached.
    fn check_permitted(&self, step: &Step, event: &StepStarted, shared: &SharedState) -> Check {
        let id = &event.step_id;
        let Some(verdict) = self.verdict_to_approve(id, step)? else {
            return Ok(());
        };
        if event.batch_approval.is_some() {
            return self.check_item_approved(step, verdict, event, shared);
        }
        let block = require(step.block.as_ref(), Rule::StartUnapproved, || {
            format!("no approval was requested for step `{id}`")
        })?;
        let votes = block.approved.len() as u64;
        let quorum = u64::from(block.rule.quorum.max(1));
        let is_confirmed = block.is_confirmed && super::answers::accepts_answer(verdict);
        ensure(
            votes >= quorum || is_confirmed,
            Rule::StartUnapproved,
            || format!("step `{id}` has {votes} of {quorum} approvals"),
        )?;
        let plan = self.plan.as_ref().map(|plan| plan.hash);
        let high = verdict.tier >= RiskTier::High;
        let same = block.inputs_digest == event.inputs_digest
            && Some(block.plan_hash) == plan
            && block.tier == verdict.tier
            && verdict
                .approval
                .as_ref()
                .is_none_or(|rule| *rule == block.rule)
            && (block.rule.plan_hash_required || !high);
        ensure(same, Rule::StartUnapproved, || {
            format!("the approval of step `{id}` is for a different rule, tier, plan or inputs")
        })
    }
}

fn check_takeover(step: &Step, event: &StepStarted, shared: &SharedState) -> Check {
    let (id, number) = (&event.step_id, event.attempt);
    let running = step
        .in_flight()
        .filter(|it| step.state == State::Started(*it) && !step.is_wait());
    let before = running.and_then(|it| step.attempts.get(&it));
    let before = require(before, Rule::TakeoverOfNothing, || {
        format!("step `{id}` was taken over in state {:?}", step.state)
    })?;
    let has_same_inputs = before.inputs_digest == event.inputs_digest;
    ensure(has_same_inputs, Rule::PlanMismatch, || {
        format!("the takeover of step `{id}` has different inputs")
    })?;
    let is_in_time = event.started_at < before.timeout_at;
    ensure(is_in_time, Rule::TakeoverTooLate, || {
        let (at, timeout_at) = (event.started_at, before.timeout_at);
        format!(
            "attempt {number} of step `{id}` took over at {at}, after the timeout at {timeout_at}",
        )
    })?;
    if before.owner == event.owner {
        return ensure(before.dispatched == 0, Rule::TakeoverFromItself, || {
            format!("attempt {number} of step `{id}` follows one that is still running")
        });
    }
    let has_trigger = shared.has_received(event.owner, before.wake);
    ensure(has_trigger, Rule::TakeoverByForeignWake, || {
        format!(
            "attempt {number} of step `{id}` is owned by {}, which never received {:?}",
            event.owner, before.wake
        )
    })
}
