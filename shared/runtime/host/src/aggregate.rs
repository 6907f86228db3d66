//! Loads an aggregate by folding its events.

use contracts::{
    events::RULES_VERSION,
    position::Position,
    record::{Head, RecordedEvent},
    subject::AggregateId,
};
use domain::{
    budget::Budget,
    execution::Execution,
    hold::Holds,
    incident::Incidents,
    notices::Notices,
    policy::Policy,
    schedule::Schedule,
    skill::Skill,
    task::{ImplicitTask, Task, access::TaskAccess},
};
use journal::{
    Journal, Unavailable,
    history::{LoadError, ReadConsistency, check_after},
};

/// State that is rebuilt by applying one aggregate's events in order (a fold).
pub trait Aggregate: Sized + Send {
    /// If set, the state can be restored from this many of the most recent events, however long the history is.
    const RESTORED_FROM_LAST: Option<usize> = None;

    fn empty() -> Self;
    #[must_use]
    fn evolve(self, recorded: &RecordedEvent) -> Self;
    fn head(&self) -> Option<&Head>;
    /// Returns a description of the corruption, or `None` if the history is valid. No events may be appended to a
    /// corrupt history.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Returns the highest catalog sequence that was used to decide any of the aggregate's events.
    fn catalogue(&self) -> u64 {
        0
    }

    /// Returns the trace that the aggregate's events belong to, if the first event specifies one.
    fn traceparent(&self) -> Option<&str> {
        None
    }

    /// Returns the `tracestate` that accompanies the `traceparent`.
    fn tracestate(&self) -> Option<&str> {
        None
    }

    fn version(&self) -> u64 {
        self.head().map_or(0, |head| head.version)
    }
}

impl Aggregate for Execution {
    fn empty() -> Self {
        Self::NeverReceived
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        Self::head(self)
    }

    fn corruption(&self) -> Option<String> {
        match self {
            Self::Corrupt(corruption) => Some(corruption.to_string()),
            Self::NeverReceived | Self::Valid(_) => None,
        }
    }

    fn catalogue(&self) -> u64 {
        self.valid_state().map_or(0, |known| known.catalogue)
    }

    fn traceparent(&self) -> Option<&str> {
        self.valid_state()?.traceparent.as_deref()
    }

    fn tracestate(&self) -> Option<&str> {
        self.valid_state()?.tracestate.as_deref()
    }
}

impl Aggregate for Skill {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Policy {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Incidents {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Budget {
    const RESTORED_FROM_LAST: Option<usize> = Some(domain::budget::RECENT_MAX);

    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Task {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        Self::head(self)
    }
}

impl Aggregate for ImplicitTask {
    const RESTORED_FROM_LAST: Option<usize> = Some(1);

    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self(self.0.evolve(recorded))
    }

    fn head(&self) -> Option<&Head> {
        self.0.head()
    }
}

impl Aggregate for TaskAccess {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for domain::slots::Slots {
    const RESTORED_FROM_LAST: Option<usize> = Some(1);

    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for domain::backup_wait::BackupWait {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for domain::repeats::Repeats {
    const RESTORED_FROM_LAST: Option<usize> = Some(1);

    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Holds {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for domain::principal::PrincipalHistory {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for domain::workspace::WorkspaceCreation {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Schedule {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for domain::retention::Retention {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

impl Aggregate for Notices {
    fn empty() -> Self {
        Self::default()
    }

    fn evolve(self, recorded: &RecordedEvent) -> Self {
        Self::evolve(self, recorded)
    }

    fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }
}

/// Loads the aggregate's state up to at least `version`. Reads from the stream leader if the nearest replica has
/// not reached that version, or if `version` is 0.
pub async fn load<A: Aggregate>(
    journal: &dyn Journal,
    aggregate: &AggregateId,
    version: u64,
) -> Result<A, LoadError> {
    let near = fold(&journal.load(aggregate, ReadConsistency::Nearest).await?)?;
    if version > 0 && has_reached(&near, version) {
        return Ok(near);
    }
    let loaded = load_confirmed(journal, aggregate).await?;
    check_reached(&loaded, aggregate, version)?;
    Ok(loaded)
}

/// Loads the aggregate's state up to and including `event`. Only the preceding events are read, because the caller
/// already has `event` itself.
pub async fn load_up_to<A: Aggregate>(
    journal: &dyn Journal,
    aggregate: &AggregateId,
    event: &RecordedEvent,
) -> Result<A, LoadError> {
    check_rules_version(event)?;
    let before: A = fold(&journal.load_before(aggregate, event.version()).await?)?;
    if is_successor(before.head(), event) {
        return Ok(before.evolve(event));
    }
    load(journal, aggregate, event.version()).await
}

/// Returns `true` if `event` is the direct successor of `head`.
pub fn is_successor(head: Option<&Head>, event: &RecordedEvent) -> bool {
    head.is_some() && check_after(head, [event]).is_ok()
}

/// Loads the aggregate's latest state from the stream leader.
pub async fn load_confirmed<A: Aggregate>(
    journal: &dyn Journal,
    aggregate: &AggregateId,
) -> Result<A, LoadError> {
    fold(&journal.load(aggregate, ReadConsistency::Confirmed).await?)
}

/// Reads the events after `head`, up to the leader's last one.
///
/// Returns `None` if the whole history must be reloaded: if there is no `head`, if the connection was lost since
/// `epoch` (the last known events may have been lost), or if `head` does not match the stored events.
pub async fn events_after(
    journal: &dyn Journal,
    aggregate: &AggregateId,
    head: Option<&Head>,
    epoch: u64,
) -> Result<Option<Vec<(Position, RecordedEvent)>>, LoadError> {
    let Some(mut head) = head.copied() else {
        return Ok(None);
    };
    let mut events = Vec::new();
    loop {
        if journal.epoch() != epoch {
            return Ok(None);
        }
        let page = match journal.page(aggregate, Some(&head)).await {
            Ok(page) => page,
            Err(LoadError::Corrupt { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        for (_, recorded) in &page.events {
            check_rules_version(recorded)?;
            head = recorded.head();
        }
        events.extend(page.events);
        if page.is_last {
            return Ok(Some(events));
        }
    }
}

/// Rejects an event decided under a newer rules version than this binary's, which cannot continue such a history.
pub fn check_rules_version(recorded: &RecordedEvent) -> Result<(), LoadError> {
    if recorded.event.rules() > RULES_VERSION {
        let subject = recorded.subject.to_string();
        return Err(LoadError::Newer { subject });
    }
    Ok(())
}

/// Folds a whole history. Fails if this binary does not understand all of it.
pub(crate) fn fold<A: Aggregate>(events: &[(Position, RecordedEvent)]) -> Result<A, LoadError> {
    events.iter().try_fold(A::empty(), |state, (_, recorded)| {
        check_rules_version(recorded)?;
        Ok(state.evolve(recorded))
    })
}

/// Fails if `state` has not reached `version`. The broker delivers only events that are stored, so a missing
/// version means that the stream leader is lagging.
pub(crate) fn check_reached<A: Aggregate>(
    state: &A,
    aggregate: &AggregateId,
    version: u64,
) -> Result<(), LoadError> {
    if has_reached(state, version) {
        return Ok(());
    }
    let doing = format!("load `{aggregate}` up to version {version}");
    Err(Unavailable::new(doing, "the leader is behind the delivered event").into())
}

/// Returns `true` if the state has reached `version`. A corrupt aggregate folds no further events, so it counts as
/// having reached every version.
fn has_reached<A: Aggregate>(state: &A, version: u64) -> bool {
    state.version() >= version || state.corruption().is_some()
}
