//! The workspaces and principals that have users and inboxes in the broker.

use std::{collections::BTreeSet, mem};

use client::failure::Failure;
use contracts::{ids::WorkspaceId, principal::PrincipalSource};
use domain::catalogue::Catalogue;
use journal::broker::{ServerConfig, User};
use ops::users::{Callers, EventScope, Passwords, UserInputs, callers, principal_users, users};

use super::{directory::Settings, setup::LocalSetup};

/// The workspaces and principals that the broker must know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenants {
    /// Each has an inbox and a user for its workers.
    pub workspaces: BTreeSet<WorkspaceId>,
    pub(super) callers: Callers,
}

impl Tenants {
    /// Returns the tenants that are known before the log can be read. They include the workspaces of earlier runs,
    /// whose workers may already be reconnecting.
    pub fn at_startup(setup: &LocalSetup<'_>, passwords: &Passwords) -> Self {
        let mut workspaces = setup.principals.workspaces();
        workspaces.extend(passwords.worker_workspaces());
        Self {
            workspaces,
            callers: callers(&setup.principals),
        }
    }

    /// Applies the catalog. A principal that it does not mention yet keeps its broker user.
    pub(super) fn update(&mut self, catalogue: &Catalogue) {
        let directory = catalogue.principals();
        for workspace in catalogue.workspaces().keys() {
            self.workspaces.insert(workspace.clone());
            for (id, entry) in directory.in_workspace(workspace) {
                let caller = (workspace.clone(), id.clone());
                if entry
                    .history
                    .active()
                    .is_some_and(|it| it.source == PrincipalSource::File)
                {
                    self.callers.insert(caller);
                } else {
                    self.callers.remove(&caller);
                }
            }
        }
    }

    /// Replaces the users in `config`, generating any passwords that are missing.
    pub fn set_users(
        &self,
        config: &mut ServerConfig,
        settings: &Settings,
        passwords: &Passwords,
    ) -> Result<(), Failure> {
        let event_scope = || EventScope::Workspace(settings.workspace.clone());
        let inputs = UserInputs {
            streams: settings.stream_count()?,
            inboxes: self.workspaces.clone(),
            workspace: &settings.workspace,
            // Otherwise, a worker that subscribed before its skill was installed would have to reconnect.
            entry_points: None,
            workers: self.workspaces.clone(),
            events_reader: settings.republish.then(event_scope),
        };
        let running = mem::replace(&mut config.users, users(passwords, &inputs)?);
        // A running service keeps the password that it started with, even if its file has changed.
        for User { name, password, .. } in running {
            if let Some(user) = config.users.iter_mut().find(|it| it.name == name) {
                user.password = password;
            }
        }
        config.callers = principal_users(passwords, &self.callers)?;
        Ok(())
    }
}
