//! Returns summaries as a caller may see them. They are derived when they are requested, except for approval requests
//! and long histories, which the read model stores.

use std::time::Duration;

use auth::principals::Principal;
use contracts::{
    facts::Actor,
    ids::ExecutionId,
    operations::{execution::ExecutionSummary, summary::CallSummary},
    problem::Problem,
    record::RecordedEvent,
    subject::AggregateId,
};
use futures::StreamExt as _;
use masking::Secrets;
use summary::Summaries;

use crate::{
    history, log,
    payload_access::{PayloadAccess, Target},
    query_context::Api,
    secrets,
};

/// How many histories a list reads at once.
const READS_AT_ONCE: usize = 8;

/// A list stays available while the broker is not, so it gives up once one summary takes this long.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the summaries of a loaded history, or `None` if it is corrupt.
pub async fn of_history(
    api: &Api,
    principal: &Principal,
    events: &[RecordedEvent],
    target: Target<'_>,
) -> Result<Option<Summaries>, Problem> {
    let mut summaries = derive(api, events).await?;
    restrict(
        principal,
        history::requester(events),
        target,
        &mut summaries,
    );
    Ok(summaries)
}

/// Like [`of_history`], for an execution of the caller's workspace that it may read.
pub async fn load(
    api: &Api,
    principal: &Principal,
    id: ExecutionId,
    target: Target<'_>,
) -> Result<Option<Summaries>, Problem> {
    let (requester, mut summaries) = read(api, principal, id).await?;
    restrict(principal, requester.as_ref(), target, &mut summaries);
    Ok(summaries)
}

/// Adds the summary of each execution whose events can be read.
pub async fn add_to_list(api: &Api, principal: &Principal, items: &mut [ExecutionSummary]) {
    let ids: Vec<_> = items.iter().map(|it| it.execution_id).collect();
    let reads = ids
        .into_iter()
        .map(|id| load(api, principal, id, Target::Any));
    let mut reads = futures::stream::iter(reads).buffered(READS_AT_ONCE);
    for item in items {
        let Ok(Some(read)) = tokio::time::timeout(READ_TIMEOUT, reads.next()).await else {
            return;
        };
        item.summary = read.ok().flatten().map(|it| it.execution);
    }
}

/// Returns the requester and the unrestricted summaries.
pub async fn read(
    api: &Api,
    principal: &Principal,
    id: ExecutionId,
) -> Result<(Option<Actor>, Option<Summaries>), Problem> {
    let workspace = &principal.workspace;
    let aggregate = AggregateId::execution(workspace.clone(), id);
    if let Some(stored) = api.reader.summaries(&aggregate).await? {
        let requester = api.reader.requester(&aggregate).await?;
        let mut shared = Secrets::default();
        let task = secrets::task_of(requester.as_ref());
        secrets::add_task(&api.host, &api.reader, workspace, task, &mut shared).await?;
        // The stored summaries mask only the execution's own secrets.
        if shared.is_empty() {
            return Ok((requester, Some(stored)));
        }
    }
    let events = log::intact_history(&api.host, workspace, id).await?;
    Ok((
        history::requester(&events).cloned(),
        derive(api, &events).await?,
    ))
}

async fn derive(api: &Api, events: &[RecordedEvent]) -> Result<Option<Summaries>, Problem> {
    // This also waits for the catalog that the events cite.
    let secrets = secrets::of_history(api, events).await?;
    let catalogue = api.host.catalogue.unconfirmed();
    Ok(Summaries::of_history(events, &catalogue, &secrets))
}

/// Hides the input values from a caller who may not read them, and otherwise notes the read.
fn restrict(
    principal: &Principal,
    requester: Option<&Actor>,
    target: Target<'_>,
    summaries: &mut Option<Summaries>,
) {
    let has_values = |it: &&mut Summaries| {
        let mut all = it.calls.iter().chain([&it.execution]);
        all.any(|call: &CallSummary| {
            summary::title::target(&call.title).is_some()
                || call.question.is_some()
                || call.end_user.is_some()
        })
    };
    if let Some(summaries) = summaries.as_mut().filter(has_values)
        && PayloadAccess::of(principal)
            .read(requester, target)
            .is_err()
    {
        summaries.hide_values();
    }
    if let Some(Summaries { execution, calls }) = summaries {
        let all = calls.iter_mut().chain([execution]);
        all.for_each(summary::confirmation::name_end_user);
    }
}
