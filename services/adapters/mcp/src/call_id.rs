//! The argument `_callId`, with which a client identifies a call so that repeating it is safe.

use contracts::canonical::Digest;
use rmcp::ErrorData;
use serde_json::{Map, Value, json};

/// The argument that carries a caller-supplied idempotency key. It is accepted but omitted from tool schemas,
/// because strict function calling would force a model to invent a value.
pub const CALL_ID: &str = "_callId";

/// Returns the idempotency key of a request with a [`CALL_ID`]. The control plane scopes keys per caller.
pub fn idempotency_key(prefix: &str, request: &Value) -> Result<String, ErrorData> {
    let digest = Digest::of_json(request);
    let invalid = |error| ErrorData::invalid_params(format!("invalid arguments: {error}"), None);
    Ok(format!("{prefix}-{}", digest.map_err(invalid)?))
}

pub fn call_key(draft: &Value, call_id: &Value) -> Result<String, ErrorData> {
    idempotency_key("mcp", &json!({ "draft": draft, "callId": call_id }))
}

/// Removes and returns the [`CALL_ID`]. Ignores `null` and the empty string, which models send for fields that they
/// do not need.
pub fn take_call_id(arguments: &mut Map<String, Value>) -> Option<Value> {
    let id = arguments.shift_remove(CALL_ID)?;
    (!id.is_null() && id != "").then_some(id)
}

/// Returns whether an argument is [`CALL_ID`] or a variant of it.
pub fn may_have_call_id(arguments: &Map<String, Value>) -> bool {
    arguments.keys().any(|it| resembles_call_id(it))
}

fn resembles_call_id(name: &str) -> bool {
    name.replace(['_', '-'], "").eq_ignore_ascii_case("callid")
}

/// Rejects a variant of [`CALL_ID`], such as `_callID` or `callId`, unless the tool may expect that argument. The caller
/// relies on deduplication, and would not get it.
pub fn check_call_id_spelling(
    arguments: &Map<String, Value>,
    schema: &Value,
) -> Result<(), ErrorData> {
    let declared = schema.get("properties").and_then(Value::as_object);
    let extensions = [
        "additionalProperties",
        "patternProperties",
        "allOf",
        "anyOf",
        "oneOf",
        "$ref",
    ];
    let has_other_fields = declared.is_none_or(Map::is_empty)
        || extensions
            .iter()
            .any(|it| schema.get(it).is_some_and(|it| *it != false));
    let is_variant = |name: &&String| {
        let may_be_expected = declared.is_some_and(|it| it.contains_key(*name))
            || (has_other_fields && !name.starts_with('_'));
        resembles_call_id(name) && *name != CALL_ID && !may_be_expected
    };
    arguments.keys().find(is_variant).map_or(Ok(()), |name| {
        let message =
            format!("unknown argument `{name}`: did you mean `{CALL_ID}`? Nothing was executed");
        Err(ErrorData::invalid_params(message, None))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variant_of_the_call_id_is_rejected_unless_the_tool_may_expect_it() {
        let fixed = json!({ "properties": { "query": {} } });
        let open = json!({ "properties": { "query": {} }, "additionalProperties": true });
        let declared = json!({ "properties": { "call_id": {} } });
        for (name, schema, is_accepted) in [
            ("_callId", &fixed, true),
            ("callId", &fixed, false),
            ("callId", &open, true),
            ("_call_id", &open, false),
            ("call_id", &declared, true),
        ] {
            let arguments = Map::from_iter([(name.to_owned(), json!("a"))]);
            let result = check_call_id_spelling(&arguments, schema);
            assert_eq!(result.is_ok(), is_accepted, "`{name}` with {schema}");
        }
    }
}
