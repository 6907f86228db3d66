//! `plan check` and `policy test`, which need no server but must agree with one.

use std::fs;

use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, read_json},
    world::{Answer, World, directory, type_in},
};

pub fn demo(path: &str) -> String {
    testkit::package_path(&format!("../../../deploy/demo/{path}"))
}

/// Installs a skill of the demo under the publisher that `up` trusts, and returns the manifest's path.
pub fn install_demo_skill(world: &World, key: &str) -> String {
    let mut manifest = read_json(demo(&format!("skills/{key}.json")));
    manifest["publisher"]["id"] = "development".into();
    world.install_skill(&manifest);
    world.write(&format!("{key}.json"), &manifest)
}

fn check(draft: &str, options: &[&str]) -> Answer {
    type_in(
        &[
            &["plan", "check", draft, "--skills", &demo("skills")],
            options,
        ]
        .concat(),
    )
}

/// Runs cases against one policy file. Also returns the JUnit report.
fn test_policy(policy: &str, cases: &Value, options: &[&str]) -> (Answer, String) {
    let directory = directory();
    let [bundle, suite, report] = ["bundle.json", "cases.json", "out/report.xml"]
        .map(|it| directory.path().join(it).display().to_string());
    let trust = json!({ "publishers": [{ "id": "support-team", "provenances": ["development"], "keys": [] }] });
    fs::write(
        &bundle,
        json!({ "policies": { "rules.cedar": policy }, "trust": trust }).to_string(),
    )
    .unwrap();
    fs::write(
        &suite,
        json!({ "skills": [demo("skills")], "cases": cases }).to_string(),
    )
    .unwrap();
    let output = type_in(
        &[
            &["policy", "test", &bundle, &suite, "--junit", &report],
            options,
        ]
        .concat(),
    );
    (output, fs::read_to_string(report).unwrap())
}

const ALLOW_ALL: &str = r#"@id("all") permit (principal, action, resource);"#;

#[test]
fn sample_outputs_settle_conditions_and_verdicts() {
    let draft = demo("authoring/refund.yaml");
    check(&draft, &[]).exits(0).stdout_has_all(&[
        "[order]\n  ↓\n[refund?] [replace?]",
        "with a sample for order",
    ]);
    let options = [
        "--json",
        "--outputs",
        &demo("authoring/outputs.yaml"),
        "--policy",
        &demo("authoring/policy"),
    ];
    let report = check(&draft, &options).exits(0).json();
    assert_eq!(
        (&report["verdict"], &report["missingOutputs"]),
        (&json!("autonomous"), &json!([]))
    );
    assert_eq!(
        (
            &report["steps"][1]["provisional"],
            &report["steps"][2]["skipped"]
        ),
        (&json!(false), &json!(true))
    );
    check(&draft, &["--mermaid"]).exits(0).stdout_has_all(&[
        "s0 --> s1",
        "s2 -. rollback .-> s3",
        "#34;delivered#34;",
    ]);
    check(&draft, &["--outputs", r#"{"order": {}}"#])
        .exits(2)
        .stderr_has("sample output of step `order` is invalid");
    check(&draft, &["--outputs", r#"{"ordr": {}}"#])
        .exits(2)
        .stderr_has("no such step");
    type_in(&["plan", "check", &draft])
        .exits(1)
        .stderr_has("add manifests with `--skills`");
}

#[test]
fn the_example_cases_exercise_budgets_and_quorums() {
    type_in(&[
        "policy",
        "test",
        &demo("authoring/policy"),
        &demo("authoring/cases.yaml"),
        "--strict",
    ])
    .exits(0)
    .stdout_has("6 passed, 0 failed");
}

#[test]
fn a_case_cannot_pass_for_the_wrong_reason() {
    let echo = "core.echo/echo";
    let cases = json!([
        { "name": "<b>&\"\u{1b}", "uses": echo, "expect": "blocked" },
        { "name": "typo", "uses": "support.orders/lokup", "expect": "blocked" },
        { "name": "rule", "uses": echo, "expect": "autonomous", "rules": ["other"] },
        { "name": "step", "uses": echo, "expect": "autonomous", "steps": { "cal": "autonomous" } },
        { "name": "quorum", "uses": echo, "expect": "autonomous", "quorum": 1 },
        { "name": "sample", "playbook": "order-status", "params": { "orderId": "1001" }, "expect": "autonomous" },
        { "name": "empty", "expect": "blocked" },
    ]);
    let (output, report) = test_policy(ALLOW_ALL, &cases, &[]);
    output.exits(1).stdout_has_all(&[
        "0 passed, 7 failed",
        "expected blocked, got autonomous",
        "does not compile",
        "add a sample",
    ]);
    assert_contains(&report, r#"tests="7" failures="7""#);
    assert_contains(&report, "&lt;b&gt;&amp;&quot;");
    assert!(!report.contains('\u{1b}'));
    let misspelled = json!([{ "name": "field", "uses": echo, "expect": "autonomous", "qorum": 2 }]);
    test_policy(ALLOW_ALL, &misspelled, &[])
        .0
        .exits(2)
        .stderr_has("qorum");
}

#[test]
fn a_sample_failure_with_an_unknown_outcome_stops_the_fallback() {
    let refund =
        json!({ "orderId": "1001", "amountMinor": 100, "currency": "EUR", "reason": "damaged" });
    let steps = json!([
        { "id": "first", "uses": "support.refunds/refund", "with": refund, "onFailure": "continue" },
        { "id": "second", "uses": "support.refunds/refund", "with": refund, "after": ["first"] },
    ]);
    for (code, is_unknown) in [
        ("API_FAILED", true),
        ("API_BROKE_OFF", true),
        ("OUTPUT_NOT_JSON", true),
        ("API_REFUSED", false),
        ("CARD_DECLINED", false),
    ] {
        let mut case = json!({
            "name": code, "draft": { "steps": steps }, "failures": { "first": code }, "expect": "autonomous",
            "started": ["first", "second"],
        });
        if is_unknown {
            case["started"] = json!(["first"]);
            case["fails"] = json!("the outcome was unknown");
        }
        test_policy(ALLOW_ALL, &json!([case]), &[]).0.exits(0);
    }
}

#[test]
fn waits_advance_the_clock_and_unexercised_rules_are_listed() {
    let policy = format!(
        r#"{ALLOW_ALL} @id("night") forbid (principal, action, resource) when {{ context.time.hour >= 20 }};"#
    );
    let case = |hours: u64, expect| {
        let steps = json!([
            { "id": "wait", "uses": "core.wait/wait", "with": { "ms": hours * 3_600_000 } },
            { "id": "signal", "uses": "core.signal/wait", "with": { "name": "go" }, "needs": ["wait"] },
            { "id": "say", "uses": "core.echo/echo", "with": { "text": { "$from": "/steps/signal/output/data" } } },
        ]);
        json!([{ "name": "wait", "draft": { "steps": steps }, "outputs": { "signal": { "data": 1 } }, "expect": expect,
            "started": if hours > 8 { json!(["wait"]) } else { json!(["wait", "signal", "say"]) } }])
    };
    test_policy(&policy, &case(9, "blocked"), &["--strict"])
        .0
        .exits(0);
    test_policy(&policy, &case(1, "autonomous"), &[])
        .0
        .exits(0)
        .stdout_has("1 rule that no case exercises:\n  night");
    test_policy(&policy, &case(1, "autonomous"), &["--strict"])
        .0
        .exits(1);
}

#[test]
fn an_agents_earlier_reads_affect_its_later_calls() {
    let policy = format!(
        r#"{ALLOW_ALL} @id("leak") forbid (principal, action == Action::"runAutonomous", resource)
        when {{ context has task && context.task.readPersonalData }};"#
    );
    let case = |before: Value, expect| {
        json!({
            "name": "mail", "actor": { "type": "agent" }, "before": before, "expect": expect,
            "uses": "support.mail/send", "with": { "to": "customer@example.com", "subject": "Hello", "body": "Hello" },
        })
    };
    let lookup = json!([{ "uses": "support.orders/lookup", "with": { "orderId": "1001" } }]);
    test_policy(
        &policy,
        &json!([case(json!([]), "autonomous"), case(lookup, "assist")]),
        &[],
    )
    .0
    .exits(0);
}

#[test]
fn a_syntax_error_shows_its_line_and_a_hint() {
    let cases = json!([{ "name": "any", "uses": "core.echo/echo", "expect": "blocked" }]);
    for (line, hint) in [
        ("when { true and false };", "`&&`"),
        ("when { context.channel = \"a\" };", "`==`"),
        ("when { context.channel == 'a' };", "double quotes"),
        ("when { 1 < 10.50 };", "minor units"),
        ("when { true }", "end each rule with `;`"),
        ("; # note", "starts with `//`"),
    ] {
        let (output, report) = test_policy(
            &format!("@id(\"a\") permit (principal, action, resource)\n{line}"),
            &cases,
            &[],
        );
        output
            .exits(2)
            .stderr_has(&format!("2 | {line}"))
            .stderr_has(hint);
        assert_contains(&report, r#"failures="1""#);
    }
}

#[tokio::test]
async fn a_server_computes_the_same_plan_and_verdict() {
    let world = World::up().await;
    let manifest = install_demo_skill(&world, "support.refunds");
    for (amounts, risk) in [([100, 200], "medium"), ([30_000, 30_000], "high")] {
        let with = json!({ "orderId": "1001", "amountMinor": { "$item": "" }, "currency": "EUR", "reason": "late" });
        let draft = json!({ "steps": [{ "id": "pay", "uses": "support.refunds/refund", "forEach": amounts, "with": with }] }).to_string();
        let offline = world.ask(&["plan", "check", &draft, "--skills", &manifest]);
        let id = world.submit(&["Refund", "--draft", &draft]);
        world.wait_until(&id, "step.blocked").await;
        let online = &world.ask(&["execution", "get", &id])["execution"];
        assert_eq!(
            ["planHash", "verdict", "risk"].map(|it| &offline[it]),
            ["planHash", "verdict", "riskTier"].map(|it| &online[it])
        );
        assert_eq!(offline["risk"], risk);
    }
}

#[test]
fn only_decisive_rules_count_and_misspelled_actions_are_reported() {
    let policy = format!(
        r#"{ALLOW_ALL}
        @id("votes") permit (principal, action == Action::"runAssisted", resource);
        @id("typo") forbid (principal, action, resource == SkillAction::"support.orders/lokup");
        @id("no-wait") forbid (principal, action, resource in Skill::"core.wait");"#
    );
    let cases = json!([
        { "name": "allowed", "uses": "core.echo/echo", "expect": "autonomous", "started": ["call"] },
        { "name": "denied", "uses": "core.wait/wait", "with": { "ms": 1 }, "expect": "blocked", "started": [] },
    ]);
    let report = test_policy(&policy, &cases, &["--json"]).0.exits(0).json();
    assert_eq!(
        (&report["untestedRules"], &report["cases"][1]["rules"]),
        (&json!(["typo", "votes"]), &json!(["no-wait"]))
    );
    assert_contains(
        &report["warnings"].to_string(),
        "did you mean `support.orders/lookup`",
    );
}

#[test]
fn a_compensation_counts_toward_the_verdict_unless_its_step_is_skipped() {
    for (when, verdict) in [("true", "assist"), ("false", "autonomous")] {
        let undo = json!({ "uses": "support.accounts/delete", "with": { "customerId": "c-1", "reason": "undo" } });
        let draft = json!({ "steps": [{ "id": "a", "uses": "core.echo/echo", "when": when, "compensate": undo }] });
        assert_eq!(
            check(&draft.to_string(), &["--json"]).exits(0).json()["verdict"],
            verdict
        );
    }
}

#[test]
fn a_new_skill_project_contains_every_module_of_its_sdk() {
    for (language, modules) in [("python", "src/control_plane"), ("typescript", "dist")] {
        let directory = directory();
        let project = directory.path().join("project");
        type_in(&[
            "skill",
            "new",
            "acme.shop",
            "--language",
            language,
            "--out",
            project.to_str().unwrap(),
        ])
        .exits(0);
        let sdk = testkit::package_path(&format!("../../sdk/{language}/{modules}"));
        for module in fs::read_dir(sdk).unwrap().map(Result::unwrap) {
            let copy = project
                .join("vendor")
                .join(modules)
                .join(module.file_name());
            assert!(
                module.path().is_dir() || copy.exists(),
                "{} is missing",
                copy.display()
            );
        }
    }
}
