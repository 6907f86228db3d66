//! Validates batches. Unlike other lists, a batch stays one step of the plan, and a run derives its items.

use std::sync::Arc;

use contracts::batch::{Batch, ItemRef, item_id};
use serde_json::{Value, json};

use super::{ResolvedStep, find, inputs, lists, references};
use crate::{
    batch::{bind, size_bound, source},
    binding::{self, Binding, BindingForms, ReferenceTarget},
    draft::{
        DraftStep, Findings,
        control::{FAILURES_MAX, ITEMS_MAX},
    },
    rules::Rules,
    schema::{self, SchemaLookup},
};

const PARALLEL_DEFAULT: u32 = 10;

/// The maximum number of items in all batches of a plan.
const PLAN_ITEMS_MAX: u32 = 2 * ITEMS_MAX;

/// The number of invalid items after which a list is no longer checked.
const INVALID_ITEMS_MAX: usize = 10;

/// Returns the step's batch, if it is one and its list is valid.
pub(super) fn read(step: &DraftStep, findings: &mut Findings) -> Option<Batch> {
    let list = step.for_each.as_ref()?;
    let control = &step.control;
    let max_items = control.max_items?;
    // A parameter that was not substituted has its own finding, unless the draft is not a playbook.
    if list.items.get("$param").is_some() && !findings.is_empty() {
        return None;
    }
    let items = match source(&list.items) {
        Some(source) if source.default.as_ref().is_none_or(|it| *it == json!([])) => {
            Ok(list.items.clone())
        }
        Some(_) => Err("the default of a `forEach` list must be `[]`".to_owned()),
        None => lists::items(BindingForms::All, list).map(Value::Array),
    };
    let batch = items.and_then(|items| {
        let batch = Batch {
            items: Arc::new(items),
            max_items,
            max_parallel: list
                .max_parallel
                .and_then(|it| it.try_into().ok())
                .unwrap_or(PARALLEL_DEFAULT),
            max_failures: control
                .max_failures
                .unwrap_or(if control.continues_on_failure {
                    FAILURES_MAX
                } else {
                    0
                }),
        };
        if batch.items.is_array() {
            crate::batch::list(&batch, |_| None)?;
        }
        Ok(batch)
    });
    batch
        .map_err(|message| {
            findings.add(
                format!("{}/forEach", step.path),
                "FOR_EACH_INVALID",
                message,
            );
        })
        .ok()
}

/// Returns the schema of a batch's output. An item that did not run contributes `null`.
pub(super) fn output_schema(output: &Value) -> Value {
    let mut item = output.clone();
    if let Some(types) = item.get_mut("type") {
        *types = schema::types(output).into_iter().chain(["null"]).collect();
    }
    json!({ "type": "array", "items": item, "additionalProperties": false })
}

/// Returns the schema of one item, as far as it is known.
pub(super) fn item_schema(batch: &Batch, all: &[ResolvedStep<'_>]) -> Option<Value> {
    if let Some(items) = batch.items.as_array() {
        return (!items.is_empty()).then(|| lists::infer_schema(&items.iter().collect::<Vec<_>>()));
    }
    let ReferenceTarget::Output { step, pointer, .. } = source(&batch.items)?.target else {
        return None;
    };
    match schema::subschema_at(find(all, &step)?.output.as_ref()?, &format!("{pointer}/0")) {
        SchemaLookup::Found(schema) => Some(schema.clone()),
        SchemaLookup::Open | SchemaLookup::Absent => None,
    }
}

/// Checks a batch's step or its compensation. Does nothing for other steps.
pub(super) fn check(
    template: &ResolvedStep<'_>,
    all: &[ResolvedStep<'_>],
    findings: &mut Findings,
) {
    let step = template.step;
    let id = step.compensates.as_ref().unwrap_or(&step.id);
    let Some(batch) = step
        .for_each
        .as_ref()
        .and_then(|_| find(all, id)?.batch.as_ref())
    else {
        return;
    };
    if item_id(&step.id, batch.max_items).is_none() {
        findings.add(
            format!("{}/id", step.path),
            "STEP_ID_INVALID",
            "the step ID is too long once the item index is appended: the limit is 64 characters",
        );
    }
    for other in all
        .iter()
        .filter(|it| ItemRef::parse(&it.step.id).is_some_and(|it| it.batch == step.id))
    {
        let message = format!(
            "step ID `{}` is reserved for an item of `{id}`: rename the step",
            other.step.id
        );
        findings.add(
            format!("{}/id", other.step.path),
            "STEP_ID_DUPLICATE",
            message,
        );
    }
    let item = |index| ItemRef {
        batch: id.clone(),
        index,
    };
    let Some(source) = source(&batch.items) else {
        if has_acceptable_size(step, batch, findings) {
            let invalid = (0..size_bound(batch)).filter_map(|index| {
                Some((
                    index,
                    find_item_error(template, &bind(&step.with, &batch.items, &item(index)))?,
                ))
            });
            for (index, (path, code, message)) in invalid.take(INVALID_ITEMS_MAX) {
                findings.add(
                    format!("{}/with{path}", step.path),
                    code,
                    format!("{message} (in `{id}-{index}`)"),
                );
            }
        }
        return;
    };
    if step.compensates.is_none() {
        let path = format!("{}/forEach", step.path);
        let list = json!({ "type": "array" });
        references::check(
            &path,
            step,
            &Binding::Value(source),
            Some(SchemaLookup::Found(&list)),
            all,
            findings,
        );
    }
    // All items have the same schema, so checking the references to the first one is enough.
    let first = ItemRef {
        batch: step.id.clone(),
        index: 0,
    };
    for bound in binding::find(&bind(&step.with, &batch.items, &first)) {
        let input = template
            .action
            .map(|(_, it)| schema::subschema_at(&it.input, &bound.path));
        if let Ok(binding) = &bound.binding {
            references::check(
                &format!("{}/with{}", step.path, bound.path),
                step,
                binding,
                input,
                all,
                findings,
            );
        }
    }
}

/// Checks that the inputs of all items can fit in one event, before they are built.
fn has_acceptable_size(step: &DraftStep, batch: &Batch, findings: &mut Findings) -> bool {
    let bound = binding::find(&step.with);
    let limit = Rules::NEWEST.sizes().bound_outputs;
    let mut bytes = binding::json_size(&step.with).saturating_mul(size_bound(batch) as usize);
    for reference in bound
        .iter()
        .flat_map(|it| &it.binding)
        .flat_map(Binding::references)
    {
        if bytes <= limit
            && let ReferenceTarget::Item(pointer) = &reference.target
            && let Some(items) = batch.items.as_array()
        {
            bytes += items
                .iter()
                .filter_map(|it| it.pointer(pointer))
                .map(binding::json_size)
                .sum::<usize>();
        }
    }
    if bytes > limit {
        findings.add(
            &step.path,
            "INPUT_TOO_LARGE",
            format!("the inputs of all items exceed {limit} bytes: split the list"),
        );
    }
    bytes <= limit
}

/// Returns the path, code and message of the first error in the inputs of a listed item.
fn find_item_error(
    template: &ResolvedStep<'_>,
    with: &Value,
) -> Option<(String, &'static str, String)> {
    // The condition may exclude the item. The selected items are validated before the batch starts.
    if template.condition.as_ref().is_some_and(|it| it.reads_item) {
        return None;
    }
    let bound = binding::find(with);
    for binding in &bound {
        for reference in binding.binding.iter().flat_map(Binding::references) {
            if let ReferenceTarget::Item(pointer) = &reference.target {
                return Some((
                    binding.path.clone(),
                    "ITEM_MISSING",
                    format!("the item has no usable value at `{pointer}`"),
                ));
            }
        }
    }
    let unresolved = bound
        .iter()
        .filter(|it| !it.binding.as_ref().is_ok_and(Binding::is_constant));
    let unresolved: Vec<_> = unresolved.map(|it| it.path.as_str()).collect();
    let inputs = binding::resolve_constants(BindingForms::All, with);
    let violations =
        inputs::find_violations(&template.action?.1.input, &inputs, &unresolved).ok()?;
    // Errors outside the bindings are the same for all items, and are reported for the step.
    let own = violations.into_iter().find(|it| {
        template
            .bindings
            .iter()
            .any(|bound| it.path.starts_with(&bound.path))
    })?;
    Some((own.path, "INPUT_INVALID", own.message))
}

/// Checks the limits that apply to all batches of a plan together.
pub(super) fn check_total(all: &[ResolvedStep<'_>], findings: &mut Findings) {
    let items: u32 = all.iter().flat_map(|it| &it.batch).map(size_bound).sum();
    if items > PLAN_ITEMS_MAX {
        findings.add(
            "/steps",
            "TOO_MANY_STEPS",
            format!("the plan's batches can have {items} items; the limit is {PLAN_ITEMS_MAX}"),
        );
    }
}
