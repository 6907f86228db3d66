//! Instrumentation for HTTP and NATS requests. Each request is counted, timed and, if it belongs to a trace,
//! exported as a span. This is also where request details are added to error responses.
//!
//! INVARIANT: a request that was not admitted only increments a counter, regardless of its content. Anyone can send
//! such requests, and their spans would displace others from the export queue.

use std::sync::Arc;

use axum::{
    Router,
    extract::{MatchedPath, Request, State},
    http::Extensions,
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use contracts::{
    ids::ExecutionId,
    registry::{FeedName, RESOURCES, cloud_events},
};
use host::process::Host;
use telemetry::{
    metrics::requests::{Interface, RequestTarget, TurnedAway},
    trace::{
        self, KeyValue, SpanContext, SpanKind,
        span::{self, Above, Span},
        told,
    },
};
use tokio::time::Instant;

use super::{
    door::{LetIn, is_vouched},
    operation,
    refusal::Refusing,
    traceparent,
};

/// The route for operations that are called by name.
const NAMED: &str = "/v1/{operation}";

/// Adds the instrumentation middleware to the routes.
pub fn seen(routes: Router, host: &Arc<Host>) -> Router {
    routes.layer(from_fn_with_state(Arc::clone(host), see))
}

/// The execution that a response refers to, for the request's span. Stored as a response extension.
#[derive(Debug, Clone)]
pub struct About {
    pub execution: ExecutionId,
    /// The root span of the trace that the request started.
    pub began: Option<SpanContext>,
}

/// The request's own span in the caller's trace. Stored as a request extension.
#[derive(Clone)]
struct Own(SpanContext);

/// Returns the `traceparent` to propagate to downstream work: that of the request's own span, or else the caller's.
pub fn passed_on(extensions: &Extensions, headers: &axum::http::HeaderMap) -> Option<String> {
    match extensions.get::<Own>() {
        Some(Own(context)) => Some(span::traceparent(context)),
        None => traceparent(headers).map(str::to_owned),
    }
}

/// Returns the `tracestate` that accompanies [`passed_on`].
pub fn tracestate(headers: &axum::http::HeaderMap) -> Option<String> {
    traceparent(headers)?;
    let values = headers.get_all("tracestate").iter();
    trace::tracestate(values.filter_map(|value| value.to_str().ok()))
}

async fn see(State(host): State<Arc<Host>>, mut request: Request, next: Next) -> Response {
    let (began_at, began) = (host.now(), Instant::now());
    let asked = asked(&request);
    let interface = if is_vouched(request.extensions()) {
        Interface::Nats
    } else {
        Interface::Http
    };
    let caller = caller(&host, &request);
    let own = caller.as_ref().map(|caller| {
        let id = span::of_random(host.ambient.random_bytes());
        span::beside(caller, id)
    });
    if let Some(own) = &own {
        request.extensions_mut().insert(Own(own.clone()));
    }
    let let_in = LetIn::default();
    request.extensions_mut().insert(let_in.clone());
    let requests = &host.metrics.requests;
    let in_flight = requests.came(interface);
    let refusing = Refusing::of(&request);
    let response = refusing.told(next.run(request).await);
    drop(in_flight);
    if !let_in.is() {
        // Published documents require no authentication, so this response is not necessarily a rejection.
        match TurnedAway::of(response.status()) {
            Some(why) => requests.turned_away(interface, why),
            None => requests.answered(
                RequestTarget::Other,
                interface,
                response.status(),
                began.elapsed(),
            ),
        }
        return response;
    }
    requests.answered(asked, interface, response.status(), began.elapsed());
    let about = response.extensions().get::<About>();
    let context = own.or_else(|| about?.began.clone());
    if let (Some(tracer), Some(context)) = (&host.tracer, context.filter(SpanContext::is_sampled)) {
        let status = response.status();
        let code = i64::from(status.as_u16());
        let mut attributes = vec![KeyValue::new("http.response.status_code", code)];
        if let Some(about) = about {
            attributes.push(KeyValue::new(told::EXECUTION, about.execution.to_string()));
        }
        tracer.tell(Span {
            context,
            parent: caller.map(|caller| Above::remote(caller.span_id())),
            name: asked.as_str().into(),
            kind: SpanKind::Server,
            began: began_at,
            ended: host.now().max(began_at),
            attributes,
            error: status.is_server_error().then(|| status.to_string()),
        });
    }
    response
}

/// Returns the caller's span context if span export is enabled. An unsampled trace is propagated unchanged.
fn caller(host: &Host, request: &Request) -> Option<SpanContext> {
    let tracer = host.tracer.as_ref()?;
    let headers = request.headers();
    let caller = span::context(traceparent(headers)?, tracestate(headers).as_deref())?;
    let sampled = tracer.sampled(&caller, true);
    (sampled.is_sampled() || caller.is_sampled()).then_some(sampled)
}

fn asked(request: &Request) -> RequestTarget {
    let Some(matched) = request.extensions().get::<MatchedPath>() else {
        return RequestTarget::Other;
    };
    match matched.as_str() {
        NAMED => operation(request.method(), request.uri().path())
            .map_or(RequestTarget::Other, RequestTarget::Operation),
        // Attribute the request to its operation, regardless of the envelope format.
        cloud_events::PATH => RequestTarget::Operation(cloud_events::OPERATION),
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
