//! The MCP server's HTTP endpoint. Each request carries its own bearer token, which the API checks, and no result
//! depends on an earlier request. The session ID only matches a cancellation to its call, records which questions the
//! client can answer, and selects its notifications.

mod heartbeat;
mod stream;

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context as _;
use axum::{
    Extension, RequestPartsExt as _, Router,
    body::{Body, to_bytes},
    extract::{Path, Query, Request, State},
    http::{HeaderValue, Method, StatusCode, header::CONTENT_LENGTH, request::Parts},
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
};
use client::{api::Api, failure::Failure, secrets::random_secret};
use edge::{
    http::{
        mcp::address::PATH,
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

use self::stream::Streams;
use crate::{
    abilities,
    authorization::{self, Authorization, Bearer},
    call::{WAIT_S_DEFAULT, WAIT_S_MAX},
    elicitation::http as questions,
    handler::{AgentServer, HttpCaller, Transport},
    identities::Identities,
    numbers::REQUEST_BYTES_MAX,
    requests::{Requests, SessionKey},
    view::View,
};

pub(crate) const SESSION_ID: &str = "mcp-session-id";

/// The largest message that is inspected for its method.
const CONTROL_BYTES_MAX: usize = 16 * 1024;

/// The shutdown grace period in which waiting calls report their execution IDs before all streams are closed.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// The HTTP endpoint, which turns each request's token into an API client.
#[derive(Clone)]
pub struct McpEndpoint {
    authorization: Authorization,
    streams: Arc<Streams>,
    wait: Duration,
    requests: Arc<Requests>,
    identities: Arc<Identities>,
}

impl McpEndpoint {
    pub fn new(authorization: Authorization) -> Self {
        Self {
            authorization,
            streams: Arc::default(),
            wait: Duration::from_secs(WAIT_S_DEFAULT),
            requests: Arc::default(),
            identities: Arc::default(),
        }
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
                console_url: self.authorization.url().to_owned(),
            },
            wait: self.wait,
            requests: Arc::clone(&self.requests),
            tools: Arc::default(),
        };
        let closed = CancellationToken::new();
        let close = closed.clone();
        let end_streams = self.streams.stop.clone();
        tokio::spawn(async move {
            stop.cancelled().await;
            end_streams.cancel();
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
            .with_allowed_origins(self.authorization.origins())
            .enforce_origin_validation()
            .disable_allowed_hosts();
        let sessions = Arc::new(NeverSessionManager::default());
        let service = StreamableHttpService::new(move || Ok(agents.clone()), sessions, config);
        let mut routes = Router::new();
        for suffix in ["", "/", "/{skill}", "/{skill}/"] {
            routes = routes.route_service(&format!("{PATH}{suffix}"), service.clone());
        }
        let routes = routes
            .route_layer(middleware::from_fn_with_state(
                Arc::clone(&self.requests),
                questions::relay,
            ))
            .route_layer(middleware::from_fn(super::numbers::convert))
            .route_layer(middleware::from_fn_with_state(self.clone(), authenticate))
            .route_layer(middleware::from_fn(heartbeat::behind_proxy));
        self.authorization.protect(routes)
    }
}

/// Authenticates a request by checking its token with the API.
async fn authenticate(
    State(endpoint): State<McpEndpoint>,
    Extension(Bearer {
        client,
        digest: token,
    }): Extension<Bearer>,
    request: Request,
    next: Next,
) -> Response {
    let check_token = || endpoint.identities.refresh(&client, token);
    let handled = async {
        let mut api = endpoint.identities.get(&client, token).await?;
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
        Err(failure) => authorization::rejection(&failure),
    }
}

#[derive(Deserialize)]
struct Parameters {
    wait: Option<String>,
    search: Option<String>,
}

/// Reads a caller's session, and the settings in its URL.
async fn read_caller(api: Api, request: &mut Parts) -> Result<HttpCaller, String> {
    let Query(Parameters { wait, search }) =
        Query::try_from_uri(&request.uri).map_err(|it| it.body_text())?;
    let wait = match wait.map(|it| it.parse::<u64>()) {
        None => None,
        Some(Ok(seconds)) if seconds <= WAIT_S_MAX => Some(Duration::from_secs(seconds)),
        Some(_) => {
            return Err(format!(
                "invalid `wait` in the URL: use 0 to {WAIT_S_MAX} seconds"
            ));
        }
    };
    let is_search = match search.as_deref() {
        None | Some("false") => false,
        Some("" | "true") => true,
        Some(_) => return Err("invalid `search` in the URL: use `true` or `false`".to_owned()),
    };
    let skill = request
        .extract::<Option<Path<String>>>()
        .await
        .map_err(|it| it.body_text())?;
    let skill = skill
        .map(|Path(key)| key.parse())
        .transpose()
        .map_err(|error| format!("invalid skill in the URL: {error}"))?;
    let session = request
        .headers
        .get(SESSION_ID)
        .and_then(|it| it.to_str().ok());
    Ok(HttpCaller {
        session: session.map(|id| SessionKey::new(&api, id)),
        api,
        wait,
        view: View { skill, is_search },
    })
}

/// The fields of a JSON-RPC message that are needed for session handling.
#[derive(Deserialize)]
struct ControlMessage {
    /// Empty in a response.
    #[serde(default)]
    method: String,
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
    let (mut parts, body) = request.into_parts();
    let caller = match read_caller(api.clone(), &mut parts).await {
        Ok(caller) => caller,
        Err(message) => return (StatusCode::BAD_REQUEST, message).into_response(),
    };
    let session = caller.session.clone();
    let is_stream = parts.method == Method::GET;
    if parts.method == Method::DELETE
        && let Some(session) = &session
    {
        endpoint.requests.close(&api, session).await;
        return StatusCode::NO_CONTENT.into_response();
    }
    parts.extensions.insert(caller);
    let mut response = next.run(Request::from_parts(parts, body)).await;
    // `rmcp` has checked the origin, and has no stream of its own without session state.
    if is_stream
        && response.status() == StatusCode::METHOD_NOT_ALLOWED
        && let Some(session) = &session
    {
        let session = endpoint.requests.sessions.find_or_add(session);
        return endpoint.streams.open(api, session).await;
    }
    if !response.status().is_success() {
        return response;
    }
    let Some(ControlMessage { method, params }) = control else {
        return response;
    };
    if method == "initialize"
        && let Ok(id) =
            HeaderValue::from_str(&(random_secret() + abilities::session_suffix(&params).as_str()))
    {
        response.headers_mut().insert(SESSION_ID, id);
    } else if method == "notifications/cancelled"
        && let Some(session) = session
        && let Ok(cancelled) = serde_json::from_value::<CancelledNotificationParam>(params)
    {
        endpoint.requests.cancel(api, &session, cancelled).await;
    }
    response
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
    server::serve(listener, tls, routes, stop, ConnectionLimits::for_agents()).await;
    Ok(())
}
