//! Reconstructs the catalog at any sequence number.
//!
//! A decision is reported as using the wrong catalog only if both the service's and the broker's clock indicate it
//! (see [`crate::decision_time`]). Neither is sufficient alone: a service's clock can be wrong by any amount, and a
//! service may have been paused between deciding and storing an event.

use std::{collections::VecDeque, sync::Arc};

use contracts::{record::RecordedEvent, time::Timestamp};
use domain::catalogue::Catalogue;
use host::invariant;

use crate::decision_time::DecisionTime;

/// The number of events between catalog snapshots. Any other catalog state is computed from the nearest earlier
/// snapshot.
const CHECKPOINT_EVERY: usize = 64;

/// The number of recent catalog states to cache. Concurrent executions tend to use the same ones.
const RECENT_MAX: usize = 16;

/// The number of events to try on each side of a decision's time if the decision does not specify its catalog. Few
/// events are stored while a decision is being made.
const SEARCH_RADIUS: usize = 16;

/// The tolerated difference between the timestamps of two services. It allows for clock skew, and for a service's
/// view of the catalog being up to a second old.
const SERVICE_SKEW_MS: u64 = 60_000;

/// The tolerated difference between the broker's timestamps on two messages. A single server has one clock, but the
/// leaders of two streams may run on different servers, whose clocks are kept within seconds of each other. A
/// leader also assigns the timestamp shortly before the replicas store the message.
const BROKER_SKEW_MS: u64 = 10_000;

/// All catalog events, held in memory so that any past catalog state can be rebuilt.
#[derive(Clone)]
pub struct CatalogueHistory {
    events: Vec<CatalogueEvent>,
    /// Entry `n` is the catalog state after the first `n * CHECKPOINT_EVERY` events.
    checkpoints: Vec<Arc<Catalogue>>,
    /// Recently used catalog states, each with the number of events applied.
    recent: VecDeque<(usize, Arc<Catalogue>)>,
    end: u64,
    /// The sequence of the first event that this binary cannot decode.
    unknown_from: Option<u64>,
}

#[derive(Clone)]
struct CatalogueEvent {
    sequence: u64,
    stored_at: Option<Timestamp>,
    /// The running maximum of the timestamps, which allows a binary search by time.
    latest: Timestamp,
    latest_stored: Option<Timestamp>,
    recorded: Arc<RecordedEvent>,
}

/// The reason why a decision's catalog is unavailable or implausible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CatalogueLookupError {
    #[error("the decision used catalog {sequence}, but the catalog ends at {end}")]
    BeyondEnd { sequence: u64, end: u64 },
    #[error(
        "the decision depends on the catalog event at sequence {0}, but this binary cannot decode that event"
    )]
    Unknown(u64),
    #[error(
        "the decision used catalog {sequence}, but the event at {next} was stored long before the decision"
    )]
    Outdated { sequence: u64, next: u64 },
    #[error("the decision used catalog {sequence}, but an earlier event used catalog {least}")]
    Backwards { sequence: u64, least: u64 },
    #[error("the decision used catalog {sequence}, which was stored long after the decision")]
    Later { sequence: u64 },
}

impl CatalogueHistory {
    pub fn new() -> Self {
        Self {
            events: Vec::new(),
            checkpoints: vec![Arc::new(Catalogue::empty())],
            recent: VecDeque::new(),
            end: 0,
            unknown_from: None,
        }
    }

    pub fn push(&mut self, sequence: u64, recorded: RecordedEvent, stored_at: Option<Timestamp>) {
        let time = recorded.time();
        let last = self.events.last();
        let latest = last.map_or(time, |last| last.latest.max(time));
        let latest_stored = last.and_then(|last| last.latest_stored).max(stored_at);
        self.set_end(sequence);
        self.events.push(CatalogueEvent {
            sequence,
            stored_at,
            latest,
            latest_stored,
            recorded: Arc::new(recorded),
        });
        if self.events.len().is_multiple_of(CHECKPOINT_EVERY) {
            // After a violated invariant, every later checkpoint fails too. The decisions that need those events
            // report the violation.
            if let Ok(fold) = invariant::contain(|| self.fold_first(self.events.len())) {
                self.checkpoints.push(fold);
            }
        }
    }

    /// Records that the catalog stream extends to `sequence`, even if its last messages do not affect decisions and
    /// were not passed to [`Self::push`].
    pub fn set_end(&mut self, sequence: u64) {
        self.end = self.end.max(sequence);
    }

    /// Records an undecodable event at `sequence`.
    pub fn mark_undecodable(&mut self, sequence: u64) {
        self.set_end(sequence);
        self.unknown_from.get_or_insert(sequence);
    }

    /// Returns the catalog state after all events up to `sequence`.
    pub fn at(&mut self, sequence: u64) -> Result<Arc<Catalogue>, CatalogueLookupError> {
        if sequence > self.end {
            let end = self.end;
            return Err(CatalogueLookupError::BeyondEnd { sequence, end });
        }
        if let Some(unknown) = self.unknown_from.filter(|unknown| *unknown <= sequence) {
            return Err(CatalogueLookupError::Unknown(unknown));
        }
        let count = self
            .events
            .partition_point(|event| event.sequence <= sequence);
        let mut fold = self.fold_first(count);
        if fold.sequence() < sequence {
            Arc::make_mut(&mut fold).advance_to(sequence);
        }
        Ok(fold)
    }

    /// Checks that the catalog at `sequence` could have been current when the decision was made.
    pub fn check_plausible(
        &self,
        sequence: u64,
        decision_time: DecisionTime,
    ) -> Result<(), CatalogueLookupError> {
        let DecisionTime {
            decided_at,
            stored_at,
            facts_after,
        } = decision_time;
        let count = self
            .events
            .partition_point(|event| event.sequence <= sequence);
        let last = count.checked_sub(1).and_then(|last| self.events.get(last));
        if last.is_some_and(|last| {
            last.recorded.time().since_ms(decided_at) > SERVICE_SKEW_MS
                && is_long_after(last.stored_at, stored_at)
        }) {
            return Err(CatalogueLookupError::Later { sequence });
        }
        match self.events.get(count) {
            Some(next)
                if decided_at.since_ms(next.recorded.time()) > SERVICE_SKEW_MS
                    && is_long_after(facts_after, next.stored_at) =>
            {
                let next = next.sequence;
                Err(CatalogueLookupError::Outdated { sequence, next })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the catalog state after all events.
    pub fn latest(&mut self) -> Arc<Catalogue> {
        self.fold_first(self.events.len())
    }

    /// Returns the catalog states that a decision may have used, as event counts for [`Self::fold_first`], most
    /// likely first. The first is usually right, so the others are computed lazily.
    pub fn candidate_counts(
        &self,
        decision_time: DecisionTime,
    ) -> impl Iterator<Item = usize> + use<> {
        let decided = self
            .events
            .partition_point(|event| event.latest <= decision_time.decided_at);
        // The broker's timestamp is more reliable than a service clock, which can be wrong by any amount.
        let stored = decision_time.stored_at.map(|at| {
            self.events
                .partition_point(|event| event.latest_stored <= Some(at))
        });
        let end = self.events.len();
        let likeliest = stored.unwrap_or(decided);
        let others = move |()| {
            let mut counts = nearest(likeliest, end);
            for count in nearest(decided, end) {
                if !counts.contains(&count) {
                    counts.push(count);
                }
            }
            counts.into_iter().skip(1)
        };
        std::iter::once(likeliest).chain(std::iter::once(()).flat_map(others))
    }

    /// Returns the catalog state after the first `count` events.
    pub fn fold_first(&mut self, count: usize) -> Arc<Catalogue> {
        if let Some((_, fold)) = self.recent.iter().find(|(known, _)| *known == count) {
            return Arc::clone(fold);
        }
        let before = self.recent.iter().filter(|(known, _)| *known < count);
        let (mut reached, mut fold) = match before.max_by_key(|(known, _)| *known) {
            Some((known, fold)) if *known >= self.checkpoint_before(count) => {
                (*known, Arc::clone(fold))
            }
            Some(_) | None => {
                let checkpoint = self.checkpoint_before(count);
                let fold = self.checkpoints.get(checkpoint / CHECKPOINT_EVERY);
                match fold {
                    Some(fold) => (checkpoint, Arc::clone(fold)),
                    None => (0, Arc::new(Catalogue::empty())),
                }
            }
        };
        if reached < count {
            let catalogue = Arc::make_mut(&mut fold);
            for event in self.events.iter().take(count).skip(reached) {
                catalogue.apply(event.sequence, &event.recorded);
            }
            reached = count;
        }
        if self.recent.len() >= RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back((reached, Arc::clone(&fold)));
        fold
    }

    /// Returns the event count of the last checkpoint with at most `count` events.
    fn checkpoint_before(&self, count: usize) -> usize {
        let index = (count / CHECKPOINT_EVERY).min(self.checkpoints.len() - 1);
        index * CHECKPOINT_EVERY
    }
}

/// Returns the event counts around `likely`, up to `end`, nearest first.
fn nearest(likely: usize, end: usize) -> Vec<usize> {
    let range = likely.saturating_sub(SEARCH_RADIUS)..=(likely + SEARCH_RADIUS).min(end);
    let mut near: Vec<usize> = range.collect();
    near.sort_by_key(|count| count.abs_diff(likely));
    near
}

/// Returns true if `later` is long after `earlier` by the broker's clock. Also returns true if either time is
/// unknown, as in older exports.
fn is_long_after(later: Option<Timestamp>, earlier: Option<Timestamp>) -> bool {
    match (later, earlier) {
        (Some(later), Some(earlier)) => later.since_ms(earlier) > BROKER_SKEW_MS,
        (Some(_) | None, _) => true,
    }
}
