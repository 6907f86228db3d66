//! Re-evaluates the recorded facts against the recorded policy.

use contracts::{
    canonical::Digest,
    event::Event,
    events::verifier::{PlanVerified, StepJudged},
    facts::StepVerdict,
    ids::StepId,
    operations::policy::Reevaluation,
    plan::Plan,
    record::RecordedEvent,
};
use policy::{
    ENGINE_VERSION,
    engine::Engine,
    evaluation::{evaluate_plan, evaluate_step},
};

const COMBINED: &str =
    "the verdict on a batch combines those of its items: run `replay` to verify it";

/// Returns the batches whose initial verdict cannot be derived from the recorded facts alone.
pub fn listed_batches(verified: &PlanVerified) -> impl Iterator<Item = &StepId> {
    verified
        .facts
        .steps
        .iter()
        .filter(|(_, it)| it.batch.as_ref().is_some_and(|it| it.is_listed))
        .map(|(id, _)| id)
}

/// The bundle that a verdict was based on.
pub enum Basis<'a> {
    /// No policy was active, which denies everything.
    NoPolicy,
    Bundle(&'a Engine),
    /// The bundle is recorded, but cannot be found or loaded.
    Missing,
}

impl<'a> Basis<'a> {
    pub fn of(hash: Option<Digest>, engine: Option<&'a Engine>) -> Self {
        match (hash, engine) {
            (None, _) => Self::NoPolicy,
            (Some(_), Some(engine)) => Self::Bundle(engine),
            (Some(_), None) => Self::Missing,
        }
    }

    fn engine(&self) -> Result<Option<&'a Engine>, Reevaluation> {
        match self {
            Self::NoPolicy => Ok(None),
            Self::Bundle(engine) => Ok(Some(engine)),
            Self::Missing => Err(unknown(
                "the bundle that produced the verdict cannot be loaded",
            )),
        }
    }
}

/// Re-evaluates all steps of a plan.
pub fn plan(basis: &Basis<'_>, plan: Option<&Plan>, verified: &PlanVerified) -> Reevaluation {
    let engine = match basis.engine() {
        Ok(engine) => engine,
        Err(unknown) => return unknown,
    };
    let Some(plan) = plan_with_facts(plan, verified) else {
        return unknown("the plan was rejected before policy evaluation");
    };
    if listed_batches(verified).next().is_some() {
        return unknown(COMBINED);
    }
    let current = evaluate_plan(engine, &verified.facts, plan);
    let differs = |id: &&StepId| !is_same(verified.steps.get(*id), current.steps.get(*id));
    let all = current.steps.keys().chain(verified.steps.keys());
    let mut steps: Vec<StepId> = all.filter(differs).cloned().collect();
    steps.sort();
    steps.dedup();
    let same = steps.is_empty()
        && (current.verdict, current.risk_tier) == (verified.verdict, verified.risk_tier)
        && current.requires_approval == verified.requires_approval;
    Reevaluation {
        same: Some(same),
        verdict: (!same).then_some(current.verdict),
        risk_tier: (!same).then_some(current.risk_tier),
        steps: (!steps.is_empty()).then_some(steps),
        engine_version: Some(ENGINE_VERSION.to_owned()),
        reason: None,
    }
}

/// Re-evaluates one step and compares the result with its latest verdict.
pub fn step(
    basis: &Basis<'_>,
    compiled: Option<&Plan>,
    verified: &PlanVerified,
    evaluation: Option<&StepJudged>,
    id: &StepId,
) -> Reevaluation {
    let engine = match basis.engine() {
        Ok(engine) => engine,
        Err(unknown) => return unknown,
    };
    let (recorded, current) = if let Some(evaluation) = evaluation {
        if evaluation.facts.batch.is_some() {
            return unknown(COMBINED);
        }
        let Some(provisional) = verified.step(id) else {
            return unknown("the step has no initial verdict");
        };
        let current = evaluate_step(engine, &verified.facts, id, &evaluation.facts, provisional);
        (Some(&evaluation.verdict), Some(current))
    } else {
        let Some(plan) = plan_with_facts(compiled, verified) else {
            return unknown("the plan was rejected before policy evaluation");
        };
        if listed_batches(verified).any(|it| it == id) {
            return unknown(COMBINED);
        }
        let mut current = evaluate_plan(engine, &verified.facts, plan);
        (verified.steps.get(id), current.steps.remove(id))
    };
    compare_verdicts(recorded, current.as_ref())
}

fn compare_verdicts(recorded: Option<&StepVerdict>, current: Option<&StepVerdict>) -> Reevaluation {
    let same = is_same(recorded, current);
    let changed = if same { None } else { current };
    Reevaluation {
        same: Some(same),
        verdict: changed.map(|current| current.verdict),
        risk_tier: changed.map(|current| current.tier),
        steps: None,
        engine_version: Some(ENGINE_VERSION.to_owned()),
        reason: None,
    }
}

/// Returns the plan, unless no facts were recorded for it.
pub fn plan_with_facts<'a>(plan: Option<&'a Plan>, verified: &PlanVerified) -> Option<&'a Plan> {
    plan.filter(|plan| !verified.facts.steps.is_empty() || plan.steps.is_empty())
}

fn unknown(reason: &str) -> Reevaluation {
    Reevaluation {
        same: None,
        verdict: None,
        risk_tier: None,
        steps: None,
        engine_version: None,
        reason: Some(reason.to_owned()),
    }
}

/// Returns the plan that a verdict applies to.
pub fn plan_of<'a>(events: &'a [RecordedEvent], verified: &PlanVerified) -> Option<&'a Plan> {
    events.iter().rev().find_map(|recorded| {
        let Event::PlanCompiled(event) = &recorded.event else {
            return None;
        };
        (event.plan_id == verified.plan_id).then_some(&event.plan)
    })
}

fn is_same(recorded: Option<&StepVerdict>, current: Option<&StepVerdict>) -> bool {
    recorded
        .zip(current)
        .map_or(recorded == current, |(recorded, current)| {
            recorded.is_same_decision(current)
        })
}
