//! Reading back the events that a test has stored.

use contracts::{
    position::{Position, Positions},
    record::RecordedEvent,
    subject::AggregateId,
};
use journal::{
    Journal,
    history::{HistoryError, LoadError, ReadConsistency},
    tail::{Scope, Tail},
};

use crate::backends::soon;

/// Loads a history with a confirmed read, because a replica may be missing the last events.
pub async fn load(
    journal: &dyn Journal,
    aggregate: &AggregateId,
) -> Vec<(Position, RecordedEvent)> {
    let loading = journal.load(aggregate, ReadConsistency::Confirmed);
    loading.await.unwrap()
}

pub async fn load_positions(journal: &dyn Journal, aggregate: &AggregateId) -> Vec<Position> {
    positions_of(&load(journal, aggregate).await)
}

pub fn positions_of(events: &[(Position, RecordedEvent)]) -> Vec<Position> {
    events.iter().map(|(position, _)| *position).collect()
}

/// Reads an aggregate page by page. Returns its events and the number of events in each page.
pub async fn load_pages(
    journal: &dyn Journal,
    aggregate: &AggregateId,
) -> (Vec<(Position, RecordedEvent)>, Vec<usize>) {
    let (mut all, mut lengths) = (Vec::<(Position, RecordedEvent)>::new(), Vec::new());
    loop {
        let head = all.last().map(|(_, recorded)| recorded.head());
        let page = journal.page(aggregate, head.as_ref()).await.unwrap();
        assert!(page.is_last || !page.events.is_empty());
        lengths.push(page.events.len());
        all.extend(page.events);
        if page.is_last {
            return (all, lengths);
        }
    }
}

/// Checks that a read failed because the history is corrupt, and returns the reason.
#[track_caller]
pub fn corruption<T>(read: Result<T, LoadError>) -> HistoryError {
    match read {
        Err(LoadError::Corrupt { fault, .. }) => fault,
        other => panic!("the history is not corrupt: {:?}", other.err()),
    }
}

/// Follows the whole log from its beginning.
pub async fn tail_all(journal: &dyn Journal) -> Box<dyn Tail> {
    let beginning = Positions::start();
    journal.tail(&beginning, Scope::Everything).await.unwrap()
}

pub async fn next_positions(tail: &mut dyn Tail, events: usize) -> Vec<Position> {
    let mut seen = Vec::new();
    while seen.len() < events {
        seen.push(soon(tail.next()).await.position);
    }
    seen
}
