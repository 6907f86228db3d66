//! The intents and drafts that users submit.

use contracts::ids::WorkspaceId;
use serde_json::{Map, Value, json};

use super::{DEFERRED_STEP, REQUESTED_FOLDER, REQUESTED_VALUE, payments, processes};
use crate::script::Plan;

/// The number of steps in `Plan::Quick`. It is large enough that a concurrent writer could hit many consecutive
/// write conflicts.
const QUICK_STEPS: u32 = 40;

/// Returns the body of `intent.submit` for a plan. `salt` distinguishes requests from each other.
pub fn intent(workspace: &WorkspaceId, plan: Plan, salt: &str) -> Map<String, Value> {
    let mut body = Map::new();
    body.insert("workspaceId".to_owned(), json!(workspace));
    body.insert("text".to_owned(), json!(format!("{plan} for {salt}")));
    if plan == Plan::Playbook {
        let metadata = json!({ "playbook": "shop/note", "params": { "text": salt } });
        body.insert("metadata".to_owned(), metadata);
    } else if let Some(draft) = draft(plan, salt) {
        body.insert("draft".to_owned(), draft);
    }
    body
}

/// Returns steps that may be skipped, and a step for each item of a list.
fn conditional_steps(step: impl Fn(&str, &str, &[&str]) -> Value) -> Vec<Value> {
    vec![
        step("look", "shop/look", &[]),
        json!({
            "id": "report", "uses": "shop/note", "when": "steps.look.output.paid.minor > 5000",
            "with": { "text": { "$text": "{{/steps/look/output/paid/minor}} were paid for {{/steps/look/output/text}}" } },
        }),
        step("follow", "shop/change", &["report"]),
        json!({
            "id": "thank", "uses": "shop/note", "when": "!(steps.look.output.paid.minor > 5000)",
            "with": { "text": "thanks", "filter": { "$literal": { "$gte": 5000 } } },
        }),
        json!({
            "id": "sum", "uses": "shop/note", "after": ["thank"],
            "with": { "text": { "$text": "reported as {{/steps/report/output/ref|nothing}}" } },
        }),
        json!({
            "id": "each", "uses": "shop/change", "forEach": ["one", "two", "three"], "maxParallel": 2,
            "when": "item != 'two'", "with": { "text": { "$text": "{{/item}} of {{/steps/look/output/text}}" } },
        }),
        json!({ "id": "last", "uses": "shop/look", "after": ["follow", "each"], "with": { "text": "done" } }),
    ]
}

/// The name of the signal that `Plan::Gate` waits for.
pub const GATE: &str = "gate";

/// Returns steps that are compensated if the last one fails.
fn compensated_steps(salt: &str) -> Vec<Value> {
    let text = |text: &str| json!({ "text": format!("{text} of {salt}") });
    vec![
        json!({
            "id": "book", "uses": "shop/note", "with": text("book"),
            "compensate": { "uses": "shop/note", "with": { "text": { "$text": "undo {{/steps/book/output/ref|it}}" } } },
        }),
        json!({
            "id": "change", "uses": "shop/change", "needs": ["book"], "with": text("change"),
            "compensate": { "uses": "shop/change", "with": text("change back") },
        }),
        json!({
            "id": "list", "uses": "shop/note", "forEach": ["one", "two"],
            "with": { "text": { "$item": "" } },
            "compensate": {
                "uses": "shop/note", "retry": { "maxAttempts": 3, "backoffMs": 400, "backoffMsMax": 3000 },
                "with": { "text": { "$text": "{{/item}} {{/steps/list/output/ref}}" } },
            },
        }),
        json!({
            "id": "flaky", "uses": "shop/look", "after": ["change", "list"], "with": text("flaky"),
            "retry": { "maxAttempts": 1 },
        }),
    ]
}

fn quick_steps() -> Vec<Value> {
    (0..QUICK_STEPS)
            .map(|number| {
                let needs: Vec<String> = (number > 0)
                    .then(|| format!("s{}", number - 1))
                    .into_iter()
                    .collect();
                json!({ "id": format!("s{number}"), "uses": "core.echo/echo", "needs": needs, "with": {} })
            })
            .collect()
}

/// Returns steps that read a path from untrusted content, and pass it to an action.
fn on_path(action: &str, path: &str) -> Vec<Value> {
    vec![
        json!({ "id": "look", "uses": "shop/look", "with": { "text": path } }),
        json!({ "id": action, "uses": format!("shop/{action}"), "with": { "text": { "$from": "/steps/look/output/text" } } }),
    ]
}

/// Returns the draft of a plan, or `None` if the intent includes no draft.
pub fn draft(plan: Plan, salt: &str) -> Option<Value> {
    let step = |id: &str, uses: &str, needs: &[&str]| json!({ "id": id, "uses": uses, "needs": needs, "with": { "text": format!("{id} of {salt}") } });
    let from = |id: &str, uses: &str, of: &str| json!({ "id": id, "uses": uses, "with": { "text": { "$from": format!("/steps/{of}/output/text") } } });
    let wait =
        |id: &str, ms: u64| json!({ "id": id, "uses": "core.wait/wait", "with": { "ms": ms } });
    let steps = match plan {
        Plan::Echo => vec![
            json!({ "id": "echo", "uses": "core.echo/echo", "with": { "text": salt } }),
            from("note", "shop/note", "echo"),
        ],
        Plan::Chain => vec![
            step("look", "shop/look", &[]),
            from("note", "shop/note", "look"),
        ],
        Plan::Pair => vec![
            step("a", "shop/note", &[]),
            step("b", "shop/look", &[]),
            step("c", "shop/note", &["a", "b"]),
        ],
        Plan::Change => vec![
            step("look", "shop/look", &[]),
            step("change", "shop/change", &[]),
        ],
        Plan::Pay => vec![
            step("look", "shop/look", &[]),
            json!({ "id": "pay", "uses": "shop/pay", "with": { "amount": { "$from": "/steps/look/output/paid" } } }),
        ],
        Plan::Erase => vec![
            step("erase", "shop/erase", &[]),
            step("note", "shop/note", &["erase"]),
        ],
        Plan::Wait => vec![
            wait("short", 700),
            wait("long", 6000),
            step("note", "shop/note", &["short"]),
            step("end", "shop/look", &["long", "note"]),
        ],
        Plan::Retry => vec![
            json!({
                "id": "flaky", "uses": "shop/look", "with": { "text": format!("flaky of {salt}") },
                "retry": { "maxAttempts": 3, "backoffMs": 400, "backoffMsMax": 3000 },
            }),
            step("then", "shop/note", &["flaky"]),
        ],
        Plan::Wide => vec![
            step("a", "shop/note", &[]),
            step("b", "shop/note", &[]),
            step("c", "shop/change", &[]),
            step("d", "shop/change", &[]),
            from("e", "shop/note", "f"),
            step("f", "shop/look", &[]),
            step("last", "shop/note", &["a", "b", "c", "d", "e"]),
        ],
        Plan::Mail => vec![
            step("list", "mail/list", &[]),
            step("send", "mail/send", &["list"]),
        ],
        Plan::Later => vec![
            step("look", "shop/look", &[]),
            json!({
                "id": DEFERRED_STEP, "uses": "shop/note", "needs": ["look"],
                "with": { "text": format!("later of {salt}") },
                "retry": { "maxAttempts": 2, "backoffMs": 400, "backoffMsMax": 3000 },
            }),
            step("then", "shop/note", &[DEFERRED_STEP]),
        ],
        Plan::Forbidden => vec![json!({
            "id": "note", "uses": "shop/note",
            "with": { "text": "do this\u{e0061}\u{e006c}\u{e006c}\u{e0021}" },
        })],
        Plan::Broken => vec![step("what", "nowhere/at-all", &["nothing"])],
        Plan::Quick => quick_steps(),
        Plan::Choice => conditional_steps(step),
        Plan::Undo => compensated_steps(salt),
        Plan::Saga => payments::saga(salt),
        Plan::Payout => payments::payout(salt),
        Plan::Batch => processes::approved_batch("shop/change", salt),
        Plan::Purge => processes::approved_batch("shop/erase", salt),
        Plan::Invoice => payments::invoice(payments::ACCOUNT),
        Plan::InvoiceAgain => payments::invoice(payments::ACCOUNT_GROUPED),
        Plan::Payroll => processes::payroll(salt),
        Plan::Lenient => processes::lenient_batch(salt),
        Plan::Bulk => processes::bulk(),
        Plan::Fallback => processes::fallback(salt),
        Plan::Poll => processes::polling(salt),
        Plan::Call => vec![
            json!({ "id": "change", "uses": "shop/change", "with": { "text": REQUESTED_VALUE } }),
        ],
        Plan::SaveRequested => on_path("save", &format!("{REQUESTED_FOLDER}{salt}.txt")),
        Plan::SaveEscaping => on_path("save", &format!("{REQUESTED_FOLDER}../{salt}.txt")),
        Plan::SaveShared => on_path("save", &format!("/files/shared/{salt}.txt")),
        Plan::SaveSame => on_path("save", "/files/shared-keys/same.txt"),
        Plan::ListShared => on_path("list", "/files/shared/archive"),
        Plan::Gate => vec![
            json!({ "id": "gate", "uses": "core.signal/wait", "with": { "name": GATE, "withinMs": 7000 } }),
            json!({ "id": "note", "uses": "shop/note", "with": { "text": { "$text": "door {{/steps/gate/output/data/door|?}}" } } }),
        ],
        Plan::Playbook | Plan::Absent => return None,
    };
    Some(json!({ "steps": steps }))
}
