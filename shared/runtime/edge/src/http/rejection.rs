//! Adds the request's trace ID and path to error responses that do not already have more specific ones. Doing this
//! in one place ensures that every error response includes them.

use axum::{body::Body, extract::Request, http::header::CONTENT_LENGTH, response::Response};
use contracts::{problem::Problem, truncate};
use telemetry::trace::trace_id;

use super::traceparent;

/// The maximum length of the path in an error response. The caller already knows the full path.
const PATH_CHARS_MAX: usize = 200;

/// The request details to include in an error response.
pub struct RejectionContext {
    trace_id: Option<String>,
    path: String,
}

impl RejectionContext {
    pub fn of(request: &Request) -> Self {
        let trace = traceparent(request.headers()).and_then(trace_id);
        Self {
            trace_id: trace.map(str::to_owned),
            path: truncate::chars(request.uri().path(), PATH_CHARS_MAX),
        }
    }

    pub fn annotate_problem(&self, problem: Problem) -> Problem {
        let trace = problem.trace_id.clone().or_else(|| self.trace_id.clone());
        let instance = problem.instance.clone();
        Problem {
            trace_id: trace,
            instance: instance.or_else(|| Some(self.path.clone())),
            ..problem
        }
    }

    /// Adds the request details to an error response created by this process. Returns other responses unchanged.
    pub fn annotate_response(&self, mut response: Response) -> Response {
        let Some(problem) = response.extensions_mut().remove::<Problem>() else {
            return response;
        };
        let Ok(body) = serde_json::to_vec(&self.annotate_problem(problem)) else {
            return response;
        };
        response.headers_mut().remove(CONTENT_LENGTH);
        *response.body_mut() = Body::from(body);
        response
    }
}
