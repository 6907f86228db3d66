//! Past steps in the limits of a bundle that did not decide on them.
//!
//! A limit depends on everything that counted before, and that depends on the bundle. So the steps are gone
//! through in the order in which they were judged, and each counts if the bundle would have let it start.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    bundle::Bundle,
    facts::{Facts, StepFacts},
    ids::{ExecutionId, StepId},
    limit::{LimitStanding, Window},
    plan::{Mode, Verdict},
    time::Timestamp,
};
use domain::execution::steps::Leave;

use super::window;
use crate::{engine::Engine, judge, verifier::forecast::Forecast};

/// A step as the record has it.
#[derive(Debug, Clone)]
pub struct PastStep {
    pub execution: ExecutionId,
    pub id: StepId,
    pub plan: Arc<Facts>,
    /// The facts of the last verdict, and its time.
    pub facts: StepFacts,
    pub at: Timestamp,
    pub was: Verdict,
    pub has_started: bool,
}

/// How each step would have stood in the limits that cover it.
pub type Standings = BTreeMap<(ExecutionId, StepId), BTreeMap<String, LimitStanding>>;

/// The span of time whose steps say how those between two instants stand in the limits of a bundle. It begins
/// and ends with a window.
pub fn span(bundle: &Bundle, from: Timestamp, to: Timestamp) -> Option<(Timestamp, Timestamp)> {
    let longest = bundle.limits.values().map(|limit| limit.per).max()?;
    let longest = longest.max(Window::Day);
    let zone = &window::zone_of(bundle);
    let next = window::begin(zone, longest, to).plus_ms(window::longest_ms(longest));
    let begin = |at| window::begin(zone, longest, at);
    Some((begin(from), begin(next)))
}

/// Goes through the steps, and returns how each would have stood.
pub fn standings(engine: &Engine, mut steps: Vec<PastStep>) -> Standings {
    steps.retain(|step| engine.covering(&step.facts).next().is_some());
    steps.sort_by(|a, b| (a.at, a.execution, &a.id).cmp(&(b.at, b.execution, &b.id)));
    let mut forecast = Forecast::default();
    let mut standings = Standings::new();
    for step in steps {
        let PastStep { plan, at, .. } = &step;
        // The recorded totals are those of the bundle that was active.
        let unlimited = StepFacts {
            limits: BTreeMap::new(),
            ..step.facts.clone()
        };
        let facts = forecast.predict(engine, &plan.actor, unlimited, *at);
        let verdict = judge::judge_finally(engine, plan, &step.id, &facts);
        // People who agreed are taken to agree again. What only policy kept from starting would have started.
        let leave = match verdict.verdict {
            Verdict::Autonomous if step.has_started => Some(Leave::Policy),
            Verdict::Autonomous if step.was > Verdict::Autonomous && plan.mode != Mode::Observe => {
                Some(Leave::Policy)
            }
            Verdict::Assist if step.has_started => Some(Leave::People),
            Verdict::Autonomous | Verdict::Assist | Verdict::Blocked => None,
        };
        if let Some(leave) = leave {
            forecast.assume(engine, &plan.actor, &facts, *at, leave);
        }
        standings.insert((step.execution, step.id), facts.limits);
    }
    standings
}

impl Engine {
    /// The facts of a past step as this bundle would have been given them, or `None` if nobody knows how it
    /// stands in a limit.
    pub fn given_then(
        &self,
        (execution, id): (ExecutionId, &StepId),
        step: StepFacts,
        at: Timestamp,
        standings: &Standings,
    ) -> Option<StepFacts> {
        let is_covered = self.covering(&step).next().is_some();
        let limits = match standings.get(&(execution, id.clone())) {
            Some(limits) => limits.clone(),
            None if is_covered => return None,
            None => BTreeMap::new(),
        };
        Some(StepFacts {
            time: self.time_for(&step, at),
            limits,
            ..step
        })
    }
}
