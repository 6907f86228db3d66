//! The endpoint as an OAuth resource server: it tells clients where to sign in (RFC 9728), and turns a request's token
//! into an API client. The API decides what the token allows.

use std::sync::Arc;

use auth::principals::bearer;
use axum::{
    Json, Router,
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, StatusCode, Uri,
        header::{CACHE_CONTROL, WWW_AUTHENTICATE},
    },
    middleware::{self, Next},
    response::{IntoResponse as _, Response},
    routing::get,
};
use client::{api::TokenClient, failure::Failure};
use contracts::canonical::Digest;
use edge::http::mcp::{
    Issuer, TokenError,
    address::{Address, PATH},
    cors, public_cors,
};
use serde::Serialize;
use tower_http::cors::AllowOrigin;

const METADATA_PATH: &str = "/.well-known/oauth-protected-resource";

#[derive(Clone)]
pub struct Authorization {
    /// A client without a token. Each request supplies its own.
    client: TokenClient,
    address: Arc<Address>,
    issuer: Arc<dyn Issuer>,
}

/// The request extension with the caller's credential, which the API has not checked yet.
#[derive(Clone)]
pub struct Bearer {
    pub client: TokenClient,
    /// The hash of the token that the caller sent.
    pub digest: Digest,
}

#[derive(Serialize)]
struct ResourceMetadata {
    resource: String,
    authorization_servers: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    scopes_supported: Vec<String>,
    bearer_methods_supported: [&'static str; 1],
}

impl Authorization {
    pub fn new(client: TokenClient, address: Address, issuer: Arc<dyn Issuer>) -> Self {
        Self {
            client,
            address: Arc::new(address),
            issuer,
        }
    }

    /// Returns the public URL, without the endpoint's path.
    pub fn url(&self) -> &str {
        self.address.url()
    }

    /// Returns the origins whose pages may call the endpoint. The port `*` matches any port.
    pub fn origins(&self) -> Vec<String> {
        self.address.origins()
    }

    /// Requires a [`Bearer`] token for `routes`, and adds CORS and the metadata routes.
    pub fn protect(&self, routes: Router) -> Router {
        let address = Arc::clone(&self.address);
        let origins = AllowOrigin::predicate(move |origin, _| address.allows_origin(origin));
        let mut metadata = Router::new().route(METADATA_PATH, get(resource_metadata));
        for suffix in ["", "/", "/{*skill}"] {
            metadata = metadata.route(
                &format!("{METADATA_PATH}{PATH}{suffix}"),
                get(resource_metadata),
            );
        }
        routes
            .layer(middleware::from_fn_with_state(self.clone(), require_token))
            .layer(cors(origins))
            .merge(metadata.layer(public_cors()).with_state(self.clone()))
    }

    /// Adds the metadata URL and the scopes to a challenge, if there is somewhere to sign in.
    fn add_discovery(
        &self,
        challenge: &HeaderValue,
        headers: &HeaderMap,
        path: &str,
    ) -> Option<HeaderValue> {
        let servers = self.issuer.servers(headers);
        if servers.issuers.is_empty() {
            return None;
        }
        let base = self.address.requested(headers);
        let path = path.replace(['"', '\\'], "");
        let mut parameters = vec![format!("resource_metadata=\"{base}{METADATA_PATH}{path}\"")];
        if !servers.scopes.is_empty() {
            parameters.push(format!("scope=\"{}\"", servers.scopes.join(" ")));
        }
        let error = challenge.to_str().ok()?.strip_prefix("Bearer ");
        parameters.extend(error.map(str::to_owned));
        format!("Bearer {}", parameters.join(", ")).parse().ok()
    }
}

/// Returns the response to a request whose token the API rejected or could not check.
pub fn rejection(failure: &Failure) -> Response {
    if let Failure::Rejected(rejection) = failure
        && rejection.status == 401
    {
        return unauthorized(&rejection.detail, true);
    }
    let message = format!("cannot query the control plane: {failure}");
    (StatusCode::SERVICE_UNAVAILABLE, message).into_response()
}

fn unauthorized(cause: &str, has_token: bool) -> Response {
    let challenge = edge::http::challenge(has_token.then_some(cause));
    (
        StatusCode::UNAUTHORIZED,
        [(WWW_AUTHENTICATE, challenge)],
        cause.to_owned(),
    )
        .into_response()
}

async fn require_token(
    State(authorization): State<Authorization>,
    uri: Uri,
    headers: HeaderMap,
    mut request: Request,
    next: Next,
) -> Response {
    let mut response = match bearer(&headers) {
        Err(error) => unauthorized(&error.to_string(), error.is_token_rejected()),
        Ok(token) => match authorization.issuer.api_token(token, uri.path()).await {
            Err(TokenError::Rejected(cause)) => unauthorized(cause, true),
            Err(TokenError::Unavailable(cause)) => {
                let message = format!("cannot check the token: {cause}");
                (StatusCode::SERVICE_UNAVAILABLE, message).into_response()
            }
            Ok(credential) => {
                request.extensions_mut().insert(Bearer {
                    client: authorization.client.with_token(&credential),
                    digest: Digest::of(token.as_bytes()),
                });
                next.run(request).await
            }
        },
    };
    if let Some(challenge) = response.headers_mut().get_mut(WWW_AUTHENTICATE)
        && let Some(complete) = authorization.add_discovery(challenge, &headers, uri.path())
    {
        *challenge = complete;
    }
    response
}

async fn resource_metadata(
    State(authorization): State<Authorization>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let path = uri.path().strip_prefix(METADATA_PATH);
    let path = path.filter(|it| !it.is_empty()).unwrap_or(PATH);
    let servers = authorization.issuer.servers(&headers);
    let metadata = ResourceMetadata {
        resource: format!("{}{path}", authorization.address.requested(&headers)),
        authorization_servers: servers.issuers,
        scopes_supported: servers.scopes,
        bearer_methods_supported: ["header"],
    };
    ([(CACHE_CONTROL, "no-store")], Json(metadata)).into_response()
}
