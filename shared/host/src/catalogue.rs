//! The fold of the catalogue stream. It is kept in memory, and confirmed with the stream's leader
//! before every decision that uses it.

use std::sync::Arc;

use contracts::position::StreamId;
use domain::catalogue::Catalogue;
use journal::chain;
use journal::{Journal, Unavailable};
use tokio::{sync::Mutex, time::Instant};

use crate::aggregate;

/// The maximum number of events in one read.
const BATCH: usize = 256;

/// The catalogue of this process, shared by all its deciders.
pub struct Follower {
    journal: Arc<dyn Journal>,
    state: Mutex<State>,
}

struct State {
    catalogue: Arc<Catalogue>,
    /// The start of the last successful confirmation.
    confirmed: Option<Instant>,
    /// The start of the last failed confirmation, and its error.
    failed: Option<(Instant, FollowError)>,
    epoch: u64,
}

/// The catalogue up to its leader's last sequence, as of a confirmation that began at `begun`.
#[derive(Debug, Clone)]
pub struct Confirmed {
    pub catalogue: Arc<Catalogue>,
    pub begun: Instant,
}

#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("the catalogue holds an event that this version does not know: upgrade (`{0}`)")]
    Newer(String),
    #[error("the catalogue cannot be read at `{subject}`: {reason}")]
    Unreadable { subject: String, reason: String },
    /// The log was restored to a state before events that this process has read. Only a restart is safe.
    #[error("the catalogue ends at {end}, before {seen} that was read from it")]
    CutBack { end: u64, seen: u64 },
}

impl FollowError {
    /// A copy of the error for another caller that waited for the same confirmation.
    fn again(&self) -> Self {
        match self {
            Self::Unavailable(error) => {
                let doing = "confirm the catalogue";
                Self::Unavailable(Unavailable::new(doing, chain(error)).refused(error.is_refused()))
            }
            Self::Newer(subject) => Self::Newer(subject.clone()),
            Self::Unreadable { subject, reason } => Self::Unreadable {
                subject: subject.clone(),
                reason: reason.clone(),
            },
            Self::CutBack { end, seen } => Self::CutBack {
                end: *end,
                seen: *seen,
            },
        }
    }
}

impl Follower {
    pub fn new(journal: Arc<dyn Journal>) -> Self {
        let epoch = journal.epoch();
        Self {
            journal,
            state: Mutex::new(State {
                catalogue: Arc::new(Catalogue::empty()),
                confirmed: None,
                failed: None,
                epoch,
            }),
        }
    }

    /// Returns the catalogue as of a confirmation that began after `earliest`. It reaches at least
    /// the position `at_least`, which a leader had by then.
    ///
    /// Concurrent callers share one confirmation, and its failure too: if each made its own
    /// attempt, each would wait for all the others.
    pub async fn confirm_since(
        &self,
        earliest: Instant,
        at_least: u64,
    ) -> Result<Confirmed, FollowError> {
        let mut state = self.state.lock().await;
        let epoch = self.journal.epoch();
        if let Some(begun) = state.confirmed
            && begun > earliest
            && state.catalogue.sequence() >= at_least
            && state.epoch == epoch
        {
            let catalogue = Arc::clone(&state.catalogue);
            return Ok(Confirmed { catalogue, begun });
        }
        if let Some((begun, error)) = &state.failed
            && *begun > earliest
        {
            return Err(error.again());
        }
        let begun = Instant::now();
        match self.confirm(&mut state.catalogue).await {
            Ok(()) => {
                state.confirmed = Some(begun);
                state.epoch = epoch;
                let end = state.catalogue.sequence();
                if end < at_least {
                    // A deposed leader that does not know it yet gives such an answer.
                    let behind = format!("it ends at {end}, before {at_least} that was decided on");
                    return Err(Unavailable::new("confirm the catalogue", behind).into());
                }
                let catalogue = Arc::clone(&state.catalogue);
                Ok(Confirmed { catalogue, begun })
            }
            Err(error) => {
                state.failed = Some((begun, error.again()));
                Err(error)
            }
        }
    }

    /// The catalogue of [`Self::confirm_since`].
    pub async fn confirmed_since(&self, earliest: Instant) -> Result<Arc<Catalogue>, FollowError> {
        Ok(self.confirm_since(earliest, 0).await?.catalogue)
    }

    async fn confirm(&self, catalogue: &mut Arc<Catalogue>) -> Result<(), FollowError> {
        let end = self.journal.last_sequence(StreamId::Catalogue).await?;
        let seen = catalogue.sequence();
        if end < seen {
            return Err(FollowError::CutBack { end, seen });
        }
        if end > seen {
            fold_to(self.journal.as_ref(), Arc::make_mut(catalogue), end).await?;
        }
        Ok(())
    }
}

/// Reads and folds events until `catalogue` has reached `end`.
pub async fn fold_to(
    journal: &dyn Journal,
    catalogue: &mut Catalogue,
    end: u64,
) -> Result<(), FollowError> {
    while catalogue.sequence() < end {
        let after = catalogue.sequence();
        let entries = journal.read(StreamId::Catalogue, after, BATCH).await?;
        if entries.is_empty() {
            // The log was cut back meanwhile. No decision is made on a catalogue that cannot be confirmed.
            return Err(Unavailable::new(
                "read the catalogue up to its leader's last sequence",
                "the stream ends before that sequence",
            )
            .into());
        }
        for entry in entries {
            let sequence = entry.position.sequence;
            if sequence > end {
                return Ok(());
            }
            match entry.recorded {
                Ok(recorded) if aggregate::known(&recorded).is_err() => {
                    return Err(FollowError::Newer(entry.raw.subject));
                }
                Ok(recorded) => catalogue.apply(sequence, &recorded),
                Err(error) if error.is_newer() => {
                    return Err(FollowError::Newer(entry.raw.subject));
                }
                Err(error) => {
                    return Err(FollowError::Unreadable {
                        subject: entry.raw.subject,
                        reason: error.to_string(),
                    });
                }
            }
        }
    }
    Ok(())
}
