//! The actions that an MCP client is offered.

use contracts::{
    facts::{Actor, ActorType},
    plan::Verdict,
};
use policy::{engine::Engine, evaluation::evaluate_plan, offered::Offer};
use serde_json::json;
use testkit::fixtures::actor;

use crate::fixtures::{PERMIT_ALL, bundle, catalogue, engine, facts, plan, shipped, workspace};

fn agent(name: &str) -> Actor {
    Actor {
        kind: ActorType::Agent,
        ..actor(name, &["intent.submit"])
    }
}

fn client_of(name: &str) -> Actor {
    Actor {
        client: Some("editor".to_owned()),
        ..agent(name)
    }
}

fn hidden(engine: &Engine, caller: &Actor) -> Vec<String> {
    let catalogue = &catalogue();
    let workspace = &workspace();
    let offer = Offer {
        engine,
        catalogue,
        workspace,
        caller,
    };
    let mut names = Vec::new();
    for skill in catalogue.available_skills(workspace) {
        let denied = offer.denied_actions(skill);
        names.extend(denied.iter().map(|it| format!("{}/{it}", skill.pin.key)));
    }
    names
}

/// Returns a bundle that forbids `mail/send` under each of the conditions.
fn forbidding(conditions: &[&str]) -> Engine {
    let mut policies = vec![PERMIT_ALL.to_owned()];
    for (index, condition) in conditions.iter().enumerate() {
        policies.push(format!(r#"@id("f{index}") forbid (principal, action, resource in Skill::"mail") when {{ {condition} }};"#));
    }
    engine(&bundle(&policies.join("\n")))
}

#[test]
fn the_default_policy_hides_nothing() {
    assert_eq!(hidden(&shipped(), &agent("sam")), [""; 0]);
}

#[test]
fn an_action_is_hidden_only_if_every_call_is_denied() {
    let cases: [(&[&str], bool); 10] = [
        (&[r#"principal == Agent::"sam""#], true),
        (&[r#"principal == Agent::"other""#], false),
        (
            &[r#"context has channel && context.channel == "mcp""#],
            true,
        ),
        (&["context has task"], true),
        (&["context has task && context.task.readUntrusted"], false),
        (&["context.time.hour < 9"], false),
        (&["!(context has amount)"], false),
        (&[r#"context.usesSecrets || resource.name == "send""#], true),
        (&["context.usesSecrets", "!context.usesSecrets"], true),
        (&["context.usesSecrets", "context.time.hour < 9"], false),
    ];
    for (conditions, is_hidden) in cases {
        let expected = Vec::from_iter(is_hidden.then_some("mail/send"));
        assert_eq!(
            hidden(&forbidding(conditions), &agent("sam")),
            expected,
            "{conditions:?}"
        );
    }
}

#[test]
fn an_action_needs_a_permit_that_could_match() {
    let permit = r#"@id("p") permit (principal, action, resource) when { context has amount && resource.skill != "mail" };"#;
    assert_eq!(
        hidden(&engine(&bundle(permit)), &agent("sam")),
        ["mail/send"]
    );
}

#[test]
fn policies_about_a_user_hide_actions_from_their_clients() {
    for condition in [
        r#"principal == User::"sam""#,
        r#"context has task && context.task has endUser && context.task.endUser == "sam""#,
    ] {
        let engine = forbidding(&[condition]);
        assert_eq!(hidden(&engine, &client_of("sam")), ["mail/send"]);
        assert_eq!(hidden(&engine, &client_of("other")), [""; 0]);
        assert_eq!(hidden(&engine, &agent("sam")), [""; 0]);
    }
}

#[test]
fn a_signed_in_client_is_evaluated_as_an_agent_and_as_its_user() {
    let plan = plan(&[("s", "mail/send", json!({}))]);
    let mut facts = facts("send it", &plan);
    facts.actor = client_of("sam");
    for (condition, expected) in [
        (r#"principal == User::"sam""#, Verdict::Blocked),
        ("principal is Agent", Verdict::Blocked),
        (r#"principal == Agent::"editor""#, Verdict::Autonomous),
    ] {
        let evaluation = evaluate_plan(Some(&forbidding(&[condition])), &facts, &plan);
        assert_eq!(evaluation.verdict, expected, "{condition}");
    }
}
