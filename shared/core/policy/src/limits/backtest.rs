//! Evaluates past steps against the limits of a bundle other than the one that was active.
//!
//! A limit's usage depends on every step that counted earlier, which in turn depends on the bundle. The steps are
//! therefore processed in their original evaluation order, and each counts if the bundle would have allowed it to
//! start.
//!
//! Only the last verdict on each step is available, so a step that ran several times would be counted once. To
//! avoid undercounting, a budget that exists in both bundles keeps its recorded totals until the new bundle would
//! have counted a step differently.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    facts::{Facts, StepFacts},
    ids::{ExecutionId, StepId},
    limit::{LimitStanding, Window},
    plan::{Mode, Verdict},
    time::Timestamp,
};
use domain::execution::steps::Authorizer;

use super::window;
use crate::{
    engine::Engine,
    evaluation,
    verifier::{forecast::Forecast, ledger::counts_toward},
};

/// A recorded step.
#[derive(Debug, Clone)]
pub struct PastStep {
    pub execution: ExecutionId,
    pub id: StepId,
    pub plan: Arc<Facts>,
    /// The facts and time of the last verdict.
    pub facts: StepFacts,
    pub at: Timestamp,
    pub recorded_verdict: Verdict,
    pub has_started: bool,
    /// The names of the budgets that the step's last verdict reserved from.
    pub reserved_budgets: BTreeSet<String>,
}

impl PastStep {
    /// Returns who would have authorized the step under this verdict. Approvers are assumed to vote as they did,
    /// and a step that only policy prevented from starting is assumed to start.
    fn authorization(&self, verdict: Verdict) -> Option<Authorizer> {
        let was_prevented =
            self.recorded_verdict > Verdict::Autonomous && self.plan.mode != Mode::Observe;
        match verdict {
            Verdict::Autonomous if self.has_started || was_prevented => Some(Authorizer::Policy),
            Verdict::Assist if self.has_started => Some(Authorizer::Approvers),
            Verdict::Autonomous | Verdict::Assist | Verdict::Blocked => None,
        }
    }
}

/// Each step's simulated usage of the limits that cover it.
pub type UsageByStep = BTreeMap<(ExecutionId, StepId), BTreeMap<String, LimitStanding>>;

/// Returns the time range whose steps are needed to compute a bundle's limit usage between `from` and `to`. The
/// range is aligned to window boundaries.
pub fn required_time_range(
    bundle: &Bundle,
    from: Timestamp,
    to: Timestamp,
) -> Option<(Timestamp, Timestamp)> {
    let longest = bundle.limits.values().map(|limit| limit.per).max()?;
    let longest = longest.max(Window::Day);
    let zone = &window::bundle_zone(bundle);
    let next = window::start_at(zone, longest, to).plus_ms(window::longest_ms(longest));
    let begin = |at| window::start_at(zone, longest, at);
    Some((begin(from), begin(next)))
}

/// Simulates the steps in order and returns the limit usage for each. `established` names the budgets that the active
/// bundle defines in the same way.
pub fn simulate_usage(
    engine: &Engine,
    mut steps: Vec<PastStep>,
    established: &BTreeSet<String>,
) -> UsageByStep {
    steps.retain(|step| engine.covering_limits(&step.facts).next().is_some());
    steps.sort_by(|a, b| (a.at, a.execution, &a.id).cmp(&(b.at, b.execution, &b.id)));
    order_by_reservation(&mut steps);
    let recorded = steps.iter().flat_map(|step| step.facts.limits.values());
    let mut unchanged: BTreeSet<Digest> = recorded.filter_map(|it| Some(it.source?.id)).collect();
    let mut forecast = Forecast::default();
    let mut usage = UsageByStep::new();
    for step in steps {
        let PastStep { plan, at, .. } = &step;
        // Discard the recorded totals, because they belong to the bundle that was active at the time.
        let unlimited = StepFacts {
            limits: BTreeMap::new(),
            ..step.facts.clone()
        };
        let mut facts = forecast.predict(engine, &plan.actor, unlimited, *at);
        let counters: Vec<_> = engine.counters(&plan.actor, &step.facts, *at).collect();
        for (counter, _) in &counters {
            let recorded = step.facts.limits.get(&counter.name);
            let recorded = recorded.filter(|it| {
                it.window == counter.window && it.source.is_none_or(|it| it.id == counter.digest)
            });
            if let Some(recorded) = recorded
                && unchanged.contains(&counter.digest)
            {
                facts.limits.insert(counter.name.clone(), recorded.clone());
            }
        }
        let verdict = evaluation::evaluate_resolved(engine, plan, &step.id, &facts);
        let authorizer = step.authorization(verdict.verdict);
        for (counter, limit) in &counters {
            let counts = authorizer.is_some_and(|it| counts_toward(limit, &verdict, it));
            let did_count = step.reserved_budgets.contains(&counter.name);
            // A verdict can be unchanged and still count differently, because the limit's definition decides
            // whether it covers the step and whether approved steps count.
            let was_covered = step.facts.limits.contains_key(&counter.name);
            let is_same_verdict = verdict.verdict == step.recorded_verdict
                && authorizer != Some(Authorizer::Approvers);
            // A budget starts counting when it is activated, so an earlier step is not part of its recorded totals.
            let is_earlier = !was_covered && established.contains(&counter.name);
            if !(is_earlier || was_covered && is_same_verdict) && counts != did_count {
                unchanged.remove(&counter.digest);
            }
        }
        if let Some(authorizer) = authorizer {
            forecast.assume_started(engine, &plan.actor, &facts, *at, (&verdict, authorizer));
        }
        usage.insert((step.execution, step.id), facts.limits);
    }
    usage
}

/// Sorts the steps of each budget into reservation order, using the budget version that each verdict recorded.
fn order_by_reservation(steps: &mut [PastStep]) {
    let mut budgets: BTreeMap<Digest, Vec<(usize, u64, PastStep)>> = BTreeMap::new();
    for (position, step) in steps.iter().enumerate() {
        if let Some(source) = step.facts.limits.values().find_map(|it| it.source) {
            let budget = budgets.entry(source.id).or_default();
            budget.push((position, source.version, step.clone()));
        }
    }
    for mut budget in budgets.into_values() {
        let positions: Vec<usize> = budget.iter().map(|it| it.0).collect();
        // A step that reserved nothing has the same version as the preceding reservation, so sort it after that
        // reservation.
        budget.sort_by_key(|(_, version, step)| (*version, step.reserved_budgets.is_empty()));
        for (position, (.., step)) in positions.into_iter().zip(budget) {
            if let Some(entry) = steps.get_mut(position) {
                *entry = step;
            }
        }
    }
}

impl Engine {
    /// Returns the facts of a past step as this bundle would have seen them, or `None` if its usage of a limit is
    /// unknown.
    pub fn historical_facts(
        &self,
        (execution, id): (ExecutionId, &StepId),
        step: StepFacts,
        at: Timestamp,
        usage: &UsageByStep,
    ) -> Option<StepFacts> {
        let is_covered = self.covering_limits(&step).next().is_some();
        let limits = match usage.get(&(execution, id.clone())) {
            Some(limits) => limits.clone(),
            None if is_covered => return None,
            None => BTreeMap::new(),
        };
        Some(StepFacts {
            time: self.local_time_for(&step, at),
            limits,
            ..step
        })
    }
}
