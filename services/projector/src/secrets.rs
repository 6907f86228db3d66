//! Loads the secrets that views mask. The read model stores which events contain them, but not their values.

use std::{mem, sync::Arc};

use contracts::{
    facts::Actor,
    ids::{TaskId, WorkspaceId},
    operations::approval::StandingOptions,
    problem::{Code, Problem},
    record::RecordedEvent,
    subject::AggregateId,
};
use domain::catalogue::Catalogue;
use futures::TryStreamExt as _;
use host::{catalogue::FollowError, process::Host};
use journal::Unavailable;
use masking::{SecretCollector, Secrets, TASK_EXECUTIONS_MAX};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::time::Instant;

use crate::{
    database::{
        messages,
        read::{ReadError, Reader},
    },
    log,
    query_context::Api,
    read_position::ReadPosition,
};

/// Returns the latest catalog sequence that any of the events was based on.
pub fn cited_catalogue<'a>(events: impl IntoIterator<Item = &'a RecordedEvent>) -> u64 {
    events
        .into_iter()
        .filter_map(|it| it.event.catalogue_position())
        .max()
        .unwrap_or(0)
}

/// Returns a catalog with the schemas of all skills up to `sequence`, or as many as are readable.
pub async fn catalogue(host: &Host, sequence: u64) -> Result<Arc<Catalogue>, Unavailable> {
    if host.catalogue.unconfirmed().sequence() < sequence.max(1)
        && let Err(FollowError::Unavailable(error)) =
            host.catalogue.catalogue_since(Instant::now()).await
    {
        return Err(error);
    }
    Ok(host.catalogue.unconfirmed())
}

/// Adds the secrets of an event that is already loaded.
pub async fn add_event(
    host: &Host,
    collector: &mut SecretCollector,
    event: &RecordedEvent,
) -> Result<(), Problem> {
    let catalogue = catalogue(host, cited_catalogue([event]))
        .await
        .map_err(|it| log::unavailable(&it))?;
    collector.apply(event, &catalogue);
    Ok(())
}

/// Returns the secrets of a loaded execution, and those of its task.
pub async fn of_history(api: &Api, events: &[RecordedEvent]) -> Result<Secrets, Problem> {
    let mut secrets = of_events(&api.host, events).await?;
    if let Some(first) = events.first() {
        add_task(
            &api.host,
            &api.reader,
            first.subject.aggregate.workspace(),
            task_of(crate::history::requester(events)),
            &mut secrets,
        )
        .await?;
    }
    Ok(secrets)
}

pub async fn of_events(host: &Host, events: &[RecordedEvent]) -> Result<Secrets, Problem> {
    let catalogue = catalogue(host, cited_catalogue(events))
        .await
        .map_err(|it| log::unavailable(&it))?;
    Ok(SecretCollector::of(events, &catalogue).secrets)
}

/// Returns the opened task that a request belongs to.
pub fn task_of(requester: Option<&Actor>) -> Option<TaskId> {
    Some(requester?.task?.id)
}

/// Waits until the read model knows the secrets of the requester's task. A view that reads an execution from the log must
/// call this before masking it, because the read model may be lagging or being rebuilt.
pub async fn wait_for_task(
    host: &Host,
    read_position: &ReadPosition,
    requester: Option<&Actor>,
) -> Result<(), Problem> {
    if task_of(requester).is_none() {
        return Ok(());
    }
    wait_for_all(host, read_position).await
}

/// Waits until the read model knows every secret that is in the log now.
pub async fn wait_for_all(host: &Host, read_position: &ReadPosition) -> Result<(), Problem> {
    let end = log::end_positions(host, host.journal.streams()).await?;
    read_position.wait_for(Some(&end)).await
}

/// Adds the secrets of a task's executions. Its agent copies them from the user's request, and from one call to the next.
pub async fn add_task(
    host: &Host,
    reader: &Reader,
    workspace: &WorkspaceId,
    task: Option<TaskId>,
    secrets: &mut Secrets,
) -> Result<(), Problem> {
    let Some(task) = task else { return Ok(()) };
    for id in reader
        .executions_with_secrets(workspace, task, TASK_EXECUTIONS_MAX)
        .await?
    {
        let mut collector = SecretCollector::adding_to(mem::take(secrets));
        catch_up(
            host,
            reader,
            &AggregateId::execution(workspace.clone(), id),
            &mut collector,
        )
        .await?;
        *secrets = collector.secrets;
    }
    require_unerased(reader, &AggregateId::task(workspace.clone(), task)).await
}

pub async fn of_task(api: &Api, workspace: &WorkspaceId, task: TaskId) -> Result<Secrets, Problem> {
    let mut secrets = Secrets::default();
    add_task(&api.host, &api.reader, workspace, Some(task), &mut secrets).await?;
    Ok(secrets)
}

/// Brings the secrets of an execution up to date with the read model.
pub async fn catch_up(
    host: &Host,
    reader: &Reader,
    execution: &AggregateId,
    collector: &mut SecretCollector,
) -> Result<(), Problem> {
    let sources = reader
        .secret_sources(execution, collector.version())
        .await?;
    let mut sources = messages::load_gradually(host.journal.as_ref(), sources);
    while let Some(raw) = sources.try_next().await.map_err(ReadError::from)? {
        let event = raw
            .decode()
            .map_err(|_| Problem::of(Code::ExecutionCorrupt))?;
        add_event(host, collector, &event).await?;
    }
    require_unerased(reader, execution).await
}

/// An erased history appears to have no secrets, so content that was read just before the erasure would not be masked.
async fn require_unerased(reader: &Reader, history: &AggregateId) -> Result<(), Problem> {
    if reader.is_erased(history).await? {
        return Err(Problem::of(Code::Erased));
    }
    Ok(())
}

/// Returns the secrets of an execution and its task, as far as the read model has reached.
pub async fn of_execution(api: &Api, execution: &AggregateId) -> Result<Secrets, Problem> {
    let mut collector = SecretCollector::default();
    let task = task_of(api.reader.requester(execution).await?.as_ref());
    catch_up(&api.host, &api.reader, execution, &mut collector).await?;
    add_task(
        &api.host,
        &api.reader,
        execution.workspace(),
        task,
        &mut collector.secrets,
    )
    .await?;
    Ok(collector.secrets)
}

/// Masks a response, and returns whether it contained a secret.
pub fn mask<T: Serialize + DeserializeOwned>(
    secrets: &Secrets,
    view: &mut T,
) -> Result<bool, Problem> {
    secrets.mask(view).map_err(|_| {
        // The error may quote the view.
        tracing::error!("failed to mask the secrets in a response");
        Problem::of(Code::Internal)
    })
}

/// Removes the values of each scope that the masked inputs do not show. A folder or a site can be a part of a secret,
/// which masking would not recognize.
pub fn mask_scopes(options: Option<&mut StandingOptions>, masked_inputs: Option<&Value>) {
    let shown = masked_inputs
        .map(Value::to_string)
        .unwrap_or_default()
        .to_lowercase();
    for scope in options.into_iter().flat_map(|it| &mut it.scopes) {
        if !scope
            .values
            .iter()
            .all(|it| shown.contains(&it.to_lowercase()))
        {
            scope.values.clear();
        }
    }
}
