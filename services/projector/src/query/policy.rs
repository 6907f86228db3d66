//! `controlPlane.policy.explain`, which uses the facts recorded with a verdict and the bundle that produced it.
//!
//! * [`reevaluate`]: re-evaluation, to check that the result is unchanged
//! * [`bundles`]: bundle activation requests
//! * [`check`]: validation and test cases for a bundle
//! * [`prepare`]: the active bundle with other rules, or rolled back
//! * `outlines`: the budget thresholds and permits of active bundles
//! * `budget_usage`: the budget usage of past steps under a different bundle
//! * `candidate_facts`: the facts of past steps under a different bundle
//! * [`engines`]: the cache of loaded bundles, and the threads that evaluate them
//! * [`simulation`]: the verdicts that a different bundle would have produced
//! * `past_steps`: the earlier steps that those verdicts depend on
//! * `task_facts`: the task facts of past steps under a different bundle

mod budget_usage;
pub mod bundles;
mod candidate_facts;
pub mod check;
pub mod engines;
pub mod outlines;
mod past_steps;
pub mod prepare;
mod reevaluate;
pub mod simulation;
mod task_facts;
mod usage_cache;

use std::collections::{BTreeMap, BTreeSet};

use auth::principals::Principal;
use contracts::{
    canonical::Digest,
    event::Event,
    events::verifier::{PlanVerified, StepJudged},
    facts::{ApprovalRule, Facts, StepFacts},
    ids::StepId,
    operations::policy::{DecidingPolicy, ExplainInput, ExplainOutput},
    problem::{Code, Problem},
    record::RecordedEvent,
    time::Timestamp,
};
use policy::{
    annotations::Annotations,
    engine::Engine,
    explain::{PolicyExplanation, StepExplanation, explain as explain_plan, explain_step},
};
use serde_json::{Map, Value};

use self::{engines::Bundle, reevaluate::Basis};
use crate::{
    log::{self, History},
    payload_access::Viewer,
    query_context::Api,
    secrets,
};

pub async fn explain(
    api: &Api,
    principal: &Principal,
    input: ExplainInput,
) -> Result<ExplainOutput, Problem> {
    let at_least = input.at_least.as_ref();
    let evaluation_permit = api.engines.acquire_for_explanation(principal).await?;
    let history = log::execution(api, principal, input.execution_id, at_least).await?;
    let VerdictSource { hash, catalogue } =
        find_verdict_source(&history.events, input.step_id.as_ref())?;
    let bundle = match hash {
        None => None,
        Some(hash) => Some(bundle(api, principal, hash, catalogue).await?),
    };
    let History {
        events,
        position,
        permit: _permit,
    } = history;
    let requester = last_verdict(&events).map(|it| it.facts.actor.clone());
    secrets::wait_for_task(
        &api.host,
        &api.read_position,
        crate::history::requester(&events),
    )
    .await?;
    let secrets = secrets::of_history(api, &events).await?;
    let explain_with = move |engine: Option<&Engine>| {
        let basis = Basis::of(hash, engine);
        build_explanation(&events, input.step_id, engine, &basis)
    };
    let explained = api
        .engines
        .evaluate(evaluation_permit, bundle, explain_with);
    let mut output = explained.await??;
    let viewer = Viewer::of(api, principal);
    let reader = viewer.of_execution(input.execution_id, requester.as_ref());
    let reader = reader.await?;
    protect_input_values(&mut output, || reader.require().is_ok());
    if !reader.is_requester() {
        reader.mask(&secrets, &mut output)?;
    }
    output.position = Some(position);
    Ok(output)
}

/// Removes the payloads from the facts unless `may_read`: the values of the bundle's visible inputs, and the end user
/// of the task.
fn protect_input_values(output: &mut ExplainOutput, may_read: impl FnOnce() -> bool) {
    let mut masked = output.facts.clone();
    let steps = masked
        .as_mut()
        .and_then(|it| it.get_mut("steps")?.as_object_mut());
    for step in steps
        .into_iter()
        .flat_map(Map::values_mut)
        .filter_map(Value::as_object_mut)
    {
        step.shift_remove("bundleInputs");
        if let Some(Value::Object(task)) = step.get_mut("task") {
            task.shift_remove("endUser");
        }
    }
    if masked != output.facts && !may_read() {
        output.facts = masked;
    }
}

/// The bundle that produced a verdict, and the catalog position at which it was active. The hash is `None` if no
/// policy was active.
struct VerdictSource {
    hash: Option<Digest>,
    catalogue: u64,
}

fn find_verdict_source(
    events: &[RecordedEvent],
    step: Option<&StepId>,
) -> Result<VerdictSource, Problem> {
    let verified = last_verdict(events).ok_or_else(|| Problem::of(Code::NotVerified))?;
    let evaluation = step.and_then(|step| latest_reevaluations(events).remove(step));
    let (hash, catalogue) = match evaluation {
        Some(evaluation) => (evaluation.policy_version, evaluation.catalogue),
        None => (verified.policy_version, verified.catalogue),
    };
    Ok(VerdictSource { hash, catalogue })
}

fn build_explanation(
    events: &[RecordedEvent],
    step: Option<StepId>,
    engine: Option<&Engine>,
    basis: &Basis<'_>,
) -> Result<ExplainOutput, Problem> {
    let verified = last_verdict(events).ok_or_else(|| Problem::of(Code::NotVerified))?;
    let plan = reevaluate::plan_of(events, verified);
    let Some(step) = step else {
        return Ok(ExplainOutput {
            reevaluation: Some(reevaluate::plan(basis, plan, verified)),
            ..build_plan_explanation(engine, verified)
        });
    };
    let evaluation = latest_reevaluations(events).remove(&step);
    let reevaluation = reevaluate::step(basis, plan, verified, evaluation, &step);
    let explained = build_step_explanation(engine, verified, evaluation, step);
    Ok(ExplainOutput {
        reevaluation: Some(reevaluation),
        ..explained.ok_or_else(|| Problem::of(Code::StepNotFound))?
    })
}

fn last_verdict(events: &[RecordedEvent]) -> Option<&PlanVerified> {
    events.iter().rev().find_map(|recorded| {
        let Event::PlanVerified(event) = &recorded.event else {
            return None;
        };
        Some(event.as_ref())
    })
}

/// Returns each step's latest re-evaluation since the plan was verified, which is the one for its latest proposal.
fn latest_reevaluations(events: &[RecordedEvent]) -> BTreeMap<&StepId, &StepJudged> {
    let mut last: BTreeMap<&StepId, &StepJudged> = BTreeMap::new();
    for recorded in events {
        if let Event::PlanVerified(_) = &recorded.event {
            last.clear();
        } else if let Event::StepJudged(evaluation) = &recorded.event
            && last
                .get(&evaluation.step_id)
                .is_none_or(|before| before.answers < evaluation.answers)
        {
            last.insert(&evaluation.step_id, evaluation);
        }
    }
    last
}

/// Returns the time at which a bundle with budgets or time conditions would last have evaluated a step. That is the
/// step's start time. If the step never started, or its recorded facts already depend on the time, it is the time
/// of the recorded verdict.
fn evaluated_at(
    facts: &StepFacts,
    verdict_time: Timestamp,
    started_at: Option<Timestamp>,
) -> Timestamp {
    if facts.are_time_dependent() {
        return verdict_time;
    }
    started_at.unwrap_or(verdict_time)
}

/// Returns the time each step first started since the plan was verified.
fn step_start_times(events: &[RecordedEvent]) -> BTreeMap<&StepId, Timestamp> {
    let mut first = BTreeMap::new();
    for recorded in events {
        if let Event::PlanVerified(_) = &recorded.event {
            first.clear();
        } else if let Event::StepStarted(started) = &recorded.event {
            first.entry(&started.step_id).or_insert(started.started_at);
        }
    }
    first
}

fn build_plan_explanation(engine: Option<&Engine>, verified: &PlanVerified) -> ExplainOutput {
    let explanation = explain_plan(engine, &verified.facts, &verified.steps);
    let mut policies: BTreeMap<String, DecidingPolicy> = BTreeMap::new();
    let mut reasons = Vec::new();
    for (id, step) in &explanation.steps {
        reasons.extend(
            self::reasons(step)
                .into_iter()
                .map(|reason| format!("{id}: {reason}")),
        );
        for policy in &step.policies {
            let deciding = policies
                .entry(policy.id.clone())
                .or_insert_with(|| deciding_policy(policy));
            deciding.steps.get_or_insert_default().push(id.clone());
        }
    }
    // A step without facts was rejected before policy evaluation and has no explanation, so use its recorded
    // reasons.
    for (id, verdict) in &verified.steps {
        if !explanation.steps.contains_key(id) {
            reasons.extend(
                verdict
                    .reasons
                    .iter()
                    .map(|reason| format!("{id}: {reason}")),
            );
        }
    }
    let rules = verified.steps.iter();
    let rules = rules.filter_map(|(id, verdict)| Some((id.clone(), verdict.approval.clone()?)));
    ExplainOutput {
        verdict: verified.verdict,
        risk_tier: verified.risk_tier,
        policy_version: version(verified.policy_version),
        reasons: Some(reasons),
        step_id: None,
        policies: Some(policies.into_values().collect()),
        facts: Some(fact_fields(&verified.facts)),
        approvals: not_empty(rules.collect()),
        reevaluation: None,
        engine_version: Some(verified.engine_version.clone()),
        catalogue: Some(verified.catalogue),
        position: None,
    }
}

fn build_step_explanation(
    engine: Option<&Engine>,
    verified: &PlanVerified,
    evaluation: Option<&StepJudged>,
    id: StepId,
) -> Option<ExplainOutput> {
    let verdict = evaluation
        .map(|evaluation| &evaluation.verdict)
        .or_else(|| verified.steps.get(&id))?;
    let facts = evaluation
        .map(|evaluation| &evaluation.facts)
        .or_else(|| verified.facts.steps.get(&id));
    let explanation = facts.map(|facts| explain_step(engine, &verified.facts, facts, verdict));
    let step_facts = Facts {
        steps: facts
            .map(|facts| (id.clone(), facts.clone()))
            .into_iter()
            .collect(),
        ..verified.facts.clone()
    };
    let (policy, engine_version, catalogue) = match evaluation {
        Some(it) => (it.policy_version, &it.engine_version, it.catalogue),
        None => (
            verified.policy_version,
            &verified.engine_version,
            verified.catalogue,
        ),
    };
    let rule = verdict.approval.clone();
    Some(ExplainOutput {
        verdict: verdict.verdict,
        risk_tier: verdict.tier,
        policy_version: version(policy),
        reasons: Some(match &explanation {
            Some(explanation) => reasons(explanation),
            None => verdict.reasons.clone(),
        }),
        policies: explanation.map(|it| it.policies.iter().map(deciding_policy).collect()),
        facts: Some(fact_fields(&step_facts)),
        approvals: not_empty(rule.map(|rule| (id.clone(), rule)).into_iter().collect()),
        step_id: Some(id),
        reevaluation: None,
        engine_version: Some(engine_version.clone()),
        catalogue: Some(catalogue),
        position: None,
    })
}

fn not_empty(rules: BTreeMap<StepId, ApprovalRule>) -> Option<BTreeMap<StepId, ApprovalRule>> {
    (!rules.is_empty()).then_some(rules)
}

/// Returns the reasons for the verdict, followed by the causes of its risk tier.
fn reasons(step: &StepExplanation) -> Vec<String> {
    let causes = step.tier.iter();
    let tiers = causes.map(|cause| format!("risk {}: {}", cause.tier.as_str(), cause.because));
    step.verdict.reasons.iter().cloned().chain(tiers).collect()
}

fn deciding_policy(policy: &PolicyExplanation) -> DecidingPolicy {
    let known = policy.policy.as_ref();
    DecidingPolicy {
        id: policy.id.clone(),
        text: known.map(|policy| policy.text.clone()),
        annotations: known.map(|policy| annotations(&policy.annotations)),
        effect: known.map(|policy| policy.effect.to_owned()),
        file: known.map(|policy| policy.file.clone()),
        steps: None,
    }
}

/// Formats the annotations as they are written in Cedar.
fn annotations(parsed: &Annotations) -> BTreeMap<String, String> {
    fn list(items: &BTreeSet<impl ToString>) -> String {
        let items: Vec<String> = items.iter().map(ToString::to_string).collect();
        items.join(", ")
    }
    [
        ("reason", parsed.reason.clone()),
        ("risk", parsed.risk.map(|tier| tier.as_str().to_owned())),
        ("quorum", parsed.quorum.map(|quorum| quorum.to_string())),
        ("approvers", parsed.approvers.as_ref().map(list)),
        ("deputies", parsed.deputies.as_ref().map(list)),
        ("escalate", parsed.escalate.as_ref().map(list)),
        (
            "expires",
            parsed.expires_after_ms.map(|ms| format!("{}s", ms / 1000)),
        ),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((name.to_owned(), value?)))
    .collect()
}

fn version(policy: Option<Digest>) -> String {
    policy.map_or_else(|| "none".to_owned(), |hash| hash.to_string())
}

fn fact_fields(facts: &Facts) -> Map<String, Value> {
    match serde_json::to_value(facts) {
        Ok(Value::Object(fields)) => fields,
        // Unreachable: the facts are a struct of integers, strings and enums.
        Ok(_) | Err(_) => Map::new(),
    }
}

/// Returns the loaded bundle if it is cached, and otherwise its recorded JSON.
pub(super) async fn bundle(
    api: &Api,
    principal: &Principal,
    hash: Digest,
    catalogue: u64,
) -> Result<Bundle, Problem> {
    if let Some(engine) = api.engines.cached(&hash) {
        return Ok(Bundle::Loaded(engine));
    }
    // The read model stores every bundle, but may not have reached this one yet, so wait for it.
    let activated = log::catalogue_position(catalogue);
    api.read_position.wait_for(Some(&activated)).await?;
    let json = api.reader.bundle(&principal.workspace, &hash).await?;
    Ok(Bundle::Recorded { hash, json })
}
