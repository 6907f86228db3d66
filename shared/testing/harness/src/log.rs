//! Direct access to an event log, in memory or on a broker.

use std::{sync::Arc, time::Duration};

use contracts::{
    event::{Event, Service},
    position::{Position, Positions},
    record::RecordedEvent,
    subject::AggregateId,
};
use host::{clock::System, process::Host};
use journal::{Journal, history::ReadConsistency, tail::Scope};
use tokio_util::sync::CancellationToken;

/// Returns the host of a service that runs inside the test, on the real clock.
pub fn host(service: Service, journal: Arc<dyn Journal>, ack_wait: Duration) -> Host {
    let shutdown = CancellationToken::new();
    Host::new(service, journal, Arc::new(System), ack_wait, shutdown)
}

/// Returns the confirmed events of an aggregate with their positions.
pub async fn load(
    journal: &dyn Journal,
    aggregate: &AggregateId,
) -> Vec<(Position, RecordedEvent)> {
    let loaded = journal.load(aggregate, ReadConsistency::Confirmed).await;
    loaded.unwrap()
}

/// Returns the confirmed events of an aggregate.
pub async fn history(journal: &dyn Journal, aggregate: &AggregateId) -> Vec<RecordedEvent> {
    let loaded = load(journal, aggregate).await;
    loaded.into_iter().map(|(_, recorded)| recorded).collect()
}

/// Reads the log from its beginning, and waits for the first wanted event in `scope`. It has no timeout.
pub async fn first(
    journal: &dyn Journal,
    scope: Scope,
    mut is_wanted: impl FnMut(&Event) -> bool,
) -> RecordedEvent {
    let mut tail = journal.tail(&Positions::start(), scope).await.unwrap();
    loop {
        let recorded = tail.next().await.recorded.unwrap();
        if is_wanted(&recorded.event) {
            return recorded;
        }
    }
}
