//! The URLs at which clients reach the endpoint. A client rejects metadata for any URL other than the one that its user
//! typed, such as `127.0.0.1` instead of `localhost`.

use auth::resource::{Url, is_loopback, is_same_server};
use axum::http::{HeaderMap, HeaderValue, header::HOST, uri::Authority};

use crate::config::origins::Origins;

/// The URL path of the endpoint.
pub const PATH: &str = "/mcp";

const LOOPBACK_ORIGINS: [&str; 3] = ["http://127.0.0.1:*", "http://[::1]:*", "http://localhost:*"];

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidAddress(String);

#[derive(Clone)]
pub struct Address {
    /// The URL at which the server is reached without a proxy, if known, and otherwise the public URL.
    direct: Url,
    public: Url,
    other_origins: Origins,
}

impl Address {
    pub fn new(direct: &str, public: Option<&str>) -> Result<Self, InvalidAddress> {
        Ok(Self {
            direct: parse(direct)?,
            public: parse(public.unwrap_or(direct))?,
            other_origins: Origins::default(),
        })
    }

    /// Also allows the origins that the environment allows for the API.
    pub fn with_configured_origins(self) -> Result<Self, InvalidAddress> {
        let other_origins =
            Origins::from_env().map_err(|error| InvalidAddress(error.to_string()))?;
        Ok(Self {
            other_origins,
            ..self
        })
    }

    /// Returns the public URL.
    pub fn url(&self) -> &str {
        without_slash(&self.public)
    }

    /// Returns the base URL that a request was sent to. A forged `Host` affects only the response to that request.
    pub fn requested(&self, headers: &HeaderMap) -> String {
        let url = self.by_host(headers);
        without_slash(url.as_ref().unwrap_or(&self.public)).to_owned()
    }

    /// Returns the URL at which the sender of a request uses the console. Its session cookie belongs to one host name.
    pub fn console(&self, headers: &HeaderMap) -> String {
        let is_alias = |url: Url| url.scheme() == "http" && is_same_server(&url, &self.direct);
        if self.by_host(headers).is_some_and(is_alias) {
            return without_slash(&self.direct).to_owned();
        }
        self.requested(headers)
    }

    /// Returns the allowed origins, each with its port, or with `*` for any port.
    pub fn origins(&self) -> Vec<String> {
        let mut origins: Vec<_> = self.exact_origins().map(with_port).collect();
        if is_local(&self.direct) {
            origins.extend(LOOPBACK_ORIGINS.map(str::to_owned));
        }
        origins
    }

    pub fn allows_origin(&self, origin: &HeaderValue) -> bool {
        let origin = origin.to_str().unwrap_or_default();
        let are_both_local =
            is_local(&self.direct) && Url::parse(origin).is_ok_and(|it| is_local(&it));
        are_both_local || self.exact_origins().any(|it| it == origin)
    }

    fn exact_origins(&self) -> impl Iterator<Item = String> {
        let own = [&self.direct, &self.public].map(|it| it.origin().ascii_serialization());
        self.other_origins.names().map(str::to_owned).chain(own)
    }

    /// Returns the URL in the request's `Host`, unless the public URL is more reliable, because a proxy may have
    /// rewritten that header.
    fn by_host(&self, headers: &HeaderMap) -> Option<Url> {
        let host: Authority = headers.get(HOST)?.to_str().ok()?.parse().ok()?;
        let url = format!("{}://{host}{}", self.direct.scheme(), self.direct.path());
        let url = Url::parse(&url).ok()?;
        let has_public_name = !is_loopback(&self.public);
        let is_direct =
            is_same_server(&url, &self.direct) && !headers.contains_key("x-forwarded-proto");
        (is_direct || !has_public_name).then_some(url)
    }
}

fn parse(text: &str) -> Result<Url, InvalidAddress> {
    let url = Url::parse(text).ok();
    url.filter(|it| matches!(it.scheme(), "http" | "https"))
        .ok_or_else(|| {
            InvalidAddress(format!(
                "invalid URL `{text}`: it must start with `https://` or `http://`"
            ))
        })
}

/// The MCP library accepts every port of an origin that has none.
fn with_port(origin: String) -> String {
    let url = Url::parse(&origin).ok().filter(|it| it.port().is_none());
    match url.and_then(|it| it.port_or_known_default()) {
        Some(port) => format!("{origin}:{port}"),
        None => origin,
    }
}

fn is_local(url: &Url) -> bool {
    url.scheme() == "http" && is_loopback(url)
}

fn without_slash(url: &Url) -> &str {
    url.as_str().trim_end_matches('/')
}
