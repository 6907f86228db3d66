//! Imports the tools, prompts and resources of an MCP server as actions.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    ids::ActionName,
    manifest::{ActionDefinition, DeclaredRisk, Effect, McpListing},
    plan::RetryPolicy,
};
use rmcp::{
    ServiceError,
    model::{ErrorCode, Prompt, Resource, ResourceTemplate, Tool, ToolAnnotations},
};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{
    connection::{McpConnection, list_tools},
    digest::ToolDigests,
    endpoint::Endpoint,
    open_error::OpenError,
};
use crate::{
    file::{BridgeFileError, McpAction, McpClient, McpMethod, McpServer, McpTools, Tools},
    proposal::{DiscoveredActions, SkippedTool, action_name, classify, propose_targets, protect},
};

/// Common error prefixes of servers that never set `isError`.
const ERROR_PREFIXES: [&str; 2] = ["Error: ", "Database error: "];

/// The default timeout for one call. A direct call is limited only by its client's timeout, which is at most five
/// minutes in common frameworks.
pub const CALL_TIMEOUT_MS_DEFAULT: u64 = 5 * 60 * 1000;

/// The maximum number of resource URIs that a manifest records for routing a URI to its server.
const PREFIXES_MAX: usize = 100;

/// An error that prevents listing a server's tools.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error(transparent)]
    BridgeFile(#[from] BridgeFileError),
    #[error("cannot use the MCP server: {0}")]
    Open(#[from] OpenError),
}

/// Overrides for the default timeouts.
#[derive(Debug, Clone, Copy, Default)]
pub struct Timeouts {
    pub start_ms: Option<u64>,
    pub call_ms: Option<u64>,
}

/// A server's actions, with the name and version that it reports.
#[derive(Debug)]
pub struct ImportedServer {
    pub name: String,
    pub title: Option<String>,
    pub version: String,
    pub discovered: DiscoveredActions,
}

/// Everything that a server lists.
struct Listing {
    tools: Vec<Tool>,
    prompts: Vec<Prompt>,
    /// Absent if the server does not support resources.
    resources: Option<(Vec<Resource>, Vec<ResourceTemplate>)>,
    has_completions: bool,
    has_subscriptions: bool,
}

/// Connects to a server and lists what it offers.
pub async fn discover(
    server: McpServer,
    timeouts: Timeouts,
) -> Result<ImportedServer, ImportError> {
    discover_as(server, timeouts, McpClient::for_new_import()).await
}

/// Like [`discover`], with other client settings. A server may list different tools depending on them.
pub async fn discover_as(
    server: McpServer,
    timeouts: Timeouts,
    client: McpClient,
) -> Result<ImportedServer, ImportError> {
    let endpoint = Endpoint::new(&server, timeouts.start_ms, client)?;
    let connection = McpConnection::open(&endpoint).await?;
    let listing = tokio::time::timeout(endpoint.start_timeout, list(&connection, &endpoint)).await;
    let info = connection.peer().peer_info();
    connection.close().await;
    let listing = listing.map_err(|_| OpenError::Timeout(endpoint.start_timeout))??;
    let mut actions = Actions {
        timeout_ms: timeouts.call_ms.unwrap_or(CALL_TIMEOUT_MS_DEFAULT),
        definitions: BTreeMap::new(),
        requests: BTreeMap::new(),
        skipped: Vec::new(),
    };
    for mut tool in listing.tools {
        super::task_marks::take_mark(&mut tool);
        actions.add_tool(&tool);
    }
    listing
        .prompts
        .iter()
        .for_each(|prompt| actions.add_prompt(prompt));
    if let Some((resources, templates)) = &listing.resources {
        actions.add_resources(resources, templates, listing.has_subscriptions);
    }
    if listing.has_completions {
        actions.add_completion();
    }
    // A stdio server is designed for one client, but the bridge sends it calls from all agents and plans. Run its
    // writes one at a time.
    let is_process = matches!(server, McpServer::Process(_));
    for action in actions.requests.values_mut() {
        action.exclusive = is_process && action.method.is_tool() && !action.reads_only;
    }
    let about = info.as_ref().and_then(|info| info.server_info.as_ref());
    Ok(ImportedServer {
        name: about.map(|it| it.name.clone()).unwrap_or_default(),
        title: about.and_then(|it| it.title.clone()),
        version: about.map(|it| it.version.clone()).unwrap_or_default(),
        discovered: DiscoveredActions {
            description: info.as_ref().and_then(|info| info.instructions.clone()),
            actions: actions.definitions,
            tools: Tools::Mcp(McpTools {
                server,
                start_timeout_ms: timeouts.start_ms,
                client,
                actions: actions.requests,
            }),
            skipped: actions.skipped,
        },
    })
}

async fn list(connection: &McpConnection, endpoint: &Endpoint) -> Result<Listing, OpenError> {
    /// Treats an unimplemented method as an empty list. Some servers declare a capability but implement only some
    /// of its requests.
    fn optional<T>(listed: Result<Vec<T>, ServiceError>) -> Result<Vec<T>, ServiceError> {
        match listed {
            Err(ServiceError::McpError(error)) if error.code == ErrorCode::METHOD_NOT_FOUND => {
                Ok(Vec::new())
            }
            listed => listed,
        }
    }
    let peer = connection.peer();
    let failed = |kind| move |it: ServiceError| OpenError::of_list(kind, &it, endpoint);
    let capabilities = peer.peer_info().map(|info| info.capabilities.clone());
    let capabilities = capabilities.unwrap_or_default();
    let mut listing = Listing {
        tools: list_tools(peer).await.map_err(failed("tools"))?,
        prompts: Vec::new(),
        resources: None,
        has_completions: capabilities.completions.is_some(),
        has_subscriptions: capabilities
            .resources
            .as_ref()
            .is_some_and(|it| it.subscribe == Some(true)),
    };
    if capabilities.prompts.is_some() {
        listing.prompts = optional(peer.list_all_prompts().await).map_err(failed("prompts"))?;
    }
    if capabilities.resources.is_some() {
        let resources = optional(peer.list_all_resources().await);
        let templates = optional(peer.list_all_resource_templates().await);
        listing.resources = Some((
            resources.map_err(failed("resources"))?,
            templates.map_err(failed("resource templates"))?,
        ));
    }
    Ok(listing)
}

struct Actions {
    timeout_ms: u64,
    definitions: BTreeMap<ActionName, ActionDefinition>,
    requests: BTreeMap<ActionName, McpAction>,
    skipped: Vec<SkippedTool>,
}

impl Actions {
    fn add_tool(&mut self, tool: &Tool) {
        let Some(digests) = ToolDigests::of(tool) else {
            return self.skip(
                &tool.name,
                "its schemas contain a number that cannot be represented exactly",
            );
        };
        let hints = tool.annotations.as_ref();
        let mut listing = fields(tool);
        listing.retain(|name, _| !["name", "description", "inputSchema"].contains(&name.as_str()));
        if action_name(&tool.name).is_some_and(|it| it.as_str() != tool.name) {
            listing.insert("name".to_owned(), json!(tool.name));
        }
        if let Some(schema) = listing.get_mut("outputSchema") {
            // The schema is stored in the action. This entry only records that the tool declares one.
            *schema = json!({});
        }
        let input = Value::Object(tool.input_schema.as_ref().clone());
        let mut definition = self.read_definition(
            tool.description.as_deref(),
            input,
            McpListing::Tool(listing),
        );
        (definition.effect, definition.risk) = classify_hints(hints);
        definition.output = match &tool.output_schema {
            Some(schema) => Value::Object(schema.as_ref().clone()),
            None => unstructured_output(),
        };
        let is_open_world = hints.and_then(|hints| hints.open_world_hint) == Some(true);
        classify(&tool.name, &mut definition, is_open_world);
        protect(&tool.name, &mut definition);
        definition.summary = Some(summary::proposal::template(&tool.name, &definition));
        if definition.effect != Effect::Read {
            // Only an idempotent tool may be called again after a lost response. For a payment, a hint is not enough.
            let is_idempotent = hints.and_then(|hints| hints.idempotent_hint) == Some(true)
                && !definition.effect.moves_money(&definition.labels);
            let mut retry = RetryPolicy::default();
            if !is_idempotent {
                retry.max_attempts = 1;
            }
            definition.retry = Some(retry);
            definition.remembers_keys = Some(is_idempotent);
        }
        // Do not check reads for error prefixes: their result is data, which may start with any word.
        let may_hide_errors = definition.effect != Effect::Read && tool.output_schema.is_none();
        let error_prefixes = if may_hide_errors {
            ERROR_PREFIXES.iter().map(ToString::to_string).collect()
        } else {
            Vec::new()
        };
        let request = McpAction {
            method: McpMethod::CallTool,
            tool: tool.name.to_string(),
            digest: Some(digests.normalized),
            reads_only: definition.effect == Effect::Read,
            exclusive: false,
            verbatim: true,
            error_prefixes,
        };
        self.add(&tool.name, definition, request);
    }

    fn add_prompt(&mut self, prompt: &Prompt) {
        let arguments = || prompt.arguments.iter().flatten();
        let properties = arguments().map(|it| (it.name.clone(), json!({ "type": "string" })));
        let required = arguments().filter(|it| it.required == Some(true));
        let input = json!({
            "type": "object",
            "properties": properties.collect::<Map<_, _>>(),
            "required": required.map(|it| &it.name).collect::<BTreeSet<_>>(),
        });
        let listing = McpListing::Prompt(fields(prompt));
        let mut definition = self.read_definition(prompt.description.as_deref(), input, listing);
        definition.targets = propose_targets(&prompt.name, &definition);
        let name = format!("prompts.{}", prompt.name);
        self.add(
            &name,
            definition,
            read_action(McpMethod::GetPrompt, &prompt.name),
        );
    }

    fn add_resources(
        &mut self,
        resources: &[Resource],
        templates: &[ResourceTemplate],
        has_subscriptions: bool,
    ) {
        let about = "List the resources of the server.";
        let input = json!({ "type": "object" });
        let definition = self.read_definition(Some(about), input, McpListing::ListResources {});
        self.add(
            "resources.list",
            definition,
            read_action(McpMethod::ListResources, ""),
        );

        let fixed = templates
            .iter()
            .filter_map(|it| it.uri_template.split('{').next());
        let uris = resources
            .iter()
            .take(PREFIXES_MAX)
            .map(|it| it.uri.as_str());
        let prefixes = fixed.chain(uris).flat_map(|uri| {
            let scheme = uri.split_inclusive(':').next().unwrap_or_default();
            [uri.to_owned(), scheme.to_owned()]
        });
        // A template that starts with a variable accepts any scheme.
        let is_web = prefixes
            .clone()
            .any(|it| matches!(it.to_lowercase().as_str(), "" | "http:" | "https:"));
        let listing = McpListing::ReadResource {
            templates: templates.iter().map(fields).collect(),
            prefixes: prefixes.collect(),
        };
        let input = json!({
            "type": "object", "properties": { "uri": { "type": "string" } }, "required": ["uri"],
        });
        let mut definition =
            self.read_definition(Some("Read a resource of the server."), input, listing);
        definition
            .visible
            .insert("uri".to_owned(), "/uri".to_owned());
        if is_web {
            definition.targets = propose_targets("read", &definition);
        }
        // Some frameworks declare the capability for every server.
        if has_subscriptions && !(resources.is_empty() && templates.is_empty()) {
            let subscribe = ActionDefinition {
                description: Some("Subscribe to the updates of a resource.".to_owned()),
                mcp: Some(McpListing::Subscribe {}),
                ..definition.clone()
            };
            self.add(
                "resources.subscribe",
                subscribe,
                read_action(McpMethod::Subscribe, ""),
            );
        }
        self.add(
            "resources.read",
            definition,
            read_action(McpMethod::ReadResource, ""),
        );
    }

    fn add_completion(&mut self) {
        let about = "Suggest values for an argument of a prompt or resource template.";
        let object = json!({ "type": "object" });
        let input = json!({
            "type": "object",
            "properties": { "ref": object, "argument": object, "context": object },
            "required": ["ref", "argument"],
        });
        let definition = self.read_definition(Some(about), input, McpListing::Complete {});
        self.add(
            "completion.complete",
            definition,
            read_action(McpMethod::Complete, ""),
        );
    }

    fn read_definition(
        &self,
        description: Option<&str>,
        input: Value,
        listing: McpListing,
    ) -> ActionDefinition {
        ActionDefinition {
            description: description.map(str::to_owned),
            summary: None,
            input,
            output: json!({ "type": "object" }),
            effect: Effect::Read,
            risk: DeclaredRisk::Low,
            labels: ["mcp".to_owned()].into(),
            amount: None,
            visible: BTreeMap::new(),
            sensitive_inputs: None,
            targets: None,
            trusted_outputs: BTreeMap::new(),
            timeout_ms: Some(self.timeout_ms),
            retry: None,
            // Set this explicitly, so that a reviewer who raises the effect to `write` does not also mark the
            // action as idempotent.
            remembers_keys: Some(false),
            mcp: Some(listing),
        }
    }

    fn add(&mut self, name: &str, definition: ActionDefinition, request: McpAction) {
        match action_name(name) {
            None => self.skip(name, "its name is not a valid action name"),
            Some(action) if self.requests.contains_key(&action) => {
                self.skip(name, "another tool has nearly the same name");
            }
            Some(action) => {
                self.requests.insert(action.clone(), request);
                self.definitions.insert(action, definition);
            }
        }
    }

    fn skip(&mut self, name: &str, reason: &str) {
        self.skipped.push(SkippedTool {
            name: name.to_owned(),
            reason: reason.to_owned(),
        });
    }
}

fn read_action(method: McpMethod, name: &str) -> McpAction {
    McpAction {
        method,
        tool: name.to_owned(),
        digest: None,
        reads_only: true,
        exclusive: false,
        verbatim: false,
        error_prefixes: Vec::new(),
    }
}

fn fields(listed: &impl Serialize) -> Map<String, Value> {
    json!(listed).as_object().cloned().unwrap_or_default()
}

/// Derives effect and risk from a tool's hints. The hints are untrusted, so a reviewer must check the result. A
/// tool without hints is assumed to have arbitrary external effects.
fn classify_hints(hints: Option<&ToolAnnotations>) -> (Effect, DeclaredRisk) {
    let unknown = (Effect::External, DeclaredRisk::Medium);
    let Some(hints) = hints else { return unknown };
    match (
        hints.read_only_hint,
        hints.destructive_hint,
        hints.open_world_hint,
    ) {
        (Some(true), _, _) => (Effect::Read, DeclaredRisk::Low),
        (_, Some(true), _) => (Effect::Irreversible, DeclaredRisk::High),
        (_, Some(false), Some(false)) => (Effect::Write, DeclaredRisk::Low),
        _ => unknown,
    }
}

/// Returns the output schema for a tool that declares none.
fn unstructured_output() -> Value {
    json!({
        "type": "object",
        "properties": {
            "text": { "type": "string" },
            "content": { "type": "array", "items": { "type": "object" } },
            "structuredContent": {},
        },
        "required": ["text"],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tool_is_as_harmless_as_its_server_says_and_no_more() {
        let hints = ToolAnnotations::new;
        for (hints, expected) in [
            (None, (Effect::External, DeclaredRisk::Medium)),
            (Some(hints()), (Effect::External, DeclaredRisk::Medium)),
            (
                Some(hints().read_only(true)),
                (Effect::Read, DeclaredRisk::Low),
            ),
            (
                Some(hints().destructive(true)),
                (Effect::Irreversible, DeclaredRisk::High),
            ),
            (
                Some(hints().destructive(false)),
                (Effect::External, DeclaredRisk::Medium),
            ),
            (
                Some(hints().destructive(false).open_world(false)),
                (Effect::Write, DeclaredRisk::Low),
            ),
        ] {
            assert_eq!(classify_hints(hints.as_ref()), expected, "{hints:?}");
        }
    }
}
