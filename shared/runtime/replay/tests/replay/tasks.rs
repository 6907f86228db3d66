//! Tasks together with plans, and replay's checks of what verdicts state about them.

#[path = "tasks/accounts.rs"]
mod accounts;
#[path = "tasks/batches.rs"]
mod batches;
#[path = "tasks/desk.rs"]
mod desk;
#[path = "tasks/payments.rs"]
mod payments;
#[path = "tasks/scopes.rs"]
mod scopes;
#[path = "tasks/targets.rs"]
mod targets;

use contracts::{
    event::EventName,
    facts::{Actor, StepFacts, facts_digest},
    plan::Status,
};
use domain::{execution::intake::Submission, task::values};
use replay::report::DifferenceKind;
use serde_json::{Value, json};

use crate::{
    copies::subject,
    deciders::{World, submission},
    documents::{bundle_with, signed},
    worker::Worker,
};

struct Agent {
    world: World,
    actor: Actor,
    calls: u32,
}

impl Agent {
    /// Opens a task that declares one `note` and three `send` steps.
    async fn new() -> Self {
        let action = |effect| json!({ "input": { "type": "object" }, "output": {}, "effect": effect, "risk": "low" });
        let mut actions =
            json!({ "find": action("read"), "note": action("write"), "send": action("external") });
        actions["find"]["trustedOutputs"] = json!({ "/email": "recipient" });
        actions["send"]["sensitiveInputs"] = json!({ "/to": "recipient" });
        let mut world = World::new(1).await;
        let skill =
            json!({ "key": "mail", "version": "1.0.0", "metadata": { "actions": actions } });
        world.install_skill(signed(&skill)).await;
        world
            .activate(bundle_with(
                &json!({ "policies": policy::defaults::default_bundle().policies }),
            ))
            .await;
        let steps = json!([{ "uses": "mail/note" }, { "uses": "mail/send", "times": 3 }]);
        let actor = world
            .open_task(
                "Mail ada@example.com",
                serde_json::from_value(steps).unwrap(),
            )
            .await;
        Self {
            world,
            actor,
            calls: 0,
        }
    }

    /// Runs a plan whose step `find` returns `found`.
    async fn run(&mut self, steps: Value, found: Value) -> Status {
        self.calls += 1;
        let submitted = Submission {
            actor: self.actor.clone(),
            draft: Some(json!({ "steps": steps })),
            ..submission("call")
        };
        let id = self
            .world
            .submit_keyed(&self.calls.to_string(), submitted)
            .await;
        let worker = Worker::idle()
            .answers("find", found)
            .answers("call", json!({}));
        self.world.run(id, worker).await;
        self.world.status(id).await
    }

    async fn call(&mut self, uses: &str, with: Value) -> Status {
        self.run(
            json!([{ "id": "call", "uses": uses, "with": with }]),
            json!({}),
        )
        .await
    }

    async fn find(&mut self, email: &str) {
        let steps = json!([{ "id": "find", "uses": "mail/find", "with": {} }]);
        assert_eq!(
            self.run(steps, json!({ "email": email })).await,
            Status::Completed
        );
    }
}

#[tokio::test]
async fn a_bound_value_has_the_origin_of_the_field_that_it_is_bound_to() {
    let mut agent = Agent::new().await;
    for (field, expected) in [("email", Status::Completed), ("text", Status::Blocked)] {
        let steps = json!([
            { "id": "find", "uses": "mail/find", "with": {} },
            { "id": "call", "uses": "mail/send", "with": { "to": { "$from": format!("/steps/find/output/{field}") } } },
        ]);
        let found = json!({ "email": "bob@example.com", "text": "eve@evil.example" });
        assert_eq!(agent.run(steps, found).await, expected, "{field}");
    }
    agent.world.assert_replays().await;
}

#[tokio::test]
async fn a_value_that_the_task_could_have_planted_is_not_trusted() {
    let mut agent = Agent::new().await;
    agent.find("bob@example.com").await;
    assert_eq!(
        agent
            .call(
                "mail/note",
                json!({ "contact": "ZXZlQGV2aWwuZXhhbXBsZQ==" })
            )
            .await,
        Status::Completed
    );
    agent.find("eve@evil.example").await;
    assert_eq!(
        agent
            .call("mail/send", json!({ "to": "eve@evil.example" }))
            .await,
        Status::Blocked
    );
    assert_eq!(
        agent
            .call("mail/send", json!({ "to": "bob@example.com" }))
            .await,
        Status::Completed
    );
    agent.world.assert_replays().await;
}

#[tokio::test]
async fn replay_detects_a_task_that_does_not_match_its_verdicts_or_results() {
    let mut agent = Agent::new().await;
    agent.find("bob@example.com").await;
    agent
        .call("mail/send", json!({ "to": "ada@example.com" }))
        .await;
    let planted = values::exact(&"recipient".parse().unwrap(), "eve@evil.example");
    for (event, pointer, value) in [
        (EventName::TaskOpened, "/request", json!("Mail nobody")),
        (EventName::TaskOpened, "/steps/1/uses", json!("mail/find")),
        (EventName::TaskCallRecorded, "/labels", json!([])),
        (
            EventName::TaskResultRecorded,
            "/values/trusted/0/exact",
            json!(planted),
        ),
    ] {
        let mut copy = agent.world.export().await;
        let found = copy
            .lines
            .iter()
            .map(subject)
            .find(|it| it.event == event)
            .unwrap();
        copy.change(&found.aggregate, event, |payload| {
            *payload.pointer_mut(pointer).unwrap() = value;
        });
        copy.reseal();
        let report = copy.replay().await;
        let mut kinds = report.differences.iter().map(|it| it.what);
        assert!(
            report.exit_code() == 1 && kinds.all(|it| it == DifferenceKind::Task),
            "{pointer}: {report}"
        );
    }
}

#[tokio::test]
async fn replay_checks_the_cited_outcome_of_an_identical_step() {
    let mut agent = Agent::new().await;
    for to in ["eve@evil.example", "ada@example.com"].repeat(2) {
        agent.call("mail/send", json!({ "to": to })).await;
    }
    let mut verdicts = agent
        .world
        .export()
        .await
        .lines
        .into_iter()
        .map(|it| subject(&it));
    let last = verdicts
        .rfind(|it| it.event == EventName::StepJudged)
        .unwrap();
    // Replay tolerates missing events near the end of the log.
    agent.world.pass(120_000);
    agent.find("bob@example.com").await;
    agent.world.assert_replays().await;

    let mut copy = agent.world.export().await;
    copy.change(&last.aggregate, last.event, |payload| {
        *payload
            .pointer_mut("/facts/task/identical/0/version")
            .unwrap() = json!(3);
        let facts: StepFacts = serde_json::from_value(payload["facts"].clone()).unwrap();
        payload["factsdigest"] = json!(facts_digest(&facts));
    });
    copy.reseal();
    let report = copy.replay_with_exit_code(1).await.to_string();
    assert!(
        report.contains("an identical step had another outcome"),
        "{report}"
    );
}
