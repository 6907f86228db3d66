//! Reads and appends of the driven execution.

use contracts::{
    event::Event,
    ids::EventId,
    record::{Cause, Recorded},
    time::Timestamp,
};
use domain::execution::Execution;
use host::{
    catalogue::Confirmed,
    failpoint,
    trouble::Trouble,
    write::{self, WriteError, Writer},
};
use journal::{append::TOGETHER_MAX, history::Read};
use telemetry::trace::told::Parent;

use super::{Driver, FACTS_AGE_MAX, deciding::Deciding};
use crate::held::Lead;

/// The largest event whose values may stay in memory twice. A new copy of the state shares its values instead.
const KEPT_TWICE_BYTES_MAX: usize = 4096;

impl Driver<'_> {
    /// Brings the state up to date if it may be behind the held wake-ups or behind the leader.
    pub(super) async fn refresh(&mut self) -> Result<(), Trouble> {
        let version = self.held.version();
        let refreshing = self.execution.refresh(self.host, &self.aggregate, version);
        Ok(refreshing.await?)
    }

    /// Loads the leader's state.
    pub(super) async fn reload(&mut self) -> Result<(), Trouble> {
        let loading = self
            .execution
            .load(self.host, &self.aggregate, Read::Confirmed);
        loading.await?;
        Ok(())
    }

    /// The instant of a decision.
    pub(super) fn instant(&self) -> Timestamp {
        self.execution.instant(self.host.now(), self.due)
    }

    /// Stores one event and returns its id. Returns `None` if another process wrote first: the
    /// decision must then be made again, on a refreshed state.
    pub(super) async fn append(
        &mut self,
        event: Event,
        wake: Option<EventId>,
        parent: Parent,
        now: Timestamp,
    ) -> Result<Option<EventId>, Trouble> {
        let writer = Writer {
            host: self.host,
            aggregate: &self.aggregate,
            cause: &self.cause(wake),
            parent,
            now,
        };
        match self.execution.append(&writer, event).await {
            Ok((_, recorded)) => Ok(Some(recorded.id())),
            Err(WriteError::Conflict { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Stores an event together with those that follow from it.
    ///
    /// Each next event is decided on the state that the previous one leads to. The last one is at
    /// most the first start of a step, because its effect has to be sent next. Returns the events
    /// that are known to be stored, which may be only the first ones, for example if the catalogue's
    /// confirmation is too old by then. All others have to be decided again.
    pub(super) async fn store_ahead(
        &mut self,
        event: (Event, Parent),
        lead: Lead,
        facts: &Confirmed,
        now: Timestamp,
    ) -> Result<Vec<Recorded>, Trouble> {
        let writer = Writer {
            host: self.host,
            aggregate: &self.aggregate,
            cause: &self.cause(Some(lead.wake)),
            parent: Parent::Cause,
            now,
        };
        // Equal heads have equal hashes, so both states are folds of the same events.
        let known = &self.execution.state;
        let kept = self.ahead.take().filter(|it| it.head() == known.head());
        let (mut state, mut sealed) = (kept.unwrap_or_else(|| known.clone()), Vec::new());
        let deciding = self.deciding();
        let mut next = Some(event);
        while let Some((event, parent)) = next {
            let is_start = matches!(event, Event::StepStarted(_));
            let event = writer.seal(&state, event, parent)?;
            state = state.evolve(&event.recorded);
            sealed.push(event);
            if is_start {
                failpoint::reach("before-started-stored");
                break;
            }
            // The other decided events are still due after this one.
            let due = deciding.decide(&state, &facts.catalogue, now);
            next = due
                .into_iter()
                .next()
                .filter(|_| sealed.len() < TOGETHER_MAX)
                .map(|event| (event, lead.parent));
        }
        let is_small = sealed.iter().all(|it| it.bytes() <= KEPT_TWICE_BYTES_MAX);
        self.ahead = is_small.then_some(state);
        let until = facts.begun + FACTS_AGE_MAX;
        match self.execution.append_all(&writer, sealed, until).await {
            Ok(stored) => Ok(stored),
            Err(WriteError::Conflict { .. }) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn deciding(&self) -> Deciding<'_> {
        Deciding {
            owner: self.host.incarnation,
            held: &self.held,
            timers: &self.timers,
            calls: &self.calls,
            tokens: &self.tokens,
        }
    }

    fn cause(&self, wake: Option<EventId>) -> Cause {
        write::cause::<Execution>(&self.execution.state, wake, (None, None))
    }
}
