//! Stored log messages and their decoding.

use bytes::Bytes;
use contracts::{
    canonical::Digest,
    envelope::{BorrowedHeaders, Envelope, Headers, InvalidHeaders, hash_message},
    position::{Position, StreamId},
    record::{EventDecodeError, RecordedEvent},
    subject::{InvalidSubject, Subject},
    time::Timestamp,
};

use crate::{object::ObjectError, stub::Stub, timer::InvalidTimer};

/// The header that refers to a separately stored payload.
pub(crate) const DATA_REF: &str = "ce-dataref";

/// A log message and its decoded event.
#[derive(Debug)]
pub struct Entry {
    pub position: Position,
    /// When the broker stored the message, on the stream leader's clock. All writers share this clock, whereas
    /// `ce-time` is set by the writer. `None` if unknown.
    pub stored_at: Option<Timestamp>,
    pub raw: Raw,
    pub recorded: Result<RecordedEvent, Unreadable>,
}

/// A message exactly as it is stored, with its sequence. A separately stored payload is not included.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredMessage {
    pub sequence: u64,
    pub stored_at: Option<Timestamp>,
    pub raw: Raw,
}

/// The content of a message, without the broker's own headers. Includes a separately stored payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raw {
    pub subject: String,
    pub headers: Vec<(String, String)>,
    pub payload: Bytes,
}

/// Why this binary cannot read a log message.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    #[error("the subject is not recognized by this version")]
    Subject(#[from] InvalidSubject),
    #[error("invalid event headers")]
    Headers(#[from] InvalidHeaders),
    #[error("cannot decode the event")]
    Undecodable(#[from] EventDecodeError),
    #[error("the message has an inline payload but also refers to the stored payload `{digest}`")]
    NotEmpty { digest: Digest },
    #[error("cannot read the payload `{digest}` from the object store")]
    Payload {
        digest: Digest,
        #[source]
        source: ObjectError,
    },
    #[error("invalid timer")]
    Timer(#[from] InvalidTimer),
    #[error("the event was erased")]
    Erased(Box<Stub>),
}

impl Unreadable {
    /// Returns `true` if a newer version may be able to read the message. Such a message is not treated as poison
    /// and is retried until an upgrade.
    pub fn is_newer(&self) -> bool {
        matches!(
            self,
            Self::Subject(InvalidSubject::UnknownEvent(_) | InvalidSubject::Aggregate(_))
                | Self::Undecodable(EventDecodeError::NewerRules { .. })
        )
    }
}

impl StoredMessage {
    /// Returns `true` if the payload is stored separately and must be fetched.
    pub(crate) fn has_external_payload(&self) -> bool {
        self.raw.data_ref().is_some()
    }

    pub(crate) fn decode(self, stream: StreamId) -> Entry {
        let sequence = self.sequence;
        Entry {
            stored_at: self.stored_at,
            ..Entry::new(Position { stream, sequence }, self.raw)
        }
    }
}

impl Raw {
    /// Returns the size in bytes.
    pub fn bytes(&self) -> usize {
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| name.len() + value.len());
        self.subject.len() + headers.sum::<usize>() + self.payload.len()
    }

    pub fn envelope(&self) -> Result<Envelope, Unreadable> {
        Ok(Envelope {
            subject: self.subject.parse::<Subject>()?,
            headers: Headers::from_wire(self.headers.iter().map(|(name, value)| (name, value)))?,
            payload: self.payload.clone(),
        })
    }

    /// Computes the `eventHash` of the message, even if its content is invalid.
    pub fn hash(&self) -> Digest {
        if let Some(stub) = self.stub() {
            return stub.hash;
        }
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| (name.as_str(), value.as_str()));
        let mut headers: Vec<_> = headers.collect();
        headers.sort_unstable();
        // A separately stored payload is covered through the header that contains its digest.
        let payload = match self.data_ref() {
            Some(_) => &[],
            None => self.payload.as_ref(),
        };
        hash_message(&self.subject, headers, payload)
    }

    /// Computes the `eventHash` of the bytes as stored, even if the content is invalid. The headers must be sorted.
    pub(crate) fn stored_hash(&self) -> Digest {
        if let Some(stub) = self.stub() {
            return stub.hash;
        }
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| (name.as_str(), value.as_str()));
        hash_message(&self.subject, headers, &self.payload)
    }

    pub fn decode(&self) -> Result<RecordedEvent, Unreadable> {
        if let Some(stub) = self.stub() {
            return Err(Unreadable::Erased(Box::new(stub)));
        }
        let subject = self.subject.parse::<Subject>()?;
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| (name.as_str(), value.as_str()));
        let headers = BorrowedHeaders::from_wire(headers)?;
        Ok(RecordedEvent::decode_parts(
            subject,
            &headers,
            &self.payload,
        )?)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        let (_, value) = headers.find(|(found, _)| found == name)?;
        Some(value)
    }

    /// Returns the digest of a separately stored payload.
    pub fn data_ref(&self) -> Option<Digest> {
        let value = self.header(DATA_REF)?;
        value.strip_prefix("sha256:")?.parse().ok()
    }
}

impl From<&Envelope> for Raw {
    fn from(envelope: &Envelope) -> Self {
        let headers = envelope.headers.iter();
        Self {
            subject: envelope.subject.text(),
            headers: headers
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            payload: envelope.payload.clone(),
        }
    }
}

impl Entry {
    pub fn new(position: Position, raw: Raw) -> Self {
        Self {
            position,
            stored_at: None,
            recorded: raw.decode(),
            raw,
        }
    }

    /// Returns the entry with its storage timestamp set.
    #[must_use]
    pub fn stored_at(self, stored_at: Option<Timestamp>) -> Self {
        Self { stored_at, ..self }
    }
}
