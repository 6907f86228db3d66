//! Publishes a single message to a stream, and defines the error codes that indicate a conflict.

use bytes::Bytes;
use connection::headers::header_map;
use serde::Deserialize;

use super::{
    call::{CallError, parse_response},
    link::Link,
};

/// The error codes that indicate a conflict. In order: the optimistic concurrency check found a different sequence,
/// a competing append is in flight, or the subject is taken. The broker also uses the last code for any other
/// storage failure.
pub(super) const CONFLICTS: [u16; 3] = [WRONG_LAST_SEQUENCE, IN_PROCESS, SUBJECT_FULL];
const WRONG_LAST_SEQUENCE: u16 = 10071;
const IN_PROCESS: u16 = 10164;
pub(super) const SUBJECT_FULL: u16 = 10077;

#[derive(Deserialize)]
struct PublishAck {
    seq: u64,
}

/// Publishes once, waits for the acknowledgment and returns the sequence.
pub(super) async fn publish(
    link: &Link,
    subject: &str,
    headers: &[(&str, &str)],
    payload: Bytes,
) -> Result<u64, CallError> {
    let headers = header_map(headers.iter().copied())
        .ok_or_else(|| CallError::Client("invalid message header".to_owned()))?;
    let response = link.call(subject, Some(headers), payload).await?;
    let stored: PublishAck = parse_response(&response.payload)?;
    Ok(stored.seq)
}

/// Publishes a timer. If it must not replace an existing timer and one is already scheduled, that counts as
/// success.
pub(super) async fn arm(
    link: &Link,
    subject: &str,
    headers: &[(&str, &str)],
    payload: Bytes,
) -> Result<(), CallError> {
    match publish(link, subject, headers, payload).await {
        Ok(_) => Ok(()),
        Err(error) => match error.api_code() {
            Some(WRONG_LAST_SEQUENCE) => Ok(()),
            // A competing write is in flight and may still fail, so return a transient error to trigger a retry.
            Some(IN_PROCESS) => Err(CallError::Timeout),
            Some(_) | None => Err(error),
        },
    }
}
