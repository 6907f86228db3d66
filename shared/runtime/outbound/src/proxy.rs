//! The proxy variables: `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, in upper or lower case.

use std::{
    env,
    error::Error,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;
use tower::{BoxError, Layer, Service};

use crate::{
    SetupError,
    address::{self, PrivateAddressError},
};

/// The values of the proxy variables.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    pub https: Option<String>,
    pub http: Option<String>,
    /// Comma-separated domains, IP addresses and CIDR ranges to connect to directly, or `*`.
    pub no_proxy: Option<String>,
}

/// A proxy's URL may contain a password.
impl std::fmt::Debug for Proxies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proxies").finish_non_exhaustive()
    }
}

impl Proxies {
    #[expect(
        clippy::disallowed_methods,
        reason = "proxies are configured through the environment by convention"
    )]
    pub fn from_environment() -> Self {
        Self::from_variables(|name| env::var(name).ok())
    }

    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        let read = |name: &str| {
            let values = [variable(name), variable(&name.to_ascii_lowercase())];
            values
                .into_iter()
                .flatten()
                .find(|it| !it.trim().is_empty())
        };
        Self {
            https: read("HTTPS_PROXY"),
            http: read("HTTP_PROXY"),
            no_proxy: read("NO_PROXY"),
        }
    }

    /// Returns the proxy for a URL. Loopback addresses never use one, because they would refer to the proxy's own
    /// machine.
    pub fn for_url(&self, url: &Url) -> Result<Option<Url>, SetupError> {
        let (variable, value) = match url.scheme() {
            "https" => ("HTTPS_PROXY", &self.https),
            _ => ("HTTP_PROXY", &self.http),
        };
        let Some(value) = value.as_deref().map(str::trim) else {
            return Ok(None);
        };
        if is_loopback(url) || self.excludes(url) {
            return Ok(None);
        }
        let scheme = if value.contains("://") { "" } else { "http://" };
        let proxy = Url::parse(&format!("{scheme}{value}")).ok();
        let proxy = proxy.filter(|proxy| matches!(proxy.scheme(), "http" | "https"));
        proxy.map(Some).ok_or(SetupError::Proxy(variable))
    }

    fn excludes(&self, url: &Url) -> bool {
        let port = format!(":{}", url.port_or_known_default().unwrap_or_default());
        let list = self.no_proxy.as_deref().unwrap_or_default();
        // Normalize the entries, because `Matcher` supports neither `*.example.com` nor ports, and does not apply
        // `*` to IP addresses.
        let entries: Vec<&str> = list
            .split([',', ' '])
            .map(|entry| entry.strip_suffix(&port).unwrap_or(entry))
            .map(|entry| entry.strip_prefix("*.").unwrap_or(entry))
            .map(|entry| entry.trim_matches(['[', ']']))
            .collect();
        let matcher = Matcher::builder().all("proxy").no(entries.join(","));
        let origin = url.origin().ascii_serialization().parse();
        entries.contains(&"*") || origin.is_ok_and(|uri| matcher.build().intercept(&uri).is_none())
    }
}

/// Returns whether a URL refers to this machine.
pub fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let is_local = |it: std::net::IpAddr| it.to_canonical().is_loopback() || it.is_unspecified();
    host == "localhost"
        || host.ends_with(".localhost")
        || address::parse_ip_literal(host).is_some_and(is_local)
}

/// A connector layer for a server behind a proxy. The client's resolver sees only the proxy's name, so this layer
/// checks before each connection that the server's addresses are public. It also adds the proxy's address to
/// connection errors.
#[derive(Clone)]
pub(crate) struct ViaProxy {
    /// The proxy's origin, without credentials.
    proxy: Arc<str>,
    /// The host that must resolve to public addresses.
    guarded_host: Option<Arc<str>>,
}

#[derive(Clone)]
pub(crate) struct Connector<S> {
    inner: S,
    route: ViaProxy,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ProxyError {
    #[error("cannot connect through the proxy `{proxy}`")]
    Connect {
        proxy: Arc<str>,
        source: Box<dyn Error + Send + Sync>,
    },
    #[error(
        "cannot resolve `{host}` to check that its address is public (if only the proxy `{proxy}` can \
         resolve it, set `private` to skip the check)"
    )]
    Unresolved {
        host: Arc<str>,
        proxy: Arc<str>,
        #[source]
        error: io::Error,
    },
}

impl ViaProxy {
    pub fn new(proxy: &Url, guarded: Option<&str>) -> Self {
        Self {
            proxy: proxy.origin().ascii_serialization().into(),
            guarded_host: guarded.map(Arc::from),
        }
    }
}

impl<S> Layer<S> for ViaProxy {
    type Service = Connector<S>;

    fn layer(&self, inner: S) -> Connector<S> {
        Connector {
            inner,
            route: self.clone(),
        }
    }
}

impl<S, R> Service<R> for Connector<S>
where
    S: Service<R, Error = BoxError> + Clone + Send + 'static,
    S::Future: Send,
    R: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: R) -> Self::Future {
        // Tower requires calling the same service instance that `poll_ready` succeeded on, so take it and leave a
        // clone.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let ViaProxy {
            proxy,
            guarded_host: guarded,
        } = self.route.clone();
        Box::pin(async move {
            if let Some(host) = guarded {
                match address::lookup(&host, 0, false).await {
                    Ok(_) => {}
                    Err(error) if PrivateAddressError::is_cause_of(&error) => {
                        return Err(PrivateAddressError.into());
                    }
                    Err(error) => return Err(ProxyError::Unresolved { host, proxy, error }.into()),
                }
            }
            let connected = inner.call(request).await;
            connected.map_err(|source| ProxyError::Connect { proxy, source }.into())
        })
    }
}
