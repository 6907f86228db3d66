//! A worker dies during a call, and a user resolves the unknown outcome.

use std::process::Command;

use axum::{Json, Router, extract::State, routing::post};
use contracts::{
    event::{Event, EventName},
    ids::ExecutionId,
    problem::Code,
};
use serde_json::{Value, json};
use testkit::{
    http::{Response, listen},
    process::{Process, binary},
};
use tokio::sync::watch;

use super::{
    api_client::Api,
    pipeline::{World, assert_last},
};

/// A mock API that sends letters and counts them.
#[derive(Clone)]
struct PostOffice {
    url: String,
    sent: watch::Sender<usize>,
    /// While this is set, letters are sent but the response is withheld.
    is_silent: watch::Sender<bool>,
}

impl PostOffice {
    async fn open() -> Self {
        let (listener, address) = listen().await;
        let office = Self {
            url: format!("http://{address}"),
            sent: watch::Sender::new(0),
            is_silent: watch::Sender::new(false),
        };
        let routes = Router::new()
            .route("/letters", post(Self::send))
            .with_state(office.clone());
        tokio::spawn(async move { axum::serve(listener, routes).await });
        office
    }

    async fn send(State(office): State<Self>) -> Json<Value> {
        office.sent.send_modify(|sent| *sent += 1);
        let mut is_silent = office.is_silent.subscribe();
        is_silent.wait_for(|is_silent| !is_silent).await.unwrap();
        Json(json!({ "receipt": "by the post office" }))
    }

    fn sent(&self) -> usize {
        *self.sent.borrow()
    }

    /// Starts a worker that calls the post office for the skill `shop`.
    async fn worker(&self, world: &World) -> Process {
        let file = json!({ "skills": [{
            "key": "test.shop", "version": "1.0.0", "entryPoint": "shop",
            "tools": { "http": {
                "server": { "url": self.url, "private": true },
                "actions": { "post": { "method": "POST", "path": "/letters" } },
            } },
        }] });
        let file = world.sandbox.write("bridge.json", &file);
        let mut command = Command::new(binary("controlplane"));
        command.args(["bridge", "http", "--workspace", "demo", "--nats-url"]);
        command.arg(world.url()).arg(file);
        let worker = world.sandbox.spawn("bridge", command);
        worker.line("the bridge serves").await;
        worker
    }
}

/// Kills a worker after it has sent a letter but before it reports the result.
async fn in_doubt(world: &World, office: &PostOffice) -> ExecutionId {
    let letter = json!({ "about": { "$from": "/steps/post/output/body/receipt" } });
    let steps = json!([
        { "id": "post", "uses": "test.shop/post", "with": {}, "timeoutMs": 2000 },
        { "id": "note", "uses": "core.echo/echo", "with": letter },
    ]);
    let before = office.sent();
    office.is_silent.send_replace(true);
    let worker = office.worker(world).await;
    let id = world.submit(&steps).await;
    world.approve(id, "post").await;
    let mut sent = office.sent.subscribe();
    sent.wait_for(|sent| *sent > before).await.unwrap();
    worker.kill9().await;
    assert_last(&world.finished(id).await, "execution.failed STEP_FAILED");
    office.is_silent.send_replace(false);
    id
}

async fn resolve(api: &Api, id: ExecutionId, more: Value) -> Response {
    let mut body = json!({ "executionId": id, "stepId": "post", "reason": "I asked them" });
    let fields = more.as_object().unwrap().clone();
    body.as_object_mut().unwrap().extend(fields);
    api.call("execution.resolve", &body).await
}

/// Returns the receipt that the last step recorded.
async fn noted(world: &World, id: ExecutionId) -> Value {
    world.until(id, EventName::ExecutionCompleted).await;
    let history = world.history(id).await;
    let noted = history.iter().find_map(|recorded| match &recorded.event {
        Event::StepCompleted(it) if it.step_id.as_str() == "note" => Some(it.output.clone()),
        _ => None,
    });
    noted.unwrap()["about"].clone()
}

#[tokio::test]
async fn user_resolves_the_outcome_of_a_call_whose_worker_died() {
    let (world, _services) = World::running(1).await;
    let api = Api::open(&world, "intake").await;
    let office = PostOffice::open().await;

    let id = in_doubt(&world, &office).await;
    let done = json!({ "resolution": "done", "output": { "body": { "receipt": "seen by ann" } } });
    let response = resolve(&api, id, done.clone()).await;
    assert_eq!(response.has_status(200)["runId"], format!("{id}:2"));
    assert_eq!(noted(&world, id).await, "seen by ann");
    assert_eq!(office.sent(), 1);
    let again = resolve(&api, id, done).await;
    assert_eq!(again.body["resolvedAt"], response.body["resolvedAt"]);
    let other = resolve(&api, id, json!({ "resolution": "not_done" })).await;
    other.is(Code::AlreadyResolved).has_status(409);

    let id = in_doubt(&world, &office).await;
    let worker = office.worker(&world).await;
    let response = resolve(&api, id, json!({ "resolution": "not_done" })).await;
    response.has_status(200);
    assert_eq!(noted(&world, id).await, "by the post office");
    assert_eq!(office.sent(), 3);
    worker.kill9().await;

    let id = in_doubt(&world, &office).await;
    let _worker = office.worker(&world).await;
    let response = resolve(&api, id, json!({ "resolution": "retry" })).await;
    response.has_status(200);
    // The approval covered one letter, not a second one.
    world.blocked(id, 2).await;
    world.approve(id, "post").await;
    assert_eq!(noted(&world, id).await, "by the post office");
    assert_eq!(office.sent(), 5);
}
