//! The server over HTTP. Each request has a bearer token of its own, which the API checks, and no result
//! depends on an earlier request. The session id only tells which call a cancellation means.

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
use edge::{
    http::{
        server::{self, Bounds},
        tls::Tls,
    },
    serve::tell_address,
};
use rmcp::{
    model::CancelledNotificationParam,
    transport::streamable_http_server::{
        StreamableHttpServerConfig, StreamableHttpService, session::never::NeverSessionManager,
    },
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::{
    call::{WAIT_S_DEFAULT, WAIT_S_MAX},
    handler::{Agents, HttpCaller, Transport},
    requests::{Requests, SessionKey},
};
use crate::{
    api::{Api, Bare},
    failure::Failure,
    install::random_text,
    screen::Screen,
};

/// The path of the server.
pub const PATH: &str = "/mcp";

/// Tells clients which identity provider has tokens for this server (RFC 9728).
pub const ABOUT: &str = "/.well-known/oauth-protected-resource";

const SESSION_ID: &str = "mcp-session-id";

/// The largest request. It leaves room for the largest input of a step.
pub(super) const REQUEST_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The largest message that is inspected for `initialize` and `notifications/cancelled`.
const CONTROL_BYTES_MAX: usize = 16 * 1024;

/// The time at shutdown in which waiting calls report their execution ids, before all streams are closed.
const CLOSE_AFTER: Duration = Duration::from_millis(500);

/// The way from a token to the API.
#[derive(Clone)]
pub struct Door {
    /// A client without a token. Each request brings one.
    bare: Bare,
    /// The address that agents use.
    url: String,
    identity_providers: Arc<[String]>,
    wait: Duration,
    requests: Arc<Requests>,
}

impl Door {
    pub fn new(
        bare: Bare,
        public_url: &str,
        identity_providers: Vec<String>,
    ) -> Result<Self, Failure> {
        let is_url = |url: &str| url.starts_with("https://") || url.starts_with("http://");
        if !is_url(public_url) {
            return Err(Failure::Usage(format!("`{public_url}` is no address")));
        }
        Ok(Self {
            bare,
            url: public_url.trim_end_matches('/').to_owned(),
            identity_providers: identity_providers.into(),
            wait: Duration::from_secs(WAIT_S_DEFAULT),
            requests: Arc::default(),
        })
    }

    /// Sets how long a call waits for an approval, unless the request's URL has the parameter `wait`.
    #[must_use]
    pub fn with_wait(self, wait: Duration) -> Self {
        Self { wait, ..self }
    }

    /// The routes of the server. What they pass on to the API, the API checks.
    pub fn routes(self, stop: CancellationToken) -> Router {
        let agents = Agents {
            transport: Transport::Http { stop: stop.clone() },
            console_url: self.url.clone(),
            wait: self.wait,
            requests: Arc::clone(&self.requests),
        };
        let closed = CancellationToken::new();
        let close = closed.clone();
        tokio::spawn(async move {
            stop.cancelled().await;
            tokio::time::sleep(CLOSE_AFTER).await;
            close.cancel();
        });
        let config = StreamableHttpServerConfig::default()
            .with_max_request_body_bytes(REQUEST_BYTES_MAX)
            .with_legacy_session_mode(false)
            .with_json_response(true)
            .with_cancellation_token(closed)
            // A page elsewhere has no business here, whatever name it uses for this address. Behind an
            // ingress the name differs, and the token decides.
            .with_allowed_origins(self.origins())
            .enforce_origin_validation()
            .disable_allowed_hosts();
        let sessions = Arc::new(NeverSessionManager::default());
        let service = StreamableHttpService::new(move || Ok(agents.clone()), sessions, config);
        Router::new()
            .route_service(PATH, service)
            .layer(middleware::from_fn(super::numbers::convert))
            .layer(middleware::from_fn_with_state(self.clone(), identified))
            .route(ABOUT, get(about))
            .route(&format!("{ABOUT}{PATH}"), get(about))
            .with_state(self)
    }

    /// The pages that may call: those of this address, under every name that it has on this machine.
    fn origins(&self) -> Vec<String> {
        let is_local = ["http://127.0.0.1", "http://[::1]", "http://localhost"];
        let is_local = is_local.iter().any(|local| self.url.starts_with(local));
        let local = ["http://127.0.0.1:*", "http://[::1]:*", "http://localhost:*"];
        let local = local.iter().filter(|_| is_local).map(|&it| it.to_owned());
        local.chain([self.url.clone()]).collect()
    }

    /// Asks for a token. Where an identity provider is known, clients learn of it here.
    fn asks(&self, why: &str) -> Response {
        let challenge = if self.identity_providers.is_empty() {
            "Bearer".to_owned()
        } else {
            format!("Bearer resource_metadata=\"{}{ABOUT}{PATH}\"", self.url)
        };
        let mut headers = HeaderMap::new();
        if let Ok(challenge) = HeaderValue::from_str(&challenge) {
            headers.insert(WWW_AUTHENTICATE, challenge);
        }
        (StatusCode::UNAUTHORIZED, headers, why.to_owned()).into_response()
    }
}

/// Lets a request in if the API knows its token.
async fn identified(State(door): State<Door>, request: Request, next: Next) -> Response {
    let header = request.headers().get(AUTHORIZATION);
    let header = header.and_then(|value| value.to_str().ok());
    let Some((scheme, token)) = header.and_then(|value| value.split_once(' ')) else {
        return door.asks("send a token in `Authorization: Bearer …`");
    };
    if !scheme.eq_ignore_ascii_case("bearer") {
        return door.asks("send a token in `Authorization: Bearer …`");
    }
    match door.bare.with_token(token.trim()).identified().await {
        Ok(api) => in_session(&door, api, request, next).await,
        Err(Failure::Refused(refusal)) if refusal.status == 401 => {
            door.asks("the token is not known, or has expired")
        }
        Err(failure) => {
            let status = StatusCode::SERVICE_UNAVAILABLE;
            (
                status,
                format!("the control plane cannot be asked: {failure}"),
            )
                .into_response()
        }
    }
}

#[derive(Deserialize)]
struct Parameters {
    wait: Option<u64>,
}

/// The part of a JSON-RPC message that concerns the session.
#[derive(Deserialize)]
struct Control {
    method: String,
    #[serde(default)]
    params: Value,
}

/// Issues a session id, and handles the cancellations and the end of that session.
async fn in_session(door: &Door, api: Api, request: Request, next: Next) -> Response {
    let wait = match Query::<Parameters>::try_from_uri(request.uri()) {
        Ok(Query(Parameters { wait })) if wait.is_none_or(|wait| wait <= WAIT_S_MAX) => wait,
        Ok(_) | Err(_) => {
            let message = format!("invalid `wait` in the URL: use 0 to {WAIT_S_MAX} seconds");
            return (StatusCode::BAD_REQUEST, message).into_response();
        }
    };
    let (mut parts, mut body) = request.into_parts();
    let header = |name: &str| parts.headers.get(name)?.to_str().ok();
    let session = header(SESSION_ID).map(|id| SessionKey::new(&api, id));
    if let (&Method::DELETE, Some(session)) = (&parts.method, &session) {
        door.requests.close(&api, session).await;
        return StatusCode::NO_CONTENT.into_response();
    }
    let length = header(CONTENT_LENGTH.as_str()).and_then(|it| it.parse::<usize>().ok());
    let mut control = None;
    if length.is_some_and(|length| length <= CONTROL_BYTES_MAX) {
        let Ok(bytes) = to_bytes(body, CONTROL_BYTES_MAX).await else {
            return (StatusCode::BAD_REQUEST, "the request body is incomplete").into_response();
        };
        control = serde_json::from_slice::<Control>(&bytes).ok();
        body = Body::from(bytes);
    }
    parts.extensions.insert(HttpCaller {
        api: api.clone(),
        session: session.clone(),
        wait: wait.map(Duration::from_secs),
    });
    let mut response = next.run(Request::from_parts(parts, body)).await;
    let Some(Control { method, params }) = control.filter(|_| response.status().is_success())
    else {
        return response;
    };
    if method == "initialize"
        && let Ok(id) = HeaderValue::from_str(&random_text())
    {
        response.headers_mut().insert(SESSION_ID, id);
    } else if method == "notifications/cancelled"
        && let Some(session) = session
        && let Ok(cancelled) = serde_json::from_value::<CancelledNotificationParam>(params)
    {
        // The client may close this connection at once, which must not abort the cancellation.
        let requests = Arc::clone(&door.requests);
        let cancel = tokio::spawn(async move { requests.cancel(&api, session, cancelled).await });
        let _ = cancel.await;
    }
    response
}

async fn about(State(door): State<Door>) -> Json<Value> {
    Json(json!({
        "resource": format!("{}{PATH}", door.url),
        "authorization_servers": *door.identity_providers,
        "bearer_methods_supported": ["header"],
    }))
}

/// The place where agents are served.
pub struct Place {
    pub listen: SocketAddr,
    pub tls: Option<Arc<Tls>>,
    /// A file that gets the address as soon as agents are served there.
    pub address_file: Option<PathBuf>,
}

/// Serves until `stop`.
pub async fn serve(
    door: Door,
    place: Place,
    screen: Screen,
    stop: CancellationToken,
) -> Result<(), Failure> {
    let Place {
        listen,
        tls,
        address_file,
    } = place;
    let listener = TcpListener::bind(listen).await;
    let listener =
        listener.map_err(|error| Failure::Usage(format!("cannot listen at {listen}: {error}")))?;
    let address = listener.local_addr().map_err(anyhow::Error::new)?;
    if let Some(file) = address_file {
        tell_address(&file, address)
            .with_context(|| format!("cannot write `{}`", file.display()))?;
    }
    let scheme = if tls.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://{address}{PATH}");
    screen.answer(&json!({ "url": url }), || {
        format!("agents are served at {url}")
    });
    let routes = door.routes(stop.clone());
    server::serve(listener, tls, routes, stop, Bounds::default()).await;
    Ok(())
}
