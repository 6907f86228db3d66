//! Restores the fold of an execution from the log, including the archive.

use std::time::Duration;

use contracts::{position::Positions, subject::AggregateId};
use journal::{
    Journal,
    history::LoadError,
    tail::{Scope, TailError},
};
use tokio::time::timeout;

use crate::{error::Error, fold::Fold};

/// The maximum wait for the next event of a history that is known to contain it.
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);

/// Folds the events up to `version`, which were valid when they were first applied. Returns `None` if the history was erased.
pub async fn load(
    journal: &dyn Journal,
    aggregate: &AggregateId,
    version: u64,
) -> Result<Option<Fold>, Error> {
    let fold = match load_pages(journal, aggregate, version).await {
        Ok(Some(fold)) => Some(fold),
        Err(LoadError::Unavailable(error)) => return Err(error.into()),
        Err(LoadError::Erased(_)) => return Ok(None),
        // The journal rejects a whole page if any of its events is invalid, even one after `version`.
        Ok(None)
        | Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Newer { .. }) => {
            load_events(journal, aggregate, version).await?
        }
    };
    fold.map(Some).ok_or_else(|| Error::History {
        aggregate: aggregate.clone(),
        version,
    })
}

async fn load_pages(
    journal: &dyn Journal,
    aggregate: &AggregateId,
    version: u64,
) -> Result<Option<Fold>, LoadError> {
    let mut fold = Fold::empty();
    let mut head = None;
    while fold.version() < version {
        let page = journal.page(aggregate, head.as_ref()).await?;
        if page.events.is_empty() {
            return Ok(None);
        }
        for (_, recorded) in page
            .events
            .iter()
            .take_while(|(_, it)| it.version() <= version)
        {
            let bytes = recorded.event.encode().map_or(0, |payload| payload.len());
            let Some(next) = fold.apply(recorded, bytes) else {
                return Ok(None);
            };
            fold = next;
            head = Some(recorded.head());
        }
    }
    Ok(Some(fold))
}

/// Reads the events one at a time, which is slower than reading pages but stops before an invalid event.
async fn load_events(
    journal: &dyn Journal,
    aggregate: &AggregateId,
    version: u64,
) -> Result<Option<Fold>, Error> {
    let scope = Scope::Aggregate(aggregate.clone());
    let mut tail = match journal.tail(&Positions::start(), scope).await {
        Ok(tail) => tail,
        Err(TailError::Unavailable(error)) => return Err(error.into()),
        Err(TailError::BeyondEnd { .. }) => return Ok(None),
    };
    let mut fold = Fold::empty();
    while fold.version() < version {
        let Ok(entry) = timeout(EVENT_TIMEOUT, tail.next()).await else {
            return Ok(None);
        };
        let has_begun = fold.version() > 0;
        let recorded = entry.recorded.ok();
        fold = match recorded.and_then(|it| fold.apply(&it, entry.raw.payload.len())) {
            Some(next) => next,
            None if has_begun => return Ok(None),
            None => Fold::empty(),
        };
    }
    Ok(Some(fold))
}
