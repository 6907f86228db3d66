//! Adds up the steps of one plan in their budgets, so that the plan's verdict covers their combined use.
//!
//! A plan that runs adds up only the steps that start at once, because later steps may fall into another
//! window. A preview also adds up the steps that certainly follow, and assumes that approvers agree.

use std::collections::BTreeSet;

use contracts::{
    canonical::Digest,
    facts::Facts,
    ids::ExecutionId,
    plan::{Mode, Plan, PlanStep, Verdict},
    time::Timestamp,
};
use domain::execution::steps::{Leave, ends_by_itself};

use super::ledger::Ledger;
use crate::{
    engine::Engine,
    judge,
    limits::total::{Taker, moves_unknown},
};

/// Updates the budget totals in `facts`, so that each predictable step includes those before it.
pub(super) fn accumulate(
    engine: &Engine,
    mut ledger: Ledger,
    execution: ExecutionId,
    plan: &Plan,
    facts: &mut Facts,
    now: Timestamp,
) {
    let is_preview = facts.mode == Mode::Observe;
    let mut steps = predictable(plan, is_preview);
    steps.retain(|it| {
        let step = facts.steps.get(&it.id);
        step.is_some_and(|step| !step.limits.is_empty() && !moves_unknown(step))
    });
    if steps.len() < 2 {
        return;
    }
    for planned in steps {
        let Some(step) = facts.steps.get(&planned.id).cloned() else {
            continue;
        };
        let step = ledger.step(engine, &facts.actor, step, now, None, None);
        facts.steps.insert(planned.id.clone(), step.clone());
        let leave = match judge::first(Some(engine), facts, planned).verdict {
            Verdict::Autonomous => Leave::Policy,
            Verdict::Assist if is_preview => Leave::People,
            Verdict::Assist | Verdict::Blocked => continue,
        };
        let taker = Taker::new(execution, &planned.id, Digest::of(b""), 0);
        ledger.take(engine, &facts.actor, &step, now, &taker, leave);
    }
}

/// The steps that run without a condition, timer or signal before them, in an order in which they can start.
fn predictable(plan: &Plan, includes_later: bool) -> Vec<&PlanStep> {
    let is_unconditional =
        |step: &&PlanStep| step.when.is_none() && step.undoes.is_none() && !ends_by_itself(step);
    let mut waiting: Vec<&PlanStep> = plan.steps.iter().filter(is_unconditional).collect();
    let (mut ordered, mut done) = (Vec::new(), BTreeSet::new());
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
