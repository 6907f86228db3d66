//! The entries that replicas keep in the broker. Each method makes one attempt.
//!
//! A key is a relative path, such as `users/7f1c.key`. Its parts contain only letters, digits, `-` and `.`.

use std::{fmt::Display, time::Duration};

use async_nats::jetstream::{
    self, Context, ErrorCode,
    message::PublishMessage,
    stream::{LastRawMessageErrorKind, RawMessageBuilder},
};
use bytes::Bytes;
use contracts::shared_state::{STREAM, Scope};
use futures::{StreamExt as _, stream::BoxStream};

use crate::{Worker, link::Link};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    #[error("the stream `{STREAM}` is missing: run `controlplane install`")]
    MissingStream,
    #[error(
        "the broker does not let this user share state with its replicas: regenerate its configuration with \
         `controlplane broker-config`, and reload it"
    )]
    NotPermitted,
    /// A write may have been stored.
    #[error("cannot use the shared state in the broker: {0}")]
    Transient(String),
}

#[derive(Debug, Default)]
pub struct Entry {
    pub key: String,
    /// Empty if the entry is missing or deleted.
    pub value: Bytes,
    /// Increases with each write to the stream. It is 0 if the entry is missing.
    pub revision: u64,
}

#[derive(Clone)]
pub struct SharedEntries {
    link: Link,
    context: Context,
    scope: Scope,
}

impl Worker {
    pub fn shared_entries(&self, scope: Scope) -> SharedEntries {
        let mut context = jetstream::new(self.link.client.clone());
        context.set_timeout(ATTEMPT_TIMEOUT);
        SharedEntries {
            link: self.link.clone(),
            context,
            scope,
        }
    }
}

impl SharedEntries {
    /// The broker does not respond to a request that it denies, so this distinguishes a denial from an outage.
    pub async fn check_permissions(&self) -> Result<(), EntryError> {
        let reported = self.link.permissions().await.map_err(transient)?;
        let needed = self.scope.publish_subjects();
        if reported.is_some_and(|granted| needed.iter().all(|it| granted.may_publish(it))) {
            Ok(())
        } else {
            Err(EntryError::NotPermitted)
        }
    }

    pub async fn read(&self, key: &str) -> Result<Entry, EntryError> {
        let subject = self.scope.entry(&tokens(key));
        let found = self.get(|it| it.last_by_subject(subject)).await?;
        Ok(found.unwrap_or_default())
    }

    /// Returns the first entry after `revision` whose key starts with `folder`, which is empty or ends with `/`.
    pub async fn next_in(&self, folder: &str, revision: u64) -> Result<Option<Entry>, EntryError> {
        let filter = self.scope.entry(&format!("{}>", tokens(folder)));
        self.get(|it| it.next_by_subject(filter).sequence(revision + 1))
            .await
    }

    /// Replaces the entry if it still has `revision`. The broker removes it after `lifetime`.
    pub async fn write(
        &self,
        key: &str,
        value: Bytes,
        revision: u64,
        lifetime: Option<Duration>,
    ) -> Result<(), EntryError> {
        let tokens = tokens(key);
        let mut message = PublishMessage::build()
            .payload(value)
            .expected_last_subject_sequence(revision);
        if let Some(lifetime) = lifetime {
            message = message.ttl(lifetime);
        }
        let sent = self
            .context
            .send_publish(self.scope.entry(&tokens), message);
        sent.await.map_err(transient)?.await.map_err(transient)?;
        let change = self.scope.change(&tokens);
        // Readers must expect a writer to die before this, so a failure needs no handling.
        let _ = self.link.client.publish(change, Bytes::new()).await;
        Ok(())
    }

    /// Yields after each write to the entry. A notification can be lost.
    pub async fn changes(&self, key: &str) -> Result<BoxStream<'static, ()>, EntryError> {
        let subscribed = self.link.client.subscribe(self.scope.change(&tokens(key)));
        Ok(subscribed.await.map_err(transient)?.map(drop).boxed())
    }

    /// Returns a string that no other call returns, in any process.
    pub fn unique_id(&self) -> String {
        self.link.client.new_inbox()
    }

    async fn get(
        &self,
        select: impl FnOnce(RawMessageBuilder) -> RawMessageBuilder,
    ) -> Result<Option<Entry>, EntryError> {
        let stream = self.context.get_stream_no_info(STREAM).await;
        let request = select(stream.map_err(transient)?.raw_message_builder());
        let error = match request.send().await {
            Ok(message) => {
                let tokens = message.subject.strip_prefix(&self.scope.entry(""));
                return Ok(Some(Entry {
                    key: key(tokens.unwrap_or_default()),
                    value: message.payload,
                    revision: message.sequence,
                }));
            }
            Err(error) => error,
        };
        let is_missing = match error.kind() {
            LastRawMessageErrorKind::NoMessageFound => return Ok(None),
            LastRawMessageErrorKind::JetStream(cause) => [
                ErrorCode::STREAM_NOT_FOUND,
                ErrorCode::JETSTREAM_NOT_ENABLED_FOR_ACCOUNT,
            ]
            .contains(&cause.error_code()),
            LastRawMessageErrorKind::InvalidSubject | LastRawMessageErrorKind::Other => {
                !self.link.client.server_info().jetstream
            }
        };
        Err(if is_missing {
            EntryError::MissingStream
        } else {
            transient(error)
        })
    }
}

fn tokens(key: &str) -> String {
    key.replace('.', ":").replace('/', ".")
}

fn key(tokens: &str) -> String {
    tokens.replace('.', "/").replace(':', ".")
}

fn transient(error: impl Display) -> EntryError {
    EntryError::Transient(error.to_string())
}
