//! What a run takes back, and what it does not.

use std::collections::BTreeSet;

use contracts::{ids::StepId, manifest::Effect};

use crate::execution::{Known, StepState};

/// The steps that change something and that nothing undoes. `None` for a plan that undoes nothing.
pub(super) fn never(known: &Known) -> Option<Vec<StepId>> {
    let plan = &known.compiled()?.plan;
    let undone: BTreeSet<&StepId> = plan
        .steps
        .iter()
        .filter_map(|it| it.undoes.as_ref())
        .collect();
    if undone.is_empty() {
        return None;
    }
    let facts = &known.judged()?.verdict.facts.steps;
    let changes = |id: &StepId| facts.get(id).is_none_or(|it| it.effect != Effect::Read);
    let steps = plan.steps.iter().filter(|step| step.undoes.is_none());
    let ids = steps.map(|step| &step.id);
    let never: Vec<_> = ids
        .filter(|id| !undone.contains(id) && changes(id))
        .cloned()
        .collect();
    (!never.is_empty()).then_some(never)
}

/// The compensations that a failed execution has not finished.
pub(super) fn unfinished(known: &Known) -> Option<Vec<StepId>> {
    let run = known.run().filter(|_| known.is_ended())?;
    let steps: Vec<StepId> = run.unfinished_compensations().cloned().collect();
    (!steps.is_empty()).then_some(steps)
}

/// Says which step was done and could not be undone, and why.
pub(super) fn in_vain(known: &Known) -> Option<String> {
    let steps = known.steps()?;
    let mut undoing = steps.values().filter_map(|step| {
        let id = step.undoes.as_ref()?;
        let undone = steps.get(id)?;
        let was_done = matches!(undone.state, StepState::Completed { .. });
        if undone.undone {
            return undone.left_by_repetition(id);
        }
        if !step.doubts.is_empty() {
            return None;
        }
        if was_done {
            return Some(format!(
                "step `{id}` was done, and not undone: {}",
                step.why_not_done()?
            ));
        }
        let why = step.why_not_done().filter(|_| !undone.doubts.is_empty())?;
        Some(format!(
            "step `{id}` was not undone, and may have taken effect: {why}"
        ))
    });
    undoing.next()
}
