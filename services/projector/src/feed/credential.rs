//! The credential that a feed was opened with. The feed ends when the credential is revoked.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use auth::principals::{CREDENTIAL_HEADERS, Principal};
use axum::http::HeaderMap;
use edge::http::admission::Authenticator;
use host::mutex::lock;
use tokio::time::Instant;

use crate::query_context::Api;

/// The interval between checks on an idle feed. Such a feed ends at most this long after its credential is revoked.
pub const CHECK_EVERY: Duration = Duration::from_secs(5);

/// How long a successful credential check is cached. A change to the principals files can take this long to be
/// noticed. Each check verifies a signature, which is too expensive to do for every event.
const CHECK_TTL: Duration = Duration::from_secs(1);

pub struct Credential {
    authenticator: Arc<Authenticator>,
    principal: Principal,
    headers: HeaderMap,
    validated_at: Mutex<Instant>,
}

impl Credential {
    pub fn of(api: &Api, principal: &Principal, headers: &HeaderMap) -> Self {
        let credential_headers = CREDENTIAL_HEADERS
            .into_iter()
            .filter_map(|name| headers.get(&name).cloned().map(|value| (name, value)));
        Self {
            authenticator: Arc::clone(&api.authenticator),
            principal: principal.clone(),
            headers: credential_headers.collect(),
            validated_at: Mutex::new(Instant::now()),
        }
    }

    /// Returns whether the credential still identifies the same principal with the same grants.
    pub async fn is_valid(&self) -> bool {
        if lock(&self.validated_at).elapsed() < CHECK_TTL {
            return true;
        }
        let authenticated = self.authenticator.authenticate(&self.headers).await;
        let is_unchanged = authenticated.as_ref() == Ok(&self.principal);
        if is_unchanged {
            *lock(&self.validated_at) = Instant::now();
        }
        is_unchanged
    }
}
