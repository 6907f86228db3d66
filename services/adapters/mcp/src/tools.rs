//! Presents installed actions as MCP tools.

use std::sync::Arc;

use client::api::Api;
use contracts::{
    manifest::{Effect, McpListing},
    operations::action::ActionSummary,
};
use rmcp::{
    ErrorData,
    model::{ListToolsResult, Tool, ToolAnnotations},
};
use serde_json::{Value, json};

use crate::{
    catalogue::{self, Selection},
    declaration, plans, schema, search,
    view::View,
};

/// The `_meta` field of a tool that holds the action name used in plans.
const ACTION: &str = "control-plane/action";

/// The label of actions that call an HTTP API. These are listed without an output schema, because a client would
/// report a successful call as an error if the response deviated from the schema.
const HTTP: &str = "http";

/// The number of tools after which a page ends. It is large because many clients read only the first page.
const PAGE_TOOLS: usize = 2000;

pub async fn list(
    api: &Api,
    view: &View,
    mut cursor: Option<String>,
) -> Result<ListToolsResult, ErrorData> {
    let mut tools = Vec::new();
    if cursor.is_none() {
        tools.extend(
            plans::tools()
                .into_iter()
                .filter(|it| plans::is_built_in(view, &it.name)),
        );
        tools.extend(api.is_in_task().then(declaration::tool));
    }
    if view.is_search {
        tools.extend(search::tools());
        return Ok(ListToolsResult::with_all_items(tools));
    }
    let selection = Selection::offered(view.skill.clone());
    loop {
        let page = catalogue::query(api, &selection, cursor).await?;
        tools.extend(page.items.iter().filter_map(|it| tool(view, it)));
        cursor = page.next_cursor;
        if cursor.is_none() || tools.len() >= PAGE_TOOLS {
            break;
        }
    }
    let mut result = ListToolsResult::with_all_items(tools);
    result.next_cursor = cursor;
    Ok(result)
}

/// Converts an action to a tool. Returns `None` if the action represents a prompt or resources.
pub fn tool(view: &View, action: &ActionSummary) -> Option<Tool> {
    if action.runs_in_caller == Some(true) || action.is_thread_reply() {
        return None;
    }
    let mut tool = match &action.mcp {
        None => derive_tool(action),
        Some(McpListing::Tool(listing)) => {
            let mut listing = listing.clone();
            listing.insert("name".to_owned(), json!(""));
            listing.insert("inputSchema".to_owned(), json!({}));
            // Fall back to a derived tool if the listing is malformed, for example after a manual edit of the
            // manifest.
            serde_json::from_value(Value::Object(listing)).unwrap_or_else(|_| derive_tool(action))
        }
        Some(
            McpListing::Prompt(_)
            | McpListing::ListResources {}
            | McpListing::ReadResource { .. }
            | McpListing::Complete {}
            | McpListing::Subscribe {},
        ) => return None,
    };
    tool.name = view.tool_name(action).into();
    tool.description = action.description.clone().map(Into::into);
    if action.is_served == Some(false) {
        let description = action.description.as_deref().unwrap_or_default();
        let note = "No worker is connected at the moment, so a call waits for one.";
        tool.description = Some(format!("{description} {note}").into());
    }
    tool.input_schema = Arc::new(schema::input(&action.input));
    let has_output = tool.output_schema.is_some() && !action.labels.contains(HTTP);
    let output = if has_output {
        schema::output(&action.output)
    } else {
        None
    };
    tool.output_schema = output.map(Arc::new);
    let meta = tool.meta.get_or_insert_default();
    meta.0.insert(ACTION.to_owned(), json!(action.uses));
    Some(tool)
}

/// Derives a title and hints for an action that has no MCP listing.
fn derive_tool(action: &ActionSummary) -> Tool {
    let is_read = action.effect == Effect::Read;
    let hints = ToolAnnotations::new()
        .read_only(is_read)
        .destructive(action.effect >= Effect::Money)
        .idempotent(is_read)
        .open_world(action.effect >= Effect::External);
    Tool::new("", "", Arc::default())
        .with_title(action.uses.clone())
        .with_annotations(hints)
        .with_raw_output_schema(Arc::default())
}
