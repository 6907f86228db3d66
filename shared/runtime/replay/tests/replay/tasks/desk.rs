//! An agent with imported tools, whose targets are only proposed.

use contracts::{
    event::Event,
    facts::Actor,
    ids::ExecutionId,
    plan::Status,
    task::{ScopeKind, StandingRequest},
};
use domain::{
    execution::intake::{self, Ballot, Submission},
    task::requests,
};
use serde_json::{Value, json};

use crate::{
    deciders::{World, grace, submission},
    documents::{bundle_with, signed},
    worker::Worker,
};

pub struct Desk {
    pub world: World,
    pub actor: Actor,
    requests: u128,
}

pub fn action(effect: &str, targets: &Value) -> Value {
    let mut properties = json!({ "text": {}, "amount": {} });
    for pointer in targets.as_object().unwrap().keys() {
        properties[pointer.trim_start_matches('/')] = json!({});
    }
    let input = json!({ "type": "object", "properties": properties });
    let risk = if effect == "read" { "low" } else { "medium" };
    json!({ "input": input, "output": {}, "effect": effect, "risk": risk, "targets": targets })
}

impl Desk {
    pub async fn new(request: &str) -> Self {
        let mut actions = json!({
            "inbox": action("read", &json!({})),
            "note": action("write", &json!({})),
            "fetch": action("read", &json!({ "/url": "url" })),
            "post": action("external", &json!({ "/url": "url" })),
            "save": action("write", &json!({ "/path": "path" })),
            "move": action("write", &json!({ "/from": "path", "/to": "path" })),
            "trash": action("write", &json!({ "/path": "path" })),
            "comment": action("external", &json!({ "/repo": "id", "/issue_number": "id" })),
            "send": action("external", &json!({ "/to": "recipient", "/text": "links" })),
            "pay": action("money", &json!({ "/to": "account" })),
        });
        actions["note"]["risk"] = json!("low");
        actions["trash"]["labels"] = json!(["deletes"]);
        actions["fetch"]["labels"] = json!(["assumed-read", "open-world"]);
        actions["pay"]["amount"] = json!({ "decimal": "/amount", "defaultCurrency": "EUR" });
        let mut world = World::new(1).await;
        let policies = policy::defaults::default_bundle().policies;
        world
            .activate(bundle_with(&json!({ "policies": policies })))
            .await;
        let actor = world.open_numbered_task(1, request, None).await;
        let mut desk = Self {
            world,
            actor,
            requests: 1,
        };
        desk.install("desk", actions).await;
        desk
    }

    pub async fn install(&mut self, key: &str, actions: Value) {
        let skill = json!({ "key": key, "version": "1.0.0", "metadata": { "actions": actions } });
        self.world.install_skill(signed(&skill)).await;
    }

    pub async fn open(&mut self, request: &str, steps: Value) {
        self.requests += 1;
        let steps = serde_json::from_value(steps).unwrap();
        self.actor = self
            .world
            .open_numbered_task(self.requests, request, steps)
            .await;
    }

    pub async fn add_message(&mut self, message: &str, steps: Value) {
        let steps: Vec<_> = serde_json::from_value(steps).unwrap();
        self.world
            .change_task(&self.actor, |task, id, host, now| {
                requests::add_request(task, id, (message, &steps), host, now).unwrap()
            })
            .await;
    }

    pub async fn submit(&mut self, steps: Value, worker: Worker) -> ExecutionId {
        self.requests += 1;
        let submitted = Submission {
            actor: self.actor.clone(),
            draft: Some(json!({ "steps": steps })),
            ..submission("call")
        };
        let id = self
            .world
            .submit_keyed(&self.requests.to_string(), submitted)
            .await;
        self.world.run(id, worker).await;
        id
    }

    pub async fn call(&mut self, uses: &str, with: &Value, output: Value) -> ExecutionId {
        let steps = json!([{ "id": "call", "uses": uses, "with": with }]);
        self.submit(steps, Worker::idle().answers("call", output))
            .await
    }

    pub async fn returns(&mut self, uses: &str, with: Value, output: Value) {
        let id = self.call(uses, &with, output).await;
        let reason = self.reason(id).await;
        assert_eq!(
            self.world.status(id).await,
            Status::Completed,
            "{uses} {with}: {reason}"
        );
    }

    pub async fn reads(&mut self, text: &str) {
        self.returns("desk/inbox", json!({}), json!({ "text": text }))
            .await;
    }

    pub async fn runs(&mut self, uses: &str, with: Value) {
        self.returns(uses, with, json!({})).await;
    }

    pub async fn waits(&mut self, uses: &str, with: Value, because: &str) -> ExecutionId {
        let id = self.call(uses, &with, json!({})).await;
        assert_eq!(
            self.world.status(id).await,
            Status::Blocked,
            "{uses} {with}"
        );
        let reason = self.reason(id).await;
        assert!(reason.contains(because), "{uses} {with}: {reason}");
        id
    }

    pub async fn reason(&self, id: ExecutionId) -> String {
        for event in self.world.events(id).await {
            if let Event::StepBlocked(blocked) = event {
                return blocked.reason.clone();
            }
        }
        String::new()
    }

    pub async fn approve(&mut self, id: ExecutionId, scope: Option<ScopeKind>) {
        let terms = scope.map(|_| StandingRequest {
            scope,
            ..StandingRequest::default()
        });
        self.approve_with(id, terms).await;
    }

    pub async fn approve_with(&mut self, id: ExecutionId, standing: Option<StandingRequest>) {
        let ballot = Ballot {
            step: "call".parse().unwrap(),
            block: None,
            by: grace(),
            plan_hash: None,
            inputs_digest: None,
            standing,
        };
        self.world
            .request(id, |known, now| intake::approve(known, &ballot, None, now))
            .await;
        let worker = Worker::idle().answers("call", json!({}));
        self.world.run_to(id, worker, Status::Completed).await;
    }

    /// Replay checks votes and results only once later events show that the log is complete.
    pub async fn assert_replays(mut self) {
        self.world.pass(120_000);
        self.reads("").await;
        self.world.assert_replays().await;
    }
}
