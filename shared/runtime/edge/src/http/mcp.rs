//! What the MCP endpoint and its authorization server agree on: the source of tokens, and CORS.
//!
//! * [`address`]: the URLs at which clients reach the endpoint

pub mod address;

use std::time::Duration;

use auth::identity::mcp::AuthorizationServers;
use axum::http::{
    HeaderMap, HeaderName, Method,
    header::{RETRY_AFTER, WWW_AUTHENTICATE},
};
use futures::future::{self, BoxFuture};
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

/// The longest time that a client can let a call wait, in seconds.
pub const WAIT_S_MAX: u64 = 3600;

/// How long browsers cache a preflight response.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_hours(1);

/// The source of the endpoint's tokens.
pub trait Issuer: Send + Sync {
    /// Returns where the sender of a request with these headers can sign in.
    fn servers(&self, headers: &HeaderMap) -> AuthorizationServers;

    /// Returns the API credential for a token that was sent to `path`.
    fn api_token<'a>(
        &'a self,
        token: &'a str,
        path: &'a str,
    ) -> BoxFuture<'a, Result<String, TokenError>>;
}

pub enum TokenError {
    Rejected(&'static str),
    /// The token cannot be checked now, so the client must keep it.
    Unavailable(String),
}

/// External providers, whose tokens the API verifies.
impl Issuer for AuthorizationServers {
    fn servers(&self, _: &HeaderMap) -> AuthorizationServers {
        self.clone()
    }

    fn api_token<'a>(
        &'a self,
        token: &'a str,
        _: &'a str,
    ) -> BoxFuture<'a, Result<String, TokenError>> {
        Box::pin(future::ok(token.to_owned()))
    }
}

/// Returns a layer that lets every origin call routes that use no cookies, such as metadata.
pub fn public_cors() -> CorsLayer {
    cors(AllowOrigin::any())
}

pub fn cors(origins: AllowOrigin) -> CorsLayer {
    CorsLayer::new()
        .allow_origin(origins)
        .allow_methods([Method::GET, Method::POST, Method::DELETE])
        // The names of `Mcp-Param-*` headers depend on the tool.
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers([
            WWW_AUTHENTICATE,
            RETRY_AFTER,
            HeaderName::from_static("mcp-session-id"),
            HeaderName::from_static("mcp-protocol-version"),
        ])
        .max_age(PREFLIGHT_MAX_AGE)
}
