//! The variable tokens of subjects. Each has the schema of its values as `x-schema`.

use contracts::{
    event::EventName,
    ids::{ExecutionId, WorkspaceId},
    operations::outcome::OutcomeKind,
    subject::AggregateKind,
};
use serde_json::{Map, Value, json};

use super::parts::inline_schema;

/// The pattern of a string encoded as a subject token.
const ENCODED_TOKEN_PATTERN: &str = "^([A-Za-z0-9_-]|=[0-9A-F]{2})+$";

pub(super) fn all() -> Map<String, Value> {
    let mut all = Map::new();
    let mut add = |name: &str, schema: Value, example: &str, description: &str| {
        let parameter = json!({
            "description": description,
            "examples": [example],
            "x-schema": schema,
        });
        all.insert(name.to_owned(), parameter);
    };
    let matching = |pattern: &str| json!({ "type": "string", "pattern": pattern });
    add(
        "workspace",
        inline_schema::<WorkspaceId>(),
        "demo",
        "The workspace ID.",
    );
    add(
        "principal",
        matching(ENCODED_TOKEN_PATTERN),
        "maria=40example=2Ecom",
        "The caller's principal ID. Each byte other than a letter, digit, `_` or `-` is encoded as `=` \
         followed by two uppercase hexadecimal digits.",
    );
    add(
        "shard",
        matching("^[0-3][0-9a-f]$"),
        "2a",
        "The first six bits of the SHA-256 digest of the unencoded aggregate ID.",
    );
    add(
        "executionId",
        inline_schema::<ExecutionId>(),
        "0198f3a2-7c1e-7d30-9a53-0c5b6f1d2e84",
        "The execution ID.",
    );
    add(
        "id",
        matching(ENCODED_TOKEN_PATTERN),
        "core=2Eecho",
        "The aggregate ID, such as a skill key, encoded in the same way as a principal ID. An incident \
         about an execution uses the execution's ID.",
    );
    add(
        "version",
        matching("^[1-9][0-9]*$"),
        "4",
        "The event's position within its aggregate, starting at 1.",
    );
    add(
        "name",
        json!({ "type": "string", "maxLength": 128, "pattern": "^[a-z0-9_-]+$" }),
        "orders",
        "The name in the skill's entry point, `nats:<name>`.",
    );
    let enumeration =
        |names: Vec<&str>, description: &str| json!({ "description": description, "enum": names });
    all.insert(
        "aggregate".to_owned(),
        enumeration(
            AggregateKind::ALL.map(AggregateKind::as_str).into(),
            "The kind of aggregate.",
        ),
    );
    all.insert(
        "event".to_owned(),
        enumeration(
            EventName::ALL.map(EventName::as_str).into(),
            "The event name, which forms the last tokens of the subject.",
        ),
    );
    all.insert(
        "outcome".to_owned(),
        enumeration(
            OutcomeKind::ALL.map(OutcomeKind::as_str).into(),
            "The kind of outcome, which is also the end of the event's type.",
        ),
    );
    all
}
