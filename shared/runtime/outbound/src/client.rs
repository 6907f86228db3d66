//! Builds HTTP clients.

use std::{path::PathBuf, time::Duration};

use reqwest::{Client, ClientBuilder, Proxy, Url, redirect};

use crate::{
    Tls,
    address::{PrivateAddressError, PublicOnlyResolver, is_private_literal},
    proxy::{Proxies, ViaProxy},
};

const USER_AGENT: &str = concat!("control-plane/", env!("CARGO_PKG_VERSION"));

/// The combined timeout for name resolution, the proxy connection and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an unused connection is kept. Common servers close theirs after 2 to 5 s. A request that is sent at that
/// moment is lost, and its outcome is unknown.
const IDLE_MAX: Duration = Duration::from_secs(1);

const REDIRECTS_MAX: usize = 5;

/// Client settings. By default, proxies are read from the environment and private addresses are rejected.
#[derive(Clone)]
pub struct Options {
    /// Whether the server may have a private address.
    pub allow_private: bool,
    pub tls: Tls,
    pub proxies: Proxies,
    /// Certificate authorities to trust besides the system's.
    pub extra_ca_file: Option<PathBuf>,
    /// Whether to repeat a request at another address of the same server, after status 307 or 308.
    pub follows_redirects: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(transparent)]
    Private(#[from] PrivateAddressError),
    /// The value is omitted, because it may contain a password.
    #[error("invalid proxy in `{0}`: use `http://host:port` or `https://host:port`")]
    Proxy(&'static str),
    #[error("cannot use `{path}` as {role}: {reason}")]
    File {
        path: PathBuf,
        role: &'static str,
        reason: String,
    },
    #[error("`keyFile` is set without a client certificate: set `certificateFile` too")]
    KeyWithoutCertificate,
    #[error("cannot create the HTTP client: {}", crate::cause(.0))]
    Client(reqwest::Error),
}

impl Default for Options {
    fn default() -> Self {
        Self {
            allow_private: false,
            tls: Tls::default(),
            proxies: Proxies::from_environment(),
            extra_ca_file: None,
            follows_redirects: false,
        }
    }
}

impl Options {
    /// Returns options that allow any address, including private ones.
    pub fn unguarded(tls: Tls) -> Self {
        Self {
            allow_private: true,
            tls,
            ..Self::default()
        }
    }

    /// Builds a client for the server at `url`. See [`Self::builder`].
    pub fn client(&self, url: &Url) -> Result<Client, SetupError> {
        self.builder(url)?.build().map_err(SetupError::Client)
    }

    /// Returns a client builder for the server at `url`. The client has no request
    /// timeout. Unless `allow_private` is set, use it only for the origin of `url`.
    pub fn builder(&self, url: &Url) -> Result<ClientBuilder, SetupError> {
        // Install the `rustls` crypto provider. This fails if one is already installed, which is harmless.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let host = url.host_str().unwrap_or_default();
        if !self.allow_private && is_private_literal(host) {
            return Err(PrivateAddressError.into());
        }
        let proxy = self.proxies.for_url(url)?;
        let proxies = self.proxies.clone();
        let guarded_origin = (!self.allow_private).then(|| url.origin());
        let route = move |url: &Url| {
            // Do not proxy other origins: the private-address check before a proxy connection covers only the
            // original one.
            let is_checked = guarded_origin.as_ref().is_none_or(|it| *it == url.origin());
            if !is_checked {
                return None;
            }
            proxies.for_url(url).ok().flatten()
        };
        let mut builder = Client::builder()
            .user_agent(USER_AGENT)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_MAX)
            .redirect(self.redirect_policy(url))
            .proxy(Proxy::custom(route));
        if !self.allow_private {
            let proxy = proxy.as_ref().and_then(Url::host_str).map(str::to_owned);
            builder = builder.dns_resolver(PublicOnlyResolver { proxy });
        }
        if let Some(proxy) = &proxy {
            let guarded = (!self.allow_private).then_some(host);
            builder = builder.connector_layer(ViaProxy::new(proxy, guarded));
        }
        let is_encrypted = proxy.iter().chain([url]).any(|url| url.scheme() == "https");
        if let Some(file) = self.extra_ca_file.as_ref().filter(|_file| is_encrypted) {
            builder = builder.tls_certs_merge(crate::tls::authorities(file)?);
        }
        self.tls.configure(builder, is_encrypted)
    }

    /// Other statuses would turn a `POST` into a `GET`, and another origin must not receive the credentials.
    fn redirect_policy(&self, url: &Url) -> redirect::Policy {
        if !self.follows_redirects {
            return redirect::Policy::none();
        }
        let origin = url.origin();
        redirect::Policy::custom(move |attempt| {
            let keeps_method = matches!(attempt.status().as_u16(), 307 | 308);
            if keeps_method
                && attempt.url().origin() == origin
                && attempt.previous().len() <= REDIRECTS_MAX
            {
                attempt.follow()
            } else {
                attempt.stop()
            }
        })
    }
}
