//! Fixtures for the test world: a bundle that trusts one publisher, and that publisher's skill.

use contracts::{
    bundle::{Bundle, Trust},
    manifest::SkillManifest,
};
use harness::publisher::{self, Publisher};
use serde_json::{Value, json};
use skills::signature::{Validity, sign};

const PUBLISHER: Publisher = Publisher {
    id: "acme",
    provenance: "ci:acme/orders",
};

/// Returns the default bundle, extended to trust the publisher `acme`.
pub fn bundle() -> Bundle {
    PUBLISHER.trusted_by(Bundle {
        trust: Trust::default(),
        ..policy::defaults::default_bundle()
    })
}

/// Returns [`bundle`] with a different threshold for large amounts.
pub fn with_large_amount(minor: i64) -> Bundle {
    let (mut bundle, name) = (bundle(), "large_amount_minor".to_owned());
    bundle.thresholds.insert(name, minor);
    bundle
}

/// Returns [`bundle`] with some top-level fields replaced.
pub fn bundle_with(fields: &Value) -> Bundle {
    let mut document = serde_json::to_value(bundle()).unwrap();
    for (name, value) in fields.as_object().unwrap() {
        document[name] = value.clone();
    }
    serde_json::from_value(document).unwrap()
}

pub fn manifest(version: &str) -> SkillManifest {
    let order = json!({ "type": "object", "properties": { "orderId": { "type": "string" } }, "required": ["orderId"] });
    let money = json!({ "type": "object", "properties": { "minor": { "type": "integer" }, "currency": { "type": "string" } }, "required": ["minor", "currency"] });
    let order_with = |amount: &str| {
        json!({
            "type": "object",
            "properties": { "orderId": { "type": "string" }, amount: money },
            "required": ["orderId", amount],
        })
    };
    let (found, refund) = (order_with("paid"), order_with("amount"));
    let refunded = json!({ "type": "object", "properties": { "refundId": { "type": "string" } }, "required": ["refundId"] });
    signed(&json!({
        "key": "orders",
        "version": version,
        "metadata": {
            "actions": {
                "lookup": { "input": order, "output": found, "effect": "read", "risk": "low", "timeoutMs": 5000 },
                "refund": {
                    "input": refund, "output": refunded, "effect": "money", "risk": "medium",
                    "amount": { "minor": "/amount/minor", "currency": "/amount/currency" },
                    "retry": { "maxAttempts": 2 }, "timeoutMs": 5000,
                },
            },
            "playbooks": {
                "refund": {
                    "phrases": ["refund order"],
                    "params": { "type": "object", "properties": { "orderId": { "type": "string" } }, "required": ["orderId"] },
                    "draft": { "steps": [
                        { "id": "lookup", "uses": "orders/lookup", "with": { "orderId": { "$param": "/orderId" } } },
                        { "id": "refund", "uses": "orders/refund", "with": {
                            "orderId": { "$from": "/steps/lookup/output/orderId" },
                            "amount": { "$from": "/steps/lookup/output/paid" },
                        } },
                    ] },
                },
            },
        },
    }))
}

/// Returns the signed manifest of a skill published by `acme`.
pub fn signed(skill: &Value) -> SkillManifest {
    let key = skill["key"].as_str().unwrap();
    let version = skill["version"].as_str().unwrap();
    let manifest = PUBLISHER.manifest(key, version, key, &skill["metadata"]);
    let validity = Validity {
        issued_at: Some("2026-05-01T00:00:00Z".parse().unwrap()),
        expires_at: Some("2031-05-01T00:00:00Z".parse().unwrap()),
    };
    sign(&manifest, &publisher::key(), validity).unwrap()
}
