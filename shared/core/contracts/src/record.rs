//! Writing events to the log and reading them back.

use std::ops::RangeInclusive;

use uuid::Uuid;

use crate::{
    canonical::Digest,
    envelope::{
        Attributes, BorrowedHeaders, Envelope, INLINE_PAYLOAD_BYTES_MAX, InvalidHeaders,
        hash_message,
    },
    event::{self, CodecError, Event, Service},
    events::RULES_VERSION,
    ids::{EventId, uuid_v5},
    subject::{AggregateId, Subject},
    time::Timestamp,
};

/// Under later rules, an event that takes the place of a lost one, for example after a restore, has a different ID.
const RULES_WITHOUT_TIME_IN_ID: RangeInclusive<u32> = 1..=3;

/// A decoded event read from the log.
#[derive(Debug, Clone, PartialEq)]
pub struct RecordedEvent {
    pub subject: Subject,
    pub attributes: Attributes,
    /// The `eventHash` of the stored bytes.
    pub hash: Digest,
    pub event: Event,
}

/// The last event of an aggregate, to which the next one is chained.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    pub version: u64,
    pub hash: Digest,
    pub time: Timestamp,
}

/// The cause of an event: the event or timer being processed, and its trace context.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Cause {
    pub id: Option<EventId>,
    pub traceparent: Option<String>,
    /// The trace state. Meaningful only together with `traceparent`.
    pub tracestate: Option<String>,
}

/// The reason a stored message cannot be decoded as an event.
#[derive(Debug, thiserror::Error)]
pub enum EventDecodeError {
    #[error("invalid event headers")]
    Headers(#[from] InvalidHeaders),
    #[error("invalid event payload")]
    Payload(#[from] CodecError),
    #[error("the payload does not match the digest {expected} in `ce-dataref`")]
    PayloadMismatch { expected: Digest },
    /// The event was written by a newer binary. This is not a poison message.
    #[error(
        "the event was written with rules version {rules}, but this build supports up to version {RULES_VERSION}"
    )]
    NewerRules { rules: u32 },
    #[error("`ce-type` is `{header}`, but the subject specifies `{subject}`")]
    TypeMismatch { header: String, subject: String },
}

impl RecordedEvent {
    pub fn decode(envelope: &Envelope) -> Result<Self, EventDecodeError> {
        let subject = envelope.subject.clone();
        Self::decode_parts(subject, &envelope.headers.fields(), &envelope.payload)
    }

    /// Like [`Self::decode`], but takes the parts of a received message.
    pub fn decode_parts(
        subject: Subject,
        headers: &BorrowedHeaders<'_>,
        payload: &[u8],
    ) -> Result<Self, EventDecodeError> {
        let attributes = Attributes::from_borrowed_headers(headers)?;
        if attributes.event != subject.event {
            return Err(EventDecodeError::TypeMismatch {
                header: attributes.event.to_string(),
                subject: subject.event.to_string(),
            });
        }
        // The event hash covers only the `ce-dataref` header, so check here that the payload matches that digest.
        let data_ref = attributes.data_ref;
        if let Some(expected) = data_ref.filter(|it| *it != Digest::of(payload)) {
            return Err(EventDecodeError::PayloadMismatch { expected });
        }
        let event = Event::decode(subject.event, payload)
            .map_err(|error| detect_newer_rules(payload).unwrap_or_else(|| error.into()))?;
        let stored: &[u8] = if data_ref.is_some() { &[] } else { payload };
        Ok(Self {
            event,
            hash: hash_message(&subject.text(), headers.iter(), stored),
            subject,
            attributes,
        })
    }

    pub fn version(&self) -> u64 {
        self.subject.version
    }

    pub fn id(&self) -> EventId {
        self.attributes.id
    }

    pub fn time(&self) -> Timestamp {
        self.attributes.time
    }

    pub fn head(&self) -> Head {
        Head {
            version: self.subject.version,
            hash: self.hash,
            time: self.attributes.time,
        }
    }
}

/// Detects a payload written with a newer rules version. This build may not understand its content, but the `rules`
/// field is always in the same place.
fn detect_newer_rules(payload: &[u8]) -> Option<EventDecodeError> {
    #[derive(serde::Deserialize)]
    struct Written {
        rules: u32,
    }
    let Written { rules } = event::payload(payload).ok()?;
    (rules > RULES_VERSION).then_some(EventDecodeError::NewerRules { rules })
}

/// Replaces the span ID in `traceparent` with the event's own span ID: the first 8 bytes of the event ID.
fn with_event_span_id(traceparent: &str, id: EventId) -> String {
    let mut digits = Uuid::encode_buffer();
    let digits: &str = id.uuid().simple().encode_lower(&mut digits);
    let span = digits.get(..16).unwrap_or_default();
    let mut parts = traceparent.split('-');
    let mut next = || parts.next();
    match (next(), next(), next(), next(), next()) {
        (Some(version), Some(trace), Some(_), Some(flags), None) => {
            [version, trace, span, flags].join("-")
        }
        // Unreachable in practice: `traceparent` is validated when a request is received.
        _ => traceparent.to_owned(),
    }
}

/// Encodes `event` as the version after `head` (version 1 if there is none) and chains it to `head`. `time` is read
/// from the clock once per decision. The event's timestamp is the later of `time` and the time of `head`.
pub fn seal(
    aggregate: &AggregateId,
    head: Option<&Head>,
    event: Event,
    writer: Service,
    cause: &Cause,
    time: Timestamp,
) -> Result<(Envelope, RecordedEvent), CodecError> {
    let version = head.map_or(1, |head| head.version + 1);
    let payload = event.encode()?;
    let attributes = Attributes::sealed(aggregate, head, &event, writer, cause, time);
    let attributes = attributes.with_payload(&event, &payload);
    let envelope = Envelope {
        subject: Subject {
            aggregate: aggregate.clone(),
            version,
            event: event.name(),
        },
        headers: attributes.to_headers(),
        payload: payload.into(),
    };
    let recorded = RecordedEvent {
        hash: envelope.hash(),
        subject: envelope.subject.clone(),
        attributes,
        event,
    };
    Ok((envelope, recorded))
}

impl Attributes {
    /// Returns the attributes that [`seal`] assigns to an event with an inline payload.
    pub fn sealed(
        aggregate: &AggregateId,
        head: Option<&Head>,
        event: &Event,
        writer: Service,
        cause: &Cause,
        time: Timestamp,
    ) -> Self {
        let version = head.map_or(1, |head| head.version + 1);
        let time = head.map_or(time, |head| head.time.max(time));
        let distinction = (!RULES_WITHOUT_TIME_IN_ID.contains(&event.rules())).then_some(time);
        let id = event_id(aggregate, version, cause.id, distinction);
        Self {
            id,
            event: event.name(),
            source: writer.source(),
            time,
            traceparent: cause
                .traceparent
                .as_deref()
                .map(|trace| with_event_span_id(trace, id)),
            tracestate: cause.tracestate.clone(),
            causation: cause.id,
            prev_hash: head.map(|head| head.hash),
            data_ref: None,
            extensions: std::collections::BTreeMap::new(),
        }
    }

    /// Adds a reference to the payload if it is not stored inline.
    #[must_use]
    pub fn with_payload(self, event: &Event, payload: &[u8]) -> Self {
        let is_too_large = payload.len() > INLINE_PAYLOAD_BYTES_MAX;
        Self {
            data_ref: (is_too_large || is_erasable_schedule(event)).then(|| Digest::of(payload)),
            ..self
        }
    }
}

/// The catalog is never purged, but an object can be. The workspace keeps two schedules from sharing one.
fn is_erasable_schedule(event: &Event) -> bool {
    matches!(event, Event::ScheduleCreated(it) if it.workspace_id.is_some())
        || matches!(event, Event::ScheduleDisabled(it) if it.workspace_id.is_some())
}

/// Derives the event ID as a `UUIDv5` of the aggregate, version, cause and time.
fn event_id(
    aggregate: &AggregateId,
    version: u64,
    cause: Option<EventId>,
    time: Option<Timestamp>,
) -> EventId {
    /// This project's UUID namespace, a fixed random value.
    const NAMESPACE: Uuid = Uuid::from_u128(0x6f0c_6d6e_1d0b_4b5e_9c3a_5f2e_87d1_4a10);
    let cause = cause.map(|id| id.to_string()).unwrap_or_default();
    let mut name = [aggregate.prefix(), &version.to_string(), &cause]
        .join("\n")
        .into_bytes();
    if let Some(time) = time {
        name.extend(time.as_millis().to_be_bytes());
    }
    EventId::of(uuid_v5(&NAMESPACE, &name))
}
