//! An authorization request. Its errors are shown to the user, because redirecting them to a client that anyone can
//! register would be an open redirect.

use auth::resource::path_below;
use axum::{
    extract::Query,
    http::{HeaderMap, Uri},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use contracts::canonical::Digest;
use edge::http::mcp::address::{Address, PATH};
use serde::{Deserialize, Serialize};
use url::Url;

use super::{
    error::{ErrorCode, OAuthError},
    registration::Client,
};

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuthorizationRequest {
    pub client: Client,
    pub client_id: Digest,
    pub redirect_uri: Url,
    /// The hash of the PKCE code verifier.
    pub challenge: Digest,
    /// Present if the client requests only the endpoint of this skill.
    pub skill: Option<String>,
    state: Option<String>,
    issuer: String,
}

#[derive(Deserialize)]
struct Parameters {
    response_type: String,
    client_id: String,
    redirect_uri: Option<String>,
    code_challenge: String,
    code_challenge_method: String,
    resource: Option<String>,
    state: Option<String>,
}

impl AuthorizationRequest {
    pub async fn parse(
        address: &Address,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> Result<Self, OAuthError> {
        let Query(parameters) = Query::<Parameters>::try_from_uri(uri)
            .map_err(|error| ErrorCode::InvalidRequest.because(outbound::root_cause(&error)))?;
        if parameters.response_type != "code" || parameters.code_challenge_method != "S256" {
            return Err(ErrorCode::InvalidRequest.because(
                "the client must send `response_type=code` and `code_challenge_method=S256`",
            ));
        }
        let challenge = URL_SAFE_NO_PAD
            .decode(&parameters.code_challenge)
            .unwrap_or_default();
        let challenge = <[u8; 32]>::try_from(challenge).map_err(|_| {
            ErrorCode::InvalidRequest.because("`code_challenge` is not a SHA-256 hash in base64url")
        })?;
        let issuer = address.console(headers);
        let skill = match &parameters.resource {
            Some(resource) => requested_skill(&issuer, resource)?,
            None => None,
        };
        let client = Client::resolve(&parameters.client_id).await?;
        Ok(Self {
            redirect_uri: client.redirect_uri(parameters.redirect_uri.as_deref())?,
            client,
            client_id: Digest::of(parameters.client_id.as_bytes()),
            challenge: Digest::from_bytes(challenge),
            skill,
            state: parameters.state,
            issuer,
        })
    }

    /// Returns the URL that delivers a `code` or an `error` to the client.
    pub fn response(&self, name: &str, value: &str) -> String {
        let mut url = self.redirect_uri.clone();
        url.query_pairs_mut()
            .append_pair(name, value)
            .extend_pairs(self.state.iter().map(|state| ("state", state)))
            .append_pair("iss", &self.issuer);
        url.into()
    }

    /// Returns who receives the response: a host, or the scheme of an application.
    pub fn destination(&self) -> String {
        match self.redirect_uri.scheme() {
            "http" | "https" => self.redirect_uri.authority().to_owned(),
            scheme => format!("{scheme}:"),
        }
    }
}

/// Returns the skill that a resource indicator is limited to. The server's own URL stands for all endpoints.
pub fn requested_skill(issuer: &str, resource: &str) -> Result<Option<String>, OAuthError> {
    let endpoint = format!("{issuer}{PATH}");
    let path = path_below(&endpoint, resource)
        .or_else(|| path_below(issuer, resource).filter(String::is_empty));
    let path = path.ok_or_else(|| {
        ErrorCode::InvalidTarget.because(format!(
            "`resource` is not this server's MCP endpoint: connect to {endpoint}"
        ))
    })?;
    Ok((!path.is_empty()).then_some(path))
}
