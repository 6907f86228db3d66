//! A process's view of one aggregate, and appends to it. Every writer uses this module.
//!
//! How fresh a state must be depends on the decision:
//!
//! * **A decision to append** is protected by the broker's optimistic concurrency check, which rejects an event if
//!   its version is already taken. The check is unreliable only for versions that may have been purged, and after a
//!   reconnection, when the last known events may have been lost. Nothing is appended to such a state. See
//!   [`freshness`](crate::freshness).
//! * **A decision to append nothing** has no such check. A service triggered by an event decides from a state that
//!   includes that event, because later events will trigger it again. A request is served from the leader's state.
//!   See [`Tracked::catch_up`].

use contracts::{
    event::Event, position::Position, record::Recorded, subject::AggregateId, time::Timestamp,
};
use journal::history::{LoadError, Read};
use tokio::time::Instant;

use crate::{
    aggregate::{self, Aggregate},
    freshness::{AsOf, is_young},
    process::Host,
    write::{Sealed, WriteError, Writer, Written},
};

/// How far a state can be trusted.
#[derive(Debug, Clone, Copy)]
enum Trust {
    /// Nothing has been read yet. The first read may use any replica that has the triggering event.
    Unread,
    /// The state must be loaded from the leader before the next decision.
    Lost,
    /// Another process may have written. New events must be read before the next decision.
    Behind,
    Full,
}

/// The events returned by a read.
pub enum News {
    /// The events after those already known.
    Since(Vec<(Position, Recorded)>),
    /// The whole history, because the previous state could not be trusted.
    Whole(Vec<(Position, Recorded)>),
}

/// The fold of one aggregate's events, and how far it can be trusted.
#[derive(Debug, Clone)]
pub struct Tracked<A> {
    pub state: A,
    as_of: AsOf,
    trust: Trust,
    /// An event that was delivered before anything was read.
    delivered: Option<Recorded>,
}

impl<A: Aggregate> Tracked<A> {
    pub fn unread(host: &Host) -> Self {
        Self {
            trust: Trust::Unread,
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
        }
    }

    /// Uses a delivered event to avoid reads. No read is needed if it is the aggregate's first event or directly
    /// follows the current state. Otherwise, if nothing has been read yet, only the preceding events are needed.
    pub fn take(&mut self, host: &Host, event: &Recorded, epoch: u64, received: Instant) {
        if epoch != host.journal.epoch() {
            // After a reconnection, a previously delivered event may have been lost from the log.
            return self.distrust();
        }
        if aggregate::known(event).is_err() {
            return;
        }
        if aggregate::follows(self.state.head(), event) {
            self.evolve(event);
        } else if matches!(self.trust, Trust::Unread)
            && is_young(event, host.now(), host.fold_age_max)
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
    pub fn evolve(&mut self, event: &Recorded) {
        let state = std::mem::replace(&mut self.state, A::empty());
        self.state = state.evolve(event);
    }

    /// Forces a reload before the next decision.
    pub fn distrust(&mut self) {
        self.trust = Trust::Lost;
    }

    /// Records that another process may have written.
    pub fn fall_behind(&mut self) {
        if matches!(self.trust, Trust::Full) {
            self.trust = Trust::Behind;
        }
    }

    /// Brings the state up to date if it may be behind `version` or behind the leader.
    pub async fn refresh(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
        version: u64,
    ) -> Result<(), LoadError> {
        match self.trust {
            Trust::Full if host.is_fresh(self.as_of) && self.state.version() >= version => {}
            Trust::Unread if version > 0 => {
                let (as_of, journal) = (AsOf::now(host.journal.as_ref()), host.journal.as_ref());
                self.state = match self.delivered.take() {
                    Some(event) if event.version() == version => {
                        aggregate::up_to(journal, aggregate, &event).await?
                    }
                    Some(_) | None => aggregate::load(journal, aggregate, version).await?,
                };
                (self.as_of, self.trust) = (as_of, Trust::Full);
            }
            Trust::Full | Trust::Behind => {
                let epoch = self.as_of.epoch;
                self.catch_up(host, aggregate).await?;
                // After a reconnection, a delivered event may have been lost from the log.
                if self.as_of.epoch == epoch {
                    aggregate::check_reached(&self.state, aggregate, version)?;
                }
            }
            Trust::Unread | Trust::Lost => {
                self.load(host, aggregate, Read::Confirmed).await?;
            }
        }
        Ok(())
    }

    /// Loads and returns the whole history. Returns no events for an aggregate that is restored from its most
    /// recent events.
    pub async fn load(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
        read: Read,
    ) -> Result<Vec<(Position, Recorded)>, LoadError> {
        let as_of = AsOf::now(host.journal.as_ref());
        let (state, events) = if let Some(count) = A::RESTORED_FROM_LAST {
            let latest = host.journal.latest(aggregate, count).await?;
            latest.iter().try_for_each(aggregate::known)?;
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
        };
        Ok(events)
    }

    /// Reads new events, up to the leader's last one. Reloads the whole history if the current state cannot be
    /// trusted.
    pub async fn catch_up(
        &mut self,
        host: &Host,
        aggregate: &AggregateId,
    ) -> Result<News, LoadError> {
        let (at, head) = (Instant::now(), self.state.head());
        let known = match self.trust {
            Trust::Full | Trust::Behind => head,
            Trust::Unread | Trust::Lost => None,
        };
        let journal = host.journal.as_ref();
        let since = aggregate::events_after(journal, aggregate, known, self.as_of.epoch).await?;
        let Some(events) = since else {
            let events = self.load(host, aggregate, Read::Confirmed).await?;
            return Ok(News::Whole(events));
        };
        for (_, event) in &events {
            self.evolve(event);
        }
        (self.as_of.at, self.trust) = (at, Trust::Full);
        Ok(News::Since(events))
    }

    /// Stores one event. After a conflict, refresh the state and decide again.
    pub async fn append(
        &mut self,
        writer: &Writer<'_>,
        event: Event,
    ) -> Result<(Position, Recorded), WriteError> {
        let (as_of, at) = (self.reliable()?, Instant::now());
        let appended = writer.append(&self.state, event, as_of).await;
        match &appended {
            Ok((_, recorded)) => {
                self.evolve(recorded);
                self.as_of.at = at;
            }
            Err(WriteError::Conflict { .. }) => self.fall_behind(),
            // The event may have been stored despite the error.
            Err(WriteError::Append(_)) => self.distrust(),
            Err(WriteError::Encode(_)) => {}
        }
        appended
    }

    /// Stores the events of one decision, each chained to its predecessor. Returns those known to be stored, which
    /// may be only a prefix. The rest must be decided again.
    pub async fn append_all(
        &mut self,
        writer: &Writer<'_>,
        events: Vec<Sealed>,
        until: Instant,
    ) -> Result<Vec<Recorded>, WriteError> {
        let (as_of, at, count) = (self.reliable()?, Instant::now(), events.len());
        let Written { stored, failed } = writer.append_all(events, as_of, Some(until)).await;
        for recorded in &stored {
            self.evolve(recorded);
        }
        match failed {
            None if stored.len() == count => self.as_of.at = at,
            Some(error) if stored.is_empty() && !matches!(error, WriteError::Conflict { .. }) => {
                self.distrust();
                return Err(error);
            }
            // Another process wrote, or the remaining events may have been stored despite the error.
            None | Some(_) => self.fall_behind(),
        }
        Ok(stored)
    }

    fn reliable(&self) -> Result<AsOf, WriteError> {
        match self.trust {
            Trust::Full => Ok(self.as_of),
            Trust::Unread | Trust::Lost | Trust::Behind => Err(WriteError::Conflict {
                version: self.state.version() + 1,
            }),
        }
    }

    /// Returns the timestamp for a decision: the latest of the clock, the last event and the triggering timer. This
    /// also keeps timestamps in payloads monotonic.
    pub fn instant(&self, clock: Timestamp, due: Option<Timestamp>) -> Timestamp {
        let last = self.state.head().map(|head| head.time);
        clock.max(last.unwrap_or(clock)).max(due.unwrap_or(clock))
    }
}
