//! Inputs that stand for something else than they say:
//!
//! * `{"$from": "/steps/<id>/output/<pointer>"}`: a part of the output of another step
//! * `{"$param": "/<pointer>"}`: a parameter of the playbook
//! * `{"$item": "/<pointer>"}`: the item that a step with `forEach` is for
//! * `{"$text": "Dear {{/steps/<id>/output/<pointer>}}"}`: a text with values in it, see [`text`]
//! * `{"$literal": …}`: plain data, whatever its members are called
//! * `{"$secret": "<name>"}`: a secret
//!
//! `$from`, `$param` and `$item` may have a `default` beside them, for a value that is absent.
//!
//! A secret is never resolved here: its name travels to the worker, which holds the value, so
//! secrets never enter the log.
//!
//! * [`resolving`]: the inputs of a step once the outputs are known
//! * [`size`]: how much a value takes

use contracts::ids::StepId;
use serde_json::{Map, Value, json};

use crate::schema::join;

pub mod resolving;
pub mod size;
pub mod text;

pub use resolving::{Given, Unresolved, resolve};
pub use size::{size, weight};
use text::Template;

/// The meaning of an input.
#[derive(Debug, Clone, PartialEq)]
pub enum Binding {
    Value(Reference),
    Text(Template),
    /// Plain data as it stands.
    Literal(Value),
    /// A secret, by name.
    Secret(String),
}

/// A value from elsewhere.
#[derive(Debug, Clone, PartialEq)]
pub struct Reference {
    pub place: Place,
    /// Stands for a value that is absent.
    pub default: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// The output of another step, from this JSON pointer on.
    Output { step: StepId, pointer: String },
    /// The parameters of the playbook, from this JSON pointer on.
    Param(String),
    /// The item that the step is for, from this JSON pointer on.
    Item(String),
}

/// A binding found in a value, with its place.
#[derive(Debug, Clone, PartialEq)]
pub struct Bound {
    /// JSON pointer to the binding.
    pub path: String,
    pub binding: Result<Binding, Malformed>,
}

/// An object that looks like a binding but is not a valid one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

/// The bindings that are understood. Replay keeps the older set, so that a draft that was refused
/// once is refused again for the same reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Forms {
    /// Rules 1: `$from`, `$param` and `$secret`, without defaults.
    First,
    /// Rules 2 and later.
    #[default]
    All,
}

const KNOWN: [&str; 6] = ["$from", "$item", "$literal", "$param", "$secret", "$text"];

impl Binding {
    /// The values from elsewhere that it takes.
    pub fn references(&self) -> impl Iterator<Item = &Reference> {
        let (value, text) = match self {
            Self::Value(reference) => (Some(reference), None),
            Self::Text(text) => (None, Some(text)),
            Self::Literal(_) | Self::Secret(_) => (None, None),
        };
        let in_text = text.into_iter().flat_map(Template::references);
        value.into_iter().chain(in_text)
    }

    /// Returns whether it stands for the same whatever happens.
    pub fn is_known(&self) -> bool {
        match self {
            Self::Literal(_) => true,
            Self::Text(text) => text.references().next().is_none(),
            Self::Value(_) | Self::Secret(_) => false,
        }
    }

    /// The value that it stands for, if that depends on nothing else.
    fn known(&self) -> Option<Value> {
        match self {
            Self::Literal(value) => Some(value.clone()),
            Self::Text(text) => text.settled().map(Value::String),
            Self::Value(_) | Self::Secret(_) => None,
        }
    }
}

/// Every binding in `value`, in document order.
pub fn find(value: &Value) -> Vec<Bound> {
    find_in(Forms::All, value)
}

/// Finds bindings like [`find`], but understands only those of `forms`.
pub fn find_in(forms: Forms, value: &Value) -> Vec<Bound> {
    let mut found = Vec::new();
    // Building the pointers is most of the work, and large inputs rarely contain a binding.
    if holds_reference(value) {
        collect(forms, value, "", &mut found);
    }
    found
}

fn collect(forms: Forms, value: &Value, path: &str, found: &mut Vec<Bound>) {
    match value {
        Value::Object(members) => match parse(forms, members) {
            Some(binding) => found.push(Bound {
                path: path.to_owned(),
                binding,
            }),
            None => {
                for (key, item) in members {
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

/// Returns `None` if the object is plain data.
fn parse(forms: Forms, members: &Map<String, Value>) -> Option<Result<Binding, Malformed>> {
    // The alphabetically first key is used, so the order of members has no effect.
    let key = members.keys().filter(|key| key.starts_with('$')).min()?;
    Some(read(forms, key, members))
}

fn read(forms: Forms, key: &str, members: &Map<String, Value>) -> Result<Binding, Malformed> {
    let malformed = |text: String| Err(Malformed(text));
    let may_be_absent = forms == Forms::All && matches!(key, "$from" | "$item" | "$param");
    let default = members.get("default").filter(|_| may_be_absent);
    if members.len() > 1 + usize::from(default.is_some()) {
        return malformed(format!(
            "a binding stands alone: `{key}` has other members beside it"
        ));
    }
    if default.is_some_and(holds_reference) {
        return malformed(
            "a default is plain data: no member in it begins with `$`, so write another one"
                .to_owned(),
        );
    }
    let reference = |place| {
        Ok(Binding::Value(Reference {
            place,
            default: default.cloned(),
        }))
    };
    if forms == Forms::All && !KNOWN.contains(&key) {
        return malformed(format!(
            "`{key}` is unknown: use `$from`, `$param`, `$item`, `$text` or `$secret`, or put plain data into `$literal`"
        ));
    }
    let value = members.get(key);
    if let ("$literal", Forms::All, Some(value)) = (key, forms, value) {
        return literal(value);
    }
    let Some(Value::String(target)) = value else {
        return malformed(format!("`{key}` takes a text"));
    };
    match (key, forms) {
        ("$from", _) => match parse_from(target) {
            Some(place) => reference(place),
            None => malformed(format!(
                "`{target}` is not `/steps/<id>/output` or a pointer below it"
            )),
        },
        ("$param", _) if target.is_empty() || target.starts_with('/') => {
            reference(Place::Param(target.clone()))
        }
        ("$item", Forms::All) if target.is_empty() || target.starts_with('/') => {
            reference(Place::Item(target.clone()))
        }
        ("$param", _) | ("$item", Forms::All) => malformed(format!(
            "`{target}` is not a JSON pointer such as `/orderId`"
        )),
        ("$secret", _) if !target.is_empty() && target.len() <= 128 => {
            Ok(Binding::Secret(target.clone()))
        }
        ("$secret", _) => malformed("a secret has a name of 1 to 128 bytes".to_owned()),
        ("$text", Forms::All) => Template::parse(target).map(Binding::Text),
        (other, _) => malformed(format!(
            "`{other}` is unknown: use `$from`, `$param` or `$secret`"
        )),
    }
}

/// Reads plain data. A worker cannot tell a secret that the plan names from data that look the
/// same, and policy would not know that the step is given one.
fn literal(value: &Value) -> Result<Binding, Malformed> {
    if holds_secret(value) {
        return Err(Malformed(
            "a member `$secret` cannot be plain data: the worker would put a secret there"
                .to_owned(),
        ));
    }
    Ok(Binding::Literal(value.clone()))
}

fn parse_from(target: &str) -> Option<Place> {
    let (step, rest) = target.strip_prefix("/steps/")?.split_once('/')?;
    let pointer = rest.strip_prefix("output")?;
    (pointer.is_empty() || pointer.starts_with('/')).then_some(())?;
    Some(Place::Output {
        step: step.parse().ok()?,
        pointer: pointer.to_owned(),
    })
}

/// Replaces each binding in `value` by the result of `replace`, which gets the binding and the
/// pointer to it. A binding stays as it is if `replace` returns `None`.
pub fn substitute(
    forms: Forms,
    value: &Value,
    mut replace: impl FnMut(&str, &Binding) -> Option<Value>,
) -> Value {
    if !holds_reference(value) {
        return value.clone();
    }
    rewrite(forms, value, "", &mut replace)
}

fn rewrite(
    forms: Forms,
    value: &Value,
    path: &str,
    replace: &mut impl FnMut(&str, &Binding) -> Option<Value>,
) -> Value {
    match value {
        Value::Object(members) => {
            match parse(forms, members) {
                Some(Ok(binding)) => {
                    return replace(path, &binding).unwrap_or_else(|| value.clone());
                }
                // Its content cannot be told from plain data.
                Some(Err(_)) if forms == Forms::All => return value.clone(),
                Some(Err(_)) | None => {}
            }
            let rewritten = members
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

/// Returns `value` with everything filled in that depends on nothing else. Plain data that look like
/// a binding then cannot be told from one, so nobody may look for bindings in the result.
pub fn known_part(forms: Forms, value: &Value) -> Value {
    substitute(forms, value, |_, binding| binding.known())
}

/// Returns the shortest form of `value` that means the same. Only data that look like a binding
/// stay in their `$literal`, and only texts that take outputs in their `$text`.
pub fn settled(forms: Forms, value: &Value) -> Value {
    substitute(forms, value, |_, binding| {
        binding.known().filter(|known| !holds_reference(known))
    })
}

/// Writes plain data so that no binding is found in them.
pub fn plain(value: &Value) -> Value {
    if holds_reference(value) {
        json!({ "$literal": value })
    } else {
        value.clone()
    }
}

/// Returns whether a member begins with `$`, at any depth.
fn holds_reference(value: &Value) -> bool {
    any_member(value, &|name| name.starts_with('$'))
}

/// Returns whether a field is named `$secret`, at any depth.
pub(crate) fn holds_secret(value: &Value) -> bool {
    any_member(value, &|name| name == "$secret")
}

fn any_member(value: &Value, is_it: &impl Fn(&str) -> bool) -> bool {
    match value {
        Value::Object(members) => members
            .iter()
            .any(|(name, item)| is_it(name) || any_member(item, is_it)),
        Value::Array(items) => items.iter().any(|item| any_member(item, is_it)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
