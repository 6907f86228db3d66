//! Verdicts on plans and steps.
//!
//! Some rules are hard-coded and override every policy:
//!
//! * Tier `high` is never autonomous, and tier `blocked` is always blocked.
//! * In mode `assist`, every step requires approval.
//! * Trial mode waives only an approval below tier `high` that policy requires.
//! * The end user's confirmation replaces only an approval below tier `high` that policy requires.
//! * A skill runs only while the active bundle trusts its publisher.
//! * Only compensations run for a requester that has lost the grant to submit intents.
//! * Text with hidden content cannot be approved.
//! * If a policy depends on an amount, input or limit that cannot be determined, an approver cannot override it.
//! * If the policies, facts and plan are inconsistent, the step is blocked.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{Amount, FACTS_VERSION, Facts, StepFacts, StepVerdict},
    ids::StepId,
    operations::intent::CALLER_CHANNEL,
    plan::{Mode, Plan, PlanStep, RiskTier, Verdict},
    registry::Grant,
};
use serde::Serialize;

use crate::{
    approval,
    dependencies::InputFact,
    engine::{Engine, Ruling},
    exemptions::is_on_trial,
    flow,
    limits::describe,
    reason_text::{self, Rank},
    resource::resource_id,
    tasks, tier,
};

/// The verdict on a plan, which is that of its strictest step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanEvaluation {
    pub verdict: Verdict,
    pub requires_approval: bool,
    pub risk_tier: RiskTier,
    pub steps: BTreeMap<StepId, StepVerdict>,
}

/// Evaluates a plan before any step runs. `engine` is `None` if no policy is active, in which case everything is
/// blocked. A plan without steps is also blocked.
pub fn evaluate_plan(engine: Option<&Engine>, facts: &Facts, plan: &Plan) -> PlanEvaluation {
    evaluate_remaining(engine, facts, plan, BTreeMap::new())
}

/// Like [`evaluate_plan`], but reuses the results of [`initial_verdict`] that are already in `steps`.
pub(crate) fn evaluate_remaining(
    engine: Option<&Engine>,
    facts: &Facts,
    plan: &Plan,
    mut steps: BTreeMap<StepId, StepVerdict>,
) -> PlanEvaluation {
    for step in &plan.steps {
        let verdict = steps.entry(step.id.clone());
        verdict.or_insert_with(|| initial_verdict(engine, facts, step));
    }
    let verdict = steps
        .values()
        .map(|step| step.verdict)
        .max()
        .unwrap_or(Verdict::Blocked);
    PlanEvaluation {
        verdict,
        requires_approval: verdict == Verdict::Assist,
        risk_tier: steps
            .values()
            .map(|step| step.tier)
            .max()
            .unwrap_or(RiskTier::Low),
        steps,
    }
}

/// Re-evaluates a step once all its inputs are known. The result replaces the `provisional` verdict, but never
/// unblocks a step.
pub fn evaluate_step(
    engine: Option<&Engine>,
    plan_facts: &Facts,
    step_id: &StepId,
    step: &StepFacts,
    provisional: &StepVerdict,
) -> StepVerdict {
    let Some(planned) = plan_facts.step(step_id) else {
        return blocked(
            step,
            vec![format!("the facts of the plan have no step `{step_id}`")],
        );
    };
    if planned.uses != step.uses || planned.action != step.action {
        let reason = format!("the facts do not match the plan's step `{step_id}`");
        return blocked(step, vec![reason]);
    }
    let mut verdict = evaluate_cached(engine, plan_facts, step_id, step, false);
    // A pinned skill version cannot change its effect. If the catalog now reports a weaker effect, block the step
    // instead of lowering its risk tier.
    let tier = if verdict.lowered_by.is_empty() {
        verdict.tier
    } else {
        tier::for_declaration(step)
    };
    if tier < tier::for_declaration(planned) {
        return blocked(
            planned,
            vec![
                "the catalog reports a different effect for this pinned skill than when the plan was evaluated"
                    .to_owned(),
            ],
        );
    }
    if provisional.verdict == Verdict::Blocked && verdict.verdict != Verdict::Blocked {
        verdict.verdict = Verdict::Blocked;
        verdict.approval = None;
        verdict.waived = None;
        verdict.confirmation = None;
        verdict.confirmable = None;
        verdict.reasons.push(
            "the step was already blocked; only a new plan can get a different verdict".to_owned(),
        );
    }
    verdict
}

/// Evaluates a step whose facts are all known, ignoring any earlier verdict.
pub(crate) fn evaluate_resolved(
    engine: &Engine,
    plan_facts: &Facts,
    step_id: &StepId,
    step: &StepFacts,
) -> StepVerdict {
    evaluate_cached(Some(engine), plan_facts, step_id, step, false)
}

pub(crate) fn initial_verdict(
    engine: Option<&Engine>,
    facts: &Facts,
    planned: &PlanStep,
) -> StepVerdict {
    let Some(step) = facts.steps.get(&planned.id) else {
        return StepVerdict {
            verdict: Verdict::Blocked,
            tier: RiskTier::Blocked,
            reasons: vec!["there are no facts for this step".to_owned()],
            policy_ids: Vec::new(),
            approval: None,
            dynamic: false,
            excludes_standing: false,
            excludes_batch: false,
            counts_as_automatic: false,
            lowered_by: Vec::new(),
            confirmation: None,
            confirmable: None,
            waived: None,
            denied_by: Vec::new(),
            causes: Vec::new(),
        };
    };
    if step.uses != planned.uses || step.action != planned.action {
        return blocked(
            step,
            vec!["the step's facts refer to a different action than the plan does".to_owned()],
        );
    }
    let dynamic = !step.inputs_known
        || planned.has_bindings()
        || engine.is_some_and(|engine| engine.is_time_dependent(step))
        || tasks::changes_task(step);
    let mut verdict = evaluate_cached(engine, facts, &planned.id, step, dynamic);
    // The task may change while approvers decide.
    verdict.dynamic |= step.task.is_some() && verdict.verdict == Verdict::Assist;
    verdict
}

pub(crate) fn evaluate_cached(
    engine: Option<&Engine>,
    facts: &Facts,
    id: &StepId,
    step: &StepFacts,
    dynamic: bool,
) -> StepVerdict {
    let Some(engine) = engine else {
        let reason = "no policy is active; activate a bundle with `policy activate`";
        return StepVerdict {
            dynamic,
            ..blocked(step, vec![reason.to_owned()])
        };
    };
    let moved = flow::total_amount(facts, id, step);
    let evaluate = || {
        let with = |engine| evaluate_uncached(engine, facts, moved.as_ref(), step, dynamic);
        match &engine.pending {
            Some(pending) => engine.stricter(with(engine), with(pending), &facts.actor),
            None => with(engine),
        }
    };
    engine
        .verdict_cache
        .get_or_evaluate(facts, moved.as_ref(), step, dynamic, evaluate)
}

fn evaluate_uncached(
    engine: &Engine,
    facts: &Facts,
    moved: Option<&Amount>,
    step: &StepFacts,
    dynamic: bool,
) -> StepVerdict {
    if facts.version != FACTS_VERSION {
        let reason = format!(
            "the facts have version {}, but this release supports version {FACTS_VERSION}",
            facts.version
        );
        return blocked(step, vec![reason]);
    }
    if !engine.trusts(step) {
        let reason = format!(
            "publisher `{}` is not trusted by the active bundle; add it to the bundle's trusted publishers, \
             or use another skill",
            step.publisher
        );
        return StepVerdict {
            dynamic,
            ..blocked(step, vec![reason])
        };
    }
    if !step.undoes && step.lost_grants.contains(Grant::IntentSubmit.as_str()) {
        let reason = "the requester no longer has the grant `intent.submit`";
        return blocked(step, vec![reason.to_owned()]);
    }
    if facts.channel.as_deref() == Some(CALLER_CHANNEL)
        && step.task.as_ref().is_some_and(|it| it.has_ended)
    {
        let reason = "the task has ended, so its agent can no longer run the call";
        return blocked(step, vec![reason.to_owned()]);
    }
    match engine.evaluate_values(facts, moved, step, dynamic, None) {
        Ok(ruling) => {
            let mut verdict = verdict_from_ruling(engine, facts, step, dynamic, &ruling);
            verdict.excludes_batch =
                !dynamic && verdict.verdict == Verdict::Assist && tasks::needs_item_review(step);
            let is_readable = step
                .bundle_inputs
                .values()
                .all(|it| it.unreadable.is_none())
                && engine.hidden_inputs(step).next().is_none();
            let excludes_standing = step.task.is_some()
                && verdict.verdict == Verdict::Assist
                && (!is_readable || engine.any_reads_a_budget(&verdict.policy_ids));
            verdict.excludes_standing = excludes_standing;
            let accepted = tasks::confirmation::accepted(engine, (facts, step), &ruling, &verdict);
            let standing = step.task.as_ref().and_then(|it| it.standing.as_ref());
            let may_cover = standing.is_some_and(|it| !it.is_confirmation() || accepted.is_some());
            if may_cover && !excludes_standing && !step.requires_approval {
                verdict = tasks::standing::apply(facts, step, verdict);
            }
            tasks::confirmation::apply(accepted, verdict)
        }
        Err(error) => StepVerdict {
            dynamic,
            ..blocked(step, vec![error.to_string()])
        },
    }
}

/// The first reason can serve as a headline, and the second names the setting.
const ASSIST_MODE: [&str; 2] = [
    "this request requires approval for every call",
    "the execution's mode is `assist`",
];

/// Turns the policies' ruling into a verdict, tightening it where the tier, mode or approval rule requires.
pub(crate) fn verdict_from_ruling(
    engine: &Engine,
    facts: &Facts,
    step: &StepFacts,
    dynamic: bool,
    ruling: &Ruling,
) -> StepVerdict {
    let blind = engine.undeterminable_totals(step);
    let mut causes = tier::causes_of_call(facts, step, !ruling.lowered_by.is_empty());
    causes.extend(tier::cause_from_limits(&blind));
    causes.extend(tier::causes_from_policies(engine, ruling));
    let tier = tier::highest(&causes);

    let mut verdict = ruling.verdict;
    let mut reasons = ruling.reasons.clone();
    if tier == RiskTier::Blocked {
        verdict = Verdict::Blocked;
    }
    let (is_denied, unknowns) = check_unknowns(engine, facts, step, (ruling, &blind));
    reasons.extend(unknowns);
    if is_denied {
        verdict = Verdict::Blocked;
    }
    if verdict == Verdict::Autonomous && tier == RiskTier::High {
        verdict = Verdict::Assist;
        let matching_causes = causes.iter().filter(|cause| cause.tier == tier);
        reasons
            .extend(matching_causes.map(|cause| {
                format!("high-risk steps always require approval: {}", cause.because)
            }));
    }
    if verdict == Verdict::Autonomous && facts.mode == Mode::Assist {
        verdict = Verdict::Assist;
        reasons.extend(ASSIST_MODE.map(str::to_owned));
    }
    if step.requires_approval {
        verdict = verdict.max(Verdict::Assist);
    }
    let mut approval = None;
    if verdict == Verdict::Assist {
        let is_escalated = tier >= RiskTier::High || step.requires_approval;
        let deferred = deferred_asks(engine, ruling, is_escalated).into_iter();
        reasons.extend(
            deferred.map(|id| format!("{} determines who approves", engine.name_policy(id))),
        );
        match approval_rule(engine, facts, ruling, tier, is_escalated) {
            Ok(rule) => approval = Some(rule),
            Err(error) => {
                verdict = Verdict::Blocked;
                reasons.push(describe_unsatisfiable(engine, ruling, &error));
            }
        }
    }
    let lowered = ruling.lowered_by.iter();
    reasons.extend(lowered.map(|id| {
        format!(
            "{} lowers the declared risk of this call",
            engine.name_policy(id)
        )
    }));
    let signals = tier::text_signals(facts, step);
    let usage = describe::step_usage(engine, &facts.actor, step, ruling);
    let causes = crate::ordered::wording::causes(engine, step, ruling, verdict);
    let mut ranked = reason_text::of_policies(engine, step, (ruling, &causes), verdict);
    ranked.extend(signals.map(|it| reason_text::of_signal(it, verdict)));
    ranked.extend(reasons.into_iter().map(|it| (Rank::Runtime, it)));
    ranked.extend(usage.into_iter().map(|it| (Rank::Context, it)));
    ranked.extend(tasks::context::task_reasons(engine, step, verdict));
    let decided = StepVerdict {
        verdict,
        tier,
        reasons: reason_text::in_order(ranked),
        causes,
        policy_ids: ruling
            .definite
            .iter()
            .chain(&ruling.provisional)
            .chain(&ruling.constraining)
            .cloned()
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect(),
        approval,
        dynamic,
        excludes_standing: false,
        excludes_batch: false,
        counts_as_automatic: false,
        lowered_by: ruling.lowered_by.iter().cloned().collect(),
        confirmation: None,
        confirmable: None,
        waived: None,
        denied_by: if verdict == Verdict::Blocked {
            ruling.denied_by.iter().cloned().collect()
        } else {
            Vec::new()
        },
    };
    apply_trial(engine, facts, step, decided)
}

/// Returns whether a policy depends on an amount or a total that cannot be determined, and describes those.
fn check_unknowns(
    engine: &Engine,
    facts: &Facts,
    step: &StepFacts,
    (ruling, totals): (&Ruling, &BTreeSet<InputFact>),
) -> (bool, Vec<String>) {
    let mut is_denied = false;
    let mut reasons = Vec::new();
    if !step.unread_amount.is_empty() {
        let amount = BTreeSet::from([InputFact::Amount]);
        let dependent_policy = engine.find_dependent_policy(&amount, step, ruling);
        reasons.push(reason_text::describe_unreadable_amount(
            &step.unread_amount,
            dependent_policy,
        ));
        is_denied |= dependent_policy.is_some();
    }
    if !totals.is_empty() {
        reasons.extend(describe::unknown_totals(
            engine,
            &facts.actor,
            step,
            totals,
            ruling,
        ));
        is_denied |= engine.find_dependent_policy(totals, step, ruling).is_some();
    }
    (is_denied, reasons)
}

/// Lets a step in trial mode run without the approval that policy requires, and records that approval.
fn apply_trial(
    engine: &Engine,
    facts: &Facts,
    step: &StepFacts,
    mut verdict: StepVerdict,
) -> StepVerdict {
    if verdict.verdict == Verdict::Assist
        && verdict.tier < RiskTier::High
        && facts.mode == Mode::Autonomous
        && !step.requires_approval
        && is_on_trial(&engine.trial, &resource_id(&step.uses.key, &step.action))
    {
        verdict.verdict = Verdict::Autonomous;
        verdict.waived = verdict.approval.take().map(Box::new);
        let reason = "without trial mode, this call would require approval";
        verdict.reasons.insert(0, reason.to_owned());
    }
    verdict
}

/// Returns the strictest approval rule of the deciding policies. If the rule cannot be satisfied, policies that
/// depend on unknown facts are ignored until the step is re-evaluated, so that they do not block it.
fn approval_rule(
    engine: &Engine,
    facts: &Facts,
    ruling: &Ruling,
    tier: RiskTier,
    is_escalated: bool,
) -> Result<contracts::facts::ApprovalRule, approval::UnsatisfiableApproval> {
    let deferred = deferred_asks(engine, ruling, is_escalated);
    let settled = || {
        ruling
            .definite
            .union(&ruling.constraining)
            .chain(deferred.iter().copied())
    };
    let annotations_of = |id: &String| engine.policies.get(id).map(|policy| &policy.annotations);
    let all = settled()
        .chain(&ruling.provisional)
        .filter_map(annotations_of);
    let mut rule = approval::strictest(all, tier, &facts.actor).or_else(|error| {
        if ruling.provisional.is_empty() {
            return Err(error);
        }
        approval::strictest(settled().filter_map(annotations_of), tier, &facts.actor)
    })?;
    // A policy that matches one value must not relax the rule for the others.
    rule.edit_and_approve &= !ruling.is_mixed;
    Ok(rule)
}

/// Returns the `ask` rules that name the approvers of an escalated call: one that requires approval although an `allow` matches
/// it, because it is high-risk or a repetition. Without them, any approver could release the largest payments, while smaller ones
/// need the people whom a rule names.
fn deferred_asks<'a>(engine: &Engine, ruling: &'a Ruling, is_escalated: bool) -> Vec<&'a String> {
    let annotations = |id: &String| engine.policies.get(id).map(|it| &it.annotations);
    let mut deciding = ruling
        .definite
        .union(&ruling.constraining)
        .filter_map(annotations);
    if !is_escalated || deciding.any(|it| it.approvers.is_some()) {
        return Vec::new();
    }
    let is_specific = |id: &&String| {
        annotations(id).is_some_and(|it| it.approvers.is_some() || it.quorum.is_some())
    };
    ruling.next_asks.iter().filter(is_specific).collect()
}

/// Describes why nobody could give the approval that a ruling requires, if that is so.
pub(crate) fn unsatisfiable_approval(
    engine: &Engine,
    facts: &Facts,
    ruling: &Ruling,
    tier: RiskTier,
) -> Option<String> {
    let error = approval_rule(engine, facts, ruling, tier, tier >= RiskTier::High).err()?;
    Some(describe_unsatisfiable(engine, ruling, &error))
}

fn describe_unsatisfiable(
    engine: &Engine,
    ruling: &Ruling,
    error: &approval::UnsatisfiableApproval,
) -> String {
    let lists_approvers = |id: &&String| {
        let policy = engine.policies.get(*id);
        policy.is_some_and(|it| it.annotations.approvers.is_some())
    };
    let ids = ruling
        .definite
        .union(&ruling.constraining)
        .chain(&ruling.next_asks)
        .filter(lists_approvers);
    let ids: Vec<_> = ids.map(|id| format!("`{id}`")).collect();
    format!("{error} (see `@approvers` in {})", ids.join(", "))
}

/// Returns a blocked verdict that does not come from any policy.
fn blocked(step: &StepFacts, reasons: Vec<String>) -> StepVerdict {
    StepVerdict {
        verdict: Verdict::Blocked,
        tier: tier::for_declaration(step),
        reasons,
        policy_ids: Vec::new(),
        approval: None,
        dynamic: false,
        excludes_standing: false,
        excludes_batch: false,
        counts_as_automatic: false,
        lowered_by: Vec::new(),
        confirmation: None,
        confirmable: None,
        waived: None,
        denied_by: Vec::new(),
        causes: Vec::new(),
    }
}
