//! Evaluates executions together with the budgets that their verdicts depend on.
//!
//! A reservation is stored before its verdict. If another verifier has changed the budget since it was read, the
//! append conflicts and the step is evaluated again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use contracts::{
    canonical::Digest, event::Event, ids::WorkspaceId, limit::Tally, record::Cause,
    subject::AggregateId, time::Timestamp,
};
use domain::{
    budget::Budget,
    catalogue::Catalogue,
    execution::Execution,
    task::{Task, identical::Inspected},
};
use futures::future::{try_join, try_join_all};
use host::{
    aggregate_cache::AggregateCache,
    failpoint, invariant,
    process::Host,
    processing_error::ProcessingError,
    tracked::Tracked,
    write::{WriteError, Writer},
};
use policy::{
    limits::BudgetCounter,
    verifier::{Budgets, MissingBudgets, PolicyEvaluator, executions::Decision},
};
use telemetry::trace::event_span::Parent;
use tokio::sync::OwnedMutexGuard;

/// The maximum number of budgets cached between decisions.
const CACHED_BUDGETS_MAX: usize = 1024;

/// The number of budgets that are read at once. A batch can have a budget for each item.
const CONCURRENT_READS_MAX: usize = 256;

/// The size of a few hundred batch items in memory.
const LARGE_INPUT_BYTES: usize = 256 * 1024;

/// The maximum number of times a step is evaluated after write conflicts, before its message is retried later.
const ATTEMPTS_MAX: u32 = 50;

pub struct BudgetEvaluator {
    evaluator: Arc<PolicyEvaluator>,
    /// Each budget is locked from when it is read until its events are stored. Otherwise verdicts within one
    /// process would conflict with each other.
    budgets: AggregateCache<Budget>,
}

/// A budget that this decision has locked.
struct LockedBudget {
    aggregate: AggregateId,
    tracked: OwnedMutexGuard<Tracked<Budget>>,
}

impl BudgetEvaluator {
    pub fn new(policy_evaluator: Arc<PolicyEvaluator>) -> Self {
        Self {
            evaluator: policy_evaluator,
            budgets: AggregateCache::new(CACHED_BUDGETS_MAX),
        }
    }

    /// Locks the budgets in ID order to prevent deadlocks.
    async fn lock(
        &self,
        host: &Host,
        workspace: &WorkspaceId,
        counters: &BTreeSet<BudgetCounter>,
    ) -> BTreeMap<Digest, LockedBudget> {
        let ids: BTreeSet<Digest> = counters.iter().map(|counter| counter.digest).collect();
        let mut locked = BTreeMap::new();
        for id in ids {
            let aggregate = AggregateId::budget(workspace.clone(), &id);
            let tracked = self.budgets.lock(host, &aggregate).await;
            locked.insert(id, LockedBudget { aggregate, tracked });
        }
        locked
    }

    /// Evaluates the next verdicts. Large inputs can take seconds, so they are evaluated on a separate thread. Otherwise the
    /// broker connection could time out each time before the verdict is stored.
    async fn evaluate(
        &self,
        (state, task, inspected): (&Execution, &Task, &Inspected),
        catalogue: &Catalogue,
        now: Timestamp,
        budgets: Budgets,
    ) -> Result<Result<Decision, MissingBudgets>, ProcessingError> {
        if domain::execution::verification::pending_input_size(state) < LARGE_INPUT_BYTES {
            return Ok(self.evaluator.decide_execution(
                state,
                catalogue,
                now,
                (&budgets, task, inspected),
            ));
        }
        let evaluator = Arc::clone(&self.evaluator);
        let catalogue = catalogue.clone();
        let state = state.clone();
        let task = task.clone();
        let inspected = inspected.clone();
        let evaluation = invariant::run_blocking(move || {
            evaluator.decide_execution(&state, &catalogue, now, (&budgets, &task, &inspected))
        });
        evaluation
            .await
            .map_err(|error| ProcessingError::Transient(error.to_string()))
    }

    /// Decides, and stores the budget events of the decision.
    pub async fn decide(
        &self,
        host: &Host,
        (state, task, inspected): (&Execution, &Task, &Inspected),
        catalogue: &Catalogue,
        now: Timestamp,
    ) -> Result<Decision, ProcessingError> {
        let evaluate = |budgets| self.evaluate((state, task, inspected), catalogue, now, budgets);
        let counters = match evaluate(Budgets::new()).await? {
            Ok(decision) => return Ok(decision),
            Err(MissingBudgets(counters)) => counters,
        };
        let Some(execution) = state.valid_state() else {
            return Ok(Decision::default());
        };
        let mut locked = self.lock(host, &execution.workspace, &counters).await;
        let may_reserve = execution.steps().is_some();
        for _ in 0..ATTEMPTS_MAX {
            let legacy = legacy_totals(host, &execution.workspace, &counters);
            let (legacy, ()) = try_join(legacy, catch_up(host, &mut locked)).await?;
            if may_reserve {
                failpoint::reach("limits-read");
            }
            let states = locked
                .iter()
                .map(|(id, it)| (*id, it.tracked.state.clone()));
            let mut budgets: Budgets = states.collect();
            let mut updates = import(&mut budgets, &counters, &legacy, now);
            let mut decision = evaluate(budgets).await?.map_err(|_| {
                ProcessingError::Transient(
                    "the step's budgets changed during evaluation".to_owned(),
                )
            })?;
            updates.append(&mut decision.budget_updates);
            if store(host, &mut locked, updates, now).await? {
                if may_reserve {
                    failpoint::reach("limits-taken");
                }
                return Ok(decision);
            }
        }
        Err(ProcessingError::Transient(
            "repeated conflicts with other verifiers updating the same budget".to_owned(),
        ))
    }
}

async fn catch_up(
    host: &Host,
    locked: &mut BTreeMap<Digest, LockedBudget>,
) -> Result<(), ProcessingError> {
    let mut reads = locked.values_mut().map(async |it| {
        let read = it.tracked.catch_up(host, &it.aggregate).await;
        read.map_err(|error| {
            ProcessingError::from(error).of_other_aggregate("restore the log from a backup")
        })
    });
    while reads.len() > 0 {
        try_join_all(reads.by_ref().take(CONCURRENT_READS_MAX)).await?;
    }
    Ok(())
}

/// Reads the totals that an earlier release stored for these budgets.
async fn legacy_totals(
    host: &Host,
    workspace: &WorkspaceId,
    counters: &BTreeSet<BudgetCounter>,
) -> Result<BTreeMap<Digest, Tally>, ProcessingError> {
    let ids: BTreeSet<Digest> = counters.iter().flat_map(legacy_ids).collect();
    let totals = host
        .journal
        .legacy_budget_totals(workspace, &Vec::from_iter(ids))
        .await?;
    let parsed = totals.into_iter().map(|(id, json)| {
        let tally = serde_json::from_slice(&json).map_err(|error| {
            ProcessingError::Stuck(format!(
                "the budget total `{id}` in the stream `CONTROL_PLANE_SPENT` is unreadable, so its steps wait: \
                 {error}; restore the stream from a backup, or wait until the total's window has ended"
            ))
        })?;
        Ok((id, tally))
    });
    parsed.collect()
}

/// Returns the IDs of a budget's legacy totals. Earlier releases did not normalize keys, so a total may also be
/// stored under the ID of the unnormalized keys.
fn legacy_ids(counter: &BudgetCounter) -> impl Iterator<Item = Digest> {
    counter.exact.into_iter().chain([counter.digest])
}

fn import(
    budgets: &mut Budgets,
    counters: &BTreeSet<BudgetCounter>,
    legacy: &BTreeMap<Digest, Tally>,
    now: Timestamp,
) -> Vec<(Digest, Event)> {
    let pairs = counters
        .iter()
        .flat_map(|counter| legacy_ids(counter).map(move |id| (counter, id)));
    let updates = pairs.filter_map(|(counter, id)| {
        let budget = budgets.get_mut(&counter.digest)?;
        Some((
            counter.digest,
            budget.import(counter.label(), (id, legacy.get(&id)?), now)?,
        ))
    });
    updates.collect()
}

/// Appends budget events. Returns false after a conflict.
async fn store(
    host: &Host,
    locked: &mut BTreeMap<Digest, LockedBudget>,
    updates: Vec<(Digest, Event)>,
    now: Timestamp,
) -> Result<bool, ProcessingError> {
    for (id, event) in updates {
        let Some(LockedBudget { aggregate, tracked }) = locked.get_mut(&id) else {
            return Ok(false);
        };
        let writer = Writer {
            host,
            aggregate,
            cause: &Cause::default(),
            parent: Parent::Trace,
            now: tracked.decision_timestamp(now, None),
        };
        match tracked.append(&writer, event).await {
            Ok(_) => {}
            Err(WriteError::Conflict { .. }) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}
