//! Why a connection to a server could not be opened, and what that means for a call.

use std::time::Duration;

use contracts::step_error::StepError;
use rmcp::{ServiceError, service::ClientInitializeError};
use worker::{Failure, Reply, Response};

use super::{endpoint::Endpoint, http_client, outcome};

/// An error that prevents connecting to a server.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("cannot start `{program}`: {source}")]
    Start {
        program: String,
        source: std::io::Error,
    },
    #[error("{}", .0.message)]
    Credentials(Failure),
    #[error("the MCP handshake failed: {0}")]
    Handshake(String),
    #[error("the MCP handshake failed: {cause}. The server's last output was:{output}")]
    Exited { cause: String, output: String },
    #[error("its rate limit was exceeded: retry after {} s", .0.as_secs())]
    RateLimited(Duration),
    #[error("failed to list its {0}: {1}")]
    List(&'static str, String),
    #[error("startup timed out after {} s: increase the start timeout if the server needs more time", .0.as_secs_f64())]
    Timeout(Duration),
}

impl OpenError {
    pub(super) fn of_list(kind: &'static str, error: &ServiceError, endpoint: &Endpoint) -> Self {
        http_client::cause(error)
            .and_then(|it| Self::of_rejection(it, endpoint))
            .unwrap_or_else(|| Self::List(kind, endpoint.redact(&error.to_string())))
    }

    pub(super) fn of_rejection(error: &http_client::Error, endpoint: &Endpoint) -> Option<Self> {
        outcome::credentials_failure(error, endpoint)
            .map(Self::Credentials)
            .or_else(|| http_client::retry_after(error).map(Self::RateLimited))
    }

    pub(super) fn of_handshake(error: &ClientInitializeError, endpoint: &Endpoint) -> Self {
        let ClientInitializeError::TransportError { error: sent, .. } = error else {
            return Self::Handshake(endpoint.redact(&error.to_string()));
        };
        let cause = sent.error.downcast_ref::<http_client::Error>();
        match (cause.and_then(|it| Self::of_rejection(it, endpoint)), cause) {
            (Some(rejection), _) => rejection,
            (None, Some(http_client::Error::Client(cause))) => {
                Self::Handshake(endpoint.redact(&crate::remote::reason(cause)))
            }
            (None, _) => Self::Handshake(endpoint.redact(&sent.error.to_string())),
        }
    }
}

/// Returns the response to a call that was not sent because the server is not ready.
pub(super) fn not_connected(error: OpenError) -> Response {
    let cause = match error {
        OpenError::Credentials(failure) => return Reply::Error(failure).into(),
        OpenError::RateLimited(pause) => return outcome::rate_limited(pause),
        // The server's output is for operators, who find it in the bridge's log.
        OpenError::Exited { cause, .. } => OpenError::Handshake(cause),
        OpenError::Start { .. }
        | OpenError::Handshake(_)
        | OpenError::List(..)
        | OpenError::Timeout(_) => error,
    };
    Reply::Error(Failure::of(
        StepError::ToolUnreachable,
        format!("cannot reach the MCP server: {cause}"),
    ))
    .into()
}
