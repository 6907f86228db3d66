//! Sends the events of one decision without waiting for each acknowledgment, so that they take one round trip in
//! total.
//!
//! The broker calls this a fast-ingest batch and supports it since 2.14. Nothing is staged: each event gets the
//! usual optimistic concurrency check and is stored as usual, and other events may be interleaved.
//!
//! INVARIANT: if an event is not stored, neither are any later ones. The broker ends the batch at the first event
//! that it fails to store for any reason, and rejects events that belong to no open batch.

use serde::Deserialize;
use tokio::time::timeout;

use super::{
    call::{ATTEMPT_TIMEOUT, CallError, parse_response},
    group::PreparedEvent,
    link::Link,
};

/// Sends two or more events and waits until all are stored.
pub(super) async fn send(link: &Link, events: Vec<PreparedEvent>) -> Result<(), CallError> {
    #[derive(Deserialize)]
    struct Ended {
        count: usize,
    }
    let mut reconnections = link.reconnections();
    let mut response = link.pipelines.reserve(&link.client).await?;
    let inbox = response.subject.clone();
    let count = events.len();
    let sending = async {
        for (number, event) in (1..).zip(events) {
            // Kind 0 starts the batch, and kind 2 ends it.
            let kind = match number {
                1 => 0,
                _ if number == count => 2,
                _ => 1,
            };
            let reply = format!("{inbox}.{count}.fail.{number}.{kind}.$FI");
            let sent = link.publish(event.subject, Some(reply), event.headers, event.payload);
            sent.await?;
        }
        let message = response.next().await.ok_or(CallError::Reconnected)?;
        let ended: Ended = parse_response(&message.payload)?;
        if ended.count != count {
            let text = format!("{} of {count} events were stored", ended.count);
            return Err(CallError::UnexpectedResponse(text));
        }
        Ok(())
    };
    tokio::select! {
        sent = timeout(ATTEMPT_TIMEOUT, sending) => sent.unwrap_or(Err(CallError::Timeout)),
        () = reconnections.next() => Err(CallError::Reconnected),
    }
}
