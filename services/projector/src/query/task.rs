//! `controlPlane.task.get`

use auth::principals::Principal;
use compiler::{input::one_finding, schema::findings::INVALID_VALUE};
use contracts::{
    ids::TaskId,
    operations::{
        execution::ExecutionSummary,
        task::{GetInput, GetOutput, TaskExecution, TaskRecord},
    },
    problem::{Code, Problem},
    registry::OperationName,
    subject::AggregateId,
    task::LIFETIME_MS_DEFAULT,
};
use domain::{
    catalogue::Catalogue,
    execution::Execution,
    task::{ImplicitTask, Task, implicit_id, view},
};
use edge::access;
use host::{aggregate::load_confirmed, tracked::Tracked};
use journal::history::LoadError;
use masking::SecretCollector;
use policy::tasks::standing;

use super::{
    Findings,
    cursor::ListId,
    execution::{key_of, parse_cursor},
};
use crate::{
    database::read::executions::{ExecutionCursor, ExecutionFilter, PageStart},
    log, ownership,
    payload_access::{Target, Viewer},
    query_context::Api,
    secrets, summaries,
};

pub async fn get(api: &Api, principal: &Principal, input: GetInput) -> Result<GetOutput, Problem> {
    let workspace = &principal.workspace;
    let list = ListId::of(OperationName::TaskGet, workspace, &input);
    let mut findings = Findings::default();
    let limit = findings.limit(input.limit);
    let after = list.read(input.cursor.as_deref(), parse_cursor, &mut findings);
    findings.finish()?;
    let catalogue = log::catalogue(&api.host).await?;
    let id = selected(&input, principal, &catalogue)?;
    api.read_position
        .wait_for_lists(input.at_least.as_ref())
        .await?;
    let _permit = api.limiter.acquire(principal).await?;

    let task = load(api, &AggregateId::task(workspace.clone(), id), id)
        .await
        .map_err(log::load_error)?;
    check_owner(principal, &catalogue, &task, id)?;
    let agent = task.access.agent();
    let reader = Viewer::of(api, principal).of_request(agent.as_ref(), Target::Any);
    let is_masked = !reader.is_requester();
    if is_masked {
        secrets::wait_for_all(&api.host, &api.read_position).await?;
    }
    let filter = ExecutionFilter {
        task: Some(id),
        owner: ownership::limit(principal, OperationName::TaskGet).cloned(),
        ..ExecutionFilter::all(workspace.clone())
    };
    let from = after.map_or(PageStart::Offset(0), PageStart::After);
    let (page, _) = api.reader.executions(&filter, from, limit, false).await?;
    if task.head().is_none() && page.total == 0 {
        return Err(Problem::of(Code::TaskNotFound));
    }

    // An implicit task has no payloads of its own.
    let payloads = reader.payloads_recorded_by(|read| {
        if agent.is_some() {
            access::note(read);
        }
    });
    let settings = catalogue
        .active_policy(workspace)
        .map(|it| &it.bundle.tasks);
    let lifetime_ms = settings.map_or(
        LIFETIME_MS_DEFAULT,
        contracts::task::TaskSettings::implicit_lifetime_ms,
    );
    let mut record = view::record(&task, id, lifetime_ms, payloads, api.host.now());
    record
        .standing_approvals
        .retain(|it| !standing::has_lapsed(it, &catalogue, workspace));
    record.token_revoked = agent
        .is_some_and(|it| catalogue.principals().is_revoked(workspace, &it))
        .then_some(true);
    let page_end = page.continues_after().and_then(|it| {
        Some(ExecutionCursor {
            at: it.created_at?,
            id: it.execution_id,
        })
    });
    if is_masked {
        let mut collector = SecretCollector::default();
        for declared in record.declared_steps.iter().flatten() {
            collector.add_declared(&declared.step, workspace, &catalogue);
        }
        reader.mask(&collector.secrets, &mut record)?;
    }
    Ok(GetOutput {
        timeline: timeline(api, principal, &page.items, &mut record).await?,
        task: record,
        next_cursor: page_end.map(|it| list.cursor_after(&key_of(it))),
        position: Some(page.position),
    })
}

fn selected(
    input: &GetInput,
    principal: &Principal,
    catalogue: &Catalogue,
) -> Result<TaskId, Problem> {
    match (input.task_id, &input.principal_id) {
        (Some(id), None) => Ok(id),
        (None, Some(id)) => Ok(implicit_id(catalogue, &principal.workspace, id)),
        (Some(_), Some(_)) | (None, None) => {
            let message = "specify either `taskId` or `principalId`".to_owned();
            Err(one_finding("/taskId", INVALID_VALUE, message))
        }
    }
}

async fn load(api: &Api, aggregate: &AggregateId, id: TaskId) -> Result<Task, LoadError> {
    if id.is_implicit() {
        let mut tracked = Tracked::<ImplicitTask>::unloaded(&api.host);
        tracked.catch_up(&api.host, aggregate).await?;
        Ok(tracked.state.0)
    } else {
        load_confirmed(api.host.journal.as_ref(), aggregate).await
    }
}

/// Reports another principal's task as not found to a caller that may read only its own work.
fn check_owner(
    principal: &Principal,
    catalogue: &Catalogue,
    task: &Task,
    id: TaskId,
) -> Result<(), Problem> {
    let Some(caller) = ownership::limit(principal, OperationName::TaskGet) else {
        return Ok(());
    };
    let agent = task.access.agent();
    let is_own_implicit =
        caller.task.is_none() && id == implicit_id(catalogue, &principal.workspace, &caller.id);
    if is_own_implicit
        || task.access.includes(caller)
        || agent.as_ref().is_some_and(|it| caller.owns(it))
    {
        return Ok(());
    }
    if task.head().is_some() {
        access::note(access::hidden_work(agent.as_ref()));
    }
    Err(Problem::of(Code::TaskNotFound))
}

/// Loads the executions one at a time, because each history may be large. Also masks their secrets in `task`, whose
/// request may contain them.
async fn timeline(
    api: &Api,
    principal: &Principal,
    listed: &[ExecutionSummary],
    task: &mut TaskRecord,
) -> Result<Vec<TaskExecution>, Problem> {
    let viewer = Viewer::of(api, principal);
    let mut entries = Vec::new();
    let shared = secrets::of_task(api, &principal.workspace, task.task_id).await?;
    for summary in listed {
        let events =
            log::intact_history(&api.host, &principal.workspace, summary.execution_id).await?;
        let Execution::Valid(known) = Execution::fold(&events) else {
            entries.push(without_steps(summary));
            continue;
        };
        let requester = Some(known.requester());
        let reader = viewer.of_listed(known.id, requester, Target::Any).await?;
        let payloads = reader.payloads();
        let summaries = summaries::of_history(api, &reader, &events).await?;
        let (summary, calls) = summaries.map(|it| (it.execution, it.calls)).unzip();
        if reader.is_requester() {
            let entry = view::execution(&known, payloads, |_| {});
            entries.push(TaskExecution {
                summary,
                calls,
                ..entry
            });
            continue;
        }
        let secrets = secrets::of_events(&api.host, &events).await?;
        let mut entry = view::execution(&known, payloads, |inputs| {
            secrets.mask_data(inputs);
            shared.mask_data(inputs);
        });
        for secrets in [&secrets, &shared] {
            reader.mask(secrets, &mut entry)?;
            reader.mask(secrets, task)?;
        }
        entries.push(TaskExecution {
            summary,
            calls,
            ..entry
        });
    }
    Ok(entries)
}

/// Returns the entry for an execution whose history is corrupt.
fn without_steps(summary: &ExecutionSummary) -> TaskExecution {
    TaskExecution {
        execution_id: summary.execution_id,
        created_at: summary.created_at.unwrap_or(summary.updated_at),
        status: summary.status,
        mode: summary.mode.unwrap_or_default(),
        may_have_been_done: summary.may_have_been_done,
        steps: Vec::new(),
        summary: None,
        calls: None,
        failure: None,
        subtask: None,
    }
}
