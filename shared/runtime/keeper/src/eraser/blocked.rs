//! What a target that cannot be erased waits for. Checking that takes one index lookup, and no read of the log.

use contracts::{ids::WorkspaceId, position::StreamId, time::Timestamp};
use domain::erasure::Obstacle;
use erasure::assessment::{Assessor, Blocker};

use super::{
    context::{Context, RETRY_AFTER},
    status::Delay,
};
use crate::index::{LookupError, Lookups};

/// The verifier's acknowledgments cannot be awaited. They normally take milliseconds.
pub(super) const UNPROCESSED_RETRY_MS: u64 = 3000;

/// Ends when any of its conditions is met.
#[derive(Default)]
pub(super) struct Wait {
    /// An aggregate's ID, and the ordinal after which it must have an event.
    history: Option<(String, i64)>,
    /// The sequence after which the catalog must have an event.
    catalogue: Option<u64>,
    pub until: Option<Timestamp>,
    /// The reason to report, if a preview shows no obstacle.
    pub delay: Option<Delay>,
}

/// How far the read model was before an assessment read anything. Any later event may have been missed.
#[derive(Clone, Copy)]
pub(super) struct Baseline {
    pub ordinal: i64,
    pub catalogue: u64,
}

impl Wait {
    pub fn for_catalogue(baseline: Baseline) -> Self {
        Self {
            catalogue: Some(baseline.catalogue),
            ..Self::default()
        }
    }

    pub fn for_retry(now: Timestamp) -> Self {
        Self {
            until: Some(now.plus_ms(RETRY_AFTER.as_secs() * 1000)),
            delay: Some(Delay::Failed),
            ..Self::default()
        }
    }

    pub async fn for_blocker(
        blocker: Blocker,
        index: &dyn Lookups,
        assessor: Assessor<'_>,
        baseline: Baseline,
    ) -> Result<Self, LookupError> {
        let Assessor { workspace, now, .. } = assessor;
        let id = blocker.history.id();
        let for_history = Self {
            history: Some((id.to_owned(), baseline.ordinal)),
            ..Self::default()
        };
        Ok(match blocker.obstacle {
            Obstacle::LegalHold(_) | Obstacle::Lapsed(_) => Self::for_catalogue(baseline),
            Obstacle::Unprocessed => Self {
                until: Some(now.plus_ms(UNPROCESSED_RETRY_MS)),
                delay: Some(Delay::Unprocessed),
                ..Self::default()
            },
            Obstacle::OpenTask => Self {
                until: index.next_expiry(workspace, id, now).await?,
                ..for_history
            },
            // The catalog determines which implicit task a principal has.
            Obstacle::StandingApproval { task, .. } => Self {
                until: index.next_expiry(workspace, &task, now).await?,
                history: Some((task, baseline.ordinal)),
                ..Self::for_catalogue(baseline)
            },
            Obstacle::Unfinished
            | Obstacle::UnknownOutcome
            | Obstacle::OpenIncident
            | Obstacle::EnabledSchedule
            | Obstacle::Corrupt
            | Obstacle::Related(_)
            | Obstacle::Tombstone
            | Obstacle::NotErasable => for_history,
        })
    }

    pub async fn is_over(
        &self,
        context: &Context<'_>,
        workspace: &WorkspaceId,
    ) -> Result<bool, LookupError> {
        let catalogue = context.positions.borrow().get(StreamId::Catalogue);
        if self.catalogue.is_some_and(|it| it < catalogue)
            || self.until.is_some_and(|it| it <= context.host.now())
        {
            return Ok(true);
        }
        match &self.history {
            Some((id, ordinal)) => context.index.has_changed(workspace, id, *ordinal).await,
            None => Ok(false),
        }
    }
}
