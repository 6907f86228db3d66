//! A restriction on a folder or an address covers the other servers that a rule names.

use std::fs;

use contracts::time::Timestamp;
use project::{examples::Evaluator, file::Example, loaded::Project, plan::Plan};
use serde_json::json;

use crate::kit::{Files, workspace};

const TOOLS: &str = "tools:
  docs: { command: npx @modelcontextprotocol/server-filesystem ./docs }
  notes: { command: npx @modelcontextprotocol/server-filesystem ./notes }
  post: { command: post }
";

fn compile(files: &Files, rules: &str) -> (Project, Result<Plan, String>) {
    fs::create_dir_all(files.0.path().join("docs/secret")).unwrap();
    let file = files.write("controlplane.yaml", format!("{TOOLS}rules: {rules}"));
    let mut project = Project::load(&file).unwrap();
    let text = json!({ "type": "string" });
    let list = json!({ "type": "array", "items": text });
    let file = json!({ "type": "object", "properties": { "path": text, "name": text } });
    let files = json!({ "type": "array", "items": file });
    let mut tools = json!({});
    for entry in project.entries() {
        let (name, effect, properties) = match entry.name.as_str() {
            "post" => (
                "send",
                "write",
                json!({ "invitees": list, "attachments": files }),
            ),
            _ => ("read", "read", json!({ "path": text })),
        };
        let input = json!({ "type": "object", "properties": properties });
        let action = json!({ "effect": effect, "risk": "low", "input": input, "output": {} });
        tools[entry.name.as_str()] = json!({
            "source": entry.source_digest(), "actions": { name: action }, "mcp": { name: { "tool": name } },
        });
    }
    project.lock = serde_json::from_value(json!({ "tools": tools })).unwrap();
    let plan = Plan::new(&project, &workspace()).map_err(|it| it.chain());
    (project, plan)
}

#[track_caller]
fn expect(rules: &str, calls: &[(&str, &str, bool)]) -> String {
    let files = Files::new();
    let (project, plan) = compile(&files, rules);
    let plan = plan.unwrap();
    let evaluator = Evaluator::new(&project, &plan, Timestamp::from_millis(0)).unwrap();
    for (call, argument, is_denied) in calls {
        let argument = argument.replace("ROOT", project.root.to_str().unwrap());
        let example = Example {
            with: evaluator
                .arguments(call, std::slice::from_ref(&argument))
                .unwrap(),
            call: (*call).to_owned(),
            ..Example::default()
        };
        let outcome = evaluator.evaluate(&example).unwrap();
        let decision = outcome.decision.as_str();
        assert_eq!(
            decision == "deny",
            *is_denied,
            "{argument}: {:?}",
            outcome.reasons
        );
    }
    plan.warnings.concat()
}

#[test]
fn a_denied_folder_cannot_be_attached() {
    for tools in ["'*'", "[docs, post/send]"] {
        let warnings = expect(
            &format!("[{{ deny: {tools}, when: {{ path: {{ under: ./docs/secret }} }} }}]"),
            &[
                ("docs/read", "path=secret/a", true),
                ("notes/read", "path=secret/a", false),
                ("post/send", "attachments.path=ROOT/docs/secret/a", true),
                (
                    "post/send",
                    r#"attachments=[{"path": "b"}, {"path": "docs/Secret/a"}]"#,
                    true,
                ),
                (
                    "post/send",
                    r#"attachments=[{"path": "docs/a", "name": "Q1: $total"}]"#,
                    false,
                ),
                ("post/send", r#"invitees=["a@example.com"]"#, false),
            ],
        );
        assert!(!warnings.contains("other servers"), "{warnings}");
    }
}

#[test]
fn a_denied_domain_cannot_be_invited() {
    expect(
        "[{ deny: '*', when: { to: { domain: other.test } } }]",
        &[
            (
                "post/send",
                r#"invitees=["a@example.com", "b@other.test"]"#,
                true,
            ),
            ("post/send", r#"invitees=["a@example.com"]"#, false),
        ],
    );
}

#[test]
fn a_denial_for_one_server_names_the_tools_that_still_reach_the_folder() {
    let denial = "{ deny: docs, when: { path: { under: ./docs/secret } } }";
    let warnings = expect(&format!("[{denial}]"), &[]);
    assert!(
        warnings.contains("also take a path: post/send; to"),
        "{warnings}"
    );
    for other in [
        "{ deny: post }",
        "{ deny: post/send, when: { attachments.path: { under: ./docs/secret } } }",
    ] {
        let warnings = expect(&format!("[{denial}, {other}]"), &[]);
        assert!(!warnings.contains("other servers"), "{warnings}");
    }
}

#[test]
fn a_folder_that_no_named_server_reaches_is_an_error() {
    let rules = "[{ deny: [docs, notes], when: { path: { under: ./secret } } }]";
    let error = compile(&Files::new(), rules).1.unwrap_err();
    assert!(error.contains("cannot reach `./secret`"), "{error}");
}

#[test]
fn a_folder_without_under_gets_a_warning() {
    let warnings = expect("[{ deny: docs, when: { path: ./docs/secret } }]", &[]);
    assert!(
        warnings.contains("write `{ under: ./docs/secret }`"),
        "{warnings}"
    );
}
