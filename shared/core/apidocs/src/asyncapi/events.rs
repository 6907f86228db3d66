//! Stored and republished events.

use contracts::{
    canonical::Digest,
    envelope::CONTENT_TYPE,
    event::{EventName, Service},
    ids::EventId,
    registry::{event_key, event_schema},
    subject::{AggregateKind, REPUBLISHED_ROOT, ROOT},
    time::Timestamp,
};
use serde_json::{Value, json};

use super::parts::{
    Parts, const_schema, description, headers, inline_schema, optional_header, required_header,
    security, string_schema, tag_list, tracestate,
};
use crate::components::{pascal_case, reference, with_field};

pub(super) const TAG: (&str, &str) = (
    "event",
    "Events, as CloudEvents 1.0 in binary mode with MessagePack payloads. If republishing is enabled, each \
     event is republished after it is stored. Subscribe to `events.<workspace>.>` for all events, or to \
     `events.<workspace>.*.*.*.*.<event>` for one event type. Events published while a subscriber is \
     disconnected are not redelivered. To resume from a position, use the HTTP feeds.",
);

/// The schema name of the headers common to all events.
const HEADERS: &str = "EventHeaders";

const LOG_DESCRIPTION: &str = "The subjects on which events are stored in streams. Do not subscribe to them: a subscriber would also \
 receive messages that the log then rejects. A republished event has this subject in its `Nats-Subject` \
 header.";

pub(super) fn add(parts: &mut Parts) {
    parts.schemas.define(HEADERS, event_headers());
    for event in EventName::ALL {
        add_event(parts, event);
    }
    let address =
        format!("{ROOT}.{{workspace}}.{{aggregate}}.{{shard}}.{{id}}.{{version}}.{{event}}");
    let names = EventName::ALL.map(message_name);
    parts.add_channel(
        "log",
        Some(&address),
        LOG_DESCRIPTION,
        names.iter().map(String::as_str),
    );
}

/// Returns the name of an event's channel, operation and message, such as `event.plan.compiled`.
fn message_name(event: EventName) -> String {
    format!("event.{event}")
}

fn add_event(parts: &mut Parts, event: EventName) {
    let name = message_name(event);
    let key = event_key(event);
    let schema = event_schema(event);
    let text = description(&schema).unwrap_or(&key).to_owned();
    let payload = parts.schemas.add(&pascal_case(event.as_str()), schema);
    let own = json!({ "properties": { "ce-type": const_schema(&key) } });
    parts.add_message(
        &name,
        json!({
            "name": key,
            "title": key,
            "description": text,
            "contentType": CONTENT_TYPE,
            "headers": { "type": "object", "allOf": [reference(HEADERS), own] },
            "payload": payload,
            "x-writers": event.writers().iter().map(ToString::to_string).collect::<Vec<_>>(),
        }),
    );
    let kind = event.aggregate();
    let id = if kind == AggregateKind::Execution {
        "executionId"
    } else {
        "id"
    };
    let kind = kind.as_str();
    let address =
        format!("{REPUBLISHED_ROOT}.{{workspace}}.{kind}.{{shard}}.{{{id}}}.{{version}}.{event}");
    let fields =
        json!({ "summary": key, "security": security("eventsReader"), "tags": tag_list(TAG) });
    parts.add_subscription(&name, &address, &text, fields);
}

fn event_headers() -> Value {
    let own = [
        required_header(
            "ce-specversion",
            const_schema("1.0"),
            "The CloudEvents version.",
        ),
        required_header(
            "ce-id",
            inline_schema::<EventId>(),
            "The event ID. It is the same for every delivery of the event.",
        ),
        required_header("ce-type", string_schema(), "The event type."),
        required_header(
            "ce-source",
            json!({ "type": "string", "enum": Service::ALL.map(Service::source) }),
            "The service that wrote the event.",
        ),
        required_header(
            "ce-time",
            inline_schema::<Timestamp>(),
            "The time of the decision that produced the event.",
        ),
        required_header(
            "ce-datacontenttype",
            const_schema(CONTENT_TYPE),
            "The payload encoding: MessagePack with field names.",
        ),
        optional_header(
            "traceparent",
            string_schema(),
            "W3C trace context, as received.",
        ),
        tracestate(),
        optional_header(
            "ce-causationid",
            inline_schema::<EventId>(),
            "The ID of the event or timer that caused this event. Timers are not stored in the log. For the \
             first event of an execution identified by an idempotency key, this is the ID of the process \
             that accepted the request.",
        ),
        optional_header(
            "ce-prevhash",
            inline_schema::<Digest>(),
            "The hash of the previous version, computed over its stored subject, headers and payload. \
             Omitted for version 1.",
        ),
        optional_header(
            "ce-dataref",
            json!({ "type": "string", "pattern": "^sha256:[0-9a-f]{64}$" }),
            "The digest of a payload larger than 256 KiB, or of a schedule that was created before republishing \
             was enabled. The message body is then empty, and query operations return the payload.",
        ),
    ];
    let republished = [
        optional_header(
            "Nats-Stream",
            string_schema(),
            "The stream that stores the event. Set on republished events.",
        ),
        optional_header(
            "Nats-Subject",
            string_schema(),
            "The subject on which the event is stored. Set on republished events.",
        ),
        optional_header(
            "Nats-Sequence",
            json!({ "type": "string", "pattern": "^[1-9][0-9]*$" }),
            "The event's sequence number in the stream. Set on republished events.",
        ),
        optional_header(
            "Nats-Time-Stamp",
            inline_schema::<Timestamp>(),
            "The time the broker stored the event. Set on republished events.",
        ),
    ];
    let text = "Values are percent-encoded, as CloudEvents specifies. Other headers that start with `ce-` are \
         extensions from a newer writer, and those that start with `Nats-` are set by the broker.";
    let schema = headers(own.into_iter().chain(republished));
    with_field(schema, "description", text)
}
