//! Restores into an existing broker that `up` joins. That broker may have kept the log.

use client::failure::Failure;
use journal::jetstream::SnapshotClient;
use local::up::{joined::Joined, storage::binding};
use ops::{
    backup::restore::{RestoreSummary, UnfinishedAction},
    broker::BrokerSettings,
    log::connection_error,
    users::INSTALLER,
};

use super::Run;

impl Run {
    /// Returns the broker to join, or `None` if the data directory gets its own.
    pub(super) fn select_joined(
        &self,
        original: Option<&Joined>,
    ) -> Result<Option<Joined>, Failure> {
        let args = &self.args;
        let Some(include) = &args.nats_include else {
            return Ok(original.filter(|_| !args.drill).cloned());
        };
        match (include.file()?, &args.nats_url) {
            (Some(include), Some(url)) => {
                Ok(Some(Joined::new(url, &include, args.nats_tls.absolute()?)))
            }
            (None, None) => Ok(None),
            (_, _) => Err(Failure::Usage(
                "specify either `--nats-include DIR` with `--nats-url`, or `--nats-include off` without it".to_owned(),
            )),
        }
    }

    /// Returns `None` if the broker has kept the original's log, which no backup is newer than.
    pub(super) async fn restore_joined(
        &mut self,
        broker: &BrokerSettings,
    ) -> Result<Option<RestoreSummary>, Failure> {
        let changes_log = self.args.at.is_some() || self.args.unfinished != UnfinishedAction::Hold;
        if !changes_log && self.has_original_log(broker).await? {
            return Ok(None);
        }
        let target = self.external_target()?;
        let restoring = Box::pin(self.restore(broker, self.args.replicas, target));
        restoring.await.map(Some)
    }

    async fn has_original_log(&self, broker: &BrokerSettings) -> Result<bool, Failure> {
        let installer = broker.required_options(INSTALLER)?;
        let client = SnapshotClient::open(&installer).await;
        let client = client.map_err(connection_error)?;
        let discarded = client.discard_unfinished_restore().await;
        let streams = client.streams().await;
        client.close().await;
        if discarded
            .and(streams)
            .map_err(anyhow::Error::new)?
            .is_empty()
        {
            return Ok(false);
        }
        // A log that a restore has replaced is older than its successor's backup.
        let current = binding(&installer).await?;
        Ok(match (current, self.source.original()) {
            (Some(current), Some(original)) => {
                current.installation == original.installation
                    && current.generation >= original.generation
            }
            (_, original) => original.is_none(),
        })
    }
}
