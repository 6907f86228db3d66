//! The connection to an MCP server.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use contracts::step_error::StepError;
use rmcp::{
    ClientLifecycleMode, ClientServiceExt as _, Peer, RoleClient, ServiceError,
    model::{ProtocolVersion, Tool},
    service::{ClientCacheConfig, RunningService},
    transport::{
        StreamableHttpClientTransport, Transport,
        streamable_http_client::StreamableHttpClientTransportConfig,
    },
};
use serde_json::json;
use tokio::{
    sync::Mutex,
    task::JoinHandle,
    time::{Instant, timeout},
};
use worker::Failure;

use super::{
    client::Client,
    digest::ToolDigests,
    endpoint::{self, Endpoint, Environment, Kind},
    http_client::{HttpClient, sse::SseTransport},
    open_error::OpenError,
    request::request,
    routing::Routed,
    size::MESSAGE_BYTES_MAX,
    subscribers::Subscriptions,
    task_marks,
};
use crate::{file::McpClient, remote::Connection};

/// The timeout for closing a connection gracefully.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the tool list is cached before a call refreshes it. Not every server announces changes.
const TOOL_LIST_TTL: Duration = Duration::from_secs(10);

/// How long to wait for something that a connection can do without: a log level, or a failed child's output.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(2);

type Service = RunningService<RoleClient, Client>;

/// A connection that the calls of one session share.
#[derive(Clone)]
pub struct McpConnection {
    service: Arc<Service>,
    tool_cache: Arc<Mutex<ToolListCache>>,
    /// The variables that a child process was started with.
    environment: Arc<Environment>,
    is_lost: Arc<AtomicBool>,
    has_session: Arc<AtomicBool>,
    output: Output,
}

/// The task that returns a child's last error output once it has exited.
type Output = Arc<Mutex<Option<JoinHandle<String>>>>;

/// A tool as the server currently lists it.
#[derive(Clone)]
pub struct ListedTool {
    pub digests: ToolDigests,
    pub has_output_schema: bool,
    pub requires_task: bool,
}

struct ToolListCache {
    tools: BTreeMap<String, ListedTool>,
    fetched_at: Instant,
    /// Whether no call has compared it with the signed tools yet.
    is_new: bool,
}

impl McpConnection {
    pub(super) async fn open(endpoint: &Endpoint) -> Result<Self, OpenError> {
        let environment = endpoint.environment().map_err(|error| {
            OpenError::Credentials(Failure::of(
                StepError::CredentialsUnavailable,
                error.to_string(),
            ))
        })?;
        let has_session = Arc::new(AtomicBool::new(matches!(endpoint.kind, Kind::Process(..))));
        let output = Output::default();
        let opened = timeout(endpoint.start_timeout, async {
            let is_lost = Arc::<AtomicBool>::default();
            let handshake = Handshake {
                endpoint,
                environment: &environment,
                is_lost: &is_lost,
                has_session: &has_session,
                output: &output,
            };
            let service = Box::pin(handshake.negotiate()).await?;
            // A cached tool list would hide a changed tool.
            let no_cache = ClientCacheConfig::disabled();
            service.peer().set_response_cache_config(no_cache).await;
            let tools = list_tools(service.peer()).await;
            let tools = tools.map_err(|it| OpenError::of_list("tools", &it, endpoint))?;
            Ok((service, ToolListCache::of(tools), is_lost))
        });
        let opened = opened.await;
        let (service, listed, is_lost) =
            opened.map_err(|_| OpenError::Timeout(endpoint.start_timeout))??;
        let connection = Self {
            service: Arc::new(service),
            tool_cache: Arc::new(Mutex::new(listed)),
            environment: Arc::new(environment),
            is_lost,
            has_session,
            output,
        };
        if endpoint.client != McpClient::default() {
            connection.request_logs().await;
        }
        Ok(connection)
    }

    /// Requests all log messages, because each agent selects its own level.
    async fn request_logs(&self) {
        let has_logs = self
            .peer()
            .peer_info()
            .is_some_and(|it| json!(it.capabilities).get("logging").is_some());
        if has_logs && self.has_handshake() {
            let set_level = request("logging/setLevel", &json!({ "level": "debug" }));
            let _ = timeout(OPTIONAL_TIMEOUT, self.peer().send_request(set_level)).await;
        }
    }

    /// A later protocol has no such notification, because a server asks for the roots in each call.
    pub(super) async fn announce_roots(&self) {
        if self.has_handshake() {
            let _ = timeout(OPTIONAL_TIMEOUT, self.peer().notify_roots_list_changed()).await;
        }
    }

    /// Returns whether the server uses a protocol before 2026-07-28.
    pub fn has_handshake(&self) -> bool {
        self.peer()
            .peer_info()
            .is_none_or(|it| it.protocol_version < ProtocolVersion::V_2026_07_28)
    }

    /// Returns whether the server can keep state that ends with this connection.
    pub(super) fn has_session(&self) -> bool {
        self.has_session.load(Ordering::Relaxed)
    }

    pub(super) fn subscriptions(&self) -> &Subscriptions {
        &self.service.service().subscriptions
    }

    /// Returns whether the connection is open and a child process still has the current secrets. A temporarily
    /// unreadable secret does not cause a restart.
    pub(super) fn is_usable(&self, endpoint: &Endpoint) -> bool {
        let is_rotated = endpoint
            .environment()
            .is_ok_and(|now| now != *self.environment);
        !is_rotated && !self.has_ended()
    }

    /// Returns the last error output of a child that has stopped. Of several calls that it has interrupted, one gets it.
    pub(super) async fn last_output(&self) -> Option<String> {
        let output = self.output.lock().await.take_if(|_task| self.has_ended())?;
        let output = timeout(OPTIONAL_TIMEOUT, output).await;
        Some(output.ok().and_then(Result::ok).unwrap_or_default())
    }

    fn has_ended(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
            || self.service.is_closed()
            || self.peer().is_transport_closed()
    }

    /// Makes the next call open a new connection.
    pub fn invalidate(&self) {
        self.is_lost.store(true, Ordering::Relaxed);
    }

    pub fn peer(&self) -> &Peer<RoleClient> {
        self.service.peer()
    }

    /// Returns a tool from the server's tool list, refreshing the list if it is stale. Returns `None` if the server
    /// has no such tool.
    pub async fn tool(&self, name: &str) -> Result<Option<ListedTool>, ServiceError> {
        let mut listed = self.tool_cache.lock().await;
        let has_changed = &self.service.service().has_changed;
        if has_changed.swap(false, Ordering::Relaxed) {
            // Clear the list first, so that it remains invalidated if the request fails or is cancelled.
            listed.tools.clear();
        }
        if listed.tools.is_empty() || listed.fetched_at.elapsed() >= TOOL_LIST_TTL {
            *listed = ToolListCache::of(list_tools(self.peer()).await?);
        }
        Ok(listed.tools.get(name).cloned())
    }

    /// Returns true once for each list that the server has sent.
    pub(super) async fn take_new_list(&self) -> bool {
        std::mem::take(&mut self.tool_cache.lock().await.is_new)
    }

    /// Closes the connection and stops the child process, if any. If calls are still using the connection, it
    /// closes when they finish.
    pub async fn close(self) {
        if let Some(mut service) = Arc::into_inner(self.service) {
            let _ = service.close_with_timeout(CLOSE_TIMEOUT).await;
        }
    }
}

impl ToolListCache {
    fn of(tools: Vec<Tool>) -> Self {
        let tools = tools.into_iter().filter_map(|mut tool| {
            let listed = ListedTool {
                requires_task: task_marks::take_mark(&mut tool),
                digests: ToolDigests::of(&tool)?,
                has_output_schema: tool.output_schema.is_some(),
            };
            Some((tool.name.to_string(), listed))
        });
        Self {
            tools: tools.collect(),
            fetched_at: Instant::now(),
            is_new: true,
        }
    }
}

/// Lists all tools of a server. A server that has only prompts or resources may reject the request.
pub(super) async fn list_tools(peer: &Peer<RoleClient>) -> Result<Vec<Tool>, ServiceError> {
    let is_undeclared = peer
        .peer_info()
        .is_some_and(|it| it.capabilities.tools.is_none());
    match peer.list_all_tools().await {
        Err(ServiceError::McpError(_)) if is_undeclared => Ok(Vec::new()),
        listed => listed,
    }
}

/// The attempts to find a protocol and a transport that the server supports.
struct Handshake<'a> {
    endpoint: &'a Endpoint,
    environment: &'a Environment,
    is_lost: &'a Arc<AtomicBool>,
    has_session: &'a Arc<AtomicBool>,
    output: &'a Output,
}

impl Handshake<'_> {
    async fn negotiate(&self) -> Result<Service, OpenError> {
        let is_legacy = self.endpoint.client.legacy;
        let newest = if is_legacy {
            ClientLifecycleMode::Initialize
        } else {
            ClientLifecycleMode::Auto {
                preferred_versions: vec![ProtocolVersion::V_2026_07_28],
                legacy_version: Some(ProtocolVersion::V_2025_11_25),
            }
        };
        let opened =
            match self.connect(newest).await {
                // An older server may respond to the newer discovery request with any error, so fall back to the
                // `initialize` handshake.
                Err(
                    OpenError::Handshake(_) | OpenError::Exited { .. } | OpenError::Credentials(_),
                ) if !is_legacy => self.connect(ClientLifecycleMode::Initialize).await,
                opened => opened,
            };
        // `rmcp` reports these statuses only as text.
        if let Kind::Http(connection) = &self.endpoint.kind
            && let Err(OpenError::Handshake(cause)) = &opened
            && ["HTTP 400", "HTTP 404", "HTTP 405"]
                .iter()
                .any(|it| cause.contains(it))
        {
            let transport = SseTransport::open(self.http_client(connection))
                .await
                .map_err(|error| {
                    let both =
                        format!("{cause}; the older HTTP+SSE transport also failed: {error}");
                    OpenError::of_rejection(&error, self.endpoint)
                        .unwrap_or_else(|| OpenError::Handshake(self.endpoint.redact(&both)))
                })?;
            return Box::pin(self.serve(transport, ClientLifecycleMode::Initialize)).await;
        }
        opened
    }

    async fn connect(&self, lifecycle: ClientLifecycleMode) -> Result<Service, OpenError> {
        match &self.endpoint.kind {
            Kind::Http(connection) => {
                let mut config =
                    StreamableHttpClientTransportConfig::with_uri(connection.url().as_str());
                // A new session may have different tools, which must be checked before the call is resent.
                config.reinit_on_expired_session = false;
                // A call that waited inside the library could be sent after a hold.
                config.max_concurrent_requests = usize::MAX;
                config.max_json_response_size = MESSAGE_BYTES_MAX;
                config.max_sse_event_size = MESSAGE_BYTES_MAX;
                let transport = StreamableHttpClientTransport::with_client(
                    self.http_client(connection),
                    config,
                );
                self.serve(transport, lifecycle).await
            }
            Kind::Process(process, secrets) => {
                let started = endpoint::start(process, self.environment, secrets);
                let (transport, output) = started.map_err(|source| OpenError::Start {
                    program: self.endpoint.to_string(),
                    source,
                })?;
                match self.serve(transport, lifecycle).await {
                    Err(OpenError::Handshake(cause)) => {
                        match timeout(OPTIONAL_TIMEOUT, output).await {
                            Ok(Ok(output)) if !output.is_empty() => {
                                Err(OpenError::Exited { cause, output })
                            }
                            Ok(_) | Err(_) => Err(OpenError::Handshake(cause)),
                        }
                    }
                    opened => {
                        *self.output.lock().await = Some(output);
                        opened
                    }
                }
            }
        }
    }

    async fn serve(
        &self,
        transport: impl Transport<RoleClient> + 'static,
        lifecycle: ClientLifecycleMode,
    ) -> Result<Service, OpenError> {
        let client = Client {
            settings: self.endpoint.client,
            roots: self.endpoint.roots.clone(),
            has_changed: AtomicBool::new(false),
            subscriptions: Subscriptions::default(),
        };
        let opened = client
            .serve_with_lifecycle(Routed::new(transport, self.is_lost), lifecycle)
            .await;
        opened.map_err(|error| OpenError::of_handshake(&error, self.endpoint))
    }

    fn http_client(&self, connection: &Connection) -> HttpClient {
        HttpClient {
            connection: connection.clone(),
            is_lost: Arc::clone(self.is_lost),
            has_session: Arc::clone(self.has_session),
            messages_url: None,
        }
    }
}
