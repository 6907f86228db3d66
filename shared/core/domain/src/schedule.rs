//! Schedules: intents that are submitted at set times on behalf of the schedule's creator.
//!
//! Only the definition is an aggregate. Each run is an ordinary execution whose ID is derived from the schedule and
//! the time.
//!
//! * [`timing`]: when a schedule runs, in its time zone
//! * [`run`]: which run is due at a given time, and when the next one is
//! * [`view`]: the read view

pub mod run;
pub mod timing;
pub mod view;

use std::sync::Arc;

use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        intake::{ScheduleCreated, ScheduleDisabled},
    },
    facts::Actor,
    ids::{EventId, PrincipalId, ScheduleId},
    record::{Head, RecordedEvent},
    time::Timestamp,
};

/// The definition history of one schedule ID.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Schedule {
    pub head: Option<Head>,
    /// The latest definition, whether or not it is disabled.
    pub last: Option<Definition>,
    /// The previous definition.
    pub replaced: Option<Definition>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Definition {
    pub created: Arc<ScheduleCreated>,
    /// The ID of the event that created the definition. The execution ID of each run is derived from it.
    pub event: EventId,
    pub version: u64,
    pub disabled: Option<Arc<ScheduleDisabled>>,
}

/// The reason why a request was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error(
        "schedule `{id}` already exists with a different definition or owner; it is owned by `{owner}`"
    )]
    Exists { id: ScheduleId, owner: PrincipalId },
    #[error("schedule `{0}` not found")]
    NotFound(ScheduleId),
}

impl Schedule {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::ScheduleCreated(created) = &recorded.event {
            let definition = Definition {
                created: Arc::clone(created),
                event: recorded.id(),
                version: recorded.version(),
                disabled: None,
            };
            self.replaced = self.last.replace(definition);
        } else if let Event::ScheduleDisabled(disabled) = &recorded.event
            && let Some(last) = &mut self.last
        {
            last.disabled = Some(Arc::clone(disabled));
        }
        self.head = Some(recorded.head());
        self
    }

    #[must_use]
    pub fn fold<'a>(events: impl IntoIterator<Item = &'a RecordedEvent>) -> Self {
        events.into_iter().fold(Self::default(), Self::evolve)
    }

    /// Returns the current definition, unless it is disabled.
    pub fn active(&self) -> Option<&Definition> {
        self.last.as_ref().filter(|last| last.disabled.is_none())
    }
}

/// Creates a schedule. Appends nothing if an identical one exists. A different one is replaced only if it is
/// disabled or `replaces` is set.
pub fn create(
    schedule: &Schedule,
    wanted: ScheduleCreated,
    replaces: bool,
) -> Result<Vec<Event>, Rejection> {
    match schedule.active() {
        Some(active) if is_same(&active.created, &wanted) => Ok(Vec::new()),
        Some(active) if !replaces => Err(Rejection::Exists {
            id: wanted.schedule_id,
            owner: active.created.by.id.clone(),
        }),
        Some(_) | None => Ok(vec![wanted.into()]),
    }
}

/// Returns whether two definitions are identical and have the same owner. The owner's grants are ignored because
/// they may have changed.
fn is_same(created: &ScheduleCreated, wanted: &ScheduleCreated) -> bool {
    let as_created = ScheduleCreated {
        by: created.by.clone(),
        created_by: created.created_by.clone(),
        created_at: created.created_at,
        rules: created.rules,
        restored: created.restored,
        workspace_id: created.workspace_id.clone(),
        ..wanted.clone()
    };
    wanted.by.owns(&created.by) && *created == as_created
}

/// Disables a schedule. Appends nothing if it is already disabled, so the original reason is kept.
pub fn disable(
    schedule: &Schedule,
    id: &ScheduleId,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Result<Vec<Event>, Rejection> {
    match &schedule.last {
        None => Err(Rejection::NotFound(id.clone())),
        Some(last) if last.disabled.is_some() => Ok(Vec::new()),
        Some(last) => Ok(vec![
            ScheduleDisabled {
                schedule_id: id.clone(),
                workspace_id: last.created.workspace_id.clone(),
                by: by.clone(),
                reason: reason.map(str::to_owned),
                disabled_at: now,
                rules: RULES_VERSION,
            }
            .into(),
        ]),
    }
}
