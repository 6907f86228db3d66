//! Steps that are completed asynchronously, using the token from their call.

use contracts::{
    event::{Event, EventName, Service},
    ids::ExecutionId,
    problem::Code,
    subject::AggregateId,
};
use serde_json::{Value, json};
use testkit::http::Response;
use tokio::sync::mpsc;

use super::{
    api_client::{ANN, Api, SAM},
    pipeline::{World, one_step, workspace},
    worker::{reply, shop_calls},
};

/// Replies `accepted` to every call to the `shop` skill, and forwards the tokens.
async fn accepting(world: &World) -> mpsc::UnboundedReceiver<String> {
    let (tokens, given) = mpsc::unbounded_channel();
    let mut requests = shop_calls(&world.journal).await;
    tokio::spawn(async move {
        while let Some(request) = requests.next().await {
            let token = request.headers.iter().find(|(name, _)| name == "Cp-Token");
            tokens.send(token.unwrap().1.clone()).unwrap();
            let payload = json!({ "accepted": { "expiresAfterMs": 3_600_000 } });
            // The caller may have died in the meantime.
            let _ = request.respond(reply(&payload)).await;
        }
    });
    given
}

async fn report(api: &Api, who: &str, id: ExecutionId, more: &Value) -> Response {
    let mut body = json!({ "executionId": id, "stepId": "look" });
    for (field, value) in more.as_object().unwrap() {
        body[field] = value.clone();
    }
    api.call_as(who, "execution.step.report", &[], &body).await
}

#[tokio::test]
async fn accepted_step_can_be_completed_after_an_executor_restart() {
    let (world, services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let mut tokens = accepting(&world).await;
    let id = world.submit(&one_step("look", "test.shop/look")).await;
    let token = tokens.recv().await.unwrap();
    let accepted = world.until(id, EventName::StepAccepted).await;
    let Event::StepAccepted(accepted) = accepted.event else {
        panic!("{accepted:?}");
    };
    assert_eq!(
        accepted.expires_at.since_ms(accepted.accepted_at),
        3_600_000
    );
    services.executor.kill9().await;
    let _another = world.spawn(Service::Executor, "executor-2");

    let done = json!({ "token": token, "outcome": "completed", "output": { "found": true } });
    report(&api, SAM, id, &done).await.is(Code::Forbidden);
    let mut forged = done.clone();
    forged["token"] = "f".repeat(64).into();
    report(&api, ANN, id, &forged).await.is(Code::TokenInvalid);
    report(&api, ANN, id, &done).await.has_status(200);
    let history = world.completed(id).await;
    let output = history.iter().find_map(|recorded| match &recorded.event {
        Event::StepCompleted(completed) => Some(completed.output.clone()),
        _ => None,
    });
    assert_eq!(output, Some(json!({ "found": true })));
    // The skill was called only once, and a report after completion is rejected.
    assert!(tokens.try_recv().is_err());
    report(&api, ANN, id, &done).await.is(Code::ExecutionEnded);
}

#[tokio::test]
async fn reported_output_is_validated_against_the_actions_schema() {
    let (world, _services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let mut tokens = accepting(&world).await;
    let id = world.submit(&one_step("look", "test.shop/look")).await;
    let token = tokens.recv().await.unwrap();
    let both = json!({ "token": token, "outcome": "failed", "output": 1, "errorCode": "X" });
    let rejected = report(&api, ANN, id, &both).await;
    rejected.is(Code::InvalidInput).has_status(400);
    assert_eq!(rejected.body["findings"][0]["path"], "/output");
    let text = json!({ "token": token, "outcome": "completed", "output": "a text" });
    report(&api, ANN, id, &text).await.has_status(200);
    let history = world.finished(id).await;
    let failed = history.iter().find_map(|recorded| match &recorded.event {
        Event::StepFailed(failed) => Some(failed.error_code.clone()),
        _ => None,
    });
    assert_eq!(failed.as_deref(), Some("OUTPUT_INVALID"));
}

#[tokio::test]
async fn a_success_that_contradicts_a_resolution_raises_an_incident() {
    let (world, _services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let mut tokens = accepting(&world).await;
    let id = world.submit(&one_step("post", "test.shop/post")).await;
    world.approve(id, "post").await;
    let token = tokens.recv().await.unwrap();
    world.until(id, EventName::StepAccepted).await;
    api.call(
        "execution.cancel",
        &json!({ "executionId": id, "cancelledBy": ANN }),
    )
    .await
    .has_status(200);
    world.finished(id).await;
    let resolution = json!({ "executionId": id, "stepId": "post", "resolution": "not_done", "reason": "not seen" });
    api.call("execution.resolve", &resolution)
        .await
        .has_status(200);

    let done = json!({ "stepId": "post", "token": token, "outcome": "completed", "output": {} });
    report(&api, ANN, id, &done).await.has_status(200);
    let incidents = AggregateId::incident(workspace(), &id.to_string());
    let raised = world
        .until_any(&incidents, |it: &Event| {
            it.name() == EventName::IncidentRaised
        })
        .await
        .event;
    assert!(
        matches!(&raised, Event::IncidentRaised(it) if it.code == "OUTCOME_CONTRADICTED"),
        "{raised:?}"
    );
}
