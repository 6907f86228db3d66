//! A rule decides what it appears to, and the verdict states why.

use project::workspace::Location;
use rules::quantity::canonical;

use crate::office::Office;

const FOLDERS: &str = "[{ deny: [office/read, office/write], when: { path: { under: [./data/Straße, ./café, /tmp/closed] } } },
    { allow: office/write, when: { path: { under: ./data } } }]";

#[test]
fn a_denial_holds_for_every_spelling_and_an_allow_for_one() {
    Office::new().compile(FOLDERS).expect(&[
        ("read path=ROOT/DATA/STRASSE/a", "deny rule_denies 1"),
        ("read path=ROOT/data/x/..//Straße./a", "deny rule_denies 1"),
        ("read path=ROOT/CAFE\u{301}/a", "deny rule_denies 1"),
        ("read path=/private/tmp/closed/a", "deny rule_denies 1"),
        (
            "read path=/System/Volumes/Data/private/tmp/closed",
            "deny rule_denies 1",
        ),
        ("read path=ROOT/data/Straßen/a", "allow"),
        ("read path=ROOT/old/data/Straße/a", "allow"),
        ("write path=ROOT/data/a", "allow rule_allows 2"),
        ("write path=ROOT/Data/a", "ask argument_mismatch 2"),
    ]);
}

#[test]
fn a_denial_follows_a_tool_to_another_machine() {
    let rules = "[{ deny: office/read, when: { path: { under: [./payroll, ~/.ssh] } } },
        { allow: office/write, when: { path: { under: ./drafts } } }]";
    Office::new().compile(rules).expect(&[
        ("read path=/Users/ann/shop/payroll/a", "deny rule_denies 1"),
        ("read path=/Users/ann/.ssh/config", "deny rule_denies 1"),
        ("read path=/Users/ann/shop/a", "allow"),
        (
            "write path=/Users/ann/shop/drafts/a",
            "ask argument_mismatch 2",
        ),
    ]);
}

#[test]
fn two_checkouts_give_one_policy_that_is_safe_in_any_directory() {
    let [first, second] = [(); 2].map(|()| {
        let mut office = Office::new();
        office.workspace.location = Location::Remote;
        office.compile(FOLDERS)
    });
    assert_eq!(first.plan.bundle, second.plan.bundle);
    first.expect(&[
        ("read path=/srv/host/data/Straße/a", "deny rule_denies 1"),
        ("read path=/srv/host/data/a", "allow"),
        ("write path=ROOT/data/a", "ask argument_mismatch 2"),
    ]);
    let mut other = Office::new();
    other.workspace.bundle = Office::new().compile(FOLDERS).plan.bundle;
    other.workspace.location = Location::Remote;
    assert_eq!(other.compile(FOLDERS).plan.changes, []);
}

#[test]
fn a_condition_covers_the_other_targets_of_its_kind() {
    let office = Office::new();
    let many = (0..20)
        .map(|it| format!("to=a{it}@example.com cc=b{it}@example.com"))
        .collect::<Vec<_>>()
        .join(" ");
    office
        .compile(
            "[{ deny: office/send, when: { to: { domain: rival.test } } },
            { allow: office/send, when: { to: { domain: example.com } } },
            { allow: office/send, when: { to: { domain: partner.test } } },
            { allow: office/move, when: { source: { under: /a } } }]",
        )
        .expect(&[
            (
                "send to=a@example.com bcc=b@example.com subject=c@other.test",
                "allow rule_allows 2",
            ),
            (&format!("send {many}"), "allow rule_allows 2"),
            (
                "send to=a@example.com cc=b@partner.test bcc=",
                "allow rule_allows 2",
            ),
            (
                "send to=a@example.com bcc=b@other.test",
                "ask other_target 2",
            ),
            (
                "send to=a@example.com bcc=b@example.com,c@other.test",
                "ask other_target 2",
            ),
            ("send to=a@example.com bcc=everyone", "ask other_target 2"),
            ("send cc=a@example.com", "ask argument_mismatch 2"),
            (
                "send to=a@example.com bcc=b@rival.test",
                "deny rule_denies 1",
            ),
            ("move source=/a/1 destination=/a/2", "allow rule_allows 4"),
            ("move source=/a/1 destination=/b/2", "ask other_target 4"),
        ]);
    office
        .compile(
            "[{ allow: office/send, when: { to: { domain: example.com }, cc: { any: true } } },
            { allow: office/move, when: { source: { under: /a }, destination: { under: /b } } }]",
        )
        .expect(&[
            ("send to=a@example.com", "allow rule_allows 1"),
            (
                "send to=a@example.com cc=b@other.test",
                "allow rule_allows 1",
            ),
            (
                "send to=a@example.com bcc=b@other.test",
                "ask other_target 1",
            ),
            ("move source=/a/1 destination=/b/2", "allow rule_allows 2"),
        ]);
}

#[test]
fn the_first_reason_is_the_condition_that_failed() {
    let compiled = Office::new().compile(
        "[{ allow: office/pay, when: { name: a }, amount: up to €50 }, { allow: office/pay, when: { name: b }, limit: 20 EUR per day }]",
    );
    let evaluator = compiled.evaluator();
    for (call, cause, reason) in [
        (
            "pay name=a cents=5001 currency=EUR",
            "ask amount_exceeded 1",
            "rule 1 allows only up to 50 EUR",
        ),
        (
            "pay name=a cents=1 currency=USD",
            "ask other_currency 1",
            "the amount is in another currency, and rule 1 allows only up to 50 EUR",
        ),
        (
            "pay name=b cents=2001 currency=EUR",
            "ask limit_exceeded 2",
            "rule 2 allows only 20 EUR per day",
        ),
    ] {
        compiled.expect(&[(call, cause)]);
        assert_eq!(compiled.outcome(&evaluator, call).reasons[0], reason);
    }
    Office::new()
        .compile("[]\nbudgets: { all: { tools: office/pay, limit: '1,000 EUR per day' } }")
        .expect(&[
            ("pay cents=100000 currency=EUR", "ask"),
            ("pay cents=100001 currency=EUR", "deny budget_exceeded"),
            ("pay cents=1 currency=USD", "deny other_currency"),
        ]);
}

#[test]
fn the_reason_names_the_rule_for_the_calls_own_supplier() {
    let compiled = Office::new().compile(
        "[{ allow: office/pay, when: { currency: EUR, name: a } }, { allow: office/pay, when: { currency: EUR, name: b } },
            { allow: office/pay, user: approver, when: { name: c } }, { allow: office/pay, when: { name: d }, limit: 20 EUR per day }]",
    );
    compiled.expect(&[
        ("pay name=b cents=1 currency=USD", "ask argument_mismatch 2"),
        ("pay name=c cents=1 currency=USD", "ask other_caller 3"),
    ]);
    let outcome = compiled.outcome(&compiled.evaluator(), "pay name=d cents=2500 currency=EUR");
    let is_total = |it: &String| it.starts_with("the total for rule 4") && it.contains("25.00 EUR");
    assert!(outcome.reasons.iter().any(is_total), "{outcome:?}");
}

#[test]
fn rules_select_people_and_teams() {
    let compiled = Office::new().compile(
        "[{ deny: office/write, user: [contractors, anm] }, { allow: office/write, user: staff }]\nteams: { contractors: [gus], staff: [ann, gus] }",
    );
    compiled.expect(&[
        ("gus:write", "deny rule_denies 1"),
        ("GUS:write", "deny rule_denies 1"),
        ("ann:write", "allow rule_allows 2"),
        ("staff:write", "ask other_caller 2"),
        ("write", "ask other_caller 2"),
    ]);
    let [warning] = compiled.plan.warnings.as_slice() else {
        panic!("{:?}", compiled.plan.warnings)
    };
    assert!(
        warning.contains("`anm` is not a known person") && warning.ends_with("did you mean `ann`?")
    );
}

#[test]
fn an_allow_with_an_empty_value_is_an_error_and_matches_nothing() {
    let office = Office::new();
    for field in [
        "amount:",
        "amount: ''",
        "limit:",
        "user:",
        "agent:",
        "when:",
        "when: { cents: { min: 1, max: } }",
        "when: { name: { startsWith: '' } }",
    ] {
        let compiled = office.compile(&format!("\n  - allow: office/pay\n    {field}"));
        let error = compiled.project.require_values().unwrap_err().to_string();
        assert!(
            error.contains("controlplane.yaml:4: rule 1:") && error.contains("is empty"),
            "{error}"
        );
        compiled.expect(&[("pay name=a cents=1 currency=EUR", "ask")]);
    }
    for field in ["user:", "user: ''", "agent: ' '"] {
        office
            .compile(&format!("[{{ deny: office/read, {field} }}]"))
            .expect(&[("read", "deny rule_denies 1")]);
    }
}

#[test]
fn only_unambiguous_spellings_are_rewritten() {
    for (written, read) in [
        ("up to 1,000 EUR", "up to 1000 EUR"),
        ("over £1,234,567.50", "over 1234567.50 GBP"),
        ("49,99€ per day", "49.99 EUR per day"),
        ("1,000 per hour", "1000 per hour"),
    ] {
        assert_eq!(canonical(written), read);
    }
    for written in [
        "up to $50",
        "up to 1,000 KWD",
        "up to 1.000 EUR",
        "up to 0,500 EUR",
        "up to 1,00,000 EUR",
        "up to €5 USD",
    ] {
        assert_eq!(canonical(written), written);
    }
    let compiled = Office::new().compile("[{ deny: office/pay, when: { cents: '2' } }, { ask: office/pay, when: { cents: { min: '5' } }, quorum: '2' }]");
    compiled.expect(&[
        ("pay cents=2 currency=EUR", "deny rule_denies 1"),
        ("pay cents=5 currency=EUR", "ask rule_asks 2"),
    ]);
    assert_eq!(compiled.project.file.rules[1].quorum, Some(2));
}

#[test]
fn queries_that_only_read_are_automatic() {
    Office::new()
        .compile("[{ allow: office/query, when: { sql: { sql: read } } }]")
        .expect(&[
            ("query 'sql=SELECT count(*) FROM t'", "allow rule_allows 1"),
            (
                "query 'sql=SELECT 1; DROP TABLE t'",
                "ask argument_mismatch 1",
            ),
        ]);
}

#[test]
fn a_wrong_example_is_reported() {
    let compiled = Office::new().compile(
        "[{ deny: office/read, user: ann, agent: bot }]\nagents: [bot]\nexamples:
  - { call: office/read, user: ann, agent: bot, expect: deny }
  - { call: office/read, agent: bot, expect: deny }
  - { call: office/read, with: { pth: a }, expect: allow }",
    );
    let failures: Vec<_> = compiled
        .evaluator()
        .failures()
        .into_iter()
        .map(|it| it.message)
        .collect();
    assert_eq!(
        failures,
        [
            "example 2: expected `deny`, but the verdict is `allow`: read-only actions run automatically",
            "example 3: unknown argument `pth`: did you mean `path`?",
        ]
    );
}

fn ceilings(count: usize) -> String {
    let all = (1..=count).map(|it| {
        format!(
            "{{ allow: office/pay, when: {{ name: s{it} }}, amount: up to {} EUR }}",
            it % 400 + 1
        )
    });
    all.collect::<Vec<_>>().join(", ")
}

/// Returns the office with the ceilings applied.
fn check_suppliers(count: usize) -> Office {
    let mut office = Office::new();
    let [few, many] = [10, count].map(|it| office.compile(&format!("[{}]", ceilings(it))));
    let [few_bytes, bytes] =
        [&few, &many].map(|it| it.plan.bundle.policies["controlplane-rules.cedar"].len());
    assert!(bytes / count <= few_bytes / 10, "{few_bytes} {bytes}");
    assert_eq!(many.plan.warnings, [""; 0]);
    assert_eq!(
        many.plan
            .rows
            .iter()
            .filter(|it| it.by != "default")
            .count(),
        count
    );
    many.expect(&[
        (
            &format!("pay name=s{count} cents=100 currency=EUR"),
            &format!("allow rule_allows {count}"),
        ),
        (
            &format!("pay name=s{count} cents=49000 currency=EUR"),
            &format!("ask amount_exceeded {count}"),
        ),
    ]);
    office.workspace.bundle = many.plan.bundle;
    let denial = format!(
        "[{{ deny: office/pay, when: {{ name: s7 }} }}, {}]",
        ceilings(count)
    );
    assert!(!office.compile(&denial).plan.needs_confirmation());
    office
}

#[test]
fn each_supplier_can_have_a_ceiling() {
    let extended = check_suppliers(60).compile(&format!("[{}]", ceilings(61)));
    assert!(extended.plan.needs_confirmation());
}

#[test]
fn a_thousand_suppliers_can_have_a_ceiling() {
    check_suppliers(1_000);
}

#[test]
fn each_supplier_can_have_a_daily_limit() {
    let rules = |condition: fn(usize) -> String| {
        let all = (1..=40).map(|it| {
            format!(
                "{{ allow: office/pay, when: {{ name: {} }}, limit: {it} EUR per day }}",
                condition(it)
            )
        });
        format!("[{}]", all.collect::<Vec<_>>().join(", "))
    };
    let office = Office::new();
    let compiled = office.compile(&rules(|it| format!("s{it}")));
    compiled.expect(&[
        (
            "pay name=s40 cents=4000 currency=EUR",
            "allow rule_allows 40",
        ),
        (
            "pay name=s40 cents=4001 currency=EUR",
            "ask limit_exceeded 40",
        ),
        (
            "pay name=s41 cents=1 currency=EUR",
            "ask argument_mismatch 1",
        ),
    ]);
    let project = office.load(&rules(|it| format!("{{ startsWith: s{it} }}")));
    let error = project::plan::Plan::new(&project, &office.workspace)
        .unwrap_err()
        .chain();
    assert!(
        error.contains("more than 32 limits and budgets for one tool"),
        "{error}"
    );
}

#[test]
fn a_restriction_covers_the_tools_that_have_the_path_under_another_name() {
    let office = Office::new();
    let compiled =
        office.compile("[{ deny: office, when: { path: { under: /a } } }, { allow: office/move }]");
    compiled.expect(&[
        ("move source=/a/1 destination=/b/1", "deny rule_denies 1"),
        ("move source=/b/1 destination=/a/1", "deny rule_denies 1"),
        ("move source=/b/1 destination=/b/2", "allow rule_allows 2"),
    ]);
    assert!(
        !compiled.plan.warnings.concat().contains("office/move"),
        "{:?}",
        compiled.plan.warnings
    );
    office
        .compile("[{ ask: office, when: { path: { under: /a } } }, { deny: office/move }]")
        .expect(&[("move source=/a/1 destination=/a/2", "deny rule_denies 2")]);
}

#[test]
fn a_misspelled_currency_gets_a_warning() {
    let compiled = Office::new().compile("[{ allow: office/pay, amount: up to 50 ERU }]");
    let warnings = compiled.plan.warnings.concat();
    assert!(
        warnings.contains("`ERU` is not an ISO 4217 currency"),
        "{warnings}"
    );
}

#[test]
fn a_path_cannot_leave_an_allowed_prefix() {
    let rules = "[{ allow: office/write, when: { path: { startsWith: drafts/ } } }]";
    Office::new().compile(rules).expect(&[
        ("write path=drafts/a..b", "allow rule_allows 1"),
        ("write path=drafts/../payroll", "ask argument_mismatch 1"),
        ("write path=drafts/a/../..", "ask argument_mismatch 1"),
        (r"write 'path=drafts/..\payroll'", "ask argument_mismatch 1"),
        (
            "write path=drafts/%2e%2e/payroll",
            "ask argument_mismatch 1",
        ),
    ]);
}

#[test]
fn a_condition_that_only_compares_text_says_so() {
    let compiled = Office::new().compile(
        "[{ deny: office/query, when: { sql: write } }, { deny: office/send, when: { to: '*@other.test' } },
            { deny: office/read, when: { path: { startsWith: ./secret } } }]",
    );
    compiled.expect(&[
        ("query 'sql=DELETE FROM t'", "deny rule_denies 1"),
        ("query 'sql=SELECT 1'", "ask"),
    ]);
    let warnings = compiled.plan.warnings.concat();
    assert!(
        warnings.contains("write `{ domain: other.test }`") && warnings.contains("use `under`"),
        "{warnings}"
    );
}
