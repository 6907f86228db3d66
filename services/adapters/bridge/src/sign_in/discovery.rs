//! Finds a server's authorization server (RFC 9728, RFC 8414), and registers a client there (RFC 7591).

use std::{error::Error, iter::successors, sync::Arc};

use contracts::{canonical::Digest, facts::facts_digest};
use oauth2::http::request::Builder;
use outbound::proxy::is_loopback;
use reqwest::{
    StatusCode, Url,
    header::{ACCEPT, CONTENT_TYPE, WWW_AUTHENTICATE},
};
use rmcp::transport::auth::{
    AuthError, AuthorizationManager, AuthorizationMetadata, AuthorizationMetadataSource,
    OAuthClientConfig,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Authorizer, ServerKind,
    http::{quote, request, with_body},
};
use crate::credentials_error::{Cause, CredentialsError};

/// The name that users see on the consent page.
const CLIENT_NAME: &str = "Control plane";

pub const OFFLINE_ACCESS: &str = "offline_access";

type Parameters = &'static [(&'static str, &'static str)];

/// Google issues a refresh token only at the first consent, unless it is asked to prompt again.
const GOOGLE: Parameters = &[("access_type", "offline"), ("prompt", "consent")];

/// The issuers that need their own parameters for a refresh token, by the start of their sign-in page or of a scope.
const OFFLINE_PARAMETERS: [(&str, Parameters); 3] = [
    ("https://accounts.google.com/", GOOGLE),
    ("https://www.googleapis.com/auth/", GOOGLE),
    (
        "https://www.dropbox.com/",
        &[("token_access_type", "offline")],
    ),
];

/// An authorization server, and what to request from it.
pub struct Provider {
    pub metadata: AuthorizationMetadata,
    pub scopes: Vec<String>,
    /// The resource indicator (RFC 8707).
    pub resource: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Client {
    pub id: String,
    /// The secret of a registered client. That of a configured one is read on each use, so that it can be rotated.
    pub secret: Option<String>,
}

impl Provider {
    pub fn field(&self, name: &str) -> &Value {
        self.metadata
            .additional_fields
            .get(name)
            .unwrap_or(&Value::Null)
    }

    /// Returns what this issuer requires instead of the scope [`OFFLINE_ACCESS`].
    pub fn offline_parameters(&self) -> Parameters {
        let page = &self.metadata.authorization_endpoint;
        let is_used = |start: &str| {
            self.scopes
                .iter()
                .chain([page])
                .any(|it| it.starts_with(start))
        };
        let found = OFFLINE_PARAMETERS.iter().find(|it| is_used(it.0));
        found.map_or(&[], |it| it.1)
    }

    /// Identifies the registrations that can be used with this provider.
    pub fn registration_key(&self, redirect_uri: &str) -> Digest {
        facts_digest(&(
            &self.metadata.issuer,
            &self.metadata.token_endpoint,
            &self.scopes,
            redirect_uri,
        ))
    }

    /// Adds the scopes for the account's name and for a refresh token.
    fn add_standard_scopes(&mut self) {
        let supported = self.metadata.scopes_supported.clone().unwrap_or_default();
        let wanted: &[&str] = if supported.iter().any(|it| it == "openid") {
            &["openid", "email", OFFLINE_ACCESS]
        } else if self.scopes.is_empty() {
            // Any scope would replace the issuer's default ones.
            &[]
        } else {
            &[OFFLINE_ACCESS]
        };
        for scope in supported {
            if wanted.contains(&scope.as_str()) && !self.scopes.contains(&scope) {
                self.scopes.push(scope);
            }
        }
    }
}

impl Authorizer {
    /// Returns an MCP server's `WWW-Authenticate` header, which may be empty, if it responds to anonymous requests with 401.
    pub async fn challenge(&self) -> Result<Option<String>, CredentialsError> {
        let list = json!({ "jsonrpc": "2.0", "id": 0, "method": "tools/list" }).to_string();
        // A server on the older SSE transport accepts only `GET`.
        for (method, body) in [("POST", list.as_str()), ("GET", "")] {
            let probe = Builder::new()
                .method(method)
                .uri(self.server.as_str())
                .header(ACCEPT, "application/json, text/event-stream")
                .header(CONTENT_TYPE, "application/json");
            let probe = with_body(probe, body)?;
            let response = self.http.open(probe).await?;
            if response.status() == StatusCode::UNAUTHORIZED {
                let values = response.headers().get_all(WWW_AUTHENTICATE).iter();
                let values: Vec<_> = values.filter_map(|it| it.to_str().ok()).collect();
                return Ok(Some(values.join(", ")));
            }
        }
        Ok(None)
    }

    pub async fn discover(&self, kind: ServerKind) -> Result<Provider, CredentialsError> {
        let mut provider = match self.configured_metadata().await? {
            Some(metadata) => self.configured_provider(metadata, kind).await?,
            None => Box::pin(self.advertised_provider(kind)).await?,
        };
        self.http
            .parse_url(&provider.metadata.authorization_endpoint)?;
        self.http.parse_url(&provider.metadata.token_endpoint)?;
        let methods = provider.metadata.code_challenge_methods_supported.as_ref();
        if methods.is_some_and(|all| all.iter().all(|it| it != "S256")) {
            return Err(AuthError::PkceUnsupported.into());
        }
        match &self.settings.scopes {
            Some(scopes) => provider.scopes.clone_from(scopes),
            None => provider.add_standard_scopes(),
        }
        if let Some(resource) = self.settings.parameters.get("resource") {
            provider.resource = (!resource.is_empty()).then(|| resource.clone());
        }
        Ok(provider)
    }

    pub fn configured_client(&self) -> Option<Client> {
        let id = self.settings.client_id.clone()?;
        Some(Client { id, secret: None })
    }

    pub async fn register(
        &self,
        provider: &Provider,
        redirect_uri: &str,
    ) -> Result<Client, CredentialsError> {
        let advice = format!(
            "register a client with the redirect URI `{redirect_uri}`, and set `signIn.clientId`"
        );
        if provider.metadata.registration_endpoint.is_none() {
            let message = format!(
                "the authorization server does not register clients automatically: {advice}"
            );
            return Err(Cause::Permanent.error(message));
        }
        let is_native =
            Url::parse(redirect_uri).is_ok_and(|it| it.scheme() == "http" && is_loopback(&it));
        let application_type = if is_native { "native" } else { "web" };
        let mut manager = self.manager().await?;
        manager.set_metadata(provider.metadata.clone());
        manager.configure_client(
            OAuthClientConfig::new("", redirect_uri).with_application_type(application_type),
        )?;
        let scopes: Vec<&str> = provider.scopes.iter().map(String::as_str).collect();
        let mut registered = manager
            .register_client(CLIENT_NAME, redirect_uri, &scopes)
            .await;
        if registered.is_err() && !scopes.is_empty() {
            // Some issuers accept only their own scopes in a registration, and not those of a resource.
            registered = manager
                .register_client(CLIENT_NAME, redirect_uri, &[])
                .await;
        }
        let registered = registered.map_err(|it| {
            Cause::Permanent.error(format!(
                "{}: try again, or {advice}",
                quote(&it.to_string())
            ))
        })?;
        Ok(Client {
            id: registered.client_id,
            secret: registered.client_secret,
        })
    }

    async fn advertised_provider(&self, kind: ServerKind) -> Result<Provider, CredentialsError> {
        let challenge = match kind {
            ServerKind::Mcp => self.challenge().await?,
            ServerKind::HttpApi => None,
        };
        let mut manager = self.manager().await?;
        let found = manager
            .resolve_metadata_from_challenge(challenge.as_deref())
            .await?;
        if !found.source.is_discovered() {
            return Err(Cause::Permanent.error("the server does not publish how to sign in: configure a token, or set `signIn.issuer`"));
        }
        manager.set_metadata(found.metadata.clone());
        // The library reveals the resource that it has validated only in a link.
        manager.configure_client_id("")?;
        let link = manager.get_authorization_url(&[]).await?;
        let mut resource = None;
        if kind == ServerKind::Mcp
            || found.source == AuthorizationMetadataSource::ProtectedResourceMetadata
        {
            let link = self.http.parse_url(&link)?;
            let values = link.query_pairs().filter(|it| it.0 == "resource");
            resource = values.last().map(|it| it.1.into_owned());
        }
        Ok(Provider {
            metadata: found.metadata,
            scopes: manager.select_initial_scopes(&[]).await,
            resource,
        })
    }

    /// An MCP server may still specify its scopes and its resource, but cannot select another issuer.
    async fn configured_provider(
        &self,
        metadata: AuthorizationMetadata,
        kind: ServerKind,
    ) -> Result<Provider, CredentialsError> {
        let mut resource = None;
        if kind == ServerKind::Mcp && self.exchange.is_none() {
            match Box::pin(self.advertised_provider(kind)).await {
                Ok(advertised) => {
                    return Ok(Provider {
                        metadata,
                        ..advertised
                    });
                }
                Err(error) if error.is_transient() => return Err(error),
                Err(_) => resource = Some(self.server.to_string()),
            }
        }
        Ok(Provider {
            metadata,
            scopes: Vec::new(),
            resource,
        })
    }

    async fn configured_metadata(&self) -> Result<Option<AuthorizationMetadata>, CredentialsError> {
        let settings = &self.settings;
        if let (Some(authorization), Some(token)) =
            (&settings.authorization_url, &settings.token_url)
        {
            let mut metadata = AuthorizationMetadata::default();
            metadata.authorization_endpoint.clone_from(authorization);
            metadata.token_endpoint.clone_from(token);
            metadata.issuer.clone_from(&settings.issuer);
            return Ok(Some(metadata));
        }
        match &settings.issuer {
            Some(issuer) => self.issuer_metadata(issuer).await.map(Some),
            None => Ok(None),
        }
    }

    async fn issuer_metadata(
        &self,
        issuer: &str,
    ) -> Result<AuthorizationMetadata, CredentialsError> {
        let url = self.http.parse_url(issuer)?;
        let origin = url.origin().ascii_serialization();
        let path = url.path().trim_end_matches('/');
        for location in [
            format!("{origin}{path}/.well-known/openid-configuration"),
            format!("{origin}/.well-known/oauth-authorization-server{path}"),
            format!("{origin}/.well-known/openid-configuration{path}"),
        ] {
            let get = with_body(request("GET", &location), "")?;
            let response = self.http.send(get).await?;
            let Ok(metadata) = serde_json::from_slice::<AuthorizationMetadata>(response.body())
            else {
                continue;
            };
            let stated = metadata.issuer.as_deref().unwrap_or_default();
            if stated.trim_end_matches('/') != issuer.trim_end_matches('/') {
                return Err(Cause::Permanent.error(format!(
                    "the metadata at `{issuer}` belongs to `{}`: correct `signIn.issuer`",
                    quote(stated)
                )));
            }
            return Ok(metadata);
        }
        Err(Cause::Permanent.error(format!(
            "`{issuer}` publishes no metadata: set `signIn.authorizationUrl` and `signIn.tokenUrl`"
        )))
    }

    async fn manager(&self) -> Result<AuthorizationManager, AuthError> {
        AuthorizationManager::new_with_oauth_http_client(
            self.server.clone(),
            Arc::new(self.http.clone()),
        )
        .await
    }
}

impl From<AuthError> for CredentialsError {
    fn from(error: AuthError) -> Self {
        let mut sources = successors(error.source(), |&it| it.source());
        if let Some(own) = sources.find_map(<dyn Error>::downcast_ref::<Self>) {
            return own.clone();
        }
        Cause::Permanent.error(format!(
            "cannot discover how to sign in ({}): check the URL, or set `signIn.issuer`",
            quote(&outbound::cause(&error))
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_issuer_gets_its_own_parameters_for_a_refresh_token() {
        let dropbox: Parameters = &[("token_access_type", "offline")];
        for (page, scope, expected) in [
            ("https://accounts.google.com/o/oauth2/v2/auth", "", GOOGLE),
            (
                "https://a.example/",
                "https://www.googleapis.com/auth/drive",
                GOOGLE,
            ),
            ("https://www.dropbox.com/oauth2/authorize", "", dropbox),
            ("https://accounts.google.com.example/", "", &[]),
        ] {
            let metadata = json!({ "authorization_endpoint": page, "token_endpoint": page });
            let provider = Provider {
                metadata: serde_json::from_value(metadata).unwrap(),
                scopes: vec![scope.to_owned()],
                resource: None,
            };
            assert_eq!(provider.offline_parameters(), expected, "{page}");
        }
    }
}
