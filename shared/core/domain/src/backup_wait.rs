//! Whether a call that is unsafe to repeat must wait for its backup, however long that takes.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    events::workspace::BackupWaitSet,
    ids::WorkspaceId,
    operations::backup::BackupRisk,
    record::{Head, RecordedEvent},
    time::Timestamp,
};

/// An installation whose first event has these rules or later ones waits by default.
const DEFAULT_FROM_RULES: u32 = 5;

/// The settings of all workspaces.
#[derive(Debug, Clone, Default)]
pub struct BackupWaits {
    first_rules: Option<u32>,
    settings: BTreeMap<WorkspaceId, Arc<BackupWaitSet>>,
}

impl BackupWaits {
    /// Must be called for each event of the catalog.
    pub(crate) fn note_rules(&mut self, rules: u32) {
        self.first_rules.get_or_insert(rules);
    }

    pub(crate) fn set(&mut self, workspace: &WorkspaceId, event: &Arc<BackupWaitSet>) {
        self.settings.insert(workspace.clone(), Arc::clone(event));
    }

    /// Returns why a workspace's calls may be sent without their backup, or `None` if they must wait.
    pub fn risk(&self, workspace: &WorkspaceId, now: Timestamp) -> Option<BackupRisk> {
        let Some(setting) = self.settings.get(workspace) else {
            let is_older = self.first_rules.is_some_and(|it| it < DEFAULT_FROM_RULES);
            return is_older.then_some(BackupRisk {
                accepted_by: None,
                accepted_until: None,
            });
        };
        (setting.accepted_until > Some(now)).then(|| BackupRisk {
            accepted_by: Some(setting.by.id.clone()),
            accepted_until: setting.accepted_until,
        })
    }
}

/// One workspace's aggregate. Each event replaces the setting, so no decision depends on an earlier one.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct BackupWait {
    pub head: Option<Head>,
}

impl BackupWait {
    #[must_use]
    pub fn evolve(mut self, recorded: &RecordedEvent) -> Self {
        self.head = Some(recorded.head());
        self
    }
}
