//! Resolves a step's inputs after the steps that they reference have finished.

use contracts::ids::StepId;
use serde_json::Value;

use super::{
    Binding, Forms, Place, Reference, holds_reference, holds_secret,
    size::{size, weight},
    substitute,
    text::{Template, shown_or},
};
use crate::rules::Rules;

/// Maximum nesting depth of inputs. With the call envelope added, this reaches the depth limit of common JSON
/// parsers.
const DEPTH_MAX: usize = 120;

/// The reason why a binding to an output cannot be resolved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unresolved {
    #[error("{path}: the output of step `{step}` has no value at `{pointer}`")]
    Nothing {
        path: String,
        step: StepId,
        pointer: String,
    },
    /// Rules 1 and 2 reject every output field whose name starts with `$`.
    #[error(
        "{path}: the output of step `{step}` contains a secret or other reference (a field starting with \
         `$`) at or below `{pointer}`; only a plan may contain references"
    )]
    HoldsReference {
        path: String,
        step: StepId,
        pointer: String,
    },
    /// A worker would replace the field with the secret, as if the plan had requested it.
    #[error(
        "{path}: the output of step `{step}` contains a field `$secret` at or below `{pointer}`; only a plan may refer to a secret"
    )]
    HoldsSecret {
        path: String,
        step: StepId,
        pointer: String,
    },
    #[error(
        "{path}: the output of step `{step}` has {found} at `{pointer}`, but `$text` accepts only strings, \
         numbers and booleans"
    )]
    NotForText {
        path: String,
        step: StepId,
        pointer: String,
        found: &'static str,
    },
    #[error("{path}: with this value, the inputs would exceed {limit} bytes")]
    TooLarge { path: String, limit: usize },
    #[error("{path}: with this value, the inputs would use more than {limit} bytes of memory")]
    TooHeavy { path: String, limit: usize },
    #[error("the resolved inputs are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
}

/// The result of a finished step, as seen by later steps.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Given<'a> {
    Output(&'a Value),
    /// The step was skipped. References to it use their default, if they have one.
    Nothing,
}

/// Returns a step's inputs with all output references resolved. Secrets remain references. `given` returns `None`
/// for a step that has not finished.
pub fn resolve<'a>(
    with: &Value,
    given: impl Fn(&StepId) -> Option<Given<'a>>,
) -> Result<Value, Vec<Unresolved>> {
    resolve_by(Rules::NEWEST, with, given)
}

/// Like [`resolve`], under the given rules.
pub fn resolve_by<'a>(
    rules: Rules,
    with: &Value,
    given: impl Fn(&StepId) -> Option<Given<'a>>,
) -> Result<Value, Vec<Unresolved>> {
    let mut resolution = Resolution {
        rules,
        given,
        faults: Vec::new(),
        bytes: 0,
        weighs: 0,
    };
    let resolved = substitute(Forms::All, with, |path, binding| match binding {
        Binding::Value(reference) => resolution.value(path, reference),
        Binding::Text(text) => resolution.text(path, text),
        Binding::Literal(value) => Some(value.clone()),
        Binding::Secret(_) => None,
    });
    let mut faults = resolution.faults;
    if faults.is_empty() && is_deeper(&resolved, DEPTH_MAX) {
        faults.push(Unresolved::TooDeep);
    }
    if faults.is_empty() {
        Ok(resolved)
    } else {
        Err(faults)
    }
}

struct Resolution<F> {
    rules: Rules,
    given: F,
    faults: Vec<Unresolved>,
    /// The total size of the values resolved so far.
    bytes: usize,
    weighs: usize,
}

impl<'a, F: Fn(&StepId) -> Option<Given<'a>>> Resolution<F> {
    fn value(&mut self, path: &str, reference: &Reference) -> Option<Value> {
        let found = self.found(path, reference)?;
        self.has_room(path, size(found), weight(found))
            .then(|| found.clone())
    }

    fn text(&mut self, path: &str, text: &Template) -> Option<Value> {
        let filled = text.filled(|reference| {
            let found = self.found(path, reference)?;
            let shown = shown_or(found, reference.default.as_ref());
            if let Err(found) = shown
                && let Place::Output { step, pointer } = &reference.place
            {
                self.faults.push(Unresolved::NotForText {
                    path: path.to_owned(),
                    step: step.clone(),
                    pointer: pointer.clone(),
                    found,
                });
            }
            let shown = shown.ok()?;
            self.has_room(path, shown.len(), shown.len())
                .then_some(shown)
        });
        filled.settled().map(Value::String)
    }

    fn found<'b>(&mut self, path: &str, reference: &'b Reference) -> Option<&'b Value>
    where
        'a: 'b,
    {
        let Reference { place, default } = reference;
        // Parameters were substituted when the plan was compiled.
        let Place::Output { step, pointer } = place else {
            return None;
        };
        let given = (self.given)(step);
        let output = match given {
            Some(Given::Output(output)) => output.pointer(pointer),
            Some(Given::Nothing) | None => None,
        };
        let (path, step, pointer) = (path.to_owned(), step.clone(), pointer.clone());
        match (output, default) {
            (Some(found), _) if !self.rules.dollar_fields_are_data() && holds_reference(found) => {
                self.faults.push(Unresolved::HoldsReference {
                    path,
                    step,
                    pointer,
                });
                None
            }
            (Some(found), _) if holds_secret(found) => {
                self.faults.push(Unresolved::HoldsSecret {
                    path,
                    step,
                    pointer,
                });
                None
            }
            (Some(found), _) => Some(found),
            (None, Some(default)) if given.is_some() => Some(default),
            (None, _) => {
                self.faults.push(Unresolved::Nothing {
                    path,
                    step,
                    pointer,
                });
                None
            }
        }
    }

    /// Adds a value's size to the totals and returns whether they are still within the limits.
    fn has_room(&mut self, path: &str, bytes: usize, weighs: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        self.weighs = self.weighs.saturating_add(weighs);
        let path = path.to_owned();
        let sizes = self.rules.sizes();
        let fault = if self.bytes > sizes.bound {
            Unresolved::TooLarge {
                path,
                limit: sizes.bound,
            }
        } else if self.weighs > sizes.step_memory {
            Unresolved::TooHeavy {
                path,
                limit: sizes.step_memory,
            }
        } else {
            return true;
        };
        // Report the size limit once, not again for each later binding.
        if !matches!(
            self.faults.last(),
            Some(Unresolved::TooLarge { .. } | Unresolved::TooHeavy { .. })
        ) {
            self.faults.push(fault);
        }
        false
    }
}

fn is_deeper(value: &Value, levels: usize) -> bool {
    let deeper = |item: &Value| levels == 0 || is_deeper(item, levels - 1);
    match value {
        Value::Object(members) => levels == 0 || members.values().any(deeper),
        Value::Array(items) => levels == 0 || items.iter().any(deeper),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
