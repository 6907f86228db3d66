//! Fuzz target for identifiers, versions and timestamps, each parsed from a single string.

use std::{any::type_name, fmt::Debug, str::FromStr};

use compiler::skills::EntryPoint;
use contracts::{
    canonical::Digest,
    ids::{
        ActionName, ExecutionId, Pin, PrincipalId, RunId, SkillKey, SkillVersion, StepId,
        WorkspaceId,
    },
    position::Positions,
    registry::{Grant, Role},
    time::Timestamp,
};
use schemars::JsonSchema;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use telemetry::trace;

use crate::Reached;

pub const PROPERTIES: &[&str] = &[
    "an execution",
    "a workspace",
    "a step",
    "a principal",
    "a skill",
    "an action",
    "a version",
    "a run",
    "a pin",
    "a digest",
    "a position",
    "a timestamp",
    "a grant",
    "a role",
    "an entry point",
    "a traceparent",
];

pub fn holds(bytes: &[u8]) -> Reached {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return Reached::new();
    };
    let mut reached: Reached = [
        round_trips::<ExecutionId>(text).then_some("an execution"),
        round_trips::<WorkspaceId>(text).then_some("a workspace"),
        round_trips::<StepId>(text).then_some("a step"),
        round_trips::<PrincipalId>(text).then_some("a principal"),
        round_trips::<SkillKey>(text).then_some("a skill"),
        round_trips::<ActionName>(text).then_some("an action"),
        round_trips::<SkillVersion>(text).then_some("a version"),
        round_trips::<RunId>(text).then_some("a run"),
        round_trips::<Pin>(text).then_some("a pin"),
        round_trips::<Digest>(text).then_some("a digest"),
        round_trips::<Positions>(text).then_some("a position"),
    ]
    .into_iter()
    .flatten()
    .collect();
    if text.parse::<WorkspaceId>().is_ok() || text.parse::<StepId>().is_ok() {
        assert!(is_token(text), "not a valid subject token: {text:?}");
    }
    if let Ok(timestamp) = text.parse::<Timestamp>() {
        assert_eq!(timestamp.to_string().parse(), Ok(timestamp));
        assert!(round_trips::<Timestamp>(&timestamp.to_string()));
        reached.insert("a timestamp");
    }
    if let Ok(grant) = text.parse::<Grant>() {
        assert_eq!(grant.as_str(), text);
        reached.insert("a grant");
    }
    if let Ok(role) = text.parse::<Role>() {
        assert_eq!(role.as_str(), text);
        reached.insert("a role");
    }
    if let Ok(point) = text.parse::<EntryPoint>() {
        assert_eq!(point.to_string(), text);
        reached.insert("an entry point");
    }
    if trace::is_well_formed(text) {
        let context =
            trace::span::context(text, None).expect("a well-formed traceparent has a span context");
        assert!(context.is_valid());
        assert!(text.is_ascii() && text.len() == 55);
        reached.insert("a traceparent");
    }
    reached
}

/// Checks that a value round-trips exactly, both as text and as JSON, and that it matches its published schema. A
/// string that is rejected as text must also be rejected as JSON. Returns whether the string was accepted.
fn round_trips<T>(text: &str) -> bool
where
    T: FromStr + ToString + Serialize + DeserializeOwned + JsonSchema + PartialEq + Debug,
{
    let json = Value::String(text.to_owned());
    let Ok(parsed) = text.parse::<T>() else {
        assert!(serde_json::from_value::<T>(json).is_err());
        return false;
    };
    assert_eq!(parsed.to_string(), text);
    assert_eq!(serde_json::to_value(&parsed).unwrap(), json);
    assert_eq!(serde_json::from_value::<T>(json.clone()).unwrap(), parsed);
    let schema = schemars::schema_for!(T).to_value();
    let violations = compiler::schema::validate_instance(&schema, &json).unwrap();
    assert!(
        violations.is_empty(),
        "{text:?} parses as {} but does not match its schema: {violations:?}",
        type_name::<T>()
    );
    true
}

/// Returns whether `text` can be used as a token of a NATS subject without encoding.
pub(crate) fn is_token(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_ascii_graphic() && !matches!(c, '.' | '*' | '>'))
}
