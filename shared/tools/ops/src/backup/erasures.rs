//! Repeats the erasures that followed a full backup, as far as the original's storage has them.

use client::failure::Failure;
use contracts::{event::Service, subject::AggregateId};
use domain::retention::Retention;
use erasure::{list::ErasureList, repetition};
use host::{
    aggregate::load_confirmed,
    clock::{Ambient as _, System},
};
use journal::{
    generation::{Binding, Generation, Location, Settings, StorageError},
    jetstream::Recovery,
};

use super::append::{restore_actor, store};
use crate::broker::BrokerSettings;

/// A running original replaces the newest files of its backup while they are read.
const ATTEMPTS_MAX: u32 = 3;

/// How long after a move the old location can still get a recovery point.
const MOVE_MS_MAX: u64 = 60_000;

#[derive(Default)]
pub struct LaterErasures {
    pub list: ErasureList,
    /// The locations that the log has moved to, and whose erasures the list lacks.
    pub unread: Vec<Location>,
}

/// Reads every erasure of the `original`. `storages` are alternative settings, and each location is read once. Fails if
/// none of them has the original's backup.
pub async fn read(
    original: &Binding,
    storages: &[Settings],
) -> Result<LaterErasures, StorageError> {
    let mut found = LaterErasures::default();
    let mut read = Vec::new();
    let mut failure = StorageError::NoBackup(Box::new(original.settings.location.clone()));
    for settings in storages {
        if read.contains(&&settings.location) {
            continue;
        }
        match found.add_storage(original, settings).await {
            Ok(true) => read.push(&settings.location),
            Ok(false) => {}
            Err(error) => failure = error,
        }
    }
    if read.is_empty() {
        return Err(failure);
    }
    found.unread.retain(|it| !read.contains(&it));
    Ok(found)
}

impl LaterErasures {
    /// Returns whether the storage belongs to the original. A replaced generation can have erasures that a restore lost.
    async fn add_storage(
        &mut self,
        original: &Binding,
        settings: &Settings,
    ) -> Result<bool, StorageError> {
        let mut bindings = Binding::active(settings).await?;
        bindings.retain(|it| it.installation == original.installation);
        for binding in &bindings {
            let generation = Generation::open(binding.clone()).await?;
            for attempt in 1..=ATTEMPTS_MAX {
                match self.add_generation(&generation).await {
                    Ok(()) => break,
                    Err(error) if attempt < ATTEMPTS_MAX && error.is_damage() => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(!bindings.is_empty())
    }

    async fn add_generation(&mut self, generation: &Generation) -> Result<(), StorageError> {
        let recovery = Recovery::open(generation.clone()).await?;
        for pending in recovery.read_erasures(|it| self.list.observe(it)).await? {
            self.list.add_pending(&pending);
        }
        if let Some(successor) = generation.successor().await?
            && recovery.taken_at <= successor.since.plus_ms(MOVE_MS_MAX)
        {
            self.unread.push(successor.location);
        }
        Ok(())
    }
}

/// Requests the erasure of the listed data that the restored log has. Returns the number of targets.
pub(super) async fn request(broker: &BrokerSettings, list: &ErasureList) -> Result<u64, Failure> {
    let journal = crate::log::connect(&broker.required_options(Service::Intake.as_str())?).await?;
    let now = System.now();
    let requests = repetition::requests(journal.as_ref(), list, &restore_actor()?, now).await?;
    let mut targets = 0;
    for (workspace, requests) in requests {
        targets += requests.iter().map(|it| it.targets.len()).sum::<usize>();
        let aggregate = AggregateId::erasures(workspace);
        let retention: Retention = load_confirmed(journal.as_ref(), &aggregate)
            .await
            .map_err(anyhow::Error::new)?;
        let events = requests.into_iter().map(Into::into).collect();
        store(&journal, &aggregate, retention, events, now).await?;
    }
    journal.close().await;
    Ok(targets as u64)
}
