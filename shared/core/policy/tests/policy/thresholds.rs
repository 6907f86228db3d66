//! The thresholds that budget gauges display.

use contracts::bundle::Bundle;
use policy::{engine::Engine, limits::thresholds::Thresholds};
use serde_json::{from_value, json};

const POLICIES: &str = r#"
@id("soft") permit (principal, action, resource) when {
  context has limits.pay.amount && context.limits.pay.amount.currency == "EUR" &&
  context.limits.pay.amount.minor <= 1000 };
@id("hard") forbid (principal, action, resource) when {
  context has limits.pay.amount && context.thresholds.cap < context.limits.pay.amount.minor };
@id("count") forbid (principal, action, resource) when { context has limits.pay && context.limits.pay.count > 50 };
"#;

#[test]
fn a_total_is_compared_with_the_next_threshold_for_its_currency() {
    let bundle: Bundle = from_value(json!({
        "policies": { "a.cedar": POLICIES },
        "thresholds": { "cap": 4000 },
        "limits": { "pay": { "of": ["bank"], "by": ["currency"], "per": "day" } },
    }))
    .unwrap();
    let engine = Engine::load(&bundle).unwrap();
    assert_eq!(Vec::from_iter(engine.automatic_permit_ids()), ["soft"]);
    let thresholds = Thresholds::of(&bundle, &engine);
    for (count, minor, currency, expected) in [
        (1, 1000, "EUR", "soft: 100% of 10.00 EUR"),
        (1, 1001, "EUR", "hard: 25% of 40.00 EUR"),
        (1, 8000, "EUR", "hard: 200% of 40.00 EUR"),
        (1, 1000, "JPY", "hard: 25% of 4000 JPY"),
        (40, 100, "EUR", "count: 80% of 50 steps"),
    ] {
        let total = json!({ "count": count, "amount": { "minor": minor, "currency": currency } });
        let found = thresholds
            .usage("pay", "today", &from_value(total).unwrap())
            .threshold
            .unwrap();
        assert_eq!(
            format!(
                "{}: {}% of {}",
                found.policy_id, found.used_percent, found.label
            ),
            expected
        );
    }
}
