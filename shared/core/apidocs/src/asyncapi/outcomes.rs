//! Outcomes: what has become of the intents that a principal has published.

use contracts::{
    caller::{OUTCOME_API_PREFIX, OUTCOME_ROOT, OUTCOME_STREAM_PREFIX},
    operations::outcome::OutcomeEvent,
    registry::cloud_events::STRUCTURED,
};
use serde_json::json;

use super::parts::{Parts, security, tag_list};

pub(super) const TAG: (&str, &str) = (
    "outcomes",
    "The outcomes of published intents. The broker keeps each until its publisher acknowledges it.",
);

const NAME: &str = "outcome";

pub(super) fn add(parts: &mut Parts) {
    let schema = schemars::schema_for!(OutcomeEvent);
    let payload = parts.schemas.add("OutcomeEvent", schema);
    parts.add_message(
        NAME,
        json!({
            "name": NAME,
            "title": "An outcome, as a CloudEvent in structured mode",
            "contentType": STRUCTURED,
            "payload": payload,
        }),
    );
    let description = format!(
        "Fetch outcomes from a JetStream pull consumer, which already exists, and acknowledge each one. The \
         API prefix is `{OUTCOME_API_PREFIX}`, the stream is `{OUTCOME_STREAM_PREFIX}<workspace>`, and the consumer has the \
         principal's name. An outcome can be delivered more than once, with the same `id`."
    );
    let address = format!("{OUTCOME_ROOT}.{{workspace}}.{{principal}}.{{outcome}}");
    let fields = json!({
        "summary": "Receive the outcomes of published intents",
        "security": security("principal"),
        "tags": tag_list(TAG),
    });
    parts.add_subscription(NAME, &address, &description, fields);
}
