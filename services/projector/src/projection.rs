//! The projection, which applies the log to the read model in order, each event exactly once.
//!
//! Positions are written in the same transaction as the rows. The read model is therefore consistent after a crash,
//! and resumes from its position on the next start.

mod batch;
mod erasures;
mod incidents;
pub mod read_ahead;
mod same_log;

use std::{mem, sync::Arc, time::Duration};

use anyhow::Context as _;
use contracts::position::{Position, Positions};
use domain::catalogue::Catalogue;
use host::{health::UnreadyReason, process::Host};
use journal::{
    erased::Stub,
    format_error_chain,
    stored::Entry,
    tail::{Scope, Tail, TailError},
};
use telemetry::logging;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

use self::{erasures::Erasures, read_ahead::ReadAhead, same_log::check_same_log};
use crate::{
    comparisons,
    database::{
        Writer,
        messages::MessageError,
        rows::SkillRow,
        search_filters::{self, NewFilter},
        waiting::count_waiting,
        write::{self, Write, WriteError},
    },
    feed::Feeds,
    folds::Folds,
    read_position::Waiters,
};

/// The maximum number of events per transaction while any feed is open. It is half the capacity of a client's
/// queue, so that one batch cannot overflow the queue.
const BATCH_WATCHED: usize = 512;

/// The delay before a failed transaction is retried. The disk may be full, or a backup may have locked the file.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The interval between counts of waiting executions, while events are arriving.
const COUNT_EVERY: Duration = Duration::from_secs(2);

/// The number of search filters that can wait to be stored. Each has up to 1 MiB.
const FILTERS_QUEUED_MAX: usize = 16;

/// The name of the readiness check that fails until the read model has caught up with the log.
const CATCHING_UP: &str = "catching up";

/// The reason the projection cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(
        "the read model is ahead of the log, so the broker has lost events or its disk is an older copy: run \
         `controlplane restore`; deleting the database continues without those events, so their calls can run again"
    )]
    Ahead(#[source] TailError),
    #[error(
        "the read model was built from a different log (it has `{stored}` at sequence {sequence} of \
         `{stream}`): use the database built from the current log, or delete this database to rebuild it"
    )]
    OtherLog {
        stream: String,
        sequence: u64,
        stored: String,
    },
    #[error(transparent)]
    Tail(TailError),
    #[error(transparent)]
    Log(#[from] journal::Unavailable),
    #[error(transparent)]
    Database(#[from] WriteError),
}

/// The task that reads the log and stores it in the read model.
pub struct Projection {
    read_ahead: ReadAhead,
    model: Model,
    waiters: Arc<Waiters>,
    filters: mpsc::Receiver<NewFilter>,
    filter_sender: mpsc::Sender<NewFilter>,
}

/// The only writer of the read model.
struct Model {
    host: Arc<Host>,
    writer: Writer,
    folds: Folds,
    erasures: Erasures,
    reached: Positions,
    /// The ordinal of the last stored event.
    ordinal: i64,
    /// The end of the log at startup. Cleared once the read model has reached it.
    catching_up: Option<Positions>,
    /// The broker connection's epoch, which changes on each reconnection, when the log was last confirmed to match
    /// the read model.
    epoch: u64,
    position_sender: watch::Sender<Positions>,
    feeds: Arc<Feeds>,
    observers: Option<(comparisons::Queue, Arc<crate::stranded::Changes>)>,
    /// Whether anything was stored since the waiting executions were last counted.
    count_is_stale: bool,
    counted_at: Instant,
}

enum BatchOutcome {
    Stored,
    /// The batch may contain erased events. Reading continues with this tail.
    Discarded(Box<dyn Tail>),
    Stopped,
}

/// The outcome of work that is retried until it succeeds.
enum StoreOutcome {
    Stored,
    /// The service is stopping. The batch is read again on the next start.
    Stopped,
}

impl Projection {
    /// Resumes from the read model's position. Rejects a read model that was built from a different log.
    pub async fn start(
        host: Arc<Host>,
        mut writer: Writer,
        feeds: Arc<Feeds>,
        waiters: Arc<Waiters>,
    ) -> Result<(Self, watch::Receiver<Positions>), StartError> {
        let streams = host.journal.streams();
        let epoch = host.journal.epoch();
        let reached = write::positions(&mut writer.connection, &streams).await?;
        let ordinal = write::last_ordinal(&mut writer.connection).await;
        let ordinal = ordinal.map_err(WriteError::Sql)?;
        let mut write = write::begin(&mut writer.connection).await?;
        store_builtin_skills(&mut write).await?;
        let erasures = Erasures::resume(host.journal.as_ref(), &mut write, &reached).await?;
        write.commit().await?;
        let tail = host.journal.tail(&reached, Scope::Everything).await;
        let tail = tail.map_err(|error| match error {
            TailError::BeyondEnd { .. } => StartError::Ahead(error),
            TailError::Unavailable(_) => StartError::Tail(error),
        })?;
        for position in reached.iter() {
            check_same_log(&host, &mut writer.connection, position).await?;
        }
        let catching_up = unread_stream_ends(&host, &reached).await?;
        if let Some(end) = &catching_up {
            let unready_reason = UnreadyReason::new("the read model is behind the log");
            let unready_reason = unready_reason.between(reached.clone(), end.clone());
            host.health.unready(CATCHING_UP, unready_reason);
        }
        tracing::info!(position = %reached, "resuming the projection");
        host.metrics.read_model.set_positions(&reached);
        let (position_sender, positions) = watch::channel(reached.clone());
        let model = Model {
            host,
            writer,
            folds: Folds::default(),
            erasures,
            reached,
            ordinal,
            catching_up,
            epoch,
            position_sender,
            feeds,
            observers: None,
            count_is_stale: true,
            counted_at: Instant::now(),
        };
        let (filter_sender, filters) = mpsc::channel(FILTERS_QUEUED_MAX);
        let projection = Self {
            read_ahead: ReadAhead::new(tail, Arc::clone(&waiters)),
            model,
            waiters,
            filters,
            filter_sender,
        };
        Ok((projection, positions))
    }

    /// Passes on approval requests, and the changes that affect them, once the read model contains them.
    pub(crate) fn with_observers(
        mut self,
        comparisons: comparisons::Queue,
        stranded: Arc<crate::stranded::Changes>,
    ) -> Self {
        self.model.observers = Some((comparisons, stranded));
        self
    }

    /// Reports the catalog sequence through which the read model's files have no erased bytes.
    pub fn scrubbed(&self) -> watch::Receiver<u64> {
        self.model.erasures.scrubbed.subscribe()
    }

    /// Returns the queue through which searches store their filters.
    pub(crate) fn filter_sender(&self) -> mpsc::Sender<NewFilter> {
        self.filter_sender.clone()
    }

    /// Runs until shutdown.
    pub async fn run(mut self) -> anyhow::Result<()> {
        let result = self.follow().await;
        if let Err(error) = self.model.writer.close().await {
            // Nothing is lost: the next start recovers the write-ahead log next to the file.
            tracing::debug!(
                reason = format_error_chain(&error),
                "failed to close the database"
            );
        }
        result
    }

    async fn follow(&mut self) -> anyhow::Result<()> {
        let Self {
            read_ahead,
            model,
            waiters,
            filters,
            ..
        } = self;
        let shutdown = model.host.shutdown.clone();
        let feeds = Arc::clone(&model.feeds);
        loop {
            model.scrub().await;
            model.checkpoint().await;
            tokio::select! {
                () = read_ahead.until_due(model.catching_up.is_some(), &feeds.watches) => {}
                () = model.host.journal.reconnected(model.epoch) => {}
                () = sleep_until(model.counted_at + COUNT_EVERY), if model.count_is_stale => {}
                () = sleep_until(model.erasures.due), if !model.erasures.is_idle() => {}
                Some(filter) = filters.recv() => model.store_filter(filter).await,
                () = shutdown.cancelled() => return Ok(()),
            }
            if let StoreOutcome::Stopped = model.confirm().await? {
                return Ok(());
            }
            model.count_waiting().await;
            let max = if feeds.watches.is_watched() {
                BATCH_WATCHED
            } else {
                usize::MAX
            };
            let mut entries = read_ahead.take(max);
            let newer = entries.iter().position(is_newer);
            let unsupported = newer.map(|index| entries.split_off(index));
            if !entries.is_empty() || model.erasures.must_write() {
                let stored = tokio::select! {
                    stored = model.store(entries) => stored?,
                    end = read_ahead.fill() => match end {},
                };
                match stored {
                    BatchOutcome::Stored => {}
                    BatchOutcome::Discarded(tail) => {
                        *read_ahead = ReadAhead::new(tail, Arc::clone(waiters));
                        continue;
                    }
                    BatchOutcome::Stopped => return Ok(()),
                }
            }
            if let Some(entry) = unsupported.and_then(|unsupported| unsupported.into_iter().next())
            {
                let subject = entry.raw.subject;
                tracing::error!(
                    subject,
                    "an event was written by a newer version: the read model is paused until the projector is upgraded"
                );
                let unready_reason = UnreadyReason::new(
                    "an event was written by a newer version: upgrade this service",
                )
                .at(entry.position);
                model.host.health.unready("upgrade", unready_reason);
                // Only a newer binary can continue. Everything read so far is still served.
                shutdown.cancelled().await;
                return Ok(());
            }
        }
    }
}

impl Model {
    /// Stores a batch, retrying for as long as necessary, and notifies all waiters.
    async fn store(&mut self, entries: Vec<Entry>) -> anyhow::Result<BatchOutcome> {
        let before = self.reached.clone();
        let mut is_retry = false;
        let states = loop {
            let stored = match self.apply_erasures(is_retry).await {
                Ok(Some(tail)) => return Ok(BatchOutcome::Discarded(tail)),
                Ok(None) if entries.is_empty() => {
                    self.host.health.ready("projection");
                    return Ok(BatchOutcome::Stored);
                }
                Ok(None) => self.store_once(&entries).await,
                Err(error) => Err(error),
            };
            let error = match stored {
                Ok(Some(states)) => break states,
                Ok(None) => return Ok(BatchOutcome::Stopped),
                Err(error) => error,
            };
            self.folds.clear();
            let has_failed_before = mem::replace(&mut is_retry, true);
            if !has_failed_before && matches!(error, WriteError::Log(MessageError::Erased)) {
                continue;
            }
            let cause = match error {
                WriteError::Sql(_) => {
                    "database writes are failing: if the disk is full, free up space, and the projector resumes \
                     automatically; see the process logs"
                }
                WriteError::Log(_) => {
                    "cannot load earlier events from the log: see the process logs"
                }
                WriteError::PredatesErasure
                | WriteError::Json(_)
                | WriteError::OtherWriter { .. }
                | WriteError::OtherLog(_) => {
                    return Err(error).context("the projection cannot continue");
                }
            };
            let reason = format_error_chain(&error);
            tracing::warn!(reason, "failed to store a batch, will retry");
            self.host
                .health
                .unready("projection", UnreadyReason::new(cause));
            tokio::select! {
                () = tokio::time::sleep(RETRY_AFTER) => {}
                () = self.host.shutdown.cancelled() => return Ok(BatchOutcome::Stopped),
            }
            if let Err(error) = self.writer.reopen().await {
                tracing::warn!(
                    reason = format_error_chain(&error),
                    "failed to reopen the database, will retry"
                );
            } else if let StoreOutcome::Stopped = self.confirm().await? {
                return Ok(BatchOutcome::Stopped);
            }
        };
        self.host.health.ready("projection");
        let caught_up = |end: &mut Positions| self.reached.covers(end);
        if self.catching_up.take_if(caught_up).is_some() {
            self.host.health.ready(CATCHING_UP);
            tracing::info!(position = %self.reached, "the read model has caught up");
        }
        tracing::debug!(events = entries.len(), position = %self.reached, "stored");
        self.record_metrics(&entries);
        self.position_sender.send_replace(self.reached.clone());
        if let Some((comparisons, stranded)) = &mut self.observers {
            comparisons.add_requests(&self.host, &entries);
            stranded.add(&entries);
        }
        self.feeds.publish(entries, states, before).await;
        Ok(BatchOutcome::Stored)
    }

    async fn checkpoint(&mut self) {
        if let Err(error) = self.writer.checkpoint_if_due().await {
            let reason = format_error_chain(&error);
            tracing::warn!(reason, "failed to checkpoint the read model, will retry");
        }
    }

    /// After a failure, the next search builds the filter again.
    async fn store_filter(&mut self, filter: NewFilter) {
        if let Err(error) = search_filters::store(&mut self.writer.connection, &filter).await {
            let reason = format_error_chain(&error);
            tracing::warn!(reason, "failed to store a search filter");
        }
    }

    /// Updates the metrics and the debug log after a batch was stored.
    fn record_metrics(&mut self, entries: &[Entry]) {
        let now = self.host.now();
        let stored = entries.iter().filter_map(|entry| entry.stored_at);
        let oldest_ms = stored.min().map(|at| now.since_ms(at));
        let metrics = &self.host.metrics.read_model;
        let events = entries
            .iter()
            .filter(|it| !it.stub().is_some_and(Stub::is_padding));
        metrics.record_batch(events.count(), &self.reached, oldest_ms);
        self.count_is_stale = true;
        if !tracing::enabled!(tracing::Level::DEBUG) {
            return;
        }
        for recorded in entries
            .iter()
            .filter_map(|entry| entry.recorded.as_ref().ok())
        {
            let traceparent = recorded.attributes.traceparent.as_deref();
            let _about =
                logging::aggregate_span(&recorded.subject.aggregate, traceparent).entered();
            tracing::debug!(
                version = recorded.version(),
                event = %recorded.event.name(),
                "projected"
            );
        }
    }

    /// Updates the metrics for waiting executions after a change, at most once per `COUNT_EVERY`.
    async fn count_waiting(&mut self) {
        if !self.count_is_stale || self.counted_at.elapsed() < COUNT_EVERY {
            return;
        }
        match count_waiting(&mut self.writer.connection).await {
            Ok(waiting) => self.host.metrics.read_model.set_waiting(waiting),
            Err(error) => {
                tracing::debug!(
                    reason = format_error_chain(&error),
                    "failed to count waiting executions"
                );
            }
        }
        self.count_is_stale = false;
        self.counted_at = Instant::now();
    }
}

/// Returns the current end of each stream that has unread events, or `None` if everything has been read.
async fn unread_stream_ends(
    host: &Host,
    reached: &Positions,
) -> Result<Option<Positions>, StartError> {
    let mut unread = Positions::start();
    for stream in host.journal.streams() {
        let next = host.journal.read(stream, reached.get(stream), 1).await?;
        if !next.is_empty() {
            let sequence = host.journal.last_sequence(stream).await?;
            unread.advance(Position { stream, sequence });
        }
    }
    Ok((unread != Positions::start()).then_some(unread))
}

/// Returns whether the event or its rules version requires a newer binary.
fn is_newer(entry: &Entry) -> bool {
    match &entry.recorded {
        Ok(recorded) => recorded.event.rules() > contracts::events::RULES_VERSION,
        Err(error) => error.is_newer(),
    }
}

/// Stores the built-in skills. They have no events, but are listed alongside installed skills.
async fn store_builtin_skills(write: &mut Write<'_>) -> Result<(), WriteError> {
    let global = contracts::ids::WorkspaceId::global();
    let catalogue = Catalogue::empty();
    let rows: Vec<SkillRow> = catalogue
        .skills(&global)
        .map(|skill| SkillRow::builtin(&global, skill))
        .collect();
    write.builtin_skills(&rows).await
}
