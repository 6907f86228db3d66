//! One request to a token endpoint. The `oauth2` crate builds it, but requires responses that follow RFC 6749, which many
//! servers do not send.

use std::{borrow::Cow, collections::BTreeMap, pin::Pin, time::Duration};

use oauth2::{
    AsyncHttpClient, AuthType, AuthorizationCode, ClientId, ClientSecret, EndpointNotSet,
    ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeVerifier, RedirectUrl, RefreshToken,
    RequestTokenError, Scope, StandardRevocableToken, StandardTokenResponse, TokenResponse as _,
    TokenUrl,
    basic::{
        BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
        BasicTokenType,
    },
};
use reqwest::{Client, StatusCode, Url};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(15);

/// The maximum size of a token response. Real ones are a few kilobytes, even with several JWTs.
const RESPONSE_BYTES_MAX: usize = 256 * 1024;

/// A client that uses only the token endpoint.
pub type OAuthClient<Response, HasTokenUrl = EndpointNotSet> = oauth2::Client<
    BasicErrorResponse,
    Response,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasTokenUrl,
>;

type Response = StandardTokenResponse<IdToken, BasicTokenType>;

#[derive(Debug, Serialize, Deserialize)]
struct IdToken {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdToken {}

pub struct TokenRequest<'a> {
    pub url: &'a Url,
    pub client_id: &'a str,
    pub client_secret: Option<&'a str>,
    pub authentication: ClientAuthentication,
    pub grant: Grant<'a>,
    /// A code has the scopes of its authorization request instead.
    pub scopes: &'a [String],
    /// They cannot replace the request's own parameters.
    pub parameters: &'a BTreeMap<String, String>,
}

/// Where the client secret is sent. Servers must support HTTP Basic, but many accept only the body.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClientAuthentication {
    Basic,
    Body,
}

#[derive(Clone, Copy)]
pub enum Grant<'a> {
    ClientCredentials,
    RefreshToken(&'a str),
    Code {
        code: &'a str,
        verifier: &'a str,
        redirect_uri: &'a RedirectUrl,
    },
}

pub struct Tokens {
    pub access_token: String,
    pub lifetime: Option<Duration>,
    pub refresh_token: Option<String>,
    pub id_token: Option<String>,
}

/// A response without an access token. It may quote the request's secrets.
pub struct Rejection {
    pub status: StatusCode,
    /// `Null` if the body is not JSON.
    body: Value,
}

#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("the server returned {} without an access token", .0.status)]
    Rejected(Rejection),
    #[error(transparent)]
    Http(#[from] reqwest::Error),
    #[error("the response exceeds {RESPONSE_BYTES_MAX} bytes")]
    TooLarge,
    #[error("the URL is invalid")]
    Invalid,
}

struct Transport<'a>(&'a Client);

impl TokenRequest<'_> {
    pub async fn send(&self, http: &Client) -> Result<Tokens, RequestError> {
        let mut client = OAuthClient::<Response>::new(ClientId::new(self.client_id.to_owned()))
            .set_token_uri(TokenUrl::from_url(self.url.clone()));
        if let Some(secret) = self.client_secret {
            client = client.set_client_secret(ClientSecret::new(secret.to_owned()));
        }
        if self.authentication == ClientAuthentication::Body {
            client = client.set_auth_type(AuthType::RequestBody);
        }
        let transport = Transport(http);
        let scopes = self.scopes.iter().cloned().map(Scope::new);
        let parameters = self.parameters.iter().filter(|it| !self.sets(it.0));
        let response = match self.grant {
            Grant::ClientCredentials => {
                let mut request = client.exchange_client_credentials().add_scopes(scopes);
                for (name, value) in parameters {
                    request = request.add_extra_param(name, value);
                }
                request.request_async(&transport).await
            }
            Grant::RefreshToken(token) => {
                let token = RefreshToken::new(token.to_owned());
                let mut request = client.exchange_refresh_token(&token).add_scopes(scopes);
                for (name, value) in parameters {
                    request = request.add_extra_param(name, value);
                }
                request.request_async(&transport).await
            }
            Grant::Code {
                code,
                verifier,
                redirect_uri,
            } => {
                let request = client
                    .exchange_code(AuthorizationCode::new(code.to_owned()))
                    .set_pkce_verifier(PkceCodeVerifier::new(verifier.to_owned()))
                    .set_redirect_uri(Cow::Borrowed(redirect_uri));
                request.request_async(&transport).await
            }
        };
        match response {
            Ok(response) => Ok(Tokens {
                access_token: response.access_token().secret().clone(),
                lifetime: response.expires_in(),
                refresh_token: response.refresh_token().map(|it| it.secret().clone()),
                id_token: response.extra_fields().id_token.clone(),
            }),
            Err(RequestTokenError::Request(error)) => Err(error),
            // The transport returns only standard responses, so the request could not be built.
            Err(_) => Err(RequestError::Invalid),
        }
    }

    fn sets(&self, parameter: &str) -> bool {
        let is_in_body = self.authentication == ClientAuthentication::Body;
        match parameter {
            "grant_type" => true,
            "refresh_token" => matches!(self.grant, Grant::RefreshToken(_)),
            "scope" => !self.scopes.is_empty(),
            "client_id" => is_in_body || self.client_secret.is_none(),
            "client_secret" => is_in_body && self.client_secret.is_some(),
            _ => false,
        }
    }
}

impl<'c> AsyncHttpClient<'c> for Transport<'_> {
    type Error = RequestError;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, RequestError>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let mut request = reqwest::Request::try_from(request)?;
            *request.timeout_mut() = Some(TIMEOUT);
            let mut response = self.0.execute(request).await?;
            let mut bytes = Vec::new();
            while let Some(chunk) = response.chunk().await? {
                bytes.extend_from_slice(&chunk);
                if bytes.len() > RESPONSE_BYTES_MAX {
                    return Err(RequestError::TooLarge);
                }
            }
            let body = serde_json::from_slice(&bytes).unwrap_or_default();
            let status = response.status();
            standardize(&body).ok_or(RequestError::Rejected(Rejection { status, body }))
        })
    }
}

/// Returns the standard form of a response that has an access token. Some servers report errors with the status 200, and
/// others send the lifetime as a string or a fraction.
pub fn standardize(body: &Value) -> Option<HttpResponse> {
    let text = |name| text_field(body, name);
    let number = body.get("expires_in").and_then(Value::as_f64);
    let seconds = number.or_else(|| text("expires_in")?.parse().ok());
    let lifetime = seconds.and_then(|it| Duration::try_from_secs_f64(it.ceil()).ok());
    let standard = json!({
        "access_token": text("access_token")?,
        "token_type": "bearer",
        "expires_in": lifetime.map(|it| it.as_secs()).filter(|it| *it > 0),
        "refresh_token": text("refresh_token"),
        "id_token": text("id_token"),
    });
    Some(HttpResponse::new(standard.to_string().into_bytes()))
}

fn text_field<'a>(body: &'a Value, name: &str) -> Option<&'a str> {
    body.get(name)?.as_str().filter(|it| !it.is_empty())
}

impl Rejection {
    pub fn field(&self, name: &str) -> Option<&str> {
        text_field(&self.body, name)
    }
}

impl std::fmt::Debug for Rejection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.status.fmt(f)
    }
}
