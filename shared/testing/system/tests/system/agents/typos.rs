//! A misspelled name is reported to the user, even where the input is valid.

use std::fs;

use serde_json::json;

use crate::{
    cli::assert_contains,
    support::agent::Office,
    world::{Answer, World},
};

fn set_rule(world: &World, trigger: &str, destination: &str) -> Answer {
    let rules = json!({ "rules": [{ "on": [trigger], "to": [destination] }] });
    world.type_in(&["notice", "set", &world.write("rules.json", &rules)])
}

#[tokio::test]
async fn a_rule_for_an_unknown_destination_is_reported_by_set_list_and_doctor() {
    let world = World::up_notifying().await;
    let warning = "destination `aprovers` is not configured";
    set_rule(&world, "approval.waits", "aprovers")
        .exits(0)
        .stdout_has(warning);
    world.type_in(&["notice", "list"]).stdout_has(warning);
    let problem = "a rule sends to `aprovers`, which is not configured";
    world.type_in(&["doctor"]).exits(1).stdout_has(problem);
}

#[tokio::test]
async fn an_error_shows_its_finding_once_and_refers_to_commands() {
    let world = World::up().await;
    let answer = set_rule(&world, "approval.wait", "desk");
    answer
        .stderr_has("/rules/0/on/0")
        .stderr_has("(INVALID_INPUT)");
    assert_eq!(
        answer.err.matches("use one of").count(),
        1,
        "{}",
        answer.err
    );

    world
        .type_in(&["hold", "lift", "--all"])
        .stderr_has("`controlplane hold list`");
}

#[tokio::test]
async fn a_misspelled_action_fails_only_a_strict_policy_check() {
    let world = World::up().await;
    let directory = world.write_default_bundle();
    let bundle = directory.to_str().unwrap();
    let strict = || world.type_in(&["policy", "check", "--strict", bundle]);
    strict().exits(0);

    let rule =
        r#"@id("no-echo") forbid (principal, action, resource == SkillAction::"core.echo/ecko");"#;
    fs::write(directory.join("typo.cedar"), rule).unwrap();
    world
        .type_in(&["policy", "check", bundle])
        .exits(0)
        .stdout_has(", 1 warning");
    strict()
        .exits(1)
        .stdout_has("did you mean `core.echo/echo`?");

    let rule = r#"@id("no-echo") forbid (principal, action, resource)
        when { "core.ecko" == resource.skill || ["wait", "ecko"].contains(resource.name) };"#;
    fs::write(directory.join("typo.cedar"), rule).unwrap();
    strict().exits(1).stdout_has_all(&[
        "`core.ecko`, which is not installed",
        "did you mean `echo`?",
        ", 2 warnings",
    ]);

    let other = r#"@id("a") forbid (principal, action, resource == SkillAction::"core_echo__echo")
        unless { context has inputs.qeury };"#;
    fs::write(directory.join("typo.cedar"), other).unwrap();
    strict().exits(1).stdout_has_all(&[
        "use `SkillAction::\"core.echo/echo\"`",
        "`context.inputs.qeury`, which is not declared",
    ]);

    fs::rename(directory.join("typo.cedar"), directory.join("typo.cedar~")).unwrap();
    strict().exits(0);
    fs::write(directory.join("typo.ceder"), rule).unwrap();
    strict().exits(2).stderr_has("typo.ceder` would be ignored");
}

#[tokio::test]
async fn an_agent_that_misspells_a_name_gets_the_similar_one() {
    let office = Office::open().await;
    let agent = office.agent(0).await;
    for (name, advice) in [
        (
            "office__sendd",
            "did you mean `office__send`? If not, list the tools again",
        ),
        ("office__archive", "list the tools again"),
    ] {
        let response = agent.request("tools/call", json!({ "name": name })).await;
        assert_eq!(
            response["error"]["message"],
            format!("unknown tool `{name}`: {advice}")
        );
    }
    let call = json!({ "name": "office__set", "arguments": { "_callID": "k9" } });
    let message = &agent.request("tools/call", call).await["error"]["message"];
    assert_contains(message.as_str().unwrap(), "did you mean `_callId`?");
    let plan = json!({ "steps": [{ "id": "a", "uses": "office__set" }] });
    for name in ["dryRun", "callId"] {
        let arguments = json!({ "text": "Set it", "plan": plan, name: "yes" });
        let call = json!({ "name": "submit_plan", "arguments": arguments });
        let result = &agent.request("tools/call", call).await["result"];
        assert_eq!(result["isError"], true);
        assert_contains(
            result["content"][0]["text"].as_str().unwrap(),
            &format!("unknown argument `{name}`"),
        );
    }
    assert!(office.calls().is_empty());
}

#[tokio::test]
async fn a_policy_check_warns_about_a_principal_with_the_wrong_type_or_a_misspelled_id() {
    let world = World::up().await;
    world.ask(&[
        "user",
        "add",
        "robot",
        "--role",
        "submitter",
        "--type",
        "agent",
    ]);
    let directory = world.write_default_bundle();
    for (principal, warning) in [
        (
            r#"User::"robot""#,
            Some(r#"did you mean `Agent::"robot"`?"#),
        ),
        (
            r#"Agent::"robott""#,
            Some(r#"did you mean `Agent::"robot"`?"#),
        ),
        (r#"Agent::"robot""#, None),
        (r#"User::"from-an-identity-provider""#, None),
    ] {
        let rule = format!(r#"@id("ban") forbid (principal == {principal}, action, resource);"#);
        fs::write(directory.join("ban.cedar"), rule).unwrap();
        let answer = world.type_in(&["policy", "check", "--strict", directory.to_str().unwrap()]);
        answer
            .exits(warning.is_some().into())
            .stdout_has(warning.unwrap_or("valid"));
    }
}

/// An MCP server that requires the variables `MODE` and `TOKEN`.
const SERVER_WITH_VARIABLES: &str = r#"
import json, os, sys
assert (os.environ["MODE"], os.environ["TOKEN"]) == ("production", "s3cret-token")
results = {
    "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}, "serverInfo": {"name": "n", "version": "1"}},
    "tools/list": {"tools": [{"name": "echo", "inputSchema": {"type": "object"}}]},
}
for request in map(json.loads, sys.stdin):
    if "id" in request:
        result = results.get(request["method"])
        body = {"result": result} if result else {"error": {"code": -32601, "message": "unknown"}}
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **body}), flush=True)
"#;

#[test]
fn an_import_distinguishes_secret_variables_from_settings() {
    let directory = crate::world::directory();
    let mut import = crate::world::command(&["skill", "import", "mcp", "--key", "app"]);
    import.args(["--env", "TOKEN", "--set-env", "MODE=production"]);
    import.args(["--", "python3", "-c", SERVER_WITH_VARIABLES]);
    import.env("TOKEN", "s3cret-token").current_dir(&directory);
    let imported = crate::cli::run(&mut import);
    imported
        .exits(0)
        .stdout_has("`TOKEN` is treated as a secret");
    assert!(!imported.out.contains("`MODE`"));
    let file = fs::read(directory.path().join("app.bridge.json")).unwrap();
    let file: serde_json::Value = serde_json::from_slice(&file).unwrap();
    assert_eq!(
        file["skills"][0]["tools"]["mcp"]["server"]["process"]["environment"],
        json!({ "MODE": "production", "TOKEN": { "variable": "TOKEN" } })
    );
}

#[tokio::test]
async fn a_schedule_without_a_plan_prints_a_warning() {
    let world = World::up().await;
    let create = [
        "schedule", "create", "yearly", "Say helo", "--cron", "@yearly",
    ];
    let created = world.type_in(&create);
    created
        .exits(0)
        .stdout_has("each run waits for an external planner");
}
