//! Checks for the policy evaluation and the approval request that precede a step's start.

use std::collections::BTreeMap;

use contracts::{
    events::{
        executor::{StepBlocked, StepProposed},
        verifier::StepJudged,
    },
    facts::{StepVerdict, value_digest},
    ids::StepId,
    plan::{Mode, RiskTier, Verdict},
};

use super::{
    execution::{Execution, require_step},
    planning::check_minimum_tier,
    rule::{Check, Rule, ensure, violated},
    shared_state::SharedState,
    step::{Block, Proposal, State, StepEvaluation},
};

impl Execution {
    pub(super) fn on_step_proposed(
        &mut self,
        version: u64,
        event: &StepProposed,
        shared: &SharedState,
    ) -> Check {
        self.check_can_proceed(&event.step_id, event.catalogue, shared)?;
        let digest = value_digest(&event.inputs);
        let is_intact = digest == event.inputs_digest;
        ensure(is_intact, Rule::PlanMismatch, || {
            format!(
                "the proposed inputs have the digest {digest}, not {}",
                event.inputs_digest
            )
        })?;
        if let Some(step) = self.steps.get(&event.step_id) {
            self.check_inputs(step, &event.step_id, digest)?;
        }
        self.step(&event.step_id)?.proposal = Some(Proposal {
            version,
            inputs_digest: digest,
            min_catalogue: shared.min_catalogue(),
        });
        Ok(())
    }

    /// Checks that a step is waiting, that its dependencies are done, and that the decision used a sufficiently
    /// recent catalog.
    pub(super) fn check_can_proceed(
        &mut self,
        id: &StepId,
        catalogue: u64,
        shared: &SharedState,
    ) -> Check {
        let describe = || format!("the decision on step `{id}`");
        self.check_fresh_decision(catalogue, shared, describe)?;
        let step = self.step(id)?;
        let is_excluded = step.item_of.is_some() && step.state == State::Skipped;
        ensure(!is_excluded, Rule::ItemExcluded, || {
            format!("item `{id}` is proposed, blocked or held")
        })?;
        let (is_pending, state) = (step.is_waiting(), step.state);
        ensure(is_pending, Rule::WrongState, || {
            format!("step `{id}` is proposed or blocked while it is not waiting: {state:?}")
        })?;
        let step = self.steps.get(id);
        let ready = step.is_some_and(|step| self.are_dependencies_done(step));
        ensure(ready, Rule::StartUnready, || {
            format!("step `{id}` is proposed, blocked or held before its dependencies are done")
        })?;
        let is_skippable = step.is_some_and(|step| self.must_skip(step));
        ensure(!is_skippable, Rule::NotSkipped, || {
            format!("step `{id}` is proposed, blocked or held")
        })
    }

    pub(super) fn on_step_evaluated(&mut self, event: &StepJudged, shared: &SharedState) -> Check {
        let workspace = self.aggregate.workspace().clone();
        let id = &event.step_id;
        let is_empty_batch = self.is_empty_batch(id);
        let step = self.step(id)?;
        let Some(proposal) = step.proposal.take() else {
            return violated(
                Rule::UnrequestedVerdict,
                format!("step `{id}` was not proposed"),
            );
        };
        let matches_proposal =
            event.answers == proposal.version && event.inputs_digest == proposal.inputs_digest;
        ensure(matches_proposal, Rule::UnrequestedVerdict, || {
            format!(
                "the verdict answers version {} of step `{id}`, expected {} with inputs {}",
                event.answers, proposal.version, proposal.inputs_digest
            )
        })?;
        let (catalogue, policy) = (&shared.catalogue, event.policy_version);
        catalogue.check_fresh(event.catalogue, proposal.min_catalogue, || {
            format!("`execution.step.judged` on step `{id}`")
        })?;
        catalogue.check_policy(&workspace, event.catalogue, policy)?;
        let minimum = catalogue.declared_tier(&workspace, &step.uses, &step.action)?;
        if !is_empty_batch {
            check_minimum_tier(&event.verdict, minimum)?;
        }
        step.evaluation = Some(StepEvaluation {
            inputs_digest: event.inputs_digest,
            policy,
            verdict: event.verdict.clone(),
        });
        Ok(())
    }

    pub(super) fn on_step_blocked(&mut self, event: &StepBlocked, shared: &SharedState) -> Check {
        let id = &event.step_id;
        self.check_can_proceed(id, event.catalogue, shared)?;
        let plan_hash = self.plan.as_ref().map(|plan| plan.hash);
        let is_same_plan = plan_hash == Some(event.plan_hash);
        ensure(is_same_plan, Rule::PlanMismatch, || {
            format!(
                "step `{id}` is blocked for plan {}, not {plan_hash:?}",
                event.plan_hash
            )
        })?;
        // A running batch requests approval of its whole list, based on the verdict on one item.
        let evaluated = event.item.as_ref().unwrap_or(id);
        let step = self.steps.get(evaluated);
        let mut inputs_digest = event.inputs_digest;
        if event.item.is_some() {
            self.check_inputs(require_step(self.steps.get(id), id)?, id, inputs_digest)?;
            let evaluation = step.and_then(|it| it.evaluation.as_ref());
            inputs_digest = evaluation.map_or(inputs_digest, |it| it.inputs_digest);
        }
        self.check_evaluated(evaluated, inputs_digest, event.catalogue, shared)?;
        let Some(verdict) = step.and_then(|step| self.verdict_on(evaluated, step)) else {
            return violated(
                Rule::NoVerdict,
                format!("step `{id}` is blocked without a verdict"),
            );
        };
        // Approval may be requested even if policy does not require it: for a compensation, a step that required
        // approval before, a corrected or repeated item, or a step with an outdated correction.
        let may_require_approval = step.is_some_and(|step| {
            let is_changed = step.corrected.is_some() || step.is_repeated;
            (is_changed && step.item_of.is_some())
                || step.was_blocked
                || step.is_correction_outdated
                || step.compensates.is_some()
        });
        self.check_approval_request(event, verdict, may_require_approval)?;
        let tier = verdict.tier;
        let policy_ids = verdict.policy_ids.iter().cloned().collect();
        let earlier = self.step(id)?.block.take();
        if let Some(batch) = self.batches.get_mut(id) {
            batch.earlier_approvals.extend(earlier);
        }
        let step = self.step(id)?;
        step.was_blocked = true;
        step.state = State::Waiting;
        step.block = Some(Block {
            id: event.block_id,
            rule: event.approval.clone(),
            plan_hash: event.plan_hash,
            inputs_digest: event.inputs_digest,
            tier,
            policy_ids,
            expires_at: event.expires_at,
            approved: BTreeMap::new(),
            is_confirmed: false,
        });
        Ok(())
    }

    fn check_approval_request(
        &self,
        event: &StepBlocked,
        verdict: &StepVerdict,
        may_require_approval: bool,
    ) -> Check {
        let (id, rule, tier) = (&event.step_id, &event.approval, verdict.tier);
        let allows_request = match verdict.verdict {
            Verdict::Assist => true,
            Verdict::Autonomous => self.run_mode == Mode::Assist || may_require_approval,
            Verdict::Blocked => false,
        };
        let same = verdict
            .approval
            .as_ref()
            .is_none_or(|required| required == rule);
        let has_approvers = rule.quorum > 0 && !rule.eligible.is_empty();
        let has_required_plan_hash = rule.plan_hash_required || tier < RiskTier::High;
        let has_expected_expiry =
            event.expires_at == event.blocked_at.plus_ms(rule.expires_after_ms);
        let matches_verdict = allows_request
            && same
            && has_approvers
            && has_required_plan_hash
            && has_expected_expiry;
        ensure(matches_verdict, Rule::BlockUnlikeVerdict, || {
            format!(
                "step `{id}`, {:?} at tier {tier:?}, waits until {} for {rule:?}; the verdict requires {:?}",
                verdict.verdict, event.expires_at, verdict.approval
            )
        })
    }
}
