//! The task facts of past steps under a simulated bundle.
//!
//! A verdict keeps its recorded facts if its bundle had the same `tasks` settings and `labels`. Otherwise, the facts
//! are derived from the task's earlier calls.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

use contracts::{
    bundle::Bundle,
    canonical::Digest,
    event::{Event, EventName},
    facts::StepFacts,
    ids::{ExecutionId, PrincipalId, StepId, TaskId, WorkspaceId},
    problem::Problem,
    record::RecordedEvent,
    subject::AggregateId,
    time::Timestamp,
};
use domain::catalogue::Catalogue;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use journal::{history::ReadConsistency, stored::Raw};
use policy::{
    engine::Engine,
    overlay::Overlay,
    tasks::backtest::{self, FactsByVerdict, PastCall, Stage},
};

use super::{
    candidate_facts::CandidateFacts,
    last_verdict, latest_reevaluations,
    past_steps::{StepReader, creation_range},
};
use crate::{
    database::read::{executions::ExecutionFilter, verdicts::RecordedExecution},
    log,
    query_context::Api,
};

/// The maximum number of executions in a task whose facts are derived. Each result takes up to about 50 kB.
const EXECUTIONS_MAX: usize = 2000;

/// The number of executions that are loaded from the log concurrently.
const LOADS_MAX: usize = 8;

/// The changes to the recorded task facts of one page of executions.
#[derive(Default)]
pub struct TaskData {
    derived: FactsByVerdict,
    without_task: BTreeSet<ExecutionId>,
    too_large: BTreeSet<ExecutionId>,
}

impl TaskData {
    /// Replaces the recorded task facts. Returns `None` if the execution's task is too large to derive them.
    pub fn apply(
        &self,
        execution: ExecutionId,
        mut facts: CandidateFacts,
    ) -> Option<CandidateFacts> {
        let replace = |steps: &mut BTreeMap<StepId, StepFacts>, stage| {
            for (id, step) in steps {
                if let Some(derived) = self.derived.get(&(execution, id.clone(), stage)) {
                    step.task = Some(Box::new(derived.clone()));
                } else if self.without_task.contains(&execution) {
                    step.task = None;
                }
            }
        };
        replace(&mut facts.plan.steps, Stage::Plan);
        replace(&mut facts.reevaluated, Stage::Step);
        (!self.too_large.contains(&execution)).then_some(facts)
    }
}

/// The executions of a page that belong to one task.
struct Members {
    principal: PrincipalId,
    executions: BTreeSet<ExecutionId>,
    /// The times of their first and last verdicts.
    span: (Timestamp, Timestamp),
}

pub struct TaskReader<'a> {
    pub api: &'a Api,
    pub workspace: &'a WorkspaceId,
    pub catalogue: &'a Catalogue,
    pub bundle: &'a Bundle,
    pub engine: &'a Engine,
    pub overlay: &'a Arc<Overlay>,
}

impl TaskReader<'_> {
    pub async fn read(&self, executions: &[RecordedExecution]) -> Result<TaskData, Problem> {
        let mut data = TaskData::default();
        let mut earlier_steps = StepReader::new(self.api, self.overlay);
        for (id, members) in self.outdated(executions, &mut data).await? {
            let derived = if id.is_implicit() {
                self.implicit_task(id, &members, &mut earlier_steps).await?
            } else {
                self.opened_task(id, &members).await?
            };
            match derived {
                Some(facts) => {
                    let own = facts
                        .into_iter()
                        .filter(|((it, ..), _)| members.executions.contains(it));
                    data.derived.extend(own);
                }
                None => data.too_large.extend(members.executions),
            }
        }
        Ok(data)
    }

    /// Returns the executions whose facts must be derived, by task, and notes those that would have no task.
    async fn outdated(
        &self,
        executions: &[RecordedExecution],
        data: &mut TaskData,
    ) -> Result<BTreeMap<TaskId, Members>, Problem> {
        let mut tasks = BTreeMap::new();
        let mut same_settings = BTreeMap::new();
        for execution in executions {
            let events: Vec<_> = execution.events.iter().flat_map(Raw::decode).collect();
            let Some(verified) = last_verdict(&events) else {
                continue;
            };
            let facts = &verified.facts;
            let sender = (&facts.actor, facts.channel.as_deref());
            let Some(task) = self
                .engine
                .task_of_sender(sender, self.workspace, self.catalogue)
            else {
                data.without_task.insert(execution.cursor.id);
                continue;
            };
            let mut is_current = facts.steps.values().all(|step| {
                let task = step.task.as_ref();
                task.is_some_and(|it| self.engine.derives_like(it))
            });
            let mut bundles = BTreeSet::from([verified.policy_version]);
            let mut last = verified.verified_at;
            for verdict in latest_reevaluations(&events).values() {
                bundles.insert(verdict.policy_version);
                last = last.max(verdict.judged_at);
            }
            for hash in bundles.into_iter().flatten() {
                is_current &= match same_settings.entry(hash) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(unknown) => *unknown.insert(self.has_same_settings(hash).await?),
                };
            }
            if !is_current {
                let members = tasks.entry(task).or_insert_with(|| Members {
                    principal: facts.actor.acting_principal().clone(),
                    executions: BTreeSet::new(),
                    span: (last, last),
                });
                members.executions.insert(execution.cursor.id);
                members.span = (
                    members.span.0.min(verified.verified_at),
                    members.span.1.max(last),
                );
            }
        }
        Ok(tasks)
    }

    async fn has_same_settings(&self, hash: Digest) -> Result<bool, Problem> {
        let json = self.api.reader.bundle(self.workspace, &hash).await?;
        let recorded = json.and_then(|it| serde_json::from_str::<Bundle>(&it).ok());
        Ok(recorded
            .is_some_and(|it| (&it.tasks, &it.labels) == (&self.bundle.tasks, &self.bundle.labels)))
    }

    async fn opened_task(
        &self,
        id: TaskId,
        members: &Members,
    ) -> Result<Option<FactsByVerdict>, Problem> {
        let aggregate = AggregateId::task(self.workspace.clone(), id);
        let history = self
            .api
            .host
            .journal
            .load(&aggregate, ReadConsistency::Confirmed)
            .await;
        let Some(history) = log::unless_erased(history.map_err(log::load_error))? else {
            return Ok(Some(FactsByVerdict::default()));
        };
        let events: Vec<RecordedEvent> = history.into_iter().map(|(_, it)| it).collect();
        let mut executions = members.executions.clone();
        for recorded in &events {
            if let Event::TaskCallRecorded(it) = &recorded.event
                && it.recorded_at <= members.span.1
            {
                executions.insert(it.call.execution_id);
            }
        }
        if executions.len() > EXECUTIONS_MAX {
            return Ok(None);
        }
        Ok(Some(backtest::opened_task(
            &events,
            &self.calls(id, executions).await?,
        )))
    }

    async fn implicit_task(
        &self,
        id: TaskId,
        members: &Members,
        earlier_steps: &mut StepReader<'_>,
    ) -> Result<Option<FactsByVerdict>, Problem> {
        let (first, last) = members.span;
        let lifetime_ms = i64::try_from(self.bundle.tasks.implicit_lifetime_ms()).unwrap_or(0);
        let filter = ExecutionFilter {
            actor_or_via: Some(members.principal.clone()),
            created: creation_range((
                Timestamp::from_millis(first.as_millis() - lifetime_ms),
                last,
            )),
            ..ExecutionFilter::all(self.workspace.clone())
        };
        let Some(mut reads) = earlier_steps
            .read(&filter, backtest::is_sensitive_read)
            .await?
        else {
            return Ok(None);
        };
        reads.retain(|it| {
            let sender = (&it.plan.actor, it.plan.channel.as_deref());
            self.engine
                .task_of_sender(sender, self.workspace, self.catalogue)
                == Some(id)
        });
        let resets = self
            .api
            .reader
            .events_named(self.workspace, &id.to_string(), EventName::TaskClosed)
            .await?;
        let resets: Vec<_> = resets
            .iter()
            .flat_map(Raw::decode)
            .map(|it| it.time())
            .collect();
        let calls = self.calls(id, members.executions.clone()).await?;
        Ok(Some(backtest::implicit_task(reads, &resets, &calls)))
    }

    async fn calls(
        &self,
        task: TaskId,
        executions: BTreeSet<ExecutionId>,
    ) -> Result<Vec<PastCall>, Problem> {
        let calls = stream::iter(executions).map(|id| async move {
            let execution = log::execution_state(&self.api.host, self.workspace, id).await?;
            let state = execution.valid_state();
            Ok(state
                .map(|it| self.engine.past_calls(it, task, self.catalogue))
                .unwrap_or_default())
        });
        calls.buffered(LOADS_MAX).try_concat().await
    }
}
