//! Sends requests to the model, and repeats them after transient errors.

use std::time::Duration;

use anyhow::Context as _;
use contracts::{canonical::parsing::Reader, truncate};
use outbound::Options;
use outbound_auth::Secrets;
use reqwest::{Client, Url, header::CONTENT_TYPE};

use crate::{
    settings::Settings,
    wire::{Allowance, Completion},
};

const FIRST_DELAY: Duration = Duration::from_secs(1);

/// The longest wait before a retry. If the endpoint requires a longer one, the intent is declined.
const DELAY_MAX: Duration = Duration::from_mins(2);

const RESPONSE_BYTES_MAX: usize = 1024 * 1024;
const LOGGED_CHARS_MAX: usize = 500;

pub struct Model {
    pub(crate) settings: Settings,
    url: Url,
    http: Client,
    secrets: Secrets,
}

struct RequestError {
    /// The message for the requester.
    summary: String,
    /// What only the log shows, because it may describe the operator's account or network.
    detail: String,
    /// The minimum wait before a retry, or `None` if the error is permanent.
    retry_after: Option<Duration>,
}

impl RequestError {
    fn permanent(summary: &str, detail: String) -> Self {
        Self {
            summary: summary.to_owned(),
            detail,
            retry_after: None,
        }
    }
}

impl From<reqwest::Error> for RequestError {
    fn from(error: reqwest::Error) -> Self {
        let summary = if error.is_timeout() {
            "the model did not respond in time"
        } else {
            "the connection to the model failed"
        };
        Self {
            retry_after: Some(Duration::ZERO),
            ..Self::permanent(summary, outbound::cause(&error))
        }
    }
}

impl Model {
    /// Checks the settings, without contacting the model.
    pub fn new(settings: Settings) -> anyhow::Result<Self> {
        let url = Url::parse(&settings.url)
            .ok()
            .filter(|it| matches!(it.scheme(), "http" | "https"));
        let mut url =
            url.context("invalid `url`: use a base URL such as `http://127.0.0.1:8000/v1`")?;
        url.set_path(&settings.api.path(url.path()));
        let http = Options::unguarded(settings.tls.clone()).client(&url)?;
        let model = Self {
            settings,
            url,
            http,
            secrets: Secrets::default(),
        };
        model.api_key()?;
        Ok(model)
    }

    /// Reads the key for each request, so that it can be rotated.
    fn api_key(&self) -> anyhow::Result<Option<String>> {
        let key = self
            .settings
            .api_key
            .as_ref()
            .map(|it| self.secrets.resolve(it))
            .transpose()?;
        Ok(key.inspect(|it| self.secrets.register(it)))
    }

    /// Returns the completion, or an error message for the requester.
    pub(crate) async fn complete(
        &self,
        body: &[u8],
        allowance: Allowance,
    ) -> Result<Completion, String> {
        let timeout = Duration::from_millis(self.settings.timeout_ms as u64) * allowance.factor();
        let mut backoff = FIRST_DELAY;
        let mut retries = 0..self.settings.retries;
        loop {
            let error = match self.send(body, timeout).await {
                Ok(completion) => return Ok(completion),
                Err(error) => error,
            };
            let detail = truncate::chars(&self.secrets.mask(&error.detail), LOGGED_CHARS_MAX);
            tracing::warn!(detail, "{}", error.summary);
            match error
                .retry_after
                .filter(|it| *it <= DELAY_MAX)
                .zip(retries.next())
            {
                Some((requested, _)) => tokio::time::sleep(requested.max(backoff)).await,
                None => {
                    return Err(format!(
                        "{}; the drafter's log has the details",
                        error.summary
                    ));
                }
            }
            backoff = (backoff * 2).min(DELAY_MAX);
        }
    }

    async fn send(&self, body: &[u8], timeout: Duration) -> Result<Completion, RequestError> {
        let key = self.api_key().map_err(|error| {
            RequestError::permanent("the model's API key cannot be read", error.to_string())
        })?;
        let request = self
            .http
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/json")
            .body(body.to_vec())
            .timeout(timeout);
        let mut response = self.settings.api.add_headers(request, key).send().await?;
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > RESPONSE_BYTES_MAX {
                return Err(RequestError::permanent(
                    "the model's response exceeds 1 MiB",
                    String::new(),
                ));
            }
        }
        let failure = |summary: &str| {
            RequestError::permanent(summary, String::from_utf8_lossy(&bytes).into_owned())
        };
        let status = response.status().as_u16();
        if !response.status().is_success() {
            let is_transient = matches!(status, 408 | 409 | 429 | 500..);
            return Err(RequestError {
                retry_after: is_transient
                    .then(|| outbound::retry_after(response.headers()).unwrap_or_default()),
                ..failure(&format!("the model's endpoint returned HTTP {status}"))
            });
        }
        let completion = Reader::LARGE_INPUT
            .value(&bytes)
            .ok()
            .and_then(|it| self.settings.api.completion(&it));
        completion.ok_or_else(|| {
            failure("the model's endpoint did not respond in the format of the configured API")
        })
    }
}
