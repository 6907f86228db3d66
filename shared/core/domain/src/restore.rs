//! The restores of a log, and the epochs between them.
//!
//! A restore records itself by placing the hold `restore` in every workspace. An epoch is named after the time of the restore
//! that began it, and the first epoch has no name.

use std::collections::BTreeMap;

use contracts::{
    events::intake::{HoldLifted, HoldPlaced},
    ids::WorkspaceId,
    position::Positions,
    restore::Restore,
    time::Timestamp,
};

#[derive(Debug, Clone, Default)]
pub struct Restores {
    all: Vec<Restore>,
    /// The times of each workspace's restores, except those that an operator ended with `goOn`.
    uncertain: BTreeMap<WorkspaceId, Vec<Timestamp>>,
}

/// The error for a position from an epoch that is not in this log's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the position belongs to a log that was replaced by a restore, so events may be missing: start again without it"
)]
pub struct UnknownEpoch;

impl Restores {
    pub(crate) fn hold_placed(&mut self, workspace: &WorkspaceId, event: &HoldPlaced) {
        let Some(restore) = &event.restore else {
            return;
        };
        if self.all.last() != Some(restore) {
            self.all.push(restore.clone());
        }
        self.uncertain
            .entry(workspace.clone())
            .or_default()
            .push(restore.restored_at);
    }

    pub(crate) fn hold_lifted(&mut self, workspace: &WorkspaceId, event: &HoldLifted) {
        if event.go_on
            && let Some(times) = self.uncertain.get_mut(workspace)
        {
            times.pop();
        }
    }

    /// Returns the restores, oldest first.
    pub fn all(&self) -> &[Restore] {
        &self.all
    }

    /// Returns the current epoch.
    pub fn epoch(&self) -> Option<Timestamp> {
        self.all.last().map(|it| it.restored_at)
    }

    /// Returns the time until which a workspace's steps may have run without a record.
    pub fn uncertain_until(&self, workspace: &WorkspaceId) -> Option<Timestamp> {
        self.uncertain.get(workspace)?.last().copied()
    }

    /// Translates a caller's position into the current epoch. A reader that continues from there misses no event.
    pub fn translate(&self, mut position: Positions) -> Result<Positions, UnknownEpoch> {
        let mut later = self.all.iter();
        if let Some(epoch) = position.epoch() {
            later
                .find(|it| it.restored_at == epoch)
                .ok_or(UnknownEpoch)?;
        }
        for restore in later {
            position.limit_to(&restore.cut);
        }
        Ok(position.in_epoch(self.epoch()))
    }
}
