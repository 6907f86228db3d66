//! Determines which facts of a step are not known yet.

use std::collections::BTreeSet;

use contracts::facts::StepFacts;

use crate::{
    dependencies::{InputFact, limit_facts},
    engine::Engine,
};

impl Engine {
    /// Returns the facts of a step that may still change before it starts.
    pub(crate) fn unresolved_facts(&self, step: &StepFacts) -> BTreeSet<InputFact> {
        let mut unknown = BTreeSet::from([InputFact::Time]);
        if step.inputs_known {
            return unknown;
        }
        unknown.insert(InputFact::Signals);
        unknown.extend(step.task.as_ref().map(|_| InputFact::Task));
        if step.amount.is_none() {
            unknown.insert(InputFact::Amount);
        }
        if !step.uses_secrets {
            unknown.insert(InputFact::Secrets);
        }
        let inputs = self.inputs.keys();
        let inputs = inputs.filter(|name| !step.inputs.contains_key(*name));
        let located = self.overlay.names();
        let inputs = inputs.chain(located.filter(|name| !step.bundle_inputs.contains_key(*name)));
        unknown.extend(inputs.cloned().map(InputFact::Input));
        unknown.extend(self.unknown_totals(step));
        unknown
    }

    /// Returns the limit counts and sums that the step's policies read but that are still unknown after all inputs
    /// are resolved. If there are any, the step cannot run autonomously.
    pub(crate) fn undeterminable_totals(&self, step: &StepFacts) -> BTreeSet<InputFact> {
        if !step.inputs_known {
            return BTreeSet::new();
        }
        let unknown = self.unknown_totals(step).into_iter();
        unknown
            .filter(|fact| self.reads(step, &BTreeSet::from([fact.clone()])))
            .collect()
    }

    /// Returns the unknown counts and sums of the limits that cover the step.
    fn unknown_totals(&self, step: &StepFacts) -> BTreeSet<InputFact> {
        let facts = self.covering_limits(step).flat_map(|(name, _)| {
            let [count, sum] = limit_facts(name);
            match step.limits.get(name) {
                None => vec![count, sum],
                Some(standing) if standing.tally.unsummed => vec![sum],
                Some(_) => Vec::new(),
            }
        });
        facts.collect()
    }
}
