//! Instrumentation for HTTP and NATS requests. Each request is counted, timed and, if it belongs to a trace,
//! exported as a span. This is also where request details are added to error responses.
//!
//! INVARIANT: a request that was not admitted is only counted, in the metrics and the access log, regardless of its
//! content. Anyone can send such requests, and their spans would displace others from the export queue.

use std::sync::Arc;

use axum::{
    Router,
    extract::{MatchedPath, Request, State},
    http::{Extensions, Method},
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use contracts::{
    ids::ExecutionId,
    operations::access::AccessTransport,
    registry::{FeedName, RESOURCES, cloud_events},
};
use host::process::Host;
use telemetry::{
    metrics::requests::{Interface, RejectionReason, RequestTarget},
    trace::{
        self, KeyValue, SpanContext, SpanKind, event_span,
        span::{self, ParentSpan, Span},
    },
};
use tokio::time::Instant;

use super::{
    admission::{AdmissionFlag, is_preauthenticated},
    operation,
    rejection::RejectionContext,
    traceparent,
};
use crate::access::RequestAccess;

/// The route for operations that are called by name.
const OPERATION_ROUTE: &str = "/v1/{operation}";

/// Adds the instrumentation middleware to the routes.
pub fn instrument_routes(routes: Router, host: &Arc<Host>) -> Router {
    routes.layer(from_fn_with_state(Arc::clone(host), instrument_request))
}

/// The execution that a response refers to, for the request's span. Stored as a response extension.
#[derive(Debug, Clone)]
pub struct ExecutionTrace {
    pub execution: ExecutionId,
    /// The root span of the trace that the request started.
    pub root_span: Option<SpanContext>,
}

/// The request's own span in the caller's trace. Stored as a request extension.
#[derive(Clone)]
struct RequestSpan(SpanContext);

/// Returns the `traceparent` to propagate to downstream work: that of the request's own span, or else the caller's.
pub fn propagated_traceparent(
    extensions: &Extensions,
    headers: &axum::http::HeaderMap,
) -> Option<String> {
    match extensions.get::<RequestSpan>() {
        Some(RequestSpan(context)) => Some(span::traceparent(context)),
        None => traceparent(headers).map(str::to_owned),
    }
}

/// Returns the `tracestate` that accompanies [`propagated_traceparent`].
pub fn tracestate(headers: &axum::http::HeaderMap) -> Option<String> {
    traceparent(headers)?;
    let values = headers.get_all("tracestate").iter();
    trace::tracestate(values.filter_map(|value| value.to_str().ok()))
}

async fn instrument_request(
    State(host): State<Arc<Host>>,
    mut request: Request,
    next: Next,
) -> Response {
    let started_at = host.now();
    let start = Instant::now();
    let target = request_target(&request);
    let (interface, transport) = if is_preauthenticated(request.extensions()) {
        (Interface::Nats, AccessTransport::Nats)
    } else {
        (Interface::Http, AccessTransport::Http)
    };
    let caller = caller_span_context(&host, &request);
    let own = caller.as_ref().map(|caller| {
        let id = span::random_span_id(host.ambient.random_bytes());
        span::context_in_trace(caller, id)
    });
    if let Some(own) = &own {
        request.extensions_mut().insert(RequestSpan(own.clone()));
    }
    let admitted = AdmissionFlag::default();
    request.extensions_mut().insert(admitted.clone());
    let requests = &host.metrics.requests;
    let in_flight = requests.track_request(interface);
    let rejection_context = RejectionContext::of(&request);
    let name = target_name(target, &request);
    let response = RequestAccess::observe(&host, transport, name, next.run(request)).await;
    let response = rejection_context.annotate_response(response);
    drop(in_flight);
    if !admitted.is_set() {
        // A request that was not admitted can still succeed, because the API documents require no authentication.
        match RejectionReason::of(response.status()) {
            Some(reason) => requests.record_rejection(interface, reason),
            None => requests.record_response(
                RequestTarget::Other,
                interface,
                response.status(),
                start.elapsed(),
            ),
        }
        return response;
    }
    requests.record_response(target, interface, response.status(), start.elapsed());
    let execution_trace = response.extensions().get::<ExecutionTrace>();
    let context = own.or_else(|| execution_trace?.root_span.clone());
    if let Some(tracer) = &host.tracer
        && let Some(context) = context.filter(SpanContext::is_sampled)
    {
        let status = response.status();
        let code = i64::from(status.as_u16());
        let mut attributes = vec![KeyValue::new("http.response.status_code", code)];
        if let Some(execution_trace) = execution_trace {
            attributes.push(KeyValue::new(
                event_span::EXECUTION,
                execution_trace.execution.to_string(),
            ));
        }
        tracer.record(Span {
            context,
            parent: caller.map(|caller| ParentSpan::remote(caller.span_id())),
            name: target.as_str().into(),
            kind: SpanKind::Server,
            started: started_at,
            ended: host.now().max(started_at),
            attributes,
            error: status.is_server_error().then(|| status.to_string()),
        });
    }
    response
}

/// Returns the caller's span context if span export is enabled. An unsampled trace is propagated unchanged.
fn caller_span_context(host: &Host, request: &Request) -> Option<SpanContext> {
    let tracer = host.tracer.as_ref()?;
    let headers = request.headers();
    let caller = span::context(traceparent(headers)?, tracestate(headers).as_deref())?;
    let sampled = tracer.sampled(&caller, true);
    (sampled.is_sampled() || caller.is_sampled()).then_some(sampled)
}

/// Returns the name of an operation or feed, or else the route's pattern. It never returns the requested path.
fn target_name(target: RequestTarget, request: &Request) -> Option<String> {
    let name = match target {
        RequestTarget::Operation(_) | RequestTarget::Feed(_) => target.as_str(),
        RequestTarget::Other => request.extensions().get::<MatchedPath>()?.as_str(),
    };
    Some(name.to_owned())
}

fn request_target(request: &Request) -> RequestTarget {
    let Some(matched) = request.extensions().get::<MatchedPath>() else {
        return RequestTarget::Other;
    };
    match matched.as_str() {
        OPERATION_ROUTE => operation(request.method(), request.uri().path())
            .map_or(RequestTarget::Other, RequestTarget::Operation),
        // Count a CloudEvents request as the operation that it invokes. A GET on the same path is a feed.
        cloud_events::PATH if request.method() == Method::POST => {
            RequestTarget::Operation(cloud_events::OPERATION)
        }
        path => {
            let feed = || {
                FeedName::ALL
                    .into_iter()
                    .find(|feed| feed.entry().path == path)
            };
            let resource = RESOURCES.iter().find(|resource| resource.path == path);
            resource
                .map(|resource| RequestTarget::Operation(resource.operation))
                .or_else(|| feed().map(RequestTarget::Feed))
                .unwrap_or(RequestTarget::Other)
        }
    }
}
