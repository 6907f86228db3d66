//! The URL of an MCP endpoint, as a resource indicator (RFC 8707) and as the audience of a token.

pub use reqwest::Url;

/// Returns whether the URL's host is one of the usual names of this machine.
pub fn is_loopback(url: &Url) -> bool {
    matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"))
}

/// Returns whether both URLs have the same origin. All loopback names count as one host.
pub fn is_same_server(one: &Url, other: &Url) -> bool {
    let is_same_host = one.host() == other.host() || (is_loopback(one) && is_loopback(other));
    is_same_host && one.scheme() == other.scheme() && one.port() == other.port()
}

/// Returns the path of `resource` below `endpoint`, without slashes at its ends. Returns `None` if it is elsewhere.
pub fn path_below(endpoint: &str, resource: &str) -> Option<String> {
    let endpoint = Url::parse(endpoint).ok()?;
    let resource = Url::parse(resource).ok()?;
    let base = endpoint.path().trim_end_matches('/');
    let rest = resource.path().strip_prefix(base)?;
    let is_below =
        is_same_server(&endpoint, &resource) && (rest.is_empty() || rest.starts_with('/'));
    is_below.then(|| rest.trim_matches('/').to_owned())
}
