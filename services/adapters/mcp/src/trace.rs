//! The W3C trace context of an MCP request.

use axum::http::request::Parts;
use client::api::Api;
use rmcp::{RoleServer, service::RequestContext};
use telemetry::trace::{is_well_formed, tracestate};

/// Returns a client that continues the request's trace. `_meta` takes precedence, because the headers may describe only
/// the transport. A malformed context is ignored, as the standard requires.
pub fn continued(api: Api, context: &RequestContext<RoleServer>) -> Api {
    let meta = &context.meta;
    if let Some(parent) = meta.get_traceparent().filter(|it| is_well_formed(it)) {
        return api.in_trace(parent.to_owned(), tracestate(meta.get_tracestate()));
    }
    if let Some(request) = context.extensions.get::<Parts>()
        && let Some(parent) = edge::http::traceparent(&request.headers)
    {
        let states = request.headers.get_all("tracestate").iter();
        return api.in_trace(
            parent.to_owned(),
            tracestate(states.filter_map(|it| it.to_str().ok())),
        );
    }
    api
}
