//! Request bodies: JSON objects of limited size and depth. Every endpoint parses them by the same rules, because
//! the input that policy evaluates must be the input that is executed.

use std::{sync::Arc, time::Duration};

use axum::{
    body::{Body, Bytes},
    http::{
        HeaderMap,
        header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE},
    },
};
use compiler::input::{object, problem_from_read_error, read};
use contracts::{
    canonical::parsing::{JsonParseError, Reader},
    problem::{Code, Problem},
    size::REQUEST_BYTES_MAX,
};
use futures::StreamExt as _;
use serde_json::{Map, Value};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum size of a body that does not contain a manifest, step inputs or step output.
pub const BYTES_MAX: usize = 1024 * 1024;

/// The maximum size of a body from an unauthenticated caller. Large enough for the longest token.
const UNAUTHENTICATED_BYTES_MAX: usize = 64 * 1024;

/// The maximum nesting depth of arrays and objects.
pub const DEPTH_MAX: usize = Reader::INPUT.depth_max;

/// The maximum number of values in a body.
pub const VALUES_MAX: usize = Reader::INPUT.values_max;

/// The timeout for receiving a body. The request occupies a concurrency slot in the meantime.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The minimum transfer rate for the part of a body beyond [`BYTES_MAX`].
const BYTES_PER_SECOND_MIN: usize = 256 * 1024;

/// The media type of operation inputs.
pub const JSON: &str = "application/json";

/// Reads JSON from a request whose media type is one of `kinds`. Also returns the matched type.
pub(super) async fn json(
    headers: &HeaderMap,
    body: Body,
    kinds: &[&'static str],
) -> Result<(&'static str, Value), Problem> {
    let kind = media_type(headers, kinds)?;
    let bytes = bytes(headers, body, BYTES_MAX).await?;
    Ok((kind, read(Reader::INPUT, &bytes)?))
}

/// Reads a JSON body that may exceed `BYTES_MAX` or `VALUES_MAX`. If it does, or if its length is unknown, first
/// acquires a permit from `slots` and returns it with the value.
pub(super) async fn large_json(
    headers: &HeaderMap,
    body: Body,
    reader: Reader,
    slots: &Arc<Semaphore>,
) -> Result<(Value, Option<OwnedSemaphorePermit>), Problem> {
    media_type(headers, &[JSON])?;
    let take_slot = async || Arc::clone(slots).acquire_owned().await.ok();
    let slot = match content_length(headers) {
        Some(length) if length > REQUEST_BYTES_MAX => return Err(too_large(REQUEST_BYTES_MAX)),
        Some(length) if length <= BYTES_MAX => None,
        Some(_) | None => take_slot().await,
    };
    let bytes = bytes(headers, body, REQUEST_BYTES_MAX).await?;
    let ordinary = Reader {
        values_max: VALUES_MAX,
        ..reader
    };
    let slot = match slot {
        Some(slot) => Some(slot),
        None => match ordinary.value(&bytes) {
            Err(JsonParseError::TooManyValues(_)) => take_slot().await,
            small => return Ok((small.map_err(problem_from_read_error)?, None)),
        },
    };
    Ok((read(reader, &bytes)?, slot))
}

/// Reads a small JSON object from an unauthenticated caller.
pub async fn read_unauthenticated(
    headers: &HeaderMap,
    body: Body,
) -> Result<Map<String, Value>, Problem> {
    media_type(headers, &[JSON])?;
    parse_object(&bytes(headers, body, UNAUTHENTICATED_BYTES_MAX).await?)
}

pub async fn bytes(headers: &HeaderMap, body: Body, limit: usize) -> Result<Vec<u8>, Problem> {
    let declared_length = content_length(headers);
    if declared_length.is_some_and(|length| length > limit) {
        return Err(too_large(limit));
    }
    let reading = async {
        let mut buffer = Vec::with_capacity(declared_length.unwrap_or(0));
        let mut parts = body.into_data_stream();
        while let Some(part) = parts.next().await {
            let part: Bytes = part.map_err(|error| {
                tracing::debug!(%error, "request body was interrupted");
                Problem::new(
                    Code::InvalidJson,
                    "the request body was interrupted; send the request again",
                )
            })?;
            if buffer.len() + part.len() > limit {
                return Err(too_large(limit));
            }
            buffer.extend_from_slice(&part);
        }
        Ok(buffer)
    };
    let extra = declared_length.unwrap_or(0).saturating_sub(BYTES_MAX) / BYTES_PER_SECOND_MIN;
    let time_limit = RECEIVE_TIMEOUT + Duration::from_secs(extra as u64);
    match tokio::time::timeout(time_limit, reading).await {
        Ok(read) => read,
        Err(_) => Err(Problem::new(
            Code::InvalidJson,
            format!(
                "the request body was not received within {} seconds",
                time_limit.as_secs()
            ),
        )),
    }
}

fn content_length(headers: &HeaderMap) -> Option<usize> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Returns an upper bound on the size of the request body.
pub(super) fn size_upper_bound(headers: &HeaderMap) -> usize {
    content_length(headers).unwrap_or(BYTES_MAX).min(BYTES_MAX)
}

fn too_large(limit: usize) -> Problem {
    Problem::new(
        Code::BodyTooLarge,
        format!(
            "the request body exceeds the limit of {limit} bytes; send large data by reference"
        ),
    )
}

fn media_type(headers: &HeaderMap, kinds: &[&'static str]) -> Result<&'static str, Problem> {
    let encoded = headers
        .get(CONTENT_ENCODING)
        .is_some_and(|value| !value.as_bytes().eq_ignore_ascii_case(b"identity"));
    if encoded {
        return Err(Problem::new(
            Code::UnsupportedMediaType,
            "compressed bodies are not supported: send the body without `Content-Encoding`",
        ));
    }
    let text = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let mut parts = text.split(';').map(str::trim);
    let named = parts.next().unwrap_or_default();
    let kind = kinds.iter().find(|kind| named.eq_ignore_ascii_case(kind));
    let is_utf8 = parts.all(|parameter| {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        !name.eq_ignore_ascii_case("charset")
            || value.trim_matches('"').eq_ignore_ascii_case("utf-8")
    });
    match kind {
        Some(kind) if is_utf8 => Ok(kind),
        Some(_) | None => Err(Problem::new(
            Code::UnsupportedMediaType,
            format!("send `Content-Type: {}`", kinds.join("` or `")),
        )),
    }
}

/// Parses a JSON object sent by a caller, preserving the full precision of its numbers.
pub fn parse_object(bytes: &[u8]) -> Result<Map<String, Value>, Problem> {
    object(read(Reader::INPUT, bytes)?)
}
