//! The original response of an MCP server. A step stores it alongside its output, so that plans read the output and
//! agents receive the original.
//!
//! Parts that the output already contains are stored once: `{"mcp": <result>, "shared": {<pointer into the result>:
//! <pointer into the output>}}`, with `null` at each shared location. A JSON-RPC error is stored as `{"mcpError":
//! <error>}`.

use std::collections::BTreeMap;

use rmcp::{ErrorData, model::CallToolResult};
use serde::Deserialize;
use serde_json::{Value, json};

/// The server's response.
#[derive(Debug, Clone, PartialEq)]
pub enum NativeResult {
    Result(Box<CallToolResult>),
    Error(ErrorData),
}

impl NativeResult {
    /// Restores a response. Returns `None` if `native` is malformed or comes from another kind of worker.
    pub fn decode(native: &Value, output: Option<&Value>) -> Option<Self> {
        if let Some(error) = native.get("mcpError") {
            return ErrorData::deserialize(error).ok().map(Self::Error);
        }
        let mut result = native.get("mcp")?.clone();
        let shared = native.get("shared").and_then(Value::as_object);
        for (location, source) in shared.into_iter().flatten() {
            *result.pointer_mut(location)? = output?.pointer(source.as_str()?)?.clone();
        }
        let result = serde_json::from_value(result).ok()?;
        Some(Self::Result(Box::new(result)))
    }
}

pub(super) fn encode_error(error: &Value) -> Value {
    json!({ "mcpError": error })
}

/// Encodes a result without the parts that `output` contains.
pub(crate) fn encode(mut result: Value, output: Option<&Value>) -> Value {
    let blocks = result.get("content").and_then(Value::as_array);
    let mut candidates = vec![
        ("/structuredContent".to_owned(), String::new()),
        (
            "/structuredContent".to_owned(),
            "/structuredContent".to_owned(),
        ),
        ("/content/0/text".to_owned(), "/text".to_owned()),
        ("/content/0/text".to_owned(), "/content".to_owned()),
        ("/content".to_owned(), "/content".to_owned()),
    ];
    let others = blocks.into_iter().flatten().enumerate();
    let others = others.filter(|(_, block)| !is_text(block)).enumerate();
    candidates.extend(
        others.map(|(nth, (index, _))| (format!("/content/{index}"), format!("/content/{nth}"))),
    );
    let mut shared = BTreeMap::new();
    for (location, source) in candidates {
        let copy = output.and_then(|output| output.pointer(&source));
        if let Some(part) = result.pointer_mut(&location)
            && !part.is_null()
            && copy == Some(&*part)
        {
            *part = Value::Null;
            shared.insert(location, source);
        }
    }
    json!({ "mcp": result, "shared": shared })
}

pub(super) fn is_text(block: &Value) -> bool {
    block.get("type").is_some_and(|kind| kind == "text")
}
