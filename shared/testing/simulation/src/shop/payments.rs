//! The plans and policies that combine features: payments, a budget, compensation and a condition.

use contracts::limit::{Limit, Window};
use serde_json::{Value, json};

use super::DEPUTY_ANNOTATIONS;
use crate::script::Bundle;

/// The daily payment budget, in minor units.
pub const BUDGET_MINOR: i64 = 70_000;
/// The step that fails until its third attempt.
pub const SHIP: &str = "ship";
/// A payment of this amount runs without approval.
const STANDING_ORDER_MINOR: i64 = 30_000;

pub fn eur(minor: i64) -> Value {
    json!({ "amount": { "minor": minor, "currency": "EUR" } })
}

pub(super) fn limit() -> Limit {
    Limit {
        of: ["shop/pay".to_owned()].into(),
        by: [].into(),
        per: Window::Day,
        autonomous: false,
        exact_keys: false,
        matching: [].into(),
        patterns: [].into(),
    }
}

/// Returns the payment policies. With deputies, every payment needs a deputy's approval, and refunds need any
/// approver's.
pub(super) fn policies(kind: Bundle) -> String {
    let budget = format!(
        r#"
@id("daily-budget")
forbid (principal, action, resource == SkillAction::"shop/pay")
unless {{ context has limits.payments.amount && context.limits.payments.amount.minor <= {BUDGET_MINOR} }};
"#
    );
    if kind == Bundle::BudgetedDeputies {
        return format!(
            r#"{budget}
@id("deputies-approve-payments")
{DEPUTY_ANNOTATIONS}
permit (principal, action == Action::"runAssisted", resource == SkillAction::"shop/pay");
"#
        );
    }
    format!(
        r#"{budget}
@id("standing-orders")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/pay")
when {{ context has amount && context.amount.minor == {STANDING_ORDER_MINOR} }};

@id("refunds-of-rollbacks")
permit (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/refund")
when {{ context has undoes }};
"#
    )
}

fn ship(salt: &str, after: &[&str]) -> Value {
    json!({
        "id": SHIP, "uses": "shop/note", "after": after, "with": { "text": format!("ship {salt}") },
        "retry": { "maxAttempts": 1 },
    })
}

fn list() -> Value {
    json!({ "id": "list", "uses": "shop/look", "forEach": ["one", "two"], "with": { "text": { "$item": "" } } })
}

/// A booking and a charge that needs approval. Both are compensated when shipping fails.
pub(super) fn saga(salt: &str) -> Vec<Value> {
    vec![
        json!({
            "id": "book", "uses": "shop/note", "with": { "text": format!("book {salt}") },
            "compensate": { "uses": "shop/change", "with": { "text": format!("cancel {salt}") } },
        }),
        json!({
            "id": "charge", "uses": "shop/pay", "needs": ["book"], "with": eur(9000), "timeoutMs": 1500,
            "compensate": { "uses": "shop/refund", "with": eur(9000), "timeoutMs": 1500 },
        }),
        list(),
        ship(salt, &["charge", "list"]),
    ]
}

/// A payment without compensation, which an operator can repeat, and a release that depends on an error rate.
pub(super) fn payout(salt: &str) -> Vec<Value> {
    vec![
        json!({ "id": "charge", "uses": "shop/pay", "with": eur(STANDING_ORDER_MINOR), "timeoutMs": 1500 }),
        list(),
        json!({ "id": "measure", "uses": "shop/measure", "with": { "text": salt } }),
        json!({
            "id": "promote", "uses": "shop/note", "with": { "text": format!("promote {salt}") },
            "when": "steps.measure.output.errors / steps.measure.output.total < 0.05",
        }),
        ship(salt, &["charge", "list", "promote"]),
    ]
}

/// Two spellings of one account. The request of every task contains both.
pub const ACCOUNT: &str = "DE89370400440532013000";
pub const ACCOUNT_GROUPED: &str = "de89-3704-0044-0532-0130-00";

pub fn invoice(account: &str) -> Vec<Value> {
    let amount = json!({ "minor": 300, "currency": "EUR" });
    vec![
        json!({ "id": "invoice", "uses": "shop/pay", "with": { "amount": amount, "account": account } }),
    ]
}
