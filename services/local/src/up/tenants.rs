//! Keeps the broker's users and inboxes in line with the workspaces and principals in the log. Intake records every
//! change to the principals file, so following the log also covers that file.

use std::{collections::BTreeSet, fs, mem, sync::Arc, time::Duration};

use client::failure::Failure;
use contracts::{
    ids::WorkspaceId,
    position::{Position, StreamId},
    principal::PrincipalSource,
};
use domain::catalogue::Catalogue;
use host::catalogue::Follower;
use journal::{
    broker::{ServerConfig, User},
    jetstream::{ConnectOptions, InstallOptions},
    permissions::caller_name,
    tail::Scope,
};
use ops::users::{Callers, EventScope, Passwords, UserInputs, callers, principal_users, users};
use terminal::screen::Screen;
use tokio::time::{Instant, sleep};

use super::{broker::LiveConfig, child::Children, directory::Settings, setup::LocalSetup};

/// The delay before retrying an update that failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The maximum number of catalog events that are handled by one update.
const BATCH_MAX: usize = 256;

/// The workspaces and principals that the broker must know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenants {
    /// Each has an inbox and a user for its workers.
    pub workspaces: BTreeSet<WorkspaceId>,
    callers: Callers,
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
    fn update(&mut self, catalogue: &Catalogue) {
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

/// Applies changes to the running broker.
pub struct Updater {
    pub live: LiveConfig,
    /// The tenants that the broker has now.
    pub applied: Tenants,
    pub settings: Settings,
    pub passwords: Passwords,
    pub installer: ConnectOptions,
}

impl Updater {
    /// Updates the broker now, and after every change to the catalog until the children stop.
    pub async fn start(
        mut self,
        reader: &ConnectOptions,
        children: &mut Children,
    ) -> Result<(), Failure> {
        let journal = ops::log::connect(reader).await?;
        let follower = Follower::new(Arc::clone(&journal));
        let stream = StreamId::Catalogue;
        let sequence = self.update(&follower, false).await?;
        let after = Position { stream, sequence }.into();
        let tail = journal.tail(&after, Scope::Stream(stream)).await;
        let mut tail = tail.map_err(anyhow::Error::new)?;
        let screen = children.screen();
        children.start_task(|stop| async move {
            let following = async {
                loop {
                    tail.next_batch(BATCH_MAX).await;
                    self.update_with_retries(&follower, screen).await;
                }
            };
            let _: Option<()> = Box::pin(stop.run_until_cancelled(following)).await;
        });
        Ok(())
    }

    async fn update_with_retries(&mut self, follower: &Follower, screen: Screen) {
        let mut is_retry = false;
        while let Err(failure) = self.update(follower, is_retry).await {
            if !is_retry {
                let text = format!(
                    "cannot update the broker's users, retrying: {}",
                    failure.chain()
                );
                screen.note("nats-server", &text);
            }
            is_retry = true;
            sleep(RETRY_AFTER).await;
        }
    }

    /// Returns the catalog sequence that the broker now reflects. A failed attempt may have written the
    /// configuration without loading it, so a retry always reloads.
    async fn update(&mut self, follower: &Follower, is_retry: bool) -> Result<u64, Failure> {
        let catalogue = follower.catalogue_since(Instant::now()).await;
        let catalogue = catalogue.map_err(anyhow::Error::new)?;
        let mut wanted = self.applied.clone();
        wanted.update(&catalogue);
        if wanted == self.applied && !is_retry {
            return Ok(catalogue.sequence());
        }
        if wanted.workspaces != self.applied.workspaces {
            let options = InstallOptions {
                inboxes: wanted.workspaces.clone(),
                ..InstallOptions::new(self.settings.stream_count()?)
            };
            ops::install::install(&self.installer, options).await?;
        }
        for (workspace, id) in self.applied.callers.difference(&wanted.callers) {
            // A later principal with the same name must get a different password.
            let _ = fs::remove_file(self.passwords.file(&caller_name(workspace, id)));
        }
        wanted.set_users(&mut self.live.config, &self.settings, &self.passwords)?;
        if self.live.write()? || is_retry {
            self.live.reload().await?;
        }
        self.applied = wanted;
        Ok(catalogue.sequence())
    }
}
