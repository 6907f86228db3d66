//! A client that calls control plane operations with one credential, over HTTP or [`nats`].

mod nats;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use contracts::{
    canonical::decimal,
    ids::{PrincipalId, WorkspaceId},
    operations::{WARNING_HEADER, principal::TokenOutput},
    registry::{Kind, OperationName, routing::SIGN_IN_LINKS},
};
use outbound::{Options, SetupError, Tls};
use reqwest::{RequestBuilder, Response, Url, header};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use self::nats::Nats;
use crate::{
    context::{Context, Identity},
    failure::{ApiRejection, DroppedConnection, Failure},
};

/// A client that has a token but has not looked up its principal and workspace yet.
#[derive(Clone)]
pub struct TokenClient {
    http: reqwest::Client,
    commands_url: String,
    queries_url: String,
    token: String,
    /// The credentials of another request, which replace the token.
    forwarded: Option<header::HeaderMap>,
    /// Whether a request of this client, or of one of its clones, has succeeded.
    has_succeeded: Arc<AtomicBool>,
}

/// The principal that a token belongs to, as reported by the control plane.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CurrentPrincipal {
    pub id: PrincipalId,
    pub workspace: WorkspaceId,
    pub grants: Vec<String>,
}

impl CurrentPrincipal {
    pub fn has(&self, grant: contracts::registry::Grant) -> bool {
        self.grants.iter().any(|it| it == grant.as_str())
    }
}

impl TokenClient {
    pub fn new(http: reqwest::Client, commands: String, queries: String) -> Self {
        Self {
            http,
            commands_url: commands,
            queries_url: queries,
            token: String::new(),
            forwarded: None,
            has_succeeded: Arc::default(),
        }
    }

    /// Returns a copy of this client that uses a different token.
    #[must_use]
    pub fn with_token(&self, token: &str) -> Self {
        Self {
            token: token.to_owned(),
            forwarded: None,
            has_succeeded: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns a copy of this client that authenticates with these headers, such as a browser's cookies.
    #[must_use]
    pub fn with_credentials(&self, headers: header::HeaderMap) -> Self {
        Self {
            forwarded: Some(headers),
            ..self.with_token("")
        }
    }

    /// Looks up the principal that the token belongs to.
    pub async fn current_principal(&self) -> Result<CurrentPrincipal, Failure> {
        let url = format!("{}/v1/me", self.queries_url);
        let request = self.http.get(&url).timeout(REQUEST_TIMEOUT);
        let principal = self.send(&url, request).await?.json().await;
        principal.map_err(|error| invalid_response(&url, error))
    }

    /// Checks that the API responds. It needs no token.
    pub async fn probe(&self) -> Result<(), Failure> {
        let url = format!("{}/v1/me", self.queries_url);
        let request = self.http.get(&url).timeout(REQUEST_TIMEOUT);
        match self
            .with_credentials(header::HeaderMap::new())
            .send(&url, request)
            .await
        {
            Err(failure) if !matches!(failure.status(), Some(401 | 429)) => Err(failure),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Requests the path of a link that signs a browser in with the token, once.
    pub async fn sign_in_link(&self) -> Result<String, Failure> {
        self.request_link("").await
    }

    /// With the administrator's token from the context of `up`, requests a link that can vote as any of its approvers.
    pub async fn owner_link(&self) -> Result<String, Failure> {
        self.request_link("/owner").await
    }

    async fn request_link(&self, kind: &str) -> Result<String, Failure> {
        let url = format!("{}{SIGN_IN_LINKS}{kind}", self.commands_url);
        let request = self.http.post(&url).timeout(REQUEST_TIMEOUT);
        let path = self.send(&url, request).await?.json().await;
        path.map_err(|error| invalid_response(&url, error))
    }

    /// Returns the token. If it is an invitation, uses that up and returns a new token.
    pub async fn accept_invitation(self) -> Result<String, Failure> {
        if !self
            .token
            .starts_with(contracts::principal::INVITATION_PREFIX)
        {
            return Ok(self.token);
        }
        let url = format!(
            "{}{}",
            self.commands_url,
            contracts::principal::INVITATIONS_PATH
        );
        let input = serde_json::json!({ "invitation": self.token });
        let request = self.http.post(&url).json(&input).timeout(REQUEST_TIMEOUT);
        let output = self.send(&url, request).await?.json::<TokenOutput>().await;
        Ok(output.map_err(|error| invalid_response(&url, error))?.token)
    }

    /// Looks up the token's principal and returns a client for it.
    pub async fn identify(self) -> Result<Api, Failure> {
        let me = self.current_principal().await?;
        Ok(self.assume(me.id, me.workspace))
    }

    /// Returns a client for a token whose principal is already known. The API still checks the token.
    pub fn assume(self, principal: PrincipalId, workspace: WorkspaceId) -> Api {
        Api {
            client: self,
            nats: None,
            trace: Vec::new(),
            principal,
            workspace,
        }
    }

    /// Returns whether the API has accepted a request with this token since [`Self::with_token`].
    pub fn has_succeeded(&self) -> bool {
        self.has_succeeded.load(Ordering::Relaxed)
    }

    /// Sends a request to `url` with the token. An error status is returned as a rejection.
    async fn send(&self, url: &str, request: RequestBuilder) -> Result<Response, Failure> {
        let request = match &self.forwarded {
            Some(headers) => request.headers(headers.clone()),
            None => request.bearer_auth(&self.token),
        };
        let response = request.send().await;
        let response = response.map_err(|error| unreachable_error(url, error))?;
        let status = response.status();
        if status.is_success() {
            self.has_succeeded.store(true, Ordering::Relaxed);
            return Ok(response);
        }
        let url = response.url().to_string();
        let retry_after = outbound::retry_after(response.headers());
        let body = response.bytes().await.unwrap_or_default();
        Err(rejection(status.as_u16(), &url, &body, retry_after))
    }
}

/// The request timeout. The server may wait 10 s for a command's outcome before it reports the command as pending.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The transport used to call operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum ApiTransport {
    #[default]
    Http,
    Nats,
}

/// A client that sends commands and queries as one identity.
#[derive(Clone)]
pub struct Api {
    client: TokenClient,
    nats: Option<Nats>,
    /// The W3C trace headers that each operation carries.
    trace: Vec<(&'static str, String)>,
    pub principal: PrincipalId,
    pub workspace: WorkspaceId,
}

impl Api {
    /// Returns whether the client's token is limited to a task.
    pub fn is_in_task(&self) -> bool {
        self.client.token.starts_with(contracts::task::TOKEN_PREFIX)
    }

    pub fn new(
        context: &Context,
        identity: &str,
        transport: ApiTransport,
    ) -> Result<Self, Failure> {
        Self::for_identity(context, context.identity(identity)?, transport)
    }

    pub fn for_identity(
        context: &Context,
        identity: &Identity,
        transport: ApiTransport,
    ) -> Result<Self, Failure> {
        let nats = match transport {
            ApiTransport::Http => None,
            ApiTransport::Nats => Some(Nats::new(context, identity)?),
        };
        Ok(Self {
            client: Self::token_client(context, &identity.token)?,
            nats,
            trace: Vec::new(),
            principal: identity.id.clone(),
            workspace: context.workspace.clone(),
        })
    }

    pub fn token_client(context: &Context, token: &str) -> Result<TokenClient, Failure> {
        let queries_url = context.queries_url.as_ref().unwrap_or(&context.url);
        Ok(TokenClient {
            http: client_for(context)?,
            commands_url: context.url.trim_end_matches('/').to_owned(),
            queries_url: queries_url.trim_end_matches('/').to_owned(),
            token: token.to_owned(),
            forwarded: None,
            has_succeeded: Arc::default(),
        })
    }

    /// Returns an HTTP client for a task that this client has opened for `agent`.
    #[must_use]
    pub fn in_task(&self, agent: PrincipalId, token: &str) -> Self {
        Self {
            client: self.client.with_token(token),
            nats: None,
            trace: Vec::new(),
            principal: agent,
            workspace: self.workspace.clone(),
        }
    }

    /// Returns a client whose operations continue a trace. Both values must be well-formed.
    #[must_use]
    pub fn in_trace(&self, traceparent: String, tracestate: Option<String>) -> Self {
        let mut trace = vec![("traceparent", traceparent)];
        trace.extend(tracestate.map(|it| ("tracestate", it)));
        Self {
            trace,
            ..self.clone()
        }
    }

    pub async fn current_principal(&self) -> Result<CurrentPrincipal, Failure> {
        self.client.current_principal().await
    }

    /// Returns the URL of a console page.
    pub fn console_url(&self, path: &str) -> String {
        format!("{}{path}", self.client.commands_url)
    }

    pub async fn call<O: DeserializeOwned>(
        &self,
        operation: OperationName,
        input: &impl Serialize,
    ) -> Result<O, Failure> {
        self.call_with_key(operation, input, None).await
    }

    /// Like [`Self::call`], with an idempotency key. Retries with the same key count as one request.
    pub async fn call_with_key<O: DeserializeOwned>(
        &self,
        operation: OperationName,
        input: &impl Serialize,
        key: Option<&str>,
    ) -> Result<O, Failure> {
        let entry = operation.entry();
        let name = entry.key.trim_start_matches("controlPlane.");
        let input = decimal::untag_bytes(serde_json::to_vec(input).map_err(anyhow::Error::new)?);
        let mut headers = self.trace.clone();
        headers.extend(key.map(|it| ("Idempotency-Key", it.to_owned())));
        if let Some(nats) = &self.nats {
            return parse_output(name, &nats.call(name, input, headers).await?);
        }
        let base = match entry.kind {
            Kind::Command => &self.client.commands_url,
            Kind::Query => &self.client.queries_url,
        };
        let url = format!("{base}/v1/{name}");
        let mut request = self.client.http.post(&url).timeout(REQUEST_TIMEOUT);
        request = request.header(header::CONTENT_TYPE, "application/json");
        for (name, value) in headers {
            request = request.header(name, value);
        }
        let response = self.client.send(&url, request.body(input)).await?;
        if let Some(Ok(warning)) = response.headers().get(WARNING_HEADER).map(|it| it.to_str()) {
            eprintln!("warning: {warning}");
        }
        let body = response.bytes().await;
        parse_output(&url, &body.map_err(|error| unreachable_error(&url, error))?)
    }

    /// Reads a path that the gateway serves.
    pub async fn get<O: DeserializeOwned>(&self, path: &str) -> Result<O, Failure> {
        let url = format!("{}{path}", self.client.commands_url);
        let request = self.client.http.get(&url).timeout(REQUEST_TIMEOUT);
        let body = self.client.send(&url, request).await?.bytes().await;
        parse_output(&url, &body.map_err(|error| unreachable_error(&url, error))?)
    }

    /// Opens a live feed, resuming after the event `last`.
    pub(crate) async fn open_feed(
        &self,
        path: &str,
        last: Option<&str>,
    ) -> Result<Response, Failure> {
        let url = format!("{}{path}", self.client.queries_url);
        let mut request = self.client.http.get(&url);
        request = request.header(header::ACCEPT, "text/event-stream");
        if let Some(last) = last {
            request = request.header("Last-Event-ID", last);
        }
        self.client.send(&url, request).await
    }
}

/// Returns an HTTP client for a local control plane. It loads no CA certificates, because local connections are
/// unencrypted and the host may not have any.
pub fn client() -> Result<reqwest::Client, Failure> {
    client_at("http://localhost", Tls::default())
}

/// Returns a client for the context's control plane.
pub fn client_for(context: &Context) -> Result<reqwest::Client, Failure> {
    let mut urls = [&context.url].into_iter().chain(&context.queries_url);
    let encrypted = urls.find(|url| url.starts_with("https:"));
    client_at(encrypted.unwrap_or(&context.url), context.tls())
}

/// Returns a client for the control plane at `url`. `tls` applies only to `https:` URLs.
pub fn client_at(url: &str, tls: Tls) -> Result<reqwest::Client, Failure> {
    let parsed = Url::parse(url).map_err(|error| {
        Failure::Usage(format!(
            "invalid URL `{url}` ({error}): expected a URL such as `https://control-plane.example.com`"
        ))
    })?;
    let tls = if parsed.scheme() == "https" {
        tls
    } else {
        Tls::default()
    };
    match Options::unguarded(tls).client(&parsed) {
        Ok(client) => Ok(client),
        Err(error @ SetupError::Client(_)) => Err(Failure::Other(error.into())),
        Err(error) => Err(Failure::Usage(error.to_string())),
    }
}

fn parse_output<O: DeserializeOwned>(from: &str, body: &[u8]) -> Result<O, Failure> {
    serde_json::from_slice(&decimal::tag(body)).map_err(|error| invalid_response(from, error))
}

fn invalid_response(from: &str, error: impl Into<anyhow::Error>) -> Failure {
    let message = format!("invalid response from `{from}`");
    Failure::Other(error.into().context(message))
}

fn rejection(status: u16, url: &str, body: &[u8], retry_after: Option<Duration>) -> Failure {
    let mut rejection = serde_json::from_slice(body).unwrap_or_else(|_| ApiRejection {
        title: format!("`{url}` returned status {status}"),
        status,
        detail: if matches!(status, 502..=504) {
            "its proxy cannot reach the service: check that intake and the projector are running"
        } else {
            "the response has no error details: check that this is the address of a control plane"
        }
        .to_owned(),
        code: crate::failure::FOREIGN_CODE.to_owned(),
        trace_id: None,
        findings: Vec::new(),
        position: None,
        retry_after: None,
    });
    rejection.retry_after = retry_after;
    Failure::Rejected(Box::new(rejection))
}

fn unreachable_error(url: &str, error: reqwest::Error) -> Failure {
    let error = error.without_url();
    let cause = outbound::cause(&error);
    if error.is_builder() {
        return Failure::Usage(format!(
            "cannot build a request to `{url}` from the context: {cause}"
        ));
    }
    if error.is_connect() {
        let advice = if url.starts_with("https:") {
            "check that the server is running and that the context's `caFile` contains its CA certificate"
        } else {
            "check that `controlplane up` is running and that you are using its context"
        };
        let message = format!("cannot reach `{url}`");
        return Failure::unreachable(message, format!("{cause}\n{advice}"));
    }
    if error.is_timeout() {
        let seconds = REQUEST_TIMEOUT.as_secs();
        return Failure::unreachable(format!("`{url}` did not respond within {seconds} s"), cause);
    }
    let message = format!("the connection to `{url}` was interrupted");
    Failure::unreachable(message, DroppedConnection(cause))
}
