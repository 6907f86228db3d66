//! Decides whether a step may start, based on the current policy and the approvers' votes.
//!
//! A verdict that depends on the time or on a budget expires. It allows a step to start only for a short time, and
//! only if the step was not still awaiting approval when the verdict was issued. Otherwise policy is evaluated
//! again.

use compiler::rules::Rules;
use contracts::{
    canonical::Digest,
    events::executor::ProposalReason,
    facts::{ApprovalRule, Eligible, StepVerdict},
    ids::{BlockId, StepId},
    plan::{Mode, PlanStep, RiskTier, Verdict},
    task::RepeatedCall,
    time::Timestamp,
};

use crate::execution::{
    state::Run,
    step::{Block, Step},
};

pub(super) enum Permission {
    /// A verdict must be requested first.
    NeedsVerdict(ProposalReason),
    Granted,
    NeedsApproval {
        rule: ApprovalRule,
        reason: String,
    },
    Denied(String),
}

/// The context that a verdict must match to remain valid.
#[derive(Clone, Copy)]
pub(super) struct Basis {
    pub policy_version: Option<Digest>,
    /// The catalog sequence at which the action was last reclassified, or the requester last lost a grant.
    pub facts_changed_at: Option<u64>,
    /// See [`Run::needs_approvers`].
    pub needs_approvers: bool,
}

/// Who authorizes a step to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authorizer {
    /// Policy alone.
    Policy,
    Approvers,
}

impl Run {
    /// Describes why `step` requires approval regardless of policy.
    pub(super) fn approval_cause(&self, step: &PlanStep) -> Option<String> {
        let outdated = self.steps.get(&step.id).and_then(|state| {
            let source = state.correction_outdated_by.as_ref()?;
            let by = &state.corrected.as_ref()?.by;
            Some(format!(
                "`{}` corrected these inputs before step `{source}` was retried, so they ignore its new output",
                by.acting_principal()
            ))
        });
        let repeated = self.steps.get(&step.id).and_then(|it| it.repeats);
        let repeated = repeated.map(RepeatedCall::describe_guard);
        let causes = outdated
            .into_iter()
            .chain(repeated)
            .chain(self.compensation_approval_cause(step));
        causes.reduce(|one, other| format!("{one}; {other}"))
    }

    /// Returns whether `step` requires approval regardless of policy (see [`Self::approval_cause`]). Its verdict
    /// must then specify approvers.
    pub(in crate::execution) fn needs_approvers(&self, step: &PlanStep, rules: Rules) -> bool {
        rules.finish_rollbacks() && self.approval_cause(step).is_some()
    }
}

/// Returns the permission for a step with these inputs, under the currently active policy.
pub(super) fn evaluate(
    run: &Run,
    step: &PlanStep,
    state: &Step,
    inputs_digest: Digest,
    basis: Basis,
    now: Timestamp,
) -> Permission {
    let Some(verdict) = run.verdict(&step.id) else {
        return Permission::Denied("the step has no verdict".to_owned());
    };
    if let Some(reason) = proposal_reason(run, step, state, inputs_digest, basis) {
        return Permission::NeedsVerdict(reason);
    }
    if verdict.verdict == Verdict::Blocked {
        return Permission::Denied(verdict.reasons.join("; "));
    }
    let valid_until = state.evaluation.as_ref().and_then(|it| it.until);
    match leave(run, step, state, verdict, inputs_digest) {
        Some(_) if valid_until.is_some_and(|until| now >= until) => {
            Permission::NeedsVerdict(ProposalReason::AboutToStart)
        }
        Some(_) if super::queueing::has_outdated_verdict(state, now) => {
            Permission::NeedsVerdict(ProposalReason::AboutToStart)
        }
        Some(_) => Permission::Granted,
        None => Permission::NeedsApproval {
            rule: unmet_batch_rule(state, verdict).unwrap_or_else(|| approval_rule(state, verdict)),
            reason: block_reason(run, step, state, verdict),
        },
    }
}

/// Returns who authorizes the step under this verdict, or `None` if it still needs approval or is denied.
pub(in crate::execution) fn leave(
    run: &Run,
    step: &PlanStep,
    state: &Step,
    verdict: &StepVerdict,
    inputs_digest: Digest,
) -> Option<Authorizer> {
    match verdict.verdict {
        Verdict::Blocked => None,
        Verdict::Autonomous
            if !forces_approval(run, verdict)
                && state.retained_approval.is_none()
                && run.approval_cause(step).is_none() =>
        {
            Some(Authorizer::Policy)
        }
        Verdict::Autonomous | Verdict::Assist if state.batch.is_some() => {
            unmet_batch_rule(state, verdict)
                .is_none()
                .then_some(Authorizer::Approvers)
        }
        Verdict::Autonomous | Verdict::Assist
            if let Some(batch) = run.approving_batch(step, state, verdict) =>
        {
            batch
                .find_batch_approval(&approval_rule(state, verdict), verdict)
                .map(|_| Authorizer::Approvers)
        }
        Verdict::Autonomous | Verdict::Assist => {
            let plan_hash = run.evaluated.compiled.deterministic_hash;
            let rule = approval_rule(state, verdict);
            let tier = verdict.tier;
            // A confirmation lasts only while policy accepts it.
            let block = state.block.as_ref();
            block
                .filter(|it| !it.is_confirmed() || verdict.confirmable.is_some())
                .is_some_and(|block| {
                    is_approval_valid(block, &rule, tier, inputs_digest, plan_hash)
                })
                .then_some(Authorizer::Approvers)
        }
    }
}

/// Returns the first approval rule of a batch's items that its votes do not satisfy yet.
fn unmet_batch_rule(state: &Step, verdict: &StepVerdict) -> Option<ApprovalRule> {
    state.batch.as_ref()?;
    let facts = state.evaluation.iter().flat_map(|it| &it.event.facts.batch);
    let mut rules = [approval_rule(state, verdict)]
        .into_iter()
        .chain(facts.flat_map(|it| it.approvals.iter().cloned()));
    rules.find(|rule| state.find_batch_approval(rule, verdict).is_none())
}

/// Returns the batch's approval request that authorizes an item, unless policy alone does.
pub(super) fn used_batch_approval(
    run: &Run,
    step: &PlanStep,
    state: &Step,
    inputs_digest: Digest,
) -> Option<BlockId> {
    let verdict = run.verdict(&step.id)?;
    let block = run
        .approving_batch(step, state, verdict)?
        .find_batch_approval(&approval_rule(state, verdict), verdict)?;
    (leave(run, step, state, verdict, inputs_digest) == Some(Authorizer::Approvers))
        .then_some(block.opened.block_id)
}

/// Returns the rule under which a batch item requires approval, if it does.
pub(in crate::execution) fn item_approval_rule(run: &Run, id: &StepId) -> Option<ApprovalRule> {
    let (parent, _) = run.batch_of(run.evaluated.compiled.plan.step(id)?)?;
    let state = run.steps.get(id)?;
    match &state.evaluation {
        Some(evaluation) => {
            asks_people(run, id).then(|| approval_rule(state, &evaluation.event.verdict))
        }
        None => parent
            .approval_requests()
            .next()
            .map(|it| it.opened.approval.clone())
            .or_else(|| parent.retained_approval.clone()),
    }
}

/// Returns whether the step requires approval before it runs.
pub(in crate::execution) fn asks_people(run: &Run, step: &StepId) -> bool {
    run.steps
        .get(step)
        .is_some_and(|it| it.retained_approval.is_some())
        || run.verdict(step).is_none_or(|verdict| {
            forces_approval(run, verdict) || verdict.verdict != Verdict::Autonomous
        })
}

/// Returns whether the mode or risk tier forces approval. High-risk steps always require it, regardless of policy.
fn forces_approval(run: &Run, verdict: &StepVerdict) -> bool {
    run.mode == Mode::Assist || verdict.tier >= RiskTier::High
}

/// Returns why the step needs a new verdict before it can continue, if it does.
fn proposal_reason(
    run: &Run,
    step: &PlanStep,
    state: &Step,
    inputs_digest: Digest,
    basis: Basis,
) -> Option<ProposalReason> {
    let (evaluated_under, catalogue, inputs_known) = if let Some(evaluation) = &state.evaluation {
        let evaluation = &evaluation.event;
        let same = evaluation.inputs_digest == inputs_digest;
        (evaluation.policy_version, evaluation.catalogue, same)
    } else {
        let plan = &run.evaluated.verdict;
        let verdict = plan.step(&step.id);
        (
            plan.policy_version,
            plan.catalogue,
            verdict.is_some_and(|verdict| !verdict.dynamic) && state.corrected.is_none(),
        )
    };
    let is_planned = state.evaluation.is_none() && state.corrected.is_none();
    let evaluation = state.evaluation.as_ref();
    let named_approvers = evaluation.is_some_and(|it| it.event.facts.requires_approval);
    if !inputs_known && is_planned && !step.has_bindings() {
        Some(ProposalReason::AboutToStart)
    } else if !inputs_known || state.needs_verdict || named_approvers != basis.needs_approvers {
        Some(ProposalReason::InputsKnown)
    } else if evaluated_under != basis.policy_version || basis.facts_changed_at > Some(catalogue) {
        Some(ProposalReason::PolicyChanged)
    } else {
        None
    }
}

/// Returns the approval rule for a step. If policy specifies none, as in `mode: assist`, one approval is enough.
/// The eligible approvers are then those of the step's `retained_approval`. Without one, anyone with the
/// `execution.approve` grant may approve within a day. At high risk, a vote must include the plan hash.
pub(super) fn approval_rule(state: &Step, verdict: &StepVerdict) -> ApprovalRule {
    if let Some(rule) = &verdict.approval {
        return rule.clone();
    }
    let plan_hash_required = verdict.tier >= RiskTier::High;
    match &state.retained_approval {
        Some(retained) => ApprovalRule {
            quorum: 1,
            plan_hash_required,
            ..retained.clone()
        },
        None => ApprovalRule {
            quorum: 1,
            eligible: [Eligible::Grant("execution.approve".to_owned())].into(),
            expires_after_ms: 24 * 60 * 60 * 1000,
            plan_hash_required,
            deputies: [].into(),
            edit_and_approve: false,
            lists: [].into(),
        },
    }
}

/// Returns whether an earlier approval is still valid for this rule, tier, inputs and plan. The votes of those who have
/// left a team lapse before this is checked.
fn is_approval_valid(
    block: &Block,
    rule: &ApprovalRule,
    tier: RiskTier,
    inputs_digest: Digest,
    plan_hash: Digest,
) -> bool {
    block.has_quorum()
        && block.opened.approval.is_same_but_for_members(rule)
        && block.tier == tier
        && block.opened.inputs_digest == inputs_digest
        && block.opened.plan_hash == plan_hash
}

fn block_reason(run: &Run, step: &PlanStep, state: &Step, verdict: &StepVerdict) -> String {
    let Some(lapse) = &state.lapse else {
        return policy_reason(run, step, state, verdict);
    };
    let lapsed = format!("the earlier approval lapsed because {}", lapse.describe());
    if verdict.verdict == Verdict::Autonomous {
        return lapsed;
    }
    format!("{lapsed}; {}", policy_reason(run, step, state, verdict))
}

fn policy_reason(run: &Run, step: &PlanStep, state: &Step, verdict: &StepVerdict) -> String {
    if state.retained_approval.is_some() && verdict.verdict == Verdict::Autonomous {
        let reason = if step.undoes.is_some() {
            "the compensation required approval before it was corrected or retried, or before another step was found \
             to have taken effect"
        } else {
            "the step required approval before it was corrected or retried"
        };
        return reason.to_owned();
    }
    // The reasons of an autonomous verdict explain why no approval is needed, so they would mislead the approver.
    if verdict.verdict != Verdict::Autonomous && !verdict.reasons.is_empty() {
        let evaluation = state.evaluation.as_ref();
        let note = if evaluation.is_some_and(|it| it.event.facts.reads_budgets()) {
            "; totals are as of this request, exclude other pending approvals, and are checked again after approval"
        } else {
            ""
        };
        return format!("{}{note}", verdict.reasons.join("; "));
    }
    if run.compensation_approval_cause(step).is_some() {
        "an approver must decide whether to compensate".to_owned()
    } else if state.repeats.is_some() {
        "an approver must decide whether to repeat it".to_owned()
    } else if state.correction_outdated_by.is_some() {
        "an approver must decide whether the inputs still apply".to_owned()
    } else {
        "every step requires approval in this mode".to_owned()
    }
}
