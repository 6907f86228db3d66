//! Resources, prompts and completions of imported MCP servers. Prompts and resource templates are listed from the signed
//! manifest. Every request that reaches a server runs as a read action, subject to policy.

use contracts::{
    ids::SkillKey,
    manifest::McpListing,
    operations::{action::ActionSummary, execution::GetOutput},
};
use futures::future::join_all;
use rmcp::{
    ErrorData,
    model::{
        CompleteRequestParams, CompleteResult, GetPromptRequestParams, GetPromptResponse,
        ListPromptsResult, ListResourceTemplatesResult, ListResourcesResult, Prompt,
        ReadResourceResponse, Reference,
    },
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::{
    call::{Outcome, Request},
    catalogue::{self, Selection},
    requests,
    result::{Replay, Response, awaits_connection},
};

/// The `_meta` field of a resource list that maps each skill whose resources could not be listed to the reason.
const UNAVAILABLE: &str = "control-plane/unavailable";

pub async fn list_prompts(request: &Request) -> Result<ListPromptsResult, ErrorData> {
    let mut prompts = Vec::new();
    for action in offered(request).await? {
        if let Some(mut prompt) = prompt(&action) {
            prompt.name = request.view.prompt_name(&action.skill_key, &prompt.name);
            prompts.push(prompt);
        }
    }
    Ok(ListPromptsResult::with_all_items(prompts))
}

pub async fn get_prompt(
    request: &Request,
    params: GetPromptRequestParams,
) -> Result<GetPromptResponse, ErrorData> {
    let selection = Selection::installed(request.view.skill_of(&params.name)).imported();
    let actions = catalogue::fetch(&request.api, &selection).await?.actions;
    let (action, _) = find_prompt(request, &actions, &params.name)?;
    let output = run(request, action, params.arguments.unwrap_or_default()).await?;
    match request.input_required(&output.0) {
        Some(questions) => Ok(GetPromptResponse::InputRequired(questions)),
        None => parse(request, action, &output).map(GetPromptResponse::Complete),
    }
}

/// Completes an argument of a prompt or a resource template. Nothing is suggested for one that is not offered.
pub async fn complete(
    request: &Request,
    mut params: CompleteRequestParams,
) -> Result<CompleteResult, ErrorData> {
    let actions = offered(request).await?;
    let owner = if let Reference::Prompt(reference) = &mut params.r#ref {
        let (action, prompt) = find_prompt(request, &actions, &reference.name)?;
        reference.name = prompt.name;
        Some(&action.skill_key)
    } else if let Reference::Resource(reference) = &params.r#ref {
        servers_of(&actions, &reference.uri).first().copied()
    } else {
        None
    };
    let mut own = actions.iter().filter(|it| Some(&it.skill_key) == owner);
    let Some(action) = own.find(|it| matches!(it.mcp, Some(McpListing::Complete {}))) else {
        return Ok(CompleteResult::default());
    };
    let mut arguments = Map::new();
    arguments.insert("ref".to_owned(), json!(params.r#ref));
    arguments.insert("argument".to_owned(), json!(params.argument));
    arguments.extend(params.context.map(|it| ("context".to_owned(), json!(it))));
    parse(request, action, &run(request, action, arguments).await?)
}

pub async fn list_templates(request: &Request) -> Result<ListResourceTemplatesResult, ErrorData> {
    let mut all = Vec::new();
    for action in offered(request).await? {
        if let Some(McpListing::ReadResource { templates, .. }) = action.mcp {
            let templates = templates.into_iter().map(Value::Object);
            all.extend(templates.filter_map(|it| serde_json::from_value(it).ok()));
        }
    }
    Ok(ListResourceTemplatesResult::with_all_items(all))
}

/// Lists the resources of all servers. A denied or unavailable server does not prevent listing the others.
pub async fn list(request: &Request) -> Result<ListResourcesResult, ErrorData> {
    let mut actions = offered(request).await?;
    let readers = actions
        .iter()
        .filter(|it| it.mcp.as_ref().is_some_and(is_read));
    let readable: Vec<_> = readers.map(|it| it.skill_key.clone()).collect();
    actions.retain(|it| {
        matches!(it.mcp, Some(McpListing::ListResources {})) && readable.contains(&it.skill_key)
    });
    let lists = actions.iter().map(async |action| {
        if action.is_served == Some(false) {
            return Err(ErrorData::internal_error("no worker is connected", None));
        }
        let output = run(request, action, Map::new()).await?;
        if awaits_connection(&output.0) {
            return Err(abandon_list(request, &output.0).await);
        }
        parse::<ListResourcesResult>(request, action, &output)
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

/// Cancels a list that waits for an account. Clients list resources unasked, and never return for the result.
async fn abandon_list(request: &Request, output: &GetOutput) -> ErrorData {
    let reason = "the user has not connected an account";
    let id = output.execution.execution_id;
    requests::log_failure(requests::cancel(&request.api, id, reason.to_owned()).await);
    ErrorData::internal_error(reason, None)
}

/// Reads a resource from the server with the longest matching URI prefix. Ties are tried in skill order.
pub async fn read_resource(
    request: &Request,
    uri: &str,
) -> Result<ReadResourceResponse, ErrorData> {
    let message = format!("no attached server has the resource `{uri}`");
    let mut result = Err(ErrorData::resource_not_found(
        message,
        Some(json!({ "uri": uri })),
    ));
    for action in actions_for(request, uri, is_read).await? {
        let arguments = Map::from_iter([("uri".to_owned(), json!(uri))]);
        let output = run(request, &action, arguments).await;
        result = output.and_then(|output| match request.input_required(&output.0) {
            Some(questions) => Ok(ReadResourceResponse::InputRequired(questions)),
            None => parse(request, &action, &output).map(ReadResourceResponse::Complete),
        });
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Returns one kind of action of the servers that may have a resource.
pub(crate) async fn actions_for(
    request: &Request,
    uri: &str,
    is_wanted: fn(&McpListing) -> bool,
) -> Result<Vec<ActionSummary>, ErrorData> {
    let selection = Selection::installed(request.view.skill.clone()).imported();
    let actions = catalogue::fetch(&request.api, &selection).await?.actions;
    let servers = servers_of(&actions, uri);
    let wanted = actions
        .iter()
        .filter(|it| it.mcp.as_ref().is_some_and(is_wanted));
    Ok(wanted
        .filter(|it| servers.contains(&&it.skill_key))
        .cloned()
        .collect())
}

/// Returns the servers with the longest prefix of `uri`.
fn servers_of<'a>(actions: &'a [ActionSummary], uri: &str) -> Vec<&'a SkillKey> {
    let ranked = actions.iter().filter_map(|action| {
        let Some(McpListing::ReadResource { prefixes, .. }) = &action.mcp else {
            return None;
        };
        let matching = prefixes.iter().filter(|prefix| uri.starts_with(*prefix));
        Some((matching.map(String::len).max(), &action.skill_key))
    });
    let best = ranked.clone().map(|(length, _)| length).max();
    ranked
        .filter(|(length, _)| Some(*length) == best)
        .map(|(_, skill)| skill)
        .collect()
}

const fn is_read(listing: &McpListing) -> bool {
    matches!(listing, McpListing::ReadResource { .. })
}

async fn offered(request: &Request) -> Result<Vec<ActionSummary>, ErrorData> {
    let selection = Selection::offered(request.view.skill.clone()).imported();
    Ok(catalogue::fetch(&request.api, &selection).await?.actions)
}

fn find_prompt<'a>(
    request: &Request,
    actions: &'a [ActionSummary],
    name: &str,
) -> Result<(&'a ActionSummary, Prompt), ErrorData> {
    let mut prompts = actions.iter().filter_map(|it| Some((it, prompt(it)?)));
    let found =
        prompts.find(|(action, it)| request.view.prompt_name(&action.skill_key, &it.name) == name);
    found.ok_or_else(|| {
        ErrorData::invalid_params(
            format!("unknown prompt `{name}`: list the prompts again"),
            None,
        )
    })
}

/// Returns an action's prompt, under its original name.
fn prompt(action: &ActionSummary) -> Option<Prompt> {
    let Some(McpListing::Prompt(listing)) = &action.mcp else {
        return None;
    };
    serde_json::from_value(Value::Object(listing.clone())).ok()
}

/// Calls a read action, and returns its execution, finished or not.
pub(crate) async fn run(
    request: &Request,
    action: &ActionSummary,
    arguments: Map<String, Value>,
) -> Result<(Box<GetOutput>, Replay), ErrorData> {
    match Box::pin(request.call_action(action, arguments)).await? {
        Outcome::Rejected(reason) => Err(ErrorData::internal_error(reason, None)),
        Outcome::Execution { output, replay } => Ok((output, replay)),
    }
}

fn parse<R: DeserializeOwned>(
    request: &Request,
    action: &ActionSummary,
    (output, replay): &(Box<GetOutput>, Replay),
) -> Result<R, ErrorData> {
    let response = Response {
        output,
        console_url: &request.console_url,
        replay: *replay,
        has_output_schema: false,
    };
    serde_json::from_value(response.output()?).map_err(|error| {
        let message = format!("`{}` returned an invalid result: {error}", action.uses);
        ErrorData::internal_error(message, None)
    })
}
