//! Connections are lost while a worker is busy, so the worker cannot reply to the first call.

use std::{sync::Arc, time::Duration};

use contracts::{
    event::{Event, EventName, Service},
    events::executor::EffectOutcome,
    ids::ExecutionId,
};
use edge::config::names as settings;
use journal::{
    Journal,
    jetstream::{ConnectOptions, JetStreamJournal},
    request::{Incoming, Requests, skill_subject},
};
use serde_json::{Value, json};
use testkit::{process::Process, relay::Relay};
use tokio::time::timeout;

use super::{
    pipeline::{World, names, trusting, workspace},
    worker::{reply, shop_calls},
};

/// The time limit for a call to be resent. It is well below the step timeout.
const RESEND_TIMEOUT: Duration = Duration::from_secs(15);

/// The services, and a worker whose replies the test controls.
struct Stage {
    world: World,
    /// The worker's and the executor's connections to the broker.
    relays: [Relay; 2],
    calls: Box<dyn Requests>,
    services: Vec<Process>,
}

impl Stage {
    async fn start() -> Self {
        let world = World::with_an_account().await;
        let url = world.servers[0].url();
        let relays = [Relay::start(&url).await, Relay::start(&url).await];
        let url = relays[1].url();
        let relayed = [(settings::NATS_URL, url.as_str())];
        let services = vec![
            world.spawn(Service::Planner, "planner"),
            world.spawn(Service::Verifier, "verifier"),
            world.spawn_with(Service::Executor, "executor", &relayed),
        ];
        world.equip().await;
        let worker = ConnectOptions::new(relays[0].url(), "worker");
        let worker: Arc<dyn Journal> = Arc::new(JetStreamJournal::connect(&worker).await.unwrap());
        let subject = skill_subject(&workspace(), "shop");
        let calls = worker.serve(&subject, "worker").await.unwrap();
        Self {
            world,
            relays,
            calls,
            services,
        }
    }

    async fn call(&mut self) -> (Incoming, Value) {
        let call = timeout(RESEND_TIMEOUT, self.calls.next()).await;
        let call = call.expect("no call arrived").unwrap();
        let body = serde_json::from_slice(&call.payload).unwrap();
        (call, body)
    }

    /// Cuts a connection during the first call and expects a second call. The reply to the first is lost.
    async fn expect_resend(mut self, relay: usize) {
        let steps = json!([{ "id": "one", "uses": "test.shop/look", "with": {} }]);
        let id = self.world.submit(&steps).await;
        let (_lost, first) = self.call().await;
        self.relays[relay].cut();
        let (call, again) = self.call().await;
        for field in ["idempotencyKey", "attempt", "deadline"] {
            assert_eq!(first[field], again[field], "{field}");
        }
        call.respond(reply(&json!({ "output": {} }))).await.unwrap();
        let history = names(&self.world.finished(id).await);
        let steps = history.iter().filter(|name| name.contains(" one "));
        let steps: Vec<_> = steps.map(String::as_str).collect();
        assert_eq!(
            steps,
            [
                "execution.step.started one #1",
                "execution.step.completed one #1"
            ]
        );
    }
}

#[tokio::test]
async fn call_is_resent_after_the_worker_reconnects() {
    Stage::start().await.expect_resend(0).await;
}

#[tokio::test]
async fn call_is_resent_after_the_executor_reconnects() {
    Stage::start().await.expect_resend(1).await;
}

#[tokio::test]
async fn call_is_resent_although_the_broker_responds_slowly() {
    let mut stage = Stage::start().await;
    let steps = json!([{ "id": "one", "uses": "test.shop/look", "with": {} }]);
    stage.world.submit(&steps).await;
    let _lost = stage.call().await;
    stage.relays[1].delay(Duration::from_millis(400));
    stage.relays[0].cut();
    stage.services[2].line("resending the request").await;
    stage.relays[1].delay(Duration::ZERO);
    let (_call, again) = stage.call().await;
    assert_eq!(again["attempt"], 1);
}

#[tokio::test]
async fn error_after_a_lost_reply_leaves_the_outcome_unknown() {
    let mut stage = Stage::start().await;
    let steps = json!([{ "id": "one", "uses": "test.shop/refund", "with": {} }]);
    let id = stage.world.submit(&steps).await;
    stage.world.approve(id, "one").await;
    let _lost = stage.call().await;
    stage.relays[0].cut();
    let (call, _) = stage.call().await;
    let error = json!({ "error": { "code": "EXISTS" } });
    call.respond(reply(&error)).await.unwrap();
    let history = stage.world.finished(id).await;
    let is_unknown = |event: &Event| matches!(event, Event::StepFailed(it) if it.error_code == "EXISTS" && it.outcome == EffectOutcome::Unknown);
    assert!(
        history.iter().any(|it| is_unknown(&it.event)),
        "{history:?}"
    );
}

#[tokio::test]
async fn non_repeatable_call_is_not_resent() {
    let mut stage = Stage::start().await;
    let steps = json!([{ "id": "one", "uses": "test.shop/post", "with": {}, "timeoutMs": 10_000 }]);
    let id = stage.world.submit(&steps).await;
    stage.world.approve(id, "one").await;
    let _lost = stage.call().await;
    for relay in &stage.relays {
        relay.cut();
    }
    stage.world.until(id, EventName::StepFailed).await;
    let again = timeout(Duration::from_millis(500), stage.calls.next()).await;
    assert!(
        again.is_err(),
        "the call was resent, so its effect could happen twice"
    );
}

/// Loses the worker during a call, and connects another one after `intervene`. Returns whether it receives the call.
async fn is_resent_to_a_later_worker(
    forbids: bool,
    intervene: impl AsyncFnOnce(&World, ExecutionId),
) -> bool {
    let mut stage = Stage::start().await;
    let steps = json!([{ "id": "one", "uses": "test.shop/look", "with": {}, "timeoutMs": 15_000 }]);
    let id = stage.world.submit(&steps).await;
    let _lost = stage.call().await;
    // The broker must not see the worker unsubscribe, or it would count as a graceful shutdown.
    stage.relays[0].stall();
    drop(stage.calls);
    stage.relays[0].cut();
    stage.services[2].line("resending the request").await;
    intervene(&stage.world, id).await;
    if forbids {
        // A resend that was checked just before the intervention could still reach a worker that connects at once.
        stage.services[2].line("may not be resent").await;
    }
    let mut calls = shop_calls(&stage.world.journal).await;
    tokio::select! {
        call = calls.next() => serde_json::from_slice::<Value>(&call.unwrap().payload).unwrap()["attempt"] == 1,
        _ = stage.world.until(id, EventName::StepFailed) => false,
    }
}

#[tokio::test]
async fn a_later_worker_receives_a_lost_call_only_if_it_is_still_allowed() {
    let resent = tokio::join!(
        is_resent_to_a_later_worker(false, async |_, _| {}),
        is_resent_to_a_later_worker(true, async |world, id| world.cancel(id).await),
        is_resent_to_a_later_worker(true, async |world, _| {
            let mut bundle = trusting();
            bundle.policies.insert(
                "stop.cedar".to_owned(),
                r#"@id("stop") @reason("stop") forbid (principal, action, resource);"#.to_owned(),
            );
            world.activate(&bundle).await;
        }),
    );
    assert_eq!(resent, (true, false, false));
}
