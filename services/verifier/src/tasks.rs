//! Evaluates executions together with their task.
//!
//! The task is read from the stream's leader, and the results of its finished calls are recorded first. A call is
//! stored before its verdict. If the task has changed since it was read, the append conflicts and the step is
//! evaluated again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use contracts::{
    event::Event, ids::ExecutionId, plan::Status, record::Cause, subject::AggregateId,
    time::Timestamp,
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
use futures::{StreamExt as _, TryStreamExt as _, stream};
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
use journal::history::{LoadError, ReadConsistency};
use policy::verifier::{PolicyEvaluator, executions::Decision};
use telemetry::trace::event_span::Parent;

use crate::budgets::BudgetEvaluator;

/// The maximum number of idle tasks of each kind that are cached. A task takes up to about 10 MB.
const CACHED_TASKS_MAX: usize = 256;

/// The maximum number of times a step is evaluated after write conflicts, before its message is retried later.
const ATTEMPTS_MAX: u32 = 50;

/// The number of executions that are loaded at once to find the results of a task's calls.
const CONCURRENT_LOADS_MAX: usize = 32;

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
    let mut by_execution = BTreeMap::<_, Vec<_>>::new();
    for call in task.awaited() {
        let calls = by_execution.entry(call.call.execution_id).or_default();
        calls.push(call);
    }
    let mut loads = Vec::new();
    for (id, calls) in by_execution {
        loads.push(async move {
            let results_in = |execution: &Execution| {
                let results = calls.iter().filter_map(|call| {
                    let event = result_event(task, call, execution, request.now)?;
                    Some((call.call.number, event))
                });
                results.collect::<Vec<_>>()
            };
            if own == Some(id) {
                return Ok(results_in(request.state));
            }
            load_awaited(request, id).await.map(|it| results_in(&it))
        });
    }
    let mut results: Vec<_> = stream::iter(loads)
        .buffered(CONCURRENT_LOADS_MAX)
        .try_concat()
        .await?;
    results.sort_by_key(|(number, _)| *number);
    Ok(results.into_iter().map(|(_, event)| event).collect())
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

/// Like [`load`], but takes any replica's word for an execution that has completed, as most awaited ones have.
async fn load_awaited(request: Request<'_>, id: ExecutionId) -> Result<Execution, LoadError> {
    let Request { host, task, .. } = request;
    let aggregate = AggregateId::execution(task.workspace().clone(), id);
    let mut tracked = Tracked::<Execution>::unloaded(host);
    let is_loaded = tracked
        .load(host, &aggregate, ReadConsistency::Nearest)
        .await
        .is_ok();
    let has_completed = tracked
        .state
        .valid_state()
        .is_some_and(|it| it.status() == Status::Completed);
    if is_loaded && (has_completed || tracked.catch_up(host, &aggregate).await.is_ok()) {
        return Ok(tracked.state);
    }
    load(request, id).await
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
