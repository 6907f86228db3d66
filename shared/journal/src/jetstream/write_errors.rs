//! Finds servers on which a stream has stopped after a failed write.
//!
//! After a write fails, for example on a full disk, nats-server stores nothing more in that stream until it is
//! restarted. It does not respond to publishers, and the stream's information looks normal. Only the server's health
//! report shows the error.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::StreamExt as _;
use serde::Deserialize;
use tokio::time::{Instant, timeout};

use super::link::Link;
use crate::permissions::HEALTH_QUERY;

/// How long to skip the query after the broker denied it. An older broker configuration does not allow the query,
/// and both the broker and this process log every denial.
const RETRY_DENIED_AFTER: Duration = Duration::from_mins(10);

/// The prefix of the names of all streams of a control plane.
const STREAM_PREFIX: &str = "CONTROL_PLANE";

/// When the broker last denied the query on a connection.
#[derive(Clone, Default)]
pub(super) struct LastDenial(Arc<Mutex<Option<Instant>>>);

impl LastDenial {
    fn is_recent(&self) -> bool {
        let at = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        at.is_some_and(|at| at.elapsed() < RETRY_DENIED_AFTER)
    }

    fn record(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }
}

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
    let mut write_errors = BTreeMap::new();
    if server_count == 0 || link.health_denial.is_recent() {
        return write_errors;
    }
    let collect = async {
        let (inbox, responses) = link.inbox("").await.ok()?;
        let request = Bytes::from_static(br#"{"details":true}"#);
        let sent = link.send(HEALTH_QUERY.to_owned(), Some(inbox), request);
        sent.await.ok()?;
        let mut responses = responses.take(server_count);
        while let Some(message) = responses.next().await {
            let Report { server, data } = serde_json::from_slice(&message.payload).ok()?;
            let is_write_error = |it: &ReportedError| {
                it.stream.starts_with(STREAM_PREFIX) && it.error.contains("write error")
            };
            if let Some(found) = data.errors.into_iter().find(is_write_error) {
                write_errors.insert(server.name, found.error);
            }
        }
        Some(())
    };
    tokio::select! {
        biased;
        _ = link.publish_rejected(HEALTH_QUERY) => link.health_denial.record(),
        _ = timeout(time_limit, collect) => {}
    }
    write_errors
}
