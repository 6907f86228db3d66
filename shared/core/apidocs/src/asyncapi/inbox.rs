//! The inbox: intents queued on the broker until intake processes them.

use contracts::{
    registry::cloud_events::{OPERATION, STRUCTURED},
    subject::INBOX_ROOT,
};
use serde_json::json;

use super::parts::{
    self, Header, JSON, Parts, const_schema, headers, message_references, optional_header,
    required_header, security, tag_list, traceparent,
};
use crate::{
    cloud_events::{attributes, structured_schema},
    components::{component_name, reference},
};

pub(super) const TAG: (&str, &str) = (
    "inbox",
    "Intents queued on the broker. They are accepted even while intake is not running.",
);

const NAME: &str = "inbox";
const STRUCTURED_MODE: &str = "inbox.structured";
const BINARY_MODE: &str = "inbox.binary";

const DESCRIPTION: &str = "Submits an intent as a CloudEvent, one event per message. The event type is `controlPlane.intent.submit`, \
 and the data is that operation's input. `source` and `id` form the idempotency key, so resending an event \
 refers to the same execution. As with any JetStream stream, the broker acknowledges each message it stores. \
 It rejects messages larger than 128 KiB, and new messages from a principal that already has 1,000 queued. \
 Do not set `Nats-Msg-Id`: the principals of a workspace share one stream and can discover its last message \
 ID, and a message with a recently seen ID is dropped. If intake rejects a stored message, the message is \
 kept with the reason for the operator to review, and its publisher gets the outcome `refused`.";

pub(super) fn add(parts: &mut Parts) {
    parts.schemas.define("CloudEvent", structured_schema());
    let kind = "If omitted, a message with no CloudEvents attributes in its headers is treated as structured mode.";
    parts.add_message(
        STRUCTURED_MODE,
        json!({
            "name": STRUCTURED_MODE,
            "title": "An intent in structured mode, as one JSON object",
            "contentType": STRUCTURED,
            "headers": headers([
                optional_header(
                    "Content-Type",
                    json!({ "type": "string", "enum": [STRUCTURED, JSON] }),
                    kind,
                ),
                traceparent(),
            ]),
            "payload": reference("CloudEvent"),
        }),
    );
    parts.add_message(
        BINARY_MODE,
        json!({
            "name": BINARY_MODE,
            "title": "An intent in binary mode, with percent-encoded attributes in headers",
            "contentType": JSON,
            "headers": headers(binary_headers()),
            "payload": reference(&component_name(OPERATION, "Input")),
        }),
    );
    let address = format!("{INBOX_ROOT}.{{workspace}}.{{principal}}");
    let modes = [STRUCTURED_MODE, BINARY_MODE];
    parts.add_channel(NAME, Some(&address), DESCRIPTION, modes);
    let entry = OPERATION.entry();
    parts.add_operation(
        NAME,
        json!({
            "action": "send",
            "channel": parts::reference(&["channels", NAME]),
            "messages": message_references(NAME, &modes),
            "summary": entry.key,
            "description": DESCRIPTION,
            "security": security("principal"),
            "tags": tag_list(TAG),
            "x-grant": entry.grant.as_str(),
            "x-emits": entry.emits.iter().map(ToString::to_string).collect::<Vec<_>>(),
        }),
    );
}

fn binary_headers() -> Vec<Header> {
    let mut headers: Vec<Header> = attributes()
        .into_iter()
        .map(|(name, schema, description)| {
            let header = format!("ce-{name}");
            if name == "traceparent" {
                optional_header(header, schema, description)
            } else {
                required_header(header, schema, description)
            }
        })
        .collect();
    headers.extend([
        optional_header(
            "Content-Type",
            const_schema(JSON),
            "The media type of the data, which is always JSON.",
        ),
        traceparent(),
    ]);
    headers
}
