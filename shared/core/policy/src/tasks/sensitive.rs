//! Finds the values of the inputs that a manifest or a bundle marks as sensitive.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    facts::StepFacts, ids::ValueKind, manifest::ActionDefinition, task::FieldKinds,
    visible::InputReading,
};
use domain::task::call::SensitiveValue;
use serde_json::Value;

use super::links::links;
use crate::{input_schema::fields_instead_of, overlay, resource::resource_id};

/// The maximum number of sensitive values in a step. Further ones count as one value of unknown origin.
pub(super) const VALUES_MAX: usize = 64;

/// Which marks of a manifest apply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marks {
    /// Only `sensitiveInputs`.
    Stated,
    /// Also `targets`, unless the manifest or the bundle has `sensitiveInputs` for the action.
    Proposed,
}

impl Marks {
    fn of(self, action: &ActionDefinition) -> Option<&FieldKinds> {
        match (&action.sensitive_inputs, self) {
            (None, Self::Proposed) => action.targets.as_ref(),
            (stated, _) => stated.as_ref(),
        }
    }
}

/// Returns the sensitive values in a step's inputs, or `None` if nothing marks the inputs of its action.
pub(crate) fn values(
    (versions, which): (&[&ActionDefinition], Marks),
    in_bundle: &BTreeMap<String, FieldKinds>,
    step: &StepFacts,
    inputs: &Value,
) -> Option<Vec<SensitiveValue>> {
    marks((versions, which), in_bundle, step).map(|it| marked_values(it, inputs))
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
    (versions, which): (&[&'a ActionDefinition], Marks),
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
    let which = of_action.map_or(which, |_| Marks::Stated);
    let mut lists: Vec<_> = versions
        .iter()
        .filter_map(|it| Some(check(which.of(it)?, it)))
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

fn marked_values(marks: BTreeSet<Mark<'_>>, inputs: &Value) -> Vec<SensitiveValue> {
    let mut found = Vec::new();
    for Mark {
        pointer,
        kind,
        not_in_schema,
    } in marks
    {
        let InputReading {
            values, unreadable, ..
        } = overlay::read_scalars(pointer, inputs);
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

/// Returns the address in `Ada Lovelace <ada@example.com>`. A name with other characters could hide a second address.
fn bare_address(recipient: &str) -> Option<&str> {
    let (name, address) = recipient.strip_suffix('>')?.split_once('<')?;
    (address.contains('@') && name.chars().all(|it| it.is_alphabetic() || it == ' '))
        .then_some(address)
}
