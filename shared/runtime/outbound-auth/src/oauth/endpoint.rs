//! Requests to a token endpoint.

use std::time::Duration;

use outbound::{address::PrivateAddressError, cause, secret::SecretError};
use reqwest::{
    Client, StatusCode, Url,
    header::{ACCEPT, CONTENT_TYPE},
};
use serde_json::Value;

use super::{OAuth, refresh::RefreshToken};
use crate::Secrets;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The maximum size of a token response. Real ones are a few kilobytes, even with several JWTs.
const RESPONSE_BYTES_MAX: usize = 256 * 1024;

/// The maximum length of a server's error description in a message.
const DESCRIPTION_CHARS_MAX: usize = 400;

pub struct Endpoint {
    settings: OAuth,
    url: Url,
    secrets: Secrets,
    refresh_token: Option<RefreshToken>,
    /// The client authentication method that last succeeded. It is tried first.
    method: ClientAuthentication,
}

/// Where the client secret is sent. Servers must support HTTP Basic, but many accept only the body.
#[derive(Clone, Copy, PartialEq)]
enum ClientAuthentication {
    Basic,
    Body,
}

pub struct IssuedToken {
    pub token: String,
    pub lifetime: Option<Duration>,
}

pub struct Failure {
    pub reason: String,
    pub is_transient: bool,
}

struct Response {
    status: StatusCode,
    /// `Null` if the body is not JSON.
    body: Value,
}

impl Endpoint {
    pub fn new(settings: OAuth, url: Url, secrets: Secrets) -> Self {
        Self {
            refresh_token: settings.refresh_token_file.clone().map(RefreshToken::new),
            settings,
            url,
            secrets,
            method: ClientAuthentication::Basic,
        }
    }

    pub async fn request(&mut self, client: &Client) -> Result<IssuedToken, Failure> {
        let (_lock, refresh_token) = match &mut self.refresh_token {
            Some(stored) => (stored.lock().await, Some(stored.current()?)),
            None => (None, None),
        };
        let refresh_token = refresh_token.as_deref();
        let mut response = self.send(client, self.method, refresh_token).await?;
        if response.may_reject_client() && self.settings.client_secret.is_some() {
            let other = match self.method {
                ClientAuthentication::Basic => ClientAuthentication::Body,
                ClientAuthentication::Body => ClientAuthentication::Basic,
            };
            let second = self.send(client, other, refresh_token).await?;
            if second.field("access_token").is_some() {
                self.method = other;
            }
            if !second.may_reject_client() {
                response = second;
            }
        }
        if let Some(rotated) = response.field("refresh_token") {
            self.secrets.register(rotated);
            if let Some(stored) = &mut self.refresh_token
                && refresh_token != Some(rotated)
            {
                stored.replace(rotated);
            }
        }
        let Some(token) = response.field("access_token") else {
            return Err(self.failure(&response));
        };
        self.secrets.register(token);
        // Some servers send the lifetime as a string.
        let number = response.body.get("expires_in").and_then(Value::as_f64);
        let seconds = number.or_else(|| response.field("expires_in")?.parse().ok());
        let lifetime = seconds.and_then(|it| Duration::try_from_secs_f64(it).ok());
        Ok(IssuedToken {
            token: token.to_owned(),
            lifetime: lifetime.filter(|it| !it.is_zero()),
        })
    }

    async fn send(
        &self,
        client: &Client,
        method: ClientAuthentication,
        refresh_token: Option<&str>,
    ) -> Result<Response, Failure> {
        let settings = &self.settings;
        let mut request = client.post(self.url.clone()).timeout(REQUEST_TIMEOUT);
        let mut form = settings.parameters.clone();
        let mut set = |name: &str, value: &str| drop(form.insert(name.into(), value.into()));
        if let Some(token) = refresh_token {
            self.secrets.register(token);
            set("grant_type", "refresh_token");
            set("refresh_token", token);
        } else {
            set("grant_type", "client_credentials");
        }
        if !settings.scopes.is_empty() {
            set("scope", &settings.scopes.join(" "));
        }
        let id = settings.client_id.read_value()?;
        if let Some(secret) = &settings.client_secret {
            let secret = secret.read_value()?;
            self.secrets.register(&secret);
            if method == ClientAuthentication::Basic {
                // RFC 6749, section 2.3.1, requires form-encoding the ID and secret before using them in HTTP
                // Basic.
                let [id, secret]: [String; 2] =
                    [id, secret].map(|it| form_urlencoded::byte_serialize(it.as_bytes()).collect());
                self.secrets.register(&secret);
                request = request.basic_auth(id, Some(secret));
            } else {
                set("client_id", &id);
                set("client_secret", &secret);
            }
        } else {
            set("client_id", &id);
        }
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(form)
            .finish();
        let request = request
            .header(ACCEPT, "application/json")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut response = request.body(form).send().await?;
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > RESPONSE_BYTES_MAX {
                return Err(Failure {
                    reason: format!(
                        "the response exceeds {RESPONSE_BYTES_MAX} bytes: check `tokenUrl`"
                    ),
                    is_transient: false,
                });
            }
        }
        Ok(Response {
            status: response.status(),
            body: serde_json::from_slice(&bytes).unwrap_or_default(),
        })
    }

    fn failure(&self, response: &Response) -> Failure {
        let status = response.status;
        let details = ["error", "error_description", "message"].map(|name| response.field(name));
        let details = details.into_iter().flatten().collect::<Vec<_>>().join(": ");
        let details = self.secrets.mask(&details).replace(char::is_control, " ");
        let details: String = details.chars().take(DESCRIPTION_CHARS_MAX).collect();
        let is_transient = status.is_server_error()
            || [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT].contains(&status);
        let fix = match response.field("error") {
            _ if is_transient => "",
            Some("invalid_grant") if self.refresh_token.is_some() => {
                ": write a new refresh token to `refreshTokenFile`"
            }
            Some("invalid_scope") => ": check `scopes`",
            Some(_) => ": check `clientId` and `clientSecret`",
            None => ": check `tokenUrl`",
        };
        let reason = if details.is_empty() {
            format!("the server returned {status} without an access token{fix}")
        } else {
            format!("the server returned {status} ({details}){fix}")
        };
        Failure {
            reason,
            is_transient,
        }
    }
}

impl Response {
    fn field(&self, name: &str) -> Option<&str> {
        let value = self.body.get(name)?.as_str();
        value.filter(|value| !value.is_empty())
    }

    /// Returns true if the other client authentication method might succeed.
    fn may_reject_client(&self) -> bool {
        matches!(self.status.as_u16(), 200 | 400 | 401 | 403)
            && self.field("access_token").is_none()
            && !matches!(self.field("error"), Some("invalid_grant" | "invalid_scope"))
    }
}

impl From<SecretError> for Failure {
    fn from(error: SecretError) -> Self {
        // Treat this as transient, because a secret file can be missing briefly while it is rotated.
        Self {
            reason: error.to_string(),
            is_transient: true,
        }
    }
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        Self {
            reason: cause(&error),
            is_transient: !PrivateAddressError::is_cause_of(&error),
        }
    }
}
