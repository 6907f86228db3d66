//! HTTP requests to an identity provider. They have time and size limits and do not follow redirects.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use compiler::input;
use contracts::truncate;
use outbound::{Options, SetupError, Tls};
use reqwest::{RequestBuilder, StatusCode, Url};
use serde_json::{Map, Value};

use super::{document::discovery_url, key_set_error::KeySetError, keys::BYTES_MAX};
use crate::watched::Watched;

/// The request timeout. Responses are small, and a caller is waiting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP client for one provider.
pub struct Fetcher {
    /// The first URL requested. Its scheme determines whether CA certificates are needed.
    url: String,
    /// The CA certificates used to verify the server, if configured.
    ca_file: Option<PathBuf>,
    /// The HTTP client, rebuilt when `ca_file` changes.
    client: Watched<reqwest::Client>,
}

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("the request failed: {}", outbound::cause(.0))]
    Http(reqwest::Error),
    #[error("unexpected response status {0}")]
    Status(StatusCode),
    #[error("the response exceeds the limit of {BYTES_MAX} bytes")]
    TooLong,
    #[error("the response is not a JSON object")]
    Malformed,
    #[error("discovery did not return {0}")]
    MissingMetadata(&'static str),
    #[error("the provider reports its issuer as `{0}`: set `issuer` to exactly this value")]
    IssuerMismatch(String),
}

impl Fetcher {
    pub fn open(url: &str, ca_file: Option<&Path>) -> Result<Self, KeySetError> {
        let paths = ca_file.map(Path::to_owned).into_iter().collect();
        let connect = || client(url, ca_file);
        Ok(Self {
            client: Watched::load("a provider's CA certificates", paths, connect)?,
            url: url.to_owned(),
            ca_file: ca_file.map(Path::to_owned),
        })
    }

    pub async fn get(&self, url: &str) -> Result<Vec<u8>, FetchError> {
        let (status, bytes) = send_request(self.client().get(url)).await?;
        if status == StatusCode::OK {
            Ok(bytes)
        } else {
            Err(FetchError::Status(status))
        }
    }

    /// Fetches the provider's discovery document and checks that its issuer matches.
    pub async fn discovery_document(&self, issuer: &str) -> Result<Map<String, Value>, FetchError> {
        let metadata = input::parse(&self.get(&discovery_url(issuer)).await?);
        let metadata = metadata.map_err(|_| FetchError::Malformed)?;
        match metadata.get("issuer").and_then(Value::as_str) {
            Some(reported) if reported == issuer => Ok(metadata),
            Some(other) => {
                let other = truncate::chars(other, 512);
                Err(FetchError::IssuerMismatch(other.escape_debug().to_string()))
            }
            None => Err(FetchError::MissingMetadata("the issuer (`issuer`)")),
        }
    }

    pub fn client(&self) -> reqwest::Client {
        let connect = |_: &_| client(&self.url, self.ca_file.as_deref());
        self.client.current(connect).as_ref().clone()
    }
}

/// Sends a request and reads the response, up to the size limit.
async fn send_request(request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), FetchError> {
    let mut response = request.send().await.map_err(FetchError::Http)?;
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(FetchError::Http)? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > BYTES_MAX {
            return Err(FetchError::TooLong);
        }
    }
    Ok((response.status(), bytes))
}

fn client(url: &str, ca_file: Option<&Path>) -> Result<reqwest::Client, KeySetError> {
    let url = Url::parse(url).map_err(|_| KeySetError::Url(url.to_owned()))?;
    let options = Options::unguarded(Tls {
        ca_file: ca_file.map(Path::to_owned),
        ..Tls::default()
    });
    let builder = options.builder(&url)?.timeout(REQUEST_TIMEOUT);
    Ok(builder.build().map_err(SetupError::Client)?)
}
