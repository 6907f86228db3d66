//! A reverse proxy that provides a single address for commands and queries. It forwards each request unchanged to
//! the service that handles it, and streams the response back, including live feeds. It makes no decisions and does
//! not authenticate callers. It forwards only paths that belong to the API or the browser console.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Request, State},
    http::{
        HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri,
        header::{
            CONNECTION, CONTENT_LENGTH, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION, TE, TRAILER,
            TRANSFER_ENCODING, UPGRADE,
        },
        uri::{Authority, PathAndQuery, Scheme},
    },
    response::{IntoResponse as _, Response},
    routing::get,
};
use contracts::{
    problem::{Code, Problem},
    registry::{Kind, routing},
    size::REQUEST_BYTES_MAX,
};
use edge::http::{
    HttpRejection, body, fallback,
    rejection::RejectionContext,
    server::{self, ConnectionLimits},
    tls::Tls,
};
use futures::{TryStreamExt as _, future};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use serde_json::{Map, Value, json};
use tokio::{net::TcpListener, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    sign_in_links::{SignInLinks, code_in},
    upstreams::{RESPONSE_TIMEOUT, Upstreams},
};

/// The timeout for each service's readiness check.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// The header that tells a service whether the browser's connection is encrypted.
static FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Hop-by-hop headers, which describe a single connection and are not forwarded.
static HOP_BY_HOP: [HeaderName; 8] = [
    CONNECTION,
    HeaderName::from_static("keep-alive"),
    PROXY_AUTHENTICATE,
    PROXY_AUTHORIZATION,
    TE,
    TRAILER,
    TRANSFER_ENCODING,
    UPGRADE,
];

#[derive(Clone)]
struct Gateway {
    upstreams: Upstreams,
    links: SignInLinks,
    is_encrypted: bool,
    client: Client<HttpConnector, Body>,
}

/// Serves until `stop` is cancelled, and then waits for open requests to drain. `own_routes` are handled in this process.
pub async fn serve(
    links: SignInLinks,
    listener: TcpListener,
    tls: Option<Arc<Tls>>,
    upstreams: Upstreams,
    own_routes: Router,
    stop: CancellationToken,
) {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    // Do not reuse connections. A service closes a connection after rejecting a request without reading all of it.
    // The next request on that connection would fail, and its sender would not know whether it took effect.
    let client = Client::builder(TokioExecutor::new())
        .pool_max_idle_per_host(0)
        .build(connector);
    let gateway = Gateway {
        upstreams,
        links,
        is_encrypted: tls.is_some(),
        client,
    };
    let routes = Router::new()
        .route(
            "/healthz",
            get(|| async { Json(json!({ "status": "alive" })) }),
        )
        .route("/readyz", get(ready))
        .fallback(forward)
        .with_state(gateway)
        .merge(own_routes);
    let bounds = ConnectionLimits {
        // Each forwarded request needs a second, upstream connection.
        files_per_connection: 2,
        ..ConnectionLimits::for_agents()
    };
    server::serve(listener, tls, routes, stop, bounds).await;
}

async fn forward(State(gateway): State<Gateway>, request: Request) -> Response {
    let context = RejectionContext::of(&request);
    let response = gateway.route(request).await;
    response.unwrap_or_else(|rejection| context.annotate_response(rejection.into_response()))
}

/// Returns the declared body length if it exceeds the services' limit.
fn oversized_length(request: &Request) -> Option<usize> {
    let length = request.headers().get(CONTENT_LENGTH)?.to_str().ok()?;
    let length = length.parse().ok()?;
    (length > REQUEST_BYTES_MAX).then_some(length)
}

/// Drains and rejects an oversized request. A service would close the connection while the body is still being
/// sent, so the client would see a broken connection instead of the reason.
async fn discard(request: Request, length: usize) -> Problem {
    const DISCARD_WITHIN: Duration = Duration::from_secs(5);
    let chunks = request.into_body().into_data_stream();
    let _ = timeout(DISCARD_WITHIN, chunks.try_for_each(|_| future::ok(()))).await;
    let detail = format!(
        "the body is {length} bytes, but the limit is {REQUEST_BYTES_MAX}; send a link to the data instead"
    );
    Problem::new(Code::BodyTooLarge, detail)
}

impl Gateway {
    async fn route(&self, request: Request) -> Result<Response, HttpRejection> {
        let path = request.uri().path();
        if path == routing::SESSION && request.method() == Method::POST {
            return self.sign_in(request).await;
        }
        let address = match routing::request_kind(request.method().as_str(), path) {
            Some(Kind::Command) => self.upstreams.intake,
            Some(Kind::Query) => self.upstreams.projector,
            None if routing::is_console_path(path) => self.upstreams.projector,
            None => return Err(fallback(request.method().clone(), request.uri().clone()).await),
        };
        if let Some(length) = oversized_length(&request) {
            return Err(discard(request, length).await.into());
        }
        Ok(self.proxy(request, address).await?)
    }

    /// Forwards a sign-in request to the projector. Clients of releases before 0.4.0 send the code of a link here, which is
    /// replaced with its token.
    async fn sign_in(&self, request: Request) -> Result<Response, HttpRejection> {
        let (mut parts, content) = request.into_parts();
        let input = body::read_unauthenticated(&parts.headers, content).await?;
        let text = match code_in(&input) {
            Some(code) => json!({ "token": self.links.redeem(code).await? }).to_string(),
            None => Value::Object(input).to_string(),
        };
        parts.headers.insert(CONTENT_LENGTH, text.len().into());
        let request = Request::from_parts(parts, Body::from(text));
        Ok(self.proxy(request, self.upstreams.projector).await?)
    }

    async fn proxy(&self, mut request: Request, to: SocketAddr) -> Result<Response, Problem> {
        let unavailable = |cause: &str| {
            let advice = Code::ServiceUnavailable.advice();
            Problem::new(Code::ServiceUnavailable, format!("{cause}: {advice}"))
        };
        *request.uri_mut() = upstream_uri(to, request.uri().path_and_query())
            .ok_or_else(|| unavailable("the service's address is invalid"))?;
        let headers = request.headers_mut();
        strip_hop_by_hop(headers);
        if self.is_encrypted {
            headers.insert(FORWARDED_PROTO.clone(), HeaderValue::from_static("https"));
        }
        let pending = timeout(RESPONSE_TIMEOUT, self.client.request(request));
        let response = pending
            .await
            .map_err(|_| {
                let seconds = RESPONSE_TIMEOUT.as_secs();
                unavailable(&format!(
                    "the service did not respond within the limit of {seconds} s"
                ))
            })?
            .map_err(|_| unavailable("the service is unreachable or closed the connection"))?;
        let mut response = response.map(Body::new);
        strip_hop_by_hop(response.headers_mut());
        Ok(response)
    }

    /// Returns the reason why a service is not ready, or `None` if it is ready.
    async fn not_ready_reason(&self, service: SocketAddr) -> Option<Value> {
        let path = PathAndQuery::from_static("/readyz");
        let request = Request::get(upstream_uri(service, Some(&path))?).body(Body::empty());
        let result = timeout(READY_TIMEOUT, self.client.request(request.ok()?)).await;
        match result {
            Ok(Ok(response)) if response.status().is_success() => None,
            Ok(Ok(response)) => {
                let reasons =
                    timeout(READY_TIMEOUT, reported_reasons(response.map(Body::new))).await;
                let reasons = reasons.ok().flatten();
                Some(
                    reasons
                        .unwrap_or_else(|| "the service reports that it is not ready".to_owned())
                        .into(),
                )
            }
            Ok(Err(_)) => Some("the service is unreachable".into()),
            Err(_) => Some("the service is not responding".into()),
        }
    }
}

/// Returns the reasons in a service's response to `/readyz`, as one string.
async fn reported_reasons(response: Response) -> Option<String> {
    const BYTES_MAX: usize = 64 * 1024;
    let bytes = to_bytes(response.into_body(), BYTES_MAX).await.ok()?;
    let body: Value = serde_json::from_slice(&bytes).ok()?;
    let reasons = body.get("reasons")?.as_object()?.values();
    let reasons: Vec<&str> = reasons.filter_map(Value::as_str).collect();
    Some(reasons.join("; "))
}

/// Reports ready only if both intake and the projector are ready, because each serves part of the API.
async fn ready(State(gateway): State<Gateway>) -> (StatusCode, Json<Value>) {
    let Upstreams { intake, projector } = gateway.upstreams;
    let (intake, projector) = tokio::join!(
        gateway.not_ready_reason(intake),
        gateway.not_ready_reason(projector)
    );
    let reasons: Map<String, Value> = [("intake", intake), ("projector", projector)]
        .into_iter()
        .filter_map(|(service, reason)| Some((service.to_owned(), reason?)))
        .collect();
    if reasons.is_empty() {
        (StatusCode::OK, Json(json!({ "status": "ready" })))
    } else {
        let body = json!({ "status": "not_ready", "reasons": reasons });
        (StatusCode::SERVICE_UNAVAILABLE, Json(body))
    }
}

fn upstream_uri(address: SocketAddr, path: Option<&PathAndQuery>) -> Option<Uri> {
    let authority: Authority = address.to_string().parse().ok()?;
    let path = path.cloned();
    Uri::builder()
        .scheme(Scheme::HTTP)
        .authority(authority)
        .path_and_query(path.unwrap_or_else(|| PathAndQuery::from_static("/")))
        .build()
        .ok()
}

/// Removes hop-by-hop headers, including those listed in `Connection`.
fn strip_hop_by_hop(headers: &mut HeaderMap) {
    let named: Vec<HeaderName> = headers
        .get_all(CONNECTION)
        .iter()
        .filter_map(|value| HeaderValue::to_str(value).ok())
        .flat_map(|value| value.split(','))
        .filter_map(|name| name.trim().parse().ok())
        .collect();
    for name in named.iter().chain(&HOP_BY_HOP) {
        headers.remove(name);
    }
}
