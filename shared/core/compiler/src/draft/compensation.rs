//! Parses a step's `compensate` field into a separate step, which runs only during a rollback.

use contracts::pointer::join;
use serde_json::{Map, Value};

use super::{DraftStep, Findings, read_retry, read_timeout, read_uses, read_with};

const COMPENSATION_FIELDS: [&str; 4] = ["uses", "with", "retry", "timeoutMs"];

/// Returns the compensation step for `step`, if `members` defines one.
pub(super) fn read(
    step: &DraftStep,
    fields: &Map<String, Value>,
    findings: &mut Findings,
) -> Option<DraftStep> {
    let path = format!("{}/compensate", step.path);
    let Value::Object(fields) = fields.get("compensate")? else {
        findings.add(
            path,
            "COMPENSATE_INVALID",
            "`compensate` must be an object whose `uses` and `with` specify how to reverse the step",
        );
        return None;
    };
    for key in fields
        .keys()
        .filter(|key| !COMPENSATION_FIELDS.contains(&key.as_str()))
    {
        findings.add(
            join(&path, key),
            "UNKNOWN_MEMBER",
            format!(
                "unknown field `{key}` in `compensate`: expected one of `{}`",
                COMPENSATION_FIELDS.join("`, `")
            ),
        );
    }
    let Ok(id) = format!("{}-undo", step.id).parse() else {
        let message = format!(
            "step ID `{}` is too long once the suffix `-undo` is appended for its compensation step: the \
             limit is 64 characters",
            step.id
        );
        findings.add(format!("{}/id", step.path), "STEP_ID_INVALID", message);
        return None;
    };
    Some(DraftStep {
        id,
        uses: read_uses(&path, fields, findings),
        compensates: Some(step.id.clone()),
        needs: Vec::new(),
        after: Vec::new(),
        when: None,
        for_each: step.for_each.clone(),
        item: None,
        control: super::control::Control::default(),
        with: read_with(fields),
        retry: read_retry(&path, fields, findings),
        timeout_ms: read_timeout(&path, fields, findings),
        path,
    })
}
