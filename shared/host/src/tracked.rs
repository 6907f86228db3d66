//! One aggregate as a process knows it, and the appends to it. Every writer uses it.
//!
//! One rule says how fresh a state must be for a decision:
//!
//! * **A decision to append** is guarded by the broker, which refuses an event if another one has its
//!   version. The guard fails only for versions that may have been purged, and after a reconnection
//!   the last known events may be gone. Nothing is appended to such a state: see [`freshness`](crate::freshness).
//! * **A decision to append nothing** has no guard. A service that was woken by an event makes it on a
//!   state that contains that event, because later events wake it again. A request is answered from the
//!   leader's state: see [`Tracked::catch_up`].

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

/// The reliability of a state.
#[derive(Debug, Clone, Copy)]
enum Trust {
    /// Nothing was read yet. Any replica that has the wake-up's event is good enough for the first
    /// read.
    Unread,
    /// The state must be loaded from the leader before the next decision.
    Lost,
    /// Another process may have written since. The events stored since are read before the next
    /// decision.
    Behind,
    Full,
}

/// The events that a read brought.
pub enum News {
    /// The events after those that were known.
    Since(Vec<(Position, Recorded)>),
    /// The whole history, because what was known is not certain any more.
    Whole(Vec<(Position, Recorded)>),
}

/// The fold of one aggregate's events, and its reliability.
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

    /// The state of an aggregate that has no events.
    pub fn absent(host: &Host) -> Self {
        Self {
            state: A::empty(),
            as_of: AsOf::now(host.journal.as_ref()),
            trust: Trust::Full,
            delivered: None,
        }
    }

    /// Uses a delivered event to save reads. The first event of an aggregate is its whole history,
    /// and the next version needs no read either. If nothing was read yet, only the events before
    /// the delivered one have to be.
    pub fn take(&mut self, host: &Host, event: &Recorded, epoch: u64, received: Instant) {
        if epoch != host.journal.epoch() {
            // After a reconnection, an event that was delivered before may be gone from the log.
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

    /// Adds the next stored event.
    pub fn evolve(&mut self, event: &Recorded) {
        let state = std::mem::replace(&mut self.state, A::empty());
        self.state = state.evolve(event);
    }

    /// Requires a new load before the next decision.
    pub fn distrust(&mut self) {
        self.trust = Trust::Lost;
    }

    /// Notes that another process may have written.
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
                // After a reconnection, a delivered event may be gone from the log.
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

    /// Reads and returns the whole history. An aggregate that is restored from its last events returns none.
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

    /// Reads the events that were stored since, up to the leader's last one. The whole history is
    /// read if what is known is no longer certain.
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

    /// Stores one event. After a conflict, the state has to be refreshed and the decision made again.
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
            // The event may be stored after all.
            Err(WriteError::Append(_)) => self.distrust(),
            Err(WriteError::Encode(_)) => {}
        }
        appended
    }

    /// Stores the events of one decision, each sealed on its predecessor. Returns those that are
    /// known to be stored, which may be only the first ones. All others have to be decided again.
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
            // Another process wrote, or the remaining events may have been stored after all.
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

    /// The instant of a decision: the latest of the clock, the last event, and the timer that led to
    /// the decision. So times in payloads do not run backward either.
    pub fn instant(&self, clock: Timestamp, due: Option<Timestamp>) -> Timestamp {
        let last = self.state.head().map(|head| head.time);
        clock.max(last.unwrap_or(clock)).max(due.unwrap_or(clock))
    }
}
