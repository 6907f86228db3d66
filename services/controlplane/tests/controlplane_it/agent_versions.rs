//! Tool calls and policies across imports and versions of a skill.

use contracts::canonical::Digest;
use futures::future::join_all;
use serde_json::json;

use crate::agent::{Office, contains, execution, pending};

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
    assert_eq!(
        pending(
            &agent
                .call("office__send", json!({ "_callId": "old" }))
                .await
        ),
        old
    );

    let calls = [json!({}), json!({ "_callId": "new" })];
    let all = async || {
        let results = join_all(
            calls
                .iter()
                .map(|it| agent.call("office__send", it.clone())),
        )
        .await;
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
    office.restart_bridge().await;
    let lost = patient.wait_for(&crash).await;
    assert_eq!(execution(&lost)["status"], "unknown", "{lost}");

    let plan = json!({ "steps": [{ "id": "a", "uses": "office@1.0.0/get", "with": {} }] });
    let pinned = agent
        .call("submit_plan", json!({ "text": "Read it", "plan": plan }))
        .await;
    assert!(execution(&pinned)["approvalUrl"].is_string(), "{pinned}");
    assert_eq!(office.calls().len(), 1);
    office.replays_without_differences();
}

#[tokio::test]
async fn an_import_does_not_enable_a_disabled_version() {
    let office = Office::open().await;
    office.upgrade();
    office.world.ask(&["skill", "disable", "office"]);
    let again = office.import("2.0.0");
    assert_eq!(again.code, 1, "{}", again.out);
    assert!(
        again.err.contains("`office@2.0.0` is disabled"),
        "{}",
        again.err
    );
}

#[tokio::test]
async fn a_rejected_import_leaves_the_bridge_file_unchanged() {
    let office = Office::open().await;
    let file = || std::fs::read(office.world.directory.path().join("office.bridge.json")).unwrap();
    let before = file();
    office.edit("send", "effect", "read");
    let lowered = office.import("2.0.0");
    assert!(lowered.err.contains("a lower effect"), "{}", lowered.err);
    assert_eq!(file(), before);
}

#[tokio::test]
async fn activating_a_policy_warns_of_actions_that_are_not_installed() {
    let office = Office::open().await;
    let directory = office.world.directory.path().join("bundle");
    let path = directory.to_str().unwrap();
    office.world.ask(&["policy", "default", "--write", path]);
    let forbid = |id, action| {
        format!(r#"@id("{id}") forbid (principal, action, resource == SkillAction::"{action}");"#)
    };
    let policies = forbid("right", "office/set")
        + &forbid("wrong", "office-part2/send")
        + r#"@id("few") forbid (principal, action, resource)
             when { context has limits && context.limits has sent && context.limits.sent.count > 1 };"#;
    std::fs::write(directory.join("own.cedar"), policies).unwrap();
    let file = directory.join("bundle.json");
    let mut bundle: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    bundle["limits"] = json!({ "sent": { "of": ["office/snd"], "per": "day" } });
    std::fs::write(file, bundle.to_string()).unwrap();
    let printed = office.world.type_in(&["policy", "activate", path]);
    let printed = printed.out + &printed.err;
    assert!(
        printed.contains(
            "`wrong` refers to `office-part2/send`, which is not installed: did you mean `office/send`?"
        ),
        "{printed}"
    );
    assert!(
        printed.contains("limit `sent` refers to `office/snd`"),
        "{printed}"
    );
    assert!(!printed.contains("`right`"), "{printed}");
}

#[tokio::test]
async fn an_old_version_is_not_retried_if_the_current_version_forbids_retries() {
    let mut office = Office::open().await;
    office.edit("send", "remembersKeys", true);
    office.edit(
        "send",
        "retry",
        json!({ "maxAttempts": 3, "backoffMs": 1, "backoffMsMax": 1 }),
    );
    office.upgrade();
    office.edit("send", "remembersKeys", false);
    office.edit(
        "send",
        "retry",
        json!({ "maxAttempts": 1, "backoffMs": 1, "backoffMsMax": 1 }),
    );
    assert_eq!(office.import("3.0.0").code, 0);
    office.restart_bridge().await;
    let plan = json!({ "steps": [{ "id": "a", "uses": "office@2.0.0/send", "with": { "reply": "crash" } }] });
    let arguments = json!({ "text": "Send it", "plan": plan });
    let id = pending(&office.agent(0).await.call("submit_plan", arguments).await);
    office.approve(&id);
    let ended = office.patient_agent().await.wait_for(&id).await;
    assert_eq!(
        (&execution(&ended)["status"], office.calls().len()),
        (&json!("unknown"), 1)
    );
    office.replays_without_differences();
}

#[tokio::test]
async fn changing_an_amount_to_a_smaller_unit_requires_a_reason() {
    let office = Office::open().await;
    office.edit(
        "send",
        "amount",
        json!({ "decimal": "/amount", "currency": "/currency" }),
    );
    office.upgrade();
    office.edit(
        "send",
        "amount",
        json!({ "minor": "/amount", "currency": "/currency" }),
    );
    let lowered = office.import("3.0.0");
    assert!(lowered.err.contains("a smaller unit"), "{}", lowered.err);
}

#[tokio::test]
async fn an_old_version_with_another_default_currency_has_an_unknown_amount() {
    let office = Office::open().await;
    office.edit("send", "effect", "money");
    for (version, currency) in [("2.0.0", "USD"), ("3.0.0", "JPY")] {
        office.edit(
            "send",
            "amount",
            json!({ "minor": "/amount", "defaultCurrency": currency }),
        );
        let imported = office.import(version);
        assert_eq!(imported.code, 0, "{}", imported.err);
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
    office.edit(
        "get",
        "retry",
        json!({ "maxAttempts": 3, "backoffMs": 1, "backoffMsMax": 1 }),
    );
    office.upgrade();
    office.restart_bridge().await;
    let agent = office.patient_agent().await;
    let lost = agent.call("office__get", json!({ "reply": "crash" })).await;
    assert_eq!(execution(&lost)["status"], "unknown", "{lost}");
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
    assert_eq!(
        execution(&patient.wait_for(&allowed).await)["status"],
        "completed"
    );
    office.replays_without_differences();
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
    let file = office.world.directory.path().join("office.skill.json");
    let mut manifest: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    manifest["metadata"]["actions"]
        .as_object_mut()
        .unwrap()
        .remove("send");
    std::fs::write(file, manifest.to_string()).unwrap();
    let imported = office.import("2.0.0");
    let warning = "plans that specify `office@1.0.0` can still call `send`: to prevent that, run `skill disable office \
     --only 1.0.0`";
    assert!(imported.err.contains(warning), "{}", imported.err);
    assert!(!office.import("3.0.0").err.contains("can still call"));
}
