//! The events of one aggregate and their folded state, for decisions that inspect individual past events.

use std::sync::Arc;

use contracts::{
    event::Event,
    position::{Position, Positions},
    record::RecordedEvent,
    subject::AggregateId,
};
use host::{
    aggregate::Aggregate,
    process::Host,
    tracked::{LoadedEvents, Tracked},
    write::{WriteError, Writer},
};
use journal::history::{LoadError, ReadConsistency};

#[derive(Clone)]
pub(crate) struct History<A> {
    tracked: Tracked<A>,
    pub events: Arc<Vec<RecordedEvent>>,
    position: Option<Position>,
}

impl<A: Aggregate> History<A> {
    /// Returns the history of an aggregate with no events.
    pub fn empty(host: &Host) -> Self {
        Self {
            tracked: Tracked::absent(host),
            events: Arc::default(),
            position: None,
        }
    }

    /// Loads the full history. Fails if this binary does not support all of its events.
    pub async fn load(
        host: &Host,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Self, LoadError> {
        let mut history = Self::empty(host);
        let events = history.tracked.load(host, aggregate, read).await?;
        history.record_events(events);
        Ok(history)
    }

    /// Reads newer events, up to the leader's latest.
    pub async fn catch_up(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
    ) -> Result<(), LoadError> {
        let events = match self.tracked.catch_up(host, aggregate).await? {
            LoadedEvents::Incremental(events) => events,
            LoadedEvents::FullHistory(events) => {
                self.events = Arc::default();
                self.position = None;
                events
            }
        };
        self.record_events(events);
        Ok(())
    }

    /// Appends the next event to the log.
    pub async fn append(&mut self, writer: &Writer<'_>, event: Event) -> Result<(), WriteError> {
        let stored = self.tracked.append(writer, event).await?;
        self.record_events([stored]);
        Ok(())
    }

    /// Applies the next event, which is already stored.
    pub fn push(&mut self, position: Position, recorded: RecordedEvent) {
        self.tracked.evolve(&recorded);
        self.record_events([(position, recorded)]);
    }

    fn record_events(&mut self, events: impl IntoIterator<Item = (Position, RecordedEvent)>) {
        for (position, recorded) in events {
            self.position = Some(position);
            Arc::make_mut(&mut self.events).push(recorded);
        }
    }

    /// Keeps only the state. A cached history shares its events, so adding one to a clone would copy them all.
    pub fn without_events(self) -> Self {
        Self {
            events: Arc::default(),
            ..self
        }
    }

    pub fn state(&self) -> &A {
        &self.tracked.state
    }

    pub fn tracked(&self) -> &Tracked<A> {
        &self.tracked
    }

    /// Returns the position of the last event.
    pub fn position(&self) -> Positions {
        self.position.map_or_else(Positions::start, Positions::from)
    }

    /// Returns the result of `pick` for the last event that it matches.
    pub fn last<'a, T>(&'a self, pick: impl Fn(&'a Event) -> Option<T>) -> Option<T> {
        self.events
            .iter()
            .rev()
            .find_map(|recorded| pick(&recorded.event))
    }
}
