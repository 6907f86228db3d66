//! Timeouts, retries and responses of broker requests.

use std::time::Duration;

pub(super) use connection::call_error::{ApiError, CallError};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::time::timeout;

/// The timeout for one attempt of an API request. Long enough for an fsync on a busy disk, and short enough for
/// several attempts during a leader election.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for a read, including retries. Long enough for a leader election.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Calls `attempt` repeatedly until it succeeds, fails permanently or the time limit elapses.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, CallError>>>(
    time_limit: Duration,
    mut attempt: impl FnMut() -> F,
) -> Result<T, CallError> {
    let mut last = CallError::Timeout;
    let retries = async {
        let mut backoff = Backoff::default();
        loop {
            match attempt().await {
                Err(error) if error.is_transient() => last = error,
                done => return done,
            }
            backoff.wait().await;
        }
    };
    match timeout(time_limit, retries).await {
        Ok(done) => done,
        Err(_) => Err(last),
    }
}

/// Exponential backoff between attempts.
#[derive(Default)]
pub(super) struct Backoff(u32);

impl Backoff {
    pub async fn wait(&mut self) {
        self.0 = (self.0 + 1).min(6);
        tokio::time::sleep(Duration::from_millis(5 << self.0)).await;
    }
}

/// Decodes a response, which may be an error.
pub(super) fn parse_response<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CallError> {
    #[derive(Deserialize)]
    struct Failure {
        error: Option<ApiError>,
    }
    let parse_error = |error: serde_json::Error| CallError::UnexpectedResponse(error.to_string());
    // Look for the word `error` first, to avoid parsing every successful response twice. Nearly all responses are
    // append acknowledgments.
    let text = std::str::from_utf8(bytes)
        .map_err(|error| CallError::UnexpectedResponse(error.to_string()))?;
    if text.contains("\"error\"") {
        let failure: Failure = serde_json::from_str(text).map_err(parse_error)?;
        if let Some(error) = failure.error {
            return Err(CallError::Api(error));
        }
    }
    serde_json::from_str(text).map_err(parse_error)
}

/// Converts a duration to the JetStream API format.
pub(super) fn nanoseconds(duration: Duration) -> Value {
    json!(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
}
