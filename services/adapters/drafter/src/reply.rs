//! Parses the model's reply. Not every endpoint enforces the schema, so nothing about the reply is assumed.

use compiler::binding::contains_secret;
use contracts::{canonical::parsing::Reader, operations::action::ActionSummary};
use serde_json::{Map, Value};

/// The step fields that the model may set. Retries, timeouts and compensations are for authors to decide.
const STEP_FIELDS: [&str; 6] = ["id", "uses", "with", "needs", "after", "when"];

pub enum Reply {
    Draft(Map<String, Value>),
    Decline(String),
}

/// Returns the reply, or the error to report to the model.
pub fn parse(text: &str, offered: &[ActionSummary]) -> Result<Reply, String> {
    let value = Reader::LARGE_INPUT
        .value(unwrap_json(text).as_bytes())
        .map_err(|error| format!("the reply is not valid JSON: {error}"))?;
    let plan = value.get("plan").unwrap_or(&value);
    // Some models encode a nested tool input as a string.
    let decoded = plan
        .as_str()
        .and_then(|it| Reader::LARGE_INPUT.value(it.as_bytes()).ok());
    let plan = decoded.as_ref().unwrap_or(plan);
    let mut reasons = [plan, &value]
        .into_iter()
        .filter_map(|it| it.get("decline")?.as_str());
    if let Some(reason) = reasons.find(|it| !it.trim().is_empty()) {
        return Ok(Reply::Decline(reason.to_owned()));
    }
    let is_known = |(name, value): (&String, &Value)| {
        ["plan", "steps"].contains(&name.as_str()) || value.is_null()
    };
    let has_only_steps = [plan, &value].iter().all(|it| {
        it.as_object().is_some_and(|it| {
            it.iter().all(is_known) && !(it.contains_key("plan") && it.contains_key("steps"))
        })
    });
    let steps = if has_only_steps {
        plan.get("steps").and_then(Value::as_array)
    } else {
        None
    };
    let steps = steps
        .ok_or("`plan` must be an object with either a list of `steps` or a reason in `decline`")?;
    let checked = steps.iter().enumerate().map(|(index, step)| {
        check_step(step, offered).map_err(|error| format!("`/steps/{index}`: {error}"))
    });
    Ok(Reply::Draft(Map::from_iter([(
        "steps".to_owned(),
        checked.collect::<Result<_, _>>()?,
    )])))
}

fn check_step(step: &Value, offered: &[ActionSummary]) -> Result<Value, String> {
    let mut fields = step.as_object().ok_or("a step must be an object")?.clone();
    fields.retain(|_, value| !value.is_null());
    if let Some(name) = fields.keys().find(|it| !STEP_FIELDS.contains(&it.as_str())) {
        return Err(format!(
            "unknown field `{name}`: use only {}",
            STEP_FIELDS.join(", ")
        ));
    }
    let uses = fields
        .get("uses")
        .and_then(Value::as_str)
        .ok_or("`uses` must name an action")?;
    let action = offered.iter().find(|it| it.uses == uses);
    let action = action.ok_or_else(|| {
        format!(
            "`{uses}` is not one of the listed actions: it may not exist, or policy may deny it"
        )
    })?;
    if let Some(path) = fields
        .get("with")
        .and_then(|it| crate::prompt::undeclared_input(action, it))
    {
        return Err(format!("`{uses}` has no input `{path}`"));
    }
    if fields.get("with").is_some_and(has_unmarked_template) {
        return Err(
            r#"a plain string contains `{{/`: to insert a result, write {"$text": "…"}"#.to_owned(),
        );
    }
    if contains_secret(step) {
        return Err("`$secret` is not allowed".to_owned());
    }
    Ok(fields.into())
}

/// Returns whether a placeholder is outside `$text`. It would compile, and reach its recipient unexpanded.
fn has_unmarked_template(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains("{{/"),
        Value::Array(items) => items.iter().any(has_unmarked_template),
        Value::Object(fields) => fields
            .iter()
            .any(|(name, it)| !name.starts_with('$') && has_unmarked_template(it)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Removes the reasoning and the Markdown fence that some models put around their reply.
fn unwrap_json(text: &str) -> &str {
    let text = text.trim();
    // A chat template may have supplied the opening tag.
    let text = match text.split_once("</think>") {
        Some((_, reply)) if !text.starts_with(['{', '`']) => reply.trim(),
        Some(_) | None => text,
    };
    let fenced = text
        .strip_prefix("```")
        .and_then(|it| it.strip_suffix("```"));
    fenced.map_or(text, |it| it.trim_start_matches(char::is_alphabetic))
}
