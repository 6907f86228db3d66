//! How far the log is backed up. A keeper announces that position, and a service watches it while it waits.
//!
//! The broker reports to the keeper whether an announcement had a subscriber. The keeper then ships at once, so a
//! service never has to send it a request.

use std::time::Duration;

use contracts::position::{Position, Positions};
use futures::{StreamExt as _, future::try_join_all};
use tokio::time::timeout;

use super::{call::Backoff, journal::JetStreamJournal};
use crate::{Unavailable, request::BACKED_UP_SUBJECT};

/// The time within which the broker reports that a message had no subscriber. A later report only costs a shipment.
const NO_SUBSCRIBER_TIMEOUT: Duration = Duration::from_millis(50);

impl JetStreamJournal {
    /// Announces a position, and returns whether a service is watching.
    pub(super) async fn announce_backed_up(&self, positions: &Positions) -> bool {
        let link = &self.link;
        if !link.is_connected() {
            return false;
        }
        // The NATS client would keep a request without a response in memory forever.
        let Ok(mut reply) = link.reserve_reply().await else {
            return false;
        };
        let payload = positions.to_string().into();
        let sent =
            link.client
                .publish_with_reply(BACKED_UP_SUBJECT, reply.subject.clone(), payload);
        sent.await.is_ok() && timeout(NO_SUBSCRIBER_TIMEOUT, reply.next()).await.is_err()
    }

    /// Waits until the backup has every event that is stored now.
    pub(super) async fn until_backed_up(&self) {
        let mut backoff = Backoff::default();
        while let Err(error) = self.watch_backup().await {
            tracing::debug!(%error, "cannot watch the backup, will retry");
            backoff.wait().await;
        }
    }

    async fn watch_backup(&self) -> Result<(), Unavailable> {
        let operation = "watch the backup";
        let announcements = self.link.client.subscribe(BACKED_UP_SUBJECT).await;
        let mut announcements = announcements.map_err(|it| Unavailable::new(operation, it))?;
        let ends = self.count.streams().into_iter().map(async |stream| {
            let sequence = self.live_range(stream).await?.last_seq;
            Ok::<_, Unavailable>(Position { stream, sequence })
        });
        let mut end = Positions::start();
        for position in try_join_all(ends).await? {
            end.advance(position);
        }
        while let Some(message) = announcements.next().await {
            let text = String::from_utf8_lossy(&message.payload);
            if text.parse().is_ok_and(|it: Positions| it.covers(&end)) {
                return Ok(());
            }
        }
        Err(Unavailable::new(operation, "the connection is closed"))
    }
}
