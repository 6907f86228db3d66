//! Records of who changed a step's inputs or supplied its output, other than the requester and the workers.

use contracts::{
    events::intake::StepCorrected,
    facts::Actor,
    ids::StepId,
    operations::approval::{ChangeKind, FieldChange, InputChange},
    time::Timestamp,
    truncate,
};
use serde_json::Value;

use crate::diff;

/// Maximum number of changed values kept per correction, and maximum JSON length of each. The limits are needed
/// because an execution's state contains all of its corrections.
const FIELDS_MAX: usize = 20;
const VALUE_CHARS_MAX: usize = 500;

/// A record of a correction or an externally supplied output: who made the change, and what changed.
#[derive(Debug, Clone, PartialEq)]
pub struct Influence {
    pub by: Actor,
    /// The change as shown to approvers.
    pub change: InputChange,
}

impl Influence {
    /// Records who corrected the step and which inputs changed. `before` is `None` if the previous inputs could not
    /// be resolved.
    pub(super) fn correction(event: &StepCorrected, before: Option<&Value>) -> Self {
        let empty = Value::Object(serde_json::Map::new());
        let differences = diff::between(before.unwrap_or(&empty), &event.inputs, FIELDS_MAX + 1);
        let has_more = differences.len() > FIELDS_MAX;
        let fields = differences
            .into_iter()
            .take(FIELDS_MAX)
            .map(|it| FieldChange {
                path: it.path,
                before: it.before.map(truncated),
                after: it.after.map(truncated),
            });
        let step = &event.step_id;
        let reason = Some(event.reason.as_str());
        let mut influence = Self::new(
            ChangeKind::Correction,
            step,
            &event.by,
            event.corrected_at,
            reason,
        );
        influence.change.fields = Some(fields.collect());
        influence.change.has_more_fields = has_more.then_some(true);
        influence
    }

    pub(super) fn new(
        kind: ChangeKind,
        step: &StepId,
        by: &Actor,
        at: Timestamp,
        reason: Option<&str>,
    ) -> Self {
        Self {
            by: by.clone(),
            change: InputChange {
                kind,
                step_id: step.clone(),
                by: by.acting_principal().clone(),
                at,
                reason: reason.map(str::to_owned),
                fields: None,
                has_more_fields: None,
            },
        }
    }

    pub(crate) fn is_correction(&self) -> bool {
        self.change.kind == ChangeKind::Correction
    }
}

fn truncated(value: &Value) -> Value {
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    if text.chars().nth(VALUE_CHARS_MAX).is_none() {
        return value.clone();
    }
    Value::String(truncate::with_ellipsis(&text, VALUE_CHARS_MAX))
}
