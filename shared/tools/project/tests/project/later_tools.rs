//! A rule also restricts the tools that are installed after it was compiled.

use contracts::{
    bundle::Bundle, operations::action::ActionSummary, rule::Decision, time::Timestamp,
};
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
    let names = [
        "to",
        "bcc",
        "body",
        "path",
        "output",
        "mode",
        "query",
        "address",
        "sql",
        "setup_sql",
        "file_path",
    ];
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

fn example(call: &str, with: &Value) -> Example {
    Example {
        call: call.to_owned(),
        with: with.as_object().unwrap().clone(),
        ..Example::default()
    }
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
        let evaluator = Evaluator::new(&project, &plan, Timestamp::from_millis(0)).unwrap();
        let outcome = evaluator.evaluate(&example(call, with)).unwrap();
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
            call("create a ticket for me", Decision::Allow),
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

#[test]
fn compiling_the_rules_again_loosens_no_restriction_on_a_target() {
    let files = Files::new();
    let mut known = workspace();
    known.actions[2].input["properties"]["sql"] = json!({ "type": "string" });
    let rules = json!([
        { "deny": "*", "when": { "to": { "domain": "rival.example" } } },
        { "deny": "*", "when": { "path": { "under": "/srv/secret" } } },
        { "deny": "*", "when": { "sql": "write" } },
    ]);
    let mut project = with_tool(&files, "shop");
    project.file.rules = serde_json::from_value(rules).unwrap();
    let pinned = Plan::new(&project, &known).unwrap();
    let manifests = pinned
        .tools
        .values()
        .flat_map(|it| it.manifests.clone())
        .collect();
    let installed = offline::Workspace::new(known.bundle.clone(), manifests)
        .unwrap()
        .actions();
    known.actions.extend(
        installed
            .into_iter()
            .filter(|it| it.skill_key.as_str() == "shop"),
    );
    let calls = [
        json!({ "address": "a@rival.example" }),
        json!({ "output": "/srv/secret/a" }),
        json!({ "query": "drop table orders" }),
    ];
    let calls = calls.map(|it| ("shop/send", it, Decision::Deny));
    expect_in(
        &known,
        &json!({ "rules": project.file.rules }).to_string(),
        &calls,
    );
    let evaluator = Evaluator::new(&project, &pinned, Timestamp::from_millis(0)).unwrap();
    // The schema of a tool in the file decides, but a remote one can still reach an absolute path.
    let decisions = calls.map(|it| evaluator.evaluate(&example(it.0, &it.1)).unwrap().decision);
    assert_eq!(
        decisions,
        [Decision::Allow, Decision::Deny, Decision::Allow]
    );
}

#[test]
fn an_argument_with_another_meaning_does_not_deny_a_call() {
    let mut before = workspace();
    before.actions[2].input["properties"]["body"] =
        json!({ "type": "object", "properties": { "country": { "type": "string" } } });
    expect_in(
        &before,
        "rules:
  - { deny: '*', when: { body.country: XX } }
  - { deny: '*/rem*', when: { to: { domain: rival.example } } }
  - { deny: '*', when: { path: { under: /srv/secret } } }",
        &[
            (
                "shop/remove",
                json!({ "query": "a@rival.example" }),
                Decision::Allow,
            ),
            ("shop/send", json!({ "body": "text" }), Decision::Allow),
            ("shop/send", json!({ "to": "2026-03-02" }), Decision::Allow),
            ("shop/send", json!({ "output": "/$name/" }), Decision::Allow),
            (
                "shop/remove",
                json!({ "guests": ["José"] }),
                Decision::Allow,
            ),
        ],
    );
}

#[test]
fn a_restriction_is_outdated_once_its_tool_or_argument_is_gone() {
    let text = "rules:
  - { allow: files/read, when: { mode: add } }
  - { deny: [files/read, mail], when: { mode: keep } }
  - { ask: files/write }
  - { deny: '*', when: { count: 3 } }
budgets: { reads: { tools: files/read_*, limit: 5 per day } }";
    let bundle = Files::new().plan(text, &workspace()).unwrap().bundle;
    let mut actions = workspace().actions;
    assert_eq!(outdated(&bundle, &actions), [""; 0]);
    actions.retain(|it| !["write", "read_all"].contains(&it.action.as_str()));
    for action in &mut actions {
        action.input = json!({ "type": "object", "properties": {} });
    }
    assert_eq!(
        outdated(&bundle, &actions),
        [
            "rule 1 is outdated, because `files/read` has no argument `mode`",
            "escaped: rule 2 is outdated, because `files/read` has no argument `mode`",
            "escaped: rule 2 is outdated, because `mail/send` has no argument `mode`",
            "escaped: rule 3 is outdated, because `files` has no tool `write`",
            "escaped: rule 4 is outdated, because `*` has no argument `count`",
            "escaped: the budget `reads` is outdated, because `files` has no tool `read_*`",
        ]
    );
}

fn outdated(bundle: &Bundle, actions: &[ActionSummary]) -> Vec<String> {
    let found = rules::outdated::of_installed(bundle, actions).into_iter();
    found
        .map(|it| {
            format!(
                "{}{}",
                if it.is_escaped { "escaped: " } else { "" },
                it.text
            )
        })
        .collect()
}

#[test]
fn an_entry_is_outdated_exactly_if_it_no_longer_compiles() {
    let files = Files::new();
    let mut without_mail = workspace();
    without_mail
        .actions
        .retain(|it| it.skill_key.as_str() != "mail");
    let mut without_tools = workspace();
    without_tools.actions.clear();
    for text in [
        "rules: [{ deny: mail }]",
        "rules: [{ allow: mail/send }]",
        "rules: [{ deny: [files/write, mail/send] }]",
        "rules: [{ deny: '*/send' }]",
        "rules: [{ deny: '*/sen*' }]",
        "rules: [{ deny: '*/sen*', when: { mode: add } }]",
        "rules: [{ allow: '*/sen*', limit: 5 per day }]",
        "rules: [{ ask: '*', when: { to: { domain: rival.example } } }]",
        "rules: [{ deny: '*', when: { count: 3 } }]",
        "budgets: { all: { tools: mail, limit: 5 per day } }",
        "budgets: { all: { tools: '*/sen*', limit: 5 per day } }",
    ] {
        let bundle = files.plan(text, &workspace()).unwrap().bundle;
        for later in [&without_mail, &without_tools] {
            let found = outdated(&bundle, &later.actions);
            let error = files.plan(text, later).err();
            assert_eq!(
                found.is_empty(),
                error.is_none(),
                "{text}: {found:?} {error:?}"
            );
        }
    }
}

#[test]
fn a_pattern_can_be_written_before_any_tool_matches_it() {
    let text = "rules:
  - { deny: '*/remove_*' }
  - { ask: '*/remov*', when: { mode: replace, count: { min: 10 } } }
  - { deny: '*/pa*', amount: over 1 EUR }
budgets: { payments: { tools: '*/pa*', limit: 0.50 EUR per day } }";
    let mut before = workspace();
    before.actions.retain(|it| it.skill_key.as_str() == "mail");
    let warnings = Files::new().plan(text, &before).unwrap().warnings;
    let unmatched = warnings
        .iter()
        .filter(|it| it.contains("no tool matches `*/"));
    assert_eq!(unmatched.count(), 4, "{warnings:?}");
    let remove = |count, expected| {
        (
            "shop/remove",
            json!({ "mode": "replace", "count": count }),
            expected,
        )
    };
    expect_in(
        &before,
        text,
        &[
            ("shop/remove_all", json!({}), Decision::Deny),
            remove(10, Decision::Ask),
            remove(9, Decision::Allow),
            ("shop/pay", json!({ "count": 101 }), Decision::Deny),
            ("shop/pay", json!({ "count": 51 }), Decision::Deny),
            ("shop/pay", json!({ "count": 50 }), Decision::Ask),
        ],
    );
    let misspelled = Files::new().plan("rules: [{ deny: '*/wirte' }]", &workspace());
    assert!(misspelled.err().unwrap().contains("did you mean `write`?"));
}

#[test]
fn a_restriction_on_a_kind_of_argument_needs_no_tool_with_its_name() {
    let text = "rules:
  - { deny: '*', when: { recipient: { domain: rival.example } } }
  - { deny: '*', when: { folder: { under: /srv/secret } } }";
    let call = |with, expected| ("shop/send", with, expected);
    let calls = [
        call(json!({ "to": "ann@rival.example" }), Decision::Deny),
        call(json!({ "output": "/srv/secret/key" }), Decision::Deny),
        call(
            json!({ "to": "ann@home.example", "path": "/srv/open" }),
            Decision::Allow,
        ),
    ];
    expect(text, &calls);

    // The file's own tools have such arguments under other names.
    let files = Files::new();
    let mut project = with_tool(&files, "shop");
    let rules = Project::load(&files.write("rules.yaml", text)).unwrap();
    project.file.rules = rules.file.rules;
    let plan = Plan::new(&project, &workspace()).unwrap();
    let evaluator = Evaluator::new(&project, &plan, Timestamp::from_millis(0)).unwrap();
    for (call, with, expected) in calls {
        let outcome = evaluator.evaluate(&example(call, &with)).unwrap();
        assert_eq!(outcome.decision, expected, "{with}: {outcome:?}");
    }
    for misspelled in [
        "ulr: { domain: rival.example }",
        "mdoe: add",
        "pth: { under: /srv }",
    ] {
        let text = format!("rules: [{{ deny: '*', when: {{ {misspelled} }} }}]");
        assert!(files.plan(text, &workspace()).is_err(), "{misspelled}");
    }
}

#[test]
fn a_lowered_budget_keeps_its_total_while_it_waits_although_a_tool_is_gone() {
    let files = Files::new();
    let budget = |max| format!("budgets: {{ all: {{ tools: '*', limit: {max} per day }} }}");
    let mut after = workspace();
    after.bundle = files.plan(budget(200), &after).unwrap().bundle;
    after.actions.retain(|it| it.skill_key.as_str() != "mail");
    assert!(!files.plan(budget(50), &after).unwrap().needs_confirmation());
    let project = Project::load(&files.write("controlplane.yaml", budget(50))).unwrap();
    let pending = project::restrictions::bundle(&project, &after)
        .unwrap()
        .pending
        .unwrap();
    assert!(
        pending.limits.keys().eq(after.bundle.limits.keys()),
        "{:?}",
        pending.limits
    );
}

#[test]
fn a_limit_with_conditions_does_not_let_a_new_tool_run_uncounted() {
    expect(
        "rules: [{ allow: '*/sen*', when: { mode: add }, limit: 1 per day }]",
        &[
            ("shop/send", json!({ "mode": "add" }), Decision::Ask),
            ("shop/send", json!({ "mode": "keep" }), Decision::Allow),
        ],
    );
}

#[test]
fn a_restriction_with_several_conditions_keeps_searching_an_unlisted_tool() {
    let call = |output, mode, expected| {
        (
            "mail/send",
            json!({ "path": "/a", "output": output, "mode": mode }),
            expected,
        )
    };
    expect(
        "rules: [{ deny: '*/sen*', when: { path: { under: /srv/payroll }, mode: add } }]",
        &[
            call("/srv/payroll/x", "add", Decision::Deny),
            call("file:///srv/payroll/x", "keep", Decision::Allow),
            call("/srv/open", "add", Decision::Allow),
        ],
    );
    expect(
        "rules: [{ deny: '*', when: { path: { under: /srv/payroll } } }]",
        &[(
            "shop/send",
            json!({ "file_path": "file:///srv/payroll/x" }),
            Decision::Deny,
        )],
    );
}

#[test]
fn a_waiting_edit_restricts_later_tools() {
    let files = Files::new();
    let mut applied = workspace();
    applied.bundle = files
        .plan(
            "rules: [{ deny: files/write }, { ask: '*/purge*' }]",
            &applied,
        )
        .unwrap()
        .bundle;
    for (edit, is_stricter) in [
        ("rules: [{ deny: files/write }, { deny: '*/purge*' }]", true),
        (
            "rules: [{ deny: '*/secret*' }, { deny: files/write }, { ask: '*/purge*' }]",
            true,
        ),
        (
            "rules: [{ ask: '*/purge*' }]\nbudgets: { all: { tools: '*/list*', limit: 1 per day } }",
            true,
        ),
        ("rules: [{ ask: '*/purge*' }, { allow: '*/list*' }]", false),
        ("rules: [{ deny: files/write }]", false),
    ] {
        let project = Project::load(&files.write("controlplane.yaml", edit)).unwrap();
        let bundle = project::restrictions::bundle(&project, &applied).unwrap();
        assert_eq!(bundle.pending.is_some(), is_stricter, "{edit}");
    }
}

#[test]
fn one_tool_that_loses_an_argument_outdates_a_rule_for_several() {
    let text = "rules: [{ deny: '*', when: { mode: replace } }]";
    let bundle = Files::new().plan(text, &workspace()).unwrap().bundle;
    let renamed = json!({ "type": "object", "properties": { "kind": { "type": "string" } } });
    let found = |key| rules::outdated::restrictions(&bundle, key, &[("send", &renamed)]);
    assert_eq!(
        found("mail"),
        ["rule 1 is outdated, because `mail/send` has no argument `mode`"]
    );
    assert_eq!(found("shop"), [""; 0]);
}

#[test]
fn a_rule_for_later_tools_behind_an_allow_is_a_warning() {
    let text = "rules: [{ allow: '*', only: reads }, { deny: '*/list_secret*' }]";
    let warnings = Files::new()
        .plan(text, &workspace())
        .unwrap()
        .warnings
        .join("\n");
    assert!(
        warnings.contains("rule 2: rule 1 can allow the same later tools"),
        "{warnings}"
    );
}

#[test]
fn a_condition_on_sql_covers_a_second_statement() {
    let mut workspace = workspace();
    let text = json!({ "type": "string" });
    for action in &mut workspace.actions {
        action.input =
            json!({ "type": "object", "properties": { "sql": text, "setup_sql": text } });
    }
    let call = |setup, expected| {
        (
            "mail/send",
            json!({ "sql": "SELECT 1", "setup_sql": setup }),
            expected,
        )
    };
    expect_in(
        &workspace,
        "rules: [{ allow: mail/send, when: { sql: read } }, { deny: mail/send }]",
        &[
            call("SELECT 2", Decision::Allow),
            call("DROP TABLE t", Decision::Deny),
        ],
    );
}
