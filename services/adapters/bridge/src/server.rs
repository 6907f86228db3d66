//! The address of an HTTP server, and a client for it that has no credentials.

use auth::watched::Watched;
use outbound::{Options, SetupError, proxy::Proxies};
use reqwest::{Client, Url};

use crate::file::{BridgeFileError, Remote};

/// A URL and a client for its origin. The client is rebuilt when a certificate file changes.
pub struct Server {
    pub url: Url,
    pub options: Options,
    client: Watched<Client>,
}

impl Server {
    pub fn new(text: &str, options: &Options) -> Result<Self, BridgeFileError> {
        let url = parse_url(text)?;
        let description = "the bridge's certificates";
        let client = match Watched::load(description, options.tls.paths(), || options.client(&url))
        {
            Ok(client) => client,
            // Report only the origin, because the rest of the URL may contain a secret.
            Err(SetupError::Private(_)) => {
                return Err(BridgeFileError::Private(url.origin().ascii_serialization()));
            }
            Err(error) => return Err(error.into()),
        };
        Ok(Self {
            url,
            options: options.clone(),
            client,
        })
    }

    pub fn client(&self) -> Client {
        let current = self.client.current(|_| self.options.client(&self.url));
        Client::clone(&current)
    }
}

pub fn options(remote: &Remote) -> Options {
    let route = remote.route.clone();
    Options {
        allow_private: remote.private,
        tls: remote.tls.clone(),
        proxies: route.proxies.unwrap_or_else(Proxies::from_environment),
        extra_ca_file: route.extra_ca_file,
        follows_redirects: route.follows_redirects,
    }
}

pub fn parse_url(text: &str) -> Result<Url, BridgeFileError> {
    let url = Url::parse(text).ok();
    let url = url.filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    url.ok_or_else(|| BridgeFileError::Url(text.to_owned()))
}
