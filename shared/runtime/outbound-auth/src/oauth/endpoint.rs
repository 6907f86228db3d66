//! Requests to a token endpoint.

use std::time::Duration;

use outbound::{
    address::PrivateAddressError,
    cause,
    secret::{SecretError, Setting},
};
use reqwest::{Client, StatusCode, Url};

use super::{
    OAuth,
    refresh::RefreshToken,
    request::{ClientAuthentication, Grant, Rejection, RequestError, TokenRequest, Tokens},
};
use crate::Secrets;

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

pub struct IssuedToken {
    pub token: String,
    pub lifetime: Option<Duration>,
}

pub struct Failure {
    pub reason: String,
    pub is_transient: bool,
}

type Response = Result<Tokens, Rejection>;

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
        if may_reject_client(&response) && self.settings.client_secret.is_some() {
            let other = match self.method {
                ClientAuthentication::Basic => ClientAuthentication::Body,
                ClientAuthentication::Body => ClientAuthentication::Basic,
            };
            let second = self.send(client, other, refresh_token).await?;
            if second.is_ok() {
                self.method = other;
            }
            if !may_reject_client(&second) {
                response = second;
            }
        }
        let rotated = match &response {
            Ok(tokens) => tokens.refresh_token.as_deref(),
            Err(rejection) => rejection.field("refresh_token"),
        };
        if let Some(rotated) = rotated {
            self.secrets.register(rotated);
            if let Some(stored) = &mut self.refresh_token
                && refresh_token != Some(rotated)
            {
                stored.replace(rotated);
            }
        }
        let tokens = response.map_err(|it| self.failure(&it))?;
        self.secrets.register(&tokens.access_token);
        Ok(IssuedToken {
            token: tokens.access_token,
            lifetime: tokens.lifetime,
        })
    }

    async fn send(
        &self,
        client: &Client,
        authentication: ClientAuthentication,
        refresh_token: Option<&str>,
    ) -> Result<Response, Failure> {
        let settings = &self.settings;
        let secret = settings.client_secret.as_ref().map(Setting::read_value);
        let secret = secret.transpose()?;
        if let Some(secret) = &secret {
            self.secrets.register(secret);
            // HTTP Basic contains the secret in this encoding.
            let encoded: String = form_urlencoded::byte_serialize(secret.as_bytes()).collect();
            self.secrets.register(&encoded);
        }
        if let Some(token) = refresh_token {
            self.secrets.register(token);
        }
        let request = TokenRequest {
            url: &self.url,
            client_id: &settings.client_id.read_value()?,
            client_secret: secret.as_deref(),
            authentication,
            grant: refresh_token.map_or(Grant::ClientCredentials, Grant::RefreshToken),
            scopes: &settings.scopes,
            parameters: &settings.parameters,
        };
        match request.send(client).await {
            Ok(tokens) => Ok(Ok(tokens)),
            Err(RequestError::Rejected(rejection)) => Ok(Err(rejection)),
            Err(RequestError::Http(error)) => Err(error.into()),
            Err(error @ (RequestError::TooLarge | RequestError::Invalid)) => Err(Failure {
                reason: format!("{error}: check `tokenUrl`"),
                is_transient: false,
            }),
        }
    }

    fn failure(&self, response: &Rejection) -> Failure {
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

/// Returns true if the other client authentication method might succeed.
fn may_reject_client(response: &Response) -> bool {
    response.as_ref().is_err_and(|it| {
        matches!(it.status.as_u16(), 200 | 400 | 401 | 403)
            && !matches!(it.field("error"), Some("invalid_grant" | "invalid_scope"))
    })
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
