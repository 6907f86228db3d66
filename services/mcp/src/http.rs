//! The MCP server's HTTP endpoint. Each request carries its own bearer token, which the API checks, and no result
//! depends on an earlier request. The session ID only matches a cancellation to its call, and records
//! whether the client can show questions.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context as _;
use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Query, Request, State},
    http::{
        HeaderMap, HeaderValue, Method, StatusCode,
        header::{AUTHORIZATION, CONTENT_LENGTH, WWW_AUTHENTICATE},
    },
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
    routing::get,
};
use client::{
    api::{Api, TokenClient},
    failure::Failure,
    secrets::random_secret,
};
use contracts::canonical::Digest;
use edge::{
    http::{
        server::{self, ConnectionLimits},
        tls::Tls,
    },
    serve::write_address_file,
};
use rmcp::{
    model::CancelledNotificationParam,
    transport::streamable_http_server::{
        StreamableHttpServerConfig, StreamableHttpService, session::never::NeverSessionManager,
    },
};
use serde::Deserialize;
use serde_json::{Value, json};
use terminal::screen::Screen;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::{
    call::{WAIT_S_DEFAULT, WAIT_S_MAX},
    elicitation::http as questions,
    handler::{AgentServer, HttpCaller, Transport},
    identities::Identities,
    numbers::REQUEST_BYTES_MAX,
    requests::{Requests, SessionKey},
};

/// The URL path of the endpoint.
pub const PATH: &str = "/mcp";

/// The path of the metadata that tells clients which identity provider issues tokens for this server (RFC 9728).
pub const METADATA_PATH: &str = "/.well-known/oauth-protected-resource";

pub(crate) const SESSION_ID: &str = "mcp-session-id";

/// The largest message that is inspected for its method.
const CONTROL_BYTES_MAX: usize = 16 * 1024;

/// The shutdown grace period in which waiting calls report their execution IDs before all streams are closed.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// The HTTP endpoint, which turns each request's token into an API client.
#[derive(Clone)]
pub struct McpEndpoint {
    /// A client without a token. Each request supplies its own.
    client: TokenClient,
    /// The public URL that agents use.
    url: String,
    identity_providers: Arc<[String]>,
    wait: Duration,
    requests: Arc<Requests>,
    identities: Arc<Identities>,
}

impl McpEndpoint {
    pub fn new(
        token_client: TokenClient,
        public_url: &str,
        identity_providers: Vec<String>,
    ) -> Result<Self, Failure> {
        let is_url = |url: &str| url.starts_with("https://") || url.starts_with("http://");
        if !is_url(public_url) {
            return Err(Failure::Usage(format!(
                "invalid URL `{public_url}`: it must start with `https://` or `http://`"
            )));
        }
        Ok(Self {
            client: token_client,
            url: public_url.trim_end_matches('/').to_owned(),
            identity_providers: identity_providers.into(),
            wait: Duration::from_secs(WAIT_S_DEFAULT),
            requests: Arc::default(),
            identities: Arc::default(),
        })
    }

    /// Sets how long a call waits for approval. The `wait` parameter in a request's URL overrides it.
    #[must_use]
    pub fn with_wait(self, wait: Duration) -> Self {
        Self { wait, ..self }
    }

    /// Returns the server's routes. Tool input is validated by the API, not by these routes.
    pub fn routes(self, stop: CancellationToken) -> Router {
        let agents = AgentServer {
            transport: Transport::Http {
                stop: stop.clone(),
                console_url: self.url.clone(),
            },
            wait: self.wait,
            requests: Arc::clone(&self.requests),
            tools: Arc::default(),
        };
        let closed = CancellationToken::new();
        let close = closed.clone();
        tokio::spawn(async move {
            stop.cancelled().await;
            tokio::time::sleep(SHUTDOWN_GRACE).await;
            close.cancel();
        });
        let config = StreamableHttpServerConfig::default()
            .with_max_request_body_bytes(REQUEST_BYTES_MAX)
            .with_legacy_session_mode(false)
            .with_json_response(true)
            .with_cancellation_token(closed)
            // Validate `Origin`, so that pages from other origins are rejected whichever host name they use to
            // reach this server. Do not validate `Host`, which differs behind an ingress. The bearer token
            // controls access.
            .with_allowed_origins(self.origins())
            .enforce_origin_validation()
            .disable_allowed_hosts();
        let sessions = Arc::new(NeverSessionManager::default());
        let service = StreamableHttpService::new(move || Ok(agents.clone()), sessions, config);
        Router::new()
            .route_service(PATH, service)
            .layer(middleware::from_fn(super::numbers::convert))
            .layer(middleware::from_fn_with_state(self.clone(), authenticate))
            .route(METADATA_PATH, get(resource_metadata))
            .route(&format!("{METADATA_PATH}{PATH}"), get(resource_metadata))
            .with_state(self)
    }

    /// Returns the allowed origins: the public URL and, if it is local, every loopback name.
    fn origins(&self) -> Vec<String> {
        let is_local = ["http://127.0.0.1", "http://[::1]", "http://localhost"];
        let is_local = is_local.iter().any(|local| self.url.starts_with(local));
        let mut origins = Vec::new();
        if is_local {
            let local = ["http://127.0.0.1:*", "http://[::1]:*", "http://localhost:*"];
            origins.extend(local.map(str::to_owned));
        }
        origins.push(self.url.clone());
        origins
    }

    /// Returns an authentication challenge, which points clients to the identity providers if any are configured.
    fn challenge(&self, message: &str) -> Response {
        let challenge = if self.identity_providers.is_empty() {
            "Bearer".to_owned()
        } else {
            format!(
                "Bearer resource_metadata=\"{}{METADATA_PATH}{PATH}\"",
                self.url
            )
        };
        let mut headers = HeaderMap::new();
        if let Ok(challenge) = HeaderValue::from_str(&challenge) {
            headers.insert(WWW_AUTHENTICATE, challenge);
        }
        (StatusCode::UNAUTHORIZED, headers, message.to_owned()).into_response()
    }
}

/// Authenticates a request by checking its token with the API.
async fn authenticate(
    State(endpoint): State<McpEndpoint>,
    request: Request,
    next: Next,
) -> Response {
    let header = request.headers().get(AUTHORIZATION);
    let header = header.and_then(|value| value.to_str().ok());
    let Some((scheme, token)) = header.and_then(|value| value.split_once(' ')) else {
        return endpoint.challenge("send a token in `Authorization: Bearer …`");
    };
    if !scheme.eq_ignore_ascii_case("bearer") {
        return endpoint.challenge("send a token in `Authorization: Bearer …`");
    }
    let client = endpoint.client.with_token(token.trim());
    let token = Digest::of(token.as_bytes());
    let check_token = || endpoint.identities.refresh(&client, token);
    let handled = async {
        let mut api = match endpoint.identities.get(&client, token) {
            Some(known) => known,
            None => check_token().await?,
        };
        let Some((request, control)) = inspect(request).await else {
            return Ok((StatusCode::BAD_REQUEST, "the request body is incomplete").into_response());
        };
        // A tool call acts only through the API, so its first request can serve as the check.
        let is_call = request.method() == Method::POST
            && control.as_ref().is_some_and(|it| it.method == "tools/call");
        if !is_call && !client.has_succeeded() {
            api = check_token().await?;
        }
        let response = handle_session(&endpoint, api, (request, control), next).await;
        // INVARIANT: a caller gets a result only if the API has accepted its token during this request.
        if !client.has_succeeded() {
            check_token().await?;
        }
        Ok(response)
    };
    match handled.await {
        Ok(response) => response,
        Err(Failure::Rejected(rejection)) if rejection.status == 401 => {
            endpoint.challenge("the token is invalid or has expired, or its task has ended")
        }
        Err(failure) => {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            (status, format!("cannot query the control plane: {failure}")).into_response()
        }
    }
}

#[derive(Deserialize)]
struct Parameters {
    wait: Option<u64>,
}

/// The fields of a JSON-RPC message that are needed for session handling.
#[derive(Deserialize)]
struct ControlMessage {
    /// Empty in a response.
    #[serde(default)]
    method: String,
    #[serde(default)]
    id: Value,
    #[serde(default)]
    result: Value,
    #[serde(default)]
    params: Value,
}

/// Parses a request's body if it is small. Returns `None` if the body is incomplete.
async fn inspect(request: Request) -> Option<(Request, Option<ControlMessage>)> {
    let length = request
        .headers()
        .get(CONTENT_LENGTH)
        .and_then(|it| it.to_str().ok()?.parse::<usize>().ok());
    if length.is_none_or(|it| it > CONTROL_BYTES_MAX) {
        return Some((request, None));
    }
    let (parts, body) = request.into_parts();
    let bytes = to_bytes(body, CONTROL_BYTES_MAX).await.ok()?;
    let control = serde_json::from_slice(&bytes).ok();
    Some((Request::from_parts(parts, Body::from(bytes)), control))
}

/// Issues session IDs, and handles cancellations and session termination.
async fn handle_session(
    endpoint: &McpEndpoint,
    api: Api,
    (request, control): (Request, Option<ControlMessage>),
    next: Next,
) -> Response {
    let wait = match Query::<Parameters>::try_from_uri(request.uri()) {
        Ok(Query(Parameters { wait })) if wait.is_none_or(|wait| wait <= WAIT_S_MAX) => wait,
        Ok(_) | Err(_) => {
            let message = format!("invalid `wait` in the URL: use 0 to {WAIT_S_MAX} seconds");
            return (StatusCode::BAD_REQUEST, message).into_response();
        }
    };
    let (mut parts, body) = request.into_parts();
    let header = |name: &str| parts.headers.get(name)?.to_str().ok();
    let session = header(SESSION_ID).map(|id| SessionKey::new(&api, id));
    if parts.method == Method::DELETE
        && let Some(session) = &session
    {
        endpoint.requests.close(&api, session).await;
        return StatusCode::NO_CONTENT.into_response();
    }
    let may_ask = api.is_in_task() && questions::session_shows_forms(&parts);
    if let Some(reply) = control
        .as_ref()
        .filter(|it| may_ask && it.method.is_empty())
        && questions::receive(&endpoint.requests.asked, &api, &reply.id, &reply.result).await
    {
        return StatusCode::ACCEPTED.into_response();
    }
    parts.extensions.insert(HttpCaller {
        api: api.clone(),
        session: session.clone(),
        wait: wait.map(Duration::from_secs),
    });
    let mut response = next.run(Request::from_parts(parts, body)).await;
    if !response.status().is_success() {
        return response;
    }
    if may_ask {
        response = questions::identify_questions(response);
    }
    let Some(ControlMessage { method, params, .. }) = control else {
        return response;
    };
    if method == "initialize"
        && let Ok(id) =
            HeaderValue::from_str(&(random_secret() + questions::session_suffix(&params)))
    {
        response.headers_mut().insert(SESSION_ID, id);
    } else if method == "notifications/cancelled"
        && let Some(session) = session
        && let Ok(cancelled) = serde_json::from_value::<CancelledNotificationParam>(params)
    {
        // Spawn a task, so that the cancellation completes even if the client closes this connection immediately.
        let requests = Arc::clone(&endpoint.requests);
        let cancel = tokio::spawn(async move { requests.cancel(&api, session, cancelled).await });
        let _ = cancel.await;
    }
    response
}

async fn resource_metadata(State(endpoint): State<McpEndpoint>) -> Json<Value> {
    Json(json!({
        "resource": format!("{}{PATH}", endpoint.url),
        "authorization_servers": *endpoint.identity_providers,
        "bearer_methods_supported": ["header"],
    }))
}

/// The listener settings of the endpoint.
pub struct ListenSettings {
    pub listen: SocketAddr,
    pub tls: Option<Arc<Tls>>,
    /// A file to write the address to once the server is listening.
    pub address_file: Option<PathBuf>,
}

/// Serves requests until `stop` is cancelled.
pub async fn serve(
    endpoint: McpEndpoint,
    settings: ListenSettings,
    screen: Screen,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let ListenSettings {
        listen,
        tls,
        address_file,
    } = settings;
    let listener = TcpListener::bind(listen).await;
    let listener =
        listener.map_err(|error| Failure::Usage(format!("cannot listen on {listen}: {error}")))?;
    let address = listener.local_addr().map_err(anyhow::Error::new)?;
    if let Some(file) = address_file {
        write_address_file(&file, address)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    let scheme = if tls.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://{address}{PATH}");
    screen.print_result(&json!({ "url": url }), || {
        format!("serving agents at {url}")
    });
    let routes = endpoint.routes(stop.clone());
    server::serve(listener, tls, routes, stop, ConnectionLimits::default()).await;
    Ok(())
}
