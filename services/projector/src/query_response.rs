//! Query responses: JSON with an `ETag`, so that an unchanged response is not sent again. Responses depend on the
//! caller, so only the caller may cache them, and must revalidate before each use.

use axum::{
    body::Body,
    http::{
        HeaderMap, HeaderValue, Method, StatusCode,
        header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY},
    },
    response::{IntoResponse as _, Response},
};
use contracts::{
    canonical::{Digest, decimal},
    problem::{Code, Problem},
};
use serde::Serialize;

/// The method and headers of the request being handled.
#[derive(Debug, Clone, Copy)]
pub struct RequestHead<'a> {
    pub method: &'a Method,
    pub headers: &'a HeaderMap,
}

/// Builds the response, or a 304 if the caller's cached copy is current.
pub fn respond_with_etag<T: Serialize>(
    request: RequestHead<'_>,
    result: &T,
) -> Result<Response, Problem> {
    let body = serde_json::to_vec(result)
        .map(decimal::untag_bytes)
        .map_err(|error| {
            tracing::error!(%error, "failed to serialize a response as JSON");
            Problem::of(Code::Internal)
        })?;
    let tag = format!("W/\"{}\"", Digest::of(without_position(&body)));
    let mut response = if *request.method == Method::GET && matches_etag(request.headers, &tag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        let json = HeaderValue::from_static("application/json");
        ([(CONTENT_TYPE, json)], Body::from(body)).into_response()
    };
    let headers = response.headers_mut();
    if let Ok(tag) = HeaderValue::try_from(tag) {
        headers.insert(ETAG, tag);
    }
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    headers.insert(
        VARY,
        HeaderValue::from_static("authorization, cookie, x-control-plane-workspace"),
    );
    Ok(response)
}

/// Strips the trailing position from a response body. The position advances with every event in the log, even if
/// the result is unchanged. The tag is therefore weak: responses with the same tag may differ in their position.
fn without_position(body: &[u8]) -> &[u8] {
    let last = || {
        let rest = body.strip_suffix(b"\"}")?;
        let value = rest.iter().rposition(|byte| *byte == b'"')?;
        rest.get(..value)?.strip_suffix(b",\"position\":")
    };
    last().unwrap_or(body)
}

/// Returns whether `If-None-Match` contains the tag, using the weak comparison that RFC 9110 requires.
pub fn matches_etag(headers: &HeaderMap, tag: &str) -> bool {
    let opaque = |tag: &'_ str| tag.strip_prefix("W/").unwrap_or(tag).to_owned();
    let tag = opaque(tag);
    let listed = headers.get_all(IF_NONE_MATCH).iter();
    listed
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(str::trim)
        .any(|listed| listed == "*" || opaque(listed) == tag)
}
