//! The OAuth 2.1 authorization server with which local users sign in to MCP clients.
//!
//! Its tokens work only at the MCP endpoint, which exchanges them for a [`Delegation`]. The services resolve that on
//! every request, so a client follows changes to its user's roles and tokens.
//!
//! * [`registration`]: the names and redirect URIs of clients
//! * [`request`]: validates an authorization request; [`consent`]: the user's decision; [`user`]: authenticates them
//! * [`token`]: issues and revokes tokens; [`sign_ins`]: what they stand for; [`listing`]: a user's clients
//! * [`expiring`]: short-lived state; [`error`]: error responses
//!
//! By design, there are no client secrets, passwords or ID tokens, and consent is never remembered.

pub mod consent;
mod error;
mod expiring;
mod listing;
mod registration;
mod request;
mod sign_ins;
mod token;
mod user;

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use auth::{
    identity::{Providers, mcp::AuthorizationServers},
    principals::clients::Delegation,
};
use axum::{
    Json, Router,
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, header::CACHE_CONTROL},
    middleware::{Next, from_fn_with_state, map_response},
    response::{IntoResponse as _, Response},
    routing::{delete, get, post},
};
use client::{api::TokenClient, failure::Failure};
use contracts::{canonical::Digest, registry::routing::CONSENT_PAGE, time::Timestamp};
use edge::{
    config::names,
    http::mcp::{Issuer, TokenError, address::Address, public_cors},
};
use futures::future::BoxFuture;
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};
use shared_state::Store;
use tokio_util::sync::CancellationToken;

use self::{error::ErrorCode, expiring::Expiring, sign_ins::SignIns};
use crate::session_key::SessionKey;

const TOKEN: &str = "/oauth/token";
const REGISTER: &str = "/oauth/register";
const REVOKE: &str = "/oauth/revoke";

/// The only scope. Other requested scopes are ignored (RFC 6749, section 3.3).
const SCOPE: &str = "mcp";

const WRONG_KEY: &str = "this gateway does not have the session key of the other services: give it their key, and restart it";

/// Replicas with the same key and the same store act as one server.
pub struct Server {
    pub api: TokenClient,
    pub address: Address,
    key: Arc<SessionKey>,
    has_wrong_key: AtomicBool,
    providers: Option<Providers>,
    /// The open consent pages, by the code that they display.
    prompts: Expiring<consent::Prompt>,
    codes: Expiring<token::CodeGrant>,
    sign_ins: SignIns,
}

impl Server {
    pub fn open(
        key: Arc<SessionKey>,
        store: &Store,
        api: TokenClient,
        address: Address,
    ) -> Result<Self, Failure> {
        #[expect(
            clippy::disallowed_methods,
            reason = "the services have the same setting"
        )]
        let providers =
            std::env::var_os(names::IDENTITY_PROVIDERS_FILE).filter(|it| !it.is_empty());
        let providers = providers.map(|file| Providers::load(Path::new(&file), None));
        Ok(Self {
            api,
            address,
            key,
            has_wrong_key: AtomicBool::new(false),
            providers: providers.transpose().map_err(anyhow::Error::new)?,
            prompts: Expiring::new(store, "prompts"),
            codes: Expiring::new(store, "codes"),
            sign_ins: SignIns::new(store),
        })
    }

    /// Moves the sign-ins out of the file in which releases before 0.4.0 kept them, if it exists.
    pub async fn import_sign_ins(&self, file: &Path) -> Result<(), Failure> {
        Ok(self.sign_ins.import(file).await?)
    }

    /// With the wrong key, valid tokens look forged. Rejecting them would sign their clients out.
    pub fn set_wrong_key(&self, is_wrong: bool) {
        self.has_wrong_key.store(is_wrong, Ordering::Relaxed);
    }

    pub fn check_key(&self) -> Result<(), &'static str> {
        if self.has_wrong_key.load(Ordering::Relaxed) {
            return Err(WRONG_KEY);
        }
        Ok(())
    }

    pub fn routes(self: Arc<Self>, stop: CancellationToken) -> Router {
        let for_clients = Router::new()
            .route("/.well-known/oauth-authorization-server", get(metadata))
            .route(REGISTER, post(registration::register))
            .route(TOKEN, post(token::issue))
            .route(REVOKE, post(token::revoke))
            .layer(public_cors());
        Router::new()
            .route("/oauth/clients", get(listing::list))
            .route("/oauth/clients/{id}", delete(listing::sign_out))
            .merge(consent::routes(stop))
            .merge(for_clients)
            .route_layer(from_fn_with_state(Arc::clone(&self), require_key))
            .layer(map_response(async |mut response: Response| {
                response
                    .headers_mut()
                    .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
                response
            }))
            .with_state(self)
    }

    /// Returns an API token for a client of the user with this credential.
    fn delegate(&self, credential: Digest, client: &str, expires_at: Timestamp) -> String {
        self.key.delegation_token(&Delegation {
            credential,
            client: client.to_owned(),
            expires_at,
        })
    }

    /// Returns the grants that a client of this credential has now, or `None` if it is not a user's valid credential.
    async fn client_grants(&self, credential: Digest) -> Result<Option<Vec<String>>, Failure> {
        let expires_at = System.now().plus_ms(token::ACCESS_LIFETIME_MS);
        let api = self
            .api
            .with_token(&self.delegate(credential, "", expires_at));
        match api.current_principal().await {
            Ok(client) => Ok(Some(client.grants)),
            Err(failure) if failure.status() == Some(401) => Ok(None),
            Err(failure) => Err(failure),
        }
    }
}

impl Issuer for Server {
    fn servers(&self, headers: &HeaderMap) -> AuthorizationServers {
        let external = self
            .providers
            .as_ref()
            .map(Providers::authorization_servers);
        external
            .filter(|it| !it.issuers.is_empty())
            .unwrap_or_else(|| AuthorizationServers {
                issuers: vec![self.address.console(headers)],
                scopes: vec![SCOPE.to_owned()],
            })
    }

    fn api_token<'a>(
        &'a self,
        token: &'a str,
        path: &'a str,
    ) -> BoxFuture<'a, Result<String, TokenError>> {
        Box::pin(token::exchange(self, token, path))
    }
}

async fn require_key(State(server): State<Arc<Server>>, request: Request, next: Next) -> Response {
    match server.check_key() {
        Ok(()) => next.run(request).await,
        Err(reason) => ErrorCode::TemporarilyUnavailable
            .because(reason)
            .into_response(),
    }
}

/// Describes the server (RFC 8414).
async fn metadata(State(server): State<Arc<Server>>, headers: HeaderMap) -> Json<Value> {
    let issuer = server.address.console(&headers);
    Json(json!({
        "issuer": issuer,
        "authorization_endpoint": format!("{issuer}{CONSENT_PAGE}"),
        "token_endpoint": format!("{issuer}{TOKEN}"),
        "registration_endpoint": format!("{issuer}{REGISTER}"),
        "revocation_endpoint": format!("{issuer}{REVOKE}"),
        "scopes_supported": [SCOPE],
        "response_types_supported": ["code"],
        "response_modes_supported": ["query"],
        "grant_types_supported": ["authorization_code", "refresh_token"],
        "code_challenge_methods_supported": ["S256"],
        "token_endpoint_auth_methods_supported": ["none"],
        "revocation_endpoint_auth_methods_supported": ["none"],
        "authorization_response_iss_parameter_supported": true,
        "client_id_metadata_document_supported": true,
    }))
}
