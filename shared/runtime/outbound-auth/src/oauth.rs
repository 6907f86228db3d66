//! OAuth 2.0 access tokens, obtained with the client credentials grant or a refresh token (RFC 6749).
//!
//! The operator supplies the first refresh token. Sign-in with a browser is in the crate `bridge`.

mod endpoint;
mod refresh;
pub mod request;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use outbound::secret::{self, SecretError, Setting};
use reqwest::{Client, Url};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use self::endpoint::{Endpoint, IssuedToken};
use crate::Secrets;

/// A token is renewed this long before it expires, or after half of its lifetime if that is later.
const RENEWAL_MARGIN: Duration = Duration::from_mins(1);

/// The delay before retrying a failed token renewal while the cached token is still valid.
const RENEWAL_RETRY_DELAY: Duration = Duration::from_secs(5);

/// An OAuth client. It uses the client credentials grant unless `refreshTokenFile` is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OAuth {
    pub token_url: String,
    pub client_id: Setting,
    /// The client secret. Omit it for a public client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<Setting>,
    /// A file that contains the refresh token. If the server rotates the token, the new one is written to this
    /// file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh_token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
    /// Additional parameters of the token request, such as `audience` or `resource`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, String>,
}

/// No access token is available. The message contains no secrets.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot obtain an OAuth token from `{host}`: {reason}")]
pub struct TokenError {
    host: String,
    reason: String,
    /// Whether a retry can succeed without a configuration change.
    pub is_transient: bool,
}

/// A cache for one client's access token. Clones share the cache and send one token request at a time.
#[derive(Clone)]
pub struct TokenProvider {
    host: String,
    endpoint: Arc<tokio::sync::Mutex<Endpoint>>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    token: Option<CachedToken>,
    /// The number of finished token requests. `last` is the result of the most recent one.
    requests: u64,
    last: Option<Result<String, TokenError>>,
}

struct CachedToken {
    value: String,
    /// When to renew the token. This and `expires_at` are `None` if the server reported no lifetime, in which case
    /// the token is used until it is rejected.
    renew_at: Option<Instant>,
    expires_at: Option<Instant>,
}

impl OAuth {
    /// Resolves relative paths against `directory`.
    pub fn resolve_paths(&mut self, directory: &Path) {
        self.client_id.resolve_path(directory);
        if let Some(secret) = &mut self.client_secret {
            secret.resolve_path(directory);
        }
        if let Some(file) = &mut self.refresh_token_file {
            *file = directory.join(&*file);
        }
    }
}

impl TokenProvider {
    /// Checks that the client's secrets are readable. `url` is the parsed `tokenUrl`. Every secret and
    /// token is registered in `secrets`.
    pub fn new(settings: OAuth, url: Url, secrets: Secrets) -> Result<Self, SecretError> {
        settings.client_id.read_value()?;
        let client_secret = settings.client_secret.as_ref();
        client_secret.map(Setting::read_value).transpose()?;
        let refresh_token = settings.refresh_token_file.as_deref();
        refresh_token.map(secret::read).transpose()?;
        Ok(Self {
            host: url.host_str().unwrap_or_default().to_owned(),
            endpoint: Arc::new(Endpoint::new(settings, url, secrets).into()),
            cache: Arc::default(),
        })
    }

    /// Returns a valid access token, requesting one with `client` if necessary. Cancel-safe.
    pub async fn access_token(&self, client: &Client) -> Result<String, TokenError> {
        let requests = {
            let cache = self.cache();
            if let Some(token) = cache.token.as_ref().filter(|it| is_unexpired(it.renew_at)) {
                return Ok(token.value.clone());
            }
            cache.requests
        };
        let mut endpoint = Arc::clone(&self.endpoint).lock_owned().await;
        {
            // If another caller's request finished while this one waited for the lock, return its result, even a
            // failure.
            let cache = self.cache();
            if cache.requests != requests
                && let Some(result) = &cache.last
            {
                return result.clone();
            }
        }
        // Run the request in its own task, so that it finishes even if the caller is cancelled. The response may
        // contain the only copy of a rotated refresh token.
        let this = self.clone();
        let client = client.clone();
        let request = tokio::spawn(async move {
            let started = Instant::now();
            let issued = endpoint.request(&client).await;
            let issued = issued.map_err(|it| this.error(it.reason, it.is_transient));
            this.cache().record(issued, started)
        });
        let result = request.await;
        result.unwrap_or_else(|error| Err(self.error(error.to_string(), true)))
    }

    /// Discards a token that a server rejected. A newer token stays cached.
    pub fn invalidate(&self, token: &str) {
        self.cache().token.take_if(|cached| cached.value == token);
    }

    fn error(&self, reason: String, is_transient: bool) -> TokenError {
        TokenError {
            host: self.host.clone(),
            reason,
            is_transient,
        }
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cache {
    fn record(
        &mut self,
        issued: Result<IssuedToken, TokenError>,
        started: Instant,
    ) -> Result<String, TokenError> {
        let still_valid = self.token.as_mut().filter(|it| is_unexpired(it.expires_at));
        let result = match (issued, still_valid) {
            (Ok(IssuedToken { token, lifetime }), _) => {
                let renew_after = lifetime.map(renewal_delay);
                self.token = Some(CachedToken {
                    value: token.clone(),
                    renew_at: renew_after.and_then(|it| started.checked_add(it)),
                    expires_at: lifetime.and_then(|it| started.checked_add(it)),
                });
                Ok(token)
            }
            (Err(error), Some(cached)) => {
                tracing::warn!(
                    "token renewal failed, so the cached token is used until it expires: {error}"
                );
                cached.renew_at = cached
                    .expires_at
                    .min(Some(Instant::now() + RENEWAL_RETRY_DELAY));
                Ok(cached.value.clone())
            }
            (Err(error), None) => Err(error),
        };
        self.requests += 1;
        self.last = Some(result.clone());
        result
    }
}

/// Returns how long a token with this lifetime is used before it is renewed.
pub fn renewal_delay(lifetime: Duration) -> Duration {
    lifetime.saturating_sub(RENEWAL_MARGIN).max(lifetime / 2)
}

fn is_unexpired(deadline: Option<Instant>) -> bool {
    deadline.is_none_or(|deadline| Instant::now() < deadline)
}
