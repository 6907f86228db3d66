//! Serves operations over NATS request-reply on `cp.api.<workspace>.<principal>.<operation>`. They can be
//! discovered and monitored like any other NATS microservice.
//!
//! INVARIANT: the broker allows a user to publish only under its own `cp.api.<workspace>.<principal>.` prefix, so
//! the subject identifies the caller. A broker without authentication cannot guarantee this, so the endpoints are
//! not served on one.
//!
//! Requests go through the HTTP routes, so both transports share handlers, limits and responses. The HTTP status of
//! a response is in the `Cp-Status` header. An error response contains the same problem document as over HTTP, plus
//! the headers `Nats-Service-Error` and `Nats-Service-Error-Code`.
//!
//! * [`discovery`]: responses to `nats micro ls` and `nats micro stats`

mod discovery;

use std::{mem, sync::Arc};

use auth::principals::Principal;
use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, header},
};
use contracts::{
    caller::STATUS,
    ids::{PrincipalId, WorkspaceId},
    operations::access::AccessTransport,
    problem::{Code, MEDIA_TYPE, Problem},
    registry::{Kind, OperationName, routing},
    subject::{API_ROOT, decode_token},
};
use futures::future::join_all;
use host::process::Host;
use journal::{
    Journal, Unavailable, format_error_chain,
    jetstream::{ConnectOptions, JetStreamJournal},
    permissions::CROSS_ACCOUNT_PREFIX,
    request::{Incoming, MESSAGE_BYTES_MAX, Reply, Requests},
};
use serde_json::Value;
use telemetry::metrics::requests::{Interface, RejectionReason};
use tokio::{
    task::JoinSet,
    time::{Duration, Instant, sleep, timeout},
};
use tower::ServiceExt as _;

use self::discovery::{Endpoint, Statistics};
use crate::{
    access,
    http::{
        PREFIX,
        admission::{Authenticator, Preauthenticated},
        rejection::RejectionContext,
    },
};

const ERROR: &str = "Nats-Service-Error";
const ERROR_CODE: &str = "Nats-Service-Error-Code";

/// The delay before reconnecting after the connection is lost.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The grace period for in-flight requests at shutdown, the same as for HTTP.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The space reserved for response headers. Ample for the few that are sent.
const HEADERS_BYTES_MAX: usize = 8 * 1024;

/// The maximum size of a response over NATS.
pub const PAYLOAD_BYTES_MAX: usize = MESSAGE_BYTES_MAX - HEADERS_BYTES_MAX;

/// The request headers that are read. None of them is a credential.
static REQUEST_HEADERS: [HeaderName; 5] = [
    header::CONTENT_TYPE,
    header::CONTENT_ENCODING,
    HeaderName::from_static("idempotency-key"),
    HeaderName::from_static("traceparent"),
    HeaderName::from_static("tracestate"),
];

/// The HTTP response headers that are forwarded over NATS.
const FORWARDED_HEADERS: [HeaderName; 4] = [
    header::CONTENT_TYPE,
    header::ETAG,
    header::LOCATION,
    header::RETRY_AFTER,
];

/// Serves the operations of one `kind`, commands or queries, until shutdown. If `options` is `None`, only waits for
/// shutdown.
///
/// Uses its own broker connection. If a caller's input breaks the NATS client, the connection to the event log is
/// unaffected and this one is reopened.
pub async fn run(
    options: Option<ConnectOptions>,
    host: Arc<Host>,
    authenticator: Arc<Authenticator>,
    routes: Router,
    kind: Kind,
) -> anyhow::Result<()> {
    let Some(options) = options else {
        host.shutdown.cancelled().await;
        return Ok(());
    };
    loop {
        match serve(&options, &host, &authenticator, &routes, kind).await {
            Ok(()) if host.shutdown.is_cancelled() => return Ok(()),
            Ok(()) => tracing::error!("the NATS API connection was closed"),
            Err(error) => tracing::error!("cannot serve operations over NATS: {error:#}"),
        }
        tokio::select! {
            () = host.shutdown.cancelled() => return Ok(()),
            () = sleep(RECONNECT_DELAY) => {}
        }
    }
}

async fn serve(
    options: &ConnectOptions,
    host: &Arc<Host>,
    authenticator: &Arc<Authenticator>,
    routes: &Router,
    kind: Kind,
) -> anyhow::Result<()> {
    let journal = JetStreamJournal::connect(options).await?;
    anyhow::ensure!(
        journal.requires_auth(),
        "the broker does not require authentication, so a subject cannot identify the caller"
    );
    let journal: Arc<dyn Journal> = Arc::new(journal);
    let serving = open(
        Arc::clone(host),
        Arc::clone(&journal),
        Arc::clone(authenticator),
        routes.clone(),
        kind,
    );
    serving.await?.await;
    journal.close().await;
    Ok(())
}

/// Subscribes to the commands or the queries. The returned future serves them until shutdown. `routes` must handle
/// them at `POST /v1/<operation>`.
pub async fn open(
    host: Arc<Host>,
    journal: Arc<dyn Journal>,
    door: Arc<Authenticator>,
    routes: Router,
    kind: Kind,
) -> Result<impl Future<Output = ()> + use<>, Unavailable> {
    let queue = host.service.as_str();
    let endpoints: Vec<Endpoint> = OperationName::ALL
        .into_iter()
        .filter(|operation| operation.entry().kind == kind)
        .map(|operation| Endpoint::of(operation, API_ROOT, queue))
        .collect();
    let statistics = Arc::new(Statistics::new(&host, endpoints));
    let api = Arc::new(Api {
        host: Arc::clone(&host),
        authenticator: door,
        routes,
        statistics: Arc::clone(&statistics),
    });
    let mut serving = Vec::new();
    for (number, endpoint) in statistics.endpoints().iter().enumerate() {
        let requests = journal.serve(&endpoint.subject, queue).await?;
        serving.push(Arc::clone(&api).handle_requests(number, requests));
    }
    let handlers = discovery::serve_discovery(&host, journal.as_ref(), &statistics).await?;
    tracing::info!(endpoints = serving.len(), "serving operations over NATS");
    Ok(async move {
        tokio::select! {
            _ = join_all(serving) => {}
            () = handlers => {}
        }
    })
}

/// Runs a query in this process, as if `principal` had sent it over NATS.
pub async fn query(
    routes: &Router,
    principal: &Principal,
    operation: OperationName,
    input: &Value,
) -> Result<Value, Problem> {
    let internal = || Problem::of(Code::Internal);
    let body = input.to_string();
    let request = Request::post(format!("{PREFIX}{}", operation.entry().key))
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::CONTENT_LENGTH, body.len())
        .extension(Preauthenticated(principal.clone()))
        .body(Body::from(body))
        .map_err(|_| internal())?;
    let Ok(response) = routes.clone().oneshot(request).await;
    let (parts, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await.map_err(|_| internal())?;
    if !parts.status.is_success() {
        return Err(serde_json::from_slice(&bytes).unwrap_or_else(|_| internal()));
    }
    serde_json::from_slice(&bytes).map_err(|_| internal())
}

struct Api {
    host: Arc<Host>,
    authenticator: Arc<Authenticator>,
    routes: Router,
    statistics: Arc<Statistics>,
}

impl Api {
    /// Handles requests until shutdown or until the connection closes. Admission control limits the number of
    /// concurrent requests.
    async fn handle_requests(self: Arc<Self>, endpoint: usize, mut requests: Box<dyn Requests>) {
        let mut handlers = JoinSet::new();
        loop {
            let request = tokio::select! {
                biased;
                () = self.host.shutdown.cancelled() => break,
                Some(_) = handlers.join_next() => continue,
                request = requests.next() => request,
            };
            let Some(request) = request else { break };
            let api = Arc::clone(&self);
            handlers.spawn(async move { api.handle_request(endpoint, request).await });
        }
        // Also handle requests that have already arrived, because no other process received them.
        requests.drain().await;
        let ended = async {
            while let Some(request) = requests.next().await {
                let api = Arc::clone(&self);
                handlers.spawn(async move { api.handle_request(endpoint, request).await });
            }
            while handlers.join_next().await.is_some() {}
        };
        if timeout(DRAIN_TIMEOUT, ended).await.is_err() {
            tracing::info!("aborting requests that did not finish within the grace period");
        }
    }

    async fn handle_request(&self, endpoint: usize, mut request: Incoming) {
        let started_at = Instant::now();
        // INVARIANT: serve only callers in a separate NATS account. For those, the broker authenticates the
        // account and sets the reply subject. A request from the services' own account could specify any reply
        // subject, so a response could be delivered to another service as a request, or be stored in the log.
        let to = request.reply.as_deref().unwrap_or_default();
        if !to.starts_with(CROSS_ACCOUNT_PREFIX) {
            tracing::warn!(
                subject = request.subject,
                reply = to,
                "ignoring a request that came from the services' own account or has no reply subject"
            );
            return;
        }
        let outgoing = match self.build_http_request(&mut request).await {
            Ok(http_request) => {
                let rejection_context = RejectionContext::of(&http_request);
                match self.routes.clone().oneshot(http_request).await {
                    Ok(response) => reply(response, &rejection_context).await,
                    Err(never) => match never {},
                }
            }
            Err(problem) => {
                let status = StatusCode::from_u16(problem.status).unwrap_or_default();
                let why = RejectionReason::of(status).unwrap_or(RejectionReason::Other);
                let requests = &self.host.metrics.requests;
                requests.record_rejection(Interface::Nats, why);
                rejection_reply(&problem)
            }
        };
        let error = outgoing.header(ERROR).map(str::to_owned);
        self.statistics
            .record(endpoint, started_at.elapsed(), error);
        if let Err(error) = request.respond(outgoing).await {
            tracing::debug!(
                reason = format_error_chain(&error),
                "cannot send the response"
            );
        }
    }

    /// Converts a message to an HTTP request from the principal named in its subject.
    async fn build_http_request(&self, request: &mut Incoming) -> Result<Request<Body>, Problem> {
        let not_found = || Problem::new(Code::NotFound, "the subject does not match any operation");
        let (workspace, principal, operation) =
            split_subject(&request.subject).ok_or_else(not_found)?;
        let mut http_request = Request::post(format!("{PREFIX}{operation}"))
            .body(Body::empty())
            .map_err(|_| not_found())?;
        let name = routing::operation(operation);
        let read = headers(request);
        *http_request.headers_mut() =
            read.map_err(|problem| RejectionContext::of(&http_request).annotate_problem(problem))?;
        *http_request.body_mut() = Body::from(mem::take(&mut request.payload));
        let authenticated = self
            .authenticator
            .authenticate_broker_user(&workspace, &principal)
            .await;
        if let Err(problem) = &authenticated
            && let Some(name) = name
        {
            let caller = Some((workspace, principal));
            let key = name.entry().key;
            access::record_rejection(&self.host, AccessTransport::Nats, caller, key, problem);
        }
        let authenticated = authenticated
            .map_err(|problem| RejectionContext::of(&http_request).annotate_problem(problem))?;
        http_request
            .extensions_mut()
            .insert(Preauthenticated(authenticated));
        Ok(http_request)
    }
}

/// Splits a subject into workspace, principal and operation.
fn split_subject(subject: &str) -> Option<(WorkspaceId, PrincipalId, &str)> {
    let rest = subject.strip_prefix(API_ROOT)?.strip_prefix('.')?;
    let (workspace, rest) = rest.split_once('.')?;
    let (principal, operation) = rest.split_once('.')?;
    let principal = decode_token(principal)?;
    Some((workspace.parse().ok()?, principal.parse().ok()?, operation))
}

/// Reads the recognized request headers. The content type defaults to JSON.
fn headers(request: &mut Incoming) -> Result<HeaderMap, Problem> {
    let invalid = |reason: &str| Problem::new(Code::InvalidInput, reason);
    if request.too_many_headers {
        return Err(invalid("the request exceeds the limit of 64 headers"));
    }
    let mut headers = HeaderMap::new();
    for (name, value) in mem::take(&mut request.headers) {
        let allowed = REQUEST_HEADERS
            .iter()
            .find(|allowed| name.eq_ignore_ascii_case(allowed.as_str()));
        let Some(allowed) = allowed else { continue };
        let value = HeaderValue::try_from(value).map_err(|_| {
            invalid("a header value contains characters that are not valid in HTTP")
        })?;
        headers.append(allowed.clone(), value);
    }
    headers.insert(header::CONTENT_LENGTH, request.payload.len().into());
    headers
        .entry(header::CONTENT_TYPE)
        .or_insert(HeaderValue::from_static("application/json"));
    Ok(headers)
}

async fn reply(response: Response<Body>, rejection_context: &RejectionContext) -> Reply {
    let (parts, body) = response.into_parts();
    let Ok(payload) = to_bytes(body, PAYLOAD_BYTES_MAX).await else {
        let advice = Code::AnswerTooLarge.advice();
        let detail = format!(
            "the response exceeds the limit of {PAYLOAD_BYTES_MAX} bytes for one NATS message: {advice}"
        );
        let problem = Problem::new(Code::AnswerTooLarge, detail);
        return rejection_reply(&rejection_context.annotate_problem(problem));
    };
    let mut headers = vec![(STATUS.to_owned(), parts.status.as_u16().to_string())];
    for name in FORWARDED_HEADERS {
        let value = parts.headers.get(&name).and_then(|it| it.to_str().ok());
        headers.extend(value.map(|value| (name.to_string(), value.to_owned())));
    }
    if !parts.status.is_success() {
        let problem = serde_json::from_slice::<Problem>(&payload).ok();
        let text = problem.map_or_else(|| "refused".to_owned(), |it| summarize_problem(&it));
        headers.push((ERROR.to_owned(), text));
        headers.push((ERROR_CODE.to_owned(), parts.status.as_u16().to_string()));
    }
    Reply { headers, payload }
}

fn rejection_reply(problem: &Problem) -> Reply {
    let status = problem.status.to_string();
    let headers = [
        (STATUS, status.clone()),
        (header::CONTENT_TYPE.as_str(), MEDIA_TYPE.to_owned()),
        (ERROR, summarize_problem(problem)),
        (ERROR_CODE, status),
    ];
    Reply {
        headers: headers.map(|(name, value)| (name.to_owned(), value)).into(),
        payload: serde_json::to_vec(problem).unwrap_or_default().into(),
    }
}

/// Returns a one-line summary for clients that display only the error header.
fn summarize_problem(problem: &Problem) -> String {
    format!("{}: {}", problem.code, problem.title)
}
