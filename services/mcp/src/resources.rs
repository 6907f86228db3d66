//! Resources and prompts of imported MCP servers. Prompts and resource templates are listed from the signed
//! manifest. Every request that reaches a server runs as a read action, subject to policy.

use std::cmp::Reverse;

use client::api::Api;
use contracts::{manifest::McpListing, operations::action::ActionSummary};
use futures::future::join_all;
use rmcp::{
    ErrorData,
    model::{
        GetPromptRequestParams, GetPromptResult, ListPromptsResult, ListResourceTemplatesResult,
        ListResourcesResult, Prompt, ReadResourceResult,
    },
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::{
    call::{Outcome, Request},
    catalogue,
    result::Response,
};

/// The `_meta` field of a resource list that maps each skill whose resources could not be listed to the reason.
const UNAVAILABLE: &str = "control-plane/unavailable";

pub async fn list_prompts(api: &Api) -> Result<ListPromptsResult, ErrorData> {
    let actions = catalogue::fetch_mcp_imports(api).await?.actions;
    let prompts = actions.iter().filter_map(prompt).collect();
    Ok(ListPromptsResult::with_all_items(prompts))
}

pub async fn get_prompt(
    request: &Request,
    params: GetPromptRequestParams,
) -> Result<GetPromptResult, ErrorData> {
    let actions = catalogue::fetch_mcp_imports(&request.api).await?.actions;
    let is_named =
        |action: &&ActionSummary| prompt(action).is_some_and(|it| it.name == params.name);
    let Some(action) = actions.iter().find(is_named) else {
        let message = format!("unknown prompt `{}`: list the prompts again", params.name);
        return Err(ErrorData::invalid_params(message, None));
    };
    call_read_action(request, action, params.arguments.unwrap_or_default()).await
}

pub async fn list_templates(api: &Api) -> Result<ListResourceTemplatesResult, ErrorData> {
    let mut all = Vec::new();
    for action in catalogue::fetch_mcp_imports(api).await?.actions {
        if let Some(McpListing::ReadResource { templates, .. }) = action.mcp {
            let templates = templates.into_iter().map(Value::Object);
            all.extend(templates.filter_map(|it| serde_json::from_value(it).ok()));
        }
    }
    Ok(ListResourceTemplatesResult::with_all_items(all))
}

/// Lists the resources of all servers. A denied or unavailable server does not prevent listing the others.
pub async fn list(request: &Request) -> Result<ListResourcesResult, ErrorData> {
    let mut actions = catalogue::fetch_mcp_imports(&request.api).await?.actions;
    actions.retain(|action| matches!(action.mcp, Some(McpListing::ListResources {})));
    let lists = actions.iter().map(async |action| {
        if action.is_served == Some(false) {
            return Err(ErrorData::internal_error("no worker is connected", None));
        }
        call_read_action::<ListResourcesResult>(request, action, Map::new()).await
    });
    let mut all = ListResourcesResult::with_all_items(Vec::new());
    let mut unavailable = Map::new();
    for (action, list) in actions.iter().zip(join_all(lists).await) {
        match list {
            Ok(list) => all.resources.extend(list.resources),
            Err(error) => {
                unavailable.insert(action.skill_key.to_string(), json!(error.message));
            }
        }
    }
    if !unavailable.is_empty() {
        let meta = all.meta.get_or_insert_default();
        meta.0.insert(UNAVAILABLE.to_owned(), unavailable.into());
    }
    Ok(all)
}

/// Reads a resource from the server with the longest matching URI prefix. Ties are tried in skill order.
pub async fn read_resource(request: &Request, uri: &str) -> Result<ReadResourceResult, ErrorData> {
    let actions = catalogue::fetch_mcp_imports(&request.api).await?.actions;
    let ranked = actions.iter().filter_map(|action| {
        let Some(McpListing::ReadResource { prefixes, .. }) = &action.mcp else {
            return None;
        };
        let matching = prefixes.iter().filter(|prefix| uri.starts_with(*prefix));
        Some((Reverse(matching.map(String::len).max()), action))
    });
    let ranked: Vec<_> = ranked.collect();
    let best = ranked.iter().map(|(rank, _)| rank).min();
    let message = format!("no attached server has the resource `{uri}`");
    let mut result = Err(ErrorData::resource_not_found(message, None));
    for (_, action) in ranked.iter().filter(|(rank, _)| Some(rank) == best) {
        let arguments = Map::from_iter([("uri".to_owned(), json!(uri))]);
        result = call_read_action(request, action, arguments).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

fn prompt(action: &ActionSummary) -> Option<Prompt> {
    let Some(McpListing::Prompt(listing)) = &action.mcp else {
        return None;
    };
    let mut prompt: Prompt = serde_json::from_value(Value::Object(listing.clone())).ok()?;
    prompt.name = catalogue::qualify_name(&action.skill_key, &prompt.name);
    Some(prompt)
}

async fn call_read_action<R: DeserializeOwned>(
    request: &Request,
    action: &ActionSummary,
    arguments: Map<String, Value>,
) -> Result<R, ErrorData> {
    let (output, replay) = match request.call_action(action, arguments).await? {
        Outcome::Rejected(reason) => return Err(ErrorData::internal_error(reason, None)),
        Outcome::Execution { output, replay } => (output, replay),
    };
    let response = Response {
        output: &output,
        console_url: &request.console_url,
        replay,
        has_output_schema: false,
    };
    serde_json::from_value(response.output()?).map_err(|error| {
        let message = format!("`{}` returned an invalid result: {error}", action.uses);
        ErrorData::internal_error(message, None)
    })
}
