//! Whether every server of a cluster is following. One that misses a block's end and its purge keeps that block.

use std::time::Duration;

use contracts::position::StreamId;
use serde::Deserialize;
use serde_json::Value;

use super::{
    archiver::Archiver,
    call::{CallError, READ_TIMEOUT},
    journal::StreamSize,
};
use crate::layout::{ARCHIVE, OBJECTS, REJECTED};

/// A replica of a busy stream is always a few entries behind, and responds to a heartbeat every second.
const REPLICA_LAG_MAX: u64 = 1_000;
const REPLICA_SILENCE_MAX: Duration = Duration::from_secs(3);

#[derive(Deserialize)]
pub(super) struct StreamInfo {
    pub state: StreamSize,
    #[serde(default)]
    cluster: Cluster,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Cluster {
    replicas: Vec<Replica>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Replica {
    name: String,
    current: bool,
    offline: bool,
    lag: u64,
    /// The nanoseconds since its last response, or zero if there has been none.
    active: u64,
}

impl Replica {
    fn is_following(&self) -> bool {
        let responds = self.active > 0 && Duration::from_nanos(self.active) < REPLICA_SILENCE_MAX;
        responds && !self.offline && (self.current || self.lag <= REPLICA_LAG_MAX)
    }
}

impl Archiver {
    pub(super) async fn is_replicated(&self) -> Result<bool, CallError> {
        Ok(!self.stream_info(ARCHIVE).await?.cluster.replicas.is_empty())
    }

    pub(super) async fn absent_replica(&self) -> Result<Option<String>, CallError> {
        let mut streams = [ARCHIVE, OBJECTS, REJECTED].map(str::to_owned).to_vec();
        streams.extend(self.streams().into_iter().map(StreamId::name));
        for stream in streams {
            let replicas = self.stream_info(&stream).await?.cluster.replicas;
            if let Some(absent) = replicas.into_iter().find(|it| !it.is_following()) {
                return Ok(Some(absent.name));
            }
        }
        Ok(None)
    }

    pub(super) async fn stream_info(&self, stream: &str) -> Result<StreamInfo, CallError> {
        let operation = format!("STREAM.INFO.{stream}");
        self.journal
            .link
            .api_with_retries(&operation, &Value::Null, READ_TIMEOUT)
            .await
    }
}
