//! Repeats a request after transient errors: a lost connection, a rate limit or an unavailable service.

use std::time::Duration;

use contracts::registry::OperationName;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{Instant, sleep};

use crate::{
    api::Api,
    failure::{DroppedConnection, Failure},
};

const FIRST_DELAY: Duration = Duration::from_millis(250);
const DELAY_MAX: Duration = Duration::from_secs(8);

/// How long to keep retrying after the first attempt.
#[derive(Debug, Clone, Copy)]
pub struct RetryLimits {
    /// Applies while the control plane does not respond.
    pub unreachable: Duration,
    /// Applies while it accepts connections and drops them, as it does far beyond its connection limit.
    pub dropped: Duration,
    /// Applies while it responds with a transient error.
    pub busy: Duration,
}

impl RetryLimits {
    /// For a command's first request. A wrong address is reported quickly.
    pub const FIRST_REQUEST: Self = Self {
        unreachable: Duration::from_secs(1),
        dropped: Duration::from_secs(1),
        ..Self::IN_PROGRESS
    };

    /// For work that has already started. It outlasts a restart of the control plane.
    pub const IN_PROGRESS: Self = Self {
        unreachable: Duration::from_mins(2),
        dropped: Duration::from_mins(2),
        busy: Duration::from_mins(2),
    };

    pub const FOREVER: Self = Self {
        unreachable: Duration::MAX,
        dropped: Duration::MAX,
        busy: Duration::MAX,
    };

    /// For an agent that is waiting. Most MCP clients time out after a minute.
    const WHILE_BUSY: Self = Self {
        unreachable: Duration::ZERO,
        dropped: Duration::from_secs(30),
        busy: Duration::from_secs(30),
    };
}

impl Api {
    /// Like [`Self::call`], but retries while the control plane is busy, so that an overload does not lose the result or
    /// the cancellation of accepted work. The operation must be safe to repeat.
    pub async fn retry_while_busy<O: DeserializeOwned>(
        &self,
        operation: OperationName,
        input: &impl Serialize,
    ) -> Result<O, Failure> {
        self.query_with_retries(operation, input, RetryLimits::WHILE_BUSY, |_, _| {})
            .await
    }

    /// Like [`Self::call`], with exponential backoff that respects `Retry-After`. `on_retry` receives each transient
    /// error and the delay that follows it.
    pub async fn query_with_retries<O: DeserializeOwned>(
        &self,
        operation: OperationName,
        input: &impl Serialize,
        limits: RetryLimits,
        on_retry: impl Fn(&Failure, Duration),
    ) -> Result<O, Failure> {
        let started = Instant::now();
        let mut backoff = FIRST_DELAY;
        loop {
            let failure = match self.call(operation, input).await {
                Ok(output) => return Ok(output),
                Err(failure) => failure,
            };
            let (limit, requested) = if let Failure::Rejected(rejection) = &failure
                && matches!(rejection.status, 429 | 502..=504)
            {
                (limits.busy, rejection.retry_after)
            } else if let Failure::Unreachable { source, .. } = &failure {
                if source.is::<DroppedConnection>() {
                    (limits.dropped, None)
                } else {
                    (limits.unreachable, None)
                }
            } else {
                return Err(failure);
            };
            if started.elapsed() > limit {
                return Err(failure);
            }
            let delay = backoff.max(requested.unwrap_or_default());
            on_retry(&failure, delay);
            sleep(delay).await;
            backoff = (backoff * 2).min(DELAY_MAX);
        }
    }
}
