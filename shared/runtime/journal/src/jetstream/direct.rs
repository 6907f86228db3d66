//! Reads stored messages, either in batches from any replica or singly from the leader.

use std::{mem, panic::resume_unwind, time::Duration};

use async_nats::{
    HeaderMap, HeaderValue, Message,
    jetstream::{message::StreamMessage, stream::RawMessage},
};
use contracts::{
    canonical::Digest,
    envelope::is_broker_header,
    position::{Position, StreamId},
    time::Timestamp,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

use super::{
    call::{CallError, READ_TIMEOUT, with_retries},
    headers::{header, header_pairs, status},
    journal::{IN_FLIGHT_PAGES_MAX, JetStreamJournal},
    push_consumer::PushedMessage,
};
use crate::{
    Unavailable,
    history::PAGE_BYTES,
    object::ObjectError,
    stored::{Entry, Raw, StoredMessage, Unreadable},
};

/// The maximum time to wait between two messages of one response.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The maximum number of messages in one response to [`crate::Journal::read`]. The broker rejects larger batches.
pub(super) const BATCH_MAX: usize = 1_000;

/// The maximum size of one response, so that large events do not fill the connection's buffer.
pub(super) const READ_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The minimum batch size for decoding on another thread. Decoding takes about 10 µs per message, and the handoff
/// costs as much as decoding this many.
const OFFLOAD_BATCH_MIN: usize = 16;

/// A consumer with at least this many pending messages is catching up.
const CATCH_UP_PENDING_MIN: u64 = 1024;

/// The broker's status description for a missing message.
const NOT_FOUND: &str = "Message Not Found";

/// The result of a direct get for several messages.
pub(super) enum Batch {
    /// `complete` is `true` if the response was not truncated.
    Messages {
        messages: Vec<StoredMessage>,
        complete: bool,
    },
    /// The filters match more subjects than one response can contain.
    TooMany,
}

impl JetStreamJournal {
    /// Reads the newest message of each subject that matches a filter, in sequence order.
    pub(super) async fn newest(
        &self,
        stream: &str,
        filters: &[String],
    ) -> Result<Batch, CallError> {
        with_retries(READ_TIMEOUT, || {
            self.direct_get(stream, json!({ "multi_last": filters }))
        })
        .await
    }

    /// Like [`Self::newest`], but with a size limit. Any omitted messages come after the returned ones.
    pub(super) async fn newest_within(
        &self,
        stream: &str,
        filters: &[String],
        bytes_max: usize,
    ) -> Result<Batch, CallError> {
        with_retries(READ_TIMEOUT, || {
            self.direct_get(
                stream,
                json!({ "multi_last": filters, "max_bytes": bytes_max }),
            )
        })
        .await
    }

    pub(super) async fn direct_get(
        &self,
        stream: &str,
        request: Value,
    ) -> Result<Batch, CallError> {
        let is_by_sequence = request.get("seq").is_some();
        let bytes = request.get("max_bytes").and_then(Value::as_u64);
        // Requests without a limit read object chunks or archive parts, which total a few megabytes at most.
        let pages = bytes.map_or(16, |bytes| bytes.div_ceil(PAGE_BYTES as u64));
        let pages = u32::try_from(pages)
            .unwrap_or(u32::MAX)
            .min(IN_FLIGHT_PAGES_MAX);
        // The semaphore is never closed.
        let _room = self.read_permits.acquire_many(pages).await;
        let mut reconnections = self.link.reconnections();
        let mut response = self.link.reserve_reply().await?;
        let subject = format!("$JS.API.DIRECT.GET.{stream}");
        let inbox = Some(response.subject.clone());
        let sent = self.link.send(subject, inbox, request.to_string().into());
        sent.await?;
        let mut messages = Vec::new();
        loop {
            let next = tokio::select! {
                next = timeout(SILENCE_MAX, response.next()) => next,
                () = reconnections.next() => return Err(CallError::Reconnected),
            };
            let Ok(Some(message)) = next else {
                return Err(CallError::Timeout);
            };
            match status(&message) {
                None => messages.push(direct_message(message)?),
                Some(204) => {
                    let pending = header(&message, "Nats-Num-Pending");
                    return Ok(Batch::Messages {
                        complete: pending.is_none_or(|pending| pending == "0"),
                        messages,
                    });
                }
                Some(404) => {
                    let description = message.description.as_deref().unwrap_or_default();
                    // Only these two descriptions mean that nothing is stored: the first for filters, and the
                    // second for a sequence past the end.
                    let is_end =
                        description == "No Results" || is_by_sequence && description == NOT_FOUND;
                    if messages.is_empty() && is_end {
                        return Ok(Batch::Messages {
                            messages,
                            complete: true,
                        });
                    }
                    return Err(if description == NOT_FOUND {
                        CallError::MessageNotFound
                    } else {
                        CallError::UnexpectedResponse(format!("404 {description}"))
                    });
                }
                Some(413) => return Ok(Batch::TooMany),
                Some(503) => return Err(CallError::NoResponders),
                Some(code) => {
                    return Err(CallError::UnexpectedResponse(format!(
                        "{code} {}",
                        message.description.unwrap_or_default()
                    )));
                }
            }
        }
    }

    /// Reads the live events after a sequence, in order. An empty result is confirmed with the leader.
    pub(super) async fn read_live(
        &self,
        stream: StreamId,
        after: u64,
        max_events: usize,
    ) -> Result<Vec<StoredMessage>, Unavailable> {
        let name = stream.name();
        let request = json!({
            "seq": after + 1,
            "batch": max_events.clamp(1, BATCH_MAX),
            "max_bytes": READ_BYTES_MAX,
        });
        let response = with_retries(READ_TIMEOUT, || self.direct_get(&name, request.clone())).await;
        let unavailable = |error| Unavailable::new(format!("read `{name}`"), error);
        if let Batch::Messages { messages, .. } = response.map_err(unavailable)?
            && !messages.is_empty()
        {
            return Ok(messages);
        }
        // The filter makes the leader skip purged sequences, as a replica does.
        let request = json!({ "seq": after + 1, "next_by_subj": ">" });
        let next = with_retries(READ_TIMEOUT, || self.leader_message(&name, &request)).await;
        Ok(Vec::from_iter(next.map_err(unavailable)?))
    }

    /// Reads the last message that matches a filter from the leader.
    pub(super) async fn last_message(
        &self,
        stream: &str,
        filter: &str,
    ) -> Result<Option<(u64, Raw)>, CallError> {
        let request = json!({ "last_by_subj": filter });
        let found = self.leader_message(stream, &request).await?;
        Ok(found.map(|found| (found.sequence, found.raw)))
    }

    /// Reads the requested message from the leader.
    pub(super) async fn leader_message(
        &self,
        stream: &str,
        request: &Value,
    ) -> Result<Option<StoredMessage>, CallError> {
        /// "no message found"
        const NONE: u16 = 10037;
        #[derive(Deserialize)]
        struct Got {
            message: RawMessage,
        }
        let operation = format!("STREAM.MSG.GET.{stream}");
        match self.link.api::<Got>(&operation, request).await {
            Ok(response) => {
                let message = StreamMessage::try_from(response.message)
                    .map_err(|error| CallError::UnexpectedResponse(error.to_string()))?;
                let ms = message.time.unix_timestamp_nanos().div_euclid(1_000_000);
                let raw = Raw {
                    subject: message.subject.to_string(),
                    headers: header_pairs(Some(&message.headers)),
                    payload: message.payload,
                };
                Ok(Some(StoredMessage {
                    sequence: message.sequence,
                    stored_at: i64::try_from(ms).ok().map(Timestamp::from_millis),
                    raw,
                }))
            }
            Err(error) if error.api_code() == Some(NONE) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Decodes messages, offloading large batches to another thread. When reading a whole log, the connection's
    /// thread cannot decode everything in addition to its own work.
    pub(super) async fn decode_batch(
        &self,
        stream: StreamId,
        found: Vec<StoredMessage>,
    ) -> Result<Vec<Entry>, Unavailable> {
        if self.should_offload(&found).await? {
            return Ok(Decoding::offload(stream, found).entries().await);
        }
        self.decode_inline(stream, found).await
    }

    pub(super) async fn decode_inline(
        &self,
        stream: StreamId,
        found: Vec<StoredMessage>,
    ) -> Result<Vec<Entry>, Unavailable> {
        let mut entries = Vec::with_capacity(found.len());
        for found in found {
            let sequence = found.sequence;
            let entry = self
                .decode_entry(Position { stream, sequence }, found.raw)
                .await?;
            entries.push(entry.stored_at(found.stored_at));
        }
        Ok(entries)
    }

    /// Like [`Self::decode_batch`], but for consumer messages. Large batches are decoded while the next messages arrive.
    /// A reader that is caught up decodes on its own thread, because freeing memory allocated by another thread
    /// costs 5% of the projector's CPU time.
    pub(super) async fn decode_pushed(
        &self,
        stream: StreamId,
        pushed: Vec<StoredMessage>,
        pending: u64,
    ) -> Result<Decoding, Unavailable> {
        if pending >= CATCH_UP_PENDING_MIN && self.should_offload(&pushed).await? {
            return Ok(Decoding::offload(stream, pushed));
        }
        Ok(Decoding::Done(self.decode_inline(stream, pushed).await?))
    }

    /// Returns whether a batch is large, and can be decoded without further reads.
    async fn should_offload(&self, found: &[StoredMessage]) -> Result<bool, Unavailable> {
        let view = self.view().await?;
        let needs_read =
            |it: &StoredMessage| it.has_external_payload() || view.may_hide(&it.raw.subject);
        Ok(found.len() >= OFFLOAD_BATCH_MIN && !found.iter().any(needs_read))
    }

    /// Decodes a message or its stub, first loading its payload if it is stored separately. The caller adds the storage
    /// timestamp.
    pub(super) async fn decode_entry(
        &self,
        position: Position,
        mut raw: Raw,
    ) -> Result<Entry, Unavailable> {
        let view = self.view_of(&raw.subject, READ_TIMEOUT).await?;
        if let Some(stub) = view.hidden.replacement(&raw) {
            return Ok(Entry::new(position, stub));
        }
        let Some(digest) = raw.data_ref() else {
            return Ok(Entry::new(position, raw));
        };
        if !raw.payload.is_empty() {
            // An event with an external payload is stored and hashed with an empty body, so the control plane did
            // not write this body.
            let recorded = Err(Unreadable::NotEmpty { digest });
            return Ok(Entry {
                position,
                stored_at: None,
                raw,
                recorded,
            });
        }
        // Decoding checks the digest, so a payload that decodes does not have to be hashed twice.
        match self.read_replica_pieces(&digest).await {
            Ok(payload) => {
                let entry = Entry::new(
                    position,
                    Raw {
                        payload,
                        ..raw.clone()
                    },
                );
                if entry.recorded.is_ok() {
                    return Ok(entry);
                }
            }
            Err(ObjectError::Unavailable(error)) => return Err(error),
            Err(_) => {}
        }
        match self.get(&digest).await {
            Ok(tombstone) if Digest::of(&tombstone) != digest => {
                Ok(Entry::new(position, raw.erased(&tombstone)))
            }
            Ok(payload) => {
                raw.payload = payload;
                Ok(Entry::new(position, raw))
            }
            Err(ObjectError::Unavailable(error)) => Err(error),
            Err(source) => Ok(Entry {
                position,
                stored_at: None,
                raw,
                recorded: Err(Unreadable::Payload { digest, source }),
            }),
        }
    }
}

/// Messages that are decoded, or are being decoded on another thread.
pub(super) enum Decoding {
    Done(Vec<Entry>),
    Offloaded(JoinHandle<Vec<Entry>>),
}

impl Decoding {
    fn offload(stream: StreamId, found: Vec<StoredMessage>) -> Self {
        let decode = move || found.into_iter().map(|it| it.decode(stream)).collect();
        Self::Offloaded(spawn_blocking(decode))
    }

    /// Returns the decoded entries. Cancel-safe, but must not be called again after it completes.
    pub async fn entries(&mut self) -> Vec<Entry> {
        match self {
            Self::Done(entries) => mem::take(entries),
            Self::Offloaded(decoding) => match decoding.await {
                Ok(entries) => entries,
                Err(panicked) => resume_unwind(panicked.into_panic()),
            },
        }
    }
}

impl From<PushedMessage> for StoredMessage {
    fn from(pushed: PushedMessage) -> Self {
        let message = pushed.message;
        Self {
            sequence: pushed.metadata.sequence,
            stored_at: Some(pushed.metadata.stored_at),
            raw: Raw {
                subject: message.subject.to_string(),
                headers: header_pairs(message.headers.as_ref()),
                payload: message.payload,
            },
        }
    }
}

/// Converts a direct get response. Reads each header only once, because a replay passes millions of messages
/// through this function.
fn direct_message(message: Message) -> Result<StoredMessage, CallError> {
    let mut sequence = None;
    let mut subject = None;
    let mut stored_at = None;
    let mut headers = Vec::new();
    for (name, values) in message.headers.iter().flat_map(HeaderMap::iter) {
        let name: &str = name.as_ref();
        if is_broker_header(name) {
            let Some(value) = values.first().map(HeaderValue::as_str) else {
                continue;
            };
            match name {
                "Nats-Sequence" => sequence = value.parse().ok(),
                "Nats-Subject" => subject = Some(value.to_owned()),
                "Nats-Time-Stamp" => stored_at = value.parse().ok(),
                _ => {}
            }
            continue;
        }
        let own = |value: &HeaderValue| (name.to_owned(), value.as_str().to_owned());
        headers.extend(values.iter().map(own));
    }
    headers.sort_unstable();
    match (sequence, subject) {
        (Some(sequence), Some(subject)) => {
            let raw = Raw {
                subject,
                headers,
                payload: message.payload,
            };
            Ok(StoredMessage {
                sequence,
                stored_at,
                raw,
            })
        }
        (Some(_) | None, _) => Err(CallError::UnexpectedResponse(
            "a message is missing its sequence number or subject".to_owned(),
        )),
    }
}
