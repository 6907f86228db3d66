//! A rule also restricts the tools that are installed after it was compiled.

use contracts::{rule::Decision, time::Timestamp};
use project::{
    examples::Evaluator, file::Example, loaded::Project, plan::Plan, workspace::Workspace,
};
use serde_json::{Value, json};

use crate::kit::{Files, workspace};

/// Returns a project whose only tool has the name `key`.
fn with_tool(files: &Files, key: &str) -> Project {
    let text = format!("tools: {{ {key}: {{ url: 'https://tools.example/mcp' }} }}");
    let mut project = Project::load(&files.write("later/controlplane.yaml", text)).unwrap();
    let text = json!({ "type": "string" });
    let names = ["to", "bcc", "body", "path", "output", "mode", "query"];
    let mut properties: Value = names.iter().map(|it| (*it, text.clone())).collect();
    properties["count"] = json!({ "type": "integer" });
    properties["guests"] = json!({ "type": "array", "items": text });
    let input = json!({ "type": "object", "properties": properties });
    let read = json!({ "effect": "read", "risk": "low", "input": input, "output": {} });
    let mut pay = read.clone();
    pay["effect"] = json!("money");
    pay["risk"] = json!("medium");
    pay["amount"] = json!({ "minor": "/count", "defaultCurrency": "EUR" });
    let actions = json!({ "send": read, "remove_all": read, "remove": read, "pay": pay });
    let names = actions.as_object().unwrap().keys();
    let mcp: Value = names.map(|it| (it, json!({ "tool": it }))).collect();
    let source = project.entries().next().unwrap().source_digest();
    let tools = json!({ key: { "source": source, "actions": actions, "mcp": mcp } });
    project.lock = serde_json::from_value(json!({ "tools": tools })).unwrap();
    project
}

/// Compiles `text` for the tools of `before`. Then installs another tool, or another version, and calls it.
#[track_caller]
fn expect_in(before: &Workspace, text: &str, calls: &[(&str, Value, Decision)]) {
    let files = Files::new();
    let bundle = files.plan(text, before).unwrap().bundle;
    for (call, with, expected) in calls {
        let project = with_tool(&files, call.split('/').next().unwrap());
        let mut plan = Plan::new(&project, &workspace()).unwrap();
        plan.bundle = bundle.clone();
        let example = Example {
            call: (*call).to_owned(),
            with: with.as_object().unwrap().clone(),
            ..Example::default()
        };
        let evaluator = Evaluator::new(&project, &plan, Timestamp::from_millis(0)).unwrap();
        let outcome = evaluator.evaluate(&example).unwrap();
        assert_eq!(outcome.decision, *expected, "{call} {with}: {outcome:?}");
    }
}

#[track_caller]
fn expect(text: &str, calls: &[(&str, Value, Decision)]) {
    expect_in(&workspace(), text, calls);
}

#[test]
fn a_pattern_matches_its_name() {
    expect(
        "rules: [{ ask: '*/remove' }, { deny: '*/re*_all' }]",
        &[
            ("shop/remove", json!({}), Decision::Ask),
            ("shop/remove_all", json!({}), Decision::Deny),
            ("shop/send", json!({}), Decision::Allow),
        ],
    );
}

#[test]
fn all_conditions_must_hold_for_its_arguments() {
    let call = |mode, count, expected| {
        (
            "shop/send",
            json!({ "mode": mode, "count": count }),
            expected,
        )
    };
    expect(
        "rules: [{ deny: '*', when: { mode: replace, count: { min: 10 } } }, { allow: '*', only: reads }]",
        &[
            call("replace", 10, Decision::Deny),
            call("replace", 9, Decision::Allow),
            call("add", 10, Decision::Allow),
            ("shop/send", json!({}), Decision::Allow),
        ],
    );
}

#[test]
fn a_restriction_covers_its_targets_under_other_names() {
    let call = |with, expected| ("shop/send", with, expected);
    expect(
        "rules:
  - { deny: '*', when: { to: { domain: rival.example } } }
  - { ask: '*', when: { path: { under: /srv/secret } } }",
        &[
            call(json!({ "to": "Ann@Rival.example" }), Decision::Deny),
            call(
                json!({ "to": "a@b.example", "bcc": "a@rival.example" }),
                Decision::Deny,
            ),
            call(
                json!({ "guests": ["ann", "a@rival.example"] }),
                Decision::Deny,
            ),
            call(
                json!({ "bcc": "a@b.example <a@rival.example>" }),
                Decision::Deny,
            ),
            call(
                json!({ "to": "a@b.example", "body": "a@rival.example" }),
                Decision::Allow,
            ),
            call(json!({ "path": "/srv/open/../secret/a" }), Decision::Ask),
            call(
                json!({ "path": "/srv/open", "output": "/srv/secret/a" }),
                Decision::Ask,
            ),
            call(
                json!({ "path": "/srv/open", "output": "short" }),
                Decision::Allow,
            ),
        ],
    );
}

#[test]
fn a_restriction_on_sql_covers_its_statements_but_not_its_search_terms() {
    let mut before = workspace();
    before.actions[2].input["properties"]["sql"] = json!({ "type": "string" });
    let call = |query, expected| ("shop/send", json!({ "query": query }), expected);
    expect_in(
        &before,
        "rules: [{ deny: '*', when: { sql: write } }]",
        &[
            call("DROP TABLE orders", Decision::Deny),
            call("/* */ delete from orders", Decision::Deny),
            call("select * from orders", Decision::Allow),
            call("orders to delete", Decision::Allow),
        ],
    );
}

#[test]
fn a_new_version_does_not_escape_the_rules_for_its_skill() {
    expect(
        "rules: [{ deny: mail, when: { mode: replace } }]",
        &[
            ("mail/remove", json!({ "mode": "replace" }), Decision::Deny),
            ("mail/remove", json!({ "mode": "add" }), Decision::Allow),
            ("shop/remove", json!({ "mode": "replace" }), Decision::Allow),
        ],
    );
    let own = "a@own.example";
    expect(
        "rules: [{ allow: mail, when: { to: { domain: own.example } } }, { ask: mail }]",
        &[
            (
                "mail/send",
                json!({ "to": own, "bcc": own }),
                Decision::Allow,
            ),
            (
                "mail/send",
                json!({ "to": own, "bcc": "a@b.example" }),
                Decision::Ask,
            ),
            ("mail/remove", json!({ "to": own }), Decision::Ask),
        ],
    );
}

#[test]
fn a_budget_and_a_limit_count_its_payments() {
    let pay = |cents, expected| ("shop/pay", json!({ "count": cents }), expected);
    expect(
        "rules: [{ allow: '*/pay', limit: 10 EUR per day }]
budgets: { all: { tools: '*', limit: 20 EUR per day } }",
        &[
            pay(1000, Decision::Allow),
            pay(1001, Decision::Ask),
            pay(2001, Decision::Deny),
            ("shop/send", json!({ "count": 2001 }), Decision::Allow),
        ],
    );
}
