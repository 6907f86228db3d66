//! Returns summaries as a caller may see them. They are derived when they are requested, except for approval requests
//! and long histories, which the read model stores.

use std::time::Duration;

use auth::principals::Principal;
use contracts::{
    ids::ExecutionId,
    masked::MASK,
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
    payload_access::{PayloadReader, Target, Viewer},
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
    reader: &PayloadReader,
    events: &[RecordedEvent],
) -> Result<Option<Summaries>, Problem> {
    // This also waits for the catalog that the events cite.
    let secrets = secrets::of_history(api, events).await?;
    let catalogue = api.host.catalogue.unconfirmed();
    let summaries = Summaries::of_history(events, &catalogue, &reader.hidden(&secrets));
    Ok(summaries.map(|it| restrict(reader, it)))
}

/// Like [`of_history`], for an execution of the caller's workspace that it may read.
pub async fn load(
    api: &Api,
    viewer: &Viewer,
    id: ExecutionId,
    target: Target,
) -> Result<Option<Summaries>, Problem> {
    let workspace = viewer.workspace();
    let aggregate = AggregateId::execution(workspace.clone(), id);
    if let Some(stored) = api.reader.summaries(&aggregate).await? {
        let requester = api.reader.requester(&aggregate).await?;
        let mut shared = Secrets::default();
        let task = secrets::task_of(requester.as_ref());
        secrets::add_task(&api.host, &api.reader, workspace, task, &mut shared).await?;
        // The stored summaries mask only the execution's own secrets.
        if shared.is_empty() {
            let reader = viewer.of_listed(id, requester.as_ref(), target.clone());
            let reader = reader.await?;
            if !(reader.is_account_owner() && masks_personal_error(&stored)) {
                return Ok(Some(restrict(&reader, stored)));
            }
        }
    }
    let events = log::intact_history(&api.host, workspace, id).await?;
    let requester = history::requester(&events);
    let reader = viewer.of_listed(id, requester, target).await?;
    of_history(api, &reader, &events).await
}

/// Adds the summary of each execution whose events can be read.
pub async fn add_to_list(api: &Api, principal: &Principal, items: &mut [ExecutionSummary]) {
    let ids: Vec<_> = items.iter().map(|it| it.execution_id).collect();
    let viewer = Viewer::of(api, principal);
    let reads = ids
        .into_iter()
        .map(|id| load(api, &viewer, id, Target::Any));
    let mut reads = futures::stream::iter(reads).buffered(READS_AT_ONCE);
    for item in items {
        let Ok(Some(read)) = tokio::time::timeout(READ_TIMEOUT, reads.next()).await else {
            return;
        };
        item.summary = read.ok().flatten().map(|it| it.execution);
    }
}

/// Stored summaries are masked for everyone, but the owner of a personal account may read its errors.
fn masks_personal_error(summaries: &Summaries) -> bool {
    let calls = || summaries.calls.iter().chain([&summaries.execution]);
    let mut reasons = calls().filter_map(|it| it.reason.as_ref());
    calls().any(|it| it.account.is_some()) && reasons.any(|it| it.text.contains(MASK))
}

/// Hides the input values from a caller who may not read them, and otherwise notes the read.
fn restrict(reader: &PayloadReader, mut summaries: Summaries) -> Summaries {
    let has_values = |call: &CallSummary| {
        summary::title::target(&call.title).is_some()
            || call.question.is_some()
            || call.end_user.is_some()
    };
    let shows_values = has_values(&summaries.execution) || summaries.calls.iter().any(has_values);
    if shows_values && reader.require().is_err() {
        summaries.hide_values();
    }
    let Summaries { execution, calls } = &mut summaries;
    let all = calls.iter_mut().chain([execution]);
    all.for_each(summary::confirmation::name_end_user);
    summaries
}
