//! Budgets, exposed inputs and the time of day: how a bundle declares them, and what policies see.

use std::{collections::BTreeMap, sync::Arc};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    facts::{Amount, Facts},
    limit::{BudgetVersion, InputValue, LimitStanding, LocalTime, Tally},
    plan::{Plan, Verdict},
    time::Timestamp,
};
use expect_test::{Expect, expect};
use policy::{
    defaults,
    engine::Engine,
    evaluation::evaluate_plan,
    limits::{
        backtest::{PastStep, simulate_usage},
        describe,
    },
};
use serde_json::{Value, json};

use crate::{
    fixtures::{PERMIT_ALL, bundle, engine, euros, evaluate, facts, plan},
    verdicts::lines,
};

/// Returns a bundle with budgets, inputs and a time zone in addition to its policies.
fn limiting(policies: &str, more: &Value) -> Bundle {
    let mut document = serde_json::to_value(bundle(policies)).unwrap();
    for (name, value) in more.as_object().unwrap() {
        document[name] = value.clone();
    }
    serde_json::from_value(document).unwrap()
}

/// Refunds run automatically up to 500 EUR a day, and require approval above that.
const REFUNDS: &str = r#"
@id("person") permit (principal, action == Action::"runAssisted", resource);
@id("little-a-day") permit (principal, action == Action::"runAutonomous", resource in Skill::"refunds")
when { context has limits.refunds.amount && context.limits.refunds.amount.minor <= 50000 };"#;

fn a_day() -> Value {
    json!({ "limits": { "refunds": { "of": ["refunds/refund"], "by": ["actor"], "per": "day" } } })
}

#[track_caller]
fn check_findings(policies: &str, more: Value, expected: Expect) {
    crate::bundles::check(&limiting(policies, &more), expected);
}

#[test]
fn invalid_budget_settings_are_rejected_with_the_cause() {
    check_findings(REFUNDS, a_day(), expect![[""]]);
    let limits = json!({
        "timeZone": "Europe/Bonn",
        "inputs": { "actor": "string", "country": "string" },
        "limits": {
            "refunds": { "of": ["refunds/refund", "a b"], "by": ["actor", "customer"], "per": "day" },
            "no-name": { "of": [], "by": ["country"], "per": "month" },
        },
    });
    check_findings(
        REFUNDS,
        limits,
        expect![[r#"
            /inputs/actor INPUT_NAME: invalid input name `actor`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword, `actor`, `skill` or `currency`
            /limits/no-name LIMIT_NAME: invalid limit name `no-name`: use 1 to 64 letters, digits and `_`; it must not start with a digit or be a Cedar keyword
            /limits/no-name/of LIMIT_OF: the budget applies to no action; specify a skill such as `acme.payments`, or one of its actions
            /limits/refunds/by/1 LIMIT_BY: cannot count by `customer`; use `actor`, `skill`, `currency`, or an input declared in the bundle's `inputs`
            /limits/refunds/of/0 LIMIT_OF: `a b` is not a valid skill or action; use the form `acme.payments` or `acme.payments/refund`
            /timeZone TIME_ZONE_UNKNOWN: unknown time zone `Europe/Bonn`; use a name such as `Europe/Berlin`
        "#]],
    );
    let of = json!({ "of": ["refunds"], "per": "hour" });
    let limits: BTreeMap<String, Value> = (0..33)
        .map(|number| (format!("l{number}"), of.clone()))
        .collect();
    let permit = "permit (principal, action, resource)";
    let reading = |name| format!("@id(\"{name}\") {permit} when {{ context has limits.{name} }};");
    let policies = limits.keys().map(reading).collect::<Vec<_>>().join("\n");
    check_findings(
        &policies,
        json!({ "limits": limits }),
        expect![[r#"
        /limits BUNDLE_TOO_LARGE: there are more than 32 limits
    "#]],
    );
}

#[test]
fn policy_can_read_only_what_the_bundle_declares() {
    let policies = r#"
@id("a") permit (principal, action, resource) when { context has limits.refund && context.limits.refund.count < 3 };
@id("b") permit (principal, action, resource) when { context has inputs.contry && context.inputs.contry == "DE" };
@id("c") permit (principal, action, resource) when { context has limits.refunds && context.limits.refunds.amount.minor < 3 };
@id("d") permit (principal, action, resource) when { context.time.hour >= "8" };"#;

    let more = json!({
        "inputs": { "country": "string" },
        "limits": { "refunds": { "of": ["refunds"], "per": "day" } },
    });
    check_findings(
        policies,
        more,
        expect![[r#"
        /policies/test.cedar POLICY_INVALID: line 4: for policy `c`, unable to guarantee safety of access to optional attribute `limits.refunds.amount` in context for Action::"runAssisted"; try testing for the attribute's presence with `context.limits.refunds has amount && ..`
        /policies/test.cedar POLICY_INVALID: line 4: for policy `c`, unable to guarantee safety of access to optional attribute `limits.refunds.amount` in context for Action::"runAutonomous"; try testing for the attribute's presence with `context.limits.refunds has amount && ..`
        /policies/test.cedar POLICY_INVALID: line 5: for policy `d`, unexpected type: expected Long but saw String
        /policies/test.cedar POLICY_MISLEADING: line 2: for policy `a`, policy is impossible: the policy expression evaluates to false for all valid requests
        /policies/test.cedar POLICY_MISLEADING: line 3: for policy `b`, policy is impossible: the policy expression evaluates to false for all valid requests
    "#]],
    );
}

#[test]
fn budget_that_no_policy_reads_is_reported() {
    let policies = r#"
@id("a") permit (principal, action, resource) when { context has limits.read };
@id("b") permit (principal, action, resource) when { context has limits && context.time.hour > 3 };"#;

    let of = json!({ "of": ["refunds"], "per": "day" });
    let limits = json!({ "limits": { "read": of, "unread": of } });
    check_findings(
        policies,
        limits,
        expect![[r#"
            /limits/unread LIMIT_UNREAD: no policy reads `context.limits.unread`, so the limit has no effect; add a policy that reads it, or remove the limit
        "#]],
    );
}

/// A bundle that uses none of these settings has the same hash and the same event bytes as in earlier releases.
#[test]
fn unused_fields_are_not_serialized() {
    let serialized = serde_json::to_value(bundle("")).unwrap();
    let fields: Vec<_> = serialized.as_object().unwrap().keys().cloned().collect();
    assert_eq!(fields, ["policies", "thresholds", "trust"]);
    let facts = facts("do it", &plan(&[("a", "refunds/refund", json!({}))]));
    let step = serde_json::to_value(&facts.steps[&"a".parse().unwrap()]).unwrap();
    for field in ["inputs", "time", "limits"] {
        assert_eq!(step.get(field), None);
    }
}

/// A bundle with the schema of an earlier release still loads, whatever its own types are called.
#[test]
fn schema_without_budgets_is_accepted() {
    let schema = defaults::SCHEMA;
    let (before, after) = schema
        .split_once("    // In the bundle's time zone")
        .unwrap();
    let (_, after) = after.split_once("    thresholds: Thresholds,").unwrap();
    let older = format!("{before}    thresholds: Thresholds,{after}");
    assert!(!older.contains("limits?:"));

    for schema in [
        older.clone(),
        format!("type Limits = Set<String>;\nentity Inputs;\n{older}"),
        // A bundle may also use the latest schema without declaring any budgets or inputs.
        schema.to_owned(),
    ] {
        let mut bundle = bundle(PERMIT_ALL);
        bundle.schema = schema;
        engine(&bundle);
    }
    let mut limited = limiting(REFUNDS, &a_day());
    limited.schema = older;
    let findings = Engine::load(&limited).err().unwrap();
    let codes: Vec<_> = findings.iter().map(|it| it.code.as_str()).collect();
    assert_eq!(codes, ["POLICY_MISLEADING"]);
}

#[test]
fn budgets_of_a_bundle_are_described_in_words() {
    let more = json!({
        "timeZone": "Europe/Berlin",
        "inputs": { "customer": "string" },
        "limits": {
            "refunds": { "of": ["refunds/refund"], "by": ["actor", "currency"], "per": "day", "autonomous": true },
            "coupons": { "of": ["shop", "desk/post"], "by": ["customer"], "per": "month" },
        },
    });
    expect![[r#"
        `coupons` counts `desk/post` and `shop` per `customer` per month (Europe/Berlin)
        `refunds` counts `refunds/refund` (automatic steps only) per actor per currency per day (Europe/Berlin)"#]].assert_eq(&describe::bundle_budgets(&limiting("", &more)).join("\n"));
}

/// Returns the facts of a plan, with each step's usage of the `refunds` budget.
fn with_usage(plan: &Plan, usage: &[(&str, Option<Tally>)]) -> Facts {
    let mut facts = facts("do it", plan);
    for (id, tally) in usage {
        let step = facts.steps.get_mut(&id.parse().unwrap()).unwrap();
        if let Some(tally) = tally.clone() {
            let standing = LimitStanding {
                source: None,
                window: "2026-03-02".to_owned(),
                tally,
            };
            step.limits.insert("refunds".to_owned(), standing);
        }
    }
    facts
}

pub fn tally(count: u32, minor: i64) -> Tally {
    Tally {
        count,
        amount: Some(Amount {
            minor,
            currency: "EUR".to_owned(),
        }),
        unsummed: false,
    }
}

pub fn refund(id: &'static str) -> (&'static str, &'static str, Value) {
    (id, "refunds/refund", euros(9_000))
}

/// The time fact does not change the verdicts of policies that do not use it.
#[test]
fn only_a_policy_that_refers_to_the_time_depends_on_it() {
    let plan = plan(&[refund("a")]);
    let is_dynamic = |condition: &str| {
        let policies =
            format!("@id(\"a\") permit (principal, action, resource) when {{ {condition} }};");
        let evaluation = evaluate(&engine(&bundle(&policies)), "do it", &plan);
        evaluation.steps[&"a".parse().unwrap()].dynamic
    };
    assert!(!is_dynamic("context has amount.minor"));
    assert!(!is_dynamic(
        "(if context.usesSecrets then context else context).usesSecrets"
    ));
    assert!(is_dynamic("context.time.hour > 3"));
    assert!(is_dynamic(
        "(if context.usesSecrets then context else context).time.hour > 3"
    ));
}

#[track_caller]
fn check_usage(policies: &str, usage: &[(&'static str, Option<Tally>)], expected: Expect) {
    let steps: Vec<_> = usage.iter().map(|(id, _)| refund(id)).collect();
    let plan = plan(&steps);
    let engine = engine(&limiting(policies, &a_day()));
    let facts = with_usage(&plan, usage);
    expected.assert_eq(&lines(&evaluate_plan(Some(&engine), &facts, &plan)));
}

#[test]
fn steps_within_the_daily_budget_run_automatically() {
    let usage = [("a", Some(tally(3, 50_000))), ("b", Some(tally(4, 50_001)))];
    check_usage(
        REFUNDS,
        &usage,
        expect![[r#"
            assist medium, requires approval
              a: autonomous medium (dynamic) by little-a-day, person
                policy `little-a-day` permits it
                budget `refunds` of `sam` on 2026-03-02 would reach 3 steps and 500.00 EUR
              b: assist medium [1 of grant:execution.approve in 24 h] (dynamic) by person
                policy `person` permits it
                budget `refunds` of `sam` on 2026-03-02 would reach 4 steps and 500.01 EUR
        "#]],
    );
}

/// An unknown total is never treated as small. If a policy that governs approval depends on it, the step cannot be
/// approved either.
#[test]
fn unknown_budget_total_is_not_treated_as_small() {
    let unsummed = Tally {
        count: 2,
        amount: None,
        unsummed: true,
    };
    let usage = [("a", None), ("b", Some(unsummed))];
    check_usage(
        REFUNDS,
        &usage,
        expect![[r#"
            assist high, requires approval
              a: assist high [1 of grant:execution.approve in 24 h naming the hash] (dynamic) by person
                policy `person` permits it
                the total of budget `refunds` is unknown: an amount could not be read, or there are several currencies; add `currency` to the budget's `by` to count each one separately
              b: assist high [1 of grant:execution.approve in 24 h naming the hash] (dynamic) by person
                policy `person` permits it
                the total of budget `refunds` is unknown: an amount could not be read, or there are several currencies; add `currency` to the budget's `by` to count each one separately
                budget `refunds` of `sam` on 2026-03-02 would reach 2 steps
        "#]],
    );
    let nobody = r#"
@id("all") permit (principal, action, resource);
@id("enough") @reason("three a day are enough") forbid (principal, action, resource)
when { context has limits.refunds && context.limits.refunds.count > 3 };"#;

    check_usage(
        nobody,
        &usage,
        expect![[r#"
            blocked high
              a: blocked high (dynamic) by all
                the total of budget `refunds` is unknown, and policy `enough` depends on it: an amount could not be read, or there are several currencies; add `currency` to the budget's `by` to count each one separately
                policy `all` permits it
              b: autonomous medium (dynamic) by all
                policy `all` permits it
                budget `refunds` of `sam` on 2026-03-02 would reach 2 steps
        "#]],
    );
    // The budget forbids only running automatically.
    let alone = nobody.replace(
        "forbid (principal, action,",
        "forbid (principal, action == Action::\"runAutonomous\",",
    );
    check_usage(
        &alone,
        &usage,
        expect![[r#"
            assist high, requires approval
              a: assist high [1 of grant:execution.approve in 24 h naming the hash] (dynamic) by all
                the total of budget `refunds` is unknown: an amount could not be read, or there are several currencies; add `currency` to the budget's `by` to count each one separately
                high-risk steps always require approval: its policies depend on a budget whose total is unknown
              b: autonomous medium (dynamic) by all
                policy `all` permits it
                budget `refunds` of `sam` on 2026-03-02 would reach 2 steps
        "#]],
    );
}

#[test]
fn approval_is_required_outside_office_hours() {
    let policies = r#"
@id("person") permit (principal, action == Action::"runAssisted", resource);
@id("office-hours") @reason("refunds run automatically in office hours")
permit (principal, action == Action::"runAutonomous", resource)
when { context.time.weekday <= 5 && context.time.hour >= 8 && context.time.hour < 18 };"#;

    let engine = engine(&bundle(policies));
    let plan = plan(&[refund("a")]);
    let verdict = |hour, weekday| {
        let mut facts = facts("do it", &plan);
        for step in facts.steps.values_mut() {
            step.time = Some(LocalTime {
                hour,
                minute: 0,
                weekday,
            });
        }
        lines(&evaluate_plan(Some(&engine), &facts, &plan))
    };
    expect![[r#"
        autonomous medium
          a: autonomous medium (dynamic) by office-hours, person
            refunds run automatically in office hours
        assist medium, requires approval
          a: assist medium [1 of grant:execution.approve in 24 h] (dynamic) by person
            policy `person` permits it
        assist medium, requires approval
          a: assist medium [1 of grant:execution.approve in 24 h] (dynamic) by person
            policy `person` permits it
    "#]]
    .assert_eq(&[verdict(8, 5), verdict(18, 5), verdict(9, 6)].concat());
}

#[test]
fn policies_see_the_inputs_that_a_manifest_exposes() {
    let policies = r#"
@id("here") permit (principal, action, resource)
when { context has inputs.country && ["AT", "DE"].contains(context.inputs.country) };
@id("few") permit (principal, action, resource)
when { context has inputs.pieces && context.inputs.pieces <= 3 };"#;

    let inputs = json!({ "inputs": { "country": "string", "pieces": "integer" } });
    let engine = engine(&limiting(policies, &inputs));
    let plan = plan(&[refund("a")]);
    let verdict = |name: &str, value: InputValue| {
        let mut facts = facts("do it", &plan);
        for step in facts.steps.values_mut() {
            step.inputs = [(name.to_owned(), value.clone())].into();
        }
        evaluate_plan(Some(&engine), &facts, &plan).verdict
    };
    let text = |text: &str| InputValue::String(text.to_owned());
    let verdicts = [
        verdict("country", text("DE")),
        verdict("country", text("CH")),
        verdict("pieces", InputValue::Integer(3)),
        verdict("pieces", InputValue::Integer(4)),
        // The bundle expects another type.
        verdict("pieces", text("3")),
        verdict("other", text("DE")),
    ];
    let verdicts = verdicts.map(contracts::plan::Verdict::as_str);
    expect!["autonomous blocked autonomous blocked blocked blocked"].assert_eq(&verdicts.join(" "));
}

/// Three refunds of 90 EUR that reserved their shares in the reverse order of their timestamps, under a rule that
/// allowed two.
fn concurrent_refunds() -> Vec<PastStep> {
    let plan = Arc::new(facts("do it", &plan(&[refund("a")])));
    let budget = [
        "limit",
        "refunds",
        "1970-01-01",
        "actor",
        plan.actor.id.as_str(),
    ];
    let past = |position: u32| {
        let (id, mut facts) = plan.steps.clone().pop_first().unwrap();
        let tally = (0..position).fold(Tally::default(), |sum, _| sum.plus(&facts.share()));
        let source = BudgetVersion {
            id: Digest::of_parts(budget.map(str::as_bytes)),
            version: position.into(),
        };
        let standing = LimitStanding {
            window: "1970-01-01".to_owned(),
            tally,
            source: Some(source),
        };
        facts.limits.insert("refunds".to_owned(), standing);
        let has_started = position <= 2;
        PastStep {
            execution: format!("0198f3a0-0000-7000-8000-00000000000{position}")
                .parse()
                .unwrap(),
            id,
            plan: Arc::clone(&plan),
            facts,
            at: Timestamp::from_millis(10 - i64::from(position)),
            recorded_verdict: if has_started {
                Verdict::Autonomous
            } else {
                Verdict::Assist
            },
            has_started,
            reserved_budgets: has_started
                .then(|| "refunds".to_owned())
                .into_iter()
                .collect(),
        }
    };
    (1..=3).map(past).collect()
}

#[test]
fn a_simulation_keeps_recorded_totals_until_the_new_bundle_counts_differently() {
    let mut automatic = a_day();
    automatic["limits"]["refunds"]["autonomous"] = json!(true);
    for (most, expected) in [
        ("18000", [1, 2, 3]),
        ("90000", [1, 2, 3]),
        ("9000", [1, 2, 2]),
    ] {
        let bundle = limiting(&REFUNDS.replace("50000", most), &automatic);
        let all = simulate_usage(
            &engine(&bundle),
            concurrent_refunds(),
            &std::collections::BTreeSet::new(),
        );
        let counts: Vec<_> = all.values().map(|it| it["refunds"].tally.count).collect();
        assert_eq!(counts, expected, "at most {most}");
    }
}

#[test]
fn a_change_that_restarts_a_budget_is_reported() {
    let active = limiting(REFUNDS, &a_day());
    let limit = |name: &str, field: &str, value: Value| {
        let mut limit = a_day()["limits"]["refunds"].clone();
        limit[field] = value;
        json!({ "limits": { name: limit } })
    };
    let zone = |name: &str| json!({ "timeZone": name, "limits": a_day()["limits"] });
    for (change, cause) in [
        (a_day(), None),
        (limit("refunds", "autonomous", json!(true)), None),
        (limit("other", "of", json!(["shop"])), None),
        (zone("Europe/Berlin"), None),
        (
            zone("Pacific/Auckland"),
            Some("its window from 1970-01-01 to 1970-01-02"),
        ),
        (limit("refunds", "per", json!("month")), Some("`per`")),
        (limit("refunds", "by", json!([])), Some("`by`")),
        (
            limit("refunds", "exactKeys", json!(true)),
            Some("`exactKeys`"),
        ),
        (
            limit("renamed", "per", json!("day")),
            Some("replaces `refunds`"),
        ),
    ] {
        let afternoon = Timestamp::from_millis(15 * 60 * 60 * 1000);
        let found =
            policy::limits::resets::warnings(&active, &limiting(REFUNDS, &change), afternoon);
        assert_eq!(found.len(), usize::from(cause.is_some()), "{change}");
        let cause = cause.unwrap_or_default();
        assert!(found.concat().contains(cause), "{found:?}");
    }
}
