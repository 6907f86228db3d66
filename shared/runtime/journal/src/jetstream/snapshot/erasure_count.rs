//! Lets a full backup detect an erasure that overlaps it.

use contracts::{event::EventName, position::StreamId};
use serde::Deserialize;
use serde_json::json;

use super::{SnapshotClient, SnapshotError};
use crate::layout::event_filter;

impl SnapshotClient {
    /// Counts the events that begin or complete an erasure, in all workspaces.
    pub async fn erasure_events(&self) -> Result<u64, SnapshotError> {
        #[derive(Deserialize)]
        struct Subjects {
            total: u64,
        }
        let operation = format!("STREAM.INFO.{}", StreamId::Catalogue.name());
        let mut count = 0;
        for event in [EventName::ErasureRecorded, EventName::ErasureCompleted] {
            // Each event has its own subject. With this offset, the broker counts them without listing any.
            let request = json!({ "subjects_filter": event_filter(event), "offset": i32::MAX });
            let subjects: Subjects = self.call_api(&operation, &request).await?;
            count += subjects.total;
        }
        Ok(count)
    }
}
