//! Derives the steps of a batch's items, and resolves the inputs of the whole list.

use contracts::{
    batch::{Batch, ITEMS_FIELD, ItemRef, item_id},
    ids::StepId,
    plan::{Condition, PlanStep},
};
use serde_json::Value;

use crate::{
    binding::{
        self, Binding, BindingForms, Reference, ReferenceTarget, ResolveError, StepResult, text,
    },
    condition,
    rules::Rules,
};

/// Returns the reference that supplies a list, or `None` if `items` is not a reference to a step.
pub fn source(items: &Value) -> Option<Reference> {
    items.get("$from")?;
    binding::find(items)
        .pop()?
        .binding
        .ok()?
        .references()
        .next()
        .cloned()
}

/// Returns the largest possible number of items.
pub fn size_bound(batch: &Batch) -> u32 {
    let listed = batch
        .items
        .as_array()
        .and_then(|it| u32::try_from(it.len()).ok());
    listed.unwrap_or(batch.max_items)
}

/// Returns whether the step's condition selects items of a batch, instead of applying to the whole step.
pub fn filters_items(step: &PlanStep) -> bool {
    item_filter(step).is_some()
}

/// Returns the step's condition, if it selects items of a batch.
fn item_filter(step: &PlanStep) -> Option<&Condition> {
    step.batch.as_ref()?;
    let when = step.when.as_ref()?;
    let reads_item = condition::parse(&when.cel).is_ok_and(|it| it.reads_item);
    reads_item.then_some(when)
}

/// Returns the indexes of the items that will run, if they are known before the plan starts.
pub fn listed_items(rules: Rules, step: &PlanStep) -> Option<Vec<u32>> {
    let filter = item_filter(step);
    let mut budget = condition::Budget::default();
    let mut selected = Vec::new();
    for (index, value) in (0..).zip(step.batch.as_ref()?.items.as_array()?) {
        let is_selected = filter.map_or(Ok(true), |it| {
            budget.evaluate(rules, it, (value, &Value::Null), |_| None)
        });
        selected.extend(is_selected.ok()?.then_some(index));
    }
    Some(selected)
}

/// Returns the items of a batch.
pub fn list<'a: 'b, 'b>(
    batch: &'b Batch,
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<&'b [Value], String> {
    let found = match source(&batch.items) {
        Some(Reference {
            target:
                ReferenceTarget::Output {
                    step,
                    part,
                    pointer,
                },
            default,
        }) => {
            let result = result_of(&step);
            match result.and_then(|it| it.part(part)?.pointer(&pointer)) {
                // The only valid default is an empty list.
                None | Some(Value::Null) if result.is_some() && default.is_some() => return Ok(&[]),
                Some(found) => found,
                None => {
                    return Err(format!(
                        "the output of step `{step}` has no list at `{pointer}`"
                    ));
                }
            }
        }
        Some(_) | None => &batch.items,
    };
    let items = found
        .as_array()
        .ok_or_else(|| format!("`forEach` must be a list, not {}", text::kind(found)))?;
    if items.len() > batch.max_items as usize {
        return Err(format!(
            "the list has {} items, but `maxItems` is {}",
            items.len(),
            batch.max_items
        ));
    }
    Ok(items)
}

/// Replaces the references to the item in `with`, and points references to the batch at the item's step. An item of a
/// step's output becomes a reference into that output, so that its origin remains known.
pub fn bind(with: &Value, items: &Value, item: &ItemRef) -> Value {
    let source = source(items).map(|it| it.target);
    let redirected = binding::substitute(BindingForms::All, with, |_, binding| {
        binding.redirect(|reference| {
            let (step, part, pointer) = match (&reference.target, &source) {
                (
                    ReferenceTarget::Item(below),
                    Some(ReferenceTarget::Output {
                        step,
                        part,
                        pointer,
                    }),
                ) => (
                    step.clone(),
                    *part,
                    format!("{pointer}/{}{below}", item.index),
                ),
                (
                    ReferenceTarget::Output {
                        step,
                        part,
                        pointer,
                    },
                    _,
                ) if *step == item.batch => (item_id(step, item.index)?, *part, pointer.clone()),
                _ => return None,
            };
            Some(Reference {
                target: ReferenceTarget::Output {
                    step,
                    part,
                    pointer,
                },
                default: reference.default.clone(),
            })
        })
    });
    let Some(value) = items.get(item.index as usize) else {
        return redirected;
    };
    binding::substitute(BindingForms::All, &redirected, |_, binding| match binding {
        Binding::Value(reference) => read_item(value, reference).map(binding::escape_data),
        Binding::Text(template) => {
            let filled = template.substitute(|it| {
                text::format_or_default(read_item(value, it)?, it.default.as_ref()).ok()
            });
            Some(filled.input())
        }
        Binding::First(_) | Binding::Literal(_) | Binding::Secret(_) => None,
    })
}

fn read_item<'a>(item: &'a Value, reference: &'a Reference) -> Option<&'a Value> {
    let ReferenceTarget::Item(pointer) = &reference.target else {
        return None;
    };
    item.pointer(pointer).or(reference.default.as_ref())
}

/// Derives an item's step from `template`, which is the batch's step or its compensation.
pub fn item_step(
    template: &PlanStep,
    batch: &Batch,
    item: &ItemRef,
    value: &Value,
) -> Option<PlanStep> {
    let mut step = PlanStep {
        id: item_id(&template.id, item.index)?,
        with: bind(&template.with, &batch.items, item),
        undoes: template
            .undoes
            .as_ref()
            .and_then(|it| item_id(it, item.index)),
        item: Some(item.clone()),
        needs: Vec::new(),
        after: Vec::new(),
        when: None,
        batch: None,
        continues_on_failure: false,
        ..template.clone()
    };
    if let Some(poll) = &mut step.poll {
        poll.until.item = Some(value.clone());
    }
    Some(step)
}

/// Resolves the inputs of all items, in the form that [`contracts::batch::item_inputs`] reads.
pub fn resolve<'a>(
    rules: Rules,
    (step, batch): (&PlanStep, &Batch),
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<Value, ResolveError> {
    let filter = item_filter(step);
    let mut all = Vec::new();
    let mut bytes = 0;
    let mut memory = 0;
    let sizes = rules.sizes();
    let mut budget = condition::Budget::default();
    for (index, value) in (0..).zip(list(batch, &result_of).map_err(ResolveError::Batch)?) {
        let hint = if value.is_null() {
            "; to skip such items, add the condition `item != null`"
        } else {
            ""
        };
        let invalid = |cause: String| {
            ResolveError::Batch(format!("item `{}-{index}`: {cause}{hint}", step.id))
        };
        if let Some(filter) = filter {
            let is_selected = budget.evaluate(rules, filter, (value, &Value::Null), &result_of);
            if !is_selected
                .map_err(|error| invalid(format!("cannot evaluate the condition: {error}")))?
            {
                all.push(Value::Null);
                continue;
            }
        }
        let with = bind(
            &step.with,
            &batch.items,
            &ItemRef {
                batch: step.id.clone(),
                index,
            },
        );
        let inputs = binding::resolution::resolve_with_rules(rules, &with, &result_of).map_err(
            |errors| invalid(errors.first().map(ToString::to_string).unwrap_or_default()),
        )?;
        bytes += binding::json_size(&inputs);
        memory += binding::memory_size(&inputs);
        if inputs.is_null() {
            return Err(invalid("the inputs are `null`".to_owned()));
        }
        if bytes > sizes.bound_outputs || memory > sizes.step_memory {
            return Err(invalid(format!(
                "the inputs of all items exceed {} bytes, or {} bytes of memory: split the list",
                sizes.bound_outputs, sizes.step_memory
            )));
        }
        all.push(inputs);
    }
    Ok([(ITEMS_FIELD, all)].into_iter().collect())
}
