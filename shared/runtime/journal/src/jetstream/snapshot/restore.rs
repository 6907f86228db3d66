//! Restores streams from snapshots, each to its state at the start of its export.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _},
    time::{Instant, sleep},
};

use super::{
    Consumer, RESPONSE_TIMEOUT, Snapshot, SnapshotClient, SnapshotError, Stage, State, broker_error,
};
use crate::jetstream::call::{CallError, parse_response};

/// The timeout for a restored stream to become ready. A cluster must first replicate it to all servers.
const STREAM_READY_TIMEOUT: Duration = Duration::from_mins(10);

/// The timeout for consumers to become ready. A cluster must first elect their leaders.
const CONSUMER_READY_TIMEOUT: Duration = Duration::from_secs(20);

const REDELIVERY_DELAY: Duration = Duration::from_millis(100);

/// The size of each chunk sent to the broker.
const CHUNK_BYTES: usize = 256 * 1024;

impl Snapshot {
    /// Returns `true` if messages were purged during the export. The restored stream may then have gaps until
    /// [`SnapshotClient::purge`] removes the archived messages.
    pub fn may_have_gaps(&self) -> bool {
        let first = self.state.get("first_seq").and_then(Value::as_u64);
        // Only the log is purged. Other streams also lose messages, through acknowledgments or retention limits.
        Stage::of(&self.stream) == Stage::Log && first.is_some_and(|first| first < self.live_from)
    }
}

impl SnapshotClient {
    /// Creates a stream from a snapshot. The stream must not exist.
    pub async fn restore(
        &self,
        snapshot: &Snapshot,
        from: &mut (dyn AsyncRead + Send + Unpin),
    ) -> Result<(), SnapshotError> {
        #[derive(Deserialize)]
        struct Begun {
            deliver_subject: String,
        }
        #[derive(Deserialize)]
        struct Made {
            state: State,
        }
        let Snapshot {
            stream,
            config,
            state,
            ..
        } = snapshot;
        let failed = |error: CallError| broker_error(&format!("restore `{stream}`"), error);
        let subject = format!("$JS.API.STREAM.RESTORE.{stream}");
        let request = json!({ "config": config, "state": state });
        let request = request.to_string().into();
        let started = self.deliver(RESPONSE_TIMEOUT, &subject, request);
        let started = parse_response(&started.await.map_err(failed)?);
        let Begun { deliver_subject } = started.map_err(failed)?;
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let length = from.read(&mut chunk).await?;
            let Some(bytes) = chunk.get(..length) else {
                unreachable!("a read returns at most the size of its buffer")
            };
            let time_limit = if length == 0 {
                STREAM_READY_TIMEOUT
            } else {
                RESPONSE_TIMEOUT
            };
            let bytes = Bytes::copy_from_slice(bytes);
            let response = self.deliver(time_limit, &deliver_subject, bytes);
            let response = response.await.map_err(failed)?;
            if length == 0 {
                let Made { state: restored } = parse_response(&response).map_err(failed)?;
                let last = state.get("last_seq").and_then(Value::as_u64);
                return match last {
                    Some(last) if last == restored.last_seq => Ok(()),
                    Some(_) | None => {
                        let reason = format!(
                            "the restored stream ends at sequence {}, expected {last:?}",
                            restored.last_seq
                        );
                        Err(failed(CallError::UnexpectedResponse(reason)))
                    }
                };
            }
            if !response.is_empty() {
                parse_response::<IgnoredAny>(&response).map_err(failed)?;
            }
        }
    }

    /// Repeats a request only if no server received it. In a cluster, a new subscription takes time to reach all servers.
    async fn deliver(
        &self,
        time_limit: Duration,
        subject: &str,
        bytes: Bytes,
    ) -> Result<Bytes, CallError> {
        let until = Instant::now() + RESPONSE_TIMEOUT;
        loop {
            match self
                .link
                .call_within(time_limit, subject, bytes.clone())
                .await
            {
                Err(CallError::NoResponders) if Instant::now() < until => {
                    sleep(REDELIVERY_DELAY).await;
                }
                response => return Ok(response?.payload),
            }
        }
    }

    /// Creates the stream of a snapshot, without its messages and consumers.
    pub async fn restore_empty(&self, snapshot: &Snapshot) -> Result<(), SnapshotError> {
        let _: IgnoredAny = self
            .call_api(
                &format!("STREAM.CREATE.{}", snapshot.stream),
                &snapshot.config,
            )
            .await?;
        Ok(())
    }

    /// Repeats any purge that happened during the export. Only the archiver has permission to do this.
    pub async fn purge(&self, snapshot: &Snapshot) -> Result<(), SnapshotError> {
        let operation = format!("STREAM.PURGE.{}", snapshot.stream);
        let request = json!({ "seq": snapshot.live_from });
        let _: IgnoredAny = self.call_api(&operation, &request).await?;
        Ok(())
    }

    /// Recreates the durable consumers of a stream, each resuming after its last acknowledged sequence.
    pub async fn restore_consumers(&self, snapshot: &Snapshot) -> Result<(), SnapshotError> {
        let stream = &snapshot.stream;
        for Consumer {
            name,
            config,
            acknowledged,
            ..
        } in &snapshot.consumers
        {
            let mut config = config.clone();
            if let Value::Object(config) = &mut config {
                // The broker sets this field itself.
                config.remove("metadata");
            }
            let create = format!("CONSUMER.CREATE.{stream}.{name}");
            let reset = format!("CONSUMER.RESET.{stream}.{name}");
            for (operation, request) in [
                (create, json!({ "stream_name": stream, "config": config })),
                (reset, json!({ "seq": acknowledged + 1 })),
            ] {
                let response = self.link.api_with_retries::<IgnoredAny>(
                    &operation,
                    &request,
                    CONSUMER_READY_TIMEOUT,
                );
                let response = response.await;
                response.map_err(|error| broker_error(&format!("handle `{operation}`"), error))?;
            }
        }
        Ok(())
    }
}
