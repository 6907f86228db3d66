//! Checks that every output a compensation step references is available whenever that step runs.

use std::collections::{BTreeMap, BTreeSet};

use contracts::ids::StepId;

use super::{ResolvedStep, collect_dependencies};
use crate::{binding::Binding, draft::Findings};

/// The `needs` of each step, used to compute transitive dependencies.
pub(super) struct Needs<'a>(BTreeMap<&'a StepId, BTreeSet<StepId>>);

impl<'a> Needs<'a> {
    pub(super) fn of(steps: &'a [ResolvedStep<'_>]) -> Self {
        if steps.iter().all(|it| it.step.compensates.is_none()) {
            return Self(BTreeMap::new());
        }
        let steps = steps.iter().filter(|it| it.step.compensates.is_none());
        Self(
            steps
                .map(|it| (&it.step.id, collect_dependencies(it).needs))
                .collect(),
        )
    }

    fn transitive_needs(&self, step: &StepId) -> BTreeSet<&StepId> {
        let mut completed = BTreeSet::new();
        let mut rest = vec![step];
        while let Some(step) = rest.pop() {
            if let Some((step, needs)) = self.0.get_key_value(step)
                && completed.insert(*step)
            {
                rest.extend(needs);
            }
        }
        completed
    }
}

/// Checks that each output referenced without a default exists when the compensation step runs. Only the transitive
/// `needs` of the compensated step are guaranteed to have completed.
pub(super) fn check(resolved: &ResolvedStep<'_>, needs: &Needs<'_>, findings: &mut Findings) {
    let Some(compensated) = &resolved.step.compensates else {
        return;
    };
    let completed = needs.transitive_needs(compensated);
    for bound in &resolved.bindings {
        for step in bound.binding.iter().flat_map(Binding::required_steps) {
            if !completed.contains(step) && needs.0.contains_key(step) {
                findings.add(
                    format!("{}/with{}", resolved.step.path, bound.path),
                    "BINDING_MAY_BE_ABSENT",
                    format!(
                        "step `{step}` may not have run when `{compensated}` is compensated: provide a default, \
                         or add it to the `needs` of `{compensated}`"
                    ),
                );
            }
        }
    }
}
