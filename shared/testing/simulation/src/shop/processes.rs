//! The plans that use batches and control flow, and the outputs that drive them.

use serde_json::{Value, json};

use super::REQUESTED_VALUE;
use crate::rng::SeededRng;

/// The step whose output contains a list.
pub const DUE: &str = "due";
/// The ID prefix of the steps that poll.
pub const POLL: &str = "poll";
/// The `text` of the output that every polling step waits for.
pub const READY: &str = "ready";
/// The ID prefix of the steps that often fail, even with reliable workers.
pub const RISKY: &str = "risky";
/// The ID of the long batch. Its items rarely fail, so that it usually completes.
pub const BULK: &str = "bulk";

const MAX_ITEMS: u64 = 5;
/// More than the 20 completed items that the executor keeps as steps of the run.
const BULK_ITEMS: u32 = 24;

/// Returns the output of [`DUE`]. The list is occasionally empty or too long, and may repeat a value.
pub fn due_output(rng: &mut SeededRng) -> Value {
    let length = match rng.below(25) {
        0 => 0,
        1 => MAX_ITEMS + 1,
        _ => rng.between(3, MAX_ITEMS),
    };
    let row = |index| {
        let text = format!("row {index} of list {}", rng.below(100));
        json!({
            "text": if rng.percent(30) { REQUESTED_VALUE } else { &text },
            "amount": { "minor": rng.pick(&[400, 9000, 9000, 30_000]), "currency": "EUR" },
            "wanted": rng.percent(85),
        })
    };
    let rows: Vec<_> = (0..length).map(row).collect();
    json!({ "errors": rng.below(2), "total": length, "rows": rows })
}

fn step(id: &str, uses: &str, salt: &str) -> Value {
    json!({ "id": id, "uses": uses, "with": { "text": format!("{id} of {salt}") } })
}

fn poll() -> Value {
    json!({ "until": format!("output.text == '{READY}'"), "intervalMs": 900, "maxPolls": 3 })
}

/// A batch that requires approval, selects its items and tolerates one failure. A failed run can be retried.
pub(super) fn approved_batch(uses: &str, salt: &str) -> Vec<Value> {
    vec![
        step(DUE, "shop/measure", salt),
        json!({
            "id": RISKY, "uses": uses, "forEach": { "$from": "/steps/due/output/rows" }, "when": "item.wanted",
            "maxItems": MAX_ITEMS, "maxParallel": 2, "maxFailures": 1, "with": { "text": { "$item": "/text" } },
        }),
        json!({ "id": "sum", "uses": "core.echo/echo", "with": { "all": { "$from": "/steps/risky/output" } } }),
    ]
}

/// A batch of payments, which are refunded if one fails or the list reports an error.
pub(super) fn payroll(salt: &str) -> Vec<Value> {
    let with = json!({ "amount": { "$item": "/amount" } });
    vec![
        step(DUE, "shop/measure", salt),
        json!({
            "id": "wage", "uses": "shop/pay", "forEach": { "$from": "/steps/due/output/rows" },
            "maxItems": MAX_ITEMS, "maxParallel": 2, "with": with, "timeoutMs": 1500,
            "compensate": { "uses": "shop/refund", "with": with, "timeoutMs": 1500 },
        }),
        json!({
            "id": "veto", "uses": "core.fail/fail", "after": ["wage"], "when": "steps.due.output.errors > 0",
            "with": { "message": "the list has errors" },
        }),
    ]
}

/// A batch that normally needs no approval, and whose failure the run survives.
pub(super) fn lenient_batch(salt: &str) -> Vec<Value> {
    let items: Vec<_> = (0..4).map(|index| format!("{index} of {salt}")).collect();
    vec![
        json!({
            "id": RISKY, "uses": "shop/note", "forEach": items, "maxItems": MAX_ITEMS, "maxParallel": 2,
            "maxFailures": 2, "onFailure": "continue", "with": { "text": { "$item": "" } },
            "retry": { "maxAttempts": 2, "backoffMs": 400, "backoffMsMax": 3000 },
        }),
        json!({
            "id": "riskywarning", "uses": "shop/note", "when": "steps.risky.status == 'failed'",
            "with": { "text": { "$from": "/steps/risky/status" } },
        }),
        json!({ "id": "sum", "uses": "core.echo/echo", "with": { "all": { "$from": "/steps/risky/output" } } }),
    ]
}

/// A long batch that is always rolled back.
pub(super) fn bulk() -> Vec<Value> {
    let items: Vec<_> = (0..BULK_ITEMS).map(|it| format!("row {it}")).collect();
    vec![
        json!({
            "id": BULK, "uses": "shop/note", "forEach": items, "maxItems": BULK_ITEMS, "maxParallel": 4,
            "maxFailures": 2, "with": { "text": { "$item": "" } },
            "compensate": { "uses": "shop/note", "with": { "text": { "$from": "/steps/bulk/output/ref" } } },
        }),
        json!({ "id": "veto", "uses": "core.fail/fail", "after": [BULK], "with": { "message": "roll back" } }),
    ]
}

/// A write with a fallback, and a join of both. The run fails deliberately if a read has failed.
pub(super) fn fallback(salt: &str) -> Vec<Value> {
    vec![
        json!({ "id": RISKY, "uses": "shop/note", "onFailure": "continue", "with": { "text": salt } }),
        json!({
            "id": "riskybackup", "uses": "shop/change", "onFailure": "continue", "when": "steps.risky.status == 'failed'",
            "with": { "text": { "$from": "/steps/risky/error/code" } },
            "compensate": { "uses": "shop/note", "with": { "text": format!("restore {salt}") } },
        }),
        json!({
            "id": "riskyread", "uses": "shop/look", "onFailure": "continue", "timeoutMs": 1500, "retry": { "maxAttempts": 1 },
            "with": { "text": { "$first": [{ "$from": "/steps/risky/output/ref" }, { "$from": "/steps/riskybackup/output/ref" }] } },
        }),
        json!({
            "id": "veto", "uses": "core.fail/fail", "when": "steps.riskyread.status == 'failed'",
            "with": { "message": { "$from": "/steps/riskyread/error/code" } },
        }),
    ]
}

/// A step and a batch that poll, and a wait until the ninth second of the simulation.
pub(super) fn polling(salt: &str) -> Vec<Value> {
    vec![
        json!({
            "id": POLL, "uses": "shop/look", "with": { "text": salt }, "poll": poll(), "timeoutMs": 20_000,
            "retry": { "maxAttempts": 2, "backoffMs": 400, "backoffMsMax": 3000 },
        }),
        json!({
            "id": "polls", "uses": "shop/look", "forEach": ["one", "two"], "maxItems": 2, "maxParallel": 1,
            "onFailure": "continue", "with": { "text": { "$item": "" } }, "poll": poll(), "timeoutMs": 1500,
        }),
        json!({ "id": "until", "uses": "core.date/wait", "with": { "until": "2026-03-02T08:00:09Z" } }),
        json!({
            "id": "then", "uses": "shop/note", "after": ["polls", "until"],
            "with": { "text": { "$from": "/steps/poll/output/text" } },
        }),
    ]
}
