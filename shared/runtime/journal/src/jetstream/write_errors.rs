//! Finds servers on which a stream has stopped after a failed write, or cannot be opened.
//!
//! After a write fails, for example on a full disk, nats-server stores nothing more in that stream until it is
//! restarted. It does not respond to publishers, and the stream's information looks normal. Only the server's health
//! report shows the error.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use futures::StreamExt as _;
use serde::Deserialize;
use tokio::time::timeout;

use super::{connect::ConnectError, link::Link};
use crate::permissions::HEALTH_QUERY;

/// The prefix of the names of all streams of a control plane.
const STREAM_PREFIX: &str = "CONTROL_PLANE";

#[derive(Deserialize)]
struct Report {
    server: Server,
    data: Health,
}

#[derive(Deserialize)]
struct Server {
    name: String,
}

#[derive(Deserialize)]
struct Health {
    #[serde(default)]
    errors: Vec<ReportedError>,
}

#[derive(Deserialize)]
struct ReportedError {
    #[serde(default)]
    stream: String,
    #[serde(default)]
    error: String,
}

/// Returns the first write error of each server that has one, by server name. Waits for the reports of
/// `server_count` servers, up to the time limit. Empty if the broker does not allow the query.
pub(super) async fn query_write_errors(
    link: &Link,
    server_count: usize,
    time_limit: Duration,
) -> BTreeMap<String, String> {
    query_errors(link, server_count, time_limit, "write error").await
}

/// Fails if a single server has the files of a stream that it could not open, typically because its encryption key is
/// wrong. It reports that stream as missing, and an attempt to create it would delete the files.
pub(super) async fn require_readable_store(link: &Link) -> Result<(), ConnectError> {
    const TIME_LIMIT: Duration = Duration::from_secs(5);
    let server_count = link.client.server_info().cluster.is_none().into();
    let mut errors = query_errors(link, server_count, TIME_LIMIT, "could not be recovered").await;
    errors.pop_first().map_or(Ok(()), |(_, reason)| {
        Err(ConnectError::UnreadableStore { reason })
    })
}

async fn query_errors(
    link: &Link,
    server_count: usize,
    time_limit: Duration,
    phrase: &str,
) -> BTreeMap<String, String> {
    let mut errors = BTreeMap::new();
    if server_count == 0 || link.health_denial.is_recent() {
        return errors;
    }
    let collect = async {
        let (inbox, responses) = link.inbox("").await.ok()?;
        let request = Bytes::from_static(br#"{"details":true}"#);
        let sent = link.send(HEALTH_QUERY.to_owned(), Some(inbox), request);
        sent.await.ok()?;
        let mut responses = responses.take(server_count);
        while let Some(message) = responses.next().await {
            let Report { server, data } = serde_json::from_slice(&message.payload).ok()?;
            let is_match = |it: &ReportedError| {
                it.stream.starts_with(STREAM_PREFIX) && it.error.contains(phrase)
            };
            if let Some(found) = data.errors.into_iter().find(is_match) {
                errors.insert(server.name, found.error);
            }
        }
        Some(())
    };
    tokio::select! {
        biased;
        _ = link.publish_rejected(HEALTH_QUERY) => link.health_denial.record(),
        _ = timeout(time_limit, collect) => {}
    }
    errors
}
