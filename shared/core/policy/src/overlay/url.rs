//! Normalizes URLs. A URL that HTTP clients or servers interpret in different ways is rejected.

use percent_encoding::percent_decode_str;
use url::{Host, Url};

/// The maximum length of a DNS name.
const HOST_BYTES_MAX: usize = 253;

/// Returns the URL with a canonical host and path, and without a default port or a fragment.
pub(super) fn normalize(text: &str) -> Result<String, &'static str> {
    const INVALID: &str = "it is not an absolute URL, such as `https://example.com/`";
    if text.contains(|c: char| c.is_control() || c == '\\') || text.trim() != text {
        return Err("the URL contains a backslash, a control character or a surrounding space");
    }
    let (scheme, rest) = text.split_once("://").ok_or(INVALID)?;
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if authority.contains('@') {
        return Err("the URL contains a user name or a password");
    }
    let mut url = Url::parse(text).map_err(|_| INVALID)?;
    if !url.scheme().eq_ignore_ascii_case(scheme) || authority.is_empty() {
        return Err(INVALID);
    }
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => host,
        Some(_) | None => authority,
    };
    url.set_host(Some(&normalize_host(host)?))
        .map_err(|_| INVALID)?;
    let path = percent_decode_str(url.path()).decode_utf8_lossy();
    // The parser has resolved plain `..` segments. Those that remain were disguised, as in `..%2f` and `..;/`.
    let is_parent = |name: &str| name.split(';').next() == Some("..");
    if path.split(['/', '\\']).any(is_parent)
        || path.contains(|c: char| c.is_control() || c == '\\')
    {
        return Err("the path of the URL contains an encoded `..`, backslash or control character");
    }
    let names: Vec<&str> = path.split('/').filter(|it| !it.is_empty()).collect();
    let end = if path.ends_with('/') && !names.is_empty() {
        "/"
    } else {
        ""
    };
    let path = format!("/{}{end}", names.join("/")).replace('%', "%25");
    url.set_path(&path);
    url.set_fragment(None);
    Ok(url.into())
}

/// Returns a host in lowercase ASCII, without a trailing dot.
pub(super) fn normalize_host(text: &str) -> Result<String, &'static str> {
    const INVALID: &str = "the host name is invalid";
    if text.contains('%') {
        return Err(INVALID);
    }
    match Host::parse(text).map_err(|_| INVALID)? {
        Host::Domain(name) => {
            let name = name.strip_suffix('.').unwrap_or(&name);
            let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
            let is_valid = name
                .split('.')
                .all(|it| !it.is_empty() && it.chars().all(is_plain));
            (is_valid && name.len() <= HOST_BYTES_MAX)
                .then(|| name.to_owned())
                .ok_or(INVALID)
        }
        Host::Ipv4(address) if address.to_string() == text => Ok(text.to_owned()),
        Host::Ipv4(_) => Err("the IP address is not written as four decimal numbers"),
        Host::Ipv6(address) => Ok(match address.to_ipv4_mapped() {
            Some(mapped) => mapped.to_string(),
            None => Host::<String>::Ipv6(address).to_string(),
        }),
    }
}

/// Returns whether a normalized host is an IP address.
pub(super) fn is_ip_address(host: &str) -> bool {
    host.starts_with('[') || host.parse::<std::net::Ipv4Addr>().is_ok()
}
