//! Describes the targets of a step, its other inputs, and the store that it uses.

use std::collections::BTreeMap;

use contracts::{
    facts::StepFacts, ids::ValueKind, manifest::Effect, plan::PlanStep, task::STORE_PREFIX,
};
use domain::task::{
    targets::{SensitiveValue, Targets},
    values,
};
use serde_json::Value;

use super::{
    call::{Scope, has_trusted_result},
    other_inputs,
    sensitive::{Marks, VALUES_MAX},
};
use crate::{effect::Action, overlay::entries_for, resource::resource_id};

impl Scope<'_> {
    pub(super) fn targets(
        &self,
        planned: &PlanStep,
        (step, action): (&StepFacts, &Action<'_>),
        inputs: &Value,
    ) -> Option<Box<Targets>> {
        if !self.engine.uses_targets {
            return None;
        }
        let mut targets = match action.sensitive_values(inputs, Marks::Proposed) {
            Some(values) => other_inputs::inspect(values, action.schema(), inputs),
            None => Targets::default(),
        };
        targets.store = self.store(step, action);
        let has_addressee = |it: &SensitiveValue| matches!(it.kind.base(), "recipient" | "account");
        // A message or a payment goes to its addressee, and a coding agent works on its own machine.
        let is_sent = step.effect != Effect::Write && targets.values.iter().any(has_addressee);
        if step.effect != Effect::Read
            && !is_sent
            && !super::call::caller_repeats(self.execution, planned)
        {
            targets.written = self.written(targets.store.as_deref(), inputs);
        }
        Some(Box::new(targets))
    }

    /// Returns the store of a step. A trusted result of a skill that only reads has a store of its own.
    fn store(&self, step: &StepFacts, action: &Action<'_>) -> Option<String> {
        if let Some(label) = store_label(step.labels.iter()) {
            return Some(label.to_owned());
        }
        let skill = self
            .catalogue
            .skill(&self.execution.workspace, &step.uses)?;
        let mut actions = skill.metadata.actions.values();
        (has_trusted_result(step, action) && actions.all(|it| it.effect == Effect::Read))
            .then(|| step.uses.key.to_string())
    }

    fn written(&self, store: Option<&str>, inputs: &Value) -> Vec<(SensitiveValue, String)> {
        let mut written = Vec::new();
        for (kind, reader) in self.trusted_readers(store) {
            let addresses = values::addresses(inputs, kind, VALUES_MAX + 1);
            for (index, address) in addresses.into_iter().enumerate() {
                let value = SensitiveValue {
                    at: String::new(),
                    kind: kind.clone(),
                    text: (index < VALUES_MAX).then_some(address),
                    not_in_schema: false,
                };
                written.push((value, reader.clone()));
            }
        }
        written
    }

    /// Returns, for each kind of value, an action that returns it from this store in a trusted field.
    fn trusted_readers(&self, store: Option<&str>) -> BTreeMap<&ValueKind, String> {
        let in_bundle = &self.engine.tasks.trusted_outputs;
        let mut readers = BTreeMap::new();
        for skill in self.catalogue.current_skills(&self.execution.workspace) {
            let key = &skill.pin.key;
            for (name, action) in &skill.metadata.actions {
                if in_bundle.is_empty() && action.trusted_outputs.is_empty() {
                    continue;
                }
                let id = resource_id(key, name);
                let added = entries_for(&self.engine.overlay.labels, key, name);
                if store_label(action.labels.iter().chain(added)) != store {
                    continue;
                }
                let fields = [
                    Some(&action.trusted_outputs),
                    in_bundle.get(key.as_str()),
                    in_bundle.get(&id),
                ];
                for kind in fields.into_iter().flatten().flat_map(BTreeMap::values) {
                    readers.entry(kind).or_insert_with(|| id.clone());
                }
            }
        }
        readers
    }
}

fn store_label<'a>(labels: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    let stores = labels.filter(|it| it.starts_with(STORE_PREFIX));
    stores.min().map(String::as_str)
}
