//! The JetStream implementation of the inbox.
//!
//! INVARIANT: external messages are read on a separate connection. The broker accepts some headers that the NATS
//! client cannot parse, and such a header closes the connection on every delivery. The offending message is then
//! located by its raw bytes and removed.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use connection::Reconnections;
use contracts::{event::Service, ids::WorkspaceId};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{
    call::{CallError, READ_TIMEOUT, parse_response},
    connect::ConnectError,
    journal::JetStreamJournal,
    link::Link,
    options::ConnectOptions,
    outbox::Outbox,
    settings,
};
use crate::{
    Connection as _, Streams as _, Unavailable,
    delivery::{ConsumerSpec, Deliveries, Purpose, name},
    erased::Hidden,
    inbox::{InboxRejection, inbox_filter, is_valid_header, rejected_filter},
    layout::{self, REJECTED},
    stored::Raw,
};

/// The JetStream error codes for "no message found" and "sequence not found".
const NO_MESSAGE: u16 = 10037;
const NO_SEQUENCE: u16 = 10043;

/// The maximum number of messages to scan after a lost connection. Equal to one consumer's limit of unacknowledged
/// messages.
const SCAN_MESSAGES_MAX: u64 = 10_000;

/// The inbox of one workspace.
pub struct Inbox {
    journal: JetStreamJournal,
    workspace: WorkspaceId,
    stream: String,
}

/// A message with headers that clients cannot parse.
#[derive(Debug)]
pub struct UnparsableMessage {
    pub sequence: u64,
    /// The message, with its whole header block as a single string under the name `headers`.
    pub raw: Raw,
}

pub struct ConnectionLosses {
    link: Link,
    reconnections: Reconnections,
}

impl ConnectionLosses {
    /// Waits until the connection is lost and restored. Returns `true` if it is closed permanently. Cancel-safe.
    pub async fn next(&mut self) -> bool {
        tokio::select! {
            () = self.reconnections.next() => false,
            () = self.link.closed() => true,
        }
    }
}

impl Inbox {
    pub async fn open(
        options: &ConnectOptions,
        workspace: WorkspaceId,
    ) -> Result<Self, ConnectError> {
        let journal = JetStreamJournal::connect(options).await?;
        settings::verify_inbox(&journal.link, options.streams, &workspace).await?;
        Ok(Self {
            stream: layout::inbox(&workspace),
            journal,
            workspace,
        })
    }

    /// Returns `true` if the broker requires authentication. Without authentication, a message's subject does not
    /// prove who sent it.
    pub fn requires_auth(&self) -> bool {
        self.journal.requires_auth()
    }

    /// Consumes the pending messages. Each is redelivered until it is acknowledged. `prefetch` is the number
    /// buffered in this process.
    pub async fn consume(
        &self,
        ack_wait: Duration,
        prefetch: usize,
    ) -> Result<Box<dyn Deliveries>, Unavailable> {
        let spec = ConsumerSpec::inbox(Service::Intake, self.workspace.clone());
        let spec = spec.ack_wait(ack_wait).prefetch(prefetch);
        self.journal.consume(spec).await
    }

    /// Subscribes to future connection losses.
    pub fn connection_losses(&self) -> ConnectionLosses {
        let link = self.journal.link.clone();
        ConnectionLosses {
            reconnections: link.reconnections(),
            link,
        }
    }

    /// Finds delivered, unacknowledged messages that NATS clients cannot parse. The broker's API returns them in
    /// base64, so reading them does not break the connection.
    pub async fn find_unparsable(&self) -> Result<Vec<UnparsableMessage>, Unavailable> {
        let scanned = self.scan().await;
        scanned.map_err(|error| Unavailable::new("scan the inbox", error))
    }

    async fn scan(&self) -> Result<Vec<UnparsableMessage>, CallError> {
        #[derive(Deserialize)]
        struct Info {
            delivered: Place,
            ack_floor: Place,
            num_ack_pending: u64,
        }
        #[derive(Deserialize)]
        struct Place {
            stream_seq: u64,
        }
        let link = &self.journal.link;
        let consumer = name(Service::Intake, Purpose::Inbox);
        let info = link.consumer(&self.stream, &consumer, READ_TIMEOUT).await?;
        let Some(info): Option<Info> = info else {
            // The consumer does not exist, so nothing has been delivered yet.
            return Ok(Vec::new());
        };
        if info.num_ack_pending == 0 {
            return Ok(Vec::new());
        }
        let from = info.ack_floor.stream_seq + 1;
        let to = info.delivered.stream_seq;
        let filter = inbox_filter(&self.workspace);
        let mut unparsable = Vec::new();
        let mut next = from;
        let mut scanned = 0;
        while next <= to && scanned < SCAN_MESSAGES_MAX {
            scanned += 1;
            let Some(stored) = fetch_message(
                link,
                &self.stream,
                json!({ "seq": next, "next_by_subj": filter }),
            )
            .await?
            else {
                break;
            };
            next = stored.seq + 1;
            if stored.seq > to {
                break;
            }
            if !is_readable(&stored.headers()) {
                unparsable.push(UnparsableMessage {
                    sequence: stored.seq,
                    raw: stored.raw(),
                });
            }
        }
        Ok(unparsable)
    }

    /// Returns the outbox, on this inbox's connection.
    pub fn outbox(&self) -> Outbox {
        let link = self.journal.link.clone();
        Outbox { link }
    }

    /// Stores a rejection with its reason, and returns its sequence. Storing it again replaces the first copy.
    pub async fn store_rejection(&self, rejection: &InboxRejection) -> Result<u64, Unavailable> {
        #[derive(Deserialize)]
        struct Stored {
            seq: u64,
        }
        let operation = "store a rejected message";
        let payload =
            serde_json::to_vec(rejection).map_err(|error| Unavailable::new(operation, error))?;
        let link = &self.journal.link;
        let response = link
            .call(&rejection.subject(), None, Bytes::from(payload))
            .await
            .and_then(|response| parse_response::<Stored>(&response.payload));
        response
            .map(|it| it.seq)
            .map_err(|error| Unavailable::new(operation, error))
    }

    /// Deletes a message that cannot be acknowledged because no client can receive it.
    pub async fn delete(&self, sequence: u64) -> Result<(), Unavailable> {
        let request = json!({ "seq": sequence, "no_erase": true });
        let operation = format!("STREAM.MSG.DELETE.{}", self.stream);
        let link = &self.journal.link;
        match link.api::<IgnoredAny>(&operation, &request).await {
            Ok(_) => Ok(()),
            // The message was already deleted.
            Err(error) if matches!(error.api_code(), Some(NO_SEQUENCE | NO_MESSAGE)) => Ok(()),
            Err(error) => Err(Unavailable::new("delete a message from the inbox", error)),
        }
    }

    pub async fn close(&self) {
        self.journal.close().await;
    }
}

pub(super) async fn rejections(
    link: &Link,
    hidden: &Hidden,
    workspace: &WorkspaceId,
    after: u64,
    max: usize,
) -> Result<Vec<(u64, InboxRejection)>, Unavailable> {
    let operation = "read rejected messages";
    let filter = rejected_filter(workspace);
    let mut found = Vec::new();
    let mut next = after.saturating_add(1);
    while found.len() < max {
        let request = json!({ "seq": next, "next_by_subj": filter });
        let stored = fetch_message(link, REJECTED, request).await;
        let stored = stored.map_err(|error| Unavailable::new(operation, error))?;
        let Some(stored) = stored else { break };
        next = stored.seq + 1;
        match serde_json::from_slice(&stored.payload()) {
            Ok(rejection) if hidden.has_rejection(stored.seq, &rejection) => {}
            Ok(rejection) => found.push((stored.seq, rejection)),
            Err(error) => return Err(Unavailable::new(operation, error)),
        }
    }
    Ok(found)
}

/// A stored message, with its headers and payload in base64.
#[derive(Deserialize)]
pub(super) struct Base64Message {
    pub seq: u64,
    pub subject: String,
    #[serde(default)]
    hdrs: String,
    #[serde(default)]
    data: String,
}

impl Base64Message {
    fn headers(&self) -> Vec<u8> {
        STANDARD.decode(&self.hdrs).unwrap_or_default()
    }

    pub fn payload(&self) -> Vec<u8> {
        STANDARD.decode(&self.data).unwrap_or_default()
    }

    fn raw(&self) -> Raw {
        let headers = String::from_utf8_lossy(&self.headers()).into_owned();
        Raw {
            subject: self.subject.clone(),
            headers: vec![("headers".to_owned(), headers)],
            payload: self.payload().into(),
        }
    }
}

pub(super) async fn fetch_message(
    link: &Link,
    stream: &str,
    request: Value,
) -> Result<Option<Base64Message>, CallError> {
    #[derive(Deserialize)]
    struct Found {
        message: Base64Message,
    }
    let operation = format!("STREAM.MSG.GET.{stream}");
    match link
        .api_with_retries::<Found>(&operation, &request, READ_TIMEOUT)
        .await
    {
        Ok(found) => Ok(Some(found.message)),
        Err(error) if error.api_code() == Some(NO_MESSAGE) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns `true` if every client can parse a header block. Each line must have a visible ASCII name, a colon, and
/// a UTF-8 value without control characters.
fn is_readable(block: &[u8]) -> bool {
    if block.is_empty() {
        return true;
    }
    let Ok(text) = std::str::from_utf8(block) else {
        return false;
    };
    // A tab counts as whitespace, and a line that starts with whitespace continues the previous line.
    let is_invalid = |character: char| character.is_control() && character != '\t';
    let is_continued = |line: &str| line.starts_with([' ', '\t']) && !line.contains(is_invalid);
    let mut lines = text.split("\r\n");
    let version = lines.next().unwrap_or_default();
    version == "NATS/1.0"
        && lines.filter(|line| !line.is_empty()).all(|line| {
            let header = line.split_once(':');
            header.is_some_and(|(name, value)| is_valid_header(name, value)) || is_continued(line)
        })
}
