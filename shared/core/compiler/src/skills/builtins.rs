//! The built-in skills, and parsers for their inputs.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    canonical::{self, Digest},
    ids::{Pin, SkillKey},
    time::{Timestamp, parse_date_or_timestamp},
    wording::quote_value,
};
use serde_json::{Value, json};

use super::{Builtin, EntryPoint, InstalledSkill};

/// The maximum duration of a `core.wait` or `core.signal` step: 30 days.
pub const WAIT_MS_MAX: u64 = 30 * 24 * 60 * 60 * 1000;

/// The maximum duration of a `core.date` step: 366 days.
pub const DATE_MS_MAX: u64 = 366 * 24 * 60 * 60 * 1000;

pub const DATE_SKILL: &str = "core.date";
pub const FAIL_SKILL: &str = "core.fail";

/// Reads the end of a `core.date` from its inputs.
pub fn wait_until(inputs: &Value) -> Result<Timestamp, String> {
    let text = inputs
        .get("until")
        .and_then(Value::as_str)
        .unwrap_or_default();
    parse_date_or_timestamp(text).ok_or_else(|| {
        format!("invalid time {}: use a date such as 2027-01-31, or a timestamp with an offset such as 2027-01-31T09:00:00+01:00", quote_value(text))
    })
}

/// Reads the duration of a `core.wait` from its inputs. Accepts `1000.0` as well as `1000`, because both have the
/// same canonical form in a plan.
pub fn wait_ms(inputs: &Value) -> Option<u64> {
    let canonical = canonical::Version::SafeIntegers
        .to_bytes(inputs.get("ms")?)
        .ok()?;
    std::str::from_utf8(&canonical).ok()?.parse().ok()
}

/// Reads the timeout of a `core.signal` from its inputs. Defaults to the maximum.
pub fn signal_ms(inputs: &Value) -> u64 {
    let within = inputs.get("withinMs");
    let ms = within.and_then(|ms| wait_ms(&json!({ "ms": ms })));
    ms.unwrap_or(WAIT_MS_MAX)
}

/// Returns the built-in skills. They need no installation or trusted publisher.
pub fn builtins() -> BTreeMap<SkillKey, Arc<InstalledSkill>> {
    let echo = json!({ "actions": { "echo": {
        "description": "answers with its input",
        "input": { "type": "object" },
        "output": { "type": "object" },
        "effect": "read",
        "risk": "low",
    }}});
    let wait = json!({ "actions": { "wait": {
        "description": "completes after a time",
        "input": {
            "type": "object",
            "properties": { "ms": { "type": "integer", "minimum": 0, "maximum": WAIT_MS_MAX } },
            "required": ["ms"],
            "additionalProperties": false,
        },
        "output": {
            "type": "object",
            "properties": { "waitedMs": { "type": "integer" } },
            "required": ["waitedMs"],
        },
        "effect": "read",
        "risk": "low",
    }}});
    let signal = json!({ "actions": { "wait": {
        "description": "completes with a message from outside, also if that came before",
        "input": {
            "type": "object",
            "properties": {
                "name": { "type": "string", "pattern": "^[A-Za-z0-9._-]{1,64}$" },
                "withinMs": { "type": "integer", "minimum": 1, "maximum": WAIT_MS_MAX },
            },
            "required": ["name"],
            "additionalProperties": false,
        },
        "output": { "type": "object", "properties": { "data": {} }, "required": ["data"] },
        "effect": "read",
        "risk": "low",
    }}});
    let date = json!({ "actions": { "wait": {
        "description": "Waits until a date in UTC or an RFC 3339 timestamp",
        "input": {
            "type": "object",
            "properties": { "until": { "type": "string", "maxLength": 64 } },
            "required": ["until"],
            "additionalProperties": false,
        },
        "output": wait.pointer("/actions/wait/output"),
        "effect": "read",
        "risk": "low",
    }}});
    let fail = json!({ "actions": { "fail": {
        "description": "Fails the run with a message, which starts the rollback",
        "input": {
            "type": "object",
            "properties": { "message": { "type": "string" } },
            "required": ["message"],
            "additionalProperties": false,
        },
        "output": { "type": "object", "additionalProperties": false },
        "effect": "read",
        "risk": "low",
    }}});
    [
        (DATE_SKILL, Builtin::Date, date),
        (FAIL_SKILL, Builtin::Fail, fail),
        ("core.echo", Builtin::Echo, echo),
        ("core.signal", Builtin::Signal, signal),
        ("core.wait", Builtin::Wait, wait),
    ]
    .into_iter()
    .filter_map(|(key, builtin, metadata)| {
        let digest = Digest::of_json(&json!({ "builtin": key, "metadata": metadata })).ok()?;
        let skill = InstalledSkill {
            pin: Pin {
                key: key.parse().ok()?,
                version: "1.0.0".parse().ok()?,
                digest,
            },
            entry_point: EntryPoint::Builtin(builtin),
            publisher: "core".to_owned(),
            provenance: "builtin".to_owned(),
            signature: None,
            metadata: serde_json::from_value(metadata).ok()?,
            enabled: true,
            installed_at: None,
            sequence: 0,
        };
        Some((skill.pin.key.clone(), Arc::new(skill)))
    })
    .collect()
}
