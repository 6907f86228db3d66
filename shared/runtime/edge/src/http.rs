//! The HTTP layer of intake and projector: authentication, request bodies and error responses.
//!
//! * [`admission`]: authentication and per-caller limits
//! * [`body`]: strict, unambiguous parsing of JSON bodies
//! * [`input`]: operation inputs, with all validation errors reported at once
//! * [`rejection`]: request details in error responses
//! * [`api_documents`]: public API descriptions
//! * [`instrumentation`]: per-request metrics and traces
//! * [`mcp`]: the address of the MCP endpoint, and the source of its tokens
//! * [`server`], [`tls`]: connections, connection limits and TLS

pub mod admission;
pub mod api_documents;
pub mod body;
pub mod epoch;
pub mod input;
pub mod instrumentation;
pub mod mcp;
pub mod rejection;
pub mod server;
pub mod tls;

use std::time::Duration;

use auth::principals::Unauthenticated;
use axum::{
    Json,
    http::{
        HeaderMap, HeaderValue, Method, StatusCode, Uri,
        header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE},
    },
    response::{IntoResponse, Response},
};
use contracts::{
    problem::{Code, MEDIA_TYPE, Problem},
    registry::{OperationName, Resource, routing},
    truncate,
};

/// The path prefix for operations.
pub use contracts::registry::routing::PREFIX;

/// An `application/problem+json` response to a request that was not performed.
#[derive(Debug)]
pub struct HttpRejection {
    problem: Box<Problem>,
    retry_after: Option<Duration>,
    allow: Option<&'static str>,
    /// Why the credential is invalid. `None` if the request had no credential.
    invalid_token: Option<String>,
}

impl HttpRejection {
    /// Sets how long the caller should wait before retrying.
    #[must_use]
    pub fn retry_after(self, wait: Duration) -> Self {
        Self {
            retry_after: Some(wait),
            ..self
        }
    }

    pub fn method_not_allowed(allow: &'static str) -> Self {
        Self {
            allow: Some(allow),
            ..Problem::new(
                Code::MethodNotAllowed,
                format!("method not allowed: use {allow}"),
            )
            .into()
        }
    }

    pub fn problem(&self) -> &Problem {
        &self.problem
    }

    /// Transforms the problem and leaves the rest of the response unchanged.
    #[must_use]
    pub fn map(self, change: impl FnOnce(Problem) -> Problem) -> Self {
        Self {
            problem: Box::new(change(*self.problem)),
            ..self
        }
    }
}

impl From<Problem> for HttpRejection {
    fn from(problem: Problem) -> Self {
        let is_transient = matches!(
            problem.code,
            Code::LogUnavailable
                | Code::ServiceUnavailable
                | Code::PositionNotReached
                | Code::RateLimited
        );
        Self {
            retry_after: is_transient.then_some(Duration::from_secs(1)),
            problem: Box::new(problem),
            allow: None,
            invalid_token: None,
        }
    }
}

impl From<Unauthenticated> for HttpRejection {
    fn from(error: Unauthenticated) -> Self {
        Self {
            invalid_token: error.is_token_rejected().then(|| error.to_string()),
            retry_after: error.retry_after(),
            ..Problem::from(error).into()
        }
    }
}

impl From<Code> for HttpRejection {
    fn from(code: Code) -> Self {
        Problem::of(code).into()
    }
}

impl IntoResponse for HttpRejection {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let unauthenticated = self.problem.code == Code::Unauthenticated;
        let mut response = (status, Json(&self.problem)).into_response();
        // Store the problem so that `RejectionContext::annotate_response` can add the request's trace ID and path
        // to it.
        response.extensions_mut().insert(*self.problem);
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if unauthenticated {
            headers.insert(WWW_AUTHENTICATE, challenge(self.invalid_token.as_deref()));
        }
        if let Some(wait) = self.retry_after {
            // Round up to whole seconds so that callers never retry too early.
            let seconds = wait.as_millis().div_ceil(1000).max(1);
            headers.insert(
                RETRY_AFTER,
                HeaderValue::from(u64::try_from(seconds).unwrap_or(u64::MAX)),
            );
        }
        if let Some(allow) = self.allow {
            headers.insert(ALLOW, HeaderValue::from_static(allow));
        }
        response
    }
}

/// Builds the `WWW-Authenticate` header defined in RFC 6750, section 3.
pub fn challenge(invalid_token: Option<&str>) -> HeaderValue {
    let plain = HeaderValue::from_static("Bearer");
    let Some(reason) = invalid_token else {
        return plain;
    };
    let is_quotable = |c: &char| matches!(c, ' '..='~') && !matches!(c, '"' | '\\');
    let reason: String = reason.chars().filter(is_quotable).collect();
    let text = format!("Bearer error=\"invalid_token\", error_description=\"{reason}\"");
    HeaderValue::try_from(text).unwrap_or(plain)
}

/// Resolves a path to its operation.
pub fn operation(method: &Method, path: &str) -> Result<OperationName, HttpRejection> {
    let name = path.strip_prefix(PREFIX).unwrap_or_default();
    routing::operation(name).ok_or_else(|| unmatched_route(method, path))
}

/// Handles paths that match no route.
#[expect(clippy::unused_async, reason = "handlers must be async")]
pub async fn fallback(method: Method, uri: Uri) -> HttpRejection {
    tracing::debug!(%method, path = uri.path(), "no route for path");
    unmatched_route(&method, uri.path())
}

/// Builds the error for a request that matches no route. Behind a shared address, requests are routed to services
/// by method, so a request with the wrong method may reach a service that does not implement the operation.
fn unmatched_route(method: &Method, path: &str) -> HttpRejection {
    let other = routing::resource(path).map(Resource::method);
    if let Some(other) = other.filter(|other| method != *other) {
        return HttpRejection::method_not_allowed(other);
    }
    let truncated_path = truncate::chars(path, 100);
    Problem::new(
        Code::NotFound,
        format!("this service has no endpoint at `{truncated_path}`: operations are served at `{PREFIX}<operation>`"),
    )
    .into()
}

/// Returns the value of a header if it occurs exactly once.
pub fn single_header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a HeaderValue> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?;
    values.next().is_none().then_some(first)
}

/// Returns the caller's `traceparent` if it is well-formed.
pub fn traceparent(headers: &HeaderMap) -> Option<&str> {
    let text = single_header(headers, "traceparent")?.to_str().ok()?;
    telemetry::trace::is_well_formed(text).then_some(text)
}
