//! Bindings: placeholders in a step's inputs that are replaced with values.
//!
//! * `{"$from": "/steps/<id>/output/<pointer>"}`: part of another step's output
//! * `{"$param": "/<pointer>"}`: a playbook parameter
//! * `{"$item": "/<pointer>"}`: the current item of a step with `forEach`
//! * `{"$text": "Dear {{/steps/<id>/output/<pointer>}}"}`: a string template, see [`text`]
//! * `{"$literal": …}`: plain data, regardless of its field names
//! * `{"$secret": "<name>"}`: a secret
//!
//! `$from`, `$param` and `$item` accept a sibling `default` field, which is used when the value is missing.
//!
//! Secrets are never resolved here. Only the name is sent to the worker, which has the value, so secrets never
//! enter the log.
//!
//! * [`resolution`]: resolves a step's inputs once the outputs are known
//! * [`size`]: estimates the size of a value

pub mod resolution;
pub mod size;
pub mod text;

use contracts::ids::StepId;
use serde_json::{Map, Value, json};

use self::text::Template;
pub use self::{
    resolution::{ResolveError, StepResult, resolve},
    size::{json_size, memory_size},
};
use crate::schema::join;

/// A parsed binding.
#[derive(Debug, Clone, PartialEq)]
pub enum Binding {
    Value(Reference),
    Text(Template),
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
    /// A JSON pointer into another step's output.
    Output { step: StepId, pointer: String },
    /// A JSON pointer into the playbook's parameters.
    Param(String),
    /// A JSON pointer into the step's `forEach` item.
    Item(String),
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

/// The binding forms that the parser accepts. Replay uses `Legacy` for events written under version 1 of the rules,
/// so that a rejected draft is rejected again for the same reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BindingForms {
    /// Version 1 of the rules: `$from`, `$param` and `$secret`, without defaults.
    Legacy,
    /// Version 2 of the rules and later.
    #[default]
    All,
}

const BINDING_KEYS: [&str; 6] = ["$from", "$item", "$literal", "$param", "$secret", "$text"];

impl Binding {
    /// Returns the references in this binding.
    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        let (value, text) = match self {
            Self::Value(reference) => (Some(reference), None),
            Self::Text(text) => (None, Some(text)),
            Self::Literal(_) | Self::Secret(_) => (None, None),
        };
        let in_text = text.into_iter().flat_map(Template::references);
        value.into_iter().chain(in_text)
    }

    /// Returns whether the binding is a constant.
    pub fn is_constant(&self) -> bool {
        match self {
            Self::Literal(_) => true,
            Self::Text(text) => text.references().next().is_none(),
            Self::Value(_) | Self::Secret(_) => false,
        }
    }

    /// Returns the binding's value if it is a constant.
    fn constant_value(&self) -> Option<Value> {
        match self {
            Self::Literal(value) => Some(value.clone()),
            Self::Text(text) => text.rendered().map(Value::String),
            Self::Value(_) | Self::Secret(_) => None,
        }
    }
}

/// Returns every binding in `value`, in document order.
pub fn find(value: &Value) -> Vec<LocatedBinding> {
    find_with_forms(BindingForms::All, value)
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
    Some(read(forms, key, fields))
}

fn read(
    forms: BindingForms,
    key: &str,
    fields: &Map<String, Value>,
) -> Result<Binding, MalformedBinding> {
    let malformed = |text: String| Err(MalformedBinding(text));
    let allows_default = forms == BindingForms::All && matches!(key, "$from" | "$item" | "$param");
    let default = fields.get("default").filter(|_| allows_default);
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
    if forms == BindingForms::All && !BINDING_KEYS.contains(&key) {
        return malformed(format!(
            "unknown binding `{key}`: use `$from`, `$param`, `$item`, `$text` or `$secret`, or wrap plain \
             data in `$literal`"
        ));
    }
    let value = fields.get(key);
    if let ("$literal", BindingForms::All, Some(value)) = (key, forms, value) {
        return literal(value);
    }
    let Some(Value::String(target)) = value else {
        return malformed(format!("`{key}` must be a string"));
    };
    match (key, forms) {
        ("$from", _) => match parse_from(target) {
            Some(target_location) => reference(target_location),
            None => malformed(format!(
                "invalid reference `{target}`: expected `/steps/<id>/output` or `/steps/<id>/output/<pointer>`"
            )),
        },
        ("$param", _) if target.is_empty() || target.starts_with('/') => {
            reference(ReferenceTarget::Param(target.clone()))
        }
        ("$item", BindingForms::All) if target.is_empty() || target.starts_with('/') => {
            reference(ReferenceTarget::Item(target.clone()))
        }
        ("$param", _) | ("$item", BindingForms::All) => malformed(format!(
            "invalid JSON pointer `{target}`: expected a path such as `/orderId`"
        )),
        ("$secret", _) if !target.is_empty() && target.len() <= 128 => {
            Ok(Binding::Secret(target.clone()))
        }
        ("$secret", _) => malformed("a secret name must be 1 to 128 bytes long".to_owned()),
        ("$text", BindingForms::All) => Template::parse(target).map(Binding::Text),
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
    let pointer = rest.strip_prefix("output")?;
    (pointer.is_empty() || pointer.starts_with('/')).then_some(())?;
    Some(ReferenceTarget::Output {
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
                Some(Err(_)) if forms == BindingForms::All => return value.clone(),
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
