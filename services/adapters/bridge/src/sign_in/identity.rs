//! The account to which a grant belongs.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use contracts::{canonical::Digest, connection::ACCOUNT_CHARS_MAX};
use reqwest::header::AUTHORIZATION;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Authorizer,
    attempt::Attempt,
    http::{request, with_body},
};

#[derive(Clone, Serialize, Deserialize)]
pub struct Identity {
    pub subject: String,
    /// It contains the subject, because an issuer may give one email address or user name to several accounts.
    pub name: String,
}

impl Identity {
    fn of(claims: &Value) -> Option<Self> {
        let text = |name: &str| claims.get(name)?.as_str().filter(|it| !it.is_empty());
        let subject = text("sub")?;
        let readable = text("email").or_else(|| text("preferred_username"));
        let readable = readable
            .filter(|it| *it != subject)
            .map(|it| format!("{it} ({subject})"));
        let is_valid =
            |it: &String| it.chars().count() <= ACCOUNT_CHARS_MAX && !it.contains(char::is_control);
        let name = readable
            .into_iter()
            .chain([subject.to_owned()])
            .find(is_valid);
        Some(Self {
            subject: subject.to_owned(),
            name: name.unwrap_or_else(|| Digest::of(subject.as_bytes()).to_string()),
        })
    }

    /// The token came directly from the token endpoint, so its signature needs no check (OpenID Connect Core, 3.1.3.7).
    fn of_id_token(token: &str, client_id: &str) -> Option<Self> {
        let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
        let claims: Value = serde_json::from_slice(&payload).ok()?;
        let audience = claims.get("aud")?;
        let mut audiences = audience.as_array().into_iter().flatten().chain([audience]);
        if !audiences.any(|it| it == client_id) {
            return None;
        }
        Self::of(&claims)
    }
}

impl Authorizer {
    /// Returns `None` if the issuer does not state the account.
    pub(super) async fn identify(
        &self,
        attempt: &Attempt,
        id_token: Option<&str>,
        access_token: &str,
    ) -> Option<Identity> {
        let stated = id_token.and_then(|it| Identity::of_id_token(it, &attempt.endpoint.client.id));
        if stated.as_ref().is_some_and(|it| it.name != it.subject) {
            return stated;
        }
        let fetched = self.userinfo(attempt, access_token).await;
        let fetched = fetched.filter(|it| {
            stated
                .as_ref()
                .is_none_or(|stated| stated.subject == it.subject)
        });
        fetched.or(stated)
    }

    async fn userinfo(&self, attempt: &Attempt, access_token: &str) -> Option<Identity> {
        let get = request("GET", attempt.userinfo_url.as_ref()?)
            .header(AUTHORIZATION, format!("Bearer {access_token}"));
        let get = with_body(get, "").ok()?;
        let response = self.http.send(get).await.ok()?;
        Identity::of(&serde_json::from_slice(response.body()).ok()?)
    }
}
