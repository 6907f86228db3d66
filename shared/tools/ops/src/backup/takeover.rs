//! Gives a restored log its storage, and fences the installation that it replaces.

use std::time::Duration;

use client::failure::Failure;
use edge::serve::restore::FENCE_INTERVAL;
use host::clock::{Ambient as _, System};
use journal::{
    generation::{Binding, Generation, Settings, StorageError},
    jetstream::{Recovery, Succession},
};

use super::{
    restore::Purpose,
    source::{Source, newest_generation},
};
use crate::{
    broker::BrokerSettings,
    storage::{self, failure},
};

/// How long the replaced generations are kept, in case the restore was a mistake.
const KEEPS_EARLIER: Duration = Duration::from_hours(7 * 24);

/// The age of the newest recovery point below which the original may still be at work.
const BUSY_WITHIN_MS: u64 = 15_000;

/// The time that a fenced installation needs to ship its last events, once it has noticed the fence.
const LAST_SHIPMENT: Duration = Duration::from_secs(3);

pub struct Takeover {
    target: Settings,
    purpose: Purpose,
    /// The generations that the restored log replaces. Without any, it is a new installation.
    replaced: Vec<Binding>,
}

impl Takeover {
    /// Checks that the restored log can use the storage `target`. Writes nothing.
    pub async fn plan(
        source: &Source,
        target: Settings,
        purpose: Purpose,
    ) -> Result<Self, Failure> {
        let mut replaced = Vec::new();
        if let Some(occupant) = Binding::active(&target).await.map_err(failure)?.pop() {
            let is_original = source
                .original()
                .is_some_and(|it| it.installation == occupant.installation);
            if is_original && purpose == Purpose::Drill {
                return Err(Failure::Usage("a drill cannot write to the original's storage: omit `--storage`, or specify a new location".to_owned()));
            }
            if !is_original {
                return Err(Failure::Usage(format!(
                    "the storage `{}` belongs to another installation: specify a new location with `--storage`",
                    target.location
                )));
            }
            replaced.push(occupant);
        }
        storage::check_key(&target)?;
        if let Some(original) = source.original() {
            let settings = if replaced.is_empty() {
                &original.settings
            } else {
                &target
            };
            match (purpose, source) {
                (Purpose::Recovery, Source::Storage(_)) => replaced.insert(0, original.clone()),
                (Purpose::Erasure, _) => {
                    require_no_newer_events(source, settings).await?;
                    if replaced.is_empty() {
                        replaced.push(original.clone());
                    }
                }
                (Purpose::Recovery, Source::Full { .. }) | (Purpose::Drill, _) => {}
            }
        }
        Ok(Self {
            target,
            purpose,
            replaced,
        })
    }

    /// Returns the generation that [`Self::fence`] stops, if there is one.
    pub fn replaced(&self) -> Option<&Binding> {
        self.replaced.first()
    }

    /// Stops the original, and advances `source` to the last events that it shipped.
    pub async fn fence(&self, source: &mut Source) -> Result<(), Failure> {
        let mut was_unfenced = false;
        for binding in &self.replaced {
            was_unfenced |= binding.fence().await.map_err(failure)?.is_none();
            binding.fence_all(System.now()).await.map_err(failure)?;
        }
        source.refresh().await.map_err(failure)?;
        if was_unfenced
            && let Source::Storage(recovery) = source
            && (recovery.loss.is_some()
                || System.now().since_ms(recovery.taken_at) < BUSY_WITHIN_MS)
        {
            tokio::time::sleep(FENCE_INTERVAL + LAST_SHIPMENT).await;
            source.refresh().await.map_err(failure)?;
        }
        Ok(())
    }

    /// Copies the archive to a new generation, and makes the loaded log use it.
    pub async fn adopt(
        &self,
        source: &Source,
        broker: &BrokerSettings,
    ) -> Result<Generation, Failure> {
        let succession = self.replaced().map(|it| Succession {
            installation: it.installation,
            keeps_earlier: match self.purpose {
                Purpose::Erasure => Duration::ZERO,
                Purpose::Recovery | Purpose::Drill => KEEPS_EARLIER,
            },
        });
        let admin = storage::admin(broker).await?;
        let adopted = Box::pin(admin.adopt(&self.target, source.archive(), succession)).await;
        admin.close().await;
        let generation = adopted.map_err(failure)?;
        if self.purpose == Purpose::Recovery
            && let Some(saved) = source.saved_settings().await?
        {
            generation
                .save_settings(&saved.into())
                .await
                .map_err(failure)?;
        }
        Ok(generation)
    }

    /// Backs up the restored log, and makes it the one that the next restore reads.
    pub async fn activate(
        &self,
        generation: &Generation,
        broker: &BrokerSettings,
    ) -> Result<(), Failure> {
        let admin = storage::admin(broker).await?;
        let shipped = admin.ship().await;
        admin.close().await;
        shipped.map_err(failure)?;
        generation.activate(System.now()).await.map_err(failure)?;
        if self.purpose == Purpose::Erasure {
            // The activation has deleted only the generations in the target.
            for binding in &self.replaced {
                binding
                    .discard_before(binding.generation + 1)
                    .await
                    .map_err(failure)?;
            }
        }
        Ok(())
    }
}

/// Fails if completing an erasure would delete the only copy of some events.
async fn require_no_newer_events(erased: &Source, storage: &Settings) -> Result<(), Failure> {
    let newest = async { Recovery::open(newest_generation(storage).await?).await };
    let stored = match newest.await {
        Err(StorageError::NoBackup(_)) => return Ok(()),
        stored => Source::Storage(Box::new(stored.map_err(failure)?)),
    };
    let ends = erased.last_sequences();
    if stored
        .last_sequences()
        .iter()
        .any(|(stream, last)| Some(last) > ends.get(stream))
    {
        return Err(Failure::Usage(format!(
            "the storage `{}` has newer events than this backup: restore from the storage, and erase again",
            storage.location
        )));
    }
    Ok(())
}
