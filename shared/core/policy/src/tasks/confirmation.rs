//! When the end user's confirmation replaces an approval.

use contracts::{
    facts::{Facts, StepFacts, StepVerdict},
    plan::{Mode, RiskTier, Verdict},
};

use crate::{
    annotations::Annotations,
    engine::{Engine, Ruling},
};

/// Allows a step that requires approval if its host offers a confirmation, and its policies accept one.
pub(crate) fn apply(
    engine: &Engine,
    (facts, step): (&Facts, &StepFacts),
    ruling: &Ruling,
    mut verdict: StepVerdict,
) -> StepVerdict {
    let Some(method) = step.task.as_ref().and_then(|it| it.confirmation) else {
        return verdict;
    };
    let policies = verdict.policy_ids.iter();
    let is_vetoed = policies
        .filter_map(|id| engine.policies.get(id))
        .any(|it| insists_on_approval(&it.annotations));
    if verdict.verdict == Verdict::Assist
        && verdict.tier < RiskTier::High
        && facts.mode == Mode::Autonomous
        && ruling.accepts_confirmation
        && !is_vetoed
        && !step.requires_approval
        && !engine.any_reads_a_budget(&verdict.policy_ids)
    {
        verdict.verdict = Verdict::Autonomous;
        verdict.approval = None;
        verdict.confirmation = Some(method);
        let reason = "policy accepts the end user's confirmation instead of an approval";
        verdict.reasons.push(reason.to_owned());
    }
    verdict
}

fn insists_on_approval(annotations: &Annotations) -> bool {
    annotations.confirm == Some(false)
        || annotations.approvers.is_some()
        || annotations.quorum.is_some()
}
