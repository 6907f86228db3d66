//! The request context of a command.

use auth::principals::Principal;
use axum::http::HeaderMap;
use contracts::{facts::Actor, ids::PrincipalId, problem::Problem, registry::OperationName};
use tokio::time::Instant;

use crate::Intake;

/// The caller of a command and the request metadata that accompanies its input.
pub(crate) struct Call<'a> {
    pub intake: &'a Intake,
    pub operation: OperationName,
    pub principal: &'a Principal,
    pub headers: &'a HeaderMap,
    /// The parent span, in the caller's trace, of all resulting work.
    pub traceparent: Option<String>,
    pub tracestate: Option<String>,
    /// Whether the request has its own span. If the request starts a new trace, that span is the root.
    pub has_own_span: bool,
    pub received: Instant,
}

impl Call<'_> {
    /// Returns the actor of a command. The input may specify another principal if the caller is allowed to act for
    /// others.
    pub fn resolve_actor(&self, named: Option<&PrincipalId>) -> Result<Actor, Problem> {
        self.intake
            .authenticator
            .resolve_actor(self.principal, named)
    }

    pub fn actor(&self) -> &Actor {
        &self.principal.actor
    }

    pub fn traceparent(&self) -> Option<&str> {
        self.traceparent.as_deref()
    }
}
