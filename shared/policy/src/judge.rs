//! Verdicts on plans and steps.
//!
//! Some rules are code and override every policy: tier `high` is never autonomous, tier `blocked`
//! is blocked, mode `assist` lets nothing run by itself, and a skill runs only while the active
//! bundle trusts its publisher. Nobody can approve a text that says something no reader sees. If a
//! policy judges by an amount or a limit that cannot be told, no person may decide in its place. If
//! the policies, the facts or the plan do not fit together, the answer is no.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::{Amount, FACTS_VERSION, Facts, StepFacts, StepVerdict},
    ids::StepId,
    plan::{Mode, Plan, PlanStep, RiskTier, Verdict},
};
use serde::Serialize;

use crate::{
    approval,
    dependence::InputFact,
    engine::{Engine, Ruling},
    flow, limits, tier, told,
};

/// The verdict on a plan: as strict as its strictest step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanJudgement {
    pub verdict: Verdict,
    pub requires_approval: bool,
    pub risk_tier: RiskTier,
    pub steps: BTreeMap<StepId, StepVerdict>,
}

/// The first verdict, before anything runs. `engine` is `None` if no policy is active, and then
/// everything is blocked. A plan without steps is blocked too.
pub fn judge_plan(engine: Option<&Engine>, facts: &Facts, plan: &Plan) -> PlanJudgement {
    judge_rest(engine, facts, plan, BTreeMap::new())
}

/// Like [`judge_plan`], if `steps` already has the verdicts of [`first`] on some steps.
pub(crate) fn judge_rest(
    engine: Option<&Engine>,
    facts: &Facts,
    plan: &Plan,
    mut steps: BTreeMap<StepId, StepVerdict>,
) -> PlanJudgement {
    for step in &plan.steps {
        let verdict = steps.entry(step.id.clone());
        verdict.or_insert_with(|| first(engine, facts, step));
    }
    let verdict = steps
        .values()
        .map(|step| step.verdict)
        .max()
        .unwrap_or(Verdict::Blocked);
    PlanJudgement {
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

/// The second verdict on a step, after all its inputs have become known. It replaces the
/// `provisional` verdict, but never unblocks a step.
pub fn judge_step(
    engine: Option<&Engine>,
    plan_facts: &Facts,
    step_id: &StepId,
    step: &StepFacts,
    provisional: &StepVerdict,
) -> StepVerdict {
    let Some(planned) = plan_facts.steps.get(step_id) else {
        return blocked(
            step,
            vec![format!("the facts of the plan have no step `{step_id}`")],
        );
    };
    if planned.uses != step.uses || planned.action != step.action {
        let reason = format!("the facts are not those of the plan's step `{step_id}`");
        return blocked(step, vec![reason]);
    }
    let mut verdict = judge(engine, plan_facts, step_id, step, false);
    // The effect belongs to the pin. A catalogue that now states a weaker effect must not lower the
    // tier.
    let floor = tier::of_effect(planned.effect).max(tier::of_declared_risk(planned.declared_risk));
    if verdict.tier < floor {
        return blocked(
            planned,
            vec![
                "the catalogue says another effect of this pin than when the plan was judged"
                    .to_owned(),
            ],
        );
    }
    if provisional.verdict == Verdict::Blocked && verdict.verdict != Verdict::Blocked {
        verdict.verdict = Verdict::Blocked;
        verdict.approval = None;
        verdict
            .reasons
            .push("it was blocked before; only a new plan can be judged otherwise".to_owned());
    }
    verdict
}

/// The verdict on a step all of whose facts are known, whatever was said of it before.
pub(crate) fn judge_finally(
    engine: &Engine,
    plan_facts: &Facts,
    step_id: &StepId,
    step: &StepFacts,
) -> StepVerdict {
    judge(Some(engine), plan_facts, step_id, step, false)
}

pub(crate) fn first(engine: Option<&Engine>, facts: &Facts, planned: &PlanStep) -> StepVerdict {
    let Some(step) = facts.steps.get(&planned.id) else {
        return StepVerdict {
            verdict: Verdict::Blocked,
            tier: RiskTier::Blocked,
            reasons: vec!["there are no facts of it".to_owned()],
            policy_ids: Vec::new(),
            approval: None,
            dynamic: false,
        };
    };
    if step.uses != planned.uses || step.action != planned.action {
        return blocked(
            step,
            vec!["its facts are of another action than the plan's".to_owned()],
        );
    }
    let dynamic = !step.inputs_known
        || planned.has_bindings()
        || engine.is_some_and(|engine| engine.is_momentary(step));
    judge(engine, facts, &planned.id, step, dynamic)
}

fn judge(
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
    let moved = flow::moved(facts, id, step);
    let judge = || judge_anew(engine, facts, moved.as_ref(), step, dynamic);
    engine
        .verdicts
        .of(facts, moved.as_ref(), step, dynamic, judge)
}

fn judge_anew(
    engine: &Engine,
    facts: &Facts,
    moved: Option<&Amount>,
    step: &StepFacts,
    dynamic: bool,
) -> StepVerdict {
    if facts.version != FACTS_VERSION {
        let reason = format!(
            "the facts are of version {}, and this build knows {FACTS_VERSION}",
            facts.version
        );
        return blocked(step, vec![reason]);
    }
    if !engine.trusts(step) {
        let reason = format!(
            "its publisher `{}` is not trusted by the active bundle; add it to the bundle's trust, or use another skill",
            step.publisher
        );
        return StepVerdict {
            dynamic,
            ..blocked(step, vec![reason])
        };
    }
    match engine.rule(facts, moved, step, dynamic) {
        Ok(ruling) => conclude(engine, facts, step, dynamic, &ruling),
        Err(error) => StepVerdict {
            dynamic,
            ..blocked(step, vec![error.to_string()])
        },
    }
}

/// The ruling of the policies, made stricter where tier, mode or approval demand it.
fn conclude(
    engine: &Engine,
    facts: &Facts,
    step: &StepFacts,
    dynamic: bool,
    ruling: &Ruling,
) -> StepVerdict {
    let blind = engine.blind_limits(step);
    let mut causes = tier::of_facts(facts, step);
    causes.extend(tier::of_limits(&blind));
    causes.extend(tier::of_policies(engine, ruling));
    let tier = tier::strongest(&causes);

    let mut verdict = ruling.verdict;
    let mut reasons = said_by_policies(engine, ruling);
    reasons.extend(ruling.reasons.iter().cloned());
    reasons.extend(limits::told::standings(engine, &facts.actor, step));
    reasons.extend(tier::said_by_texts(facts, step).map(told::sighting));
    if tier == RiskTier::Blocked {
        verdict = Verdict::Blocked;
    }
    if !step.unread_amount.is_empty() {
        let amount = BTreeSet::from([InputFact::Amount]);
        let by = engine.judges_by(&amount, step, ruling);
        reasons.push(told::unread_amount(&step.unread_amount, by));
        if by.is_some() {
            verdict = Verdict::Blocked;
        }
    }
    if !blind.is_empty() {
        let by = engine.judges_by(&blind, step, ruling);
        reasons.extend(limits::told::untold(
            engine,
            &facts.actor,
            step,
            &blind,
            ruling,
        ));
        if by.is_some() {
            verdict = Verdict::Blocked;
        }
    }
    if verdict == Verdict::Autonomous && tier == RiskTier::High {
        verdict = Verdict::Assist;
        let because = causes.iter().filter(|cause| cause.tier == tier);
        reasons.extend(because.map(|cause| {
            format!(
                "high risk never runs without a human's approval: {}",
                cause.because
            )
        }));
    }
    if verdict == Verdict::Autonomous && facts.mode == Mode::Assist {
        verdict = Verdict::Assist;
        reasons.push("the execution's mode is `assist`".to_owned());
    }
    if step.requires_approval {
        verdict = verdict.max(Verdict::Assist);
    }
    let mut approval = None;
    if verdict == Verdict::Assist {
        match rule(engine, facts, ruling, tier) {
            Ok(rule) => approval = Some(rule),
            Err(impossible) => {
                verdict = Verdict::Blocked;
                reasons.push(impossible.to_string());
            }
        }
    }
    StepVerdict {
        verdict,
        tier,
        reasons,
        policy_ids: ruling.settled.union(&ruling.unsettled).cloned().collect(),
        approval,
        dynamic,
    }
}

/// The approval rule. Demands of policies that rest on unknown facts must not block the step: if
/// they cannot be met together with the rest, only the rest counts until the second verdict.
fn rule(
    engine: &Engine,
    facts: &Facts,
    ruling: &Ruling,
    tier: RiskTier,
) -> Result<contracts::facts::ApprovalRule, approval::Impossible> {
    let settled = || ruling.settled.iter();
    let said = |id: &String| engine.policies.get(id).map(|policy| &policy.annotations);
    let all = settled().chain(&ruling.unsettled).filter_map(said);
    approval::strictest(all, tier, &facts.actor).or_else(|impossible| {
        if ruling.unsettled.is_empty() {
            return Err(impossible);
        }
        approval::strictest(settled().filter_map(said), tier, &facts.actor)
    })
}

fn said_by_policies(engine: &Engine, ruling: &Ruling) -> Vec<String> {
    let mut reasons = Vec::new();
    for id in ruling.settled.union(&ruling.unsettled) {
        let Some(policy) = engine.policies.get(id) else {
            continue;
        };
        let reason = policy.annotations.reason.clone().unwrap_or_else(|| {
            let does = match policy.effect {
                cedar_policy::Effect::Permit => "permits",
                cedar_policy::Effect::Forbid => "forbids",
            };
            format!("policy `{id}` {does} it")
        });
        if !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }
    reasons
}

/// A verdict that blocks without asking any policy.
fn blocked(step: &StepFacts, reasons: Vec<String>) -> StepVerdict {
    StepVerdict {
        verdict: Verdict::Blocked,
        tier: tier::of_effect(step.effect).max(tier::of_declared_risk(step.declared_risk)),
        reasons,
        policy_ids: Vec::new(),
        approval: None,
        dynamic: false,
    }
}
