//! One sign-in, from its link to the redirect that completes it.

use std::collections::BTreeMap;

use contracts::canonical::Digest;
use oauth2::{
    AuthUrl, ClientId, CsrfToken, PkceCodeChallenge, RedirectUrl, Scope, basic::BasicClient,
    url::form_urlencoded,
};
use serde::{Deserialize, Serialize};

use super::{
    Authorizer, LINK_LIFETIME,
    discovery::{Client, OFFLINE_ACCESS, Provider},
    http::quote,
    now_ms,
    token_endpoint::TokenEndpoint,
};
use crate::credentials_error::{Cause, CredentialsError};

/// Everything that is needed to complete a sign-in, in any process.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Attempt {
    /// A digest, so that the duration of a comparison reveals nothing.
    state: Digest,
    expires_at_ms: u64,
    issuer: Option<String>,
    /// Whether the redirect must specify the issuer (RFC 9207).
    requires_issuer: bool,
    pub verifier: String,
    pub redirect_uri: RedirectUrl,
    pub endpoint: TokenEndpoint,
    pub userinfo_url: Option<String>,
}

/// The parameters with which the authorization server redirected the browser.
pub struct Callback(BTreeMap<String, String>);

impl Callback {
    pub fn parse(query: &str) -> Self {
        let query = query.trim_start_matches('?');
        Self(
            form_urlencoded::parse(query.as_bytes())
                .into_owned()
                .collect(),
        )
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

impl Attempt {
    pub fn matches(&self, callback: &Callback) -> bool {
        let state = callback.get("state").map(|it| Digest::of(it.as_bytes()));
        state == Some(self.state) && now_ms() < self.expires_at_ms
    }

    pub(super) fn code<'a>(&self, callback: &'a Callback) -> Result<&'a str, CredentialsError> {
        let is_from_issuer = match (callback.get("iss"), &self.issuer) {
            (Some(stated), Some(expected)) => stated == expected,
            (Some(_), None) => true,
            (None, _) => !self.requires_issuer,
        };
        if !is_from_issuer {
            return Err(Cause::Permanent.error(
                "the redirect is not from the expected authorization server: sign in again",
            ));
        }
        if let Some(error) = callback.get("error") {
            let details: Vec<_> = [error]
                .into_iter()
                .chain(callback.get("error_description"))
                .collect();
            return Err(Cause::Permanent.error(format!(
                "the sign-in was not completed ({})",
                quote(&details.join(": "))
            )));
        }
        callback.get("code").ok_or_else(|| {
            Cause::Permanent.error("the redirect has no authorization code: sign in again")
        })
    }
}

impl Authorizer {
    /// Returns the sign-in link.
    pub fn begin(
        &self,
        provider: &Provider,
        client: Client,
        redirect_uri: &str,
    ) -> Result<(String, Attempt), CredentialsError> {
        let redirect_uri = RedirectUrl::new(redirect_uri.to_owned());
        let redirect_uri = redirect_uri
            .map_err(|it| Cause::Permanent.error(format!("invalid redirect URI: {it}")))?;
        let page = self
            .http
            .parse_url(&provider.metadata.authorization_endpoint)?;
        let oauth = BasicClient::new(ClientId::new(client.id.clone()))
            .set_auth_uri(AuthUrl::from_url(page))
            .set_redirect_uri(redirect_uri.clone());
        let mut parameters = BTreeMap::new();
        if let Some(resource) = &provider.resource {
            parameters.insert("resource".to_owned(), resource.clone());
        }
        if provider.scopes.iter().any(|it| it == OFFLINE_ACCESS) {
            // Otherwise, OpenID Connect requires the issuer to ignore that scope.
            parameters.insert("prompt".to_owned(), "consent".to_owned());
        }
        let offline = provider.offline_parameters().iter();
        parameters.extend(offline.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        parameters.extend(self.settings.parameters.clone());
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let mut request = oauth
            .authorize_url(CsrfToken::new_random)
            .set_pkce_challenge(challenge)
            .add_scopes(provider.scopes.iter().cloned().map(Scope::new));
        for (name, value) in parameters.into_iter().filter(|it| !it.1.is_empty()) {
            request = request.add_extra_param(name, value);
        }
        let (link, state) = request.url();
        let attempt = Attempt {
            state: Digest::of(state.secret().as_bytes()),
            expires_at_ms: now_ms() + crate::milliseconds(LINK_LIFETIME),
            issuer: provider.metadata.issuer.clone(),
            requires_issuer: provider
                .field("authorization_response_iss_parameter_supported")
                .as_bool()
                == Some(true),
            verifier: verifier.into_secret(),
            redirect_uri,
            endpoint: TokenEndpoint::new(provider, client),
            userinfo_url: provider
                .field("userinfo_endpoint")
                .as_str()
                .map(str::to_owned),
        };
        Ok((link.into(), attempt))
    }
}
