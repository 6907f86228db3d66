//! Expands `forEach` into one step per list item, so that the whole plan is known, evaluated and approved before it
//! starts.
//!
//! Step `refund` with a list of two items becomes `refund-0` and `refund-1`. A step that needs `refund` needs both,
//! and a reference to its output yields a list of both outputs.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use contracts::{batch::item_id, ids::StepId, plan::Finding};
use serde_json::{Map, Value, json};

use crate::{
    binding::{
        self, Binding, BindingForms, Reference, ReferenceTarget, escape_data, json_size, text,
    },
    draft::{self, DraftStep, Findings, ForEach, ListItem, STEPS_MAX},
    schema,
};

/// Approximate limit, in bytes, on the combined inputs of all expanded steps. Expansion copies a step's inputs for
/// every item, so a small draft can produce a large plan.
const BYTES_MAX: usize = 1024 * 1024;

/// Approximate size of a reference to another step.
const REFERENCE_BYTES: usize = 100;

/// Maximum number of steps listed in one finding.
const LISTED_STEPS_MAX: usize = 5;

/// Replaces each `forEach` step with one step per item. `reported` contains the pointers of bindings that already
/// have findings, and this function adds to it.
///
/// Nothing is expanded if any list is invalid, to avoid reporting follow-on errors.
pub(super) fn expand(
    forms: BindingForms,
    steps: Vec<DraftStep>,
    reported: &mut BTreeSet<String>,
    findings: &mut Findings,
) -> Vec<DraftStep> {
    let mut lists = BTreeMap::new();
    let mut all_valid = true;
    for step in &steps {
        if let Some(compensated_id) = &step.compensates {
            // Expand a compensation step once per item of the step that it compensates. That step comes earlier in
            // `steps`, so its items are already in `lists`.
            if let Some(items) = lists.get(compensated_id).cloned() {
                lists.insert(step.id.clone(), items);
            }
        } else if let Some(list) = &step.for_each
            && step.control.max_items.is_none()
        {
            let path = format!("{}/forEach", step.path);
            match items(forms, list) {
                Ok(items) => {
                    lists.insert(step.id.clone(), items);
                }
                Err(_) if reported.contains(&path) => all_valid = false,
                Err(message) => {
                    findings.add(path, "FOR_EACH_INVALID", message);
                    all_valid = false;
                }
            }
        }
    }
    if lists.is_empty() || !all_valid {
        return steps;
    }
    let step_count = |step: &DraftStep| lists.get(&step.id).map_or(1, Vec::len);
    let count: usize = steps.iter().map(step_count).sum();
    if count == 0 || count > STEPS_MAX {
        let (code, message) = if count == 0 {
            (
                "STEPS_MISSING",
                "the plan has no steps because every `forEach` list is empty".to_owned(),
            )
        } else {
            let message = format!(
                "the plan has {count} steps after expanding `forEach`; the limit is {STEPS_MAX}: add `maxItems` to run a long list as a batch"
            );
            ("TOO_MANY_STEPS", message)
        };
        findings.add("/steps", code, message);
        return steps;
    }
    let mut expansion = Expansion {
        forms,
        lists: &lists,
        compensated: None,
        remaining_bytes: BYTES_MAX,
        reported,
        findings,
    };
    let mut expanded = Vec::with_capacity(count);
    for step in &steps {
        match lists.get(&step.id) {
            Some(items) => expansion.expand_items(step, items, &mut expanded),
            None => expanded.push(expansion.step(step, step.id.clone(), None)),
        }
        if expansion.remaining_bytes == 0 {
            let message = format!(
                "the plan exceeds {BYTES_MAX} bytes after expanding `forEach`: pass large data by reference"
            );
            expansion
                .findings
                .add(&step.path, "INPUT_TOO_LARGE", message);
            return steps;
        }
    }
    draft::reject_duplicates(&expanded, findings);
    expanded
}

/// Returns the items of a list, or an error message if they are not known at compile time.
pub(super) fn items(forms: BindingForms, list: &ForEach) -> Result<Vec<Value>, String> {
    let bound = binding::find_with_forms(forms, &list.items);
    for bound in &bound {
        match &bound.binding {
            Ok(binding) if binding.is_constant() => {}
            Ok(_) => {
                return Err(
                    "the items must be listed in the draft or come from a parameter: to use a list that a step returns, set \
                     `forEach` to one `$from` reference and add `maxItems`"
                        .to_owned(),
                );
            }
            Err(error) => return Err(error.to_string()),
        }
    }
    let items = binding::resolve_constants(forms, &list.items);
    let kind = text::kind(&items);
    let Value::Array(items) = items else {
        return Err(format!("`forEach` must be a list, not {kind}"));
    };
    Ok(items)
}

struct Expansion<'a> {
    forms: BindingForms,
    lists: &'a BTreeMap<StepId, Vec<Value>>,
    /// Set while expanding a compensation step: the ID of the `forEach` step that it compensates, and the ID of the
    /// matching item step.
    compensated: Option<(StepId, StepId)>,
    /// The remaining size allowance for inputs, in bytes. Zero if the limit is exceeded.
    remaining_bytes: usize,
    reported: &'a mut BTreeSet<String>,
    findings: &'a mut Findings,
}

impl Expansion<'_> {
    fn expand_items(&mut self, step: &DraftStep, items: &[Value], expanded: &mut Vec<DraftStep>) {
        let has_condition = step.when.is_some() || step.control.poll.is_some();
        let schema = Rc::new(if has_condition {
            infer_schema(&items.iter().collect::<Vec<_>>())
        } else {
            Value::Bool(true)
        });
        let max_parallel = step.for_each.as_ref().and_then(|list| list.max_parallel);
        for (index, value) in items.iter().enumerate() {
            let Some(id) = item_id(&step.id, index) else {
                let message = format!(
                    "the step ID is too long once the item index is appended, as in `{}-{index}`: the limit is 64 \
                     characters",
                    step.id
                );
                self.findings
                    .add(format!("{}/id", step.path), "STEP_ID_INVALID", message);
                return;
            };
            let item = ListItem {
                list: step.id.clone(),
                index,
                value: value.clone(),
                schema: Rc::clone(&schema),
            };
            let read_by_condition = if has_condition { json_size(value) } else { 0 };
            self.consume_bytes(read_by_condition);
            let mut one = self.step(step, id, Some(item));
            // An item starts after the item `maxParallel` positions earlier has finished.
            let earlier = max_parallel.and_then(|limit| index.checked_sub(limit));
            if let Some(earlier) = earlier.and_then(|earlier| item_id(&step.id, earlier)) {
                one.after
                    .push((format!("{}/maxParallel", step.path), earlier));
            }
            expanded.push(one);
            if self.remaining_bytes == 0 {
                return;
            }
        }
    }

    /// Returns a copy of `step` whose references to `forEach` steps point to their item steps. If `item` is set,
    /// also substitutes that item into the inputs.
    fn step(&mut self, step: &DraftStep, id: StepId, item: Option<ListItem>) -> DraftStep {
        self.consume_bytes(if item.is_some() {
            json_size(&step.with)
        } else {
            0
        });
        self.compensated = step.compensates.clone().and_then(|list| {
            let compensated_id = item_id(&list, item.as_ref()?.index)?;
            Some((list, compensated_id))
        });
        let base = format!("{}/with", step.path);
        let with = binding::substitute(self.forms, &step.with, |path, binding| {
            let path = format!("{base}{path}");
            match binding {
                Binding::Value(reference) => self.value(&path, reference, item.as_ref()),
                Binding::Text(text) => Some(self.text(&path, text, item.as_ref())),
                Binding::First(_) => binding.redirect(|it| self.redirect(&path, it)),
                Binding::Literal(_) | Binding::Secret(_) => None,
            }
        });
        let compensated_id = self
            .compensated
            .take()
            .map(|(_, compensated_id)| compensated_id);
        let mut for_each = if item.is_none() {
            step.for_each.clone()
        } else {
            None
        };
        if let Some(list) = &mut for_each
            && let Some(source) = crate::batch::source(&list.items)
        {
            list.items = self
                .redirect(&format!("{}/forEach", step.path), &source)
                .unwrap_or(source)
                .input();
        }
        DraftStep {
            id,
            compensates: compensated_id.or_else(|| step.compensates.clone()),
            needs: self.expand_ids(&step.needs),
            after: self.expand_ids(&step.after),
            for_each,
            item,
            with,
            ..step.clone()
        }
    }

    fn consume_bytes(&mut self, bytes: usize) {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(bytes);
    }

    /// Replaces the ID of each `forEach` step with the IDs of its item steps.
    fn expand_ids(&mut self, named: &[(String, StepId)]) -> Vec<(String, StepId)> {
        let mut each = Vec::new();
        for (path, id) in named {
            match self.lists.get(id) {
                Some(items) => {
                    self.consume_bytes(items.len() * id.as_str().len());
                    let ids = (0..items.len()).filter_map(|index| item_id(id, index));
                    each.extend(ids.map(|id| (path.clone(), id)));
                }
                None => each.push((path.clone(), id.clone())),
            }
        }
        each
    }

    fn value(
        &mut self,
        path: &str,
        reference: &Reference,
        item: Option<&ListItem>,
    ) -> Option<Value> {
        match &reference.target {
            ReferenceTarget::Item(pointer) => {
                let value = self.item(path, pointer, reference, item?)?;
                self.consume_bytes(json_size(value));
                (self.remaining_bytes > 0).then(|| escape_data(value))
            }
            ReferenceTarget::Output {
                step,
                part,
                pointer,
            } if pointer.is_empty() && !self.is_compensated(step) => {
                let items = self.lists.get(step)?;
                self.consume_bytes(items.len() * REFERENCE_BYTES);
                let ids = (0..items.len()).filter_map(|index| item_id(step, index));
                let outputs = ids.map(|step| {
                    let target = ReferenceTarget::Output {
                        step,
                        part: *part,
                        pointer: String::new(),
                    };
                    Reference {
                        target,
                        default: reference.default.clone(),
                    }
                    .input()
                });
                (self.remaining_bytes > 0).then(|| Value::Array(outputs.collect()))
            }
            ReferenceTarget::Output { .. } => Some(self.redirect(path, reference)?.input()),
            ReferenceTarget::Param(_) => None,
        }
    }

    fn text(&mut self, path: &str, text: &text::Template, item: Option<&ListItem>) -> Value {
        let text = text.redirect(|reference| self.redirect(path, reference));
        let filled = text.substitute(|reference| {
            let ReferenceTarget::Item(pointer) = &reference.target else {
                return None;
            };
            let item = item?;
            let value = self.item(path, pointer, reference, item)?;
            match text::format_or_default(value, reference.default.as_ref()) {
                Ok(formatted) => {
                    self.consume_bytes(formatted.len());
                    (self.remaining_bytes > 0).then_some(formatted)
                }
                Err(found) => {
                    let message = format!(
                        "the item of `{}-{}` has {found} at `{pointer}`, but `$text` accepts only strings, \
                         numbers and booleans",
                        item.list, item.index
                    );
                    self.add_finding(path, "BINDING_TYPE", message);
                    None
                }
            }
        });
        filled.input()
    }

    fn item<'v>(
        &mut self,
        path: &str,
        pointer: &str,
        reference: &'v Reference,
        item: &'v ListItem,
    ) -> Option<&'v Value> {
        let value = item.value.pointer(pointer).or(reference.default.as_ref());
        if value.is_none() {
            let message = format!(
                "the item of `{}-{}` has no value at `{pointer}`",
                item.list, item.index
            );
            self.add_finding(path, "ITEM_MISSING", message);
        }
        value
    }

    /// Redirects a reference to the item's step: `/steps/refund/output/0/id` becomes `/steps/refund-0/output/id`.
    fn redirect(&mut self, path: &str, reference: &Reference) -> Option<Reference> {
        let ReferenceTarget::Output {
            step,
            part,
            pointer,
        } = &reference.target
        else {
            return None;
        };
        if let Some((_, compensated_id)) =
            self.compensated.as_ref().filter(|(list, _)| list == step)
        {
            return Some(Reference {
                target: ReferenceTarget::Output {
                    step: compensated_id.clone(),
                    part: *part,
                    pointer: pointer.clone(),
                },
                default: reference.default.clone(),
            });
        }
        let count = self.lists.get(step)?.len();
        let mut tokens = pointer.splitn(3, '/').skip(1);
        let index = tokens.next();
        let rest = tokens.next();
        let index = index.and_then(|index| index.parse::<usize>().ok());
        let Some(id) = index
            .filter(|index| *index < count)
            .and_then(|index| item_id(step, index))
        else {
            let message = format!(
                "`{step}` expands to one step for each of {count} items: reference an output by index, such \
                 as `/steps/{step}/output/0`"
            );
            self.add_finding(path, "BINDING_UNKNOWN_OUTPUT", message);
            return None;
        };
        Some(Reference {
            target: ReferenceTarget::Output {
                step: id,
                part: *part,
                pointer: rest.map_or_else(String::new, |rest| format!("/{rest}")),
            },
            default: reference.default.clone(),
        })
    }

    /// Returns whether the current step compensates an item of `list`. If so, a reference to `list` resolves to
    /// that item's step.
    fn is_compensated(&self, list: &StepId) -> bool {
        self.compensated
            .as_ref()
            .is_some_and(|(compensated_id, _)| compensated_id == list)
    }

    fn add_finding(&mut self, path: &str, code: &str, message: String) {
        self.findings.add(path, code, message);
        self.reported.insert(path.to_owned());
    }
}

/// Infers a schema from the given values.
pub(super) fn infer_schema(values: &[&Value]) -> Value {
    let mut types = BTreeSet::new();
    let mut fields: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    let mut items = Vec::new();
    for value in values {
        types.insert(schema::type_of(value));
        match value {
            Value::Object(of) => {
                for (name, value) in of {
                    fields.entry(name).or_default().push(value);
                }
            }
            Value::Array(of) => items.extend(of),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    let fields = fields.into_iter();
    let fields: Map<String, Value> = fields
        .map(|(name, values)| (name.to_owned(), infer_schema(&values)))
        .collect();
    let items = if items.is_empty() {
        Value::Bool(true)
    } else {
        infer_schema(&items)
    };
    json!({ "type": types, "properties": fields, "items": items })
}

/// Findings for item steps. A finding shared by all items is reported once. Any other finding lists the affected
/// items.
#[derive(Default)]
pub(super) struct ItemFindings<'a>(BTreeMap<(&'a StepId, Finding), Vec<usize>>);

impl<'a> ItemFindings<'a> {
    pub(super) fn add(&mut self, item: &'a ListItem, check: impl FnOnce(&mut Findings)) {
        let mut found = Findings::default();
        check(&mut found);
        for found in found.into_sorted() {
            let indexes = self.0.entry((&item.list, found)).or_default();
            indexes.push(item.index);
        }
    }

    pub(super) fn report(self, steps: &[DraftStep], findings: &mut Findings) {
        let count = |list: &StepId| {
            let items = steps.iter().filter_map(|step| step.item.as_ref());
            items.filter(|item| item.list == *list).count()
        };
        for (
            (
                list,
                Finding {
                    path,
                    code,
                    message,
                },
            ),
            indexes,
        ) in self.0
        {
            let message = if indexes.len() == count(list) {
                message
            } else {
                let named = indexes.iter().take(LISTED_STEPS_MAX);
                let named: Vec<String> = named.map(|index| format!("`{list}-{index}`")).collect();
                let more = match indexes.len().saturating_sub(LISTED_STEPS_MAX) {
                    0 => String::new(),
                    more => format!(" and {more} more"),
                };
                format!("{message} (in {}{more})", named.join(", "))
            };
            findings.add(path, &code, message);
        }
    }
}
