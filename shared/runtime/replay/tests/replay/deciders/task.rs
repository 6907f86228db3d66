//! The verifier's and intake's work on tasks.

use contracts::{
    canonical::Digest,
    event::{Event, Service},
    events::{RULES_VERSION, task::TaskOpened},
    facts::Actor,
    ids::TaskId,
    subject::AggregateId,
    task::DeclaredStep,
    time::Timestamp,
};
use domain::{
    execution::Execution,
    task::{
        Task,
        call::result_event,
        identical::{Inspected, inspect},
    },
};
use uuid::Uuid;

use super::{World, actor, workspace};

impl World {
    /// Opens a task, and returns its agent.
    pub async fn open_task(&mut self, request: &str, steps: Vec<DeclaredStep>) -> Actor {
        self.open_numbered_task(7, request, Some(steps)).await
    }

    /// Applies a request of the host to the task of an agent.
    pub async fn change_task(
        &mut self,
        agent: &Actor,
        decide: impl FnOnce(&Task, TaskId, &Actor, Timestamp) -> Vec<Event>,
    ) {
        let id = agent.task.unwrap().id;
        let decide = |task: &Task, now| decide(task, id, &actor("host", &["task.open"]), now);
        self.intake(&AggregateId::task(workspace(), id), decide)
            .await;
    }

    pub async fn open_numbered_task(
        &mut self,
        number: u128,
        request: &str,
        steps: Option<Vec<DeclaredStep>>,
    ) -> Actor {
        let task_id = TaskId::of(Uuid::from_u128(number));
        let open = |_: &Task, now: Timestamp| {
            let opened = TaskOpened {
                task_id,
                by: actor("host", &["task.open"]),
                agent_id: "helper".parse().unwrap(),
                agent_name_since: None,
                request: request.to_owned(),
                end_user: None,
                confirm: None,
                steps,
                token_hash: Digest::of(b"token"),
                opened_at: now,
                expires_at: now.plus_ms(3_600_000),
                rules: RULES_VERSION,
            };
            vec![opened.into()]
        };
        let task = self
            .intake(&AggregateId::task(workspace(), task_id), open)
            .await;
        task.access.agent().unwrap()
    }

    /// Returns the task that the next verdict needs, after recording the results of its finished calls.
    pub(super) async fn current_task(&mut self, state: &Execution, now: Timestamp) -> Task {
        let Some(id) = self.evaluator.required_task(state, &self.catalogue) else {
            return Task::default();
        };
        let aggregate = AggregateId::task(workspace(), id);
        let task: Task = self.state(&aggregate).await;
        for call in task.awaited() {
            let result = result_event(
                &task,
                call,
                &self.execution(call.call.execution_id).await,
                now,
            );
            self.store_in_task(state, result, now).await;
        }
        self.state(&aggregate).await
    }

    pub(super) async fn inspect_identical(
        &self,
        state: &Execution,
        task: &Task,
        now: Timestamp,
    ) -> Inspected {
        let mut inspected = Inspected::new();
        let inputs = (&policy::verifier::Budgets::new(), task, &inspected);
        let decision = self
            .evaluator
            .decide_execution(state, &self.catalogue, now, inputs);
        for step in decision.unwrap_or_default().missing_steps {
            let found = inspect(&step, &self.execution(step.0).await);
            inspected.insert(step, found);
        }
        inspected
    }

    pub(super) async fn store_in_task(
        &mut self,
        state: &Execution,
        event: Option<Event>,
        now: Timestamp,
    ) {
        let Some((id, event)) = self
            .evaluator
            .required_task(state, &self.catalogue)
            .zip(event)
        else {
            return;
        };
        let (aggregate, trigger) = (AggregateId::task(workspace(), id), self.trigger);
        let task: Task = self.state(&aggregate).await;
        self.store(&aggregate, task, vec![event], Service::Verifier, now)
            .await;
        self.trigger = trigger;
    }
}
