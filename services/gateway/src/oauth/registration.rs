//! Clients. A client ID is the URL of a metadata document, or else the encoded metadata from dynamic registration
//! (RFC 7591). Anyone may register, so an ID needs neither storage nor a signature, and it outlives the data directory.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use auth::{principals::clients::display_name, resource::is_loopback};
use axum::{
    Json,
    body::Body,
    http::{HeaderMap, StatusCode, header::ACCEPT},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use edge::http::body;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::error::{ErrorCode, OAuthError};

/// A client ID is part of a URL, which proxies limit to 8 KiB.
const ID_BYTES_MAX: usize = 2048;

const DOCUMENT_BYTES_MAX: usize = 16 * 1024;
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Limits concurrent downloads, which need no authentication.
static FETCHES: Semaphore = Semaphore::const_new(8);

/// Schemes that a browser handles itself. Any other one opens a desktop application (RFC 8252, section 7.1).
const BROWSER_SCHEMES: [&str; 11] = [
    "about",
    "blob",
    "data",
    "file",
    "filesystem",
    "ftp",
    "javascript",
    "vbscript",
    "view-source",
    "ws",
    "wss",
];

#[derive(Clone, Serialize, Deserialize)]
pub struct Client {
    pub name: String,
    /// The host that serves the client's metadata document, if it has one.
    pub publisher: Option<String>,
    /// A stored request has already been checked against these.
    #[serde(skip)]
    redirect_uris: Vec<String>,
}

#[derive(Deserialize)]
struct Metadata {
    client_id: Option<String>,
    client_name: Option<String>,
    redirect_uris: Vec<String>,
}

impl Metadata {
    fn into_client(self, publisher: Option<String>) -> Client {
        Client {
            name: display_name(&self.client_name.unwrap_or_default()),
            publisher,
            redirect_uris: self.redirect_uris,
        }
    }
}

impl Client {
    pub async fn resolve(id: &str) -> Result<Self, OAuthError> {
        if id.starts_with("https://") {
            return fetch(id).await.map_err(|error| {
                ErrorCode::InvalidClient.because(format!(
                    "cannot use the client's metadata document: {error:#}"
                ))
            });
        }
        let bytes = URL_SAFE_NO_PAD.decode(id).unwrap_or_default();
        let metadata: Metadata = serde_json::from_slice(&bytes).map_err(|_| {
            ErrorCode::InvalidClient.because("unknown `client_id`: remove this server from the client, and add it again with only its URL")
        })?;
        Ok(metadata.into_client(None))
    }

    /// Checks that a redirect URI is registered. A loopback URI may have any port (RFC 8252, section 7.3).
    pub fn redirect_uri(&self, requested: Option<&str>) -> Result<Url, OAuthError> {
        let requested = match (requested, self.redirect_uris.as_slice()) {
            (Some(uri), _) => uri,
            (None, [only]) => only.as_str(),
            (None, _) => return Err(ErrorCode::InvalidRequest.because("`redirect_uri` is missing")),
        };
        let url = parse_redirect_uri(requested)?;
        let is_match = |mut registered: Url| {
            if is_loopback(&registered) && registered.set_port(url.port()).is_err() {
                return false;
            }
            registered == url
        };
        if self
            .redirect_uris
            .iter()
            .filter_map(|it| Url::parse(it).ok())
            .any(is_match)
        {
            return Ok(url);
        }
        Err(ErrorCode::InvalidRedirectUri
            .because("the client has not registered this `redirect_uri`"))
    }
}

pub async fn register(
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<Value>), OAuthError> {
    let fields = body::read_unauthenticated(&headers, body).await?;
    let metadata: Metadata = serde_json::from_value(Value::Object(fields))
        .map_err(|error| ErrorCode::InvalidClientMetadata.because(error.to_string()))?;
    let client = metadata.into_client(None);
    if client.redirect_uris.is_empty() {
        return Err(ErrorCode::InvalidRedirectUri.because("`redirect_uris` is empty"));
    }
    for uri in &client.redirect_uris {
        parse_redirect_uri(uri)?;
    }
    let encoded = json!({ "client_name": client.name, "redirect_uris": client.redirect_uris });
    let id = URL_SAFE_NO_PAD.encode(encoded.to_string());
    if id.len() > ID_BYTES_MAX {
        return Err(ErrorCode::InvalidClientMetadata
            .because("`redirect_uris` is too long: register fewer URIs"));
    }
    let registered = json!({
        "client_id": id,
        "client_name": client.name,
        "redirect_uris": client.redirect_uris,
        "token_endpoint_auth_method": "none",
        "grant_types": ["authorization_code", "refresh_token"],
        "response_types": ["code"],
    });
    Ok((StatusCode::CREATED, Json(registered)))
}

fn parse_redirect_uri(text: &str) -> Result<Url, OAuthError> {
    let is_allowed = |url: &Url| {
        let is_plain =
            url.fragment().is_none() && url.username().is_empty() && url.password().is_none();
        let is_protected = url.scheme() != "http" || is_loopback(url);
        is_plain && is_protected && !BROWSER_SCHEMES.contains(&url.scheme())
    };
    Url::parse(text).ok().filter(is_allowed).ok_or_else(|| {
        ErrorCode::InvalidRedirectUri.because(
            "invalid redirect URI: use `https:`, `http://localhost` or an application's scheme, without a user name or fragment",
        )
    })
}

/// Downloads a client ID metadata document from a public address.
async fn fetch(id: &str) -> anyhow::Result<Client> {
    let url = Url::parse(id)?;
    ensure!(
        url.path() != "/"
            && url.fragment().is_none()
            && url.username().is_empty()
            && url.password().is_none(),
        "its URL must have a path, and no user name or fragment"
    );
    let _permit = FETCHES
        .try_acquire()
        .context("too many sign-ins are in progress")?;
    let publisher = url.host_str().map(str::to_owned);
    let request = outbound::Options::default().client(&url)?.get(url);
    let sent = request
        .header(ACCEPT, "application/json")
        .timeout(FETCH_TIMEOUT)
        .send()
        .await;
    let mut response = sent.map_err(|error| anyhow::Error::msg(outbound::cause(&error)))?;
    ensure!(
        response.status() == StatusCode::OK,
        "its server returned HTTP {}",
        response.status()
    );
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        bytes.extend_from_slice(&chunk);
        ensure!(
            bytes.len() <= DOCUMENT_BYTES_MAX,
            "it exceeds {DOCUMENT_BYTES_MAX} bytes"
        );
    }
    let metadata: Metadata = serde_json::from_slice(&bytes)?;
    ensure!(
        metadata.client_id.as_deref() == Some(id),
        "its `client_id` differs from its URL"
    );
    Ok(metadata.into_client(publisher))
}
