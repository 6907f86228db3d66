//! Describes a step to its task: what its result may contain, and which of its inputs are sensitive.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use compiler::schema::omitted_defaults;
use contracts::{
    batch::{item_id, item_inputs},
    facts::StepFacts,
    ids::{Fingerprint, TaskId, ValueKind},
    manifest::{ActionDefinition, Effect},
    operations::call::REPEAT_FIELD,
    plan::{Mode, PlanStep},
    task::{DataLabel, FieldKinds, TRUSTED_RESULT},
    visible::InputReading,
};
use domain::{
    catalogue::Catalogue,
    execution::ExecutionState,
    task::{
        call::{Call, SensitiveValue, UsesForecast},
        identical::known_repetition,
        identity, values,
    },
};
use serde_json::Value;

use super::links::links;
use crate::{
    amount, engine::Engine, input_schema::fields_instead_of, overlay, resource::resource_id,
};

/// The maximum number of sensitive values in a step. Further ones count as one value of unknown origin.
const VALUES_MAX: usize = 64;

/// The task that the steps of an execution are evaluated in.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub engine: &'a Engine,
    pub catalogue: &'a Catalogue,
    pub execution: &'a ExecutionState,
    pub task_id: TaskId,
}

impl Scope<'_> {
    pub fn call(
        &self,
        planned: &PlanStep,
        step: &StepFacts,
        inputs: &Value,
        key: Option<Fingerprint>,
    ) -> Call {
        let settings = &self.engine.tasks;
        let versions = self.versions(step);
        let mut labels: BTreeSet<_> = super::sensitive_labels(step).collect();
        let mut trusted_outputs = FieldKinds::new();
        // An implicit task is assumed to have read untrusted content, and trusts no value.
        if !self.task_id.is_implicit() {
            let is_trusted = step.bundle_labels.contains(TRUSTED_RESULT)
                || versions.iter().all(|it| it.labels.contains(TRUSTED_RESULT));
            labels.extend((!is_trusted).then_some(DataLabel::Untrusted));
            let marked = versions.iter().flat_map(|it| &it.trusted_outputs);
            let agreed = marked.filter(|(at, kind)| {
                versions
                    .iter()
                    .all(|it| it.trusted_outputs.get(*at) == Some(kind))
            });
            let all = agreed.chain(entries(&settings.trusted_outputs, step).flatten());
            trusted_outputs.extend(all.map(|(at, kind)| (at.clone(), kind.clone())));
        }
        let sensitive_in = |inputs: &Value| {
            marks(&versions, &settings.sensitive_inputs, step)
                .map(|it| sensitive_values(it, inputs))
        };
        let schema = versions.first().map_or(&Value::Null, |it| &it.input);
        let complete = with_defaults(schema, inputs);
        Call {
            task_id: self.task_id,
            implicit_lifetime_ms: settings.implicit_lifetime_ms(),
            requester: self.execution.requester().id.clone(),
            execution_id: self.execution.id,
            step_id: planned.id.clone(),
            key,
            uses: step.uses.clone(),
            action: step.action.clone(),
            is_literal: !planned.has_bindings(),
            is_read: step.effect == Effect::Read,
            runs_in_caller: planned.runs_in_caller,
            repeats: known_repetition(self.execution, &planned.id),
            amount: step.amount.clone(),
            labels,
            moves_money: step.moves_money(),
            is_preview: self.execution.intent.mode == Mode::Observe,
            is_intended: self.execution.intent.mode != Mode::Observe
                && !planned.has_bindings()
                && planned.undoes.is_none(),
            is_repeatable: !step.moves_money()
                && (step.effect == Effect::Read
                    || planned.undoes.is_some()
                    || self.caller_repeats(planned)),
            identical: Vec::new(),
            forecast: UsesForecast::default(),
            identity: (!self.task_id.is_implicit()).then(|| {
                let amount = step.amount.clone().or_else(|| {
                    amount::extract_resolved(versions.first()?.amount.as_ref()?, &complete).amount
                });
                let targets = sensitive_in(&complete).unwrap_or_default();
                identity::of((step, amount.as_ref()), &complete, schema, &targets)
            }),
            sensitive: sensitive_in(inputs),
            fields: match complete.as_object() {
                Some(fields) => values::field_digests(fields.iter()),
                None => values::field_digests([(&String::new(), inputs)].into_iter()),
            },
            supplied: if trusted_outputs.is_empty() {
                Some(BTreeSet::new())
            } else {
                values::supplied(inputs)
            },
            trusted_outputs,
        }
    }

    /// Describes the items of a batch with resolved `inputs`.
    pub fn item_calls(&self, batch: &PlanStep, facts: &StepFacts, inputs: &Value) -> Vec<Call> {
        let facts = StepFacts {
            amount: None,
            batch: None,
            ..facts.clone()
        };
        let mut planned = PlanStep {
            batch: None,
            with: Value::Null,
            ..batch.clone()
        };
        let selected = item_inputs(inputs)
            .iter()
            .enumerate()
            .filter(|it| !it.1.is_null());
        let calls = selected.filter_map(|(index, inputs)| {
            planned.id = item_id(&batch.id, index)?;
            Some(Call {
                is_literal: false,
                ..self.call(&planned, &facts, inputs, None)
            })
        });
        calls.collect()
    }

    /// Returns whether an in-process call was authorized with `repeat`, which its program sets and its model cannot.
    fn caller_repeats(&self, planned: &PlanStep) -> bool {
        let metadata = self.execution.intent.metadata.as_ref();
        planned.runs_in_caller && metadata.is_some_and(|it| it.contains_key(REPEAT_FIELD))
    }

    /// Returns the pinned and the current definition of the step's action. The stricter one applies.
    fn versions(&self, step: &StepFacts) -> Vec<&ActionDefinition> {
        let catalogue = self.catalogue;
        let workspace = &self.execution.workspace;
        let pinned = catalogue.action(workspace, &step.uses, &step.action);
        let current = catalogue.successor(workspace, &step.uses, &step.action);
        pinned
            .map(|(_, it)| it)
            .into_iter()
            .chain(current)
            .collect()
    }
}

/// Returns the inputs as a tool that applies its schema's defaults sees them.
fn with_defaults<'a>(schema: &Value, inputs: &'a Value) -> Cow<'a, Value> {
    let mut complete = Cow::Borrowed(inputs);
    for (name, default) in omitted_defaults(schema, inputs) {
        if let Some(fields) = complete.to_mut().as_object_mut() {
            fields.insert(name.clone(), default.clone());
        }
    }
    complete
}

/// Returns the address in `Ada Lovelace <ada@example.com>`. A name with other characters could hide a second address.
fn bare_address(recipient: &str) -> Option<&str> {
    let (name, address) = recipient.strip_suffix('>')?.split_once('<')?;
    (address.contains('@') && name.chars().all(|it| it.is_alphabetic() || it == ' '))
        .then_some(address)
}

/// Returns a bundle's entries for the step's skill and for its action.
fn entries<'a>(
    table: &'a BTreeMap<String, FieldKinds>,
    step: &StepFacts,
) -> impl Iterator<Item = &'a FieldKinds> + use<'a> {
    let action = resource_id(&step.uses.key, &step.action);
    [table.get(step.uses.key.as_str()), table.get(&action)]
        .into_iter()
        .flatten()
}

/// An input that a manifest or a bundle marks as sensitive.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Mark<'a> {
    pointer: &'a String,
    kind: &'a ValueKind,
    not_in_schema: bool,
}

/// Returns the marks on the inputs of the step's action, or `None` if nothing marks them.
fn marks<'a>(
    versions: &[&'a ActionDefinition],
    in_bundle: &'a BTreeMap<String, FieldKinds>,
    step: &StepFacts,
) -> Option<BTreeSet<Mark<'a>>> {
    let check = |kinds: &'a FieldKinds, action: &ActionDefinition| -> Vec<Mark<'a>> {
        let mark = |(pointer, kind): (&'a String, _)| Mark {
            pointer,
            kind,
            not_in_schema: fields_instead_of(&action.input, pointer).is_some(),
        };
        kinds.iter().map(mark).collect()
    };
    let pinned = versions.first()?;
    let of_action = in_bundle.get(&resource_id(&step.uses.key, &step.action));
    let mut lists: Vec<_> = versions
        .iter()
        .filter_map(|it| Some(check(it.sensitive_inputs.as_ref()?, it)))
        .chain(of_action.map(|it| check(it, pinned)))
        .collect();
    // An entry for a whole skill lists the inputs of several actions. It does not mark an action that has none of them.
    if let Some(kinds) = in_bundle.get(step.uses.key.as_str()) {
        let mut list = check(kinds, pinned);
        if !lists.is_empty() || list.is_empty() || list.iter().any(|it| !it.not_in_schema) {
            for mark in &mut list {
                mark.not_in_schema = false;
            }
            lists.push(list);
        }
    }
    (!lists.is_empty()).then(|| lists.into_iter().flatten().collect())
}

fn sensitive_values(marks: BTreeSet<Mark<'_>>, inputs: &Value) -> Vec<SensitiveValue> {
    let mut found = Vec::new();
    for Mark {
        pointer,
        kind,
        not_in_schema,
    } in marks
    {
        let InputReading { values, unreadable } = overlay::read_scalars(pointer, inputs);
        let value = |at: &String, text: Option<&str>| SensitiveValue {
            at: at.clone(),
            kind: kind.clone(),
            text: text.map(str::to_owned),
            not_in_schema,
        };
        // The mark is misspelled or outdated, so the real target is in an input that nothing checks.
        if not_in_schema {
            found.push(value(pointer, None));
            continue;
        }
        for located in &values {
            let text = located.value.text();
            if kind.base() == "links" {
                found.extend(
                    links(&text)
                        .take(VALUES_MAX + 1)
                        .map(|link| value(&located.at, Some(link))),
                );
            } else if !text.is_empty() {
                let address = if kind.base() == "recipient" {
                    bare_address(&text)
                } else {
                    None
                };
                found.push(value(&located.at, address.or(Some(&text))));
            }
        }
        found.extend(unreadable.map(|it| value(&it.at, None)));
    }
    if let Some(excess) = found.get_mut(VALUES_MAX) {
        excess.text = None;
    }
    found.truncate(VALUES_MAX + 1);
    found
}
