//! Reads rules as people write them: with quoted numbers, currency symbols, and values that are still missing.

use contracts::pointer;
use serde_json::{Number, Value};

use crate::source::Problem;

/// Rewrites the file's rules and budgets in their canonical form, and returns the empty values that it removed.
pub(crate) fn normalize(file: &mut Value) -> Vec<Problem> {
    let budgets = file.get_mut("budgets").and_then(Value::as_object_mut);
    budgets
        .into_iter()
        .flat_map(|it| it.values_mut())
        .for_each(normalize_quantities);
    let rules = file.get_mut("rules").and_then(Value::as_array_mut);
    let mut problems = Vec::new();
    for (index, rule) in rules.into_iter().flatten().enumerate() {
        normalize_quantities(rule);
        let mut empty = empty_fields(rule, "");
        let conditions = rule.get_mut("when").and_then(Value::as_object_mut);
        for (name, condition) in conditions.into_iter().flatten() {
            normalize_quantities(condition);
            empty.extend(empty_fields(condition, &pointer::join("/when", name)));
        }
        let is_allow = rule.get("allow").is_some_and(|it| !it.is_null());
        let consequence = if is_allow {
            ", so the rule allows nothing"
        } else {
            ""
        };
        for at in &empty {
            let name = pointer::tokens(at).last().unwrap_or_default();
            let message = format!(
                "rule {}: `{name}` is empty{consequence}: enter a value, or remove it",
                index + 1
            );
            problems.push(Problem::new(format!("/rules/{index}{at}"), message));
        }
        if !empty.is_empty()
            && let Some(fields) = rule.as_object_mut()
        {
            fields.retain(|_, it| !is_blank(it));
            if is_allow {
                // See `Rule::is_unfinished`.
                fields.insert("amount".to_owned(), "".into());
            }
        }
    }
    problems
}

fn normalize_quantities(entry: &mut Value) {
    for (name, value) in entry.as_object_mut().into_iter().flatten() {
        match (name.as_str(), value.as_str()) {
            ("amount" | "limit", Some(text)) => *value = rules::quantity::canonical(text).into(),
            ("quorum" | "min" | "max", Some(text))
                if let Ok(number) = text.trim().parse::<Number>() =>
            {
                *value = number.into();
            }
            _ => {}
        }
    }
}

/// Returns the pointers of the conditions in an object that have no value.
fn empty_fields(entry: &Value, at: &str) -> Vec<String> {
    let is_empty = |it: &Value| {
        is_blank(it)
            || it
                .as_array()
                .is_some_and(|items| items.iter().any(is_blank))
    };
    let fields = entry.as_object().into_iter().flatten();
    let conditions =
        fields.filter(|it| !["allow", "ask", "deny", "reason"].contains(&it.0.as_str()));
    conditions
        .filter(|it| is_empty(it.1))
        .map(|it| pointer::join(at, it.0))
        .collect()
}

fn is_blank(value: &Value) -> bool {
    value.is_null() || value.as_str().is_some_and(|it| it.trim().is_empty())
}
