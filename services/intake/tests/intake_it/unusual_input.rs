//! Inputs that are almost valid.

use serde_json::{Value, json};

use super::{
    cases::{UNKNOWN_ID, bundle, echo, installation, intent, manifest},
    in_process::World,
};

/// A deterministic pseudo-random number generator.
struct Numbers(u64);

impl Numbers {
    fn below(&mut self, end: usize) -> usize {
        let Self(state) = self;
        *state ^= *state << 13;
        *state ^= *state >> 7;
        *state ^= *state << 17;
        usize::try_from(*state >> 11).unwrap() % end
    }
}

/// Collects the JSON pointers of a value and everything nested in it.
fn pointers(value: &Value, at: &str, found: &mut Vec<String>) {
    found.push(at.to_owned());
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                pointers(field, &contracts::pointer::join(at, name), found);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                pointers(item, &format!("{at}/{index}"), found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Replaces one location at a time with an unexpected value.
#[tokio::test]
async fn mutated_input_never_causes_a_server_error() {
    let world = World::alone().await;
    let id = UNKNOWN_ID;
    let vote = |who: &str| json!({ "executionId": id, "stepId": "a", who: "ada", "reason": "x" });
    let mut playbook = intent(echo());
    playbook["metadata"] = json!({ "playbook": "acme.orders/refund", "params": { "a": [1] } });
    playbook["deadlineAt"] = json!("2099-01-01T00:00:00Z");
    let valid = [
        ("sam", "intent.submit", playbook),
        (
            "llm",
            "plan.compile",
            json!({ "executionId": id, "intentId": id, "draft": echo() }),
        ),
        (
            "sam",
            "plan.verify",
            json!({ "executionId": id, "planId": id, "policyVersion": "0" }),
        ),
        (
            "sam",
            "execution.start",
            json!({ "executionId": id, "planId": id, "mode": "assist" }),
        ),
        ("ada", "execution.approve", vote("approvedBy")),
        ("ada", "execution.reject", vote("rejectedBy")),
        ("sam", "skill.install", installation(&manifest("1.0.0"))),
        ("sam", "policy.activate", json!({ "bundle": bundle() })),
    ];
    let odd = [
        json!(null),
        json!(true),
        json!(-1),
        json!(0.5),
        json!(1e308),
        json!(u64::MAX),
        json!(i64::MIN),
        json!(9_007_199_254_740_993_u64),
        json!(""),
        json!("\u{0}\u{202e}\u{10ffff}\r\n"),
        json!("x".repeat(5000)),
        json!([]),
        json!({}),
        json!({ "": { "$ref": "#" }, "$serde_json::private::Number": "1" }),
        json!([[[[{}]]]]),
        json!("+262143-12-31T23:59:59Z"),
        json!("0000-01-01T00:00:00Z"),
    ];
    let mut numbers = Numbers(0x9e37_79b9_7f4a_7c15);
    for _ in 0..500 {
        let (who, operation, input) = &valid[numbers.below(valid.len())];
        let mut found = Vec::new();
        pointers(input, "", &mut found);
        let mut input = input.clone();
        let pointer = &found[1 + numbers.below(found.len() - 1)];
        *input.pointer_mut(pointer).unwrap() = odd[numbers.below(odd.len())].clone();
        let response = world.call(who, operation, &input).await;
        let expected = response.status < 500 || response.body["code"] == "OUTCOME_PENDING";
        assert!(expected, "{operation} {pointer} {input:#}: {response:#?}");
    }
}
