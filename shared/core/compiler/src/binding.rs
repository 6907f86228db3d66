//! Bindings: placeholders in a step's inputs that are replaced with values.
//!
//! * `{"$from": "/steps/<id>/output/<pointer>"}`: part of another step's output
//! * `{"$from": "/steps/<id>/status"}` or `…/error/<pointer>`: how another step ended
//! * `{"$first": [{"$from": …}, …]}`: the first of these references that has a value
//! * `{"$param": "/<pointer>"}`: a playbook parameter
//! * `{"$item": "/<pointer>"}`: the current item of a step with `forEach`
//! * `{"$text": "Dear {{/steps/<id>/output/<pointer>}}"}`: a string template, see [`text`]
//! * `{"$literal": …}`: plain data, regardless of its field names
//! * `{"$secret": "<name>"}`: a secret
//!
//! `$from`, `$first`, `$param` and `$item` accept a sibling `default` field, which is used when the value is missing.
//!
//! Secrets are never resolved here. Only the name is sent to the worker, which has the value, so secrets never
//! enter the log.
//!
//! * [`resolution`]: resolves a step's inputs once the outputs are known
//! * [`size`]: estimates the size of a value

pub mod resolution;
pub mod size;
pub mod text;

use std::{collections::BTreeSet, sync::LazyLock};

use contracts::{ids::StepId, plan::PlanStep, pointer::join};
use serde_json::{Map, Value, json};

use self::text::Template;
pub use self::{
    resolution::{ResolveError, StepResult, resolve},
    size::{json_size, memory_size},
};
pub use crate::rules::BindingForms;

/// A parsed binding.
#[derive(Debug, Clone, PartialEq)]
pub enum Binding {
    Value(Reference),
    Text(Template),
    /// The first reference that has a value. Only the last one can have a default.
    First(Vec<Reference>),
    /// Plain data, used verbatim.
    Literal(Value),
    /// A secret, by name.
    Secret(String),
}

/// A reference to a step output, a parameter or a list item.
#[derive(Debug, Clone, PartialEq)]
pub struct Reference {
    pub target: ReferenceTarget,
    /// The fallback for a missing value.
    pub default: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReferenceTarget {
    /// A JSON pointer into another step's output, or into another part of its result.
    Output {
        step: StepId,
        part: ResultPart,
        pointer: String,
    },
    /// A JSON pointer into the playbook's parameters.
    Param(String),
    /// A JSON pointer into the step's `forEach` item.
    Item(String),
}

/// The part of a step's result that a reference or a condition reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResultPart {
    Output,
    /// One of [`ResultPart::STATUSES`].
    Status,
    /// The `code` and `message` of a failed step.
    Error,
}

impl ResultPart {
    pub const STATUSES: [&str; 3] = ["completed", "failed", "skipped"];

    pub fn parse(name: &str) -> Option<Self> {
        [Self::Output, Self::Status, Self::Error]
            .into_iter()
            .find(|it| it.as_str() == name)
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Output => "output",
            Self::Status => "status",
            Self::Error => "error",
        }
    }

    /// Returns the part's schema, given the schema of the step's output.
    pub(crate) fn schema(self, output: &Value) -> &Value {
        static STATUS: LazyLock<Value> = LazyLock::new(|| json!({ "type": "string" }));
        static ERROR: LazyLock<Value> = LazyLock::new(
            || json!({ "type": "object", "properties": { "code": *STATUS, "message": *STATUS }, "additionalProperties": false }),
        );
        match self {
            Self::Output => output,
            Self::Status => &STATUS,
            Self::Error => &ERROR,
        }
    }
}

impl Reference {
    /// Returns the step that the reference reads, and which part of its result.
    pub const fn step(&self) -> Option<(&StepId, ResultPart)> {
        match &self.target {
            ReferenceTarget::Output { step, part, .. } => Some((step, *part)),
            ReferenceTarget::Param(_) | ReferenceTarget::Item(_) => None,
        }
    }

    /// Returns the reference as it is written in a step's inputs.
    pub(crate) fn input(&self) -> Value {
        let (key, target) = match &self.target {
            ReferenceTarget::Output {
                step,
                part,
                pointer,
            } => ("$from", format!("/steps/{step}/{}{pointer}", part.as_str())),
            ReferenceTarget::Param(pointer) => ("$param", pointer.clone()),
            ReferenceTarget::Item(pointer) => ("$item", pointer.clone()),
        };
        let default = self.default.clone().map(|it| ("default", it));
        [(key, Value::String(target))]
            .into_iter()
            .chain(default)
            .collect()
    }
}

/// A binding and its location in the enclosing value.
#[derive(Debug, Clone, PartialEq)]
pub struct LocatedBinding {
    /// JSON pointer to the binding.
    pub path: String,
    pub binding: Result<Binding, MalformedBinding>,
}

/// An object that looks like a binding but is not a valid one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MalformedBinding(String);

const BINDING_KEYS: [&str; 6] = ["$from", "$item", "$literal", "$param", "$secret", "$text"];

impl Binding {
    /// Returns the references in this binding.
    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        let (values, text) = match self {
            Self::Value(reference) => (std::slice::from_ref(reference), None),
            Self::First(references) => (references.as_slice(), None),
            Self::Text(text) => ([].as_slice(), Some(text)),
            Self::Literal(_) | Self::Secret(_) => ([].as_slice(), None),
        };
        values
            .iter()
            .chain(text.into_iter().flat_map(Template::references))
    }

    /// Returns the steps that must have completed for the binding to have a value.
    pub fn required_steps(&self) -> impl Iterator<Item = &StepId> {
        let required = self
            .references()
            .filter(move |it| it.default.is_none() && !matches!(self, Self::First(_)));
        required
            .filter_map(Reference::step)
            .filter(|it| it.1 == ResultPart::Output)
            .map(|it| it.0)
    }

    /// Returns the binding as a step input, with each reference for which `replace` returns a new one replaced.
    pub(crate) fn redirect(
        &self,
        mut replace: impl FnMut(&Reference) -> Option<Reference>,
    ) -> Option<Value> {
        match self {
            Self::Value(reference) => Some(replace(reference)?.input()),
            Self::Text(text) => Some(text.redirect(replace).input()),
            Self::First(references) => {
                let inputs = references
                    .iter()
                    .map(|it| replace(it).as_ref().unwrap_or(it).input());
                Some(json!({ "$first": inputs.collect::<Value>() }))
            }
            Self::Literal(_) | Self::Secret(_) => None,
        }
    }

    /// Returns whether the binding is a constant.
    pub fn is_constant(&self) -> bool {
        match self {
            Self::Literal(_) => true,
            Self::Text(text) => text.references().next().is_none(),
            Self::Value(_) | Self::First(_) | Self::Secret(_) => false,
        }
    }

    /// Returns the binding's value if it is a constant.
    fn constant_value(&self) -> Option<Value> {
        match self {
            Self::Literal(value) => Some(value.clone()),
            Self::Text(text) => text.rendered().map(Value::String),
            Self::Value(_) | Self::First(_) | Self::Secret(_) => None,
        }
    }
}

/// Returns every binding in `value`, in document order.
pub fn find(value: &Value) -> Vec<LocatedBinding> {
    find_with_forms(BindingForms::All, value)
}

/// Returns the steps whose results a step's inputs reference directly. For a batch, this includes the source of its list.
pub fn sources(step: &PlanStep) -> BTreeSet<StepId> {
    references(step)
        .iter()
        .filter_map(Reference::step)
        .map(|(id, _)| id.clone())
        .collect()
}

/// Returns the references in a step's inputs and list.
pub fn references(step: &PlanStep) -> Vec<Reference> {
    let bound = find(&step.with);
    let list = step
        .batch
        .as_ref()
        .and_then(|it| crate::batch::source(&it.items));
    let references = bound
        .iter()
        .flat_map(|it| &it.binding)
        .flat_map(Binding::references)
        .chain(&list);
    references.cloned().collect()
}

/// Like [`find`], but recognizes only the given `forms`.
pub fn find_with_forms(forms: BindingForms, value: &Value) -> Vec<LocatedBinding> {
    let mut found = Vec::new();
    // Skip the search if there is no binding. Building JSON pointers is expensive, and large inputs rarely contain
    // a binding.
    if contains_reference(value) {
        collect(forms, value, "", &mut found);
    }
    found
}

fn collect(forms: BindingForms, value: &Value, path: &str, found: &mut Vec<LocatedBinding>) {
    match value {
        Value::Object(fields) => match parse(forms, fields) {
            Some(binding) => found.push(LocatedBinding {
                path: path.to_owned(),
                binding,
            }),
            None => {
                for (key, item) in fields {
                    collect(forms, item, &join(path, key), found);
                }
            }
        },
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                collect(forms, item, &join(path, &index.to_string()), found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Parses an object as a binding. Returns `None` if the object is plain data.
fn parse(
    forms: BindingForms,
    fields: &Map<String, Value>,
) -> Option<Result<Binding, MalformedBinding>> {
    // Use the alphabetically first key, so that the result does not depend on field order.
    let key = fields.keys().filter(|key| key.starts_with('$')).min()?;
    if key == "$first" && forms == BindingForms::All {
        return Some(read_first(fields));
    }
    let binding = read(forms, key, fields);
    let reads_outcome = || {
        binding
            .iter()
            .flat_map(Binding::references)
            .filter_map(Reference::step)
            .any(|it| it.1 != ResultPart::Output)
    };
    if forms != BindingForms::All && reads_outcome() {
        return Some(Err(MalformedBinding(
            "only the output of a step can be referenced".to_owned(),
        )));
    }
    Some(binding)
}

fn read_first(fields: &Map<String, Value>) -> Result<Binding, MalformedBinding> {
    let invalid = || {
        MalformedBinding("`$first` must be a list of `{\"$from\": …}` references, with at most one `default` beside the list".to_owned())
    };
    let default = fields.get("default");
    let list = fields.get("$first").and_then(Value::as_array);
    let list = list
        .filter(|it| !it.is_empty() && fields.len() == 1 + usize::from(default.is_some()))
        .ok_or_else(invalid)?;
    let mut references = Vec::new();
    for (number, entry) in (1..).zip(list) {
        let mut entry = entry
            .as_object()
            .filter(|it| it.contains_key("$from"))
            .ok_or_else(invalid)?
            .clone();
        let is_last = number == list.len();
        if entry.contains_key("default") && (!is_last || default.is_some()) {
            return Err(invalid());
        }
        if is_last && let Some(default) = default {
            entry.insert("default".to_owned(), default.clone());
        }
        references.extend(
            read(BindingForms::All, "$from", &entry)?
                .references()
                .cloned(),
        );
    }
    Ok(Binding::First(references))
}

fn read(
    forms: BindingForms,
    key: &str,
    fields: &Map<String, Value>,
) -> Result<Binding, MalformedBinding> {
    let malformed = |text: String| Err(MalformedBinding(text));
    let is_extended = forms != BindingForms::Legacy;
    let allows_default = is_extended && matches!(key, "$from" | "$item" | "$param");
    let default = if allows_default {
        fields.get("default")
    } else {
        None
    };
    if fields.len() > 1 + usize::from(default.is_some()) {
        return malformed(format!(
            "`{key}` cannot be combined with other fields in the same object"
        ));
    }
    if default.is_some_and(contains_reference) {
        return malformed(
            "a default must be plain data: its field names cannot start with `$`".to_owned(),
        );
    }
    let reference = |target_location| {
        Ok(Binding::Value(Reference {
            target: target_location,
            default: default.cloned(),
        }))
    };
    if is_extended && !BINDING_KEYS.contains(&key) {
        return malformed(format!(
            "unknown binding `{key}`: use `$from`, `$first`, `$param`, `$item`, `$text` or `$secret`, or wrap plain \
             data in `$literal`"
        ));
    }
    let value = fields.get(key);
    if key == "$literal"
        && is_extended
        && let Some(value) = value
    {
        return literal(value);
    }
    let Some(Value::String(target)) = value else {
        return malformed(format!("`{key}` must be a string"));
    };
    match (key, is_extended) {
        ("$from", _) => match parse_from(target) {
            Some(target_location) => reference(target_location),
            None => malformed(format!(
                "invalid reference `{target}`: expected `/steps/<id>/output` or `/steps/<id>/output/<pointer>`"
            )),
        },
        ("$param", _) if target.is_empty() || target.starts_with('/') => {
            reference(ReferenceTarget::Param(target.clone()))
        }
        ("$item", true) if target.is_empty() || target.starts_with('/') => {
            reference(ReferenceTarget::Item(target.clone()))
        }
        ("$param", _) | ("$item", true) => malformed(format!(
            "invalid JSON pointer `{target}`: expected a path such as `/orderId`"
        )),
        ("$secret", _) if !target.is_empty() && target.len() <= 128 => {
            Ok(Binding::Secret(target.clone()))
        }
        ("$secret", _) => malformed("a secret name must be 1 to 128 bytes long".to_owned()),
        ("$text", true) => Template::parse(target).map(Binding::Text),
        (other, _) => malformed(format!(
            "unknown binding `{other}`: use `$from`, `$param` or `$secret`"
        )),
    }
}

/// Parses a `$literal`, rejecting any `$secret` field in it. A worker cannot distinguish such data from a real
/// secret reference, and policy would not know that the step receives a secret.
fn literal(value: &Value) -> Result<Binding, MalformedBinding> {
    if contains_secret(value) {
        return Err(MalformedBinding(
            "plain data cannot contain a `$secret` field: the worker would replace it with a secret"
                .to_owned(),
        ));
    }
    Ok(Binding::Literal(value.clone()))
}

fn parse_from(target: &str) -> Option<ReferenceTarget> {
    let (step, rest) = target.strip_prefix("/steps/")?.split_once('/')?;
    let (part, pointer) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    Some(ReferenceTarget::Output {
        part: ResultPart::parse(part)?,
        step: step.parse().ok()?,
        pointer: pointer.to_owned(),
    })
}

/// Replaces each binding in `value` with the result of `replace`, which receives the binding and its pointer. The
/// binding is kept if `replace` returns `None`.
pub fn substitute(
    forms: BindingForms,
    value: &Value,
    mut replace: impl FnMut(&str, &Binding) -> Option<Value>,
) -> Value {
    if !contains_reference(value) {
        return value.clone();
    }
    rewrite(forms, value, "", &mut replace)
}

fn rewrite(
    forms: BindingForms,
    value: &Value,
    path: &str,
    replace: &mut impl FnMut(&str, &Binding) -> Option<Value>,
) -> Value {
    match value {
        Value::Object(fields) => {
            match parse(forms, fields) {
                Some(Ok(binding)) => {
                    return replace(path, &binding).unwrap_or_else(|| value.clone());
                }
                // The content of a malformed binding is indistinguishable from plain data, so do not descend into
                // it.
                Some(Err(_)) if forms != BindingForms::Legacy => return value.clone(),
                Some(Err(_)) | None => {}
            }
            let rewritten = fields
                .iter()
                .map(|(key, item)| (key.clone(), rewrite(forms, item, &join(path, key), replace)));
            Value::Object(rewritten.collect())
        }
        Value::Array(items) => {
            let rewritten = items.iter().enumerate().map(|(index, item)| {
                rewrite(forms, item, &join(path, &index.to_string()), replace)
            });
            Value::Array(rewritten.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Returns `value` with all constant bindings replaced by their values. Callers must not search the result for
/// bindings, because unwrapped literals may look like bindings.
pub fn resolve_constants(forms: BindingForms, value: &Value) -> Value {
    substitute(forms, value, |_, binding| binding.constant_value())
}

/// Returns the shortest equivalent form of `value`. `$literal` is kept only around data that looks like a binding,
/// and `$text` only for templates that reference outputs.
pub fn simplify(forms: BindingForms, value: &Value) -> Value {
    substitute(forms, value, |_, binding| {
        binding
            .constant_value()
            .filter(|known| !contains_reference(known))
    })
}

/// Escapes plain data so that no part of it is parsed as a binding.
pub fn escape_data(value: &Value) -> Value {
    if contains_reference(value) {
        json!({ "$literal": value })
    } else {
        value.clone()
    }
}

/// Returns whether any field name starts with `$`, at any depth.
fn contains_reference(value: &Value) -> bool {
    any_field(value, &|name| name.starts_with('$'))
}

/// Returns whether a field is named `$secret`, at any depth.
pub fn contains_secret(value: &Value) -> bool {
    any_field(value, &|name| name == "$secret")
}

fn any_field(value: &Value, predicate: &impl Fn(&str) -> bool) -> bool {
    match value {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, item)| predicate(name) || any_field(item, predicate)),
        Value::Array(items) => items.iter().any(|item| any_field(item, predicate)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
