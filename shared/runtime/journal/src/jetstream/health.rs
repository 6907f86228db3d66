//! Checks with the broker whether the log is usable.

use std::time::Duration;

use async_nats::HeaderMap;
use bytes::Bytes;
use contracts::{event::EventName, position::StreamId, subject::ROOT};
use futures::future::{join, join_all, join3};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;
use tokio::time::timeout;

use super::{
    call::{CallError, parse_response},
    journal::JetStreamJournal,
    write_errors::query_write_errors,
};
use crate::{
    health::HealthError,
    layout::{ARCHIVE, OBJECTS, TIMERS},
};

/// The timeout for the broker's responses. A Kubernetes probe waits one second.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(800);

impl JetStreamJournal {
    pub(super) async fn probe_health(&self) -> Option<HealthError> {
        if !self.link.is_connected() {
            return Some(HealthError::Unreachable);
        }
        let streams = self.count.streams().into_iter();
        let log_errors = join_all(streams.map(async |stream| {
            let name = stream.name();
            match join(self.has_quorum(&name), self.can_store(stream)).await {
                (true, Some(true)) => None,
                (true, Some(false)) => Some(HealthError::Full(stream)),
                (false, _) | (_, None) => Some(HealthError::Down(Some(stream))),
            }
        }));
        let other_quorums = join_all([ARCHIVE, OBJECTS, TIMERS].map(|name| self.has_quorum(name)));
        let (log_errors, other_quorums, has_write_error) =
            join3(log_errors, other_quorums, self.has_write_error()).await;
        if has_write_error {
            Some(HealthError::WriteFailed)
        } else if let Some(error) = log_errors.into_iter().flatten().next() {
            Some(error)
        } else if !other_quorums.into_iter().all(|is_available| is_available) {
            Some(HealthError::Down(None))
        } else {
            self.missing_consumers
                .has_any()
                .then_some(HealthError::ConsumerMissing)
        }
    }

    /// Returns `true` if a single server has stopped a stream. In a cluster, the other servers take over.
    async fn has_write_error(&self) -> bool {
        self.link.client.server_info().cluster.is_none()
            && !query_write_errors(&self.link, 1, RESPONSE_TIMEOUT)
                .await
                .is_empty()
    }

    /// Returns `true` if a stream has a leader and enough online replicas to store a message.
    async fn has_quorum(&self, stream: &str) -> bool {
        #[derive(Deserialize)]
        struct Info {
            cluster: Option<Cluster>,
        }
        #[derive(Deserialize)]
        struct Cluster {
            /// Absent if there is no leader and another server responded.
            leader: Option<String>,
            #[serde(default)]
            replicas: Vec<Replica>,
        }
        #[derive(Deserialize)]
        struct Replica {
            #[serde(default)]
            offline: bool,
        }
        let operation = format!("STREAM.INFO.{stream}");
        let request = self.link.api::<Info>(&operation, &Value::Null);
        let Ok(Ok(info)) = timeout(RESPONSE_TIMEOUT, request).await else {
            return false;
        };
        info.cluster.is_none_or(|Cluster { leader, replicas }| {
            // `replicas` excludes the leader, so a quorum remains if up to half of them are offline.
            let away = replicas.iter().filter(|other| other.offline).count();
            leader.is_some_and(|leader| !leader.is_empty()) && away * 2 <= replicas.len()
        })
    }

    /// Returns whether a stream can store an event, or `None` if it does not respond. The probe is a batch whose ID
    /// is too long: the broker checks for free space before it rejects the ID, and stores nothing.
    async fn can_store(&self, stream: StreamId) -> Option<bool> {
        /// A batch ID longer than the broker accepts.
        const NAME: &str = "this-name-is-too-long-for-a-batch-so-that-nothing-is-ever-stored-x";
        /// "atomic publish batch ID is invalid"
        const TOO_LONG: u16 = 10179;
        // Probe with an incident subject, because every service may write incidents. Skip the catalog, which has
        // no event type that every service may write.
        let Some(shard) = self.count.shard_in(stream) else {
            return Some(true);
        };
        let event = EventName::IncidentRaised;
        let kind = event.aggregate().as_str();
        let subject = format!("{ROOT}.global.{kind}.{shard}.readiness.0.{event}");
        let mut headers = HeaderMap::new();
        headers.insert("Nats-Batch-Id", NAME);
        headers.insert("Nats-Batch-Sequence", "1");
        let request = self.link.call(&subject, Some(headers), Bytes::new());
        let response = match timeout(RESPONSE_TIMEOUT, request).await {
            Ok(Ok(response)) => parse_response::<IgnoredAny>(&response.payload),
            // This process may not write, so a full stream does not affect it.
            Ok(Err(CallError::Forbidden(_))) => return Some(true),
            Ok(Err(_)) | Err(_) => return None,
        };
        Some(response.is_err_and(|error| error.api_code() == Some(TOO_LONG)))
    }
}
