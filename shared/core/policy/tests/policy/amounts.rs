//! Amounts that an action declares but that cannot be read from its inputs. Policy never treats them as absent.

use compiler::rules::Rules;
use contracts::facts::{Misfit, StepFacts};
use expect_test::expect;
use serde_json::{Value, json};

use crate::{
    fixtures::{
        amount, bundle, engine, euros, everything_is_permitted, plan, planned_facts, shipped,
    },
    unknown_inputs::check_second,
    verdicts::{check, check_policies},
};

/// A policy that blocks any amount above 100, even with approval.
const CAP: &str = r#"
@id("all") permit (principal, action, resource);
@id("cap") @reason("never more than 100 EUR") @risk("blocked") forbid (principal, action, resource)
when { context has amount && context.amount.minor > 10000 };"#;

fn refund_facts(with: Value) -> StepFacts {
    planned_facts("refunds/refund", with)
}

#[test]
fn whole_number_is_read_in_any_notation() {
    for text in ["20000", "20000.0", "2e4", "20000.000", "2.0E4", "200000e-1"] {
        let minor: Value = serde_json::from_str(text).unwrap();
        let step = refund_facts(euros(minor));
        assert_eq!(step.amount.unwrap().minor, 20_000, "{text}");
        assert!(step.unread_amount.is_empty());
    }
    for text in ["0", "0.0", "-0", "-0.0"] {
        let minor: Value = serde_json::from_str(text).unwrap();
        assert_eq!(
            refund_facts(euros(minor)).amount.unwrap().minor,
            0,
            "{text}"
        );
    }
}

#[test]
fn unreadable_amount_is_recorded_as_a_fact() {
    let (minor, currency) = ("/amount/minor", "/amount/currency");
    let no_minor = json!({ "amount": { "currency": "EUR" } });
    let no_currency = json!({ "amount": { "minor": 12 } });
    for (with, input, found) in [
        (euros("20000"), minor, Misfit::Text),
        (euros(20_000.5), minor, Misfit::Fraction),
        (euros(1e-3), minor, Misfit::Fraction),
        (euros(-1), minor, Misfit::Negative),
        (euros(u64::MAX), minor, Misfit::TooLarge),
        (euros((1_i64 << 53) + 1), minor, Misfit::TooLarge),
        (euros(1e300), minor, Misfit::TooLarge),
        (euros(json!(null)), minor, Misfit::Null),
        (euros(true), minor, Misfit::Boolean),
        (euros(json!([1])), minor, Misfit::List),
        (euros(json!({ "value": 1 })), minor, Misfit::Object),
        (euros(json!({ "$secret": "sum" })), minor, Misfit::Secret),
        (no_minor, minor, Misfit::Nothing),
        (amount(12, "euro"), currency, Misfit::NoCurrency),
        (amount(12, ""), currency, Misfit::NoCurrency),
        (amount(12, 978), currency, Misfit::Number),
        (no_currency, currency, Misfit::Nothing),
    ] {
        let step = refund_facts(with.clone());
        let unread = step.unread_amount.iter();
        let unread: Vec<_> = unread.map(|it| (it.input.as_str(), it.found)).collect();
        assert_eq!(unread, [(input, found)], "{with}");
        assert_eq!(step.amount, None, "{with}");
    }
    // Both fields are reported. Nothing is reported if the action declares no amount.
    assert_eq!(refund_facts(json!({})).unread_amount.len(), 2);
    let settle = planned_facts("refunds/settle", json!({}));
    assert!(settle.unread_amount.is_empty());
}

#[test]
fn amount_bound_to_an_output_is_not_reported_as_unreadable() {
    let from = json!({ "$from": "/steps/a/output/amount" });
    for with in [json!({ "amount": from }), euros(&from), amount(1, &from)] {
        assert!(refund_facts(with).unread_amount.is_empty());
    }
    // The other field is a literal, so it is invalid regardless of the output.
    let step = refund_facts(amount(1.5, &from));
    assert_eq!(step.unread_amount[0].found, Misfit::Fraction);
}

#[test]
fn step_is_blocked_if_a_policy_depends_on_an_unreadable_amount() {
    check_policies(
        CAP,
        &[
            ("absent", "refunds/refund", json!({})),
            ("fraction", "refunds/refund", euros(20_000.5)),
            ("large", "refunds/refund", euros(20_000.0)),
            ("small", "refunds/refund", euros(20)),
            ("text", "refunds/refund", euros("20000")),
        ],
        expect![[r#"
            blocked blocked
              absent: blocked high by all
                the amount cannot be read, but policy `cap` depends on it: `/amount/minor` contains nothing, `/amount/currency` contains nothing; specify a number in the tool's unit, with no fraction of a cent, and a currency such as `EUR`
                policy `all` permits it
              fraction: blocked high by all
                the amount cannot be read, but policy `cap` depends on it: `/amount/minor` contains a fraction; specify a number in the tool's unit, with no fraction of a cent, and a currency such as `EUR`
                policy `all` permits it
              large: blocked blocked by cap
                never more than 100 EUR
              small: autonomous medium by all
                policy `all` permits it
              text: blocked high by all
                the amount cannot be read, but policy `cap` depends on it: `/amount/minor` contains a string that is not a valid amount; specify a number in the tool's unit, with no fraction of a cent, and a currency such as `EUR`
                policy `all` permits it
        "#]],
    );
    // The same applies to a `permit` policy that depends on the amount.
    check_policies(
        r#"@id("few") permit (principal, action, resource)
unless { context has amount && context.amount.minor > 10000 };"#,
        &[("text", "refunds/refund", euros("20000"))],
        expect![[r#"
            blocked high
              text: blocked high by few
                the amount cannot be read, but policy `few` depends on it: `/amount/minor` contains a string that is not a valid amount; specify a number in the tool's unit, with no fraction of a cent, and a currency such as `EUR`
                policy `few` permits it
        "#]],
    );
}

#[test]
fn unreadable_amount_requires_approval_if_no_policy_depends_on_it() {
    let steps = [("text", "refunds/refund", euros("20000"))];
    check(
        &shipped(),
        &steps,
        expect![[r#"
            assist high, requires approval
              text: assist high [1 of grant:execution.approve in 24 h naming the hash] by large-amounts-are-high-risk, money-needs-a-human
                the amount is unknown
                moving money requires approval
                the amount cannot be read: `/amount/minor` contains a string that is not a valid amount
        "#]],
    );
    check(
        &everything_is_permitted(),
        &steps,
        expect![[r"
            assist high, requires approval
              text: assist high [1 of grant:execution.approve in 24 h naming the hash] by all
                the amount cannot be read: `/amount/minor` contains a string that is not a valid amount
                high-risk steps always require approval: its amount cannot be read
        "]],
    );
}

#[test]
fn unreadable_amount_from_an_output_is_caught_by_the_second_verdict() {
    let sum = euros(json!({ "$from": "/steps/look/output/sum" }));
    let plan = plan(&[
        ("look", "orders/lookup", json!({})),
        ("pay", "refunds/refund", sum),
    ]);
    check_second(
        &engine(&bundle(CAP)),
        &plan,
        "pay",
        euros("20000"),
        expect![[r#"
            blocked high by all
                the amount cannot be read, but policy `cap` depends on it: `/amount/minor` contains a string that is not a valid amount; specify a number in the tool's unit, with no fraction of a cent, and a currency such as `EUR`
                policy `all` permits it"#]],
    );
}

#[test]
fn a_decimal_amount_is_converted_exactly_or_not_at_all() {
    let pointer = json!({ "decimal": "/value", "currency": "/currency" });
    let pointer = serde_json::from_value(pointer).unwrap();
    for (value, currency, expected) in [
        (json!("12.50"), "usd", Ok(1250)),
        (json!(".5"), "USD", Ok(50)),
        (json!(19.99), "EUR", Ok(1999)),
        (json!(12), "EUR", Ok(1200)),
        (json!("1200"), "jpy", Ok(1200)),
        (json!("1.234"), "KWD", Ok(1234)),
        (json!("1.234"), "EUR", Err(Misfit::Fraction)),
        (json!("0.5"), "JPY", Err(Misfit::Fraction)),
        (json!("-1.00"), "EUR", Err(Misfit::Negative)),
        (json!("1,000.00"), "EUR", Err(Misfit::Text)),
        (json!("1e3"), "EUR", Err(Misfit::Text)),
        (json!(""), "EUR", Err(Misfit::Text)),
        (json!("9".repeat(30)), "EUR", Err(Misfit::TooLarge)),
    ] {
        let inputs = json!({ "value": value, "currency": currency });
        let stated = policy::amount::extract_resolved(&pointer, &inputs);
        let found = stated.amount.ok_or_else(|| stated.unreadable[0].found);
        let found = found.map(|amount| (amount.minor, amount.currency));
        let expected = expected.map(|minor| (minor, currency.to_uppercase()));
        assert_eq!(found, expected, "{inputs}");
    }
}

#[test]
fn the_default_currency_applies_only_when_the_inputs_have_none() {
    let pointer = json!({ "minor": "/value", "currency": "/currency", "defaultCurrency": "USD" });
    let pointer = serde_json::from_value(pointer).unwrap();
    let later = json!({ "$from": "/steps/a/output/currency" });
    for (with, expected) in [
        (json!({ "value": 5 }), Some("USD")),
        (json!({ "value": 5, "currency": "eur" }), Some("EUR")),
        (json!({ "value": 5, "currency": "euro" }), None),
        (json!({ "value": 5, "currency": later }), None),
    ] {
        let amount = policy::amount::extract_planned(Rules::NEWEST, &pointer, &with).amount;
        assert_eq!(amount.map(|it| it.currency).as_deref(), expected, "{with}");
    }
}

/// Returns the amount of a list of payments with tips, or else why it is unknown.
fn sum_of(rules: Rules, with: &Value) -> String {
    let pointer = json!({
        "minor": "/pay/*/amount", "currency": "/pay/*/currency",
        "plus": [{ "minor": "/pay/*/tip/amount", "currency": "/pay/*/tip/currency" }],
        "unknownIf": ["fee", "amount"],
    });
    let pointer = serde_json::from_value(pointer).unwrap();
    let extracted = policy::amount::extract_planned(rules, &pointer, with);
    match (extracted.amount, extracted.unreadable.first()) {
        (Some(amount), _) => format!("{} {}", amount.minor, amount.currency),
        (None, Some(unread)) => format!("{:?} at {}", unread.found, unread.input),
        (None, None) => "not yet known".to_owned(),
    }
}

#[test]
fn every_counted_field_is_added_and_any_other_makes_the_amount_unknown() {
    let later = json!({ "$from": "/steps/a/output" });
    for (fields, expected) in [
        (json!({}), "120 USD"),
        (json!({ "tip": { "amount": 3 } }), "123 USD"),
        (json!({ "fee": 0, "parts": { "fee": "0.00" } }), "120 USD"),
        (
            json!({ "tip": { "amount": 3, "currency": "usd" } }),
            "123 USD",
        ),
        (
            json!({ "tip": null, "fee": null, "parts": { "fee": [] } }),
            "120 USD",
        ),
        (
            json!({ "currency": "EUR" }),
            "OtherCurrency at /pay/*/currency",
        ),
        (
            json!({ "tip": { "amount": 3, "currency": "EUR" } }),
            "OtherCurrency at /pay/*/tip/currency",
        ),
        (json!({ "amount": -90 }), "Negative at /pay/*/amount"),
        (json!({ "amount": null }), "Null at /pay/*/amount"),
        (
            json!({ "amount": 1_i64 << 53 }),
            "TooLarge at /pay/*/amount",
        ),
        (
            json!({ "tip": { "amount": -90 } }),
            "Negative at /pay/*/tip/amount",
        ),
        (json!({ "tip": 90 }), "Number at /pay/*/tip/currency"),
        (
            json!({ "tip": { "$secret": "tip" } }),
            "Secret at /pay/*/tip/currency",
        ),
        (
            json!({ "Tip": { "Amount": 90 } }),
            "Uncounted at /pay/*/tip/currency",
        ),
        (json!({ "AMOUNT": 90 }), "Uncounted at /pay/*/amount"),
        (json!({ "FEE": 90 }), "Uncounted at fee"),
        (
            json!({ "parts": [{ "of": { "amount": 90 } }] }),
            "Uncounted at amount",
        ),
        (json!({ "tip": later }), "not yet known"),
        (json!({ "parts": later }), "not yet known"),
    ] {
        let mut second = json!({ "amount": 20, "currency": "USD" });
        second
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let with = json!({ "pay": [{ "amount": 100, "currency": "USD" }, second] });
        assert_eq!(sum_of(Rules::NEWEST, &with), expected, "{fields}");
    }
    for (pay, expected) in [
        (json!([]), "Nothing at /pay/*/amount"),
        (
            json!({ "0": { "amount": 1, "currency": "USD" } }),
            "Object at /pay/*/currency",
        ),
        (later, "not yet known"),
    ] {
        assert_eq!(
            sum_of(Rules::NEWEST, &json!({ "pay": pay })),
            expected,
            "{pay}"
        );
    }
}

#[test]
fn earlier_rules_do_not_expand_a_pointer() {
    let with = json!({ "pay": [{ "amount": 100, "currency": "USD" }] });
    assert_eq!(
        sum_of(Rules::of(3).unwrap(), &with),
        "Nothing at /pay/*/amount"
    );
}
