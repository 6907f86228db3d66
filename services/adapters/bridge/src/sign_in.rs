//! Signs in to a server with the OAuth authorization code grant, as the MCP specification describes.
//!
//! * `discovery`: finds the authorization server, and registers a client
//! * `attempt`: the sign-in link, and the redirect that completes it
//! * `grant`: obtains, refreshes, exchanges and revokes tokens; `token_endpoint`: their source
//! * `identity`: whose tokens they are
//! * `http`: sends these requests, with the guard against private addresses; `token_response`: interprets the responses
//! * [`shared`]: the CLI's sign-in, whose grant all users share

pub(crate) mod attempt;
pub(crate) mod discovery;
pub(crate) mod grant;
mod http;
mod identity;
pub mod shared;
mod token_endpoint;
mod token_response;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use contracts::{canonical::Digest, facts::facts_digest};
use reqwest::Url;

use self::http::Http;
use crate::file::{BridgeFileError, Exchange, Remote, SignIn};

/// How long a sign-in link is valid.
pub const LINK_LIFETIME: Duration = Duration::from_mins(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerKind {
    Mcp,
    HttpApi,
}

/// The OAuth client side for one server. It has no state.
pub(crate) struct Authorizer {
    /// The server's URL, without the parts that may contain a secret.
    server: Url,
    settings: SignIn,
    pub exchange: Option<Exchange>,
    http: Http,
}

impl Authorizer {
    /// Validates the settings, without sending a request.
    pub fn new(remote: &Remote) -> Result<Self, BridgeFileError> {
        let url = crate::server::parse_url(&remote.url)?;
        let origin = url.origin().ascii_serialization();
        let server = crate::server::parse_url(&format!("{origin}{}", url.path()))?;
        let settings = remote.sign_in.clone().unwrap_or_default();
        settings.validate()?;
        remote.personal.validate(false, Some(&settings))?;
        if let Some(secret) = &settings.client_secret {
            secret.read_value()?;
        }
        let http = Http::new(remote, &server);
        for url in [
            &settings.issuer,
            &settings.authorization_url,
            &settings.token_url,
        ]
        .into_iter()
        .flatten()
        {
            http.parse_url(url)
                .map_err(|it| BridgeFileError::SignIn(it.to_string()))?;
        }
        Ok(Self {
            server,
            settings,
            exchange: remote.personal.exchange().cloned(),
            http,
        })
    }
}

/// Identifies the settings that determine who receives a grant's tokens and the client's secret. It includes the URL's
/// path, because one host can serve the servers of many owners.
pub(crate) fn recipient(remote: &Remote) -> Digest {
    let address = remote.url.split(['?', '#']).next().unwrap_or_default();
    let settings = remote.sign_in.clone().unwrap_or_default();
    facts_digest(&(
        address.trim_end_matches('/'),
        settings.issuer,
        settings.token_url,
        settings.client_id,
        remote.personal.exchange(),
    ))
}

/// Returns the Unix time in milliseconds.
#[expect(
    clippy::disallowed_methods,
    reason = "expiry times are shared between processes, and no decision is replayed from them"
)]
pub(crate) fn now_ms() -> u64 {
    crate::milliseconds(
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default(),
    )
}
