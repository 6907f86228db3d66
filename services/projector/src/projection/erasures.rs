//! Applies online erasures in place, so that the read model equals one that is rebuilt from the erased log.
//!
//! Before each batch, the projection queues the histories of newly hidden erasures. The streams are not ordered relative
//! to each other, so it does not wait for their records. Everything that it has read ahead may predate the erasure, and is
//! read again. The queue is stored, and is processed in small transactions between batches.

use std::{collections::BTreeSet, time::Duration};

use contracts::{
    canonical::Digest,
    position::{Positions, StreamId},
};
use journal::{
    Journal, Unavailable, format_error_chain,
    tail::{Scope, Tail},
};
use tokio::{sync::watch, time::Instant};

use super::{Model, RETRY_AFTER};
use crate::{
    database::{
        messages::MessageError,
        write::{self, Write, WriteError},
    },
    outdated,
};

/// The number of histories that one transaction erases. New events wait for it.
const HISTORIES_MAX: usize = 32;

/// The pause between these transactions, unless new events arrive.
const PAUSE: Duration = Duration::from_millis(20);

pub(super) struct Erasures {
    /// The records of the hidden erasures at the last check.
    hidden: BTreeSet<Digest>,
    must_read_again: bool,
    phase: Phase,
    /// When to continue, unless there is nothing to do.
    pub due: Instant,
    pub scrubbed: watch::Sender<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    DeletingRows,
    RemovingWords,
    /// Only the files may still have erased bytes.
    Scrubbing {
        is_reported: bool,
    },
    Idle,
}

impl Erasures {
    /// Must precede opening the tail. An empty read model then receives only stubs for every erasure so far.
    pub async fn resume(
        log: &dyn Journal,
        write: &mut Write<'_>,
        reached: &Positions,
    ) -> Result<Self, WriteError> {
        if *reached == Positions::start() {
            for record in outdated::unapplied_erasures(log, write, reached).await? {
                write.add_erasure(record).await?;
            }
        }
        // The process may have stopped in any phase.
        let phase = if write.has_any_erasure().await? {
            Phase::DeletingRows
        } else {
            Phase::Idle
        };
        Ok(Self {
            hidden: BTreeSet::new(),
            must_read_again: false,
            phase,
            due: Instant::now(),
            scrubbed: watch::Sender::new(0),
        })
    }

    pub fn is_idle(&self) -> bool {
        self.phase == Phase::Idle
    }

    pub fn must_write(&self) -> bool {
        matches!(self.phase, Phase::DeletingRows | Phase::RemovingWords)
    }
}

impl Model {
    /// Queues new erasures, and erases some queued histories. Returns a new tail if the events that were read ahead must be
    /// discarded. After a failed attempt, also checks whether a missed erasure was the cause.
    pub(super) async fn apply_erasures(
        &mut self,
        is_retry: bool,
    ) -> Result<Option<Box<dyn Tail>>, WriteError> {
        let log = self.host.journal.as_ref();
        if is_retry
            && outdated::has_missed_erasure(log, &mut self.writer.connection, &self.reached).await?
        {
            return Err(WriteError::PredatesErasure);
        }
        self.queue_hidden().await?;
        if self.erasures.must_read_again {
            let tail = self
                .host
                .journal
                .tail(&self.reached, Scope::Everything)
                .await;
            let tail =
                tail.map_err(|it| MessageError::from(Unavailable::new("follow the log", it)))?;
            self.erasures.must_read_again = false;
            return Ok(Some(tail));
        }
        if self.erasures.phase == Phase::DeletingRows {
            self.delete_rows().await?;
        }
        if self.erasures.phase == Phase::RemovingWords {
            let mut write = write::begin(&mut self.writer.connection).await?;
            write.remove_deleted_words().await?;
            write.commit().await?;
            self.erasures.phase = Phase::Scrubbing { is_reported: false };
        }
        Ok(None)
    }

    /// Removes the bytes of deleted rows from the files, and reports how far they are free of erased content.
    pub(super) async fn scrub(&mut self) {
        let erasures = &mut self.erasures;
        if let Phase::Scrubbing { is_reported } = erasures.phase
            && erasures.due <= Instant::now()
        {
            match self.writer.scrub().await {
                Ok(true) => erasures.phase = Phase::Idle,
                Ok(false) if is_reported => {}
                Ok(false) => {
                    tracing::info!(
                        "erased data remains in the read model's files until its current readers finish"
                    );
                    erasures.phase = Phase::Scrubbing { is_reported: true };
                }
                Err(error) => {
                    let reason = format_error_chain(&error);
                    tracing::warn!(
                        reason,
                        "cannot remove erased data from the read model's files, will retry"
                    );
                }
            }
            erasures.due = Instant::now() + RETRY_AFTER;
        }
        let sequence = self.reached.get(StreamId::Catalogue);
        if erasures.is_idle() && *erasures.scrubbed.borrow() != sequence {
            erasures.scrubbed.send_replace(sequence);
        }
    }

    async fn queue_hidden(&mut self) -> Result<(), WriteError> {
        let hidden = self
            .host
            .journal
            .hidden()
            .await
            .map_err(MessageError::from)?;
        let records: BTreeSet<_> = hidden.erasures.iter().map(|it| it.record).collect();
        if !records.is_subset(&self.erasures.hidden) {
            let mut write = write::begin(&mut self.writer.connection).await?;
            for erasure in &hidden.erasures {
                if !erasure.tombstones.is_empty() && write.add_erasure(erasure.record).await? {
                    write.queue_erasure(erasure).await?;
                    self.erasures.must_read_again = true;
                    self.erasures.phase = Phase::DeletingRows;
                }
            }
            write.commit().await?;
            self.feeds.forget(&hidden);
        }
        self.erasures.hidden = records;
        Ok(())
    }

    async fn delete_rows(&mut self) -> Result<(), WriteError> {
        let mut write = write::begin(&mut self.writer.connection).await?;
        let mut phase = Phase::DeletingRows;
        for _ in 0..HISTORIES_MAX {
            let Some(history) = write.erase_next().await? else {
                phase = Phase::RemovingWords;
                break;
            };
            self.folds.take(&history);
            self.folds.take_definition(&history);
        }
        write.commit().await?;
        self.erasures.phase = phase;
        self.erasures.due = Instant::now() + PAUSE;
        self.count_is_stale = true;
        Ok(())
    }
}
