//! Connections to the HTTP servers in a bridge file.

mod credentials;
pub(crate) mod stored;

use std::sync::Arc;

pub use outbound_auth::Secrets;

use reqwest::{Client, Url};
use worker::Failure;

use self::{credentials::CredentialSource, stored::StoredCredential};
use crate::{
    credentials_error::CredentialsError,
    file::{BridgeFileError, Remote},
    server::{Server, options},
};

pub use self::credentials::Credentials;

/// A server, its HTTP client and its credentials. Clones share the connection pool and the token cache.
#[derive(Clone)]
pub struct Connection {
    server: Arc<Server>,
    source: Arc<CredentialSource>,
}

impl Connection {
    /// Validates the settings and checks that the secrets are readable, without sending a request.
    pub fn new(remote: &Remote) -> Result<Self, BridgeFileError> {
        let options = options(remote);
        Ok(Self {
            server: Arc::new(Server::new(&remote.url, &options)?),
            source: Arc::new(CredentialSource::new(remote, &options)?),
        })
    }

    /// Returns a connection to another URL with the same credentials, certificates and private-address setting.
    pub fn with_url(&self, url: &str) -> Result<Self, BridgeFileError> {
        Ok(Self {
            server: Arc::new(Server::new(url, &self.server.options)?),
            source: Arc::clone(&self.source),
        })
    }

    /// Returns a connection to the same server with a user's credential.
    pub(crate) fn for_user(&self, credential: StoredCredential) -> Self {
        Self {
            server: Arc::clone(&self.server),
            source: Arc::new(self.source.for_user(credential)),
        }
    }

    /// Returns a connection to the same server with the credentials of `other`.
    pub(crate) fn with_credentials_of(&self, other: &Self) -> Self {
        Self {
            server: Arc::clone(&self.server),
            source: Arc::clone(&other.source),
        }
    }

    /// Returns the client for the origin of [`Self::url`]. It has no request timeout.
    pub fn client(&self) -> Client {
        self.server.client()
    }

    pub fn url(&self) -> &Url {
        &self.server.url
    }

    /// Returns the current credentials. Call it before every request. Cancel-safe.
    pub async fn credentials(&self) -> Result<Credentials, CredentialsError> {
        self.source.current().await
    }

    /// Reports that the server rejected the credentials, so that [`Self::credentials`] obtains new ones.
    /// A retry is useful only if those differ.
    pub fn invalidate(&self, credentials: &Credentials) {
        self.source.invalidate(credentials);
    }

    /// Returns the failure for a 401 that a retry did not resolve, if the remedy is to sign in or connect again.
    pub fn rejection(&self) -> Option<Failure> {
        self.source.rejection().map(|it| it.failure())
    }

    /// Names the files and variables that its headers and query parameters are read from, if there are any.
    pub fn secret_sources(&self) -> Option<String> {
        let sources = Vec::from_iter(self.source.secret_sources());
        (!sources.is_empty()).then(|| sources.join(" or "))
    }

    /// Returns the secrets to mask in all server responses.
    pub fn secrets(&self) -> &Secrets {
        &self.source.secrets
    }
}

/// Returns the cause of a failed request, without its URL.
pub fn reason(error: &reqwest::Error) -> String {
    outbound::cause(error)
}
