//! Keeps the broker's users and inboxes in line with the workspaces and principals in the log. Intake records every
//! change to the principals file, so following the log also covers that file.

use std::{fs, sync::Arc, time::Duration};

use client::failure::Failure;
use contracts::{
    caller::caller_name,
    position::{Position, StreamId},
};
use host::catalogue::Follower;
use journal::{
    jetstream::{ConnectOptions, InstallOptions},
    tail::Scope,
};
use ops::users::Passwords;
use terminal::screen::Screen;
use tokio::time::{Instant, sleep};

use super::{broker::LiveConfig, child::Children, directory::Settings, tenants::Tenants};

/// The delay before retrying an update that failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The maximum number of catalog events that are handled by one update.
const BATCH_MAX: usize = 256;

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
