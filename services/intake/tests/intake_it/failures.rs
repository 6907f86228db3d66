use contracts::{
    event::Service,
    events::{RULES_VERSION, executor::ExecutionCompleted, intake::CancelRequested},
    ids::RunId,
    problem::Code,
};
use host::clock::{Ambient as _, System};
use serde_json::{Value, json};

use super::{
    cases::{UNKNOWN_ID, bundle, echo, installation, intent, intent_ids, manifest, refund},
    in_process::{WORKSPACE, World, a_moment, memory},
};

#[tokio::test]
async fn failed_append_is_not_acknowledged() {
    let log = memory();
    let world = World::alone_on(&log).await;
    log.fail_appends(1);
    let response = world.submit(&intent(echo())).await;
    response.is(Code::LogUnavailable);
    assert_eq!(response.header("retry-after"), Some("1"));
    world.submit(&intent(echo())).await.ok();
}

/// The append succeeded but its acknowledgment was lost, so the caller retries with the same idempotency key.
#[tokio::test]
async fn retry_after_a_lost_acknowledgment_returns_the_same_execution() {
    let log = memory();
    let world = World::alone_on(&log).await;
    let key = "k";
    log.lose_responses(1);
    let lost = world.submit_once(key, &intent(echo())).await;
    lost.is(Code::LogUnavailable);
    a_moment().await;
    let again = world.submit_once(key, &intent(echo())).await;
    again.has_status(200);
    world.assert_only_received(&again).await;
}

/// Neither reads nor the optimistic concurrency check can see the execution that the key created earlier, so it
/// could be started twice.
#[tokio::test]
async fn stored_but_unreadable_execution_is_not_started_again() {
    let log = memory();
    let world = World::alone_on(&log).await;
    let key = "k";
    let wanted = intent(echo());
    let call = || world.submit_once(key, &wanted);
    call().await.ok();
    log.fail_reads(true);
    call().await.is(Code::LogUnavailable);
    log.fail_reads(false);
    let again = call().await;
    again.has_status(200);
    world.assert_only_received(&again).await;
}

/// A lagging replica yields a stale fold, which must not be the basis of any response or rejection.
#[tokio::test]
async fn stale_fold_does_not_cause_a_rejection() {
    let log = memory();
    let world = World::on(&log).await.equipped().await;
    let (execution, _) = world.blocked(refund(), "refund").await;
    log.lag(4);
    // The stale fold has neither a plan nor a block.
    let vote = json!({ "executionId": execution, "stepId": "refund", "approvedBy": "ada" });
    world.approve("ada", &vote).await.ok();
    log.lag(1000);
    let cancel = json!({ "executionId": execution, "cancelledBy": "sam" });
    world.cancel("sam", &cancel).await.ok();
}

/// The skill was reinstalled elsewhere, but a stale fold still shows it as disabled.
#[tokio::test]
async fn stale_fold_does_not_cause_a_command_to_be_skipped() {
    let log = memory();
    let world = World::on(&log).await.equipped().await;
    let disable = json!({ "skillKey": "acme.orders", "disabledBy": "sam" });
    let first = world.disable(&disable).await;
    let install = installation(&manifest("1.0.0"));
    world.install(&install).await.ok();
    log.lag(2);
    let second = world.disable(&disable).await;
    assert!(
        second.text("disabledAt") > first.text("disabledAt"),
        "{second:#?}"
    );
}

#[tokio::test]
async fn outcome_that_does_not_arrive_in_time_is_reported_as_pending() {
    let world = World::alone().await;
    let submitted = world.submit(&intent(echo())).await;
    let ids = intent_ids(&submitted);
    let requests: [(&str, Value); 3] = [
        ("plan.compile", ids),
        ("skill.install", installation(&manifest("1.0.0"))),
        ("policy.activate", json!({ "bundle": bundle() })),
    ];
    for (operation, input) in requests {
        let response = world.call("sam", operation, &input).await;
        response.is(Code::OutcomePending);
        assert!(
            response.body["position"]
                .as_str()
                .unwrap()
                .starts_with("v1."),
            "{response:#?}"
        );
        // A repeated request waits for the same outcome, and is not recorded twice.
        let again = world.call("sam", operation, &input).await;
        again.is(Code::OutcomePending);
        assert_eq!(again.body["position"], response.body["position"]);
    }
}

#[tokio::test]
async fn corrupt_history_rejects_further_commands() {
    let world = World::alone().await;
    let key = "k";
    let submitted = world.submit_once(key, &intent(echo())).await;
    let execution = submitted.text("executionId");
    // Completing a run that never started is illegal.
    let id = execution.parse().unwrap();
    let illegal = ExecutionCompleted {
        execution_id: id,
        run_id: RunId {
            execution: id,
            number: 1,
        },
        completed_at: System.now(),
        outcome: None,
        rules: 1,
    };
    world.store(Service::Executor, &execution, illegal).await;
    let plan = json!({ "planId": UNKNOWN_ID });
    let compile = json!({ "intentId": submitted.text("intentId") });
    let approve = json!({ "stepId": "say", "approvedBy": "ada" });
    let reject = json!({ "stepId": "say", "rejectedBy": "ada", "reason": "" });
    for (who, operation, mut input) in [
        ("sam", "plan.compile", compile),
        ("sam", "plan.verify", plan.clone()),
        ("sam", "execution.start", plan),
        ("sam", "execution.cancel", json!({ "cancelledBy": "sam" })),
        ("ada", "execution.approve", approve),
        ("ada", "execution.reject", reject),
    ] {
        input["executionId"] = json!(execution);
        world
            .call(who, operation, &input)
            .await
            .is(Code::ExecutionCorrupt);
    }
    let again = world.submit_once(key, &intent(echo())).await;
    again.is(Code::ExecutionCorrupt);
    assert_eq!(world.names(&execution).await.len(), 2);
}

/// This binary cannot fold decisions made under newer rules, so it rejects requests about that execution until it
/// is upgraded.
#[tokio::test]
async fn execution_decided_under_newer_rules_requires_an_upgrade() {
    let world = World::alone().await;
    let submitted = world.submit(&intent(echo())).await;
    let execution = submitted.text("executionId");
    let cancelled = CancelRequested {
        execution_id: execution.parse().unwrap(),
        by: serde_json::from_value(json!({ "type": "user", "id": "sam", "grants": [] })).unwrap(),
        reason: None,
        requested_at: System.now(),
        rules: RULES_VERSION + 1,
    };
    world.store(Service::Intake, &execution, cancelled).await;
    let plan = json!({ "planId": UNKNOWN_ID });
    let compile = json!({ "intentId": submitted.text("intentId") });
    for (operation, mut input) in [
        ("execution.cancel", json!({ "cancelledBy": "sam" })),
        ("execution.start", plan),
        ("plan.compile", compile),
    ] {
        input["executionId"] = json!(execution);
        let response = world.call("sam", operation, &input).await;
        response.is(Code::LogUnavailable).mentions("upgrade");
    }
    assert_eq!(world.names(&execution).await.len(), 2);
}

/// The broker is killed and restarted. Every acknowledged intent survives, and an unacknowledged one can be resent
/// with its idempotency key.
#[tokio::test]
async fn intents_survive_a_broker_restart() {
    let mut world = World::on_broker().await;
    let input = json!({ "workspaceId": WORKSPACE, "text": "before" });
    let before = world.submit(&input).await.text("executionId");
    let mut broker = world.broker.take().unwrap();
    broker.kill9().await;
    let key = "during";
    let input = intent(echo());
    let (during, ()) = tokio::join!(world.submit_once(key, &input), broker.restart());
    let execution = if during.status == 201 {
        during.text("executionId")
    } else {
        during.is(Code::LogUnavailable);
        let again = world.submit_once(key, &input).await;
        again.text("executionId")
    };
    assert_eq!(world.names(&before).await[0], "intent.received");
    assert_eq!(world.count(&execution, "intent.received").await, 1);
}
