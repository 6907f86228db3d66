//! The log as JSON lines, written by `events export` and read by `replay --from`.
//!
//! A [`Header`] comes first, followed by one [`Line`] per stored message. The catalog precedes the executions
//! because their decisions depend on it. Bytes are written exactly as stored, so that hashes can be verified on a
//! copy.
//!
//! An export made through the API contains one workspace. It has an [`OmittedLine`] in place of the events of other
//! workspaces, so that it can still be verified against a checkpoint.
//!
//! * [`file`], [`lines`]: read an export
//! * [`writer`]: writes an export
//! * [`erasure_watch`]: detects an erasure during a read

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use contracts::{
    canonical::Digest,
    position::{Position, Positions, StreamId},
    time::Timestamp,
};
use domain::evidence::tree;
use journal::{
    Journal, Unavailable,
    erased::Stub,
    stored::{Entry, Raw},
    tail::{Scope, Tail, TailError},
};
use serde::{Deserialize, Serialize};
use tokio::{io::AsyncWrite, time::timeout};

use self::{
    erasure_watch::{ErasureWatch, Interrupted},
    file::Message,
    writer::ExportWriter,
};

pub mod erasure_watch;
pub mod file;
mod lines;
pub mod writer;

/// The format version, stored in the header.
pub const FORMAT: &str = "cp.export.v1";

/// The number of messages per batch. With payloads of up to 256 KiB each, a batch uses up to 64 MiB, in addition to
/// the journal's read buffer.
const BATCH: usize = 256;

/// How long to wait for a stream that still has messages. A stall means that the broker is restarting, or that
/// purged messages cannot be read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The first line of an export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub format: String,
    /// The number of streams that executions are partitioned across.
    pub streams: u8,
    /// The last exported position of each stream. A file that ends earlier is truncated.
    pub positions: Positions,
}

impl Header {
    pub fn new(streams: u8, positions: Positions) -> Self {
        Self {
            format: FORMAT.to_owned(),
            streams,
            positions,
        }
    }
}

/// The content of one line after the header.
pub enum Item {
    Message(Box<Message>),
    Omitted(Omitted),
}

/// Consecutive events of which only the Merkle leaf hashes are known.
pub struct Omitted {
    pub first: Position,
    pub leaves: Vec<Digest>,
}

impl Omitted {
    /// Returns the number of events, without padding.
    pub(crate) fn events(&self) -> u64 {
        let padding = tree::leaf(Stub::padding_hash().bytes());
        self.leaves.iter().filter(|it| **it != padding).count() as u64
    }
}

impl Item {
    /// Returns the position of the first event.
    pub fn position(&self) -> Position {
        match self {
            Self::Message(message) => message.entry.position,
            Self::Omitted(omitted) => omitted.first,
        }
    }

    pub fn event_count(&self) -> u64 {
        match self {
            Self::Message(_) => 1,
            Self::Omitted(omitted) => omitted.leaves.len() as u64,
        }
    }

    pub fn into_message(self) -> Option<Message> {
        match self {
            Self::Message(message) => Some(*message),
            Self::Omitted(_) => None,
        }
    }
}

/// The serialized form of [`Omitted`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OmittedLine {
    pub stream: String,
    pub sequence: u64,
    pub omitted: Vec<Digest>,
}

impl OmittedLine {
    pub fn item(self) -> Result<Item, InvalidLine> {
        let stream = StreamId::parse_name(&self.stream).ok_or(InvalidLine::Stream(self.stream))?;
        let sequence = self.sequence;
        let leaves = self.omitted;
        if leaves.is_empty() || sequence.checked_add(leaves.len() as u64).is_none() {
            return Err(InvalidLine::OmittedRange);
        }
        let first = Position { stream, sequence };
        Ok(Item::Omitted(Omitted { first, leaves }))
    }
}

/// A stored message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    pub stream: String,
    pub sequence: u64,
    pub subject: String,
    pub headers: Vec<(String, String)>,
    /// The base64-encoded payload, even if the log stores it separately.
    pub payload: String,
    /// The time the message was stored, by the broker's clock. Missing in older exports.
    #[serde(rename = "storedAt", default, skip_serializing_if = "Option::is_none")]
    pub stored_at: Option<Timestamp>,
    /// A checksum that makes a modified line detectable on its own: the SHA-256 of `stream`, `sequence`, `storedAt`
    /// and the event's hash, each followed by a newline. Missing in older exports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLine {
    #[error("`{0}` is not a log stream")]
    Stream(String),
    #[error("the payload is not valid base64")]
    Payload,
    #[error("the range of omitted events is empty or invalid")]
    OmittedRange,
}

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error("cannot read the log")]
    Read(#[from] Unavailable),
    #[error("cannot follow the log")]
    Tail(#[from] TailError),
    #[error("reading `{stream}` stalled at {reached} of {end}: try again")]
    Behind {
        stream: String,
        reached: u64,
        end: u64,
    },
    #[error("cannot encode a message as JSON")]
    Encode(#[from] serde_json::Error),
    #[error("cannot write the export")]
    Write(#[from] std::io::Error),
    #[error(transparent)]
    Interrupted(#[from] Interrupted),
}

/// The summary of an export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExportSummary {
    /// Does not include padding.
    pub messages: u64,
    /// The number of events of other workspaces, of which the export contains only hashes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
    pub positions: Positions,
    /// The SHA-256 of the whole export. Replay detects changes in the middle of an aggregate's history, but not a
    /// truncated or entirely omitted history. To detect those, an independent party must keep this hash.
    pub sha256: Digest,
}

/// Exports the log up to its current end.
pub async fn run(
    journal: &dyn Journal,
    output: &mut (dyn AsyncWrite + Send + Unpin),
    watch: &mut ErasureWatch,
) -> Result<ExportSummary, ExportError> {
    let ends = last_sequences(journal).await?;
    let mut positions = Positions::start();
    for (stream, sequence) in &ends {
        positions.advance(Position {
            stream: *stream,
            sequence: *sequence,
        });
    }
    let header = Header::new(journal.stream_count().get(), positions);
    let mut writer = ExportWriter::start(output, &header).await?;
    for (stream, end) in ends {
        let mut reader = StreamReader::open(journal, stream, end).await?;
        while let Some(entries) = reader.next().await? {
            for entry in &entries {
                watch.observe(entry)?;
                writer.write_entry(entry).await?;
            }
        }
    }
    watch.require_records()?;
    writer.finish().await
}

/// Returns the last sequence of each stream, with the catalog first. The catalog is queried last, so that it
/// includes everything that the exported executions depend on.
pub async fn last_sequences(journal: &dyn Journal) -> Result<Vec<(StreamId, u64)>, Unavailable> {
    let mut ends = Vec::new();
    for stream in journal.streams() {
        if stream != StreamId::Catalogue {
            ends.push((stream, journal.last_sequence(stream).await?));
        }
    }
    let catalogue = journal.last_sequence(StreamId::Catalogue).await?;
    ends.insert(0, (StreamId::Catalogue, catalogue));
    Ok(ends)
}

/// A reader for a whole stream, up to `end`. It uses a subscription, which is much cheaper for the broker than
/// individual read requests.
pub struct StreamReader<'a> {
    journal: &'a dyn Journal,
    tail: Box<dyn Tail>,
    stream: StreamId,
    reached: u64,
    end: u64,
}

impl<'a> StreamReader<'a> {
    pub async fn open(
        journal: &'a dyn Journal,
        stream: StreamId,
        end: u64,
    ) -> Result<Self, ExportError> {
        let beginning = Positions::start();
        Ok(Self {
            journal,
            tail: journal.tail(&beginning, Scope::Stream(stream)).await?,
            stream,
            reached: 0,
            end,
        })
    }

    /// Returns the next messages in order, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<Entry>>, ExportError> {
        if self.reached >= self.end {
            return Ok(None);
        }
        let Ok(mut entries) = timeout(IDLE_TIMEOUT, self.tail.next_batch(BATCH)).await else {
            // A direct read may reveal why the stream stalled.
            let result = read(self.journal, self.stream, self.reached, self.end).await;
            return Err(result.err().unwrap_or_else(|| ExportError::Behind {
                stream: self.stream.name(),
                reached: self.reached,
                end: self.end,
            }));
        };
        let last = entries.last().map(|last| last.position.sequence);
        self.reached = last.unwrap_or(self.end);
        entries.retain(|entry| entry.position.sequence <= self.end);
        Ok(Some(entries))
    }
}

/// Reads the next messages of a stream, up to `end`. Fails if there are none.
pub async fn read(
    journal: &dyn Journal,
    stream: StreamId,
    reached: u64,
    end: u64,
) -> Result<Vec<Entry>, ExportError> {
    let mut entries = journal.read(stream, reached, BATCH).await?;
    entries.retain(|entry| entry.position.sequence <= end);
    if entries.is_empty() {
        return Err(ExportError::Behind {
            stream: stream.name(),
            reached,
            end,
        });
    }
    Ok(entries)
}

impl From<&Entry> for Line {
    fn from(entry: &Entry) -> Self {
        Self {
            stream: entry.position.stream.name(),
            sequence: entry.position.sequence,
            subject: entry.raw.subject.clone(),
            headers: entry.raw.headers.clone(),
            payload: STANDARD.encode(&entry.raw.payload),
            stored_at: entry.stored_at,
            check: Some(compute_checksum(entry)),
        }
    }
}

/// Computes [`Line::check`].
fn compute_checksum(entry: &Entry) -> Digest {
    let recorded = entry.recorded.as_ref();
    let hash = recorded.map_or_else(|_| entry.raw.hash(), |recorded| recorded.hash);
    let Position { stream, sequence } = entry.position;
    let stored_at = entry.stored_at.map(|at| at.to_string());
    let stored_at = stored_at.unwrap_or_default();
    Digest::of(format!("{}\n{sequence}\n{stored_at}\n{hash}\n", stream.name()).as_bytes())
}

impl Line {
    pub fn entry(self) -> Result<Entry, InvalidLine> {
        let stream = StreamId::parse_name(&self.stream).ok_or(InvalidLine::Stream(self.stream))?;
        let payload = STANDARD
            .decode(&self.payload)
            .map_err(|_| InvalidLine::Payload)?;
        let position = Position {
            stream,
            sequence: self.sequence,
        };
        let raw = Raw {
            subject: self.subject,
            headers: self.headers,
            payload: payload.into(),
        };
        Ok(Entry::new(position, raw).stored_at(self.stored_at))
    }
}
