//! The projection reads the log into the read model: in order, each event once.
//!
//! The positions are written together with the rows. The read model is therefore consistent after a crash,
//! and the next start goes on from its position.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use contracts::position::{Position, Positions};
use domain::catalogue::Catalogue;
use host::{health::Why, process::Host};
use journal::chain;
use journal::{
    stored::Entry,
    tail::{Scope, TailError},
};
use sqlx::SqliteConnection;
use telemetry::logging;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::{
    database::{
        Writer,
        rows::SkillRow,
        waiting::waiting,
        write::{self, WriteError},
    },
    feed::Feeds,
    folds::Folds,
    projection::ahead::{Ahead, Pace},
    reached::Waits,
};

mod ahead;
mod batch;
mod incidents;

/// The maximum number of events in a transaction while a feed is read. The queue of each reader holds twice
/// as many.
const BATCH_WATCHED: usize = 512;

/// The time from the start of a transaction to the next one, while events come one by one. A transaction
/// costs as much as a dozen events, and writes the rows of an execution once. An event that comes after a
/// pause does not wait.
const TRANSACTION_EVERY: Duration = Duration::from_millis(20);

/// The number of events in a transaction that counts as load. It is more than one execution has in that time.
/// Delaying the next transaction gains little with fewer events.
const LOAD_FROM: usize = 16;

/// The longest time between two transactions under load, if nobody waits for them. Lists lag behind by as
/// much.
const TRANSACTION_EVERY_MAX: Duration = Duration::from_millis(100);

/// The number of events in a transaction that counts as heavy load, and the longest time to the next one then. Each
/// transaction builds the rows of its executions anew, with all their steps.
const HEAVY_LOAD_FROM: usize = 256;
const TRANSACTION_EVERY_HEAVY: Duration = Duration::from_millis(500);

/// The share of the time that transactions may take under load: one part in this many, within the
/// limits above.
const TRANSACTIONS_ONE_IN: u32 = 20;

/// The time to wait after a failed transaction. The disk may be full, or a backup may lock the file.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The time between two counts of waiting executions, while something changes.
const COUNT_EVERY: Duration = Duration::from_secs(2);

/// The topic of readiness for a read model that is being built.
const CATCHING_UP: &str = "catching up";

/// The reason why the projection does not start or cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(
        "the read model is ahead of the log, which was put back or is another one: delete the \
         database to have it built anew"
    )]
    Ahead(#[source] TailError),
    #[error(
        "the read model was made from another log (`{stored}` is at {sequence} of `{stream}` in \
         it): use the log's own database, or delete this one to have it built anew"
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

/// Reads the log, and stores it in the read model.
pub struct Projection {
    ahead: Ahead,
    model: Model,
    waits: Arc<Waits>,
}

/// The only writer of the read model.
struct Model {
    host: Arc<Host>,
    writer: Writer,
    folds: Folds,
    reached: Positions,
    /// The ordinal of the last stored event.
    ordinal: i64,
    /// The end of the log at the start, until the read model has reached it.
    catching_up: Option<Positions>,
    /// The epoch of the connection on which the log was last confirmed to be the one that was read.
    epoch: u64,
    told: watch::Sender<Positions>,
    feeds: Arc<Feeds>,
    /// True if something was stored since the waiting executions were last counted.
    uncounted: bool,
    counted: Instant,
}

/// The outcome of storing a batch.
enum Stored {
    Yes,
    /// The service stops. The batch is read again at the next start.
    Stopped,
}

impl Projection {
    /// Continues where the read model ends. Refuses a read model that was made from another log.
    pub async fn start(
        host: Arc<Host>,
        mut writer: Writer,
        feeds: Arc<Feeds>,
        waits: Arc<Waits>,
    ) -> Result<(Self, watch::Receiver<Positions>), StartError> {
        let (streams, epoch) = (host.journal.streams(), host.journal.epoch());
        let reached = write::positions(&mut writer.connection, &streams).await?;
        let ordinal = write::last_ordinal(&mut writer.connection).await?;
        let tail = host.journal.tail(&reached, Scope::Everything).await;
        let tail = tail.map_err(|error| match error {
            TailError::BeyondEnd { .. } => StartError::Ahead(error),
            TailError::Unavailable(_) => StartError::Tail(error),
        })?;
        for position in reached.iter() {
            is_of_this_log(&host, &mut writer.connection, position).await?;
        }
        builtin_skills(&mut writer.connection).await?;
        let catching_up = unread(&host, &reached).await?;
        if let Some(end) = &catching_up {
            let why = Why::of("the read model is behind the log");
            let why = why.between(reached.clone(), end.clone());
            host.health.unready(CATCHING_UP, why);
        }
        tracing::info!(position = %reached, "the read model goes on");
        host.metrics.reading.reached(&reached);
        let (told, positions) = watch::channel(reached.clone());
        let model = Model {
            host,
            writer,
            folds: Folds::default(),
            reached,
            ordinal,
            catching_up,
            epoch,
            told,
            feeds,
            uncounted: true,
            counted: Instant::now(),
        };
        let projection = Self {
            ahead: Ahead::new(tail),
            model,
            waits,
        };
        Ok((projection, positions))
    }

    /// Runs until shutdown.
    pub async fn run(mut self) -> anyhow::Result<()> {
        let ended = self.follow().await;
        if let Err(error) = write::close(self.model.writer.connection).await {
            // Nothing is lost: the next start finds the write-ahead log beside the file.
            tracing::debug!(reason = chain(&error), "the database was not closed");
        }
        ended
    }

    async fn follow(&mut self) -> anyhow::Result<()> {
        let Self {
            ahead,
            model,
            waits,
        } = self;
        let (shutdown, feeds) = (model.host.shutdown.clone(), Arc::clone(&model.feeds));
        let now = Instant::now();
        let mut pace = Pace {
            due: now,
            due_if_awaited: now,
        };
        loop {
            let is_watched = || feeds.watches.is_watched();
            tokio::select! {
                () = ahead.until_due(pace, waits, is_watched) => {}
                () = model.host.journal.reconnected(model.epoch) => {}
                () = sleep_until(model.counted + COUNT_EVERY), if model.uncounted => {}
                () = shutdown.cancelled() => return Ok(()),
            }
            if let Stored::Stopped = model.confirm().await? {
                return Ok(());
            }
            model.count_waiting().await;
            let max = if is_watched() {
                BATCH_WATCHED
            } else {
                usize::MAX
            };
            let mut entries = ahead.take(max);
            let newer = entries.iter().position(is_newer);
            let beyond = newer.map(|index| entries.split_off(index));
            if !entries.is_empty() {
                let (begun, count) = (Instant::now(), entries.len());
                let stored = tokio::select! {
                    stored = model.store(entries) => stored?,
                    end = ahead.read_on() => match end {},
                };
                if let Stored::Stopped = stored {
                    return Ok(());
                }
                let longest = match count {
                    0..LOAD_FROM => TRANSACTION_EVERY,
                    LOAD_FROM..HEAVY_LOAD_FROM => TRANSACTION_EVERY_MAX,
                    _ => TRANSACTION_EVERY_HEAVY,
                };
                let every =
                    (begun.elapsed() * TRANSACTIONS_ONE_IN).clamp(TRANSACTION_EVERY, longest);
                pace = Pace {
                    due: begun + every,
                    due_if_awaited: begun + TRANSACTION_EVERY,
                };
            }
            if let Some(entry) = beyond.and_then(|beyond| beyond.into_iter().next()) {
                let subject = entry.raw.subject;
                tracing::error!(subject, "newer event: upgrade; the read model stands still");
                let why = Why::of("newer event: upgrade").at(entry.position);
                model.host.health.unready("upgrade", why);
                // Only a newer binary can go on. Everything read so far is still served.
                shutdown.cancelled().await;
                return Ok(());
            }
        }
    }
}

impl Model {
    /// Checks after a reconnection that the log still holds the events that were read. A broker may come back
    /// without its last events, or with others. New events under the same numbers would then never be read.
    async fn confirm(&mut self) -> anyhow::Result<Stored> {
        loop {
            let epoch = self.host.journal.epoch();
            if epoch == self.epoch {
                return Ok(Stored::Yes);
            }
            match self.still_is_of_this_log().await {
                Ok(()) => self.epoch = epoch,
                Err(StartError::Log(error)) => {
                    let reason = chain(&error);
                    tracing::warn!(reason, "the log is not confirmed yet");
                    tokio::select! {
                        () = tokio::time::sleep(RETRY_AFTER) => {}
                        () = self.host.shutdown.cancelled() => return Ok(Stored::Stopped),
                    }
                }
                Err(error) => return Err(error).context("the projection cannot go on"),
            }
        }
    }

    async fn still_is_of_this_log(&mut self) -> Result<(), StartError> {
        for position in self.reached.iter() {
            let Position { stream, sequence } = position;
            let end = self.host.journal.last_sequence(stream).await?;
            if end < sequence {
                let stream = stream.name();
                return Err(StartError::Ahead(TailError::BeyondEnd {
                    stream,
                    after: sequence,
                    end,
                }));
            }
            is_of_this_log(&self.host, &mut self.writer.connection, position).await?;
        }
        Ok(())
    }

    /// Stores a batch, however long that takes, and notifies everyone who waits for it.
    async fn store(&mut self, entries: Vec<Entry>) -> anyhow::Result<Stored> {
        let before = self.reached.clone();
        let standings = loop {
            let error = match self.store_once(&entries).await {
                Ok(Some(standings)) => break standings,
                Ok(None) => return Ok(Stored::Stopped),
                Err(error) => error,
            };
            self.folds.clear();
            match error {
                WriteError::Sql(_) => {}
                WriteError::Json(_) | WriteError::OtherWriter { .. } | WriteError::OtherLog(_) => {
                    return Err(error).context("the projection cannot go on");
                }
            }
            let reason = chain(&error);
            tracing::warn!(reason, "a batch will be stored again");
            let why = Why::of("the database takes nothing now: see the log of the process");
            self.host.health.unready("projection", why);
            tokio::select! {
                () = tokio::time::sleep(RETRY_AFTER) => {}
                () = self.host.shutdown.cancelled() => return Ok(Stored::Stopped),
            }
            if let Err(error) = self.writer.reopen().await {
                tracing::warn!(
                    reason = chain(&error),
                    "the database cannot be opened again yet"
                );
            }
        };
        self.host.health.ready("projection");
        let caught_up = |end: &mut Positions| self.reached.covers(end);
        if self.catching_up.take_if(caught_up).is_some() {
            self.host.health.ready(CATCHING_UP);
            tracing::info!(position = %self.reached, "the read model has caught up");
        }
        tracing::debug!(events = entries.len(), position = %self.reached, "stored");
        self.count(&entries);
        self.told.send_replace(self.reached.clone());
        self.feeds.publish(entries, standings, before).await;
        Ok(Stored::Yes)
    }
}

impl Model {
    /// Updates the metrics and the debug log after a batch was stored.
    fn count(&mut self, entries: &[Entry]) {
        let now = self.host.now();
        let stored = entries.iter().filter_map(|entry| entry.stored_at);
        let oldest_ms = stored.min().map(|at| now.since_ms(at));
        let reading = &self.host.metrics.reading;
        reading.projected(entries.len(), &self.reached, oldest_ms);
        self.uncounted = true;
        if !tracing::enabled!(tracing::Level::DEBUG) {
            return;
        }
        for recorded in entries
            .iter()
            .filter_map(|entry| entry.recorded.as_ref().ok())
        {
            let traceparent = recorded.attributes.traceparent.as_deref();
            let _about = logging::about(&recorded.subject.aggregate, traceparent).entered();
            tracing::debug!(
                version = recorded.version(),
                event = %recorded.event.name(),
                "projected"
            );
        }
    }

    /// Counts what executions wait for, a moment after a change and not more often.
    async fn count_waiting(&mut self) {
        if !self.uncounted || self.counted.elapsed() < COUNT_EVERY {
            return;
        }
        match waiting(&mut self.writer.connection).await {
            Ok(waiting) => self.host.metrics.reading.waiting(waiting),
            Err(error) => {
                tracing::debug!(reason = chain(&error), "what is waited for is not counted");
            }
        }
        self.uncounted = false;
        self.counted = Instant::now();
    }
}

/// Returns the current end of each stream with unread events, or `None` if everything was read.
async fn unread(host: &Host, reached: &Positions) -> Result<Option<Positions>, StartError> {
    let mut unread = Positions::beginning();
    for stream in host.journal.streams() {
        let next = host.journal.read(stream, reached.get(stream), 1).await?;
        if !next.is_empty() {
            let sequence = host.journal.last_sequence(stream).await?;
            unread.advance(Position { stream, sequence });
        }
    }
    Ok((unread != Positions::beginning()).then_some(unread))
}

/// Returns true if only a newer binary understands the event or the rules that decided it.
fn is_newer(entry: &Entry) -> bool {
    match &entry.recorded {
        Ok(recorded) => recorded.event.rules() > contracts::events::RULES,
        Err(error) => error.is_newer(),
    }
}

/// Checks that the log and the read model have the same event at a position. Another log may hold other
/// events under the same numbers.
async fn is_of_this_log(
    host: &Host,
    writer: &mut SqliteConnection,
    position: Position,
) -> Result<(), StartError> {
    let Some((stored, hash)) = write::event_at(writer, position).await? else {
        return Ok(());
    };
    let Position { stream, sequence } = position;
    let read = host
        .journal
        .read(stream, sequence.saturating_sub(1), 1)
        .await?;
    // An event that has left the live window can no longer be compared.
    let Some(entry) = read.into_iter().find(|entry| entry.position == position) else {
        return Ok(());
    };
    if entry.raw.subject == stored && entry.raw.hash() == hash {
        Ok(())
    } else {
        Err(StartError::OtherLog {
            stream: stream.name(),
            sequence,
            stored,
        })
    }
}

/// Stores the built-in skills. No event mentions them, but they are listed beside the installed ones.
async fn builtin_skills(writer: &mut SqliteConnection) -> Result<(), WriteError> {
    let global = contracts::ids::WorkspaceId::global();
    let catalogue = Catalogue::empty();
    let rows: Vec<SkillRow> = catalogue
        .skills(&global)
        .map(|skill| SkillRow::builtin(&global, skill))
        .collect();
    let mut write = write::begin(writer).await?;
    write.builtin_skills(&rows).await?;
    write.commit().await
}
