//! Valid inputs.

use contracts::{bundle::Bundle, manifest::SkillManifest};
use domain::execution::Execution;
use harness::publisher::Publisher;
pub use harness::{publisher::signed, requests::installation};
use serde_json::{Value, json};
use testkit::http::Response;

use super::in_process::{WORKSPACE, World};

/// An ID that belongs to nothing.
pub const UNKNOWN_ID: &str = "0198f3b1-0000-7000-8000-000000000000";

const PUBLISHER: Publisher = Publisher {
    id: "acme",
    provenance: "ci:acme/orders",
};

#[expect(
    clippy::needless_pass_by_value,
    reason = "callers build each draft inline"
)]
pub fn intent(draft: Value) -> Value {
    json!({ "workspaceId": WORKSPACE, "text": "look after order 4711", "draft": draft })
}

/// Returns a draft that uses only a built-in skill and runs without approval.
pub fn echo() -> Value {
    json!({ "steps": [
        { "id": "say", "uses": "core.echo/echo", "with": { "message": "hello" } },
    ] })
}

/// Returns a draft with a refund, which requires approval.
pub fn refund() -> Value {
    json!({ "steps": [
        { "id": "refund", "uses": "acme.orders/refund", "with": {
            "order": "4711", "amount": 1250, "currency": "EUR",
        } },
    ] })
}

/// Returns a draft with a deletion. It is irreversible, so a vote must specify the plan.
pub fn deletion() -> Value {
    json!({ "steps": [
        { "id": "delete", "uses": "acme.orders/delete", "with": { "order": "4711" } },
    ] })
}

pub fn manifest(version: &str) -> SkillManifest {
    let input = json!({ "type": "object", "properties": {
        "order": { "type": "string" },
        "amount": { "type": "integer" },
        "currency": { "type": "string" },
    } });
    let action = |effect: &str, risk: &str| json!({ "input": input, "output": { "type": "object" }, "effect": effect, "risk": risk });
    let mut refund = action("money", "medium");
    refund["amount"] = json!({ "minor": "/amount", "currency": "/currency" });
    let metadata = json!({ "actions": {
        "lookup": action("read", "low"),
        "refund": refund,
        "delete": action("irreversible", "medium"),
    } });
    signed(&PUBLISHER.manifest("acme.orders", version, "orders", &metadata))
}

/// Returns the default policy bundle with one trusted publisher added.
pub fn bundle() -> Bundle {
    PUBLISHER.trusted_by(policy::defaults::default_bundle())
}

/// Returns the IDs with which to compile a submitted intent.
pub fn intent_ids(submitted: &Response) -> Value {
    json!({ "executionId": submitted.text("executionId"), "intentId": submitted.text("intentId") })
}

/// Returns `object` with these fields added or replaced.
pub fn merged(mut object: Value, fields: Value) -> Value {
    let Value::Object(fields) = fields else {
        panic!("not an object: {fields}")
    };
    object.as_object_mut().unwrap().extend(fields);
    object
}

impl World {
    /// Starts all services on an in-memory log, with a policy and a skill.
    pub async fn ready() -> Self {
        Self::new().await.equipped().await
    }

    /// Activates a policy and installs a skill.
    pub async fn equipped(self) -> Self {
        self.activate(&json!({ "bundle": bundle() })).await.ok();
        let input = installation(&manifest("1.0.0"));
        self.install(&input).await.ok();
        self
    }

    /// Waits until the plan of a submitted intent has a verdict, and returns the IDs of the execution and the plan.
    pub async fn evaluated(&self, submitted: &Response) -> Value {
        let plan = self.compile("sam", &intent_ids(submitted)).await;
        let plan = plan.text("planId");
        let execution = submitted.text("executionId");
        let has_verdict = |state: &Execution| {
            let known = state.valid_state();
            known.is_some_and(|known| known.evaluated_plan().is_some())
        };
        self.until(&execution, has_verdict).await;
        json!({ "executionId": execution, "planId": plan })
    }

    /// Like [`Self::evaluated`], for a new intent with manual start.
    pub async fn manual(&self, draft: Value, mode: &str) -> Value {
        let input = merged(intent(draft), json!({ "start": "manual", "mode": mode }));
        self.evaluated(&self.submit(&input).await).await
    }

    /// Asserts that the execution of a response has only its first event.
    pub async fn assert_only_received(&self, response: &Response) {
        let names = self.names(&response.text("executionId")).await;
        assert_eq!(names, ["intent.received"]);
    }

    /// Starts an execution whose first step requires approval. Returns its ID and the block.
    pub async fn blocked(&self, draft: Value, step: &str) -> (String, Value) {
        let execution = self.submit(&intent(draft)).await.text("executionId");
        let step = step.parse().unwrap();
        let state = self
            .until(&execution, |state| {
                let steps = state.valid_state().and_then(|known| known.steps());
                steps.is_some_and(|steps| steps[&step].open_block().is_some())
            })
            .await;
        let steps = state.valid_state().unwrap().steps().unwrap();
        let opened = &steps[&step].block.as_ref().unwrap().opened;
        let block = json!({
            "blockId": opened.block_id,
            "planHash": opened.plan_hash,
            "inputsDigest": opened.inputs_digest,
        });
        (execution, block)
    }
}
