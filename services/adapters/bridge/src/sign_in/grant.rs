//! The tokens of one sign-in, and the requests that obtain, refresh, exchange and revoke them.

use std::{borrow::Cow, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use oauth2::{
    AsyncHttpClient as _, AuthType, AuthorizationCode, ClientId, ClientSecret, EndpointSet,
    HttpRequest, PkceCodeVerifier, RefreshToken, RequestTokenError, TokenResponse as _, TokenUrl,
    basic::BasicErrorResponse, url::form_urlencoded,
};
use outbound_auth::{
    Secrets,
    oauth::{renewal_delay, request::OAuthClient},
};
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE};
use rmcp::transport::auth::OAuthTokenResponse;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Authorizer,
    attempt::{Attempt, Callback},
    http::{request, with_body},
    identity::Identity,
    now_ms,
    token_endpoint::TokenEndpoint,
    token_response::TokenTransport,
};
use crate::{
    credentials_error::{Cause, CredentialsError},
    file::Exchange,
};

const TOKEN_EXCHANGE: &str = "urn:ietf:params:oauth:grant-type:token-exchange";
const ACCESS_TOKEN_TYPE: &str = "urn:ietf:params:oauth:token-type:access_token";
const INVALID_RESPONSE: &str = "the token endpoint returned an invalid response";

/// The delay before a failed renewal is retried while the token is still valid.
const RENEWAL_RETRY_MS: u64 = 5000;

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    endpoint: TokenEndpoint,
    refresh_token: Option<String>,
    pub access: Token,
    /// The result of the last token exchange.
    pub exchanged: Option<Token>,
    pub identity: Option<Identity>,
}

/// An access token. If its lifetime is unknown, it is used until it is rejected.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    pub value: String,
    renew_at_ms: Option<u64>,
    expires_at_ms: Option<u64>,
}

impl Grant {
    /// Returns whether revoking one could revoke the other. Many issuers have one grant for each client and account.
    pub fn may_be_same_as(&self, other: &Self) -> bool {
        let is_other_account = matches!((&self.identity, &other.identity), (Some(one), Some(other)) if one.subject != other.subject);
        self.endpoint.url == other.endpoint.url
            && self.endpoint.client.id == other.endpoint.client.id
            && !is_other_account
    }
}

impl Token {
    fn of(response: &OAuthTokenResponse) -> Self {
        let after = |delay: Duration| now_ms().saturating_add(crate::milliseconds(delay));
        Self {
            value: response.access_token().secret().clone(),
            renew_at_ms: response.expires_in().map(renewal_delay).map(after),
            expires_at_ms: response.expires_in().map(after),
        }
    }

    pub fn is_due(&self) -> bool {
        self.renew_at_ms.is_some_and(|it| it <= now_ms())
    }

    pub fn is_expired(&self) -> bool {
        self.expires_at_ms.is_some_and(|it| it <= now_ms())
    }

    pub fn postpone_renewal(&mut self) {
        self.renew_at_ms = self.expires_at_ms.min(Some(now_ms() + RENEWAL_RETRY_MS));
    }

    fn expire(&mut self) {
        self.renew_at_ms = Some(0);
        self.expires_at_ms = Some(0);
    }
}

impl Authorizer {
    /// Completes the attempt that [matches](Attempt::matches) the callback.
    pub async fn finish(
        &self,
        attempt: Attempt,
        callback: &Callback,
    ) -> Result<Grant, CredentialsError> {
        let code = attempt.code(callback)?;
        let mut grant = Box::pin(self.redeem(attempt, code)).await?;
        if let Some(exchange) = &self.exchange {
            // Report a forbidden exchange while the user is present.
            grant.exchanged = Some(self.exchange_token(&grant, exchange).await?);
        }
        Ok(grant)
    }

    async fn redeem(&self, mut attempt: Attempt, code: &str) -> Result<Grant, CredentialsError> {
        let has_secret = self.client_secret(&attempt.endpoint)?.is_some();
        let response = match self.send_code(&attempt, code).await {
            // Issuers must support HTTP Basic, but many accept the secret only in the body.
            Err(error) if has_secret && error.cause != Cause::Expired => {
                attempt.endpoint.has_secret_in_body = !attempt.endpoint.has_secret_in_body;
                self.send_code(&attempt, code).await.map_err(|_| error)?
            }
            response => response?,
        };
        let access = Token::of(&response);
        let id_token = response
            .extra_fields()
            .0
            .get("id_token")
            .and_then(Value::as_str);
        Ok(Grant {
            identity: self.identify(&attempt, id_token, &access.value).await,
            endpoint: attempt.endpoint,
            refresh_token: response.refresh_token().map(|it| it.secret().clone()),
            access,
            exchanged: None,
        })
    }

    async fn send_code(
        &self,
        attempt: &Attempt,
        code: &str,
    ) -> Result<OAuthTokenResponse, CredentialsError> {
        let transport = self.transport(&attempt.endpoint, code)?;
        let client = self.oauth_client(&attempt.endpoint)?;
        let mut request = client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone()))
            .set_redirect_uri(Cow::Borrowed(&attempt.redirect_uri));
        if let Some(resource) = &attempt.endpoint.resource {
            request = request.add_extra_param("resource", resource);
        }
        request.request_async(&transport).await.map_err(token_error)
    }

    /// Changes the grant even if it fails, so that a rejected refresh token is never sent again.
    pub async fn refresh(&self, grant: &mut Grant) -> Result<(), CredentialsError> {
        let Some(token) = grant.refresh_token.clone().map(RefreshToken::new) else {
            return Err(Cause::Expired.error("the sign-in has expired"));
        };
        let transport = self.transport(&grant.endpoint, token.secret())?;
        let client = self.oauth_client(&grant.endpoint)?;
        let mut request = client.exchange_refresh_token(&token);
        if let Some(resource) = grant.endpoint.resource.clone() {
            request = request.add_extra_param("resource", resource);
        }
        let error = match request.request_async(&transport).await {
            Ok(response) => {
                grant.access = Token::of(&response);
                if let Some(rotated) = response.refresh_token() {
                    grant.refresh_token = Some(rotated.secret().clone());
                }
                return Ok(());
            }
            Err(error) => token_error(error),
        };
        match error.cause {
            Cause::Transient | Cause::Permanent => Err(error),
            // The operator can correct this without a new sign-in by every user.
            Cause::ClientRejected if self.settings.client_id.is_some() => {
                Err(Cause::Permanent.error(format!("{error}: check `signIn.clientSecret`")))
            }
            Cause::ClientRejected | Cause::Expired => {
                grant.refresh_token = None;
                grant.exchanged = None;
                grant.access.expire();
                Err(Cause::Expired.error(format!("the sign-in has expired: {error}")))
            }
        }
    }

    /// Exchanges the grant's access token for one that the server accepts (RFC 8693).
    pub async fn exchange_token(
        &self,
        grant: &Grant,
        exchange: &Exchange,
    ) -> Result<Token, CredentialsError> {
        let scope = exchange.scopes.join(" ");
        let default_resource = exchange.audience.is_none().then_some(self.server.as_str());
        let mut fields = vec![
            ("grant_type", TOKEN_EXCHANGE),
            ("subject_token", grant.access.value.as_str()),
            ("subject_token_type", ACCESS_TOKEN_TYPE),
            ("requested_token_type", ACCESS_TOKEN_TYPE),
        ];
        fields.extend(exchange.audience.as_deref().map(|it| ("audience", it)));
        fields.extend(
            exchange
                .resource
                .as_deref()
                .or(default_resource)
                .map(|it| ("resource", it)),
        );
        if !scope.is_empty() {
            fields.push(("scope", &scope));
        }
        let post = self.form(&grant.endpoint, &grant.endpoint.url, &fields)?;
        let transport = self.transport(&grant.endpoint, &grant.access.value)?;
        let response = transport.call(post).await.map_err(|it| {
            Cause::transient_if(it.is_transient()).error(format!("the token exchange failed: {it}"))
        })?;
        let response = serde_json::from_slice(response.body())
            .map_err(|_| Cause::Permanent.error(INVALID_RESPONSE))?;
        Ok(Token::of(&response))
    }

    /// Revokes the grant if its issuer supports that (RFC 7009).
    pub async fn revoke(&self, grant: &Grant) -> Result<(), CredentialsError> {
        let Some(url) = &grant.endpoint.revocation_url else {
            return Ok(());
        };
        let (token, hint) = match &grant.refresh_token {
            Some(token) => (token.as_str(), "refresh_token"),
            None => (grant.access.value.as_str(), "access_token"),
        };
        let post = self.form(
            &grant.endpoint,
            url,
            &[("token", token), ("token_type_hint", hint)],
        )?;
        let status = self.http.send(post).await?.status();
        if !status.is_success() {
            return Err(
                Cause::Permanent.error(format!("the revocation endpoint returned {status}"))
            );
        }
        Ok(())
    }

    fn client_secret(&self, endpoint: &TokenEndpoint) -> Result<Option<String>, CredentialsError> {
        match &self.settings.client_secret {
            Some(secret) if self.settings.client_id.as_ref() == Some(&endpoint.client.id) => secret
                .read_value()
                .map(Some)
                .map_err(|it| Cause::Transient.error(it)),
            Some(_) | None => Ok(endpoint.client.secret.clone()),
        }
    }

    fn oauth_client(
        &self,
        endpoint: &TokenEndpoint,
    ) -> Result<OAuthClient<OAuthTokenResponse, EndpointSet>, CredentialsError> {
        let url = TokenUrl::from_url(self.http.parse_url(&endpoint.url)?);
        let id = ClientId::new(endpoint.client.id.clone());
        let mut client = OAuthClient::<OAuthTokenResponse>::new(id).set_token_uri(url);
        if let Some(secret) = self.client_secret(endpoint)? {
            client = client.set_client_secret(ClientSecret::new(secret));
        }
        if endpoint.has_secret_in_body {
            client = client.set_auth_type(AuthType::RequestBody);
        }
        Ok(client)
    }

    fn transport(
        &self,
        endpoint: &TokenEndpoint,
        sent: &str,
    ) -> Result<TokenTransport, CredentialsError> {
        let secrets = Secrets::default();
        secrets.register(sent);
        if let Some(secret) = self.client_secret(endpoint)? {
            secrets.register(&secret);
        }
        Ok(TokenTransport {
            http: self.http.clone(),
            secrets,
        })
    }

    /// Builds an authenticated request. The `oauth2` crate has no token exchange, and cannot revoke on loopback.
    fn form(
        &self,
        endpoint: &TokenEndpoint,
        url: &str,
        fields: &[(&str, &str)],
    ) -> Result<HttpRequest, CredentialsError> {
        let mut post =
            request("POST", url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(fields);
        match self.client_secret(endpoint)? {
            Some(secret) if !endpoint.has_secret_in_body => {
                let encode =
                    |it: &str| form_urlencoded::byte_serialize(it.as_bytes()).collect::<String>();
                let pair = format!("{}:{}", encode(&endpoint.client.id), encode(&secret));
                post = post.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(pair)));
            }
            secret => {
                form.append_pair("client_id", &endpoint.client.id);
                form.extend_pairs(secret.map(|it| ("client_secret", it)));
            }
        }
        with_body(post, &form.finish())
    }
}

fn token_error(error: RequestTokenError<CredentialsError, BasicErrorResponse>) -> CredentialsError {
    match error {
        RequestTokenError::Request(error) => error,
        // Their details could contain a token.
        RequestTokenError::ServerResponse(_)
        | RequestTokenError::Parse(..)
        | RequestTokenError::Other(_) => Cause::Permanent.error(INVALID_RESPONSE),
    }
}
