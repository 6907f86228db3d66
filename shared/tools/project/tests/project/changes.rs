//! Which edits need a confirmation.

use crate::kit::{Files, workspace};

const BEFORE: &str = "
teams: { editors: [ann], others: [bob] }
budgets:
  mails: { tools: mail, limit: 100 per day }
rules:
  - allow: files/remove
    when: { path: { under: /data/drafts } }
    limit: 20 per hour
  - ask: files/remove
    approvers: [editors]
  - deny: files/write
";

fn needs_confirmation(old: &str, new: &str) -> bool {
    assert!(BEFORE.contains(old), "{old}");
    let files = Files::new();
    let mut workspace = workspace();
    workspace.bundle = files.plan(BEFORE, &workspace).unwrap().bundle;
    let principals = workspace.principals.as_mut().unwrap();
    for name in ["ann", "bob"] {
        let mut added = principals[0].clone();
        added.id = name.parse().unwrap();
        added.source = contracts::principal::PrincipalSource::Api;
        principals.push(added);
    }
    files
        .plan(BEFORE.replacen(old, new, 1), &workspace)
        .unwrap()
        .needs_confirmation()
}

#[test]
fn an_edit_that_loosens_nothing_applies_at_once() {
    let edits = [
        ("rules:", "# A comment.\nrules:"),
        ("rules:", "rules:\n  - deny: mail/send"),
        // These shadow the other rules.
        ("rules:", "rules:\n  - deny: '*'"),
        ("rules:", "rules:\n  - deny: files\n    only: writes"),
        ("/data/drafts", "/data/drafts/old"),
        ("20 per hour", "10 per hour"),
        ("100 per day", "50 per day"),
        ("deny: files/write", "deny: [files/write, files/read]"),
        (
            "ask: files/remove\n    approvers: [editors]",
            "deny: files/remove",
        ),
    ];
    for (old, new) in edits {
        assert!(!needs_confirmation(old, new), "{new}");
    }
}

#[test]
fn an_edit_that_loosens_anything_waits() {
    let edits = [
        ("/data/drafts", "/data"),
        ("/data/drafts", "/data/other"),
        ("20 per hour", "21 per hour"),
        ("20 per hour", "20 per hour per agent"),
        ("    limit: 20 per hour\n", ""),
        ("100 per day", "100 per hour"),
        ("mails:", "renamed:"),
        ("deny: files/write", "ask: files/write"),
        ("  - deny: files/write\n", ""),
        ("[editors]", "[editors, others]"),
        ("\n    approvers: [editors]", ""),
        ("[ann]", "[ann, bob]"),
        ("rules:", "agents: [new]\nrules:"),
        ("rules:", "trial: true\nrules:"),
        ("rules:", "timeZone: Pacific/Auckland\nrules:"),
        (
            "rules:",
            "schedules:\n  often: { cron: '* * * * *', call: files/read }\nrules:",
        ),
    ];
    for (old, new) in edits {
        assert!(needs_confirmation(old, new), "{old} -> {new}");
    }
}

#[test]
fn a_change_names_the_command_but_not_a_secret() {
    let files = Files::new();
    let file = files.write(
        "controlplane.yaml",
        "tools:\n  own: { command: serve --all, env: { API_KEY: abcdef123456, MODE: fast } }",
    );
    let changes = project::changes::before_pinning(
        &project::loaded::Project::load(&file).unwrap(),
        &workspace(),
    );
    assert_eq!(
        changes[0].text,
        r#"+ tool own: serve --all {"env":{"API_KEY":"[secret]","MODE":"fast"}}"#
    );
}

#[test]
fn what_the_file_does_not_manage_is_left_alone() {
    let files = Files::new();
    let mut workspace = workspace();
    let own = r#"@id("own") forbid (principal, action, resource == SkillAction::"mail/send");"#;
    workspace
        .bundle
        .policies
        .insert("own.cedar".to_owned(), own.to_owned());
    workspace.bundle = files
        .plan(
            "budgets:\n  reads: { tools: files, limit: 1 per day }",
            &workspace,
        )
        .unwrap()
        .bundle;
    let bundle = files.plan("", &workspace).unwrap().bundle;
    assert_eq!(bundle.policies["own.cedar"], own);
    assert!(bundle.limits.is_empty());
}

#[test]
fn a_change_shows_the_host_of_an_address_but_not_its_secrets() {
    let tool = "tools: { shop: { url: 'https://shop.example/mcp?key=hunter22' } }";
    let files = Files::new();
    let project = project::loaded::Project::load(&files.write("tool.yaml", tool)).unwrap();
    let changes = project::changes::before_pinning(&project, &workspace());
    assert_eq!(
        changes[0].text,
        "+ tool shop: https://shop.example/mcp?[secret]"
    );

    let text = "notifications:
  desk: { kind: webhook, url: 'https://desk.example/hook?token=hunter22', secretFile: desk.secret }
  chat: { kind: slack, url: 'https://chat.example/services/T1/hunter22hunter22hunter22' }";
    let changes = Files::new().plan(text, &workspace()).unwrap().changes;
    let shown: String = changes.into_iter().map(|it| it.text).collect();
    assert!(!shown.contains("hunter22"), "{shown}");
    assert!(
        shown.contains("https://desk.example/hook?[secret]"),
        "{shown}"
    );
}

#[test]
fn a_saved_entry_has_no_secrets_and_uses_the_current_ones() {
    let files = Files::new();
    let text = "tools: { shop: { url: 'https://shop.example/mcp', headers: { X-Login: 'app:${file:./password}@db' } } }";
    files.write("password", "first-hunter22");
    let mut project =
        project::loaded::Project::load(&files.write("controlplane.yaml", text)).unwrap();
    let source = project.entries().next().unwrap().source_digest();
    let action = serde_json::json!({ "effect": "read", "risk": "low", "input": { "type": "object" }, "output": {} });
    let pinned = serde_json::json!({ "source": source, "actions": { "list": action }, "mcp": { "list": { "tool": "list" } } });
    project.lock =
        serde_json::from_value(serde_json::json!({ "tools": { "shop": pinned } })).unwrap();
    let entry = project.entries().next().unwrap();
    let saved = serde_json::to_string(&entry.unresolved(&entry.skills().unwrap())).unwrap();
    assert!(!saved.contains("hunter22"), "{saved}");

    files.write("password", "second-hunter22");
    let saved: project::tools::skills::Unresolved = serde_json::from_str(&saved).unwrap();
    let server = serde_json::to_string(&saved.server(entry.name, entry.root).unwrap()).unwrap();
    assert!(server.contains("app:second-hunter22@db"), "{server}");
}
