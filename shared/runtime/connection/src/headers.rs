//! Converts message headers between the NATS client's format and name-value pairs.

use async_nats::{HeaderMap, HeaderName, HeaderValue};

/// The standard event and concurrency check headers. These names are known to be valid.
const KNOWN_HEADERS: [&str; 10] = [
    "Nats-Expected-Last-Subject-Sequence",
    "Nats-Expected-Last-Subject-Sequence-Subject",
    "ce-causationid",
    "ce-datacontenttype",
    "ce-id",
    "ce-prevhash",
    "ce-source",
    "ce-specversion",
    "ce-time",
    "ce-type",
];

/// Converts headers to the client's format. Returns `None` if any of them is invalid.
pub fn header_map<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<HeaderMap> {
    pairs
        .into_iter()
        .map(|(name, value)| {
            let known = KNOWN_HEADERS.iter().find(|known| **known == name);
            let name = match known {
                Some(known) => HeaderName::from_static(known),
                None => name.parse().ok()?,
            };
            let value: HeaderValue = value.parse().ok()?;
            Some((name, value))
        })
        .collect()
}

/// Converts headers to pairs, omitting those for which `is_omitted` returns `true`.
pub fn header_pairs(
    headers: Option<&HeaderMap>,
    is_omitted: impl Fn(&str) -> bool,
) -> Vec<(String, String)> {
    let Some(headers) = headers else {
        return Vec::new();
    };
    let mut pairs = Vec::with_capacity(headers.len());
    for (name, values) in headers.iter() {
        let name: &str = name.as_ref();
        if !is_omitted(name) {
            let pair = |value: &HeaderValue| (name.to_owned(), value.as_str().to_owned());
            pairs.extend(values.iter().map(pair));
        }
    }
    pairs.sort_unstable();
    pairs
}

/// Like [`header_map`], for owned pairs.
pub fn encode_headers(headers: &[(String, String)]) -> Option<HeaderMap> {
    header_map(
        headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    )
}
