//! How far the services have processed the streams.

use std::collections::BTreeMap;

use contracts::{event::Service, position::StreamId};
use serde::Deserialize;

use super::{Archiver, maintenance_error};
use crate::{archive::ArchiveError, delivery, jetstream::call::READ_TIMEOUT};

impl Archiver {
    /// Returns the first sequence in each stream that the service may not have processed.
    pub async fn unprocessed_from(
        &self,
        service: Service,
    ) -> Result<BTreeMap<StreamId, u64>, ArchiveError> {
        let consumers: Vec<_> = delivery::execution_consumers()
            .filter(|(owner, ..)| *owner == service)
            .map(|(owner, purpose, event)| delivery::name_for(owner, purpose, event))
            .collect();
        let mut unprocessed = BTreeMap::new();
        for stream in self.streams() {
            let mut processed = self.journal.live_range(stream).await?.last_seq;
            for consumer in &consumers {
                let floor = self.ack_floor(stream, consumer, processed).await?;
                processed = processed.min(floor.unwrap_or(0));
            }
            unprocessed.insert(stream, processed + 1);
        }
        Ok(unprocessed)
    }

    /// Returns the sequence up to which a consumer has acknowledged everything, or `None` if the consumer was never
    /// created.
    pub(super) async fn ack_floor(
        &self,
        stream: StreamId,
        consumer: &str,
        last: u64,
    ) -> Result<Option<u64>, ArchiveError> {
        #[derive(Deserialize)]
        struct Info {
            ack_floor: Floor,
            num_ack_pending: u64,
            num_pending: u64,
        }
        #[derive(Deserialize)]
        struct Floor {
            stream_seq: u64,
        }
        let link = &self.journal.link;
        let info = link.consumer(&stream.name(), consumer, READ_TIMEOUT).await;
        let info: Option<Info> = info.map_err(|error| maintenance_error(stream, error))?;
        Ok(info.map(|info| {
            if info.num_pending == 0 && info.num_ack_pending == 0 {
                last
            } else {
                info.ack_floor.stream_seq
            }
        }))
    }
}
