//! The decision before policy. A permit with `@lowersRisk` or `@confines` changes how all policies see the calls that
//! it matches, and no others.

use std::collections::BTreeSet;

use contracts::{
    facts::{Amount, Facts, StepFacts},
    manifest::{DeclaredRisk, Effect},
    rule::Decision,
};

use crate::{
    cedar_values::RequestBuildError,
    engine::{AuthorizationResult, Engine, Ruling},
    flow,
    limits::context::BundleFacts,
    ordered::selection::Selection,
    request::{CedarAction, InputContext, Principal},
    resource::resource_id,
};

/// In a long list, a survey searches only this many `ask` rules for the approvers of what an `allow` matches.
const SURVEYED_ASKS_MAX: usize = 32;

impl Engine {
    /// Like [`Self::evaluate_policies`], after the matching permits have reclassified the call.
    pub(crate) fn evaluate_reclassified(
        &self,
        subject: (&Facts, Principal<'_>),
        moved: Option<&Amount>,
        (step, bundle_facts): (&StepFacts, &BundleFacts<'_>),
        provisional: bool,
    ) -> Result<Ruling, RequestBuildError> {
        let (selection, matching) = self.select(subject.clone(), moved, step, bundle_facts)?;
        if matching.is_empty() {
            return self.evaluate_policies(
                subject,
                moved,
                (step, bundle_facts),
                &selection,
                provisional,
            );
        }
        let action = resource_id(&step.uses.key, &step.action);
        let mut seen = step.clone();
        let mut lowered_by = BTreeSet::new();
        for id in matching {
            let Some(policy) = self.policies.get(&id) else {
                unreachable!("Cedar reports only the policies of this bundle")
            };
            for input in &policy.annotations.confines {
                ignore_origin(&mut seen, input);
            }
            if is_declared_high(step.effect, step.declared_risk)
                && policy.annotations.lowers_risk.contains(&action)
            {
                seen = lowered(seen);
                lowered_by.insert(id);
            }
        }
        let seen_facts = BundleFacts {
            visible: bundle_facts.visible.clone(),
            ..self.bundle_facts(&seen)
        };
        let ruling = self.evaluate_policies(
            subject,
            moved,
            (&seen, &seen_facts),
            &selection,
            provisional,
        )?;
        Ok(Ruling {
            lowered_by,
            ..ruling
        })
    }

    /// Returns the deciding rule, and the matching permits that reclassify the call.
    fn select(
        &self,
        subject: (&Facts, Principal<'_>),
        moved: Option<&Amount>,
        step: &StepFacts,
        bundle_facts: &BundleFacts<'_>,
    ) -> Result<(Selection<'_>, BTreeSet<String>), RequestBuildError> {
        let permits = &self
            .reclassifying
            .for_action(&step.uses.key, &step.action)
            .permits;
        let mut rules = self.ordered.for_action(&step.uses.key, &step.action);
        if let Some(only) = bundle_facts.only_rule {
            let mut rest = rules.into_iter().skip_while(|it| it.id != only);
            rules = Vec::from_iter(rest.next());
            if rules.iter().any(|it| it.decision == Decision::Allow) {
                rules.extend(
                    rest.filter(|it| it.decision == Decision::Ask)
                        .take(SURVEYED_ASKS_MAX),
                );
            }
        }
        if permits.is_empty() && rules.is_empty() {
            return Ok((Selection::default(), BTreeSet::new()));
        }
        let vocabulary = &self.vocabulary;
        let prepared =
            vocabulary.prepare(subject, moved, step, bundle_facts, &self.thresholds, None)?;
        let context = vocabulary.context(&prepared, &InputContext::of(step))?;
        let request = vocabulary.request(&prepared, CedarAction::RunAutonomous, context, None)?;
        let selection = Selection::of(&rules, &request, prepared.entities(), step);
        let mut matching = AuthorizationResult::of(&request, permits, prepared.entities()).deciding;
        let reclassifies = |id: &&String| {
            self.policies
                .get(*id)
                .is_some_and(|it| it.annotations.reclassifies())
        };
        matching.extend(selection.allow().filter(reclassifies).cloned());
        Ok((selection, matching))
    }
}

/// Returns whether an action's own declaration makes all of its calls high risk.
pub fn is_declared_high(effect: Effect, risk: DeclaredRisk) -> bool {
    effect == Effect::Irreversible || risk == DeclaredRisk::High
}

/// Returns the facts that a call would have if its action were declared reversible and of medium risk. It still moves
/// the same money and reaches the same systems.
pub(crate) fn lowered(mut step: StepFacts) -> StepFacts {
    step.declared_risk = step.declared_risk.min(DeclaredRisk::Medium);
    if step.effect == Effect::Irreversible {
        // An irreversible payment has the label `money` only because an action has a single effect.
        step.effect = if step.labels.remove("money") {
            Effect::Money
        } else if flow::sends_externally(&step) {
            Effect::External
        } else {
            Effect::Write
        };
    }
    step
}

/// Removes the origins of an input's values. Each value is evaluated separately, so one that the permit does not match
/// still has its origin in its own evaluation.
fn ignore_origin(step: &mut StepFacts, input: &str) {
    let Some(reading) = step.bundle_inputs.get(input) else {
        return;
    };
    if let Some(origins) = step.task.as_mut().and_then(|it| it.origins.as_mut()) {
        origins.retain(|origin| reading.values.iter().all(|it| it.at != origin.input));
    }
}
