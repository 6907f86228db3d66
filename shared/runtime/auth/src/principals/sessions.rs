//! Signed-in browser sessions. The cookie contains either a local token or the encrypted claims
//! of a user authenticated by an identity provider.

use axum::http::{HeaderMap, header::AUTHORIZATION};
use contracts::time::Timestamp;

use super::{Principal, Principals, Unauthenticated, token_hash};
use crate::{cookie, identity::session_claims::Session, seal::Purpose};

impl Principals {
    /// Decrypts the session cookie, unless the request has an `Authorization` header, which takes precedence.
    pub(super) fn decrypt_session(&self, headers: &HeaderMap) -> Option<Session> {
        let seal = self.seal.as_ref()?;
        let uses_cookie = !headers.contains_key(AUTHORIZATION);
        let text = uses_cookie.then(|| cookie::token(headers))??;
        seal.open(Purpose::Session, &text)
    }

    /// Returns the principal of a decrypted session.
    pub async fn resume(
        &self,
        session: &Session,
        now: Timestamp,
    ) -> Result<Principal, Unauthenticated> {
        let providers = self.providers.as_ref().ok_or(Unauthenticated::Unknown)?;
        self.admit_signed(providers, providers.resume_session(session, now))
            .await
    }

    /// Returns the session cookie value for a valid token: the encrypted claims if it is a signed token and a
    /// session key is configured, and otherwise the token itself.
    pub async fn create_session(
        &self,
        token: &str,
        now: Timestamp,
        random: [u8; 32],
    ) -> Result<String, Unauthenticated> {
        let is_local = self.roster().await?.by_token(&token_hash(token)).is_ok();
        if is_local {
            return Ok(token.to_owned());
        }
        let Some(seal) = &self.seal else {
            return Ok(token.to_owned());
        };
        let Some(providers) = &self.providers else {
            return Ok(token.to_owned());
        };
        let session = providers.create_session(token, now).await;
        let session = session.map_err(Unauthenticated::Invalid)?;
        let sealed = seal.seal(Purpose::Session, &session, random);
        Ok(sealed.unwrap_or_else(|| token.to_owned()))
    }
}
