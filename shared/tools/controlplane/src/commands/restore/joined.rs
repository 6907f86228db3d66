//! Restores into an existing broker that `up` joins. That broker may have kept the log.

use client::failure::Failure;
use edge::config::archive;
use journal::{broker::ACCOUNT, jetstream::SnapshotClient, permissions::OPERATOR};
use local::up::{
    joined::{Contents, Joined},
    storage::binding,
};
use ops::{
    backup::restore::UnfinishedAction, broker::BrokerSettings, install::is_in_use,
    log::connection_error, users::INSTALLER,
};

use super::Run;

impl Run {
    /// Returns the broker to join, or `None` if the data directory gets its own.
    pub(super) fn select_joined(
        &self,
        original: Option<&Joined>,
    ) -> Result<Option<Joined>, Failure> {
        let args = &self.args;
        if args.drill {
            return Ok(None);
        }
        let Some(include) = &args.nats_include else {
            return Ok(original.cloned());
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

    /// Returns whether the broker has kept the original's log, so that only the data directory needs a restore.
    pub(super) async fn keeps_log(&self, broker: &BrokerSettings) -> Result<bool, Failure> {
        discard_unfinished_restore(broker).await?;
        if !Contents::of(broker).await?.has_log {
            return Ok(false);
        }
        if is_in_use(&broker.required_options(archive::USER)?).await? {
            return Err(Failure::Unsuccessful(format!(
                "a control plane is running on {}: stop it, or pass `--drill` to test the backup",
                broker.url
            )));
        }
        let changes_log = self.args.at.is_some() || self.args.unfinished != UnfinishedAction::Hold;
        if changes_log || !self.is_original(broker).await? {
            return Err(Failure::Unsuccessful(format!(
                "{} has a log that this restore would replace: stop the server, move `jetstream/{ACCOUNT}` out of its \
                 `store_dir`, start it, and repeat the restore",
                broker.url
            )));
        }
        Ok(true)
    }

    /// Returns whether the broker's log continues the backup.
    async fn is_original(&self, broker: &BrokerSettings) -> Result<bool, Failure> {
        let journal = ops::log::connect(&broker.required_options(OPERATOR)?).await?;
        let mut is_complete = true;
        for (stream, last) in self.source.last_sequences() {
            let stored = journal.last_sequence(stream).await;
            is_complete &= stored.map_err(anyhow::Error::new)? >= last;
        }
        journal.close().await;
        let current = binding(&broker.required_options(INSTALLER)?).await?;
        let is_same = self.source.original().is_none_or(|original| {
            current.is_some_and(|it| {
                it.installation == original.installation && it.generation >= original.generation
            })
        });
        Ok(is_complete && is_same)
    }
}

async fn discard_unfinished_restore(broker: &BrokerSettings) -> Result<(), Failure> {
    let client = SnapshotClient::open(&broker.required_options(INSTALLER)?).await;
    let client = client.map_err(connection_error)?;
    let discarded = client.discard_unfinished_restore().await;
    client.close().await;
    Ok(discarded.map_err(anyhow::Error::new)?)
}
