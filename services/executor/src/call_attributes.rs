//! The attributes that OpenTelemetry's conventions for MCP and generative AI define for a call's span. Arguments, results
//! and resource URIs are omitted, because a collector is outside the reach of masking and erasure.

use contracts::{ids::ActionName, manifest::McpListing};
use serde_json::{Map, Value};
use telemetry::trace::KeyValue;

pub fn standard(
    action: &ActionName,
    listing: Option<&McpListing>,
    error: Option<&str>,
) -> Vec<KeyValue> {
    let name = |listed: &Map<String, Value>| {
        let original = listed.get("name").and_then(Value::as_str);
        original.unwrap_or(action.as_str()).to_owned()
    };
    let tool = |name: String| {
        vec![
            KeyValue::new("gen_ai.operation.name", "execute_tool"),
            KeyValue::new("gen_ai.tool.name", name),
        ]
    };
    let (method, mut attributes) = match listing {
        None => (None, tool(action.to_string())),
        Some(McpListing::Tool(listed)) => (Some("tools/call"), tool(name(listed))),
        Some(McpListing::Prompt(listed)) => (
            Some("prompts/get"),
            vec![KeyValue::new("gen_ai.prompt.name", name(listed))],
        ),
        Some(McpListing::ListResources {}) => (Some("resources/list"), Vec::new()),
        Some(McpListing::ReadResource { .. }) => (Some("resources/read"), Vec::new()),
        Some(McpListing::Subscribe {}) => (Some("resources/subscribe"), Vec::new()),
        Some(McpListing::Complete {}) => (Some("completion/complete"), Vec::new()),
    };
    attributes.extend(method.map(|it| KeyValue::new("mcp.method.name", it)));
    attributes.extend(error.map(|it| KeyValue::new("error.type", it.to_owned())));
    attributes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_tool_call_has_its_original_name_and_its_error() {
        let listing = McpListing::Tool(Map::from_iter([("name".to_owned(), "files/read".into())]));
        let attributes = standard(
            &"files_read".parse().unwrap(),
            Some(&listing),
            Some("TIMEOUT"),
        );
        let expected = [
            KeyValue::new("gen_ai.operation.name", "execute_tool"),
            KeyValue::new("gen_ai.tool.name", "files/read"),
            KeyValue::new("mcp.method.name", "tools/call"),
            KeyValue::new("error.type", "TIMEOUT"),
        ];
        assert_eq!(attributes, expected);
    }
}
