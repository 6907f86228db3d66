//! The sources of a replay. Every source yields the catalog events first, because the decisions in the other events
//! depend on them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use contracts::{
    position::{Position, Positions, StreamId},
    subject::AggregateId,
};
use journal::{Journal, history::LoadError, stored::Entry, tail::Scope};

use crate::{
    error::ReplayError,
    export::{
        self, Item, StreamReader,
        erasure_watch::ErasureWatch,
        file::{ExportReader, Message},
    },
    lanes::Lanes,
    progress::Progress,
    remote::RemoteLog,
    selection::Selection,
    walk::Modification,
};

/// The source that the log is read from.
pub enum Source {
    Journal(Arc<dyn Journal>),
    /// One workspace, read through the API.
    Remote(Box<dyn RemoteLog>),
    /// A file written by `events export`.
    File(PathBuf),
    Proofs(Proofs),
}

/// A subset of a log's events, each with an inclusion proof.
pub struct Proofs {
    /// The events, with catalog events first.
    pub entries: Vec<Entry>,
    /// The positions of events whose proof is invalid.
    pub unproved: BTreeSet<Position>,
    /// The last sequence number of each stream.
    pub end: Positions,
}

/// The number of messages per batch when reading one execution or a file.
const BATCH: usize = 256;

pub async fn read_journal(
    journal: &Arc<dyn Journal>,
    selection: &Selection,
    lanes: &mut Lanes,
    watch: &mut ErasureWatch,
    progress: ProgressCallback<'_>,
) -> Result<(), ReplayError> {
    let ends = export::last_sequences(journal.as_ref()).await?;
    let mut counter = Counter {
        total: ends.iter().map(|(_, end)| end).sum(),
        done: 0,
        progress,
    };
    for (stream, end) in ends {
        if stream == StreamId::Catalogue {
            read_stream(journal, stream, end, lanes, watch, &mut counter).await?;
            continue;
        }
        match selection {
            Selection::All => read_stream(journal, stream, end, lanes, watch, &mut counter).await?,
            Selection::One {
                workspace,
                execution,
            } => {
                let aggregate = AggregateId::execution(workspace.clone(), *execution);
                if journal.stream_count().stream_of(&aggregate) == stream {
                    let incidents = AggregateId::incident(workspace.clone(), aggregate.id());
                    read_aggregate(journal, &aggregate, stream, end, lanes, watch, &mut counter)
                        .await?;
                    read_aggregate(journal, &incidents, stream, end, lanes, watch, &mut counter)
                        .await?;
                }
            }
        }
    }
    Ok(watch.require_records()?)
}

/// Reads a whole stream, up to sequence number `end`.
async fn read_stream(
    journal: &Arc<dyn Journal>,
    stream: StreamId,
    end: u64,
    lanes: &mut Lanes,
    watch: &mut ErasureWatch,
    counter: &mut Counter<'_>,
) -> Result<(), ReplayError> {
    if lanes.lanes_max() == 0 {
        return scan(journal, stream, end, None, lanes, watch, counter).await;
    }
    let mut reader = StreamReader::open(journal.as_ref(), stream, end).await?;
    while let Some(entries) = reader.next().await? {
        let read = entries.len() as u64;
        entries.iter().try_for_each(|it| watch.observe(it))?;
        lanes.process(entries).await;
        counter.add(read);
    }
    Ok(())
}

/// Reads a stream up to sequence number `end`, keeping only the events of the aggregate `only`, if given. It waits
/// only for broker responses, never for new messages.
async fn scan(
    journal: &Arc<dyn Journal>,
    stream: StreamId,
    end: u64,
    only: Option<&AggregateId>,
    lanes: &mut Lanes,
    watch: &mut ErasureWatch,
    counter: &mut Counter<'_>,
) -> Result<(), ReplayError> {
    let only = only.map(|aggregate| format!("{}.", aggregate.prefix()));
    let mut reached = 0;
    while reached < end {
        let mut entries = export::read(journal.as_ref(), stream, reached, end).await?;
        reached = entries.last().map_or(end, |last| last.position.sequence);
        let read = entries.len() as u64;
        if let Some(only) = &only {
            entries.retain(|entry| entry.raw.subject.starts_with(only));
        }
        entries.iter().try_for_each(|it| watch.observe(it))?;
        lanes.process(entries).await;
        counter.add(read);
    }
    Ok(())
}

/// Reads an aggregate up to its latest event. If that event is unreadable, scans the whole stream instead of
/// failing, so that replay reports the event.
async fn read_aggregate(
    journal: &Arc<dyn Journal>,
    aggregate: &AggregateId,
    stream: StreamId,
    end: u64,
    lanes: &mut Lanes,
    watch: &mut ErasureWatch,
    counter: &mut Counter<'_>,
) -> Result<(), ReplayError> {
    let head = match journal.head(aggregate).await {
        Ok(Some((position, _))) => position.sequence,
        Ok(None) => return Ok(()),
        Err(LoadError::Unavailable(error)) => return Err(error.into()),
        Err(
            LoadError::Corrupt { .. }
            | LoadError::Unreadable { .. }
            | LoadError::Erased(_)
            | LoadError::Newer { .. },
        ) => {
            return scan(journal, stream, end, Some(aggregate), lanes, watch, counter).await;
        }
    };
    let scope = Scope::Aggregate(aggregate.clone());
    let mut tail = journal.tail(&Positions::start(), scope).await?;
    loop {
        let mut entries = tail.next_batch(BATCH).await;
        let is_last = entries.iter().any(|it| it.position.sequence >= head);
        // Ignore events appended since the replay started, because they may depend on a newer catalog than the one
        // that was read.
        entries.retain(|entry| entry.position.sequence <= end.min(head));
        entries.iter().try_for_each(|it| watch.observe(it))?;
        lanes.process(entries).await;
        if is_last {
            return Ok(());
        }
    }
}

/// The progress callback.
pub type ProgressCallback<'a> = &'a mut (dyn FnMut(Progress) + Send);

/// Counts the events read and reports progress.
struct Counter<'a> {
    total: u64,
    done: u64,
    progress: ProgressCallback<'a>,
}

impl Counter<'_> {
    fn add(&mut self, read: u64) {
        self.done += read;
        (self.progress)(Progress {
            done: self.done,
            total: self.total,
        });
    }
}

pub async fn read_file(
    path: &Path,
    lanes: &mut Lanes,
    progress: ProgressCallback<'_>,
) -> Result<(), ReplayError> {
    let mut export = ExportReader::open(path).await?;
    let mut counter = Counter {
        total: export.header.positions.iter().map(|end| end.sequence).sum(),
        done: 0,
        progress,
    };
    let mut batch = Vec::new();
    while let Some(item) = export.next_item().await? {
        batch.push(item);
        if batch.len() == BATCH {
            counter.add(process_items(std::mem::take(&mut batch), lanes).await);
        }
    }
    process_items(batch, lanes).await;
    Ok(())
}

pub async fn read_remote(
    log: &mut dyn RemoteLog,
    lanes: &mut Lanes,
    watch: &mut ErasureWatch,
    progress: ProgressCallback<'_>,
) -> Result<(), ReplayError> {
    let end = &log.header().positions;
    lanes.set_catalogue_end(end.get(StreamId::Catalogue));
    let mut counter = Counter {
        total: end.iter().map(|end| end.sequence).sum(),
        done: 0,
        progress,
    };
    while let Some(items) = log.next_items().await.map_err(ReplayError::Remote)? {
        for item in &items {
            if let Item::Message(message) = item {
                watch.observe(&message.entry)?;
            }
        }
        counter.add(process_items(items, lanes).await);
    }
    Ok(watch.require_records()?)
}

/// Processes the items in order, and returns the number of events that they cover.
async fn process_items(items: Vec<Item>, lanes: &mut Lanes) -> u64 {
    let events = items.iter().map(Item::event_count).sum();
    for item in items {
        match item {
            Item::Message(message) => {
                let Message { entry, is_modified } = *message;
                lanes.enqueue(entry, is_modified.then_some(Modification::SinceExport));
            }
            Item::Omitted(omitted) => lanes.skip(&omitted),
        }
    }
    lanes.flush().await;
    events
}

/// Reads a subset of a log, marking events whose inclusion proof is invalid.
pub async fn read_proofs(proofs: Proofs, lanes: &mut Lanes) {
    let Proofs {
        entries,
        unproved,
        end,
    } = proofs;
    lanes.set_catalogue_end(end.get(StreamId::Catalogue));
    let flagged = entries.into_iter().map(|entry| {
        let is_unproved = unproved.contains(&entry.position);
        (entry, is_unproved.then_some(Modification::InvalidProof))
    });
    lanes.process_flagged(flagged.collect()).await;
}
