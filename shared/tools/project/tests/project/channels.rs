//! What a channel adds to a project, and the entries that cannot work.

use contracts::registry::Role;
use serde_json::json;

use crate::kit::{Files, workspace};

const CHANNEL: &str = "channels:
  chat:
    kind: telegram
    secret: ${SECRET}
    token: ${TOKEN}
    users: { '15555550100': ann }
";

#[test]
fn a_link_needs_confirmation_and_grants_only_submission() {
    let plan = Files::new().plan(CHANNEL, &workspace()).unwrap();
    assert!(plan.needs_confirmation());
    let ann = plan.people.managed.iter().find(|it| it.0.as_str() == "ann");
    assert_eq!(ann.unwrap().1.roles, [Role::Agent].into());
    // A policy cannot be erased.
    assert!(!json!(plan.bundle).to_string().contains("15555550100"));
}

#[test]
fn an_entry_that_cannot_work_is_rejected() {
    for (addition, expected) in [
        (
            "    commands: [{ match: a, call: files/raed }]",
            "unknown tool",
        ),
        (
            "    commands: [{ match: a, call: channel/reply }]",
            "requires the argument `result`",
        ),
        (
            "    commands: [{ match: a, call: files/read, with: { path: '{b}' } }]",
            "`b` is missing",
        ),
        (
            "    commands: [{ match: a, signal: paid }]",
            "only to webhooks",
        ),
        (
            "    guest: ann\n    commands: [{ match: a, call: files/read, guests: true }]",
            "cannot act as a person",
        ),
        (
            "    commands: [{ match: '{count}', call: files/read }]",
            "add `:number`",
        ),
        (
            "    commands: [{ match: a, playbook: none }]",
            "unknown playbook",
        ),
        ("    aprovals: C1", "`approvals`"),
        ("    approvals: C1", "only to Slack"),
        (
            "  more: { kind: telegram, secret: '${A}', token: '${B}', users: { '15555550100': bob } }",
            "a different user",
        ),
        ("  mcp: { kind: webhook, secret: '${A}' }", "reserved"),
        (
            "rules: [{ deny: files, agent: channel-chat }]",
            "matches no call",
        ),
        ("tools: { channel: { command: x } }", "rename the tool"),
    ] {
        let error = Files::new()
            .plan(format!("{CHANNEL}{addition}"), &workspace())
            .unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_providers_user_is_linked_unless_a_restriction_depends_on_their_groups() {
    let linked = CHANNEL.replace(": ann", ": 'acme:ann'");
    let teams = "teams: { temps: ['group:temps'], desk: ['acme:ann', 'group:desk'] }";
    for (rule, is_accepted) in [
        ("deny: files, user: 'acme:ann'", true),
        ("deny: files, user: desk", true),
        ("allow: files, user: temps", true),
        ("deny: files, user: temps", false),
        ("ask: files, user: contractors", false),
    ] {
        let text = format!("{linked}{teams}\nrules: [{{ {rule} }}]");
        match Files::new().plan(text, &workspace()) {
            Ok(_) => assert!(is_accepted, "{rule}"),
            Err(error) => assert!(!is_accepted && error.contains("would evade"), "{error}"),
        }
    }
}

#[test]
fn different_commands_with_one_key_get_a_warning() {
    for (key, is_reported) in [("{id}", true), ("cancelled-{id}", false)] {
        let commands = json!([
            { "match": "paid", "call": "files/read", "with": { "path": "a" }, "key": "{id}" },
            { "match": "shipped", "signal": "shipped", "key": "{id}" },
            { "match": "cancelled", "call": "core.echo/echo", "key": key },
        ]);
        let shop = json!({ "kind": "webhook", "secret": "${A}", "commands": commands });
        let text = format!("channels: {}", json!({ "shop": shop }));
        let plan = Files::new().plan(text, &workspace()).unwrap();
        let warnings = plan.warnings.concat();
        assert_eq!(warnings.contains("the same `key`"), is_reported, "{key}");
    }
}

#[test]
fn a_rule_for_all_tools_warns_that_it_covers_replies() {
    for (first, is_reported) in [("files/read", true), ("channel/reply", false)] {
        let text = format!("{CHANNEL}rules: [{{ allow: {first} }}, {{ deny: '*' }}]");
        let plan = Files::new().plan(text, &workspace()).unwrap();
        assert_eq!(
            plan.warnings.concat().contains("allow: channel/reply"),
            is_reported
        );
    }
}

#[test]
fn one_approvals_channel_for_several_teams_gets_a_warning() {
    let plan = |approvals: &str| {
        let text = format!(
            "channels: {{ chat: {{ kind: slack, secret: '${{A}}', token: '${{B}}', approvals: {approvals} }} }}
teams: {{ finance: [ann], legal: [bob] }}
rules: [{{ ask: files/read, approvers: finance }}, {{ ask: files, approvers: legal }}]"
        );
        Files::new().plan(text, &workspace())
    };
    let warns = |approvals| {
        plan(approvals)
            .unwrap()
            .warnings
            .concat()
            .contains("all teams")
    };
    assert!(warns("C1"));
    assert!(!warns("{ finance: C1, legal: C2 }"));
    assert!(
        plan("{ finanse: C1 }")
            .unwrap_err()
            .contains("unknown team")
    );
    assert!(plan("{}").unwrap_err().contains("is empty"));
}
