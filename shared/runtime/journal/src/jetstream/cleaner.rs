//! Deletes what a complete backup has superseded: earlier generations, earlier recovery points, and the broker's archive.

use std::collections::VecDeque;

use super::{archiver::Archiver, recovery_point::RecoveryPoint};
use crate::generation::StorageError;

/// The number of rounds for which a superseded file is kept, because a restore may be reading it.
const DELAY_ROUNDS: usize = 5;

pub struct Cleaner<'a> {
    archiver: &'a Archiver,
    /// The newest point in each of the last rounds.
    points: VecDeque<RecoveryPoint>,
    has_discarded_generations: bool,
    has_discarded_parts: bool,
    /// Whether every server was following in the previous round.
    had_all_servers: bool,
}

impl<'a> Cleaner<'a> {
    pub fn new(archiver: &'a Archiver) -> Self {
        Self {
            archiver,
            points: VecDeque::new(),
            has_discarded_generations: false,
            has_discarded_parts: false,
            had_all_servers: false,
        }
    }

    /// Runs one round. Call this after the first shipment, which it makes restorable, and then about once a minute.
    pub async fn tidy(&mut self) -> Result<(), StorageError> {
        let journal = &self.archiver.journal;
        journal.binding().await?;
        let generation = journal.tier.generation().await?;
        generation.require_current().await?;
        let Some(newest) = RecoveryPoint::newest(&generation, self.points.back()).await? else {
            return Ok(());
        };
        if !self.has_discarded_generations {
            let now = journal.time.now(&journal.link).await?;
            self.has_discarded_generations = generation.activate(now).await?;
        }
        if !self.has_discarded_parts {
            // One round lets readers finish with the broker's archive, and every server store the padding after it.
            let has_all_servers = self.archiver.absent_replica().await?.is_none();
            if has_all_servers && self.had_all_servers {
                self.archiver.discard_migrated().await?;
                self.has_discarded_parts = true;
            }
            self.had_all_servers = has_all_servers;
        }
        newest.delete_old_points(&generation).await?;
        self.points.push_back(newest);
        if self.points.len() > DELAY_ROUNDS
            && let Some(oldest) = self.points.pop_front()
        {
            oldest.delete_superseded(&generation).await?;
        }
        Ok(())
    }
}
