//! Requests to an identity provider. They are limited in time and size and follow no redirects.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use outbound::{Options, SetupError, Tls};
use reqwest::{RequestBuilder, StatusCode, Url};
use serde_json::{Map, Value};

use super::{document::discovery, key_set::KeySetError, keys::BYTES_MAX};
use crate::{http::body, watched::Watched};

/// The time limit of a request. The answer is small, and a caller is waiting for it.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The HTTP client for one provider.
pub struct Fetcher {
    /// The first address that is asked. Its scheme decides whether authorities are needed.
    url: String,
    /// The authorities that may vouch for the server, if the configuration names any.
    ca_file: Option<PathBuf>,
    /// The client is built again when `ca_file` changes.
    client: Watched<reqwest::Client>,
}

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("the request failed: {}", outbound::cause(.0))]
    Http(reqwest::Error),
    #[error("the answer is {0}")]
    Status(StatusCode),
    #[error("the answer has more than {BYTES_MAX} bytes")]
    TooLong,
    #[error("the answer is no JSON object")]
    Form,
    #[error("the answer does not say {0}")]
    Undiscovered(&'static str),
    #[error("the provider calls itself `{0}`: set `issuer` to that, to the letter")]
    OtherIssuer(String),
}

impl Fetcher {
    pub fn open(url: &str, ca_file: Option<&Path>) -> Result<Self, KeySetError> {
        let paths = ca_file.map(Path::to_owned).into_iter().collect();
        let connect = || client(url, ca_file);
        Ok(Self {
            client: Watched::load("who vouches for a provider stays", paths, connect)?,
            url: url.to_owned(),
            ca_file: ca_file.map(Path::to_owned),
        })
    }

    pub async fn get(&self, url: &str) -> Result<Vec<u8>, FetchError> {
        let (status, bytes) = answer(self.client().get(url)).await?;
        if status == StatusCode::OK {
            Ok(bytes)
        } else {
            Err(FetchError::Status(status))
        }
    }

    /// The provider's own configuration document. It is valid only for its own issuer.
    pub async fn description(&self, issuer: &str) -> Result<Map<String, Value>, FetchError> {
        let said = body::parse(&self.get(&discovery(issuer)).await?);
        let said = said.map_err(|_| FetchError::Form)?;
        match said.get("issuer").and_then(Value::as_str) {
            Some(named) if named == issuer => Ok(said),
            Some(other) => {
                let other = other.chars().take(512).collect::<String>();
                Err(FetchError::OtherIssuer(other.escape_debug().to_string()))
            }
            None => Err(FetchError::Undiscovered("who it is from (`issuer`)")),
        }
    }

    pub fn client(&self) -> reqwest::Client {
        let connect = |_: &_| client(&self.url, self.ca_file.as_deref());
        self.client.current(connect).as_ref().clone()
    }
}

/// Sends a request, and reads the answer up to the limit.
pub async fn answer(request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), FetchError> {
    let mut answer = request.send().await.map_err(FetchError::Http)?;
    let mut bytes = Vec::new();
    while let Some(part) = answer.chunk().await.map_err(FetchError::Http)? {
        bytes.extend_from_slice(&part);
        if bytes.len() > BYTES_MAX {
            return Err(FetchError::TooLong);
        }
    }
    Ok((answer.status(), bytes))
}

fn client(url: &str, ca_file: Option<&Path>) -> Result<reqwest::Client, KeySetError> {
    let url = Url::parse(url).map_err(|_| KeySetError::Url(url.to_owned()))?;
    let options = Options::unguarded(Tls {
        ca_file: ca_file.map(Path::to_owned),
        ..Tls::default()
    });
    let builder = options.builder(&url)?.timeout(ANSWER_WITHIN);
    Ok(builder.build().map_err(SetupError::Client)?)
}
