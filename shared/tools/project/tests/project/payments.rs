//! Rules on the numbers and amounts of an imported payment API, and the reasons that they give.

use contracts::{
    canonical::decimal,
    facts::{Amount, StepVerdict},
    plan::Verdict::{self, Assist, Autonomous, Blocked},
};
use expect_test::expect;
use policy::{
    engine::Engine,
    survey::{Sample, Survey, Tool},
};
use project::{plan::Plan, workspace::Workspace};
use serde_json::json;

use crate::kit::{self, Files};

/// A workspace whose only tool is `bank/pay`, which has no currency.
fn workspace() -> Workspace {
    let mut workspace = kit::workspace();
    workspace.actions.retain(|it| it.uses == "bank/pay");
    let pay = &mut workspace.actions[0];
    pay.input =
        json!({ "properties": { "sum": { "type": "number" }, "text": { "type": "string" } } });
    let inputs = json!([{ "pointer": "/sum", "isMinor": false, "defaultCurrency": "XXX" }]);
    pay.money_inputs = serde_json::from_value(inputs).unwrap();
    workspace
}

fn plan(text: &str) -> Plan {
    Files::new().plan(text, &workspace()).unwrap()
}

/// Evaluates a small payment with one argument, which is written in JSON.
fn decide(plan: &Plan, name: &str, value: &str) -> StepVerdict {
    let engine = Engine::load(&plan.bundle).unwrap();
    let value = serde_json::from_slice(&decimal::tag(value.as_bytes())).unwrap();
    let sample = Sample {
        arguments: [(format!("/{name}"), value)].into(),
        amount: Some(Amount {
            minor: 1,
            currency: "EUR".to_owned(),
        }),
        ..Sample::default()
    };
    let tool = Tool::of(&workspace().actions[0]);
    Survey::new(&engine, |_| true)
        .preview(&tool, sample)
        .unwrap()
        .verdict
}

/// Checks the values that a condition matches, and some that it does not, with each kind of rule.
#[track_caller]
fn check(name: &str, condition: &str, matching: &[&str], others: &[&str]) {
    let kinds: [(&str, Verdict, &str, Verdict); 3] = [
        ("allow", Autonomous, "deny", Blocked),
        ("ask", Assist, "allow", Autonomous),
        ("deny", Blocked, "allow", Autonomous),
    ];
    for (first, matched, second, other) in kinds {
        let plan = plan(&format!(
            "rules:\n  - {first}: bank/pay\n    when: {{ {name}: {condition} }}\n  - {second}: bank/pay"
        ));
        for (values, expected) in [(matching, matched), (others, other)] {
            for value in values {
                assert_eq!(
                    decide(&plan, name, value).verdict,
                    expected,
                    "{first} {value}"
                );
            }
        }
    }
}

#[test]
fn bounds_are_exact_for_any_number_of_digits() {
    check(
        "sum",
        "{ max: 50 }",
        &[
            "12.00",
            "19.99",
            "45.50",
            "50",
            "5e1",
            "49.999999999999999999999",
            "0",
            "1e-30",
            "-1e30",
        ],
        &[
            "50.01",
            "50.0000001",
            "50.000000000000000000001",
            "18446744073709551615",
            "1e300",
        ],
    );
    check(
        "sum",
        "{ min: 0.1, max: 0.3 }",
        &["0.1", "0.3", "0.2999999999"],
        &["0.0999999999", "0.30000000000000004", "-0.2", "1"],
    );
    check(
        "sum",
        "{ min: -0.5, max: 0 }",
        &["-0.5", "-1e-30", "0"],
        &["-0.5000001", "1e-30"],
    );
    check(
        "sum",
        "{ max: 9007199254740993 }",
        &["9007199254740993"],
        &["9007199254740994"],
    );
}

#[test]
fn a_listed_number_differs_from_its_neighbors() {
    check(
        "sum",
        "[5, 6]",
        &["5", "6.0"],
        &["5.5", "5.0000001", "4.9999999"],
    );
}

#[test]
fn a_string_is_compared_only_if_it_has_one_reading() {
    check(
        "text",
        "{ max: 49.99 }",
        &[r#""49.99""#, r#""49.990""#, r#""-3""#],
        &[r#""49.991""#, r#""100""#],
    );
    let plan = plan("rules:\n  - allow: bank/pay\n    when: { text: { max: 50 } }");
    for text in [
        "", "1,000", "1e1", "010", " 5", "5.", "+5", "NaN", "0x10", "５",
    ] {
        let verdict = decide(&plan, "text", &json!(text).to_string());
        assert_eq!(verdict.verdict, Assist, "{text}");
        let reasons = verdict.reasons.join("; ");
        assert!(reasons.contains("not a number"), "{text}: {reasons}");
    }
}

#[test]
fn the_report_mentions_large_amounts_only_if_the_rule_matches_them() {
    let conditions = |max: u32| {
        let plan = plan(&format!(
            "rules:\n  - allow: bank/pay\n    when: {{ sum: {{ max: {max} }} }}"
        ));
        let rows = plan.rows.into_iter().filter(|it| it.by == "rule 1");
        rows.map(|it| format!("{}: {}\n", it.result, it.when))
            .collect::<Vec<_>>()
            .concat()
    };
    expect![[r#"
        automatic: sum is at most 500
        ask any approver (high risk): sum is at most 500, but the call's total or currency cannot be read
        automatic: sum is at most 501
        ask any approver (high risk): sum is at most 501, but the amount is unknown or above 500.00
    "#]].assert_eq(&(conditions(500) + &conditions(501)));
}

#[test]
fn an_amount_in_a_currency_that_the_tool_lacks_is_reported() {
    let plan = plan(
        "rules:\n  - allow: bank/pay\n    amount: up to 50 EUR\n    limit: 500 EUR per day\n\
         budgets:\n  all: { tools: bank, limit: 900 EUR per day }",
    );
    expect![[r#"
        3: rule 1: `bank/pay` has no currency, so each of its calls counts as over any amount in EUR: add `overrides: { pay: { amount: { defaultCurrency: EUR } } }` to the tool `bank`
        4: rule 1: `bank/pay` has no currency, so each of its calls counts as over any amount in EUR: add `overrides: { pay: { amount: { defaultCurrency: EUR } } }` to the tool `bank`
        6: budget `all`: `bank/pay` has no currency, so each of its calls counts as over any amount in EUR: add `overrides: { pay: { amount: { defaultCurrency: EUR } } }` to the tool `bank`"#]].assert_eq(
        &plan
            .warnings
            .iter()
            .filter_map(|it| it.split_once("controlplane.yaml:"))
            .map(|it| it.1)
            .collect::<Vec<_>>()
            .join("\n"),
    );
}

#[test]
fn a_rule_without_a_reason_explains_itself_in_a_sentence() {
    for (rule, expected) in [
        (
            "{ ask: '*', only: writes }",
            "rule 1 requires approval for all writes",
        ),
        (
            "{ ask: bank, only: writes, quorum: 1 }",
            "rule 1 requires approval for writes with bank",
        ),
        ("{ deny: '*' }", "rule 1 denies all calls"),
        (
            "{ deny: bank/pay, when: { sum: { min: 0.5 } } }",
            "rule 1 denies bank/pay if sum is at least 0.5",
        ),
        (
            "{ allow: bank/pay, amount: up to 50 EUR, limit: 9 per day }",
            "rule 1 allows bank/pay if the amount is up to 50 EUR, up to 9 per day",
        ),
    ] {
        let reasons = decide(&plan(&format!("rules: [{rule}]")), "sum", "1").reasons;
        assert!(reasons.iter().any(|it| it == expected), "{reasons:?}");
    }
}
