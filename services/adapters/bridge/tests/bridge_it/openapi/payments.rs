//! The proposed effects and amounts of payments and deletions.

use contracts::manifest::{DeclaredRisk, Effect};
use serde_json::{Value, json};

use super::{
    action, described, document,
    proposals::{object, posting},
};

fn typed(kind: &str) -> Value {
    json!({ "type": kind })
}

fn list(items: &Value) -> Value {
    json!({ "type": "array", "items": items })
}

fn money() -> Value {
    object(&json!({ "value": typed("string"), "currency_code": typed("string") }))
}

#[track_caller]
fn check_amount(document: &Value, expected: &Value) {
    let described = described(document);
    let run = action(&described, "run");
    assert_eq!(run.effect, Effect::Money);
    assert!(run.labels.contains("open-world"));
    assert_eq!(json!(run.amount), *expected);
}

#[test]
fn a_single_amount_is_located() {
    let fields = json!({ "amount": typed("integer"), "currency": typed("string"), "order_id": typed("integer") });
    check_amount(
        &posting("/charges", &fields),
        &json!({ "minor": "/body/amount", "currency": "/body/currency" }),
    );
    check_amount(
        &posting("/capture", &json!({ "amount": money() })),
        &json!({ "decimal": "/body/amount/value", "currency": "/body/amount/currency_code" }),
    );
}

#[test]
fn a_tip_is_added_and_any_other_possible_money_is_listed() {
    let fields = json!({
        "amount_money": money(), "tip_money": money(), "app_fee_money": money(),
        "tip_percent": typed("number"), "pourboire": typed("integer"), "tax_code": typed("string"),
        "details": object(&json!({ "splits": list(&object(&json!({ "amount": typed("string") }))) })),
        "by_country": { "additionalProperties": object(&json!({ "price": typed("string") })) },
    });
    let expected = json!({
        "decimal": "/body/amount_money/value", "currency": "/body/amount_money/currency_code",
        "plus": [{ "decimal": "/body/tip_money/value", "currency": "/body/tip_money/currency_code" }],
        "unknownIf": ["amount", "app_fee_money", "pourboire", "price", "tip_percent"],
    });
    check_amount(&posting("/payments", &fields), &expected);
}

#[test]
fn the_items_of_an_array_are_preferred_to_a_total_that_the_server_computes() {
    let payments = list(&object(&json!({ "Amount": typed("number") })));
    let batch = object(&json!({ "TotalAmount": typed("number"), "Payments": payments }));
    let expected = json!({
        "decimal": "/body/Batch/*/Payments/*/Amount", "defaultCurrency": "XXX", "unknownIf": ["TotalAmount"],
    });
    check_amount(
        &posting("/payments", &json!({ "Batch": list(&batch) })),
        &expected,
    );
}

#[test]
fn money_is_found_at_any_depth_of_a_recursive_schema() {
    let this = json!({ "$ref": "#/components/schemas/Payment" });
    let mut document = super::with_body("application/json", &json!({ "schema": this }));
    let payment =
        object(&json!({ "amount": typed("integer"), "currency": typed("string"), "next": this }));
    document["components"] = json!({ "schemas": { "Payment": payment } });
    let expected =
        json!({ "minor": "/body/amount", "currency": "/body/currency", "unknownIf": ["amount"] });
    check_amount(&document, &expected);
}

#[test]
fn a_field_that_may_not_be_what_the_call_moves_is_no_amount() {
    for fields in [
        json!({ "fee": money() }),
        json!({ "mandate": object(&json!({ "amount": money() })) }),
        json!({ "amount": { "type": "integer", "readOnly": true } }),
    ] {
        check_amount(&posting("/charges", &fields), &Value::Null);
    }
}

#[test]
fn a_price_or_a_count_is_no_payment() {
    for (path, fields) in [
        (
            "/prices",
            json!({ "amount": typed("integer"), "currency": typed("string") }),
        ),
        ("/stock", json!({ "amount": typed("integer") })),
    ] {
        assert_eq!(
            action(&described(&posting(path, &fields)), "run").effect,
            Effect::External,
            "{path}"
        );
    }
}

#[test]
fn verbs_and_summaries_determine_the_effect() {
    for (path, summary, effect) in [
        ("/refunds", "", Effect::Money),
        ("/debit_reversals", "", Effect::Money),
        ("/transactions/capture", "", Effect::Money),
        ("/a", "Refund or cancel an order", Effect::Money),
        (
            "/a",
            "<p>Request a grant payout. It takes a day.</p>",
            Effect::Money,
        ),
        ("/a", "Reverses a payment by its key", Effect::Money),
        ("/a", "Create a payment token", Effect::External),
        ("/a", "Creates a note for a payment", Effect::External),
        ("/customers/bulk-delete", "", Effect::Irreversible),
        (
            "/a",
            "Permanently deletes the records",
            Effect::Irreversible,
        ),
        ("/a", "Remove all members", Effect::Irreversible),
        ("/a", "Remove a label", Effect::External),
        ("/delete-jobs/search", "", Effect::External),
    ] {
        let described = described(&document("post", path, json!({ "summary": summary })));
        let run = action(&described, "run");
        assert_eq!(run.effect, effect, "{path} {summary}");
        assert_eq!(
            run.risk == DeclaredRisk::High,
            effect == Effect::Irreversible
        );
    }
}

#[test]
fn a_currency_that_the_amount_field_states_is_the_default() {
    let number = |keyword: &str, text: &str| json!({ "type": "number", keyword: text });
    let whole = |text: &str| json!({ "type": "integer", "description": text });
    for (name, field, unit, currency) in [
        (
            "amount",
            number("description", "Amount in EUR, e.g. 12.50"),
            "decimal",
            "EUR",
        ),
        ("amount", number("title", "Amount (CHF)"), "decimal", "CHF"),
        ("amount_usd", typed("number"), "decimal", "USD"),
        ("amountInGbp", typed("string"), "decimal", "GBP"),
        ("amount_usd_cents", typed("integer"), "minor", "USD"),
        ("amount", whole("Amount in EUR"), "decimal", "EUR"),
        (
            "amount",
            whole("In the smallest unit of EUR"),
            "minor",
            "EUR",
        ),
        (
            "amount",
            number("description", "In EUR or USD"),
            "decimal",
            "XXX",
        ),
        (
            "amount",
            number("description", "In the account's currency, e.g. USD"),
            "decimal",
            "XXX",
        ),
        (
            "amount",
            number("description", "Try to pay ALL of it"),
            "decimal",
            "XXX",
        ),
    ] {
        check_amount(
            &posting("/payments", &json!({ name: field })),
            &json!({ unit: format!("/body/{name}"), "defaultCurrency": currency }),
        );
    }
    check_amount(
        &posting(
            "/payments",
            &json!({ "amount_usd": typed("number"), "currency": typed("string") }),
        ),
        &json!({ "decimal": "/body/amount_usd", "defaultCurrency": "USD" }),
    );
}
