//! Loads the messages that the rows of the `events` table refer to.
//!
//! A row has a copy of its message only if that is a catalog event or cannot be decoded. All other messages are read from
//! the log, and checked against the row's hash.

use std::collections::{BTreeMap, BTreeSet};

use contracts::{
    canonical::Digest,
    position::{Position, StreamId},
};
use futures::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use journal::{Journal, Unavailable, stored::Raw};
use sqlx::{FromRow, Row as _, sqlite::SqliteRow};

use super::write::{digest, unsigned};

/// The size after which [`load_gradually`] ends a batch.
const BATCH_BYTES: usize = 1024 * 1024;

/// The columns that a query must select for a [`MessageRef`].
macro_rules! columns {
    () => {
        "stream, sequence, hash, bytes, subject, headers, payload"
    };
}
pub(super) use columns;

#[derive(Debug, Clone)]
pub struct MessageRef {
    pub position: Position,
    pub hash: Digest,
    /// See [`Raw::bytes`].
    pub bytes: usize,
    copy: Option<Raw>,
}

#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(
        "sequence {} of `{}` is missing from the log, or has changed since it was indexed: check the log with \
         `controlplane replay --all`",
        .0.sequence,
        .0.stream.name()
    )]
    Changed(Position),
    #[error("an event was erased while it was being read")]
    Erased,
}

impl MessageRef {
    pub fn is_stub(&self) -> bool {
        self.copy.as_ref().is_some_and(|it| it.stub().is_some())
    }
}

impl FromRow<'_, SqliteRow> for MessageRef {
    fn from_row(row: &SqliteRow) -> sqlx::Result<Self> {
        let invalid =
            |column| sqlx::Error::Decode(format!("invalid `{column}` of an event").into());
        let copy = match row.try_get("subject")? {
            None => None,
            Some(subject) => Some(Raw {
                subject,
                headers: serde_json::from_str(row.try_get("headers")?)
                    .map_err(|_| invalid("headers"))?,
                payload: row.try_get::<Vec<u8>, _>("payload")?.into(),
            }),
        };
        Ok(Self {
            position: Position {
                stream: StreamId::parse_name(row.try_get("stream")?)
                    .ok_or_else(|| invalid("stream"))?,
                sequence: unsigned(row.try_get("sequence")?),
            },
            hash: digest(row.try_get("hash")?).ok_or_else(|| invalid("hash"))?,
            bytes: row.try_get::<u32, _>("bytes")? as usize,
            copy,
        })
    }
}

/// Returns the messages in the order of their references. If the read model has yet to apply an erasure, they
/// include its stubs.
pub async fn load(
    log: &dyn Journal,
    references: Vec<MessageRef>,
) -> Result<Vec<Raw>, MessageError> {
    let mut wanted: BTreeMap<StreamId, BTreeSet<u64>> = BTreeMap::new();
    for MessageRef { position, .. } in references.iter().filter(|it| it.copy.is_none()) {
        wanted
            .entry(position.stream)
            .or_default()
            .insert(position.sequence);
    }
    let mut found = BTreeMap::new();
    for (stream, sequences) in wanted {
        found.insert(stream, log.fetch(stream, sequences).await?);
    }
    let mut messages = Vec::with_capacity(references.len());
    for MessageRef {
        position,
        hash,
        bytes,
        copy,
    } in references
    {
        if let Some(copy) = copy {
            messages.push(copy);
            continue;
        }
        let raw = found
            .get_mut(&position.stream)
            .and_then(|it| it.remove(&position.sequence));
        let raw = raw
            .filter(|it| it.hash() == hash)
            .ok_or(MessageError::Changed(position))?;
        let is_expected = match raw.stub() {
            Some(_) => log.hidden().await?.tombstone(&raw.subject).is_some(),
            // The size differs if a separately stored payload is lost.
            None => raw.bytes() == bytes,
        };
        if !is_expected {
            return Err(MessageError::Changed(position));
        }
        messages.push(raw);
    }
    Ok(messages)
}

/// Like [`load`], for a history that may not fit in memory. Fails if the history has just been erased.
pub fn load_gradually(
    log: &dyn Journal,
    references: Vec<MessageRef>,
) -> BoxStream<'_, Result<Raw, MessageError>> {
    let mut batches = Vec::<Vec<_>>::new();
    let mut bytes = 0;
    for reference in references {
        bytes += reference.bytes;
        if bytes <= BATCH_BYTES
            && let Some(batch) = batches.last_mut()
        {
            batch.push(reference);
        } else {
            bytes = reference.bytes;
            batches.push(vec![reference]);
        }
    }
    let loaded = stream::iter(batches).then(move |it| load_unerased(log, it));
    loaded
        .map_ok(|it| stream::iter(it).map(Ok))
        .try_flatten()
        .boxed()
}

async fn load_unerased(
    log: &dyn Journal,
    references: Vec<MessageRef>,
) -> Result<Vec<Raw>, MessageError> {
    let known_stubs = references.iter().filter(|it| it.is_stub()).count();
    let messages = load(log, references).await?;
    if messages.iter().filter_map(Raw::stub).count() > known_stubs {
        return Err(MessageError::Erased);
    }
    Ok(messages)
}
