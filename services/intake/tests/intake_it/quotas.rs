//! Quotas, with intake running as a process on a real broker. No planner takes the intents, so they stay in the
//! backlog.

use std::time::Duration;

use contracts::{event::Service, problem::Code};
use edge::{config::names, http::admission::Limits};
use futures::future::join_all;
use journal::{
    Connection as _, Streams as _,
    delivery::{ConsumerSpec, Purpose},
    jetstream::JetStreamJournal,
};
use serde_json::{Value, json};
use testkit::{
    http::Response,
    process::Process,
    time::{poll, soon},
};

use super::{
    bounds::{finish, unfinished},
    cases::{UNKNOWN_ID, echo, intent, merged},
    events::event,
    in_process::{ELSEWHERE, World, options_of},
    inbox::{echo_event, publish, received, rejections},
};

const FILE: &str = "quotas.json";

impl World {
    /// Starts an intake process with this quotas file and these settings, and sends further requests to it.
    async fn start_intake(&mut self, quotas: &Value, settings: &[(&str, &str)]) -> Process {
        let file = self.sandbox.write(FILE, quotas);
        let file = [(names::QUOTAS_FILE, file.to_str().unwrap())];
        let process = self.spawn(&[&file, settings].concat());
        self.address = process.address().await;
        process
    }

    /// Creates the planner's consumer without reading from it.
    async fn stalled() -> Self {
        let world = Self::alone_on_broker().await;
        let options = options_of(world.broker.as_ref().unwrap(), "planner");
        let planner = JetStreamJournal::connect(&options).await.unwrap();
        let spec = ConsumerSpec::of(Service::Planner, Purpose::Drive);
        planner.consume(spec).await.unwrap().stop().await.unwrap();
        planner.close().await;
        world
    }

    async fn echo_as(&self, who: &str) -> Response {
        let mut input = intent(echo());
        if who == "eve" {
            input["workspaceId"] = json!(ELSEWHERE);
        }
        self.submit_as(who, &input).await
    }

    /// Submits until a submission is rejected. Returns the number of accepted ones, and checks the rejection.
    async fn fill(&self, who: &str, violation: &str) -> usize {
        for accepted in 0..1000 {
            let response = self.echo_as(who).await;
            if response.status != 201 {
                response.is(Code::RateLimited).mentions(violation);
                assert_eq!(response.header("retry-after"), Some("1"));
                return accepted;
            }
        }
        panic!("no submission of `{who}` was rejected");
    }

    async fn batch(&self, count: usize) -> Response {
        let events = (0..count).map(|id| event(&format!("batch-{id}"), &intent(echo())));
        let body = serde_json::to_vec(&events.collect::<Vec<_>>()).unwrap();
        let kind = [("content-type", "application/cloudevents-batch+json")];
        self.send("sam", "/v1/events", &kind, &body).await
    }
}

fn for_sam(quota: &Value) -> Value {
    json!({ "workspaces": { "acme": { "principals": { "sam": quota } } } })
}

#[tokio::test]
async fn full_backlog_leaves_a_bounded_reserve_for_colleagues_and_other_workspaces() {
    let mut world = World::stalled().await;
    let settings = [(names::WAITING_MAX, "8")];
    let _intake = world.start_intake(&json!({}), &settings).await;
    let limit = "the limit across all workspaces is 8";
    assert_eq!(world.fill("bot", limit).await, 8);
    assert_eq!(world.fill("sam", "`sam` in workspace `acme`").await, 5);
    assert_eq!(world.fill("tom", limit).await, 3);
    assert_eq!(world.fill("eve", limit).await, 5);
}

#[tokio::test]
async fn the_most_specific_backlog_quota_applies() {
    let mut world = World::stalled().await;
    let quotas = json!({
        "defaults": { "backlog": 100, "perPrincipal": { "backlog": 2 } },
        "workspaces": { "acme": {
            "backlog": 7, "perPrincipal": { "backlog": 20 }, "principals": { "bot": { "backlog": 1 } },
        } },
    });
    let _intake = world.start_intake(&quotas, &[]).await;
    let limit = "`bot` in workspace `acme` reached its `backlog` quota of 1 ";
    assert_eq!(world.fill("bot", limit).await, 1);
    let limit = "workspace `acme` reached its `backlog` quota of 7 ";
    assert_eq!(world.fill("sam", limit).await, 6);
    world.echo_as("tom").await.ok();
    assert_eq!(world.fill("eve", "quota of 2 ").await, 2);
}

#[tokio::test]
async fn replicas_share_a_quota() {
    let mut world = World::stalled().await;
    let quotas = for_sam(&json!({ "backlog": 60 }));
    let _other = world.start_intake(&quotas, &[]).await;
    let other = world.address;
    let _intake = world.start_intake(&quotas, &[]).await;
    assert_eq!(world.fill("sam", "quota of 60 ").await, 60);
    assert_ne!(world.address, other);
    world.address = other;
    // The last report may still be on its way.
    assert!(world.fill("sam", "quota of 60 ").await < 30);
}

#[tokio::test]
async fn accepted_intents_can_be_resent_and_cancelled_over_quota() {
    let mut world = World::stalled().await;
    let _intake = world
        .start_intake(&for_sam(&json!({ "backlog": 2 })), &[])
        .await;
    let joining = merged(intent(echo()), json!({ "join": "always" }));
    let joined = world.submit(&joining).await.text("executionId");
    let keyed = world
        .submit_once("1", &intent(echo()))
        .await
        .text("executionId");
    assert_eq!(world.fill("sam", "quota of 2 ").await, 0);
    assert_eq!(world.submit(&joining).await.text("executionId"), joined);
    assert_eq!(
        world
            .submit_once("1", &intent(echo()))
            .await
            .text("executionId"),
        keyed
    );
    world
        .cancel("sam", &json!({ "executionId": keyed }))
        .await
        .ok();
}

#[tokio::test]
async fn batch_and_inbox_continue_after_the_quota_is_raised_without_a_restart() {
    let mut world = World::stalled().await;
    let settings = [(names::LOG, "intake=debug,info")];
    let intake = world
        .start_intake(&for_sam(&json!({ "backlog": 3 })), &settings)
        .await;
    world
        .batch(5)
        .await
        .is(Code::RateLimited)
        .mentions("quota of 3 ");
    publish(&world, "sam", &echo_event("queued")).await;
    intake.line("inbox message will be retried").await;

    world.sandbox.write(FILE, "{");
    let is_reported = async || {
        world.echo_as("sam").await.is(Code::RateLimited);
        let output = intake.output().join("\n");
        output.contains("cannot reload the quotas; keeping the previous version")
    };
    poll("the invalid file to be reported", is_reported).await;

    // This is just enough if the events that were already accepted are not counted again.
    world
        .sandbox
        .write(FILE, &for_sam(&json!({ "backlog": 6 })));
    received(&world, "queued").await;
    assert_eq!(
        world.batch(5).await.ok()["items"].as_array().unwrap().len(),
        5
    );
    assert_eq!(world.fill("sam", "quota of 6 ").await, 0);
    assert_eq!(rejections(&world).await, []);
}

/// The backlog never shrinks here, so its size cannot reveal that an execution has left it.
#[tokio::test]
async fn another_replicas_backlog_is_not_counted_against_a_principal() {
    let mut world = World::stalled().await;
    let quotas = json!({ "defaults": { "perPrincipal": { "backlog": 2 } } });
    let _first = world.start_intake(&quotas, &[]).await;
    assert_eq!(world.fill("bot", "quota of 2 ").await, 2);
    let _second = world.start_intake(&quotas, &[]).await;
    let execution = world.echo_as("sam").await.text("executionId");
    assert_eq!(world.fill("sam", "quota of 2 ").await, 1);
    world
        .cancel("sam", &json!({ "executionId": execution }))
        .await
        .ok();
    poll("admission", async || {
        world.echo_as("sam").await.status == 201
    })
    .await;
    assert_eq!(world.fill("sam", "quota of 2 ").await, 0);
}

/// Without a consumer, the broker reports an empty backlog, as it does when a busy service has received everything.
#[tokio::test]
async fn executions_count_until_they_start_even_if_the_broker_reports_no_backlog() {
    let mut world = World::alone_on_broker().await;
    let _intake = world
        .start_intake(&for_sam(&json!({ "backlog": 3 })), &[])
        .await;
    let execution = world.echo_as("sam").await.text("executionId");
    assert_eq!(world.fill("sam", "quota of 3 ").await, 2);
    world
        .cancel("sam", &json!({ "executionId": execution }))
        .await
        .ok();
    poll("admission", async || {
        world.echo_as("sam").await.status == 201
    })
    .await;
    assert_eq!(world.fill("sam", "quota of 3 ").await, 0);
}

#[tokio::test]
async fn large_draft_counts_as_many_submissions() {
    let mut world = World::stalled().await;
    let _intake = world
        .start_intake(&json!({ "defaults": { "floodRate": 1 } }), &[])
        .await;
    world.echo_as("eve").await.ok();
    let mut large = intent(echo());
    large["draft"]["steps"][0]["with"]["message"] = json!("x".repeat(200 * 1024));
    let responses = join_all((0..4).map(|_| world.submit(&large))).await;
    let rejected = responses.iter().find(|it| it.status != 201).unwrap();
    rejected.is(Code::RateLimited).mentions("`floodRate` of 1 ");
}

#[tokio::test]
async fn rate_quota_spares_control_commands_and_other_workspaces() {
    let mut world = World::stalled().await;
    let quotas = json!({ "workspaces": { "acme": { "requestsPerSecond": 1 } } });
    let _intake = world.start_intake(&quotas, &[]).await;
    let limit = "workspace `acme` reached its `requestsPerSecond` quota of 1:";
    world.fill("sam", limit).await;
    world.batch(100).await.is(Code::RateLimited).mentions(limit);
    let verify = json!({ "executionId": UNKNOWN_ID, "planId": UNKNOWN_ID });
    soon(async { while world.verify(&verify).await.status != 429 {} }).await;
    let cancel = json!({ "executionId": UNKNOWN_ID });
    let vote = json!({ "executionId": UNKNOWN_ID, "stepId": "refund" });
    for _ in 0..10 {
        world
            .cancel("sam", &cancel)
            .await
            .is(Code::ExecutionNotFound);
        world
            .approve("ada", &vote)
            .await
            .is(Code::ExecutionNotFound);
        world.echo_as("eve").await.ok();
    }
}

#[tokio::test]
async fn flood_and_its_retries_are_paced_once_another_workspace_is_active() {
    let mut world = World::stalled().await;
    let quotas = json!({ "workspaces": { "acme": { "floodRate": 1 } } });
    let intake = world.start_intake(&quotas, &[]).await;
    // Each of these counts as ten submissions, so its successor would wait for ten seconds.
    let large = intent(json!({ "steps": vec![echo()["steps"][0].clone(); 50] }));
    let flood = async || join_all((0..5).map(|_| world.submit(&large))).await;
    assert!(flood().await.iter().all(|it| it.status == 201));
    world.echo_as("eve").await.ok();
    let limit = "workspace `acme` is limited to its `floodRate` of 1 ";
    let responses = flood().await;
    let rejected = responses.iter().find(|it| it.status != 201).unwrap();
    rejected.is(Code::RateLimited).mentions(limit);
    let ids = json!({ "executionIds": [UNKNOWN_ID] });
    let retried = world.call("olga", "execution.retry.many", &ids).await;
    assert_eq!(retried.ok()["outcomes"][0]["code"], "RATE_LIMITED");
    let cancelled = world.call("olga", "execution.cancel.many", &ids).await;
    assert_eq!(cancelled.ok()["outcomes"][0]["code"], "EXECUTION_NOT_FOUND");
    world.echo_as("eve").await.ok();
    intake.line("pacing a flooding workspace").await;
}

#[tokio::test]
async fn exhausted_request_slots_leave_a_reserve_for_other_workspaces_and_control_commands() {
    let limits = Limits {
        in_flight_max: 8,
        in_flight_per_principal_max: 8,
        bodies_kib_max: 8,
        ..Limits::default()
    };
    let world = World::limited(limits).await;
    let execution = world.echo_as("sam").await.text("executionId");
    let held = join_all((0..8).map(|_| unfinished(&world, "sam"))).await;
    assert_eq!(world.fill("sam", "8 concurrent requests").await, 0);
    world.echo_as("eve").await.ok();
    let cancelled = world
        .cancel("sam", &json!({ "executionId": execution }))
        .await;
    assert_ne!(cancelled.status, 429, "{cancelled:#?}");
    join_all(held.into_iter().map(finish)).await;
}

#[tokio::test]
async fn invalid_quotas_file_prevents_startup() {
    let world = World::alone_on_broker().await;
    for (quotas, reason) in [
        (
            json!({ "defaults": { "backlg": 1 } }),
            "unknown field `backlg`, expected one of `backlog`",
        ),
        (
            for_sam(&json!({ "backlog": 0 })),
            "`0`, expected a whole number from 1",
        ),
    ] {
        let file = world.sandbox.write(FILE, &quotas);
        let process = world.spawn(&[(names::QUOTAS_FILE, file.to_str().unwrap())]);
        assert!(!process.wait(Duration::from_secs(30)).await.success());
        testkit::assert_contains(&process.output().join("\n"), reason);
    }
}
