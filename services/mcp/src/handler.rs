//! Handles MCP requests.

use std::{fmt::Write as _, sync::Arc, time::Duration};

use client::{api::Api, feed::Feed};
use rmcp::{
    ErrorData, RoleServer, ServerHandler,
    model::{
        CallToolRequestParams, CallToolResponse, CancelTaskParams, CancelledNotificationParam,
        CustomRequest, CustomResult, DetailedTask, DiscoverResult, ErrorCode,
        GetPromptRequestParams, GetPromptResponse, GetTaskParams, GetTaskResult, Implementation,
        InitializeRequestParams, InitializeResult, ListPromptsResult, ListResourceTemplatesResult,
        ListResourcesResult, ListToolsResult, PaginatedRequestParams, ReadResourceRequestParams,
        ReadResourceResponse, ServerCapabilities, ServerConfig, SubscriptionFilter, TaskPayload,
    },
    service::{NotificationContext, RequestContext, SubscriptionContext},
};
use serde_json::{Map, Value};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{
    call::Request,
    call_id::{check_call_id_spelling, may_have_call_id},
    catalogue::{self, protocol_error},
    connection::{Connection, SKILL_CHANGES},
    declaration, plans,
    requests::{self, Requests, SessionKey},
    resources,
    result::{self, Response},
    tool_cache::ToolCache,
    tools,
};

/// The instructions that a model receives before it calls any tool.
const INSTRUCTIONS: &str = "Policy evaluates every tool call before it has an effect. Most calls run at once, \
    some wait for a person's approval, and some are denied with the reason. A pending call returns an \
    execution id and an approval link: get its result with `wait_for_result`, and do not call the tool \
    again. Use `submit_plan` for several steps that belong together, so that approvers see the whole plan.";

const NOT_RUNNING: &str = "The control plane is not running, so nothing was done. Ask the user to run `controlplane up`, \
    and then call the tool again.";

#[derive(Clone)]
pub struct AgentServer {
    pub transport: Transport,
    /// How long a call waits for approval.
    pub wait: Duration,
    pub requests: Arc<Requests>,
    pub tools: Arc<ToolCache>,
}

#[derive(Clone)]
pub enum Transport {
    /// A single session with a single identity.
    Stdio(Arc<Connection>),
    /// Each request has an [`HttpCaller`].
    Http {
        stop: CancellationToken,
        /// The base URL of approval links.
        console_url: String,
    },
}

/// The caller of one HTTP request.
#[derive(Clone)]
pub struct HttpCaller {
    pub api: Api,
    pub session: Option<SessionKey>,
    pub wait: Option<Duration>,
}

impl AgentServer {
    fn request(&self, context: RequestContext<RoleServer>) -> Result<Request, ErrorData> {
        let (caller, console_url, server_stop) = match &self.transport {
            Transport::Stdio(connection) => {
                let api = connection
                    .api()
                    .map_err(|failure| protocol_error(&failure))?;
                let console_url = api.console_url("");
                let session = Some(SessionKey::new(&api, ""));
                (
                    HttpCaller {
                        api,
                        session,
                        wait: None,
                    },
                    console_url,
                    None,
                )
            }
            Transport::Http { stop, console_url } => {
                let parts = context.extensions.get::<axum::http::request::Parts>();
                let caller = parts.and_then(|parts| parts.extensions.get::<HttpCaller>());
                let unknown =
                    || ErrorData::invalid_request("the caller is not authenticated", None);
                (
                    caller.cloned().ok_or_else(unknown)?,
                    console_url.clone(),
                    Some(stop.clone()),
                )
            }
        };
        let HttpCaller { api, session, wait } = caller;
        Ok(Request {
            api,
            context,
            session,
            requests: Arc::clone(&self.requests),
            server_stop,
            console_url,
            received: Instant::now(),
            questions: None,
            resumed: None,
            wait: wait.unwrap_or(self.wait),
        })
    }

    async fn is_down(&self) -> bool {
        match &self.transport {
            Transport::Stdio(connection) => connection.is_down().await,
            Transport::Http { .. } => false,
        }
    }

    /// Returns an empty list during an outage. After an error, a client would give up on this server.
    async fn list<T: Default>(
        &self,
        listed: impl Future<Output = Result<T, ErrorData>>,
    ) -> Result<T, ErrorData> {
        match listed.await {
            Err(_) if self.is_down().await => Ok(T::default()),
            listed => listed,
        }
    }

    async fn call_action(
        &self,
        request: &Request,
        name: &str,
        arguments: Map<String, Value>,
    ) -> Result<CallToolResponse, ErrorData> {
        let api = &request.api;
        // The meaning of `_callId` and its variants depends on the current schema.
        let cached = if may_have_call_id(&arguments) {
            None
        } else {
            self.tools.get(api, name)
        };
        let found = match cached.clone() {
            None => self.tools.refresh(api, name).await?,
            cached => cached,
        };
        let Some(mut tool) = found else {
            return Err(catalogue::unknown_tool(api, name).await);
        };
        check_call_id_spelling(&arguments, &tool.action.input)?;
        let outcome = request.call_action(&tool.action, arguments).await?;
        if cached.is_some() && !tool.was_used_for(&outcome) {
            match self.tools.refresh(api, name).await {
                Ok(Some(current)) => tool = current,
                Ok(None) if outcome.has_no_plan() => {
                    return Err(catalogue::unknown_tool(api, name).await);
                }
                // The call may have had an effect, so its outcome must be returned.
                Ok(None) | Err(_) => {}
            }
        }
        plans::respond(request, outcome, tool.has_output_schema)
    }

    /// Returns this server's instructions, followed by those of the imported MCP servers. If the control plane is
    /// unavailable, returns only this server's instructions.
    async fn instructions(&self, context: RequestContext<RoleServer>) -> String {
        let imports = async {
            catalogue::fetch_mcp_imports(&self.request(context).ok()?.api)
                .await
                .ok()
        }
        .await;
        let mut all = INSTRUCTIONS.to_owned();
        for (skill, instructions) in imports.unwrap_or_default().instructions {
            let prefix = catalogue::qualify_name(&skill, "x");
            let prefix = prefix.split_inclusive("__").next().unwrap_or_default();
            let _ = write!(
                all,
                "\n\nInstructions for the tools whose names begin with `{prefix}`:\n\n{instructions}"
            );
        }
        all
    }
}

fn capabilities(announces_changes: bool) -> ServerCapabilities {
    let builder = ServerCapabilities::builder().enable_tools();
    let builder = builder.enable_prompts().enable_resources().enable_tasks();
    if announces_changes {
        let builder = builder.enable_tool_list_changed();
        let builder = builder.enable_prompts_list_changed();
        builder.enable_resources_list_changed().build()
    } else {
        builder.build()
    }
}

impl ServerHandler for AgentServer {
    fn get_info(&self) -> ServerConfig {
        let name = Implementation::new("control-plane", env!("CARGO_PKG_VERSION"));
        ServerConfig::new(capabilities(true)).with_server_info(name)
    }

    async fn initialize(
        &self,
        params: InitializeRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<InitializeResult, ErrorData> {
        context.peer.set_peer_info(params.clone());
        let mut info = self.negotiate_initialize(&params)?;
        // Announce list changes only over stdio. Over HTTP, notifications can be sent only through
        // `subscriptions/listen`.
        info.capabilities = capabilities(matches!(self.transport, Transport::Stdio(_)));
        Ok(info.with_instructions(self.instructions(context).await))
    }

    async fn discover(
        &self,
        context: RequestContext<RoleServer>,
    ) -> Result<DiscoverResult, ErrorData> {
        let instructions = self.instructions(context).await;
        let info = self.get_info().with_instructions(instructions);
        let versions = self.supported_protocol_versions().into_owned();
        Ok(DiscoverResult::from_server_info(versions, info))
    }

    async fn on_initialized(&self, context: NotificationContext<RoleServer>) {
        let Transport::Stdio(connection) = self.transport.clone() else {
            return;
        };
        tokio::spawn(async move {
            let announce = || async {
                // Sending fails only after the client disconnects, which also ends the process.
                let _ = context.peer.notify_tool_list_changed().await;
                let _ = context.peer.notify_prompt_list_changed().await;
                let _ = context.peer.notify_resource_list_changed().await;
            };
            connection.follow_changes(announce).await;
        });
    }

    fn accepted_subscription_filter(&self, _: &SubscriptionFilter) -> Option<SubscriptionFilter> {
        let filter = SubscriptionFilter::builder().tools_list_changed();
        Some(
            filter
                .prompts_list_changed()
                .resources_list_changed()
                .build(),
        )
    }

    async fn listen(&self, context: SubscriptionContext) -> Result<(), ErrorData> {
        let announce = || async {
            // Ignore errors: the sink rejects notifications that the client did not subscribe to.
            let _ = context.sink().notify_tool_list_changed().await;
            let _ = context.sink().notify_prompt_list_changed().await;
            let _ = context.sink().notify_resource_list_changed().await;
        };
        if let Transport::Stdio(connection) = &self.transport {
            tokio::select! {
                () = context.cancelled() => return Ok(()),
                () = connection.follow_changes(announce) => {}
            }
        }
        let api = self.request(context.request_context().clone())?.api;
        let mut changes = Feed::endless(&api, SKILL_CHANGES.to_owned(), false);
        loop {
            tokio::select! {
                () = context.cancelled() => return Ok(()),
                change = changes.next() => change.map_err(|failure| protocol_error(&failure))?,
            };
            announce().await;
        }
    }

    async fn on_cancelled(
        &self,
        params: CancelledNotificationParam,
        _: NotificationContext<RoleServer>,
    ) {
        if let Transport::Stdio(connection) = &self.transport
            && let Ok(api) = connection.api()
        {
            let session = SessionKey::new(&api, "");
            self.requests.cancel(&api, session, params).await;
        }
    }

    async fn on_custom_request(
        &self,
        request: CustomRequest,
        _: RequestContext<RoleServer>,
    ) -> Result<CustomResult, ErrorData> {
        let error = request
            .params
            .as_ref()
            .and_then(|it| it.get("error")?.as_str());
        if request.method == super::numbers::UNREADABLE
            && let Some(error) = error
        {
            return Err(ErrorData::parse_error(error.to_owned(), None));
        }
        Err(ErrorData::new(
            ErrorCode::METHOD_NOT_FOUND,
            request.method,
            None,
        ))
    }

    async fn list_tools(
        &self,
        page: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let cursor = page.and_then(|page| page.cursor);
        self.list(Box::pin(async {
            tools::list(&self.request(context)?.api, cursor).await
        }))
        .await
    }

    async fn call_tool(
        &self,
        params: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let mut request = match self.request(context) {
            Err(_) if self.is_down().await => return Ok(result::error(NOT_RUNNING).into()),
            request => request?,
        };
        Box::pin(request.accept_answers(&params)).await?;
        let name = params.name;
        let arguments = params.arguments.unwrap_or_default();
        if plans::is_built_in(&name) {
            return plans::call(request, &name, arguments).await;
        }
        if name == declaration::TOOL && request.api.is_in_task() {
            return declaration::call(&request.api, arguments)
                .await
                .map(Into::into);
        }
        self.call_action(&request, &name, arguments).await
    }

    async fn list_prompts(
        &self,
        _: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListPromptsResult, ErrorData> {
        self.list(Box::pin(async {
            resources::list_prompts(&self.request(context)?.api).await
        }))
        .await
    }

    async fn get_prompt(
        &self,
        params: GetPromptRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetPromptResponse, ErrorData> {
        let prompt = resources::get_prompt(&self.request(context)?, params).await;
        prompt.map(Into::into)
    }

    async fn list_resources(
        &self,
        _: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        self.list(Box::pin(async {
            resources::list(&self.request(context)?).await
        }))
        .await
    }

    async fn list_resource_templates(
        &self,
        _: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListResourceTemplatesResult, ErrorData> {
        self.list(Box::pin(async {
            resources::list_templates(&self.request(context)?.api).await
        }))
        .await
    }

    async fn read_resource(
        &self,
        params: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let resource = resources::read_resource(&self.request(context)?, &params.uri).await;
        resource.map(Into::into)
    }

    async fn get_task(
        &self,
        params: GetTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        let request = self.request(context)?;
        let id = plans::parse_execution_id(&params.task_id)?;
        let output = request.get(id, None).await?;
        request.record_collection(&output).await;
        let response = Response::by_id(&output, &request.console_url);
        let failure = output.execution.failure.as_ref();
        let payload = if !output.execution.status.is_terminal() {
            TaskPayload::Working
        } else if failure.is_some_and(|failure| failure.code == "CANCELLED") {
            TaskPayload::Cancelled
        } else {
            let result = response.tool_result();
            let result = result.unwrap_or_else(|error| result::error(error.message));
            match serde_json::to_value(result) {
                Ok(Value::Object(result)) => TaskPayload::Completed { result },
                Ok(_) | Err(_) => return Err(ErrorData::internal_error("invalid result", None)),
            }
        };
        let task = DetailedTask::new(result::task(&output), payload);
        Ok(GetTaskResult::new(task))
    }

    async fn cancel_task(
        &self,
        params: CancelTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let id = plans::parse_execution_id(&params.task_id)?;
        let reason = "the agent cancelled its task".to_owned();
        let cancelled = requests::cancel(&self.request(context)?.api, id, reason).await;
        cancelled.map_err(|failure| protocol_error(&failure))
    }
}
