//! Sign-in and personal accounts in the project file.

use project::{loaded::Project, plan::Plan};
use serde_json::json;

use crate::kit::{Files, workspace};

/// Loads a project whose one tool offers the kit's `files/read`.
fn pinned(files: &Files, fields: &str) -> Project {
    let file = files.write(
        "controlplane.yaml",
        format!("tools: {{ own: {{ {fields} }} }}"),
    );
    let mut project = Project::load(&file).unwrap();
    let source = project.entries().next().unwrap().source_digest();
    let read = json!({ "effect": "read", "risk": "low", "input": workspace().actions[0].input, "output": {} });
    let own = json!({ "source": source, "actions": { "read": read }, "mcp": { "read": { "tool": "read" } } });
    project.lock = serde_json::from_value(json!({ "tools": { "own": own } })).unwrap();
    project
}

#[test]
fn contradictory_settings_are_rejected() {
    for (fields, expected) in [
        ("command: x, personal: true", "{ env: NAME }"),
        ("command: x, signIn: {}", "does not apply"),
        ("url: x, personal: { env: KEY }", "only to a command"),
        ("url: x, personal: { header: a b }", "invalid name"),
        ("url: x, personal: { header: a, query: b }", "personal"),
        ("url: x, personal: { exchange: {} }", "signIn.issuer"),
        ("url: x, personal: true, sessions: shared", "cannot share"),
        ("url: x, signIn: { tokenUrl: x }", "set both"),
        (
            "url: x, signIn: { clientId: a, clientSecret: b }",
            "signIn.issuer",
        ),
        ("url: x, signIn: { parameters: { state: x } }", "`state`"),
    ] {
        let text = format!("tools: {{ own: {{ {fields} }} }}");
        let error = Files::new().plan(text, &workspace()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_personal_tool_is_served_without_its_shared_secret() {
    let files = Files::new();
    let project = pinned(
        &files,
        "command: x, env: { PIN: '${file:missing}' }, personal: { env: PIN }",
    );
    let entry = project.entries().next().unwrap();
    let skills = entry.skills().unwrap();
    assert!(
        skills.manifests[0]
            .skill_metadata()
            .unwrap()
            .personal_accounts
    );
    assert!(entry.server(&skills).is_ok());
}

#[test]
fn the_store_and_its_key_are_protected_from_a_tool_that_reaches_them() {
    let files = Files::new();
    let plan = Plan::new(&pinned(&files, "command: x /"), &workspace()).unwrap();
    let policies = json!(plan.bundle.policies).to_string();
    assert!(policies.contains(paths::CREDENTIALS), "{policies}");
    let places = &plan.bundle.places[paths::CREDENTIALS];
    for path in bridge::store::Store::from_environment().paths() {
        assert!(places.contains(path.to_str().unwrap()), "{places:?}");
    }
}
