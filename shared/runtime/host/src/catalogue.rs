//! An in-memory copy of the catalog, built from the catalog stream. Before every decision that uses the copy, it is
//! confirmed: brought up to the last sequence that the stream leader reports.

use std::sync::{Arc, OnceLock};

use contracts::{
    event::Service,
    position::StreamId,
    subject::{AggregateId, Subject},
};
use domain::catalogue::Catalogue;
use journal::format_error_chain;
use journal::{
    Journal, Unavailable,
    stored::{Entry, Unreadable},
};
use tokio::{
    sync::{Mutex, watch},
    time::Instant,
};

use crate::{
    aggregate,
    incident::Incident,
    invariant::{self, Violation},
};

/// The maximum number of events in one read.
const BATCH: usize = 256;

/// This process's copy of the catalog, shared by all its deciders.
pub struct Follower {
    journal: Arc<dyn Journal>,
    state: Mutex<State>,
    /// The catalog in `state`, readable while a confirmation holds the lock.
    latest: watch::Sender<Arc<Catalogue>>,
    /// Set once an event has violated an invariant. Only another binary can apply that event, and skipping it could
    /// lose a hold or a revocation, so the catalog then stays before it.
    violation: OnceLock<(AggregateId, Violation)>,
    losses: Losses,
    requires_whole_log: bool,
}

/// The incidents for events that were skipped because their payload is lost.
type Losses = watch::Sender<Vec<Incident>>;

struct State {
    catalogue: Arc<Catalogue>,
    /// When the last successful confirmation started.
    confirmed: Option<Instant>,
    /// When the last failed confirmation started, and its error.
    failed: Option<(Instant, FollowError)>,
    epoch: u64,
}

/// A catalog that includes every event that the stream leader had at the time `started`.
#[derive(Debug, Clone)]
pub struct ConfirmedCatalogue {
    pub catalogue: Arc<Catalogue>,
    pub started: Instant,
}

#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("the catalog contains an event that this version does not recognize: upgrade (`{0}`)")]
    Newer(String),
    #[error("cannot read the catalog at `{subject}`: {reason}")]
    Unreadable { subject: String, reason: String },
    /// The log was restored to a point before events that this process has already read. The process must restart.
    #[error("the catalog ends at sequence {end}, but this process has already read up to {seen}")]
    LogTruncated { end: u64, seen: u64 },
    /// The broker has returned without events that the backup has. The process must restart.
    #[error("{0}")]
    EventsLost(String),
}

impl FollowError {
    fn of_violation((aggregate, violation): &(AggregateId, Violation)) -> Self {
        Self::Unreadable {
            subject: aggregate.to_string(),
            reason: violation.to_string(),
        }
    }

    /// Copies the error for another caller that waited for the same confirmation.
    fn duplicate(&self) -> Self {
        match self {
            Self::Unavailable(error) => {
                let doing = "confirm the catalog";
                Self::Unavailable(
                    Unavailable::new(doing, format_error_chain(error))
                        .permanent(error.is_permanent()),
                )
            }
            Self::Newer(subject) => Self::Newer(subject.clone()),
            Self::Unreadable { subject, reason } => Self::Unreadable {
                subject: subject.clone(),
                reason: reason.clone(),
            },
            Self::LogTruncated { end, seen } => Self::LogTruncated {
                end: *end,
                seen: *seen,
            },
            Self::EventsLost(reason) => Self::EventsLost(reason.clone()),
        }
    }
}

impl Follower {
    pub fn new(journal: Arc<dyn Journal>) -> Self {
        let epoch = journal.epoch();
        Self {
            journal,
            violation: OnceLock::new(),
            losses: Losses::default(),
            requires_whole_log: false,
            latest: watch::Sender::new(Arc::new(Catalogue::empty())),
            state: Mutex::new(State {
                catalogue: Arc::new(Catalogue::empty()),
                confirmed: None,
                failed: None,
                epoch,
            }),
        }
    }

    /// Creates the follower of a service. If that causes effects, nothing is confirmed after a reconnection until the
    /// log has been compared with its backup, because the calls of any lost events would run again.
    pub fn of_service(journal: Arc<dyn Journal>, service: Service) -> Self {
        Self {
            requires_whole_log: service.acts_externally(),
            ..Self::new(journal)
        }
    }

    /// Returns a catalog that was confirmed with the stream leader after `earliest`. Fails if the catalog ends
    /// before `at_least`, a sequence that an earlier decision used.
    ///
    /// Concurrent callers share one confirmation, including its failure. With separate attempts, each caller would
    /// have to wait for all the others.
    pub async fn confirm_since(
        &self,
        earliest: Instant,
        at_least: u64,
    ) -> Result<ConfirmedCatalogue, FollowError> {
        let mut state = self.state.lock().await;
        let epoch = self.journal.epoch();
        if let Some(started_at) = state.confirmed
            && started_at > earliest
            && state.catalogue.sequence() >= at_least
            && state.epoch == epoch
        {
            let catalogue = Arc::clone(&state.catalogue);
            return Ok(ConfirmedCatalogue {
                catalogue,
                started: started_at,
            });
        }
        if let Some((started_at, error)) = &state.failed
            && *started_at > earliest
        {
            return Err(error.duplicate());
        }
        let started_at = Instant::now();
        let confirming = async {
            if self.requires_whole_log && state.epoch != epoch {
                self.require_whole_log().await?;
            }
            self.confirm(&mut state.catalogue).await
        };
        let outcome = confirming.await;
        self.latest.send_replace(Arc::clone(&state.catalogue));
        match outcome {
            Ok(()) => {
                state.confirmed = Some(started_at);
                state.epoch = epoch;
                let end = state.catalogue.sequence();
                if end < at_least {
                    // The response came from a former leader that has not yet detected its replacement.
                    let behind = format!(
                        "the catalog ends at sequence {end}, but an earlier decision used sequence {at_least}"
                    );
                    return Err(Unavailable::new("confirm the catalog", behind).into());
                }
                let catalogue = Arc::clone(&state.catalogue);
                Ok(ConfirmedCatalogue {
                    catalogue,
                    started: started_at,
                })
            }
            Err(error) => {
                state.failed = Some((started_at, error.duplicate()));
                Err(error)
            }
        }
    }

    /// Like [`Self::confirm_since`], but returns the catalog without the time of its confirmation.
    pub async fn catalogue_since(&self, earliest: Instant) -> Result<Arc<Catalogue>, FollowError> {
        Ok(self.confirm_since(earliest, 0).await?.catalogue)
    }

    /// Returns the catalog as far as it has been read, without confirming it.
    pub fn unconfirmed(&self) -> Arc<Catalogue> {
        Arc::clone(&self.latest.borrow())
    }

    /// Returns the log's epoch. It needs no confirmation, because it changes only while all services are stopped, and a
    /// service reads the catalog before it authenticates anyone.
    pub fn log_epoch(&self) -> Option<contracts::time::Timestamp> {
        self.latest.borrow().restores().epoch()
    }

    /// Returns the aggregate whose event stopped the catalog by violating an invariant, and that violation.
    pub fn violation(&self) -> Option<&(AggregateId, Violation)> {
        self.violation.get()
    }

    pub(crate) fn losses(&self) -> watch::Receiver<Vec<Incident>> {
        self.losses.subscribe()
    }

    async fn require_whole_log(&self) -> Result<(), FollowError> {
        self.journal.require_whole_log().await.map_err(|error| {
            let reason = format_error_chain(&error);
            if error.is_loss() {
                FollowError::EventsLost(reason)
            } else {
                Unavailable::new("compare the log with its backup", reason).into()
            }
        })
    }

    async fn confirm(&self, catalogue: &mut Arc<Catalogue>) -> Result<(), FollowError> {
        if let Some(violation) = self.violation() {
            return Err(FollowError::of_violation(violation));
        }
        let end = self.journal.last_sequence(StreamId::Catalogue).await?;
        let seen = catalogue.sequence();
        if end < seen {
            return Err(FollowError::LogTruncated { end, seen });
        }
        if end == seen {
            return Ok(());
        }
        let catalogue = Arc::make_mut(catalogue);
        match fold_before_violation(self.journal.as_ref(), catalogue, end, &self.losses).await? {
            Some(found) => Err(FollowError::of_violation(
                self.violation.get_or_init(|| found),
            )),
            None => Ok(()),
        }
    }
}

/// Reads and folds events until `catalogue` has reached `end`.
pub async fn fold_to(
    journal: &dyn Journal,
    catalogue: &mut Catalogue,
    end: u64,
) -> Result<(), FollowError> {
    match fold_before_violation(journal, catalogue, end, &Losses::default()).await? {
        Some(found) => Err(FollowError::of_violation(&found)),
        None => Ok(()),
    }
}

/// Returns the aggregate of an event whose payload was erased or lost. A power failure can lose a schedule's object and keep
/// its event, which must stop only that schedule.
fn without_content(entry: &Entry) -> Option<AggregateId> {
    if !matches!(
        entry.recorded,
        Err(Unreadable::Erased(_) | Unreadable::Payload { .. })
    ) {
        return None;
    }
    Some(entry.raw.subject.parse::<Subject>().ok()?.aggregate)
}

/// Like [`fold_to`]. If an event violates an invariant, returns its aggregate and leaves `catalogue` just before it.
async fn fold_before_violation(
    journal: &dyn Journal,
    catalogue: &mut Catalogue,
    mut end: u64,
    losses: &Losses,
) -> Result<Option<(AggregateId, Violation)>, FollowError> {
    let mut found = None;
    while catalogue.sequence() < end {
        let after = catalogue.sequence();
        let entries = journal.read(StreamId::Catalogue, after, BATCH).await?;
        if entries.is_empty() {
            // The log was truncated in the meantime. Never decide against a catalog that cannot be confirmed.
            return Err(Unavailable::new(
                "read the catalog up to its leader's last sequence",
                "the stream ends before that sequence",
            )
            .into());
        }
        for entry in entries {
            let sequence = entry.position.sequence;
            if sequence > end {
                return Ok(found);
            }
            if let Some(aggregate) = without_content(&entry)
                && catalogue.apply_stub(sequence, &aggregate)
            {
                if let Err(error @ Unreadable::Payload { .. }) = &entry.recorded {
                    let incident = Incident::of_unreadable(&entry.raw.subject, error);
                    losses.send_modify(|it| it.push(incident));
                }
                continue;
            }
            match entry.recorded {
                Ok(recorded) if aggregate::check_rules_version(&recorded).is_err() => {
                    return Err(FollowError::Newer(entry.raw.subject));
                }
                Ok(recorded) => {
                    let intact_until = catalogue.sequence();
                    if let Err(violation) =
                        invariant::contain(|| catalogue.apply(sequence, &recorded))
                    {
                        // The event may be partly applied, so fold its predecessors again.
                        found = Some((recorded.subject.aggregate, violation));
                        *catalogue = Catalogue::empty();
                        end = intact_until;
                        break;
                    }
                }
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
    Ok(found)
}
