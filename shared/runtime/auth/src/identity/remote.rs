//! A provider's keys, fetched from a URL. The URL is either configured or read from the provider's discovery
//! document (`OpenID` Connect Discovery).
//!
//! A token signed with an unknown key triggers a fetch, but fetches are rate-limited regardless of the number of
//! such tokens. If a fetch fails, the cached keys are kept, and a token that they cannot verify gets a transient
//! error instead of being reported as invalid.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use journal::format_error_chain;
use serde_json::Value;
use tokio::{sync::Mutex as AsyncMutex, time::Instant};

use super::{
    document::{Provider, discovery_url, is_fetchable},
    fetch::{FetchError, Fetcher},
    key_set_error::KeySetError,
    keys::{JwksParseError, Keys, log_loaded_keys},
    token::Token,
    token_error::InvalidToken,
};

/// While fetches fail, cached keys remain usable until they are this many times older than `age_max`.
const STALE_AGE_FACTOR: u32 = 6;

pub struct RemoteKeySet {
    issuer: String,
    /// The URL of the key set, or of the discovery document.
    url: String,
    is_discovered: bool,
    fetcher: Fetcher,
    refetch_after: Duration,
    age_max: Duration,
    state: Mutex<State>,
    /// A lock that allows only one fetch at a time.
    fetch_lock: Arc<AsyncMutex<()>>,
}

#[derive(Default)]
struct State {
    keys: Option<Arc<Keys>>,
    fetched_at: Option<Instant>,
    attempted_at: Option<Instant>,
    /// Whether the most recent fetch failed.
    last_fetch_failed: bool,
}

#[derive(Debug, thiserror::Error)]
enum KeysError {
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error("the response is not a valid key set")]
    Unreadable(#[from] JwksParseError),
}

impl RemoteKeySet {
    pub fn open(provider: &Provider) -> Result<Self, KeySetError> {
        let keys = &provider.keys;
        let url = keys.url.clone();
        let is_discovered = url.is_none();
        let url = url.unwrap_or_else(|| discovery_url(&provider.issuer));
        Ok(Self {
            issuer: provider.issuer.clone(),
            is_discovered,
            fetcher: Fetcher::open(&url, keys.ca_file.as_deref())?,
            url,
            refetch_after: Duration::from_secs(keys.refetch_seconds.into()),
            age_max: Duration::from_secs(keys.max_age_seconds.into()),
            state: Mutex::default(),
            fetch_lock: Arc::default(),
        })
    }

    pub async fn verify(self: &Arc<Self>, token: &Token<'_>) -> Result<(), InvalidToken> {
        let id = token.header.key_id.as_deref();
        let keys = self.keys_for(id).await?;
        let result = keys.verify(token);
        if result.is_ok() || id.is_some() {
            return result;
        }
        // The token has no key ID, so it may be signed with a key that is not cached yet.
        match self.newer_than(&keys).await {
            Some(newer) => newer.verify(token),
            None if self.state().last_fetch_failed => Err(self.unavailable_error()),
            None => result,
        }
    }

    /// Returns the keys, fetching them again if they are stale or do not include `id`, at most once per
    /// `refetch_after`.
    ///
    /// A withdrawn key is therefore rejected once the cache expires. While the provider is unreachable, stale keys
    /// stay in use for a limited time. See [`STALE_AGE_FACTOR`].
    async fn keys_for(self: &Arc<Self>, id: Option<&str>) -> Result<Arc<Keys>, InvalidToken> {
        let cached = self.cached_within(self.age_max);
        if let Some(keys) = cached.filter(|keys| keys.contains(id)) {
            return Ok(keys);
        }
        self.refresh().await;
        let stale_age_max = self.age_max * STALE_AGE_FACTOR;
        let fetch_failed = self.state().last_fetch_failed;
        self.cached_within(stale_age_max)
            .filter(|keys| keys.contains(id) || !fetch_failed)
            .ok_or_else(|| self.unavailable_error())
    }

    /// Returns the error for a token that cannot be verified until the next fetch.
    fn unavailable_error(&self) -> InvalidToken {
        let since_attempt = self.state().attempted_at.map(|at| at.elapsed());
        let since_attempt = since_attempt.unwrap_or_default();
        let remaining = self.refetch_after.saturating_sub(since_attempt);
        // Round up, because an earlier retry would not trigger a fetch.
        let seconds = remaining.as_millis().div_ceil(1000).max(1);
        InvalidToken::KeysUnavailable {
            retry_after_seconds: u32::try_from(seconds).unwrap_or(u32::MAX),
        }
    }

    /// Returns a newer key set than `keys`, if a fetch is due and succeeds.
    async fn newer_than(self: &Arc<Self>, keys: &Arc<Keys>) -> Option<Arc<Keys>> {
        self.refresh().await;
        let newer = self.state().keys.clone();
        newer.filter(|newer| !Arc::ptr_eq(newer, keys))
    }

    fn cached_within(&self, age: Duration) -> Option<Arc<Keys>> {
        let state = self.state();
        let is_fresh = state.fetched_at.is_some_and(|at| at.elapsed() < age);
        if is_fresh { state.keys.clone() } else { None }
    }

    /// Fetches the keys, or waits for a fetch that is already running. The fetch continues if the caller is
    /// cancelled.
    pub async fn refresh(self: &Arc<Self>) {
        let Ok(guard) = Arc::clone(&self.fetch_lock).try_lock_owned() else {
            drop(self.fetch_lock.lock().await);
            return;
        };
        if !self.is_due() {
            return;
        }
        let this = Arc::clone(self);
        let fetching = tokio::spawn(async move {
            this.fetch_and_store().await;
            drop(guard);
        });
        let _ = fetching.await;
    }

    fn is_due(&self) -> bool {
        let mut state = self.state();
        let is_due = state
            .attempted_at
            .is_none_or(|at| at.elapsed() >= self.refetch_after);
        if is_due {
            state.attempted_at = Some(Instant::now());
        }
        is_due
    }

    async fn fetch_and_store(&self) {
        let fetched = self.fetch().await;
        let mut state = self.state();
        state.last_fetch_failed = fetched.is_err();
        match fetched {
            Ok(keys) => {
                log_loaded_keys(&keys, &self.url);
                state.keys = Some(Arc::new(keys));
                state.fetched_at = Some(Instant::now());
            }
            Err(error) => tracing::error!(
                from = self.url,
                "cannot fetch a provider's keys; keeping any cached keys: {}",
                format_error_chain(&error)
            ),
        }
    }

    async fn fetch(&self) -> Result<Keys, KeysError> {
        let url = if self.is_discovered {
            &self.discover().await?
        } else {
            &self.url
        };
        Ok(Keys::parse(&self.fetcher.get(url).await?)?)
    }

    /// Reads the key set URL from the provider's discovery document.
    async fn discover(&self) -> Result<String, FetchError> {
        let metadata = self.fetcher.discovery_document(&self.issuer).await?;
        let keys = metadata.get("jwks_uri").and_then(Value::as_str);
        let keys = keys.filter(|url| is_fetchable(url)).map(str::to_owned);
        keys.ok_or(FetchError::MissingMetadata(
            "a usable key set URL (`jwks_uri`): set `keys.url`",
        ))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // A panic cannot leave this state partially updated, so a poisoned lock is safe to use.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
