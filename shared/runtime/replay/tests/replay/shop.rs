//! A shop whose plans combine payments, corrections, compensation and budgets.

use contracts::{
    events::intake::Resolution,
    facts::Actor,
    ids::ExecutionId,
    operations::execution::{ExecutionRecord, StepSummary},
    time::Timestamp,
};
use domain::{
    execution::{
        ExecutionState,
        intake::{self, Ballot, Rejection, ResolutionRequest, Retry, RetryChanges},
    },
    record::{self, review::Review},
};
use serde_json::{Value, json};

use crate::{
    deciders::{World, actor, step},
    documents::{bundle_with, signed},
    worker::Worker,
};

/// A policy under which every step runs without approval.
pub const OPEN: &str = r#"@id("all") permit (principal, action, resource);"#;
/// A policy under which charges require approval.
pub const CHARGES_APPROVED: &str = r#"@id("all") permit (principal, action, resource);
@id("charges") forbid (principal, action == Action::"runAutonomous", resource == SkillAction::"shop/charge");"#;

pub fn eur(minor: impl Into<Value>) -> Value {
    json!({ "minor": minor.into(), "currency": "EUR" })
}

pub fn user(name: &str) -> Actor {
    actor(
        name,
        &["execution.approve", "execution.resolve", "execution.retry"],
    )
}

/// Returns a worker that completes these steps.
pub fn completing(steps: &[&str]) -> Worker {
    let answers = |worker: Worker, step: &&str| worker.answers(step, json!({ "minor": 500 }));
    steps.iter().fold(Worker::idle(), answers)
}

/// Returns what approvers see for the first pending approval.
pub fn first_review(state: &ExecutionState) -> Review<'_> {
    let block = record::open_approvals(state).into_values().next().unwrap();
    Review::of(state, block).unwrap()
}

/// An execution and its worker.
pub struct Shop {
    pub world: World,
    pub id: ExecutionId,
    pub worker: Worker,
}

impl Shop {
    pub async fn open(policies: &str, steps: Value, worker: Worker) -> Self {
        Self::with_limits(policies, json!({}), steps, worker).await
    }

    pub async fn with_limits(policies: &str, limits: Value, steps: Value, worker: Worker) -> Self {
        Self::with_metadata(json!({}), policies, limits, steps, worker).await
    }

    pub async fn with_metadata(
        mut metadata: Value,
        policies: &str,
        limits: Value,
        steps: Value,
        worker: Worker,
    ) -> Self {
        let action = |effect| json!({ "input": { "type": "object" }, "output": {}, "effect": effect, "risk": "low" });
        let mut money = action("money");
        money["amount"] = json!({ "minor": "/minor", "currency": "/currency" });
        metadata["actions"] = json!({ "look": action("read"), "note": action("write"), "charge": money, "refund": money });
        let mut world = World::new(1).await;
        let skill = json!({ "key": "shop", "version": "1.0.0", "metadata": metadata });
        world.install_skill(signed(&skill)).await;
        let fields = json!({ "policies": { "shop.cedar": policies }, "limits": limits });
        world.activate(bundle_with(&fields)).await;
        let draft = json!({ "steps": steps });
        let id = world.submit(1, "do it", Some(draft)).await;
        let mut shop = Self { world, id, worker };
        shop.run().await;
        shop
    }

    pub async fn run(&mut self) {
        self.world.run(self.id, self.worker.clone()).await;
    }

    pub async fn state(&self) -> ExecutionState {
        let execution = self.world.execution(self.id).await;
        execution.valid_state().unwrap().clone()
    }

    pub async fn record(&self) -> ExecutionRecord {
        record::record(&self.state().await)
    }

    pub async fn step(&self, id: &str) -> StepSummary {
        let steps = self.record().await.steps.unwrap();
        steps.into_iter().find(|it| it.id.as_str() == id).unwrap()
    }

    /// Returns the status of the execution, followed by the statuses of these steps.
    pub async fn statuses(&self, ids: &[&str]) -> String {
        let mut all = vec![self.record().await.status.as_str()];
        for id in ids {
            all.push(self.step(id).await.status.as_str());
        }
        all.join(" ")
    }

    /// Stores the events of a request unless it is rejected.
    pub async fn store(
        &mut self,
        decide: impl Fn(&ExecutionState, Timestamp) -> intake::Decision,
    ) -> Result<(), Rejection> {
        decide(&self.state().await, self.world.in_ms(0))?;
        self.world.request(self.id, decide).await;
        Ok(())
    }

    /// Stores the events of a request unless it is rejected, and lets the services react.
    async fn request(
        &mut self,
        decide: impl Fn(&ExecutionState, Timestamp) -> intake::Decision,
    ) -> Result<(), Rejection> {
        self.store(decide).await?;
        self.run().await;
        Ok(())
    }

    pub async fn ballot(&self, id: &str, by: &str) -> Ballot {
        Ballot {
            standing: None,
            step: step(id),
            block: None,
            by: user(by),
            plan_hash: self.record().await.plan_hash,
            inputs_digest: None,
        }
    }

    pub async fn approve(&mut self, id: &str, by: &str) -> Result<(), Rejection> {
        let ballot = self.ballot(id, by).await;
        self.request(|state, now| intake::approve(state, &ballot, None, now))
            .await
    }

    pub async fn reject(&mut self, id: &str, by: &str) {
        let ballot = self.ballot(id, by).await;
        self.request(|state, now| intake::reject(state, &ballot, "no", now))
            .await
            .unwrap();
    }

    pub async fn cancel(&mut self) -> Result<(), Rejection> {
        self.request(|state, now| intake::cancel(state, &user("olga"), None, now))
            .await
    }

    pub async fn correct(&mut self, id: &str, by: &str, inputs: Value) {
        let (ballot, catalogue) = (self.ballot(id, by).await, self.world.catalogue.clone());
        let correct = |state: &ExecutionState, now| {
            intake::correct(state, &ballot, &inputs, "wrong", &catalogue, now)
        };
        self.request(correct).await.unwrap();
    }

    pub async fn signal(&mut self, name: &str, by: &str, data: Value) -> Result<(), Rejection> {
        let name = name.parse().unwrap();
        self.request(|state, now| intake::signal(state, &name, Some(&data), &user(by), now))
            .await
    }

    /// Reports the result of an accepted step.
    pub async fn report(&mut self, id: &str, succeeded: bool) {
        let failure = intake::ReportedFailure {
            code: Some("CLOSED".to_owned()),
            message: None,
            retryable: false,
            may_have_been_done: false,
        };
        let report = intake::Report {
            step: step(id),
            token_hash: *self
                .state()
                .await
                .step(&step(id))
                .unwrap()
                .tokens
                .values()
                .next_back()
                .unwrap(),
            by: user("bank"),
            result: succeeded.then(|| json!({ "minor": 500 })).ok_or(failure),
        };
        self.request(|state, now| intake::report(state, &report, now))
            .await
            .unwrap();
    }

    /// Resolves a step as `olga`.
    pub async fn resolve(&mut self, id: &str, resolution: Resolution) -> Result<(), Rejection> {
        let run = self.record().await.run_id.unwrap();
        let catalogue = self.world.catalogue.clone();
        let request = ResolutionRequest {
            step: step(id),
            run: Some(run),
            resolution,
            output: (resolution == Resolution::Done).then(|| json!({ "minor": 700 })),
            by: user("olga"),
            reason: "checked".to_owned(),
        };
        self.request(|state, now| intake::resolve(state, &request, &catalogue, now))
            .await?;
        // The services may react before the second half of the request is stored.
        self.request(|state, now| {
            intake::resume_after_resolution(state, run, &request.by, "checked", now)
        })
        .await
    }

    /// Retries as `olga`, and confirms the step `from`.
    pub async fn retry(&mut self, from: Option<&str>) -> Result<(), Rejection> {
        self.retry_with(from, json!({})).await
    }

    /// Like [`Self::retry`], with new inputs for some steps.
    pub async fn retry_with(&mut self, from: Option<&str>, inputs: Value) -> Result<(), Rejection> {
        self.request_retry(from, from.as_slice(), inputs).await
    }

    pub async fn retry_confirming(
        &mut self,
        from: Option<&str>,
        confirmed: &[&str],
    ) -> Result<(), Rejection> {
        self.request_retry(from, confirmed, json!({})).await
    }

    async fn request_retry(
        &mut self,
        from: Option<&str>,
        confirmed: &[&str],
        inputs: Value,
    ) -> Result<(), Rejection> {
        let confirmed: Vec<_> = confirmed.iter().copied().map(step).collect();
        let run = self.record().await.run_id.unwrap();
        let catalogue = self.world.catalogue.clone();
        let changes = RetryChanges {
            from: from.map(step),
            inputs: serde_json::from_value(inputs).unwrap(),
        };
        let retry = Retry {
            run,
            confirm: confirmed.as_slice(),
            by: &user("olga"),
            reason: None,
        };
        self.request(|state, now| {
            intake::retry_with_changes(state, &retry, &changes, &catalogue, now)
        })
        .await
    }

    pub async fn assert_approval_reason(&self, id: &str, part: &str) {
        let reason = self.step(id).await.approval.unwrap().reason;
        assert!(reason.contains(part), "{reason}");
    }

    /// Returns the step of each attempt, in order.
    pub async fn started(&self) -> Vec<String> {
        let events = self.world.events(self.id).await.into_iter();
        events
            .filter_map(|it| match it {
                contracts::event::Event::StepStarted(it) => Some(it.step_id.to_string()),
                _ => None,
            })
            .collect()
    }

    pub async fn assert_failure(&self, part: &str) {
        let message = self.record().await.failure.unwrap().message.unwrap();
        assert!(message.contains(part), "{message}");
    }

    pub async fn assert_replays(&self) {
        self.world.assert_replays().await;
    }
}
