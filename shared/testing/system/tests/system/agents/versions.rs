//! Tool calls and policies across imports and versions of a skill.

use contracts::canonical::Digest;
use futures::future::join_all;
use serde_json::{Value, json};

use crate::{
    cli::{assert_contains, edit_json},
    support::agent::{Office, assert_status, contains, execution, pending},
};

fn retry(attempts: u32) -> Value {
    json!({ "maxAttempts": attempts, "backoffMs": 1, "backoffMsMax": 1 })
}

#[tokio::test]
async fn an_upgrade_does_not_repeat_calls() {
    let office = Office::open().await;
    let agent = office.agent(0).await;

    // Release 77b665e stored calls with idempotency keys in this format.
    let draft = json!({ "steps": [{ "id": "call", "uses": "office@1.0.0/send", "with": {} }] });
    let key = Digest::of_json(&json!({ "draft": draft, "callId": "old" })).unwrap();
    let (draft, key) = (draft.to_string(), format!("mcp-{key}"));
    let text = "An agent calls `office/send`.";
    let old = office
        .world
        .submit(&[text, "--draft", &draft, "--channel", "mcp", "--key", &key]);
    let keyed = json!({ "_callId": "old" });
    assert_eq!(pending(&agent.call("office__send", keyed).await), old);

    let calls = [json!({}), json!({ "_callId": "new" })];
    let all = async || {
        let results = join_all(calls.clone().map(|it| agent.call("office__send", it))).await;
        results.iter().map(pending).collect::<Vec<_>>()
    };
    let before = all().await;
    office.upgrade();
    assert_eq!(all().await, before);
}

#[tokio::test]
async fn a_raised_effect_applies_to_old_versions_and_to_lost_responses() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    office.edit("get", "effect", "external");
    office.upgrade();

    // The running bridge has only the old version, so the call waits for a restart.
    let crash = pending(&agent.call("office__get", json!({ "reply": "crash" })).await);
    office.approve(&crash);
    agent
        .wait_until_pending_with(&crash, "does not serve `office@2.0.0`")
        .await;
    office.drain_and_restart_bridge().await;
    let lost = patient.wait_for(&crash).await;
    assert_status(&lost, "unknown");

    let plan = json!({ "steps": [{ "id": "a", "uses": "office@1.0.0/get", "with": {} }] });
    let pinned = agent.submit_plan("Read it", &plan).await;
    assert!(execution(&pinned)["approvalUrl"].is_string(), "{pinned}");
    assert_eq!(office.calls().len(), 1);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn an_import_does_not_enable_a_disabled_version() {
    let office = Office::open().await;
    office.upgrade();
    office.world.ask(&["skill", "disable", "office"]);
    office
        .import("2.0.0")
        .exits(1)
        .stderr_has("`office@2.0.0` is disabled");
}

#[tokio::test]
async fn a_rejected_import_leaves_the_bridge_file_unchanged() {
    let office = Office::open().await;
    let file = || std::fs::read(office.world.directory.path().join("office.bridge.json")).unwrap();
    let before = file();
    office.edit("send", "effect", "read");
    office.import("2.0.0").stderr_has("a lower effect");
    assert_eq!(file(), before);
}

#[tokio::test]
async fn activating_a_policy_warns_of_actions_that_are_not_installed() {
    let office = Office::open().await;
    let directory = office.world.write_default_bundle();
    let path = directory.to_str().unwrap();
    let forbid = |id, action| {
        format!(r#"@id("{id}") forbid (principal, action, resource == SkillAction::"{action}");"#)
    };
    let policies = forbid("right", "office/set")
        + &forbid("wrong", "office-part2/send")
        + r#"@id("few") forbid (principal, action, resource)
             when { context has limits && context.limits has sent && context.limits.sent.count > 1 };"#;
    std::fs::write(directory.join("own.cedar"), policies).unwrap();
    edit_json(directory.join("bundle.json"), |bundle| {
        bundle["limits"] = json!({ "sent": { "of": ["office/snd"], "per": "day" } });
    });
    let printed = office.world.type_in(&["policy", "activate", path]);
    let printed = printed.out + &printed.err;
    assert_contains(
        &printed,
        "`wrong` refers to `office-part2/send`, which is not installed: did you mean `office/send`?",
    );
    assert_contains(&printed, "limit `sent` refers to `office/snd`");
    assert!(!printed.contains("`right`"), "{printed}");
}

#[tokio::test]
async fn an_old_version_is_not_retried_if_the_current_version_forbids_retries() {
    let mut office = Office::open().await;
    office.edit("send", "remembersKeys", true);
    office.edit("send", "retry", retry(3));
    office.upgrade();
    office.edit("send", "remembersKeys", false);
    office.edit("send", "retry", retry(1));
    office.import("3.0.0").exits(0);
    office.restart_bridge().await;
    let plan = json!({ "steps": [{ "id": "a", "uses": "office@2.0.0/send", "with": { "reply": "crash" } }] });
    let id = pending(&office.agent(0).await.submit_plan("Send it", &plan).await);
    office.approve(&id);
    let ended = office.patient_agent().await.wait_for(&id).await;
    assert_status(&ended, "unknown");
    assert_eq!(office.calls().len(), 1);
    office.world.replays_without_differences();
}

#[tokio::test]
async fn changing_an_amount_to_a_smaller_unit_requires_a_reason() {
    let office = Office::open().await;
    let amount = json!({ "decimal": "/amount", "currency": "/currency" });
    office.edit("send", "amount", amount);
    office.upgrade();
    let amount = json!({ "minor": "/amount", "currency": "/currency" });
    office.edit("send", "amount", amount);
    office.import("3.0.0").stderr_has("a smaller unit");
}

#[tokio::test]
async fn an_old_version_with_another_default_currency_has_an_unknown_amount() {
    let office = Office::open().await;
    office.edit("send", "effect", "money");
    for (version, currency) in [("2.0.0", "USD"), ("3.0.0", "JPY")] {
        let amount = json!({ "minor": "/amount", "defaultCurrency": currency });
        office.edit("send", "amount", amount);
        office.import(version).exits(0);
    }
    let agent = office.patient_agent().await;
    for (uses, is_high) in [("office@3.0.0/send", false), ("office@2.0.0/send", true)] {
        let plan = json!({ "steps": [{ "id": "a", "uses": uses, "with": { "amount": 100 } }] });
        let preview = agent
            .call("preview_plan", json!({ "text": "Pay", "plan": plan }))
            .await;
        assert_eq!(
            preview["structuredContent"]["riskTier"] == "high",
            is_high,
            "{preview}"
        );
    }
}

#[tokio::test]
async fn editing_the_effect_or_retry_does_not_repeat_a_call_whose_response_was_lost() {
    let mut office = Office::open().await;
    office.edit("get", "effect", "write");
    office.edit("get", "retry", retry(3));
    office.upgrade();
    office.restart_bridge().await;
    let agent = office.patient_agent().await;
    let lost = agent.call("office__get", json!({ "reply": "crash" })).await;
    assert_status(&lost, "unknown");
    assert_eq!(office.calls().len(), 1);
}

#[tokio::test]
async fn a_raised_risk_applies_to_pending_calls() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let approved = pending(&agent.call("office__send", json!({})).await);
    let unchanged = pending(&agent.call("office__send_typed", json!({ "n": 1 })).await);
    office.stop_server();
    office.approve(&approved);
    office.approve(&unchanged);
    let allowed = pending(&agent.call("office__set", json!({})).await);
    office.edit("send", "risk", "high");
    office.edit("set", "risk", "high");
    office.upgrade_from_file();
    for execution in [&approved, &allowed] {
        agent
            .wait_until_pending_with(execution, "has been waiting for one approval")
            .await;
    }
    office.start_server();
    patient.wait_for(&unchanged).await;
    assert_eq!(office.calls(), [json!({ "n": 1 })]);
    office.approve(&allowed);
    assert_status(&patient.wait_for(&allowed).await, "completed");
    office.world.replays_without_differences();
}

#[tokio::test]
async fn a_pending_call_is_never_sent_to_a_different_server() {
    let mut office = Office::open().await;
    let (agent, patient) = (office.agent(0).await, office.patient_agent().await);
    let id = pending(&agent.call("office__send", json!({})).await);
    office.url.push_str("?tenant=other");
    office.upgrade();
    office.restart_bridge().await;
    office.approve(&id);
    let result = patient.wait_for(&id).await;
    contains(&result["content"][0], "SKILL_UNAVAILABLE");
    assert!(office.calls().is_empty());
}

#[tokio::test]
async fn removing_an_action_warns_that_the_earlier_version_still_has_it() {
    let office = Office::open().await;
    edit_json(office.world.scratch("office.skill.json"), |manifest| {
        let actions = manifest["metadata"]["actions"].as_object_mut().unwrap();
        actions.remove("send");
    });
    let imported = office.import("2.0.0");
    let warning = "plans that specify `office@1.0.0` can still call `send`: to prevent that, run `skill disable office \
     --only 1.0.0`";
    imported.stderr_has(warning);
    assert!(!office.import("3.0.0").err.contains("can still call"));
}
