//! Checks that the step outputs referenced by a step's inputs exist and have compatible types.

use contracts::ids::StepId;
use serde_json::{Value, json};

use super::ResolvedStep;
use crate::{
    binding::{Binding, Reference, ReferenceTarget, ResultPart, text},
    draft::{DraftStep, Findings},
    schema::{self, SchemaLookup},
};

/// Checks the binding at `path` in the draft. `input` describes the input that it supplies, if the action is known.
pub(super) fn check(
    path: &str,
    step: &DraftStep,
    binding: &Binding,
    input: Option<SchemaLookup<'_>>,
    all: &[ResolvedStep<'_>],
    findings: &mut Findings,
) {
    let types = match input {
        Some(SchemaLookup::Found(schema)) => schema::types(schema),
        Some(SchemaLookup::Open | SchemaLookup::Absent) | None => Vec::new(),
    };
    let consumer = match binding {
        Binding::Value(_) | Binding::First(_) => ValueConsumer::Input(types),
        Binding::Text(_) if binding.is_constant() => return,
        Binding::Text(_) => {
            if !types.is_empty() && !types.contains(&"string") {
                let message = format!(
                    "`$text` produces a string, but the input requires {}",
                    types.join(" or ")
                );
                findings.add(path, "BINDING_TYPE", message);
            }
            ValueConsumer::Text
        }
        // Secrets are resolved by the worker, and literals are validated directly.
        Binding::Secret(_) | Binding::Literal(_) => return,
    };
    for Reference {
        target: place,
        default,
    } in binding.references()
    {
        match place {
            ReferenceTarget::Output {
                step: from,
                pointer,
                ..
            } if *from == step.id => findings.add(
                path,
                "SELF_DEPENDENCY",
                format!("step `{from}` references `{pointer}` of its own output"),
            ),
            ReferenceTarget::Output {
                step: from,
                part,
                pointer,
            } => {
                check_output(path, step, (from, *part, pointer), &consumer, all, findings);
                if *part == ResultPart::Error
                    && default.is_none()
                    && step.when.is_none()
                    && !matches!(binding, Binding::First(_))
                {
                    let message = format!(
                        "step `{from}` has an error only if it fails: add a default, or a condition on its `status`"
                    );
                    findings.add(path, "BINDING_MAY_BE_ABSENT", message);
                }
            }
            // The list has not been expanded, because it is invalid or a batch.
            ReferenceTarget::Item(_) if step.for_each.is_some() => {}
            ReferenceTarget::Item(_) => findings.add(
                path,
                "ITEM_OUTSIDE_LIST",
                "an item can only be referenced in a step with `forEach`",
            ),
            ReferenceTarget::Param(_) => {
                let syntax = match consumer {
                    ValueConsumer::Input(_) => "$param",
                    ValueConsumer::Text => "/params",
                };
                let message =
                    format!("`{syntax}` is only available in a playbook: use a literal value");
                findings.add(path, "PARAM_OUTSIDE_PLAYBOOK", message);
            }
        }
        if let Some(default) = default
            && let Some(kinds) =
                consumer.describe_mismatch(&json!({ "type": schema::type_of(default) }))
        {
            let message = format!("the default is {}, but {kinds}", text::kind(default));
            findings.add(path, "BINDING_TYPE", message);
        }
    }
}

/// The consumer of a referenced value.
enum ValueConsumer<'a> {
    /// An input of one of these types, or of any type if the list is empty.
    Input(Vec<&'a str>),
    Text,
}

impl ValueConsumer<'_> {
    /// Returns a description of the accepted types if `schema` allows none of them, or `None` if the types are
    /// compatible.
    fn describe_mismatch(&self, schema: &Value) -> Option<String> {
        let (types, accepted) = match self {
            Self::Input(types) => (
                types.as_slice(),
                format!("the input requires {}", types.join(" or ")),
            ),
            Self::Text => (
                ["string", "number", "boolean"].as_slice(),
                "`$text` accepts only strings, numbers and booleans".to_owned(),
            ),
        };
        let is_compatible =
            types.is_empty() || schema::types_overlap(schema, &json!({ "type": types }));
        (!is_compatible).then_some(accepted)
    }
}

fn check_output(
    path: &str,
    step: &DraftStep,
    (from, part, pointer): (&StepId, ResultPart, &str),
    consumer: &ValueConsumer<'_>,
    all: &[ResolvedStep<'_>],
    findings: &mut Findings,
) {
    let Some(producer) = super::find(all, from) else {
        findings.add(
            path,
            "BINDING_UNKNOWN_STEP",
            format!("unknown step `{from}`"),
        );
        return;
    };
    let Some(((_, action), output)) = producer.action.zip(producer.output.as_deref()) else {
        // The producing step's action is unknown, which is reported separately.
        return;
    };
    // The compensation of a batch reads the output of one item.
    let output = if step.compensates.as_ref() == Some(from) {
        &action.output
    } else {
        output
    };
    match schema::subschema_at(part.schema(output), pointer) {
        SchemaLookup::Absent => findings.add(
            path,
            "BINDING_UNKNOWN_OUTPUT",
            format!(
                "the {} of step `{from}` has no value at `{pointer}`",
                part.as_str()
            ),
        ),
        SchemaLookup::Found(schema) => {
            if let Some(accepted) = consumer.describe_mismatch(schema) {
                let types = schema::types(schema).join(" or ");
                findings.add(
                    path,
                    "BINDING_TYPE",
                    format!("the output has type {types}, but {accepted}"),
                );
            }
        }
        SchemaLookup::Open => {}
    }
}
