//! Sums the budget usage of one plan's steps, so that the plan's verdict covers their combined usage.
//!
//! For a plan that will run, only the steps that start immediately are summed, because later steps may fall into
//! another window. A preview also includes the steps that are certain to follow. Both assume that approvers
//! approve, because a rejection ends the execution.

use std::collections::{BTreeMap, BTreeSet};

use compiler::batch::filters_items;
use contracts::{
    canonical::Digest,
    facts::{Actor, Facts, StepFacts, StepVerdict},
    ids::StepId,
    limit::{LimitStanding, Tally},
    plan::{Mode, Plan, PlanStep, Verdict},
    time::Timestamp,
};
use domain::execution::steps::{Authorizer, is_wait_only};

use super::{batches::listed::ListedBatches, ledger::counts_toward};
use crate::{engine::Engine, evaluation};

/// Predicted budget totals, which are never stored.
#[derive(Default)]
pub(crate) struct Forecast(pub BTreeMap<Digest, Tally>);

impl Forecast {
    /// Adds the time and the predicted totals to a step's facts. A total that the forecast has not changed keeps
    /// its value from the facts, or otherwise starts at zero.
    pub fn predict(
        &self,
        engine: &Engine,
        actor: &Actor,
        step: StepFacts,
        now: Timestamp,
    ) -> StepFacts {
        let usages = engine.counters(actor, &step, now).map(|(counter, _)| {
            let total = self.0.get(&counter.digest);
            let known = if total.is_none() {
                step.limits.get(&counter.name)
            } else {
                None
            };
            let usage = known.cloned().unwrap_or_else(|| LimitStanding {
                window: counter.window,
                tally: total.cloned().unwrap_or_default().plus(&step.share()),
                source: None,
            });
            (counter.name, usage)
        });
        StepFacts {
            limits: usages.collect(),
            time: engine.local_time_for(&step, now),
            ..step
        }
    }

    /// Records a step as started, using the facts that [`Self::predict`] returned.
    pub fn assume_started(
        &mut self,
        engine: &Engine,
        actor: &Actor,
        step: &StepFacts,
        now: Timestamp,
        (verdict, authorizer): (&StepVerdict, Authorizer),
    ) {
        for (counter, limit) in engine.counters(actor, step, now) {
            if counts_toward(limit, verdict, authorizer)
                && let Some(usage) = step.limits.get(&counter.name)
            {
                // Recorded totals may arrive out of order, so keep the one with the highest count.
                let total = self.0.entry(counter.digest).or_default();
                if total.count <= usage.tally.count {
                    total.clone_from(&usage.tally);
                }
            }
        }
    }
}

/// Updates the budget totals in `facts`, so that the totals of each step from `predictable_steps` include the usage
/// of the steps before it. Returns the verdicts on these steps.
pub(super) fn accumulate(
    engine: &Engine,
    plan: &Plan,
    facts: &mut Facts,
    listed: &mut ListedBatches<'_>,
    now: Timestamp,
) -> BTreeMap<StepId, StepVerdict> {
    let mut verdicts = BTreeMap::new();
    let is_preview = facts.mode == Mode::Observe;
    let mut steps = predictable_steps(plan, is_preview);
    steps.retain(|it| {
        let step = facts.steps.get(&it.id);
        it.batch.is_some()
            || step.is_some_and(|step| !step.limits.is_empty() && !step.share().unsummed)
    });
    if steps.len() < 2 {
        return verdicts;
    }
    let mut forecast = Forecast::default();
    for planned in steps {
        if planned.batch.is_some() {
            verdicts.extend(
                listed
                    .evaluate(planned, facts, &mut forecast)
                    .map(|it| (planned.id.clone(), it)),
            );
            continue;
        }
        let Some(step) = facts.steps.get(&planned.id).cloned() else {
            continue;
        };
        let step = forecast.predict(engine, &facts.actor, step, now);
        facts.steps.insert(planned.id.clone(), step.clone());
        let verdict = evaluation::initial_verdict(Some(engine), facts, planned);
        let verdict = &*verdicts.entry(planned.id.clone()).or_insert(verdict);
        let authorizer = match verdict.verdict {
            Verdict::Autonomous => Authorizer::Policy,
            Verdict::Assist => Authorizer::Approvers,
            Verdict::Blocked => continue,
        };
        forecast.assume_started(engine, &facts.actor, &step, now, (verdict, authorizer));
    }
    verdicts
}

/// Returns the steps that can start without waiting for a condition, timer or signal, in a valid start order. Steps
/// that depend on other steps are included only if `includes_later` is set.
fn predictable_steps(plan: &Plan, includes_later: bool) -> Vec<&PlanStep> {
    let is_unconditional = |step: &&PlanStep| {
        (step.when.is_none() || filters_items(step)) && step.undoes.is_none() && !is_wait_only(step)
    };
    let mut waiting: Vec<&PlanStep> = plan.steps.iter().filter(is_unconditional).collect();
    let mut ordered = Vec::new();
    let mut done = BTreeSet::new();
    loop {
        let is_ready = |step: &mut &PlanStep| {
            let mut earlier = step.needs.iter().chain(&step.after);
            earlier.all(|id| done.contains(id))
        };
        let ready: Vec<&PlanStep> = waiting.extract_if(.., is_ready).collect();
        let is_last = ready.is_empty() || !includes_later;
        done.extend(ready.iter().map(|step| &step.id));
        ordered.extend(ready);
        if is_last {
            return ordered;
        }
    }
}

/// Returns all predictable steps except batches, followed by their compensations in the order of a rollback.
pub(super) fn steps_with_rollback(plan: &Plan) -> Vec<&PlanStep> {
    let mut steps = predictable_steps(plan, true);
    steps.retain(|it| it.batch.is_none());
    let compensations: BTreeMap<_, _> = plan
        .steps
        .iter()
        .filter_map(|it| Some((it.undoes.as_ref()?, it)))
        .collect();
    let rollback = steps
        .iter()
        .rev()
        .filter_map(|it| compensations.get(&it.id));
    steps.iter().chain(rollback).copied().collect()
}
