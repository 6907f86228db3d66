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

/// Returns the messages in the order of their references.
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
    let messages = references.into_iter().map(|it| {
        let from_log = || {
            let raw = found
                .get_mut(&it.position.stream)?
                .remove(&it.position.sequence)?;
            // The size differs if a separately stored payload is lost.
            (raw.bytes() == it.bytes && raw.hash() == it.hash).then_some(raw)
        };
        it.copy
            .or_else(from_log)
            .ok_or(MessageError::Changed(it.position))
    });
    messages.collect()
}

/// Like [`load`], for messages that may not fit in memory together.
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
    let loaded = stream::iter(batches).then(move |it| load(log, it));
    loaded
        .map_ok(|it| stream::iter(it).map(Ok))
        .try_flatten()
        .boxed()
}
