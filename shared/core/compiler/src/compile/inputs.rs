//! Validates a step's inputs against its action's schema, as far as they are known at compile time.

use std::collections::BTreeSet;

use contracts::{canonical::Version, pointer::join};
use serde_json::Value;

use super::{ResolvedStep, references};
use crate::{
    binding::{self, Binding, LocatedBinding},
    draft::Findings,
    rules::Rules,
    schema::{self, InvalidSchema, SchemaViolation},
    skills::builtins,
};

/// Checks the inputs of one step. `reported` contains the pointers of bindings that already have findings.
pub(super) fn check(
    resolved: &ResolvedStep<'_>,
    all: &[ResolvedStep<'_>],
    rules: Rules,
    reported: &BTreeSet<String>,
    findings: &mut Findings,
) {
    let step = resolved.step;
    let base = format!("{}/with", step.path);
    if rules.canonical() == Version::SafeIntegers {
        check_numbers(&step.with, &base, findings);
    }
    let limit = rules.sizes().draft_inputs;
    if binding::json_size(&step.with) > limit {
        findings.add(
            &base,
            "INPUT_TOO_LARGE",
            format!("the inputs exceed {limit} bytes: pass large data by reference"),
        );
    }
    for bound in &resolved.bindings {
        let path = format!("{base}{}", bound.path);
        let input_schema = resolved
            .action
            .map(|(_, action)| schema::subschema_at(&action.input, &bound.path));
        match &bound.binding {
            Err(error) => findings.add(path, "BINDING_INVALID", error.to_string()),
            Ok(_) if reported.contains(&path) => {}
            Ok(binding) => references::check(&path, step, binding, input_schema, all, findings),
        }
    }
    let Some((skill, action)) = resolved.action else {
        return;
    };
    if skill.pin.key.as_str() == builtins::DATE_SKILL
        && step.with.get("until").is_some_and(Value::is_string)
        && let Err(message) = builtins::wait_until(&step.with)
    {
        findings.add(format!("{base}/until"), "INPUT_INVALID", message);
    }
    let unresolved = resolved.bindings.iter().filter(|bound| {
        let is_known = bound.binding.as_ref().is_ok_and(Binding::is_constant);
        !is_known
    });
    let unresolved: Vec<&str> = unresolved.map(|bound| bound.path.as_str()).collect();
    match find_violations(
        &action.input,
        &binding::resolve_constants(rules.forms(), &step.with),
        &unresolved,
    ) {
        Ok(violations) => {
            for violation in violations {
                findings.add(
                    format!(
                        "{base}{}",
                        path_in_draft(&violation.path, &resolved.bindings)
                    ),
                    "INPUT_INVALID",
                    violation.message,
                );
            }
        }
        Err(error) => findings.add(base, "SKILL_INVALID", error.to_string()),
    }
}

/// Checks the combined size of all steps' inputs. A playbook may repeat a parameter in every step.
pub(super) fn check_total(all: &[ResolvedStep<'_>], rules: Rules, findings: &mut Findings) {
    let total: usize = all
        .iter()
        .map(|it| &it.step.with)
        .chain(all.iter().flat_map(|it| &it.batch).map(|it| &*it.items))
        .map(binding::json_size)
        .sum();
    let limit = rules.sizes().plan_inputs;
    if total > limit {
        let message = format!(
            "the inputs of all steps total {total} bytes, which exceeds the limit of {limit}: split the plan"
        );
        findings.add("/steps", "INPUT_TOO_LARGE", message);
    }
}

/// Maps a path in the inputs to the corresponding path in the draft.
fn path_in_draft(path: &str, bound: &[LocatedBinding]) -> String {
    let within = bound.iter().find_map(|bound| match &bound.binding {
        Ok(Binding::Literal(_)) if starts_with(path, &bound.path) => {
            let rest = path.strip_prefix(&bound.path)?;
            Some(format!("{}/$literal{rest}", bound.path))
        }
        Ok(_) | Err(_) => None,
    });
    within.unwrap_or_else(|| path.to_owned())
}

/// Returns the schema violations in `with`, except those that depend on a path in `unresolved`. The values at those
/// paths are validated later, once they are known.
pub fn find_violations(
    schema: &Value,
    with: &Value,
    unresolved: &[&str],
) -> Result<Vec<SchemaViolation>, InvalidSchema> {
    let depends_on_unresolved = |violation: &SchemaViolation| {
        unresolved.iter().any(|at| {
            starts_with(&violation.path, at)
                || (starts_with(at, &violation.path) && depends_on_fields(&violation.keyword))
        })
    };
    let mut violations = schema::validate_instance(schema, with)?;
    violations.retain(|violation| !depends_on_unresolved(violation));
    Ok(violations)
}

/// Reports numbers that canonical JSON cannot represent exactly, because a plan that contains one cannot be hashed.
fn check_numbers(value: &Value, path: &str, findings: &mut Findings) {
    match value {
        Value::Number(number) => {
            if Version::SafeIntegers.to_bytes(value).is_err() {
                findings.add(
                    path,
                    "NUMBER_NOT_EXACT",
                    format!("{number} cannot be represented exactly: send it as a string"),
                );
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                check_numbers(item, &join(path, &index.to_string()), findings);
            }
        }
        Value::Object(fields) => {
            for (key, item) in fields {
                check_numbers(item, &join(path, key), findings);
            }
        }
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// Returns whether `keyword` can fail on an object because of the value of one of its fields.
fn depends_on_fields(keyword: &str) -> bool {
    matches!(
        keyword,
        "anyOf" | "oneOf" | "allOf" | "not" | "enum" | "const" | "if" | "contains" | "uniqueItems"
    )
}

/// Returns whether `pointer` equals `prefix` or points below it.
fn starts_with(pointer: &str, prefix: &str) -> bool {
    pointer
        .strip_prefix(prefix)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
