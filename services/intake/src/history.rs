//! The events of one aggregate and their folded state, for decisions that inspect individual past events.

use contracts::{
    event::Event,
    position::{Position, Positions},
    record::Recorded,
    subject::AggregateId,
};
use host::{
    aggregate::Aggregate,
    process::Host,
    tracked::{News, Tracked},
    write::{WriteError, Writer},
};
use journal::history::{LoadError, Read};

#[derive(Clone)]
pub(crate) struct History<A> {
    tracked: Tracked<A>,
    pub events: Vec<Recorded>,
    position: Option<Position>,
}

impl<A: Aggregate> History<A> {
    /// Returns the history of an aggregate with no events.
    pub fn empty(host: &Host) -> Self {
        Self {
            tracked: Tracked::absent(host),
            events: Vec::new(),
            position: None,
        }
    }

    /// Loads the full history. Fails if this binary does not support all of its events.
    pub async fn load(host: &Host, aggregate: &AggregateId, read: Read) -> Result<Self, LoadError> {
        let mut history = Self::empty(host);
        let events = history.tracked.load(host, aggregate, read).await?;
        history.note(events);
        Ok(history)
    }

    /// Reads newer events, up to the leader's latest.
    pub async fn catch_up(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
    ) -> Result<(), LoadError> {
        let events = match self.tracked.catch_up(host, aggregate).await? {
            News::Since(events) => events,
            News::Whole(events) => {
                self.events.clear();
                self.position = None;
                events
            }
        };
        self.note(events);
        Ok(())
    }

    /// Appends the next event to the log.
    pub async fn append(&mut self, writer: &Writer<'_>, event: Event) -> Result<(), WriteError> {
        let stored = self.tracked.append(writer, event).await?;
        self.note([stored]);
        Ok(())
    }

    /// Applies the next event, which is already stored.
    pub fn push(&mut self, position: Position, recorded: Recorded) {
        self.tracked.evolve(&recorded);
        self.note([(position, recorded)]);
    }

    fn note(&mut self, events: impl IntoIterator<Item = (Position, Recorded)>) {
        for (position, recorded) in events {
            self.position = Some(position);
            self.events.push(recorded);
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
        self.position
            .map_or_else(Positions::beginning, Positions::from)
    }

    /// Returns the result of `pick` for the last event that it matches.
    pub fn last<'a, T>(&'a self, pick: impl Fn(&'a Event) -> Option<T>) -> Option<T> {
        self.events
            .iter()
            .rev()
            .find_map(|recorded| pick(&recorded.event))
    }
}
