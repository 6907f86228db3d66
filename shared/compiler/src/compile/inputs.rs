//! Validates a step's inputs against its action's schema, as far as they are known at compile time.

use std::collections::BTreeSet;

use contracts::canonical::Version;
use serde_json::Value;

use super::{Resolved, references};
use crate::{
    binding::{self, Binding, Bound},
    draft::Findings,
    rules::Rules,
    schema::{self, Fault, InvalidSchema},
};

/// Checks the inputs of one step. `reported` contains the pointers of bindings that already have findings.
pub(super) fn check(
    resolved: &Resolved<'_>,
    all: &[Resolved<'_>],
    rules: Rules,
    reported: &BTreeSet<String>,
    findings: &mut Findings,
) {
    let step = resolved.step;
    let base = format!("{}/with", step.path);
    if rules.canonical() == Version::SafeIntegers {
        check_numbers(&step.with, &base, findings);
    }
    let limit = rules.sizes().written;
    if binding::size(&step.with) > limit {
        findings.add(
            &base,
            "INPUT_TOO_LARGE",
            format!("the inputs exceed {limit} bytes: pass large data by reference"),
        );
    }
    for bound in &resolved.bound {
        let path = format!("{base}{}", bound.path);
        let taker = resolved
            .action
            .map(|(_, action)| schema::at(&action.input, &bound.path));
        match &bound.binding {
            Err(error) => findings.add(path, "BINDING_INVALID", error.to_string()),
            Ok(_) if reported.contains(&path) => {}
            Ok(binding) => references::check(&path, step, binding, taker, all, findings),
        }
    }
    let Some((_, action)) = resolved.action else {
        return;
    };
    let open = resolved.bound.iter().filter(|bound| {
        let is_known = bound.binding.as_ref().is_ok_and(Binding::is_known);
        !is_known
    });
    let open: Vec<&str> = open.map(|bound| bound.path.as_str()).collect();
    match faults(
        &action.input,
        &binding::known_part(rules.forms(), &step.with),
        &open,
    ) {
        Ok(faults) => {
            for fault in faults {
                findings.add(
                    format!("{base}{}", as_written(&fault.path, &resolved.bound)),
                    "INPUT_INVALID",
                    fault.message,
                );
            }
        }
        Err(error) => findings.add(base, "SKILL_INVALID", error.to_string()),
    }
}

/// Checks the combined size of all steps' inputs. A playbook may repeat a parameter in every step.
pub(super) fn check_total(all: &[Resolved<'_>], rules: Rules, findings: &mut Findings) {
    let total: usize = all.iter().map(|it| binding::size(&it.step.with)).sum();
    let limit = rules.sizes().plan;
    if total > limit {
        let message = format!(
            "the inputs of all steps total {total} bytes, which exceeds the limit of {limit}: split the plan"
        );
        findings.add("/steps", "INPUT_TOO_LARGE", message);
    }
}

/// Maps a path in the inputs to the corresponding path in the draft.
fn as_written(path: &str, bound: &[Bound]) -> String {
    let within = bound.iter().find_map(|bound| match &bound.binding {
        Ok(Binding::Literal(_)) if starts_with(path, &bound.path) => {
            let rest = path.strip_prefix(&bound.path)?;
            Some(format!("{}/$literal{rest}", bound.path))
        }
        Ok(_) | Err(_) => None,
    });
    within.unwrap_or_else(|| path.to_owned())
}

/// Returns the schema violations in `with` that do not depend on the `open` paths. The values at those paths are
/// validated later, once they are known.
pub fn faults(schema: &Value, with: &Value, open: &[&str]) -> Result<Vec<Fault>, InvalidSchema> {
    let undecided = |fault: &Fault| {
        open.iter().any(|at| {
            starts_with(&fault.path, at)
                || (starts_with(at, &fault.path) && depends_on_members(&fault.keyword))
        })
    };
    let mut faults = schema::faults(schema, with)?;
    faults.retain(|fault| !undecided(fault));
    Ok(faults)
}

/// Reports numbers without a canonical form, because a plan that contains one has no canonical form
/// either.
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
                check_numbers(item, &schema::join(path, &index.to_string()), findings);
            }
        }
        Value::Object(members) => {
            for (key, item) in members {
                check_numbers(item, &schema::join(path, key), findings);
            }
        }
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// Returns whether `keyword` can fail on an object because of the value of one of its fields.
fn depends_on_members(keyword: &str) -> bool {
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
