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
        limits.retry(|| self.call(operation, input), on_retry).await
    }
}

/// Repeats `attempt` if it is first rejected by a rate limit, as the lookups of a burst can be. An outage is reported at once.
pub async fn retry_if_rate_limited<T, A: Future<Output = Result<T, Failure>>>(
    attempt: impl Fn() -> A,
) -> Result<T, Failure> {
    match attempt().await {
        Err(failure) if failure.status() == Some(429) => {
            RetryLimits::WHILE_BUSY.retry(attempt, |_, _| {}).await
        }
        result => result,
    }
}

/// The delays between attempts, which double up to a maximum.
pub struct Backoff(Duration);

impl Default for Backoff {
    fn default() -> Self {
        Self(FIRST_DELAY)
    }
}

impl Backoff {
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.0;
        self.0 = (delay * 2).min(DELAY_MAX);
        delay
    }

    pub async fn wait(&mut self) {
        sleep(self.next_delay()).await;
    }
}

impl RetryLimits {
    /// Repeats `attempt` after each transient error, within these limits.
    pub async fn retry<T, A: Future<Output = Result<T, Failure>>>(
        self,
        attempt: impl Fn() -> A,
        on_retry: impl Fn(&Failure, Duration),
    ) -> Result<T, Failure> {
        let started = Instant::now();
        let mut backoff = Backoff::default();
        loop {
            let failure = match attempt().await {
                Ok(output) => return Ok(output),
                Err(failure) => failure,
            };
            if !failure.is_transient() || started.elapsed() > self.limit_for(&failure) {
                return Err(failure);
            }
            let mut delay = backoff.next_delay();
            if let Failure::Rejected(rejection) = &failure {
                delay = delay.max(rejection.retry_after.unwrap_or_default());
            }
            on_retry(&failure, delay);
            sleep(delay).await;
        }
    }

    fn limit_for(self, failure: &Failure) -> Duration {
        let Failure::Unreachable { source, .. } = failure else {
            return self.busy;
        };
        if source.is::<DroppedConnection>() {
            self.dropped
        } else {
            self.unreachable
        }
    }
}
