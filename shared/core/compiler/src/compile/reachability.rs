//! Warns about steps that can never run, and guards that a failure disables.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    ids::StepId,
    plan::{Finding, Plan},
};

use super::{ResolvedStep, find};
use crate::{condition::constraints::Constraint, draft::Findings, skills::builtins::FAIL_SKILL};

/// The maximum number of constraints compared for one step. The comparison takes quadratic time.
const CONSTRAINTS_MAX: usize = 64;

/// A requirement for a step to run, and the step that it comes from.
type Requirement<'a> = (Constraint, &'a StepId);

pub(super) fn warnings(plan: &Plan, steps: &[ResolvedStep<'_>]) -> Vec<Finding> {
    if plan
        .steps
        .iter()
        .all(|it| it.when.is_none() && it.batch.is_none() && it.uses.key.as_str() != FAIL_SKILL)
    {
        return Vec::new();
    }
    let observed: BTreeSet<_> = steps
        .iter()
        .flat_map(|it| &it.condition)
        .flat_map(|it| &it.outcomes)
        .collect();
    let mut requirements: BTreeMap<&StepId, Vec<Requirement<'_>>> = BTreeMap::new();
    let mut warnings = Findings::default();
    check_guards(plan, steps, &mut warnings);
    check_chained_batches(plan, steps, &mut warnings);
    for step in plan.in_dependency_order() {
        let Some(resolved) = find(steps, &step.id) else {
            continue;
        };
        // `item` has a different value in each step, so such conditions cannot be compared.
        let own = resolved
            .condition
            .iter()
            .filter(|it| !it.reads_item)
            .flat_map(|it| Constraint::all_of(it));
        let completed = step
            .needs
            .iter()
            .filter(|it| observed.contains(it))
            .map(|it| (Constraint::status(it, "completed", true), it));
        let inherited = step
            .needs
            .iter()
            .filter_map(|it| requirements.get(it))
            .flatten()
            .cloned();
        let all: Vec<_> = own
            .map(|it| (it, &step.id))
            .chain(completed)
            .chain(inherited)
            .take(CONSTRAINTS_MAX)
            .collect();
        let failing = step.needs.iter().find(|it| {
            plan.step(it)
                .is_some_and(|it| it.uses.key.as_str() == FAIL_SKILL)
        });
        let cause = failing
            .map(|id| {
                format!("it needs `{id}`, which never completes: list that step in `after` instead")
            })
            .or_else(|| find_fatal_failure(plan, resolved, &all))
            .or_else(|| find_contradiction(&step.id, &all));
        match cause {
            Some(cause) if resolved.step.is_first() => {
                warnings.add(
                    &resolved.step.path,
                    "STEP_UNREACHABLE",
                    format!("step `{}` can never run, because {cause}", step.id),
                );
            }
            Some(_) => {}
            None => {
                requirements.insert(&step.id, all);
            }
        }
    }
    warnings.into_sorted()
}

/// Finds a step that must have failed, although its failure stops the run.
fn find_fatal_failure(
    plan: &Plan,
    step: &ResolvedStep<'_>,
    all: &[Requirement<'_>],
) -> Option<String> {
    let id = step.condition.as_ref()?.outcomes.iter().find(|id| {
        let has_not_failed = Constraint::status(id, "failed", false);
        plan.step(id).is_some_and(|it| !it.continues_on_failure)
            && all.iter().any(|it| it.0.contradicts(&has_not_failed))
    })?;
    Some(format!(
        "a failure of `{id}` stops the run: set `\"onFailure\": \"continue\"` on that step"
    ))
}

fn find_contradiction(id: &StepId, all: &[Requirement<'_>]) -> Option<String> {
    let (one, other) = all
        .iter()
        .find_map(|one| Some((one.1, all.iter().find(|it| one.0.contradicts(&it.0))?.1)))?;
    Some(if one == other {
        "its condition is always false".to_owned()
    } else if one == id {
        format!(
            "it needs `{other}`, and its condition is false whenever that step completes: use `after` or a default"
        )
    } else {
        format!(
            "it needs both `{one}` and `{other}`, which exclude each other: list them in `after`, and read their outputs with `$first`"
        )
    })
}

/// Finds each `core.fail` step that is skipped if another step fails and the run continues.
fn check_guards(plan: &Plan, steps: &[ResolvedStep<'_>], warnings: &mut Findings) {
    let mut skipped_by: BTreeMap<&StepId, &StepId> = BTreeMap::new();
    for step in plan.in_dependency_order() {
        let continues = |id: &&StepId| plan.step(id).is_some_and(|it| it.continues_on_failure);
        let cause = step
            .needs
            .iter()
            .find(continues)
            .or_else(|| step.needs.iter().find_map(|it| skipped_by.get(it).copied()));
        let Some(cause) = cause else { continue };
        skipped_by.insert(&step.id, cause);
        if let Some(guard) = find(steps, &step.id)
            .filter(|it| step.uses.key.as_str() == FAIL_SKILL && it.step.is_first())
        {
            let message = format!(
                "step `{}` is skipped if `{cause}` fails, and the steps after it then run: check the `status` of `{cause}` in its condition, and read outputs with defaults",
                step.id
            );
            warnings.add(&guard.step.path, "GUARD_SKIPPED", message);
        }
    }
}

/// Finds each batch that is skipped as a whole if one item of the batch that supplies its list fails.
fn check_chained_batches(plan: &Plan, steps: &[ResolvedStep<'_>], warnings: &mut Findings) {
    for step in &plan.steps {
        if let Some(list) = step
            .batch
            .as_ref()
            .and_then(|it| crate::batch::source(&it.items))
            && let Some(source) = list.step().and_then(|it| plan.step(it.0))
            && source.batch.is_some()
            && source.continues_on_failure
            && step.needs.contains(&source.id)
            && let Some(resolved) = find(steps, &step.id)
        {
            let message = format!(
                "batch `{}` is skipped if any item of `{}` fails: give its list `\"default\": []`, and omit that step from `needs`",
                step.id, source.id
            );
            warnings.add(&resolved.step.path, "BATCH_SKIPPED", message);
        }
    }
}
