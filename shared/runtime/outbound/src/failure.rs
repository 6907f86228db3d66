//! Describes request failures and parses retry delays.

use std::{error::Error, iter::successors, time::Duration};

use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};

use crate::proxy::ProxyError;

/// Explanations for errors that the TLS and proxy libraries report only by name.
const EXPLANATIONS: [(&str, &str); 8] = [
    (
        "tunnel error: unsuccessful",
        "the proxy rejected the credentials or the destination, or cannot reach the server",
    ),
    (
        "UnknownIssuer",
        "the server's certificate is not signed by a trusted authority: configure its CA file",
    ),
    (
        "CaUsedAsEndEntity",
        "the server presents a CA certificate as its own: issue it one with `CA:FALSE`",
    ),
    (
        "CertificateRequired",
        "the server requires a client certificate",
    ),
    (
        "UnknownCA",
        "the server does not trust the issuer of the client certificate",
    ),
    (
        "BadCertificate",
        "the server requires a valid client certificate",
    ),
    (
        "KeyMismatch",
        "the private key does not belong to the client certificate",
    ),
    (
        "InvalidContentType",
        "the server does not use TLS on this port",
    ),
];

/// Describes an error and its sources in one line. It omits the request's URL, which may contain a secret.
pub fn cause(error: &(dyn Error + 'static)) -> String {
    let mut text = String::new();
    for error in successors(Some(error), |&error| error.source()) {
        let mut part = error.to_string();
        if let Some(request) = error.downcast_ref::<reqwest::Error>() {
            if request.source().is_some() {
                continue;
            }
            if let Some(url) = request.url() {
                part = part.replace(&format!(" for url ({url})"), "");
            }
        }
        // Skip text that is already included, because some errors repeat their source. Also skip hyper's outermost
        // error, which only names the stage that failed.
        if text.contains(&part) || part.starts_with("client error (") && error.source().is_some() {
            continue;
        }
        if !text.is_empty() {
            text.push_str(": ");
        }
        text.push_str(&part);
    }
    add_explanation(text)
}

/// Describes only the innermost error, without host names or addresses. Use it for readers who must not learn the
/// request's destination.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let chain: Vec<_> = successors(Some(error), |&error| error.source()).collect();
    let root = chain.last().map(ToString::to_string).unwrap_or_default();
    // Cut the message at the first quote, because certificate name errors quote host names.
    let root = root.split(" \"").next().unwrap_or_default();
    let is_proxied = chain.iter().any(|error| error.is::<ProxyError>());
    let prefix = if is_proxied { "via a proxy: " } else { "" };
    add_explanation(format!("{prefix}{root}"))
}

fn add_explanation(text: String) -> String {
    match EXPLANATIONS.iter().find(|(name, _)| text.contains(name)) {
        Some((_, explanation)) if !text.contains(explanation) => format!("{text} ({explanation})"),
        Some(_) | None => text,
    }
}

/// Returns the delay that a response requests in `Retry-After`. A date is compared with the response's `Date`
/// header, so the result does not depend on the local clock.
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let header = |name| Some(headers.get(name)?.to_str().ok()?.trim());
    let value = header(RETRY_AFTER)?;
    // Some servers send fractions of a second.
    if let Ok(seconds) = value.parse::<f64>() {
        let delay = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        return (seconds >= 0.0).then_some(delay);
    }
    let until = httpdate::parse_http_date(value).ok()?;
    let now = httpdate::parse_http_date(header(DATE)?).ok()?;
    Some(until.duration_since(now).unwrap_or_default())
}
