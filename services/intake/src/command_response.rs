//! HTTP responses to commands.

use axum::{
    Json,
    http::{
        HeaderValue, StatusCode,
        header::{CACHE_CONTROL, LOCATION},
    },
    response::{IntoResponse as _, Response},
};
use contracts::{ids::ExecutionId, problem::Problem};
use edge::http::{epoch, instrumentation::ExecutionTrace};
use host::process::Host;
use serde::Serialize;
use telemetry::trace::span;

use crate::intent;

pub(crate) fn respond_ok<T: Serialize>(
    host: &Host,
    output: Result<T, Problem>,
) -> Result<Response, Problem> {
    output.map(|output| respond(host, StatusCode::OK, &output))
}

/// Builds the response to a submission. A repeated submission gets the same response as the first, except for the
/// status code.
pub(crate) fn created(host: &Host, submitted: &intent::Submitted) -> Response {
    let status = if submitted.is_new {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let mut response = respond(host, status, &submitted.output);
    let execution = submitted.output.execution_id;
    let started = submitted.started_trace.as_deref();
    let root_span = started.and_then(|traceparent| span::context(traceparent, None));
    response.extensions_mut().insert(ExecutionTrace {
        execution,
        root_span,
    });
    let path = execution_path(execution);
    if let Ok(location) = HeaderValue::try_from(path) {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}

fn respond<T: Serialize>(host: &Host, status: StatusCode, output: &T) -> Response {
    let no_store = [(CACHE_CONTROL, HeaderValue::from_static("no-store"))];
    (status, no_store, Json(epoch::output(host, output))).into_response()
}

pub(crate) fn execution_path(execution: ExecutionId) -> String {
    format!("/v1/executions/{execution}")
}
