//! Follows the log and writes its effects, while this replica holds the writer lock.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use contracts::{events::RULES_VERSION, position::StreamId, record::RecordedEvent};
use host::incident::Incident;
use journal::{
    Journal,
    stored::Entry,
    tail::{Scope, Tail, TailError},
};
use tokio::time::{Instant, sleep_until};

use crate::{
    batch::Folds,
    database::{Cursor, Database},
    error::Error,
    rows::PositionRow,
};

/// The maximum number of events per transaction.
const BATCH_MAX: usize = 1024;

/// The minimum interval between transactions while there is no backlog. Waiting lets one transaction cover several
/// events of an execution, so that its rows are written less often.
const TRANSACTION_EVERY: Duration = Duration::from_millis(200);

/// The number of events in a batch that indicates a backlog.
const BACKLOG_MIN: usize = 128;

pub struct Writer<'a> {
    journal: &'a dyn Journal,
    database: Database,
    folds: Folds,
    tail: Box<dyn Tail>,
    /// The broker connection's epoch when the log was last confirmed to match the tables.
    epoch: u64,
    next_transaction: Instant,
}

impl<'a> Writer<'a> {
    /// Resumes from the stored positions. `database` must hold the writer lock, and be prepared.
    pub async fn resume(journal: &'a dyn Journal, database: Database) -> Result<Self, Error> {
        let epoch = journal.epoch();
        let tail = open_tail(journal, database.cursor()).await?;
        Ok(Self {
            journal,
            database,
            folds: Folds::new(),
            tail,
            epoch,
            next_transaction: Instant::now(),
        })
    }

    pub fn cursor(&self) -> &Cursor {
        self.database.cursor()
    }

    /// Returns the incidents for the executions that were skipped since the last call.
    pub fn take_incidents(&mut self) -> Vec<Incident> {
        let skipped = self.folds.violations.drain(..);
        skipped
            .map(|(aggregate, violation)| Incident::of_violation(&aggregate, &violation))
            .collect()
    }

    /// Stores the next batch, or sends a heartbeat if no event arrives in time. After an error, the writer must be
    /// dropped.
    pub async fn advance(&mut self) -> Result<(), Error> {
        sleep_until(self.next_transaction).await;
        let entries = tokio::select! {
            biased;
            () = self.journal.reconnected(self.epoch) => Vec::new(),
            entries = self.tail.next_batch(BATCH_MAX) => entries,
            () = sleep_until(self.database.heartbeat_due()) => return self.database.keep_alive().await,
        };
        let epoch = self.journal.epoch();
        if epoch != self.epoch {
            // The broker may have restarted without its latest events, so discard what was read ahead.
            self.tail = open_tail(self.journal, self.database.cursor()).await?;
            self.epoch = epoch;
            return Ok(());
        }
        if entries.len() < BACKLOG_MIN {
            self.next_transaction = Instant::now() + TRANSACTION_EVERY;
        }
        let supported = entries.iter().position(is_newer).unwrap_or(entries.len());
        let (entries, newer) = entries.split_at(supported);
        if !entries.is_empty() {
            let rows = self
                .folds
                .apply(self.journal, &mut self.database, entries)
                .await?;
            self.database.commit(&rows, last_positions(entries)).await?;
        }
        match newer.first() {
            Some(entry) => Err(Error::NewerEvent(entry.raw.subject.clone())),
            None => Ok(()),
        }
    }
}

async fn open_tail(journal: &dyn Journal, cursor: &Cursor) -> Result<Box<dyn Tail>, Error> {
    check_same_log(journal, cursor).await?;
    let tail = journal.tail(&cursor.positions(), Scope::Everything).await;
    tail.map_err(|error| match error {
        TailError::Unavailable(error) => error.into(),
        TailError::BeyondEnd { stream, after, .. } => Error::Ahead {
            stream,
            sequence: after,
        },
    })
}

/// Checks that the log contains the events that the cursor refers to.
///
/// A mismatch never starts a rebuild. The tables may belong to another control plane, or be the only record of
/// events that a restore removed.
pub async fn check_same_log(journal: &dyn Journal, cursor: &Cursor) -> Result<(), Error> {
    let streams = journal.streams();
    let names: BTreeSet<String> = streams.iter().copied().map(StreamId::name).collect();
    if !names.iter().eq(cursor.0.keys()) {
        let stored = cursor.0.len();
        let actual = names.len();
        return Err(Error::OtherLog(format!(
            "it had {stored} streams, and this log has {actual}"
        )));
    }
    for id in streams {
        let stream = id.name();
        let Some(&(sequence, Some(ref hash))) = cursor.0.get(&stream) else {
            continue;
        };
        let found = journal.read(id, sequence.saturating_sub(1), 1).await?;
        let Some(entry) = found.first() else {
            return Err(Error::Ahead { stream, sequence });
        };
        if entry.raw.hash().to_string() != *hash {
            return Err(Error::OtherLog(format!(
                "the event at sequence {sequence} of `{stream}` differs"
            )));
        }
    }
    Ok(())
}

fn is_newer(entry: &Entry) -> bool {
    match &entry.recorded {
        Ok(recorded) => recorded.event.rules() > RULES_VERSION,
        Err(error) => error.is_newer(),
    }
}

fn last_positions(entries: &[Entry]) -> Vec<PositionRow> {
    let by_stream = entries.iter().map(|entry| (entry.position.stream, entry));
    let last: BTreeMap<StreamId, &Entry> = by_stream.collect();
    let row = |entry: &Entry| PositionRow {
        stream: entry.position.stream.name(),
        sequence: entry.position.sequence,
        event_hash: Some(entry.raw.hash().to_string()),
        event_time: entry
            .recorded
            .as_ref()
            .ok()
            .map(RecordedEvent::time)
            .or(entry.stored_at),
    };
    last.into_values().map(row).collect()
}
