//! The state that verdicts share across executions: budgets, tasks, and the executions that tasks refer to.

use std::{collections::BTreeMap, mem};

use contracts::{
    event::{Event, Service},
    ids::{ExecutionId, TaskId},
    record::{self, Cause, Head, RecordedEvent},
    subject::AggregateId,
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
use policy::verifier::{Budgets, MissingBudgets};

use crate::Workspace;

#[derive(Default)]
pub struct Ledgers {
    budgets: Budgets,
    tasks: BTreeMap<TaskId, Task>,
    pub earlier: BTreeMap<ExecutionId, Execution>,
}

/// Returns the event as the log would. No fold depends on the service that wrote it.
pub fn record(
    aggregate: &AggregateId,
    head: Option<&Head>,
    event: Event,
    now: Timestamp,
) -> anyhow::Result<RecordedEvent> {
    Ok(record::seal(
        aggregate,
        head,
        event,
        Service::Verifier,
        &Cause::default(),
        now,
    )?
    .1)
}

impl Ledgers {
    /// Returns the verifier's next events for `state`, and applies their changes to the budgets and the task.
    pub fn decide(
        &mut self,
        workspace: &Workspace,
        state: &Execution,
        now: Timestamp,
    ) -> anyhow::Result<Vec<Event>> {
        let Workspace {
            id,
            catalogue,
            evaluator,
            ..
        } = workspace;
        let task_id = evaluator.required_task(state, catalogue);
        let mut no_task = Task::default();
        let task = task_id.map_or(&mut no_task, |it| self.tasks.entry(it).or_default());
        let update = |task: &mut Task, event| {
            if let Some(task_id) = task_id {
                let recorded = record(
                    &AggregateId::task(id.clone(), task_id),
                    task.head(),
                    event,
                    now,
                )?;
                *task = mem::take(task).evolve(&recorded);
            }
            anyhow::Ok(())
        };
        let execution = |id| self.earlier.get(&id).unwrap_or(state);
        let results = task
            .awaited()
            .filter_map(|it| result_event(task, it, execution(it.call.execution_id), now));
        for event in results.collect::<Vec<_>>() {
            update(task, event)?;
        }
        let mut inspected = Inspected::new();
        let decision = loop {
            match evaluator.decide_execution(
                state,
                catalogue,
                now,
                (&self.budgets, task, &inspected),
            ) {
                Ok(decision) if decision.missing_steps.is_empty() => break decision,
                Ok(decision) => {
                    inspected.extend(
                        decision
                            .missing_steps
                            .iter()
                            .map(|it| (it.clone(), inspect(it, execution(it.0)))),
                    );
                }
                Err(MissingBudgets(counters)) => {
                    for counter in counters {
                        self.budgets.entry(counter.digest).or_default();
                    }
                }
            }
        };
        for (digest, event) in decision.budget_updates {
            let budget = self.budgets.entry(digest).or_default();
            let recorded = record(
                &AggregateId::budget(id.clone(), &digest),
                budget.head.as_ref(),
                event,
                now,
            )?;
            *budget = mem::take(budget).evolve(&recorded);
        }
        if let Some(event) = decision.task_update {
            update(task, event)?;
        }
        Ok(decision.events)
    }
}
