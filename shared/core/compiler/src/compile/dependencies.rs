//! Derives the dependencies of steps, and checks that they exist and have no cycle.

use std::collections::{BTreeMap, BTreeSet};

use contracts::ids::StepId;

use super::ResolvedStep;
use crate::{
    binding::{Binding, Reference},
    draft::{DraftStep, Findings},
};

/// The dependencies of a step.
pub(super) struct Dependencies {
    /// Steps that must complete: those listed in `needs` or referenced without a default.
    pub needs: BTreeSet<StepId>,
    /// The remaining dependencies, which must either complete or be skipped.
    pub after: BTreeSet<StepId>,
}

pub(super) fn collect_dependencies(resolved: &ResolvedStep<'_>) -> Dependencies {
    let step = resolved.step;
    let named = |ids: &[(String, StepId)]| ids.iter().map(|(_, id)| id.clone()).collect();
    let mut needs: BTreeSet<_> = named(&step.needs);
    let mut after: BTreeSet<_> = named(&step.after);
    let list = resolved
        .batch
        .as_ref()
        .and_then(|it| crate::batch::source(&it.items))
        .map(Binding::Value);
    for binding in resolved
        .bindings
        .iter()
        .flat_map(|it| &it.binding)
        .chain(&list)
    {
        needs.extend(binding.required_steps().cloned());
        after.extend(
            binding
                .references()
                .filter_map(Reference::step)
                .map(|(id, _)| id.clone()),
        );
    }
    for condition in resolved.condition.iter().chain(&resolved.until) {
        needs.extend(condition.outputs.difference(&condition.outcomes).cloned());
        after.extend(condition.outcomes.iter().cloned());
    }
    if let Some(compensated) = &step.compensates {
        // A compensation step starts only after all other steps have stopped, so `after` is unnecessary.
        needs.insert(compensated.clone());
        after.clear();
    }
    after.retain(|id| !needs.contains(id));
    Dependencies { needs, after }
}

pub(super) fn check_needs(steps: &[DraftStep], findings: &mut Findings) {
    // A compensation step cannot be a dependency, because it may never run.
    let known = steps.iter().filter(|step| step.compensates.is_none());
    let known: BTreeSet<&StepId> = known.map(|step| &step.id).collect();
    for step in steps.iter().filter(|step| step.is_first()) {
        for (path, id) in &step.needs {
            if *id == step.id {
                findings.add(
                    path,
                    "SELF_DEPENDENCY",
                    format!("step `{id}` depends on itself"),
                );
            } else if !known.contains(id) {
                findings.add(path, "UNKNOWN_STEP", format!("unknown step `{id}`"));
            }
        }
        for (path, id) in &step.after {
            if *id == step.id {
                let message = format!("step `{id}` cannot run after itself");
                findings.add(path, "SELF_DEPENDENCY", message);
            } else if !known.contains(id) {
                findings.add(path, "UNKNOWN_STEP", format!("unknown step `{id}`"));
            }
        }
    }
}

/// Adds one finding per dependency cycle. A step in an already reported cycle gets no separate finding.
pub(super) fn check_cycles(steps: &[ResolvedStep<'_>], findings: &mut Findings) {
    let steps = steps.iter().filter(|it| it.step.compensates.is_none());
    let known: BTreeSet<&StepId> = steps.clone().map(|resolved| &resolved.step.id).collect();
    let mut edges: BTreeMap<&StepId, BTreeSet<StepId>> = steps
        .clone()
        .map(|resolved| {
            let id = &resolved.step.id;
            let Dependencies { needs, after } = collect_dependencies(resolved);
            let before = needs.into_iter().chain(after);
            let before = before.filter(|need| need != id && known.contains(need));
            (id, before.collect())
        })
        .collect();
    // Drop each step whose dependencies have all been dropped, because it cannot be in a cycle. If the draft is
    // written in dependency order, no steps remain to search.
    for ResolvedStep { step, .. } in steps.clone() {
        if !edges
            .get(&step.id)
            .into_iter()
            .flatten()
            .any(|need| edges.contains_key(need))
        {
            edges.remove(&step.id);
        }
    }
    let mut reported: BTreeSet<StepId> = BTreeSet::new();
    for ResolvedStep { step, .. } in steps.filter(|resolved| resolved.step.is_first()) {
        if reported.contains(&step.id) {
            continue;
        }
        let Some(cycle) = cycle_through(&step.id, &edges) else {
            continue;
        };
        let path: Vec<String> = cycle.iter().map(|id| format!("`{id}`")).collect();
        findings.add(
            format!("{}/needs", step.path),
            "CYCLE",
            format!("dependency cycle: {} → `{}`", path.join(" → "), step.id),
        );
        reported.extend(cycle);
    }
}

/// Finds a shortest dependency cycle through `start`.
fn cycle_through(
    start: &StepId,
    edges: &BTreeMap<&StepId, BTreeSet<StepId>>,
) -> Option<Vec<StepId>> {
    let mut came_from: BTreeMap<StepId, StepId> = BTreeMap::new();
    let mut queue = std::collections::VecDeque::from([start.clone()]);
    while let Some(at) = queue.pop_front() {
        for next in edges.get(&at).into_iter().flatten() {
            if next == start {
                let mut cycle = vec![at.clone()];
                let mut step = &at;
                while let Some(earlier) = came_from.get(step) {
                    cycle.push(earlier.clone());
                    step = earlier;
                }
                cycle.reverse();
                return Some(cycle);
            }
            if !came_from.contains_key(next) {
                came_from.insert(next.clone(), at.clone());
                queue.push_back(next.clone());
            }
        }
    }
    None
}
