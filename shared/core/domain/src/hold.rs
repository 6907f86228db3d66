//! Holds: the history of each scope, and the active holds of a workspace.

use std::{collections::BTreeMap, sync::Arc};

use compiler::rules::Rules;
use contracts::{
    event::Event,
    events::{
        RULES_VERSION,
        intake::{HoldLifted, HoldPlaced},
    },
    facts::Actor,
    hold::{DRILL_REASON, Hold, HoldScope},
    ids::{SkillKey, WorkspaceId},
    record::{Head, RecordedEvent},
    restore::Restore,
    time::Timestamp,
};

use crate::skill;

/// The hold history of one scope.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Holds {
    pub head: Option<Head>,
    /// The active hold.
    pub active: Option<Hold>,
    /// The event that last lifted a hold.
    pub lifted: Option<Arc<HoldLifted>>,
}

/// The error for lifting a hold that is not active.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this workspace has no hold on `{0}`")]
pub struct NotPlaced(pub String);

impl Holds {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        if let Event::HoldPlaced(event) = &recorded.event {
            self.active = Some(build_hold(recorded.subject.aggregate.workspace(), event));
        } else if let Event::HoldLifted(event) = &recorded.event {
            // Lifting the hold of a revocation leaves an operator's hold in place.
            if event.revocation.is_none() {
                self.active = None;
            }
            self.lifted = Some(Arc::clone(event));
        }
        self.head = Some(recorded.head());
        self
    }
}

fn build_hold(workspace: &WorkspaceId, event: &HoldPlaced) -> Hold {
    Hold {
        scope: event.scope.clone(),
        revocation: None,
        placed_by: event.by.id.clone(),
        placed_at: event.placed_at,
        reason: event.reason.clone(),
        everywhere: workspace.is_global(),
    }
}

/// Places a hold. Appends nothing if it is already placed, so the original reason is kept.
pub fn place(
    holds: &Holds,
    scope: &HoldScope,
    by: &Actor,
    reason: Option<&str>,
    now: Timestamp,
) -> Vec<Event> {
    if holds.active.is_some() {
        return Vec::new();
    }
    vec![
        HoldPlaced {
            scope: scope.clone(),
            by: by.clone(),
            reason: reason.map(str::to_owned),
            restore: None,
            placed_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ]
}

/// Records a restore. Its hold replaces that of an earlier restore.
pub fn place_for_restore(restore: &Restore, by: &Actor) -> Vec<Event> {
    let taken_at = restore.backup_taken_at;
    let reason = if restore.is_drill {
        format!(
            "{DRILL_REASON}, restored from a backup taken at {taken_at}: if you lift this hold, the copy calls its tools as well as the original"
        )
    } else {
        format!(
            "restored from a backup taken at {taken_at}: review the unfinished work, which may have run or been stopped since"
        )
    };
    let placed = HoldPlaced {
        scope: HoldScope::Restore,
        by: by.clone(),
        reason: Some(reason),
        restore: Some(restore.clone()),
        placed_at: restore.restored_at,
        rules: RULES_VERSION,
    };
    vec![placed.into()]
}

/// Lifts the hold of a restore, and lets all steps be sent again. This is possible once for each restore, also after an
/// ordinary [`lift`].
pub fn go_on(
    holds: &Holds,
    by: &Actor,
    reason: Option<&str>,
    per_second: Option<u32>,
    now: Timestamp,
) -> Result<Vec<Event>, NotPlaced> {
    let scope = HoldScope::Restore;
    if holds.active.is_none() && holds.lifted.as_ref().is_none_or(|it| it.go_on) {
        return Err(NotPlaced(scope.label(None)));
    }
    let lifted = HoldLifted {
        scope,
        revocation: None,
        by: by.clone(),
        reason: reason.map(str::to_owned),
        per_second,
        go_on: true,
        lifted_at: now,
        rules: RULES_VERSION,
    };
    Ok(vec![lifted.into()])
}

/// Lifts a hold. Held executions resume, at a rate of `per_second` if it is given.
///
/// A revocation's hold is not part of this history, so the caller must check the catalog for it.
pub fn lift(
    holds: &Holds,
    (scope, revocation): (&HoldScope, Option<u32>),
    by: &Actor,
    reason: Option<&str>,
    per_second: Option<u32>,
    now: Timestamp,
) -> Result<Vec<Event>, NotPlaced> {
    if holds.active.is_none() && revocation.is_none() {
        return Err(NotPlaced(scope.label(None)));
    }
    Ok(vec![
        HoldLifted {
            scope: scope.clone(),
            revocation,
            by: by.clone(),
            reason: reason.map(str::to_owned),
            per_second,
            go_on: false,
            lifted_at: now,
            rules: RULES_VERSION,
        }
        .into(),
    ])
}

/// The active holds of a workspace.
#[derive(Debug, Clone, Default)]
pub struct ActiveHolds(BTreeMap<HoldScope, Entry>);

#[derive(Debug, Clone)]
struct Entry {
    hold: Arc<Hold>,
    covers_parts: bool,
}

impl ActiveHolds {
    pub fn place(&mut self, workspace: &WorkspaceId, event: &HoldPlaced) {
        let hold = Arc::new(build_hold(workspace, event));
        let covers_parts = Rules::of(event.rules).is_none_or(Rules::hold_parts);
        if event.restore.is_some() {
            self.0.remove(&event.scope);
        }
        self.0
            .entry(event.scope.clone())
            .or_insert(Entry { hold, covers_parts });
    }

    pub fn lift(&mut self, event: &HoldLifted) {
        self.0.remove(&event.scope);
    }

    /// Returns the holds, broadest scope first.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Hold>> {
        self.0.values().map(|entry| &entry.hold)
    }

    /// Returns the first hold that covers a step using this skill, in an execution submitted by `requester`.
    pub fn covering(
        &self,
        requester: &Actor,
        skill: &SkillKey,
        publisher: Option<&str>,
    ) -> Option<&Arc<Hold>> {
        let covering = self.0.values().find(|entry| match &entry.hold.scope {
            HoldScope::Restore | HoldScope::All => true,
            // A hold on a client also applies when that client acts on someone else's behalf.
            HoldScope::Actor(id) => requester.names().any(|name| name == id),
            HoldScope::Publisher(id) => Some(id.as_str()) == publisher,
            HoldScope::Skill(key) => {
                key == skill
                    || (entry.covers_parts && skill::part_number(key, skill.as_str()).is_some())
            }
        });
        covering.map(|entry| &entry.hold)
    }
}
