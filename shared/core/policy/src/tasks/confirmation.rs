//! When the end user's confirmation replaces an approval.

use contracts::{
    confirmation::ConfirmationMethod,
    facts::{Facts, StepFacts, StepVerdict},
    plan::{Mode, RiskTier, Verdict},
};

use crate::{
    annotations::{Annotations, Confirm},
    engine::{Engine, Ruling},
};

/// Returns the confirmation that the step's host offers, if policy accepts it instead of the approval in `verdict`.
pub(crate) fn accepted(
    engine: &Engine,
    (facts, step): (&Facts, &StepFacts),
    ruling: &Ruling,
    verdict: &StepVerdict,
) -> Option<ConfirmationMethod> {
    let method = step.task.as_ref()?.confirmation?;
    let annotations = |id: &String| engine.policies.get(id).map(|it| &it.annotations);
    let is_vetoed = verdict
        .policy_ids
        .iter()
        .filter_map(annotations)
        .any(insists_on_approval);
    let mut requiring = ruling
        .definite
        .union(&ruling.provisional)
        .filter(|id| !ruling.automatic_by.contains(*id))
        .peekable();
    let is_accepted_in_task = method.channel().is_some()
        && !verdict.excludes_standing
        && requiring.peek().is_some()
        && requiring.all(|id| annotations(id).is_some_and(|it| it.confirm.is_some()));
    let is_accepted = verdict.verdict == Verdict::Assist
        && verdict.tier < RiskTier::High
        && facts.mode == Mode::Autonomous
        && (ruling.accepts_confirmation || is_accepted_in_task)
        && !is_vetoed
        && !step.requires_approval
        && !step.undoes
        && step.batch_size.is_none()
        && !engine.any_reads_a_budget(&verdict.policy_ids);
    is_accepted.then_some(method)
}

/// Applies an [`accepted`] confirmation. The step waits for the answer, unless its host asks before it runs the step itself.
pub(crate) fn apply(accepted: Option<ConfirmationMethod>, mut verdict: StepVerdict) -> StepVerdict {
    let Some(method) = accepted else {
        return verdict;
    };
    // A standing approval may already cover the step.
    if verdict.verdict != Verdict::Assist {
        return verdict;
    }
    verdict.confirmable = method.channel();
    if verdict.confirmable.is_none() {
        verdict.verdict = Verdict::Autonomous;
        verdict.approval = None;
        verdict.confirmation = Some(method);
        let reason = "policy accepts the end user's confirmation instead of an approval";
        verdict.reasons.push(reason.to_owned());
    }
    verdict
}

fn insists_on_approval(annotations: &Annotations) -> bool {
    annotations.confirm == Some(Confirm::Never)
        || annotations.approvers.is_some()
        || annotations.quorum.is_some()
}
