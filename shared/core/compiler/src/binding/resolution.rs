//! Resolves a step's inputs after the steps that they reference have finished.

use std::sync::LazyLock;

use contracts::ids::StepId;
use serde_json::Value;

use super::{
    Binding, BindingForms, Reference, ReferenceTarget, ResultPart, contains_reference,
    contains_secret,
    size::{json_size, memory_size},
    substitute,
    text::{Template, format_or_default},
};
use crate::rules::Rules;

/// Maximum nesting depth of inputs. The call to a worker wraps the inputs in a few more levels, and the total must
/// stay within the depth limit of common JSON parsers.
const DEPTH_MAX: usize = 120;

/// The reason why a binding to an output cannot be resolved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResolveError {
    #[error("{path}: the output of step `{step}` has no value at `{pointer}`")]
    MissingValue {
        path: String,
        step: StepId,
        pointer: String,
    },
    /// The output has a field whose name starts with `$`. Only versions 1 and 2 of the rules reject such fields.
    #[error(
        "{path}: the output of step `{step}` contains a secret or other reference (a field starting with \
         `$`) at or below `{pointer}`; only a plan may contain references"
    )]
    ContainsReference {
        path: String,
        step: StepId,
        pointer: String,
    },
    /// The output has a `$secret` field. It is rejected because a worker would replace the field with the secret,
    /// as if the plan had requested it.
    #[error(
        "{path}: the output of step `{step}` contains a field `$secret` at or below `{pointer}`; only a plan may refer to a secret"
    )]
    ContainsSecret {
        path: String,
        step: StepId,
        pointer: String,
    },
    #[error(
        "{path}: the output of step `{step}` has {found} at `{pointer}`, but `$text` accepts only strings, \
         numbers and booleans"
    )]
    UnsupportedInTemplate {
        path: String,
        step: StepId,
        pointer: String,
        found: &'static str,
    },
    #[error("{path}: with this value, the inputs would exceed {limit} bytes")]
    TooLarge { path: String, limit: usize },
    #[error("{path}: with this value, the inputs would use more than {limit} bytes of memory")]
    TooMuchMemory { path: String, limit: usize },
    #[error("the resolved inputs are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("{path}: step `{step}` did not fail, so it has no error: add a default")]
    NoError { path: String, step: StepId },
    #[error("{path}: the item has no value at `{pointer}`, or one that cannot be used here")]
    MissingItemValue { path: String, pointer: String },
    /// The list of a batch, or one of its items, is invalid.
    #[error("{0}")]
    Batch(String),
}

/// The result of a finished step, as seen by later steps.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum StepResult<'a> {
    Output(&'a Value),
    /// The step was skipped. References to it use their default, if they have one.
    Skipped,
    /// The step failed with this error, and the run continued.
    Failed(&'a Value),
    /// Like `Failed`, for a batch. Its output contains the items that completed.
    Partial {
        error: &'a Value,
        output: &'a Value,
    },
}

impl<'a> StepResult<'a> {
    /// Returns the result without a partial output, which satisfies neither `needs` nor `$first`.
    #[must_use]
    pub const fn whole(self) -> Self {
        match self {
            Self::Partial { error, .. } => Self::Failed(error),
            Self::Output(_) | Self::Skipped | Self::Failed(_) => self,
        }
    }

    pub fn part(self, part: ResultPart) -> Option<&'a Value> {
        static STATUSES: LazyLock<[Value; 3]> =
            LazyLock::new(|| ResultPart::STATUSES.map(Value::from));
        let [completed, failed, skipped] = &*STATUSES;
        match (part, self) {
            (ResultPart::Output, Self::Output(value) | Self::Partial { output: value, .. })
            | (ResultPart::Error, Self::Failed(value) | Self::Partial { error: value, .. }) => {
                Some(value)
            }
            (ResultPart::Status, Self::Output(_)) => Some(completed),
            (ResultPart::Status, Self::Failed(_) | Self::Partial { .. }) => Some(failed),
            (ResultPart::Status, Self::Skipped) => Some(skipped),
            (ResultPart::Output | ResultPart::Error, _) => None,
        }
    }
}

/// Returns a step's inputs with all output references resolved. Secrets remain references. `step_result` returns a
/// step's result, or `None` if the step has not finished.
pub fn resolve<'a>(
    with: &Value,
    step_result: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<Value, Vec<ResolveError>> {
    resolve_with_rules(Rules::NEWEST, with, step_result)
}

/// Like [`resolve`], but uses the specified version of the rules.
pub fn resolve_with_rules<'a>(
    rules: Rules,
    with: &Value,
    result_of: impl Fn(&StepId) -> Option<StepResult<'a>>,
) -> Result<Value, Vec<ResolveError>> {
    let mut resolution = Resolver {
        rules,
        step_result: result_of,
        errors: Vec::new(),
        bytes: 0,
        memory_bytes: 0,
    };
    let resolved = substitute(BindingForms::All, with, |path, binding| match binding {
        Binding::Value(reference) => resolution.value(path, reference),
        Binding::Text(text) => resolution.text(path, text),
        Binding::First(references) => resolution.first(path, references),
        Binding::Literal(value) => Some(value.clone()),
        Binding::Secret(_) => None,
    });
    let mut faults = resolution.errors;
    if faults.is_empty() && exceeds_depth(&resolved, DEPTH_MAX) {
        faults.push(ResolveError::TooDeep);
    }
    if faults.is_empty() {
        Ok(resolved)
    } else {
        Err(faults)
    }
}

struct Resolver<F> {
    rules: Rules,
    step_result: F,
    errors: Vec<ResolveError>,
    /// The total size of the values resolved so far.
    bytes: usize,
    memory_bytes: usize,
}

impl<'a, F: Fn(&StepId) -> Option<StepResult<'a>>> Resolver<F> {
    fn value(&mut self, path: &str, reference: &Reference) -> Option<Value> {
        let found = self.lookup(path, reference)?;
        self.try_reserve(path, json_size(found), memory_size(found))
            .then(|| found.clone())
    }

    fn first(&mut self, path: &str, references: &[Reference]) -> Option<Value> {
        // An unfinished step may still supply the value, so the search ends there too.
        let decides = |reference: &&Reference| {
            let ReferenceTarget::Output {
                step,
                part,
                pointer,
            } = &reference.target
            else {
                return false;
            };
            (self.step_result)(step).is_none_or(|it| {
                it.whole()
                    .part(*part)
                    .and_then(|it| it.pointer(pointer))
                    .is_some()
            })
        };
        let chosen = references.iter().find(decides).or(references.last())?;
        self.value(path, chosen)
    }

    fn text(&mut self, path: &str, text: &Template) -> Option<Value> {
        let filled = text.substitute(|reference| {
            let found = self.lookup(path, reference)?;
            let formatted = format_or_default(found, reference.default.as_ref());
            if let Err(found) = formatted
                && let ReferenceTarget::Output { step, pointer, .. } = &reference.target
            {
                self.errors.push(ResolveError::UnsupportedInTemplate {
                    path: path.to_owned(),
                    step: step.clone(),
                    pointer: pointer.clone(),
                    found,
                });
            }
            let formatted = formatted.ok()?;
            self.try_reserve(path, formatted.len(), formatted.len())
                .then_some(formatted)
        });
        filled.rendered().map(Value::String)
    }

    fn lookup<'b>(&mut self, path: &str, reference: &'b Reference) -> Option<&'b Value>
    where
        'a: 'b,
    {
        let Reference {
            target: place,
            default,
        } = reference;
        let (step, part, pointer) = match place {
            ReferenceTarget::Output {
                step,
                part,
                pointer,
            } => (step, *part, pointer),
            // Parameters were substituted when the plan was compiled.
            ReferenceTarget::Param(_) => return None,
            ReferenceTarget::Item(pointer) => {
                self.errors.push(ResolveError::MissingItemValue {
                    path: path.to_owned(),
                    pointer: pointer.clone(),
                });
                return None;
            }
        };
        let step_result = (self.step_result)(step);
        let output = step_result.and_then(|it| it.part(part)?.pointer(pointer));
        let path = path.to_owned();
        let step = step.clone();
        let pointer = pointer.clone();
        match (output, default) {
            (Some(found), _)
                if !self.rules.dollar_fields_are_data() && contains_reference(found) =>
            {
                self.errors.push(ResolveError::ContainsReference {
                    path,
                    step,
                    pointer,
                });
                None
            }
            (Some(found), _) if contains_secret(found) => {
                self.errors.push(ResolveError::ContainsSecret {
                    path,
                    step,
                    pointer,
                });
                None
            }
            (Some(found), _) => Some(found),
            (None, Some(default)) if step_result.is_some() => Some(default),
            (None, _) if part == ResultPart::Error => {
                self.errors.push(ResolveError::NoError { path, step });
                None
            }
            (None, _) => {
                self.errors.push(ResolveError::MissingValue {
                    path,
                    step,
                    pointer,
                });
                None
            }
        }
    }

    /// Adds a value's size to the totals and returns whether they are still within the limits.
    fn try_reserve(&mut self, path: &str, bytes: usize, memory_bytes: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        self.memory_bytes = self.memory_bytes.saturating_add(memory_bytes);
        let path = path.to_owned();
        let sizes = self.rules.sizes();
        let error = if self.bytes > sizes.bound_outputs {
            ResolveError::TooLarge {
                path,
                limit: sizes.bound_outputs,
            }
        } else if self.memory_bytes > sizes.step_memory {
            ResolveError::TooMuchMemory {
                path,
                limit: sizes.step_memory,
            }
        } else {
            return true;
        };
        // Report the size limit once, not again for each later binding.
        if !matches!(
            self.errors.last(),
            Some(ResolveError::TooLarge { .. } | ResolveError::TooMuchMemory { .. })
        ) {
            self.errors.push(error);
        }
        false
    }
}

fn exceeds_depth(value: &Value, levels: usize) -> bool {
    let deeper = |item: &Value| levels == 0 || exceeds_depth(item, levels - 1);
    match value {
        Value::Object(fields) => levels == 0 || fields.values().any(deeper),
        Value::Array(items) => levels == 0 || items.iter().any(deeper),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
