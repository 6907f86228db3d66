//! Caches the state of one aggregate and appends events to it. Every writer uses this module.
//!
//! How fresh a state must be depends on the decision:
//!
//! * **A decision to append** is protected by the broker's optimistic concurrency check, which rejects an event if
//!   its version is already taken. The check is unreliable only for versions that may have been purged, and after a
//!   reconnection, when the last known events may have been lost. In those cases the state is refreshed before any
//!   append. See [`freshness`](crate::freshness).
//! * **A decision to append nothing** has no such check. A service that handles an event only needs a state that
//!   includes that event, because later events will trigger the service again. A request is served from the stream
//!   leader's state. See [`Tracked::catch_up`].

use contracts::{
    event::Event, position::Position, record::RecordedEvent, subject::AggregateId, time::Timestamp,
};
use journal::history::{LoadError, ReadConsistency};
use tokio::time::Instant;

use crate::{
    aggregate::{self, Aggregate},
    freshness::{AsOf, is_recent},
    process::Host,
    write::{SealedEvent, WriteError, WriteOutcome, Writer},
};

/// Whether the cached state can be used for a decision, or must be read first.
#[derive(Debug, Clone, Copy)]
enum Trust {
    /// Nothing has been read yet. The first read may use any replica that has the triggering event.
    NotLoaded,
    /// The state must be loaded from the leader before the next decision.
    NeedsReload,
    /// Another process may have written. New events must be read before the next decision.
    Stale,
    Full,
}

/// The events returned by a read.
pub enum LoadedEvents {
    /// The events after those already known.
    Incremental(Vec<(Position, RecordedEvent)>),
    /// The whole history, because the previous state could not be trusted.
    FullHistory(Vec<(Position, RecordedEvent)>),
}

/// The cached state of one aggregate, and whether it is up to date.
#[derive(Debug, Clone)]
pub struct Tracked<A> {
    pub state: A,
    as_of: AsOf,
    trust: Trust,
    /// An event that the broker delivered before the state was first loaded. The load then reads only the preceding
    /// events.
    delivered: Option<RecordedEvent>,
    /// Whether the leaders have confirmed the loaded state, which matters if it has no events.
    is_confirmed: bool,
}

impl<A: Aggregate> Tracked<A> {
    pub fn unloaded(host: &Host) -> Self {
        Self {
            trust: Trust::NotLoaded,
            ..Self::absent(host)
        }
    }

    /// Creates the state of an aggregate that has no events.
    pub fn absent(host: &Host) -> Self {
        Self {
            state: A::empty(),
            as_of: AsOf::now(host.journal.as_ref()),
            trust: Trust::Full,
            delivered: None,
            is_confirmed: false,
        }
    }

    /// Uses a delivered event to avoid reads. No read is needed if it is the aggregate's first event or directly
    /// follows the current state. Otherwise, if nothing has been read yet, only the preceding events are needed.
    pub fn accept_delivered(
        &mut self,
        host: &Host,
        event: &RecordedEvent,
        epoch: u64,
        received: Instant,
    ) {
        if epoch != host.journal.epoch() {
            // After a reconnection, a previously delivered event may have been lost from the log.
            return self.invalidate();
        }
        if aggregate::check_rules_version(event).is_err() {
            return;
        }
        if aggregate::is_successor(self.state.head(), event) {
            self.evolve(event);
        } else if matches!(self.trust, Trust::NotLoaded)
            && is_recent(event, host.now(), host.fold_age_max)
        {
            if event.version() == 1 {
                self.evolve(event);
                self.trust = Trust::Full;
                self.as_of = AsOf {
                    at: received,
                    epoch,
                };
            } else {
                self.delivered = Some(event.clone());
            }
        }
    }

    /// Applies the next stored event.
    pub fn evolve(&mut self, event: &RecordedEvent) {
        // If the fold panics, the state is lost, and the next user of a shared cache must reload it.
        let trust = std::mem::replace(&mut self.trust, Trust::NeedsReload);
        let state = std::mem::replace(&mut self.state, A::empty());
        self.state = state.evolve(event);
        self.trust = trust;
    }

    /// Returns the time since the state was last read or written.
    pub(crate) fn age(&self) -> std::time::Duration {
        self.as_of.at.elapsed()
    }

    /// Forces a reload before the next decision.
    pub fn invalidate(&mut self) {
        self.trust = Trust::NeedsReload;
    }

    /// Records that another process may have written.
    pub fn mark_stale(&mut self) {
        if matches!(self.trust, Trust::Full) {
            self.trust = Trust::Stale;
        }
    }

    /// Brings the state up to date if it may be older than `version` or than the stream leader's state.
    pub async fn refresh(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<(), LoadError> {
        match self.trust {
            Trust::Full if host.is_fresh(self.as_of) && self.state.version() >= version => {}
            Trust::NotLoaded if version > 0 => {
                let as_of = AsOf::now(host.journal.as_ref());
                let journal = host.journal.as_ref();
                self.state = match self.delivered.take() {
                    Some(event) if event.version() == version => {
                        aggregate::load_up_to(journal, aggregate, &event).await?
                    }
                    Some(_) | None => aggregate::load(journal, aggregate, version).await?,
                };
                self.as_of = as_of;
                self.trust = Trust::Full;
            }
            Trust::Full | Trust::Stale => {
                let epoch = self.as_of.epoch;
                self.catch_up(host, aggregate).await?;
                // After a reconnection, a delivered event may have been lost from the log.
                if self.as_of.epoch == epoch {
                    aggregate::check_reached(&self.state, aggregate, version)?;
                }
            }
            Trust::NotLoaded | Trust::NeedsReload => {
                self.load(host, aggregate, ReadConsistency::Confirmed)
                    .await?;
            }
        }
        Ok(())
    }

    /// Reloads the state and returns the whole history. The returned list is empty if the aggregate type sets
    /// `RESTORED_FROM_LAST`.
    pub async fn load(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
        read: ReadConsistency,
    ) -> Result<Vec<(Position, RecordedEvent)>, LoadError> {
        let as_of = AsOf::now(host.journal.as_ref());
        let (state, events) = if let Some(count) = A::RESTORED_FROM_LAST {
            let latest = host.journal.latest(aggregate, count).await?;
            latest.iter().try_for_each(aggregate::check_rules_version)?;
            (latest.iter().fold(A::empty(), A::evolve), Vec::new())
        } else {
            let events = host.journal.load(aggregate, read).await?;
            (aggregate::fold(&events)?, events)
        };
        *self = Self {
            state,
            as_of,
            trust: Trust::Full,
            delivered: None,
            is_confirmed: read == ReadConsistency::Confirmed,
        };
        Ok(events)
    }

    /// Reads new events, up to the leader's last one. Reloads the whole history if the current state cannot be
    /// trusted.
    pub async fn catch_up(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
    ) -> Result<LoadedEvents, LoadError> {
        let at = Instant::now();
        let head = self.state.head();
        let known = match self.trust {
            Trust::Full | Trust::Stale => head,
            Trust::NotLoaded | Trust::NeedsReload => None,
        };
        let journal = host.journal.as_ref();
        let was_absent = self.is_confirmed && head.is_none() && matches!(self.trust, Trust::Full);
        if was_absent && !journal.was_created(aggregate).await? && host.is_fresh(self.as_of) {
            self.as_of.at = at;
            return Ok(LoadedEvents::Incremental(Vec::new()));
        }
        let since = aggregate::events_after(journal, aggregate, known, self.as_of.epoch).await?;
        let Some(events) = since else {
            let events = self
                .load(host, aggregate, ReadConsistency::Confirmed)
                .await?;
            return Ok(LoadedEvents::FullHistory(events));
        };
        for (_, event) in &events {
            self.evolve(event);
        }
        self.as_of.at = at;
        self.trust = Trust::Full;
        Ok(LoadedEvents::Incremental(events))
    }

    /// Stores one event. After a conflict, refresh the state and decide again.
    pub async fn append(
        &mut self,
        writer: &Writer<'_>,
        event: Event,
    ) -> Result<(Position, RecordedEvent), WriteError> {
        let as_of = self.trusted_as_of()?;
        let at = Instant::now();
        let appended = writer.append(&self.state, event, as_of).await;
        match &appended {
            Ok((_, recorded)) => {
                self.evolve(recorded);
                self.as_of.at = at;
            }
            Err(WriteError::Conflict { .. }) => self.mark_stale(),
            // The event may have been stored despite the error.
            Err(WriteError::Append(_)) => self.invalidate(),
            Err(WriteError::Encode(_)) => {}
        }
        appended
    }

    /// Stores the events of one decision, each hash-chained to its predecessor. Returns the events known to be
    /// stored. If that is only a prefix, the caller must run the decider again.
    pub async fn append_all(
        &mut self,
        writer: &Writer<'_>,
        events: Vec<SealedEvent>,
        until: Instant,
    ) -> Result<Vec<RecordedEvent>, WriteError> {
        let as_of = self.trusted_as_of()?;
        let at = Instant::now();
        let count = events.len();
        let WriteOutcome { stored, failed } = writer.append_all(events, as_of, Some(until)).await;
        assert!(stored.len() <= count, "only submitted events are stored");
        for recorded in &stored {
            self.evolve(recorded);
        }
        match failed {
            None if stored.len() == count => self.as_of.at = at,
            Some(error) if stored.is_empty() && !matches!(error, WriteError::Conflict { .. }) => {
                self.invalidate();
                return Err(error);
            }
            // Another process wrote, or the remaining events may have been stored despite the error.
            None | Some(_) => self.mark_stale(),
        }
        Ok(stored)
    }

    fn trusted_as_of(&self) -> Result<AsOf, WriteError> {
        match self.trust {
            Trust::Full => Ok(self.as_of),
            Trust::NotLoaded | Trust::NeedsReload | Trust::Stale => Err(WriteError::Conflict {
                version: self.state.version() + 1,
            }),
        }
    }

    /// Returns the timestamp for a decision: the latest of the clock, the last event and the triggering timer. This
    /// also keeps timestamps in payloads monotonic.
    pub fn decision_timestamp(&self, clock: Timestamp, due: Option<Timestamp>) -> Timestamp {
        let last = self.state.head().map(|head| head.time);
        clock.max(last.unwrap_or(clock)).max(due.unwrap_or(clock))
    }
}
