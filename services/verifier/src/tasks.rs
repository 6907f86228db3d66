//! Evaluates executions together with their task.
//!
//! The task is read from the stream's leader, and the results of its finished calls are recorded first. A call is
//! stored before its verdict. If the task has changed since it was read, the append conflicts and the step is
//! evaluated again.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;
use contracts::{
    event::Event, ids::ExecutionId, record::Cause, subject::AggregateId, time::Timestamp,
};
use domain::{
    catalogue::Catalogue,
    execution::Execution,
    task::{
        ImplicitTask, Task,
        call::result_event,
        identical::{Inspected, StepRef, inspect},
    },
};
use futures::future::try_join_all;
use host::{
    aggregate::{self, Aggregate},
    aggregate_cache::AggregateCache,
    engine::Decide,
    failpoint,
    process::Host,
    processing_error::ProcessingError,
    tracked::Tracked,
    write::{WriteError, Writer},
};
use journal::history::LoadError;
use policy::verifier::{PolicyEvaluator, executions::Decision};
use telemetry::trace::event_span::Parent;

use crate::budgets::BudgetEvaluator;

/// The maximum number of idle tasks of each kind that are cached. A task takes up to about 10 MB.
const CACHED_TASKS_MAX: usize = 256;

/// The maximum number of times a step is evaluated after write conflicts, before its message is retried later.
const ATTEMPTS_MAX: u32 = 50;

pub struct TaskEvaluator {
    evaluator: Arc<PolicyEvaluator>,
    budgets: BudgetEvaluator,
    /// A task is locked before any budget.
    opened: AggregateCache<Task>,
    implicit: AggregateCache<ImplicitTask>,
}

/// The inputs of one decision.
#[derive(Clone, Copy)]
struct Request<'a> {
    host: &'a Host,
    task: &'a AggregateId,
    state: &'a Execution,
    catalogue: &'a Catalogue,
    now: Timestamp,
}

impl TaskEvaluator {
    pub fn new(evaluator: Arc<PolicyEvaluator>) -> Self {
        Self {
            budgets: BudgetEvaluator::new(Arc::clone(&evaluator)),
            evaluator,
            opened: AggregateCache::new(CACHED_TASKS_MAX),
            implicit: AggregateCache::new(CACHED_TASKS_MAX),
        }
    }

    /// Decides after inspecting the identical steps that the decision depends on.
    async fn evaluate(
        &self,
        request: Request<'_>,
        task: &Task,
    ) -> Result<Decision, ProcessingError> {
        let mut inspected = Inspected::new();
        loop {
            let inputs = (request.state, task, &inspected);
            let decision = self
                .budgets
                .decide(request.host, inputs, request.catalogue, request.now)
                .await?;
            if decision.missing_steps.is_empty() {
                return Ok(decision);
            }
            inspected.extend(inspect_steps(request, decision.missing_steps).await?);
        }
    }

    async fn decide_in<A: Aggregate + AsRef<Task> + Sync>(
        &self,
        cache: &AggregateCache<A>,
        request: Request<'_>,
    ) -> Result<Vec<Event>, ProcessingError> {
        let Request { host, task, .. } = request;
        let mut tracked = cache.lock(host, task).await;
        'attempt: for _ in 0..ATTEMPTS_MAX {
            tracked.catch_up(host, task).await.map_err(unreadable)?;
            for event in finished_results(request, tracked.state.as_ref()).await? {
                if !store(request, &mut tracked, event).await? {
                    continue 'attempt;
                }
            }
            let decision = self.evaluate(request, tracked.state.as_ref()).await?;
            let Some(update) = decision.task_update else {
                return Ok(decision.events);
            };
            if store(request, &mut tracked, update).await? {
                failpoint::reach("after-call-recorded");
                return Ok(decision.events);
            }
        }
        Err(ProcessingError::Transient(format!(
            "repeated conflicts with other writers of `{task}`"
        )))
    }
}

#[async_trait]
impl Decide<Execution> for TaskEvaluator {
    async fn decide(
        &self,
        host: &Host,
        state: &Execution,
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Result<Vec<Event>, ProcessingError> {
        let Some((known, id)) = state
            .valid_state()
            .zip(self.evaluator.required_task(state, catalogue))
        else {
            let no_task = Task::default();
            return Ok(self
                .budgets
                .decide(host, (state, &no_task, &Inspected::new()), catalogue, now)
                .await?
                .events);
        };
        let task = &AggregateId::task(known.workspace.clone(), id);
        let request = Request {
            host,
            task,
            state,
            catalogue,
            now,
        };
        if id.is_implicit() {
            self.decide_in(&self.implicit, request).await
        } else {
            self.decide_in(&self.opened, request).await
        }
    }
}

/// Returns the events for the awaited calls that have finished.
async fn finished_results(
    request: Request<'_>,
    task: &Task,
) -> Result<Vec<Event>, ProcessingError> {
    let own = request.state.valid_state().map(|it| it.id);
    let results = task.awaited().map(async |call| {
        if own == Some(call.call.execution_id) {
            return Ok(result_event(task, call, request.state, request.now));
        }
        let execution = load(request, call.call.execution_id).await;
        execution.map(|it| result_event(task, call, &it, request.now))
    });
    Ok(try_join_all(results).await?.into_iter().flatten().collect())
}

/// Loads the executions one at a time, because each history may be large.
async fn inspect_steps(
    request: Request<'_>,
    steps: BTreeSet<StepRef>,
) -> Result<Inspected, LoadError> {
    let mut inspected = Inspected::new();
    for id in steps.iter().map(|(id, _)| *id).collect::<BTreeSet<_>>() {
        let execution = load(request, id).await?;
        let own = steps.iter().filter(|it| it.0 == id);
        inspected.extend(own.map(|it| (it.clone(), inspect(it, &execution))));
    }
    Ok(inspected)
}

/// Loads another execution of the task. A corrupt one has no result to trust, and is treated as missing.
async fn load(request: Request<'_>, id: ExecutionId) -> Result<Execution, LoadError> {
    let id = AggregateId::execution(request.task.workspace().clone(), id);
    match aggregate::load_confirmed(request.host.journal.as_ref(), &id).await {
        Err(LoadError::Corrupt { .. } | LoadError::Unreadable { .. } | LoadError::Erased(_)) => {
            Ok(Execution::NeverReceived)
        }
        result @ (Ok(_) | Err(LoadError::Newer { .. } | LoadError::Unavailable(_))) => result,
    }
}

/// Appends an event to the task. Returns false after a conflict.
async fn store<A: Aggregate + Sync>(
    request: Request<'_>,
    tracked: &mut Tracked<A>,
    event: Event,
) -> Result<bool, ProcessingError> {
    let writer = Writer {
        host: request.host,
        aggregate: request.task,
        cause: &Cause::default(),
        parent: Parent::Trace,
        now: tracked.decision_timestamp(request.now, None),
    };
    match tracked.append(&writer, event).await {
        Ok(_) => Ok(true),
        Err(WriteError::Conflict { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn unreadable(error: LoadError) -> ProcessingError {
    ProcessingError::from(error).of_other_aggregate("restore the log from a backup")
}
