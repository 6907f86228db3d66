//! Handles MCP requests.

mod greeting;

use std::{sync::Arc, time::Duration};

use client::api::Api;
use contracts::ids::SkillKey;
use rmcp::{
    ErrorData, RoleServer, ServerHandler,
    model::{
        CallToolRequestParams, CallToolResponse, CancelTaskParams, CancelledNotificationParam,
        CompleteRequestParams, CompleteResult, ContentBlock, CustomRequest, CustomResult,
        DiscoverResult, ErrorCode, GetPromptRequestParams, GetPromptResponse, GetTaskParams,
        GetTaskResult, Implementation, InitializeRequestParams, InitializeResult,
        ListPromptsResult, ListResourceTemplatesResult, ListResourcesResult, ListToolsResult,
        PaginatedRequestParams, ReadResourceRequestParams, ReadResourceResponse, ServerConfig,
        SubscribeRequestParams, SubscriptionFilter, UnsubscribeRequestParams, UpdateTaskParams,
    },
    service::{NotificationContext, RequestContext, SubscriptionContext},
};
use serde_json::{Map, Value, json};
use tokio::{sync::watch, time::Instant};
use tokio_util::sync::CancellationToken;

use self::greeting::capabilities;
use crate::{
    call::Request,
    call_id::{check_call_id_spelling, may_have_call_id},
    catalogue::{self, protocol_error},
    connection::Connection,
    declaration,
    logging::Level,
    notices::Notices,
    plans,
    requests::{self, Requests, SessionKey},
    resources, result, search,
    sessions::Session,
    subscriptions, tasks,
    tool_cache::ToolCache,
    tools, trace,
    view::View,
};

const NOT_RUNNING: &str = "The control plane is not running, so nothing was done for this request. Earlier calls may have run. \
    Ask the user to run `controlplane up`, and then repeat this request.";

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
    Stdio(Arc<Connection>, View),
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
    pub view: View,
}

impl AgentServer {
    fn request(&self, context: RequestContext<RoleServer>) -> Result<Request, ErrorData> {
        let (caller, console_url, server_stop) = match &self.transport {
            Transport::Stdio(connection, view) => {
                let api = connection
                    .api()
                    .map_err(|failure| protocol_error(&failure))?;
                let console_url = api.console_url("");
                let session = Some(SessionKey::stdio());
                (
                    HttpCaller {
                        api,
                        session,
                        wait: None,
                        view: view.clone(),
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
        let HttpCaller {
            api,
            session,
            wait,
            view,
        } = caller;
        Ok(Request {
            api: trace::continued(api, &context),
            view,
            context,
            session,
            requests: Arc::clone(&self.requests),
            connection: self.connection().cloned(),
            server_stop,
            console_url,
            received: Instant::now(),
            questions: None,
            resumed: None,
            wait: wait.unwrap_or(self.wait),
        })
    }

    const fn connection(&self) -> Option<&Arc<Connection>> {
        match &self.transport {
            Transport::Stdio(connection, _) => Some(connection),
            Transport::Http { .. } => None,
        }
    }

    /// Only the owner's own clients learn a server's error, which can contain anything.
    async fn diagnosis(&self, skill: Option<&SkillKey>) -> Option<String> {
        self.connection()?.diagnosis(skill).await
    }

    async fn unknown_tool(&self, request: &Request, name: &str) -> ErrorData {
        let mut error = catalogue::unknown_tool(&request.api, &request.view, name).await;
        if let Some(note) = self.diagnosis(request.view.skill_of(name).as_ref()).await {
            error.message = format!("{}\n{note}", error.message).into();
        }
        error
    }

    async fn is_down(&self) -> bool {
        match &self.transport {
            Transport::Stdio(connection, _) => connection.is_down().await,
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
        let Request { api, view, .. } = request;
        let allowance = request.allowance();
        // The meaning of `_callId` and its variants depends on the current schema.
        let is_cacheable = !may_have_call_id(&arguments);
        let from_cache = || is_cacheable.then(|| self.tools.get(api, view, name))?;
        let mut cached = from_cache();
        let mut found = cached.clone();
        if found.is_none() {
            let _permit = allowance.queries.acquire().await;
            // Another call of a burst may have looked it up meanwhile.
            cached = from_cache();
            found = match cached.clone() {
                None => self.tools.refresh(api, view, name).await?,
                cached => cached,
            };
        }
        let Some(mut tool) = found else {
            return Err(self.unknown_tool(request, name).await);
        };
        check_call_id_spelling(&arguments, &tool.action.input)?;
        let outcome = request.call_action(&tool.action, arguments).await?;
        if cached.is_some() && !tool.was_used_for(&outcome) {
            let _permit = allowance.queries.acquire().await;
            match self.tools.refresh(api, view, name).await {
                Ok(Some(current)) => tool = current,
                Ok(None) if outcome.has_no_plan() => {
                    return Err(self.unknown_tool(request, name).await);
                }
                // The call may have had an effect, so its outcome must be returned.
                Ok(None) | Err(_) => {}
            }
        }
        let skill = Some(&tool.action.skill_key).filter(|_key| outcome.is_stopped_by_server());
        let mut response = plans::respond(request, outcome, tool.has_output_schema)?;
        if let CallToolResponse::Complete(result) = &mut response {
            result
                .content
                .extend(self.diagnosis(skill).await.map(ContentBlock::text));
        }
        Ok(response)
    }

    /// Returns the state of the request's session. Over stdio, it is available while the control plane is not.
    fn session(&self, context: RequestContext<RoleServer>) -> Result<Arc<Session>, ErrorData> {
        let key = match self.transport {
            Transport::Stdio(..) => Some(SessionKey::stdio()),
            Transport::Http { .. } => self.request(context)?.session,
        };
        let message = "this request needs the `Mcp-Session-Id` that `initialize` returned";
        let key = key.ok_or_else(|| ErrorData::invalid_request(message, None))?;
        Ok(self.requests.sessions.find_or_add(&key))
    }
}

impl ServerHandler for AgentServer {
    fn get_info(&self) -> ServerConfig {
        let name = Implementation::new("control-plane", env!("CARGO_PKG_VERSION"));
        ServerConfig::new(capabilities()).with_server_info(name)
    }

    async fn initialize(
        &self,
        params: InitializeRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<InitializeResult, ErrorData> {
        context.peer.set_peer_info(params.clone());
        let mut info = self.negotiate_initialize(&params)?;
        self.announce(&mut info);
        info.instructions = self.instructions(context).await?;
        Ok(info)
    }

    async fn discover(
        &self,
        context: RequestContext<RoleServer>,
    ) -> Result<DiscoverResult, ErrorData> {
        let mut info = self.get_info();
        self.announce(&mut info);
        info.instructions = self.instructions(context).await?;
        let versions = self.supported_protocol_versions().into_owned();
        Ok(DiscoverResult::from_server_info(versions, info))
    }

    async fn on_initialized(&self, context: NotificationContext<RoleServer>) {
        let Transport::Stdio(connection, _) = self.transport.clone() else {
            return;
        };
        let session = self.requests.sessions.find_or_add(&SessionKey::stdio());
        let mut notices = Notices::of_connection(connection, session.subscriptions.subscribe());
        tokio::spawn(async move {
            while let Ok(notifications) = notices.next().await {
                for notification in notifications {
                    // Sending fails only after the client disconnects, which also ends the process.
                    let _ = context.peer.send_notification(notification).await;
                }
            }
        });
    }

    async fn on_roots_list_changed(&self, _: NotificationContext<RoleServer>) {
        if let Some(connection) = self.connection() {
            connection.roots.forget().await;
        }
    }

    fn accepted_subscription_filter(
        &self,
        requested: &SubscriptionFilter,
    ) -> Option<SubscriptionFilter> {
        Some(requested.clone())
    }

    async fn listen(&self, context: SubscriptionContext) -> Result<(), ErrorData> {
        let request = || self.request(context.request_context().clone());
        let leases = watch::Sender::default();
        let mut notices = match &self.transport {
            Transport::Stdio(connection, _) => {
                Notices::of_connection(Arc::clone(connection), leases.subscribe())
            }
            Transport::Http { .. } => Notices::of_token(request()?.api, leases.subscribe())
                .await
                .map_err(|it| protocol_error(&it))?,
        };
        for uri in context.accepted().resource_subscriptions.iter().flatten() {
            subscriptions::subscribe(&request()?, uri, &leases).await?;
            // The client already has its acknowledgment, and the resource may have changed since.
            let _ = context.sink().notify_resource_updated(uri.clone()).await;
        }
        loop {
            let notifications = tokio::select! {
                () = context.cancelled() => return Ok(()),
                next = notices.next() => next.map_err(|failure| protocol_error(&failure))?,
            };
            for notification in notifications {
                // Ignore errors: the sink rejects notifications that the client did not subscribe to.
                let _ = context.sink().send(notification).await;
            }
        }
    }

    async fn subscribe(
        &self,
        params: SubscribeRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let session = self.session(context.clone())?;
        subscriptions::subscribe(&self.request(context)?, &params.uri, &session.subscriptions).await
    }

    async fn unsubscribe(
        &self,
        params: UnsubscribeRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let session = self.session(context)?;
        session
            .subscriptions
            .send_if_modified(|it| it.remove(&params.uri).is_some());
        Ok(())
    }

    #[expect(
        deprecated,
        reason = "clients before protocol version 2026-07-28 use it"
    )]
    async fn set_level(
        &self,
        params: rmcp::model::SetLevelRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let level = json!(params.level).as_str().and_then(Level::parse);
        self.session(context)?.set_log_level(level);
        Ok(())
    }

    async fn complete(
        &self,
        params: CompleteRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CompleteResult, ErrorData> {
        resources::complete(&self.request(context)?, params).await
    }

    async fn on_cancelled(
        &self,
        params: CancelledNotificationParam,
        _: NotificationContext<RoleServer>,
    ) {
        if let Transport::Stdio(connection, _) = &self.transport
            && let Ok(api) = connection.api()
        {
            self.requests
                .cancel(api, &SessionKey::stdio(), params)
                .await;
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
            let request = self.request(context)?;
            tools::list(&request.api, &request.view, cursor).await
        }))
        .await
    }

    async fn call_tool(
        &self,
        mut params: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        if let Some(connection) = self.connection() {
            connection.start().await;
            if let Some(question) = connection.ask_for_roots(&context, &mut params).await {
                return Ok(CallToolResponse::InputRequired(question));
            }
        }
        let mut request = match self.request(context) {
            Err(_) if self.is_down().await => return Ok(result::error(NOT_RUNNING).into()),
            request => request?,
        };
        request
            .accept_answers(params.request_state.as_deref(), params.input_responses)
            .await?;
        let mut name = params.name.into_owned();
        let mut arguments = params.arguments.unwrap_or_default();
        if request.view.is_search && name == search::CALL {
            (name, arguments) = match search::unwrap_call(arguments) {
                Ok(call) => call,
                Err(message) => return Ok(result::error(message).into()),
            };
        }
        if request.view.is_search && name == search::SEARCH {
            return search::search(&request, &arguments).await.map(Into::into);
        }
        if plans::is_built_in(&request.view, &name) {
            return plans::call(request, &name, arguments).await;
        }
        if name == declaration::TOOL && request.api.is_in_task() {
            return declaration::call(&request.api, &request.view, arguments)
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
            resources::list_prompts(&self.request(context)?).await
        }))
        .await
    }

    async fn get_prompt(
        &self,
        mut params: GetPromptRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetPromptResponse, ErrorData> {
        let mut request = self.request(context)?;
        request
            .accept_answers(
                params.request_state.as_deref(),
                params.input_responses.take(),
            )
            .await?;
        resources::get_prompt(&request, params).await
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
            resources::list_templates(&self.request(context)?).await
        }))
        .await
    }

    async fn read_resource(
        &self,
        params: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let mut request = self.request(context)?;
        request
            .accept_answers(params.request_state.as_deref(), params.input_responses)
            .await?;
        resources::read_resource(&request, &params.uri).await
    }

    async fn get_task(
        &self,
        params: GetTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        Box::pin(tasks::get(self.request(context)?, &params.task_id)).await
    }

    async fn update_task(
        &self,
        params: UpdateTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        Box::pin(tasks::update(self.request(context)?, params)).await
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
