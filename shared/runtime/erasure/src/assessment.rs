//! Decides whether a group of histories can be erased now. Previews and erasure runs both use it.

use std::collections::BTreeMap;

use contracts::{
    erasure::Target, event::Event, events::workspace::ErasureRequested, ids::WorkspaceId,
    position::StreamId, record::RecordedEvent, registry::Grant, subject::AggregateId,
    time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    erasure::{Erasable, Obstacle, assess},
    retention::{Retention, is_restore},
    task::{Task, implicit_id},
};
use host::{aggregate::check_rules_version, invariant};
use journal::{
    Journal,
    history::{LoadError, ReadConsistency},
    inbox::InboxRejection,
};

use crate::search::held::HeldValues;

/// Where the verifier's backlog begins. It releases unused budget reservations after an execution has finished.
pub type Unprocessed = BTreeMap<StreamId, u64>;

pub type Assessment = Result<Erasable, Obstacle>;

/// The history that keeps its group from being erased.
pub struct Blocker {
    pub history: AggregateId,
    pub obstacle: Obstacle,
}

impl Blocker {
    /// Finds the first in the result of [`Assessor::group`].
    pub fn find(members: &[&AggregateId], assessed: &[Assessment]) -> Option<Self> {
        members
            .iter()
            .zip(assessed)
            .find_map(|(&history, it)| match it {
                Ok(_) | Err(Obstacle::Related(_)) => None,
                Err(obstacle) => Some(Self {
                    history: history.clone(),
                    obstacle: obstacle.clone(),
                }),
            })
    }
}

#[derive(Clone, Copy)]
pub struct Assessor<'a> {
    pub journal: &'a dyn Journal,
    pub catalogue: &'a Catalogue,
    pub workspace: &'a WorkspaceId,
    pub retention: &'a Retention,
    pub unprocessed: &'a Unprocessed,
    pub now: Timestamp,
}

impl Assessor<'_> {
    /// Assesses each of the `members`, which include the `root`. Either all of them can be erased, or none.
    pub async fn group(
        &self,
        root: &AggregateId,
        members: &[&AggregateId],
        includes_unresolved: bool,
    ) -> Result<Vec<Assessment>, LoadError> {
        let shared = match Target::of(root) {
            Some(target) => {
                let hold = self.retention.hold_on(target, members);
                hold.cloned().map(Obstacle::LegalHold)
            }
            None => Some(Obstacle::NotErasable),
        };
        let mut assessed = Vec::new();
        for member in members {
            if let Some(obstacle) = &shared {
                assessed.push(Err(obstacle.clone()));
                continue;
            }
            let assessing = self.history(member, includes_unresolved);
            assessed.push(match invariant::contain_async(assessing).await {
                Ok(assessment) => assessment?,
                // A history that violates an invariant cannot be shown to be finished. Replay reports the cause.
                Err(_) => Err(Obstacle::Corrupt),
            });
        }
        if let Some((&blocked, _)) = members.iter().zip(&assessed).find(|it| it.1.is_err()) {
            for it in assessed.iter_mut().filter(|it| it.is_ok()) {
                *it = Err(Obstacle::Related(blocked.clone()));
            }
        }
        Ok(assessed)
    }

    pub fn hold_on_message(&self, sequence: u64, rejection: &InboxRejection) -> Option<Obstacle> {
        self.retention
            .hold_on(Target::Message(sequence), &[])
            .or_else(|| self.held_values().hold_on_rejection(rejection))
            .cloned()
            .map(Obstacle::LegalHold)
    }

    fn held_values(&self) -> HeldValues<'_> {
        HeldValues::new(self.workspace, self.retention.held_values())
    }

    pub fn lapse(&self, request: &ErasureRequested) -> Option<Obstacle> {
        has_lapsed(self.catalogue, self.workspace, request)
            .then(|| Obstacle::Lapsed(request.by.id.clone()))
    }

    async fn history(
        &self,
        aggregate: &AggregateId,
        includes_unresolved: bool,
    ) -> Result<Assessment, LoadError> {
        let (positions, events): (Vec<_>, Vec<_>) = match self
            .journal
            .load(aggregate, ReadConsistency::Confirmed)
            .await
        {
            Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. }) => {
                return Ok(Err(Obstacle::Corrupt));
            }
            loaded => loaded?.into_iter().unzip(),
        };
        events.iter().try_for_each(check_rules_version)?;
        let held = self.held_values();
        if let Some(hold) = events.iter().find_map(|it| held.hold_on_event(it)) {
            return Ok(Err(Obstacle::LegalHold(hold.clone())));
        }
        let is_unprocessed = positions.last().is_some_and(|last| {
            self.unprocessed
                .get(&last.stream)
                .is_some_and(|it| *it <= last.sequence)
        });
        let obstacle = self
            .standing_approval(&events)
            .await?
            .or(is_unprocessed.then_some(Obstacle::Unprocessed));
        Ok(assess(&events, includes_unresolved, self.now)
            .and_then(|it| obstacle.map_or(Ok(it), Err)))
    }

    /// Finds an active standing approval that the execution gave to its requester's implicit task.
    async fn standing_approval(
        &self,
        events: &[RecordedEvent],
    ) -> Result<Option<Obstacle>, LoadError> {
        let is_standing = |it: &RecordedEvent| matches!(&it.event, Event::ExecutionApproved(vote) if vote.standing.is_some());
        if !events.iter().any(is_standing) {
            return Ok(None);
        }
        let Some(Event::IntentReceived(intent)) = events.first().map(|it| &it.event) else {
            return Ok(None);
        };
        let id = implicit_id(
            self.catalogue,
            self.workspace,
            intent.actor.acting_principal(),
        );
        // The last event of an implicit task contains its whole state.
        let last = self
            .journal
            .latest(&AggregateId::task(self.workspace.clone(), id), 1)
            .await?;
        let task = last.iter().fold(Task::default(), Task::evolve);
        let active = task
            .summary
            .approvals
            .iter()
            .find(|it| it.execution_id == intent.execution_id && it.is_active(self.now));
        Ok(active.map(|it| Obstacle::StandingApproval {
            task: id.to_string(),
            approval: it.id,
        }))
    }
}

/// Like a vote, a request counts only while its principal may make it.
pub fn has_lapsed(
    catalogue: &Catalogue,
    workspace: &WorkspaceId,
    request: &ErasureRequested,
) -> bool {
    if is_restore(&request.by) {
        return false;
    }
    let principals = catalogue.principals();
    principals.is_revoked(workspace, &request.by)
        || principals.has_lost(workspace, &request.by, Grant::ErasureRequest.as_str())
}
