//! A shop whose plans combine payments, corrections, compensation and budgets.

use contracts::{
    events::intake::Resolution,
    facts::Actor,
    ids::ExecutionId,
    operations::execution::{ExecutionRecord, StepSummary},
};
use domain::{
    execution::{
        ExecutionState,
        intake::{self, Ballot, Rejection, ResolutionRequest, Retry, RetryChanges},
    },
    record,
};
use serde_json::{Value, json};

use crate::{
    copies::Copy,
    documents::{self, signed},
    worker::Worker,
    world::{World, actor, step},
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

/// An execution and its worker.
pub struct Shop {
    pub world: World,
    pub id: ExecutionId,
    pub worker: Worker,
}

impl Shop {
    pub async fn open(policies: &str, limits: Value, steps: Value, worker: Worker) -> Self {
        let action = |effect| json!({ "input": { "type": "object" }, "output": {}, "effect": effect, "risk": "low" });
        let mut money = action("money");
        money["amount"] = json!({ "minor": "/minor", "currency": "/currency" });
        let actions = json!({ "look": action("read"), "note": action("write"), "charge": money, "refund": money });
        let mut world = World::new(1).await;
        let skill =
            json!({ "key": "shop", "version": "1.0.0", "metadata": { "actions": actions } });
        world.install_skill(signed(&skill)).await;
        let mut bundle = serde_json::to_value(documents::bundle()).unwrap();
        bundle["policies"] = json!({ "shop.cedar": policies });
        bundle["limits"] = limits;
        world
            .activate(serde_json::from_value(bundle).unwrap())
            .await;
        let id = world
            .submit(1, "do it", Some(json!({ "steps": steps })))
            .await;
        let mut shop = Self { world, id, worker };
        shop.rest().await;
        shop
    }

    pub async fn rest(&mut self) {
        self.world.rest(self.id, self.worker.clone()).await;
    }

    pub async fn known(&self) -> ExecutionState {
        self.world
            .execution(self.id)
            .await
            .valid_state()
            .unwrap()
            .clone()
    }

    pub async fn record(&self) -> ExecutionRecord {
        record::record(&self.known().await)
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
    pub async fn request(
        &mut self,
        decide: impl Fn(&ExecutionState, contracts::time::Timestamp) -> intake::Decision,
    ) -> Result<(), Rejection> {
        decide(&self.known().await, self.world.in_ms(0))?;
        self.world.ask(self.id, decide).await;
        Ok(())
    }

    async fn ballot(&self, id: &str, by: &str) -> Ballot {
        Ballot {
            step: step(id),
            block: None,
            by: user(by),
            plan_hash: self.record().await.plan_hash,
            inputs_digest: None,
        }
    }

    pub async fn approve(&mut self, id: &str, by: &str) -> Result<(), Rejection> {
        let ballot = self.ballot(id, by).await;
        self.request(|known, now| intake::approve(known, &ballot, None, now))
            .await?;
        self.rest().await;
        Ok(())
    }

    pub async fn reject(&mut self, id: &str, by: &str) {
        let ballot = self.ballot(id, by).await;
        self.request(|known, now| intake::reject(known, &ballot, "no", now))
            .await
            .unwrap();
        self.rest().await;
    }

    pub async fn cancel(&mut self) -> Result<(), Rejection> {
        self.request(|known, now| intake::cancel(known, &user("olga"), None, now))
            .await?;
        self.rest().await;
        Ok(())
    }

    pub async fn correct(&mut self, id: &str, by: &str, inputs: Value) {
        let (ballot, catalogue) = (self.ballot(id, by).await, self.world.catalogue());
        let correct = |known: &ExecutionState, now| {
            intake::correct(known, &ballot, &inputs, "wrong", &catalogue, now)
        };
        self.request(correct).await.unwrap();
        self.rest().await;
    }

    pub async fn signal(&mut self, name: &str, by: &str, data: Value) -> Result<(), Rejection> {
        let name = name.parse().unwrap();
        self.request(|known, now| intake::signal(known, &name, Some(&data), &user(by), now))
            .await?;
        self.rest().await;
        Ok(())
    }

    pub async fn resolve(
        &mut self,
        id: &str,
        resolution: Resolution,
        by: &str,
    ) -> Result<(), Rejection> {
        let (run, catalogue) = (self.record().await.run_id.unwrap(), self.world.catalogue());
        let answer = ResolutionRequest {
            step: step(id),
            run: Some(run),
            resolution,
            output: (resolution == Resolution::Done).then(|| json!({ "minor": 700 })),
            by: user(by),
            reason: "checked".to_owned(),
        };
        self.request(|known, now| intake::resolve(known, &answer, &catalogue, now))
            .await?;
        // The services may react before the second half of the request is stored.
        self.rest().await;
        self.request(|known, now| {
            intake::resume_after_resolution(known, run, &answer.by, "checked", now)
        })
        .await?;
        self.rest().await;
        Ok(())
    }

    /// Retries as `olga`, and confirms the step `from`.
    pub async fn retry(&mut self, from: Option<&str>, inputs: Value) -> Result<(), Rejection> {
        self.retry_confirming(from, from, inputs).await
    }

    /// Retries as `olga`. `confirmed` is a space-separated list of steps.
    pub async fn retry_confirming(
        &mut self,
        from: Option<&str>,
        confirmed: Option<&str>,
        inputs: Value,
    ) -> Result<(), Rejection> {
        let confirmed: Vec<_> = confirmed
            .map(|it| it.split(' ').map(step))
            .into_iter()
            .flatten()
            .collect();
        let (run, catalogue) = (self.record().await.run_id.unwrap(), self.world.catalogue());
        let changes = RetryChanges {
            from: from.map(step),
            inputs: serde_json::from_value(inputs).unwrap(),
        };
        let asked = Retry {
            run,
            confirm: confirmed.as_slice(),
            by: &user("olga"),
            reason: None,
        };
        self.request(|known, now| {
            intake::retry_with_changes(known, &asked, &changes, &catalogue, now)
        })
        .await?;
        self.rest().await;
        Ok(())
    }

    pub async fn assert_replays(&self) {
        let report = Copy::of(&self.world.journal).await.replay().await;
        assert_eq!(report.exit_code(), 0, "{report}");
    }
}
