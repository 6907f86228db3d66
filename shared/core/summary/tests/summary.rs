//! Templates and titles. The simulation checks outcomes, and the crate `system` checks what each view shows.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use contracts::{
    facts::Amount,
    manifest::ActionDefinition,
    operations::summary::{PartKind, Sentence, SentencePart},
    template::Template,
    wording::NO_CURRENCY,
};
use masking::Secrets;
use serde_json::{Value, json};
use summary::{
    proposal,
    title::{Call, Draft, without_values},
};

/// Returns an action whose inputs are strings. `more` replaces its other fields.
fn action(inputs: &str, more: &Value) -> ActionDefinition {
    let properties = inputs
        .split(' ')
        .map(|it| (it, json!({ "type": "string" })));
    let properties: Value = properties.collect();
    let mut action = json!({
        "input": { "type": "object", "properties": properties }, "output": {}, "effect": "write", "risk": "low",
    });
    let fields = more.as_object().unwrap().clone();
    action.as_object_mut().unwrap().extend(fields);
    serde_json::from_value(action).unwrap()
}

fn payment() -> Value {
    json!({ "effect": "money", "amount": { "minor": "/amountMinor", "currency": "/currency" } })
}

fn title(definition: &ActionDefinition, inputs: &Value, minor: Option<i64>) -> Sentence {
    let mut secrets = Secrets::default();
    secrets.add_marked(&definition.input, inputs);
    let call = Call {
        skill: &"acme.bank".parse().unwrap(),
        action: &"refund".parse().unwrap(),
        definition: Some(definition),
        inputs: Some(inputs),
    };
    let amount = minor.map(|minor| Amount {
        minor,
        currency: "EUR".to_owned(),
    });
    Draft::of(call, &secrets).finish(amount.as_ref())
}

#[test]
fn the_default_names_the_target_and_never_free_text() {
    let plain = json!({});
    let read = json!({ "effect": "read" });
    let cases = [
        (
            "refund_customer",
            "iban",
            payment(),
            "Refund customer {amount} to {iban}",
        ),
        (
            "Send a payment from the company account",
            "to",
            payment(),
            "Send payment of {amount} to {to}",
        ),
        (
            "refund",
            "account amountMinor currency reason",
            payment(),
            "Refund {amount} to {account}",
        ),
        (
            "refund",
            "orderId amountMinor currency",
            payment(),
            "Refund {amount} for order {orderId}",
        ),
        (
            "createPayout",
            "from_account to_account memo",
            payment(),
            "Create payout of {amount} to {to_account}",
        ),
        (
            "write_file",
            "content path",
            plain.clone(),
            "Write file {path}",
        ),
        (
            "move_file",
            "source destination",
            plain.clone(),
            "Move file {source} to {destination}",
        ),
        (
            "send_email",
            "bcc body subject to",
            plain.clone(),
            "Send email to {to}",
        ),
        (
            "shell",
            "command description",
            plain.clone(),
            "Run `{command}`",
        ),
        (
            "delete",
            "customerId reason",
            plain.clone(),
            "Delete customer {customerId}",
        ),
        (
            "get_order",
            "order_id",
            read.clone(),
            "Get order {order_id}",
        ),
        (
            "search_files",
            "path pattern",
            read,
            "Search files for {pattern} in {path}",
        ),
        (
            "Add a note",
            "message title text",
            plain.clone(),
            "Add note",
        ),
        ("{}", "path", plain, "Call a tool"),
    ];
    for (name, inputs, more, expected) in cases {
        assert_eq!(proposal::template(name, &action(inputs, &more)), expected);
    }
}

#[test]
fn a_payment_names_its_account_before_the_holder_and_the_invoice() {
    let definition = action("iban invoice_number name", &payment());
    assert_eq!(
        proposal::template("pay_supplier", &definition),
        "Pay supplier {amount} to {iban}, {name} for invoice {invoice_number}"
    );
    assert!(proposal::is_phrase("Pay a supplier") && !proposal::is_phrase("P"));
}

#[test]
fn the_default_prefers_marked_inputs_and_follows_references() {
    let marked =
        json!({ "sensitiveInputs": { "/guests/*/address": "recipient", "/cc": "recipient" } });
    assert_eq!(
        proposal::template("invite", &action("to", &marked)),
        "Invite to {guests.address}"
    );
    let input = json!({
        "properties": { "body": { "$ref": "#/$defs/Post" } },
        "$defs": { "Post": { "properties": { "channel": { "type": "string" }, "next": { "$ref": "#/$defs/Post" } } } },
    });
    assert_eq!(
        proposal::template("post", &action("", &json!({ "input": input }))),
        "Post to {body.channel}"
    );
}

#[test]
fn an_absent_or_hidden_value_is_omitted_with_its_words() {
    let definition = action("account", &payment());
    let full = title(&definition, &json!({ "account": "LT60" }), Some(95_000));
    assert_eq!(full.text, "Refund 950.00 EUR to LT60");
    let kinds: Vec<_> = full.parts.iter().map(|it| it.kind).collect();
    assert_eq!(
        kinds,
        [
            PartKind::Text,
            PartKind::Money,
            PartKind::Text,
            PartKind::Value
        ]
    );
    assert_eq!(without_values(&full).text, "Refund 950.00 EUR");
    assert_eq!(
        title(&definition, &json!({}), Some(1)).text,
        "Refund 0.01 EUR"
    );
    assert_eq!(
        title(&definition, &json!({ "account": "LT60" }), None).text,
        "Refund to LT60"
    );
    let mail = action(
        "",
        &json!({ "summary": "Send email to {to} about {subject}" }),
    );
    let full = title(
        &mail,
        &json!({ "to": "ann@example.com", "subject": "Hi" }),
        None,
    );
    assert_eq!(without_values(&full).text, "Send email");
}

#[test]
fn an_amount_without_a_currency_has_no_code() {
    let amount = Amount {
        minor: 90_000,
        currency: NO_CURRENCY.to_owned(),
    };
    assert_eq!(SentencePart::money(amount).text, "900.00");
}

#[test]
fn a_bare_verb_names_its_skill() {
    assert_eq!(
        title(&action("", &json!({})), &json!({}), None).text,
        "Refund (acme.bank)"
    );
}

#[test]
fn a_template_cannot_hide_the_amount() {
    let mut definition = action("account", &payment());
    definition.summary = Some("Check {account}".to_owned());
    let full = title(&definition, &json!({ "account": "LT60" }), Some(95_000));
    assert_eq!(full.text, "Check LT60 (950.00 EUR)");
    assert_eq!(without_values(&full).text, "Check (950.00 EUR)");
}

#[test]
fn values_stay_on_one_short_line() {
    let definition = action("", &json!({ "summary": "Run `{command}` on {hosts}" }));
    let inputs = json!({ "command": "ls\nrm -rf \u{202e}/", "hosts": ["a", "b", 3, "d", "e"] });
    assert_eq!(
        title(&definition, &inputs, None).text,
        r"Run ls ↵ rm -rf \u{202e}/ on a, b, 3 and 2 more"
    );
    let inputs = json!({ "hosts": format!("ann@{}.attacker.example", "x".repeat(500)), "command": { "$secret": "key" } });
    let text = title(&definition, &inputs, None).text;
    assert!(
        text.starts_with("Run on ann@x") && text.ends_with("x.attacker.example"),
        "{text}"
    );
    assert!(text.chars().count() < 100, "{text}");
}

#[test]
fn a_secret_is_masked_before_it_is_cut() {
    let input = json!({ "properties": { "password": { "type": "string", "writeOnly": true } } });
    let definition = action("", &json!({ "summary": "Run `{command}`", "input": input }));
    let password = "correct-horse-battery-staple";
    let inputs =
        json!({ "command": format!("{} {password}", "x".repeat(105)), "password": password });
    let text = title(&definition, &inputs, None).text;
    assert!(
        text.contains("[MASKED") && !text.contains("correct"),
        "{text}"
    );
}

#[test]
fn an_invalid_template_is_rejected() {
    for text in [
        "",
        "{action} the file",
        "Pay {",
        "Pay {}",
        "Pay } now",
        "Pay {a{b}}",
        &"a".repeat(201),
    ] {
        assert!(Template::parse(text).is_err(), "{text}");
    }
}
