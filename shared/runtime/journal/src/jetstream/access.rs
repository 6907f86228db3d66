//! Writes, trims and reads the access log's stream.

use async_trait::async_trait;
use contracts::{
    operations::access::{Access, AccessKind, AccessRecord},
    time::Timestamp,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    call::{CallError, READ_TIMEOUT, with_retries},
    direct::{Batch, READ_BYTES_MAX},
    journal::JetStreamJournal,
    link::Link,
    publish::publish,
};
use crate::{
    Unavailable,
    access::{AccessLog, Selection, Start},
    layout::ACCESS,
    stored::StoredMessage,
};

pub(super) async fn store(link: &Link, id: &str, record: &AccessRecord) -> Result<(), CallError> {
    let subject = Selection::source(&record.access).subject();
    let payload =
        serde_json::to_vec(record).map_err(|error| CallError::Client(error.to_string()))?;
    publish(link, &subject, &[("Nats-Msg-Id", id)], payload.into()).await?;
    Ok(())
}

fn unavailable(operation: &str, error: CallError) -> Unavailable {
    let is_permanent = !error.is_transient();
    Unavailable::new(operation, error).permanent(is_permanent)
}

#[async_trait]
impl AccessLog for JetStreamJournal {
    async fn store(&self, id: &str, record: &AccessRecord) -> Result<(), Unavailable> {
        let stored = store(&self.link, id, record).await;
        stored.map_err(|error| unavailable("write to the access log", error))
    }

    async fn trim(&self, selection: &Selection, keep: u64) -> Result<u64, Unavailable> {
        #[derive(Deserialize)]
        struct Purged {
            purged: u64,
        }
        let operation = format!("STREAM.PURGE.{ACCESS}");
        let request = json!({ "filter": selection.subject(), "keep": keep });
        let response = self.link.api::<Purged>(&operation, &request).await;
        let response = response.map_err(|error| unavailable("trim the access log", error))?;
        Ok(response.purged)
    }

    async fn list(
        &self,
        selections: &[Selection],
        start: Start,
        count: usize,
    ) -> Result<Vec<(u64, AccessRecord)>, Unavailable> {
        let found = self.read_access_log(selections, start, count).await;
        found.map_err(|error| unavailable("read the access log", error))
    }
}

impl JetStreamJournal {
    async fn read_access_log(
        &self,
        selections: &[Selection],
        start: Start,
        count: usize,
    ) -> Result<Vec<(u64, AccessRecord)>, CallError> {
        #[derive(Deserialize)]
        struct Info {
            state: State,
        }
        #[derive(Deserialize)]
        struct State {
            last_seq: u64,
        }
        // The selections are read one after another. Fix the end first, so that a record that arrives in between
        // cannot move the caller's cursor past an unread one.
        let operation = format!("STREAM.INFO.{ACCESS}");
        let info = self
            .link
            .api_with_retries::<Info>(&operation, &Value::Null, READ_TIMEOUT);
        let end = info.await?.state.last_seq;
        let (sequence, time) = match start {
            Start::After(sequence) => (sequence.saturating_add(1), None),
            Start::StoredAt(time) => (0, Some(time)),
        };
        let mut messages = Vec::new();
        for selection in selections {
            let request = json!({
                "seq": sequence,
                "start_time": time,
                "next_by_subj": selection.subject(),
                "batch": count,
                "max_bytes": READ_BYTES_MAX,
            });
            let batch = with_retries(READ_TIMEOUT, || self.direct_get(ACCESS, request.clone()));
            if let Batch::Messages {
                messages: found, ..
            } = batch.await?
            {
                messages.extend(found.into_iter().filter(|it| it.sequence <= end));
            }
        }
        messages.sort_by_key(|message| message.sequence);
        let records = messages.into_iter().take(count).map(|message| {
            let record = serde_json::from_slice(&message.raw.payload);
            // Report a message that is not a valid record in its place, so that it hides neither itself nor the rest.
            let record = record.unwrap_or_else(|_| unreadable(&message));
            (message.sequence, record)
        });
        Ok(records.collect())
    }
}

fn unreadable(message: &StoredMessage) -> AccessRecord {
    let access = Access {
        reason: Some("unreadable record: it is corrupt or from a newer version".to_owned()),
        ..Access::of(AccessKind::Dropped)
    };
    access.once(message.stored_at.unwrap_or(Timestamp::from_millis(0)))
}
